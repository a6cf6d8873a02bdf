//! Objectives in the form of OpenSLO, version 1.
//!
//! Only ratios of events are supported, because a threshold of a single metric has no events to count.

use meridian_configuration::scoped::ScopedDocument;
use meridian_core::time::{DAY_MS, HOUR_MS};
use serde::Deserialize;
use serde_json::Value as Json;

use super::{Kind, Objective, Problems, Queries, Source, each, share, unique};
use crate::burn::usual_alerts;
use crate::calendar::Period;
use crate::name::ObjectiveName;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct SpecDocument {
    service: Box<str>,
    indicator: Option<Json>,
    #[serde(default)]
    time_window: Vec<WindowDocument>,
    objectives: Vec<Json>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct WindowDocument {
    duration: Box<str>,
    is_rolling: Option<bool>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ObjectiveDocument {
    display_name: Option<Box<str>>,
    target: Option<f64>,
    target_percent: Option<f64>,
}

/// Reads a length such as `28d` or `1M`.
fn length_ms(text: &str) -> Option<u64> {
    let unit = text.chars().last()?;
    let number: u64 = text.strip_suffix(unit)?.parse().ok()?;
    let unit_ms = match unit {
        's' => 1_000,
        'm' => 60_000,
        'h' => HOUR_MS,
        'd' => DAY_MS,
        'w' => 7 * DAY_MS,
        'M' => 30 * DAY_MS,
        'Q' => 90 * DAY_MS,
        'Y' => 365 * DAY_MS,
        _ => return None,
    };
    number.checked_mul(unit_ms)
}

fn source(indicator: Option<&Json>) -> Result<Source, String> {
    let missing = "only indicators with a ratioMetric and queries for Prometheus are measured";
    let ratio = indicator.and_then(|indicator| indicator.pointer("/spec/ratioMetric"));
    let ratio = ratio.ok_or(missing)?;
    let counts_bad = ratio.get("good").is_none();
    let part = if counts_bad { "bad" } else { "good" };
    let reference = ratio.pointer("/total/metricSource/metricSourceRef").and_then(Json::as_str);
    let query = |part: &str| {
        let text = ratio.pointer(&format!("/{part}/metricSource/spec/query"));
        text.and_then(Json::as_str).ok_or(missing)
    };
    let (part, total) = (query(part)?, query("total")?);
    if ratio.get("counter") == Some(&Json::Bool(false)) && !total.contains('[') {
        let why = "the metrics are no counters, so their increase is no number of events";
        return Ok(Source::Rejected(why.into()));
    }
    let endpoint = reference.unwrap_or(super::DEFAULT_ENDPOINT);
    Ok(Source::of(Queries::parse(endpoint, part, counts_bad, total)))
}

/// A name from a text for people: `99.9 % of all requests` becomes `99.9-of-all-requests`.
fn name(text: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || c == '.';
    let words = text.split(|c| !is_plain(c)).filter(|word| !word.is_empty());
    let name = words.collect::<Vec<_>>().join("-").to_lowercase();
    name.chars().take(63).collect()
}

pub(super) fn parse(document: &ScopedDocument, spec: Json) -> (Vec<Objective>, Problems) {
    let mut problems = vec![];
    let spec: SpecDocument = match serde_json::from_value(spec) {
        Ok(spec) => spec,
        Err(error) => return (vec![], vec![format!("spec: {error}")]),
    };
    let source = match source(spec.indicator.as_ref()) {
        Ok(source) => source,
        Err(problem) => Source::Nothing(problem.into()),
    };
    let window = spec.time_window.first();
    let length_ms = window.and_then(|window| length_ms(&window.duration));
    let period = Period {
        length_ms: length_ms.unwrap_or(super::PERIOD_MS_DEFAULT).clamp(HOUR_MS, 366 * DAY_MS),
        is_rolling: window.and_then(|window| window.is_rolling).unwrap_or(true),
    };
    let several = spec.objectives.len() > 1;
    let found = each("objective", spec.objectives, &mut problems, |own: ObjectiveDocument| {
        let target = own.target.or(own.target_percent.map(|percent| percent / 100.0));
        let target = share(target.ok_or("missing field `target`")?)?;
        let text = match &own.display_name {
            Some(text) => name(text),
            None if several => name(&format!("{target}")),
            None => "availability".into(),
        };
        let (application, environment) = (&document.application, document.environment.as_ref());
        let name = ObjectiveName::new(application, &text, environment);
        Ok(Objective {
            name: name.ok_or("displayName has no letters or digits")?,
            service: spec.service.clone(),
            kind: Kind::Availability,
            target,
            agreed: None,
            threshold_ms: None,
            source: source.clone(),
            period,
            alerts: usual_alerts(period.length_ms),
            policy: vec![],
            credits: vec![],
            maintenance: vec![],
        })
    });
    (unique(found, &mut problems), problems)
}
