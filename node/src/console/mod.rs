//! The web console: its files ([`files`]) and the sign-ins of browsers ([`session`], [`oidc`]).
//!
//! ```text
//!   GET  /                          leads to the page
//!   GET  /ui/                       the page
//!   GET  /ui/a/<build>/<path>       its scripts, styles and fonts, and the manual
//!   GET  /ui/session                what the sign-in form needs to know
//!   POST /ui/session                credentials of a form    -> cookie, and a session for each tenant
//!   POST /ui/session/renew          cookie                   -> new cookie and sessions
//!   POST /ui/session/end            ends the sign-ins on all members, and deletes the cookie
//!   POST /ui/session/oidc           -> the URL of the identity provider
//!   GET  /ui/session/callback       from the identity provider, back to the page
//!   POST /ui/session/command-line   cookie and code          -> confirms a login of the command line
//!   POST /ui/login, /ui/logout      for the command line     -> its code, then its session; the end of the session
//! ```
//!
//! All addresses in responses are relative, so that a proxy can serve the member below a path of its own.
//!
//! The page uses the public API like any client, with a session in the header `Authorization`. The cookie only opens the paths
//! below `/ui/session`, and only for the page itself, so no foreign page can use the sign-in of a user.

mod command_line;
mod cookie;
pub mod files;
mod oidc;
mod refusal;
mod session;

use std::path::Path;
use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::extract::{Path as UrlPath, Request, State};
use axum::middleware::{Next, from_fn};
use axum::response::Redirect;
use axum::routing::{any, get, post};
use http::{HeaderValue, Response, StatusCode, header};
use meridian_data_plane::service::plain_http::{error_response, rejection};
use meridian_delivery::Programs;
use meridian_member::authn::credentials::Peer;
use meridian_member::pipeline::Pipeline;
use meridian_member::status::problem::{HttpError, Problem};
use meridian_server::feature::Setup;

use self::files::ConsoleFiles;
use self::oidc::Providers;
use self::refusal::problem as foreign_page;
use crate::Feature;

/// The content security policy: nothing from other hosts, no inline scripts or styles, no frames.
const POLICY: HeaderValue = HeaderValue::from_static(
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; font-src 'self'; \
     connect-src 'self'; worker-src 'self'; frame-ancestors 'none'; base-uri 'none'; form-action 'self'; \
     require-trusted-types-for 'script'; trusted-types svelte-trusted-html meridian",
);

pub const FEATURE: Feature = Feature { install, routes: &[] };

fn install(member: &mut Setup, _: &Arc<Programs>) {
    if member.pipeline.settings.console.enabled {
        let console = router(Console::new(member.pipeline()));
        member.add_http(|_, paths| paths.others = std::mem::take(&mut paths.others).merge(console));
    }
}

/// The state of the routes. Cheap to clone.
#[derive(Clone)]
pub struct Console {
    pipeline: Arc<Pipeline>,
    files: Arc<ConsoleFiles>,
    providers: Arc<Providers>,
}

impl Console {
    /// Creates the console of a member. If its directory cannot be read, the built-in files are used.
    pub fn new(pipeline: Arc<Pipeline>) -> Self {
        let settings = &pipeline.settings.console;
        let files = match settings.dir.as_str() {
            "" => ConsoleFiles::built_in(),
            dir => match ConsoleFiles::read(Path::new(dir)) {
                Ok(files) => Arc::new(files),
                Err(error) => {
                    tracing::error!(dir, %error, "cannot read the directory of --console-dir");
                    ConsoleFiles::built_in()
                }
            },
        };
        let client = pipeline.authn.issuers.client().clone();
        let providers = Arc::new(Providers::new(settings.providers.clone(), client));
        Self { pipeline, files, providers }
    }
}

/// The routes of the console.
pub fn router(console: Console) -> Router {
    Router::new()
        // Not permanent, because the console can be turned off.
        .route("/", get(async || Redirect::temporary("ui/")))
        .route("/ui", get(async || Redirect::permanent("ui/")))
        .route("/ui/", get(page))
        .route("/ui/a/{build}/{*path}", get(file))
        .route("/ui/session", get(session::options).post(session::sign_in))
        .route("/ui/session/renew", post(session::renew))
        .route("/ui/session/end", post(session::end))
        .route("/ui/session/oidc", post(oidc::begin))
        .route("/ui/session/callback", get(oidc::finish))
        .route("/ui/session/command-line", post(command_line::confirm))
        .route("/ui/login", post(command_line::log_in))
        .route("/ui/logout", post(command_line::log_out))
        .method_not_allowed_fallback(async || rejection(HttpError::MethodNotAllowed))
        .route("/ui/{*path}", any(async || not_found()))
        .layer(from_fn(protect))
        .with_state(console)
}

async fn page(State(console): State<Console>, request: Request) -> Response<Body> {
    let page = console.files.page(request.headers());
    page.unwrap_or_else(|| {
        error_response(&Problem {
            status: StatusCode::NOT_FOUND,
            code: "NO_CONSOLE".into(),
            message: "meridian: this program was built without the files of the console".into(),
            missing: None,
            details: Box::default(),
            hint: Some("build it from a complete checkout, or use --console-dir".into()),
        })
    })
}

async fn file(
    State(console): State<Console>,
    UrlPath((build, path)): UrlPath<(String, String)>,
    request: Request,
) -> Response<Body> {
    let file = console.files.file(&build, &path, request.headers());
    file.unwrap_or_else(not_found)
}

/// Never the page, because scripts would be parsed as HTML.
fn not_found() -> Response<Body> {
    error_response(&Problem {
        hint: Some("load /ui/ again; this member may have another version of the console".into()),
        ..Problem::from(HttpError::NoSuchPath)
    })
}

/// Rejects pages of other sites, and adds the security headers to all responses.
async fn protect(request: Request, next: Next) -> Response<Body> {
    let peer = request.extensions().get::<Arc<Peer>>();
    let mut response = if peer.is_some_and(|peer| peer.is_foreign_page) {
        refusal::response(request.headers())
    } else {
        next.run(request).await
    };
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_SECURITY_POLICY, POLICY);
    let fixed =
        [(header::X_CONTENT_TYPE_OPTIONS, "nosniff"), (header::REFERRER_POLICY, "no-referrer")];
    for (name, value) in fixed {
        headers.insert(name, HeaderValue::from_static(value));
    }
    let isolated = HeaderValue::from_static("same-origin");
    headers.insert("cross-origin-opener-policy", isolated.clone());
    headers.insert("cross-origin-resource-policy", isolated);
    response
}
