//! flagd's operator `fractional`: `[[unit,] [result, weight], ..]`.

use std::borrow::Cow;

use serde_json::Value;

use super::evaluate::Environment;
use crate::context::TARGETING_KEY;
use crate::key::Key;
use crate::limits;

/// Chooses the result for the unit, or for the targeting key if there is no unit. Returns `null` for invalid arguments.
pub(super) fn fractional(arguments: &[Cow<'_, Value>], environment: &Environment<'_>) -> Value {
    choose(arguments, environment).unwrap_or_default()
}

fn choose(arguments: &[Cow<'_, Value>], environment: &Environment<'_>) -> Option<Value> {
    let hashing = environment.hashing.of_fractional();
    let (first, rest) = arguments.split_first()?;
    let (hash, parts) = match first.as_ref() {
        Value::Array(_) => {
            let key = Key::of(environment.context.get(TARGETING_KEY)?)?;
            (hashing.hash_targeting_key(environment.flag, key.text()), arguments)
        }
        unit => (hashing.hash_value(unit)?, rest),
    };
    let mut total: u32 = 0;
    let mut ends = vec![];
    for part in parts {
        let (result, weight) = match part.as_array()?.as_slice() {
            [result] => (result, 1),
            [result, weight] => (result, to_integer(weight)?),
            _ => return None,
        };
        if result.is_array() || result.is_object() {
            return None;
        }
        // Computed weights can become negative; flagd treats them as zero.
        total = total.checked_add(u32::try_from(weight.max(0)).ok()?)?;
        ends.push((total, result));
    }
    if total == 0 || total > limits::WEIGHT_SUM_MAX {
        return None;
    }
    let mut ends = ends.into_iter();
    let (_, result) = ends.find(|(end, _)| hashing.is_below(hash, *end, total))?;
    Some(result.clone())
}

fn to_integer(weight: &Value) -> Option<i64> {
    let weight = weight.as_f64()?;
    (weight.fract() == 0.0).then_some(weight as i64)
}
