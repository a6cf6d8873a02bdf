//! Keeps the file of each layer, with its comments and notation.
//!
//! A file is edited only where a reader would otherwise get another value:
//!
//! - Spring reads a value in another way, such as `yes` or `null`, or takes it from another file;
//! - layers spell one name differently, `a.b` and `a: {b}`, which would not override each other.

use std::collections::{BTreeMap, BTreeSet};

use meridian_domain::config::format::flat::{self, Properties};
use meridian_domain::config::pointer::Pointer;
use meridian_domain::config::row::RowState as _;
use meridian_domain::config::source::{Content, STATE_BYTES_MAX, Source};
use meridian_domain::config::value::Value;

use super::super::Converted;
use crate::files::tree::LayerKey;

/// For each flat name, its paths in the layers of each application.
type Spellings<'k> = BTreeMap<String, BTreeSet<(&'k str, Pointer)>>;

/// Gives the converted layers their `files`.
pub(super) fn keep(files: &BTreeMap<LayerKey, &Source>, found: &mut Converted) {
    let nested = found.documents.clone();
    let as_written = |key: &LayerKey, layer: &Value, is_kept: &dyn Fn(&Pointer) -> bool| {
        let written = files.get(key).and_then(|file| file.read().ok());
        written.and_then(|it| in_notation_of(&it, layer, is_kept)).unwrap_or_else(|| layer.clone())
    };

    let mut spellings = Spellings::new();
    for (key, layer) in &nested {
        for (at, _) in as_written(key, layer, &|_| true).leaves() {
            spellings.entry(flat::name_of(&at)).or_default().insert((&key.0, at));
        }
    }
    for (key, layer) in &nested {
        let value = as_written(key, layer, &|at| is_only_spelling(&spellings, &key.0, at));
        found.documents.insert(key.clone(), value);
    }

    for (key, file) in files {
        let Some(mut value) = found.documents.get(key).cloned() else { continue };
        let mut related = found
            .documents
            .iter()
            .filter(|(other, _)| other.0 == key.0 || other.0.is_empty() || key.0.is_empty());
        if !file.format().has_flat_names() && related.any(|(_, it)| hides_names(&value, it)) {
            value.mark_flat_names();
        }

        let content = Content { value, source: Some((*file).clone()) }.fitted();
        if content.encode().len() <= STATE_BYTES_MAX {
            found.originals.extend(content.source.map(|source| (key.clone(), source)));
        }
    }
}

fn is_only_spelling(spellings: &Spellings<'_>, application: &str, at: &Pointer) -> bool {
    let Some(all) = spellings.get(&flat::name_of(at)) else { return true };
    let is_shared = all.iter().any(|(owner, _)| owner.is_empty());
    all.iter().all(|(owner, other)| other == at || !is_shared && *owner != application)
}

/// The properties of `layer` at the paths that they have in `written`, as far as `is_kept` allows.
/// `None` if a service would get other properties from the result.
fn in_notation_of(
    written: &Value,
    layer: &Value,
    is_kept: &dyn Fn(&Pointer) -> bool,
) -> Option<Value> {
    let leaves = layer.leaves().into_iter().filter(|(_, value)| value.as_object().is_none());
    let mut missing: BTreeMap<_, _> = leaves.map(|leaf| (flat::name_of(&leaf.0), leaf)).collect();
    let (mut result, mut surplus) = (written.clone(), vec![]);

    for (at, value) in written.leaves().into_iter().filter(|(_, it)| it.as_object().is_none()) {
        let name = flat::name_of(&at);
        let stays = missing.get(&name).is_some_and(|(nested, _)| *nested == at || is_kept(&at));
        match stays.then(|| missing.remove(&name)).flatten() {
            // Spring reads `null` as an empty text, while here it would remove the name.
            Some((_, wanted))
                if *value == Value::Null || properties(value) != properties(wanted) =>
            {
                result.set_at(&at, wanted.clone());
            }
            Some(_) => {}
            None => surplus.push(at),
        }
    }

    for at in &surplus {
        result.remove_at(at);
    }
    for (at, value) in missing.into_values() {
        result.set_at(&at, value.clone());
    }
    (properties(&result) == properties(layer)).then_some(result)
}

fn properties(value: &Value) -> Properties {
    flat::flatten_all(value).into_iter().map(|entry| (entry.name, entry.value)).collect()
}

/// Whether one layer has a value where the other has names below it. In Spring, both apply.
fn hides_names(one: &Value, other: &Value) -> bool {
    match (one.as_object(), other.as_object()) {
        (Some(one), Some(other)) => one
            .iter()
            .any(|(name, one)| other.get(name).is_some_and(|other| hides_names(one, other))),
        (one, other) => one.is_some() != other.is_some(),
    }
}
