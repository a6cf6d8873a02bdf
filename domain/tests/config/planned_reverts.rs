//! The end of a sale as a scheduled revert of its start.

use meridian_domain::change::description::of_withdrawn;
use meridian_domain::change::plan::read_waiting;
use meridian_domain::time::HOUR_MS;

use super::pending::{FLAGS, PROD, rules};
use super::schedule_plans::{ferry, file};
use super::*;

pub(super) fn revert_of(start: &str) -> Vec<Edit> {
    vec![Edit::Revert { change: change_id(start), scope: Scope::Values }]
}

pub(super) fn fare(name: &str, value: u32) -> Vec<Edit> {
    vec![path(PROD, &format!("/{name}"), &value.to_string())]
}

impl ConfigFixture {
    /// An approved sale from hour 2 to hour 3.
    fn plan_sale(&mut self, start: Vec<Edit>) {
        self.schedule_approved("sam", 2, "start", start);
        self.schedule_approved("sam", 3, "end", revert_of("start"));
    }

    fn try_schedule(&mut self, hours: u64, id: &str, edits: Vec<Edit>) -> &'static str {
        let not_before_ms = if hours == 0 { 0 } else { self.tenant.now_ms + hours * HOUR_MS };
        let set = ChangeSet { not_before_ms, ..ChangeSet::new(change_id(id), edits) };
        code(self.operation("sam", ChangeOperation::Propose(set)))
    }

    fn is_waiting(&self, id: &str) -> bool {
        read_waiting(&RowReader::of(&self.tenant), &change_id(id)).is_ok()
    }
}

#[test]
fn a_planned_revert_restores_what_its_start_has_replaced() {
    let inherited = vec![path("shop/limits@defaults", "/bike", "9")];
    for (start, rise, during, after) in [
        (fare("adult", 6), fare("adult", 22), [6, 10, 7], [22, 10, 7]),
        (file([6, 10, 0]), fare("child", 11), [6, 11, 7], [20, 11, 7]),
        (file([6, 5, 3]), file([22, 10, 0]), [6, 5, 3], [22, 10, 7]),
        (fare("bike", 3), fare("bike", 8), [20, 10, 3], [20, 10, 8]),
        (fare("bike", 3), inherited, [20, 10, 3], [20, 10, 9]),
    ] {
        let (mut fixture, case) = (ferry(), format!("{start:?} {rise:?}"));
        fixture.plan_sale(start);
        assert!(!fixture.plan(&change_id("end")).restrictions.approvals.is_empty(), "{case}");
        fixture.schedule_approved("sam", 1, "rise", rise);

        for (id, fares) in [("rise", None), ("start", Some(during)), ("end", Some(after))] {
            assert_eq!(fixture.apply_an_hour_later(id), "accepted", "{case} {id}");
            assert!(fares.is_none_or(|it| it == fixture.fares()), "{case} {id}");
        }
    }
}

#[test]
fn a_planned_revert_needs_its_approval_and_does_not_cover_new_inherited_values() {
    for is_approved in [false, true] {
        let mut fixture = ferry();
        fixture.schedule_approved("sam", 1, "start", fare("bike", 3));
        fixture.schedule_by("sam", 2, "end", revert_of("start"));
        if is_approved {
            fixture.approve_plan("bob", "end");
        }
        assert_eq!(fixture.apply_an_hour_later("start"), "accepted");
        if is_approved {
            fixture.break_glass("eve", vec![path("shop/limits@defaults", "/bike", "1")]).unwrap();
        }

        // This store keeps no earlier revisions, so the past must come from the history.
        fixture.tenant.compacted = fixture.tenant.revision;
        assert_eq!(fixture.apply_an_hour_later("end"), "APPROVAL_NEEDED", "{is_approved}");
        fixture.approve_plan("bob", "end");
        assert_eq!(fixture.apply_an_hour_later("end"), "accepted", "{is_approved}");
    }
}

#[test]
fn an_edit_during_the_sale_stays_or_is_a_conflict_that_a_rebase_replaces() {
    for (edit, outcome, after) in [
        (fare("bike", 8), "accepted", [20, 10, 8]),
        (fare("adult", 7), "CONFIG_MOVED", [20, 10, 7]),
    ] {
        let mut fixture = ferry();
        fixture.plan_sale(file([6, 5, 0]));
        fixture.tenant.now_ms += HOUR_MS;
        assert_eq!(fixture.apply_an_hour_later("start"), "accepted");
        fixture.break_glass("eve", edit).unwrap();

        let has_conflict = !fixture.plan(&change_id("end")).conflicts.is_empty();
        assert_eq!(has_conflict, outcome != "accepted");
        assert_eq!(fixture.apply_an_hour_later("end"), outcome);
        if has_conflict {
            fixture.operation("sam", ChangeOperation::Rebase { change: change_id("end") }).unwrap();
            fixture.approve_plan("bob", "end");
            assert_eq!(fixture.apply_an_hour_later("end"), "accepted");
        }
        assert_eq!(fixture.fares(), after);
    }
}

#[test]
fn a_sale_in_a_list_ends_after_edits_of_the_list_unless_its_element_has_moved() {
    let (a, new) = (r#"{"n":"a","p":1}"#, r#"{"n":"new","p":3}"#);
    let b = |price: u32, more: &str| format!(r#"{{"n":"b","p":{price}{more}}}"#);
    let rooms = |list: &[&str]| vec![path(PROD, "/rooms", &format!("[{}]", list.join(",")))];
    for (edit, outcome, ended) in [
        (rooms(&[a, &b(5, r#","q":2"#)]), "accepted", b(9, r#","q":2"#)),
        (rooms(&[a, &b(5, ""), new]), "accepted", format!("{},{new}", b(9, ""))),
        (rooms(&[new, a, &b(5, "")]), "CONFIG_MOVED", format!("{a},{}", b(9, ""))),
    ] {
        let mut fixture = ConfigFixture::with_newest_level();
        fixture.commit("ann", rooms(&[a, &b(9, "")])).unwrap();
        fixture.schedule_in(1, "start", vec![path(PROD, "/rooms/1/p", "5")]);
        fixture.schedule_in(2, "end", revert_of("start"));
        assert_eq!(fixture.apply_an_hour_later("start"), "accepted");
        fixture.commit("eve", edit).unwrap();

        assert_eq!(fixture.apply_an_hour_later("end"), outcome, "{ended}");
        if outcome != "accepted" {
            fixture.operation("sam", ChangeOperation::Rebase { change: change_id("end") }).unwrap();
            assert_eq!(fixture.apply_an_hour_later("end"), "accepted");
        }
        let limits = fixture.get("shop/limits", "prod").unwrap();
        assert!(limits.contains(&ended), "{limits}");
    }
}

#[test]
fn a_corrected_start_keeps_its_end_or_is_refused() {
    let mut fixture = ferry();
    fixture.plan_sale(fare("adult", 6));
    let elsewhere = vec![path("shop/limits@defaults", "/bike", "1")];
    for (hours, edits) in [(3, fare("adult", 6)), (0, fare("adult", 6)), (2, elsewhere)] {
        assert_eq!(fixture.try_schedule(hours, "start", edits), "CHANGE_STATE", "{hours}");
    }
    assert_eq!(fixture.try_schedule(1, "end", revert_of("start")), "CHANGE_STATE");

    fixture.schedule_approved("sam", 2, "start", fare("child", 4));
    fixture.tenant.now_ms += HOUR_MS;
    for (id, fares) in [("start", [20, 4, 7]), ("end", [20, 10, 7])] {
        assert_eq!((fixture.apply_an_hour_later(id), fixture.fares()), ("accepted", fares));
    }
}

#[test]
fn a_start_that_misses_its_end_is_withdrawn_and_a_withdrawn_start_takes_its_end_along() {
    let mut fixture = ferry();
    fixture.plan_sale(fare("adult", 6));
    fixture.tenant.now_ms += 2 * HOUR_MS;
    assert_ne!(fixture.apply_an_hour_later("start"), "accepted");
    assert_eq!(fixture.apply_an_hour_later("end"), "accepted");
    assert_eq!((fixture.is_waiting("start"), fixture.fares()), (false, [20, 10, 7]));

    let mut fixture = ferry();
    fixture.plan_sale(fare("adult", 6));
    let reader = RowReader::of(&fixture.tenant);
    let [of_start, of_end] = ["start", "end"].map(|id| {
        let change = read_waiting(&reader, &change_id(id)).unwrap();
        of_withdrawn(&reader, &change).unwrap().remove(0).text
    });
    assert_eq!(of_start, "its scheduled revert end is withdrawn, too");
    assert!(of_end.starts_with("the waiting change start stays scheduled"), "{of_end}");
    fixture.operation("sam", ChangeOperation::Withdraw { change: change_id("start") }).unwrap();
    assert!(!fixture.is_waiting("end"));
}

#[test]
fn the_next_sale_can_be_planned_during_the_present_one() {
    for (author, start) in
        ["sam", "eve"].into_iter().flat_map(|it| [(it, fare("adult", 6)), (it, file([6, 10, 0]))])
    {
        let (mut fixture, case) = (ferry(), format!("{author} {start:?}"));
        fixture.plan_sale(start.clone());
        fixture.tenant.now_ms += HOUR_MS;
        assert_eq!(fixture.apply_an_hour_later("start"), "accepted");
        fixture.schedule_approved(author, 2, "next", start);
        fixture.schedule_approved(author, 3, "next-end", revert_of("next"));

        for (id, adult) in [("end", 20), ("next", 6), ("next-end", 20)] {
            assert_eq!(fixture.apply_an_hour_later(id), "accepted", "{case} {id}");
            assert_eq!(fixture.fares(), [adult, 10, 7], "{case} {id}");
        }
    }
}

#[test]
fn a_sale_that_was_opened_early_by_hand_does_not_stay_unnoticed() {
    let mut fixture = ferry();
    fixture.plan_sale(fare("adult", 6));
    fixture.break_glass("eve", fare("adult", 6)).unwrap();
    fixture.tenant.now_ms += HOUR_MS;
    assert_eq!(fixture.apply_an_hour_later("start"), "accepted");
    assert_eq!(fixture.apply_an_hour_later("end"), "CHANGE_STATE");

    fixture.schedule_approved("sam", 1, "other", fare("child", 5));
    fixture.schedule_approved("sam", 2, "other-end", revert_of("other"));
    assert_eq!(fixture.apply_an_hour_later("other"), "accepted");
}

#[test]
fn a_sale_ends_before_one_that_begins_at_the_same_time() {
    let mut fixture = ferry();
    fixture.plan_sale(fare("adult", 6));
    fixture.schedule_by("sam", 3, "a-next", fare("adult", 5));

    let reader = RowReader::of(&fixture.tenant);
    let [end, next] = ["end", "a-next"].map(|id| read_waiting(&reader, &change_id(id)).unwrap());
    assert!(end.turn() < next.turn());
    let notes = fixture.notes("a-next");
    assert!(notes[0].ends_with("(20 → 5)"), "{notes:?}");
}

#[test]
fn an_overdue_start_is_not_skipped_for_a_later_step_while_its_revert_waits() {
    let mut fixture = ferry();
    fixture.schedule_approved("sam", 1, "start", fare("adult", 6));
    fixture.schedule_approved("sam", 2, "lower", fare("adult", 4));
    fixture.schedule_approved("sam", 9, "end", revert_of("start"));

    fixture.tenant.now_ms += HOUR_MS;
    for id in ["start", "lower"] {
        assert_eq!(fixture.apply_an_hour_later(id), "accepted", "{id}");
    }
    assert!(!fixture.plan(&change_id("end")).conflicts.is_empty());
}

#[test]
fn the_next_sale_waits_for_an_overdue_end_of_the_same_values() {
    for (next, waits) in
        [(fare("adult", 7), true), (file([6, 5, 0]), true), (fare("child", 5), false)]
    {
        let mut fixture = ferry();
        fixture.schedule_approved("sam", 1, "start", fare("adult", 6));
        fixture.schedule_by("sam", 2, "end", revert_of("start"));
        fixture.schedule_approved("sam", 3, "next", next);
        fixture.schedule_approved("sam", 9, "next-end", revert_of("next"));
        assert_eq!(fixture.apply_an_hour_later("start"), "accepted");
        assert_eq!(fixture.apply_an_hour_later("end"), "APPROVAL_NEEDED");

        assert_eq!(fixture.apply_an_hour_later("next") == "CHANGE_STATE", waits);
        fixture.approve_plan("bob", "end");
        assert_eq!(fixture.apply_an_hour_later("end"), "accepted");
        assert!(!waits || fixture.apply_an_hour_later("next") == "accepted");
        fixture.tenant.now_ms += 9 * HOUR_MS;
        assert_eq!(fixture.apply_an_hour_later("next-end"), "accepted");
        assert_eq!(fixture.fares(), [20, 10, 7]);
    }
}

#[test]
fn the_next_sale_also_waits_for_an_end_that_states_values() {
    for (end, is_rebased) in [(revert_of("start"), true), (fare("adult", 20), false)] {
        let mut fixture = ferry();
        fixture.schedule_approved("sam", 1, "start", fare("adult", 6));
        fixture.schedule_by("sam", 2, "end", end);
        fixture.schedule_approved("sam", 3, "next", fare("adult", 7));
        fixture.schedule_approved("sam", 9, "next-end", revert_of("next"));
        assert_eq!(fixture.apply_an_hour_later("start"), "accepted");
        for adult in [8, 9].into_iter().filter(|_| is_rebased) {
            fixture.break_glass("eve", fare("adult", adult)).unwrap();
            fixture.operation("sam", ChangeOperation::Rebase { change: change_id("end") }).unwrap();
        }

        fixture.tenant.now_ms += HOUR_MS;
        assert_eq!(fixture.apply_an_hour_later("next"), "CHANGE_STATE", "{is_rebased}");
        fixture.approve_plan("bob", "end");
        for id in ["end", "next"] {
            assert_eq!(fixture.apply_an_hour_later(id), "accepted", "{is_rebased} {id}");
        }
        fixture.tenant.now_ms += 9 * HOUR_MS;
        assert_eq!(fixture.apply_an_hour_later("next-end"), "accepted", "{is_rebased}");
        assert_eq!(fixture.fares(), [20, 10, 7]);
    }
}

#[test]
fn a_sale_waits_for_a_rebased_end_and_for_one_that_was_scheduled_late() {
    for (is_rebased, hours, next, during) in [
        (true, 1, fare("adult", 7), [7, 10, 7]),
        (true, 2, file([6, 5, 0]), [6, 5, 7]),
        (false, 1, fare("adult", 7), [7, 10, 7]),
        (false, 2, fare("adult", 7), [7, 10, 7]),
    ] {
        let (mut fixture, case) = (ferry(), format!("{is_rebased} {hours}"));
        fixture.schedule_approved("sam", 1, "start", fare("adult", 6));
        assert!(!is_rebased || fixture.try_schedule(2, "end", revert_of("start")) == "accepted");
        assert_eq!(fixture.apply_an_hour_later("start"), "accepted");
        if !is_rebased {
            fixture.schedule_by("sam", 1, "end", fare("adult", 20));
        }
        fixture.schedule_by("sam", hours, "a-next", next);
        fixture.schedule_approved("sam", 9, "next-end", revert_of("a-next"));
        fixture.approve_plan("bob", "a-next");
        if is_rebased {
            fixture.break_glass("eve", fare("adult", 8)).unwrap();
            fixture.operation("sam", ChangeOperation::Rebase { change: change_id("end") }).unwrap();
        }

        fixture.tenant.now_ms += HOUR_MS;
        assert_eq!(fixture.apply_an_hour_later("a-next"), "CHANGE_STATE", "{case}");
        fixture.approve_plan("bob", "end");
        for id in ["end", "a-next"] {
            assert_eq!(fixture.apply_an_hour_later(id), "accepted", "{case} {id}");
        }
        assert_eq!(fixture.fares(), during, "{case}");
        fixture.tenant.now_ms += 9 * HOUR_MS;
        assert_eq!(fixture.apply_an_hour_later("next-end"), "accepted", "{case}");
        assert_eq!(fixture.fares(), [20, 10, 7]);
    }
}

#[test]
fn a_sale_in_a_list_can_be_extended_after_an_edit_of_another_field_of_its_element() {
    let mut fixture = ConfigFixture::with_newest_level();
    fixture.commit("ann", vec![path(PROD, "/rooms", r#"[{"n":"b","p":9,"q":1}]"#)]).unwrap();
    fixture.schedule_in(1, "start", vec![path(PROD, "/rooms/0/p", "5")]);
    fixture.schedule_in(2, "end", revert_of("start"));
    assert_eq!(fixture.apply_an_hour_later("start"), "accepted");
    fixture.commit("eve", vec![path(PROD, "/rooms/0/q", "2")]).unwrap();

    fixture.schedule_in(2, "end", revert_of("start"));
    assert_ne!(fixture.apply_an_hour_later("end"), "accepted");
    assert_eq!(fixture.apply_an_hour_later("end"), "accepted");
    let limits = fixture.get("shop/limits", "prod").unwrap();
    assert!(limits.contains(r#"[{"n":"b","p":9,"q":2}]"#), "{limits}");
}

#[test]
fn a_start_does_not_hide_the_edits_of_a_list_in_an_object() {
    let hotel = |rooms: &str| vec![path(PROD, "/hotel", &format!(r#"{{"rooms":{rooms}}}"#))];
    let mut fixture = ConfigFixture::with_newest_level();
    fixture.commit("ann", hotel("[9]")).unwrap();
    fixture.schedule_in(1, "start", hotel("[5]"));
    fixture.schedule_in(2, "end", revert_of("start"));
    fixture.commit("eve", hotel("[9,3]")).unwrap();

    assert_eq!(fixture.apply_an_hour_later("start"), "CONFIG_MOVED");
}

#[test]
fn a_sale_does_not_wait_for_other_values_or_for_a_sale_that_has_not_begun() {
    for (stuck, has_revert) in [(fare("child", 11), false), (fare("adult", 5), true)] {
        let mut fixture = ferry();
        fixture.schedule_by("eve", 1, "stuck", stuck);
        if has_revert {
            fixture.schedule_by("eve", 9, "stuck-end", revert_of("stuck"));
        }
        fixture.plan_sale(file([6, 10, 0]));

        fixture.tenant.now_ms += HOUR_MS;
        for (id, adult) in [("start", 6), ("end", 20)] {
            assert_eq!(fixture.apply_an_hour_later(id), "accepted", "{has_revert} {id}");
            assert_eq!(fixture.fares(), [adult, 10, 7]);
        }
    }
}

#[test]
fn a_sale_does_not_skip_an_overdue_rise() {
    let mut fixture = ferry();
    fixture.schedule_approved("sam", 1, "rise", fare("adult", 22));
    fixture.schedule_approved("sam", 2, "start", fare("adult", 6));
    fixture.schedule_approved("sam", 5, "end", revert_of("start"));

    fixture.tenant.now_ms += 2 * HOUR_MS;
    for (id, adult) in [("rise", 22), ("start", 6), ("end", 22)] {
        assert_eq!((fixture.apply_an_hour_later(id), fixture.fares()[0]), ("accepted", adult));
    }
}

#[test]
fn a_start_does_not_hide_the_edits_of_a_list() {
    let list = |first: &str, second: &str| format!(r#"[{{"n":{first}}},{{"n":{second}}}]"#);
    let (a, b, sale) = (r#""a","p":1"#, r#""b","p":9"#, r#""b","p":5"#);
    let as_file = vec![content(PROD, &format!(r#"{{"rooms":{}}}"#, list(a, sale)))];
    let as_list = vec![path(PROD, "/rooms", &list(a, sale))];
    for start in [as_file, as_list] {
        for edited in [list(b, a), list(a, r#""b","p":9,"q":2"#)] {
            let mut fixture = ConfigFixture::with_newest_level();
            fixture.commit("ann", vec![path(PROD, "/rooms", &list(a, b))]).unwrap();
            fixture.schedule_in(1, "start", start.clone());
            fixture.schedule_in(2, "end", revert_of("start"));
            fixture.commit("eve", vec![path(PROD, "/rooms", &edited)]).unwrap();

            assert_eq!(fixture.apply_an_hour_later("start"), "CONFIG_MOVED", "{start:?} {edited}");
        }
    }
}

#[test]
fn an_edit_that_was_taken_back_does_not_block_a_sale() {
    let mut fixture = ferry();
    fixture.plan_sale(fare("adult", 6));
    for adult in [22, 20] {
        fixture.break_glass("eve", fare("adult", adult)).unwrap();
    }

    fixture.tenant.now_ms += HOUR_MS;
    for (id, adult) in [("start", 6), ("end", 20)] {
        assert_eq!((fixture.apply_an_hour_later(id), fixture.fares()[0]), ("accepted", adult));
    }
}

#[test]
fn a_file_for_the_time_of_the_end_changes_only_its_differences() {
    for (author, ends_early) in [("sam", false), ("eve", false), ("sam", true), ("eve", true)] {
        let mut fixture = ferry();
        fixture.schedule_approved("sam", 1, "start", file([6, 5, 0]));
        fixture.schedule_approved("sam", 3, "end", revert_of("start"));
        assert_eq!(fixture.apply_an_hour_later("start"), "accepted");
        fixture.schedule_approved(author, 2, "rise", file([22, 5, 0]));
        if ends_early {
            fixture.schedule_approved("sam", 1, "end", revert_of("start"));
        } else {
            fixture.tenant.now_ms += HOUR_MS;
        }

        for id in ["end", "rise"] {
            assert_eq!(fixture.apply_an_hour_later(id), "accepted", "{author} {ends_early} {id}");
        }
        assert_eq!(fixture.fares(), [22, 10, 7], "{author}");
    }
}

/// A sale of the adult fare that has begun, and ends in an hour.
fn running_sale() -> ConfigFixture {
    let mut fixture = ferry();
    fixture.plan_sale(file([6, 10, 0]));
    fixture.tenant.now_ms += HOUR_MS;
    assert_eq!(fixture.apply_an_hour_later("start"), "accepted");
    fixture
}

#[test]
fn a_file_repeats_the_values_of_a_running_sale_only_if_it_has_a_revert() {
    for (child, has_revert, adult) in [(5, true, 6), (10, true, 6), (5, false, 20)] {
        let mut fixture = running_sale();
        fixture.schedule_by("sam", 2, "next", file([6, child, 0]));
        if has_revert {
            fixture.schedule_by("sam", 3, "next-end", revert_of("next"));
            assert!(!fixture.plan(&change_id("next-end")).restrictions.approvals.is_empty());
        }
        assert!(!fixture.plan(&change_id("next")).restrictions.approvals.is_empty());
        fixture.approve_plan("bob", "next");

        for id in ["end", "next"] {
            assert_eq!(fixture.apply_an_hour_later(id), "accepted", "{child} {has_revert} {id}");
        }
        assert_eq!(fixture.fares(), [adult, child, 7], "{has_revert}");
    }
}

#[test]
fn a_rise_during_a_sale_is_warned_and_can_be_scheduled_for_its_end() {
    for author in ["sam", "eve"] {
        let mut fixture = running_sale();
        let set = ChangeSet::new(change_id("rise"), fare("adult", 22));
        fixture.operation(author, ChangeOperation::Propose(set)).unwrap();
        let notes = fixture.work_near(&change_id("rise"));
        assert!(notes[0].contains("end has a conflict and restores nothing"), "{notes:?}");

        fixture.schedule_approved(author, 1, "rise", fare("adult", 22));
        for id in ["end", "rise"] {
            assert_eq!(fixture.apply_an_hour_later(id), "accepted", "{author} {id}");
        }
        assert_eq!(fixture.fares(), [22, 10, 7]);
    }
}

#[test]
fn an_extended_sale_does_not_erase_a_rise_that_was_scheduled_for_its_end() {
    for (author, is_withdrawn) in [("sam", false), ("eve", false), ("eve", true)] {
        let mut fixture = running_sale();
        fixture.schedule_approved(author, 1, "rise", fare("adult", 22));
        if is_withdrawn {
            fixture
                .operation("sam", ChangeOperation::Withdraw { change: change_id("end") })
                .unwrap();
        }
        fixture.schedule_approved("sam", 2, "end", revert_of("start"));
        assert!(fixture.notes("end")[0].contains("will have a conflict"), "{author}");

        assert_eq!(fixture.apply_an_hour_later("rise"), "accepted", "{author}");
        assert_eq!(fixture.apply_an_hour_later("end"), "CONFIG_MOVED", "{author}");
        assert_eq!(fixture.fares(), [22, 10, 7]);
    }
}

#[test]
fn an_edit_before_a_sale_returns_after_it_but_one_after_its_time_wins() {
    for (start, hours, outcome) in [
        (fare("adult", 6), 0, "accepted"),
        (file([6, 10, 0]), 0, "accepted"),
        (fare("adult", 6), 2, "CONFIG_MOVED"),
    ] {
        let mut fixture = ferry();
        fixture.schedule_approved("sam", 1, "start", start);
        fixture.schedule_approved("sam", 9, "end", revert_of("start"));
        fixture.tenant.now_ms += hours * HOUR_MS;
        fixture.break_glass("eve", fare("adult", 22)).unwrap();

        assert_eq!(fixture.apply_an_hour_later("start"), outcome);
        assert_eq!(fixture.fares()[0], if outcome == "accepted" { 6 } else { 22 });
        fixture.tenant.now_ms += 9 * HOUR_MS;
        assert_eq!((fixture.apply_an_hour_later("end"), fixture.fares()[0]), ("accepted", 22));
    }
}

#[test]
fn the_plan_of_a_default_that_a_sale_hides_says_who_needs_an_approval() {
    for (hours, note, needs_approval) in
        [(1, "approve end again", false), (2, "this change is due afterwards", true)]
    {
        let mut fixture = ferry();
        fixture.schedule_approved("sam", 1, "start", fare("bike", 0));
        fixture.schedule_approved("sam", 3, "end", revert_of("start"));
        assert_eq!(fixture.apply_an_hour_later("start"), "accepted");
        fixture.schedule_by("eve", hours, "rise", vec![path("shop/limits@defaults", "/bike", "8")]);

        assert!(fixture.notes("rise").iter().any(|it| it.contains(note)), "{hours}");
        let needed = fixture.plan(&change_id("rise")).restrictions.approvals;
        assert!(!needs_approval || !needed.is_empty());
    }
}

#[test]
fn the_plan_of_a_rise_shows_what_remains_after_the_sale() {
    for (end, last) in [(revert_of("start"), 22), (fare("adult", 20), 20)] {
        let mut fixture = ferry();
        fixture.schedule_by("sam", 2, "start", fare("adult", 6));
        fixture.schedule_by("sam", 3, "end", end);
        fixture.schedule_by("sam", 1, "rise", fare("adult", 22));
        let notes = fixture.notes("rise");
        assert!(notes[0].ends_with("(22 → 6)"), "{notes:?}");
        assert!(notes[1].ends_with(&format!("(6 → {last})")), "{notes:?}");
    }
}

#[test]
fn only_a_scheduled_change_of_documents_can_be_reverted_in_advance() {
    let mut fixture = ConfigFixture::with_newest_level();
    fixture.commit("ann", vec![content("shop/flags@defaults", FLAGS)]).unwrap();
    assert_eq!(fixture.try_schedule(1, "flag", rules(&[("sale", 20)])), "accepted");
    assert_eq!(fixture.try_schedule(0, "by-hand", fare("adult", 6)), "accepted");
    for start in ["flag", "by-hand"] {
        assert_eq!(fixture.try_schedule(2, "end", revert_of(start)), "CHANGE_STATE", "{start}");
    }
}
