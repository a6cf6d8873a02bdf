//! The writes that a part of an effective document comes from, in its own layers and behind its references.
//!
//! The cluster acts on some documents, and does so with the rights of their authors. A list is one value: whoever changed it last is
//! the author of all its elements.

use std::collections::BTreeSet;

use meridian_core::rejection::Rejection;

use crate::explain::{LayerValue, explain_selected};
use crate::layer::Target;
use crate::pointer::Pointer;
use crate::reference::{self, Piece, ValueLocation};
use crate::resolve::Resolver;
use crate::value::Value;

/// The values of layers that take effect at a location, each with its stamp.
pub fn contributions(
    resolver: &Resolver<'_>,
    location: ValueLocation,
    target: &Target,
) -> Result<Vec<LayerValue>, Rejection> {
    let (mut found, mut seen, mut open) = (vec![], BTreeSet::new(), vec![location]);
    while let Some(at) = open.pop() {
        if !seen.insert(at.clone()) {
            continue;
        }
        let Some(effective) = resolver.effective(&at.application, &at.document, target)? else {
            continue;
        };
        let overlaps =
            |leaf: &Pointer| leaf.is_prefix_of(&at.pointer) || at.pointer.is_prefix_of(leaf);
        let leaves = explain_selected(&effective, &overlaps);
        let values = leaves.into_iter().flat_map(|leaf| leaf.values);
        for written in values.filter(|written| written.is_effective) {
            if let Some(value) = &written.value {
                add_references(value, &at, &mut open);
            }
            found.push(written);
        }
    }
    Ok(found)
}

fn add_references(value: &Value, from: &ValueLocation, found: &mut Vec<ValueLocation>) {
    match value {
        Value::Text(text) => {
            for piece in reference::pieces(text).ok().flatten().unwrap_or_default() {
                if let Piece::Reference(text) = piece {
                    found.extend(ValueLocation::parse(text, &from.application, &from.document));
                }
            }
        }
        Value::List(values) => values.iter().for_each(|value| add_references(value, from, found)),
        Value::Object(object) => {
            object.iter().for_each(|(_, value)| add_references(value, from, found));
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}
