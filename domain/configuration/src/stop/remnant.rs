//! What a stop keeps of the definition of its flag: the variant that is served while it is off.
//!
//! A rollback or a file can remove the definition, or only its field `off`. Programs would then use
//! the default in their code, which may be "on". So the stop supplies what is missing, until it is
//! lifted or a request removes the flag by name. It also keeps `false` from becoming `true`. Any
//! other variant can be chosen for a stopped flag, because the first one may have been wrong.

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

/// What a remnant adds to the definition of its flag, if anything. `parts` are that definition in
/// the layers, lowest first.
pub(crate) fn addition(remnant: &str, parts: &[&Value]) -> Option<Value> {
    let mut kept = json::read(remnant.as_bytes()).ok()?;
    if parts.is_empty() {
        kept.set_at(&Pointer::root().child("description"), Value::text(DESCRIPTION));
        return Some(kept);
    }

    let highest = |at: &Pointer| parts.iter().rev().find_map(|part| part.at(at));
    let variants = Pointer::root().child("variants");
    let served = match highest(&Pointer::root().child("off")) {
        Some(Value::Text(name)) => highest(&variants.child(name)),
        _ => None,
    };
    let (_, wanted) = kept.at(&variants)?.as_object()?.iter().next()?;
    let is_needed = served.is_none_or(|it| *it == true.into() && *wanted == false.into());

    // A variant of another type would make all flags invalid.
    let others = parts.iter().filter_map(|part| part.at(&variants)?.as_object()).flatten();
    let mut others = others.map(|(_, value)| value).filter(|value| **value != Value::Null);
    let is_valid = others.all(|value| value.kind() == wanted.kind());
    (is_needed && is_valid).then_some(kept)
}

/// Whether the part of a definition in another layer serves something else while the flag is off.
pub(crate) fn is_overridden(remnant: &str, part: &Value) -> bool {
    let Ok(kept) = json::read(remnant.as_bytes()) else { return false };
    kept.leaves().iter().any(|(at, value)| part.at(at).is_some_and(|own| own != *value))
}
