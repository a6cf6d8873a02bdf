//! The present values of key figures: from Prometheus, and from the history of changes and incidents.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use meridian_domain::config::name::Application;
use meridian_domain::config::query::History;
use meridian_domain::incident::request::ListIncidents;
use meridian_domain::rejection::Rejection;
use meridian_domain::service_level::delivery::{Changes, DAYS, Extent, Own, time_to_mitigate};
use meridian_domain::service_level::figures::{FigureSource, KeyFigure, ListKeyFigures};
use meridian_member::authn::unix_ms;
use meridian_member::pipeline::{Consistency, Pipeline};
use meridian_member::request::RequestContext;
use meridian_member::status::RequestError;
use meridian_member::threads::block_in_place;
use meridian_notifier::prometheus::number;
use meridian_notifier::settings::find_prometheus;
use meridian_notifier::{Client, Endpoint};
use meridian_proto::api::v1::ListKeyFiguresResponse;
use tokio::time::Instant;

use super::wire;

const CALL_TIMEOUT: Duration = Duration::from_secs(5);
/// The number of queries of a request at the same time.
const CALLS_MAX: usize = 8;
/// The time that is kept free before the deadline of the request, for the answer. Queries that take longer have no value.
const REPORT_TIME: Duration = Duration::from_millis(500);
const ENDPOINT: &str = "prometheus";

/// A value, or why there is none.
type Value = Result<f64, String>;

pub struct Figures {
    pipeline: Arc<Pipeline>,
    client: Client,
}

/// What the store knows itself, as far as the caller may see it.
struct OwnFigures {
    changes: Result<Changes, String>,
    time_to_mitigate: Value,
    /// The values that were calculated before.
    known: BTreeMap<Extent, BTreeMap<Own, f64>>,
}

impl Figures {
    pub fn new(pipeline: Arc<Pipeline>) -> Self {
        Self { pipeline, client: Client::new(CALL_TIMEOUT) }
    }

    pub async fn list(
        &self,
        ctx: &RequestContext,
        application: Option<Application>,
    ) -> Result<ListKeyFiguresResponse, RequestError> {
        let pipeline = &self.pipeline;
        let is_all = application.is_none();
        let read = ListKeyFigures(application);
        let found = pipeline.read(ctx, &read, Consistency::Linearizable).await?.content;
        let mut response = ListKeyFiguresResponse {
            problems: found.problems,
            ..ListKeyFiguresResponse::default()
        };
        let is_own = |figure: &KeyFigure| matches!(figure.source, FigureSource::Own(..));
        let mut values: Vec<Option<Value>> = vec![None; found.figures.len()];
        if is_all || found.figures.iter().any(is_own) {
            let mut own = self.own(ctx).await?;
            if is_all {
                let all = block_in_place(|| own.of_tenant());
                response.figures.extend(all.map(|(own, value)| wire::own_figure(own, value)));
            }
            block_in_place(|| {
                for (figure, value) in found.figures.iter().zip(&mut values) {
                    *value = own.value(figure);
                }
            });
        }
        let endpoint = find_prometheus(&pipeline.settings.endpoints, ctx.tenant.as_str(), ENDPOINT);
        let endpoint = endpoint.map_err(|why| why.to_string());
        let deadline = ctx.deadline.checked_sub(REPORT_TIME).unwrap_or(ctx.deadline);
        let mut known = values.into_iter();
        for part in found.figures.chunks(CALLS_MAX) {
            let mut asked = vec![];
            for (figure, value) in part.iter().zip(&mut known) {
                asked.push(self.value(figure, value, &endpoint, deadline));
            }
            let figures = part.iter().zip(join_all(asked).await);
            response.figures.extend(figures.map(|(it, value)| wire::key_figure(it, value)));
        }
        Ok(response)
    }

    /// Reads changes and incidents once for all figures.
    async fn own(&self, ctx: &RequestContext) -> Result<OwnFigures, RequestError> {
        let (pipeline, now_ms) = (&self.pipeline, unix_ms());
        let history = pipeline.read(ctx, &History::default(), Consistency::Serializable).await;
        let history = seen(history.map(|found| found.content), "the history of changes")?;
        let read = ListIncidents { all: true };
        let incidents = pipeline.read(ctx, &read, Consistency::Serializable).await;
        let incidents = seen(incidents.map(|found| found.content), "incidents")?;
        let time_to_mitigate = incidents.and_then(|found| {
            let found = found.iter().map(|stored| &stored.incident);
            let times = found.map(|incident| (incident.started_ms, incident.mitigated_ms));
            time_to_mitigate(times, now_ms).ok_or_else(nothing)
        });
        let changes = block_in_place(|| history.map(|history| Changes::new(history, now_ms)));
        Ok(OwnFigures { changes, time_to_mitigate, known: BTreeMap::new() })
    }

    async fn value(
        &self,
        figure: &KeyFigure,
        known: Option<Value>,
        endpoint: &Result<&Endpoint, String>,
        deadline: Instant,
    ) -> Value {
        match (known, &figure.source) {
            (Some(value), _) => value,
            (None, FigureSource::Query(query)) => {
                self.ask(endpoint.clone()?, query, deadline).await
            }
            (None, _) => Err("the document has no query for it".into()),
        }
    }

    async fn ask(&self, endpoint: &Endpoint, query: &str, deadline: Instant) -> Value {
        let late = || "Prometheus has not answered in time".to_owned();
        // Otherwise each remaining query would still be sent.
        if Instant::now() >= deadline {
            return Err(late());
        }
        let answer = number(&self.client, endpoint, query, unix_ms());
        match tokio::time::timeout_at(deadline, answer).await {
            Ok(Ok(value)) if value.is_finite() => Ok(value),
            Ok(Ok(_)) => Err("the value is not a number".into()),
            Ok(Err(why)) => Err(why.to_string()),
            Err(_) => Err(late()),
        }
    }
}

impl OwnFigures {
    /// The figures of the whole tenant.
    fn of_tenant(&self) -> impl Iterator<Item = (Own, Value)> {
        let changes = self.changes.as_ref().map(|changes| changes.figures(None));
        Own::ALL.into_iter().map(move |own| {
            let value = match (own, &changes) {
                (Own::TimeToMitigate, _) => self.time_to_mitigate.clone(),
                (_, Ok(found)) => found.get(&own).copied().ok_or_else(nothing),
                (_, Err(why)) => Err((*why).clone()),
            };
            (own, value)
        })
    }

    /// The value of a figure in the unit of its document; `None` if the store does not know it.
    fn value(&mut self, figure: &KeyFigure) -> Option<Value> {
        let FigureSource::Own(own, extent) = &figure.source else {
            return None;
        };
        if *own == Own::TimeToMitigate {
            return Some(Err(
                "incidents belong to the tenant and not to an application; add a query for it"
                    .into(),
            ));
        }
        let changes = match &self.changes {
            Ok(changes) => changes,
            Err(why) => return Some(Err(why.clone())),
        };
        let found = self.known.entry(extent.clone());
        let found = found.or_insert_with(|| changes.figures(Some(extent)));
        let value = found.get(own).copied().ok_or_else(nothing);
        Some(value.and_then(|value| own.in_unit(value, &figure.unit)))
    }
}

fn nothing() -> String {
    format!("there was none in the last {DAYS} days")
}

/// What a caller sees. Without the permission for it, only the figures about it have no value.
fn seen<T>(found: Result<T, RequestError>, what: &str) -> Result<Result<T, String>, RequestError> {
    match found {
        Ok(found) => Ok(Ok(found)),
        Err(RequestError::Rejection(Rejection::PermissionDenied | Rejection::Forbidden { .. })) => {
            Ok(Err(format!("you may not see {what}")))
        }
        Err(error) => Err(error),
    }
}
