//! Feature flags with secrets that the caller may not read.
//!
//! ```text
//!   {"flags": {"api-key": {"variants": {"on": "********"}}, "basket": ..}}
//!     --> {"flags": {"api-key": {"variants": {"on": ""}}, "basket": ..}, "withheld": {"api-key": "permission denied .."}}
//! ```
//!
//! An evaluation of a withheld flag fails with the reason. All others work, also those that require a variant of it.

use std::collections::BTreeMap;

use meridian_domain::config::pointer::Pointer;
use meridian_domain::config::value::{Object, Value};
use meridian_domain::flags::definition::WITHHELD;
use meridian_domain::rejection::Rejection;
use meridian_domain::secret::resolve::DocumentSecrets;

/// Withholds all flags that contain a secret, which is given by its index. Returns whether only flags contain it.
pub fn withhold(
    secrets: &DocumentSecrets,
    secret: usize,
    rejection: &Rejection,
    withheld: &mut BTreeMap<Box<str>, String>,
) -> bool {
    let mut places = secrets.places().filter_map(|(pointer, mut indexes)| {
        indexes.any(|index| index == secret).then_some(pointer)
    });
    places.all(|pointer| {
        let flag = flag_of(pointer);
        if let Some(flag) = flag {
            withheld.entry(flag.into()).or_insert_with(|| reason(flag, rejection));
        }
        flag.is_some()
    })
}

/// The flag to which a place in the definitions belongs.
pub fn flag_of(pointer: &Pointer) -> Option<&str> {
    match pointer.steps() {
        [part, flag, _, ..] if **part == *"flags" => Some(flag),
        _ => None,
    }
}

fn reason(flag: &str, rejection: &Rejection) -> String {
    let permission = rejection.hint().map(|hint| format!(": {hint}")).unwrap_or_default();
    format!("the flag {flag:?} contains a secret: permission denied{permission}")
}

/// Tells the caller which flags are withheld.
pub fn add_withheld(definitions: &mut Value, withheld: &BTreeMap<Box<str>, String>) {
    let Value::Object(members) = definitions else {
        return;
    };
    if withheld.is_empty() {
        return;
    }
    let mut reasons = Object::default();
    for (flag, reason) in withheld {
        reasons.set(flag, Value::text(reason));
    }
    members.set(WITHHELD, Value::Object(reasons));
}
