//! Conversions of grants, roles and assignments.

use meridian_access::builtin;
use meridian_access::change::GrantSpec;
use meridian_access::grant::{AuthMethod, AuthMethods, Conditions, Effect, Grant, Window};
use meridian_access::role::{Assignment, Role};
use meridian_access::scope::Scope;
use meridian_core::rejection::Rejection;
use meridian_core::verb::{Verb, Verbs};

use super::{malformed, networks, networks_of, scope, scope_of};
use crate::v1;

/// Parses the name of a verb.
pub fn verb_of(name: &str) -> Result<Verb, Rejection> {
    Verb::named(name).ok_or_else(|| malformed("verb", name))
}

/// Parses the names of authentication methods.
pub(super) fn auth_methods_of(names: &[String]) -> Result<AuthMethods, Rejection> {
    let method = |name: &String| {
        let known = AuthMethod::ALL.into_iter().find(|method| method.name() == name);
        // `internal` is reserved for calls within the process.
        known
            .filter(|method| *method != AuthMethod::Internal)
            .ok_or_else(|| malformed("authentication method", name))
    };
    let methods: Vec<AuthMethod> = names.iter().map(method).collect::<Result<_, _>>()?;
    Ok(AuthMethods::of(&methods))
}

/// The names of authentication methods; an empty list if all are allowed.
pub(super) fn auth_methods(methods: AuthMethods) -> Vec<String> {
    if methods.is_any() {
        return vec![];
    }
    let named = AuthMethod::ALL.into_iter().filter(|method| methods.accepts(*method));
    named.map(|method| method.name().to_owned()).collect()
}

/// Converts conditions from their message.
pub fn conditions_of(conditions: Option<v1::Conditions>) -> Result<Conditions, Rejection> {
    let conditions = conditions.unwrap_or_default();
    Ok(Conditions {
        window: Window {
            not_before_ms: conditions.not_before_unix_ms,
            not_after_ms: conditions.not_after_unix_ms,
        },
        proofs: auth_methods_of(&conditions.proofs)?,
        networks: networks_of(&conditions.networks)?,
    })
}

/// Converts conditions to their message; `None` if there are no conditions.
pub fn conditions(conditions: &Conditions) -> Option<v1::Conditions> {
    (*conditions != Conditions::default()).then(|| v1::Conditions {
        not_before_unix_ms: conditions.window.not_before_ms,
        not_after_unix_ms: conditions.window.not_after_ms,
        proofs: auth_methods(conditions.proofs),
        networks: networks(&conditions.networks),
    })
}

/// Converts a grant from its message. A grant without a scope is rejected: a forgotten scope must not mean everything.
pub fn granted_of(grant: v1::Grant) -> Result<GrantSpec, Rejection> {
    let effect = match v1::Effect::try_from(grant.effect) {
        Ok(v1::Effect::Allow) => Effect::Allow,
        Ok(v1::Effect::Deny) => Effect::Deny,
        Err(_) => return Err(malformed("effect", &grant.effect.to_string())),
    };
    let verbs = grant.verbs.iter().map(|name| verb_of(name));
    let verbs: Vec<Verb> = verbs.collect::<Result<_, _>>()?;
    Ok(GrantSpec {
        effect,
        verbs: Verbs::of(&verbs),
        scope: scope_of(grant.scope)?.ok_or(Rejection::PermissionNotGiven)?,
        conditions: conditions_of(grant.conditions)?,
    })
}

/// Converts a grant to its message.
pub fn grant(grant: &Grant) -> v1::Grant {
    let effect = match grant.effect {
        Effect::Allow => v1::Effect::Allow,
        Effect::Deny => v1::Effect::Deny,
    };
    v1::Grant {
        number: grant.number,
        effect: effect.into(),
        verbs: grant.verbs.iter().map(|verb| verb.name().to_owned()).collect(),
        scope: Some(scope(&grant.scope)),
        conditions: conditions(&grant.conditions),
    }
}

/// Converts an assignment from its message.
pub fn assignment_of(assignment: v1::Assignment) -> Result<Assignment, Rejection> {
    Ok(Assignment {
        role: assignment.role.into(),
        scope: scope_of(assignment.scope)?.unwrap_or_default(),
        window: Window {
            not_before_ms: assignment.not_before_unix_ms,
            not_after_ms: assignment.not_after_unix_ms,
        },
    })
}

/// Converts an assignment to its message.
pub fn assignment(assignment: &Assignment) -> v1::Assignment {
    let everywhere = assignment.scope == Scope::Tenant;
    v1::Assignment {
        role: assignment.role.as_ref().to_owned(),
        scope: (!everywhere).then(|| scope(&assignment.scope)),
        not_before_unix_ms: assignment.window.not_before_ms,
        not_after_unix_ms: assignment.window.not_after_ms,
    }
}

/// Converts assignments from their messages.
pub fn assignments_of(assignments: Vec<v1::Assignment>) -> Result<Vec<Assignment>, Rejection> {
    assignments.into_iter().map(assignment_of).collect()
}

/// Converts assignments to their messages.
pub fn assignments(assignments: &[Assignment]) -> Vec<v1::Assignment> {
    assignments.iter().map(assignment).collect()
}

/// Converts a role from its message: name, parents, and grants with their numbers.
pub fn role_of(role: v1::AccessRole) -> Result<Role, Rejection> {
    let grant = |grant: v1::Grant| {
        let number = grant.number;
        granted_of(grant).map(|granted| granted.into_grant(number))
    };
    let grants: Vec<Grant> = role.grants.into_iter().map(grant).collect::<Result<_, _>>()?;
    let last = grants.iter().map(|grant| grant.number).max();
    Ok(Role {
        name: role.name.into(),
        parents: role.parents.into_iter().map(Into::into).collect(),
        next_grant: last.map_or(1, |number| number.saturating_add(1)),
        grants,
    })
}

/// Converts a role to its message.
pub fn role(role: &Role) -> v1::AccessRole {
    let shipped = builtin::find(&role.name).map(|(shipped, _)| shipped);
    v1::AccessRole {
        name: role.name.as_ref().to_owned(),
        parents: role.parents.iter().map(|name| String::from(&**name)).collect(),
        grants: role.grants.iter().map(grant).collect(),
        shipped: shipped.is_some(),
        meaning: shipped.map_or("", |role| role.description).to_owned(),
    }
}
