//! Experiments and their results as tables and JSON.

use meridian_client::experiment::{
    Experiment, ExperimentComparison, ExperimentMetric, ExperimentReport,
};
use meridian_domain::experiment::statistics::mismatch::ALARM;
use serde_json::{Value, json};

use crate::failure::Failure;
use crate::out::{Out, plain};
use crate::terminal::time::rfc3339_ms;

pub(super) fn print_success(out: &mut Out, text: &str) -> Result<(), Failure> {
    out.done(&json!({"done": text}), text)
}

fn time(unix_ms: u64) -> Option<String> {
    (unix_ms > 0).then(|| rfc3339_ms(unix_ms))
}

/// The phase, and why it ended.
fn state(experiment: &Experiment) -> String {
    if !experiment.decision.is_empty() {
        return format!("decided: {}", experiment.decision);
    }
    if !experiment.violated_metric.is_empty() {
        return format!("stopped by the guardrail {}", experiment.violated_metric);
    }
    experiment.phase.clone()
}

fn metric_json(metric: &ExperimentMetric) -> Value {
    json!({
        "name": metric.name,
        "event": metric.event,
        "kind": metric.kind,
        "denominator": metric.denominator,
        "quantile": metric.quantile,
        "decrease": metric.decrease,
        "guardrail": metric.guardrail,
        "covariate": metric.covariate,
    })
}

fn experiment_json(experiment: &Experiment) -> Value {
    let definition = experiment.definition.clone().unwrap_or_default();
    let variants = experiment.variants.iter();
    let variants = variants.map(|variant| json!({"name": variant.name, "weight": variant.weight}));
    let text = |text: &str| (!text.is_empty()).then(|| text.to_owned());
    json!({
        "experiment": experiment.name,
        "environment": definition.environment,
        "flag": definition.flag,
        "rule": definition.rule,
        "control": definition.control,
        "hypothesis": definition.hypothesis,
        "metrics": definition.metrics.iter().map(metric_json).collect::<Vec<_>>(),
        "alpha": definition.alpha,
        "expected_units": definition.expected_units,
        // The name in earlier versions.
        "expected_users": definition.expected_units,
        "correction": definition.correction,
        "variants": variants.collect::<Vec<_>>(),
        "phase": experiment.phase,
        "created": time(experiment.created_unix_ms),
        "started": time(experiment.started_unix_ms),
        "ended": time(experiment.ended_unix_ms),
        "violated_guardrail": text(&experiment.violated_metric),
        "violating_variant": text(&experiment.violating_variant),
        "decision": text(&experiment.decision),
    })
}

fn comparison_json(found: &ExperimentComparison) -> Value {
    json!({
        "variant": found.variant,
        "difference": found.effect,
        "lower": found.lower,
        "upper": found.upper,
        "relative": found.relative,
        "p_value": found.p_value,
        "fixed_p_value": found.fixed_p_value,
        "chance_better": found.chance_better,
        "risk": found.risk,
        "explained": found.explained,
        "verdict": found.verdict,
    })
}

fn report_json(report: &ExperimentReport) -> Value {
    let users = report.units.iter().map(|of| (of.variant.clone(), json!(of.units)));
    let metrics = report.metrics.iter().map(|metric| {
        let comparisons = metric.comparisons.iter().map(comparison_json);
        json!({
            "name": metric.name,
            "values": metric.values,
            "comparisons": comparisons.collect::<Vec<_>>(),
        })
    });
    json!({
        "users": Value::Object(users.collect()),
        "mismatch": report.mismatch,
        "warnings": report.warnings,
        "mismatch_p_value": report.mismatch_p_value,
        "metrics": metrics.collect::<Vec<_>>(),
    })
}

pub(super) fn list(out: &mut Out, experiments: &[Experiment]) -> Result<(), Failure> {
    let all: Vec<Value> = experiments.iter().map(experiment_json).collect();
    let json = json!({"experiments": all});
    let lines =
        experiments.iter().map(|experiment| format!("{}, {}", experiment.name, state(experiment)));
    let rows = experiments.iter().map(|experiment| {
        let definition = experiment.definition.clone().unwrap_or_default();
        vec![
            experiment.name.clone(),
            definition.environment,
            definition.flag,
            state(experiment),
            time(experiment.started_unix_ms).unwrap_or_else(|| "-".into()),
        ]
    });
    out.list(
        &json,
        lines,
        &["EXPERIMENT", "ENVIRONMENT", "FLAG", "STATE", "STARTED"],
        rows.collect(),
    )
}

/// A number with about four digits.
fn number(value: f64) -> String {
    let digits = match value.abs() {
        0.0 => 0,
        size if size < 0.000_01 => return format!("{value:.1e}"),
        size => (3 - size.log10().floor() as i32).clamp(0, 8) as usize,
    };
    format!("{value:.digits$}")
}

fn interval(found: &ExperimentComparison) -> String {
    match (found.lower, found.upper) {
        (Some(lower), Some(upper)) => format!("{} to {}", number(lower), number(upper)),
        (Some(lower), None) => format!("more than {}", number(lower)),
        (None, Some(upper)) => format!("less than {}", number(upper)),
        (None, None) => String::new(),
    }
}

fn comparison_cells(found: &ExperimentComparison) -> [String; 5] {
    let relative = found.relative;
    let relative = relative.map(|relative| format!(" ({:+.1} %)", relative * 100.0));
    [
        format!("{}{}", number(found.effect), relative.unwrap_or_default()),
        interval(found),
        number(found.p_value),
        format!("{:.1} %", found.chance_better * 100.0),
        found.verdict.clone(),
    ]
}

pub(super) fn status(
    out: &mut Out,
    experiment: &Experiment,
    report: &ExperimentReport,
) -> Result<(), Failure> {
    let mut all = experiment_json(experiment);
    if let Some(members) = all.as_object_mut() {
        members.insert("report".into(), report_json(report));
    }
    out.show(&all, |out| {
        out.line(format!("{}: {}", experiment.name, state(experiment)))?;
        let users = report.units.iter();
        let users = users.map(|of| format!("{} {}", of.variant, of.units));
        out.line(format!("users: {}", users.collect::<Vec<_>>().join(", ")))?;
        for warning in &report.warnings {
            let text = out.colour(&plain(warning), false);
            out.line(text)?;
        }
        // Older members send no warnings.
        if report.mismatch && report.warnings.is_empty() {
            let has_wrong_shares = report.mismatch_p_value.is_some_and(|p_value| p_value < ALARM);
            let text = if has_wrong_shares {
                "The variants did not get the intended shares of the users, so their results are not comparable."
            } else {
                "The split of the rule differs from that at the start. Until it is restored, events are not counted and nothing is \
                 decided. To measure with the new split, stop this experiment with --keep-rule and create another one."
            };
            let text = out.colour(text, false);
            out.line(text)?;
        }
        let mut rows = vec![];
        for metric in &report.metrics {
            // The control is first. Others are shown, too, if they cannot be compared with it yet.
            for (at, variant) in experiment.variants.iter().enumerate() {
                let name = if at == 0 { &*metric.name } else { "" };
                let value = metric.values.get(&variant.name);
                let value = value.map_or_else(|| "-".into(), |value| number(*value));
                let mut row = vec![name.to_owned(), variant.name.clone(), value];
                let mut comparisons = metric.comparisons.iter();
                let compared = comparisons.find(|found| found.variant == variant.name);
                row.extend(compared.into_iter().flat_map(comparison_cells));
                rows.push(row);
            }
        }
        let header =
            ["METRIC", "VARIANT", "VALUE", "DIFFERENCE", "INTERVAL", "P-VALUE", "CHANCE", "RESULT"];
        Ok(out.table(&header, rows)?)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_have_about_four_digits() {
        for (value, text) in [
            (0.0, "0"),
            (0.123_456, "0.1235"),
            (12.345_6, "12.35"),
            (-1_234.56, "-1235"),
            (0.000_123_4, "0.0001234"),
            (0.000_000_12, "1.2e-7"),
        ] {
            assert_eq!(number(value), text);
        }
    }
}
