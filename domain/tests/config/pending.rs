//! The list of pending work: what plans, `explain` and alerts read, and the precedence of people.

use meridian_domain::config::name::FreezeName;
use meridian_domain::incident::halt::{Scope as HaltScope, SetHalt};
use meridian_domain::overdue::FindOverdue;
use meridian_domain::pending::{self, Alert, Kind, Piece, WorkNearWrite, WorkOnDocument};
use meridian_domain::time::HOUR_MS;

use super::*;

pub(super) const PROD: &str = "shop/limits@environment/prod";
pub(super) const FLAGS: &str =
    r#"{"flags":{"pay":{"variants":{"on":true,"off":false},"default":"on"}}}"#;

/// Sets the rules of the flag in prod, each with its share.
pub(super) fn rules(list: &[(&str, u8)]) -> Vec<Edit> {
    let each = list
        .iter()
        .map(|(name, percent)| format!(r#"{{"name":"{name}","percent":{percent},"serve":"on"}}"#));
    let list = format!("[{}]", each.collect::<Vec<_>>().join(","));
    vec![path("shop/flags@environment/prod", "/flags/pay/rules", &list)]
}

impl ConfigFixture {
    pub(super) fn with_newest_level() -> Self {
        let mut fixture = Self::with_sample_data();
        fixture.tenant.level = meridian_domain::level::NEWEST;
        fixture
    }

    /// Schedules edits for some hours from now.
    pub(super) fn schedule_in(&mut self, hours: u64, id: &str, edits: Vec<Edit>) {
        self.schedule_by("sam", hours, id, edits);
    }

    pub(super) fn schedule_by(&mut self, author: &str, hours: u64, id: &str, edits: Vec<Edit>) {
        let not_before_ms = self.tenant.now_ms + hours * HOUR_MS;
        let set = ChangeSet { not_before_ms, ..ChangeSet::new(change_id(id), edits) };
        self.operation(author, ChangeOperation::Propose(set)).unwrap();
    }

    /// A freeze window whose bounds are hours from now.
    fn freeze_of_prod(&self, from: u64, until: u64) -> Edit {
        let state = FreezeState {
            environment: Some(Environment::new("prod").unwrap()),
            from_ms: self.tenant.now_ms + from * HOUR_MS,
            until_ms: self.tenant.now_ms + until * HOUR_MS,
            reason: "".into(),
        };
        let name = FreezeName::new("holidays").unwrap();
        Edit::SetFreeze { name, state }
    }

    fn freeze_prod(&mut self, from: u64, until: u64) {
        self.commit("ann", vec![self.freeze_of_prod(from, until)]).unwrap();
    }

    fn waiting_ids(&self) -> Vec<String> {
        self.read(&query::AllWaiting).unwrap().iter().map(|it| it.set.id.to_string()).collect()
    }

    /// Applies a change like the leader, an hour later.
    pub(super) fn apply_an_hour_later(&mut self, id: &str) -> &'static str {
        self.tenant.now_ms += HOUR_MS;
        let operation = ChangeOperation::Apply { change: change_id(id) };
        code(self.tenant.write("system", Intent::feature(ConfigIntent { operation })))
    }

    /// The hints about pending work in the plan of a waiting change.
    pub(super) fn work_near(&self, change: &ChangeId) -> Vec<String> {
        let planned = self.plan(change);
        let near = WorkNearWrite {
            change: Some(change.clone()),
            is_scheduled: planned.set.scheduled_ms().is_some(),
            touched: planned.description.touched,
            ..WorkNearWrite::default()
        };
        self.read(&near).unwrap().into_iter().map(|hint| hint.text).collect()
    }

    /// The same for edits, which are proposed for that and withdrawn again.
    pub(super) fn work_near_edits(&mut self, edits: Vec<Edit>) -> Vec<String> {
        let change = change_id("planned");
        let set = ChangeSet::new(change.clone(), edits);
        self.operation("eve", ChangeOperation::Propose(set)).unwrap();
        let hints = self.work_near(&change);
        self.operation("eve", ChangeOperation::Withdraw { change }).unwrap();
        hints
    }

    /// The alerts of a kind, each with the application and the name of its piece.
    pub(super) fn stuck(&self, kind: &'static Kind) -> Vec<(Alert, String)> {
        let call = self.tenant.call(&Principal::System);
        let all = pending::list(call, kind, pending::Scope::Stuck).unwrap().into_iter();
        let each = all.map(|Piece { application, name, trouble, .. }| {
            let alert = trouble.unwrap().alert;
            assert!(kind.alerts.contains(&alert), "the member ignores {alert:?}");
            (alert, format!("{}: {name}", application.unwrap()))
        });
        each.collect()
    }

    /// The names of the work on a document.
    pub(super) fn work_on(&self, document: &str, environment: &str) -> Vec<String> {
        let (application, document) = document.split_once('/').unwrap();
        let (application, document) =
            (Application::new(application).unwrap(), Document::new(document).unwrap());
        let query = Effective::now(&application, &document, &target(environment, ""));
        self.read(&WorkOnDocument(query)).unwrap().into_iter().map(|it| it.piece.name).collect()
    }
}

#[test]
fn plans_and_explanations_name_only_the_work_on_their_values() {
    let mut fixture = ConfigFixture::with_newest_level();
    fixture.schedule_in(1, "sale", vec![path(PROD, "/max", "500")]);
    fixture.schedule_in(2, "file", vec![content(PROD, r#"{"max":100,"retry":{"wait":7}}"#)]);
    fixture.schedule_in(1, "dev", vec![path("shop/limits@environment/dev", "/max", "2")]);
    fixture.schedule_in(1, "pay", vec![path("pay/limits@environment/prod", "/max", "2")]);

    for (edit, expected) in [
        (path(PROD, "/max", "200"), "sale is scheduled to change shop/limits /max at"),
        (content(PROD, r#"{"max":100}"#), "file is scheduled to change shop/limits /retry/wait at"),
    ] {
        let set = fixture.set(vec![edit]);
        fixture.operation("ann", ChangeOperation::Propose(set.clone())).unwrap();
        let hints = fixture.work_near(&set.id);
        assert!(hints.len() == 1 && hints[0].contains(expected), "{hints:?}");
    }
    assert_eq!(fixture.work_on("shop/limits", "prod-eu"), ["sale", "file"]);
    assert_eq!(fixture.work_on("shop/limits", "base"), [""; 0]);
}

#[test]
fn a_write_that_changes_nothing_for_readers_blocks_no_schedule() {
    const CHILD: &str = "shop/limits@environment/prod-eu";
    let own = r#"{"max":100,"unit":1}"#;
    for (layer, write, expected) in [
        (PROD, path(PROD, "/max", "100"), "accepted"),
        (PROD, content(PROD, own), "accepted"),
        (PROD, path(PROD, "/max", "101"), "CONFIG_MOVED"),
        // The child inherits the value.
        (CHILD, path(CHILD, "/max", "100"), "accepted"),
        (CHILD, content(CHILD, own), "accepted"),
        (CHILD, path(CHILD, "/max", "101"), "CONFIG_MOVED"),
    ] {
        for scheduled in [path(layer, "/max", "500"), content(layer, r#"{"max":500,"unit":1}"#)] {
            let (mut fixture, case) =
                (ConfigFixture::with_newest_level(), format!("{write:?} {scheduled:?}"));
            fixture
                .commit("ann", vec![content(PROD, own), content(CHILD, r#"{"unit":1}"#)])
                .unwrap();
            fixture.schedule_in(1, "sale", vec![scheduled]);
            fixture.commit("ann", vec![write.clone()]).unwrap();

            assert_eq!(fixture.apply_an_hour_later("sale"), expected, "{case}");
            let values = fixture.get("shop/limits", "prod-eu").unwrap();
            assert_eq!(values.contains(r#""max":500"#), expected == "accepted", "{case}");
        }
    }
}

#[test]
fn a_schedule_does_not_release_a_new_flag_with_the_name_of_a_removed_one() {
    let defaults = "shop/flags@defaults";
    let described = FLAGS.replace(r#""default""#, r#""description":"new","default""#);
    for (between, expected) in [(r#"{"flags":{}}"#, "CONFIG_MOVED"), (&described, "accepted")] {
        let mut fixture = ConfigFixture::with_newest_level();
        fixture.commit("ann", vec![content(defaults, FLAGS)]).unwrap();
        fixture.schedule_in(1, "launch", rules(&[("rollout", 100)]));
        for text in [between, FLAGS] {
            fixture.commit("ann", vec![content(defaults, text)]).unwrap();
        }
        assert_eq!(fixture.apply_an_hour_later("launch"), expected);

        if expected != "accepted" {
            assert!(!fixture.get("shop/flags", "prod").unwrap().contains("rollout"));
            let change = change_id("launch");
            fixture.operation("sam", ChangeOperation::Rebase { change }).unwrap();
            assert_eq!(fixture.apply_an_hour_later("launch"), "accepted");
        }
    }
}

#[test]
fn a_sale_that_is_over_does_not_start() {
    let price = || path(PROD, "/retry/wait", "5");
    for (author, start, end, is_withdrawn) in [
        ("sam", vec![price()], "50", true),
        ("sam", vec![price()], "60", true),
        ("sam", vec![content(PROD, r#"{"max":100,"retry":{"wait":5}}"#)], "50", true),
        ("sam", vec![path(PROD, "/retry", r#"{"wait":5,"times":9}"#)], "50", false),
        ("sam", vec![price(), path(PROD, "/banner", "true")], "50", false),
        ("ann", vec![price()], "50", false),
    ] {
        let (mut fixture, case) = (ConfigFixture::with_newest_level(), format!("{start:?} {end}"));
        fixture.schedule_by(author, 1, "start", start);
        fixture.schedule_in(2, "end", vec![path(PROD, "/retry/wait", end)]);
        fixture.freeze_prod(0, 2);
        assert_eq!(fixture.apply_an_hour_later("start"), "FROZEN", "{case}");
        assert_eq!(fixture.apply_an_hour_later("start"), "CHANGE_SUPERSEDED", "{case}");
        let problems = fixture.read(&query::WaitingProblems).unwrap();
        assert!(problems[&change_id("start")][0].contains(r#""end" is due"#), "{problems:?}");

        assert_eq!(fixture.apply_an_hour_later("end"), "accepted", "{case}");
        assert_eq!(fixture.waiting_ids().is_empty(), is_withdrawn, "{case}");
        if !is_withdrawn {
            assert_eq!(fixture.apply_an_hour_later("start"), "CHANGE_DECLINED", "{case}");
            assert_eq!(fixture.stuck(&pending::schedule::KIND).len(), 1);
        }
        let values = fixture.get("shop/limits", "prod").unwrap();
        assert!(values.contains(&format!(r#""wait":{end}"#)), "{values}");
    }
}

#[test]
fn a_return_to_the_present_share_overrules_the_step_that_a_freeze_holds_up() {
    let rules = |percent| format!(r#"[{{"name":"rollout","percent":{percent},"serve":"on"}}]"#);
    let share = |to| vec![path("shop/flags@environment/prod", "/flags/pay/rules", &rules(to))];
    let mut fixture = ConfigFixture::with_newest_level();
    fixture.commit("ann", vec![content("shop/flags@defaults", FLAGS)]).unwrap();
    fixture.commit("ann", share(10)).unwrap();
    fixture.schedule_in(1, "first", share(20));
    fixture.schedule_in(2, "peak", [share(50), vec![path(PROD, "/banner", "true")]].concat());
    fixture.schedule_in(3, "back", share(20));
    fixture.freeze_prod(2, 4);

    let outcomes = ["first", "peak", "back", "peak"].map(|id| fixture.apply_an_hour_later(id));
    assert_eq!(outcomes, ["accepted", "FROZEN", "accepted", "CHANGE_DECLINED"]);
}

#[test]
fn an_overdue_step_is_skipped_if_the_next_one_edits_all_its_rules() {
    let (a, b, on, off) = (("a", 1), ("b", 2), ("sale", 90), ("sale", 0));
    for (start, end, expected) in [
        (vec![a, b, on], vec![a, b, off], "CHANGE_SUPERSEDED"),
        (vec![("a", 50), b], vec![("a", 70), b, off], "CHANGE_SUPERSEDED"),
        // The next step would not bring what else this one does.
        (vec![a, b, on], vec![a, b, ("other", 5)], "accepted"),
        (vec![a, on], vec![a, b, ("sale", 95)], "accepted"),
        (vec![b, a, on], vec![a, b, ("sale", 95)], "accepted"),
    ] {
        let mut fixture = ConfigFixture::with_newest_level();
        fixture.commit("ann", vec![content("shop/flags@defaults", FLAGS)]).unwrap();
        fixture.commit("ann", rules(&[a, b])).unwrap();
        fixture.schedule_in(1, "start", rules(&start));
        fixture.schedule_in(2, "end", rules(&end));
        fixture.tenant.now_ms += HOUR_MS;

        assert_eq!(fixture.apply_an_hour_later("start"), expected, "{start:?} {end:?}");
        assert_eq!(fixture.apply_an_hour_later("end"), "accepted", "{start:?} {end:?}");
        assert!(fixture.waiting_ids().is_empty(), "{start:?} {end:?}");
    }
}

#[test]
fn overdue_steps_keep_their_order_unless_the_later_one_replaces_them_at_once() {
    let mut fixture = ConfigFixture::with_newest_level();
    fixture.schedule_in(1, "first", vec![path(PROD, "/max", "200"), path(PROD, "/unit", "1")]);
    fixture.schedule_in(2, "second", vec![path(PROD, "/max", "300")]);
    fixture.tenant.now_ms += HOUR_MS;
    for step in ["first", "second"] {
        assert_eq!(fixture.apply_an_hour_later(step), "accepted");
    }

    // The next sale has no approval.
    fixture.protect(1);
    fixture.schedule_in(1, "end", vec![path(PROD, "/max", "100")]);
    fixture.schedule_in(2, "next", vec![path(PROD, "/max", "400")]);
    let change = change_id("end");
    let hash = fixture.plan(&change).effect_hash.into();
    fixture.operation("bob", ChangeOperation::Approve { change, hash }).unwrap();
    fixture.tenant.now_ms += HOUR_MS;
    assert_eq!(fixture.apply_an_hour_later("end"), "accepted");
    assert_eq!(fixture.waiting_ids(), ["next"]);
}

#[test]
fn only_the_planned_end_of_a_pause_cancels_an_overdue_stop() {
    let switch = |to| vec![path("shop/flags@environment/prod", "/flags/pay/enabled", to)];
    for (is_pause, expected) in [(true, "CHANGE_SUPERSEDED"), (false, "accepted")] {
        let mut fixture = ConfigFixture::with_newest_level();
        fixture.commit("ann", vec![content("shop/flags@defaults", FLAGS)]).unwrap();
        let mut steps = [(1, "off", "false"), (2, "on", "true")];
        if !is_pause {
            steps.reverse();
        }
        for (hours, id, to) in steps {
            fixture.schedule_in(hours, id, switch(to));
            fixture.tenant.now_ms += 1;
        }
        fixture.tenant.now_ms += HOUR_MS;
        assert_eq!(fixture.apply_an_hour_later("off"), expected);
    }
}

#[test]
fn a_plan_names_the_freeze_that_will_hold_it_up() {
    let mut fixture = ConfigFixture::with_newest_level();
    fixture.freeze_prod(2, 4);
    for (hours, layer, value, is_named) in [
        (1, PROD, "500", false),
        (3, PROD, "500", true),
        (3, PROD, "100", true),
        (3, "shop/limits@environment/dev", "500", false),
        (4, PROD, "500", false),
    ] {
        fixture.schedule_in(hours, "step", vec![path(layer, "/max", value)]);
        let hints = fixture.plan(&change_id("step")).description.hints;
        let found = hints.iter().any(|hint| hint.text.contains("freeze window holidays"));
        assert_eq!(found, is_named, "{hours} {layer} {value}: {hints:?}");
    }
}

#[test]
fn the_plan_of_a_freeze_names_the_changes_that_it_will_hold_up() {
    let mut fixture = ConfigFixture::with_newest_level();
    fixture.schedule_in(1, "start", vec![path(PROD, "/max", "500")]);
    fixture.schedule_in(3, "end", vec![path(PROD, "/max", "100")]);
    fixture.schedule_in(3, "dev", vec![path("shop/limits@environment/dev", "/max", "2")]);

    let freeze = fixture.freeze_of_prod(2, 4);
    let set = fixture.set(vec![freeze]);
    let hints = fixture.read(&query::DryRun { set }).unwrap().description.hints;
    assert!(hints.iter().any(|hint| hint.text.ends_with("scheduled changes: end")), "{hints:?}");
}

#[test]
fn a_value_that_a_person_sets_back_still_overrules_a_scheduled_change() {
    let file = content(PROD, r#"{"max":500,"retry":{"wait":7}}"#);
    for edit in [path(PROD, "/max", "500"), file] {
        let mut fixture = ConfigFixture::with_newest_level();
        fixture.schedule_in(1, "sale", vec![edit]);
        fixture.schedule_in(1, "other", vec![path(PROD, "/other", "5")]);
        for value in ["200", "100"] {
            fixture.commit("ann", vec![path(PROD, "/max", value)]).unwrap();
            assert_eq!(fixture.apply_an_hour_later("sale"), "CONFIG_MOVED", "{value}");
        }

        assert_eq!(fixture.apply_an_hour_later("other"), "accepted");
        fixture.operation("sam", ChangeOperation::Rebase { change: change_id("sale") }).unwrap();
        assert_eq!(fixture.apply_an_hour_later("sale"), "accepted");
    }
}

#[test]
fn repeating_the_start_of_a_sale_does_not_overrule_its_end() {
    let mut fixture = ConfigFixture::with_newest_level();
    fixture.schedule_in(1, "end", vec![path(PROD, "/max", "100")]);
    for _ in 0..2 {
        fixture.commit("ann", vec![path(PROD, "/max", "500")]).unwrap();
    }
    assert_eq!(fixture.apply_an_hour_later("end"), "accepted");
    assert!(fixture.get("shop/limits", "prod").unwrap().contains(r#""max":100"#));
}

#[test]
fn the_end_of_a_sale_undoes_its_steps_but_no_later_write_of_a_person() {
    for (is_scheduled, later, expected) in [
        (true, None, "accepted"),
        (true, Some("ann"), "CONFIG_MOVED"),
        (true, Some("sam"), "CONFIG_MOVED"),
        (false, Some("ann"), "CONFIG_MOVED"),
    ] {
        let mut fixture = ConfigFixture::with_newest_level();
        fixture.schedule_in(3, "end", vec![path(PROD, "/max", "100")]);
        if is_scheduled {
            fixture.schedule_in(1, "start", vec![path(PROD, "/max", "300")]);
            fixture.schedule_in(2, "peak", vec![path(PROD, "/max", "500")]);
            for step in ["start", "peak"] {
                assert_eq!(fixture.apply_an_hour_later(step), "accepted");
            }
        } else {
            fixture.commit("ann", vec![path(PROD, "/max", "500")]).unwrap();
            fixture.tenant.now_ms += 2 * HOUR_MS;
        }
        fixture.commit("ann", vec![path(PROD, "/retry/wait", "9")]).unwrap();
        if let Some(person) = later {
            fixture.commit(person, vec![path(PROD, "/max", "360")]).unwrap();
        }
        assert_eq!(fixture.apply_an_hour_later("end"), expected, "{is_scheduled} {later:?}");
    }
}

#[test]
fn each_stuck_schedule_belongs_to_its_application() {
    let mut fixture = ConfigFixture::with_newest_level();
    fixture.protect(1);
    fixture.schedule_in(1, "one", vec![path(PROD, "/max", "1")]);
    fixture.schedule_in(1, "two", vec![path("pay/limits@environment/prod", "/max", "2")]);
    fixture.schedule_in(9, "later", vec![path(PROD, "/unit", "3")]);
    let edits = vec![path(PROD, "/retry/wait", "4")];
    let set = ChangeSet { not_before_ms: ChangeSet::WHEN_APPROVED, ..fixture.set(edits) };
    fixture.operation("ann", ChangeOperation::Propose(set)).unwrap();
    assert_eq!(fixture.stuck(&pending::schedule::KIND), []);

    fixture.tenant.now_ms += HOUR_MS;
    let expected = ["shop: one", "pay: two"].map(|it| (pending::schedule::STUCK, it.to_owned()));
    assert_eq!(fixture.stuck(&pending::schedule::KIND), expected);
}

#[test]
fn only_work_that_the_leader_would_do_at_once_is_overdue() {
    let mut fixture = ConfigFixture::with_newest_level();
    let overdue = |fixture: &ConfigFixture| -> Vec<String> {
        let found =
            FindOverdue(pending::find_overdue).answer(fixture.tenant.call(&Principal::System));
        found.unwrap().into_iter().map(|work| work.name).collect()
    };
    fixture.schedule_in(1, "sale", vec![path(PROD, "/max", "1")]);
    fixture.schedule_in(3, "later", vec![path(PROD, "/other", "1")]);
    assert!(overdue(&fixture).is_empty());

    fixture.tenant.now_ms += 2 * HOUR_MS;
    assert_eq!(overdue(&fixture), ["sale"]);

    let halt = SetHalt { scope: HaltScope::Tenant, reason: "outage".into() };
    assert!(fixture.tenant.write("as:ann", Intent::feature(halt)).unwrap());
    assert!(overdue(&fixture).is_empty(), "it waits already");
}

#[test]
fn no_schedule_is_stuck_during_a_halt() {
    let mut fixture = ConfigFixture::with_newest_level();
    fixture.protect(1);
    fixture.schedule_in(1, "sale", vec![path(PROD, "/max", "1")]);
    fixture.tenant.now_ms += HOUR_MS;
    assert_eq!(fixture.stuck(&pending::schedule::KIND).len(), 1);

    let halt = SetHalt { scope: HaltScope::Tenant, reason: "outage".into() };
    assert!(fixture.tenant.write("as:ann", Intent::feature(halt)).unwrap());
    assert_eq!(fixture.stuck(&pending::schedule::KIND), []);
}

#[test]
fn a_plan_says_that_it_has_not_examined_all_pending_work() {
    let mut fixture = ConfigFixture::with_newest_level();
    for number in 0..200 {
        let set = fixture.set(vec![path(PROD, &format!("/other{number}"), "1")]);
        fixture.operation("sam", ChangeOperation::Propose(set)).unwrap();
    }

    let set = fixture.set(vec![path(PROD, "/max", "200")]);
    fixture.operation("ann", ChangeOperation::Propose(set.clone())).unwrap();
    assert_eq!(fixture.work_near(&set.id), ["further pending work may change these values"]);
}
