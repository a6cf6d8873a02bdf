//! The lists of a directory: `environments.yaml`, `applications.yaml` and `bindings.yaml`.
//!
//! Each entry is converted alone, so that an error names the line of the entry or field in the file of the user.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use meridian_domain::config::format::{Format, json};
use meridian_domain::config::pointer::Pointer;
use meridian_domain::config::value::{Object, Value};
use meridian_domain::schema::field_error::FieldError;
use serde::Deserialize;

use crate::config::parse_document;
use crate::failure::Failure;

/// Whether a part of an entry is invalid for another reason than the fields that it lacks.
fn has_invalid_field<T: for<'d> Deserialize<'d>>(part: &Value) -> bool {
    let text = json::write(part);
    if serde_json::from_str::<T>(&text).is_ok() {
        return false;
    }

    let document = serde_json::from_str(&text).ok();
    !matches!(document.as_ref().and_then(FieldError::of::<T>), Some(FieldError::Missing { .. }))
}

/// A file with a list of objects.
#[derive(Debug)]
pub(super) struct SettingsFile {
    path: PathBuf,
    body: Vec<u8>,
    format: Option<Format>,
    content: Value,
}

impl SettingsFile {
    pub(super) fn read(path: &Path) -> Result<Self, Failure> {
        let body = crate::terminal::input::read_document(path)?;
        let name = path.file_name().and_then(|name| name.to_str());
        let format = name.and_then(Format::of_file);
        let content = parse_document(&body, format.map_or("", Format::name));
        let content = content.map_err(|failure| failure.within(&path.display().to_string()))?;
        Ok(Self { path: path.to_owned(), body, format, content })
    }

    /// The entries of `NAME: {..}`.
    pub(super) fn named<T: for<'d> Deserialize<'d>>(&self) -> Result<BTreeMap<String, T>, Failure> {
        let Value::Object(object) = &self.content else {
            return Err(self.fault(&Pointer::root(), "the file has the form NAME: {FIELD: VALUE}"));
        };
        let entries = object.iter().map(|(name, entry)| {
            let at = Pointer::root().child(name);
            if *entry == Value::Null {
                let reason = format!("{name:?} has no content; write `{name}: {{}}`");
                return Err(self.fault(&at, reason));
            }
            Ok((name.to_string(), self.entry(&at, entry)?))
        });
        entries.collect()
    }

    /// The entries of a list. An empty file has none.
    pub(super) fn list<T: for<'d> Deserialize<'d>>(&self) -> Result<Vec<T>, Failure> {
        let entries = match &self.content {
            Value::List(list) => list.as_slice(),
            Value::Object(object) if object.is_empty() => &[],
            _ => return Err(self.fault(&Pointer::root(), "the file has the form of a list")),
        };
        let entries = entries.iter().enumerate();
        let at = |index: usize| Pointer::root().child(&index.to_string());
        entries.map(|(index, entry)| self.entry(&at(index), entry)).collect()
    }

    fn entry<T: for<'d> Deserialize<'d>>(&self, at: &Pointer, entry: &Value) -> Result<T, Failure> {
        serde_json::from_str(&json::write(entry)).map_err(|error| {
            // The position in the error is that in the converted entry.
            let reason = error.to_string();
            let reason = reason.split(" at line ").next().unwrap_or_default();
            let fields = entry.as_object().into_iter().flatten();
            let is_invalid = |name: &str, value: &Value| {
                let alone = Object::from_members(vec![(name.into(), value.clone())]);
                alone.is_ok_and(|alone| has_invalid_field::<T>(&Value::Object(alone)))
            };
            let mut fields = fields.map(|(name, value)| (&**name, value));
            // Without an invalid field, the line of the entry is that of its first field.
            let first = fields.clone().next().filter(|_| matches!(self.content, Value::List(_)));
            let field = fields.find(|(name, value)| is_invalid(name, value)).or(first);
            match field {
                Some((name, _)) => self.fault(&at.child(name), reason),
                None => self.fault(at, reason),
            }
        })
    }

    /// An error with the line of a field.
    pub(super) fn fault(&self, at: &Pointer, reason: impl std::fmt::Display) -> Failure {
        Failure::general(format!("{}: {reason}", self.position(at)))
    }

    fn position(&self, at: &Pointer) -> String {
        let path = self.path.display();
        match self.format.and_then(|format| format.line_of(&self.body, at)) {
            Some(line) => format!("{path}, line {line}"),
            None => path.to_string(),
        }
    }

    /// The position of the first reference to an object that does not exist. `is_missing` gets the kind of object and its name.
    pub(super) fn position_of(&self, is_missing: &dyn Fn(&str, &str) -> bool) -> Option<String> {
        let fields = [("parent", "environment"), ("layer", "environment"), ("schema", "schema")];
        let is_reference = |name: &str, value: &str| {
            let value = value.strip_prefix("environment/").unwrap_or(value);
            let value = value.split('/').next().unwrap_or(value);
            fields.iter().any(|(field, kind)| *field == name && is_missing(kind, value))
        };
        let leaves = self.content.leaves().into_iter();
        let mut found = leaves.filter(|(at, leaf)| match (at.steps(), leaf) {
            ([.., name], Value::Text(text)) => is_reference(name, text),
            _ => false,
        });
        if let Some((at, _)) = found.next() {
            return Some(self.position(&at));
        }
        // A list is one leaf.
        let Value::List(entries) = &self.content else {
            return None;
        };
        let entries = entries.iter().enumerate();
        let mut fields = entries.flat_map(|(index, entry)| {
            let fields = entry.as_object().into_iter().flatten();
            fields.map(move |(name, value)| (index, name, value))
        });
        let found = fields.find(
            |(_, name, value)| matches!(value, Value::Text(text) if is_reference(name, text)),
        );
        let (index, name, _) = found?;
        Some(self.position(&Pointer::root().child(&index.to_string()).child(name)))
    }
}
