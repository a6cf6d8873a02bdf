//! Prepared results for the status of a member, whose calculation visits every user or every tenant.
//!
//! Each new client asks for the status, so ten thousand programs that start would otherwise repeat these visits ten thousand times.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// The last results.
#[derive(Debug, Default)]
pub struct Survey {
    pub administrators: Prepared<Administrators>,
    pub tenants: Prepared<Tenants>,
    /// The cluster whose recovery has ended the archive of this one, as the leader last reported.
    pub archive_successor: Mutex<Option<String>>,
}

/// The administrators of the cluster.
#[derive(Clone, Copy, Debug)]
pub struct Administrators {
    /// Whether one of them has the role without an end.
    pub has_lasting: bool,
    pub are_several: bool,
}

/// All tenants together.
#[derive(Clone, Copy, Debug)]
pub struct Tenants {
    /// Whether the old versions of all are compacted automatically.
    pub are_compacted: bool,
    /// An estimate of the size of all audit trails.
    pub audit_bytes: u64,
}

/// A result, with the revision and the time of its calculation.
#[derive(Debug)]
pub struct Prepared<T>(Mutex<Option<(T, u64, Instant)>>);

impl<T> Default for Prepared<T> {
    fn default() -> Self {
        Self(Mutex::new(None))
    }
}

impl<T: Copy> Prepared<T> {
    /// Returns the result. It is calculated first if it is of another revision or too old; other callers block meanwhile.
    pub fn get(&self, revision: u64, age_max: Duration, calculate: impl FnOnce() -> T) -> T {
        let mut last = self.0.lock();
        last.take_if(|(_, of, at)| *of != revision || at.elapsed() >= age_max);
        last.get_or_insert_with(|| (calculate(), revision, Instant::now())).0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_result_is_kept_until_it_is_old_or_the_revision_changes() {
        let (prepared, age_max) = (Prepared::default(), Duration::from_secs(5));
        assert_eq!(prepared.get(1, age_max, || 'a'), 'a');
        assert_eq!(prepared.get(1, age_max, || 'b'), 'a');
        assert_eq!(prepared.get(2, age_max, || 'c'), 'c');
        tokio::time::advance(age_max).await;
        assert_eq!(prepared.get(2, age_max, || 'd'), 'd');
    }
}
