//! Plans changes of users and their passwords, which are passed in as hashes.

use meridian_core::rejection::Rejection;
use meridian_core::txn::Txn;
use meridian_core::view::View;
use meridian_core::{level, limits};

use super::{check_capacity, check_new_name, delete_op, put, tokens};
use crate::document::{self, Location};
use crate::identity::{Identity, IdentityKind, Subject};
use crate::known_identity::KnownIdentity;
use crate::people;
use crate::user::{self, User};

/// The initial generation of a new user. It is greater than that of any earlier user of the same name, so that sessions
/// of the earlier user are not valid for the new one.
///
/// This holds because each change of a user increments the generation by one, and the revision or the rules revision by
/// at least one.
pub(super) fn first_generation(view: &dyn View) -> u64 {
    let revision = u64::try_from(view.revision()).unwrap_or_default();
    if view.cluster().level() < level::RULES_KEEP_REVISION {
        return revision;
    }
    revision.saturating_add(view.rules_revision())
}

pub(super) fn add(
    view: &dyn View,
    name: &str,
    password: Option<Box<str>>,
) -> Result<Txn, Rejection> {
    if name.is_empty() {
        return Err(Rejection::UserNameEmpty);
    }
    check_new_name(name)?;
    if document::user(view, name)?.is_some() {
        return Err(Rejection::UserExists);
    }
    check_capacity(view, Location::users(), limits::USERS_PER_TENANT_MAX, "users")?;
    let user = User {
        name: name.into(),
        password,
        generation: first_generation(view),
        roles: vec![],
        disabled: false,
    };
    let mut txn = put(Location::user(name), &user);
    // The row of a deleted user stays, so that deleting removes no link. But a new user of this name was not disabled.
    if let Some(earlier) = people::stored(view, &format!("user:{name}"))? {
        txn.success.extend(people::put(&KnownIdentity { is_disabled: false, ..earlier }));
    }
    Ok(txn)
}

pub(super) fn delete(view: &dyn View, name: &str) -> Result<Txn, Rejection> {
    if name == user::ROOT && document::auth_state(view)?.enabled {
        return Err(Rejection::InvalidAuthManagement);
    }
    document::user(view, name)?.ok_or(Rejection::UserNotFound)?;
    let mut txn = Txn::single(delete_op(Location::user(name)));
    txn.success.extend(tokens::remove_all_of(view, &Subject::User(name.into()).to_string())?);
    Ok(txn)
}

pub(super) fn set_password(
    view: &dyn View,
    name: &str,
    password: Option<Box<str>>,
) -> Result<Txn, Rejection> {
    let mut user = document::user(view, name)?.ok_or(Rejection::UserNotFound)?;
    user.password = password;
    user.generation += 1;
    Ok(put(Location::user(name), &user))
}

/// Changes the caller's own password, unless it was changed since the old password was verified.
pub(super) fn set_own_password(
    view: &dyn View,
    identity: Option<&Identity>,
    password: &str,
    generation: u64,
) -> Result<Txn, Rejection> {
    let caller = identity.filter(|caller| caller.kind == IdentityKind::User);
    let name = &caller.ok_or(Rejection::UserNameEmpty)?.name;
    let user = document::user(view, name)?.ok_or(Rejection::UserNotFound)?;
    if user.generation != generation {
        return Err(Rejection::AuthFailed);
    }
    set_password(view, name, Some(password.into()))
}

/// Disables or enables a user.
pub(super) fn set_disabled(
    view: &dyn View,
    identity: Option<&Identity>,
    name: &str,
    disabled: bool,
) -> Result<Txn, Rejection> {
    let mut user = document::user(view, name)?.ok_or(Rejection::UserNotFound)?;
    if user.disabled == disabled {
        return Ok(Txn::default());
    }
    let is_own =
        identity.is_some_and(|caller| caller.kind == IdentityKind::User && *caller.name == *name);
    let is_active_root = name == user::ROOT && document::auth_state(view)?.enabled;
    // Otherwise callers could lock themselves out, or disable `root` while authentication is on.
    if disabled && (is_own || is_active_root) {
        return Err(Rejection::InvalidAuthManagement);
    }
    user.disabled = disabled;
    // Invalidates the user's earlier sessions.
    user.generation += 1;
    Ok(put(Location::user(name), &user))
}
