//! The oracle: judges each step from outside, without any code of the product.
//!
//! 1. If what a program in a protected or frozen environment gets has changed, then enough different people approved exactly this
//!    difference outside a freeze, or a listed exception was used by somebody who may use it, and is recorded.
//! 2. The plan that they saw contained the whole difference.
//! 3. Nobody learned a planted secret without `reveal`, also through outside services.
//! 4. Nothing is done in the name of a removed person, and only people approve, review and attest.
//! 5. The compliance report lists each change of a tagged environment and its children, and each exception.
//! 6. What users get from [flags] only changes with their definitions, and not if the approved plan denied it. No kill switch turns a
//!    feature on.
//! 7. Further [readers] of a protected secret count as a difference for the first two properties. So does what programs get that
//!    are pinned to [labels], and their secrets are the current ones. They get the [state of their
//!    label](pinned), also in a newer environment.
//! 8. In every environment, a new value has a record, whose [effect](effects) contains it.
//! 9. [Operations](operations) take effect once or not at all, also with lost answers, compactions and restarts. The [past] has one
//!    answer.
//! 10. A flag that is [stopped](stops) stays off for every reader, and does not keep [directories] from removing other layers.
//!     Its readers keep their [value](served), and [rollbacks] restore its kill switch.
//!
//! It also counts which [writers] have met on one object.
//!
//! It knows [people] and [changes](ledger) from the requests that succeeded, and everything else from the [view] of programs. It
//! predicts only two successes, those of disabling a person and of a [needless] stop: otherwise, a
//! member that refuses too much is a matter for other tests.

pub mod identities;
pub mod ledger;
pub mod operations;
pub mod people;
pub mod view;
pub mod writers;

mod callers;
mod directories;
mod documents;
mod effects;
mod exceptions;
mod flags;
mod labels;
mod messages;
mod needless;
mod past;
mod pinned;
mod plan;
mod readers;
mod report;
mod roles;
mod rollbacks;
mod secrets;
mod served;
mod stops;
mod switches;
mod verdict;

use std::fmt;

use serde_json::Value;

use self::directories::Directories;
use self::effects::Effects;
use self::ledger::Ledger;
use self::operations::Operations;
use self::past::Past;
use self::people::People;
use self::pinned::LabelledStates;
use self::readers::Readers;
use self::rollbacks::Rollback;
use self::secrets::Secrets;
use self::stops::Stops;
use self::verdict::Interval;
use self::view::View;
use self::writers::Writers;
use crate::api::{Answer, list, text};
use crate::commands::APPLY;
use crate::reach::Reached;
use crate::script::Call;
use crate::tenant::Tenant;

/// Frequent writes that should have no effect for programs.
const PAPERWORK: [&str; 11] = [
    "Change.Propose",
    "Change.Plan",
    "Change.Approve",
    "Change.Waiting",
    "Access.Bind",
    "Access.Unbind",
    "Access.PutRole",
    "Access.CreateUser",
    "Access.IssueToken",
    "Access.SetSecondPerson",
    "Auth.Authenticate",
];

/// A call with its answer.
#[derive(Clone, Copy)]
pub struct Event<'a> {
    pub call: &'a Call,
    pub answer: &'a Answer,
}

impl<'a> Event<'a> {
    fn success(self) -> Option<(&'a Call, &'a Value)> {
        // A watch of etcd is refused in a response.
        let response = self.answer.as_ref().ok().filter(|response| response["canceled"] != true)?;
        Some((self.call, response))
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// What was violated, without details. Shrinking keeps it.
    pub rule: &'static str,
    pub details: String,
}

impl Violation {
    fn new(rule: &'static str, details: impl fmt::Display) -> Self {
        Self { rule, details: details.to_string() }
    }
}

/// Drops a violation that `MODEL_IGNORE` names.
fn unless_ignored<T: Default>(verdict: Result<T, Violation>) -> Result<T, Violation> {
    verdict.or_else(|violation| {
        let words = std::env::var("MODEL_IGNORE").unwrap_or_default();
        let is_ignored = words.split_terminator(',').any(|word| violation.rule.contains(word));
        if is_ignored { Ok(T::default()) } else { Err(violation) }
    })
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.rule, self.details)
    }
}

pub struct Oracle {
    pub people: People,
    pub ledger: Ledger,
    pub view: View,
    pub reached: Reached,
    secrets: Secrets,
    effects: Effects,
    operations: Operations,
    past: Past,
    labelled: LabelledStates,
    writers: Writers,
    stops: Stops,
    directories: Directories,
    /// Only before a call that can move environments.
    readers: Option<Readers>,
}

impl Oracle {
    pub fn new(tenant: &Tenant<'_>) -> Self {
        let (view, mut people) = (View::read(tenant, &Ledger::default()), People::new());
        people.lineages = view.lineages();
        Self {
            people,
            ledger: Ledger::default(),
            view,
            reached: Reached::default(),
            secrets: Secrets::new(&tenant.name),
            effects: Effects::default(),
            operations: Operations::default(),
            past: Past::default(),
            labelled: LabelledStates::default(),
            writers: Writers::default(),
            stops: Stops::default(),
            directories: Directories::default(),
            readers: None,
        }
    }

    /// Judges a call, or a pause, together with everything that the leader has done since the last one.
    pub fn check(
        &mut self,
        tenant: &Tenant<'_>,
        event: Option<Event<'_>>,
        has_restarted: bool,
    ) -> Result<(), Violation> {
        let (earlier_people, readers) = (self.people.clone(), self.readers.take());
        let disturbance = self.operations.disturbance(event, has_restarted)?;
        let success = event.and_then(Event::success).filter(|_| disturbance.is_none());
        if let Some(event) = event {
            self.reached.call(&event.call.method);
            unless_ignored(callers::check(&self.people, &self.ledger, event, &mut self.reached))?;
            self.secrets.check_answer(&self.people, event, &mut self.reached)?;
            unless_ignored(needless::check_refusal(tenant, &self.view, event, &mut self.reached))?;
        }
        if let Some((call, response)) = success {
            self.secrets.note(&self.people, call);
            self.ledger.note(&self.people, &self.view, call, response);
            self.people.note(call, response);
            unless_ignored(self.stops.check_edits(call, response))?;
            unless_ignored(self.effects.check_plan(call, response, &mut self.reached))?;
        }

        // A view takes most of the time. If one of these calls had an effect, the next view has a difference without a record.
        let is_paperwork = event.is_some_and(|event| PAPERWORK.contains(&&*event.call.method));
        let is_same = if is_paperwork {
            view::newest_record(tenant) == self.view.newest_record()
        } else {
            view::revision(tenant) == self.view.revision
        };
        // These can be wrong by writing nothing.
        let must_act = success.is_some_and(|(call, _)| {
            let is_rollback = call.method == "Change.Commit"
                && Rollback::of(list(&call.request["change"]["edits"]), &self.view).is_some();
            stops::is_stop(call) || is_rollback || call.method == APPLY
        });
        if is_same && disturbance.is_none() && !has_restarted && !must_act {
            return Ok(());
        }

        let after = View::read(tenant, &self.ledger);
        self.secrets.note_view(&after);
        self.ledger
            .applied
            .extend(after.history.iter().map(|record| text(&record["id"]).to_owned()));
        let of_labels = unless_ignored(labels::check(&self.view, &after, &mut self.reached))?;
        let interval = Interval {
            tenant,
            before: &self.view,
            after: &after,
            differences: [self.view.differences(&after), of_labels].concat(),
            call: success.map(|(call, _)| call),
            people: [&earlier_people, &self.people],
            ledger: &self.ledger,
        };
        let gains = readers.map(|readers| readers.gains(tenant, [&self.view, &after]));
        unless_ignored(interval.check(gains.unwrap_or_default(), &mut self.reached))?;
        unless_ignored(self.effects.check(&interval))?;
        self.writers.note(&interval, &mut self.reached);
        self.past.note_environments(&interval);
        let response = success.map_or(&Value::Null, |(_, response)| response);
        unless_ignored(self.stops.check(&interval, response, &self.past, &mut self.reached))?;
        unless_ignored(rollbacks::check_unchanged(&interval, response, &mut self.reached))?;
        unless_ignored(self.labelled.check(&interval, &self.past, &mut self.reached))?;
        unless_ignored(self.directories.check(&interval, &mut self.reached))?;

        if let Some((call, response)) = success.filter(|_| has_restarted) {
            operations::check_survival(&interval, call, response, &mut self.reached)?;
        }
        self.past.note(&self.view);
        if let Some(disturbance) = disturbance {
            unless_ignored(operations::check_idle(&interval, disturbance, &mut self.reached))?;
            unless_ignored(self.past.check(tenant, &mut self.reached))?;
        }

        self.people.lineages = after.lineages();
        self.view = after;
        Ok(())
    }

    /// Judges the requests that outside services have received, from any tenant.
    pub fn check_outside(&mut self, tenant: &str, requests: &[String]) -> Result<(), Violation> {
        for request in requests {
            self.secrets.check_sent(request, &mut self.reached)?;
            if let Some(situation) = messages::check(tenant, request, &self.view, &self.ledger)? {
                self.reached.count(situation);
            }
        }
        Ok(())
    }
}
