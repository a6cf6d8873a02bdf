//! The values and secrets that something changes: a write, or work that the cluster will do.
//!
//! For pending work, only the stored edits are examined, or those of the change that it reverts. Planning each waiting change would delay
//! the answer to a kill switch.

use std::sync::Arc;

use bytes::Bytes;

use crate::change::WaitingChange;
use crate::change::description::diff::diff;
use crate::change::set::Edit;
use crate::change::switches::kill_switch::is_off;
use crate::change::switches::layer_order::share_readers;
use crate::change::waiting::planned_revert;
use crate::key::Key;
use crate::layer::Layer;
use crate::name::SecretName;
use crate::pointer::Pointer;
use crate::reader::{RowReader, Rows as _};
use crate::resolve::Resolver;
use crate::stop::Switch;
use crate::value::Value;

/// An edit that changes more values touches its whole layer.
const VALUES_MAX: usize = 100;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Touched {
    pub values: Vec<TouchedValue>,
    pub secrets: Vec<SecretName>,
    /// Of a write: the states of its layers before and after it, except those of flags.
    pub layers: Vec<(Layer, [Option<Bytes>; 2])>,
}

/// A path of a layer, with everything below it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TouchedValue {
    pub layer: Layer,
    pub path: Pointer,
    pub after: NewValue,
    /// For the switch of a flag in a write: the flag, and the flags and segments on which it depends.
    pub dependencies: Vec<Pointer>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NewValue {
    Set(Value),
    Removed,
    Unknown,
}

impl Touched {
    pub fn is_empty(&self) -> bool {
        self.values.is_empty() && self.secrets.is_empty()
    }

    /// One path, which gets a value that is not known yet.
    pub fn path(layer: Layer, path: Pointer) -> Self {
        Self { values: vec![TouchedValue::new(layer, path, NewValue::Unknown)], ..Self::default() }
    }

    /// What edits name, and the values in which their contents differ from those that they replace.
    pub fn of_edits(reader: &RowReader<'_>, edits: &[Edit]) -> Self {
        let mut found = Self::default();
        for edit in edits {
            found.values.extend(TouchedValue::named_by(edit));
            let (layer, content, base) = match edit {
                Edit::SetContent { layer, content, base, .. } => (layer, Some(content), *base),
                Edit::RemoveContent { layer, base } => (layer, None, *base),
                _ => continue,
            };
            let earlier = earlier_content(reader, layer, base);
            found.values.extend(TouchedValue::between(layer, earlier.as_deref(), content));
        }
        found
    }

    /// The same for a waiting change. Of secrets and most reverts, it knows only the rows.
    pub fn of_waiting(reader: &RowReader<'_>, waiting: &WaitingChange) -> Self {
        let mut found = Self::of_edits(reader, &waiting.set.edits);
        let restored = planned_revert::values(reader, waiting).ok();
        found.values.extend(restored.filter(|it| it.len() <= VALUES_MAX).unwrap_or_default());
        for key in waiting.bases.iter().filter_map(|(key, _)| Key::decode(key)) {
            match key {
                Key::Secret(name) => found.secrets.push(name),
                Key::Content(layer) if found.values.iter().all(|it| it.layer != layer) => {
                    found.values.push(TouchedValue::new(layer, Pointer::root(), NewValue::Unknown));
                }
                _ => {}
            }
        }
        found
    }
}

impl TouchedValue {
    pub fn new(layer: Layer, path: Pointer, after: NewValue) -> Self {
        Self { layer, path, after, dependencies: vec![] }
    }

    /// A path that gets a value, or is removed.
    pub(crate) fn of(layer: &Layer, path: &Pointer, after: Option<&Value>) -> Self {
        let after = after.cloned().map_or(NewValue::Removed, NewValue::Set);
        Self::new(layer.clone(), path.clone(), after)
    }

    /// The path that an edit names, also if it has that value already.
    pub fn named_by(edit: &Edit) -> Option<Self> {
        match edit {
            Edit::SetPath { layer, pointer, value } => Some(Self::of(layer, pointer, Some(value))),
            Edit::UnsetPath { layer, pointer } => Some(Self::of(layer, pointer, None)),
            _ => None,
        }
    }

    /// The values in which two contents differ.
    pub(crate) fn between(
        layer: &Layer,
        before: Option<&Value>,
        after: Option<&Value>,
    ) -> Vec<Self> {
        let differences = diff(before, after);
        if differences.len() > VALUES_MAX {
            return vec![Self::new(layer.clone(), Pointer::root(), NewValue::Unknown)];
        }
        let each = differences.into_iter().map(|it| {
            Self::new(layer.clone(), it.pointer, it.after.map_or(NewValue::Removed, NewValue::Set))
        });
        each.collect()
    }

    /// The name of the flag that contains the path.
    pub fn flag(&self) -> Option<&str> {
        let is_of_flags = self.layer.document.as_str() == meridian_flags::DOCUMENT;
        match self.path.steps() {
            [section, flag, ..] if is_of_flags && &**section == "flags" => Some(flag),
            _ => None,
        }
    }

    /// Whether the path is the switch of a flag.
    pub fn is_switch(&self) -> bool {
        Switch::at(&self.layer, &self.path).is_some()
    }

    pub fn switches_off(&self) -> bool {
        matches!(&self.after, NewValue::Set(value) if is_off(self.path.steps(), value))
    }

    /// Whether a program can get both layers, and the other path concerns this one.
    pub fn overlaps(&self, resolver: &Resolver<'_>, other: &Self) -> bool {
        let mut paths = self.dependencies.iter().chain([&self.path]);
        self.layer.document == other.layer.document
            && paths.any(|path| path.is_prefix_of(&other.path) || other.path.is_prefix_of(path))
            && share_readers(resolver, &self.layer, &other.layer)
    }

    /// Whether the other value is this one, or a part of it.
    pub(crate) fn contains(&self, inner: &Self) -> bool {
        self.layer == inner.layer && self.path.is_prefix_of(&inner.path)
    }

    /// Whether this certainly gives a path of a layer a value.
    pub(crate) fn sets(&self, layer: &Layer, path: &Pointer) -> bool {
        self.contradicts(&Self::new(layer.clone(), path.clone(), NewValue::Removed))
    }

    /// Whether both certainly want different values at one path of the same layer.
    pub fn contradicts(&self, other: &Self) -> bool {
        let (outer, inner) =
            if self.path.is_prefix_of(&other.path) { (self, other) } else { (other, self) };
        if !outer.contains(inner) {
            return false;
        }

        let mut below = inner.path.steps().iter().skip(outer.path.steps().len());
        let wanted = match &outer.after {
            NewValue::Set(value) => below.try_fold(value, |value, step| value.step(step)),
            NewValue::Removed => None,
            NewValue::Unknown => return false,
        };
        match &inner.after {
            NewValue::Set(value) => wanted != Some(value),
            NewValue::Removed => wanted.is_some(),
            NewValue::Unknown => false,
        }
    }
}

/// The content that an edit has replaced. If that is not known any more, the present one stands in.
fn earlier_content(reader: &RowReader<'_>, layer: &Layer, base: Option<i64>) -> Option<Arc<Value>> {
    if base == Some(0) {
        return None;
    }
    let key = Key::Content(layer.clone());
    let earlier = base.and_then(|base| RowReader::at(reader.view(), base).get(&key).ok());
    earlier.or_else(|| reader.get(&key).ok())??.content().ok()
}
