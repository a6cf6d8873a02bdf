//! Recognising the documents that Meridian itself reads. [`crate::validation::purpose`] checks
//! their fields.
//!
//! The content of a document never decides: the same fields occur in files of other programs.

use crate::binding::rows::CATALOGUE;
use crate::binding::{BoundSchema, CompiledSchema};
use crate::name::Document;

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

    /// The purpose that the name or a schema of a document declares.
    pub fn of(document: &Document, bound: &[BoundSchema]) -> Option<Self> {
        Self::of_name(document)
            .or_else(|| bound.iter().find_map(|it| Self::of_schema(&it.compiled)))
    }

    /// The purpose of a document that Meridian finds by its name.
    pub fn of_name(document: &Document) -> Option<Self> {
        let named = [
            Self::AlertRules,
            Self::NotificationChannels,
            Self::Escalation,
            Self::ServiceLevels,
            Self::PredictiveScaling,
            Self::CostAllocation,
        ];
        named.into_iter().find(|purpose| purpose.schema() == document.as_str())
    }

    /// The purpose of a document of any name whose schema is that of the catalogue, or extends it.
    pub(crate) fn of_schema(compiled: &CompiledSchema) -> Option<Self> {
        let all = [Self::RolloutPlan, Self::Runbooks, Self::ChaosExperiments, Self::IncidentPolicy];
        all.into_iter().find(|purpose| {
            let noun = purpose.schema();
            compiled.name.strip_prefix(CATALOGUE) == Some(noun) || compiled.schema.extends(noun)
        })
    }
}
