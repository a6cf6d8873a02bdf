//! Conversions of previews: a change, and who gains and who loses permissions through it.

use meridian_access::change::{AccessChange, AccessHint, HeldGrant, Preview, RightsChange};
use meridian_access::role::Assignment;
use meridian_core::rejection::Rejection;

use super::{
    assignment, assignment_of, assignments, departure, departure_of, grant, granted_of, malformed,
    networks, public, scope, subject, subject_of,
};
use crate::v1;
use crate::v1::preview_change_request::Change;

/// Converts a change to the request for its preview. Changes without an effect on permissions have none.
pub fn previewed(change: &AccessChange) -> Result<Change, Rejection> {
    let text = |name: &str| name.to_owned();
    Ok(match change {
        AccessChange::RolePut { name, parents, grants } => {
            let grants = grants.iter().cloned();
            let role = Some(v1::AccessRole {
                name: text(name),
                parents: parents.iter().map(|parent| text(parent)).collect(),
                grants: grants.map(|granted| grant(&granted.into_grant(0))).collect(),
                ..v1::AccessRole::default()
            });
            Change::PutRole(v1::PutRoleRequest { role })
        }
        AccessChange::RoleDelete { name } => {
            Change::DeleteRole(v1::DeleteRoleRequest { name: text(name) })
        }
        AccessChange::Grant { role, granted } => Change::AddGrant(v1::AddGrantRequest {
            role: text(role),
            grant: Some(grant(&granted.clone().into_grant(0))),
        }),
        AccessChange::Revoke { role, number } => {
            Change::RemoveGrant(v1::RemoveGrantRequest { role: text(role), number: *number })
        }
        AccessChange::Assign { subject: holder, assignment: assigned } => {
            Change::Bind(v1::BindRequest {
                subject: Some(subject(holder)),
                assignment: Some(assignment(assigned)),
            })
        }
        AccessChange::Unassign { subject: holder, role, scope: limit } => {
            Change::Unbind(v1::UnbindRequest {
                subject: Some(subject(holder)),
                role: text(role),
                scope: limit.as_ref().map(scope),
            })
        }
        AccessChange::UserDelete { name } => {
            Change::DeleteUser(v1::DeleteUserRequest { name: text(name) })
        }
        AccessChange::UserDisable { name, disabled } => {
            Change::DisableUser(v1::DisableUserRequest { name: text(name), enable: !disabled })
        }
        AccessChange::TokenIssue(token) => Change::IssueToken(v1::IssueTokenRequest {
            holder: text(&token.holder),
            roles: assignments(&token.roles),
            ttl_seconds: token.expires_ms.saturating_sub(token.issued_ms) / 1000,
            networks: networks(&token.networks),
            bound_to: token.bound_to.as_deref().map(text).unwrap_or_default(),
            public: token.public.as_ref().map(public),
        }),
        AccessChange::TokenRevoke { id } => {
            Change::RevokeToken(v1::RevokeTokenRequest { id: text(id) })
        }
        _ => return Err(malformed("change for a preview", "")),
    })
}

/// Converts the effect of a change to its message.
pub fn preview(preview: &Preview) -> v1::PreviewChangeResponse {
    let grants = |held: &[HeldGrant]| held.iter().map(held_grant).collect();
    let subjects = preview.subjects.iter().map(|change| v1::RightsChange {
        subject: Some(subject(&change.subject)),
        gained: grants(&change.gained),
        gained_count: change.gained_count as u64,
        lost: grants(&change.lost),
        lost_count: change.lost_count as u64,
    });
    v1::PreviewChangeResponse {
        subjects: subjects.collect(),
        subjects_count: preview.subjects_count as u64,
        departure: preview.departure.as_ref().map(departure),
        warnings: preview.warnings.clone(),
        hints: hints(&preview.hints),
    }
}

/// Converts the effect of a change from its message.
pub fn preview_of(answer: v1::PreviewChangeResponse) -> Result<Preview, Rejection> {
    let grants = |held: Vec<v1::HeldGrant>| -> Result<Vec<HeldGrant>, Rejection> {
        held.into_iter().map(held_grant_of).collect()
    };
    let subjects = answer.subjects.into_iter().map(|change| {
        Ok(RightsChange {
            subject: subject_of(change.subject)?,
            gained: grants(change.gained)?,
            gained_count: change.gained_count as usize,
            lost: grants(change.lost)?,
            lost_count: change.lost_count as usize,
        })
    });
    Ok(Preview {
        subjects: subjects.collect::<Result<_, Rejection>>()?,
        subjects_count: answer.subjects_count as usize,
        departure: answer.departure.map(departure_of).transpose()?,
        warnings: answer.warnings,
        hints: hints_of(answer.hints),
    })
}

/// Converts hints to their messages.
pub fn hints(hints: &[AccessHint]) -> Vec<v1::EffectHint> {
    let each = hints.iter().map(|hint| v1::EffectHint {
        text: hint.text.clone(),
        kind: hint.kind.to_string(),
        command: String::new(),
    });
    each.collect()
}

/// Converts hints from their messages.
pub fn hints_of(hints: Vec<v1::EffectHint>) -> Vec<AccessHint> {
    hints.into_iter().map(|hint| AccessHint { kind: hint.kind.into(), text: hint.text }).collect()
}

fn held_grant(held: &HeldGrant) -> v1::HeldGrant {
    v1::HeldGrant {
        role: String::from(&*held.role),
        grant: Some(grant(&held.grant)),
        assignment: Some(assignment(&held.assignment)),
    }
}

fn held_grant_of(held: v1::HeldGrant) -> Result<HeldGrant, Rejection> {
    let number = held.grant.as_ref().map_or(0, |grant| grant.number);
    let assigned: Assignment = assignment_of(held.assignment.unwrap_or_default())?;
    Ok(HeldGrant {
        role: held.role.into(),
        grant: granted_of(held.grant.unwrap_or_default())?.into_grant(number),
        assignment: assigned,
    })
}
