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
//!
//! The kind of a row does not show whether a write stops something. So the plan of such a write
//! names a further reserve, which begins above these and applies to all of its rows. The same sizes
//! apply in a full store. They overlap: a write that is easier to repeat has a smaller one, so that
//! it cannot use up the space of a more urgent write.

use crate::key::Space;
use crate::level;
use crate::tenant::Quota;

/// For writes that repair an emergency, but are also routine: the replacement of a secret, the end
/// of a sign-in, and the removal of configuration.
pub const REPAIR_BYTES: u64 = 4 << 20;
/// For stops that can change configuration, such as that of an experiment.
pub const STOP_BYTES: u64 = 16 << 20;
/// For revocations, halts and aborts that add little data. No other reserve is larger.
pub const REVOCATION_BYTES: u64 = 64 << 20;

/// A reserve has one key for this many bytes. Apply depends on it.
const BYTES_PER_KEY: u64 = 1_024;

/// The limits for all rows of a write whose plan names a reserve.
pub fn quota_for_stop(quota: Quota, reserve_bytes: u64) -> Quota {
    quota.with_reserve().plus(reserve_bytes, reserve_bytes / BYTES_PER_KEY)
}

/// The limits for a row that is created or grows. `level` is that of the cluster, because all members must have the same
/// result.
pub fn quota_for_row(quota: Quota, space: Space, key: &[u8], level: u32) -> Quota {
    match space {
        Space::ALERT | Space::INCIDENT => quota.with_reserve(),
        Space::SUBJECT => quota.with_operator_reserve(),
        _ if level < level::OPERATOR_RESERVE => quota,
        Space::ACCESS | Space::CREDENTIALS => quota.with_operator_reserve(),
        Space::CONFIG if records_a_change(key, level) => quota.with_operator_reserve(),
        _ => quota,
    }
}

/// Whether a row of configuration is a past change (`h`, `i`), the time for which those are kept (`l`), a
/// waiting change (`p`) or the use of an exception (`u`, `w`). Apply depends on this list, so it
/// can only change with a new level.
fn records_a_change(key: &[u8], level: u32) -> bool {
    matches!(key.first(), Some(b'h' | b'l' | b'p' | b'u' | b'w'))
        || (level >= level::LAYER_DIFFERENCES && key.first() == Some(&b'i'))
}
