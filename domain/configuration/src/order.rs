//! The order of members: where it differs, and how two edits of it are combined.
//!
//! Only the order among the members that both sides have is compared. A member that is added or removed is a difference of its own.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::pointer::Pointer;
use crate::value::{Object, Value};

/// The last step in the path of a difference of order: `/routes/(order)`.
pub const STEP: &str = "(order)";

/// An object whose members have another order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reordered {
    pub pointer: Pointer,
    /// The names that both sides have, before and after.
    pub names: [Vec<Arc<str>>; 2],
}

/// All objects whose members have another order.
pub fn reordered(before: &Value, after: &Value) -> Vec<Reordered> {
    let mut found = vec![];
    add_reordered(&Pointer::root(), before, after, &mut found);
    found
}

fn add_reordered(at: &Pointer, before: &Value, after: &Value, found: &mut Vec<Reordered>) {
    match (before, after) {
        _ if before.is_sorted() && after.is_sorted() => {}
        (Value::Object(old), Value::Object(new)) => {
            let names = [shared_names(old, new), shared_names(new, old)];
            if names[0] != names[1] {
                found.push(Reordered { pointer: at.clone(), names });
            }
            for (name, old) in old {
                if let Some(new) = new.get(name).filter(|new| !old.is_identical(new)) {
                    add_reordered(&at.shared_child(name), old, new, found);
                }
            }
        }
        (Value::List(old), Value::List(new)) => {
            // In lists of different lengths, the elements at one index need not belong together.
            let is_aligned = old.len() == new.len();
            for (index, (old, new)) in old.iter().zip(new).enumerate() {
                if (is_aligned || old == new) && !old.is_identical(new) {
                    add_reordered(&at.child(&index.to_string()), old, new, found);
                }
            }
        }
        _ => {}
    }
}

/// The names of an object that another one has too, in the order of the first.
fn shared_names(object: &Object, other: &Object) -> Vec<Arc<str>> {
    let names = object.in_order().map(|(name, _)| name);
    names.filter(|name| other.get(name).is_some()).cloned().collect()
}

/// Orders the result of two edits. One led from `before` to `after`, and the other one from `before` to `present`.
///
/// An object has the order of `after` if that edit has moved its members, and otherwise that of `present`. A member that only the
/// other side has follows its predecessor there.
pub fn merge(result: &Value, sides: [Option<&Value>; 3]) -> Value {
    let below = |step: &str, value: &Value| merge(value, sides.map(|side| side?.step(step)));
    match result {
        Value::List(list) => {
            let each = list.iter().enumerate();
            Value::List(each.map(|(index, element)| below(&index.to_string(), element)).collect())
        }
        Value::Object(object) => {
            let [before, after, present] = sides.map(|side| side?.as_object());
            let has_moved = before
                .zip(after)
                .is_some_and(|(old, new)| shared_names(old, new) != shared_names(new, old));
            let places = if has_moved { places(after, present) } else { places(present, after) };
            let members = object.in_order();
            let members = members.map(|(name, value)| (Arc::clone(name), below(name, value)));
            let mut members: Vec<_> = members.collect();
            members.sort_by_key(|(name, _)| places.get(&**name).copied().unwrap_or((END, END)));
            // Cannot fail, because the names are those of an object.
            Value::Object(Object::from_members(members).unwrap_or_default())
        }
        other => other.clone(),
    }
}

/// The place behind all members.
const END: usize = usize::MAX;

/// For each name, the position of it or of its predecessor in `base`, and its position in `other` if `base` lacks it.
fn places<'o>(
    base: Option<&'o Object>,
    other: Option<&'o Object>,
) -> BTreeMap<&'o str, (usize, usize)> {
    let [base, other] = [base, other].map(|object| {
        let members = object.into_iter().flat_map(Object::in_order);
        members.map(|(name, _)| &**name).collect::<Vec<&str>>()
    });
    let mut places: BTreeMap<&str, (usize, usize)> =
        base.into_iter().enumerate().map(|(index, name)| (name, (index + 1, 0))).collect();
    let last_shared = other.iter().rposition(|name| places.contains_key(name));
    let mut previous = 0;
    for (index, name) in other.into_iter().enumerate() {
        // What was appended stays at the end.
        let behind = if Some(index) > last_shared { END } else { previous };
        previous = places.entry(name).or_insert((behind, index + 1)).0;
    }
    places
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;
    use crate::format::json;

    fn read(text: &str) -> Value {
        json::read(text.as_bytes()).unwrap()
    }

    #[test]
    fn new_members_follow_and_equality_ignores_the_order() {
        let mut value = read(r#"{"z":1,"m":{"b":1},"x":2}"#);
        for pointer in ["/a", "/m/a", "/z"] {
            assert!(value.set_at(&Pointer::parse(pointer).unwrap(), Value::Null));
        }
        assert!(value.remove_at(&Pointer::parse("/x").unwrap()));
        value.mark_flat_names();
        let written = r#"{"":{},"z":null,"m":{"b":1,"a":null},"a":null}"#;
        assert_eq!(json::write_in_order(&value), written);
        assert_eq!(json::write_in_order(&value.sorted()), json::write(&value));
        assert_eq!(value, value.sorted());
        assert!(value.is_identical(&read(written)) && !value.is_identical(&value.sorted()));
    }

    #[test]
    fn only_moved_members_are_reordered() {
        let paths = |before: &str, after: &str| -> Vec<String> {
            let found = reordered(&read(before), &read(after));
            found.iter().map(|object| object.pointer.to_string()).collect()
        };
        assert!(paths(r#"{"b":1,"x":1,"a":1}"#, r#"{"n":1,"b":2,"a":1}"#).is_empty());
        assert_eq!(paths(r#"{"r":{"b":1,"a":1}}"#, r#"{"r":{"a":2,"b":1}}"#), ["/r"]);
        assert_eq!(paths(r#"[{"b":1,"a":1}]"#, r#"[{"a":1,"b":1}]"#), ["/0"]);
    }

    #[test]
    fn both_edits_keep_their_order() {
        let object = |names: &str| {
            let members = names.chars().map(|name| (name.to_string().into(), Value::Null));
            Value::Object(Object::from_members(members.collect()).unwrap())
        };
        for (sides, wanted) in [
            (["ba", "bna", "bax"], "bnax"),
            (["ba", "ban", "bax"], "baxn"),
            (["ba", "ab", "bax"], "abx"),
            (["ba", "ba", "ab"], "ab"),
        ] {
            let sides = sides.map(object);
            let merged = merge(&object(wanted).sorted(), sides.each_ref().map(Some));
            assert!(merged.is_identical(&object(wanted)), "{wanted}");
        }
    }
}
