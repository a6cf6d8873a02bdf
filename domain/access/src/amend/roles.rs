//! Plans changes of roles and their grants.

use meridian_core::key::{KeyRange, RangeEnd};
use meridian_core::limits;
use meridian_core::rejection::Rejection;
use meridian_core::txn::Txn;
use meridian_core::view::View;

use super::assignments::{check_role_exists, verbs_of};
use super::{
    check_capacity, check_name_length, check_network_count, check_new_name, delete_op, holders,
    put, put_op, valid_scope, valid_window,
};
use crate::builtin::RESERVED_PREFIX;
use crate::change::GrantSpec;
use crate::coverage::check_grant;
use crate::document::{self, Location};
use crate::grant::{Effect, Grant, Permission};
use crate::inheritance;
use crate::role::{ROOT, Role};

pub(super) fn add(view: &dyn View, name: &str) -> Result<Txn, Rejection> {
    check_role_name(name)?;
    check_new_name(name)?;
    if document::role(view, name)?.is_some() {
        return Err(Rejection::RoleExists);
    }
    check_capacity(view, Location::roles(), limits::ROLES_PER_TENANT_MAX, "roles")?;
    Ok(put(Location::role(name), &Role::new(name)))
}

fn check_role_name(name: &str) -> Result<(), Rejection> {
    if name.is_empty() {
        return Err(Rejection::RoleNameEmpty);
    }
    if name.starts_with(RESERVED_PREFIX) {
        return Err(Rejection::ReservedName);
    }
    check_name_length(name)
}

/// Creates a role or replaces its parents and grants.
pub(super) fn replace(
    view: &dyn View,
    name: &str,
    parents: &[Box<str>],
    grants: &[GrantSpec],
) -> Result<Txn, Rejection> {
    check_role_name(name)?;
    let before = document::role(view, name)?;
    if before.is_none() {
        check_new_name(name)?;
        check_capacity(view, Location::roles(), limits::ROLES_PER_TENANT_MAX, "roles")?;
    }
    let old = before.clone().unwrap_or_else(|| Role::new(name));
    let mut role =
        Role { parents: checked_parents(view, name, parents)?, grants: vec![], ..old.clone() };
    // Unchanged grants keep their numbers; new ones are appended in the given order.
    let mut unchanged = old.grants;
    let mut added = vec![];
    for granted in grants {
        valid_grant(view, granted)?;
        let is_same = |grant: &Grant| {
            grant.effect == granted.effect
                && grant.verbs == granted.verbs
                && grant.scope == granted.scope
                && grant.conditions == granted.conditions
        };
        match unchanged.iter().position(is_same) {
            Some(location) => role.grants.push(unchanged.remove(location)),
            None => {
                check_new_grant(name, granted)?;
                added.push(granted);
            }
        }
    }
    role.grants.sort_by_key(|grant| grant.number);
    for granted in added {
        role = with_new_grant(role, granted)?;
    }
    if before.as_ref() == Some(&role) {
        return Ok(Txn::default());
    }
    let inherited = inheritance::with_inherited_roles(role.parents.iter().cloned(), |name| {
        document::role(view, name)
    })?;
    let verbs = verbs_of(&inherited).union(verbs_of(std::slice::from_ref(&role)));
    holders::check_holders(view, name, verbs)?;
    Ok(put(Location::role(name), &role))
}

pub(super) fn delete(view: &dyn View, name: &str) -> Result<Txn, Rejection> {
    if name == ROOT && document::auth_state(view)?.enabled {
        return Err(Rejection::InvalidAuthManagement);
    }
    existing_role(view, name)?;
    let mut txn = Txn::single(delete_op(Location::role(name)));
    // Otherwise subjects with the old assignment would get a later role of the same name.
    txn.success.extend(holders::remove_from_holders(view, name)?);
    for mut other in document::list::<Role>(view, &Location::roles())? {
        let before = other.parents.len();
        other.parents.retain(|parent| **parent != *name);
        if other.parents.len() < before {
            txn.success.push(put_op(Location::role(&other.name), &other));
        }
    }
    holders::check_transaction_size(&txn.success)?;
    Ok(txn)
}

pub(super) fn set_parents(
    view: &dyn View,
    name: &str,
    parents: &[Box<str>],
) -> Result<Txn, Rejection> {
    let mut role = existing_role(view, name)?;
    let new_parents = checked_parents(view, name, parents)?;
    if new_parents == role.parents {
        return Ok(Txn::default());
    }
    let inherited = inheritance::with_inherited_roles(new_parents.iter().cloned(), |name| {
        document::role(view, name)
    })?;
    role.parents = new_parents;
    holders::check_holders(view, name, verbs_of(&inherited))?;
    Ok(put(Location::role(name), &role))
}

/// Returns the parents without duplicates. All of them must exist, and none may inherit from the role.
fn checked_parents(
    view: &dyn View,
    name: &str,
    parents: &[Box<str>],
) -> Result<Vec<Box<str>>, Rejection> {
    let mut unique: Vec<Box<str>> = vec![];
    for parent in parents {
        if **parent == *name {
            return Err(Rejection::RoleCycle { role: name.into() });
        }
        check_role_exists(view, parent)?;
        if !unique.contains(parent) {
            unique.push(parent.clone());
        }
    }
    let inherited = inheritance::with_inherited_roles(unique.iter().cloned(), |name| {
        document::role(view, name)
    })?;
    if inherited.iter().any(|inherited| *inherited.name == *name) {
        return Err(Rejection::RoleCycle { role: name.into() });
    }
    Ok(unique)
}

fn valid_grant(view: &dyn View, granted: &GrantSpec) -> Result<(), Rejection> {
    if granted.verbs.is_empty() {
        return Err(Rejection::PermissionNotGiven);
    }
    valid_scope(view, &granted.scope)?;
    valid_window(granted.conditions.window)?;
    check_network_count(&granted.conditions.networks)
}

/// Rejects a grant without effect. etcd's clients can still add permissions to `root`, as in etcd.
fn check_new_grant(role: &str, granted: &GrantSpec) -> Result<(), Rejection> {
    if role == ROOT {
        return Err(Rejection::GrantCoversNothing {
            grant: "a grant of the role root, because its permissions are fixed".into(),
            instead: "assign another role: `meridian access role list` shows them".into(),
        });
    }
    check_grant(granted.verbs, &granted.scope)
}

pub(super) fn grant(view: &dyn View, name: &str, granted: &GrantSpec) -> Result<Txn, Rejection> {
    valid_grant(view, granted)?;
    check_new_grant(name, granted)?;
    let role = existing_role(view, name)?;
    if granted.effect == Effect::Allow {
        holders::check_holders(view, name, granted.verbs)?;
    }
    let role = with_new_grant(role, granted)?;
    Ok(put(Location::role(name), &role))
}

pub(super) fn revoke(view: &dyn View, name: &str, number: u32) -> Result<Txn, Rejection> {
    let mut role = existing_role(view, name)?;
    let before = role.grants.len();
    role.grants.retain(|grant| grant.number != number);
    if role.grants.len() == before {
        return Err(Rejection::PermissionNotGranted);
    }
    Ok(put(Location::role(name), &role))
}

pub(super) fn grant_permission(
    view: &dyn View,
    name: &str,
    permission: Option<&Permission>,
) -> Result<Txn, Rejection> {
    let permission = permission.ok_or(Rejection::PermissionNotGiven)?;
    if !is_valid_in_etcd(&permission.range) {
        return Err(Rejection::InvalidAuthManagement);
    }
    let mut role = existing_role(view, name)?;
    match permission_on_range(&mut role, &permission.range) {
        Some(old) if old.as_permission().as_ref() == Some(permission) => Ok(Txn::default()),
        Some(old) => {
            *old = Grant::of_permission(old.number, permission);
            Ok(put(Location::role(name), &role))
        }
        None => {
            let grant = Grant::of_permission(role.next_grant, permission);
            let role = push_grant(role, grant)?;
            Ok(put(Location::role(name), &role))
        }
    }
}

pub(super) fn revoke_permission(
    view: &dyn View,
    name: &str,
    range: &KeyRange,
) -> Result<Txn, Rejection> {
    let mut role = existing_role(view, name)?;
    let number = permission_on_range(&mut role, range)
        .map(|grant| grant.number)
        .ok_or(Rejection::PermissionNotGranted)?;
    role.grants.retain(|grant| grant.number != number);
    Ok(put(Location::role(name), &role))
}

fn existing_role(view: &dyn View, name: &str) -> Result<Role, Rejection> {
    document::role(view, name)?.ok_or(Rejection::RoleNotFound)
}

fn with_new_grant(role: Role, granted: &GrantSpec) -> Result<Role, Rejection> {
    let grant = Grant {
        number: role.next_grant,
        effect: granted.effect,
        verbs: granted.verbs,
        scope: granted.scope.clone(),
        conditions: granted.conditions.clone(),
    };
    push_grant(role, grant)
}

fn push_grant(mut role: Role, grant: Grant) -> Result<Role, Rejection> {
    let too_many = Rejection::AccessTooLarge {
        what: "grants of the role",
        limit: limits::GRANTS_PER_ROLE_MAX,
    };
    if role.grants.len() >= limits::GRANTS_PER_ROLE_MAX {
        return Err(too_many);
    }
    role.next_grant = role.next_grant.checked_add(1).ok_or(too_many)?;
    role.grants.push(grant);
    Ok(role)
}

/// Returns the grant that etcd's clients see as the permission on a range.
fn permission_on_range<'a>(role: &'a mut Role, range: &KeyRange) -> Option<&'a mut Grant> {
    role.grants
        .iter_mut()
        .find(|grant| grant.as_permission().is_some_and(|permission| permission.range == *range))
}

/// Whether etcd accepts a range in a permission: it has a start key and is not empty.
fn is_valid_in_etcd(range: &KeyRange) -> bool {
    match &range.end {
        RangeEnd::Single | RangeEnd::Open => !range.start.is_empty(),
        RangeEnd::Before(end) => !range.start.is_empty() && range.start < *end,
    }
}
