//! `meridian slo show`: one objective in detail.

use std::time::UNIX_EPOCH;

use meridian_client::service_level::{
    ServiceLevelAlert, ServiceLevelDay, ServiceLevelDetails, ServiceLevelSource,
};
use serde_json::{Value, json};

use super::super::failure::Failure;
use super::super::out::Out;
use super::{budget, length, percent, to_json, unmeasured};
use crate::terminal::time::rfc3339;

/// The bars of a chart, from nothing to everything.
const BARS: [char; 8] = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];
/// A day without events.
const GAP: char = '·';
const DAY_SECONDS: u64 = 24 * 60 * 60;

pub(super) fn show(out: &mut Out, found: &ServiceLevelDetails) -> Result<(), Failure> {
    let level = &found.level;
    let mut object = to_json(level);
    if let Value::Object(object) = &mut object {
        object.insert("alerts".into(), found.alerts.iter().map(alert_json).collect());
        object.insert("days".into(), found.days.iter().map(day_json).collect());
        object.insert("source".into(), found.source.as_ref().map(source_json).into());
    }
    out.show(&object, |out| {
        let mut rows = vec![
            ("state", level.state.clone()),
            ("service", format!("{} ({})", level.service, level.kind)),
            ("target", format!("{} in {}", percent(level.target), length(level.period))),
        ];
        rows.extend(level.agreed.map(|agreed| ("agreed", percent(agreed))));
        rows.extend(
            level
                .threshold
                .map(|threshold| ("faster than", format!("{} ms", threshold.as_millis()))),
        );
        rows.extend(level.reached.map(|reached| ("reached", percent(reached))));
        rows.extend(level.budget_left.map(|left| ("budget left", budget(left))));
        rows.push(("not measured", unmeasured(level.unmeasured)));
        if !level.action.is_empty() {
            rows.push(("action", level.action.clone()));
        }
        if !level.problem.is_empty() {
            rows.push(("problem", level.problem.clone()));
        }
        out.properties(["OBJECTIVE", &level.name], rows)?;
        if out.is_simple() {
            return Ok(());
        }
        let rate = |rate: Option<f64>| rate.map(|rate| format!("{rate:.2}")).unwrap_or_default();
        let alerts = found.alerts.iter().map(|alert| {
            vec![
                alert.severity.clone(),
                format!("{:.2}", alert.rate),
                format!("{}: {}", length(alert.long), rate(alert.long_rate)),
                format!("{}: {}", length(alert.short), rate(alert.short_rate)),
                if alert.is_firing { "yes".into() } else { "no".into() },
            ]
        });
        out.table(
            &["ALERT", "ABOVE RATE", "LONG WINDOW", "SHORT WINDOW", "FIRING"],
            alerts.collect(),
        )?;
        if let Some(line) = chart(&found.days, level.target) {
            out.line(line)?;
        }
        if let Some(source) = &found.source {
            let part = if source.counts_bad { "other" } else { "good" };
            out.line(format!(
                "To count a day again, evaluate at its end at the endpoint {}:",
                source.endpoint
            ))?;
            out.line(format!("  all events:  {}", source.total_query))?;
            out.line(format!("  {part} events: {}", source.part_query))?;
        }
        Ok(())
    })
}

/// The errors of each day in relation to the budget of a day: a full bar is four times as much, or more.
fn chart(days: &[ServiceLevelDay], target: f64) -> Option<String> {
    let (first, last) = (days.first()?, days.last()?);
    let number = |day: &ServiceLevelDay| {
        day.start.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs() / DAY_SECONDS
    };
    let bars = (number(first)..=number(last)).map(|wanted| {
        let Some(day) = days.iter().find(|day| number(day) == wanted) else {
            return GAP;
        };
        let total = (day.good + day.bad).max(1) as f64;
        let rate = day.bad as f64 / total / (1.0 - target);
        let height = (rate * 2.0).ceil().clamp(0.0, 7.0) as usize;
        BARS.get(height).copied().unwrap_or('█')
    });
    let bars: String = bars.collect();
    let date = |day: &ServiceLevelDay| {
        let text = rfc3339(day.start);
        text.get(..10).unwrap_or_default().to_owned()
    };
    let legend = if bars.contains(GAP) { format!(" ({GAP} no events)") } else { String::new() };
    Some(format!("Errors by day, {} to {}: {bars}{legend}", date(first), date(last)))
}

fn source_json(source: &ServiceLevelSource) -> Value {
    json!({
        "endpoint": source.endpoint,
        "total_query": source.total_query,
        "part_query": source.part_query,
        "counts_bad": source.counts_bad,
    })
}

fn alert_json(alert: &ServiceLevelAlert) -> Value {
    json!({
        "severity": alert.severity,
        "rate": alert.rate,
        "long_seconds": alert.long.as_secs(),
        "short_seconds": alert.short.as_secs(),
        "long_rate": alert.long_rate,
        "short_rate": alert.short_rate,
        "firing": alert.is_firing,
    })
}

fn day_json(day: &ServiceLevelDay) -> Value {
    let start = day.start.max(UNIX_EPOCH);
    json!({
        "start": rfc3339(start),
        "good": day.good,
        "bad": day.bad,
    })
}
