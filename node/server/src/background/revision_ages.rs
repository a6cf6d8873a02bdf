//! The ages of a tenant's revisions, as the leader knows them.
//!
//! ```text
//!   compacted             start of this leadership                       now
//!       |-- stamps of the stored versions --|-- samples of the revision --|
//! ```
//!
//! Every version is stored with the time of its write, so restarts, elections and restores forget
//! no age, and nothing else has to be written. But those times come from wall clocks, which can be
//! wrong. So the leader measures the age of later revisions with its monotonic clock, and believes
//! a stamp only if the earlier ones agree.

use std::collections::VecDeque;
use std::ops::RangeInclusive;
use std::time::Duration;

use meridian_store::revision::Revision;
use meridian_store::stamp::Stamp;
use tokio::time::Instant;

/// Samples or searches within a retention: history is kept longer than configured by at most one part in so many.
const STEPS: u32 = 32;
/// Stamps that a search reads in a range of revisions, before it continues between two of them.
const PROBES: u64 = 32;

/// What is known about one tenant.
#[derive(Default)]
pub struct RevisionAges {
    /// The revision of the tenant at several times, oldest first.
    samples: VecDeque<(Instant, Revision)>,
    searched_at: Option<Instant>,
    /// The newest revision that is known to be older than `keep`; zero if there is none.
    expired: Revision,
    keep: Duration,
}

impl RevisionAges {
    /// Takes a sample if one is due, and lets the revisions of old samples expire.
    pub fn observe(&mut self, now: Instant, revision: Revision, keep: Duration) {
        if keep != self.keep {
            (self.keep, self.expired, self.searched_at) = (keep, 0, None);
        }
        if self.samples.back().is_none_or(|(at, _)| now.duration_since(*at) >= keep / STEPS) {
            self.samples.push_back((now, revision));
        }

        // The newest old sample stays, because it marks where the stamps are no longer needed.
        let is_old = |(at, _): &&(Instant, Revision)| now.duration_since(*at) >= keep;
        while self.samples.get(1).as_ref().is_some_and(is_old) {
            self.samples.pop_front();
        }
        if let Some((_, revision)) = self.samples.front().filter(is_old) {
            self.expired = self.expired.max(*revision);
        }
    }

    pub fn expired(&self) -> Revision {
        self.expired
    }

    /// The revisions that only their stamps can date, if it is time to look at them again.
    pub fn to_search(&self, now: Instant, compacted: Revision) -> Option<RangeInclusive<Revision>> {
        let (_, first_sampled) = self.samples.front()?;
        let revisions = compacted.max(self.expired).saturating_add(1)..=*first_sampled;
        let is_due = self.searched_at.is_none_or(|at| now.duration_since(at) >= self.keep / STEPS);
        (is_due && !revisions.is_empty()).then_some(revisions)
    }

    /// Records the result of [`search`].
    pub fn add_searched(&mut self, now: Instant, expired: Revision) {
        self.searched_at = Some(now);
        self.expired = self.expired.max(expired);
    }
}

/// Finds the newest of some revisions that is older than `keep`; zero if there is none.
/// `first_from` returns the first stored revision at or after its argument.
///
/// This is no bisection, which one stamp from a slow clock would lead far into the young
/// revisions. It advances from the oldest revision, and never passes a young one that it has seen.
pub fn search<E>(
    revisions: RangeInclusive<Revision>,
    now_ms: u64,
    keep: Duration,
    first_from: impl Fn(Revision) -> Result<Option<(Revision, Stamp)>, E>,
) -> Result<Revision, E> {
    let (mut low, mut high) = revisions.into_inner();
    let mut expired = 0;
    while low <= high {
        let step = high.abs_diff(low) / PROBES;
        let mut probe = low;
        while probe <= high {
            let Some((revision, stamp)) = first_from(probe)?.filter(|(found, _)| *found <= high)
            else {
                high = probe - 1;
                break;
            };

            // Imported versions have no time, and one in the future is wrong. Both expire together
            // with the next revision that has a usable time.
            let age_ms = now_ms.checked_sub(stamp.unix_ms).filter(|_| stamp.unix_ms > 0);
            match age_ms.map(Duration::from_millis) {
                Some(age) if age < keep => {
                    high = probe - 1;
                    break;
                }
                Some(_) => expired = revision,
                None => {}
            }
            let Some(next) = revision.checked_add(1) else { return Ok(expired) };
            low = next;
            probe = next.saturating_add_unsigned(step);
        }
    }
    Ok(expired)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::convert::Infallible;

    use super::*;

    const KEEP: Duration = Duration::from_secs(100);
    const NOW_MS: u64 = 9_000_000;

    /// The stamp of a revision if 1,000 of them were written in the last 1,000 seconds.
    fn right_ms(revision: Revision) -> u64 {
        NOW_MS - (1_000 - revision as u64) * 1_000
    }

    fn expired(stamps: impl Iterator<Item = (Revision, u64)>) -> Revision {
        let stamps: BTreeMap<_, _> = stamps.collect();
        let first_from = |from| {
            let found = stamps.range(from..).next();
            Ok::<_, Infallible>(found.map(|(at, unix_ms)| (*at, Stamp { unix_ms: *unix_ms })))
        };
        let (first, last) = (stamps.keys().next().unwrap(), stamps.keys().last().unwrap());
        search(*first..=*last, NOW_MS, KEEP, first_from).unwrap()
    }

    #[test]
    fn stamps_give_the_exact_revision_also_across_a_restore() {
        assert_eq!(expired((2..=1_000).map(|n| (n, right_ms(n)))), 900);
        assert_eq!(expired((901..=1_000).map(|n| (n, right_ms(n)))), 0);
        for restored_at in [3, 500, 900, 901, 999] {
            let raised = |n| if n < restored_at { n } else { n + (1 << 40) };
            assert_eq!(expired((2..=1_000).map(|n| (raised(n), right_ms(n)))), raised(900));
        }
    }

    #[test]
    fn wrong_clocks_neither_shorten_nor_stop_the_retention() {
        let with = |first: Revision, wrong: RangeInclusive<Revision>, wrong_ms: u64| {
            let stamp = |n| if wrong.contains(&n) { wrong_ms } else { right_ms(n) };
            expired((first..=1_000).map(|n| (n, stamp(n))))
        };
        assert_eq!(with(890, 930..=1_000, 5), 900, "a clock was set back");
        assert_eq!(with(2, 2..=600, 2 * NOW_MS), 900, "a clock was ahead");
        assert_eq!(with(2, 2..=600, 0), 900, "imported long ago");
        assert_eq!(with(2, 2..=950, 0), 0, "imported recently");
    }

    #[test]
    fn samples_keep_young_revisions_and_few_others() {
        let (mut ages, start) = (RevisionAges::default(), Instant::now());
        for second in 0..1_000_u64 {
            let (now, revision) = (start + Duration::from_secs(second), 50 + second as i64);
            ages.observe(now, revision, KEEP);
            assert!(ages.samples.len() <= STEPS as usize + 2);
            if second < 100 {
                assert_eq!((ages.expired(), ages.to_search(now, 7)), (0, Some(8..=50)));
            } else {
                assert!((revision - 105..=revision - 100).contains(&ages.expired()), "{revision}");
                assert_eq!(ages.to_search(now, 7), None);
            }
        }

        ages.observe(start + KEEP * 10, 2_000, KEEP * 5);
        assert_eq!(ages.expired(), 0, "the retention has become longer");
    }
}
