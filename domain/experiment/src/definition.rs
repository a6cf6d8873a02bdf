//! What an experiment measures, as its author defines it.

use std::str::FromStr;

use meridian_configuration::name::{Application, Document, Environment};
use meridian_core::text::excerpt;

use crate::rejection::ExperimentRejection;

/// The maximum number of metrics of an experiment.
pub const METRICS_MAX: usize = 20;
/// The maximum number of metrics that are quantiles, which need the most space.
pub const QUANTILES_MAX: usize = 4;
/// The maximum length of the name of a metric, an event or an attribute, in bytes.
pub const TEXT_BYTES_MAX: usize = 256;
/// The maximum length of the hypothesis, in bytes.
const HYPOTHESIS_BYTES_MAX: usize = 4_096;

/// The application and the name of an experiment, written as `checkout/new-basket`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ExperimentName {
    pub application: Application,
    /// Has the form of all names of configuration.
    name: Box<str>,
}

impl ExperimentName {
    pub fn name(&self) -> &str {
        &self.name
    }
}

impl FromStr for ExperimentName {
    type Err = ExperimentRejection;

    fn from_str(text: &str) -> Result<Self, ExperimentRejection> {
        let parts = text.split_once('/');
        let parts = parts.and_then(|(application, name)| {
            // Experiments are named like documents.
            let name = Document::new(name).ok()?;
            Some((Application::new(application).ok()?, name))
        });
        let (application, name) =
            parts.ok_or_else(|| ExperimentRejection::InvalidName { name: excerpt(text).into() })?;
        Ok(Self { application, name: name.as_str().into() })
    }
}

impl std::fmt::Display for ExperimentName {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}/{}", self.application, self.name)
    }
}

/// The part of an experiment that its author defines.
#[derive(Clone, Debug, PartialEq)]
pub struct Definition {
    pub environment: Environment,
    pub flag: Box<str>,
    /// The rule of the flag that splits the users.
    pub rule: Box<str>,
    /// The variant with which all others are compared.
    pub control: Box<str>,
    /// For people.
    pub hypothesis: Box<str>,
    pub metrics: Vec<Metric>,
    /// The accepted chance of a false alarm.
    pub alpha: f64,
    /// The number of units for which the intervals are optimised.
    pub tuning: f64,
    pub correction: Correction,
    /// Whether guardrails may serve the control whatever the start has permitted, also after an
    /// environment has raised its approvals.
    pub bypasses_approval: bool,
}

/// A number that is compared between the variants.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Metric {
    /// Unique in the experiment.
    pub name: Box<str>,
    /// The name of the events that it measures.
    pub event: Box<str>,
    pub kind: MetricKind,
    pub goal: Goal,
    /// Whether the experiment stops if a variant is worse than the control.
    pub is_guardrail: bool,
    /// The attribute of a context with the value of the unit from before the experiment.
    pub covariate: Option<Box<str>>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MetricKind {
    /// The share of units with at least one event.
    Conversion,
    /// The sum of the values of all events, for each unit.
    Sum,
    /// The sum of the values in relation to that of other events.
    Ratio { denominator: Box<str> },
    /// The value below which this share of the events is, in thousandths.
    Quantile { thousandths: u32 },
}

/// Which direction is better.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Goal {
    #[default]
    Increase,
    Decrease,
}

/// How p-values are adjusted if there are several comparisons. Guardrails are not adjusted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Correction {
    /// At most `alpha` experiments have any false alarm.
    #[default]
    Holm,
    /// At most the share `alpha` of all alarms is false.
    BenjaminiHochberg,
    None,
}

fn invalid(what: impl Into<String>) -> ExperimentRejection {
    ExperimentRejection::Invalid { what: what.into() }
}

fn check_text(what: &str, text: &str) -> Result<(), ExperimentRejection> {
    if text.is_empty() || text.len() > TEXT_BYTES_MAX || text.contains(char::is_control) {
        return Err(invalid(format!(
            "{what} must have 1 to {TEXT_BYTES_MAX} bytes without control characters"
        )));
    }
    Ok(())
}

impl Definition {
    pub fn has_guardrails(&self) -> bool {
        self.metrics.iter().any(|metric| metric.is_guardrail)
    }

    /// Checks the definition without the state of the tenant.
    pub fn check(&self) -> Result<(), ExperimentRejection> {
        if self.hypothesis.len() > HYPOTHESIS_BYTES_MAX {
            return Err(invalid(format!(
                "the hypothesis has more than {HYPOTHESIS_BYTES_MAX} bytes"
            )));
        }
        if !(1e-6..=0.2).contains(&self.alpha) {
            return Err(invalid("alpha must be between 0.000001 and 0.2"));
        }
        if !(100.0..=1e9).contains(&self.tuning) {
            return Err(invalid(
                "the expected number of units must be between 100 and 1,000,000,000",
            ));
        }
        if self.metrics.is_empty() {
            return Err(invalid("an experiment needs at least one metric"));
        }
        if self.metrics.len() > METRICS_MAX {
            return Err(invalid(format!("an experiment can have at most {METRICS_MAX} metrics")));
        }
        let mut quantiles = 0;
        for (at, metric) in self.metrics.iter().enumerate() {
            metric.check()?;
            let mut others = self.metrics.iter().take(at);
            if others.any(|other| other.name == metric.name) {
                return Err(invalid(format!("two metrics have the name {}", metric.name)));
            }
            quantiles += usize::from(matches!(metric.kind, MetricKind::Quantile { .. }));
        }
        if quantiles > QUANTILES_MAX {
            return Err(invalid(format!(
                "an experiment can have at most {QUANTILES_MAX} quantiles"
            )));
        }
        Ok(())
    }
}

impl Metric {
    fn check(&self) -> Result<(), ExperimentRejection> {
        check_text("the name of a metric", &self.name)?;
        check_text("the name of an event", &self.event)?;
        if let Some(attribute) = &self.covariate {
            check_text("the name of an attribute", attribute)?;
        }
        match &self.kind {
            MetricKind::Conversion | MetricKind::Sum => return Ok(()),
            MetricKind::Ratio { denominator } => check_text("the name of an event", denominator)?,
            MetricKind::Quantile { thousandths } => {
                if !(1..=999).contains(thousandths) {
                    return Err(invalid(format!(
                        "the quantile of {} must be between 0.001 and 0.999",
                        self.name
                    )));
                }
            }
        }
        if self.covariate.is_some() {
            return Err(invalid(format!(
                "{} cannot use earlier values: only conversions and sums can",
                self.name
            )));
        }
        Ok(())
    }

    /// Whether events of this name belong to the metric.
    pub fn uses(&self, event: &str) -> bool {
        let is_denominator = |kind: &MetricKind| match kind {
            MetricKind::Ratio { denominator } => **denominator == *event,
            _ => false,
        };
        *self.event == *event || is_denominator(&self.kind)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    pub fn metric(name: &str, kind: MetricKind) -> Metric {
        Metric {
            name: name.into(),
            event: name.into(),
            kind,
            goal: Goal::Increase,
            is_guardrail: false,
            covariate: None,
        }
    }

    fn definition(metrics: Vec<Metric>) -> Definition {
        Definition {
            environment: Environment::new("prod").unwrap(),
            flag: "new-basket".into(),
            rule: "experiment".into(),
            control: "off".into(),
            hypothesis: "".into(),
            metrics,
            alpha: 0.05,
            tuning: 5_000.0,
            correction: Correction::Holm,
            bypasses_approval: false,
        }
    }

    #[test]
    fn a_name_has_an_application() {
        let name: ExperimentName = "checkout/new-basket".parse().unwrap();
        assert_eq!((name.application.as_str(), name.name()), ("checkout", "new-basket"));
        assert_eq!(name.to_string(), "checkout/new-basket");
        for text in ["", "checkout", "/x", "checkout/", "checkout/a/b", "check out/a"] {
            assert!(text.parse::<ExperimentName>().is_err(), "{text}");
        }
    }

    #[test]
    fn invalid_definitions_are_rejected() {
        let purchase = || metric("purchase", MetricKind::Conversion);
        definition(vec![purchase()]).check().unwrap();
        let quantile = |thousandths| metric("latency", MetricKind::Quantile { thousandths });
        let with_covariate = Metric { covariate: Some("before".into()), ..quantile(950) };
        for metrics in [
            vec![],
            vec![purchase(), purchase()],
            vec![metric("", MetricKind::Sum)],
            vec![quantile(0)],
            vec![quantile(1_000)],
            vec![with_covariate],
            (0..=METRICS_MAX).map(|at| metric(&at.to_string(), MetricKind::Sum)).collect(),
        ] {
            let definition = definition(metrics);
            assert!(definition.check().is_err(), "{definition:?}");
        }
        for alpha in [0.0, 0.5, f64::NAN] {
            let definition = Definition { alpha, ..definition(vec![purchase()]) };
            assert!(definition.check().is_err(), "{alpha}");
        }
    }
}
