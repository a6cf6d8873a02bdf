//! Converting evaluation contexts.

use std::sync::Once;

use meridian_client::flags::{Context, Instant};
use open_feature::{EvaluationContext, EvaluationContextFieldValue, StructValue};
use serde_json::Value;

use crate::value::json;

/// The attributes of an evaluation, and those of `base` that it does not have.
pub fn context(base: &Context, evaluated_for: &EvaluationContext) -> Context {
    let mut context = base.clone();
    if let Some(key) = &evaluated_for.targeting_key {
        context.set("targetingKey", Value::from(key.as_str()));
    }
    for (name, value) in &evaluated_for.custom_fields {
        if let Some(value) = attribute(value) {
            context.set(name, value);
        } else {
            static WARNING: Once = Once::new();
            WARNING.call_once(|| {
                tracing::warn!("flags ignore the attribute `{name}`; pass it as a `StructValue` or a JSON value");
            });
        }
    }
    context
}

/// Times are texts of RFC 3339. Structures must be a [`StructValue`] or a JSON value; the provider does not know the fields of
/// others.
fn attribute(value: &EvaluationContextFieldValue) -> Option<Value> {
    Some(match value {
        EvaluationContextFieldValue::Bool(value) => Value::from(*value),
        EvaluationContextFieldValue::Int(value) => Value::from(*value),
        EvaluationContextFieldValue::Float(value) => Value::from(*value),
        EvaluationContextFieldValue::String(value) => Value::from(value.as_str()),
        EvaluationContextFieldValue::DateTime(time) => {
            let unix_ms = time.unix_timestamp() * 1_000 + i64::from(time.millisecond());
            Instant::from_unix_ms(unix_ms)?.to_string().into()
        }
        EvaluationContextFieldValue::Struct(value) => {
            if let Some(value) = value.downcast_ref::<Value>() {
                value.clone()
            } else {
                let fields = &value.downcast_ref::<StructValue>()?.fields;
                let fields = fields.iter().map(|(name, value)| (name.clone(), json(value)));
                Value::Object(fields.collect())
            }
        }
    })
}
