//! The requests that begin, end and show [halts of automation](meridian_store::halt).
//!
//! A resumed halt stays as a row. Scheduled changes that became due before its end are not applied any more without a
//! person: nobody expects them hours later, all at once.

use meridian_access::description::Description;
use meridian_access::principal::Caller;
use meridian_access::reach::Reach;
use meridian_access::request::{Call, FeatureWrite, Read, Required};
use meridian_configuration::change::WaitingChange;
use meridian_configuration::change::plan::author;
use meridian_configuration::change::set::ChangeSet;
use meridian_configuration::name::ChangeId;
use meridian_configuration::paths::any_key;
use meridian_configuration::query::AllWaiting;
use meridian_core::level;
use meridian_core::limits::REASON_BYTES_MAX;
use meridian_core::rejection::Rejection;
use meridian_core::requirement::{Requirement, Requirements, Target};
use meridian_core::txn::Txn;
use meridian_core::verb::Verb;
use meridian_core::view::View;
pub use meridian_store::halt::*;

use crate::permission::on_call;
use crate::rejection::IncidentRejection;

/// Halts a tenant, or the cluster if it is sent to the tenant `default`. Does nothing if it is halted already.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SetHalt {
    pub scope: Scope,
    pub reason: Box<str>,
}

/// Ends a halt. Needs a reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Resume {
    pub scope: Scope,
    pub reason: Box<str>,
}

/// Reads the halts of a tenant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadHalts;

/// The answer to [`ReadHalts`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Halts {
    pub tenant: Option<Halt>,
    pub cluster: Option<Halt>,
    /// Oldest first.
    pub past: Vec<PastHalt>,
    /// The scheduled changes that the leader does not apply any more, because they became due before the end of a halt.
    pub missed: Vec<MissedChange>,
}

/// See [`Halts::missed`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MissedChange {
    pub id: ChangeId,
    pub author: Box<str>,
    pub due_ms: u64,
}

/// The permission for setting and ending a halt.
fn permission(scope: Scope, caller: Option<&Caller>) -> Requirements {
    match scope {
        Scope::Tenant => on_call(caller, "halt"),
        Scope::Cluster => {
            Requirements::from_iter([Requirement::new(Verb::ClusterAlarm, Target::Cluster)])
        }
    }
}

/// Checks the text that a user gives for a halt.
fn check_reason(reason: &str) -> Result<(), IncidentRejection> {
    if reason.len() > REASON_BYTES_MAX {
        return Err(IncidentRejection::invalid(format!(
            "a reason has at most {REASON_BYTES_MAX} bytes"
        )));
    }
    Ok(())
}

impl FeatureWrite for SetHalt {
    fn describe(&self) -> Description {
        Description::new(format!("halt the automation of the {}", self.scope.name()))
            .because(&self.reason)
    }

    fn required_permissions(&self, _: &dyn View, caller: Option<&Caller>) -> Required {
        Ok(permission(self.scope, caller))
    }

    fn reach(&self, _: &dyn View) -> Reach {
        Reach::Nothing
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        call.view.cluster().require_level(level::INCIDENTS)?;
        check_reason(&self.reason)?;
        if current(call.view, self.scope)?.is_some() {
            return Ok(Txn::default());
        }
        let halt =
            Halt { author: author(call)?, since_ms: call.now_ms, reason: self.reason.clone() };
        begin(call.view, self.scope, &halt)
    }

    fn is_stop(&self) -> bool {
        true
    }

    fn is_heavy(&self) -> bool {
        false
    }
}

impl FeatureWrite for Resume {
    fn describe(&self) -> Description {
        Description::new(format!("resume the automation of the {}", self.scope.name()))
            .because(&self.reason)
    }

    fn required_permissions(&self, _: &dyn View, caller: Option<&Caller>) -> Required {
        Ok(permission(self.scope, caller))
    }

    fn reach(&self, _: &dyn View) -> Reach {
        Reach::Nothing
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        check_reason(&self.reason)?;
        if self.reason.trim().is_empty() {
            return Err(IncidentRejection::invalid("resuming needs a reason".into()).into());
        }
        let record = |halt| {
            let (resumed_by, resume_reason) = (author(call)?, self.reason.clone());
            Ok(PastHalt {
                scope: self.scope,
                halt,
                until_ms: call.now_ms,
                resumed_by,
                resume_reason,
            })
        };
        let ended = end(call.view, self.scope, record)?;
        ended.ok_or_else(|| IncidentRejection::NotHalted { scope: self.scope.name() }.into())
    }

    fn is_heavy(&self) -> bool {
        false
    }
}

impl Read for ReadHalts {
    type Answer = Halts;

    /// Everybody who may see any configuration may see why it does not change.
    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(Requirements::from_iter([any_key(Verb::List)]))
    }

    fn answer(&self, call: Call<'_>) -> Result<Halts, Rejection> {
        let view = call.view;
        let mut halts = Halts {
            tenant: current(view, Scope::Tenant)?,
            cluster: current(view, Scope::Cluster)?,
            past: past(view)?,
            missed: vec![],
        };
        if !halts.past.is_empty() {
            let waiting = AllWaiting.answer(call)?;
            let missed = waiting.iter().filter(|change| halts.has_missed(change));
            halts.missed = missed
                .map(|change| MissedChange {
                    id: change.set.id.clone(),
                    author: change.author.clone(),
                    due_ms: change.set.scheduled_ms().unwrap_or(change.at_ms),
                })
                .collect();
        }
        Ok(halts)
    }

    fn is_heavy(&self, view: &dyn View) -> bool {
        has_past(view)
    }
}

impl Halts {
    /// Whether a scheduled change became due before the end of a halt. If it is proposed again, it is applied.
    pub fn has_missed(&self, change: &WaitingChange) -> bool {
        let last = self.past.iter().map(|past| past.until_ms).max();
        let due_ms = match change.set.not_before_ms {
            // It became due with its proposal, and again with each approval.
            ChangeSet::WHEN_APPROVED => {
                change.approvals.last().map_or(change.at_ms, |last| last.at_ms)
            }
            at_ms => at_ms,
        };
        last.is_some_and(|until_ms| due_ms > 0 && due_ms < until_ms && change.at_ms < until_ms)
    }
}
