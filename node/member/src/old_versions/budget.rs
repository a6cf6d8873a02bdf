//! How many bytes of droppable versions may stay below a quota, and whose they are. Pure.
//!
//! ```text
//!   0            lasting                                             90 %     quota
//!   |---------------|------------------- room -------------------------|--------|
//!                   |<------------ kept: 3/4 ------------>|
//!                   |<--------------- exceeded: 7/8 ------------>|
//! ```
//!
//! The last tenth of a quota stays free: bursts need it, and so do quiet tenants. Dropping goes
//! well below the mark that starts it, so that compactions are rare.

/// The space for droppable versions, in bytes.
#[derive(Clone, Copy, Debug)]
pub struct Budget {
    room: u64,
}

impl Budget {
    /// The budget of all tenants together.
    pub fn of_store(quota: u64, lasting: u64) -> Self {
        // Even an almost full store keeps some versions, because watchers may be a little behind.
        let free = quota.saturating_sub(lasting);
        Self { room: free.saturating_sub(quota / 10).max(free / 4) }
    }

    /// The budget within the quota of a tenant. A tenth of it in old versions refuses no write.
    pub fn of_tenant(quota: u64, lasting: u64) -> Self {
        Self { room: Self::of_store(quota, lasting).room.max(quota / 10) }
    }

    pub fn is_exceeded_by(self, droppable: u64) -> bool {
        droppable > self.room - self.room / 8
    }

    /// The bytes that remain after versions were dropped.
    pub fn kept(self) -> u64 {
        self.room / 4 * 3
    }

    /// The bytes that each tenant may keep, given the droppable bytes of all. Those with the most
    /// lose first, and none loses anything while it has less than an equal share.
    pub fn kept_by_each(self, mut droppable: Vec<u64>) -> u64 {
        droppable.sort_unstable();
        let mut left = self.kept();
        for (bytes, tenants) in droppable.iter().zip((1..=droppable.len() as u64).rev()) {
            let share = left / tenants;
            if *bytes > share {
                return share;
            }
            left -= bytes;
        }
        u64::MAX
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_kept_leaves_space_for_a_write_at_any_size() {
        for lasting in 0..1_000 {
            let budget = Budget::of_store(1_000, lasting);
            assert!(lasting + budget.kept() < 1_000);
            assert!(!budget.is_exceeded_by(budget.kept()));
            assert!(lasting > 860 || budget.is_exceeded_by(900 - lasting), "{lasting}");

            let kept = Budget::of_tenant(1_000, lasting).kept();
            assert!(lasting + kept < 1_000 || kept <= 100, "{lasting}");
        }
    }

    #[test]
    fn the_tenants_with_the_most_versions_lose_first() {
        let budget = Budget { room: 800 };
        assert_eq!(budget.kept_by_each(vec![10, 900, 90]), 500);
        assert_eq!(budget.kept_by_each(vec![400, 900, 100]), 250);
        assert_eq!(budget.kept_by_each(vec![300, 300, 300]), 200);
        assert_eq!(budget.kept_by_each(vec![100, 500]), u64::MAX);
        assert_eq!(budget.kept_by_each(vec![]), u64::MAX);
    }
}
