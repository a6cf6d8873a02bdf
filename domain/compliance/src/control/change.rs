//! Changes of configuration: approvals, exceptions, drift, and the completeness of the history.

use std::collections::{BTreeMap, BTreeSet};

use meridian_access::reach::Exception;
use meridian_core::actor;
use meridian_core::shell::quote;

use super::count;
use crate::check::{Check, Need};
use crate::day::Day;
use crate::facts::{Change, Environment, Facts, UsedException};
use crate::reference::{Reference, ReferenceKind};
use crate::tag::Tag;

/// An emergency must be reviewed within five business days, which are at most so many days.
const REVIEW_DAYS: u32 = 7;
/// The tags that demand approvals.
const TAGS: &[Tag] = &[Tag::FinancialReporting, Tag::CardholderData];

/// Begins a check with the changes that have reached an environment in the period, and with the reasons why some can be missing.
fn changes<'f>(facts: &'f Facts, environment: &Environment) -> (Check, Vec<&'f Change>) {
    let (mut check, name) = (Check::over_period(), &environment.name);
    let since = facts.scope.first(name, TAGS).map_or(0, |first| first.revision);
    let reached = facts.history.changes.iter().filter(|change| {
        change.revision > since
            && (change.environments.contains(name) || change.possible.contains(name))
    });
    let reached: Vec<&Change> = reached.collect();
    for change in reached.iter().rev() {
        check.refer(Reference::change(change));
    }
    for gap in facts.missing_changes(name, TAGS) {
        check.gap(gap);
    }
    (check, reached)
}

/// C16
pub(super) fn approved(facts: &Facts, environment: &Environment) -> Check {
    let ((mut check, changes), name) = (changes(facts, environment), &environment.name);
    check.refer_first([Reference::named(ReferenceKind::Environment, name)]);
    if facts.period.until >= facts.today && !environment.tags.is_empty() {
        check.fail_if(environment.approvals == 0, format!("changes of {name} need no approval"));
        let needed = count(environment.approvals as usize, "approval", "approvals");
        check.evidence(format!("a change needs {needed} of others"));
    }
    let (mut approved, mut exceptions, mut programs) = (0, BTreeMap::new(), BTreeSet::new());
    for change in &changes {
        let (id, revision) = (&change.id, change.revision);
        if let Some(used) = &change.exception {
            *exceptions.entry(used.name()).or_insert(0) += 1;
            if used.exception == Some(Exception::ReviewedElsewhere) {
                programs.insert(&change.person);
            }
            review(facts, change, used, &mut check);
        } else if change.approvers.is_empty() && change.is_harmless {
            *exceptions.entry("harmless").or_insert(0) += 1;
        } else if change.approvers.is_empty() && change.possible.contains(name) {
            check
                .gap(format!("nobody has approved the change {id}, which may have reached {name}"));
        } else if change.approvers.is_empty() {
            check.fail_once(
                id,
                change.at_ms,
                format!("nobody has approved the change {id} (revision {revision})"),
            );
        } else {
            approved += 1;
            if !change.has_reason {
                let text = format!(
                    "the change {id} has neither a reason nor a ticket (revision {revision})"
                );
                check.fail_once(id, change.at_ms, text);
            }
            check_identities(change, &mut check);
        }
    }
    for program in programs {
        // The cluster records the commit and the address, and cannot verify them.
        check.need_for(
            program,
            format!("that other people have approved each review that {program} reports"),
        );
    }
    let exceptions = exceptions.iter().map(|(name, number)| format!(", {number} as {name}"));
    check.evidence(format!(
        "{} reached {name}: {approved} approved{}",
        count(changes.len(), "change", "changes"),
        exceptions.collect::<Vec<_>>().concat(),
    ));
    check
}

/// Examines whether the approvers and the reviewer of a change are who they seem to be.
fn check_identities(change: &Change, check: &mut Check) {
    for person in &change.exposed {
        if check.needs.iter().all(|need| need.item != *person) {
            let what = format!(
                "that only {person} uses this account: the author of {} has set its password",
                change.id
            );
            check.need_for(person, what);
        }
    }
    if change.checkers.iter().any(|person| person.starts_with("as:")) {
        let id = &change.id;
        check.gap(format!(
            "authentication was off, so it is not known who has approved or reviewed {id}"
        ));
    }
}

/// Demands that somebody else reviews the use of an exception.
fn review(facts: &Facts, change: &Change, used: &UsedException, check: &mut Check) {
    let (id, day) = (&change.id, Day::of(change.at_ms));
    let what = format!("the change {id} of {day} ({})", used.name());
    match &used.review {
        _ if !used.needs_review() => {}
        Some((reviewer, at_ms)) => {
            let days = Day::of(*at_ms).since(day);
            let text = format!("{} has reviewed {id}", actor::name(reviewer));
            if days > REVIEW_DAYS {
                check.doubt(format!("{text}, but only after {days} days"));
            } else if used.is_attested {
                check.doubt(format!("{text}, as an attestation says"));
            } else {
                check.evidence(text);
            }
            check_identities(change, check);
        }
        None if facts.today.since(day) > REVIEW_DAYS => {
            check.fail(format!("nobody else has reviewed {what}"));
        }
        None => {
            let command = match used.exception {
                Some(_) => format!("change review {} -m TEXT", quote(id)),
                None => format!(
                    "compliance attest C46 --item {} --owner NAME --statement TEXT",
                    quote(id)
                ),
            };
            check.add_need(Need {
                item: id.clone(),
                what: format!("a review of {what} by somebody else").into(),
                step: format!(
                    "an approver who is not its author checks it, then `meridian {command}`"
                )
                .into(),
            });
        }
    }
}

/// C43
pub(super) fn drift(facts: &Facts, environment: &Environment) -> Check {
    let mut check = Check::new();
    let alerts = facts.outside.alerts.iter();
    let drifted = alerts.filter(|alert| {
        &*alert.name == "ConfigurationDrift" && alert.environment == environment.name
    });
    for alert in drifted {
        check.fail_about(
            Reference::named(ReferenceKind::Alert, &alert.id),
            format!("instances use other configuration since {} (alert {})", alert.since, alert.id),
        );
    }
    check.evidence("no other alert about drift");
    check.need(
        "that the configuration equals its files in version control (`meridian drift --file`)",
    );
    check
}

/// C46
pub(super) fn reviewed_emergencies(facts: &Facts, environment: &Environment) -> Check {
    let (mut check, changes) = changes(facts, environment);
    check.references.clear();
    check.more_references = 0;
    let mut emergencies = 0;
    for change in changes {
        if let Some(used) = change.exception.as_ref().filter(|used| used.needs_review()) {
            emergencies += 1;
            check.refer(Reference::change(change));
            review(facts, change, used, &mut check);
        }
    }
    check.evidence(count(emergencies, "emergency change", "emergency changes"));
    check
}

/// C47
pub(super) fn complete_history(facts: &Facts, environment: &Environment) -> Check {
    let (mut check, changes) = changes(facts, environment);
    for layer in &environment.unrecorded {
        check.fail_about(
            Reference::named(ReferenceKind::Document, layer),
            format!("the history has no record of the last change of {layer}"),
        );
    }
    check.evidence(count(changes.len(), "recorded change", "recorded changes"));
    check
}

/// C48
pub(super) fn unchanged_rules(facts: &Facts) -> Check {
    let mut check = Check::new();
    let fingerprint = &facts.access.fingerprint;
    check.refer(Reference::access_rules(facts));
    check.evidence(format!("roles, policies and protections have the fingerprint {fingerprint}"));
    check.need_for(
        fingerprint,
        format!("that the rules with the fingerprint {fingerprint} are the approved ones"),
    );
    check
}
