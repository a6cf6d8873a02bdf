//! Edits TOML in the syntax tree of `toml_edit`.

use toml_edit::{DocumentMut, Item};

use super::{Action, align};
use crate::value::{Object, Value};

pub(super) fn patch(text: &str, old: &Value, new: &Value) -> Option<String> {
    let mut document: DocumentMut = text.parse().ok()?;
    // The top level must stay a table.
    new.as_object()?;
    edit(document.as_item_mut(), old, new)?;
    Some(document.to_string())
}

/// Whether two equal values have the same order, as far as TOML can express it: tables follow the other members.
pub(super) fn has_order_of(found: &Value, wanted: &Value) -> bool {
    fn by_kind(object: &Object) -> Vec<(&str, &Value)> {
        let mut members: Vec<_> = object.in_order().map(|(name, value)| (&**name, value)).collect();
        members.sort_by_key(|(_, value)| match value {
            Value::Object(_) => 2,
            Value::List(list) if list.iter().any(|element| element.as_object().is_some()) => 1,
            _ => 0,
        });
        members
    }
    match (found, wanted) {
        (Value::List(one), Value::List(other)) => {
            one.iter().zip(other).all(|(a, b)| has_order_of(a, b))
        }
        (Value::Object(one), Value::Object(other)) => {
            let mut pairs = by_kind(one).into_iter().zip(by_kind(other));
            pairs.all(|(a, b)| a.0 == b.0 && has_order_of(a.1, b.1))
        }
        _ => true,
    }
}

fn edit(item: &mut Item, old: &Value, new: &Value) -> Option<()> {
    if old.is_identical(new) {
        return Some(());
    }
    match (align(old, new), new) {
        (Some(actions), Value::Object(_)) => edit_members(item, actions),
        (Some(actions), Value::List(list)) if !list.is_empty() => edit_elements(item, actions),
        _ => {
            let mut value = inline(new)?;
            if let Some(held) = item.as_value() {
                *value.decor_mut() = held.decor().clone();
            }
            *item = Item::Value(value);
            Some(())
        }
    }
}

fn edit_members(item: &mut Item, actions: Vec<Action<'_>>) -> Option<()> {
    let has_sections = item.as_table().is_some_and(|table| !table.is_dotted());
    let table = item.as_table_like_mut()?;
    for action in actions {
        match action {
            Action::Keep { old, new: (name, new), .. } => edit(table.get_mut(name?)?, old, new)?,
            Action::Remove { name, .. } => drop(table.remove(name?)),
            Action::Insert((name, value)) => {
                let added = match inline(value)? {
                    toml_edit::Value::InlineTable(inner) if has_sections => {
                        Item::Table(inner.into_table())
                    }
                    other => Item::Value(other),
                };
                table.insert(name?, added);
            }
        }
    }
    Some(())
}

/// The library panics at an index behind the end, so each is checked.
fn edit_elements(item: &mut Item, actions: Vec<Action<'_>>) -> Option<()> {
    let mut at = 0_usize;
    for action in actions {
        match (action, &mut *item) {
            (Action::Keep { old, new: (_, new), .. }, item) => edit(item.get_mut(at)?, old, new)?,
            (Action::Remove { .. }, Item::ArrayOfTables(tables)) if at < tables.len() => {
                tables.remove(at);
            }
            (Action::Remove { .. }, item) => {
                item.as_array_mut().filter(|array| at < array.len())?.remove(at);
            }
            (Action::Insert((_, value)), Item::ArrayOfTables(tables)) if at <= tables.len() => {
                tables.insert(at, Item::Value(inline(value)?).into_table().ok()?);
            }
            (Action::Insert((_, value)), item) => {
                item.as_array_mut().filter(|array| at <= array.len())?.insert(at, inline(value)?);
            }
        }
        at += usize::from(!matches!(action, Action::Remove { .. }));
    }
    Some(())
}

/// Converts a value by its text, so that numbers keep their literals.
fn inline(value: &Value) -> Option<toml_edit::Value> {
    let mut text = String::new();
    crate::toml::inline(&mut text, value, &[]).ok()?;
    text.parse().ok()
}
