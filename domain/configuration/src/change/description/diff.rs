//! Differences between two values, leaf by leaf.

use meridian_secret_value::{Label, Versions};

use crate::binding::rows::{BindingState, KeyBindingState, SchemaState, VersionState};
use crate::key::Key;
use crate::name::Profile;
use crate::pointer::Pointer;
use crate::rejection::ConfigRejection;
use crate::row::{
    ApplicationState, EnvironmentState, ExchangeState, FreezeState, LabelState, RefusalState,
    RetentionState, RowState,
};
use crate::secret::detection::DetectionMode;
use crate::secret::resolve::masked_version;
use crate::stop::SwitchState;
use crate::value::{Object, Value};

/// A leaf that differs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Difference {
    pub pointer: Pointer,
    pub before: Option<Value>,
    pub after: Option<Value>,
}

/// All leaves in which two values differ, in canonical order. A missing value has no leaves.
pub fn diff(before: Option<&Value>, after: Option<&Value>) -> Vec<Difference> {
    let mut found = vec![];
    add_differences(&Pointer::root(), before, after, &mut found);
    found
}

/// The changed values in the elements of a list that keeps its length; otherwise the difference itself.
pub(crate) fn by_element(whole: Difference) -> Vec<Difference> {
    match (&whole.before, &whole.after) {
        (Some(Value::List(old)), Some(Value::List(new))) if old.len() == new.len() => {
            let mut found = vec![];
            for (index, (old, new)) in old.iter().zip(new).enumerate() {
                let element = whole.pointer.child(&index.to_string());
                add_differences(&element, Some(old), Some(new), &mut found);
            }
            found.into_iter().flat_map(by_element).collect()
        }
        _ => vec![whole],
    }
}

/// Descends only into members that differ: most leaves of a document stay as they are, and need no pointer.
fn add_differences(
    at: &Pointer,
    before: Option<&Value>,
    after: Option<&Value>,
    found: &mut Vec<Difference>,
) {
    let [Some(old), Some(new)] =
        [before, after].map(|side| side?.as_object().filter(|object| !object.is_empty()))
    else {
        for leaf in different_leaves(before, after) {
            found.push(Difference { pointer: at.join(&leaf.pointer), ..leaf });
        }
        return;
    };
    for (name, [before, after]) in old.zip(new) {
        if before != after {
            add_differences(&at.shared_child(name), before, after, found);
        }
    }
}

/// As [`diff`], by comparing all leaves.
fn different_leaves(before: Option<&Value>, after: Option<&Value>) -> Vec<Difference> {
    let old = before.map(Value::leaves).unwrap_or_default();
    let new = after.map(Value::leaves).unwrap_or_default();
    let mut found = vec![];
    let (mut old, mut new) = (old.into_iter().peekable(), new.into_iter().peekable());
    loop {
        let order = match (old.peek(), new.peek()) {
            (None, None) => return found,
            (Some(_), None) => std::cmp::Ordering::Less,
            (None, Some(_)) => std::cmp::Ordering::Greater,
            (Some((a, _)), Some((b, _))) => a.cmp(b),
        };
        let removed = if order.is_le() { old.next() } else { None };
        let added = if order.is_ge() { new.next() } else { None };
        let pointer = removed.as_ref().or(added.as_ref()).map(|(at, _)| at.clone());
        let (removed, added) = (removed.map(|(_, value)| value), added.map(|(_, value)| value));
        if let Some(pointer) = pointer
            && removed != added
        {
            found.push(Difference { pointer, before: removed.cloned(), after: added.cloned() });
        }
    }
}

/// Converts the state of a row to a value for display; none for rows that are not displayed.
pub fn state_as_value(key: &Key, state: &[u8]) -> Result<Option<Value>, ConfigRejection> {
    let mut found = Object::default();
    match key {
        Key::Content(_) | Key::Setting { .. } => return Value::decode(state).map(Some),
        Key::Switch(switch) => return Ok(Some(SwitchState::decode(state)?.as_content(switch))),
        Key::Application(_) => {
            let state = ApplicationState::decode(state)?;
            found.set("description", Value::text(&state.description));
            found.set("profiles", profile_names(&state.profiles));
        }
        Key::Environment(_) => {
            let state = EnvironmentState::decode(state)?;
            found.set("approvals", Value::from(i64::from(state.approvals)));
            found.set("description", Value::text(&state.description));
            if let Some(parent) = state.parent {
                found.set("parent", Value::text(parent.as_str()));
            }
            found.set("profiles", profile_names(&state.profiles));
        }
        Key::Freeze(_) => {
            let state = FreezeState::decode(state)?;
            if let Some(environment) = state.environment {
                found.set("environment", Value::text(environment.as_str()));
            }
            found.set("from_unix_ms", Value::Number(state.from_ms.into()));
            found.set("reason", Value::text(&state.reason));
            found.set("until_unix_ms", Value::Number(state.until_ms.into()));
        }
        Key::Retention => {
            let state = RetentionState::decode(state)?;
            found.set("age_ms", Value::Number(state.age_ms.into()));
            found.set("changes", Value::Number(state.changes.into()));
        }
        Key::Label(_) => {
            let state = LabelState::decode(state)?;
            found.set("revision", Value::from(state.revision));
        }
        Key::Binding(_) => {
            let state = BindingState::decode(state)?;
            found.set("schema", Value::text(&state.to.to_string()));
        }
        Key::RawBinding(_) => {
            let state = KeyBindingState::decode(state)?;
            found.set("format", Value::text(state.format.name()));
            found.set("schema", Value::text(&state.to.to_string()));
        }
        Key::Schema(_) => {
            let state = SchemaState::decode(state)?;
            let mode = state.compatibility.mode.name();
            found.set("compatibility", Value::text(mode));
            found.set("latest", Value::from(i64::from(state.latest)));
            found.set("transitive", state.compatibility.transitive.into());
        }
        Key::SchemaVersion(..) => {
            let state = VersionState::decode(state)?;
            return Ok(Some(Value::decode(state.source.as_bytes())?));
        }
        Key::Secret(_) => drop(found.set("value", current_version(state)?)),
        Key::Detection(_) => drop(found.set("mode", DetectionMode::decode(state)?.name().into())),
        Key::Refusals(_) => add_exceptions(RefusalState::decode(state)?, &mut found),
        Key::Exchange => {
            let state = ExchangeState::decode(state)?;
            found.set("tenant", Value::text(&state.tenant));
            found.set("until_unix_ms", Value::Number(state.until_ms.into()));
        }
        Key::History { .. }
        | Key::LayerState(..)
        | Key::Applied { .. }
        | Key::Exception { .. }
        | Key::Waiting(_)
        | Key::Withdrawal
        | Key::Rollout(_)
        | Key::EndedRollout { .. }
        | Key::PastSteps(_)
        | Key::Reference { .. } => return Ok(None),
    }
    Ok(Some(Value::Object(found)))
}

fn add_exceptions(state: RefusalState, found: &mut Object) {
    if !state.accepted_program.is_empty() {
        found.set("accepts_reviews_of", Value::text(&state.accepted_program));
    }
    let names = state.exceptions.into_iter().map(|exception| Value::text(exception.name()));
    found.set("refuses", Value::List(names.collect()));
}

/// The mask of the current version of a secret.
fn current_version(state: &[u8]) -> Result<Value, ConfigRejection> {
    let state: Versions = RowState::decode(state)?;
    let current = state.labelled(Label::Current);
    Ok(current.map(|number| Value::text(&masked_version(number))).unwrap_or_default())
}

fn profile_names(profiles: &[Profile]) -> Value {
    let names = profiles.iter().map(|name| Value::text(name.as_str()));
    Value::List(names.collect())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use proptest::prelude::*;

    use super::*;
    use crate::format::json::read;
    use crate::oracle::any_value;

    #[test]
    fn a_diff_lists_added_removed_and_changed_values() {
        let before = read(br#"{"a":1,"b":{"x":1},"c":[1]}"#).unwrap();
        let after = read(br#"{"a":1,"b":2,"c":[1,2],"d":{}}"#).unwrap();
        let found = diff(Some(&before), Some(&after));
        let shown: Vec<String> = found
            .iter()
            .map(|one| format!("{} {} {}", one.pointer, one.before.is_some(), one.after.is_some()))
            .collect();
        assert_eq!(shown, ["/b false true", "/b/x true false", "/c true true", "/d false true"]);
        assert!(diff(None, None).is_empty());
        assert_eq!(diff(None, Some(&after)).len(), 4);
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(ProptestConfig::default().cases / 4))]

        #[test]
        fn a_diff_is_empty_only_for_equal_values(a in any_value(), b in any_value()) {
            prop_assert_eq!(diff(Some(&a), Some(&b)).is_empty(), a == b);
            prop_assert_eq!(diff(Some(&a), Some(&b)), different_leaves(Some(&a), Some(&b)));
        }
    }
}
