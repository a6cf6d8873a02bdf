//! What a changed row means for the guard: its class in the table of exceptions, and whether it only adds protection.
//!
//! Both follow from the row alone, so they can also be decided for a record of the history.

use bytes::Bytes;
use meridian_access::reach::RowClass;
use meridian_secret_value::{Label, Selector, Versions};

use crate::key::Key;
use crate::rejection::ConfigRejection;
use crate::row::{ChangedRow, EnvironmentState, FreezeState, RefusalState, RowState};

/// The states of a row before and after a change.
fn sides<S: RowState>(row: &ChangedRow) -> Result<(Option<S>, Option<S>), ConfigRejection> {
    let decode = |state: &Option<Bytes>| state.as_deref().map(S::decode).transpose();
    Ok((decode(&row.before)?, decode(&row.after)?))
}

pub(super) fn class_of(row: &ChangedRow) -> Result<RowClass, ConfigRejection> {
    let Some(key) = Key::decode(&row.key) else { return Ok(RowClass::Rules) };
    Ok(match key {
        Key::Content(layer) if layer.document.as_str() == meridian_flags::DOCUMENT => {
            RowClass::Flags
        }
        Key::Switch(_) | Key::PastSteps(_) => RowClass::Flags,
        Key::Content(_) | Key::Reference { .. } => RowClass::Documents,
        Key::Schema(_) | Key::SchemaVersion(..) | Key::Binding(_) => RowClass::Schemas,
        Key::Application(_) => RowClass::Structure,
        Key::Environment(_) => match sides::<EnvironmentState>(row)? {
            (None, _) => RowClass::Structure,
            (Some(old), Some(new))
                if new.parent == old.parent && new.approvals >= old.approvals =>
            {
                RowClass::Structure
            }
            (Some(_), _) => RowClass::Rules,
        },
        Key::Secret(_) => {
            let has_value =
                |versions: Versions| versions.find(Selector::Label(Label::Current)).is_ok();
            let (old, new) = sides(row)?;
            if old.is_some_and(has_value) && !new.is_some_and(has_value) {
                RowClass::SecretRemovals
            } else {
                RowClass::SecretVersions
            }
        }
        Key::Setting { .. } => RowClass::Settings,
        Key::Freeze(_)
        | Key::Refusals(_)
        | Key::Detection(_)
        | Key::Retention
        | Key::Exchange
        | Key::RawBinding(_)
        | Key::Label(_)
        | Key::Applied { .. }
        | Key::History { .. }
        | Key::LayerState(..)
        | Key::Exception { .. }
        | Key::Waiting(_)
        | Key::Withdrawal
        | Key::Rollout(_)
        | Key::EndedRollout { .. } => RowClass::Rules,
    })
}

/// Whether a change with these rows does nothing but add protection: new or longer freeze windows, more approvals, further refused
/// exceptions, or the end of accepted reviews. The guard lets it pass without approvals, also in a freeze window. `at_ms` is the
/// time of the change.
pub fn only_adds_protection(rows: &[ChangedRow], at_ms: u64) -> bool {
    !rows.is_empty() && rows.iter().all(|row| adds_protection(row, at_ms).unwrap_or(false))
}

fn adds_protection(row: &ChangedRow, at_ms: u64) -> Result<bool, ConfigRejection> {
    Ok(match Key::decode(&row.key) {
        Some(Key::Freeze(_)) => {
            let (old, new) = sides::<FreezeState>(row)?;
            old.is_none_or(|old| old.is_kept_by(new.as_ref(), at_ms))
        }
        Some(Key::Environment(_)) => match sides::<EnvironmentState>(row)? {
            (Some(old), Some(new)) => {
                new.approvals > old.approvals
                    && new == EnvironmentState { approvals: new.approvals, ..old }
            }
            _ => false,
        },
        Some(Key::Refusals(_)) => {
            let (old, new) = sides::<RefusalState>(row)?;
            let (old, new) = (old.unwrap_or_default(), new.unwrap_or_default());
            new.exceptions.is_superset(&old.exceptions)
                && (new.accepted_program.is_empty() || new.accepted_program == old.accepted_program)
        }
        _ => false,
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;
    use crate::name::Environment;

    #[test]
    fn weakening_moving_or_removing_an_environment_changes_the_rules() {
        let state = |parent: &str, approvals| {
            let parent = Environment::new(parent).ok();
            Some(EnvironmentState { parent, approvals, ..EnvironmentState::default() }.encode())
        };
        let key = Key::Environment(Environment::new("prod").unwrap()).encode();
        let class = |after| {
            class_of(&ChangedRow { key: key.clone(), before: state("base", 2), after }).unwrap()
        };
        assert_eq!([state("base", 2), state("base", 3)].map(class), [RowClass::Structure; 2]);
        assert_eq!([state("base", 1), state("dev", 2), None].map(class), [RowClass::Rules; 3]);
    }
}
