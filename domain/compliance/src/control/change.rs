//! Changes of configuration: approvals, emergencies, drift, and the completeness of the history.

use meridian_core::actor::Actor;

use super::count;
use crate::check::Check;
use crate::facts::{Change, Environment, Facts};
use crate::reference::{Reference, ReferenceKind};
use crate::tag::Tag;

/// An emergency must be reviewed within five business days, which are at most so many days.
const REVIEW_DAYS: u32 = 7;
/// How far back changes are examined.
const YEAR_DAYS: u32 = 365;

/// The changes of an environment since it has a tag, within the last year.
fn changes<'f>(facts: &'f Facts, environment: &'f Environment) -> impl Iterator<Item = &'f Change> {
    let tags = [Tag::FinancialReporting, Tag::CardholderData];
    let since = tags.iter().filter_map(|tag| environment.tags.get(tag)).min();
    let since = since.copied().unwrap_or_default();
    facts.history.changes.iter().filter(move |change| {
        let is_recent = change.revision > since && facts.today.since(change.day) <= YEAR_DAYS;
        is_recent && change.environments.contains(&environment.name)
    })
}

/// C16
pub(super) fn approved(facts: &Facts, environment: &Environment) -> Check {
    let mut check = Check::new();
    let name = &environment.name;
    check.refer(Reference::named(ReferenceKind::Environment, name));
    check.fail_if(environment.approvals == 0, format!("changes of {name} need no approval"));
    let (mut approved, mut emergencies) = (0, 0);
    for change in changes(facts, environment) {
        let (id, revision) = (&change.id, change.revision);
        check.refer(Reference::change(change));
        if change.is_emergency {
            emergencies += 1;
            continue;
        }
        check.fail_if(
            change.approvals == 0,
            format!("nobody has approved the change {id} (revision {revision})"),
        );
        check.fail_if(
            !change.has_reason,
            format!("the change {id} has no reason (revision {revision})"),
        );
        approved += usize::from(change.approvals > 0 && change.has_reason);
    }
    check.evidence(format!(
        "{} of others; {}, {}",
        count(environment.approvals as usize, "required approval", "required approvals"),
        count(approved, "approved change", "approved changes"),
        count(emergencies, "emergency change", "emergency changes"),
    ));
    check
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
    let mut check = Check::new();
    let mut emergencies = 0;
    for change in changes(facts, environment).filter(|change| change.is_emergency) {
        emergencies += 1;
        check.refer(Reference::change(change));
        let (id, day) = (&change.id, change.day);
        if let Some(reviewer) = &change.reviewer {
            check.evidence(format!("{} has reviewed {id}", Actor::parse(reviewer).name()));
            continue;
        }
        let reviews = &facts.records;
        let review = reviews.attestation(46, &environment.name, id, facts.today);
        if let Some(review) = review {
            // Otherwise the own review would count as the missing one.
            check.fail_if(
                Actor::parse(&review.author).shared_person(&Actor::parse(&change.author)).is_some(),
                format!("the emergency change {id} of {day} was only reviewed by its author"),
            );
            check.evidence(format!("{} has reviewed {id}: {}", review.owner, review.statement));
            let number = review.recorded_ms;
            check
                .refer(Reference { number, ..Reference::named(ReferenceKind::Attestation, "C46") });
            continue;
        }
        if facts.today.since(day) > REVIEW_DAYS {
            check.fail(format!("nobody else has reviewed the emergency change {id} of {day}"));
        } else {
            check.need_for(
                id,
                format!("a review of the emergency change {id} of {day} by somebody else"),
            );
        }
    }
    check.evidence(count(emergencies, "emergency change", "emergency changes"));
    check
}

/// C47
pub(super) fn complete_history(facts: &Facts, environment: &Environment) -> Check {
    let mut check = Check::new();
    for layer in &environment.unrecorded {
        check.fail_about(
            Reference::named(ReferenceKind::Document, layer),
            format!("the history has no record of the last change of {layer}"),
        );
    }
    let mut recorded = 0;
    for change in changes(facts, environment) {
        recorded += 1;
        check.refer(Reference::change(change));
    }
    check.evidence(format!(
        "{}, {} with the record of their last change",
        count(recorded, "recorded change", "recorded changes"),
        count(environment.content.scanned as usize, "layer", "layers"),
    ));
    if facts.history.is_limited || facts.history.kept_days.is_some_and(|days| days < YEAR_DAYS) {
        check.need("the changes of the last year that the history no longer has");
    }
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
