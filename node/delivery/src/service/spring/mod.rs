//! The API of a Spring Cloud Config server, below `/spring`. A Spring Boot service only has to change its URL.
//!
//! ```text
//!   GET /spring/checkout/prod
//!     -> path         parses the path
//!     -> environment  reads property sources: the layers of documents in the environments of the profiles
//!     -> flat         converts values to flat property names; placeholder: replaces `${..}`
//!     -> body         writes JSON, properties, YAML and files exactly like Spring's server
//! ```
//!
//! Reads go through the pipeline, so access control, limits and auditing apply. Clients authenticate with HTTP Basic, a
//! `Bearer` token or `X-Config-Token`.
//! `meridian/tests/spring_clients/run.py` compares what Spring Boot receives from here and from Spring's server.
//!
//! Deliberately absent, because Spring's clients do not use it:
//! - encryption keys: it answers like a server without a key;
//! - `/monitor`, the webhook of git repositories: there is no repository;
//! - `If-Modified-Since` for files: HTTP allows servers to ignore it, and with a resolution of seconds it would miss
//!   the second of two changes;
//! - `Accept-Charset`: text is always UTF-8. Old clients list all charsets they know, including UTF-8.

pub mod body;
pub mod environment;
pub mod file;
pub mod name;
pub mod path;
pub mod placeholder;

use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::handler::Handler as _;
use axum::routing::any_service;
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Method, Response, StatusCode, header};
use meridian_data_plane::service::caller::HttpCallers;
use meridian_document_http::placement::Placement;
use meridian_domain::config::format::flat;
use meridian_domain::config::rejection::ConfigRejection;
use meridian_domain::text::excerpt;
use meridian_member::pipeline::{LongWork, Pipeline};
use meridian_member::request::RequestContext;
use meridian_member::status::RequestError;
use meridian_member::status::problem::{HttpError, Problem};
use meridian_rest::bind;
use serde_json::json;

use self::environment::{Sources, SourcesError};
use self::file::{File, FileRequest};
use self::path::{EnvironmentRequest, MergedFormat, PathError, SpringRequest};

/// The prefix of all paths.
pub const PREFIX: &str = "/spring/";
/// The media type that requests the origin of each value.
const WITH_ORIGINS: &str = "application/vnd.spring-cloud.config-server.v2+json";
/// Larger configuration is not written on a thread that serves connections.
const LIGHT_BYTES_MAX: usize = 64 << 10;
const JSON: &str = "application/json";
const TEXT: &str = "text/plain;charset=UTF-8";
/// The hint for requests that are not authenticated. Clients print it with their error.
const CREDENTIALS: &str = "set spring.cloud.config.username and spring.cloud.config.password, or spring.cloud.config.token";
const MISSING_FILE: &str =
    "check the name, and that the caller may read the layer to which the file was imported";

/// The state of the routes.
#[derive(Clone)]
pub struct Spring {
    pipeline: Arc<Pipeline>,
    callers: HttpCallers,
}

impl Spring {
    pub fn new(pipeline: Arc<Pipeline>, callers: HttpCallers) -> Self {
        Self { pipeline, callers }
    }
}

pub fn router(spring: Spring) -> Router {
    Router::new().route("/spring/{*path}", any_service(serve.with_state(spring)))
}

async fn serve(State(spring): State<Spring>, request: Request) -> Response<Body> {
    // Only text to encrypt or decrypt is posted. That is not supported, so the body is not read.
    let (head, _) = request.into_parts();
    match spring.answer(&head).await {
        Ok(response) => response,
        Err(problem) => refusal(&problem, head.uri.path()),
    }
}

impl Spring {
    async fn answer(&self, head: &Parts) -> Result<Response<Body>, Problem> {
        let path = head.uri.path().strip_prefix(PREFIX).unwrap_or_default();
        let query = bind::parameters(&head.uri)?;
        let parameter = |name: &str| query.iter().find(|(given, _)| given == name);
        let requested = path::read(path, parameter("useDefaultLabel").is_some()).map_err(
            |error| match error {
                PathError::NotFound => HttpError::NoSuchPath,
                PathError::Invalid => invalid(),
            },
        )?;
        let posts = matches!(requested, SpringRequest::Key) && !path.ends_with("/status");
        let fits = match head.method {
            Method::GET | Method::HEAD => !posts,
            Method::POST => posts,
            _ => false,
        };
        if !fits {
            return Err(HttpError::MethodNotAllowed.into());
        }
        let resolve = parameter("resolvePlaceholders").is_none_or(|(_, value)| value != "false");
        Ok(match requested {
            SpringRequest::Key => no_key("NO_KEY", "No key was installed for encryption service"),
            SpringRequest::PublicKey => no_key("NOT_FOUND", "No public key available"),
            SpringRequest::Health if !self.pipeline.joining.is_complete() => {
                let mut down = shown(JSON, json!({"status": "DOWN"}).to_string());
                *down.status_mut() = StatusCode::SERVICE_UNAVAILABLE;
                down
            }
            SpringRequest::Health => shown(JSON, json!({"status": "UP"}).to_string()),
            SpringRequest::Environment(wanted) => {
                let origins = accepts(&head.headers, WITH_ORIGINS);
                let mut read = self.read(head, &wanted).await?;
                read.1.limit_default_profile();
                let kind = if origins { WITH_ORIGINS } else { JSON };
                let write = |sources: &Sources| body::environment(&wanted, sources, origins);
                shown(kind, self.write(&read, write).await?)
            }
            SpringRequest::Merged(wanted, form) => {
                let read = self.read(head, &wanted).await?;
                self.write(&read, |sources| merged(&wanted, sources, form, resolve)).await??
            }
            SpringRequest::File(wanted, path) => {
                let mut read = self.read(head, &wanted).await?;
                let found = Box::pin(self.find_file(head, &read, &wanted, &path)).await?;
                if let File::Text(text) = &found {
                    read.1.bytes += text.len();
                }

                let as_bytes = accepts(&head.headers, "application/octet-stream");
                let write =
                    |sources: &Sources| file(sources, found, resolve && !as_bytes, as_bytes);
                self.write(&read, write).await??
            }
        })
    }

    async fn find_file(
        &self,
        head: &Parts,
        (ctx, sources): &(RequestContext, Sources),
        wanted: &EnvironmentRequest,
        path: &str,
    ) -> Result<File, Problem> {
        let placement =
            &Placement::read(head.uri.query(), &head.headers).map_err(RequestError::from)?;
        let request = FileRequest { pipeline: &self.pipeline, ctx, wanted, placement, sources };
        let found = request.find(path).await.map_err(|error| problem(error, wanted))?;
        found.ok_or_else(|| {
            let missing = ConfigRejection::NotFound { what: "file", name: excerpt(path).into() };
            Problem { hint: Some(MISSING_FILE.into()), ..RequestError::from(missing).into() }
        })
    }

    /// Writes a response. Placeholders can make this take long.
    async fn write<T: Send>(
        &self,
        (ctx, sources): &(RequestContext, Sources),
        write: impl FnOnce(&Sources) -> T + Send,
    ) -> Result<T, Problem> {
        if sources.bytes <= LIGHT_BYTES_MAX {
            return Ok(write(sources));
        }
        let written = self.pipeline.at_low_priority(ctx, LongWork::Reads, || write(sources)).await;
        written.map_err(Problem::from)
    }

    async fn read(
        &self,
        head: &Parts,
        wanted: &EnvironmentRequest,
    ) -> Result<(RequestContext, Sources), Problem> {
        let (ctx, login) = self.callers.context(head, "x-config-token").await?;
        let placement =
            Placement::read(head.uri.query(), &head.headers).map_err(RequestError::from)?;
        let read = environment::read(&self.pipeline, &ctx, wanted, &placement).await;
        let sources = read.map_err(|error| problem(error, wanted));
        self.callers.forget_rejected(&login, &sources);
        Ok((ctx, sources?))
    }
}

fn problem(error: SourcesError, wanted: &EnvironmentRequest) -> Problem {
    match error {
        SourcesError::UnknownLabel => ConfigRejection::NotFound {
            what: "label",
            name: wanted.label.clone().unwrap_or_default(),
        }
        .into(),
        SourcesError::TooManyNames => invalid().into(),
        SourcesError::Request(refusal) => Problem::from(refusal),
    }
}

fn merged(
    wanted: &EnvironmentRequest,
    sources: &Sources,
    form: MergedFormat,
    resolve: bool,
) -> Result<Response<Body>, Problem> {
    if !sources.known && wanted.application.contains('-') {
        // `checkout-prod-eu.yml` means the profile `eu` of `checkout-prod`. An empty response would be wrong for a
        // client that means the profile `prod-eu` of `checkout`.
        let why = "the application does not exist; in this form of the path a profile cannot contain a hyphen";
        return Err(HttpError::Malformed(why.into()).into());
    }
    let mut properties = flat::merge(sources.all.iter().map(|source| source.entries.as_slice()));
    if resolve {
        properties = placeholder::resolve(&properties).map_err(malformed)?;
    }
    let text = body::merged(&properties, form);
    let kind = if form == MergedFormat::Json { JSON } else { TEXT };
    Ok(shown(kind, text))
}

fn file(
    sources: &Sources,
    found: File,
    resolve: bool,
    as_bytes: bool,
) -> Result<Response<Body>, Problem> {
    let all = flat::merge(sources.all.iter().map(|source| source.entries.as_slice()));
    let text = match found {
        File::Text(text) if resolve => placeholder::in_text(&text, &all).map_err(malformed)?,
        File::Text(text) => text,
        File::Document(mut value, format) => {
            if resolve {
                value = placeholder::in_value(&value, &all).map_err(malformed)?;
            }
            format.write(&value).map_err(malformed)?
        }
    };
    let kind = if as_bytes { "application/octet-stream" } else { TEXT };
    Ok(shown(kind, text))
}

fn malformed(why: impl std::fmt::Display) -> Problem {
    HttpError::Malformed(why.to_string()).into()
}

fn invalid() -> HttpError {
    HttpError::Malformed("Invalid Request".into())
}

fn accepts(headers: &HeaderMap, kind: &str) -> bool {
    let mut all = headers.get_all(header::ACCEPT).iter();
    all.any(|value| value.to_str().is_ok_and(|text| text.contains(kind)))
}

fn shown(kind: &'static str, body: String) -> Response<Body> {
    let mut response = Response::new(Body::from(body));
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(kind));
    let exact = HeaderValue::from_static("nosniff");
    headers.insert(header::X_CONTENT_TYPE_OPTIONS, exact);
    response
}

fn no_key(status: &str, description: &str) -> Response<Body> {
    let body = json!({"status": status, "description": description});
    let mut response = shown(JSON, body.to_string());
    *response.status_mut() = StatusCode::NOT_FOUND;
    response
}

/// An error in the format of Spring's server, with Meridian's code and hint.
fn refusal(problem: &Problem, path: &str) -> Response<Body> {
    let is_unauthenticated = problem.status == StatusCode::UNAUTHORIZED;
    let hint = problem.hint.as_deref();
    let body = json!({
        "status": problem.status.as_u16(),
        "error": problem.status.canonical_reason(),
        "message": problem.message,
        "path": path,
        "code": problem.code,
        "hint": hint.or(is_unauthenticated.then_some(CREDENTIALS)),
    });
    let mut response = shown(JSON, body.to_string());
    *response.status_mut() = problem.status;
    if is_unauthenticated {
        let way = HeaderValue::from_static("Basic realm=\"meridian\"");
        response.headers_mut().insert(header::WWW_AUTHENTICATE, way);
    }
    response
}
