//! The login of etcd's clients with the token of a program as their password.
//!
//! These clients can only send a name and a password, and then use whatever the login returns. So
//! it returns the token itself: their requests are then those of an SDK with the same token, and
//! clients that never log in again keep working for as long as it is valid.

use meridian_store::access::grant::{Address, AuthMethod};
use meridian_store::rejection::Rejection;

use super::{LoggedIn, Logins, count};
use crate::request::RequestContext;
use crate::status::RequestError;

impl Logins<'_> {
    /// Verifies the token that is also the credential of `ctx`. The attempt is recorded in the
    /// audit trail. In a tenant without authentication, a token only names the tenant, here as in
    /// every request.
    pub async fn log_in_program(
        self,
        ctx: &RequestContext,
        token: String,
        from: Option<Address>,
    ) -> Result<LoggedIn, RequestError> {
        let outcome = self.verify_program(ctx, token).await;
        count(&outcome);
        self.audit_login(ctx, "", AuthMethod::Token, from, outcome).await
    }

    async fn verify_program(
        self,
        ctx: &RequestContext,
        token: String,
    ) -> Result<LoggedIn, RequestError> {
        self.pipeline.catch_up(ctx).await?;

        // After an invalid token, clients would log in again at once. After this error they stop.
        let tenant = self.pipeline.store.tenant_named(ctx.tenant.as_str());
        let own = tenant.filter(|tenant| Some(tenant.id()) == ctx.requester.claimed_tenant());
        let tenant = own.ok_or(Rejection::AuthFailed)?;
        let principal = self.pipeline.authn.principal(&tenant.view(), &ctx.requester);
        let principal = principal.map_err(|rejection| match rejection {
            Rejection::InvalidToken => Rejection::AuthFailed,
            other => other,
        })?;
        Ok(LoggedIn { tenant, session: token, actor: principal.name().to_owned() })
    }
}
