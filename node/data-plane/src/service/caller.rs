//! The callers of HTTP requests that are answered without a gRPC service: credentials from headers, exchanged for a
//! session.

use std::sync::Arc;

use http::header::AUTHORIZATION;
use http::request::Parts;
use http::{HeaderMap, HeaderValue, StatusCode};
use meridian_member::authn::credentials::{Peer, PresentedToken, TOKEN_KEY};
use meridian_member::context::TENANT_KEY;
use meridian_member::pipeline::Pipeline;
use meridian_member::request::RequestContext;
use meridian_member::status::problem::Problem;

use super::dispatch::Grpc;
use super::gateway::request;
use super::logins::{CredentialsHash, SessionCache};
use super::pages;

/// Authenticates HTTP requests.
#[derive(Clone)]
pub struct HttpCallers {
    pipeline: Arc<Pipeline>,
    /// Exchanges passwords for sessions.
    pub grpc: Grpc,
    pub logins: Arc<SessionCache>,
}

/// The password with which a request was authenticated, if any.
pub struct UsedLogin(Option<CredentialsHash>);

impl HttpCallers {
    pub fn new(pipeline: Arc<Pipeline>, grpc: Grpc, logins: Arc<SessionCache>) -> Self {
        Self { pipeline, grpc, logins }
    }

    /// Returns the gRPC metadata of a request. Besides the usual headers, `token_header` can contain a token.
    pub async fn metadata(
        &self,
        head: &Parts,
        token_header: &str,
    ) -> Result<(HeaderMap, UsedLogin), Problem> {
        let peer = head.extensions.get::<Arc<Peer>>();
        let (mut metadata, _) =
            request::metadata(&head.headers).map_err(|status| Problem::from(&status))?;
        pages::without_password(&head.headers, &mut metadata);
        add_token(&head.headers, token_header, &mut metadata);
        let exchanged = self.logins.exchange(&self.grpc, &mut metadata, peer);
        let login = exchanged.await.map_err(|status| Problem::from(&status))?;
        Ok((metadata, UsedLogin(login)))
    }

    /// Returns the context of a request. Besides the usual headers, `token_header` can contain a token.
    pub async fn context(
        &self,
        head: &Parts,
        token_header: &str,
    ) -> Result<(RequestContext, UsedLogin), Problem> {
        let forwarded = request::forwarded(&head.headers);
        let (mut metadata, _) = forwarded.map_err(|status| Problem::from(&status))?;
        let mut login = UsedLogin(None);
        if metadata.contains_key(AUTHORIZATION) {
            // It may be a password.
            (metadata, login) = self.metadata(head, token_header).await?;
        } else {
            add_token(&head.headers, token_header, &mut metadata);
        }
        if let Some(PresentedToken::Jwt(text)) = PresentedToken::in_headers(&metadata) {
            let named = metadata.get(TENANT_KEY).and_then(|name| name.to_str().ok());
            self.pipeline.authn.fetch_issuer_keys(&text, named).await;
        }
        let ctx = self.pipeline.context_of(&metadata, &head.extensions)?;
        Ok((ctx, login))
    }

    /// Forgets the session of a password if the request was not authenticated, so that the next one logs in again.
    pub fn forget_rejected<T>(&self, login: &UsedLogin, answer: &Result<T, Problem>) {
        if let (Some(login), Err(problem)) = (&login.0, answer)
            && problem.status == StatusCode::UNAUTHORIZED
        {
            self.logins.remove(login);
        }
    }
}

/// Adds the token in an additional header, unless the request has one in the usual header.
fn add_token(headers: &HeaderMap, token_header: &str, metadata: &mut HeaderMap) {
    if let Some(token) = headers.get(token_header) {
        metadata.entry(TOKEN_KEY).or_insert_with(|| HeaderValue::clone(token));
    }
}
