//! The requests of `meridian login` and `meridian logout`, and of the page that confirms a login. [`meridian_member::logins::command_line`]
//! describes the exchange.

use axum::body::Body;
use axum::extract::{Request, State};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::Response;
use http::request::Parts;
use meridian_domain::access::key;
use meridian_domain::name::TenantName;
use meridian_member::authn::credentials::{PresentedToken, source};
use meridian_member::authn::{session, unix_ms};
use meridian_member::logins::Logins;
use meridian_member::logins::command_line::{LoginCode, LoginState};
use meridian_member::status::problem::{HttpError, Problem};
use serde::Deserialize;
use serde_json::json;

use super::Console;
use super::session::{answer, check_page, read_form, respond, session_ended, session_json};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Confirmation {
    code: String,
    #[serde(default)]
    tenant: String,
}

#[derive(Deserialize)]
struct Login {
    /// 32 random bytes in base64.
    secret: String,
    #[serde(default)]
    tenant: String,
}

pub(super) async fn confirm(State(console): State<Console>, request: Request) -> Response<Body> {
    let (head, body) = request.into_parts();
    respond(console.confirm_login(&head, body).await)
}

pub(super) async fn log_in(State(console): State<Console>, request: Request) -> Response<Body> {
    let (head, body) = request.into_parts();
    respond(console.login_state(&head, body).await)
}

pub(super) async fn log_out(State(console): State<Console>, request: Request) -> Response<Body> {
    let (head, _) = request.into_parts();
    respond(console.end_login(&head).await)
}

impl Console {
    async fn confirm_login(&self, head: &Parts, body: Body) -> Result<Response<Body>, Problem> {
        check_page(head)?;
        let Confirmation { code, tenant } = read_form(head, body).await?;
        let code = LoginCode::parse(&code).ok_or_else(|| {
            HttpError::Malformed(
                "a code has twelve letters and digits, such as 7KQM-2XWD-9HTR".into(),
            )
        })?;
        let key = self.pipeline.cluster_key(key::SESSION).await?;
        let (mut sign_ins, _) = self.sign_ins(&key, &head.headers);
        let name = if tenant.is_empty() { TenantName::DEFAULT } else { tenant.as_str() };
        let wanted = self.pipeline.store.tenant_named(name).map(|tenant| tenant.id());
        sign_ins.retain(|sign_in| Some(sign_in.tenant) == wanted);
        let from = source(&head.extensions);
        let issued = Logins::new(&self.pipeline).issue_browser_sessions(&key, &mut sign_ins, from);
        let (sign_in, own) = sign_ins.each().zip(issued).next().ok_or_else(session_ended)?;
        Logins::new(&self.pipeline).confirm_login(sign_in, &code, from).await?;
        Ok(answer(&json!({
            "actor": own.actor,
            "name": own.display_name,
            "ends_unix_ms": own.ends_ms,
        })))
    }

    async fn login_state(&self, head: &Parts, body: Body) -> Result<Response<Body>, Problem> {
        let Login { secret, tenant } = read_form(head, body).await?;
        let secret =
            STANDARD.decode(secret).ok().and_then(|bytes| <[u8; 32]>::try_from(bytes).ok());
        let secret =
            secret.ok_or_else(|| HttpError::Malformed("the secret must have 32 bytes".into()))?;
        let ctx = self.context(&tenant, "")?;
        let state = Logins::new(&self.pipeline)
            .login_state(&ctx, &secret, source(&head.extensions))
            .await?;
        Ok(answer(&match state {
            LoginState::Waiting(code) => json!({
                "code": code.as_str(),
                "public_url": self.pipeline.settings.console.public_url,
            }),
            LoginState::Confirmed(session) => json!({
                "session": session_json(&session),
                "client_urls": self.pipeline.settings.advertised_client_urls(),
            }),
        }))
    }

    /// A session that is invalid has ended already.
    async fn end_login(&self, head: &Parts) -> Result<Response<Body>, Problem> {
        let Some(PresentedToken::Session(text)) = PresentedToken::in_headers(&head.headers) else {
            return Err(HttpError::Malformed("the request has no session".into()).into());
        };
        let key = self.pipeline.cluster_key(key::SESSION).await?;
        if let Some(session) = session::read(&key, &text, unix_ms()) {
            Logins::new(&self.pipeline).end_sign_in(&session).await?;
        }
        Ok(answer(&json!({})))
    }
}
