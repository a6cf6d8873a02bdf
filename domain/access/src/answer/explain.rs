//! Explains why an identity may or may not do something.
//!
//! This makes the same decision as for a request ([`decide`]) and then looks up the grant that it names and the
//! assignment through which the identity has that grant. If no grant allows it, the explanation names the missing
//! permission in the form in which it would be granted.

use meridian_core::rejection::Rejection;
use meridian_core::requirement::{Requirement, Target};
use meridian_core::view::View;

use crate::change::Explanation;
use crate::compile::{GrantId, compile};
use crate::decide::{Decision, DenialReason, decide};
use crate::filter::{AllowedPart, allowed_part};
use crate::grant::{AccessContext, Grant};
use crate::identity::{Identity, Subject};
use crate::query;
use crate::role::{Assignment, Role};
use crate::{builtin, document, inheritance};

/// Explains whether an identity may do something.
pub fn explain(view: &dyn View, question: &query::Explain) -> Result<Explanation, Rejection> {
    let query::Explain { identity, verb, on, somewhere, at } = question;
    let enforced = document::auth_state(view)?.enabled;
    let without_grant =
        |why: String| Explanation { allowed: !enforced, enforced, why, grant: None, through: None };
    let rights = match compile(view, identity, at) {
        Ok(rights) => rights,
        Err(Rejection::InvalidToken) => {
            let actor = identity.actor();
            let why = format!("denied: {actor} does not exist, has expired or is disabled");
            return Ok(without_grant(why));
        }
        Err(Rejection::PermissionDenied) => {
            let method = identity.auth_method.name();
            let why =
                format!("denied: the tenant does not accept this {method} or the client's address");
            return Ok(without_grant(why));
        }
        Err(error) => return Err(error),
    };
    let decide_on = |target| decide(&rights, &[Requirement { verb: *verb, target }], Some(view));
    let decision = match on {
        Target::Keys { space, range } if *somewhere => {
            match allowed_part(&rights, *verb, *space, range) {
                Some(AllowedPart::Range(range)) => decide_on(Target::Keys { space: *space, range }),
                Some(AllowedPart::Pattern(index)) => Decision::Allowed { by: rights.grant(index) },
                None => decide_on(on.clone()),
            }
        }
        _ => decide_on(on.clone()),
    };
    let by = match &decision {
        Decision::Allowed { by } => *by,
        Decision::Denied { why: DenialReason::DenyGrant { by }, .. } => Some(*by),
        Decision::Denied { .. } => None,
    };
    let mut explained = Explanation {
        allowed: decision.is_allowed() || !enforced,
        ..without_grant(decision.to_string())
    };
    if let Some(by) = by {
        explained.grant = grant(view, identity, by)?;
        explained.through = assignment_of_role(view, identity, &by.role, at)?;
    }
    Ok(explained)
}

fn find_role(view: &dyn View, name: &str) -> Result<Option<Role>, Rejection> {
    match builtin::role(name) {
        Some(role) => Ok(Some(role)),
        None => document::role(view, name),
    }
}

fn grant(
    view: &dyn View,
    identity: &Identity,
    by: &GrantId,
) -> Result<Option<(Box<str>, Grant)>, Rejection> {
    let break_glass = builtin::break_glass();
    let role = if identity.kind == crate::identity::IdentityKind::BreakGlass
        && *break_glass.name == *by.role
    {
        Some(break_glass)
    } else {
        find_role(view, &by.role)?
    };
    let grants = role.into_iter().flat_map(|role| role.grants);
    let mut grants = grants.filter(|grant| grant.number == by.number);
    Ok(grants.next().map(|grant| ((*by.role).into(), grant)))
}

/// Returns the assignment that gives a role to an identity, directly or through inheritance.
fn assignment_of_role(
    view: &dyn View,
    identity: &Identity,
    role: &str,
    at: &AccessContext,
) -> Result<Option<(Subject, Assignment)>, Rejection> {
    for subject in identity.subjects() {
        for assignment in document::assignments(view, &subject)? {
            if assignment.window.contains(at.now_ms) != Some(true) {
                continue;
            }
            let reached = inheritance::with_inherited_roles([assignment.role.clone()], |name| {
                document::role(view, name)
            })?;
            if reached.iter().any(|reached| *reached.name == *role) {
                return Ok(Some((subject, assignment)));
            }
        }
    }
    Ok(None)
}
