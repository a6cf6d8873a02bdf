//! Sends overlapping calls to one member for a while. They then share system calls, TLS records and the
//! member's round trip to the leader, which costs less than spreading each of them.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use crate::connect::Member;

/// How long a member is used before the load is compared again. It must last for several round trips.
const DURATION: Duration = Duration::from_millis(50);
/// A member with so many calls in flight has stalled, or should share the load.
const IN_FLIGHT_MAX: u32 = 96;

/// The member that was chosen last, and when.
#[derive(Debug, Default)]
pub(super) struct Burst(Mutex<Option<(Arc<Member>, Instant)>>);

impl Burst {
    /// Returns the member of the current burst if it is a candidate, or begins a burst with `choose`.
    pub(super) fn member<'a>(
        &self,
        candidates: &[&'a Arc<Member>],
        now: Instant,
        choose: impl FnOnce() -> Option<&'a Arc<Member>>,
    ) -> Option<&'a Arc<Member>> {
        let mut current = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((member, began)) = &*current
            && (1..IN_FLIGHT_MAX).contains(&member.calls_in_flight())
            && now.saturating_duration_since(*began) < DURATION
            && let Some(same) = candidates.iter().find(|candidate| Arc::ptr_eq(candidate, member))
        {
            return Some(same);
        }

        let chosen = choose()?;
        *current = Some((Arc::clone(chosen), now));
        Some(chosen)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

    use super::*;
    use crate::Options;
    use crate::connect::Pool;

    #[tokio::test]
    async fn overlapping_calls_share_a_member_for_a_limited_time_and_number() {
        let pool = Pool::new(["a:1", "b:1"], &Options::default()).unwrap();
        let (first, second) = (&pool.members()[0], &pool.members()[1]);
        let is_shared = |candidates: &[&Arc<Member>], delay: Duration| {
            let (burst, began) = (Burst::default(), Instant::now());
            burst.member(&[first, second], began, || Some(first));
            Arc::ptr_eq(burst.member(candidates, began + delay, || Some(second)).unwrap(), first)
        };
        assert!(!is_shared(&[first, second], Duration::ZERO), "no call is in flight");

        let _call = first.count_request();
        assert!(is_shared(&[first, second], DURATION / 2));
        assert!(!is_shared(&[first, second], DURATION));
        assert!(!is_shared(&[second], Duration::ZERO), "the member has failed");

        let _more: Vec<_> = (1..IN_FLIGHT_MAX).map(|_| first.count_request()).collect();
        assert!(!is_shared(&[first, second], Duration::ZERO), "the member has stalled");
    }
}
