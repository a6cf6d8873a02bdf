//! The changes that requests ask for. Passwords and secrets are added by [`super::credentials`].

use meridian_member::authn::unix_ms;
use meridian_store::access::change::AccessChange;
use meridian_store::access::public::{NEVER_MS, Public};
use meridian_store::access::token::Token;
use meridian_store::rejection::Rejection;
use meridian_store_proto::api::v1::preview_change_request::Change;
use meridian_store_proto::api::{access as wire, v1};

pub(super) fn put_role(request: v1::PutRoleRequest) -> Result<AccessChange, Rejection> {
    let role = request.role.unwrap_or_default();
    let grants = role.grants.into_iter().map(wire::granted_of);
    Ok(AccessChange::RolePut {
        name: role.name.into(),
        parents: role.parents.into_iter().map(Into::into).collect(),
        grants: grants.collect::<Result<_, _>>()?,
    })
}

pub(super) fn delete_role(request: v1::DeleteRoleRequest) -> AccessChange {
    let name = request.name.into();
    AccessChange::RoleDelete { name }
}

pub(super) fn add_grant(request: v1::AddGrantRequest) -> Result<AccessChange, Rejection> {
    Ok(AccessChange::Grant {
        role: request.role.into(),
        granted: wire::granted_of(request.grant.unwrap_or_default())?,
    })
}

pub(super) fn remove_grant(request: v1::RemoveGrantRequest) -> AccessChange {
    AccessChange::Revoke { role: request.role.into(), number: request.number }
}

pub(super) fn bind(request: v1::BindRequest) -> Result<AccessChange, Rejection> {
    Ok(AccessChange::Assign {
        subject: wire::subject_of(request.subject)?,
        assignment: wire::assignment_of(request.assignment.unwrap_or_default())?,
    })
}

pub(super) fn unbind(request: v1::UnbindRequest) -> Result<AccessChange, Rejection> {
    Ok(AccessChange::Unassign {
        subject: wire::subject_of(request.subject)?,
        role: request.role.into(),
        scope: wire::scope_of(request.scope)?,
    })
}

pub(super) fn delete_user(request: v1::DeleteUserRequest) -> AccessChange {
    let name = request.name.into();
    AccessChange::UserDelete { name }
}

pub(super) fn disable_user(request: v1::DisableUserRequest) -> AccessChange {
    AccessChange::UserDisable { name: request.name.into(), disabled: !request.enable }
}

pub(super) fn revoke_token(request: v1::RevokeTokenRequest) -> AccessChange {
    let id = request.id.into();
    AccessChange::TokenRevoke { id }
}

/// A token without id and digest.
pub(super) fn new_token(request: v1::IssueTokenRequest) -> Result<Token, Rejection> {
    let now_ms = unix_ms();
    let ttl_ms = request.ttl_seconds.saturating_mul(1000);
    let public = request.public.map(wire::public_of);

    // The plan rejects a public token for which the request has roles or a lifetime.
    let mut roles = wire::assignments_of(request.roles)?;
    roles.extend(public.as_ref().map(Public::role));
    let is_lasting = public.is_some() && ttl_ms == 0;
    Ok(Token {
        id: "-".into(),
        digest: [0; 32],
        holder: request.holder.into(),
        roles,
        issued_ms: now_ms,
        expires_ms: if is_lasting { NEVER_MS } else { now_ms.saturating_add(ttl_ms) },
        networks: wire::networks_of(&request.networks)?,
        bound_to: (!request.bound_to.is_empty()).then(|| request.bound_to.into()),
        origin: None,
        public,
    })
}

/// The change whose effect is requested.
pub(super) fn previewed(change: Option<Change>) -> Result<AccessChange, Rejection> {
    match change.ok_or_else(|| wire::malformed("change", ""))? {
        Change::PutRole(request) => put_role(request),
        Change::DeleteRole(request) => Ok(delete_role(request)),
        Change::Bind(request) => bind(request),
        Change::Unbind(request) => unbind(request),
        Change::DeleteUser(request) => Ok(delete_user(request)),
        Change::DisableUser(request) => Ok(disable_user(request)),
        Change::IssueToken(request) => Ok(AccessChange::TokenIssue(new_token(request)?)),
        Change::RevokeToken(request) => Ok(revoke_token(request)),
        Change::AddGrant(request) => add_grant(request),
        Change::RemoveGrant(request) => Ok(remove_grant(request)),
    }
}
