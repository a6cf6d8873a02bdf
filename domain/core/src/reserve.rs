//! Space above the quota of a tenant, for what people need while the tenant is full.
//!
//! ```text
//!   MiB above the quota, with 1,024 keys for each
//!    1  records of configuration changes
//!    8  routine repairs
//!    9  protection, access rules, credentials, exceptions     (1 before level 6)
//!   10  ends of sign-ins
//!   12  alerts, incidents                                     (4 before level 6)
//!   20  stops; 36 with break-glass
//!   52  committed removals
//!   68  revocations, halts, aborts
//! ```
//!
//! Removing configuration adds a record of the change. Without the reserve, nothing could be removed from a full tenant
//! that contains only configuration.
//!
//! The kind of a row does not show whether a write stops something. So the plan of such a write
//! names a reserve, which begins 4 MiB above the quota and applies to all of its rows. The same
//! sizes apply in a full store. They overlap: a write that is easier to repeat has a smaller one,
//! so that it cannot use up the space of a more urgent write.

use crate::key::Space;
use crate::level;
use crate::tenant::Quota;

/// For writes that repair an emergency, but are also routine: the replacement of a secret, and a
/// proposal to remove configuration. Apply depends on it.
pub const REPAIR_BYTES: u64 = 4 << 20;
/// For the end of a sign-in, which must still be possible after the last sign-in.
pub const SIGN_OUT_BYTES: u64 = 6 << 20;
/// For stops that can change configuration, such as that of an experiment.
pub const STOP_BYTES: u64 = 16 << 20;
/// For removals that take effect, so that a tenant can make space after any number of stops.
pub const REMOVAL_BYTES: u64 = 48 << 20;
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
    // Routine repairs must not use up the space that people need to respond to an emergency.
    let urgent =
        if level < level::STOP_RESERVE { quota } else { quota_for_stop(quota, REPAIR_BYTES) };
    match space {
        Space::ALERT | Space::INCIDENT => urgent.with_reserve(),
        Space::SUBJECT => urgent.with_operator_reserve(),
        _ if level < level::OPERATOR_RESERVE => quota,
        Space::ACCESS | Space::CREDENTIALS => urgent.with_operator_reserve(),
        // The use of an exception, and its review.
        Space::CONFIG if matches!(key.first(), Some(b'u' | b'w')) => urgent.with_operator_reserve(),
        Space::CONFIG if records_a_change(key, level) => quota.with_operator_reserve(),
        _ => quota,
    }
}

/// Whether a row of configuration is a past change (`h`, `i`), the time for which those are kept
/// (`l`) or a waiting change (`p`). Apply depends on this list, so it can only change with a level.
fn records_a_change(key: &[u8], level: u32) -> bool {
    matches!(key.first(), Some(b'h' | b'l' | b'p'))
        || (level >= level::LAYER_DIFFERENCES && key.first() == Some(&b'i'))
}
