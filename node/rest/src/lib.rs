//! Meridian's REST API below `/v1`: configuration, changes, schemas, tenants and access.
//!
//! ```text
//!   GET /v1/config/checkout/limits?environment=prod
//!     -> route    finds the gRPC method
//!     -> bind     converts path, query, headers and body to its request message
//!     -> the gRPC services of this member
//!     -> answer   converts the response to a document or JSON, and errors to a problem with code and hint
//!        events   does the same for streams
//! ```
//!
//! Like the [gateway](meridian_data_plane::service::gateway) it calls the gRPC services, so their rules cannot be bypassed. `/v1/openapi.json`
//! describes the API and is generated from the same routes and the schema of the messages ([`openapi`]).

pub mod answer;
pub mod bind;
pub mod constraints;
mod csv;
pub mod events;
mod file;
pub mod media;
pub mod message;
mod open;
pub mod openapi;
mod readable;
pub mod route;
pub mod schema;
mod shared_events;
pub mod store_routes;

#[cfg(test)]
mod problem_tests;

use std::sync::{Arc, LazyLock};

use axum::Router;
use axum::body::Body;
use axum::extract::{RawPathParams, State};
use axum::handler::Handler as _;
use axum::routing::{MethodFilter, get, on_service};
use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, Method, Request, Response, StatusCode};
use meridian_data_plane::service::dispatch::Grpc;
use meridian_data_plane::service::gateway::response::Messages;
use meridian_data_plane::service::gateway::{call, request};
use meridian_data_plane::service::logins::SessionCache;
use meridian_data_plane::service::plain_http::{error_response, read_body_up_to, rejection};
use meridian_data_plane::service::{MESSAGE_BYTES_MAX, pages};
use meridian_document_http::sdk::PROCESSES_HEADER;
use meridian_domain::limits::CHANGE_MESSAGE_BYTES_MAX;
use meridian_member::authn::credentials::Peer;
use meridian_member::context::{STALENESS_KEY, STALENESS_MAX_KEY};
use meridian_member::status::problem::{HttpError, Problem};
use prost_reflect::MethodDescriptor;
use tonic::Status;

use self::route::{Answer, Route};

/// The state of the routes.
#[derive(Clone)]
pub struct RestState {
    /// The gRPC services.
    pub grpc: Grpc,
    /// Sessions of HTTP Basic credentials.
    pub logins: Arc<SessionCache>,
}

pub fn router(inside: &RestState, routes: Vec<&'static Route>) -> Router {
    let mut router = Router::new();
    for route in routes.iter().copied() {
        let Some(filter) = filter(route.verb) else {
            continue;
        };
        let serve = move |State(inside): State<RestState>, path: RawPathParams, request| async move {
            let path: Vec<_> =
                path.iter().map(|(name, text)| (name.to_owned(), text.to_owned())).collect();
            serve(inside, route, &path, request).await
        };
        router = router.route(route.path, on_service(filter, serve.with_state(inside.clone())));
    }

    // Few members are ever asked for the description.
    let describe = move || Bytes::from(openapi::document(&routes).to_string());
    let description = Arc::new(LazyLock::new(describe));
    router
        .route("/v1/openapi.json", get(async move || openapi::show(Bytes::clone(&description))))
        .method_not_allowed_fallback(async || rejection(HttpError::MethodNotAllowed))
}

fn filter(verb: &str) -> Option<MethodFilter> {
    MethodFilter::try_from(verb.parse::<Method>().ok()?).ok()
}

async fn serve(
    inside: RestState,
    route: &'static Route,
    path: &[(String, String)],
    request: Request<Body>,
) -> Response<Body> {
    match answer(inside, route, path, request).await {
        Ok(response) => response,
        Err(problem) => error_response(&problem),
    }
}

async fn answer(
    inside: RestState,
    route: &'static Route,
    path: &[(String, String)],
    request: Request<Body>,
) -> Result<Response<Body>, Problem> {
    let (head, body) = request.into_parts();
    let route = match route.events {
        Some(events) if media::accepts(&head.headers, "text/event-stream") => events,
        _ => route,
    };
    let method = method(route).ok_or(HttpError::NoSuchPath)?;
    let limit =
        if route.service == "ChangeService" { CHANGE_MESSAGE_BYTES_MAX } else { MESSAGE_BYTES_MAX };
    let body = read_body_up_to(body, limit).await?;
    let mut query = bind::parameters(&head.uri)?;
    if route.answer == Answer::Events
        && let Some(known) = events::last_event_id(&head.headers)?
    {
        query.retain(|(name, _)| !matches!(&**name, "known_revision" | "known_sum"));
        query.push(("known_revision".into(), known.revision.to_string()));
        query.push(("known_sum".into(), known.sum.to_string()));
    }
    if route.answer == Answer::File
        && !query.iter().any(|(name, text)| name == "format" && !text.is_empty())
    {
        return Err(HttpError::Malformed("the parameter `format` is missing".into()).into());
    }
    let staleness_max = bind::take_staleness(route, &mut query)?;
    let message = bind::bind(route, &method.input(), path, &query, &head.headers, &body)?;
    let peer = head.extensions.get::<Arc<Peer>>();
    let (mut metadata, _) =
        request::metadata(&head.headers).map_err(|rejection| Problem::from(&rejection))?;
    if matches!(route.answer, Answer::Events | Answer::DocumentEvents) {
        // A member that has lost the others cannot know whether a document has changed.
        let header = HeaderName::from_static("hasleader");
        metadata.entry(header).or_insert(HeaderValue::from_static("true"));
    }
    if let Some(staleness_max) = staleness_max {
        metadata.insert(STALENESS_MAX_KEY, staleness_max);
    }
    pages::without_password(&head.headers, &mut metadata);
    let login = inside
        .logins
        .exchange(&inside.grpc, &mut metadata, peer)
        .await
        .map_err(|rejection| Problem::from(&rejection))?;
    let shown = if route.answer == Answer::Table && media::accepts(&head.headers, "text/csv") {
        let peer = peer.map(Arc::clone);
        let caller = csv::Caller { grpc: inside.grpc, metadata, peer };
        csv::response(caller, route, &method, message, &head.uri).await
    } else {
        let path = format!("/{}", route.call());
        let answered = call(inside.grpc, &path, metadata, peer, &message).await;
        let format = query.into_iter().find(|(name, _)| name == "format");
        let format = format.map(|(_, value)| value).unwrap_or_default();
        show(route, &method, answered, format, &head.headers).await
    };
    if let (Some(login), Err(problem)) = (login, &shown)
        && problem.status == StatusCode::UNAUTHORIZED
    {
        inside.logins.remove(&login);
    }
    shown
}

async fn show(
    route: &Route,
    method: &MethodDescriptor,
    mut answered: Messages,
    format: String,
    headers: &HeaderMap,
) -> Result<Response<Body>, Problem> {
    let form = match route.answer {
        Answer::Events => Some(events::Form::Document { format: format.clone() }),
        Answer::DocumentEvents => Some(events::Form::Documents),
        Answer::Notifications => Some(events::Form::Notifications),
        _ => None,
    };
    if let Some(form) = form
        && answered.error_status().is_none()
    {
        return Ok(events::stream(answered, method.output(), form, headers));
    }
    let message = only_message(&mut answered).await?;
    let mut response = answer::show(route.answer, message, &method.output(), &format, headers)?;
    if let Some(staleness) = answered.staleness() {
        response.headers_mut().insert(STALENESS_KEY, staleness);
    }
    if (route.service, route.method) == ("InstanceService", "Report") {
        response.headers_mut().insert(PROCESSES_HEADER, HeaderValue::from_static("true"));
    }
    Ok(response)
}

/// The message of a unary call.
async fn only_message(answered: &mut Messages) -> Result<Bytes, Problem> {
    if let Some(refused) = answered.error_status() {
        return Err(Problem::from(refused));
    }
    let message = answered.next().await.map_err(|rejection| Problem::from(&rejection))?;
    let message =
        message.ok_or_else(|| Problem::from(&Status::internal("the service sent no response")))?;
    // The status comes after the message.
    while let Some(_more) = answered.next().await.map_err(|rejection| Problem::from(&rejection))? {}
    Ok(message)
}

/// The gRPC method of a route.
pub fn method(route: &Route) -> Option<MethodDescriptor> {
    let pool = meridian_proto::descriptors();
    let service = pool.get_service_by_name(&format!("meridian.v1.{}", route.service))?;
    service.methods().find(|method| method.name() == route.method)
}
