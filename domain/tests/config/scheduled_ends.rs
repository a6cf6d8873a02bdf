//! The end of a sale that is scheduled before its start has taken effect.

use meridian_domain::time::HOUR_MS;

use super::pending::{FLAGS, PROD, rules};
use super::*;

const DEFAULTS: &str = "shop/limits@defaults";

/// A flag with two rules in prod.
fn with_flag() -> ConfigFixture {
    let mut fixture = ConfigFixture::with_newest_level();
    fixture.commit("ann", vec![content("shop/flags@defaults", FLAGS)]).unwrap();
    fixture.commit("ann", rules(&[("a", 1), ("sale", 20)])).unwrap();
    fixture
}

/// What `flag rollout` sends for the share that the rule has.
fn present_share() -> Vec<Edit> {
    let rule = r#"{"name":"sale","percent":20,"serve":"on"}"#;
    vec![path("shop/flags@environment/prod", "/flags/pay/rules/1", rule)]
}

impl ConfigFixture {
    fn needed_approvals(&self, id: &str) -> Vec<String> {
        let needed = self.plan(&change_id(id)).restrictions.approvals;
        needed.iter().map(|(name, _)| name.to_string()).collect()
    }

    /// The rules of the flag in prod, as `name:share`.
    fn shares(&self) -> String {
        let flags = self.get("shop/flags", "prod").unwrap();
        let flags: serde_json::Value = serde_json::from_str(&flags).unwrap();
        let rules = flags["flags"]["pay"]["rules"].as_array().unwrap().iter();
        let each = rules.map(|it| format!("{}:{}", it["name"].as_str().unwrap(), it["percent"]));
        each.collect::<Vec<_>>().join(" ")
    }
}

#[test]
fn an_end_names_its_approvals_before_the_start_and_keeps_them() {
    let of_values = |layer, at, start, end: Option<&str>| {
        let end = end.map_or_else(|| unset(layer, at), |value| path(layer, at, value));
        (vec![path(layer, at, start)], vec![end])
    };
    let file = |max: u32| vec![content(PROD, &format!(r#"{{"max":{max}}}"#))];
    for (start, end) in [
        of_values(PROD, "/max", "500", Some("100")),
        of_values(DEFAULTS, "/retry/times", "9", Some("3")),
        of_values(PROD, "/banner", "true", None),
        of_values(PROD, "/retry/times", "9", None),
        of_values("shop/limits@environment/prod-eu", "/offer/text", r#""a""#, None),
        (rules(&[("a", 1), ("sale", 90)]), present_share()),
        (file(500), file(100)),
        (vec![path(PROD, "/max", "500")], file(100)),
    ] {
        let (mut fixture, case) = (with_flag(), format!("{end:?}"));
        fixture.commit("ann", file(100)).unwrap();
        fixture.protect(1);
        let read = |it: &ConfigFixture| (it.get("shop/limits", "prod-eu").unwrap(), it.shares());
        let before = read(&fixture);
        fixture.schedule_in(1, "start", start);
        fixture.schedule_in(2, "end", end);

        assert_eq!(fixture.needed_approvals("end"), fixture.needed_approvals("start"), "{case}");
        assert!(!fixture.needed_approvals("end").is_empty(), "{case}");
        for id in ["end", "start"] {
            fixture.approve_plan("bob", id);
        }

        assert_eq!(fixture.apply_an_hour_later("start"), "accepted", "{case}");
        assert_ne!(read(&fixture), before, "{case}");
        assert_eq!(fixture.apply_an_hour_later("end"), "accepted", "{case}");
        assert_eq!(read(&fixture), before, "{case}");
    }
}

#[test]
fn an_end_keeps_its_approval_after_an_edit_of_another_element_of_its_list() {
    let zone = |name: &str, price: u32| format!(r#"{{"name":"{name}","price":{price}}}"#);
    let zones = |all: &[(&str, u32)]| {
        let each: Vec<String> = all.iter().map(|(name, price)| zone(name, *price)).collect();
        format!("[{}]", each.join(","))
    };
    for (edit, ended) in [
        (path(PROD, "/zones/1/price", "7"), Some(zones(&[("a", 5), ("b", 7)]))),
        (path(PROD, "/zones/1/name", r#""c""#), Some(zones(&[("a", 5), ("c", 3)]))),
        (path(PROD, "/zones/0/name", r#""c""#), Some(zones(&[("c", 5), ("b", 3)]))),
        (
            path(PROD, "/zones", &zones(&[("a", 3), ("b", 3), ("c", 1)])),
            Some(zones(&[("a", 5), ("b", 3), ("c", 1)])),
        ),
        // The end would now change the price of another zone.
        (path(PROD, "/zones", &zones(&[("b", 3), ("a", 3)])), None),
    ] {
        let (mut fixture, case) = (ConfigFixture::with_newest_level(), format!("{edit:?}"));
        fixture.commit("ann", vec![path(PROD, "/zones", &zones(&[("a", 5), ("b", 3)]))]).unwrap();
        fixture.protect(1);
        fixture.schedule_in(1, "start", vec![path(PROD, "/zones/0/price", "3")]);
        fixture.schedule_in(3, "end", vec![path(PROD, "/zones/0/price", "5")]);
        for id in ["start", "end"] {
            fixture.approve_plan("bob", id);
        }
        assert_eq!(fixture.apply_an_hour_later("start"), "accepted", "{case}");

        fixture.schedule_in(1, "other", vec![edit]);
        fixture.approve_plan("bob", "other");
        assert_eq!(fixture.apply_an_hour_later("other"), "accepted", "{case}");
        assert_eq!(fixture.apply_an_hour_later("end") == "accepted", ended.is_some(), "{case}");
        let limits = fixture.get("shop/limits", "prod").unwrap();
        assert!(ended.is_none_or(|zones| limits.contains(&zones)), "{case}: {limits}");
    }
}

#[test]
fn a_rebased_end_follows_its_element_through_the_list() {
    let zones = |text: &str| text.replace('\'', "\"");
    for (later, expected) in [
        (
            "[{'n':'new','p':1},{'n':'a','p':2},{'n':'b','p':3}]",
            "[{'n':'new','p':1},{'n':'a','p':2},{'n':'b','p':9}]",
        ),
        ("[{'n':'b','p':3},{'n':'a','p':2}]", "[{'n':'b','p':9},{'n':'a','p':2}]"),
        ("[{'n':'b','p':4}]", "[{'n':'b','p':9}]"),
        ("[{'n':'a','p':2},{'n':'renamed','p':4}]", "[{'n':'a','p':2},{'n':'renamed','p':9}]"),
    ] {
        let mut fixture = ConfigFixture::with_newest_level();
        let first = zones("[{'n':'a','p':2},{'n':'b','p':9}]");
        fixture.commit("ann", vec![path(PROD, "/zones", &first)]).unwrap();
        fixture.schedule_in(1, "start", vec![path(PROD, "/zones/1/p", "3")]);
        fixture.schedule_in(2, "end", vec![path(PROD, "/zones/1/p", "9")]);
        assert_eq!(fixture.apply_an_hour_later("start"), "accepted");
        fixture.commit("eve", vec![path(PROD, "/zones", &zones(later))]).unwrap();

        fixture.operation("sam", ChangeOperation::Rebase { change: change_id("end") }).unwrap();
        assert_eq!(fixture.apply_an_hour_later("end"), "accepted", "{later}");
        let limits = fixture.get("shop/limits", "prod").unwrap();
        assert!(limits.contains(&zones(expected)), "{later}: {limits}");
    }
}

/// The element that takes its index has the value of the end already, so no value differs.
#[test]
fn an_end_does_not_pass_silently_when_its_element_has_moved() {
    let zones = |text: &str| text.replace('\'', "\"");
    let mut fixture = ConfigFixture::with_newest_level();
    let first = zones("[{'n':'a','off':0},{'n':'b','off':0}]");
    fixture.commit("ann", vec![path(PROD, "/zones", &first)]).unwrap();
    fixture.schedule_in(1, "start", vec![path(PROD, "/zones/1/off", "20")]);
    fixture.schedule_in(2, "end", vec![path(PROD, "/zones/1/off", "0")]);
    assert_eq!(fixture.apply_an_hour_later("start"), "accepted");

    let longer = zones("[{'n':'new','off':0},{'n':'a','off':0},{'n':'b','off':20}]");
    let notes = fixture.work_near_edits(vec![path(PROD, "/zones", &longer)]);
    assert!(notes.len() == 1 && notes[0].contains("until it is rebased"), "{notes:?}");
    fixture.commit("eve", vec![path(PROD, "/zones", &longer)]).unwrap();
    fixture.commit("eve", vec![path(PROD, "/zones/2/n", r#""renamed""#)]).unwrap();
    assert_eq!(fixture.apply_an_hour_later("end"), "CONFIG_MOVED");

    fixture.operation("sam", ChangeOperation::Rebase { change: change_id("end") }).unwrap();
    assert_eq!(fixture.apply_an_hour_later("end"), "accepted");
    let limits = fixture.get("shop/limits", "prod").unwrap();
    assert!(limits.contains(&zones("{'n':'renamed','off':0}]")), "{limits}");
}

#[test]
fn an_element_is_followed_into_a_list_that_was_removed_and_written_again() {
    let mut fixture = ConfigFixture::with_newest_level();
    let (first, again) =
        (r#"[{"n":"a","p":0},{"n":"b","p":0}]"#, r#"[{"n":"b","p":5},{"n":"a","p":0}]"#);
    fixture.commit("ann", vec![path(PROD, "/zones", first)]).unwrap();
    fixture.schedule_in(1, "start", vec![path(PROD, "/zones/1/p", "5")]);
    fixture.schedule_in(2, "end", vec![path(PROD, "/zones/1/p", "0")]);
    assert_eq!(fixture.apply_an_hour_later("start"), "accepted");
    for value in [r#""none""#, again] {
        fixture.commit("eve", vec![path(PROD, "/zones", value)]).unwrap();
    }

    assert_eq!(fixture.apply_an_hour_later("end"), "CONFIG_MOVED");
    fixture.operation("sam", ChangeOperation::Rebase { change: change_id("end") }).unwrap();
    assert_eq!(fixture.apply_an_hour_later("end"), "accepted");
    assert!(fixture.get("shop/limits", "prod").unwrap().contains(r#"[{"n":"b","p":0},"#));
}

/// The rates of a hotel, with the price of its second room.
fn rates(price: u32) -> Vec<Edit> {
    let rooms = format!(r#"[{{"n":"a","p":1}},{{"n":"b","p":{price}}}]"#);
    vec![content(PROD, &format!(r#"{{"fee":1,"rooms":{rooms}}}"#))]
}

#[test]
fn a_file_ends_its_sale_but_erases_no_other_edit() {
    for (edited, outcome, values) in [
        (None, "accepted", [r#""b","p":9"#, r#""fee":1"#]),
        (Some("/fee"), "accepted", [r#""b","p":9"#, r#""fee":2"#]),
        (Some("/rooms/0/p"), "accepted", [r#""b","p":9"#, r#""a","p":2"#]),
        (Some("/rooms/1/beds"), "accepted", [r#""p":9"#, r#""beds":2"#]),
        (Some("/rooms/1/p"), "CONFIG_MOVED", [r#""b","p":2"#, r#""fee":1"#]),
    ] {
        let mut fixture = ConfigFixture::with_newest_level();
        fixture.commit("ann", rates(9)).unwrap();
        fixture.schedule_in(1, "start", rates(5));
        fixture.schedule_in(2, "end", rates(9));
        assert_eq!(fixture.apply_an_hour_later("start"), "accepted");
        if let Some(at) = edited {
            fixture.commit("eve", vec![path(PROD, at, "2")]).unwrap();
        }

        assert_eq!(fixture.apply_an_hour_later("end"), outcome, "{edited:?}");
        let limits = fixture.get("shop/limits", "prod").unwrap();
        assert!(values.iter().all(|value| limits.contains(value)), "{limits}");
    }
}

#[test]
fn a_file_with_other_news_ends_a_sale_and_keeps_its_approval() {
    let rooms = |first: u32| format!(r#"[{{"n":"a","p":{first}}},{{"n":"b","p":9}}]"#);
    for (fee, first, is_edited) in [(3, 1, false), (3, 1, true), (1, 4, false), (1, 4, true)] {
        let mut fixture = ConfigFixture::with_newest_level();
        fixture.commit("ann", rates(9)).unwrap();
        fixture.protect(1);
        fixture.schedule_in(1, "start", rates(5));
        let regular = format!(r#"{{"fee":{fee},"rooms":{}}}"#, rooms(first));
        fixture.schedule_in(2, "end", vec![content(PROD, &regular)]);
        for id in ["start", "end"] {
            fixture.approve_plan("bob", id);
        }

        assert_eq!(fixture.apply_an_hour_later("start"), "accepted");
        if is_edited {
            fixture.break_glass("eve", vec![path(PROD, "/tax", "7")]).unwrap();
        }
        assert_eq!(fixture.apply_an_hour_later("end"), "accepted", "{regular} {is_edited}");

        let limits = fixture.get("shop/limits", "prod").unwrap();
        let has_file =
            limits.contains(&rooms(first)) && limits.contains(&format!(r#""fee":{fee}"#));
        assert!(has_file && limits.contains(r#""tax":7"#) == is_edited, "{limits}");
    }
}

#[test]
fn the_files_of_a_sale_keep_a_scheduled_rise_of_another_value() {
    for author in ["sam", "eve"] {
        let mut fixture = ConfigFixture::with_newest_level();
        fixture.commit("ann", rates(9)).unwrap();
        let not_before_ms = fixture.tenant.now_ms + HOUR_MS;
        let rise = ChangeSet::new(change_id("rise"), vec![path(PROD, "/fee", "2")]);
        let rise = ChangeOperation::Propose(ChangeSet { not_before_ms, ..rise });
        fixture.operation(author, rise).unwrap();
        fixture.schedule_in(2, "start", rates(5));
        fixture.schedule_in(3, "end", rates(9));

        for (id, price) in [("rise", 9), ("start", 5), ("end", 9)] {
            assert_eq!(fixture.apply_an_hour_later(id), "accepted", "{author} {id}");
            let limits = fixture.get("shop/limits", "prod").unwrap();
            let has_price = limits.contains(&format!(r#""b","p":{price}"#));
            assert!(has_price && limits.contains(r#""fee":2"#), "{author} {id}: {limits}");
        }
    }
}

/// The file of a colleague: another fee and price of the first room, and the price of the second one.
fn edited_rates(price: u32, further_rooms: &str) -> Vec<Edit> {
    let rooms = format!(r#"[{{"n":"a","p":2}},{{"n":"b","p":{price}}}{further_rooms}]"#);
    vec![content(PROD, &format!(r#"{{"fee":2,"rooms":{rooms}}}"#))]
}

#[test]
fn a_sale_and_the_file_of_a_colleague_keep_the_values_of_each_other() {
    // The sale lasts from hour 2 to hour 4. The colleague may propose before or after its author.
    for (hour, is_first) in [1, 3, 5].into_iter().flat_map(|it| [(it, true), (it, false)]) {
        let mut fixture = ConfigFixture::with_newest_level();
        fixture.commit("ann", rates(9)).unwrap();
        let mut steps = vec![("sam", 2, "start", rates(5)), ("sam", 4, "end", rates(9))];
        steps.insert(if is_first { 0 } else { 2 }, ("eve", hour, "edit", edited_rates(9, "")));
        for (author, hour, id, edits) in &steps {
            fixture.schedule_by(author, *hour, id, edits.clone());
        }

        steps.sort_by_key(|step| step.1);
        let begin_ms = fixture.tenant.now_ms;
        for (_, now, id, _) in steps {
            fixture.tenant.now_ms = begin_ms + (now - 1) * HOUR_MS;
            assert_eq!(fixture.apply_an_hour_later(id), "accepted", "{hour} {is_first} {id}");
            let limits = fixture.get("shop/limits", "prod").unwrap();
            let own = if now >= hour { 2 } else { 1 };
            let sale = if (2..4).contains(&now) { 5 } else { 9 };
            for value in [
                format!(r#""fee":{own}"#),
                format!(r#""a","p":{own}"#),
                format!(r#""b","p":{sale}"#),
            ] {
                assert!(limits.contains(&value), "{hour} {is_first} {id}: {limits}");
            }
        }
    }
}

#[test]
fn a_file_that_is_saved_during_a_sale_does_not_repeat_it() {
    for (further_rooms, outcome) in [("", "accepted"), (r#",{"n":"c","p":3}"#, "CONFIG_MOVED")] {
        let mut fixture = ConfigFixture::with_newest_level();
        fixture.commit("ann", rates(9)).unwrap();
        fixture.schedule_in(1, "start", rates(5));
        fixture.schedule_in(2, "end", rates(9));
        assert_eq!(fixture.apply_an_hour_later("start"), "accepted");
        fixture.schedule_by("eve", 2, "edit", edited_rates(5, further_rooms));

        assert_eq!(fixture.apply_an_hour_later("end"), "accepted");
        assert_eq!(fixture.apply_an_hour_later("edit"), outcome);
        let limits = fixture.get("shop/limits", "prod").unwrap();
        assert!(limits.contains(r#""b","p":9"#), "{further_rooms}: {limits}");
    }
}

#[test]
fn a_rebased_file_follows_its_elements_through_the_list() {
    let mut fixture = ConfigFixture::with_newest_level();
    fixture.commit("ann", rates(9)).unwrap();
    fixture.schedule_in(1, "start", rates(5));
    fixture.schedule_in(2, "end", rates(9));
    fixture.schedule_in(3, "rise", rates(11));
    assert_eq!(fixture.apply_an_hour_later("start"), "accepted");
    let rooms =
        |price| format!(r#"[{{"n":"new","p":3}},{{"n":"a","p":1}},{{"n":"b","p":{price}}}]"#);
    fixture.commit("eve", vec![path(PROD, "/rooms", &rooms(5))]).unwrap();

    for (id, price) in [("end", 9), ("rise", 11)] {
        fixture.operation("sam", ChangeOperation::Rebase { change: change_id(id) }).unwrap();
        assert_eq!(fixture.apply_an_hour_later(id), "accepted", "{id}");
        let limits = fixture.get("shop/limits", "prod").unwrap();
        assert!(limits.contains(&rooms(price)), "{id}: {limits}");
    }
}

#[test]
fn a_file_still_ends_its_sale_after_an_earlier_edit_and_after_a_rebase() {
    let mut fixture = ConfigFixture::with_newest_level();
    fixture.commit("ann", rates(9)).unwrap();
    fixture.schedule_in(1, "start", rates(5));
    fixture.schedule_in(2, "end", rates(9));
    fixture.commit("eve", vec![path(PROD, "/fee", "2")]).unwrap();
    assert_eq!(fixture.plan(&change_id("end")).conflicts, [""; 0]);

    assert_eq!(fixture.apply_an_hour_later("start"), "accepted");
    fixture.commit("eve", vec![path(PROD, "/rooms/1/p", "7")]).unwrap();
    assert_eq!(fixture.apply_an_hour_later("end"), "CONFIG_MOVED");

    fixture.operation("sam", ChangeOperation::Rebase { change: change_id("end") }).unwrap();
    assert_eq!(fixture.apply_an_hour_later("end"), "accepted");
    let limits = fixture.get("shop/limits", "prod").unwrap();
    assert!(limits.contains(r#""b","p":9"#) && limits.contains(r#""fee":2"#), "{limits}");
}

#[test]
fn a_copy_of_a_list_does_not_undo_a_later_edit_of_the_original() {
    const DEFAULTS: &str = "shop/limits@defaults";
    const SALE: &str = r#"[{"n":"a","p":1},{"n":"b","p":0}]"#;
    for (stated, later, outcome) in [
        (SALE, path(DEFAULTS, "/rooms/0/p", "7"), "CONFIG_MOVED"),
        (SALE, path(DEFAULTS, "/rooms", r#"[{"n":"b","p":2}]"#), "CONFIG_MOVED"),
        (SALE, path(DEFAULTS, "/fee", "7"), "accepted"),
        (SALE, path(DEFAULTS, "/rooms", SALE), "accepted"),
        (r#"[{"n":"other"}]"#, path(DEFAULTS, "/rooms/0/p", "7"), "accepted"),
    ] {
        let (mut fixture, case) = (ConfigFixture::with_newest_level(), format!("{later:?}"));
        let rooms = r#"[{"n":"a","p":1},{"n":"b","p":2}]"#;
        fixture.commit("ann", vec![path(DEFAULTS, "/rooms", rooms)]).unwrap();
        fixture.schedule_in(1, "start", vec![path(PROD, "/rooms", stated)]);
        fixture.commit("eve", vec![later]).unwrap();
        assert_eq!(fixture.apply_an_hour_later("start"), outcome, "{case}");

        if outcome != "accepted" {
            let rebase = ChangeOperation::Rebase { change: change_id("start") };
            fixture.operation("sam", rebase).unwrap();
            assert_eq!(fixture.apply_an_hour_later("start"), "accepted", "{case}");
        }
    }
}

#[test]
fn a_rebase_refuses_to_guess_a_removed_element() {
    let mut fixture = ConfigFixture::with_newest_level();
    fixture
        .commit("ann", vec![path(PROD, "/zones", r#"[{"n":"a","p":1},{"n":"b","p":2}]"#)])
        .unwrap();
    fixture.schedule_in(1, "raise", vec![path(PROD, "/zones/0/p", "5")]);
    fixture.commit("eve", vec![path(PROD, "/zones", r#"[{"n":"b","p":2}]"#)]).unwrap();

    let rebase = ChangeOperation::Rebase { change: change_id("raise") };
    assert_eq!(code(fixture.operation("sam", rebase)), "CHANGE_MOVED");
    assert_eq!(fixture.apply_an_hour_later("raise"), "CONFIG_MOVED");
}

#[test]
fn a_write_that_hides_a_scheduled_edit_says_so() {
    const DEFAULTS: &str = "shop/limits@defaults";
    const PLANS: &str = r#"[{"n":"a","rps":1},{"n":"b","rps":2}]"#;
    let mut fixture = ConfigFixture::with_newest_level();
    let edits = vec![path(DEFAULTS, "/plans", PLANS), path(DEFAULTS, "/burst", "1")];
    fixture.commit("ann", edits).unwrap();
    fixture.schedule_in(
        1,
        "end",
        vec![path(DEFAULTS, "/plans/1/rps", "9"), path(DEFAULTS, "/burst", "9")],
    );

    for (at, value, hidden) in [("/plans", PLANS, "/plans/1/rps"), ("/burst", "1", "/burst")] {
        let notes = fixture.work_near_edits(vec![path(PROD, at, value)]);
        let expected = format!("will not change shop/limits {hidden} for environment/prod");
        assert!(notes.len() == 1 && notes[0].contains(&expected), "{notes:?}");
    }
    assert!(fixture.work_near_edits(vec![path(PROD, "/other", PLANS)]).is_empty());
}

#[test]
fn an_end_needs_no_approvals_where_the_value_is_overridden() {
    let mut fixture = ConfigFixture::with_newest_level();
    fixture.protect(1);
    fixture.schedule_in(1, "end", vec![path(DEFAULTS, "/retry/wait", "10")]);
    assert_eq!(fixture.needed_approvals("end"), [""; 0]);
}

#[test]
fn only_a_value_that_will_exist_can_be_unset_in_advance() {
    let mut fixture = ConfigFixture::with_newest_level();
    fixture.schedule_in(1, "start", vec![path(PROD, "/banner", "true")]);
    for (hours, at) in [(2, "/baner"), (2, "/banner/text"), (0, "/banner")] {
        let not_before_ms = if hours == 0 { 0 } else { fixture.tenant.now_ms + hours * HOUR_MS };
        let set = ChangeSet { not_before_ms, ..fixture.set(vec![unset(PROD, at)]) };
        let refused = fixture.operation("sam", ChangeOperation::Propose(set)).unwrap_err();
        assert!(refused.to_string().contains("no value there"), "{at}: {refused}");
    }

    fixture.schedule_in(2, "end", vec![unset(PROD, "/banner")]);
    fixture.tenant.now_ms += HOUR_MS;
    assert_eq!(fixture.apply_an_hour_later("start"), "CHANGE_SUPERSEDED");
    assert_eq!(fixture.apply_an_hour_later("end"), "accepted");
    assert!(!fixture.get("shop/limits", "prod").unwrap().contains("banner"));
}

#[test]
fn the_end_of_a_share_keeps_the_rules_that_others_add() {
    for is_rebased in [false, true] {
        let mut fixture = with_flag();
        fixture.schedule_in(1, "start", rules(&[("a", 1), ("sale", 90)]));
        fixture.schedule_in(2, "end", present_share());
        if is_rebased {
            fixture.operation("sam", ChangeOperation::Rebase { change: change_id("end") }).unwrap();
        }
        fixture.commit("ann", rules(&[("new", 5), ("a", 1), ("sale", 20)])).unwrap();
        assert_eq!(fixture.apply_an_hour_later("start"), "accepted");

        assert_eq!(fixture.apply_an_hour_later("end"), "CONFIG_MOVED");
        fixture.operation("sam", ChangeOperation::Rebase { change: change_id("end") }).unwrap();
        assert_eq!(fixture.apply_an_hour_later("end"), "accepted");
        assert_eq!(fixture.shares(), "new:5 a:1 sale:20");
    }
}

#[test]
fn a_rule_whose_time_is_over_never_starts() {
    let (a, sale, on, off) = (("a", 1), ("sale", 20), ("night", 100), ("night", 0));
    for (author, start, end) in [
        ("ann", rules(&[a, sale, on]), rules(&[a, sale, off])),
        ("sam", rules(&[sale, on]), rules(&[a, sale, off])),
        ("sam", rules(&[sale, a, on]), rules(&[a, sale, off])),
        ("sam", rules(&[a, ("sale", 90)]), present_share()),
        ("ann", rules(&[a, ("sale", 90)]), present_share()),
    ] {
        let (mut fixture, case) = (with_flag(), format!("{author} {start:?}"));
        fixture.schedule_by(author, 1, "start", start);
        fixture.schedule_in(2, "end", end);
        fixture.tenant.now_ms += HOUR_MS;

        let outcomes = ["start", "end"].map(|id| fixture.apply_an_hour_later(id));
        assert_eq!(outcomes, ["CHANGE_SUPERSEDED", "accepted"], "{case}");
        assert_ne!(fixture.apply_an_hour_later("start"), "accepted", "{case}");
        assert_eq!(fixture.shares().trim_end_matches(" night:0"), "a:1 sale:20", "{case}");
    }
}

#[test]
fn an_overdue_rule_waits_for_the_stop_of_its_flag() {
    let mut fixture = with_flag();
    fixture.schedule_in(1, "start", rules(&[("a", 1), ("sale", 90)]));
    let off = path("shop/flags@environment/prod", "/flags/pay/enabled", "false");
    fixture.schedule_by("ann", 2, "end", vec![off]);
    fixture.tenant.now_ms += HOUR_MS;

    let outcomes = ["start", "end", "start"].map(|id| fixture.apply_an_hour_later(id));
    assert_eq!(outcomes, ["CHANGE_SUPERSEDED", "accepted", "accepted"]);
    assert!(fixture.get("shop/flags", "prod").unwrap().contains(r#""enabled":false"#));
}

#[test]
fn another_person_can_end_what_is_already_scheduled() {
    let night = |share| rules(&[("a", 1), ("sale", 20), ("night", share)]);
    let of_values = |at, start, end| (vec![path(PROD, at, start)], vec![path(PROD, at, end)]);
    for (start, end) in [
        of_values("/retry/times", "9", "3"),
        of_values("/banner", "true", "null"),
        of_values("/max", "500", "100"),
        (night(100), night(0)),
    ] {
        let read = |it: &ConfigFixture| (it.get("shop/limits", "prod").unwrap(), it.shares());
        let mut expected = with_flag();
        expected.commit("ann", end.clone()).unwrap();

        for is_overdue in [false, true] {
            let (mut fixture, case) = (with_flag(), format!("{end:?} {is_overdue}"));
            for (hours, window) in [(1, "first"), (3, "second")] {
                fixture.schedule_by("ann", hours, window, start.clone());
                fixture.schedule_in(hours + 1, &format!("{window}-end"), end.clone());
            }
            fixture.tenant.now_ms += u64::from(is_overdue) * 4 * HOUR_MS;

            for window in ["first", "second"] {
                let has_started = fixture.apply_an_hour_later(window) == "accepted";
                assert_eq!(has_started, !is_overdue, "{case} {window}");
                fixture.apply_an_hour_later(&format!("{window}-end"));
                assert!(is_overdue || read(&fixture) == read(&expected), "{case} {window}");
            }
            assert_eq!(read(&fixture), read(&expected), "{case}");
        }
    }
}

#[test]
fn a_step_that_was_scheduled_later_by_another_person_is_a_conflict() {
    let mut fixture = ConfigFixture::with_newest_level();
    fixture.schedule_in(2, "more", vec![path(PROD, "/max", "500")]);
    fixture.schedule_by("ann", 1, "less", vec![path(PROD, "/max", "5")]);

    let outcomes = ["less", "more"].map(|id| fixture.apply_an_hour_later(id));
    assert_eq!(outcomes, ["accepted", "CONFIG_MOVED"]);
}

#[test]
fn a_start_stays_followed_only_for_values_that_it_had_in_common_with_the_end() {
    for (first, outcome) in [("/max", "accepted"), ("/banner", "CONFIG_MOVED")] {
        let mut fixture = ConfigFixture::with_newest_level();
        fixture.schedule_by("ann", 1, "start", vec![path(PROD, first, "400")]);
        fixture.schedule_in(2, "end", vec![path(PROD, "/max", "50")]);
        fixture.schedule_by("ann", 1, "start", vec![path(PROD, "/max", "500")]);

        let outcomes = ["start", "end"].map(|id| fixture.apply_an_hour_later(id));
        assert_eq!(outcomes, ["accepted", outcome], "{first}");
    }
}

#[test]
fn an_end_has_a_plan_before_its_path_has_a_parent() {
    let mut fixture = ConfigFixture::with_newest_level();
    fixture.commit("ann", vec![path(PROD, "/offer", "false")]).unwrap();
    fixture.schedule_in(1, "start", vec![path(PROD, "/offer", r#"{"text":"a","days":1}"#)]);
    fixture.schedule_in(2, "end", vec![unset(PROD, "/offer/text")]);
    assert!(fixture.plan(&change_id("end")).effects.is_empty());

    let outcomes = ["start", "end"].map(|id| fixture.apply_an_hour_later(id));
    assert_eq!(outcomes, ["accepted"; 2]);
    assert!(fixture.get("shop/limits", "prod").unwrap().contains(r#""offer":{"days":1}"#));
}

#[test]
fn an_end_undoes_only_its_start() {
    // `start` and `end` propose these changes. A number is a write by hand.
    for (story, outcome, max) in [
        ("start end run", "accepted", 100),
        ("start end withdraw", "accepted", 100),
        ("start end 120", "CONFIG_MOVED", 120),
        ("end start 120", "CONFIG_MOVED", 120),
        ("start end 120 withdraw", "CONFIG_MOVED", 120),
        ("start end withdraw 120", "CONFIG_MOVED", 120),
        ("start end run 120", "CONFIG_MOVED", 120),
        ("start end 120 rebase run", "CONFIG_MOVED", 80),
        ("untimed end 120 withdraw", "CONFIG_MOVED", 120),
        ("untimed end run", "accepted", 100),
        // The sale is started by hand.
        ("end 80", "accepted", 100),
        ("end 90 start", "accepted", 100),
        ("start end 80", "accepted", 100),
        ("start end 80 run", "accepted", 100),
    ] {
        for (starter, writer) in [("sam", "sam"), ("sam", "ann"), ("bob", "ann")] {
            let mut fixture = ConfigFixture::with_newest_level();
            let (change, set) = (|| change_id("start"), |to| vec![path(PROD, "/max", to)]);
            for step in story.split(' ') {
                let mut by_starter = |operation| fixture.operation(starter, operation).unwrap();
                match step {
                    "untimed" => {
                        by_starter(ChangeOperation::Propose(ChangeSet::new(change(), set("80"))));
                    }
                    "withdraw" => by_starter(ChangeOperation::Withdraw { change: change() }),
                    "rebase" => by_starter(ChangeOperation::Rebase { change: change() }),
                    "start" => fixture.schedule_by(starter, 1, "start", set("80")),
                    "end" => fixture.schedule_in(2, "end", set("100")),
                    "run" => {
                        fixture.tenant.now_ms += HOUR_MS;
                        let apply = ChangeOperation::Apply { change: change() };
                        fixture.operation(starter, apply).unwrap();
                    }
                    value => drop(fixture.commit(writer, set(value)).unwrap()),
                }
            }

            let case = format!("{story} by {starter} and {writer}");
            fixture.tenant.now_ms += HOUR_MS;
            assert_eq!(fixture.apply_an_hour_later("end"), outcome, "{case}");
            let values = fixture.get("shop/limits", "prod").unwrap();
            assert!(values.contains(&format!(r#""max":{max}"#)), "{case}: {values}");
        }
    }
}

#[test]
fn the_plan_of_an_end_says_what_it_will_do() {
    let mut fixture = ConfigFixture::with_newest_level();
    fixture.schedule_in(2, "end", vec![path(PROD, "/max", "100")]);
    let sentences = fixture.plan(&change_id("end")).description.sentences(1);
    assert!(sentences[0].starts_with("changes nothing now"), "{sentences:?}");
}
