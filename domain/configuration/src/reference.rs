//! References: texts that are replaced by values of documents.
//!
//! ```text
//!   ${ref:app/document#/path}     a value of a document of another application, for the same target
//!   ${ref:document#/path}         a value of another document of the same application
//!   ${ref:#/path}                 a value of the same document
//!   $${ref:                       the literal text `${ref:`
//! ```
//!
//! References are resolved after merging, so they refer to effective values. A text that is only a reference becomes
//! the value itself, of any type. Inside other text, a reference is replaced by the text of the value, which must not
//! be null, a list or an object. The value can contain references. Circular references and references to missing values
//! are errors.
//! A short text can refer to a long one many times, so the size of what references add to a document is limited.
//! `${...}` without `ref:` does not change: other tools use such placeholders.

use std::sync::Arc;

use meridian_core::limits;

use crate::name::{Application, Document};
use crate::pointer::Pointer;
use crate::value::Value;

const PREFIX: &str = "${ref:";

/// The maximum size of the texts, numbers and names that references add to one document, in bytes. Most clients of gRPC read
/// messages of up to this size.
pub const REFERENCED_BYTES_MAX: usize = 4 << 20;

/// The location of a value: the target of a reference, or the place of the reference itself.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ValueLocation {
    pub application: Application,
    pub document: Document,
    pub pointer: Pointer,
}

/// A part of a text with references.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Piece<'a> {
    Plain(&'a str),
    /// The text of a reference, without `${ref:` and `}`.
    Reference(&'a str),
}

/// Splits a text into plain text and references; none if it contains neither a reference nor an escape.
pub fn pieces(text: &str) -> Result<Option<Vec<Piece<'_>>>, &'static str> {
    if !text.contains(PREFIX) {
        return Ok(None);
    }
    let mut found = vec![];
    let mut rest = text;
    while let Some(at) = rest.find(PREFIX) {
        let (before, from) = rest.split_at_checked(at).unwrap_or((rest, ""));
        if let Some(before) = before.strip_suffix('$') {
            found.push(Piece::Plain(before));
            found.push(Piece::Plain(PREFIX));
            rest = from.get(PREFIX.len()..).unwrap_or_default();
            continue;
        }
        if !before.is_empty() {
            found.push(Piece::Plain(before));
        }
        let inside = from.get(PREFIX.len()..).unwrap_or_default();
        let (reference, after) = inside.split_once('}').ok_or("has no closing brace")?;
        found.push(Piece::Reference(reference));
        rest = after;
    }
    if !rest.is_empty() {
        found.push(Piece::Plain(rest));
    }
    Ok(Some(found))
}

impl ValueLocation {
    /// Parses a reference. `application` and `document` are those that contain it.
    pub fn parse(
        text: &str,
        application: &Application,
        document: &Document,
    ) -> Result<Self, &'static str> {
        const FORM: &str = "is not of the form app/document#/path, document#/path or #/path";
        let (name, pointer) = text.split_once('#').unwrap_or((text, ""));
        let pointer = Pointer::parse(pointer).ok_or(FORM)?;
        let (application, document) = match name.split_once('/') {
            Some((application, document)) => (
                Application::new(application).map_err(|_| FORM)?,
                Document::new(document).map_err(|_| FORM)?,
            ),
            None if name.is_empty() => (application.clone(), document.clone()),
            None => (application.clone(), Document::new(name).map_err(|_| FORM)?),
        };
        Ok(Self { application, document, pointer })
    }
}

impl std::fmt::Display for ValueLocation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}/{}#{}", self.application, self.document, self.pointer)
    }
}

/// Why a reference cannot be resolved.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReferenceError<E> {
    Reference {
        /// The place of the outermost reference in the document.
        at: Pointer,
        reference: String,
        why: String,
    },
    /// Reading the referenced document failed.
    Lookup(E),
}

/// Resolves references. `merged` returns the merged value of a document for the same target, if it has one.
pub struct ReferenceResolver<'m, E> {
    merged: &'m mut dyn FnMut(&Application, &Document) -> Result<Option<Arc<Value>>, E>,
    open: Vec<ValueLocation>,
    nodes: usize,
    nodes_max: usize,
    /// The size of the values that references have added.
    bytes: usize,
    created_bytes: usize,
    /// The place and the text of the outermost reference, for errors.
    outermost: Option<(Pointer, String)>,
}

impl<'m, E> ReferenceResolver<'m, E> {
    pub fn new(
        merged: &'m mut dyn FnMut(&Application, &Document) -> Result<Option<Arc<Value>>, E>,
    ) -> Self {
        Self {
            merged,
            open: vec![],
            nodes: 0,
            nodes_max: limits::CONFIG_NODES_MAX,
            bytes: 0,
            created_bytes: 0,
            outermost: None,
        }
    }

    /// Resolves all references of a document.
    pub fn document(
        &mut self,
        application: &Application,
        document: &Document,
        value: &Value,
    ) -> Result<Value, ReferenceError<E>> {
        let location = ValueLocation {
            application: application.clone(),
            document: document.clone(),
            pointer: Pointer::root(),
        };
        if document.as_str() == meridian_flags::DOCUMENT {
            self.nodes_max = limits::FLAG_NODES_MAX;
        }
        self.value(&location, value)
    }

    /// The size of the texts that are not shared with other documents, because they contain references.
    pub fn created_bytes(&self) -> usize {
        self.created_bytes
    }

    /// `reference` is empty if the size of the document is the problem.
    fn error(
        &self,
        location: &ValueLocation,
        reference: &str,
        why: impl Into<String>,
    ) -> ReferenceError<E> {
        let why = why.into();
        match &self.outermost {
            None => ReferenceError::Reference {
                at: location.pointer.clone(),
                reference: reference.into(),
                why,
            },
            Some((at, outer)) if reference == outer || reference.is_empty() => {
                ReferenceError::Reference { at: at.clone(), reference: outer.clone(), why }
            }
            Some((at, outer)) => ReferenceError::Reference {
                at: at.clone(),
                reference: outer.clone(),
                why: format!("refers to the reference {reference:?} at {location}, which {why}"),
            },
        }
    }

    fn value(
        &mut self,
        location: &ValueLocation,
        value: &Value,
    ) -> Result<Value, ReferenceError<E>> {
        self.nodes += 1;
        if self.nodes > self.nodes_max {
            let limit = self.nodes_max;
            return Err(self.error(
                location,
                "",
                format!("makes the document larger than {limit} values"),
            ));
        }
        if self.outermost.is_some() {
            self.bytes += value.own_bytes();
        }
        if self.bytes > REFERENCED_BYTES_MAX {
            let limit = REFERENCED_BYTES_MAX;
            return Err(self.error(
                location,
                "",
                format!("adds more than {limit} bytes to the document, together with the others"),
            ));
        }
        Ok(match value {
            Value::Text(text) => return self.text(location, text),
            Value::List(list) => {
                let mut found = Vec::with_capacity(list.len());
                for (index, element) in list.iter().enumerate() {
                    found.push(self.value(&location.child(&index.to_string()), element)?);
                }
                Value::List(found)
            }
            Value::Object(object) => {
                let mut found = Vec::with_capacity(object.len());
                for (name, member) in object.iter() {
                    // Most of a document stays as it is. What references add is counted value by value.
                    if self.outermost.is_none()
                        && !has_reference(member)
                        && self.nodes + member.nodes() <= self.nodes_max
                    {
                        self.nodes += member.nodes();
                        found.push((name.clone(), member.clone()));
                    } else {
                        found.push((name.clone(), self.value(&location.child(name), member)?));
                    }
                }
                Value::Object(object.with_members(found))
            }
            other => other.clone(),
        })
    }

    fn text(
        &mut self,
        location: &ValueLocation,
        text: &Arc<str>,
    ) -> Result<Value, ReferenceError<E>> {
        let pieces = pieces(text).map_err(|why| self.error(location, text, why))?;
        let Some(pieces) = pieces else {
            return Ok(Value::Text(Arc::clone(text)));
        };
        if let [Piece::Reference(reference)] = pieces.as_slice() {
            return self.follow(location, reference);
        }
        let mut result = String::new();
        for piece in pieces {
            match piece {
                Piece::Plain(plain) => result.push_str(plain),
                Piece::Reference(reference) => match self.follow(location, reference)? {
                    Value::Text(found) => result.push_str(&found),
                    found @ (Value::Bool(_) | Value::Number(_)) => {
                        result.push_str(&crate::format::json::write(&found));
                    }
                    found => {
                        let why = format!("is inside text and refers to {}", found.kind());
                        return Err(self.error(location, reference, why));
                    }
                },
            }
            if result.len() > limits::CONFIG_CONTENT_BYTES_MAX {
                return Err(self.error(location, text, "expands to a text that is too long"));
            }
        }
        self.created_bytes += result.len();
        Ok(Value::text(&result))
    }

    fn follow(
        &mut self,
        location: &ValueLocation,
        reference: &str,
    ) -> Result<Value, ReferenceError<E>> {
        let is_outermost = self.outermost.is_none();
        if is_outermost {
            self.outermost = Some((location.pointer.clone(), reference.to_owned()));
        }
        let found = self.resolve_target(location, reference);
        if is_outermost {
            self.outermost = None;
        }
        found
    }

    fn resolve_target(
        &mut self,
        location: &ValueLocation,
        reference: &str,
    ) -> Result<Value, ReferenceError<E>> {
        let target = ValueLocation::parse(reference, &location.application, &location.document)
            .map_err(|why| self.error(location, reference, why))?;
        if self.open.len() >= limits::REFERENCE_DEPTH_MAX {
            let limit = limits::REFERENCE_DEPTH_MAX;
            return Err(self.error(
                location,
                reference,
                format!("leads through more than {limit} others"),
            ));
        }
        self.open.push(location.clone());
        let leads_back = self.open.iter().any(|open| {
            open.application == target.application
                && open.document == target.document
                && target.pointer.is_prefix_of(&open.pointer)
        });
        if leads_back {
            return Err(self.error(location, reference, "leads back to itself"));
        }
        let result =
            (self.merged)(&target.application, &target.document).map_err(ReferenceError::Lookup)?;
        let Some(result) = result else {
            let why = format!(
                "refers to {}/{}, which has no content",
                target.application, target.document
            );
            return Err(self.error(location, reference, why));
        };
        let found = self.value_at(location, reference, &target, &result)?;
        self.open.pop();
        Ok(found)
    }

    /// The value at a location. References on the path are resolved first.
    fn value_at(
        &mut self,
        location: &ValueLocation,
        reference: &str,
        target: &ValueLocation,
        result: &Value,
    ) -> Result<Value, ReferenceError<E>> {
        let mut at = ValueLocation { pointer: Pointer::root(), ..target.clone() };
        let mut value = result;
        let followed;
        let steps = target.pointer.steps();
        for (index, step) in steps.iter().enumerate() {
            match value.step(step) {
                Some(found) => {
                    at = at.child(step);
                    value = found;
                }
                None if matches!(value, Value::Text(text) if text.contains(PREFIX)) => {
                    let bytes = self.bytes;
                    followed = self.value(&at, value)?;
                    let rest = steps.get(index..).unwrap_or_default();
                    let rest = rest.iter().fold(Pointer::root(), |at, step| at.child(step));
                    let found = followed.at(&rest).cloned().ok_or_else(|| {
                        self.error(location, reference, "refers to a missing value")
                    })?;
                    // The document gets only this part.
                    self.bytes = bytes + found.bytes();
                    return Ok(found);
                }
                None => return Err(self.error(location, reference, "refers to a missing value")),
            }
        }
        self.value(&at, value)
    }
}

impl ValueLocation {
    fn child(&self, step: &str) -> Self {
        Self { pointer: self.pointer.child(step), ..self.clone() }
    }
}

/// Whether a value contains a reference or an escaped one.
pub fn has_reference(value: &Value) -> bool {
    match value {
        Value::Text(text) => text.contains(PREFIX),
        Value::List(list) => list.iter().any(has_reference),
        Value::Object(object) => object.iter().any(|(_, value)| has_reference(value)),
        _ => false,
    }
}

/// All documents that a value refers to. The application is none if the reference does not contain one. Malformed
/// references are omitted.
pub fn referenced_documents(
    value: &Value,
    document: &Document,
) -> Vec<(Option<Application>, Document)> {
    let mut found = vec![];
    let mut open = vec![value];
    while let Some(value) = open.pop() {
        match value {
            Value::Text(text) => {
                let pieces = pieces(text).ok().flatten().unwrap_or_default();
                for piece in pieces {
                    if let Piece::Reference(reference) = piece {
                        found.extend(referenced_document(reference, document));
                    }
                }
            }
            Value::List(list) => open.extend(list),
            Value::Object(object) => open.extend(object.iter().map(|(_, value)| value)),
            _ => {}
        }
    }
    found.sort();
    found.dedup();
    found
}

pub(crate) fn referenced_document(
    reference: &str,
    document: &Document,
) -> Option<(Option<Application>, Document)> {
    let (name, _) = reference.split_once('#').unwrap_or((reference, ""));
    Some(match name.split_once('/') {
        Some((application, document)) => {
            (Some(Application::new(application).ok()?), Document::new(document).ok()?)
        }
        None if name.is_empty() => (None, document.clone()),
        None => (None, Document::new(name).ok()?),
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use std::collections::BTreeMap;
    use std::sync::Arc;

    use super::*;
    use crate::format::json::{read, write};

    /// Resolves `app/doc`. The documents have their application in their names.
    fn follow(documents: &[(&str, &str)]) -> Result<String, String> {
        let all: BTreeMap<String, Arc<Value>> = documents
            .iter()
            .map(|(name, text)| ((*name).to_owned(), Arc::new(read(text.as_bytes()).unwrap())))
            .collect();
        let app = Application::new("app").unwrap();
        let doc = Document::new("doc").unwrap();
        let mut merged = |application: &Application, document: &Document| {
            Ok::<_, ()>(all.get(&format!("{application}/{document}")).cloned())
        };
        let result = Arc::clone(all.get("app/doc").unwrap());
        match ReferenceResolver::new(&mut merged).document(&app, &doc, &result) {
            Ok(value) => Ok(write(&value)),
            Err(ReferenceError::Reference { at, reference, why }) => {
                Err(format!("{at} {reference} {why}"))
            }
            Err(ReferenceError::Lookup(())) => unreachable!(),
        }
    }

    #[test]
    fn a_reference_is_replaced_by_its_target() {
        let found = follow(&[
            (
                "app/doc",
                r#"{"a":"${ref:db/pool#/max}","b":"x${ref:#/c}y${ref:other#/t}","c":7,"o":"${ref:other#}","p":"${HOME} $${ref:x}"}"#,
            ),
            ("app/other", r#"{"t":"${ref:db/pool#/name}"}"#),
            ("db/pool", r#"{"max":10,"name":"main"}"#),
        ]);
        assert_eq!(
            found.unwrap(),
            r#"{"a":10,"b":"x7ymain","c":7,"o":{"t":"main"},"p":"${HOME} ${ref:x}"}"#
        );
    }

    #[test]
    fn the_path_of_a_reference_may_contain_references() {
        let found = follow(&[
            ("app/doc", r#"{"a":"${ref:#/b/x/y}","b":"${ref:other#/o}"}"#),
            ("app/other", r#"{"o":{"x":{"y":1}}}"#),
        ]);
        assert_eq!(found.unwrap(), r#"{"a":1,"b":{"x":{"y":1}}}"#);
    }

    #[test]
    fn cycles_of_any_length_are_found() {
        for documents in [
            vec![("app/doc", r#"{"a":"${ref:#/a}"}"#)],
            vec![("app/doc", r#"{"a":{"b":"${ref:#/a}"}}"#)],
            vec![("app/doc", r#"{"a":"${ref:#}"}"#)],
            vec![("app/doc", r#"{"a":"x${ref:#/b}","b":"y${ref:#/a}"}"#)],
            vec![("app/doc", r#"{"a":"${ref:x/y#/b}"}"#), ("x/y", r#"{"b":"${ref:app/doc#/a}"}"#)],
            vec![("app/doc", r#"{"a":"${ref:#/b/c}","b":"${ref:#/a}"}"#)],
        ] {
            let why = follow(&documents).unwrap_err();
            assert!(why.contains("leads back to itself") || why.contains("more than"), "{why}");
        }
    }

    #[test]
    fn broken_references_are_reported_with_their_position() {
        let why = |text| follow(&[("app/doc", text)]).unwrap_err();
        assert_eq!(why(r#"{"a":{"b":"${ref:#/x}"}}"#), "/a/b #/x refers to a missing value");
        assert!(why(r#"{"a":"${ref:x/y#/z}"}"#).contains("x/y, which has no content"));
        assert!(why(r#"{"a":"${ref:x/y"}"#).contains("closing brace"));
        assert!(why(r#"{"a":"${ref:a/b/c#d}"}"#).contains("is not of the form"));
        assert!(why(r#"{"a":"x${ref:#/o}","o":{}}"#).contains("refers to an object"));
        assert!(
            why(r#"{"a":"${ref:#/b}","b":["${ref:#/x}"]}"#)
                .starts_with("/a #/b refers to the reference \"#/x\"")
        );
    }

    #[test]
    fn the_expansion_of_references_is_limited() {
        let mut text = String::from("{");
        for level in 0..12 {
            let next = format!(r#""${{ref:#/l{}}}""#, level + 1);
            text += &format!(r#""l{level}":[{}],"#, [next.as_str(); 10].join(","));
        }
        text += r#""l12":1}"#;
        assert!(follow(&[("app/doc", &text)]).unwrap_err().contains("larger than"));
    }

    #[test]
    fn references_to_long_texts_and_names_add_a_limited_number_of_bytes() {
        let long = "x".repeat(100_000);
        let text = format!(r#"{{"t":"{long}"}}"#);
        let name = format!(r#"{{"t":{{"{long}":1}}}}"#);
        let copies = |count: usize| {
            let list = [r#""${ref:big#/t}""#].repeat(count).join(",");
            format!("[{list}]")
        };
        for big in [&text, &name] {
            let found = follow(&[("app/doc", &copies(40)), ("app/big", big)]);
            assert!(found.unwrap().len() > 4_000_000);
            let why = follow(&[("app/doc", &copies(45)), ("app/big", big)]).unwrap_err();
            assert!(why.starts_with("/41 big#/t adds more than"), "{why}");
        }
        // A reference through another one adds only what it refers to.
        let small = format!(r#"{{"t":"{long}","u":1}}"#);
        let through = [r#""${ref:#/all/u}""#].repeat(100).join(",");
        let through = format!(r#"{{"all":"${{ref:big#}}","list":[{through}]}}"#);
        assert!(follow(&[("app/doc", &through), ("app/big", &small)]).is_ok());
    }
}
