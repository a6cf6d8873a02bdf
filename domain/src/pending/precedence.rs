//! A person's write wins over pending work, in the same transaction.
//!
//! | work | another value | the value that the path has already |
//! |---|---|---|
//! | a scheduled change | is its conflict | does not affect it |
//! | a rollout | is its conflict, which aborts it | aborts it |
//! | a forecast | suspends it, by its stamp | suspends it |
//! | the step of a run | lets it wait for an approval | does not affect it |
//!
//! Guardrails and rotations protect users, so no write switches them off.

use std::any::Any;

use meridian_access::request::{Call, FeatureWrite};
use meridian_configuration::change::draft::restatement;
use meridian_configuration::change::impact::touched::Touched;
use meridian_configuration::change::plan::{author, read_waiting};
use meridian_configuration::change::set::ChangeSet;
use meridian_configuration::change::{ChangeOperation, ConfigIntent};
use meridian_configuration::reader::RowReader;
use meridian_core::actor;
use meridian_core::rejection::Rejection;
use meridian_core::txn::Txn;
use meridian_incident::run::{Work, names, open};

use super::{KINDS, run};

/// Adds to the plan of a change what it does to pending work.
pub(crate) fn overrule(call: Call<'_>, write: &dyn FeatureWrite, txn: &mut Txn) {
    // The crate of changes cannot know the features that are built on it.
    let Some(ConfigIntent { operation }) = (write as &dyn Any).downcast_ref() else { return };
    let waiting;
    let (set, person) = match operation {
        ChangeOperation::Commit(set) => (set, author(call).unwrap_or_default()),
        ChangeOperation::Apply { change } => {
            let Ok(found) = read_waiting(&RowReader::of(call.view), change) else { return };
            waiting = found;
            (&waiting.set, waiting.author.clone())
        }
        _ => return,
    };
    if set.id.is_of_forecast() {
        return;
    }

    // A damaged row of some work must not prevent the write.
    let parts = [of_restatements(call, set), of_runs(call, set, &person)];
    for part in parts.into_iter().flatten().flatten().filter(|part| !part.success.is_empty()) {
        let Txn { compares, success, .. } = std::mem::take(txn);
        *txn = Txn::guarded([compares, part.compares].concat(), [success, part.success].concat());
    }
}

fn of_restatements(call: Call<'_>, set: &ChangeSet) -> Result<Vec<Txn>, Rejection> {
    let restated = restatement::restated(&RowReader::of(call.view), &set.edits)?;
    let mut found = vec![];
    for restate in KINDS.iter().filter_map(|kind| kind.restate) {
        found.extend(restate(call, &set.id, &restated)?);
    }
    Ok(found)
}

fn of_runs(call: Call<'_>, set: &ChangeSet, person: &str) -> Result<Vec<Txn>, Rejection> {
    let mut runs = open::read(call.view)?;
    // A run can ask a person to write a value, which a later step restores.
    runs.retain(|stored| {
        let current = stored.run.current().and_then(|at| stored.run.steps.get(at));
        names::run_of(&set.id) != Some(stored.number)
            && !current.is_some_and(|step| matches!(step.work, Work::Person { .. }))
    });
    if runs.is_empty() {
        return Ok(vec![]);
    }

    let reader = RowReader::of(call.view);
    let mut written = Touched::of_edits(&reader, &set.edits).values;
    let restated = restatement::restated(&reader, &set.edits)?.values;
    // A stop holds by itself, and must fit into the reserve of a full tenant.
    written.retain(|value| !value.is_switch() && !restated.contains(value));
    let each = runs.iter().map(|stored| {
        stored.hold(&actor::name(person), |step| {
            let planned = run::of_step(&reader, step).values;
            planned.iter().any(|planned| written.iter().any(|own| own.contradicts(planned)))
        })
    });
    Ok(each.collect())
}
