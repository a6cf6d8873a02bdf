//! Conversions between `meridian.v1.ExperimentService` and the domain.

use meridian_domain::config::name::Environment;
use meridian_domain::experiment::collect::{Event, EventKind, Outcome, context};
use meridian_domain::experiment::report::{Comparison, MetricReport, Report};
use meridian_domain::experiment::rows::StoredExperiment;
use meridian_domain::experiment::statistics::sequential::TUNING_DEFAULT;
use meridian_domain::experiment::{
    Cause, Correction, Definition, ExperimentRejection, Goal, Metric, MetricKind,
};
use meridian_domain::rejection::Rejection;
use meridian_proto::api::v1;

const ALPHA_DEFAULT: f64 = 0.05;
const CORRECTIONS: [(Correction, &str); 3] = [
    (Correction::Holm, "holm"),
    (Correction::BenjaminiHochberg, "benjamini-hochberg"),
    (Correction::None, "none"),
];

fn invalid(what: String) -> ExperimentRejection {
    ExperimentRejection::Invalid { what }
}

fn or_default(number: f64, default: f64) -> f64 {
    if number == 0.0 { default } else { number }
}

/// Converts a definition from its message. [`Definition::check`] checks the rest.
pub fn definition(definition: &v1::ExperimentDefinition) -> Result<Definition, Rejection> {
    let correction = match definition.correction.as_str() {
        "" => Correction::default(),
        name => {
            let mut known = CORRECTIONS.iter();
            let known = known.find(|(_, known)| *known == name);
            let wrong =
                || invalid("the correction must be holm, benjamini-hochberg or none".into());
            known.ok_or_else(wrong)?.0
        }
    };
    let metrics = definition.metrics.iter().map(metric);
    Ok(Definition {
        environment: Environment::new(&definition.environment)?,
        flag: definition.flag.as_str().into(),
        rule: definition.rule.as_str().into(),
        control: definition.control.as_str().into(),
        hypothesis: definition.hypothesis.as_str().into(),
        metrics: metrics.collect::<Result<_, _>>()?,
        alpha: or_default(definition.alpha, ALPHA_DEFAULT),
        tuning: or_default(definition.expected_units, TUNING_DEFAULT),
        correction,
        bypasses_approval: definition.bypass_approval,
    })
}

fn metric(metric: &v1::ExperimentMetric) -> Result<Metric, ExperimentRejection> {
    let kind = match metric.kind.as_str() {
        "" | "conversion" => MetricKind::Conversion,
        "sum" => MetricKind::Sum,
        "ratio" => MetricKind::Ratio { denominator: metric.denominator.as_str().into() },
        "quantile" => {
            MetricKind::Quantile { thousandths: (metric.quantile * 1_000.0).round() as u32 }
        }
        _ => {
            let what = "the kind of a metric must be conversion, sum, ratio or quantile";
            return Err(invalid(what.into()));
        }
    };
    let event = match metric.event.as_str() {
        "" => &metric.name,
        event => event,
    };
    Ok(Metric {
        name: metric.name.as_str().into(),
        event: event.into(),
        kind,
        goal: if metric.decrease { Goal::Decrease } else { Goal::Increase },
        is_guardrail: metric.guardrail,
        covariate: (!metric.covariate.is_empty()).then(|| metric.covariate.as_str().into()),
    })
}

fn write_metric(metric: &Metric) -> v1::ExperimentMetric {
    let (kind, denominator, quantile) = match &metric.kind {
        MetricKind::Conversion => ("conversion", "", 0.0),
        MetricKind::Sum => ("sum", "", 0.0),
        MetricKind::Ratio { denominator } => ("ratio", &**denominator, 0.0),
        MetricKind::Quantile { thousandths } => ("quantile", "", f64::from(*thousandths) / 1_000.0),
    };
    v1::ExperimentMetric {
        name: metric.name.to_string(),
        event: metric.event.to_string(),
        kind: kind.into(),
        denominator: denominator.into(),
        quantile,
        decrease: metric.goal == Goal::Decrease,
        guardrail: metric.is_guardrail,
        covariate: metric.covariate.as_deref().unwrap_or_default().into(),
    }
}

fn write_definition(definition: &Definition) -> v1::ExperimentDefinition {
    let mut corrections = CORRECTIONS.iter();
    let correction = corrections.find(|(known, _)| *known == definition.correction);
    v1::ExperimentDefinition {
        environment: definition.environment.to_string(),
        flag: definition.flag.to_string(),
        rule: definition.rule.to_string(),
        control: definition.control.to_string(),
        hypothesis: definition.hypothesis.to_string(),
        metrics: definition.metrics.iter().map(write_metric).collect(),
        alpha: definition.alpha,
        expected_units: definition.tuning,
        correction: correction.map_or("", |(_, name)| name).into(),
        bypass_approval: definition.bypasses_approval,
    }
}

/// Converts an experiment to its message.
pub fn experiment(stored: &StoredExperiment) -> v1::Experiment {
    let experiment = &stored.experiment;
    let (violated_metric, violating_variant) = match &experiment.cause {
        Some(Cause::Guardrail { metric, variant }) => (metric.to_string(), variant.to_string()),
        Some(Cause::User) | None => (String::new(), String::new()),
    };
    let variants = experiment
        .arms
        .iter()
        .map(|arm| v1::ExperimentVariant { name: arm.variant.to_string(), weight: arm.weight });
    v1::Experiment {
        name: stored.name.to_string(),
        definition: Some(write_definition(&experiment.definition)),
        variants: variants.collect(),
        phase: experiment.phase.name().into(),
        created_unix_ms: experiment.created_ms,
        started_unix_ms: experiment.started_ms,
        ended_unix_ms: experiment.ended_ms,
        violated_metric,
        violating_variant,
        decision: experiment.decision.as_deref().unwrap_or_default().into(),
    }
}

/// Converts the results of an experiment to their message.
pub fn report(report: &Report) -> v1::ExperimentReport {
    let units = report
        .arms
        .iter()
        .map(|arm| v1::ExperimentUnits { variant: arm.variant.to_string(), units: arm.units });
    let metrics = report.metrics.iter();
    v1::ExperimentReport {
        units: units.collect(),
        mismatch_p_value: report.mismatch_p_value,
        mismatch: report.has_mismatch(),
        warnings: report.warnings.iter().map(ToString::to_string).collect(),
        metrics: metrics.map(|metric| metric_report(report, metric)).collect(),
    }
}

fn metric_report(report: &Report, metric: &MetricReport) -> v1::ExperimentMetricReport {
    let values = report.arms.iter().zip(&metric.values);
    let values = values.filter_map(|(arm, value)| Some((arm.variant.to_string(), (*value)?)));
    v1::ExperimentMetricReport {
        name: metric.name.to_string(),
        values: values.collect(),
        comparisons: metric.comparisons.iter().map(comparison).collect(),
    }
}

fn comparison(found: &Comparison) -> v1::ExperimentComparison {
    let finite = |bound: f64| bound.is_finite().then_some(bound);
    v1::ExperimentComparison {
        variant: found.variant.to_string(),
        effect: found.effect,
        lower: finite(found.lower),
        upper: finite(found.upper),
        relative: found.relative,
        p_value: found.p_value,
        fixed_p_value: found.fixed_p_value,
        chance_better: found.chance_better,
        risk: found.risk,
        explained: found.explained,
        verdict: found.verdict.name().into(),
    }
}

/// Converts an event from its message.
pub fn event(event: v1::TrackedEvent) -> Event {
    let name = if event.flag.is_empty() { event.event.clone() } else { event.flag.clone() };
    readable_event(event).unwrap_or_else(|rejection| Event::invalid(&name, rejection))
}

fn readable_event(event: v1::TrackedEvent) -> Result<Event, ExperimentRejection> {
    let kind = match (event.flag.is_empty(), event.event.is_empty()) {
        (false, true) => {
            EventKind::Exposure { flag: event.flag.into(), variant: event.variant.map(Into::into) }
        }
        (true, false) => {
            EventKind::Tracked { name: event.event.into(), value: event.value.unwrap_or(1.0) }
        }
        _ => return Err(invalid("an event has either a `flag` or an `event`".into())),
    };
    Ok(Event {
        id: event.id.into(),
        kind,
        at_ms: event.unix_ms,
        context: context(&event.targeting_key, event.attributes)?,
    })
}

/// Counts what happened to the events.
pub fn outcomes(outcomes: &[Outcome]) -> v1::TrackEventsResponse {
    let mut counts = v1::TrackEventsResponse::default();
    for outcome in outcomes {
        *match outcome {
            Outcome::Counted => &mut counts.counted,
            Outcome::Duplicate => &mut counts.duplicate,
            Outcome::Late => &mut counts.late,
            Outcome::Future => &mut counts.future,
            Outcome::Finished => &mut counts.finished,
            Outcome::Unassigned | Outcome::Invalid => &mut counts.unassigned,
        } += 1;
    }
    counts
}
