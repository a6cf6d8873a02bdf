//! Deadlines of leases, indexed by lease and ordered by time. Both indexes contain the same leases.
//!
//! A revoked lease can be granted again with the same id. Therefore a deadline belongs to one grant; for another grant
//! of the same id there is no deadline.

use std::collections::{BTreeSet, HashMap};

use meridian_store::kv::LeaseId;
use meridian_store::name::TenantId;
use tokio::time::Instant;

/// Identifies a lease: lease ids are unique only within a tenant.
pub type LeaseKey = (TenantId, LeaseId);

/// One grant of a lease, identified by the lease and the log position of the grant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Grant {
    /// The lease.
    pub lease: LeaseKey,
    /// [`Lease::granted_at`](meridian_storage::mvcc::lease::Lease::granted_at).
    pub at: u64,
}

/// Deadlines, indexed by lease and ordered by time.
#[derive(Default)]
pub struct Deadlines {
    by_lease: HashMap<LeaseKey, (u64, Instant)>,
    in_order: BTreeSet<(Instant, Grant)>,
    /// While paused, no lease expires.
    is_paused: bool,
}

impl Deadlines {
    /// No deadlines; leases do not expire if `is_paused`.
    pub fn new(is_paused: bool) -> Self {
        Self { is_paused, ..Self::default() }
    }

    /// Whether leases do not expire.
    pub fn is_paused(&self) -> bool {
        self.is_paused
    }

    /// Sets the deadline of a lease. Removes the deadline of an earlier grant.
    pub fn set(&mut self, grant: Grant, deadline: Instant) {
        self.remove(grant.lease);
        self.by_lease.insert(grant.lease, (grant.at, deadline));
        self.in_order.insert((deadline, grant));
    }

    /// The deadline of this grant, if known.
    pub fn get(&self, grant: Grant) -> Option<Instant> {
        let (at, deadline) = self.by_lease.get(&grant.lease)?;
        (*at == grant.at).then_some(*deadline)
    }

    /// Removes the deadline of this grant. A later grant of the same lease keeps its deadline.
    pub fn remove_grant(&mut self, grant: Grant) {
        if self.get(grant).is_some() {
            self.remove(grant.lease);
        }
    }

    fn remove(&mut self, name: LeaseKey) {
        if let Some((at, deadline)) = self.by_lease.remove(&name) {
            self.in_order.remove(&(deadline, Grant { lease: name, at }));
        }
    }

    /// Whether the deadline of this grant is known and has passed.
    pub fn is_expired(&self, grant: Grant, now: Instant) -> bool {
        !self.is_paused && self.get(grant).is_some_and(|deadline| deadline <= now)
    }

    /// Up to `limit` expired leases, ordered by deadline.
    pub fn expired(&self, now: Instant, limit: usize) -> Vec<Grant> {
        let over =
            self.in_order.iter().take_while(|(deadline, _)| !self.is_paused && *deadline <= now);
        over.take(limit).map(|(_, grant)| *grant).collect()
    }

    /// The next deadline at which a lease expires.
    pub fn next_deadline(&self) -> Option<Instant> {
        let first = self.in_order.first().filter(|_| !self.is_paused);
        first.map(|(deadline, _)| *deadline)
    }

    /// The number of leases with a deadline.
    pub fn count(&self) -> usize {
        self.by_lease.len()
    }

    /// All leases with their deadlines, unordered.
    pub fn iter(&self) -> impl Iterator<Item = (Grant, Instant)> {
        let all = self.by_lease.iter();
        all.map(|(name, (at, deadline))| {
            let (name, at) = (*name, *at);
            (Grant { lease: name, at }, *deadline)
        })
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn grant(id: LeaseId, at: u64) -> Grant {
        let name = (TenantId::DEFAULT, id);
        Grant { lease: name, at }
    }

    #[test]
    fn a_renewed_lease_moves_back_in_the_order() {
        let start = Instant::now();
        let at = |s: u64| start + Duration::from_secs(s);
        let mut clock = Deadlines::default();
        clock.set(grant(1, 5), at(1));
        clock.set(grant(2, 6), at(2));
        clock.set(grant(1, 5), at(3));
        assert_eq!(clock.expired(at(2), 10), [grant(2, 6)]);
        assert_eq!(clock.expired(at(3), 10), [grant(2, 6), grant(1, 5)]);
        assert_eq!(clock.expired(at(3), 1), [grant(2, 6)]);
        clock.remove_grant(grant(2, 6));
        assert_eq!(clock.expired(at(3), 10), [grant(1, 5)]);
        assert_eq!(clock.in_order.len(), clock.by_lease.len());
    }

    #[test]
    fn no_lease_expires_while_paused() {
        let now = Instant::now();
        let mut clock = Deadlines::new(true);
        clock.set(grant(1, 5), now);
        assert!(!clock.is_expired(grant(1, 5), now));
        assert_eq!(clock.expired(now, 10), []);
        assert_eq!(clock.next_deadline(), None);
    }

    #[test]
    fn a_lease_that_is_granted_again_does_not_inherit_the_deadline() {
        let start = Instant::now();
        let later = start + Duration::from_secs(10);
        let mut clock = Deadlines::default();
        let [first, second] = [grant(1, 5), grant(1, 8)];
        clock.set(first, start);
        assert!(clock.is_expired(first, later));
        assert!(!clock.is_expired(second, later));
        assert_eq!(clock.get(second), None);
        clock.set(second, later);
        // The end of the first grant is noticed only after the second grant.
        clock.remove_grant(first);
        assert_eq!(clock.get(second), Some(later));
        assert_eq!(clock.in_order.len(), 1);
    }
}
