//! Authorization in the pipeline: permission checks, and what error messages may reveal to the caller.

use std::sync::Arc;

use meridian_raft::unavailable::Unavailable;
use meridian_storage::store::Tenant;
use meridian_store::access::change::AccessChange;
use meridian_store::access::key::SecretKey;
use meridian_store::access::{self, Action, Operation, Principal};
use meridian_store::intent::Intent;
use meridian_store::name::{TenantId, TenantName};
use meridian_store::rejection::Rejection;

use crate::authn::Requester;
use crate::pipeline::Pipeline;
use crate::request::RequestContext;
use crate::status::{EtcdError, RequestError};

impl Pipeline {
    /// Checks the caller's permission for a request that the pipeline neither writes nor reads. A rejection is
    /// confirmed behind a read barrier, if there is a quorum.
    pub async fn permit(
        &self,
        ctx: &RequestContext,
        tenant: &Arc<Tenant>,
        action: Action<'_>,
    ) -> Result<(), RequestError> {
        let permitted = match self.permits(tenant, &ctx.requester, action) {
            Err(rejection) if rejection.is_about_rights() => match self.catch_up(ctx).await {
                Ok(()) => self.permits(tenant, &ctx.requester, action),
                Err(_) => Err(rejection),
            },
            permitted => permitted,
        };
        match permitted {
            Ok(()) => Ok(()),
            Err(rejection) => Err(self.denied(tenant, ctx, action, rejection).await),
        }
    }

    /// Checks the permission for an operation on a member or the cluster. The rules of the tenant `default` apply,
    /// regardless of the tenant that the request names.
    pub async fn permit_operation(
        &self,
        ctx: &RequestContext,
        operation: Operation,
    ) -> Result<(), RequestError> {
        match self.store.tenant(TenantId::DEFAULT) {
            Some(tenant) => self.permit(ctx, &tenant, Action::Operate(operation)).await,
            None => Err(Unavailable::Stopped.into()),
        }
    }

    /// Whether the caller may execute the operation, according to the state of this member.
    pub fn may_operate(&self, ctx: &RequestContext, operation: Operation) -> bool {
        let rules = self.store.tenant(TenantId::DEFAULT);
        rules.is_some_and(|tenant| {
            let action = Action::Operate(operation);
            self.permits(&tenant, &ctx.requester, action).is_ok()
        })
    }

    /// Whether a caller has a permission now, according to the state of this member.
    pub fn permits(
        &self,
        tenant: &Arc<Tenant>,
        requester: &Requester,
        action: Action<'_>,
    ) -> Result<(), Rejection> {
        let view = tenant.view();
        let principal = self.authn.principal(&view, requester)?;
        access::authorize(&view, &principal, action).map(drop)
    }

    /// Whether the request counts as activity of the tenant. Not if authentication is required and failed, and not for
    /// requests of the cluster itself.
    pub fn is_known(&self, tenant: &Arc<Tenant>, ctx: &RequestContext) -> bool {
        match &ctx.requester {
            Requester::Cluster => false,
            // The common case needs a single check: without rules, authentication is disabled.
            Requester::Anonymous
                if self.authn.is_certainly_disabled(tenant.root().rules_revision()) =>
            {
                true
            }
            Requester::Anonymous => !self.authn.is_enabled(&tenant.view()).unwrap_or(true),
            requester => self.authn.principal(&tenant.view(), requester).is_ok(),
        }
    }

    /// Returns the rejection for a tenant that does not exist. If authentication is enabled, it is the same as for an
    /// existing tenant.
    pub fn unknown_tenant_rejection(&self, ctx: &RequestContext) -> Rejection {
        let home = self.authn.home_tenant(&ctx.requester).unwrap_or(TenantId::DEFAULT);
        if let Some(home) = self.store.tenant(home) {
            let view = home.view();
            match self.authn.principal(&view, &ctx.requester) {
                Ok(Principal::Caller(_)) => return Rejection::PermissionDenied,
                Err(rejection) => return rejection,
                Ok(Principal::Anonymous) if self.authn.is_enabled(&view).unwrap_or(true) => {
                    return Rejection::UserNameEmpty;
                }
                Ok(Principal::Anonymous | Principal::System) => {}
            }
        }
        Rejection::TenantNotFound { name: ctx.tenant.to_string() }
    }

    /// Rejects a request that names another caller than the authenticated one, because its result would be mistaken for
    /// that of the named caller. Requests that cannot be authenticated are rejected by the permission checks.
    pub fn reject_other_caller_name(
        &self,
        tenant: &TenantName,
        requester: &Requester,
        name: &[u8],
    ) -> Result<(), RequestError> {
        let Some(tenant) = self.store.tenant_named(tenant.as_str()) else {
            return Ok(());
        };
        let Ok(Principal::Caller(caller)) = self.authn.principal(&tenant.view(), requester) else {
            return Ok(());
        };
        let identity = &caller.identity;
        if name == identity.name.as_bytes() || name == identity.actor().as_bytes() {
            return Ok(());
        }
        let actor = identity.actor();
        Err(EtcdError::IdentityMismatch { actor }.into())
    }

    /// Authenticates the caller for an operation that outlasts the credentials. After that, only the rules limit it. If
    /// authentication fails, it is repeated at each step.
    pub fn authenticate_for_stream(&self, ctx: &mut RequestContext) {
        if let Some(tenant) = self.store.tenant_named(ctx.tenant.as_str())
            && let Ok(requester) =
                self.authn.authenticate_for_stream(&tenant.view(), &ctx.requester)
        {
            ctx.requester = requester;
        }
    }

    /// Whether a read of this member's local state needs a read barrier first.
    pub(crate) fn needs_confirmation(&self, ctx: &RequestContext) -> Result<bool, RequestError> {
        if matches!(ctx.requester, Requester::Cluster) {
            return Ok(false);
        }
        let Some(tenant) = self.store.tenant_named(ctx.tenant.as_str()) else {
            return Ok(false);
        };
        if self.authn.is_certainly_disabled(tenant.root().rules_revision()) {
            return Ok(false);
        }
        Ok(self.authn.is_enabled(&tenant.view())? && self.is_in_doubt())
    }

    /// Rejects disabling authentication in production mode, regardless of permissions.
    pub(crate) fn reject_disabling_authentication(
        &self,
        intent: &Intent,
    ) -> Result<(), RequestError> {
        let disables = matches!(intent, Intent::Access(AccessChange::Disable));
        if disables && self.settings.is_production() {
            return Err(EtcdError::AuthenticationRequired.into());
        }
        Ok(())
    }

    /// Returns a key of the cluster, and creates it if necessary.
    pub async fn cluster_key(&self, name: &'static str) -> Result<SecretKey, RequestError> {
        if let Some(key) = self.authn.key(name)? {
            return Ok(key);
        }
        let ctx = self.system_context(TenantName::new(TenantName::DEFAULT)?);
        let key = SecretKey(rand::random());
        let change = AccessChange::KeyCreate { name, key };
        self.write(&ctx, Intent::Access(change)).await?;
        // Another member may have created the key at the same time, so the stored one is used.
        let stored = self.authn.key(name)?;
        stored.ok_or_else(|| Unavailable::OutcomeUnknown.into())
    }
}
