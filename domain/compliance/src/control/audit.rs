//! The audit trail: completeness, proofs, receivers, alerts, retention, and the daily evaluation of the controls.

use meridian_access::policy::ReadAuditLevel;
use meridian_core::key::{KeyRange, Space};

use super::count;
use crate::check::Check;
use crate::day::Day;
use crate::facts::{Environment, Facts, FiringAlert, Trail};
use crate::reference::{Reference, ReferenceKind};
use crate::tag::Tag;

/// How long records must be available.
const KEPT_DAYS: u32 = 365;
/// How long evidence about financial reporting must be kept: seven years.
const FINANCIAL_DAYS: u32 = 7 * 365;

/// Alerts about failed controls of the cluster.
const CONTROL_ALERTS: &[&str] = &[
    "AuditSigningKeyMissing",
    "AuditSinkLags",
    "AuditUnsigned",
    "BackupLags",
    "BackupNotVerified",
    "CertificateExpires",
    "NoFullBackup",
    "RotationNeedsOperator",
    "RotationOverdue",
];

/// The trail; without one, every control of this file fails.
fn trail<'f>(facts: &'f Facts, check: &mut Check) -> Option<&'f Trail> {
    let trail = facts.outside.trail.as_ref();
    match trail {
        None => check
            .fail("the tenant has no audit trail; it begins with the first user, role or policy"),
        Some(trail) => {
            check.evidence(trail.describe());
            check.refer(Reference::numbered(ReferenceKind::AuditTrail, trail.size));
        }
    }
    trail
}

/// C34
pub(super) fn recorded_events(facts: &Facts) -> Check {
    let mut check = Check::new();
    let Some(trail) = trail(facts, &mut check) else { return check };
    check.refer(Reference::setting("access policy"));
    let policy = &facts.access.policy;
    // No rule for a single document or key matches these.
    let tagged = facts.tagged(Tag::CardholderData).map(|one| {
        (
            format!("the configuration of {}", one.name),
            Space::CONFIG,
            format!("environment/{}/\0", one.name),
        )
    });
    for (what, space, key) in tagged.chain([("keys".into(), Space::RAW, "\0\0".into())]) {
        let is_off = policy.read_audit(space, &KeyRange::single(key.into())) == ReadAuditLevel::Off;
        check.fail_if(is_off, format!("not all reads of {what} are recorded"));
    }
    for rule in policy.audited.iter().filter(|rule| rule.detail == ReadAuditLevel::Off) {
        let scope = rule.scope.to_string();
        check.need_for(&scope, format!("that reads of {scope} need no record"));
    }
    let kinds: Vec<String> =
        trail.kinds.iter().map(|(kind, number)| format!("{number} {kind}")).collect();
    check.evidence(format!("since {}: {}", trail.since, kinds.join(", ")));
    check
}

/// C35
pub(super) fn complete_records(facts: &Facts) -> Check {
    let mut check = Check::over_period();
    let Some(trail) = trail(facts, &mut check) else { return check };
    if let Some(gap) = trail.gap(facts.period) {
        check.gap(gap);
    }
    for record in &trail.incomplete {
        check.fail_about(
            Reference::numbered(ReferenceKind::AuditRecord, *record),
            format!("the audit record {record} has no caller or origin"),
        );
    }
    check
}

/// C37
pub(super) fn delivered_records(facts: &Facts) -> Check {
    let mut check = Check::new();
    check.refer(Reference::setting("audit.sinks"));
    let remote: Vec<_> = facts.outside.sinks.iter().filter(|sink| sink.is_remote).collect();
    for sink in &remote {
        check.refer(Reference::named(ReferenceKind::AuditSink, &sink.name));
    }
    check.fail_if(remote.is_empty(), "no receiver outside the cluster gets audit records");
    let late = remote.iter().filter(|sink| sink.is_late);
    check.fail_each(
        late.map(|sink| {
            format!("the receiver {} lacks records of more than five minutes", sink.name)
        }),
    );
    if !remote.is_empty() && remote.iter().all(|sink| !sink.is_confirmed) {
        check.need("that the records arrive, because no receiver confirms them");
    }
    let names: Vec<&str> = remote.iter().map(|sink| &*sink.name).collect();
    check.evidence(format!(
        "receivers outside the cluster: {}",
        if names.is_empty() { "none".into() } else { names.join(", ") }
    ));
    check
}

/// C38
pub(super) fn proven_records(facts: &Facts) -> Check {
    let mut check = Check::new();
    let Some(trail) = trail(facts, &mut check) else { return check };
    check.fail_if(
        !trail.is_consistent,
        "the trail does not contain the records of its last signed tree head",
    );
    if trail.signed == 0 && trail.size > 0 {
        check.gap("no tree head is signed yet");
    }
    let lost = facts.outside.lost_journals;
    check.fail_if(
        lost > 0,
        format!("{} of members lost", count(lost, "journal was", "journals were")),
    );
    check.evidence(format!(
        "a signed tree head covers {}",
        count(trail.signed as usize, "record", "records")
    ));
    check.need(
        "that somebody keeps signed tree heads outside the cluster (`meridian audit checkpoint`)",
    );
    check
}

fn reference(alert: &FiringAlert) -> Reference {
    Reference::named(ReferenceKind::Alert, &alert.id)
}

/// C39
pub(super) fn reviewed_alerts(facts: &Facts) -> Check {
    let mut check = Check::new();
    for alert in &facts.outside.alerts {
        check.refer(reference(alert));
        check.fail_if(
            !alert.is_acknowledged,
            format!(
                "nobody has acknowledged the alert {} ({}) since {}",
                alert.name, alert.id, alert.since
            ),
        );
    }
    check.evidence(count(facts.outside.alerts.len(), "firing alert", "firing alerts"));
    check.need("that denials, emergency access and revealed secrets are reviewed");
    check
}

/// C40
pub(super) fn retention(facts: &Facts) -> Check {
    let mut check = Check::over_period();
    kept(facts, &mut check, KEPT_DAYS);
    check
}

fn kept(facts: &Facts, check: &mut Check, needed: u32) {
    if let Some(gap) = trail(facts, check).and_then(|trail| trail.loss(facts.period)) {
        check.gap(gap);
    }
    check.refer(Reference::setting("audit.retention"));
    match facts.outside.audit_kept_days {
        None => check.evidence("no setting limits the age of audit records"),
        Some(days) => {
            check.fail_if(
                days < needed,
                format!("audit records are kept for {days} days; {needed} are needed"),
            );
            check.evidence(format!("audit records are kept for {days} days"));
        }
    }
}

/// C42
pub(super) fn noticed_failures(facts: &Facts) -> Check {
    let mut check = Check::new();
    check.refer(Reference::setting("notification-channels"));
    check.fail_if(!facts.outside.has_receivers, "nobody is notified about alerts");
    let alerts = facts.outside.alerts.iter().filter(|alert| CONTROL_ALERTS.contains(&&*alert.name));
    let mut firing = 0;
    for alert in alerts {
        firing += 1;
        check.refer(reference(alert));
        check.fail_if(
            !alert.is_acknowledged,
            format!(
                "nobody responds to the alert {} ({}) since {}",
                alert.name, alert.id, alert.since
            ),
        );
    }
    check.evidence(count(firing, "firing alert about a control", "firing alerts about controls"));
    check.need("how the last failures of controls were closed");
    check
}

/// C49
pub(super) fn long_retention(facts: &Facts, environment: &Environment) -> Check {
    let mut check = Check::over_period();
    kept(facts, &mut check, FINANCIAL_DAYS);
    for gap in facts.missing_changes(&environment.name, &[Tag::FinancialReporting]) {
        check.gap(gap);
    }
    check.refer(Reference::setting("retention of the configuration's history"));
    match facts.history.kept_days {
        None if !facts.history.is_limited => {
            check.evidence("no setting limits the history of configuration");
        }
        Some(days) if days >= FINANCIAL_DAYS && !facts.history.is_limited => {
            check.evidence(format!("the history of configuration is kept for {days} days"));
        }
        _ => check.fail("the history of configuration is removed within seven years"),
    }
    check.refer(Reference::setting("protection of the tenant"));
    check.fail_if(!facts.is_protected, "administrators of the cluster can delete the tenant");
    check
}

/// C60
pub(super) fn daily_evaluation(facts: &Facts) -> Check {
    let mut check = Check::over_period();
    check.refer(Reference::setting("scope tags"));
    let (runs, period) = (&facts.records.runs, facts.period);
    let Some(first) = runs.keys().next().copied() else {
        check.gap(
            "there is no evaluation yet; the first one follows the first scope tag within minutes",
        );
        return check;
    };
    // A tag that is set before midnight is evaluated after it.
    if first > period.from.plus(facts.scope.begin_ms.is_some().into()) {
        check.gap(format!("there is no record of evaluations before {first}"));
    }
    // The evaluation of today may follow.
    let days =
        (first.max(period.from).0..facts.today.0).map(Day).filter(|day| period.contains(*day));
    let missed = days.filter(|day| !runs.contains_key(day));
    for day in missed {
        check.fail_once(
            &day.to_string(),
            day.start_ms(),
            format!("the controls were not evaluated on {day}"),
        );
    }
    let evaluated = runs.keys().filter(|day| period.contains(**day)).count();
    check.evidence(format!("evaluated on {}", count(evaluated, "day", "days")));
    check
}
