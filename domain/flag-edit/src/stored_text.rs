//! References in definitions that an operation writes again.
//!
//! ```text
//!   stored     rules: [{name: staff, if: {attribute: team, in: "${ref:teams#/staff}"}}]
//!   resolved   rules: [{name: staff, if: {attribute: team, in: [qa, ops]}}]
//! ```
//!
//! Operations need the meaning of a definition, so they work on resolved values, in which secrets
//! are masks. A list is written as a whole, so its unchanged parts must get their stored text back.
//! The same applies to the steps of a ramp, whose resolved times are later during a freeze.

use meridian_configuration::format::json;
use meridian_configuration::value::Value;

use crate::difference::FieldChange;

/// The same definitions in both forms.
pub(crate) struct Forms<'d> {
    pub stored: &'d Value,
    pub resolved: &'d Value,
}

impl Forms<'_> {
    /// The changes with stored text, without those that only repeat a reference.
    pub fn as_stored(&self, changes: &[FieldChange]) -> Vec<FieldChange> {
        let mut changes = convert(changes, self.resolved, self.stored);
        changes.retain(|(at, value)| {
            let is_repeated =
                |value| self.stored.at(at) == Some(value) && json::write(value).contains("${");
            !value.as_ref().is_some_and(is_repeated)
        });
        changes
    }

    /// The changes with the values of their known references, so that they can be validated.
    pub fn as_resolved(&self, changes: &[FieldChange]) -> Vec<FieldChange> {
        convert(changes, self.stored, self.resolved)
    }
}

fn convert(changes: &[FieldChange], from: &Value, to: &Value) -> Vec<FieldChange> {
    let each = changes.iter().map(|(at, value)| {
        (at.clone(), value.as_ref().map(|value| converted(value, from.at(at), to.at(at))))
    });
    each.collect()
}

/// A value in which the parts that it shares with `from` are those of `to`.
fn converted(value: &Value, from: Option<&Value>, to: Option<&Value>) -> Value {
    let Some((from, to)) = from.zip(to).filter(|(from, to)| from != to) else {
        return value.clone();
    };
    match (value, from, to) {
        _ if value == from => to.clone(),
        (Value::Object(object), ..) => {
            let members = object.iter().map(|(name, member)| {
                (name.clone(), converted(member, from.step(name), to.step(name)))
            });
            Value::Object(object.with_members(members.collect()))
        }
        (Value::List(list), Value::List(from), Value::List(to)) => {
            Value::List(converted_elements(list, from, to))
        }
        _ => value.clone(),
    }
}

/// Elements can have moved. Rules are recognised by their names, other objects by their position.
fn converted_elements(list: &[Value], from: &[Value], to: &[Value]) -> Vec<Value> {
    let mut open: Vec<_> = from.iter().zip(to).enumerate().filter(|(_, (a, b))| a != b).collect();
    let each = list.iter().enumerate().map(|(index, element)| {
        let is_edited = |place: usize, old: &Value| match element.step("name") {
            Some(name) => old.step("name") == Some(name),
            None => place == index && element.as_object().is_some(),
        };

        // Each counts once, because different secrets have the same mask.
        let found = (open.iter().position(|(_, (old, _))| *old == element))
            .or_else(|| open.iter().position(|(place, (old, _))| is_edited(*place, old)));
        let (from, to) = found.map(|found| open.remove(found).1).unzip();
        converted(element, from, to)
    });
    each.collect()
}
