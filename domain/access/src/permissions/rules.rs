//! The permissions that changes of the access rules require. Nobody can grant permissions that they may not manage.

use meridian_core::name::TenantId;
use meridian_core::rejection::Rejection;
use meridian_core::requirement::{Requirement, Requirements, Target};
use meridian_core::verb::Verb;
use meridian_core::view::View;

use crate::change::{AccessChange, GrantSpec};
use crate::identity::{Identity, IdentityKind, Subject};
use crate::people::Person;
use crate::role::{self, Assignment};
use crate::scope::{CLUSTER_WIDE, Region, Scope, TENANT_WIDE};
use crate::{builtin, document, inheritance};

/// Adds the requirements of a change.
pub fn change(
    view: &dyn View,
    identity: Option<&Identity>,
    change: &AccessChange,
    required: &mut Requirements,
) -> Result<(), Rejection> {
    match change {
        AccessChange::RoleAdd { .. } => require(required, Verb::PolicyWrite, Target::Tenant),
        // This also removes the role's deny grants from everybody, so it could allow anything.
        AccessChange::RoleDelete { .. } => require(required, Verb::PolicyWrite, Target::Everything),
        AccessChange::RolePut { name, parents, grants } => {
            replace_role(view, name, parents, grants, required)?;
        }
        AccessChange::RoleParents { name, parents } => {
            replace_parents(view, name, parents, required)?;
        }
        AccessChange::Grant { granted, .. } => manage(view, &granted.scope, required),
        AccessChange::Revoke { role, number } => revoke(view, role, *number, required)?,
        AccessChange::PermissionGrant { permission, .. } => match permission {
            Some(permission) => manage(view, &Scope::raw(permission.range.clone()), required),
            None => require(required, Verb::PolicyWrite, Target::Tenant),
        },
        AccessChange::PermissionRevoke { range, .. } => {
            manage(view, &Scope::raw(range.clone()), required);
        }
        AccessChange::TokenRevoke { id } if is_token(identity, id) => {}
        AccessChange::TokenRevoke { .. } | AccessChange::UserAdd { .. } => {
            require(required, Verb::AuthWrite, Target::Tenant);
        }
        // Whoever sets a password can log in as that user.
        AccessChange::UserDelete { name } | AccessChange::UserPassword { name, .. } => {
            require(required, Verb::AuthWrite, Target::Tenant);
            let user = document::user(view, name)?.unwrap_or_default();
            manage_assignments(view, &user.roles, required)?;
        }
        AccessChange::UserDisable { name, .. } => manage_people(view, &[name], required)?,
        AccessChange::IdentityLink { person, identity }
        | AccessChange::IdentityUnlink { person, identity } => {
            require(required, Verb::PolicyWrite, Target::Everything);
            manage_people(view, &[person, identity], required)?;
        }
        AccessChange::OwnPassword { .. } => {
            require(required, Verb::AuthWrite, own_password_target(identity));
        }
        AccessChange::Assign { assignment, .. } => {
            manage_assignments(view, std::slice::from_ref(assignment), required)?;
        }
        AccessChange::Unassign { subject, role, scope } => {
            unassign(view, subject, role, scope.as_ref(), required)?;
        }
        AccessChange::TokenIssue(token) => manage_token(view, &token.roles, required)?,
        AccessChange::TokenConfirm { id } => {
            let roles = document::assignments(view, &Subject::Token(id.clone()))?;
            manage_token(view, &roles, required)?;
        }
        // The receiving member has verified the cookie of the browser.
        AccessChange::SignInEnd { .. }
        | AccessChange::LoginConfirm { .. }
        | AccessChange::KeyCreate { .. }
        | AccessChange::Bootstrap { .. } => require(required, Verb::AuthWrite, Target::SystemOnly),
        // Shares give full access, so their creator must already have it.
        AccessChange::SharesSet(_) => {
            require(required, Verb::AuthWrite, Target::Everything);
            require_root(required);
        }
        AccessChange::Enable | AccessChange::Disable => {
            require(required, Verb::AuthWrite, Target::Everything);
        }
        AccessChange::PolicySet(_)
        | AccessChange::SecondPersonSet { .. }
        | AccessChange::ChildEnvironmentsSet { .. }
        | AccessChange::TrustSet(_)
        | AccessChange::TrustWithRulesSet(..) => {
            require(required, Verb::AuthWrite, Target::Everything);
            require(required, Verb::PolicyWrite, Target::Everything);
        }
    }
    Ok(())
}

fn require(required: &mut Requirements, verb: Verb, target: Target) {
    required.push(Requirement::new(verb, target));
}

/// Requires the permission to manage the roles of all identities of some people. The groups of a JWT are not known, so they can be any.
fn manage_people(
    view: &dyn View,
    names: &[&str],
    required: &mut Requirements,
) -> Result<(), Rejection> {
    require(required, Verb::AuthWrite, Target::Tenant);
    // The plan says that somebody does not exist, once the caller is authorized.
    for person in names.iter().filter_map(|name| Person::find(view, name).ok()) {
        if person.identities.iter().any(|known| known.user().is_none()) {
            require(required, Verb::PolicyWrite, Target::Everything);
        }
        for subject in person.subjects() {
            manage_assignments(view, &document::assignments(view, &subject)?, required)?;
        }
    }
    Ok(())
}

/// Requires all verbs of the role `root`.
fn require_root(required: &mut Requirements) {
    let verbs = builtin::ROOT_TENANT.iter();
    required.extend(verbs.map(|verb| Requirement::new(verb, Target::Everything)));
}

/// Every user may change their own password: the receiving member has verified the old one.
fn own_password_target(identity: Option<&Identity>) -> Target {
    if identity.is_none_or(|caller| caller.kind == IdentityKind::User) {
        Target::Authenticated
    } else {
        Target::SystemOnly
    }
}

/// Requires the permission to issue a token with these roles.
fn manage_token(
    view: &dyn View,
    roles: &[Assignment],
    required: &mut Requirements,
) -> Result<(), Rejection> {
    require(required, Verb::AuthWrite, Target::Tenant);
    manage_assignments(view, roles, required)
}

fn is_token(identity: Option<&Identity>, id: &str) -> bool {
    identity.is_some_and(|caller| caller.kind == IdentityKind::Token && *caller.name == *id)
}

/// Old and new grants count: removing a deny grant also gives permissions.
fn replace_role(
    view: &dyn View,
    name: &str,
    parents: &[Box<str>],
    grants: &[GrantSpec],
    required: &mut Requirements,
) -> Result<(), Rejection> {
    let before = document::role(view, name)?.unwrap_or_default();
    for grant in &before.grants {
        manage(view, &grant.scope, required);
    }
    for grant in grants {
        manage(view, &grant.scope, required);
    }
    let changed_parents = before.parents.into_iter().chain(parents.iter().cloned());
    manage_roles(view, changed_parents, required)
}

fn replace_parents(
    view: &dyn View,
    role: &str,
    parents: &[Box<str>],
    required: &mut Requirements,
) -> Result<(), Rejection> {
    let before = document::role(view, role)?.unwrap_or_default().parents;
    let changed_parents = before.into_iter().chain(parents.iter().cloned());
    manage_roles(view, changed_parents, required)
}

fn revoke(
    view: &dyn View,
    role: &str,
    number: u32,
    required: &mut Requirements,
) -> Result<(), Rejection> {
    let role = document::role(view, role)?.unwrap_or_default();
    match role.grants.iter().find(|grant| grant.number == number) {
        Some(grant) => manage(view, &grant.scope, required),
        None => require(required, Verb::PolicyWrite, Target::Tenant),
    }
    Ok(())
}

fn unassign(
    view: &dyn View,
    subject: &Subject,
    role: &str,
    scope: Option<&Scope>,
    required: &mut Requirements,
) -> Result<(), Rejection> {
    let mut assigned = document::assignments(view, subject)?;
    assigned.retain(|assigned| {
        *assigned.role == *role && scope.is_none_or(|scope| assigned.scope == *scope)
    });
    if assigned.is_empty() {
        require(required, Verb::PolicyWrite, Target::Tenant);
    }
    manage_assignments(view, &assigned, required)
}

/// Requires the permission to manage grants on a scope.
pub(crate) fn manage(view: &dyn View, scope: &Scope, required: &mut Requirements) {
    let before = required.len();
    for region in scope.regions() {
        manage_region(view, region, required);
    }
    require_tenant_if_empty(before, required);
}

/// If nothing was added since `before`, requires the permission to manage the tenant: a scope that covers nothing now
/// may cover something later.
fn require_tenant_if_empty(before: usize, required: &mut Requirements) {
    if required.len() == before {
        require(required, Verb::PolicyWrite, Target::Tenant);
    }
}

fn manage_roles(
    view: &dyn View,
    names: impl IntoIterator<Item = Box<str>>,
    required: &mut Requirements,
) -> Result<(), Rejection> {
    let roles = inheritance::with_inherited_roles(names, |name| document::role(view, name))?;
    require(required, Verb::PolicyWrite, Target::Tenant);
    for grant in roles.iter().flat_map(|role| &role.grants) {
        manage(view, &grant.scope, required);
    }
    Ok(())
}

/// Requires the permission to add or remove these assignments: to manage all grants of their roles, within the scope of
/// the assignment.
fn manage_assignments(
    view: &dyn View,
    assignments: &[Assignment],
    required: &mut Requirements,
) -> Result<(), Rejection> {
    for assignment in assignments {
        let before = required.len();
        // Only callers with all verbs of `root` may assign it or set the password of a user who has it.
        if *assignment.role == *role::ROOT {
            require_root(required);
        }
        let roles = inheritance::with_inherited_roles([assignment.role.clone()], |name| {
            document::role(view, name)
        })?;
        let limits = builtin::assigned_regions(assignment).unwrap_or_default();
        for grant in roles.iter().flat_map(|role| &role.grants) {
            if assignment.scope == Scope::Tenant {
                manage(view, &grant.scope, required);
                continue;
            }
            for region in grant.scope.regions() {
                for limit in &limits {
                    if let Some(region) = region.intersect(limit) {
                        manage_region(view, region, required);
                    }
                }
            }
        }
        require_tenant_if_empty(before, required);
    }
    Ok(())
}

fn manage_region(view: &dyn View, region: Region, required: &mut Requirements) {
    let target = match region {
        Region::Tenant => Target::Everything,
        // Outside the tenant `default`, grants on the cluster have no effect.
        Region::In(CLUSTER_WIDE, _) if view.tenant().id != TenantId::DEFAULT => return,
        Region::In(CLUSTER_WIDE, _) => Target::Cluster,
        Region::In(TENANT_WIDE, _) => Target::Tenant,
        Region::In(space, interval) => Target::Keys { space, range: interval.to_range() },
    };
    require(required, Verb::PolicyWrite, target);
}
