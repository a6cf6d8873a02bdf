//! An OpenFeature provider for feature flags of Meridian, evaluated in the program.
//!
//! ```no_run
//! # async fn example(client: meridian_client::Client) -> meridian_client::Result<()> {
//! use meridian_openfeature::MeridianProvider;
//! use open_feature::OpenFeature;
//!
//! let flags = client.flags("checkout").environment("prod").await?;
//! let mut api = OpenFeature::singleton_mut().await;
//! api.set_provider(MeridianProvider::new(flags)).await;
//! let features = api.create_client();
//! let is_new = features.get_bool_value("new-basket", None, None).await.unwrap_or(false);
//! # drop(is_new);
//! # Ok(()) }
//! ```
//!
//! A flag without a value, for example a disabled one without the variant `off`, is an error, as for all providers in Rust: the
//! program then uses its own default value.
//!
//! The status of the provider is `STALE` while the definitions cannot be followed. OpenFeature's Rust SDK has no events.

mod context;
mod value;

use async_trait::async_trait;
use meridian_client::Kind;
use meridian_client::flags::{EvaluationError as MeridianError, Flags, Reason};
use open_feature::provider::{
    FeatureProvider, ProviderMetadata, ProviderStatus, ResolutionDetails,
};
use open_feature::{
    EvaluationContext, EvaluationError, EvaluationErrorCode, EvaluationReason, EvaluationResult,
    StructValue,
};
use serde_json::Value;

use crate::context::context;
use crate::value::{metadata, structure};

/// The provider. Evaluations send no requests.
#[derive(Debug)]
pub struct MeridianProvider {
    flags: Flags,
    metadata: ProviderMetadata,
}

impl MeridianProvider {
    /// A provider for the flags of an application. Their context has precedence over that of an evaluation only for attributes
    /// that the latter does not have.
    pub fn new(flags: Flags) -> Self {
        Self { flags, metadata: ProviderMetadata::new("meridian") }
    }

    /// The error of all flags until definitions have arrived. Nobody knows yet whether a flag exists.
    fn why_no_definitions(&self) -> Option<EvaluationError> {
        let flags = self.flags.live();
        if flags.get().revision() != 0 {
            return None;
        }
        let trouble = flags.status().trouble.filter(|error| *error.kind() != Kind::NotFound)?;
        let code = EvaluationErrorCode::General("there are no definitions".into());
        Some(failure(code, trouble.to_string()))
    }

    fn resolve<T>(
        &self,
        flag: &str,
        evaluated_for: &EvaluationContext,
        convert: impl FnOnce(&Value) -> Option<T>,
    ) -> EvaluationResult<ResolutionDetails<T>> {
        let context = context(self.flags.context(), evaluated_for);
        let flags = self.flags.live();
        let flag_metadata = metadata(flags.get().metadata_of(flag));
        flags.details(flag, &context, |found| {
            let found =
                found.map_err(|why| self.why_no_definitions().unwrap_or_else(|| error(why)))?;
            let Some(variant) = found.variant else {
                let code = EvaluationErrorCode::General("the flag has no value".into());
                let reason = reason(found.reason).to_string();
                return Err(failure(
                    code,
                    format!("{reason}: use the default value of the program"),
                ));
            };
            let value = convert(&variant.value).ok_or_else(|| {
                let message = format!("the variant `{}` has another type", variant.name);
                failure(EvaluationErrorCode::TypeMismatch, message)
            })?;
            Ok(ResolutionDetails {
                value,
                variant: Some(variant.name.to_string()),
                reason: Some(reason(found.reason)),
                flag_metadata: Some(flag_metadata),
            })
        })
    }
}

fn failure(code: EvaluationErrorCode, message: impl Into<String>) -> EvaluationError {
    EvaluationError { code, message: Some(message.into()) }
}

fn error(error: MeridianError) -> EvaluationError {
    let code = match error {
        MeridianError::FlagNotFound => EvaluationErrorCode::FlagNotFound,
        MeridianError::Logic(_) | MeridianError::UnknownVariant => EvaluationErrorCode::ParseError,
        MeridianError::MissingKeys => EvaluationErrorCode::General("missing keys".into()),
    };
    failure(code, error.to_string())
}

fn reason(reason: Reason) -> EvaluationReason {
    match reason {
        Reason::Static => EvaluationReason::Static,
        Reason::Default => EvaluationReason::Default,
        Reason::TargetingMatch => EvaluationReason::TargetingMatch,
        Reason::Split => EvaluationReason::Split,
        Reason::Disabled => EvaluationReason::Disabled,
    }
}

#[async_trait]
impl FeatureProvider for MeridianProvider {
    fn metadata(&self) -> &ProviderMetadata {
        &self.metadata
    }

    fn status(&self) -> ProviderStatus {
        if self.flags.live().is_stale() { ProviderStatus::STALE } else { ProviderStatus::Ready }
    }

    async fn resolve_bool_value(
        &self,
        flag_key: &str,
        evaluation_context: &EvaluationContext,
    ) -> EvaluationResult<ResolutionDetails<bool>> {
        self.resolve(flag_key, evaluation_context, Value::as_bool)
    }

    async fn resolve_int_value(
        &self,
        flag_key: &str,
        evaluation_context: &EvaluationContext,
    ) -> EvaluationResult<ResolutionDetails<i64>> {
        self.resolve(flag_key, evaluation_context, Value::as_i64)
    }

    async fn resolve_float_value(
        &self,
        flag_key: &str,
        evaluation_context: &EvaluationContext,
    ) -> EvaluationResult<ResolutionDetails<f64>> {
        self.resolve(flag_key, evaluation_context, Value::as_f64)
    }

    async fn resolve_string_value(
        &self,
        flag_key: &str,
        evaluation_context: &EvaluationContext,
    ) -> EvaluationResult<ResolutionDetails<String>> {
        self.resolve(flag_key, evaluation_context, |value| value.as_str().map(str::to_owned))
    }

    async fn resolve_struct_value(
        &self,
        flag_key: &str,
        evaluation_context: &EvaluationContext,
    ) -> EvaluationResult<ResolutionDetails<StructValue>> {
        self.resolve(flag_key, evaluation_context, |value| value.as_object().map(structure))
    }
}

#[cfg(test)]
mod tests;
