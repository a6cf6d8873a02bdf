//! Counts the tenants that wrote within the last second through any member. The revisions applied here show them.
//!
//! Admission control on a member only sees the writes of its own clients, but the writes of all members share one log.
//! A member whose clients all belong to one busy tenant must know that other tenants write, too.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use meridian_member::pipeline::Pipeline;
use meridian_raft::tick::next_tick;
use meridian_store::name::TenantId;
use meridian_store::revision::Revision;

/// Interval of the checks.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// How long a tenant counts as writing after its last write.
const RECENT: Duration = Duration::from_secs(1);

/// Runs until the task is aborted.
pub async fn count(pipeline: Arc<Pipeline>) {
    let mut seen = LastWrites::default();
    loop {
        next_tick(CHECK_INTERVAL).await;
        let tenants = pipeline.store.tenants();
        let revisions = tenants.iter().map(|tenant| (tenant.id(), tenant.hub().revision()));
        let writers = seen.count_writers(revisions, Instant::now());
        pipeline.admission.set_writers(writers);
    }
}

/// The last revision of each tenant and the time of its last change. Bounded by the number of tenants.
#[derive(Default)]
struct LastWrites(HashMap<TenantId, (Revision, Option<Instant>)>);

impl LastWrites {
    /// Returns the number of tenants whose revision changed within the last second. A tenant that is new here does not
    /// count yet, because its last write may be old.
    fn count_writers(
        &mut self,
        revisions: impl Iterator<Item = (TenantId, Revision)>,
        now: Instant,
    ) -> usize {
        let before = std::mem::take(&mut self.0);
        self.0 = revisions
            .map(|(id, revision)| {
                let changed_at = match before.get(&id) {
                    Some((last_revision, _)) if *last_revision != revision => Some(now),
                    Some((_, changed_at)) => *changed_at,
                    None => None,
                };
                (id, (revision, changed_at))
            })
            .collect();
        let recent = |(_, changed_at): &&(Revision, Option<Instant>)| {
            changed_at.is_some_and(|changed_at| now.duration_since(changed_at) < RECENT)
        };
        self.0.values().filter(recent).count()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tenants_count_from_their_first_move_until_a_second_after_their_last() {
        let (a, b) = (TenantId(1), TenantId(2));
        let mut seen = LastWrites::default();
        let start = Instant::now();
        let after = |ms| start + Duration::from_millis(ms);
        assert_eq!(seen.count_writers([(a, 10), (b, 20)].into_iter(), after(0)), 0);
        assert_eq!(seen.count_writers([(a, 11), (b, 20)].into_iter(), after(250)), 1);
        assert_eq!(seen.count_writers([(a, 12), (b, 21)].into_iter(), after(500)), 2);
        assert_eq!(seen.count_writers([(a, 13), (b, 21)].into_iter(), after(1400)), 2);
        assert_eq!(seen.count_writers([(a, 14), (b, 21)].into_iter(), after(1600)), 1);
        assert_eq!(seen.count_writers([(b, 21)].into_iter(), after(1700)), 0);
        assert!(seen.0.len() == 1, "a deleted tenant is forgotten");
    }
}
