//! The hint that a role is assigned to a subject whose credentials the tenant does not accept.
//!
//! The assignment is not refused, because programs set up roles before the trust.

use meridian_core::caller::AuthMethod;
use meridian_core::rejection::Rejection;
use meridian_core::view::View;

use crate::acceptance::check_identity;
use crate::change::{AccessChange, AccessHint};
use crate::document;
use crate::identity::{Identity, IdentityKind, Subject};

pub(super) fn hint(
    view: &dyn View,
    change: &AccessChange,
) -> Result<Option<AccessHint>, Rejection> {
    let AccessChange::Assign { subject, .. } = change else { return Ok(None) };
    let text = match subject {
        Subject::Certificate(name) if is_denied(view, name) => format!(
            "the tenant does not trust {subject} yet, and denies its requests; add it to \
             `domains`, or set `dns_names`, with `meridian access trust set`"
        ),
        Subject::Jwt(name) | Subject::Group(name)
            if document::trust(view)?.issuer_of(name).is_none() =>
        {
            format!(
                "nobody matches {subject} yet, because the tenant does not trust its issuer; add \
                 that with `meridian access trust set`"
            )
        }
        _ => return Ok(None),
    };
    Ok(Some(AccessHint { kind: AccessHint::UNTRUSTED_SUBJECT.into(), text }))
}

/// Whether the requests with a certificate fail the check that each of them passes.
fn is_denied(view: &dyn View, name: &str) -> bool {
    let identity = Identity {
        kind: IdentityKind::Certificate,
        auth_method: AuthMethod::Certificate,
        ..Identity::user(view.tenant().id, name)
    };
    matches!(check_identity(view, &identity), Err(Rejection::PermissionDenied))
}
