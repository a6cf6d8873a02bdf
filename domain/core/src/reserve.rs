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

use crate::key::Space;
use crate::level;
use crate::tenant::Quota;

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

/// Whether a row of configuration is a past change (`h`), the time for which those are kept (`l`), a
/// waiting change (`p`) or the use of an exception (`u`, `w`). Apply depends on this list, so it
/// can only change with a new level.
fn records_a_change(key: &[u8]) -> bool {
    matches!(key.first(), Some(b'h' | b'l' | b'p' | b'u' | b'w'))
}
