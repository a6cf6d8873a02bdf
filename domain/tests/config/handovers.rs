//! Scheduled changes of one document that the leader applies as one sequence.

use std::sync::Arc;

use meridian_domain::change::WaitingChange;
use meridian_domain::change::history;
use meridian_domain::change::waiting::handover;
use meridian_domain::change::waiting::planned_revert::sort_in_turn;
use meridian_domain::checks::CHECKS;
use meridian_domain::command::{Command, Step};
use meridian_domain::config::key::{Key, RowKind};
use meridian_domain::config::reader::Rows as _;
use meridian_domain::intent::FeatureWrite;
use meridian_domain::time::HOUR_MS;

use super::pending::PROD;
use super::planned_reverts::{fare, revert_of};
use super::schedule_plans::{ferry, file};
use super::*;

impl ConfigFixture {
    /// Each request of a fixture takes a second, so equal times must count from its beginning.
    fn proposed_at(&mut self, hour: u64, id: &str, edits: Vec<Edit>) {
        let not_before_ms = NOW_MS + hour * HOUR_MS;
        let set = ChangeSet { not_before_ms, ..ChangeSet::new(change_id(id), edits) };
        self.operation("sam", ChangeOperation::Propose(set)).unwrap();
    }

    fn approved_at(&mut self, hour: u64, id: &str, edits: Vec<Edit>) {
        self.proposed_at(hour, id, edits);
        self.approve_plan("bob", id);
    }

    /// The steps for some waiting changes, as the leader plans them.
    fn plan_sequence(&self, ids: &[&str]) -> Result<Vec<Step>, Rejection> {
        let write = |id: &&str| -> Arc<dyn FeatureWrite> {
            Arc::new(ConfigIntent { operation: ChangeOperation::Apply { change: change_id(id) } })
        };
        let leader = self.tenant.principal("system")?;
        let intent = Intent::Sequence(ids.iter().map(write).collect());
        match meridian_domain::plan::plan(&CHECKS, self.tenant.call(&leader), intent)?.command {
            Command::Sequence(steps) => Ok(steps),
            other => panic!("{other:?}"),
        }
    }

    fn all_waiting(&self) -> Vec<WaitingChange> {
        let rows = RowReader::of(&self.tenant).scan(&RowKind::Waiting.prefix()).unwrap();
        rows.iter().map(|(_, held)| held.state().unwrap()).collect()
    }

    fn sequence_among(&self, ids: &[&str]) -> Vec<String> {
        let all = self.all_waiting();
        let mut due = Vec::from_iter(all.iter().filter(|it| ids.contains(&it.set.id.as_str())));
        sort_in_turn(&mut due, &all);
        let sequence = handover::beginning_with(due[0], &due);
        sequence.iter().map(|change| change.set.id.to_string()).collect()
    }

    /// One round of the leader, an hour later. Returns the fare of adults after each log entry that changes it.
    fn next_hour(&mut self) -> Vec<u32> {
        self.tenant.now_ms += HOUR_MS;
        let (all, now_ms) = (self.all_waiting(), self.tenant.now_ms);
        let mut due = Vec::from_iter(all.iter().filter(|it| it.set.not_before_ms <= now_ms));
        sort_in_turn(&mut due, &all);

        let mut seen = vec![self.fares()[0]];
        for change in &due {
            let together = handover::beginning_with(change, &due);
            let mut ids = Vec::from_iter(together.iter().map(|it| it.set.id.as_str()));
            ids.extend(together.is_empty().then(|| change.set.id.as_str()));
            let steps = self.plan_sequence(&ids).unwrap_or_default();
            assert!(steps.iter().all(|step| self.tenant.apply(&step.txn)));
            seen.push(self.fares()[0]);
        }
        seen.dedup();
        seen.split_off(1)
    }
}

/// The first sale is running, and its end and the start `next` are due.
fn two_sales(first: Vec<Edit>, next: Vec<Edit>) -> ConfigFixture {
    let mut fixture = ferry();
    fixture.approved_at(1, "start", first);
    fixture.approved_at(2, "the-end", revert_of("start"));
    fixture.approved_at(2, "next", next);
    fixture.approved_at(3, "next-end", revert_of("next"));
    assert_eq!(fixture.apply_an_hour_later("start"), "accepted");
    fixture.tenant.now_ms += HOUR_MS;
    fixture
}

#[test]
fn a_sequence_has_the_result_of_its_single_steps_also_after_other_writes() {
    // Large layers are stored as differences in the history.
    let large = |adult: u32| {
        let text = format!("\"{}\"", "x".repeat(3000));
        [fare("adult", adult), vec![path(PROD, "/terms", &text)]].concat()
    };
    for (first, next, during) in [
        (fare("adult", 6), fare("adult", 5), [5, 10, 7]),
        (fare("adult", 6), fare("adult", 6), [6, 10, 7]),
        (file([6, 5, 3]), fare("child", 4), [20, 4, 7]),
        (fare("bike", 3), file([6, 5, 0]), [6, 5, 7]),
        (large(6), large(5), [5, 10, 7]),
    ] {
        for other_writes in [0, 3] {
            let case = format!("{first:?} {next:?} {other_writes}");
            let mut fixture = two_sales(first.clone(), next.clone());
            assert_eq!(fixture.sequence_among(&["next", "the-end"]), ["the-end", "next"]);
            let steps = fixture.plan_sequence(&["the-end", "next"]).unwrap();
            (0..other_writes).for_each(|_| fixture.tenant.put("other", "", 0));

            let before = fixture.tenant.revision;
            assert!(steps.iter().all(|step| fixture.tenant.apply(&step.txn)), "{case}");
            assert_eq!((steps.len(), fixture.fares()), (2, during), "{case}");

            // Neither the authors of values nor the state at this time name another revision.
            let reader = RowReader::of(&fixture.tenant);
            let layer = reader.get(&Key::Content(layer(PROD))).unwrap().unwrap();
            let of_end = layer.row.stamps.iter().filter(|it| it.change.as_str() == "the-end");
            assert!(of_end.map(|it| it.revision).all(|revision| revision == 0), "{case}");
            let now = When::Time(fixture.tenant.now_ms);
            assert_eq!(history::revision_of(&reader, &fixture.tenant, &now), Ok(before + 2));

            assert_eq!(fixture.apply_an_hour_later("next-end"), "accepted", "{case}");
            assert_eq!(fixture.fares(), [20, 10, 7], "{case}");
        }
    }
}

#[test]
fn a_start_follows_the_ends_of_two_sales_and_a_rise() {
    let mut fixture = ferry();
    fixture.approved_at(1, "adults", fare("adult", 6));
    fixture.approved_at(2, "children", fare("child", 5));
    for (id, edits) in [
        ("adults-end", revert_of("adults")),
        ("children-end", revert_of("children")),
        ("rise", fare("adult", 22)),
        ("sale", [fare("adult", 4), fare("child", 3)].concat()),
    ] {
        fixture.approved_at(3, id, edits);
    }
    fixture.approved_at(4, "sale-end", revert_of("sale"));
    for id in ["adults", "children"] {
        assert_eq!(fixture.apply_an_hour_later(id), "accepted");
    }
    fixture.tenant.now_ms += HOUR_MS;

    let due = ["adults-end", "children-end", "rise", "sale"];
    assert_eq!(fixture.sequence_among(&due), due);
    let steps = fixture.plan_sequence(&due).unwrap();
    fixture.tenant.put("other", "", 0);
    assert!(steps.iter().all(|step| fixture.tenant.apply(&step.txn)));
    assert_eq!((steps.len(), fixture.fares()), (4, [4, 3, 7]));

    assert_eq!(fixture.apply_an_hour_later("sale-end"), "accepted");
    assert_eq!(fixture.fares(), [22, 10, 7]);
}

#[test]
fn a_write_that_only_a_later_step_depends_on_fails_the_whole_sequence() {
    let mut fixture = two_sales(fare("adult", 6), fare("adult", 5));
    let steps = fixture.plan_sequence(&["the-end", "next"]).unwrap();
    fixture.operation("sam", ChangeOperation::Withdraw { change: change_id("next") }).unwrap();

    let holds = |compare: &meridian_domain::txn::Compare| {
        let range = meridian_domain::kv::Range::of(compare.space, compare.range.clone());
        let rows = meridian_domain::view::View::range(&fixture.tenant, &range).unwrap().kvs;
        meridian_domain::kv::compare::holds(compare, &rows)
    };
    assert!(!steps[0].txn.compares.iter().all(holds));
}

#[test]
fn a_step_without_its_approval_is_left_out_or_rejects_the_sequence_as_the_first() {
    let mut fixture = two_sales(fare("adult", 6), fare("adult", 5));
    fixture.proposed_at(2, "unapproved", fare("child", 1));

    let steps = fixture.plan_sequence(&["the-end", "unapproved", "next"]).unwrap();
    let operations = Vec::from_iter(steps.iter().map(|step| &*step.operation));
    assert_eq!(operations, ["apply the change the-end", "apply the change next"]);
    assert_eq!(code(fixture.plan_sequence(&["unapproved", "the-end"])), "APPROVAL_NEEDED");

    fixture.tenant.level -= 1;
    let planned = fixture.plan_sequence(&["the-end", "next"]);
    assert!(matches!(planned, Err(Rejection::LevelTooLow { .. })), "{planned:?}");
}

#[test]
fn a_sequence_has_the_changes_that_share_documents_and_keeps_the_order_of_times() {
    let mut fixture = ferry();
    let other = |value| vec![path("shop/other@defaults", "/a", value)];
    let flag = |name: &str| {
        let definition = r#"{"variants":{"on":true,"off":false},"default":"off"}"#;
        vec![path("shop/flags@defaults", &format!("/flags/{name}"), definition)]
    };
    for (hour, id, edits) in [
        (1, "a", fare("adult", 6)),
        (1, "b-other", other("1")),
        (1, "c-defaults", vec![path("shop/limits@defaults", "/bike", "1")]),
        (1, "d-both", [fare("child", 5), other("2")].concat()),
        (1, "e-flag", [fare("child", 4), flag("x")].concat()),
        (1, "f-flag", [fare("child", 3), flag("y")].concat()),
        (2, "g-later", fare("adult", 5)),
    ] {
        fixture.proposed_at(hour, id, edits);
    }

    for (due, sequence) in [
        (&["a", "b-other"][..], &[][..]),
        (&["a", "b-other", "c-defaults"], &["a", "c-defaults"]),
        (&["a", "b-other", "d-both"], &["a", "b-other", "d-both"]),
        (&["a", "g-later"], &["a", "g-later"]),
        (&["a", "b-other", "g-later"], &[]),
        (&["a", "e-flag", "f-flag", "g-later"], &["a", "e-flag"]),
    ] {
        assert_eq!(fixture.sequence_among(due), sequence, "{due:?}");
    }
}

#[test]
fn the_names_of_changes_do_not_decide_what_services_get_between_sales() {
    for (other, next) in [("a", "z"), ("z", "a")] {
        // An end that states the regular fare; a revert, with a rise at its time.
        for (has_revert, regular) in [(false, 20), (true, 22)] {
            let mut fixture = ferry();
            fixture.approved_at(1, "start", fare("adult", 6));
            if has_revert {
                fixture.approved_at(2, "end", revert_of("start"));
            }
            fixture.approved_at(2, other, fare("adult", regular));
            fixture.approved_at(2, next, fare("adult", 5));
            fixture.approved_at(3, "last", revert_of(next));

            let hours = [(); 3].map(|()| fixture.next_hour());
            assert_eq!(hours, [[6], [5], [regular]], "{next} {has_revert}");
            assert!(fixture.all_waiting().is_empty(), "{next} {has_revert}");
        }
    }
}

/// Breakfast, lunch and tea in a row, from hour 2 on. Each lasts two hours.
fn three_sales() -> ConfigFixture {
    let mut fixture = ferry();
    for (hour, id, adult) in [(2, "breakfast", 6), (4, "lunch", 7), (6, "tea", 8)] {
        fixture.approved_at(hour, id, fare("adult", adult));
        fixture.approved_at(hour + 2, &format!("{id}-end"), revert_of(id));
    }
    assert_eq!([fixture.next_hour(), fixture.next_hour()].concat(), [6]);
    fixture
}

#[test]
fn a_sale_that_is_extended_into_the_next_one_does_not_return_after_it() {
    let mut fixture = three_sales();
    fixture.approved_at(5, "breakfast-end", revert_of("breakfast"));

    let notes = fixture.notes("breakfast-end").join("\n");
    assert!(notes.contains("this change will change") && notes.contains("(8 → 20)"), "{notes}");
    assert!(notes.contains("will be applied late") && !notes.contains("conflict"), "{notes}");
    assert_eq!([(); 6].map(|()| fixture.next_hour()).concat(), [7, 8, 20]);
}

#[test]
fn sales_behind_an_end_with_a_conflict_are_announced_and_recorded_as_lost() {
    let mut fixture = three_sales();
    fixture.break_glass("eve", fare("adult", 9)).unwrap();
    for id in ["lunch", "tea"] {
        let notes = fixture.notes(id).join("\n");
        assert!(
            notes.contains("while the waiting change breakfast-end cannot be applied"),
            "{notes}"
        );
    }

    assert!([(); 6].map(|()| fixture.next_hour()).concat().is_empty());
    let end = history::find(&RowReader::of(&fixture.tenant), &change_id("tea-end")).unwrap();
    assert_eq!(&*end.record.reason, "tea never took effect, and was withdrawn at its end");
}

#[test]
fn a_step_that_a_later_one_replaces_holds_up_no_sale() {
    let mut fixture = ferry();
    fixture.approved_at(1, "rise", fare("adult", 22));
    fixture.break_glass("eve", fare("adult", 21)).unwrap();
    fixture.approved_at(2, "second-rise", fare("adult", 25));
    fixture.approved_at(3, "sale", fare("adult", 6));
    fixture.approved_at(4, "sale-end", revert_of("sale"));

    let notes = fixture.notes("sale").join("\n");
    assert!(notes.contains("(25 → 6)") && !notes.contains("cannot be applied"), "{notes}");
    assert_eq!([(); 4].map(|()| fixture.next_hour()).concat(), [25, 6, 25]);
}

#[test]
fn many_overdue_changes_leave_room_for_the_next_sale() {
    let mut fixture = two_sales(fare("adult", 6), fare("adult", 5));
    for number in 0..70 {
        fixture.proposed_at(1, &format!("unapproved-{number}"), fare("child", 100 + number));
    }

    let all = fixture.all_waiting();
    let mut due = Vec::from_iter(all.iter().filter(|it| it.set.id.as_str() != "next-end"));
    sort_in_turn(&mut due, &all);
    let sequence = handover::beginning_with(due[70], &due);
    let ids = Vec::from_iter(sequence.iter().map(|it| it.set.id.as_str()));
    assert_eq!(fixture.plan_sequence(&ids).unwrap().len(), 2, "{ids:?}");
}
