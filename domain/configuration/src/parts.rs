//! Parts: an effective document, split by the origin of its values.
//!
//! ```text
//!   defaults  {port: 8080, host: db}     defaults  {host: db}
//!   prod      {port: 9090}           ->  prod      {port: 9090}
//! ```
//!
//! The parts together contain each leaf of the effective document once, and no hidden values. Therefore everybody who
//! may read the effective document may read its parts.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;

use crate::format::flat;
pub use crate::format::flat::PartLeaf;
use crate::layer::Layer;
use crate::merge;
use crate::pointer::Pointer;
use crate::resolve::{Effective, FilledLayer};
use crate::value::Value;

/// The contribution of one layer to an effective document.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Part {
    pub layer: Layer,
    /// In the order of the layer. A `null` removes the value of lower layers.
    pub leaves: Vec<PartLeaf>,
}

/// The parts of an effective document, one for each layer, lowest first.
pub fn parts(effective: &Effective) -> Vec<Part> {
    let layers = &effective.layers;
    let contents: Vec<&Value> = layers.iter().map(|filled| &*filled.content).collect();
    let mut leaves: Vec<Vec<(Pointer, Value)>> = vec![vec![]; layers.len()];
    if let Some(merged) = merge::merge(&contents, &effective.strategies) {
        for (pointer, _, from) in merged.leaves() {
            // A list from several layers belongs to the highest of them.
            let top = from.last().and_then(|top| leaves.get_mut(*top));
            if let (Some(part), Some(value)) = (top, effective.value.at(&pointer)) {
                part.push((pointer, value.clone()));
            }
        }
    }

    // The part of a stop has the name of its layer, so the `null` of a higher layer would hide it.
    let is_of_stop = |at: &Pointer| {
        layers.iter().any(|filled| filled.has_stops && filled.content.at(at).is_some())
    };
    let parts = layers.iter().zip(leaves).map(|(filled, leaves)| {
        let mut leaves = with_revisions(filled, leaves);
        leaves.retain(|leaf| leaf.value != Value::Null || !is_of_stop(&leaf.pointer));
        Part { layer: filled.layer.clone(), leaves }
    });
    parts.collect()
}

/// The effective document for formats with flat names. There, `server.port` of the defaults and `server: {port: ..}` of an
/// environment are the same name, so only the value of the higher layer is kept. If one layer has both, it is the one
/// that was written last.
pub fn with_unique_names(effective: &Effective) -> Arc<Value> {
    if !has_dotted_name(&effective.value) {
        return Arc::clone(&effective.value);
    }
    let mut value = (*effective.value).clone();
    let mut kept: BTreeMap<String, (usize, PartLeaf)> = BTreeMap::new();
    for (layer, part) in parts(effective).into_iter().enumerate() {
        for leaf in part.leaves {
            match kept.entry(flat::name_of(&leaf.pointer)) {
                Entry::Vacant(vacant) => {
                    vacant.insert((layer, leaf));
                }
                Entry::Occupied(mut occupied) => {
                    let (other_layer, other) = occupied.get();
                    let is_newer = (layer, leaf.revision) >= (*other_layer, other.revision);
                    let is_same_path = other.pointer == leaf.pointer;
                    let overridden = if is_newer { occupied.insert((layer, leaf)).1 } else { leaf };
                    if !is_same_path {
                        value.remove_at(&overridden.pointer);
                    }
                }
            }
        }
    }
    Arc::new(value)
}

pub(crate) fn has_dotted_name(value: &Value) -> bool {
    let Value::Object(object) = value else {
        return false;
    };
    let mut members = object.iter();
    members.any(|(name, value)| name.contains('.') || has_dotted_name(value))
}

/// For each step of a path, the place of its member in the content of a layer.
fn ranks(content: &Value, pointer: &Pointer) -> Vec<Option<u32>> {
    let mut at = content.as_object();
    let each = pointer.steps().iter().map(|step| {
        let object = at.take()?;
        at = object.get(step)?.as_object();
        object.rank(step)
    });
    each.collect()
}

/// Adds the nulls of the layer, and the revision that wrote each leaf.
fn with_revisions(filled: &FilledLayer, mut leaves: Vec<(Pointer, Value)>) -> Vec<PartLeaf> {
    let written = filled.content.leaves();
    let nulls = written.iter().filter(|(_, value)| **value == Value::Null);
    leaves.extend(nulls.map(|(pointer, _)| (pointer.clone(), Value::Null)));
    leaves.sort_by_cached_key(|(pointer, _)| (ranks(&filled.content, pointer), pointer.clone()));
    // A null of the lowest layer can be a leaf of the document as well.
    leaves.dedup_by(|(a, _), (b, _)| a == b);
    let row = &filled.held.row;
    let revision_of = |pointer: &Pointer| {
        let index = written.binary_search_by(|(at, _)| at.cmp(pointer)).ok()?;
        let stamp = row.blame.get(index).copied().unwrap_or(0);
        let revision = row.stamps.get(stamp as usize)?.revision;
        // The latest stamp has no revision: its revision is that of the row.
        (revision != 0).then_some(revision)
    };
    let leaves = leaves.into_iter().map(|(pointer, value)| PartLeaf {
        revision: revision_of(&pointer).unwrap_or(filled.held.revision),
        pointer,
        value,
    });
    leaves.collect()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use meridian_core::revision::Revision;

    use super::*;
    use crate::format::json::{read, write};
    use crate::layer::Place;
    use crate::merge::Strategies;
    use crate::name::{Document, Region};
    use crate::reader::DecodedRow;
    use crate::row::{Row, RowState as _};

    /// An effective document of layers with consecutive revisions.
    fn effective(layers: &[&str]) -> Effective {
        let filled = layers.iter().enumerate().map(|(index, text)| {
            let content = read(text.as_bytes()).unwrap();
            let row = Row::new(content.encode(), vec![]);
            FilledLayer {
                layer: Layer {
                    application: None,
                    document: Document::new("d").unwrap(),
                    place: Place::Region(Region::new(&index.to_string()).unwrap()),
                },
                held: DecodedRow::new(index as Revision + 1, row),
                content: Arc::new(content),
                has_stops: false,
            }
        });
        let layers: Arc<[FilledLayer]> = filled.collect();
        let contents: Vec<&Value> = layers.iter().map(|filled| &*filled.content).collect();
        let merged = merge::merge(&contents, &Strategies::default()).unwrap();
        let value = Arc::new(merged.value());
        Effective {
            template: Arc::clone(&value),
            value,
            secrets: None,
            strategies: Arc::default(),
            revision: 9,
            layers: Arc::clone(&layers),
        }
    }

    #[test]
    fn each_value_belongs_to_the_layer_that_set_it() {
        let layers =
            [r#"{"a":1,"b":{"x":1,"y":2},"l":[1,2]}"#, "{}", r#"{"a":null,"b":{"y":3},"l":[3]}"#];
        let found = parts(&effective(&layers));
        let shown: Vec<String> = found
            .iter()
            .flat_map(|part| {
                let place = part.layer.place.to_string();
                part.leaves.iter().map(move |leaf| {
                    let value = write(&leaf.value);
                    format!("{place} {} {value} {}", leaf.pointer, leaf.revision)
                })
            })
            .collect();
        let expected =
            ["region/0 /b/x 1 1", "region/2 /a null 3", "region/2 /b/y 3 3", "region/2 /l [3] 3"];
        assert_eq!(shown, expected);
    }

    #[test]
    fn a_flat_name_has_the_value_of_the_highest_layer() {
        for (layers, expected) in [
            ([r#"{"a.b":1,"c":1}"#, r#"{"a":{"b":2}}"#], r#"{"a":{"b":2},"c":1}"#),
            ([r#"{"a":{"b":1,"c":1}}"#, r#"{"a.b":2}"#], r#"{"a":{"c":1},"a.b":2}"#),
            ([r#"{"a.b":1}"#, r#"{"a":{"b":null}}"#], r#"{"a":{}}"#),
            ([r#"{"a.b":null}"#, r#"{"a.b":1}"#], r#"{"a.b":1}"#),
            ([r#"{"a.b":1,"a":{"b":{"c":2}}}"#, "{}"], r#"{"a":{"b":{"c":2}},"a.b":1}"#),
        ] {
            let found = with_unique_names(&effective(&layers));
            assert_eq!(write(&found), expected, "{layers:?}");
        }
    }
}
