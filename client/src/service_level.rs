//! Service levels: objectives, their present state, and monthly results. Meridian only.
//!
//! ```no_run
//! # async fn example(client: meridian_client::Client) -> meridian_client::Result<()> {
//! for level in client.service_levels("").await?.levels {
//!     println!("{} {} {:?}", level.name, level.state, level.budget_left);
//! }
//! # Ok(()) }
//! ```
//!
//! A client also counts its own requests and reports them, so that an outage is visible even if no member saw the requests.

use std::time::{Duration, SystemTime};

use meridian_api::v1 as api;
use meridian_api::v1::service_level_methods;

use crate::connect::{Call, Client};
use crate::error::Result;
use crate::time::{optional_time, time};

/// An objective with its present state.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct ServiceLevel {
    /// The name, as app/name or app/name@environment.
    pub name: String,
    /// The service; `meridian` is this store.
    pub service: String,
    /// `availability`, `latency`, `error-rate`, `freshness`, `durability` or `throughput`.
    pub kind: String,
    /// The demanded share of good events.
    pub target: f64,
    /// The share that was agreed with customers.
    pub agreed: Option<f64>,
    /// `ok`, `ticket`, `page`, `exhausted`, `no-traffic`, `waiting` or `unanswered`.
    pub state: String,
    /// The share of good events within the period.
    pub reached: Option<f64>,
    /// The share of the error budget that is left; negative if more was used.
    pub budget_left: Option<f64>,
    /// The length of the period.
    pub period: Duration,
    /// What the amounts count: `requests`, `changes`, `events` or `client-ms`.
    pub unit: String,
    /// The good events within the period.
    pub good: u64,
    /// The other events within the period.
    pub bad: u64,
    /// What the used budget has caused; empty: nothing.
    pub action: String,
    /// Why there is no new measurement; empty if there is one.
    pub problem: String,
    /// When the last events were counted.
    pub counted: Option<SystemTime>,
    /// The threshold for latency and freshness at which requests are counted.
    pub threshold: Option<Duration>,
    /// The time of the period that was not measured; none from members of earlier versions.
    pub unmeasured: Option<Duration>,
}

/// The objectives that the caller may see.
#[derive(Clone, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct ServiceLevels {
    /// Sorted by name.
    pub levels: Vec<ServiceLevel>,
    /// What is wrong with the documents.
    pub problems: Vec<String>,
}

/// An alert of an objective. It fires while both windows exceed its rate.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct ServiceLevelAlert {
    /// `page` or `ticket`.
    pub severity: String,
    /// With a rate of 1, the budget lasts exactly for the period.
    pub rate: f64,
    /// The long window.
    pub long: Duration,
    /// The short window.
    pub short: Duration,
    /// The present rate in the long window.
    pub long_rate: Option<f64>,
    /// The present rate in the short window.
    pub short_rate: Option<f64>,
    /// Whether it fires.
    pub is_firing: bool,
}

/// The events of a day.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ServiceLevelDay {
    /// Its beginning (UTC).
    pub start: SystemTime,
    /// The good events.
    pub good: u64,
    /// The other events.
    pub bad: u64,
}

/// An objective with its alerts and its history.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct ServiceLevelDetails {
    /// The objective.
    pub level: ServiceLevel,
    /// Its alerts.
    pub alerts: Vec<ServiceLevelAlert>,
    /// The days of the period, oldest first.
    pub days: Vec<ServiceLevelDay>,
    /// Where their events come from; none for the requests to this store.
    pub source: Option<ServiceLevelSource>,
}

/// The queries with which the events of a day can be counted again. Evaluate them at the end of the day.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ServiceLevelSource {
    /// The endpoint with the metrics.
    pub endpoint: String,
    /// All events, in PromQL.
    pub total_query: String,
    /// The good events, or the others.
    pub part_query: String,
    /// Whether `part_query` counts the other events.
    pub counts_bad: bool,
}

/// A key figure with its target.
#[derive(Clone, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct KeyFigure {
    /// The application whose document defines it; empty: the store.
    pub application: String,
    /// The environment; empty: none.
    pub environment: String,
    /// The name within the document.
    pub key: String,
    /// For people.
    pub title: String,
    /// The responsible person or team.
    pub owner: String,
    /// `percent`, `hours`, `count`, a currency and the like.
    pub unit: String,
    /// The present value.
    pub value: Option<f64>,
    /// The target.
    pub target: Option<f64>,
    /// `met`, `missed`, `warning` or `critical`; empty without a value or a target.
    pub state: String,
    /// Why there is no value.
    pub problem: String,
}

/// What was agreed and reached in a month.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct ServiceLevelResult {
    /// The tenant.
    pub tenant: String,
    /// Whether the tenant was deleted.
    pub is_deleted: bool,
    /// The name of the objective.
    pub name: String,
    /// The service.
    pub service: String,
    /// The kind of the objective.
    pub kind: String,
    /// The share that was agreed.
    pub agreed: f64,
    /// The share that was reached; none if there were no events.
    pub reached: Option<f64>,
    /// Whether the agreement was kept.
    pub is_kept: bool,
    /// The resulting credit, in percent of the bill.
    pub credit_percent: f64,
    /// What the amounts count.
    pub unit: String,
    /// The good events.
    pub good: u64,
    /// The other events.
    pub bad: u64,
    /// The events during announced maintenance.
    pub excluded: u64,
    /// The time of the month that has passed and was not measured; none if an earlier version has counted it.
    pub unmeasured: Option<Duration>,
    /// What has counted the events, for people; empty if that is not known.
    pub definition: String,
    /// What has changed the result during the month, and why it cannot be measured.
    pub notes: Vec<String>,
}

/// The results of a month.
#[derive(Clone, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct ServiceLevelReport {
    /// The month, such as `2026-11`.
    pub month: String,
    /// Whether the month is over.
    pub is_complete: bool,
    /// Sorted by tenant and name.
    pub results: Vec<ServiceLevelResult>,
    /// The document in the requested format; empty if none was requested.
    pub content: String,
}

/// What a report contains.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReportQuery {
    /// The month (UTC), such as `2026-11`; empty: the present one.
    pub month: String,
    /// Whether it covers all tenants, also deleted ones.
    pub all_tenants: bool,
    /// `html` or `csv`; empty: only the results.
    pub format: String,
}

impl Client {
    /// Returns the objectives of an application; empty: of all applications.
    pub async fn service_levels(&self, application: impl Into<String>) -> Result<ServiceLevels> {
        let request = api::ListServiceLevelsRequest { application: application.into() };
        let call = Call::read("slo list");
        let answer = self.call(call, request, service_level_methods::LIST).await?;
        Ok(ServiceLevels {
            levels: answer.service_levels.into_iter().map(read_level).collect(),
            problems: answer.problems,
        })
    }

    /// Returns an objective, named app/name or app/name@environment.
    pub async fn service_level(&self, name: impl Into<String>) -> Result<ServiceLevelDetails> {
        let request = api::ShowServiceLevelRequest { name: name.into() };
        let call = Call::read("slo show");
        let answer = self.call(call, request, service_level_methods::SHOW).await?;
        let alerts = answer.alerts.into_iter().map(|alert| ServiceLevelAlert {
            severity: alert.severity,
            rate: alert.rate,
            long: Duration::from_millis(alert.long_ms),
            short: Duration::from_millis(alert.short_ms),
            long_rate: alert.long_rate,
            short_rate: alert.short_rate,
            is_firing: alert.firing,
        });
        let days = answer.days.into_iter().map(|day| ServiceLevelDay {
            start: time(day.start_unix_ms),
            good: day.good,
            bad: day.bad,
        });
        let source = answer.source.filter(|source| !source.endpoint.is_empty());
        Ok(ServiceLevelDetails {
            level: read_level(answer.service_level.unwrap_or_default()),
            alerts: alerts.collect(),
            days: days.collect(),
            source: source.map(|source| ServiceLevelSource {
                endpoint: source.endpoint,
                total_query: source.total_query,
                part_query: source.part_query,
                counts_bad: source.counts_bad,
            }),
        })
    }

    /// Returns the key figures of an application; empty: of all, and those of the store. The second part names what is wrong with
    /// documents.
    pub async fn key_figures(
        &self,
        application: impl Into<String>,
    ) -> Result<(Vec<KeyFigure>, Vec<String>)> {
        let request = api::ListKeyFiguresRequest { application: application.into() };
        let call = Call::read("slo kpi");
        let answer = self.call(call, request, service_level_methods::LIST_KEY_FIGURES).await?;
        let figures = answer.figures.into_iter().map(|figure| KeyFigure {
            application: figure.application,
            environment: figure.environment,
            key: figure.key,
            title: figure.title,
            owner: figure.owner,
            unit: figure.unit,
            value: figure.value,
            target: figure.target,
            state: figure.state,
            problem: figure.problem,
        });
        Ok((figures.collect(), answer.problems))
    }

    /// Returns what was agreed for a month, what was reached, and the resulting credits.
    pub async fn service_level_report(&self, query: ReportQuery) -> Result<ServiceLevelReport> {
        let request = api::ServiceLevelReportRequest {
            month: query.month,
            all_tenants: query.all_tenants,
            format: query.format,
        };
        let call = Call::read("slo report");
        let answer = self.call(call, request, service_level_methods::GET_REPORT).await?;
        let results = answer.results.into_iter().map(|result| ServiceLevelResult {
            tenant: result.tenant,
            is_deleted: result.deleted_unix_ms > 0,
            name: result.name,
            service: result.service,
            kind: result.kind,
            agreed: result.agreed,
            reached: result.reached,
            is_kept: result.kept,
            credit_percent: result.credit_percent,
            unit: result.unit,
            good: result.good,
            bad: result.bad,
            excluded: result.excluded,
            unmeasured: result.unmeasured_ms.map(Duration::from_millis),
            definition: result.definition,
            notes: result.notes,
        });
        Ok(ServiceLevelReport {
            month: answer.month,
            is_complete: answer.complete,
            results: results.collect(),
            content: answer.content,
        })
    }
}

fn read_level(level: api::ServiceLevel) -> ServiceLevel {
    ServiceLevel {
        name: level.name,
        service: level.service,
        kind: level.kind,
        target: level.target,
        agreed: Some(level.agreed).filter(|agreed| *agreed > 0.0),
        state: level.state,
        reached: level.reached,
        budget_left: level.budget_left,
        period: Duration::from_millis(level.period_ms),
        unit: level.unit,
        good: level.good,
        bad: level.bad,
        action: level.action,
        problem: level.problem,
        counted: optional_time(level.counted_unix_ms),
        threshold: (level.threshold_ms > 0).then(|| Duration::from_millis(level.threshold_ms)),
        unmeasured: level.unmeasured_ms.map(Duration::from_millis),
    }
}
