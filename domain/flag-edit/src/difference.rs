//! The fields in which two definitions differ, and writing them to the content of a layer.
//!
//! Layers merge objects by name, so only the fields that changed are written, and those of lower layers are removed with `null`.

use std::collections::BTreeSet;

use meridian_configuration::pointer::Pointer;
use meridian_configuration::value::Value;

/// The fields of a flag that are absent while they have no entries.
const MAPS: [&str; 3] = ["variants", "users", "metadata"];
/// The steps to such a field: the kind of definition, its name, and the field.
const FIELD_STEPS: usize = 3;

/// A field with its new value; none removes it.
pub(crate) type FieldChange = (Pointer, Option<Value>);

/// Adds the differences of the values at a path. The depth of values is limited by their parser.
pub(crate) fn collect(
    at: &Pointer,
    before: Option<&Value>,
    after: Option<&Value>,
    found: &mut Vec<FieldChange>,
) {
    let empty = Value::empty();
    let is_map = at.steps().len() == FIELD_STEPS
        && at.steps().last().is_some_and(|name| MAPS.contains(&&**name));
    let absent = is_map.then_some(&empty);
    match (before.or(absent), after.or(absent)) {
        (old, new) if old == new => {}
        (Some(Value::Object(old)), Some(Value::Object(new))) => {
            let names: BTreeSet<&str> = old.iter().chain(new).map(|(name, _)| &**name).collect();
            for name in names {
                collect(&at.child(name), old.get(name), new.get(name), found);
            }
        }
        _ => found.push((at.clone(), after.cloned())),
    }
}

/// Writes changes of the definition at a path. In the lowest layer, nothing is inherited, so that removed values disappear.
pub(crate) fn write(content: &mut Value, at: &Pointer, changes: &[FieldChange], is_lowest: bool) {
    for (pointer, value) in changes {
        if value.is_none() && is_lowest {
            content.remove_at(pointer);
        } else {
            set(content, pointer, value.clone().unwrap_or_default());
        }
    }
    // A segment without fields is still one that rules can name.
    if content.at(at).is_none() {
        set(content, at, Value::empty());
    }
}

/// Sets a value, and replaces a parent that is no object.
fn set(content: &mut Value, pointer: &Pointer, value: Value) {
    for steps in 0..pointer.steps().len() {
        let parent = pointer.first_steps(steps);
        if content.at(&parent).is_some_and(|held| held.as_object().is_none()) {
            content.set_at(&parent, Value::empty());
        }
    }
    content.set_at(pointer, value);
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use meridian_configuration::format::json;

    use super::*;

    fn written(before: &str, after: &str, content: &str, is_lowest: bool) -> String {
        let [before, after, mut content] =
            [before, after, content].map(|text| json::read(text.as_bytes()).unwrap());
        let (at, mut changes) = (Pointer::parse("/flags/x").unwrap(), vec![]);
        collect(&at, Some(&before), Some(&after), &mut changes);
        write(&mut content, &at, &changes, is_lowest);
        json::write(&content).trim().to_owned()
    }

    #[test]
    fn only_changed_fields_are_written() {
        let before = r#"{"variants":{"on":true,"off":false},"owner":"a","users":{"ann":"on"}}"#;
        let after = r#"{"variants":{"on":true,"new":1.10},"rules":[1]}"#;
        assert_eq!(
            written(before, after, "{}", false),
            r#"{"flags":{"x":{"owner":null,"rules":[1],"users":{"ann":null},"variants":{"new":1.10,"off":null}}}}"#
        );
    }

    #[test]
    fn in_the_lowest_layer_removed_values_disappear_but_the_definition_stays() {
        let content = r#"{"flags":{"x":{"owner":"a"}}}"#;
        assert_eq!(written(r#"{"owner":"a"}"#, "{}", content, true), r#"{"flags":{"x":{}}}"#);
    }
}
