//! Rate limits: a token bucket per tenant or public token on this member.
//!
//! A bucket has the capacity of one second, so a tenant may send the requests of a second at once. Tenants without a
//! limit have no bucket.

use std::collections::HashMap;
use std::hash::Hash;
use std::time::Instant;

use meridian_store::limits;
use meridian_store::name::TenantId;
use parking_lot::Mutex;

/// The buckets of all holders with a limit.
pub struct Buckets<K = TenantId> {
    buckets: Mutex<HashMap<K, Bucket>>,
}

impl<K> Default for Buckets<K> {
    fn default() -> Self {
        Self { buckets: Mutex::default() }
    }
}

struct Bucket {
    /// Thousandths of a request.
    tokens_milli: u64,
    filled: Instant,
}

impl<K: Eq + Hash> Buckets<K> {
    /// Takes one token; false if there is none. `per_second` zero is no limit.
    pub fn take(&self, holder: K, per_second: u64, now: Instant) -> bool {
        if per_second == 0 {
            return true;
        }
        let full = per_second.saturating_mul(1000);
        let mut buckets = self.buckets.lock();
        if buckets.len() > limits::TENANTS_MAX {
            // Most of them belong to holders that were deleted. New buckets start full.
            buckets.clear();
        }
        let bucket = buckets.entry(holder).or_insert(Bucket { tokens_milli: full, filled: now });
        let since_micros = now.saturating_duration_since(bucket.filled).as_micros() as u64;
        let earned_milli = since_micros.saturating_mul(per_second) / 1000;
        if earned_milli > 0 {
            bucket.tokens_milli = bucket.tokens_milli.saturating_add(earned_milli);
            bucket.filled = now;
        }
        bucket.tokens_milli = bucket.tokens_milli.min(full);
        if bucket.tokens_milli < 1000 {
            return false;
        }
        bucket.tokens_milli -= 1000;
        true
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_burst_of_one_second_is_allowed() {
        let buckets = Buckets::default();
        let start = Instant::now();
        let tenant = TenantId(7);
        let granted = (0..25).filter(|_| buckets.take(tenant, 10, start)).count();
        assert_eq!(granted, 10);
        let later = start + Duration::from_millis(300);
        let granted = (0..25).filter(|_| buckets.take(tenant, 10, later)).count();
        assert_eq!(granted, 3);
    }

    #[test]
    fn tenants_have_separate_rate_limits_and_zero_means_unlimited() {
        let buckets = Buckets::default();
        let now = Instant::now();
        assert!(buckets.take(TenantId(1), 1, now));
        assert!(!buckets.take(TenantId(1), 1, now));
        assert!(buckets.take(TenantId(2), 1, now));
        assert!((0..1000).all(|_| buckets.take(TenantId(3), 0, now)));
    }

    #[test]
    fn frequent_calls_do_not_lose_fractions_of_a_token() {
        let buckets = Buckets::default();
        let start = Instant::now();
        let tenant = TenantId(1);
        assert!(buckets.take(tenant, 1, start));
        let granted = (1..=2000u64)
            .filter(|ms| buckets.take(tenant, 1, start + Duration::from_millis(*ms)))
            .count();
        assert_eq!(granted, 2);
    }
}
