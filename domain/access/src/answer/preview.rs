//! The effect of a change of the rules before it is made: who gains and who loses which permissions.
//!
//! ```text
//!   change --plan--> changed documents --> subjects with other roles or grants --> their grants before and after
//! ```
//!
//! A permission counts as lost only as far as no other grant gives it, and as gained only as far as it is new. The
//! change is planned like the real one, so it is rejected for the same reasons.

use std::collections::BTreeSet;

use meridian_core::after::After;
use meridian_core::key::Space;
use meridian_core::limits;
use meridian_core::rejection::Rejection;
use meridian_core::view::View;

use super::departure::departure;
use super::{inherited_secrets, untrusted};
use crate::amend::difference::{ChangedDocuments, difference, held_grants, lost_grants};
use crate::amend::{plan_change, roles_including};
use crate::change::{AccessChange, Preview, RightsChange};
use crate::document::{self, Location};
use crate::identity::{Binding, Subject};
use crate::people::Person;
use crate::principal::Caller;
use crate::role::Assignment;
use crate::token::Token;
use crate::user::User;

/// Compares the rules before and after a change.
pub(super) fn preview(
    view: &dyn View,
    caller: Option<&Caller>,
    change: &AccessChange,
    now_ms: u64,
) -> Result<Preview, Rejection> {
    let txn = plan_change(view, caller, change)?;
    let mut comparison = Comparison {
        view,
        changed: ChangedDocuments::of(&txn),
        comparisons: 0,
        found: Preview::default(),
    };
    comparison.add_changed_subjects()?;
    comparison.add_holders_of_changed_roles()?;
    if let AccessChange::UserDisable { name, disabled } = change
        && !txn.success.is_empty()
    {
        // The roles of these identities stay in their bindings, but do not apply.
        for subject in Person::find(view, name)?.subjects() {
            let roles = document::binding(view, &subject)?.unwrap_or_default().roles;
            match (roles.is_empty(), disabled) {
                (true, _) => {}
                (false, true) => comparison.add(subject, &roles, &[])?,
                (false, false) => comparison.add(subject, &[], &roles)?,
            }
        }
    }
    let departure = departure(view, change, &comparison.changed, now_ms)?;
    let after = After::new(view, &txn.success);
    let mut hints = inherited_secrets::hints(&after, &comparison.found.subjects, now_ms)?;
    hints.extend(untrusted::hint(view, change)?);
    let warnings = hints.iter().map(|hint| hint.text.clone()).collect();
    Ok(Preview { departure, warnings, hints, ..comparison.found })
}

struct Comparison<'a> {
    view: &'a dyn View,
    changed: ChangedDocuments,
    /// The number of compared pairs of grants.
    comparisons: usize,
    found: Preview,
}

impl Comparison<'_> {
    /// Compares the subjects whose own documents change.
    fn add_changed_subjects(&mut self) -> Result<(), Rejection> {
        for location in self.changed.locations() {
            let Some(subject) = subject_at(&location) else {
                continue;
            };
            let (before, after) = self.changed.assignments(self.view, &subject)?;
            self.add(subject, &before, &after)?;
        }
        Ok(())
    }

    /// Compares the other subjects that have a changed role, directly or through inheritance.
    fn add_holders_of_changed_roles(&mut self) -> Result<(), Rejection> {
        let mut including = BTreeSet::new();
        for name in self.changed.roles() {
            including.extend(roles_including(self.view, name)?);
        }
        if including.is_empty() {
            return Ok(());
        }
        let view = self.view;
        let mut add = |subject: Subject, location: &Location, roles: &[Assignment]| {
            let has_role = roles.iter().any(|held| including.contains(&held.role));
            if !has_role || self.changed.contains(location) {
                return Ok(());
            }
            self.add(subject, roles, roles)
        };
        document::each(view, Location::users(), |_, user: User| {
            let location = Location::user(&user.name);
            let roles = if user.disabled { vec![] } else { user.roles };
            add(Subject::User(user.name), &location, &roles)
        })?;
        document::each(view, Location::bindings(), |key, binding: Binding| {
            let location = Location { space: Location::bindings().space, key: key.clone() };
            let subject = Location::subject(key).ok_or(Rejection::AccessUnreadable)?;
            add(subject, &location, &binding.roles)
        })?;
        document::each(view, Location::tokens(), |_, token: Token| {
            let location = Location::token(&token.id);
            add(Subject::Token(token.id), &location, &token.roles)
        })
    }

    fn add(
        &mut self,
        subject: Subject,
        before: &[Assignment],
        after: &[Assignment],
    ) -> Result<(), Rejection> {
        self.found.subjects_count += 1;
        if self.found.subjects.len() >= limits::PREVIEW_SUBJECTS_MAX {
            return Ok(());
        }
        let (view, changed) = (self.view, &self.changed);
        let before = held_grants(before, |name| document::role(view, name))?;
        let after = held_grants(after, |name| changed.role(view, name))?;
        self.comparisons += 2 * before.len() * after.len();
        if self.comparisons > limits::PREVIEW_COMPARISONS_MAX {
            let what = "grants to compare";
            let limit = limits::PREVIEW_COMPARISONS_MAX;
            return Err(Rejection::AccessTooLarge { what, limit });
        }
        let (mut gained, mut lost) = (difference(&after, &before), lost_grants(&before, &after));
        let counts = (gained.len(), lost.len());
        gained.truncate(limits::PREVIEW_GRANTS_MAX);
        lost.truncate(limits::PREVIEW_GRANTS_MAX);
        self.found.subjects.push(RightsChange {
            subject,
            gained,
            gained_count: counts.0,
            lost,
            lost_count: counts.1,
        });
        Ok(())
    }
}

/// The subject whose roles are in the document at a location.
fn subject_at(location: &Location) -> Option<Subject> {
    let text = std::str::from_utf8(&location.key).ok()?;
    match location.space {
        Space::ACCESS => match text.strip_prefix("user/") {
            Some(name) => Some(Subject::User(name.into())),
            None => Location::subject(&location.key),
        },
        Space::CREDENTIALS => Some(Subject::Token(text.strip_prefix("token/")?.into())),
        _ => None,
    }
}
