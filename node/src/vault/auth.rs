//! Logins and tokens of Vault's clients. A login verifies the JWT and returns it as the token, so it needs no state and no write.
//!
//! Such a token cannot be extended or revoked. It is declared as renewable nevertheless, like a token of Vault at its maximum
//! lifetime: Spring Vault logs in again only after a renewal has shown that its token is about to end. Its permissions are those of
//! the bindings: the role that a client names has no effect.

use axum::body::Body;
use http::request::Parts;
use http::{HeaderValue, StatusCode, header};
use meridian_data_plane::service::plain_http::read_body_up_to;
use meridian_domain::access::change::AccessChange;
use meridian_domain::access::principal::{Identity, IdentityKind};
use meridian_domain::access::query::WhoAmI;
use meridian_domain::access::{document, key};
use meridian_domain::intent::Intent;
use meridian_domain::rejection::Rejection;
use meridian_domain::time::rfc3339;
use meridian_member::authn::credentials::{PresentedToken, TOKEN_KEY};
use meridian_member::authn::{Requester, browser, jwt, session, unix_ms};
use meridian_member::logins::Logins;
use meridian_member::pipeline::Consistency;
use meridian_member::request::RequestContext;
use meridian_member::status::problem::{HttpError, Problem};
use serde_json::{Value as Json, json};

use super::answer::{Answer, malformed};
use super::{Fields, TOKEN_HEADER, Vault, fields, is_write, number, seconds};

/// The maximum size of the bodies of these requests, in bytes.
const BODY_BYTES_MAX: usize = 2 * jwt::BYTES_MAX;
const ONLY_JWTS: &str = "only the logins jwt and kubernetes exist here, which send the field `jwt`";

/// Whether a path is that of a login, with any mount. Some methods add a user name.
pub(super) fn is_login(path: &str) -> bool {
    path.starts_with("auth/") && (path.ends_with("/login") || path.contains("/login/"))
}

/// The same request with another token.
fn with_token(head: &Parts, token: &str) -> Result<Parts, Problem> {
    let mut head = head.clone();
    head.headers.remove(header::AUTHORIZATION);
    head.headers.remove(TOKEN_KEY);
    let token = HeaderValue::try_from(token).map_err(|_| malformed(ONLY_JWTS))?;
    head.headers.insert(TOKEN_HEADER, token);
    Ok(head)
}

fn presented(ctx: &RequestContext) -> Option<&PresentedToken> {
    match &ctx.requester {
        Requester::Unverified(credentials) => credentials.token.as_ref(),
        _ => None,
    }
}

impl Vault {
    pub(super) async fn log_in(&self, head: &Parts, body: Body) -> Result<Answer, Problem> {
        if !is_write(head) {
            return Err(HttpError::MethodNotAllowed.into());
        }
        let fields = fields(&read_body_up_to(body, BODY_BYTES_MAX).await?)?;
        let text = fields.get("jwt").and_then(Json::as_str).map(str::trim);
        let text = text.filter(|text| jwt::looks_like_jwt(text.as_bytes()));
        let text = text.ok_or_else(|| malformed(ONLY_JWTS))?;
        self.issued(head, text).await.map_err(|problem| match problem.status {
            StatusCode::UNAUTHORIZED => Problem {
                // The message of `INVALID_TOKEN` would be replaced by that of Vault.
                code: Rejection::AuthFailed.code().into(),
                message: "permission denied: the JWT is not accepted".into(),
                hint: Some("`meridian access explain-token` tells an administrator why".into()),
                ..problem
            },
            _ => problem,
        })
    }

    /// The answer that gives a token to the client, if it is valid.
    async fn issued(&self, head: &Parts, token: &str) -> Result<Answer, Problem> {
        let head = with_token(head, token)?;
        let (ctx, _) = self.callers.context(&head, TOKEN_HEADER).await?;
        Ok(auth_answer(&self.token(&ctx, &head).await?))
    }

    /// Answers a request below `auth/token/`.
    pub(super) async fn answer_token(
        &self,
        ctx: &RequestContext,
        head: &Parts,
        operation: &str,
        body: Body,
    ) -> Result<Answer, Problem> {
        let token = self.token(ctx, head).await?;
        match (operation, is_write(head)) {
            ("lookup-self", _) => Ok(Answer::data(&token)),
            // For clients that renew in any case. Vault answers like this after the maximum lifetime of a token.
            ("renew-self", true) => Ok(auth_answer(&token).with_warning(
                "the end of the token does not change: tokens of Meridian cannot be extended",
            )),
            ("revoke-self", true) => {
                let id = token.get("accessor").and_then(Json::as_str).filter(|id| !id.is_empty());
                // Clients also send this for the tokens of logins when they end.
                if let Some(id) = id {
                    let change = AccessChange::TokenRevoke { id: id.into() };
                    self.pipeline.write(ctx, Intent::Access(change)).await?;
                }
                Ok(Answer::empty())
            }
            ("create", true) => {
                let fields = fields(&read_body_up_to(body, BODY_BYTES_MAX).await?)?;
                self.create_token(ctx, head, &token, &fields).await
            }
            ("renew-self" | "revoke-self" | "create", false) => {
                Err(HttpError::MethodNotAllowed.into())
            }
            _ => Err(malformed("other tokens are managed with `meridian access token`")),
        }
    }

    /// A child token, which Terraform creates for each run. It has the permissions of its parent.
    async fn create_token(
        &self,
        ctx: &RequestContext,
        head: &Parts,
        parent: &Json,
        fields: &Fields,
    ) -> Result<Answer, Problem> {
        let policies = fields.get("policies").filter(|one| !one.is_null() && **one != json!([]));
        if policies.is_some() || number(fields, "num_uses")?.is_some_and(|uses| uses > 0) {
            return Err(malformed(
                "a child token cannot have policies or a number of uses: issue a token with `meridian access token issue`",
            ));
        }
        let limits = [seconds(fields, "ttl")?, seconds(fields, "explicit_max_ttl")?];
        let limits = limits.into_iter().filter(|seconds| *seconds > 0);
        let ttl_ms =
            limits.map(|seconds| seconds.saturating_mul(1000)).fold(browser::TOTAL_MS, u64::min);
        match Logins::new(&self.pipeline).session_of_token(ctx, ttl_ms).await? {
            Some(child) => self.issued(head, &child).await,
            None => {
                Ok(auth_answer(parent).with_warning("this is the same token, with the same end"))
            }
        }
    }

    /// When the session in a request ends, if it is that of an API token.
    fn session_end_ms(&self, ctx: &RequestContext) -> Result<Option<u64>, Problem> {
        let (Some(PresentedToken::Session(text)), Some(key)) =
            (presented(ctx), self.pipeline.authn.key(key::SESSION)?)
        else {
            return Ok(None);
        };
        Ok(session::read(&key, text, 0).map(|session| session.expires_ms))
    }

    /// The token of the caller. The accessor of an API token is its public part.
    async fn token(&self, ctx: &RequestContext, head: &Parts) -> Result<Json, Problem> {
        let me = self.pipeline.read(ctx, &WhoAmI, Consistency::Available).await?.content;
        let tenant = self.pipeline.known_tenant(ctx)?;
        let view = tenant.view();
        let identity = me.identity.as_ref();
        let of_token = identity.filter(|identity| identity.kind == IdentityKind::Token);
        let token = of_token.map(|identity| document::token(&view, &identity.name));
        let token = token.transpose()?.flatten();
        let until_ms = match &token {
            Some(token) => {
                Some(token.expires_ms.min(self.session_end_ms(ctx)?.unwrap_or(u64::MAX)))
            }
            None => self.pipeline.authn.until_ms(&view, &ctx.requester),
        };
        let token = token.filter(|_| matches!(presented(ctx), Some(PresentedToken::Token(_))));
        let is_of_login = matches!(presented(ctx), Some(PresentedToken::Jwt(_)));
        let now_ms = unix_ms();
        let issued_ms = token.as_ref().map_or(now_ms, |token| token.issued_ms);
        // Zero would mean that the token never ends.
        let seconds_from =
            |from_ms| until_ms.map_or(0, |until| (until.saturating_sub(from_ms) / 1000).max(1));
        let expires = until_ms.map(rfc3339);
        let roles = me.roles.iter().map(|(_, assignment)| &*assignment.role);
        let bearer =
            || head.headers.get(header::AUTHORIZATION)?.to_str().ok()?.strip_prefix("Bearer ");
        let id =
            head.headers.get(TOKEN_HEADER).and_then(|token| token.to_str().ok()).or_else(bearer);
        Ok(json!({
            "accessor": token.as_ref().map_or("", |token| &*token.id),
            "creation_time": issued_ms / 1000,
            "creation_ttl": seconds_from(issued_ms),
            "display_name": identity.map_or_else(|| "anonymous".to_owned(), Identity::actor),
            "entity_id": "",
            "expire_time": expires,
            "explicit_max_ttl": 0,
            "id": id,
            "meta": null,
            "num_uses": 0,
            "orphan": true,
            "path": "auth/token/create",
            "policies": roles.collect::<Vec<_>>(),
            "renewable": is_of_login,
            "ttl": seconds_from(now_ms),
            "type": if token.is_some() || identity.is_none() || is_of_login { "service" } else { "batch" },
        }))
    }
}

/// A token as the answer to a login.
fn auth_answer(token: &Json) -> Answer {
    let member = |name: &str| token.get(name).cloned().unwrap_or_default();
    let auth = json!({
        "client_token": member("id"),
        "accessor": member("accessor"),
        "policies": member("policies"),
        "token_policies": member("policies"),
        "metadata": {"name": member("display_name")},
        "lease_duration": member("ttl"),
        "renewable": member("renewable"),
        "entity_id": "",
        "token_type": member("type"),
        "orphan": true,
    });
    Answer::data(&Json::Null).with("auth", auth)
}
