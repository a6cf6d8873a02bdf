//! What keeps a scheduled edit from reaching its readers.
//!
//! These obstacles are easy to create unawares. A list is one value, so an environment that needs
//! one other element takes a copy of all of them, with the price of a running sale.

use crate::change::impact::touched::{Touched, TouchedValue};
use crate::change::switches::layer_order::may_override;
use crate::change::waiting::moved_elements;
use crate::layer::{Layer, Place};
use crate::merge::Strategy;
use crate::pointer::Pointer;
use crate::resolve::Resolver;
use crate::row::RowState as _;
use crate::value::Value;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Obstacle {
    /// The element of a list that the edit means has another index.
    Moved,
    /// That element was removed, or cannot be told from others.
    Lost,
    /// A higher layer replaces the value, or the list that contains it.
    Overridden { layer: Layer, path: Pointer },
}

/// The layers of a write, before and after it.
pub struct WrittenLayers<'t>(Vec<(&'t Layer, [Option<Value>; 2])>);

impl<'t> WrittenLayers<'t> {
    pub fn of(write: &'t Touched) -> Self {
        let each = write.layers.iter().map(|(layer, states)| {
            (layer, states.each_ref().map(|state| Value::decode(state.as_ref()?).ok()))
        });
        Self(each.collect())
    }

    /// The obstacle that the write creates for an edit, or whose value it changes.
    pub fn obstacle(&self, resolver: &Resolver<'_>, edit: &TouchedValue) -> Option<Obstacle> {
        self.0.iter().find_map(|(layer, [before, after])| {
            if **layer == edit.layer {
                return match moved_elements::follow(&edit.path, before.as_ref(), after.as_ref()) {
                    Some(followed) => (followed != edit.path).then_some(Obstacle::Moved),
                    None => Some(Obstacle::Lost),
                };
            }

            let path = overriding_path(resolver, layer, after.as_ref()?, edit)?;
            let [old, new] = [before, after].map(|side| side.as_ref()?.at(&path));
            (old != new).then(|| Obstacle::Overridden { layer: (*layer).clone(), path })
        })
    }
}

/// The path at which the content of a layer hides an edit of a lower layer from its readers.
pub fn overriding_path(
    resolver: &Resolver<'_>,
    layer: &Layer,
    content: &Value,
    edit: &TouchedValue,
) -> Option<Pointer> {
    // The order of two profiles, or of two sets of labels, depends on the reader.
    let has_fixed_order = layer.place == edit.layer.place
        || !matches!(
            (&layer.place, &edit.layer.place),
            (Place::Profile(_), Place::Profile(_)) | (Place::Labels(_), Place::Labels(_))
        );
    if layer.document != edit.layer.document
        || !has_fixed_order
        || !may_override(resolver, layer, &edit.layer)
    {
        return None;
    }

    // A schema can ask to concatenate the lists of all layers, or to replace an object.
    let application = layer.application.as_ref().or(edit.layer.application.as_ref());
    let strategies = application
        .and_then(|name| resolver.schemas().strategies(name, &layer.document, &[content]).ok());
    let (strategies, _) = strategies.unwrap_or_default();
    let mut paths = (0..=edit.path.steps().len()).map(|depth| edit.path.first_steps(depth));
    let (path, value) = paths.find_map(|path| {
        let value = content.at(&path)?;
        let is_merged = value.as_object().is_some() && strategies.at(&path) != Strategy::Replace;
        (!is_merged).then_some((path, value))
    })?;
    let is_joined = matches!(value, Value::List(_))
        && !matches!(strategies.at(&path), Strategy::Deep | Strategy::Replace);
    (!is_joined).then_some(path)
}
