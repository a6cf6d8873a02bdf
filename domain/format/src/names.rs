//! Conversion of flat names to a tree: `a.b[0].c` in properties, `a/b` in key-value stores.
//!
//! ```text
//!   a.b = 1           {"a": {"b": 1}}
//!   a = x   a.b = 1   {"a": {"": "x", "b": 1}}      a name with a value and names below it
//! ```
//!
//! The own value of such a name is the member with the empty name ([`OWN_VALUE`]). It is merged like every other member, and
//! written as `a` again.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use meridian_core::text::excerpt;

use crate::value::{OWN_VALUE, Object, Value};

/// A step of a name: a member, or an element of a list.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Step {
    /// A member of an object.
    Member(Arc<str>),
    /// An element of a list.
    Element(usize),
}

/// A tree of values, built from flat names.
#[derive(Debug, Default)]
pub struct NameTree {
    own: Option<Value>,
    members: BTreeMap<Arc<str>, NameTree>,
    elements: BTreeMap<usize, NameTree>,
    /// The number of members that its parent had before it.
    rank: u32,
}

/// Why names cannot be converted to a value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NameTreeError {
    /// The steps of the name, from the last to the first.
    steps: Vec<Step>,
    /// The predicate of a sentence with the name as its subject.
    why: &'static str,
}

impl NameTreeError {
    fn new(why: &'static str) -> Self {
        Self { steps: vec![], why }
    }

    fn below(mut self, step: Step) -> Self {
        self.steps.push(step);
        self
    }

    /// Whether a name is the one with the error, or is below it.
    pub fn concerns(&self, name: &[Step]) -> bool {
        name.len() >= self.steps.len()
            && self.steps.iter().rev().eq(name.iter().take(self.steps.len()))
    }
}

impl fmt::Display for NameTreeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut name = String::new();
        for step in self.steps.iter().rev() {
            match step {
                Step::Member(member) if name.is_empty() => name.push_str(member),
                Step::Member(member) => name = format!("{name}.{member}"),
                Step::Element(index) => name = format!("{name}[{index}]"),
            }
        }
        let name = excerpt(&name);
        write!(f, "{name:?} {}", self.why)
    }
}

impl NameTree {
    /// Adds a value. The members of an object are added as separate names. The error is the predicate of a sentence
    /// with the name as its subject.
    pub fn insert(&mut self, name: &[Step], value: Value) -> Result<(), &'static str> {
        const CLASH: &str = "is both a single value and a list";
        let mut at = self;
        for step in name {
            at = match step {
                Step::Member(name) => {
                    let rank = at.members.len() as u32;
                    at.members.entry(Arc::clone(name)).or_insert(Self { rank, ..Self::default() })
                }
                Step::Element(_) if at.own.is_some() => return Err(CLASH),
                Step::Element(index) => at.elements.entry(*index).or_default(),
            };
        }
        if let Value::Object(object) = &value
            && !object.is_empty()
        {
            for (member, value) in object.in_order() {
                at.insert(&[Step::Member(Arc::clone(member))], value.clone())?;
            }
            return Ok(());
        }
        if at.own.is_some() {
            return Err("is given twice");
        }
        if !at.elements.is_empty() {
            return Err(CLASH);
        }
        at.own = Some(value);
        Ok(())
    }

    /// Removes the value of a name, so that a later one can replace it. Names below it stay.
    pub fn remove(&mut self, name: &[Step]) {
        let mut at = self;
        for step in name {
            let next = match step {
                Step::Member(name) => at.members.get_mut(name),
                Step::Element(index) => at.elements.get_mut(index),
            };
            let Some(next) = next else { return };
            at = next;
        }
        at.own = None;
    }

    /// Converts the tree to a value. Lists must not have gaps.
    pub fn value(self) -> Result<Value, NameTreeError> {
        let own = match self.elements.keys().next_back() {
            None => self.own,
            Some(last) if self.elements.len() == last + 1 => {
                let elements = self.elements.into_iter();
                let elements = elements.map(|(index, below)| {
                    let value = below.value();
                    value.map_err(|error| error.below(Step::Element(index)))
                });
                Some(Value::List(elements.collect::<Result<_, _>>()?))
            }
            Some(last) => {
                let error = NameTreeError::new(
                    "is an element of a list without all elements before it; write the whole list",
                );
                return Err(error.below(Step::Element(*last)));
            }
        };
        if self.members.is_empty() {
            return Ok(own.unwrap_or_else(Value::empty));
        }
        let ranks = self.members.values().map(|member| member.rank).collect();
        let members = self.members.into_iter();
        let members = members.map(|(name, below)| match below.value() {
            Ok(value) => Ok((name, value)),
            Err(error) => Err(error.below(Step::Member(name))),
        });
        let mut object = Object::from_ranked(members.collect::<Result<_, _>>()?, ranks);
        if let Some(own) = own
            && object.set(OWN_VALUE, own).is_some()
        {
            return Err(NameTreeError::new("is given with and without a dot at its end"));
        }
        Ok(Value::Object(object))
    }
}
