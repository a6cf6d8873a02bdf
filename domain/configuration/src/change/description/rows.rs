//! The facts about each kind of row. A new kind does not compile until it has some.

use bytes::Bytes;
use meridian_core::time::{DAY_MS, rfc3339};
use meridian_secret_value::{Label, Versions};

use super::values::{self, Origin, changed_members};
use super::{Action, Detail, Fact, Subject, counted, listed};
use crate::change::description::diff::state_as_value;
use crate::change::impact::affected_environments::SecretEffect;
use crate::format::json;
use crate::key::Key;
use crate::layer::Layer;
use crate::name::SecretName;
use crate::pointer::Pointer;
use crate::row::{ChangedRow, FreezeState, RowState};
use crate::secret::resolve::AppliedSecret;
use crate::stop::{Position, Switch, SwitchState};
use crate::value::Value;

/// The facts about a row by itself, without regard to who gets it.
pub(super) fn facts(key: &Key, row: &ChangedRow, detail: &Detail) -> Vec<Fact> {
    let (subject, application, name) = match key {
        Key::Content(layer) => return of_layer(layer, row, detail),
        Key::Switch(switch) => return vec![of_switch(switch, row, detail)],
        Key::Secret(name) => return vec![of_secret_row(name, row)],
        Key::Freeze(name) if detail.is_complete() => return vec![of_freeze(name.as_str(), row)],
        Key::Freeze(name) => (Subject::Freeze, None, name.to_string()),
        Key::Application(name) => (Subject::Application, Some(name), name.to_string()),
        Key::Environment(name) => (Subject::Environment, None, name.to_string()),
        Key::Refusals(name) => (Subject::Protection, None, name.to_string()),
        Key::Schema(name) => (Subject::Schema, None, name.to_string()),
        Key::Binding(layer) => {
            (Subject::Binding, layer.application.as_ref(), layer.document.to_string())
        }
        Key::RawBinding(keys) => (Subject::Binding, None, keys.to_string()),
        Key::Label(name) => (Subject::Label, None, name.to_string()),
        Key::Retention | Key::Detection(_) | Key::Exchange | Key::Setting { .. } => {
            (Subject::Setting, None, key.to_string())
        }
        // The row of a schema has the number of its latest version. The others are the bookkeeping of changes.
        Key::SchemaVersion(..)
        | Key::PastSteps(_)
        | Key::Reference { .. }
        | Key::Applied { .. }
        | Key::History { .. }
        | Key::LayerState(..)
        | Key::Exception { .. }
        | Key::Waiting(_)
        | Key::Withdrawal
        | Key::Rollout(_)
        | Key::EndedRollout { .. } => return vec![],
    };
    of_setting(&Fact::about(subject, application, &name), key, row, detail)
}

/// The states before and after. One that cannot be read counts as missing: a description must not fail a write.
pub(super) fn states<S: RowState>(row: &ChangedRow) -> [Option<S>; 2] {
    [&row.before, &row.after].map(|state| S::decode(state.as_ref()?).ok())
}

fn action(row: &ChangedRow) -> Action {
    Action::between(row.before.as_ref(), row.after.as_ref())
}

fn of_layer(layer: &Layer, row: &ChangedRow, detail: &Detail) -> Vec<Fact> {
    let (application, document) = (layer.application.as_ref(), &layer.document);
    if matches!(detail, Detail::Name) {
        // A new layer need not be a new document.
        let action = if row.after.is_some() { Action::Changed } else { Action::Deleted };
        let about = Fact::about(Subject::Document, application, document.as_str());
        return vec![about.whole(&about.full_name(), action)];
    }
    let [before, after] = states::<Value>(row);
    values::of_document(
        application,
        document,
        [before.as_ref(), after.as_ref()],
        Origin::Layer,
        detail,
    )
}

fn of_switch(switch: &Switch, row: &ChangedRow, detail: &Detail) -> Fact {
    let Layer { application, document, .. } = &switch.layer;
    if !detail.allows(&switch.pointer(), "") {
        let about = Fact::about(Subject::Document, application.as_ref(), document.as_str());
        return about.whole(&about.full_name(), Action::Changed);
    }

    let [before, after] = states::<SwitchState>(row).map(|state| state.map(|it| it.position));
    let (action, words) = match (before, after) {
        _ if keeps_variant(row) => (Action::Changed, "its kill switch stays"),
        _ if crate::stop::is_same_stop(row) => (Action::Changed, "removed, but its stop stays"),
        (_, Some(Position::Off { .. })) => (Action::Disabled, "stopped"),
        (Some(Position::Off { .. }), _) => (Action::Enabled, "stop lifted"),
        (_, Some(Position::On)) => (Action::Enabled, "exempt from the stops of lower layers"),
        _ => (Action::Changed, "no longer exempt from the stops of lower layers"),
    };
    let about = Fact::about(Subject::Flag, application.as_ref(), &switch.flag);
    let head = format!("flag {}: {words}", about.full_name());
    Fact { action, head, ..about.of_part(switch.field.name()) }
}

/// Whether a write only changes which variant a stop keeps.
pub(super) fn keeps_variant(row: &ChangedRow) -> bool {
    let [_, after] = states::<SwitchState>(row);
    crate::stop::is_same_stop(row) && after.is_some_and(|it| !it.remnant.is_empty())
}

/// A row whose state is a few properties.
fn of_setting(about: &Fact, key: &Key, row: &ChangedRow, detail: &Detail) -> Vec<Fact> {
    let whole = about.whole(&key.to_string(), action(row));
    let value = |state: &Option<Bytes>| state_as_value(key, state.as_ref()?).ok()?;
    let (before, after) = (value(&row.before), value(&row.after));
    let is_environment = matches!(key, Key::Environment(_) | Key::Refusals(_));
    let owner = if is_environment { about.name.clone() } else { key.to_string() };
    let members =
        changed_members([before.as_ref(), after.as_ref()]).filter(|_| detail.is_complete());
    let (mut changed, mut present) = (vec![], vec![]);
    for (field, sides) in members {
        let (name, [old, new]) = (property_name(field), sides.map(|side| property(field, side)));
        if old == new && !old.is_empty() {
            continue;
        }
        let shown = if row.after.is_some() { &new } else { &old };
        if !["", "0", "false", "none"].contains(&shown.as_str()) {
            present.push(format!("{name} {shown}"));
        }
        let subject = if field == "approvals" { Subject::Protection } else { about.subject };
        let about = Fact { subject, ..about.of_part(field) };
        changed.push(about.transition(&format!("{owner}: {name}"), [Some(old), Some(new)]));
    }
    // Refusals are properties of their environment, whether or not they have a row.
    let is_edit = whole.action == Action::Changed || matches!(key, Key::Refusals(_));
    let tail = match whole.action {
        _ if is_edit && !changed.is_empty() => return changed,
        _ if present.is_empty() => String::new(),
        Action::Deleted => format!(" (was: {})", listed(&present)),
        _ => format!(": {}", listed(&present)),
    };
    vec![Fact { tail, ..whole }]
}

fn property_name(field: &str) -> String {
    match field {
        "latest" => "version".into(),
        "refuses" => "refused exceptions".into(),
        "schema" => "name".into(),
        _ => field.trim_end_matches("_ms").trim_end_matches("_unix").replace('_', " "),
    }
}

/// A property in words; empty if it is not shown.
fn property(field: &str, value: Option<&Value>) -> String {
    let number = value.and_then(|value| json::write(value).parse::<u64>().ok());
    match (field, value, number) {
        ("description", ..) => String::new(),
        ("until_unix_ms", _, Some(ms)) => rfc3339(ms),
        ("age_ms" | "changes", None, _) | ("age_ms" | "changes", _, Some(0)) => "unlimited".into(),
        ("age_ms", _, Some(ms)) if ms.is_multiple_of(DAY_MS) => {
            counted((ms / DAY_MS) as usize, "day")
        }
        ("age_ms", _, Some(ms)) => counted((ms / 1000) as usize, "second"),
        (_, Some(Value::List(all)), _) if !all.is_empty() => {
            listed(&all.iter().map(|one| property("", Some(one))).collect::<Vec<_>>())
        }
        (_, None | Some(Value::List(_)), _) => "none".into(),
        (_, Some(value), _) => {
            Detail::Values.show(&Pointer::root(), value).trim_matches('"').into()
        }
    }
}

fn of_freeze(name: &str, row: &ChangedRow) -> Fact {
    let [old, new] = states::<FreezeState>(row);
    let owner = |state: &FreezeState| {
        state.environment.as_ref().map_or_else(|| "all environments".into(), ToString::to_string)
    };
    let present = new.as_ref().or(old.as_ref()).map(owner).unwrap_or_default();
    let [before, after] = [&old, &new].map(|state| {
        let Some(state) = state else { return String::new() };
        let period = format!("from {} until {}", rfc3339(state.from_ms), rfc3339(state.until_ms));
        if owner(state) == present { period } else { format!("of {} {period}", owner(state)) }
    });
    let tail = match action(row) {
        Action::Created => format!(": {after}"),
        Action::Deleted => format!(" (was {before})"),
        _ if before == after => ": only its reason".into(),
        _ => format!(": {after} (was {before})"),
    };
    let about = Fact::about(Subject::Freeze, None, name);
    Fact { before, after, tail, ..about.whole(&format!("freeze {name} of {present}"), action(row)) }
}

fn about_secret(name: &SecretName) -> Fact {
    Fact::about(Subject::Secret, Some(&name.application), name.key.as_str())
}

fn of_secret_row(name: &SecretName, row: &ChangedRow) -> Fact {
    let numbers @ [version_before, _] =
        states::<Versions>(row).map(|state| state?.labelled(Label::Current));
    let [before, after] = numbers.map(|number| Some(format!("version {}", number?)));
    let (about, label) = (about_secret(name), format!("secret {name}"));
    if before == after {
        return about.whole(&label, action(row));
    }
    let version_before = version_before.filter(|_| after.is_some());
    Fact { version_before, ..about.transition(&format!("{label}:"), [before, after]) }
}

/// The version that an environment gets. Each secret has its own numbers, so it is named if another one begins to apply.
pub(super) fn of_secret(SecretEffect { name, before, after, .. }: &SecretEffect) -> Fact {
    let is_other =
        before.as_ref().zip(after.as_ref()).is_some_and(|(old, new)| old.name != new.name);
    let words = |applied: &AppliedSecret| {
        let source = if is_other { format!(" of {}", applied.name) } else { String::new() };
        format!("version {}{source}", applied.version.number)
    };
    let sides = [before, after].map(|side| side.as_ref().map(words));
    let replaced = before.as_ref().filter(|_| after.is_some() && !is_other);
    let version_before = replaced.map(|applied| applied.version.number);
    Fact { version_before, ..about_secret(name).transition(&format!("secret {name}:"), sides) }
}
