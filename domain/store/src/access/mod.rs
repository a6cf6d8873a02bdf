//! Access control for all requests. `meridian_access` has the rules and the decision; this module adds the permissions
//! that each request requires.

pub mod expired_tokens;
pub mod required;

pub use meridian_access::amend::plan_change;
use meridian_access::authorize::authorize as authorize_request;
pub use meridian_access::{
    Caller, Identity, IdentityKind, Principal, administrators, builtin, change, compile, coverage,
    decide, departure, document, duties, environments, filter, grant, key, known_identity,
    newcomer, people, person, policy, public, query, reach, rejection, role, scope, shares,
    sign_in, token, user,
};
use meridian_core::rejection::Rejection;
pub use meridian_core::verb;
use meridian_core::view::View;

use self::compile::GrantId;
pub use self::required::{Action, Operation};

/// Callers, and the subjects to which roles are assigned.
pub mod principal {
    pub use meridian_access::identity::{
        Binding, Identity, IdentityKind, OMITTED_GROUPS, Subject, omitting_issuer,
    };
    pub use meridian_access::principal::{Caller, Principal};
}

/// The certificate names and JWT issuers that a tenant trusts.
pub mod trust {
    pub use meridian_access::acceptance::check_identity;
    pub use meridian_access::issuer_rules::*;
    pub use meridian_access::trust::*;
}

/// Decides whether a principal may do something. Returns the grant that allows it, if rights were checked; see
/// [`meridian_access::authorize::authorize`].
pub fn authorize<'a>(
    view: &dyn View,
    principal: &'a Principal,
    action: Action<'_>,
) -> Result<Option<&'a GrantId>, Rejection> {
    authorize_request(view, principal, &action)
}
