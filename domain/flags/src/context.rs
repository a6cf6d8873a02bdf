//! Evaluation contexts: the attributes of a user, request or service.

use serde::de::{Deserialize, Deserializer, Error as _, MapAccess, Visitor};
use serde_json::{Map, Value};

use crate::key::WHOLE_MAX;
use crate::limits;

/// The attribute that identifies the user or service (OpenFeature's targeting key).
pub const TARGETING_KEY: &str = "targetingKey";

/// Attributes by name. Searching a few attributes one after the other is faster than hashing or sorting their names.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Context {
    attributes: Vec<(Name, Value)>,
}

/// The name of an attribute. Its short form decides almost every comparison with a single instruction.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Name {
    short: u64,
    text: Box<str>,
}

impl Name {
    /// The longest name that its short form contains.
    const SHORT_MAX: usize = 7;

    fn new(text: impl Into<Box<str>>) -> Self {
        let text = text.into();
        Self { short: Self::short(&text), text }
    }

    /// The first bytes of a name, and its length up to 255.
    fn short(name: &str) -> u64 {
        let mut bytes = [0; Self::SHORT_MAX + 1];
        for (to, from) in bytes.iter_mut().zip(name.bytes().take(Self::SHORT_MAX)) {
            *to = from;
        }
        bytes[Self::SHORT_MAX] = name.len().min(255) as u8;
        u64::from_le_bytes(bytes)
    }

    /// Whether this is the name `text`, which has the short form `short`.
    fn is(&self, short: u64, text: &str) -> bool {
        self.short == short && (text.len() <= Self::SHORT_MAX || *self.text == *text)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ContextError {
    #[error("the context has {count} attributes; the limit is {}", limits::ATTRIBUTES_MAX)]
    TooManyAttributes { count: usize },
}

impl Context {
    pub fn new(targeting_key: &str) -> Self {
        Self::default().with(TARGETING_KEY, targeting_key)
    }

    /// Sets an attribute.
    #[must_use]
    pub fn with(mut self, name: &str, value: impl Into<Value>) -> Self {
        self.set(name, value.into());
        self
    }

    pub fn set(&mut self, name: &str, value: Value) {
        let value = exact(name, value);
        match self.get_mut(name) {
            Some(held) => *held = value,
            None => self.attributes.push((Name::new(name), value)),
        }
    }

    fn get_mut(&mut self, name: &str) -> Option<&mut Value> {
        let short = Name::short(name);
        let mut attributes = self.attributes.iter_mut();
        let found = attributes.find(|(held, _)| held.is(short, name));
        found.map(|(_, value)| value)
    }

    /// Reads the form of OFREP: an object with the targeting key and all other attributes.
    pub fn from_json(object: Map<String, Value>) -> Result<Self, ContextError> {
        Self::from_attributes(object)
    }

    /// A context with these attributes, whose names are all different.
    pub fn from_attributes<N: Into<Box<str>>>(
        attributes: impl IntoIterator<Item = (N, Value), IntoIter: ExactSizeIterator>,
    ) -> Result<Self, ContextError> {
        let attributes = attributes.into_iter();
        let count = attributes.len();
        if count > limits::ATTRIBUTES_MAX {
            return Err(ContextError::TooManyAttributes { count });
        }
        let attributes = attributes.map(|(name, value)| {
            let name = Name::new(name);
            let value = exact(&name.text, value);
            (name, value)
        });
        Ok(Self { attributes: attributes.collect() })
    }

    /// The targeting key, if it is text and not empty.
    pub fn targeting_key(&self) -> Option<&str> {
        let key = self.get(TARGETING_KEY)?.as_str()?;
        (!key.is_empty()).then_some(key)
    }

    pub fn get(&self, name: &str) -> Option<&Value> {
        self.value(Name::short(name), name)
    }

    fn value(&self, short: u64, name: &str) -> Option<&Value> {
        let mut attributes = self.attributes.iter();
        let found = attributes.find(|(held, _)| held.is(short, name));
        found.map(|(_, value)| value)
    }

    /// The value at a path: names separated by dots, which lead into objects and lists. None if it is missing or null.
    pub fn find(&self, path: &str) -> Option<&Value> {
        Attribute::new(path).find(self)
    }

    /// The size of all texts, in bytes. An element of a list counts as 8 more.
    pub fn bytes(&self) -> usize {
        fn bytes_of(value: &Value) -> usize {
            match value {
                Value::String(text) => text.len(),
                Value::Array(elements) => elements.iter().map(|value| 8 + bytes_of(value)).sum(),
                Value::Object(members) => members.values().map(bytes_of).sum(),
                _ => 0,
            }
        }
        self.attributes.iter().map(|(_, value)| bytes_of(value)).sum()
    }

    /// The maximum number of steps of an evaluation with this context: `steps` are those with short attributes.
    pub fn steps(&self, steps: u64) -> u64 {
        steps.saturating_mul(1 + self.bytes() as u64 / limits::BYTES_PER_STEP as u64)
    }

    pub fn iter(&self) -> impl Iterator<Item = (&str, &Value)> {
        let attributes = self.attributes.iter();
        attributes.map(|(name, value)| (&*name.text, value))
    }
}

/// Converts a targeting key above 2^53 to its text, because conditions round such numbers.
fn exact(name: &str, value: Value) -> Value {
    let is_large = !value.is_f64() && value.as_f64().is_some_and(|number| number.abs() > WHOLE_MAX);
    if is_large && name == TARGETING_KEY { value.to_string().into() } else { value }
}

/// Reads the form of OFREP, as [`Context::from_json`], without a sorted map in between: members read one for each evaluation.
impl<'de> Deserialize<'de> for Context {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Attributes)
    }
}

struct Attributes;

impl<'de> Visitor<'de> for Attributes {
    type Value = Context;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("an object with attributes")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<Context, A::Error> {
        let mut context = Context::default();
        let mut count = 0;
        while let Some((name, value)) = members.next_entry::<Box<str>, Value>()? {
            count += 1;
            if count > limits::ATTRIBUTES_MAX {
                continue;
            }
            let value = exact(&name, value);
            match context.get_mut(&name) {
                Some(held) => *held = value,
                None => context.attributes.push((Name::new(name), value)),
            }
        }
        if count > limits::ATTRIBUTES_MAX {
            return Err(A::Error::custom(ContextError::TooManyAttributes { count }));
        }
        Ok(context)
    }
}

/// The path of an attribute: names separated by dots, which lead into objects and lists. An attribute whose own name is the whole
/// path has precedence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Attribute {
    path: Box<str>,
    first: Name,
}

impl Attribute {
    pub fn new(path: &str) -> Self {
        let (first, _) = path.split_once('.').unwrap_or((path, ""));
        Self { path: path.into(), first: Name::new(first) }
    }

    pub fn path(&self) -> &str {
        &self.path
    }

    /// The text of this attribute's value, if it is a numeric targeting key.
    pub fn key_text(&self, value: &Value) -> Option<Value> {
        let is_key = value.is_number() && *self.path == *TARGETING_KEY;
        is_key.then(|| crate::key::digits(value)).flatten()
    }

    /// The value in a context. None if it is missing or null.
    pub fn find<'c>(&self, context: &'c Context) -> Option<&'c Value> {
        let value = if self.first.text.len() < self.path.len() {
            self.find_below(context)?
        } else {
            context.value(self.first.short, &self.first.text)?
        };
        (!value.is_null()).then_some(value)
    }

    /// Finds a path with several names. Most have one, and without this function `find` would be slower for them.
    #[inline(never)]
    fn find_below<'c>(&self, context: &'c Context) -> Option<&'c Value> {
        context.get(&self.path).or_else(|| {
            let value = context.value(self.first.short, &self.first.text)?;
            descend(value, self.path.split('.').skip(1))
        })
    }
}

/// Follows names into objects, and indexes into lists.
pub(crate) fn descend<'v, 'n>(
    value: &'v Value,
    mut names: impl Iterator<Item = &'n str>,
) -> Option<&'v Value> {
    names.try_fold(value, |value, name| match value {
        Value::Object(members) => members.get(name),
        Value::Array(elements) => elements.get(name.parse::<usize>().ok()?),
        _ => None,
    })
}
