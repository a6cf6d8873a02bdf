//! Reading the documents of the tenant that control a response: `incident-response`, `recovery-procedures` and
//! `chaos-experiments` of the catalogue.
//!
//! The documents are usually bound to these schemas, which check much more. They are read without the binding as well, so
//! everything that is used is checked here again. Defaults are those of the schemas.

use std::str::FromStr;
use std::sync::Arc;

use meridian_access::request::Read as _;
use meridian_configuration::format::json;
use meridian_configuration::layer::Target;
use meridian_configuration::name::{Application, Document, Environment};
use meridian_configuration::query::Effective;
use meridian_configuration::reader::RowReader;
use meridian_configuration::resolve::Resolver;
use meridian_configuration::validation::purpose::Purpose;
use meridian_configuration::value::{Object, Value};
use meridian_core::rejection::Rejection;
use meridian_core::requirement::Requirements;
use meridian_core::view::View;
use meridian_schema::format::duration;

use crate::rejection::IncidentRejection;

/// A document that a request names, as `application/document`, with the environment for which it is read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Source {
    pub application: Application,
    pub document: Document,
    pub environment: Option<Environment>,
}

impl FromStr for Source {
    type Err = Rejection;

    fn from_str(text: &str) -> Result<Self, Rejection> {
        let (application, document) = text.split_once('/').unwrap_or((text, ""));
        Ok(Self {
            application: Application::new(application)?,
            document: Document::new(document)?,
            environment: None,
        })
    }
}

impl std::fmt::Display for Source {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}/{}", self.application, self.document)?;
        match &self.environment {
            Some(environment) => write!(f, "@{environment}"),
            None => Ok(()),
        }
    }
}

impl Source {
    fn read(&self) -> Effective {
        let target = Target { environment: self.environment.clone(), ..Target::default() };
        Effective::now(&self.application, &self.document, &target)
    }

    /// The permissions for reading the document.
    pub(crate) fn required_permissions(&self, view: &dyn View) -> Result<Requirements, Rejection> {
        self.read().required_permissions(view, None)
    }

    /// The effective document.
    pub(crate) fn value(&self, view: &dyn View) -> Result<Value, Rejection> {
        Ok(Arc::unwrap_or_clone(self.read().value(view)?))
    }

    /// The purpose that the name or a schema of the document declares.
    pub(crate) fn purpose(&self, view: &dyn View) -> Result<Option<Purpose>, Rejection> {
        let target = Target { environment: self.environment.clone(), ..Target::default() };
        let rows = RowReader::of(view);
        let bound = Resolver::new(&rows).bound(&self.application, &self.document, &target)?;
        Ok(Purpose::of(&self.document, &bound))
    }

    /// The part of a document at which something is wrong.
    pub(crate) fn fail(&self, at: &str, what: &str) -> Rejection {
        let what = format!("{self}{at}: {what}");
        IncidentRejection::Invalid { what }.into()
    }
}

/// An object in a document, with its place for errors.
pub(crate) struct Part<'v> {
    source: &'v Source,
    at: String,
    object: &'v Object,
}

impl<'v> Part<'v> {
    pub(crate) fn of(source: &'v Source, at: String, value: &'v Value) -> Result<Self, Rejection> {
        let Some(object) = value.as_object() else {
            return Err(source.fail(&at, "must be an object"));
        };
        Ok(Self { source, at, object })
    }

    pub(crate) fn fail(&self, field: &str, what: &str) -> Rejection {
        self.source.fail(&format!("{}/{field}", self.at), what)
    }

    pub(crate) fn get(&self, field: &str) -> Option<&'v Value> {
        let value = self.object.get(field);
        value.filter(|value| **value != Value::Null)
    }

    /// A value, also `null`.
    pub(crate) fn raw(&self, field: &str) -> Option<&'v Value> {
        self.object.get(field)
    }

    /// A text; empty if the field is missing.
    pub(crate) fn text(&self, field: &str) -> Result<&'v str, Rejection> {
        match self.get(field) {
            None => Ok(""),
            Some(Value::Text(text)) => Ok(text),
            Some(_) => Err(self.fail(field, "must be a text")),
        }
    }

    pub(crate) fn required_text(&self, field: &str) -> Result<&'v str, Rejection> {
        let text = self.text(field)?;
        if text.is_empty() {
            return Err(self.fail(field, "is missing"));
        }
        Ok(text)
    }

    pub(crate) fn flag(&self, field: &str) -> Result<bool, Rejection> {
        match self.get(field) {
            None => Ok(false),
            Some(Value::Bool(flag)) => Ok(*flag),
            Some(_) => Err(self.fail(field, "must be true or false")),
        }
    }

    /// A whole number up to `max`.
    pub(crate) fn number(&self, field: &str, default: u32, max: u32) -> Result<u32, Rejection> {
        let number = match self.get(field) {
            None => return Ok(default),
            Some(Value::Number(number)) => number.literal().parse().ok(),
            Some(_) => None,
        };
        let number = number.filter(|number| *number <= max);
        number.ok_or_else(|| self.fail(field, &format!("must be a whole number up to {max}")))
    }

    /// A duration in milliseconds.
    pub(crate) fn duration_ms(&self, field: &str) -> Result<Option<u64>, Rejection> {
        let text = self.text(field)?;
        if text.is_empty() {
            return Ok(None);
        }
        let parsed = duration(text).map(|nanos| nanos / 1_000_000);
        let invalid = || self.fail(field, "must be a duration such as 30s or 10m");
        parsed.map(Some).ok_or_else(invalid)
    }

    /// A list; empty if the field is missing.
    pub(crate) fn list(&self, field: &str, max: usize) -> Result<&'v [Value], Rejection> {
        let list = match self.get(field) {
            None => return Ok(&[]),
            Some(Value::List(list)) => list,
            Some(_) => return Err(self.fail(field, "must be a list")),
        };
        if list.len() > max {
            return Err(self.fail(field, &format!("has more than {max} items")));
        }
        Ok(list)
    }

    /// The objects of a list.
    pub(crate) fn parts(&self, field: &str, max: usize) -> Result<Vec<Self>, Rejection> {
        let list = self.list(field, max)?.iter().enumerate();
        let part = |(index, value)| {
            let at = format!("{}/{field}/{index}", self.at);
            Self::of(self.source, at, value)
        };
        list.map(part).collect()
    }

    /// The texts of a list.
    pub(crate) fn texts(&self, field: &str, max: usize) -> Result<Vec<&'v str>, Rejection> {
        let text = |value: &'v Value| match value {
            Value::Text(text) => Ok(&**text),
            _ => Err(self.fail(field, "must be a list of texts")),
        };
        self.list(field, max)?.iter().map(text).collect()
    }

    /// The whole object as JSON.
    pub(crate) fn json(&self) -> String {
        json::write(&Value::Object(self.object.clone()))
    }
}
