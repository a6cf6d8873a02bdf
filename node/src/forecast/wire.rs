//! Conversions between `meridian.v1.ForecastService` and the domain.

use meridian_domain::actor;
use meridian_domain::forecast::capacity::Outlook;
use meridian_domain::forecast::history::DAY;
use meridian_domain::forecast::request::ShownForecast;
use meridian_domain::forecast::{Grant, History, ScalingZone};
use meridian_proto::api::v1;

fn grant(grant: &Grant, application: &str) -> v1::ForecastGrant {
    v1::ForecastGrant {
        document: format!("{application}/{}", grant.document),
        path: grant.path.to_string(),
        min: grant.min,
        max: grant.max,
        propose: grant.proposes,
        author: actor::credential(&grant.author),
        author_name: actor::name(&grant.author),
        granted_unix_ms: grant.granted_ms,
    }
}

/// Converts a forecast.
pub fn forecast(shown: &ShownForecast, now_ms: u64) -> v1::Forecast {
    let known = &shown.known;
    let (name, state) = (&known.scaling.name, &known.state);
    let (status, problem) = match (known.suspension(now_ms), &shown.obstacle) {
        (Some(why), _) => ("suspended", why.to_string()),
        (None, Some(why)) => ("blocked", why.clone()),
        (None, None) => (state.status.name(), state.problem.to_string()),
    };
    let accuracy = &state.accuracy;
    v1::Forecast {
        name: name.to_string(),
        application: name.application.to_string(),
        environment: name.environment.as_ref().map(ToString::to_string).unwrap_or_default(),
        state: status.into(),
        problem,
        method: state.method.to_string(),
        accuracy: (accuracy.values > 0).then_some(v1::ForecastAccuracy {
            relative_error: accuracy.relative_error,
            exceeded: accuracy.exceeded,
            slack: accuracy.slack,
            values: accuracy.values,
        }),
        value: known.wanted(now_ms).unwrap_or_default(),
        present: shown.present,
        grant: known.grant.as_ref().map(|held| grant(held, name.application.as_str())),
        read_unix_ms: state.read_ms,
        change: state.change.to_string(),
    }
}

/// The last days of the history, and the forecast of the next ones.
pub fn points(
    history: &History,
    outlook: &Outlook,
    zone: ScalingZone,
    days: usize,
) -> Vec<v1::ForecastPoint> {
    let first = history.slots.len().saturating_sub(days * DAY);
    let expected = outlook.expected.iter().enumerate().skip(first);
    let points = expected.map(|(index, expected)| v1::ForecastPoint {
        start_unix_ms: history.start_ms(zone, index),
        measured: history.slots.get(index).copied().flatten(),
        expected: expected.map(|expected| expected.value),
        upper: expected.map(|expected| outlook.margin.above(expected)),
    });
    points.collect()
}
