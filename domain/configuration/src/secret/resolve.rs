//! Secrets in effective documents: which version applies, and where its value belongs.
//!
//! ```text
//!   url: pg://app:${secret:shop/db}@db     --apply-->     url: pg://app:********@db
//!                                                         + DocumentSecrets: shop/db@prod, version 3, at /url
//! ```
//!
//! The effective document of this crate is always masked, so an interface that forgets to check a permission shows no
//! secret. The member that serves the document replaces the masks that the reader may see ([`DocumentSecrets::reveal`]).
//!
//! The value of the nearest environment applies: that of the target, of its parents, and then that for all environments.
//! A reference without a value is an error. The only exception is a name without any row: documents from before there were
//! secrets can contain such placeholders of other tools. No other layer has one, because a new reference needs its secret, and a secret
//! in use cannot be deleted ([`super::usage`]). Earlier states get a row for each secret that was removed since.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use meridian_core::rejection::Rejection;
use meridian_core::revision::Revision;
use meridian_secret_value::reference::{self, Encoding, Piece};
use meridian_secret_value::{Label, MASK, Selector, VALUE_BYTES_MAX, Version, VersionId, Versions};

use super::SecretName;
use super::referenced::SecretReference;
use crate::key::{self, Key};
use crate::name::Environment;
use crate::pointer::Pointer;
use crate::reader::Rows;
use crate::reference::ReferenceError;
use crate::rejection::ConfigRejection;
use crate::value::Value;

/// The maximum size of the secrets in one document, in bytes: 16 of the largest ones. A document can refer to a secret many times.
pub const REVEALED_BYTES_MAX: usize = 16 * VALUE_BYTES_MAX;

/// The version of a secret that applies to a target.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AppliedSecret {
    /// With the environment that has the value, which can be a parent of the target's.
    pub name: SecretName,
    pub version: Version,
}

/// The secrets of an effective document, and the texts that contain them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DocumentSecrets {
    /// Each secret once.
    pub secrets: Vec<AppliedSecret>,
    /// Only in a document of the past: the secrets of other environments that its own does not inherit
    /// any more. They can still be in use there, so reading them needs the permission there, too.
    pub no_longer_inherited: Vec<SecretName>,
    /// Only in a document of a compacted revision: the secrets whose version at that time is not
    /// known any more. They are never revealed.
    pub forgotten: Vec<SecretName>,
    texts: Vec<SecretText>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct SecretText {
    pointer: Pointer,
    parts: Vec<TextPart>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum TextPart {
    Plain(Box<str>),
    /// An index of [`DocumentSecrets::secrets`], and the form of its value in the text.
    Secret(usize, Encoding),
}

impl DocumentSecrets {
    /// Replaces masks by values, in the encoding of their references. `values` has one element for each secret; `None` stays
    /// masked. Fails if the values have more than [`REVEALED_BYTES_MAX`].
    pub fn reveal(&self, masked: &Value, values: &[Option<Box<str>>]) -> Result<Value, Rejection> {
        let value = |index: usize| values.get(index).and_then(Option::as_deref);
        let indexes = self.places().flat_map(|(_, indexes)| indexes);
        check_revealed_bytes(indexes.filter_map(value).map(str::len).sum())?;
        Ok(self.replace_masks(masked, &|index, encoding| {
            value(index).map_or(MASK.into(), |value| encoding.apply(value))
        }))
    }

    fn replace_masks<'v>(
        &self,
        masked: &Value,
        shown: &dyn Fn(usize, Encoding) -> Cow<'v, str>,
    ) -> Value {
        let mut document = masked.clone();
        for text in &self.texts {
            // A document for a format with flat names does not have all values.
            if masked.at(&text.pointer).is_none() {
                continue;
            }
            let parts = text.parts.iter().map(|part| match part {
                TextPart::Plain(plain) => Cow::Borrowed(&**plain),
                TextPart::Secret(index, encoding) => shown(*index, *encoding),
            });
            let whole: String = parts.collect();
            document.set_at(&text.pointer, Value::text(&whole));
        }
        document
    }

    /// The document with the version of each secret beside its mask.
    pub fn with_versions(&self, masked: &Value) -> Value {
        self.replace_masks(masked, &|index, _| {
            let secret = self.secrets.get(index);
            secret.map_or(MASK.into(), |secret| masked_version(secret.version.number).into())
        })
    }

    /// Whether another document has other versions of the same secrets.
    pub fn has_other_versions(&self, other: &Self) -> bool {
        let versions = |secrets: &Self| -> BTreeMap<SecretName, VersionId> {
            let each = secrets.secrets.iter();
            each.map(|secret| (secret.name.at(None), secret.version.id)).collect()
        };
        let known = versions(other);
        let mut own = versions(self).into_iter();
        own.any(|(name, id)| known.get(&name).is_some_and(|other| *other != id))
    }

    /// The places of the texts with secrets, each with the indexes of its secrets.
    pub fn places(&self) -> impl Iterator<Item = (&Pointer, impl Iterator<Item = usize>)> {
        self.texts.iter().map(|text| {
            let secrets = text.parts.iter().filter_map(|part| match part {
                TextPart::Plain(_) => None,
                TextPart::Secret(index, _) => Some(*index),
            });
            (&text.pointer, secrets)
        })
    }
}

/// Fails if a document would have more than [`REVEALED_BYTES_MAX`] of secrets.
pub fn check_revealed_bytes(size: usize) -> Result<(), Rejection> {
    if size <= REVEALED_BYTES_MAX {
        return Ok(());
    }
    let what = "the secrets in a document".into();
    Err(ConfigRejection::TooLarge { what, size, unit: "bytes", limit: REVEALED_BYTES_MAX }.into())
}

/// What plans and differences show instead of a value.
pub fn masked_version(number: u32) -> String {
    format!("{MASK} (version {number})")
}

/// Whether a text of a value contains a reference to a secret or an escaped one.
pub fn has_reference(value: &Value) -> bool {
    match value {
        Value::Text(text) => reference::has_reference(text),
        Value::List(list) => list.iter().any(has_reference),
        Value::Object(object) => object.iter().any(|(_, value)| has_reference(value)),
        _ => false,
    }
}

/// Masks the secrets of a document. `environments` are those of the target, from the leaf to the root. Also returns the
/// newest revision of the secrets.
pub(crate) fn apply(
    rows: &dyn Rows,
    environments: &[Environment],
    value: &Value,
) -> Result<(Arc<Value>, DocumentSecrets, Revision), ReferenceError<Rejection>> {
    let mut document = MaskedDocument {
        rows,
        environments,
        found: DocumentSecrets::default(),
        known: BTreeMap::new(),
        revision: 0,
    };
    let value = document.value(&Pointer::root(), value)?;
    Ok((Arc::new(value), document.found, document.revision))
}

/// The versions of a secret for one environment, with the revision of their row.
pub(crate) type Candidate = (SecretName, Versions, Revision);

/// Reads a secret for all environments. Deleted values are omitted.
pub(crate) fn candidates(rows: &dyn Rows, name: &SecretName) -> Result<Vec<Candidate>, Rejection> {
    let mut found = vec![];
    for (key, held) in rows.scan(&key::secrets(&name.application, &name.key))? {
        let Key::Secret(name) = key else { continue };
        let versions: Versions = held.state()?;
        if !versions.is_deleted() {
            found.push((name, versions, held.revision));
        }
    }
    Ok(found)
}

/// Selects the row that applies to the environments of a target, from the leaf to the root. A row without a CURRENT version
/// belongs to a secret whose first rotation is not finished.
pub(crate) fn nearest<'c>(
    candidates: &'c [Candidate],
    environments: &[Environment],
) -> Option<&'c Candidate> {
    let mut places = environments.iter().map(Some).chain([None]);
    places.find_map(|place| {
        candidates.iter().find(|(name, versions, _)| {
            name.environment.as_ref() == place && versions.labelled(Label::Current).is_some()
        })
    })
}

/// Finds the value of a secret for a target; `None` if it has none.
pub fn find(
    rows: &dyn Rows,
    environments: &[Environment],
    name: &SecretName,
    selector: Selector,
) -> Result<Option<AppliedSecret>, Rejection> {
    let candidates = candidates(rows, name)?;
    let exact = || candidates.iter().find(|(found, ..)| found == name);
    let Some((name, versions, _)) = nearest(&candidates, environments).or_else(exact) else {
        return Ok(None);
    };
    let version = versions.readable(selector);
    let version = version.map_err(|why| super::rows::rejected(name, why))?;
    Ok(Some(AppliedSecret { name: name.clone(), version: version.clone() }))
}

struct MaskedDocument<'a> {
    rows: &'a dyn Rows,
    environments: &'a [Environment],
    found: DocumentSecrets,
    /// The index of each secret; `None` for names without a secret. A document can refer to the same one many times.
    known: BTreeMap<SecretName, Option<usize>>,
    revision: Revision,
}

impl MaskedDocument<'_> {
    fn value(&mut self, at: &Pointer, value: &Value) -> Result<Value, ReferenceError<Rejection>> {
        Ok(match value {
            Value::Text(text) if reference::has_reference(text) => return self.text(at, text),
            Value::List(list) => {
                let mut found = Vec::with_capacity(list.len());
                for (index, element) in list.iter().enumerate() {
                    found.push(self.value(&at.child(&index.to_string()), element)?);
                }
                Value::List(found)
            }
            Value::Object(object) => {
                let mut found = Vec::with_capacity(object.len());
                for (name, member) in object.iter() {
                    let masked = if has_reference(member) {
                        self.value(&at.child(name), member)?
                    } else {
                        member.clone()
                    };
                    found.push((name.clone(), masked));
                }
                Value::Object(object.with_members(found))
            }
            other => other.clone(),
        })
    }

    fn text(&mut self, at: &Pointer, text: &str) -> Result<Value, ReferenceError<Rejection>> {
        let (mut parts, mut masked) = (vec![], String::new());
        for piece in reference::pieces(text) {
            let plain = match piece {
                Piece::Plain(plain) => plain.to_owned(),
                Piece::Unclosed(rest) => reference::beginning(rest),
                Piece::Secret(secret) => match self.secret(at, secret)? {
                    Some((index, encoding)) => {
                        masked.push_str(MASK);
                        parts.push(TextPart::Secret(index, encoding));
                        continue;
                    }
                    None => reference::write(secret),
                },
            };
            masked.push_str(&plain);
            parts.push(TextPart::Plain(plain.into()));
        }
        if parts.iter().any(|part| matches!(part, TextPart::Secret(..))) {
            let pointer = at.clone();
            self.found.texts.push(SecretText { pointer, parts });
        }
        Ok(Value::text(&masked))
    }

    /// The index of the secret and the encoding of its value; `None` if there is no such secret in any environment.
    fn secret(
        &mut self,
        at: &Pointer,
        text: &str,
    ) -> Result<Option<(usize, Encoding)>, ReferenceError<Rejection>> {
        let Ok(SecretReference { name, encoding }) = SecretReference::parse(text) else {
            return Ok(None);
        };
        let index = match self.known.get(&name) {
            Some(known) => *known,
            None => self.add(at, text, name)?,
        };
        Ok(index.map(|index| (index, encoding)))
    }

    /// Finds the version of a secret that has not been found yet.
    fn add(
        &mut self,
        at: &Pointer,
        text: &str,
        name: SecretName,
    ) -> Result<Option<usize>, ReferenceError<Rejection>> {
        let candidates = candidates(self.rows, &name).map_err(ReferenceError::Lookup)?;
        let unresolved = |why: &str| ReferenceError::Reference {
            at: at.clone(),
            reference: format!("secret:{text}"),
            why: why.into(),
        };
        if candidates.iter().all(|(_, versions, _)| versions.all().is_empty()) {
            let rows = self.rows.scan(&key::secrets(&name.application, &name.key));
            if !rows.map_err(ReferenceError::Lookup)?.is_empty() {
                return Err(unresolved("refers to a secret that was deleted or renamed"));
            }
            self.known.insert(name, None);
            return Ok(None);
        }

        let current = Selector::Label(Label::Current);
        let found = nearest(&candidates, self.environments);
        let found = found.and_then(|(name, versions, revision)| {
            let version = versions.find(current).ok()?.clone();
            let name = name.clone();
            Some((AppliedSecret { name, version }, *revision))
        });
        let Some((secret, revision)) = found else {
            return Err(unresolved("refers to a secret that has no value for this environment"));
        };
        self.revision = self.revision.max(revision);
        let index = self.found.secrets.len();
        self.found.secrets.push(secret);
        self.known.insert(name, Some(index));
        Ok(Some(index))
    }
}
