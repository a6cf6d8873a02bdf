//! What the tests of controls do with facts.

use crate::check::Status;
use crate::day::Day;
use crate::facts::{Facts, Trail};
use crate::record::{Attestation, Exception};
use crate::report::{ControlResult, Selection, run};

pub(super) const TODAY: Day = Day(20_000);

pub(super) fn days_ago(days: u32) -> Day {
    Day(TODAY.0 - days)
}

pub(super) type Edit = fn(&mut Facts);

pub(super) fn trail(facts: &mut Facts) -> &mut Trail {
    facts.outside.trail.as_mut().unwrap()
}

/// A control that only a person can decide fails when an accepted exception has ended.
pub(super) fn end_exception(facts: &mut Facts, control: u8) {
    facts.records.exceptions.insert((control, "".into()), exception(TODAY));
}

pub(super) fn exception(expires: Day) -> Exception {
    Exception {
        owner: "ann".into(),
        reason: "replaced soon".into(),
        expires,
        author: "user:ben".into(),
        recorded_ms: 1,
    }
}

pub(super) fn evaluate(facts: &Facts, control: u8) -> Vec<ControlResult> {
    let selection = Selection { controls: [control].into(), ..Selection::default() };
    run(facts, &selection).results
}

pub(super) fn status(facts: &Facts, control: u8) -> Status {
    evaluate(facts, control).iter().map(|result| result.status).min().unwrap()
}

/// Confirms everything that a control asks for.
pub(super) fn attest(facts: &mut Facts, control: u8) {
    for result in evaluate(facts, control) {
        for need in result.check.needs {
            let attestation = Attestation {
                owner: "ann".into(),
                statement: "checked".into(),
                expires: TODAY.plus(1),
                author: "user:ben".into(),
                recorded_ms: 1,
            };
            let key = (control, result.environment.clone(), need.item);
            facts.records.attestations.insert(key, attestation);
        }
    }
}

/// Records an attestation of one item for the tenant on a day.
pub(super) fn attest_item(facts: &mut Facts, control: u8, item: &str, day: Day) {
    let Exception { owner, reason: statement, expires, author, .. } = exception(TODAY.plus(1));
    let attestation =
        Attestation { owner, statement, expires, author, recorded_ms: day.start_ms() };
    facts.records.attestations.insert((control, "".into(), item.into()), attestation);
}
