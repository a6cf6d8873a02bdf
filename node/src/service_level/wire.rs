//! Conversions between `meridian.v1.ServiceLevelService` and the domain.

use std::collections::BTreeMap;

use meridian_domain::service_level::burn::{MeasuredAlert, Ratio};
use meridian_domain::service_level::delivery::Own;
use meridian_domain::service_level::documents::Queries;
use meridian_domain::service_level::figures::KeyFigure;
use meridian_domain::service_level::request::NamedResult;
use meridian_domain::service_level::tally::{CLASSES_MS, MINUTES_MAX};
use meridian_domain::service_level::{Counts, Level, Signal, Source, Tally};
use meridian_domain::time::{DAY_MS, MINUTE_MS};
use meridian_proto::api::v1;

/// A span lasts about a minute.
const SPAN_MS_MAX: u64 = 2 * MINUTE_MS;
/// More requests of one client in a minute are not possible.
const REQUESTS_MAX: u64 = 1_000_000_000;

/// Converts an objective with its level.
pub fn service_level(level: &Level) -> v1::ServiceLevel {
    let (objective, state) = (&level.objective, &level.state);
    let name = &objective.name;
    v1::ServiceLevel {
        name: name.to_string(),
        application: name.application.to_string(),
        environment: name.environment.as_ref().map(ToString::to_string).unwrap_or_default(),
        service: objective.service.to_string(),
        kind: objective.kind.name().into(),
        target: objective.target,
        agreed: objective.agreed.unwrap_or_default(),
        state: level.standing().name().into(),
        reached: level.sum.reached(),
        budget_left: level.left,
        period_ms: objective.period.length_ms,
        unit: objective.unit().into(),
        good: level.sum.good,
        bad: level.sum.bad,
        action: state.action.map_or("", |action| action.name()).into(),
        problem: state.problem.to_string(),
        counted_unix_ms: state.counted_ms,
        threshold_ms: objective.counted_threshold_ms().unwrap_or_default(),
        unmeasured_ms: Some(level.unmeasured_ms),
    }
}

pub fn alert(measured: &MeasuredAlert) -> v1::ServiceLevelAlert {
    v1::ServiceLevelAlert {
        severity: measured.alert.severity.name().into(),
        rate: measured.alert.rate,
        long_ms: measured.alert.long_ms,
        short_ms: measured.alert.short_ms,
        long_rate: measured.long,
        short_rate: measured.short,
        firing: measured.is_firing,
    }
}

/// The events of an objective by day.
pub fn days(level: &Level) -> Vec<v1::ServiceLevelDay> {
    let mut days: BTreeMap<u64, Ratio> = BTreeMap::new();
    for (start_ms, ratio) in &level.hours {
        days.entry(start_ms / DAY_MS).or_default().add(ratio);
    }
    let days = days.into_iter().map(|(day, ratio)| v1::ServiceLevelDay {
        start_unix_ms: day * DAY_MS,
        good: ratio.good,
        bad: ratio.bad,
    });
    days.collect()
}

/// Where the events of an objective come from.
pub fn source(level: &Level) -> v1::ServiceLevelSource {
    match &level.objective.source {
        Source::Queries(Queries { endpoint, part, counts_bad, total, .. }) => {
            v1::ServiceLevelSource {
                endpoint: endpoint.to_string(),
                total_query: total.within(DAY_MS),
                part_query: part.within(DAY_MS),
                counts_bad: *counts_bad,
            }
        }
        _ => v1::ServiceLevelSource::default(),
    }
}

/// Converts a key figure of a document with its value, or why there is none.
pub fn key_figure(figure: &KeyFigure, value: Result<f64, String>) -> v1::KeyFigure {
    let state = value.as_ref().map_or("", |value| figure.state(*value));
    let title = if figure.title.is_empty() { &figure.key } else { &figure.title };
    v1::KeyFigure {
        application: figure.application.to_string(),
        environment: figure.environment.as_ref().map(ToString::to_string).unwrap_or_default(),
        key: figure.key.to_string(),
        title: title.to_string(),
        owner: figure.owner.to_string(),
        unit: figure.unit.to_string(),
        target: Some(figure.target),
        state: state.into(),
        value: value.as_ref().ok().copied(),
        problem: value.err().unwrap_or_default(),
    }
}

/// Converts a figure of the store.
pub fn own_figure(own: Own, value: Result<f64, String>) -> v1::KeyFigure {
    v1::KeyFigure {
        key: own.key().into(),
        title: own.title().into(),
        unit: own.unit().into(),
        value: value.as_ref().ok().copied(),
        problem: value.err().unwrap_or_default(),
        ..v1::KeyFigure::default()
    }
}

/// Converts the result of a month. `tenant`: the tenant of results that name none.
pub fn result(found: &NamedResult, tenant: &str, now_ms: u64) -> v1::ServiceLevelResult {
    let result = &found.result;
    v1::ServiceLevelResult {
        tenant: if found.tenant.is_empty() { tenant.into() } else { found.tenant.to_string() },
        name: found.name.to_string(),
        service: result.service.to_string(),
        kind: result.kind.name().into(),
        target: result.target,
        agreed: result.promised(),
        reached: result.reached(),
        kept: result.is_kept(),
        credit_percent: result.credit_percent(),
        unit: result.unit.to_string(),
        good: result.good,
        bad: result.bad,
        excluded: result.excluded,
        first_unix_ms: result.first_ms,
        last_unix_ms: result.last_ms,
        deleted_unix_ms: result.deleted_ms,
        unmeasured_ms: result.unmeasured_ms(found.month, now_ms),
        definition: result.origin.as_ref().map(|it| it.definition.to_string()).unwrap_or_default(),
        notes: result.notes(),
    }
}

fn tally(counts: &v1::RequestCounts) -> Tally {
    let up_ms = counts.up_ms.min(SPAN_MS_MAX);
    let mut latencies: BTreeMap<u8, u64> = BTreeMap::new();
    for (class, count) in &counts.latencies {
        let class = usize::try_from(*class).unwrap_or(usize::MAX).min(CLASSES_MS.len());
        let sum = latencies.entry(class as u8).or_default();
        *sum = sum.saturating_add((*count).min(REQUESTS_MAX));
    }
    Tally {
        good: counts.good.min(REQUESTS_MAX),
        bad: counts.bad.min(REQUESTS_MAX),
        up_ms,
        down_ms: counts.down_ms.min(SPAN_MS_MAX - up_ms),
        latencies,
    }
}

/// The requests that a client reports.
pub fn counts(request: &v1::CountRequestsRequest, now_ms: u64) -> Counts {
    let mut found = Counts::default();
    for span in request.spans.iter().take(MINUTES_MAX) {
        let age_ms = span.age_ms.min(MINUTES_MAX as u64 * MINUTE_MS);
        let minute = now_ms.saturating_sub(age_ms) / MINUTE_MS;
        for (signal, counts) in [(Signal::Writes, &span.writes), (Signal::Reads, &span.reads)] {
            if let Some(counts) = counts {
                found.add(signal, minute, &tally(counts));
            }
        }
    }
    found
}
