//! Printing flags and explanations.

use meridian_domain::flags::Definitions;
use meridian_domain::flags::definition::Timestamp;
use meridian_domain::flags::evaluate::Explanation;
use meridian_domain::flags::staleness::{Staleness, staleness};
use meridian_runtime::clock::unix_s;
use serde_json::{Value, json};

use super::query::creation;
use super::usage::UsageByFlag;
use crate::failure::Failure;
use crate::out::Out;

/// Prints the flags of an application. `usage` is known if the members could be asked for it.
pub(super) fn list(
    out: &mut Out,
    application: &str,
    definitions: &Definitions,
    usage: Option<&UsageByFlag>,
    only_stale: bool,
) -> Result<(), Failure> {
    let now = Timestamp { unix_s: unix_s() };
    let mut rows = vec![];
    let mut listed = vec![];
    for (name, flag) in &definitions.flags {
        let stale = staleness(flag, now);
        let mut reasons: Vec<String> = stale.iter().map(stale_text).collect();
        reasons.extend(usage.and_then(|usage| usage.unused(name)));
        if only_stale && reasons.is_empty() {
            continue;
        }
        let variants: Vec<&str> = flag.variants.keys().map(String::as_str).collect();
        let owner = flag.owner.as_deref().unwrap_or_default();
        let state = if flag.is_on() { "on" } else { "off" };
        rows.push(vec![
            name.clone(),
            state.into(),
            variants.join(", "),
            flag.rules.len().to_string(),
            owner.into(),
            reasons.join("; "),
        ]);
        listed.push(json!({
            "flag": name,
            "enabled": flag.is_on(),
            "variants": variants,
            "rules": flag.rules.len(),
            "owner": owner,
            "stale": reasons,
        }));
    }
    out.show(&json!({"flags": listed}), |out| {
        if definitions.flags.is_empty() {
            let next = creation(application);
            return Ok(out.line(format!("application {application:?} has no flags; {next}"))?);
        }
        if rows.is_empty() {
            return Ok(out.line("no stale flags")?);
        }
        let header = ["FLAG", "STATE", "VARIANTS", "RULES", "OWNER", "STALE"];
        Ok(out.table(&header, rows)?)
    })
}

fn stale_text(stale: &Staleness<'_>) -> String {
    match stale {
        Staleness::Expired(day) => format!("expired on {day}"),
        Staleness::OneVariant(variant) => format!("everybody gets {variant}"),
    }
}

/// Prints the value of a flag.
pub(super) fn value(out: &mut Out, explained: &Explanation) -> Result<(), Failure> {
    let json = json!({
        "flag": explained.flag,
        "variant": explained.variant,
        "value": explained.value,
        "reason": explained.reason,
    });
    out.done(&json, value_text(explained))
}

fn value_text(explained: &Explanation) -> String {
    match &explained.value {
        Some(Value::String(text)) => text.clone(),
        Some(value) => value.to_string(),
        None => "(the default of the program)".into(),
    }
}

/// Prints a value with the rules that decided.
pub(super) fn explanation(out: &mut Out, explained: &Explanation) -> Result<(), Failure> {
    out.show(&json!(explained), |out| {
        let variant = match &explained.variant {
            Some(name) => format!(" (variant {name})"),
            None => String::new(),
        };
        let value = value_text(explained);
        out.line(format!("{value}{variant}, reason {}", explained.reason))?;
        show_steps(out, explained, 1)
    })
}

fn show_steps(out: &mut Out, explained: &Explanation, depth: usize) -> Result<(), Failure> {
    let indent = "  ".repeat(depth);
    for step in &explained.steps {
        out.line(format!("{indent}{}: {}", step.subject, step.because))?;
        if let Some(inner) = &step.explanation {
            show_steps(out, inner, depth + 1)?;
        }
    }
    Ok(())
}
