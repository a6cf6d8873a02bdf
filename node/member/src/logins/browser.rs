//! Sign-ins of the web console: exchanges the credentials of a form for an entry of the browser's cookie, and these entries
//! for sessions.
//!
//! ```text
//!   name and password, token or ID token  --sign in-->  entry of the cookie   --exchange-->  session of five minutes
//!                                                               '-- sign out -->  ended on all members, with its sessions
//! ```

use std::sync::Arc;

use meridian_store::access::change::AccessChange;
use meridian_store::access::document;
use meridian_store::access::grant::{Address, AuthMethod};
use meridian_store::access::key::{self, SecretKey};
use meridian_store::access::sign_in::SignInId;
use meridian_store::audit::record::{TEXT_BYTES_MAX, truncate};
use meridian_store::intent::Intent;
use meridian_store::name::TenantName;
use meridian_store::rejection::Rejection;

use super::{LoggedIn, Logins};
use crate::authn::browser::{SignIns, TOTAL_MS};
use crate::authn::credentials::{Credentials, PresentedToken};
use crate::authn::jwt::UserInfo;
use crate::authn::session::{self, Holder, Session};
use crate::authn::{Authn, Requester, token, unix_ms};
use crate::request::RequestContext;
use crate::status::RequestError;

/// The credentials of a sign-in form.
pub enum FormCredentials {
    Password {
        name: String,
        password: String,
    },
    /// An API token, a JWT or a session.
    Token(String),
    /// The ID token of an identity provider of the settings. Unlike other JWTs it only starts the sign-in, and does not
    /// limit its duration.
    IdToken(String, UserInfo),
}

/// A session for a tenant to which the browser is signed in.
pub struct BrowserSession {
    pub tenant: TenantName,
    /// The encoded session.
    pub token: String,
    /// The name of the caller in audit records.
    pub actor: String,
    /// The name for people to read that an identity provider has sent; may be empty.
    pub display_name: Box<str>,
    /// When the session expires, in milliseconds since the Unix epoch.
    pub expires_ms: u64,
    /// When its sign-in ends, in milliseconds since the Unix epoch.
    pub ends_ms: u64,
}

impl Logins<'_> {
    /// Verifies the credentials of a form. Returns the entry for the cookie, which expires at the end of the sign-in. The
    /// attempt is recorded in the audit trail.
    pub async fn sign_in(
        self,
        ctx: &RequestContext,
        credentials: FormCredentials,
        from: Option<Address>,
    ) -> Result<Session, RequestError> {
        let is_id_token = matches!(credentials, FormCredentials::IdToken(..));
        let (login, is_copy) = match credentials {
            FormCredentials::Password { name, password } => {
                (self.log_in(ctx, name, password, from).await?, false)
            }
            FormCredentials::IdToken(text, user_info) => {
                (self.log_in_subject(ctx, text, &user_info, from).await?, false)
            }
            FormCredentials::Token(text) => {
                let presented = PresentedToken::of(text.as_bytes());
                let is_copy = matches!(presented, PresentedToken::Session(_));
                let login = match presented {
                    PresentedToken::Jwt(_) => {
                        self.log_in_subject(ctx, text, &UserInfo::NotAsked, from).await?
                    }
                    presented => {
                        let outcome = self.exchange_token(ctx, presented, from).await;
                        self.audit_login(ctx, "", AuthMethod::Token, from, outcome).await?
                    }
                };
                (login, is_copy)
            }
        };
        let now_ms = unix_ms();
        let key = self.pipeline.cluster_key(key::SESSION).await?;
        let session = session::read(&key, login.session.as_bytes(), now_ms);
        let mut session = session.ok_or(Rejection::InvalidToken)?;
        let mut end_ms = now_ms.saturating_add(TOTAL_MS);
        if let Holder::Jwt { until_ms, .. } = &mut session.holder {
            if is_id_token {
                let policy = document::policy(&login.tenant.view())?;
                let policy_max_ms = policy.token_ttl_seconds_max.saturating_mul(1000);
                *until_ms = end_ms.min(now_ms.saturating_add(policy_max_ms));
            }
            end_ms = end_ms.min(*until_ms);
        }
        // A copied session must not become one that lasts longer.
        session.expires_ms = if is_copy { session.expires_ms.min(end_ms) } else { end_ms };
        // A copy ends with the sign-in that it comes from.
        session.sign_in.get_or_insert_with(|| SignInId {
            until_ms: session.expires_ms,
            random: rand::random(),
        });
        Ok(session)
    }

    /// Ends a sign-in on all members, with its sessions and streams. Does nothing if it has ended before.
    pub async fn end_sign_in(self, sign_in: &Session) -> Result<(), RequestError> {
        let (Some(id), Some(tenant)) =
            (sign_in.sign_in, self.pipeline.store.tenant(sign_in.tenant))
        else {
            return Ok(());
        };
        // Old cookies must not cause writes.
        if document::has_ended(&tenant.view(), id)? {
            return Ok(());
        }
        let holder = Authn::actor_of_session(sign_in);
        let mut reason = format!("{holder} signed out").into_boxed_str();
        truncate(&mut reason, TEXT_BYTES_MAX);
        let ctx =
            RequestContext { reason, ..self.pipeline.system_context(tenant.record().name.clone()) };
        let change = AccessChange::SignInEnd { id, holder: holder.into(), now_ms: unix_ms() };
        self.pipeline.write(&ctx, Intent::Access(change)).await.map(drop)
    }

    /// Issues a session for each sign-in. Removes those whose holder the rules no longer accept.
    pub fn issue_browser_sessions(
        self,
        key: &SecretKey,
        sign_ins: &mut SignIns,
        from: Option<Address>,
    ) -> Vec<BrowserSession> {
        let now_ms = unix_ms();
        let mut issued = vec![];
        sign_ins.retain(|sign_in| {
            let Some(tenant) = self.pipeline.store.tenant(sign_in.tenant) else {
                return false;
            };
            let expires_ms = now_ms.saturating_add(session::TTL_MS);
            let session =
                Session { expires_ms: expires_ms.min(sign_in.expires_ms), ..sign_in.clone() };
            let holder = self.pipeline.authn.check_session_holder(&tenant.view(), &session, from);
            let Ok(identity) = holder else {
                return false;
            };
            issued.push(BrowserSession {
                tenant: tenant.record().name.clone(),
                token: session::write(key, &session),
                actor: identity.actor(),
                display_name: identity.display_name.clone(),
                expires_ms: session.expires_ms,
                ends_ms: sign_in.expires_ms,
            });
            true
        });
        issued
    }

    /// A session with the permissions of an API token, which ends after `ttl_ms` or with the token. `None` for other credentials, and
    /// for tokens that need a client certificate, which a session cannot require.
    pub async fn session_of_token(
        self,
        ctx: &RequestContext,
        ttl_ms: u64,
    ) -> Result<Option<String>, RequestError> {
        let key = self.pipeline.cluster_key(key::SESSION).await?;
        let tenant = self.pipeline.known_tenant(ctx)?;
        let view = tenant.view();
        let principal = self.pipeline.authn.principal(&view, &ctx.requester)?;
        let (Requester::Unverified(credentials), Some(identity)) =
            (&ctx.requester, principal.identity())
        else {
            return Ok(None);
        };
        // Otherwise a session could prolong itself.
        if !matches!(credentials.token, Some(PresentedToken::Token(_))) {
            return Ok(None);
        }
        let session = Session {
            tenant: tenant.id(),
            holder: Holder::Token(identity.name.to_string()),
            generation: 0,
            expires_ms: unix_ms().saturating_add(ttl_ms),
            sign_in: None,
        };
        let accepted =
            self.pipeline.authn.check_session_holder(&view, &session, credentials.source);
        Ok(accepted.is_ok().then(|| session::write(&key, &session)))
    }

    /// Logs in with a JWT as its own subject.
    async fn log_in_subject(
        self,
        ctx: &RequestContext,
        text: String,
        user_info: &UserInfo,
        from: Option<Address>,
    ) -> Result<LoggedIn, RequestError> {
        let named = Some(ctx.tenant.as_str());
        self.pipeline.authn.fetch_issuer_keys(text.as_bytes(), named).await;
        let tenant = self.pipeline.store.tenant_named(ctx.tenant.as_str());
        let claims = tenant.and_then(|tenant| {
            let (authn, view) = (&self.pipeline.authn, tenant.view());
            let verified = authn.verify_completed_jwt(&view, text.as_bytes(), user_info, unix_ms());
            verified.ok().map(|(_, claims, _)| claims)
        });
        // Without a valid subject the login fails, and is recorded as such.
        let name = claims.map(|claims| claims.name.into()).unwrap_or_default();
        self.log_in_with(ctx, name, text, user_info, from).await
    }

    /// Exchanges an API token for a session. A session is returned as it is.
    async fn exchange_token(
        self,
        ctx: &RequestContext,
        presented: PresentedToken,
        from: Option<Address>,
    ) -> Result<LoggedIn, RequestError> {
        self.pipeline.catch_up(ctx).await?;
        let tenant = self.pipeline.known_tenant(ctx)?;
        let view = tenant.view();
        if !self.pipeline.authn.is_enabled(&view)? {
            return Err(Rejection::AuthNotEnabled.into());
        }
        let requester = Requester::Unverified(Arc::new(Credentials {
            token: Some(presented.clone()),
            certificate: None,
            source: from,
            is_foreign_page: false,
        }));
        let principal = self.pipeline.authn.principal(&view, &requester)?;
        let identity = principal.identity().ok_or(Rejection::InvalidToken)?;
        let actor = identity.actor();
        let session = match &presented {
            PresentedToken::Session(text) => String::from_utf8_lossy(text).into_owned(),
            PresentedToken::Token(text) => {
                let parts = token::read(text).ok_or(Rejection::InvalidToken)?;
                let session = Session {
                    tenant: tenant.id(),
                    holder: Holder::Token(parts.id.into()),
                    generation: 0,
                    expires_ms: unix_ms().saturating_add(session::TTL_MS),
                    sign_in: None,
                };
                self.pipeline.authn.check_session_holder(&view, &session, from)?;
                session::write(&self.pipeline.cluster_key(key::SESSION).await?, &session)
            }
            PresentedToken::Jwt(_) | PresentedToken::Unreadable => {
                return Err(Rejection::InvalidToken.into());
            }
        };
        Ok(LoggedIn { tenant, session, actor })
    }
}
