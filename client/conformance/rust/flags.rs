//! Feature flags, through the provider for OpenFeature.

use std::collections::HashMap;
use std::time::Instant;

use meridian_client::flags::{Context, Flags};
use meridian_client::{Client, Error};
use meridian_openfeature::MeridianProvider;
use open_feature::provider::{FeatureProvider as _, ProviderStatus, ResolutionDetails};
use open_feature::{
    EvaluationContext, EvaluationContextFieldValue, EvaluationErrorCode, EvaluationResult,
    StructValue,
};
use serde_json::{Value, json};

use crate::{configuration, text};

/// One provider for each application, environment and cache.
#[derive(Default)]
pub struct Providers(HashMap<String, (MeridianProvider, Flags)>);

impl Providers {
    /// Opens the flags of a command if necessary. Returns the key of their provider.
    async fn open(&mut self, client: &Client, command: &Value) -> Result<String, Error> {
        let key = key_of(command);
        if self.0.contains_key(&key) {
            return Ok(key);
        }
        let live = configuration(client, command).flags().or_default().await?;
        let flags = Flags::new(live, Context::default());
        self.0.insert(key.clone(), (MeridianProvider::new(flags.clone()), flags));
        Ok(key)
    }

    /// Evaluates a flag. A program whose flags cannot be opened uses its defaults.
    pub async fn flag(&mut self, client: &Client, command: &Value, case: &Value) -> Value {
        let key = self.open(client, command).await;
        let Some((provider, _)) = key.ok().and_then(|key| self.0.get(&key)) else {
            let mut answer = without_value(case, "ERROR", Some("GENERAL"));
            answer["provider"] = "stale".into();
            return answer;
        };
        let began = Instant::now();
        let mut answer = evaluate(provider, case).await;
        answer["seconds"] = began.elapsed().as_secs_f64().into();
        let is_ready = provider.status() == ProviderStatus::Ready;
        answer["provider"] = if is_ready { "ready" } else { "stale" }.into();
        answer
    }

    /// The flags that an earlier command has opened for the same application, environment and cache.
    pub fn opened(&self, command: &Value) -> Option<Flags> {
        self.0.get(&key_of(command)).map(|(_, flags)| flags.clone())
    }

    /// The values of all flags for each context.
    pub async fn all(&mut self, client: &Client, command: &Value) -> Result<Value, Error> {
        self.open(client, command).await?;
        let flags = self.opened(command);
        let contexts = command["contexts"].as_array().into_iter().flatten();
        let results = contexts.map(|given| {
            let context = serde_json::from_value(given.clone()).ok()?;
            Some(flags.as_ref()?.with_context(context).all())
        });
        Ok(json!({"results": results.collect::<Vec<_>>()}))
    }

    pub async fn flags(&mut self, client: &Client, command: &Value) -> Value {
        let mut results = vec![];
        for case in command["cases"].as_array().into_iter().flatten() {
            results.push(self.flag(client, command, case).await);
        }
        json!({"results": results})
    }
}

fn key_of(command: &Value) -> String {
    json!([command["application"], command["environment"], command["cache"]]).to_string()
}

async fn evaluate(provider: &MeridianProvider, case: &Value) -> Value {
    let (name, context) = (text(case, "name"), context(&case["context"]));
    match text(case, "type") {
        "boolean" => {
            evaluated(provider.resolve_bool_value(name, &context).await, case, Value::from)
        }
        "string" => {
            evaluated(provider.resolve_string_value(name, &context).await, case, Value::from)
        }
        "number" => {
            evaluated(provider.resolve_float_value(name, &context).await, case, Value::from)
        }
        _ => evaluated(provider.resolve_struct_value(name, &context).await, case, structure),
    }
}

/// The name that OpenFeature gives to an error.
fn error_name(code: &EvaluationErrorCode) -> &'static str {
    match code {
        EvaluationErrorCode::FlagNotFound => "FLAG_NOT_FOUND",
        EvaluationErrorCode::TypeMismatch => "TYPE_MISMATCH",
        EvaluationErrorCode::ParseError => "PARSE_ERROR",
        _ => "GENERAL",
    }
}

fn without_value(case: &Value, reason: &str, error: Option<&str>) -> Value {
    json!({"value": case["default"], "variant": null, "reason": reason, "error": error, "seconds": 0})
}

/// The answer for a flag: its value, or the default of the program with the reason.
fn evaluated<T>(
    result: EvaluationResult<ResolutionDetails<T>>,
    case: &Value,
    json: impl FnOnce(T) -> Value,
) -> Value {
    match result {
        Ok(found) => {
            let (value, reason) = (json(found.value), found.reason.map(|it| it.to_string()));
            json!({"value": value, "variant": found.variant, "reason": reason, "error": null})
        }
        Err(error) => match &error.code {
            // In Rust, a provider has no other way to leave the value to the program.
            EvaluationErrorCode::General(text) if text == "the flag has no value" => {
                let reason = error.message.as_deref().and_then(|text| text.split(':').next());
                without_value(case, reason.unwrap_or_default(), None)
            }
            code => without_value(case, "ERROR", Some(error_name(code))),
        },
    }
}

fn structure(value: StructValue) -> Value {
    let fields = value.fields.into_iter();
    Value::Object(fields.map(|(name, value)| (name, any(value))).collect())
}

fn any(value: open_feature::Value) -> Value {
    match value {
        open_feature::Value::Bool(value) => value.into(),
        open_feature::Value::Int(value) => value.into(),
        open_feature::Value::Float(value) => value.into(),
        open_feature::Value::String(text) => text.into(),
        open_feature::Value::Array(elements) => elements.into_iter().map(any).collect(),
        open_feature::Value::Struct(value) => structure(value),
    }
}

fn context(given: &Value) -> EvaluationContext {
    let mut context = EvaluationContext::default();
    for (name, value) in given.as_object().into_iter().flatten() {
        context = match (name.as_str(), value) {
            ("targetingKey", Value::String(key)) => context.with_targeting_key(key.as_str()),
            (name, Value::String(text)) => context.with_custom_field(name, text.as_str()),
            (name, value) => context
                .with_custom_field(name, EvaluationContextFieldValue::new_struct(value.clone())),
        };
    }
    context
}
