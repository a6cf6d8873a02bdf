//! The grants of a subject before and after a planned change of the rules.

use std::collections::BTreeMap;

use bytes::Bytes;
use meridian_core::key::Space;
use meridian_core::rejection::Rejection;
use meridian_core::txn::{Op, Txn};
use meridian_core::verb::{Verb, Verbs};
use meridian_core::view::View;

use crate::change::HeldGrant;
use crate::document::{self, Location};
use crate::grant::{Conditions, Effect};
use crate::identity::{Binding, Subject};
use crate::inheritance;
use crate::role::{Assignment, Role};
use crate::scope::{Region, Scope};
use crate::token::Token;
use crate::user::User;

/// The documents that a transaction writes, and those that it deletes.
pub(crate) struct ChangedDocuments(BTreeMap<(Space, Bytes), Option<Bytes>>);

impl ChangedDocuments {
    pub(crate) fn of(txn: &Txn) -> Self {
        let changed = txn.success.iter().filter_map(|op| match op {
            Op::Put(put) => Some(((put.space, put.key.clone()), put.value.clone())),
            Op::Delete(delete) if delete.range.is_single() => {
                Some(((delete.space, delete.range.start.clone()), None))
            }
            Op::Delete(_) | Op::Range(_) | Op::Txn(_) => None,
        });
        Self(changed.collect())
    }

    pub(crate) fn contains(&self, location: &Location) -> bool {
        let key = (location.space, location.key.clone());
        self.0.contains_key(&key)
    }

    /// The document that is written to a location.
    pub(crate) fn value(&self, location: &Location) -> Option<Bytes> {
        self.0.get(&(location.space, location.key.clone()))?.clone()
    }

    pub(crate) fn locations(&self) -> Vec<Location> {
        self.0.keys().cloned().map(|(space, key)| Location { space, key }).collect()
    }

    /// The roles of a subject before and after the change.
    pub(crate) fn assignments(
        &self,
        view: &dyn View,
        subject: &Subject,
    ) -> Result<(Vec<Assignment>, Vec<Assignment>), Rejection> {
        let location = Location::of(subject);
        let before = document::find_value(view, &location)?;
        let after = self.0.get(&(location.space, location.key)).unwrap_or(&before);
        Ok((roles_of(subject, before.as_ref())?, roles_of(subject, after.as_ref())?))
    }

    /// The names of the changed roles.
    pub(crate) fn roles(&self) -> impl Iterator<Item = &str> {
        self.0.keys().filter_map(|(space, key)| {
            let name = key.strip_prefix(b"role/")?;
            let name = std::str::from_utf8(name).ok()?;
            (*space == Space::ACCESS).then_some(name)
        })
    }

    /// A role after the change.
    pub(crate) fn role(&self, view: &dyn View, name: &str) -> Result<Option<Role>, Rejection> {
        let Location { space, key } = Location::role(name);
        match self.0.get(&(space, key)) {
            Some(value) => value.as_deref().map(document::decode).transpose(),
            None => document::role(view, name),
        }
    }
}

/// The roles in the document of a subject. Without a document, or while it is disabled, it has none.
fn roles_of(subject: &Subject, value: Option<&Bytes>) -> Result<Vec<Assignment>, Rejection> {
    let Some(value) = value else {
        return Ok(vec![]);
    };
    Ok(match subject {
        Subject::User(_) => {
            let user: User = document::decode(value)?;
            if user.disabled { vec![] } else { user.roles }
        }
        Subject::Token(_) => document::decode::<Token>(value)?.roles,
        Subject::Certificate(_) | Subject::Jwt(_) | Subject::Group(_) => {
            document::decode::<Binding>(value)?.roles
        }
    })
}

/// All grants of a subject with these roles, including inherited ones.
pub(crate) fn held_grants(
    assignments: &[Assignment],
    mut find: impl FnMut(&str) -> Result<Option<Role>, Rejection>,
) -> Result<Vec<HeldGrant>, Rejection> {
    let mut held = vec![];
    for assignment in assignments {
        let roles = inheritance::with_inherited_roles([assignment.role.clone()], &mut find)?;
        for role in roles {
            held.extend(role.grants.into_iter().map(|grant| HeldGrant {
                role: role.name.clone(),
                grant,
                assignment: assignment.clone(),
            }));
        }
    }
    Ok(held)
}

/// The permissions in `all` that the grants in `others` do not include.
pub(crate) fn difference(all: &[HeldGrant], others: &[HeldGrant]) -> Vec<HeldGrant> {
    let remaining = all.iter().filter_map(|held| {
        let including = others.iter().filter(|other| includes(other, held));
        let known = including.fold(Verbs::NONE, |known, other| known.union(other.grant.verbs));
        let mut rest = held.clone();
        rest.grant.verbs = held.grant.verbs.without(known);
        (!rest.grant.verbs.is_empty()).then_some(rest)
    });
    remaining.collect()
}

/// The permissions that a subject loses. It keeps `list` on raw keys that it may still read.
pub(crate) fn lost_grants(before: &[HeldGrant], after: &[HeldGrant]) -> Vec<HeldGrant> {
    let reading = |effect| {
        after.iter().filter(move |it| it.grant.effect == effect && it.grant.verbs.has(Verb::Read))
    };
    let has_denials = reading(Effect::Deny).next().is_some();

    let mut lost = difference(before, after);
    for held in &mut lost {
        let is_raw = regions(held).iter().all(|region| matches!(region, Region::In(Space::RAW, _)));
        if is_raw && !has_denials && reading(Effect::Allow).any(|read| includes(read, held)) {
            held.grant.verbs = held.grant.verbs.without(Verbs::of(&[Verb::List]));
        }
    }
    lost.retain(|held| !held.grant.verbs.is_empty());
    lost
}

/// Whether a grant applies wherever and whenever another one does, regardless of their verbs.
fn includes(wide: &HeldGrant, narrow: &HeldGrant) -> bool {
    let is_unlimited = wide.grant.conditions == Conditions::default();
    let conditions = is_unlimited || wide.grant.conditions == narrow.grant.conditions;
    let (window, narrow_window) = (wide.assignment.window, narrow.assignment.window);
    let window = window.is_always() || window == narrow_window;
    if wide.grant.effect != narrow.grant.effect || !conditions || !window {
        return false;
    }
    if wide.grant.scope == narrow.grant.scope && wide.assignment.scope == narrow.assignment.scope {
        return true;
    }
    // A pattern is not an interval: nothing else is known to be in it.
    let outer = regions(wide);
    wide.grant.scope.pattern().is_none()
        && regions(narrow).iter().all(|inner| {
            let mut outer = outer.iter();
            outer.any(|outer| outer.intersect(inner).as_ref() == Some(inner))
        })
}

/// The regions of a grant within the limits of its assignment.
fn regions(held: &HeldGrant) -> Vec<Region> {
    let granted = held.grant.scope.regions();
    if held.assignment.scope == Scope::Tenant {
        return granted.into_vec();
    }
    let limits = held.assignment.scope.regions();
    let each = granted.iter().flat_map(|granted| {
        let limits = limits.iter();
        limits.filter_map(|limit| granted.intersect(limit))
    });
    each.collect()
}
