//! Space above the quota of a tenant, for what people need while the tenant is full.
//!
//! ```text
//!   quota  |  + 1 MiB, 1,024 keys                          |  up to + 4 MiB, 4,096 keys
//!   -------+-----------------------------------------------+---------------------------
//!   all    |  protection, access rules and credentials,    |  alerts, halts, incidents
//!          |  records of configuration changes             |
//! ```
//!
//! Removing configuration adds a record of the change. Without the reserve, nothing could be removed from a full tenant
//! that contains only configuration.

use meridian_configuration::key::RowKind;
use meridian_core::key::Space;
use meridian_core::level;
use meridian_core::tenant::Quota;

/// The limits for a row that is created or grows. `level` is that of the cluster, because all members must have the same
/// result.
pub fn quota_for_row(quota: Quota, space: Space, key: &[u8], level: u32) -> Quota {
    match space {
        Space::ALERT | Space::INCIDENT => quota.with_reserve(),
        Space::SUBJECT => quota.with_operator_reserve(),
        _ if level < level::OPERATOR_RESERVE => quota,
        Space::ACCESS | Space::CREDENTIALS => quota.with_operator_reserve(),
        Space::CONFIG if records_a_change(key) => quota.with_operator_reserve(),
        _ => quota,
    }
}

/// Whether a row of configuration is a waiting or past change, the use of an exception, or the time for which past changes are kept.
fn records_a_change(key: &[u8]) -> bool {
    let kinds = [
        RowKind::History,
        RowKind::Waiting,
        RowKind::Retention,
        RowKind::OpenException,
        RowKind::ReviewedException,
    ];
    key.first().is_some_and(|letter| kinds.iter().any(|kind| *kind as u8 == *letter))
}

#[cfg(test)]
mod tests {
    use meridian_configuration::key::Key;
    use meridian_configuration::name::{ChangeId, Environment};

    use super::*;

    #[test]
    fn a_full_tenant_has_room_for_rules_and_records_of_changes_but_not_for_content() {
        let quota = Quota { keys: 10, ..Quota::default() };
        let keys = |space, key: &[u8], level| quota_for_row(quota, space, key, level).keys;
        let change = ChangeId::new("c-1").unwrap();
        let records =
            [Key::Waiting(change.clone()), Key::History { at_ms: 1, change }, Key::Retention];
        for key in records {
            let key = key.encode();
            assert_eq!(keys(Space::CONFIG, &key, level::NEWEST), 1_034, "{key:?}");
            assert_eq!(keys(Space::CONFIG, &key, level::AUDIT), 10, "{key:?}");
        }
        let environment = Key::Environment(Environment::new("prod").unwrap()).encode();
        assert_eq!(keys(Space::CONFIG, &environment, level::NEWEST), 10);
        assert_eq!(keys(Space::RAW, b"history", level::NEWEST), 10);
        assert_eq!(keys(Space::ACCESS, b"user/a", level::NEWEST), 1_034);
        assert_eq!(keys(Space::ALERT, b"a", level::FIRST), 4_106);
        let unlimited = quota_for_row(Quota::default(), Space::ACCESS, b"a", level::NEWEST);
        assert_eq!(unlimited, Quota::default());
    }
}
