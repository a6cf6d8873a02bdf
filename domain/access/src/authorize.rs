//! Authorization: checks the permissions of a request against the rights of its caller.

use bytes::Bytes;
use meridian_core::key::{KeyRange, Space};
use meridian_core::name::TenantId;
use meridian_core::rejection::Rejection;
use meridian_core::requirement::{HIDDEN_KEY, Requirement, Requirements, Target};
use meridian_core::verb::Verb;
use meridian_core::view::{EmptyView, View};

use crate::compile::GrantId;
use crate::decide::{Decision, DenialReason, decide, is_allowed};
use crate::document;
use crate::principal::{Caller, Principal};
use crate::request::Required;

/// A request whose permissions can be checked.
pub trait Request {
    /// Returns the permissions that the request needs. Some of them depend on the state in `view`, for example on the
    /// grants of a role that is assigned.
    fn required_permissions(&self, view: &dyn View, caller: Option<&Caller>) -> Required;

    /// Whether the cluster itself may send the request. It needs no permissions.
    fn is_allowed_for_system(&self) -> bool;
}

/// A read that requires one permission.
impl Request for Requirement {
    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(Requirements::from_iter([self.clone()]))
    }

    fn is_allowed_for_system(&self) -> bool {
        true
    }
}

/// Decides whether a principal may send a request. Returns the grant that allows it, if rights were checked.
///
/// Returns [`Rejection::AuthOld`] if the caller's rights were compiled from other rules than the view's; compile them
/// again. Returns [`Rejection::UserNameEmpty`] if authentication is on and the request names no user.
pub fn authorize<'a>(
    view: &dyn View,
    principal: &'a Principal,
    request: &impl Request,
) -> Result<Option<&'a GrantId>, Rejection> {
    match principal {
        Principal::Anonymous => authorize_anonymous(view, request).map(|()| None),
        Principal::System if request.is_allowed_for_system() => Ok(None),
        Principal::System => Err(Rejection::PermissionDenied),
        Principal::Caller(caller) => {
            let rights = &caller.rights;
            if rights.tenant() != view.tenant().id {
                return Err(Rejection::PermissionDenied);
            }
            if rights.rules_revision() != view.rules_revision() {
                return Err(Rejection::AuthOld);
            }
            let required = request.required_permissions(view, Some(caller))?;
            match decide(rights, &required, Some(view)) {
                Decision::Allowed { by } => Ok(by),
                Decision::Denied { why: DenialReason::SystemOnly, .. } => {
                    Err(Rejection::PermissionDenied)
                }
                Decision::Denied { required, .. } => Err(denial(view, caller, request, required)),
            }
        }
    }
}

/// Allows everything while authentication is off; once it is on, only requests without requirements. A tenant without
/// authentication still cannot operate on the cluster if the tenant `default` requires authentication.
fn authorize_anonymous(view: &dyn View, request: &impl Request) -> Result<(), Rejection> {
    // Rules revision zero: no rule was ever written, so authentication cannot be on.
    let enabled = view.rules_revision() != 0 && document::auth_state(view)?.enabled;
    if !enabled && (view.tenant().id == TenantId::DEFAULT || !view.cluster().is_auth_enabled()) {
        return Ok(());
    }
    let required = request.required_permissions(view, None)?;
    let denied = if enabled {
        !required.is_empty()
    } else {
        required.iter().any(|requirement| {
            matches!(requirement.target, Target::Cluster | Target::Authenticated)
        })
    };
    if denied {
        return Err(Rejection::UserNameEmpty);
    }
    Ok(())
}

/// The error names the missing permission. It does not reveal which rule denied it, nor a key that the caller has neither named nor
/// may see, such as a document that somebody else's change edits.
fn denial(
    view: &dyn View,
    caller: &Caller,
    request: &impl Request,
    required: Requirement,
) -> Rejection {
    let forbidden = |needs| Rejection::Forbidden { needs: Box::new(needs) };
    let Target::Keys { space, .. } = required.target else {
        return forbidden(required);
    };
    let has = |verb, target| is_allowed(&caller.rights, &[Requirement::new(verb, target)]);
    let sees = [Verb::List, Verb::ReadMeta, Verb::ReadMasked, Verb::Read, Verb::PolicyRead];
    // What the request requires in a tenant without data follows from the request alone.
    let is_named = || {
        let alone = request.required_permissions(&EmptyView::like(view), Some(caller));
        alone.is_ok_and(|alone| alone.iter().any(|one| one.target == required.target))
    };
    // Endpoints are settings of the members and no data of the tenant. Without the name, nobody would know what to grant.
    let is_endpoint = space == Space::CONFIG
        && matches!(&required.target, Target::Keys { range, .. } if range.start.starts_with(b"endpoint/"));
    if is_endpoint || is_named() || sees.into_iter().any(|verb| has(verb, required.target.clone()))
    {
        return forbidden(required);
    }
    let target = match required.verb {
        verb if has(verb, Target::AnyKey { space }) => {
            Target::Keys { space, range: KeyRange::single(Bytes::from_static(HIDDEN_KEY)) }
        }
        // The same as for an object that does not exist.
        Verb::PolicyWrite => Target::Tenant,
        _ => Target::AnyKey { space },
    };
    forbidden(Requirement::new(required.verb, target))
}
