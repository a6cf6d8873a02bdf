//! Explaining an effective document: layer, author and time of each leaf, and the values that it hides.
//!
//! The leaves of each layer are listed once, in canonical order, so that the writes of a path are found by binary search. A
//! document has up to [`meridian_core::limits::CONFIG_NODES_MAX`] values, and a member explains it within one request.

use std::collections::BTreeSet;

use crate::layer::Layer;
use crate::pointer::Pointer;
use crate::resolve::{Effective, FilledLayer};
use crate::row::WriteStamp;
use crate::secret::resolve::has_reference as has_secret;
use crate::value::{OWN_VALUE, Value};
use crate::{merge, reference};

/// A leaf of an effective document, with its origin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Leaf {
    pub pointer: Pointer,
    /// The effective value; none if a layer removed it.
    pub value: Option<Value>,
    /// The text with the reference, if the value results from one.
    pub reference: Option<String>,
    /// The values of the layers, lowest first. The last one has precedence; a merged list has values from several
    /// layers.
    pub values: Vec<LayerValue>,
}

/// The value of one layer for a leaf.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LayerValue {
    pub layer: Layer,
    /// The leaf, or a parent whose value hides everything below it.
    pub pointer: Pointer,
    /// None if the caller may not read the value ([`hide`]).
    pub value: Option<Value>,
    pub stamp: WriteStamp,
    /// Whether the value is part of the effective value.
    pub is_effective: bool,
}

/// All leaves of an effective document in canonical order, then the removed ones.
pub fn explain(effective: &Effective) -> Vec<Leaf> {
    explain_selected(effective, &|_| true)
}

/// As [`explain`], but only for selected leaves.
pub fn explain_selected(
    effective: &Effective,
    is_selected: &dyn Fn(&Pointer) -> bool,
) -> Vec<Leaf> {
    let explanation = Explanation::of(effective);
    let leaves = explanation.leaves.iter().filter(|(pointer, ..)| is_selected(pointer));
    let mut found: Vec<Leaf> = leaves.map(|leaf| explanation.leaf(leaf)).collect();
    found.extend(explanation.removed_leaves(is_selected));
    found
}

/// An effective document whose leaves are explained one by one.
pub(crate) struct Explanation<'e> {
    effective: &'e Effective,
    layers: Vec<ListedLayer<'e>>,
    /// The effective leaves, in canonical order.
    pub leaves: Vec<MergedLeaf>,
}

/// The path of a leaf, its value before references are resolved, and the indexes of its layers.
type MergedLeaf = (Pointer, Value, Vec<usize>);

impl<'e> Explanation<'e> {
    pub fn of(effective: &'e Effective) -> Self {
        let contents: Vec<&Value> =
            effective.layers.iter().map(|filled| &*filled.content).collect();
        let merged = merge::merge(&contents, &effective.strategies);
        Self {
            effective,
            layers: effective.layers.iter().map(ListedLayer::of).collect(),
            leaves: merged.map(|merged| merged.leaves()).unwrap_or_default(),
        }
    }

    /// The effective value at a path.
    pub fn value(&self, pointer: &Pointer) -> Option<&'e Value> {
        self.effective.value.at(pointer)
    }

    /// The origin of an effective leaf.
    pub fn leaf(&self, (pointer, raw, from): &MergedLeaf) -> Leaf {
        let top = from.last().copied().unwrap_or_default();
        let mut values = vec![];
        for (index, layer) in self.layers.iter().enumerate().take(top + 1) {
            let value = layer.value(pointer, from.contains(&index));
            let value = value.filter(|value| !is_beside(&self.effective.value, value, pointer));
            // A stop takes the place of the value in its layer.
            if value.is_some() && layer.filled.has_stops {
                values.retain(|lower: &LayerValue| lower.layer != layer.filled.layer);
            }
            values.extend(value);
        }
        Leaf {
            pointer: pointer.clone(),
            value: self.value(pointer).cloned(),
            reference: reference_of(raw),
            values,
        }
    }

    /// The values that a `null` removed and no higher layer set again, in canonical order.
    pub fn removed_leaves(&self, is_selected: &dyn Fn(&Pointer) -> bool) -> Vec<Leaf> {
        let mut found: Vec<Leaf> = vec![];
        let mut listed: BTreeSet<Pointer> = BTreeSet::new();
        for (index, layer) in self.layers.iter().enumerate().rev() {
            let nulls = layer.leaves.iter().filter(|(_, leaf)| **leaf == Value::Null);
            for (pointer, _) in nulls.filter(|(pointer, _)| is_selected(pointer)) {
                let mut above = (0..=pointer.steps().len()).map(|depth| pointer.first_steps(depth));
                if is_set(&self.leaves, pointer) || above.any(|at| listed.contains(&at)) {
                    continue;
                }
                let below = self.layers.iter().take(index);
                let mut values: Vec<LayerValue> =
                    below.filter_map(|layer| layer.value(pointer, false)).collect();
                values.retain(|layer_value| layer_value.value != Some(Value::Null));
                if values.is_empty() {
                    continue;
                }
                values.extend(layer.value(pointer, true));
                listed.insert(pointer.clone());
                found.push(Leaf { pointer: pointer.clone(), value: None, reference: None, values });
            }
        }
        found.sort_by(|a, b| a.pointer.cmp(&b.pointer));
        found
    }
}

/// Removes the values of layers that the caller may not read, except effective values: a caller who may read the
/// effective document must not see what it hides.
pub fn hide(leaves: &mut [Leaf], may_read: &dyn Fn(&Layer) -> bool) {
    for leaf in leaves {
        for layer_value in &mut leaf.values {
            let is_effective = match (&layer_value.value, &leaf.value) {
                (Some(Value::Text(text)), _) if leaf.reference.as_deref() == Some(text) => true,
                (layer_value, value) => {
                    layer_value == value || (*layer_value == Some(Value::Null) && value.is_none())
                }
            };
            if !is_effective && !may_read(&layer_value.layer) {
                layer_value.value = None;
            }
        }
    }
}

/// Whether a value belongs to a parent that has both a value and names below it, so that it does not hide them.
fn is_beside(effective: &Value, found: &LayerValue, pointer: &Pointer) -> bool {
    let is_own = matches!(pointer.steps(), [.., last] if **last == *OWN_VALUE);
    let parent = effective.at(&found.pointer).and_then(Value::as_object);
    !is_own
        && found.pointer != *pointer
        && parent.is_some_and(|parent| parent.own_value().is_some())
}

fn reference_of(raw: &Value) -> Option<String> {
    match raw {
        Value::Text(text) if reference::has_reference(raw) || has_secret(raw) => {
            Some(text.to_string())
        }
        _ => None,
    }
}

/// A layer with its leaves.
struct ListedLayer<'e> {
    filled: &'e FilledLayer,
    /// In canonical order, as in the blame of the row.
    leaves: Vec<(Pointer, &'e Value)>,
}

impl<'e> ListedLayer<'e> {
    fn of(filled: &'e FilledLayer) -> Self {
        Self { filled, leaves: filled.content.leaves() }
    }

    /// The value of the layer for a path: the value at the path, or the leaf above that hides it.
    fn value(&self, pointer: &Pointer, counts: bool) -> Option<LayerValue> {
        let mut value = &*self.filled.content;
        let mut depth = 0;
        for step in pointer.steps() {
            match value {
                Value::Object(object) => value = object.get(step)?,
                // A parent that is not an object hides everything below it.
                _ => break,
            }
            depth += 1;
        }
        let at = pointer.first_steps(depth);
        Some(LayerValue {
            layer: self.filled.layer.clone(),
            stamp: self.latest_write(&at)?,
            pointer: at,
            value: Some(value.clone()),
            is_effective: counts,
        })
    }

    /// The latest write of a value; for an object, the latest write of all its leaves.
    fn latest_write(&self, pointer: &Pointer) -> Option<WriteStamp> {
        let row = &self.filled.held.row;
        let first = self.leaves.partition_point(|(at, _)| at < pointer);
        let inside = self.leaves.iter().enumerate().skip(first);
        let inside = inside.take_while(|(_, (at, _))| pointer.is_prefix_of(at));
        let stamps = inside.filter_map(|(index, _)| {
            let stamp = row.blame.get(index).copied().unwrap_or(0);
            row.stamps.get(stamp as usize)
        });
        let revision = |stamp: &WriteStamp| match stamp.revision {
            0 => self.filled.held.revision,
            revision => revision,
        };
        let latest = stamps.max_by_key(|stamp| (revision(stamp), stamp.at_ms));
        let latest = latest.or_else(|| row.stamps.first())?;
        Some(WriteStamp { revision: revision(latest), ..latest.clone() })
    }
}

/// Whether the effective document has a value at a path, above it or below it. No leaf is above another one, so that only the
/// neighbours of the path in canonical order can be.
fn is_set(leaves: &[MergedLeaf], pointer: &Pointer) -> bool {
    let next = leaves.partition_point(|(at, ..)| at < pointer);
    let previous = next.checked_sub(1).and_then(|index| leaves.get(index));
    leaves.get(next).is_some_and(|(at, ..)| pointer.is_prefix_of(at))
        || previous.is_some_and(|(at, ..)| at.is_prefix_of(pointer))
}
