//! Validates `pool.max: 900` also as `/pool/max`, which it is for Spring and in variables.
//!
//! Only rules for the value itself count: a name with dots can also be the key of a map, such as a
//! host name, whose nested form fits no schema.

use std::collections::BTreeMap;

use crate::binding::{BoundSchema, plain_json};
use crate::parts::{has_dotted_name, with_unique_names};
use crate::pointer::Pointer;
use crate::resolve::Effective;

/// Deeper names are no properties.
const STEPS_MAX: usize = 32;

/// The paths of the values that violate a schema in their nested form, each with the rule.
pub(super) fn check(bound: &[BoundSchema], effective: &Effective) -> Vec<(String, String)> {
    if !has_dotted_name(&effective.value) {
        return vec![];
    }

    let flat = with_unique_names(effective);
    let (mut nested, mut origins) = ((*flat).clone(), BTreeMap::new());
    for (written, value) in flat.leaves() {
        let steps = || written.steps().iter().flat_map(|step| step.split('.'));
        if (written.steps().len() + 1..=STEPS_MAX).contains(&steps().count()) {
            let pointer = steps().fold(Pointer::root(), |at, step| at.child(step));
            if nested.set_at(&pointer, value.clone()) {
                origins.insert(pointer.to_string(), written.to_string());
            }
        }
    }
    let Ok(nested) = plain_json::from_value(&nested) else { return vec![] };

    let mut all = vec![];
    for BoundSchema { compiled, .. } in bound {
        for found in compiled.schema.check(&nested) {
            // `additionalProperties` and `unevaluatedProperties` are about the name.
            if let Some(written) = origins.get(&*found.path)
                && !found.rule.ends_with("Properties")
            {
                let rule = format!(
                    "in flat formats it is {}, and violates {} of schema {}",
                    found.path, found.rule, compiled.name
                );
                all.push((written.clone(), rule));
            }
        }
    }
    all
}
