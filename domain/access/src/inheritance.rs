//! Inheritance between roles.
//!
//! It is bounded and tolerates cycles: each role counts once, however many paths lead to it, and permissions are inherited through
//! at most [`limits::ROLE_DEPTH_MAX`] levels. Denials are inherited through all: a limit must not let anybody do more. A parent that does not exist grants nothing.

use std::collections::BTreeSet;

use meridian_core::limits;
use meridian_core::rejection::Rejection;

use crate::builtin;
use crate::grant::Effect;
use crate::role::Role;

/// Returns the roles named in `first` and all roles that they inherit from, each once, nearest first. Of roles beyond the maximum
/// depth, only the denials remain.
///
/// `find` looks up a role and is called at most once per name. Returns an error only if `find` does, or if there are
/// more than [`limits::ROLES_PER_SUBJECT_MAX`] roles.
pub fn with_inherited_roles(
    first: impl IntoIterator<Item = Box<str>>,
    mut find: impl FnMut(&str) -> Result<Option<Role>, Rejection>,
) -> Result<Vec<Role>, Rejection> {
    let mut seen = BTreeSet::new();
    let mut found = vec![];
    let mut level: Vec<Box<str>> = first.into_iter().collect();
    let mut depth = 0;
    while !level.is_empty() {
        let mut next = vec![];
        for name in std::mem::take(&mut level) {
            if !seen.insert(name.clone()) {
                continue;
            }
            if seen.len() > limits::ROLES_PER_SUBJECT_MAX {
                return Err(Rejection::AccessTooLarge {
                    what: "roles of one caller",
                    limit: limits::ROLES_PER_SUBJECT_MAX,
                });
            }
            let role = match builtin::role(&name) {
                Some(role) => Some(role),
                None => find(&name)?,
            };
            let Some(mut role) = role else { continue };
            next.extend(role.parents.iter().cloned());
            if depth > limits::ROLE_DEPTH_MAX {
                role.grants.retain(|grant| grant.effect == Effect::Deny);
                if role.grants.is_empty() {
                    continue;
                }
            }
            found.push(role);
        }
        depth += 1;
        level = next;
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use std::collections::BTreeMap;

    use super::*;

    fn roles(edges: &[(&str, &[&str])]) -> BTreeMap<Box<str>, Role> {
        let role = |(name, parents): &(&str, &[&str])| {
            let mut role = Role::new(name);
            role.parents = parents.iter().map(|p| (*p).into()).collect();
            (Box::from(*name), role)
        };
        edges.iter().map(role).collect()
    }

    fn reach(roles: &BTreeMap<Box<str>, Role>, from: &str) -> Vec<Box<str>> {
        let found =
            with_inherited_roles([from.into()], |name| Ok(roles.get(name).cloned())).unwrap();
        found.into_iter().map(|role| role.name).collect()
    }

    #[test]
    fn a_cycle_of_roles_ends() {
        let roles = roles(&[("a", &["b"]), ("b", &["c"]), ("c", &["a", "c"])]);
        assert_eq!(reach(&roles, "a"), ["a".into(), "b".into(), "c".into()]);
    }

    #[test]
    fn a_missing_role_grants_no_permissions() {
        let roles = roles(&[("a", &["gone", "b"]), ("b", &[])]);
        assert_eq!(reach(&roles, "a"), ["a".into(), "b".into()]);
        assert!(reach(&roles, "gone").is_empty());
    }

    #[test]
    fn inheritance_is_followed_up_to_the_maximum_depth() {
        let names: Vec<String> = (0..100).map(|n| format!("r{n}")).collect();
        let mut roles = BTreeMap::new();
        for (name, parent) in names.iter().zip(names.iter().skip(1)) {
            let mut role = Role::new(name);
            role.parents = vec![parent.as_str().into()];
            roles.insert(Box::from(name.as_str()), role);
        }
        assert_eq!(reach(&roles, "r0").len(), limits::ROLE_DEPTH_MAX + 1);
    }

    #[test]
    fn too_many_roles_are_rejected() {
        let first = (0..=limits::ROLES_PER_SUBJECT_MAX).map(|n| format!("r{n}").into());
        assert!(with_inherited_roles(first, |_| Ok(None)).is_err());
    }
}
