//! The provider as OpenFeature's client uses it.

use std::time::{Duration, UNIX_EPOCH};

use meridian_client::config::Live;
use meridian_client::flags::{Context, FlagSet, Flags};
use meridian_domain::flags::Definitions;
use open_feature::provider::FeatureProvider as _;
use open_feature::{
    EvaluationContext, EvaluationContextFieldValue, EvaluationErrorCode, EvaluationReason,
    StructValue, Value,
};

use crate::MeridianProvider;

const DEFINITIONS: &str = r#"{
    "flags": {
        "basket": {
            "variants": {"new": true, "old": false}, "default": "old", "metadata": {"ticket": "SHOP-1", "wave": 2},
            "rules": [{"name": "r", "if": {"all": [
                {"attribute": "team", "equals": "qa"}, {"attribute": "org.plan", "equals": "pro"},
                {"attribute": "region", "equals": "eu"}
            ]}, "serve": "new"}]
        },
        "recent": {
            "variants": {"on": true, "off": false}, "default": "off",
            "rules": [{"name": "r", "if": {"attribute": "created", "laterThan": "2024-01-01T00:00:00Z"}, "serve": "on"}]
        },
        "limits": {"variants": {"a": {"max": 3, "names": ["x", null]}}, "default": "a"},
        "off": {"variants": {"a": 1.5}, "enabled": false}
    }
}"#;

fn provider() -> MeridianProvider {
    let definitions = Definitions::parse(DEFINITIONS).unwrap();
    let live = Live::local(FlagSet::compile(&definitions).unwrap());
    let program = Context::default().with("region", "eu");
    MeridianProvider::new(Flags::new(live, program))
}

#[tokio::test]
async fn the_context_decides_about_variant_reason_and_metadata() {
    let provider = provider();
    let nobody = EvaluationContext::default();
    let found = provider.resolve_bool_value("basket", &nobody).await.unwrap();
    assert_eq!((found.value, found.reason), (false, Some(EvaluationReason::Default)));

    let org = StructValue::default().with_field("plan", "pro");
    let staff = EvaluationContext::default()
        .with_targeting_key("ann")
        .with_custom_field("team", "qa")
        .with_custom_field("org", std::sync::Arc::new(org));
    let found = provider.resolve_bool_value("basket", &staff).await.unwrap();
    assert!(found.value);
    assert_eq!(found.variant.as_deref(), Some("new"));
    assert_eq!(found.reason, Some(EvaluationReason::TargetingMatch));
    assert_eq!(found.flag_metadata.unwrap().values.len(), 2);
}

#[tokio::test]
async fn values_have_their_types_and_errors_their_codes() {
    let provider = provider();
    let context = EvaluationContext::default();
    let limits = provider.resolve_struct_value("limits", &context).await.unwrap();
    assert_eq!(limits.value.fields["max"], Value::Int(3));
    assert_eq!(limits.value.fields["names"], Value::from(vec!["x"]));
    let wrong = provider.resolve_int_value("basket", &context).await.unwrap_err();
    assert_eq!(wrong.code, EvaluationErrorCode::TypeMismatch);
    let missing = provider.resolve_string_value("x", &context).await.unwrap_err();
    assert_eq!(missing.code, EvaluationErrorCode::FlagNotFound);
    let disabled = provider.resolve_float_value("off", &context).await.unwrap_err();
    assert!(matches!(disabled.code, EvaluationErrorCode::General(_)));
}

#[tokio::test]
async fn a_time_is_compared_to_the_millisecond() {
    for (unix_ms, expected) in [(1_704_067_200_000, false), (1_704_067_200_001, true)] {
        let time = UNIX_EPOCH + Duration::from_millis(unix_ms);
        let time = EvaluationContextFieldValue::DateTime(time.into());
        let context = EvaluationContext::default().with_custom_field("created", time);
        assert_eq!(
            provider().resolve_bool_value("recent", &context).await.unwrap().value,
            expected
        );
    }
}
