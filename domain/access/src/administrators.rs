//! Whether a tenant has enough administrators for a second person.

use meridian_core::rejection::Rejection;
use meridian_core::verb::Verb;
use meridian_core::view::View;

use crate::document::{self, Location};
use crate::grant::Effect;
use crate::identity::{Binding, Subject};
use crate::inheritance::with_inherited_roles;
use crate::people::Person;
use crate::role::Assignment;
use crate::user::{self, User};

/// Whether two people, or a group, may manage users and tokens. The user `root` is kept for emergencies and does not count. A tenant
/// with more than `subjects_max` users and bindings is not read: it has several.
pub fn are_several(view: &dyn View, subjects_max: i64) -> Result<bool, Rejection> {
    let (users, bindings) = (Location::users(), Location::bindings());
    if document::count(view, users.clone())? + document::count(view, bindings.clone())?
        > subjects_max
    {
        return Ok(true);
    }
    let mut found: Vec<Subject> = vec![];
    document::each(view, users, |_, user: User| {
        if !user.disabled && *user.name != *user::ROOT && administers(view, &user.roles)? {
            found.push(Subject::User(user.name));
        }
        Ok(())
    })?;
    document::each(view, bindings, |key, binding: Binding| {
        if administers(view, &binding.roles)? {
            found.extend(Location::subject(key));
        }
        Ok(())
    })?;
    let Some(first) = found.first() else { return Ok(false) };
    let first = Person::of(view, &first.to_string())?;
    Ok(found.iter().any(|it| matches!(it, Subject::Group(_)) || !first.has(&it.to_string())))
}

fn administers(view: &dyn View, assignments: &[Assignment]) -> Result<bool, Rejection> {
    let names = assignments.iter().map(|assignment| assignment.role.clone());
    let roles = with_inherited_roles(names, |name| document::role(view, name))?;
    let mut grants = roles.iter().flat_map(|role| &role.grants);
    Ok(grants.any(|grant| grant.effect == Effect::Allow && grant.verbs.has(Verb::AuthWrite)))
}
