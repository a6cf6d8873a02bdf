//! Responses with one document.

use std::time::{Duration, SystemTime};

use bytes::Bytes;
use http::request::Parts;
use http::{HeaderName, HeaderValue, Response, StatusCode};
use meridian_client::config::api::{WatchConfigResponse, WatchDocumentsResponse};
use meridian_client::config::group::{DocumentSource, GroupState, GroupTarget, GroupedDocument};
use meridian_client::relay::AGENT_CREDENTIAL;
use meridian_document_http::response::{self, Document};
use meridian_domain::config::format::{Format, flat, json};
use meridian_http::Body;

use crate::answer::{Problem, with_source};
use crate::definitions::plain;
use crate::feeds::{Feeds, PATIENCE};
use crate::query::DocumentQuery;
use crate::refusal::is_refusal;

/// The time since the agent knew that it had the current document, in milliseconds.
const STALENESS: HeaderName = HeaderName::from_static("meridian-staleness-ms");

/// The origin of a document, and how long ago it was current.
pub fn source(state: &GroupState, document: &GroupedDocument) -> (&'static str, Duration) {
    let lost = state.lost_at.map(|at| at.elapsed());
    match document.source {
        DocumentSource::Disk => {
            let written = document.written.and_then(|at| SystemTime::now().duration_since(at).ok());
            ("disk", written.unwrap_or_default())
        }
        DocumentSource::Member => match lost {
            Some(lost) => ("memory", lost),
            None => ("member", Duration::ZERO),
        },
    }
}

/// Why the agent has no document.
pub fn unavailable(name: &str, state: &GroupState) -> Problem {
    match &state.trouble {
        Some(error) if is_refusal(error) => Problem::of_members(error),
        Some(error) => {
            let problem = Problem::of_members(error);
            let message = format!("{name}: {}", problem.message);
            Problem { status: StatusCode::SERVICE_UNAVAILABLE, message, ..problem }
        }
        None => {
            let text = format!("{name}: no member has answered within {PATIENCE:?}");
            Problem::new(StatusCode::SERVICE_UNAVAILABLE, "UNAVAILABLE", text)
        }
    }
}

/// A document that exists.
pub struct Found {
    pub document: WatchConfigResponse,
    pub body: Bytes,
    /// Where it comes from, and how long ago it was current.
    source: (&'static str, Duration),
}

/// Finds a document. Waits for it if the agent does not have it yet.
pub async fn find(feeds: &Feeds, name: &str, target: &GroupTarget) -> Result<Found, Problem> {
    let reading = feeds.follow(target, vec![name.into()])?;
    let (state, found) = reading.document(name).await;
    let found = found.ok_or_else(|| unavailable(name, &state))?;
    let event = plain(&found.event);
    let document = event.state.as_ref();
    let Some((document, body)) = document.and_then(|it| Some((it, it.body.clone()?))) else {
        let code = document.map_or("", |document| &*document.problem);
        return Err(missing(&event, name, code));
    };
    Ok(Found { document: document.clone(), body, source: source(&state, &found) })
}

/// Why there is no document.
pub fn missing(event: &WatchDocumentsResponse, name: &str, code: &str) -> Problem {
    if code == AGENT_CREDENTIAL {
        return Problem::of_credential(&event.message);
    }
    let status = if event.denied { StatusCode::FORBIDDEN } else { StatusCode::NOT_FOUND };
    Problem::new(status, code, format!("{name}: {}", event.message))
}

/// Serves `GET /v1/config/APPLICATION/DOCUMENT`.
pub async fn get(
    feeds: &Feeds,
    name: &str,
    query: DocumentQuery,
    head: &Parts,
) -> Result<Response<Body>, Problem> {
    let Found { document, body, source: (source, staleness) } =
        find(feeds, name, &query.target).await?;
    if query.staleness_max.is_some_and(|max| staleness > max) {
        let text = format!("{name}: the agent has had no connection for {staleness:.1?}");
        return Err(Problem::new(StatusCode::SERVICE_UNAVAILABLE, "TOO_STALE", text));
    }
    let body = match &*query.format {
        "" | "json" => body,
        name => convert(&body, name)?.into(),
    };
    let tag = response::tag(&body);
    let document = Document {
        body,
        format: query.format,
        revision: Some(document.revision),
        read_revision: document.read_revision,
        sha256: document.sha256,
        masked: document.masked.len(),
        binary: document.binary,
    };
    let mut response = response::response(document, &tag, &head.headers).map(Body::from);
    response.headers_mut().insert(STALENESS, HeaderValue::from(staleness.as_millis() as u64));
    Ok(with_source(response, source))
}

/// Fails if two values have one flat name. Only a member knows which of them is in the higher layer.
pub fn check_flat_names(body: &[u8]) -> Result<(), Problem> {
    let Some(name) = json::read(body).ok().as_ref().and_then(flat::ambiguous_name) else {
        return Ok(());
    };
    let text = format!("the document has {name} both as a name with dots and as a nested value");
    let problem = Problem::new(StatusCode::CONFLICT, "CONFIG_NOT_EXPRESSIBLE", text);
    Err(problem.hint("write it in the same way in all layers, or ask a member"))
}

/// Converts a document to another format.
fn convert(body: &[u8], format: &str) -> Result<String, Problem> {
    let Some(wanted) = Format::named(format) else {
        let text =
            format!("{format:?} is not a format: use json, yaml, toml, properties, env or text");
        return Err(Problem::new(StatusCode::BAD_REQUEST, "MALFORMED_REQUEST", text));
    };
    let value = json::read(body).map_err(|_| {
        let text = "the agent has received a damaged document";
        Problem::new(StatusCode::INTERNAL_SERVER_ERROR, "INTERNAL", text)
    })?;
    if wanted.has_flat_names() {
        check_flat_names(body)?;
    }
    wanted.write_effective(&value).map_err(|why| {
        let text = format!("the document cannot be written as {format}: {why}");
        Problem::new(StatusCode::CONFLICT, "CONFIG_NOT_EXPRESSIBLE", text)
    })
}
