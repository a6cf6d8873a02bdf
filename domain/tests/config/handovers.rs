//! Scheduled changes of one document that the leader applies as one sequence.

use std::sync::Arc;

use meridian_domain::change::WaitingChange;
use meridian_domain::change::history;
use meridian_domain::change::plan::read_waiting;
use meridian_domain::change::waiting::handover;
use meridian_domain::checks::CHECKS;
use meridian_domain::command::{Command, Step};
use meridian_domain::config::key::Key;
use meridian_domain::config::reader::Rows as _;
use meridian_domain::intent::FeatureWrite;
use meridian_domain::time::HOUR_MS;

use super::pending::PROD;
use super::planned_reverts::{fare, revert_of};
use super::schedule_plans::{ferry, file};
use super::*;

impl ConfigFixture {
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

    fn waiting_in_turn(&self, ids: &[&str]) -> Vec<WaitingChange> {
        let reader = RowReader::of(&self.tenant);
        let mut all =
            Vec::from_iter(ids.iter().map(|id| read_waiting(&reader, &change_id(id)).unwrap()));
        all.sort_by_key(WaitingChange::turn);
        all
    }

    fn sequence_among(&self, ids: &[&str]) -> Vec<String> {
        let due = self.waiting_in_turn(ids);
        let sequence = handover::of_first(&Vec::from_iter(&due));
        sequence.iter().map(|change| change.set.id.to_string()).collect()
    }
}

/// The first sale is running, and its end and the start `next` are due.
fn two_sales(first: Vec<Edit>, next: Vec<Edit>) -> ConfigFixture {
    let mut fixture = ferry();
    fixture.schedule_approved("sam", 1, "start", first);
    fixture.schedule_approved("sam", 2, "the-end", revert_of("start"));
    fixture.schedule_approved("sam", 2, "next", next);
    fixture.schedule_approved("sam", 3, "next-end", revert_of("next"));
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
    fixture.schedule_by("sam", 0, "unapproved", fare("child", 1));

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
        fixture.schedule_by("sam", hour, id, edits);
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
