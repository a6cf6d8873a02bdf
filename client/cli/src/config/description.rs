//! Prints the description that members give of a write. Members of earlier versions send none.

use meridian_client::config::api::{EffectDescription, EffectHint};
use meridian_domain::change::description::{HintKind, Role};
use serde_json::{Value, json};

use crate::failure::Failure;
use crate::out::{Out, plain};

/// The maximum number of sentences, and of hints, after a write.
const REPORTED_MAX: usize = 6;
/// The kind of the hints that a plan has in other fields, too.
const NOTE: &str = "note";

/// Up to `limit` sentences, one for each edit, and what is missing.
pub(crate) fn sentences(description: Option<&EffectDescription>, limit: usize) -> Vec<String> {
    lines(description, &[Role::Main], limit)
}

fn lines(description: Option<&EffectDescription>, roles: &[Role], limit: usize) -> Vec<String> {
    let Some(EffectDescription { statements, omitted, hidden, .. }) = description else {
        return vec![];
    };
    let shown = statements.iter().filter(|one| roles.iter().any(|role| one.role == role.name()));
    let each = shown.clone().take(limit).map(|one| {
        let indent = if one.role == Role::Example.name() { "  " } else { "" };
        plain(&format!("{indent}{}", one.text))
    });
    let mut lines: Vec<String> = each.collect();
    let more = (shown.count() - lines.len()) as u64 + omitted;
    if more > 0 {
        lines.push(format!("and {}{more} more", if *omitted > 0 { "at least " } else { "" }));
    }
    lines.extend(hidden.then(|| "you may not see all of its effect".into()));
    lines
}

fn hints(description: Option<&EffectDescription>) -> impl Iterator<Item = &EffectHint> {
    description.into_iter().flat_map(|description| &description.hints)
}

pub(super) fn has_hint(description: Option<&EffectDescription>, kind: HintKind) -> bool {
    hints(description).any(|hint| hint.kind == kind.name())
}

fn hint_line(EffectHint { text, command, .. }: &EffectHint) -> String {
    let advice = if command.is_empty() { String::new() } else { format!("; run `{command}`") };
    plain(&format!("note: {text}{advice}"))
}

/// Where a change does not arrive, and what it leaves empty.
pub(super) fn notes(description: Option<&EffectDescription>) -> Vec<&str> {
    hints(description).filter(|hint| hint.kind == NOTE).map(|hint| hint.text.as_str()).collect()
}

/// The end of the first line of an answer, if a kill switch misses environments. Scripts often show
/// only that line. It begins with a space, so that the name of the change stays a word of its own.
pub(super) fn missed_environments(description: Option<&EffectDescription>) -> String {
    let mut missed = hints(description).filter(|hint| hint.kind == HintKind::OwnSwitch.name());
    match (missed.next(), missed.count()) {
        (None, _) => String::new(),
        (Some(first), 0) => format!(" (but {})", plain(&first.text)),
        (Some(first), more) => format!(" (but {}, and in {more} more)", plain(&first.text)),
    }
}

/// Whether readers do not get the state that a rollback names.
pub(super) fn still_differs(description: Option<&EffectDescription>) -> bool {
    hints(description).any(|hint| ["still-differs", "rollout-continues"].contains(&&*hint.kind))
}

/// Says on standard error what a write has done.
pub(crate) fn report(description: Option<&EffectDescription>) {
    report_as("", description);
}

/// The same for a write that has not happened yet.
pub(crate) fn report_planned(description: Option<&EffectDescription>) {
    report_as("if applied: ", description);
}

fn report_as(prefix: &str, description: Option<&EffectDescription>) {
    for line in sentences(description, REPORTED_MAX) {
        note!("meridian: {prefix}{line}");
    }
    report_hints(description.map_or(&[], |description| &description.hints));
}

/// Prints the first hints on standard error.
pub(crate) fn report_hints(hints: &[EffectHint]) {
    for hint in hints.iter().take(REPORTED_MAX) {
        note!("meridian: {}", hint_line(hint));
    }
    if let more @ 1.. = hints.len().saturating_sub(REPORTED_MAX) {
        note!("meridian: note: and {more} more");
    }
}

/// The lines with which a plan begins. Approvers also get the examples of affected users.
pub(crate) fn of_plan(description: Option<&EffectDescription>) -> Vec<String> {
    let said = lines(description, &[Role::Main, Role::Example], usize::MAX);
    said.into_iter().chain(plan_hints(description)).collect()
}

pub(super) fn plan_hints(description: Option<&EffectDescription>) -> impl Iterator<Item = String> {
    hints(description).filter(|hint| hint.kind != NOTE).map(hint_line)
}

/// Prints them.
pub(crate) fn print(out: &mut Out, description: Option<&EffectDescription>) -> Result<(), Failure> {
    Ok(of_plan(description).iter().try_for_each(|line| out.aside(line))?)
}

pub(crate) fn as_json(description: Option<&EffectDescription>) -> Value {
    let Some(EffectDescription { statements, hints, omitted, hidden }) = description else {
        return Value::Null;
    };
    let statements = statements.iter().map(|one| {
        json!({"text": one.text, "subject": one.subject, "action": one.action, "application": one.application,
            "name": one.name, "part": one.part, "before": one.before, "after": one.after,
            "environments": one.environments, "scope": one.scope, "role": one.role})
    });
    let hints =
        hints.iter().map(|one| json!({"text": one.text, "kind": one.kind, "command": one.command}));
    let (statements, hints): (Value, Value) = (statements.collect(), hints.collect());
    json!({"statements": statements, "hints": hints, "omitted": omitted, "hidden": hidden})
}

/// Prints the result of a write: `json` with the description, or `text` and the description on standard error.
pub(crate) fn done(
    out: &mut Out,
    mut json: Value,
    text: &str,
    description: Option<&EffectDescription>,
) -> Result<(), Failure> {
    if let Some(object) = json.as_object_mut() {
        object.insert("description".into(), as_json(description));
    }
    out.show(&json, |out| {
        out.line(text)?;
        report(description);
        Ok(())
    })
}
