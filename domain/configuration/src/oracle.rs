//! Test oracles: a naive implementation of merging, and generators of random values.
#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

// Items of tests cannot be imported from another crate.
#[path = "../../format/src/arbitrary.rs"]
mod arbitrary;

pub use self::arbitrary::any_value;

use proptest::collection::vec;
use proptest::prelude::*;

use crate::merge::{KNOCKOUT, Strategies, Strategy as MergeStrategy};
use crate::pointer::Pointer;
use crate::value::{OWN_VALUE, Object, Value};

/// Merges layers pairwise, lowest first, exactly as documented and without optimisations.
pub fn naive_merge(layers: &[Value], strategies: &Strategies) -> Option<Value> {
    let flat_names = layers.iter().any(|layer| layer.flat_names().is_some());
    let mut merged = None;
    for layer in layers {
        merged = merge_onto(merged, layer, Some(strategies), flat_names, false);
    }
    if let (true, Some(merged)) = (flat_names, &mut merged) {
        merged.unmark_flat_names();
    }
    merged
}

fn merge_onto(
    lower: Option<Value>,
    higher: &Value,
    strategies: Option<&Strategies>,
    flat_names: bool,
    is_own: bool,
) -> Option<Value> {
    let strategy = strategies.map(Strategies::merge_own_value).unwrap_or_default();
    if let Some(Value::Object(base)) = &lower
        && !is_own
        && strategy != MergeStrategy::Replace
        && !matches!(higher, Value::Null | Value::Object(_))
        && (flat_names
            || matches!(base.get(OWN_VALUE), Some(own) if !matches!(own, Value::Object(_))))
    {
        let mut base = base.clone();
        let below = strategies.and_then(|s| s.child(OWN_VALUE));
        let own = merge_onto(base.remove(OWN_VALUE), higher, below, flat_names, true)?;
        base.set(OWN_VALUE, own);
        return Some(Value::Object(base));
    }
    match higher {
        Value::Null => None,
        Value::Object(object) => {
            let mut base = match lower {
                Some(Value::Object(base)) if strategy != MergeStrategy::Replace => base,
                Some(single @ (Value::Bool(_) | Value::Number(_) | Value::Text(_)))
                    if flat_names && !is_own && strategy != MergeStrategy::Replace =>
                {
                    let mut base = Object::default();
                    base.set(OWN_VALUE, single);
                    base
                }
                _ => Object::default(),
            };
            for (name, value) in object.iter() {
                let below = strategies.and_then(|s| s.child(name));
                let is_own = **name == *OWN_VALUE;
                match merge_onto(base.remove(name), value, below, flat_names, is_own) {
                    Some(value) => drop(base.set(name, value)),
                    None => drop(base.remove(name)),
                }
            }
            Some(Value::Object(base))
        }
        Value::List(list) if !matches!(strategy, MergeStrategy::Deep | MergeStrategy::Replace) => {
            let mut base = match lower {
                Some(Value::List(base)) => base,
                _ => vec![],
            };
            for element in list {
                let out = match element {
                    Value::Text(text) => text.strip_prefix(KNOCKOUT),
                    _ => None,
                };
                match (strategy, out) {
                    (MergeStrategy::Append, _) => base.push(element.clone()),
                    (MergeStrategy::Knockout, Some(out)) => {
                        base.retain(|held| *held != Value::text(out));
                    }
                    _ if base.contains(element) => {}
                    _ => base.push(element.clone()),
                }
            }
            Some(Value::List(base))
        }
        other => Some(other.clone()),
    }
}

/// Strategies for paths with the same few names.
pub fn any_strategies() -> impl Strategy<Value = Strategies> {
    let strategy = prop::sample::select(vec![
        MergeStrategy::Deep,
        MergeStrategy::Replace,
        MergeStrategy::Append,
        MergeStrategy::Unique,
        MergeStrategy::Knockout,
    ]);
    let path = vec(prop::sample::select(vec!["a", "b", "c", "*"]), 0..4);
    vec((path, strategy), 0..5).prop_map(|all| {
        let mut strategies = Strategies::default();
        for (path, strategy) in all {
            let pointer = path.iter().fold(Pointer::root(), |at, step| at.child(step));
            strategies.set(&pointer, strategy);
        }
        strategies
    })
}
