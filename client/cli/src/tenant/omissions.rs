//! The parts of a tenant that `tenant restore` leaves out, with the commands that set them up again.
//!
//! Rotations do not start by themselves: a copy would replace the values that it was restored for,
//! and the original may still use their targets.

use meridian_domain::key::{KeyRange, Space};
use meridian_domain::rejection::Rejection;
use meridian_domain::rotation::{Alphabet, Policy, Rotator, rows};
use meridian_domain::shell::quote;
use meridian_domain::subject::protection::is_protected;
use meridian_domain::subject::unfinished;
use meridian_domain::view::View;

const RECORDS: [(Space, &str); 7] = [
    (Space::CREDENTIALS, "tokens; programs need new ones to read this tenant"),
    (Space::EXPERIMENT, "experiments and their results"),
    (Space::ALERT, "the state of alerts, and silences"),
    (Space::INCIDENT, "incidents, halts and runs of runbooks"),
    (Space::SERVICE_LEVEL, "measured service levels"),
    (Space::FORECAST, "calculated forecasts"),
    (Space::COMPLIANCE, "compliance results and attestations"),
];

/// One line for each part of the archived tenant that the new `tenant` lacks.
pub(super) fn omissions(view: &dyn View, tenant: &str) -> Result<Vec<String>, Rejection> {
    let mut lines = vec![];
    for stored in rows::read_all(view, |_| true)? {
        let kind = if stored.rotation.is_paused { "paused rotation" } else { "rotation" };
        let secret = quote(&stored.secret.to_string());
        let options = options(&stored.rotation.policy);
        lines.push(format!(
            "the {kind} of {secret}: `meridian --tenant {tenant} rotation set {secret} {options}`"
        ));
    }
    if is_protected(view)? {
        lines.push(format!("the protection against deletion: `meridian tenant protect {tenant}`"));
    }
    if let Some(other) = unfinished::partner(view)? {
        lines.push(format!(
            "the rest of a swap with tenant {other}, which was running at that time"
        ));
    }

    for (space, records) in RECORDS {
        if space.count(view, KeyRange::all())? > 0 {
            lines.push(records.to_owned());
        }
    }
    Ok(lines)
}

/// The options of `rotation set` for a policy.
fn options(policy: &Policy) -> String {
    let mut options = vec![];
    options.extend(policy.rotator.target().map(|target| format!("--target {}", quote(target))));
    match &policy.rotator {
        Rotator::Random { length, alphabet } => {
            let alphabet = match alphabet {
                Alphabet::Alphanumeric => "alphanumeric",
                Alphabet::Hexadecimal => "hexadecimal",
                Alphabet::Printable => "printable",
            };
            options.push(format!("--length {length} --alphabet {alphabet}"));
        }
        Rotator::Certificate { names, valid_days, .. } => {
            options.extend(names.iter().map(|name| format!("--name {}", quote(name))));
            options.push(format!("--days {valid_days}"));
        }
        Rotator::PostgreSql { .. } | Rotator::Webhook { .. } => {}
    }

    options.extend(policy.interval_seconds.map(|seconds| format!("--every {seconds}s")));
    options.extend(policy.at_minute.map(|at| format!("--at {:02}:{:02}", at / 60, at % 60)));
    options.push(format!("--grace {}s", policy.grace_seconds));
    options.join(" ")
}
