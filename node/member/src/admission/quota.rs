//! The space quota `--quota-backend-bytes`. A write is proposed only if it fits.
//!
//! ```text
//!   stored (all versions that are not compacted)  +  in flight through this member  +  this write  <  quota
//! ```
//!
//! One tenant must not use up the space of the others. So its old versions count for its own quota. And the last tenth of the quota is
//! only for tenants that use less than an equal share of it, less than their own quota, or little in relation to the free space. A cluster
//! with a single tenant has no such reserve, as etcd.
//!
//! The check is local, and no replicated state depends on it, so members may have different versions and settings. It
//! does not include writes in flight through other members, so the quota may be exceeded by these writes.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use meridian_storage::mvcc::Keyspace;
use meridian_storage::store::ClusterFacts;
use meridian_store::command::Command;
use meridian_store::limits::{REQUEST_BYTES_DEFAULT, TENANTS_MAX};
use meridian_store::plan::Plan;
use meridian_store::reserve::quota_for_row;
use meridian_store::tenant::QuotaKind;
use meridian_store::txn::Op;
use meridian_store::{level, tenant};
use parking_lot::Mutex;

use super::refusals::Refusals;
use super::stop_reserve::StopReserve;
use crate::turns::Turns;

/// The cost of a lease in bytes, as in etcd.
const LEASE_BYTES: u64 = 64;

/// The part of the quota that is reserved for tenants that use little.
const RESERVED_PART: u64 = 10;
/// Room for one request of the default maximum size, in bytes. A tenth of a small quota is less.
const RESERVED_BYTES_MIN: u64 = REQUEST_BYTES_DEFAULT as u64;

/// A tenant may use reserved space while it stores less than this multiple of the free space. So the tenant that has filled the store
/// stops first, and each further one leaves a fifth of what was free.
const FREE_SPACE_FACTOR: u64 = 4;

/// Old versions are the reason for a rejection if they use more than this part of a limit. So a tenant that is almost full need not
/// compact before each write.
const OLD_VERSIONS_PART: u64 = 10;

/// The space that a tenant uses, in bytes.
#[derive(Clone, Copy, Debug)]
pub struct TenantSpace {
    /// With all versions that are not compacted.
    pub stored: u64,
    /// Without old versions.
    pub live: u64,
    /// Its own quota; zero: none.
    pub quota: u64,
    /// Whether it has a revision after its last compaction. Rules and counts add versions without one.
    pub can_compact: bool,
}

impl TenantSpace {
    pub fn of(root: &Keyspace) -> Self {
        Self {
            stored: root.stored_bytes(),
            live: root.usage().bytes,
            quota: root.record().quota.bytes,
            can_compact: root.compacted() < root.revision(),
        }
    }

    /// Whether a write of `cost` bytes exceeds the tenant's quota because of old versions. Apply checks the live bytes.
    pub fn has_too_many_old_versions(self, cost: u64) -> bool {
        self.quota > 0
            && self.stored.saturating_add(cost) > self.quota
            && self.exceeded(self.quota) == QuotaKind::OldVersions
    }

    /// What the tenant has too much of if it exceeds a limit.
    pub fn exceeded(self, limit: u64) -> QuotaKind {
        let old = self.stored.saturating_sub(self.live);
        if self.can_compact && old > limit / OLD_VERSIONS_PART {
            QuotaKind::OldVersions
        } else {
            QuotaKind::Bytes
        }
    }
}

/// Whether a write only adds rows for which a full tenant has a [reserve](meridian_store::reserve), such as alerts. Old versions do not
/// prevent it.
pub fn has_reserve(plan: &Plan) -> bool {
    let Command::Txn(txn) = &plan.command else { return false };
    let full = tenant::Quota { bytes: 1, ..tenant::Quota::default() };
    txn.success.iter().chain(&txn.failure).all(|op| match op {
        // The write that makes a guarded transaction fail has no value.
        Op::Put(put) if put.value.is_none() => put.space != meridian_store::key::Space::RAW,
        Op::Put(put) => quota_for_row(full, put.space, &put.key, level::NEWEST) != full,
        Op::Delete(_) | Op::Range(_) => true,
        Op::Txn(_) => false,
    })
}

/// The space that is reserved for tenants that use little. It is at most a quarter of the quota.
pub fn reserve(limit: u64) -> u64 {
    let part = limit / RESERVED_PART;
    if RESERVED_BYTES_MIN <= limit / 4 { part.max(RESERVED_BYTES_MIN) } else { part }
}

/// Whether a write of `cost` bytes may need the space that is reserved for tenants that use little.
pub fn needs_reserve(stored: u64, cost: u64, limit: u64) -> bool {
    stored.saturating_add(cost) >= limit - reserve(limit)
}

/// The share of a tenant if a write of `cost` bytes exceeds it. `tenants` is the number of all tenants.
pub fn exceeded_share(
    of: TenantSpace,
    tenants: usize,
    cost: u64,
    limit: u64,
    free: u64,
) -> Option<u64> {
    if tenants < 2 || !needs_reserve(limit.saturating_sub(free), cost, limit) {
        return None;
    }
    let by_free_space = free.saturating_sub(cost).saturating_mul(FREE_SPACE_FACTOR);
    let share = (limit / tenants as u64).max(of.quota).max(by_free_space);
    (of.stored.saturating_add(cost) > share).then_some(share)
}

/// What the writes of this member share about space.
#[derive(Debug)]
pub struct Quota {
    /// The size of writes whose outcome is not known yet, in bytes.
    reserved: AtomicU64,
    pub stops: StopReserve,
    /// The same for the reserve of full disks.
    pub stops_on_full_disks: StopReserve,
    pub refusals: Refusals,
    /// One write at a time makes room in the store. Tenants take turns, so a burst delays others little.
    pub(crate) store_turns: Turns,
    /// One write of each tenant makes room in its own quota.
    pub(crate) tenant_turns: Turns,
    /// The size of the last write for which the store was full; zero if there was none.
    pub(crate) missed_bytes: AtomicU64,
    /// The quota of the store, and the facts from which it was computed. Each write needs it, but it rarely changes.
    pub(crate) known: Mutex<(Weak<ClusterFacts>, Option<u64>)>,
}

impl Default for Quota {
    fn default() -> Self {
        Self {
            reserved: AtomicU64::default(),
            stops: StopReserve::default(),
            stops_on_full_disks: StopReserve::default(),
            refusals: Refusals::default(),
            store_turns: Turns::new(1, 1),
            tenant_turns: Turns::new(1, TENANTS_MAX),
            missed_bytes: AtomicU64::default(),
            known: Mutex::default(),
        }
    }
}

/// The space reserved for one write, released on drop.
#[derive(Debug)]
pub struct QuotaReservation {
    quota: Arc<Quota>,
    bytes: u64,
}

impl Quota {
    /// Reserves `cost` bytes in addition to the `stored` ones. Returns `None` if that would reach the `limit`.
    pub fn reserve(
        this: &Arc<Self>,
        stored: u64,
        cost: u64,
        limit: u64,
    ) -> Option<QuotaReservation> {
        let before = this.reserved.fetch_add(cost, Ordering::Relaxed);
        // Dropped below if the limit is reached.
        let reservation = QuotaReservation { quota: Arc::clone(this), bytes: cost };
        let after = stored.saturating_add(before).saturating_add(cost);
        (after < limit).then_some(reservation)
    }

    /// Reserves `cost` bytes before they are free.
    pub fn claim(this: &Arc<Self>, cost: u64) -> QuotaReservation {
        this.reserved.fetch_add(cost, Ordering::Relaxed);
        QuotaReservation { quota: Arc::clone(this), bytes: cost }
    }

    /// The sum of all reservations, in bytes.
    pub fn reserved(&self) -> u64 {
        self.reserved.load(Ordering::Relaxed)
    }
}

impl Drop for QuotaReservation {
    fn drop(&mut self) {
        self.quota.reserved.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

/// The maximum number of bytes that a write adds, calculated like in etcd: zero for deletions, changes of access rules, and
/// what has to be possible while there is no space.
pub fn cost(plan: &Plan) -> u64 {
    match &plan.command {
        _ if plan.needs_no_space => 0,
        Command::Txn(txn) => txn.cost(),
        Command::Sequence(steps) => steps.iter().map(|step| step.txn.cost()).sum(),
        Command::LeaseGrant { .. } => LEASE_BYTES,
        _ => 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_tenant_leaves_space_for_the_others() {
        let limit = 1_000;
        assert!(!needs_reserve(800, 99, limit));
        assert!(needs_reserve(800, 100, limit));
        let share = |stored, quota, tenants| {
            let space = TenantSpace { stored, live: stored, quota, can_compact: true };
            exceeded_share(space, tenants, 10, limit, 50)
        };
        assert_eq!(share(950, 0, 1), None, "alone, as in etcd");
        assert_eq!(share(890, 0, 2), Some(500));
        assert_eq!(share(490, 0, 2), None);
        assert_eq!(share(0, 0, 50), None);
        assert_eq!(share(150, 0, 50), None, "above an equal share, but not the cause");
        assert_eq!(share(151, 0, 50), Some(160));
        assert_eq!(share(890, 900, 50), None, "an operator has given it more");
        assert_eq!(share(890, 100, 2), Some(500), "a lower quota is checked elsewhere");
    }

    #[test]
    fn old_versions_count_if_compaction_would_make_space() {
        for (stored, live, quota, can_compact, is_refused) in [
            (990, 10, 1_000, true, false),
            (991, 10, 1_000, true, true),
            (50_000, 10, 1_000, true, true),
            (1_100, 1_000, 1_000, true, false),
            (1_101, 1_000, 1_000, true, true),
            (50_000, 10, 0, true, false),
            (50_000, 10, 1_000, false, false),
        ] {
            let space = TenantSpace { stored, live, quota, can_compact };
            assert_eq!(space.has_too_many_old_versions(10), is_refused, "{space:?}");
        }
    }

    #[test]
    fn writes_on_their_way_count_until_their_outcome_is_known() {
        let quota = Arc::default();
        let first = Quota::reserve(&quota, 50, 30, 100);
        assert!(first.is_some());
        assert!(Quota::reserve(&quota, 50, 20, 100).is_none(), "it would reach the limit");
        let second = Quota::reserve(&quota, 50, 19, 100);
        assert!(second.is_some(), "a rejected write reserves nothing");
        drop((first, second));
        assert!(Quota::reserve(&quota, 50, 49, 100).is_some());
    }

    #[test]
    fn a_tenant_that_fills_a_small_store_leaves_room_for_a_large_value() {
        const LARGE: u64 = 1_000_000;
        for limit in [6_500_000, 8_000_000, 20_000_000] {
            let is_refused = |stored, cost, free| {
                let space = TenantSpace { stored, live: stored, quota: 0, can_compact: false };
                exceeded_share(space, 3, cost, limit, free).is_some()
            };
            let mut free = limit - LARGE;
            while !is_refused(limit - LARGE - free, 1_000, free) {
                free -= 1_000;
            }
            assert!(free > LARGE && !is_refused(LARGE, LARGE, free), "{free} of {limit}");
        }
    }
}
