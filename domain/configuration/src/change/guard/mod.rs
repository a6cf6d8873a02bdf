//! The guard: the one function that decides whether a write may change what environments get.
//!
//! ```text
//!   change of configuration --plan--.                          .--> takes effect
//!                                   +--> draft, blast --decide-+--> rejected: approvals, freeze window, objection
//!   direct write --[`enforce`]------'                          '--> takes effect as an exception, which is recorded
//! ```
//!
//! | module | content |
//! |---|---|
//! | [`approvals`] | which approvals count for an environment |
//! | `declared` | checks the [`Reach`](meridian_access::reach::Reach) of every write, and passes direct writes to [`decide`] |
//! | [`elsewhere`] | reviews that a declared program reports |
//! | [`prepared`] | a direct write that waits for approvals |
//! | [`refusals`] | exceptions that an environment refuses |
//! | [`scope`] | which environments with scope tags a write has reached |
//! | [`uses`] | the records of used exceptions, and their review |
//! | [`exchange`] | the exchange of two tenants |
//!
//! Deliberately absent: raw keys, which belong to no environment.

pub mod approvals;
mod declared;
pub mod elsewhere;
pub mod exchange;
pub mod prepared;
pub mod refusals;
mod rights;
pub mod scope;
pub mod uses;

pub use declared::enforce;

use std::collections::BTreeSet;

use meridian_access::principal::Principal;
use meridian_access::reach::Exception;
use meridian_core::actor;
use meridian_core::rejection::Rejection;

use self::approvals::Tally;
use crate::change::blast::Blast;
use crate::change::budget::disables_flag;
use crate::change::protection::{self, Restrictions};
use crate::change::{Approval, WaitingChange, review, standing};
use crate::key::Key;
use crate::name::{Document, Environment};
use crate::reader::{DecodedRow, Draft};
use crate::rejection::ConfigRejection;

/// Why a write should take effect.
#[derive(Clone, Copy)]
pub struct Claim<'a> {
    pub principal: &'a Principal,
    /// The person for whom the cluster writes.
    pub mandate: Option<standing::Mandate<'a>>,
    /// The change with its row, if it has waited for approvals.
    pub waiting: Option<(&'a DecodedRow, &'a WaitingChange)>,
    /// The exception that it uses if approvals are missing or a freeze window is open. The caller has its permission.
    pub exception: Option<Exception>,
    pub now_ms: u64,
}

/// How a write has passed the guard.
#[derive(Debug, Default)]
pub struct Passage {
    /// The approvals that count.
    pub approvals: Vec<Approval>,
    /// `None` if the write needed no exception.
    pub exception: Option<Exception>,
    /// What the exception has bypassed, in words.
    pub bypassed: Vec<Box<str>>,
    /// The protected or frozen environments for which the exception was needed.
    pub environments: BTreeSet<Environment>,
    /// The review that [`Exception::ReviewedElsewhere`] has accepted.
    pub review: Option<elsewhere::ExternalReview>,
}

/// A reason why a write cannot take effect without an exception.
struct Obstacle {
    environment: Option<Environment>,
    description: String,
    rejection: ConfigRejection,
}

/// Decides approvals, freeze windows, error budgets and objections.
pub fn decide(
    draft: &Draft<'_, '_>,
    blast: &Blast,
    claim: &Claim<'_>,
) -> Result<Passage, Rejection> {
    let restrictions = protection::restrictions(draft, blast, claim.now_ms)?;
    let tally = match claim.waiting {
        Some(waiting) => Tally::of(draft, blast, &restrictions, waiting, claim.now_ms)?,
        None => Tally::default(),
    };
    let mut found = claim.waiting.map(|(_, waiting)| objections(waiting)).unwrap_or_default();
    found.extend(obstacles(&restrictions, &tally));
    let Some(first) = found.first() else {
        return Ok(Passage { approvals: tally.approvals, ..Passage::default() });
    };
    let exception = match claim.exception {
        None => return Err(first.rejection.clone().into()),
        Some(Exception::EmergencyChange) if only_disables_flags(draft, blast) => {
            Exception::KillSwitch
        }
        Some(Exception::ReviewedElsewhere) => {
            elsewhere::check(draft, claim.principal, &found)?;
            Exception::ReviewedElsewhere
        }
        Some(exception) => exception,
    };
    let mut environments = BTreeSet::new();
    for environment in blast.reached.iter().flatten() {
        let own = restrictions.of(draft, environment, claim.now_ms)?;
        let Some(obstacle) = obstacles(&own, &tally).into_iter().next() else { continue };
        if refusals::is_refused(draft, environment, exception)? {
            return Err(obstacle.rejection.into());
        }
        check_not_denied(draft, blast, claim, environment, exception)?;
        environments.insert(environment.clone());
    }
    for environment in protection::under_edited_freezes(draft, claim.now_ms)? {
        check_not_denied(draft, blast, claim, &environment, exception)?;
    }
    environments.extend(found.iter().filter_map(|obstacle| obstacle.environment.clone()));
    let bypassed = found.into_iter().map(|obstacle| obstacle.description.into()).collect();
    let (approvals, exception) = (tally.approvals, Some(exception));
    Ok(Passage { approvals, exception, bypassed, environments, review: None })
}

fn objections(waiting: &WaitingChange) -> Vec<Obstacle> {
    let each = waiting.objections().map(|remark| Obstacle {
        environment: None,
        description: format!("declined by {}: {}", actor::name(&remark.author), remark.text),
        rejection: review::declined(waiting, remark),
    });
    each.collect()
}

fn obstacles(restrictions: &Restrictions, tally: &Tally) -> Vec<Obstacle> {
    let missing = restrictions.approvals.iter().filter_map(|(environment, needed)| {
        let (needed, have) = (*needed, tally.count(environment));
        (have < needed).then(|| Obstacle {
            environment: Some(environment.clone()),
            description: format!("{have} of {needed} approvals for environment {environment}"),
            rejection: ConfigRejection::ApprovalNeeded {
                environment: environment.to_string(),
                needed,
                have,
            },
        })
    });
    let frozen = restrictions.freezes.iter().map(|freeze| Obstacle {
        environment: Environment::new(&freeze.environment).ok(),
        description: format!("freeze window {}", freeze.window),
        rejection: ConfigRejection::Frozen {
            environment: freeze.environment.clone(),
            window: freeze.window.clone(),
            seconds: freeze.seconds,
            reason: freeze.reason.to_string(),
        },
    });
    missing.chain(frozen).collect()
}

/// The permission of an exception is checked on what a write edits. A denial for an environment must also hold if the write reaches it
/// from another layer.
fn check_not_denied(
    draft: &Draft<'_, '_>,
    blast: &Blast,
    claim: &Claim<'_>,
    environment: &Environment,
    exception: Exception,
) -> Result<(), Rejection> {
    let verb = exception.rule().permission;
    let scope = rights::Scope::of(draft, blast, environment)?;
    let is_permitted = match (claim.principal, claim.waiting) {
        (Principal::Caller(caller), _) => !scope.is_denied(&caller.rights, verb),
        // The leader applies a scheduled change for its author.
        (Principal::System, Some((held, waiting))) if waiting.set.not_before_ms != 0 => {
            let view = draft.stored().view();
            let permits = |rights: &_| !scope.is_denied(rights, verb);
            standing::has_rights(view, held, &waiting.author, &permits, claim.now_ms)?
        }
        (Principal::Anonymous | Principal::System, _) => match claim.mandate {
            Some(mandate) => {
                let permits = |rights: &_| !scope.is_denied(rights, verb);
                mandate.has_rights(draft.stored().view(), &permits, claim.now_ms)?
            }
            None => true,
        },
    };
    if is_permitted {
        return Ok(());
    }
    let environment = environment.to_string();
    Err(ConfigRejection::ExceptionDenied { exception: exception.name(), verb, environment }.into())
}

/// Whether a change edits only feature flags, and switches them off.
fn only_disables_flags(draft: &Draft<'_, '_>, blast: &Blast) -> bool {
    let mut rows = draft.changed().map(|(key, _)| Key::decode(key));
    rows.all(|key| matches!(key, Some(Key::Content(layer)) if is_flags(&layer.document)))
        && is_kill_switch(blast)
}

/// Whether all that programs notice of a change is that feature flags are off.
pub fn is_kill_switch(blast: &Blast) -> bool {
    blast.effects.iter().any(|effect| is_flags(&effect.document))
        && blast.effects.iter().all(|effect| effect.differences().iter().all(disables_flag))
}

fn is_flags(document: &Document) -> bool {
    document.as_str() == meridian_flags::DOCUMENT
}
