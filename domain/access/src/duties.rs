//! Separation of duties: which permissions one subject must not hold together.
//!
//! The rules look at verbs, not at role names, because a tenant can define any role with the same verbs. These static
//! rules are checked when a role is assigned. That authors must not approve their own changes is checked per change.

use meridian_core::verb::{Verb, Verbs};

/// What happens if a subject would hold both sides of a [`DutyConflict`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Consequence {
    /// The assignment is rejected.
    Forbidden,
    /// The assignment must have an end date.
    RequiresEndDate,
}

/// Two sets of verbs that one subject must not hold together.
#[derive(Clone, Copy, Debug)]
pub struct DutyConflict {
    /// The names of both sides.
    pub name: &'static str,
    /// The first side: any of these verbs.
    pub first: Verbs,
    /// The second side: any of these verbs.
    pub second: Verbs,
    pub consequence: Consequence,
}

/// All static rules.
pub const DUTIES: &[DutyConflict] = &[
    DutyConflict {
        name: "policy-admin and auditor",
        first: Verbs::of(&[Verb::PolicyWrite, Verb::AuthWrite]),
        second: Verbs::of(&[Verb::AuditRead]),
        consequence: Consequence::Forbidden,
    },
    DutyConflict {
        name: "cluster-admin and auditor",
        first: Verbs::of(&[
            Verb::ClusterMember,
            Verb::ClusterMaintain,
            Verb::TenantCreate,
            Verb::TenantChange,
        ]),
        second: Verbs::of(&[Verb::AuditRead]),
        consequence: Consequence::Forbidden,
    },
    DutyConflict {
        name: "key-custodian and backup-operator",
        first: Verbs::of(&[Verb::KeysSlot, Verb::KeysRewrap, Verb::KeysShred]),
        second: Verbs::of(&[Verb::BackupCreate, Verb::BackupRestore]),
        consequence: Consequence::Forbidden,
    },
    DutyConflict {
        name: "backup-operator and secret-admin",
        first: Verbs::of(&[Verb::BackupCreate, Verb::BackupRestore]),
        second: Verbs::of(&[Verb::Destroy, Verb::Reclassify]),
        consequence: Consequence::RequiresEndDate,
    },
];

/// Returns the first rule that the union of a subject's verbs violates. `has_end_date`: whether an assignment has an end date.
pub fn find_violation(verbs: Verbs, has_end_date: bool) -> Option<&'static DutyConflict> {
    DUTIES.iter().find(|duty| {
        verbs.intersects(duty.first)
            && verbs.intersects(duty.second)
            && !(has_end_date && duty.consequence == Consequence::RequiresEndDate)
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;
    use crate::builtin::ROLES;

    #[test]
    fn no_built_in_role_has_conflicting_duties() {
        for role in ROLES {
            assert!(find_violation(role.verbs, false).is_none(), "{}", role.name);
        }
    }

    #[test]
    fn exactly_the_conflicting_duties_of_the_table_are_rejected() {
        let refused = [
            ("policy-admin", "auditor"),
            ("tenant-admin", "auditor"),
            ("cluster-admin", "auditor"),
            ("policy-admin", "cluster-auditor"),
            ("tenant-admin", "cluster-auditor"),
            ("cluster-admin", "cluster-auditor"),
            ("key-custodian", "backup-operator"),
            ("cluster-key-custodian", "backup-operator"),
        ];
        let with_an_end = ("backup-operator", "secret-admin");
        for first in ROLES {
            for other in ROLES {
                let both = first.verbs.union(other.verbs);
                let pair = |(a, b): &(&str, &str)| {
                    (first.name == *a && other.name == *b) || (first.name == *b && other.name == *a)
                };
                let always = refused.iter().any(pair);
                let names = (first.name, other.name);
                assert_eq!(find_violation(both, true).is_some(), always, "{names:?}");
                let open = always || pair(&with_an_end);
                assert_eq!(find_violation(both, false).is_some(), open, "{names:?}");
            }
        }
    }
}
