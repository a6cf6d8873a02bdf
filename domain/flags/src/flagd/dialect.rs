//! The calls that read attributes in the [logic for SDKs](crate::flagd::for_sdk).
//!
//! This logic stands for conditions, so it must have their results: no type is converted, and an
//! attribute with dots in its name has precedence over a nested one.

use std::borrow::Cow;
use std::sync::Arc;

use serde_json::{Value, json};

use crate::context::{Attribute, Context};
use crate::definition::Definitions;
use crate::evaluate::{key_passes, passes};
use crate::key::Key;
use crate::logic::{Dialect, Extension};
use crate::problem::Problems;
use crate::set::{FlagSet, Test};

pub(super) const SDK: Dialect = Dialect::Extended(extension);

impl FlagSet {
    /// Compiles the result of [`super::read_for_sdk`].
    pub fn compile_for_sdk(definitions: &Definitions) -> Result<Self, Problems> {
        Self::compile_in(SDK, definitions, &|_| None)
    }
}

fn extension(operator: &str, arguments: &Value) -> Option<Arc<dyn Extension>> {
    Some(Arc::new(Call::parse(operator, arguments)?))
}

#[derive(Debug)]
enum Call {
    Variable(Attribute),
    IsKey(Attribute),
    Passes(Attribute, Test),
}

impl Call {
    /// None if the call has its usual meaning in JSON logic.
    fn parse(operator: &str, arguments: &Value) -> Option<Self> {
        if operator == "var" {
            return attribute(arguments).map(Self::Variable);
        }

        let (path, mut condition) = match (operator, arguments.as_array()?.as_slice()) {
            ("!!", [value]) => return attribute(value.get("var")?).map(Self::IsKey),
            ("passes", [path, test]) => (path, test.clone()),
            ("<" | "<=" | ">=" | ">", [value, bound]) => {
                (value.get("var")?, json!({operator: bound}))
            }
            ("<=", [low, value, high]) => (value.get("var")?, json!({">=": low, "<=": high})),
            // The guard before a search is for other engines, and misses a list that begins with null.
            ("and", [_, search]) => {
                (search.pointer("/in/1/var")?, json!({"contains": search.pointer("/in/0")?}))
            }
            _ => return None,
        };

        let attribute = attribute(path)?;
        condition.as_object_mut()?.insert("attribute".to_owned(), path.clone());
        let test = Test::of_attribute(&serde_json::from_value(condition).ok()?)?;
        Some(Self::Passes(attribute, test))
    }
}

impl Extension for Call {
    fn evaluate<'c>(&self, context: &'c Context) -> Cow<'c, Value> {
        let (Self::Variable(attribute) | Self::IsKey(attribute) | Self::Passes(attribute, _)) =
            self;
        let value = attribute.find(context).unwrap_or(&Value::Null);

        let holds = match self {
            Self::Variable(_) => {
                return attribute.key_text(value).map_or(Cow::Borrowed(value), Cow::Owned);
            }
            Self::IsKey(_) => Key::of(value).is_some(),
            Self::Passes(_, test) => {
                !value.is_null() && (passes(value, test) || key_passes(attribute, value, test))
            }
        };
        Cow::Owned(holds.into())
    }
}

/// None for the time, which is not part of the context.
fn attribute(path: &Value) -> Option<Attribute> {
    path.as_str().filter(|path| !path.starts_with("$flagd.")).map(Attribute::new)
}
