//! The guard: the one function that decides whether a write may change what environments get.
//!
//! ```text
//!   change of configuration --plan--.                          .--> takes effect
//!                                   +--> draft, impact -decide-+--> rejected: approvals, freeze window, objection
//!   direct write --[`enforce`]------'                          '--> takes effect as an exception, which is recorded
//! ```
//!
//! | module | content |
//! |---|---|
//! | [`approvals`] | which approvals count for an environment |
//! | `declared_reach` | checks the [`Reach`](meridian_access::reach::Reach) of every write, and passes direct writes to [`decide`] |
//! | `effective_rows` | which spaces and kinds of rows have an effect |
//! | `row_class` | the kinds of rows that exceptions allow; changes that only add protection |
//! | [`external_review`] | reviews that a declared program reports |
//! | [`prepared_write`] | a direct write that waits for approvals |
//! | [`refusals`] | exceptions that an environment refuses |
//! | [`scope`] | which environments with scope tags a write has reached |
//! | [`exception_uses`] | the records of used exceptions, and their review |
//! | [`exchange`] | the exchange of two tenants |
//!
//! Deliberately absent: raw keys, which belong to no environment.

pub mod approvals;
mod declared_reach;
mod effective_rows;
pub mod exception_uses;
pub mod exchange;
pub mod external_review;
pub mod prepared_write;
pub mod refusals;
mod rights;
mod row_class;
pub mod scope;

pub use declared_reach::enforce;
pub use row_class::only_adds_protection;

use std::collections::BTreeSet;

use meridian_access::principal::Principal;
use meridian_access::reach::{Barrier, Exception, RowClass};
use meridian_core::actor;
use meridian_core::rejection::Rejection;

use self::approvals::Tally;
use crate::change::error_budget::disables_flag;
use crate::change::impact::Impact;
use crate::change::protection::{self, Restrictions};
use crate::change::{Approval, WaitingChange, reauthorization, record, review};
use crate::name::{Document, Environment};
use crate::reader::{DecodedRow, Draft};
use crate::rejection::ConfigRejection;

/// Why a write should take effect.
#[derive(Clone, Copy)]
pub struct Claim<'a> {
    pub principal: &'a Principal,
    /// The person for whom the cluster writes.
    pub mandate: Option<reauthorization::Mandate<'a>>,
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
    pub review: Option<external_review::ExternalReview>,
}

/// A reason why a write cannot take effect without an exception.
struct Obstacle {
    barrier: Barrier,
    environment: Option<Environment>,
    description: String,
    rejection: ConfigRejection,
}

/// Decides approvals, freeze windows, error budgets and objections.
pub fn decide(
    draft: &Draft<'_, '_>,
    impact: &Impact,
    claim: &Claim<'_>,
) -> Result<Passage, Rejection> {
    let restrictions = protection::restrictions(draft, impact, claim.now_ms)?;
    let tally = match claim.waiting {
        Some((row, waiting)) => {
            Tally::of(draft, impact, &restrictions, row, waiting, claim.now_ms)?
        }
        None => Tally::default(),
    };
    let mut found = claim.waiting.map(|(_, waiting)| objections(waiting)).unwrap_or_default();
    found.extend(obstacles(&restrictions, &tally));
    let Some(first) = found.first() else {
        return Ok(Passage { approvals: tally.approvals, ..Passage::default() });
    };
    let Some(mut exception) = claim.exception else { return Err(first.rejection.clone().into()) };
    let rows = record::changed_rows(draft)?;
    let mut classes = rows.iter().map(row_class::class_of).collect::<Result<BTreeSet<_>, _>>()?;
    if exception == Exception::EmergencyChange
        && classes == [RowClass::Flags].into()
        && is_kill_switch(impact)
    {
        exception = Exception::KillSwitch;
    }
    // The permission for this exception alone does not cover a document that refers to the flag.
    if exception == Exception::KillSwitch && !is_kill_switch(impact) {
        return Err(first.rejection.clone().into());
    }
    // No file contains a secret, so the review says nothing about these. They need their own exception.
    let mut replaced = BTreeSet::new();
    if exception == Exception::ReviewedElsewhere {
        external_review::check(draft, claim.principal, &found)?;
        classes.remove(&RowClass::SecretVersions);
        replaced = external_review::with_replaced_secrets(draft, impact);
    }
    check_allowed(exception, &classes, &found)?;
    let (claimed, mut environments) = (exception, BTreeSet::new());
    for environment in impact.reached.iter().flatten() {
        let own = restrictions.of(draft, environment, claim.now_ms)?;
        let Some(obstacle) = obstacles(&own, &tally).into_iter().next() else { continue };
        let replacement = replaced.contains(environment).then_some(Exception::SecretReplacement);
        for used in [claimed].into_iter().chain(replacement) {
            if refusals::is_refused(draft, environment, used)? {
                return Err(obstacle.rejection.into());
            }
            check_not_denied(draft, impact, claim, environment, used)?;
        }
        // A record has one exception: the one that waits for a review.
        exception = replacement.unwrap_or(exception);
        environments.insert(environment.clone());
    }
    environments.extend(found.iter().filter_map(|obstacle| obstacle.environment.clone()));
    let bypassed = found.into_iter().map(|obstacle| obstacle.description.into()).collect();
    let (approvals, exception) = (tally.approvals, Some(exception));
    Ok(Passage { approvals, exception, bypassed, environments, review: None })
}

/// Fails with an obstacle unless the table of exceptions allows all of these rows, and passes all of these obstacles.
fn check_allowed(
    exception: Exception,
    classes: &BTreeSet<RowClass>,
    obstacles: &[Obstacle],
) -> Result<(), ConfigRejection> {
    let rule = exception.rule();
    let has_other_rows = classes.iter().any(|class| !rule.allows.contains(class));
    let stays = |obstacle: &&Obstacle| has_other_rows || !rule.passes.contains(&obstacle.barrier);
    obstacles.iter().find(stays).map_or(Ok(()), |obstacle| Err(obstacle.rejection.clone()))
}

fn objections(waiting: &WaitingChange) -> Vec<Obstacle> {
    let each = waiting.objections().map(|remark| Obstacle {
        barrier: Barrier::Objection,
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
            barrier: Barrier::Approvals,
            environment: Some(environment.clone()),
            description: match (needed, have) {
                (1, _) => format!("1 required approval for environment {environment}"),
                (_, 0) => format!("{needed} required approvals for environment {environment}"),
                _ => format!(
                    "{} of {needed} required approvals for environment {environment}",
                    needed - have
                ),
            },
            rejection: ConfigRejection::ApprovalNeeded {
                environment: environment.to_string(),
                needed,
                have,
            },
        })
    });
    let frozen = restrictions.freezes.iter().map(|freeze| Obstacle {
        barrier: freeze.barrier,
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
    impact: &Impact,
    claim: &Claim<'_>,
    environment: &Environment,
    exception: Exception,
) -> Result<(), Rejection> {
    let verb = exception.rule().permission;
    let scope = rights::Scope::of(draft, impact, environment)?;
    let is_permitted = match (claim.principal, claim.waiting) {
        (Principal::Caller(caller), _) => !scope.is_denied(&caller.rights, verb),
        // The leader applies a scheduled change for its author.
        (Principal::System, Some((held, waiting))) if waiting.set.not_before_ms != 0 => {
            let view = draft.stored().view();
            let permits = |rights: &_| !scope.is_denied(rights, verb);
            reauthorization::has_rights(view, held, &waiting.author, &permits, claim.now_ms)?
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

/// Whether all that programs notice of a change is that feature flags are off.
pub fn is_kill_switch(impact: &Impact) -> bool {
    impact.effects.iter().any(|effect| is_flags(&effect.document))
        && impact.effects.iter().all(|effect| effect.differences().iter().all(disables_flag))
}

fn is_flags(document: &Document) -> bool {
    document.as_str() == meridian_flags::DOCUMENT
}
