//! Edits JSON with comments in the syntax tree of `jsonc-parser`.

use jsonc_parser::ParseOptions;
use jsonc_parser::cst::{CstArray, CstInputValue, CstNode, CstObject, CstRootNode};

use super::{Action, align};
use crate::value::Value;

pub(super) fn patch(text: &str, old: &Value, new: &Value) -> Option<String> {
    let root = CstRootNode::parse(text, &ParseOptions::default()).ok()?;
    if !edit_inside(&root.value()?, old, new)? {
        root.set_value(input(new));
    }
    Some(root.to_string())
}

/// Edits the members or elements of a node. Returns false if the node must be replaced instead.
fn edit_inside(node: &CstNode, old: &Value, new: &Value) -> Option<bool> {
    if old.is_identical(new) {
        return Some(true);
    }
    match (align(old, new), node.as_object()) {
        (None, _) => return Some(false),
        (Some(actions), Some(object)) => edit_members(&object, actions)?,
        (Some(actions), None) => edit_elements(&node.as_array()?, actions)?,
    }
    Some(true)
}

fn edit_members(object: &CstObject, actions: Vec<Action<'_>>) -> Option<()> {
    let members = object.properties();
    let mut at = 0;
    for action in actions {
        match action {
            Action::Remove { index, .. } => {
                members.get(index)?.clone().remove();
                continue;
            }
            Action::Insert((name, value)) => drop(object.insert(at, name?, input(value))),
            Action::Keep { index, old, new: (_, new) } => {
                let member = members.get(index)?;
                if !edit_inside(&member.value()?, old, new)? {
                    member.set_value(input(new));
                }
            }
        }
        at += 1;
    }
    Some(())
}

fn edit_elements(array: &CstArray, actions: Vec<Action<'_>>) -> Option<()> {
    let elements = array.elements();
    let mut at = 0;
    for action in actions {
        match action {
            Action::Remove { index, .. } => {
                elements.get(index)?.clone().remove();
                continue;
            }
            Action::Insert((_, value)) => drop(array.insert(at, input(value))),
            Action::Keep { index, old, new: (_, new) } => {
                let element = elements.get(index)?;
                if !edit_inside(element, old, new)? {
                    replace(element, input(new))?;
                }
            }
        }
        at += 1;
    }
    Some(())
}

fn replace(node: &CstNode, by: CstInputValue) -> Option<CstNode> {
    match (node.as_object(), node.as_array(), node.as_string_lit(), node.as_number_lit()) {
        (Some(object), ..) => object.replace_with(by),
        (_, Some(array), ..) => array.replace_with(by),
        (_, _, Some(text), _) => text.replace_with(by),
        (.., Some(number)) => number.replace_with(by),
        _ => match node.as_boolean_lit() {
            Some(boolean) => boolean.replace_with(by),
            None => node.as_null_keyword()?.replace_with(by),
        },
    }
}

fn input(value: &Value) -> CstInputValue {
    match value {
        Value::Null => CstInputValue::Null,
        Value::Bool(value) => CstInputValue::Bool(*value),
        Value::Number(number) => CstInputValue::Number(number.literal().to_owned()),
        Value::Text(text) => CstInputValue::String(text.to_string()),
        Value::List(list) => CstInputValue::Array(list.iter().map(input).collect()),
        Value::Object(object) => {
            let members = object.in_order().map(|(name, value)| (name.to_string(), input(value)));
            CstInputValue::Object(members.collect())
        }
    }
}
