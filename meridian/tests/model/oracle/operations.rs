//! An operation is invisible or complete, and takes effect once: also if its answer is lost, or the member is killed.
//!
//! Restores of tenants, and swaps of many keys, take several requests. No story interrupts them.

use std::collections::BTreeSet;

use serde_json::Value;

use super::ledger::change_of;
use super::verdict::Interval;
use super::{Event, Violation};
use crate::api::text;
use crate::reach::Reached;
use crate::script::Call;

/// A step after which all readers must get the same as before.
#[derive(Clone, Copy, Debug)]
pub enum Disturbance {
    Repetition,
    Compaction,
    Restart,
}

#[derive(Default)]
pub struct Operations {
    /// The IDs of the requests that have succeeded.
    applied: BTreeSet<String>,
}

impl Operations {
    /// Tells whether a step is a disturbance. A repetition must learn that its first attempt has succeeded.
    pub fn disturbance(
        &mut self,
        event: Option<Event<'_>>,
        has_restarted: bool,
    ) -> Result<Option<Disturbance>, Violation> {
        if let Some(Event { call, answer }) = event
            && self.applied.contains(&call.request_id)
        {
            return match answer {
                Err(error) => Err(Violation::new("a repetition got another answer", error)),
                Ok(_) => Ok(Some(Disturbance::Repetition)),
            };
        }

        let Some((call, _)) = event.and_then(Event::success) else {
            return Ok(has_restarted.then_some(Disturbance::Restart));
        };
        if !call.request_id.is_empty() {
            self.applied.insert(call.request_id.clone());
        }
        Ok((call.method == "KV.Compact").then_some(Disturbance::Compaction))
    }
}

/// Only the leader may have changed something during a disturbance.
pub fn check_idle(
    interval: &Interval<'_>,
    disturbance: Disturbance,
    reached: &mut Reached,
) -> Result<(), Violation> {
    let (situation, rule) = match disturbance {
        Disturbance::Repetition => ("repeated request", "a repetition had an effect"),
        Disturbance::Compaction => ("compaction", "a compaction had an effect"),
        Disturbance::Restart => ("restart", "a restart had an effect"),
    };
    let Interval { before, after, ledger, .. } = interval;
    if after.revision < before.revision {
        return Err(Violation::new(rule, "the revision is lower"));
    }

    let is_automated = |record: &&Value| {
        ledger.change(text(&record["id"])).is_some_and(|change| change.automated_for.is_some())
    };
    let leader_may_have_worked = interval.records().iter().any(is_automated)
        || !before.rotations.is_empty()
        || before.range().is_some()
        || !ledger.guardrail_owners.is_empty() && !interval.records().is_empty();
    if leader_may_have_worked {
        return Ok(());
    }

    let of_instance = before.of_instance().differences(&after.of_instance());
    if let Some(difference) = interval.differences.first().or(of_instance.first()) {
        return Err(Violation::new(rule, difference));
    }
    if let Some(record) = interval.records().first() {
        return Err(Violation::new(rule, &record["id"]));
    }
    reached.count(situation);
    Ok(())
}

/// A change that has succeeded although the member was killed is in the history, and only once.
pub fn check_survival(
    interval: &Interval<'_>,
    call: &Call,
    response: &Value,
    reached: &mut Reached,
) -> Result<(), Violation> {
    let count = interval.records().iter().filter(|it| it["id"] == change_of(call)).count();
    if count != usize::from(response["unchanged"] != true) {
        let details = format!("{} has {count} records", change_of(call));
        return Err(Violation::new("an interrupted change did not take effect once", details));
    }
    reached.count("change that has survived a kill");
    Ok(())
}
