//! Login: exchanges a user name and a password for a session.
//!
//! ```text
//!   queue not full? -> read barrier -> authentication enabled? -> not locked? -> Argon2id, own threads -> session
//!                                               '-- a JWT as the password ---------> session for its subject
//! ```
//!
//! The response does not reveal whether a user or tenant exists: the work and the errors are the same. Only for a user
//! without a password the error is specific, as in etcd, and it is returned after the same work.

use std::sync::Arc;
use std::time::{Duration, Instant};

use meridian_raft::unavailable::{Delay, Unavailable};
use meridian_storage::store::Tenant;
use meridian_store::access::change::AccessChange;
use meridian_store::access::grant::{Address, AuthMethod};
use meridian_store::access::policy::Policy;
use meridian_store::access::principal::{Subject, omitting_issuer};
use meridian_store::access::user::User;
use meridian_store::access::{Action, IdentityKind, document, key};
use meridian_store::intent::Intent;
use meridian_store::name::TenantId;
use meridian_store::rejection::Rejection;
use meridian_store::view::View;

use super::{LoggedIn, Logins, count};
use crate::authn::failures::{Attempt, Lock};
use crate::authn::jwt::UserInfo;
use crate::authn::password::{BYTES_MAX, Owner, PasswordError, Verified};
use crate::authn::session::{self, Holder, Session};
use crate::authn::{jwt, unix_ms};
use crate::request::RequestContext;
use crate::status::{EtcdError, RequestError};

/// Represents all tenants that do not exist in the counters of failures.
pub(super) const NO_TENANT: TenantId = TenantId(u32::MAX);

/// The size of the names of groups up to which a session contains all of them, in bytes.
const GROUPS_BYTES_MAX: usize = 2_048;

impl Logins<'_> {
    /// Exchanges a password or a JWT for a session. The attempt is recorded in the audit trail before this returns,
    /// whether it succeeds or not.
    pub async fn log_in(
        self,
        ctx: &RequestContext,
        name: String,
        password: String,
        from: Option<Address>,
    ) -> Result<LoggedIn, RequestError> {
        self.log_in_with(ctx, name, password, &UserInfo::NotAsked, from).await
    }

    /// The same, with the further claims of an ID token.
    pub(super) async fn log_in_with(
        self,
        ctx: &RequestContext,
        name: String,
        password: String,
        user_info: &UserInfo,
        from: Option<Address>,
    ) -> Result<LoggedIn, RequestError> {
        let auth_method = if jwt::looks_like_jwt(password.as_bytes()) {
            AuthMethod::Jwt
        } else {
            AuthMethod::Password
        };
        let outcome = self.try_log_in(ctx, name.clone(), password, user_info, from).await;
        count(&outcome);
        self.audit_login(ctx, &name, auth_method, from, outcome).await
    }

    async fn try_log_in(
        self,
        ctx: &RequestContext,
        name: String,
        password: String,
        user_info: &UserInfo,
        from: Option<Address>,
    ) -> Result<LoggedIn, RequestError> {
        // Under a flood of logins, those that do not fit into the queue are rejected before any other work.
        let tenant = self.pipeline.store.tenant_named(ctx.tenant.as_str());
        let id = tenant.as_ref().map_or(NO_TENANT, |tenant| tenant.id());
        if !jwt::looks_like_jwt(password.as_bytes()) && self.pipeline.authn.passwords.is_full(id) {
            return Err(refusal_of(PasswordError::Full));
        }
        self.pipeline.catch_up(ctx).await?;
        let tenant = self.pipeline.store.tenant_named(ctx.tenant.as_str());
        let (user, policy) = match &tenant {
            Some(tenant) => {
                let view = tenant.view();
                if !self.pipeline.authn.is_enabled(&view)? {
                    return Err(Rejection::AuthNotEnabled.into());
                }
                (document::user(&view, &name)?, document::policy(&view)?)
            }
            None => match self.pipeline.unknown_tenant_rejection(ctx) {
                rejection @ Rejection::TenantNotFound { .. } => return Err(rejection.into()),
                _ => (None, Policy::default()),
            },
        };
        if let (Some(tenant), true) = (&tenant, jwt::looks_like_jwt(password.as_bytes())) {
            return self.log_in_with_jwt(tenant, &name, password.as_bytes(), user_info, from).await;
        }
        // If the policy rejects the login anyway, the expensive verification is skipped.
        let in_network = match from {
            Some(from) => policy.networks.iter().any(|network| network.contains(from)),
            None => false,
        };
        if !policy.proofs.accepts(AuthMethod::Password)
            || !(in_network || policy.networks.is_empty())
        {
            return Err(Rejection::PermissionDenied.into());
        }
        let user = user.filter(|user| !user.disabled);
        let id = tenant.as_ref().map_or(NO_TENANT, |tenant| tenant.id());
        let verified = self.verify(id, &name, password.clone(), user.as_ref(), &policy, from);
        let matches = tokio::time::timeout_at(ctx.deadline, verified).await;
        let late = |_| ctx.unavailable(Unavailable::TimedOut(Delay::Plain));
        let matches = matches.map_err(late)??;
        let (Some(tenant), Some(user)) = (tenant, user) else {
            return Err(Rejection::AuthFailed.into());
        };
        if user.password.is_none() {
            return Err(Rejection::NoPasswordUser.into());
        }
        if !matches {
            return Err(Rejection::AuthFailed.into());
        }

        // Half of the time, so that a busy member still completes the login.
        let (authn, left) = (&self.pipeline.authn, ctx.deadline - tokio::time::Instant::now());
        let learned = authn.etcd_roots.learn(&authn.passwords, id, &user, password);
        let _ = tokio::time::timeout(left / 2, learned).await;

        let key = self.pipeline.cluster_key(key::SESSION).await?;
        let actor = format!("{}:{name}", IdentityKind::User.name());
        let session = Session {
            tenant: tenant.id(),
            holder: Holder::User(name),
            generation: user.generation,
            expires_ms: unix_ms().saturating_add(self.pipeline.authn.sessions.idle_ms),
            sign_in: None,
        };
        Ok(LoggedIn { tenant, session: session::write(&key, &session), actor })
    }

    /// Issues a session for a JWT. The user name must be the subject of the JWT. This supports clients that only send a
    /// name and a password: `--user ann:eyJ...`.
    async fn log_in_with_jwt(
        self,
        tenant: &Arc<Tenant>,
        name: &str,
        text: &[u8],
        user_info: &UserInfo,
        from: Option<Address>,
    ) -> Result<LoggedIn, RequestError> {
        let failed = RequestError::from(Rejection::AuthFailed);
        let named = tenant.record().name.clone();
        self.pipeline.authn.fetch_issuer_keys(text, Some(named.as_str())).await;
        let view = tenant.view();
        let proven = self.pipeline.authn.verify_completed_jwt(&view, text, user_info, unix_ms());
        let (issuer, subject, until_ms) = proven.map_err(|_| failed.clone())?;
        if *subject.name != *name {
            return Err(failed);
        }
        let full_name = |name: &str| String::from(issuer.qualified_name(name));
        let actor = format!("{}:{}", IdentityKind::Jwt.name(), full_name(&subject.name));
        let holder = Holder::Jwt {
            name: full_name(&subject.name),
            display_name: subject.display_name.to_string(),
            other_names: subject.other_names.clone(),
            groups: kept_groups(&view, subject.groups.iter().map(|one| full_name(one)).collect())?,
            until_ms,
        };
        let session = Session {
            tenant: tenant.id(),
            holder,
            generation: issuer.generation_with_rules(),
            expires_ms: unix_ms().saturating_add(session::TTL_MS).min(until_ms),
            sign_in: None,
        };
        // The policy may reject JWTs, or JWTs from this address: return this now, not at the first request.
        self.pipeline.authn.check_session_holder(&view, &session, from)?;
        let key = self.pipeline.cluster_key(key::SESSION).await?;
        Ok(LoggedIn { tenant: Arc::clone(tenant), session: session::write(&key, &session), actor })
    }

    /// Verifies a password. Counts failures, and rejects the attempt if there were too many.
    async fn verify(
        self,
        tenant: TenantId,
        name: &str,
        password: String,
        user: Option<&User>,
        policy: &Policy,
        from: Option<Address>,
    ) -> Result<bool, RequestError> {
        let lock =
            Lock { after: policy.lock_after, span: Duration::from_secs(policy.lock_seconds) };
        let generation = user.map_or(0, |user| user.generation);
        let attempt = Attempt { tenant, user: name, generation, from };
        let failures = &self.pipeline.authn.failures;
        if failures.wait(attempt, lock, Instant::now()).is_some() {
            return Err(locked());
        }
        if password.len() > BYTES_MAX {
            failures.record(attempt, Instant::now());
            return Ok(false);
        }
        let stored = user.and_then(|user| user.password.clone());
        // Other attempts may have failed while this one was waiting in the queue.
        let (authn, user_name) = (Arc::clone(&self.pipeline.authn), name.to_owned());
        let may_log_in = move || {
            let attempt = Attempt { tenant, user: &user_name, generation, from };
            authn.failures.wait(attempt, lock, Instant::now()).is_none()
        };
        let owner = Owner { tenant, user: Some(name) };
        let passwords = &self.pipeline.authn.passwords;
        let verified = passwords.verify(owner, password.clone(), stored, may_log_in).await;
        let Some(Verified { is_correct: matches, is_first }) = verified.map_err(refusal_of)? else {
            return Err(locked());
        };
        if matches {
            failures.reset(attempt);
        } else if is_first {
            failures.record_password(attempt, &password, Instant::now());
        }
        Ok(matches)
    }

    /// Hashes the password of a change, if the caller has the permission for the change.
    pub async fn hash_password_for(
        self,
        ctx: &RequestContext,
        change: AccessChange,
        password: String,
    ) -> Result<Box<str>, RequestError> {
        let tenant = self.pipeline.tenant(ctx).await?;
        let intent = Intent::Access(change);
        self.pipeline.permit(ctx, &tenant, Action::Write(&intent)).await?;
        self.hash_new_password(&tenant, password).await
    }

    /// The length that a new password needs. In development mode, a tenant without a policy accepts all non-empty passwords, as
    /// etcd does.
    pub fn password_chars_min(self, tenant: &Arc<Tenant>) -> Result<u32, Rejection> {
        let stored: Option<Policy> = document::find(&tenant.view(), &document::Location::policy())?;
        let policy =
            stored.or_else(|| self.pipeline.settings.is_production().then(Policy::default));
        Ok(policy.map_or(1, |policy| policy.password_chars_min.max(1)))
    }

    /// Hashes a new password, if the tenant's policy accepts it.
    pub async fn hash_new_password(
        self,
        tenant: &Arc<Tenant>,
        password: String,
    ) -> Result<Box<str>, RequestError> {
        let least = self.password_chars_min(tenant)?;
        let chars = password.chars().count();
        if u64::try_from(chars).unwrap_or(u64::MAX) < u64::from(least) || password.len() > BYTES_MAX
        {
            return Err(EtcdError::PasswordLength { least }.into());
        }
        let owner = Owner { tenant: tenant.id(), user: None };
        self.pipeline.authn.passwords.hash(owner, password).await.map_err(refusal_of)
    }
}

/// The groups that a session contains. Many groups do not fit into a cookie, so only those with roles are kept. Few are all kept, so
/// that a new binding applies without a new login.
fn kept_groups(view: &dyn View, groups: Vec<String>) -> Result<Vec<String>, Rejection> {
    if groups.iter().map(String::len).sum::<usize>() <= GROUPS_BYTES_MAX {
        return Ok(groups);
    }
    let mut kept = vec![];
    for group in groups {
        if omitting_issuer(&group).is_some()
            || document::binding(view, &Subject::Group(group.as_str().into()))?.is_some()
        {
            kept.push(group);
        }
    }
    Ok(kept)
}

fn locked() -> RequestError {
    let what = "too many wrong passwords came from this address".into();
    EtcdError::TooManyRequests { what }.into()
}

fn refusal_of(error: PasswordError) -> RequestError {
    match error {
        PasswordError::Full => {
            EtcdError::TooManyRequests { what: "too many logins are waiting".into() }.into()
        }
        PasswordError::Broken => {
            tracing::error!("cannot hash or verify a password");
            Unavailable::Stopped.into()
        }
    }
}
