//! The warning that a role for the secrets of a child also opens those of its protected parent.

use meridian_core::key::{KeyRange, Space};
use meridian_core::limits::ENVIRONMENT_DEPTH_MAX;
use meridian_core::rejection::Rejection;
use meridian_core::requirement::{Requirement, Target};
use meridian_core::verb::Verb;
use meridian_core::view::View;

use crate::amend::difference::held_grants;
use crate::change::{AccessChange, AccessHint, RightsChange};
use crate::compile::{CompiledRights, compile_possible};
use crate::decide::is_allowed;
use crate::document;
use crate::environments::{has_own_approvals, parents};
use crate::filter::allowed_part;
use crate::grant::Effect;
use crate::identity::Identity;
use crate::role::Assignment;

const WARNINGS_MAX: usize = 20;

/// Whether a change can have such hints. Most cannot, and need no comparison of the rules.
pub(super) fn are_possible(view: &dyn View, change: &AccessChange) -> Result<bool, Rejection> {
    let has_reveal = |roles: &[Assignment]| {
        let held = held_grants(roles, |name| document::role(view, name))?;
        Ok::<_, Rejection>(held.iter().any(|it| it.grant.verbs.has(Verb::Reveal)))
    };
    let may_reveal = match change {
        AccessChange::Assign { assignment, .. } => has_reveal(std::slice::from_ref(assignment))?,
        AccessChange::TokenIssue(token) => has_reveal(&token.roles)?,
        AccessChange::Grant { granted, .. } => granted.verbs.has(Verb::Reveal),
        AccessChange::RolePut { parents, grants, .. } => {
            !parents.is_empty() || grants.iter().any(|it| it.verbs.has(Verb::Reveal))
        }
        _ => false,
    };
    Ok(may_reveal && !parents(view)?.is_empty())
}

/// The hints about what subjects gain. `after` has the rules after the change.
pub(super) fn hints(
    after: &dyn View,
    subjects: &[RightsChange],
    now_ms: u64,
) -> Result<Vec<AccessHint>, Rejection> {
    let (parents, mut found) = (parents(after)?, vec![]);
    for RightsChange { subject, gained, .. } in subjects {
        let revealing = gained
            .iter()
            .filter(|it| it.grant.effect == Effect::Allow && it.grant.verbs.has(Verb::Reveal));
        let mut roles: Vec<_> = revealing.map(|it| it.assignment.clone()).collect();
        roles.dedup();
        if roles.is_empty() || found.len() >= WARNINGS_MAX {
            continue;
        }

        // All requests of a subject with too many grants are rejected.
        let anybody = Identity::user(after.tenant().id, "");
        let held = [document::assignments(after, subject)?, roles.clone()].concat();
        let (new, all) =
            match [roles, held].map(|it| compile_possible(after, &anybody, &it, now_ms)) {
                [_, Err(Rejection::AccessTooLarge { .. })] => continue,
                [new, all] => (new?, all?),
            };

        // A role of another team on the parent does not open these secrets.
        let is_closed = |name: &&String| {
            let whole = Target::Keys { space: Space::CONFIG, range: secrets_of(name) };
            !reveals(&new, name) && !is_allowed(&all, &[Requirement::new(Verb::Reveal, whole)])
        };

        // A new token has no id yet.
        let who = if subject.name() == "-" { "the new token".into() } else { subject.to_string() };
        for (child, (parent, _)) in
            parents.iter().filter(|(child, _)| reveals(&new, child) && reveals(&all, child))
        {
            let ancestors = std::iter::successors(Some(parent), |it| Some(&parents.get(*it)?.0));
            for ancestor in ancestors.take(ENVIRONMENT_DEPTH_MAX).take_while(is_closed) {
                if found.len() < WARNINGS_MAX && has_own_approvals(after, ancestor)? {
                    let text = format!(
                        "{who} also reads the secrets that {child} inherits from the protected environment {ancestor}, including future ones; \
                         to prevent that, use an environment that is not below {ancestor}"
                    );
                    found.push(AccessHint { kind: AccessHint::INHERITED_SECRETS.into(), text });
                }
            }
        }
    }
    Ok(found)
}

fn secrets_of(environment: &str) -> KeyRange {
    KeyRange::prefix(format!("secret/environment/{environment}/").into())
}

/// Whether any secret of an environment may be revealed.
fn reveals(rights: &CompiledRights, environment: &str) -> bool {
    allowed_part(rights, Verb::Reveal, Space::CONFIG, &secrets_of(environment)).is_some()
}
