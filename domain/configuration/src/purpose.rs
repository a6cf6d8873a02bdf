//! Recognising the documents that Meridian itself reads. [`crate::validation::purpose`] checks their fields.

use crate::name::Document;
use crate::value::{Object, Value};

/// What Meridian uses a document for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    AlertRules,
    NotificationChannels,
    Escalation,
    ServiceLevels,
    PredictiveScaling,
    CostAllocation,
    /// Its documents may have other fields, because programs of tenants have read them before.
    KeyFigures,
    RolloutPlan,
    Runbooks,
    ChaosExperiments,
    IncidentPolicy,
}

impl Purpose {
    /// The schema of the catalogue that has its fields.
    pub const fn schema(self) -> &'static str {
        match self {
            Self::AlertRules => "alert-thresholds",
            Self::NotificationChannels => "notification-channels",
            Self::Escalation => "escalation",
            Self::ServiceLevels => "sla-targets",
            Self::PredictiveScaling => "predictive-scaling",
            Self::CostAllocation => "tenant-cost-allocation",
            Self::KeyFigures => "kpi-targets",
            Self::RolloutPlan => "canary",
            Self::Runbooks => "recovery-procedures",
            Self::ChaosExperiments => "chaos-experiments",
            Self::IncidentPolicy => "incident-response",
        }
    }

    /// The purpose of a document that somebody writes; `None` if only programs of the tenant read it.
    pub fn of(document: &Document, content: &Value) -> Option<Self> {
        let named = [
            Self::AlertRules,
            Self::NotificationChannels,
            Self::Escalation,
            Self::ServiceLevels,
            Self::PredictiveScaling,
            Self::CostAllocation,
        ];
        let named = named.into_iter().find(|purpose| purpose.schema() == document.as_str());
        named.or_else(|| Self::of_content(content.as_object()?))
    }

    /// The form of the lists is so particular that documents of other programs do not have it by chance.
    fn of_content(content: &Object) -> Option<Self> {
        let has = |list: &str, fields: &[&str]| {
            let Some(Value::List(elements)) = content.get(list) else {
                return false;
            };
            let mut elements = elements.iter().filter_map(Value::as_object);
            elements.any(|element| fields.iter().all(|field| element.get(field).is_some()))
        };
        if has("steps", &["setWeight"]) {
            Some(Self::RolloutPlan)
        } else if has("procedures", &["id", "steps"]) {
            Some(Self::Runbooks)
        } else if has("experiments", &["name", "kind", "duration"]) {
            Some(Self::ChaosExperiments)
        } else if has("severities", &["level", "criteria"]) {
            Some(Self::IncidentPolicy)
        } else {
            None
        }
    }
}
