//! Random values for property tests. `meridian_configuration` includes this file, too.
#![allow(clippy::unwrap_used, reason = "tests")]

use proptest::collection::vec;
use proptest::prelude::*;

use crate::value::{Number, Object, Value};

fn any_name() -> impl Strategy<Value = String> {
    prop_oneof![8 => "[a-c]", 1 => Just(String::new()), 2 => "\\PC{0,3}"]
}

/// Values with few different names, so that layers overlap.
pub fn any_value() -> impl Strategy<Value = Value> {
    let leaf = prop_oneof![
        2 => Just(Value::Null),
        1 => any::<bool>().prop_map(Value::Bool),
        1 => "-?(0|[1-9][0-9]{0,3})(\\.[0-9]{1,2})?([eE][+-]?[0-9])?"
            .prop_map(|text| Value::Number(Number::parse(&text).unwrap())),
        2 => "(--)?[a-c]".prop_map(|text| Value::text(&text)),
        1 => "\\PC{0,6}".prop_map(|text| Value::text(&text)),
        1 => any::<char>().prop_map(|c| Value::text(&c.to_string())),
    ];
    leaf.prop_recursive(4, 24, 4, |inner| {
        prop_oneof![
            1 => vec(inner.clone(), 0..4).prop_map(Value::List),
            3 => vec((any_name(), inner), 0..5).prop_map(|members| {
                let mut object = Object::default();
                for (name, value) in members {
                    object.set(&name, value);
                }
                Value::Object(object)
            }),
        ]
    })
}
