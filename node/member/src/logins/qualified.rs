//! The login of etcd's clients as `USER@TENANT`. These clients cannot name a tenant in metadata.
//!
//! User names may contain `@`, so such a name has two meanings. The password decides:
//!
//! ```text
//!   the tenant of the request has a user with the whole name    tried first
//!   TENANT exists and requires authentication                   USER is tried there
//! ```
//!
//! So creating a tenant or a user takes no login away from another tenant. A failure is only
//! counted and audited where the name can mean a user. Its error and its work (two hashes) do not
//! depend on which tenants and users exist.

use meridian_store::access::document;
use meridian_store::access::grant::Address;
use meridian_store::name::TenantName;
use meridian_store::rejection::Rejection;

use super::password::NO_TENANT;
use super::{LoggedIn, Logins};
use crate::authn::jwt;
use crate::authn::password::{BYTES_MAX, Owner};
use crate::request::RequestContext;
use crate::status::RequestError;

impl Logins<'_> {
    /// Like [`Logins::log_in`], and also accepts `USER@TENANT`. `is_tenant_fixed`: the request has
    /// named its tenant, so the user name cannot select another one.
    pub async fn log_in_qualified(
        self,
        ctx: &RequestContext,
        is_tenant_fixed: bool,
        name: String,
        password: String,
        from: Option<Address>,
    ) -> Result<LoggedIn, RequestError> {
        // The name that comes with a JWT is its subject, which is often a mail address.
        let parts = split(&name).filter(|(_, tenant)| {
            (!is_tenant_fixed || *tenant == ctx.tenant) && !jwt::looks_like_jwt(password.as_bytes())
        });
        let Some((user, tenant)) = parts else {
            return self.log_in(ctx, name, password, from).await;
        };

        self.pipeline.catch_up(ctx).await?;
        let (is_whole_name, has_tenant) =
            (self.has_user(&ctx.tenant, &name)?, self.requires_login(&tenant)?);
        let as_whole_name = || self.log_in(ctx, name.clone(), password.clone(), from);
        let in_tenant = || self.log_in_to(ctx, tenant.clone(), user, &password, from);

        if is_whole_name && has_tenant {
            let first_error = match as_whole_name().await {
                Ok(login) => return Ok(login),
                Err(error) => error,
            };
            return in_tenant().await.map_err(|error| match error {
                RequestError::Rejection(_) => first_error,
                transient => transient,
            });
        }

        let outcome = if has_tenant { in_tenant().await } else { as_whole_name().await };
        if matches!(outcome, Err(RequestError::Rejection(Rejection::AuthFailed))) {
            self.hash_again(ctx, &name, password).await;
        }
        outcome
    }

    /// Logs in to the tenant of a user name. Its policy and users remain hidden.
    async fn log_in_to(
        self,
        ctx: &RequestContext,
        tenant: TenantName,
        user: &str,
        password: &str,
        from: Option<Address>,
    ) -> Result<LoggedIn, RequestError> {
        let ctx = RequestContext { tenant, ..ctx.clone() };
        let outcome = self.log_in(&ctx, user.to_owned(), password.to_owned(), from).await;
        outcome.map_err(|error| match error {
            RequestError::Rejection(_) => Rejection::AuthFailed.into(),
            other => other,
        })
    }

    /// Takes the time of the attempt that was not needed.
    async fn hash_again(self, ctx: &RequestContext, name: &str, password: String) {
        if password.len() > BYTES_MAX {
            return;
        }

        // The queue of no real tenant, because this work must not delay its logins.
        let owner = Owner { tenant: NO_TENANT, user: Some(name) };
        let hashed = self.pipeline.authn.passwords.verify(owner, password, None, || true);
        let _ = tokio::time::timeout_at(ctx.deadline, hashed).await;
    }

    fn has_user(self, tenant: &TenantName, name: &str) -> Result<bool, Rejection> {
        match self.pipeline.store.tenant_named(tenant.as_str()) {
            Some(tenant) => Ok(document::user(&tenant.view(), name)?.is_some()),
            None => Ok(false),
        }
    }

    fn requires_login(self, tenant: &TenantName) -> Result<bool, Rejection> {
        match self.pipeline.store.tenant_named(tenant.as_str()) {
            Some(tenant) => self.pipeline.authn.is_enabled(&tenant.view()),
            None => Ok(false),
        }
    }
}

/// Splits a name at its last `@`, because names of tenants contain none.
fn split(name: &str) -> Option<(&str, TenantName)> {
    let (user, tenant) = name.rsplit_once('@').filter(|(user, _)| !user.is_empty())?;
    Some((user, TenantName::new(tenant).ok()?))
}
