//! The references of documents to secrets: their form, and the documents that refer to a secret.

use std::collections::{BTreeMap, BTreeSet};

use meridian_core::rejection::Rejection;
use meridian_core::{level, limits};
use meridian_secret_value::reference::{self, Encoding, Piece};

use super::referenced::SecretReference;
use super::resolve::{candidates, nearest};
use super::{Label, SecretName, SecretRejection};
use crate::key::{Key, RowKind};
use crate::layer::{Layer, Place};
use crate::name::Environment;
use crate::pointer::Pointer;
use crate::reader::{Draft, Rows, state};
use crate::rejection::ConfigRejection;
use crate::row::{EnvironmentState, split_content};
use crate::value::Value;

/// The maximum length of a wrong reference in a rejection, in characters.
const SHOWN_MAX: usize = 80;

/// The maximum number of documents that the rejection of a deletion names.
const DOCUMENTS_NAMED_MAX: usize = 10;

const UNCLOSED: &str = "has no closing brace";
const MISSPELT: &str = "does not begin with `${secret:`";

/// The references in a value.
#[derive(Default)]
struct References<'v> {
    names: BTreeSet<SecretName>,
    has_encoding: bool,
    /// The texts that are not references, each with its first place and the reason.
    wrong: BTreeMap<&'v str, (Pointer, &'static str)>,
}

impl<'v> References<'v> {
    fn of(value: &'v Value) -> Self {
        let mut found = Self::default();
        found.add(&Pointer::root(), value);
        found
    }

    /// Adds only those in members that differ from `before`.
    fn add_edited(&mut self, at: &Pointer, before: Option<&'v Value>, after: &'v Value) {
        let (Some(Value::Object(old)), Value::Object(new)) = (before, after) else {
            return self.add(at, after);
        };
        for (name, [old, new]) in old.zip(new) {
            if let Some(edited) = new.filter(|_| old != new) {
                self.add_edited(&at.shared_child(name), old, edited);
            }
        }
    }

    fn add(&mut self, at: &Pointer, value: &'v Value) {
        match value {
            Value::Text(text) => self.add_text(at, text),
            Value::List(list) => {
                for (index, element) in list.iter().enumerate() {
                    self.add(&at.child(&index.to_string()), element);
                }
            }
            Value::Object(object) => {
                for (name, member) in object.iter() {
                    self.add(&at.child(name), member);
                }
            }
            _ => {}
        }
    }

    fn add_text(&mut self, at: &Pointer, text: &'v str) {
        if let Some(misspelt) = reference::misspelt(text) {
            self.wrong.entry(misspelt).or_insert_with(|| (at.clone(), MISSPELT));
        }
        if !reference::has_reference(text) {
            return;
        }
        for piece in reference::pieces(text) {
            let (text, why) = match piece {
                Piece::Plain(_) => continue,
                Piece::Unclosed(rest) => (rest, UNCLOSED),
                Piece::Secret(text) => match SecretReference::parse(text) {
                    Ok(reference) => {
                        self.has_encoding |= reference.encoding != Encoding::Plain;
                        self.names.insert(reference.name);
                        continue;
                    }
                    Err(why) => (text, why),
                },
            };
            self.wrong.entry(text).or_insert_with(|| (at.clone(), why));
        }
    }
}

/// The secrets that a value refers to, sorted. Texts that are not names of secrets are omitted.
pub fn referenced_secrets(value: &Value) -> Vec<SecretName> {
    References::of(value).names.into_iter().collect()
}

/// All secrets to which documents refer, without environments. Reads the whole configuration.
pub fn all_referenced(rows: &dyn Rows) -> Result<BTreeSet<SecretName>, Rejection> {
    let mut found = BTreeSet::new();
    for (_, held) in rows.peek(&RowKind::Content.prefix(), true)? {
        if std::str::from_utf8(split_content(&held.row.state).0).is_ok_and(reference::has_reference)
        {
            found.extend(referenced_secrets(&*held.content()?));
        }
    }
    Ok(found)
}

/// The secrets of `source` that its documents would lack in the tenant `receiver`.
pub fn lacking(source: &dyn Rows, receiver: &dyn Rows) -> Result<Vec<SecretName>, Rejection> {
    let mut found = vec![];
    for referenced in all_referenced(source)? {
        let present = candidates(receiver, &referenced)?;
        for (name, versions, _) in candidates(source, &referenced)? {
            // The environments move with the documents.
            let environments =
                name.environment.as_ref().map(|leaf| lineage(source, leaf)).transpose()?;
            let is_served = versions.labelled(Label::Current).is_some()
                && !environments.as_ref().is_some_and(Vec::is_empty);
            if is_served && nearest(&present, &environments.unwrap_or_default()).is_none() {
                found.push(name);
            }
        }
    }
    Ok(found)
}

/// The layers whose content refers to a secret, whatever its environment. Reads the whole configuration.
pub fn layers(rows: &dyn Rows, name: &SecretName) -> Result<Vec<Layer>, Rejection> {
    let name = name.at(None);
    // Content is stored as JSON, which escapes none of these characters.
    let text = reference::beginning(&name.to_string());
    let mut found = vec![];
    for (key, held) in rows.peek(&RowKind::Content.prefix(), true)? {
        let mentions = std::str::from_utf8(split_content(&held.row.state).0)
            .is_ok_and(|state| state.contains(&text));
        if !mentions {
            continue;
        }
        let content = held.content()?;
        if let Key::Content(layer) = key
            && referenced_secrets(&content).contains(&name)
        {
            found.push(layer);
        }
    }
    Ok(found)
}

/// An environment and its ancestors; empty if it does not exist. The resolver depends on this module.
fn lineage(rows: &dyn Rows, leaf: &Environment) -> Result<Vec<Environment>, Rejection> {
    let (mut found, mut next) = (vec![], Some(leaf.clone()));
    while let Some(name) = next.filter(|_| found.len() < limits::ENVIRONMENT_DEPTH_MAX) {
        let held = rows.get(&Key::Environment(name.clone()))?;
        let Some(own) = state::<EnvironmentState>(held.as_ref())? else { break };
        found.push(name);
        next = own.parent;
    }
    Ok(found)
}

/// Those of the layers that refer to a secret whose references would have no value without it.
pub(crate) fn dependent_among(
    rows: &dyn Rows,
    name: &SecretName,
    referring: Vec<Layer>,
) -> Result<Vec<Layer>, Rejection> {
    let Some(owner) = &name.environment else { return Ok(referring) };
    let own = lineage(rows, owner)?;
    let Some((_, ancestors)) = own.split_first() else { return Ok(vec![]) };
    let all = candidates(rows, name)?;
    if nearest(&all, ancestors).is_some() {
        return Ok(vec![]);
    }

    let mut found = vec![];
    for layer in referring {
        let is_related = match &layer.place {
            Place::Environment(other) => {
                let theirs = lineage(rows, other)?;
                own.contains(other)
                    || theirs.contains(owner)
                        && nearest(&all, &theirs).is_none_or(|(used, ..)| used == name)
            }
            _ => true,
        };
        found.extend(is_related.then_some(layer));
    }
    Ok(found)
}

/// Rejects the deletion of a secret if a document would lose its value. An inherited value replaces that of an environment.
pub fn check_unused(rows: &dyn Rows, name: &SecretName) -> Result<(), Rejection> {
    let layers = dependent_among(rows, name, layers(rows, name)?)?;
    if layers.is_empty() {
        return Ok(());
    }
    let named = layers.iter().take(DOCUMENTS_NAMED_MAX);
    let mut by = named.map(ToString::to_string).collect::<Vec<_>>().join(", ");
    let more = layers.len().saturating_sub(DOCUMENTS_NAMED_MAX);
    if more > 0 {
        by += &format!(" and {more} more");
    }
    Err(SecretRejection::InUse { name: name.to_string(), by }.into())
}

/// Checks the references of a new content: their form, and that the secrets exist. Those of the old content are not checked: they
/// may be placeholders of other tools from before there were secrets.
pub(crate) fn check_references(
    draft: &Draft<'_, '_>,
    before: Option<&Value>,
    after: &Value,
) -> Result<(), Rejection> {
    let mut new = References::default();
    new.add_edited(&Pointer::root(), before, after);
    if new.names.is_empty() && new.wrong.is_empty() {
        return Ok(());
    }

    let known = before.map(References::of).unwrap_or_default();
    let mut wrong = new.wrong.into_iter();
    if let Some((text, (at, why))) = wrong.find(|(text, _)| !known.wrong.contains_key(text)) {
        let mut reference: String = text.chars().take(SHOWN_MAX).collect();
        if why != UNCLOSED && reference.len() == text.len() {
            reference.push('}');
        }
        if why != MISSPELT {
            reference.insert_str(0, "secret:");
        }
        return Err(SecretRejection::Reference { at: at.to_string(), reference, why }.into());
    }
    if new.has_encoding && !known.has_encoding {
        draft.stored().view().cluster().require_level(level::ENCODED_REFERENCES)?;
    }
    for name in new.names.difference(&known.names) {
        if candidates(draft, name)?.is_empty() {
            return Err(ConfigRejection::NotFound { what: "secret", name: name.to_string() }.into());
        }
    }
    Ok(())
}
