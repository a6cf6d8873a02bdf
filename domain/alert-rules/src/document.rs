//! What the readers of all documents share.

use meridian_schema::field_error::FieldError;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, de};
use serde_json::Value as Json;

/// Where alerts come from: an application, in an environment or in none.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Scope {
    pub application: Box<str>,
    /// Empty: none.
    pub environment: Box<str>,
}

impl std::fmt::Display for Scope {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.application)?;
        if !self.environment.is_empty() {
            write!(f, "@{}", self.environment)?;
        }
        Ok(())
    }
}

/// The content of a document with the problems that were found in it.
#[derive(Debug, Default)]
pub struct Parsed<T> {
    pub content: T,
    pub problems: Vec<String>,
    /// Whether nothing was read, because a required field is missing.
    pub is_incomplete: bool,
}

impl<T: Default> Parsed<T> {
    pub(crate) fn new(content: T, problems: Vec<String>) -> Self {
        Self { content, problems, is_incomplete: false }
    }

    /// The result for a document that could not be deserialized as `D`.
    pub(crate) fn unreadable<D: DeserializeOwned>(
        document: &Json,
        error: &serde_json::Error,
    ) -> Self {
        let is_incomplete =
            matches!(FieldError::of::<D>(document), Some(FieldError::Missing { .. }));
        Self { content: T::default(), problems: vec![error.to_string()], is_incomplete }
    }
}

/// A text. As in the files of Prometheus, numbers and truth values need no quotes.
pub(crate) struct Scalar(pub Box<str>);

impl<'de> Deserialize<'de> for Scalar {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        match Json::deserialize(deserializer)? {
            Json::String(text) => Ok(Self(text.into())),
            Json::Null => Ok(Self("".into())),
            Json::Array(_) | Json::Object(_) => Err(de::Error::custom("expected a text")),
            other => Ok(Self(other.to_string().into())),
        }
    }
}

/// A duration in a document, in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Milliseconds(pub u64);

impl<'de> Deserialize<'de> for Milliseconds {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let Scalar(text) = Scalar::deserialize(deserializer)?;
        let nanoseconds = meridian_schema::format::duration(&text);
        let milliseconds = nanoseconds.map(|nanoseconds| nanoseconds / 1_000_000);
        milliseconds.map(Self).ok_or_else(|| de::Error::custom("expected a duration such as 5m"))
    }
}

/// Parses each element of a list. Problems do not affect the other elements.
pub(crate) fn parse_each<T: for<'de> Deserialize<'de>>(
    what: &str,
    elements: Vec<Json>,
    problems: &mut Vec<String>,
) -> Vec<T> {
    let mut parsed = vec![];
    for (index, element) in elements.into_iter().enumerate() {
        match serde_json::from_value(element) {
            Ok(element) => parsed.push(element),
            Err(error) => problems.push(format!("{what} {}: {error}", index + 1)),
        }
    }
    parsed
}
