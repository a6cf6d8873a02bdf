//! The API of Vault's KV engine (version 2) with its JWT and Kubernetes logins. Programs that use a client of Vault only have to change
//! its URL.
//!
//! ```text
//!   GET  secret/data/shop/db          the secrets shop/db/.. as the keys of one object          [`engine`]
//!   GET  secret/subkeys/shop/db       the same without values
//!   GET  secret/metadata/shop/db      its versions
//!   LIST secret/metadata/shop         the next parts of the names
//!   POST, PUT, PATCH, DELETE          the same paths: all keys in one write                     [`write`]
//!   POST auth/MOUNT/login             verifies a JWT, and returns it as the token               [`auth`]
//!        auth/token/..                lookup-self, renew-self, revoke-self, create
//!   GET  sys/mounts, sys/internal/ui/mounts/..    how clients recognise the engine              [`mounts`]
//!   GET  sys/health, sys/seal-status, sys/leader, sys/init    without a token, for probes       [`system`]
//! ```
//!
//! The paths are below `/vault/v1`, and below `/vault` and `/v1` for clients that replace or drop the path of their URL.
//!
//! `X-Vault-Token` is a token of Meridian, and `X-Vault-Namespace` an environment. Each value needs the permission `reveal`
//! and is recorded like any other read of a secret; a warning says how many keys are left out without the permission.
//!
//! Deliberately absent: Vault's policies and roles, other engines and logins, and wrapped responses.
//! `meridian/tests/vault_clients/run.py` uses published clients, and compares the answers with those of Vault.

mod answer;
mod auth;
mod engine;
mod inheritance;
mod mounts;
mod system;
mod write;

use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::handler::Handler as _;
use axum::routing::any_service;
use http::request::Parts;
use http::{Method, Response, StatusCode};
use meridian_data_plane::service::caller::HttpCallers;
use meridian_data_plane::service::plain_http::{read_body, rejection};
use meridian_delivery::Programs;
use meridian_domain::config::name::Environment;
use meridian_member::pipeline::Pipeline;
use meridian_member::request::RequestContext;
use meridian_member::status::problem::{HttpError, Problem};
use meridian_rest::bind;
use meridian_server::feature::Setup;
use serde_json::{Map, Value as Json};

use self::answer::{Answer, malformed};
use self::engine::Content;
use self::mounts::{Mount, Mounts};
use crate::Feature;

/// What can stand before the paths of Vault, the longest first.
const PREFIXES: [&str; 3] = ["/vault/v1/", "/vault/", "/v1/"];
/// The header with the token.
const TOKEN_HEADER: &str = "x-vault-token";

pub const FEATURE: Feature = Feature { install, routes: &[] };

fn install(member: &mut Setup, _: &Arc<Programs>) {
    let pipeline = member.pipeline();
    member.add_http(|callers, paths| {
        let vault = Vault::new(pipeline, callers.clone());
        paths.add_api(router(vault.clone()));
        paths.wrappers.push(Box::new(|all| with_short_paths(all, vault)));
    });
}

/// The state of the routes.
#[derive(Clone)]
pub struct Vault {
    pipeline: Arc<Pipeline>,
    callers: HttpCallers,
    mounts: Arc<Mounts>,
}

/// An object in an environment.
struct Target {
    path: String,
    environment: Option<Environment>,
}

/// The query of a request.
struct Parameters(Vec<(String, String)>);

/// The JSON body of a request.
type Fields = Map<String, Json>;

impl Vault {
    pub fn new(pipeline: Arc<Pipeline>, callers: HttpCallers) -> Self {
        let mounts = Arc::new(Mounts::new(&pipeline.settings.access.vault_mounts));
        Self { pipeline, callers, mounts }
    }
}

pub fn router(vault: Vault) -> Router {
    Router::new().route("/vault/{*path}", any_service(serve.with_state(vault)))
}

/// Serves the paths of Vault below `/v1` that no route of Meridian has. A request with a token of Vault is answered here whatever its
/// mount is, because its client would take the usual status 404 for a missing secret.
pub fn with_short_paths(router: Router, vault: Vault) -> Router {
    router.fallback(move |request: Request| async move {
        let is_for_vault = request.uri().path().strip_prefix("/v1/").is_some_and(|path| {
            path.starts_with("auth/")
                || path.starts_with("sys/")
                || vault.mounts.find(path).is_some()
                || request.headers().contains_key(TOKEN_HEADER)
        });
        if is_for_vault {
            serve(State(vault), request).await
        } else {
            rejection(HttpError::NoSuchPath)
        }
    })
}

impl Parameters {
    fn get(&self, name: &str) -> Option<&str> {
        let mut given = self.0.iter().filter(|(given, _)| given == name);
        given.next().map(|(_, value)| value.as_str())
    }

    /// Zero if it is missing.
    fn number(&self, name: &str) -> Result<u64, Problem> {
        match self.get(name) {
            None | Some("") => Ok(0),
            Some(text) => {
                text.parse().map_err(|_| malformed(&format!("the {name} is not a number")))
            }
        }
    }

    /// Like Vault, this rejects values that it does not understand.
    fn is_true(&self, name: &str) -> Result<bool, Problem> {
        match self.get(name).map(str::to_ascii_lowercase).as_deref() {
            None | Some("" | "0" | "f" | "false") => Ok(false),
            Some("1" | "t" | "true") => Ok(true),
            Some(_) => Err(malformed(&format!("{name} is neither true nor false"))),
        }
    }
}

async fn serve(State(vault): State<Vault>, request: Request) -> Response<Body> {
    let (head, body) = request.into_parts();
    let answer = vault.answer(&head, body).await;
    answer.unwrap_or_else(|problem| Answer::of_problem(&problem, is_write(&head))).into_response()
}

fn is_write(head: &Parts) -> bool {
    matches!(head.method, Method::POST | Method::PUT | Method::PATCH | Method::DELETE)
}

impl Vault {
    async fn answer(&self, head: &Parts, body: Body) -> Result<Answer, Problem> {
        let whole = head.uri.path();
        let path =
            PREFIXES.iter().find_map(|prefix| whole.strip_prefix(prefix)).unwrap_or_default();
        let path = decoded(path)?;
        let parameters = Parameters(bind::parameters(&head.uri)?);
        if !is_write(head) && !matches!(head.method.as_str(), "GET" | "HEAD" | "LIST") {
            return Err(HttpError::MethodNotAllowed.into());
        }
        if wants_wrapping(head) {
            return Err(malformed(
                "responses cannot be wrapped in a one-time token: leave out X-Vault-Wrap-TTL (vault: -wrap-ttl)",
            ));
        }
        if let Some(answer) = self.answer_probe(head, &path, &parameters)? {
            return Ok(answer);
        }
        if auth::is_login(&path) {
            return self.log_in(head, body).await;
        }
        let (mut ctx, login) = self.callers.context(head, TOKEN_HEADER).await?;
        ctx.allows_stale = !is_write(head);
        let answer = if let Some(operation) = path.strip_prefix("auth/token/") {
            self.answer_token(&ctx, head, operation, body).await
        } else if let Some((mount, rest)) = self.mounts.find(&path) {
            self.answer_engine(&ctx, head, body, mount, rest, &parameters).await
        } else {
            self.answer_system(&ctx, head, &path).await
        };
        self.callers.forget_rejected(&login, &answer);
        answer
    }

    async fn answer_engine(
        &self,
        ctx: &RequestContext,
        head: &Parts,
        body: Body,
        mount: &Mount,
        path: &str,
        parameters: &Parameters,
    ) -> Result<Answer, Problem> {
        let (operation, path) = path.split_once('/').unwrap_or((path, ""));
        let target = Target { path: mount.object_path(path), environment: environment(head)? };
        if is_write(head) {
            self.authenticate(ctx).await?;
            let fields = fields(&read_body(body).await?)?;
            return self.write(ctx, target, &head.method, operation, fields).await;
        }
        let lists = head.method.as_str() == "LIST" || parameters.is_true("list")?;
        match (operation, lists) {
            ("metadata", true) => self.list(ctx, &target).await,
            ("metadata", false) => self.metadata(ctx, &target).await,
            ("data", false) => {
                self.read(ctx, &target, parameters.number("version")?, Content::Values).await
            }
            ("subkeys", false) => {
                let content = Content::Subkeys { depth: parameters.number("depth")? };
                self.read(ctx, &target, parameters.number("version")?, content).await
            }
            _ => {
                self.authenticate(ctx).await?;
                // The answer of Vault to clients of version 1.
                let warning =
                    "the engine has version 2: read MOUNT/data/PATH, and list MOUNT/metadata/PATH";
                Ok(Answer::data(&Json::Null)
                    .with_warning(warning)
                    .with_status(StatusCode::NOT_FOUND))
            }
        }
    }
}

/// Parses a body. The error does not quote it, because it contains secrets.
fn fields(body: &[u8]) -> Result<Fields, Problem> {
    if body.trim_ascii().is_empty() {
        return Ok(Fields::new());
    }
    let found: Result<Option<Fields>, _> = serde_json::from_slice(body);
    found.map(Option::unwrap_or_default).map_err(|_| malformed("the body is not a JSON object"))
}

/// A number in a body, which some clients send as a text.
fn number(fields: &Fields, name: &str) -> Result<Option<u64>, Problem> {
    let Some(value) = fields.get(name).filter(|value| !value.is_null()) else {
        return Ok(None);
    };
    let found = value.as_u64().or_else(|| value.as_str()?.parse().ok());
    found.map(Some).ok_or_else(|| malformed(&format!("{name} is not a number")))
}

/// A duration in a body, in seconds: a number, or a text such as `20m`. Zero if it is missing.
fn seconds(fields: &Fields, name: &str) -> Result<u64, Problem> {
    let text = fields.get(name).and_then(Json::as_str);
    match text.map(|text| (text, humantime::parse_duration(text))) {
        Some(("", _)) => Ok(0),
        Some((_, Ok(duration))) => Ok(duration.as_secs()),
        _ => Ok(number(fields, name)?.unwrap_or_default()),
    }
}

/// Whether the client expects a one-time token instead of the secret, for example to write it to the log of a CI job.
fn wants_wrapping(head: &Parts) -> bool {
    let seconds = head.headers.get("x-vault-wrap-ttl");
    seconds.is_some_and(|value| !matches!(value.as_bytes(), b"" | b"0" | b"0s"))
}

fn decoded(path: &str) -> Result<String, Problem> {
    let text = percent_encoding::percent_decode_str(path).decode_utf8();
    text.map(String::from).map_err(|_| malformed("the path is not UTF-8"))
}

/// The environment in the header for Vault's namespaces.
fn environment(head: &Parts) -> Result<Option<Environment>, Problem> {
    let Some(value) = head.headers.get("x-vault-namespace") else {
        return Ok(None);
    };
    let name = value.to_str().unwrap_or_default().trim_matches('/');
    if name.is_empty() {
        return Ok(None);
    }
    let name = Environment::new(name).map_err(|_| malformed("the namespace is no environment"))?;
    Ok(Some(name))
}
