//! Signing in to the console, renewal and signing out.
//!
//! The page keeps its sessions in memory. They are valid for minutes; the cookie of the browser, which no script can read,
//! gets new ones.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Request, State};
use futures::future::join_all;
use http::request::Parts;
use http::{Extensions, HeaderMap, HeaderValue, Response, StatusCode, header};
use meridian_data_plane::service::plain_http::{error_response, read_body_up_to, response};
use meridian_domain::access::key;
use meridian_member::authn::browser::{IDLE_MS, SignIns};
use meridian_member::authn::credentials::{Peer, TOKEN_KEY, source};
use meridian_member::authn::session::Session;
use meridian_member::authn::{Requester, unix_ms};
use meridian_member::context::TENANT_KEY;
use meridian_member::logins::Logins;
use meridian_member::logins::browser::{BrowserSession, FormCredentials};
use meridian_member::request::RequestContext;
use meridian_member::status::problem::{HttpError, Problem};
use meridian_member::version;
use meridian_rest::media;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::cookie::Cookie;
use super::{Console, foreign_page};

/// The maximum size of a form, in bytes. Callers without credentials can send one.
const FORM_BYTES_MAX: usize = 64 << 10;

/// A sign-in form: a name with its password, or a token.
#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct Form {
    tenant: String,
    name: String,
    password: String,
    token: String,
}

pub(super) async fn options(State(console): State<Console>) -> Response<Body> {
    let providers = console
        .providers
        .each()
        .map(|provider| json!({"name": provider.name, "tenant": provider.tenant}));
    answer(&json!({
        "version": version::MERIDIAN,
        "build": console.files.build(),
        "providers": providers.collect::<Vec<_>>(),
    }))
}

pub(super) async fn sign_in(State(console): State<Console>, request: Request) -> Response<Body> {
    let (head, body) = request.into_parts();
    respond(console.sign_in(&head, body).await)
}

pub(super) async fn renew(State(console): State<Console>, request: Request) -> Response<Body> {
    let (head, _) = request.into_parts();
    let renewed = console.renew(&head).await;
    let has_ended = matches!(&renewed, Err(problem) if problem.status == StatusCode::UNAUTHORIZED);
    let mut response = respond(renewed);
    if has_ended {
        // The other cookie may belong to a sign-in that is still at the identity provider.
        let ended = Cookie::sign_ins(console.pipeline.ids.cluster, &head.headers);
        delete_cookies(&[ended], response.headers_mut());
    }
    response
}

pub(super) async fn end(State(console): State<Console>, request: Request) -> Response<Body> {
    let (head, _) = request.into_parts();
    if let Err(problem) = check_page(&head) {
        return respond(Err(problem));
    }
    // The browser forgets the sign-ins in any case.
    let ended = console.end_sign_ins(&head.headers).await;
    let mut response = respond(ended.map(|()| answer(&json!({}))));
    let cluster = console.pipeline.ids.cluster;
    let cookies = [Cookie::sign_ins(cluster, &head.headers), Cookie::oidc(cluster, &head.headers)];
    delete_cookies(&cookies, response.headers_mut());
    response
}

impl Console {
    async fn sign_in(&self, head: &Parts, body: Body) -> Result<Response<Body>, Problem> {
        check_page(head)?;
        let form: Form = read_form(head, body).await?;
        let credentials = match (form.token.is_empty(), form.name.is_empty()) {
            (false, true) if form.password.is_empty() => FormCredentials::Token(form.token.clone()),
            (true, false) => FormCredentials::Password { name: form.name, password: form.password },
            _ => {
                let what = "the form needs either a name and a password, or a token";
                return Err(HttpError::Malformed(what.into()).into());
            }
        };
        let ctx = self.context(&form.tenant, &form.token)?;
        let from = source(&head.extensions);
        let sign_in = Logins::new(&self.pipeline).sign_in(&ctx, credentials, from).await?;
        self.add_sign_in(head, sign_in).await
    }

    async fn renew(&self, head: &Parts) -> Result<Response<Body>, Problem> {
        check_page(head)?;
        let key = self.pipeline.cluster_key(key::SESSION).await?;
        let (sign_ins, replaced) = self.sign_ins(&key, &head.headers);
        self.end_replaced(&replaced).await;
        self.issue(&key, sign_ins, head)
    }

    /// Ends all sign-ins of a browser. Tries all of them even if one fails.
    async fn end_sign_ins(&self, headers: &HeaderMap) -> Result<(), Problem> {
        let key = self.pipeline.authn.key(key::SESSION);
        let Some(key) = key? else {
            return Ok(());
        };
        let (sign_ins, replaced) = self.sign_ins(&key, headers);
        let all = sign_ins.each().chain(&replaced);
        let ended =
            join_all(all.map(|sign_in| Logins::new(&self.pipeline).end_sign_in(sign_in))).await;
        let ended: Result<(), _> = ended.into_iter().collect();
        Ok(ended?)
    }

    /// Ends sign-ins that the browser no longer has, because a new one took their place.
    async fn end_replaced(&self, replaced: &[Session]) {
        for sign_in in replaced {
            if let Err(error) = Logins::new(&self.pipeline).end_sign_in(sign_in).await {
                tracing::warn!(%error, "cannot end a replaced sign-in of the console; it ends after 30 minutes");
            }
        }
    }

    /// The context of a sign-in. Without a tenant, the token determines it.
    pub(super) fn context(&self, tenant: &str, token: &str) -> Result<RequestContext, Problem> {
        let mut headers = HeaderMap::new();
        for (name, value) in [(TENANT_KEY, tenant), (TOKEN_KEY, token)] {
            if !value.is_empty() {
                let value = HeaderValue::try_from(value).map_err(|_| invalid_form())?;
                headers.insert(name, value);
            }
        }
        let ctx = self.pipeline.context_of(&headers, &Extensions::new())?;
        // The credentials are verified as those of a login, not as those of a request.
        Ok(RequestContext { requester: Requester::Anonymous, ..ctx })
    }

    /// Adds a sign-in to those of the browser, and responds with a session for each of them.
    async fn add_sign_in(&self, head: &Parts, sign_in: Session) -> Result<Response<Body>, Problem> {
        let key = self.pipeline.cluster_key(key::SESSION).await?;
        let (mut sign_ins, mut replaced) = self.sign_ins(&key, &head.headers);
        replaced.extend(sign_ins.add(sign_in));
        self.end_replaced(&replaced).await;
        self.issue(&key, sign_ins, head)
    }

    /// The sign-ins in the cookies of a request, including one that an identity provider has just confirmed, and those that it
    /// replaces.
    pub(super) fn sign_ins(
        &self,
        key: &key::SecretKey,
        headers: &HeaderMap,
    ) -> (SignIns, Vec<Session>) {
        let cluster = self.pipeline.ids.cluster;
        let read = |cookie: Cookie| {
            let text = cookie.read(headers)?;
            SignIns::read(key, &text, unix_ms())
        };
        let mut sign_ins = read(Cookie::sign_ins(cluster, headers)).unwrap_or_default();
        let confirmed = read(Cookie::oidc(cluster, headers)).unwrap_or_default();
        let replaced =
            confirmed.each().filter_map(|confirmed| sign_ins.add(confirmed.clone())).collect();
        (sign_ins, replaced)
    }

    fn issue(
        &self,
        key: &key::SecretKey,
        mut sign_ins: SignIns,
        head: &Parts,
    ) -> Result<Response<Body>, Problem> {
        let from = source(&head.extensions);
        let issued = Logins::new(&self.pipeline).issue_browser_sessions(key, &mut sign_ins, from);
        if issued.is_empty() {
            return Err(session_ended());
        }
        let value = sign_ins.write(key, unix_ms()).ok_or_else(too_many_groups)?;
        let ends_ms = sign_ins.each().map(|sign_in| sign_in.expires_ms).max();
        let sessions = issued.iter().map(session_json);
        let mut response = answer(&json!({
            "sessions": sessions.collect::<Vec<_>>(),
            "ends_unix_ms": ends_ms,
        }));
        let cluster = self.pipeline.ids.cluster;
        let cookie = Cookie::sign_ins(cluster, &head.headers).set(&value, IDLE_MS / 1000);
        let mut cookies = cookie.into_iter().collect::<Vec<_>>();
        let confirmed = Cookie::oidc(cluster, &head.headers);
        if confirmed.read(&head.headers).is_some() {
            cookies.extend(confirmed.set("", 0));
        }
        for cookie in cookies {
            response.headers_mut().append(header::SET_COOKIE, cookie);
        }
        Ok(response)
    }
}

pub(super) fn session_json(session: &BrowserSession) -> Value {
    json!({
        "tenant": session.tenant.as_str(),
        "token": session.token,
        "actor": session.actor,
        "name": session.display_name,
        "expires_unix_ms": session.expires_ms,
        "ends_unix_ms": session.ends_ms,
    })
}

fn delete_cookies(cookies: &[Cookie], headers: &mut HeaderMap) {
    for cookie in cookies.iter().filter_map(|cookie| cookie.set("", 0)) {
        headers.append(header::SET_COOKIE, cookie);
    }
}

/// Rejects everything but the scripts of the console itself. Browsers set the header, scripts cannot.
pub(super) fn check_page(head: &Parts) -> Result<(), Problem> {
    let site = head.headers.get("sec-fetch-site");
    let peer = head.extensions.get::<Arc<Peer>>();
    let is_foreign = peer.is_some_and(|peer| peer.is_foreign_page);
    if site.is_some_and(|site| site == "same-origin") && !is_foreign {
        return Ok(());
    }
    Err(foreign_page())
}

/// Reads the JSON body of a request. Forms of web pages cannot have this media type.
pub(super) async fn read_form<T: DeserializeOwned>(head: &Parts, body: Body) -> Result<T, Problem> {
    media::json(&head.headers)?;
    let body = read_body_up_to(body, FORM_BYTES_MAX).await?;
    // The error must not quote the body, which contains credentials.
    let form = serde_json::from_slice(&body);
    form.map_err(|_| invalid_form())
}

fn invalid_form() -> Problem {
    HttpError::Malformed("the form has an unknown or invalid field".into()).into()
}

pub(super) fn respond(outcome: Result<Response<Body>, Problem>) -> Response<Body> {
    let mut response = outcome.unwrap_or_else(|problem| error_response(&problem));
    // Browsers show a dialogue of their own for this header.
    response.headers_mut().remove(header::WWW_AUTHENTICATE);
    no_store(&mut response);
    response
}

/// A JSON response that browsers do not store.
pub(super) fn answer(body: &Value) -> Response<Body> {
    let body = Body::from(body.to_string());
    let mut response = response(StatusCode::OK, "application/json", body);
    no_store(&mut response);
    response
}

fn no_store(response: &mut Response<Body>) {
    let never = HeaderValue::from_static("no-store");
    response.headers_mut().insert(header::CACHE_CONTROL, never);
}

pub(super) fn session_ended() -> Problem {
    Problem {
        status: StatusCode::UNAUTHORIZED,
        code: "SESSION_ENDED".into(),
        message: "meridian: this browser is not signed in, or no longer".into(),
        missing: None,
        details: Box::default(),
        hint: Some("sign in again".into()),
    }
}

fn too_many_groups() -> Problem {
    Problem {
        status: StatusCode::CONFLICT,
        code: "SESSION_TOO_LARGE".into(),
        message: "meridian: this user is in more groups with roles than fit into a cookie".into(),
        missing: None,
        details: Box::default(),
        hint: Some("bind the roles to fewer groups, or sign out of other tenants".into()),
    }
}
