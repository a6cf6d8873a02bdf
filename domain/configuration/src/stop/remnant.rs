//! What a stop keeps of the definition of its flag: the variant that is served while it is off.
//!
//! A rollback or a file can remove the definition. Programs would then use the default in their
//! code, which may be "on". So the stop defines the flag until it is lifted, or until a request
//! removes the flag by name.

use crate::format::json;
use crate::merge::{self, Strategies};
use crate::pointer::Pointer;
use crate::value::Value;

/// A stop must fit into the reserve of a full store. With a larger variant, it has no remnant.
const BYTES_MAX: usize = 512;
const DESCRIPTION: &str = "The definition of this flag was removed while it was stopped.";

/// The remnant of a flag, as JSON; empty if it has none. `definitions` are its parts in the layers,
/// lowest first.
pub(crate) fn of(definitions: &[&Value]) -> Box<str> {
    let kept = || {
        let (merged, _) = merge::merged_value(definitions, &Strategies::default())?;
        let off @ Value::Text(name) = merged.step("off")? else { return None };
        let variant = Pointer::root().child("variants").child(name);

        let mut remnant = Value::empty();
        remnant.set_at(&Pointer::root().child("off"), off.clone());
        remnant.set_at(&variant, merged.at(&variant)?.clone());
        Some(json::write(&remnant))
    };

    // Nothing would keep the target of a reference from being removed.
    kept().filter(|text| text.len() <= BYTES_MAX && !text.contains("${")).unwrap_or_default().into()
}

/// The definition that programs get from a remnant.
pub(super) fn definition(remnant: &str) -> Option<Value> {
    let mut definition = json::read(remnant.as_bytes()).ok()?;
    definition.set_at(&Pointer::root().child("description"), Value::text(DESCRIPTION));
    Some(definition)
}
