//! What a stop keeps of the definition of its flag: the variant that is served while it is off.
//!
//! ```text
//!   remnant    is served                                       written by
//!   loose      if the layers lack that variant, or if they     `flag off`; a request that names the
//!                turn `false` into `true`                        variant for "off"
//!   fixed      whatever the layers say                         a write that would change the variant
//!                                                                without naming it
//! ```
//!
//! A remnant only becomes fixed with such a write (`change::kept_variants`). So reading never has to
//! guess whether the layers differ from the stop on purpose, as they can in the data of 0.4.0.

use crate::format::json;
use crate::merge::{self, Strategies};
use crate::pointer::Pointer;
use crate::value::Value;

/// A stop must fit into the reserve of a full store. With a larger variant, it has no loose remnant.
pub(crate) const LOOSE_BYTES_MAX: usize = 512;
/// The write that fixes a remnant does not use the reserve.
pub(crate) const FIXED_BYTES_MAX: usize = 64 << 10;
const DESCRIPTION: &str = "The definition of this flag was removed while it was stopped.";
/// A fixed remnant has this field with the value `false`. Members of 0.4.0 add it to the definition
/// like the other fields, which changes nothing for a flag that is off.
const MARK: &str = "enabled";

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Remnant {
    /// The name of the variant.
    pub name: Box<str>,
    value: Value,
    pub is_fixed: bool,
}

impl Remnant {
    /// The loose remnant of a flag. `parts` are its definition in the layers, lowest first.
    pub(crate) fn of(parts: &[&Value], bytes_max: usize) -> Option<Self> {
        let (merged, _) = merge::merged_value(parts, &Strategies::default())?;
        let found = Self::in_definition(&merged)?;

        // Nothing would keep the target of a reference from being removed.
        let text = found.encode();
        (text.len() <= bytes_max && !text.contains("${")).then_some(found)
    }

    fn in_definition(definition: &Value) -> Option<Self> {
        let Value::Text(name) = definition.step("off")? else { return None };
        let value = definition.step("variants")?.step(name)?.clone();
        Some(Self { name: Box::from(&**name), value, is_fixed: false })
    }

    /// Parses the JSON in the row of a stop; `None` if it is empty.
    pub(crate) fn decode(text: &str) -> Option<Self> {
        let stored = json::read(text.as_bytes()).ok()?;
        Some(Self { is_fixed: stored.step(MARK).is_some(), ..Self::in_definition(&stored)? })
    }

    pub(crate) fn encode(&self) -> Box<str> {
        let mut stored = self.definition();
        if self.is_fixed {
            stored.set_at(&Pointer::root().child(MARK), false.into());
        }
        json::write(&stored).into()
    }

    pub(crate) fn loosened(self) -> Self {
        Self { is_fixed: false, ..self }
    }

    pub(crate) fn fixed(self) -> Self {
        Self { is_fixed: true, ..self }
    }

    /// The fields of a definition that serve this variant.
    pub(crate) fn definition(&self) -> Value {
        let mut fields = Value::empty();
        fields.set_at(&Pointer::root().child("off"), Value::text(&self.name));
        fields.set_at(&Pointer::root().child("variants").child(&self.name), self.value.clone());
        fields
    }

    /// What this adds to the definition of its flag, if anything. `parts` are that definition in the
    /// layers, lowest first.
    pub(crate) fn addition(&self, parts: &[&Value]) -> Option<Value> {
        if parts.is_empty() {
            let mut whole = self.definition();
            whole.set_at(&Pointer::root().child("description"), Value::text(DESCRIPTION));
            return Some(whole);
        }

        let highest = |at: &Pointer| parts.iter().rev().find_map(|part| part.at(at));
        let variants = Pointer::root().child("variants");
        let served = match highest(&Pointer::root().child("off")) {
            Some(Value::Text(name)) => highest(&variants.child(name)).map(|value| (name, value)),
            _ => None,
        };
        let is_needed = served.is_none_or(|(name, value)| {
            *value == true.into() && self.value == false.into()
                || self.is_fixed && (**name != *self.name || *value != self.value)
        });

        // A variant of another type would make all flags invalid.
        let others = parts.iter().filter_map(|part| part.at(&variants)?.as_object()).flatten();
        let mut others = others.map(|(_, value)| value).filter(|value| **value != Value::Null);
        let is_valid = others.all(|value| value.kind() == self.value.kind());
        (is_needed && is_valid).then(|| self.definition())
    }

    /// Whether the part of a definition in another layer serves something else while the flag is off.
    pub(crate) fn is_overridden(&self, part: &Value) -> bool {
        let fields = self.definition();
        fields.leaves().iter().any(|(at, value)| part.at(at).is_some_and(|own| own != *value))
    }
}
