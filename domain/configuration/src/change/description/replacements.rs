//! Edits that replace or hide more than their author may know.
//!
//! They are hints and not refusals, because each can be intended, and released clients send them.

use std::collections::BTreeMap;
use std::sync::Arc;

use meridian_core::view::View;

use super::flags::named_rules;
use super::hints::EXAMINED_MAX;
use super::values::{below, changed_members};
use super::{Detail, Hint, HintKind, Selection, listed, rows};
use crate::change::set::Edit;
use crate::key::{self, Key};
use crate::layer::{Layer, Place};
use crate::name::{Application, Environment};
use crate::pointer::Pointer;
use crate::reader::{RowReader, Rows as _};
use crate::row::ChangedRow;
use crate::value::Value;
use crate::visibility::{Disclosure, Visibility};

/// The maximum number of layers of regions and labels that are examined.
const LAYERS_MAX: usize = 5;

pub(super) fn hints(
    selection: &Selection<'_>,
    view: &dyn View,
    visibility: Visibility<'_>,
    edits: &[Edit],
) -> Vec<Hint> {
    let mut found = vec![];
    for edit in edits.iter().take(EXAMINED_MAX) {
        if let Edit::SetContent { layer, content, .. } = edit {
            found.extend(of_content(selection, layer, content));
        }
    }

    let limited = selection.rows.iter().filter_map(|(key, row, detail)| match key {
        Key::Content(layer @ Layer { place: Place::Region(_) | Place::Labels(_), .. })
            if layer.document.as_str() == meridian_flags::DOCUMENT && detail.is_complete() =>
        {
            Some((layer, *row))
        }
        _ => None,
    });
    for (layer, row) in limited.take(LAYERS_MAX) {
        let environments = environment_layers(selection, view, visibility, layer);
        found.extend(hidden_rules(layer, row, &environments));
    }
    found
}

/// Empty content usually comes from a command before a pipe that has failed, and a text from a file
/// such as `limits.conf` that has values in another format.
fn of_content(selection: &Selection<'_>, layer: &Layer, content: &Value) -> Option<Hint> {
    let is_text = matches!(content, Value::Text(_));
    if !is_text && !is_empty(content) {
        return None;
    }

    // A caller who sees the paths of a layer also sees whether it has values.
    let wanted = Key::Content(layer.clone());
    let (_, row, _) = (selection.rows.iter())
        .find(|(key, _, detail)| *key == wanted && !matches!(detail, Detail::Name))?;
    let [before, _] = rows::states::<Value>(row);

    // In a new layer, a text hides all inherited values.
    let hides_values = || {
        selection.documents.iter().any(|(effect, _)| {
            effect.document == layer.document
                && layer.application.as_ref().is_none_or(|own| *own == effect.application)
                && effect.before.as_deref().is_some_and(has_values)
                && effect.after.as_deref() == Some(content)
        })
    };
    let (kind, text) = if is_empty(content) && before.as_ref().is_some_and(|it| !is_empty(it)) {
        (HintKind::EmptyContent, format!("empty content replaces everything in {layer}"))
    } else if is_text && before.as_ref().map_or_else(hides_values, has_values) {
        (HintKind::TextOverValues, format!("one text replaces all values of {layer}"))
    } else {
        return None;
    };
    Some(Hint { kind, text, command: String::new() })
}

fn is_empty(content: &Value) -> bool {
    match content {
        Value::Text(text) => text.trim().is_empty(),
        other => *other == Value::empty(),
    }
}

fn has_values(content: &Value) -> bool {
    !matches!(content, Value::Text(_)) && !is_empty(content)
}

/// The readable layers of environments for the same document, as they are after the write.
fn environment_layers(
    selection: &Selection<'_>,
    view: &dyn View,
    visibility: Visibility<'_>,
    layer: &Layer,
) -> Vec<(Environment, Arc<Value>)> {
    let prefix = key::layers(layer.application.as_ref(), &layer.document);
    let stored = RowReader::of(view).peek(&prefix, false).unwrap_or_default();
    let mut found: BTreeMap<Key, Option<Arc<Value>>> =
        stored.into_iter().map(|(key, held)| (key, held.content().ok())).collect();

    // A plan has the view before the write.
    for (key, row, _) in selection.rows.iter().filter(|(key, ..)| key.encode().starts_with(&prefix))
    {
        let [_, after] = rows::states::<Value>(row);
        found.insert(key.clone(), after.map(Arc::new));
    }

    found.retain(|key, _| visibility.row_disclosure(key) == Disclosure::Full);
    let each = found.into_iter().filter_map(|(key, content)| match key {
        Key::Content(Layer { place: Place::Environment(name), .. }) => Some((name, content?)),
        _ => None,
    });
    each.collect()
}

/// Lists are not merged, so the rules of a region or of labels hide those of each environment.
fn hidden_rules(
    layer: &Layer,
    row: &ChangedRow,
    environments: &[(Environment, Arc<Value>)],
) -> Vec<Hint> {
    let [before, after] = rows::states::<Value>(row);
    let flags = changed_members(below([before.as_ref(), after.as_ref()], "flags"));
    let edited = flags.filter_map(|(flag, sides)| {
        let [old, new] = below(sides, "rules");
        (old != new && new.is_some()).then(|| (flag, named_rules(new)))
    });

    let (owner, place) =
        (layer.application.as_ref().map_or("*", Application::as_str), &layer.place);
    let mut found = vec![];
    for (flag, own) in edited.take(EXAMINED_MAX) {
        let at = Pointer::root().child("flags").child(flag).child("rules");
        for (environment, content) in environments {
            let hidden: Vec<&str> = (named_rules(content.at(&at)).into_iter())
                .map(|(name, _)| name)
                .filter(|name| own.iter().all(|(repeated, _)| repeated != name))
                .collect();
            if !hidden.is_empty() && found.len() < EXAMINED_MAX {
                let text = format!(
                    "the rules of flag {owner}/{flag} at {place} replace all rules of \
                     {environment} there, including {}; repeat them, or use a child environment \
                     of {environment} instead",
                    listed(&hidden)
                );
                found.push(Hint { kind: HintKind::HiddenRules, text, command: String::new() });
            }
        }
    }
    found
}
