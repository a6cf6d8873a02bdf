//! Printing values and explanations.

use meridian_client::config::api::PendingWork;
use meridian_domain::flags::evaluate::Explanation;
use serde_json::{Value, json};

use crate::config::pending;
use crate::failure::Failure;
use crate::out::Out;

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
pub(super) fn explanation(
    out: &mut Out,
    explained: &Explanation,
    work: &[PendingWork],
) -> Result<(), Failure> {
    let mut all = json!(explained);
    if let Some(members) = all.as_object_mut() {
        members.insert("pending".into(), pending::to_json(work));
    }
    out.show(&all, |out| {
        let variant = match &explained.variant {
            Some(name) => format!(" (variant {name})"),
            None => String::new(),
        };
        let value = value_text(explained);
        out.line(format!("{value}{variant}, reason {}", explained.reason))?;
        show_steps(out, explained, 1)?;
        pending::print(out, work)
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
