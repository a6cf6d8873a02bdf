//! Tracking for OpenFeature clients, beside the evaluation of flags:
//!
//! ```text
//!   POST /flags/{application}/{environment}/ofrep/v1/track     {"events": [..]}, or one event
//! ```
//!
//! The protocol does not define this path yet. An event has the parameters of OpenFeature's function `track`: name, context and
//! details. An exposure has the name of a flag instead. The answer waits until the events are committed.

use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::extract::{Path, State};
use axum::handler::Handler as _;
use axum::routing::post_service;
use http::header::{CONTENT_TYPE, WWW_AUTHENTICATE};
use http::{HeaderValue, Request, Response, StatusCode};
use meridian_data_plane::service::caller::HttpCallers;
use meridian_data_plane::service::plain_http::read_body_up_to;
use meridian_delivery::service::flags::Placement;
use meridian_domain::experiment::ExperimentRejection;
use meridian_domain::experiment::collect::{BatchId, Event, EventKind, Outcome};
use meridian_domain::flags::Context;
use meridian_member::status::problem::Problem;
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Map, Value, json};

use super::collection::{Collection, Report, work_on};
use super::place;

/// The maximum size of a request.
const REQUEST_BYTES_MAX: usize = 1 << 20;
/// The usual size of an event.
const EVENT_BYTES: usize = 100;

/// The state of the route.
#[derive(Clone)]
struct Tracking {
    events: Arc<Collection>,
    callers: HttpCallers,
}

pub fn router(events: &Arc<Collection>, callers: &HttpCallers) -> Router {
    const PATH: &str = "/flags/{application}/{environment}/ofrep/v1/track";
    let tracking = Tracking { events: Arc::clone(events), callers: callers.clone() };
    Router::new().route(PATH, post_service(track.with_state(tracking)))
}

/// The body of a request: an event, or only a list of them.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Envelope {
    /// Parsed one by one, so that an invalid event does not affect the others.
    events: Option<Vec<Box<RawValue>>>,
    /// With `number`, identifies a request that may be repeated: a text or a number.
    sender: Option<Value>,
    number: Option<u64>,
}

/// The fields that assign an invalid event to its experiments.
#[derive(Debug, Default, Deserialize)]
struct Names {
    name: Option<String>,
    flag: Option<String>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct TrackedEvent {
    id: String,
    /// The name of the event.
    name: String,
    /// The flag whose variant the user has seen.
    flag: String,
    /// The variant that the program got from a split; empty: it got none.
    variant: Option<Box<str>>,
    context: Map<String, Value>,
    details: Details,
    /// In milliseconds since 1970-01-01T00:00:00Z; zero: now.
    timestamp: u64,
}

/// Other details belong to other receivers of the event.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Details {
    value: Option<f64>,
}

async fn track(
    State(tracking): State<Tracking>,
    Path((application, environment)): Path<(String, String)>,
    request: Request<Body>,
) -> Response<Body> {
    match tracking.count(&application, &environment, request).await {
        Ok(counts) => answer(StatusCode::ACCEPTED, &counts),
        Err(problem) => {
            let details = match &problem.hint {
                Some(hint) => format!("{}; {hint}", problem.message),
                None => problem.message.clone(),
            };
            let body = json!({"errorCode": "GENERAL", "errorDetails": details});
            let mut response = answer(problem.status, &body);
            if problem.status == StatusCode::UNAUTHORIZED {
                let scheme = HeaderValue::from_static("Bearer");
                response.headers_mut().insert(WWW_AUTHENTICATE, scheme);
            }
            response
        }
    }
}

fn answer(status: StatusCode, body: &Value) -> Response<Body> {
    let mut response = Response::new(Body::from(body.to_string()));
    *response.status_mut() = status;
    let json = HeaderValue::from_static("application/json");
    response.headers_mut().insert(CONTENT_TYPE, json);
    response
}

fn invalid(what: impl std::fmt::Display) -> ExperimentRejection {
    let what = format!("the events are invalid: {what}");
    ExperimentRejection::Invalid { what }
}

impl Tracking {
    async fn count(
        &self,
        application: &str,
        environment: &str,
        request: Request<Body>,
    ) -> Result<Value, Problem> {
        let (head, body) = request.into_parts();
        // Also read if the request is rejected: otherwise, its connection would be closed, and the next request would fail.
        let body = read_body_up_to(body, REQUEST_BYTES_MAX).await;
        let (ctx, login) = self.callers.context(&head, "x-api-key").await?;
        let (application, environment) = place(application, environment)?;
        let body = body?;
        let (events, batch) = work_on(body.len() / EVENT_BYTES, || read_events(&body))?;
        let report = Report {
            placement: Placement::read(head.uri.query(), &head.headers)?,
            application,
            environment,
            events,
            batch,
        };
        let counted = self.events.count(&ctx, &report).await;
        let counted = counted.map_err(Problem::from);
        self.callers.forget_rejected(&login, &counted);
        let outcomes = counted?;

        let counts = Outcome::ALL.map(|outcome| {
            let count = outcomes.iter().filter(|found| **found == outcome).count();
            (outcome.name(), Value::from(count))
        });
        let rejection = report.events.iter().find_map(|event| event.check().err());
        let details = rejection.map(|first| {
            ("errorDetails", Value::from(first.to_string().trim_start_matches("meridian: ")))
        });
        Ok(counts.into_iter().chain(details).collect())
    }
}

fn read_events(body: &[u8]) -> Result<(Vec<Event>, Option<BatchId>), Problem> {
    let envelope: Envelope = serde_json::from_slice(body).map_err(invalid)?;
    let batch = match (&envelope.sender, envelope.number) {
        (None, None) => None,
        (Some(Value::String(sender)), Some(number)) => Some(BatchId::named(sender, number)),
        (Some(Value::Number(sender)), Some(number)) => {
            Some(BatchId::named(&sender.to_string(), number))
        }
        _ => return Err(invalid("a numbered request needs a `sender` and a `number`").into()),
    };

    let events = match envelope.events {
        Some(all) => all.iter().map(|event| read_event(event.get().as_bytes())).collect(),
        None => vec![read_event(body)],
    };
    // As in gRPC, the sender zero does not number its requests.
    Ok((events, batch.filter(|batch| batch.sender != 0)))
}

fn read_event(text: &[u8]) -> Event {
    readable_event(text).unwrap_or_else(|rejection| {
        let Names { name, flag } = serde_json::from_slice(text).unwrap_or_default();
        Event::invalid(&name.or(flag).unwrap_or_default(), rejection)
    })
}

fn readable_event(text: &[u8]) -> Result<Event, ExperimentRejection> {
    let event: TrackedEvent = serde_json::from_slice(text).map_err(invalid)?;
    let kind = match (event.flag.is_empty(), event.name.is_empty()) {
        (false, true) => EventKind::Exposure { flag: event.flag.into(), variant: event.variant },
        (true, false) => EventKind::Tracked {
            name: event.name.into(),
            value: event.details.value.unwrap_or(1.0),
        },
        _ => return Err(invalid("an event has either a `name` or a `flag`")),
    };
    Ok(Event {
        id: event.id.into(),
        kind,
        at_ms: event.timestamp,
        context: Context::from_json(event.context).map_err(invalid)?,
    })
}
