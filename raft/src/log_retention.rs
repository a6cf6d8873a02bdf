//! Which entries stay in the log although a snapshot covers them.
//!
//! A member that was cut off gets what it missed from the log of the leader. If the log does not have it any more, the member
//! needs the whole snapshot, over what may be the slowest link of the cluster. So every member keeps the newest entries: each
//! of them may lead when the others return.
//!
//! ```text
//!   purged | kept: the newest ones, limited by number, size and free disk space; and all after the snapshot |
//! ```
//!
//! This is the only rule by which the log is purged. openraft's own rule is off: with two of them, its position could move
//! backwards while another member still receives older entries, which it does not expect.
//!
//! openraft does not purge entries while another member receives them. So a member that is too slow could let the log grow
//! without limit. Beyond the limit it gets no more entries, and then the snapshot: see [`LogRetention::serves`].
//!
//! No member needs the entries that all of them have, so fewer of those are kept.
//!
//! The previous snapshot replaces a damaged newest one, together with the entries after it. It is deleted when these are purged.
//! A member that could not recover from the others keeps these entries up to the usual limits.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use meridian_storage::wal::Wal;
use openraft::async_runtime::watch::WatchReceiver as _;

use crate::settings::Settings;
use crate::snapshot::Snapshots;
use crate::state_machine::Raft;
use crate::tick::{TICK, next_tick};
use crate::type_config::{self, RaftLogId};

/// The interval for checking what can be purged.
const INTERVAL: Duration = TICK;
/// The kept entries use at most this part of the free disk space.
pub const FREE_SPACE_PART: u64 = 8;

/// Entries that all members have are kept up to this part of the usual size. A short log can still
/// replace all snapshots if they are damaged, and repair the log of another member.
const REPLICATED_PART: u64 = 8;
/// The leader is asked for these entries at most once in so many checks.
const REPLICATED_ROUNDS: u64 = 16;
/// With so many voters, the others have a leader from which a damaged member can recover.
const RECOVERING_VOTERS_MIN: usize = 3;

/// The limits of the kept entries.
pub struct LogRetention {
    wal: Wal,
    entries_max: u64,
    bytes_max: u64,
    /// Members whose log ends before this entry get the snapshot.
    first_served: AtomicU64,
}

impl LogRetention {
    pub fn new(wal: Wal, settings: &Settings) -> Self {
        Self {
            wal,
            entries_max: settings.entries_kept,
            bytes_max: settings.log_bytes_kept,
            first_served: AtomicU64::new(0),
        }
    }

    /// Whether a member whose log ends with entry `last` still gets the entries after it.
    pub fn serves(&self, last: u64) -> bool {
        last >= self.first_served.load(Ordering::Relaxed)
    }

    /// The free space on the disk of the log, in bytes.
    pub fn free_bytes(&self) -> u64 {
        self.wal.free_bytes()
    }

    /// The last entry that is not kept. `snapshot` is the last one that a snapshot covers.
    fn purged_up_to(&self, snapshot: u64) -> u64 {
        let last = self.wal.state().1.map_or(0, |last| last.index);
        let by_number = last.max(snapshot).saturating_sub(self.entries_max);
        let is_full = self.wal.check_free_space().is_err();
        let bytes =
            if is_full { 0 } else { self.bytes_max.min(self.free_bytes() / FREE_SPACE_PART) };
        let by_size = self.wal.last_before_newest(bytes).unwrap_or_default();
        by_number.max(by_size).min(snapshot)
    }
}

/// Purges the log until this member stops. `replicated` returns the last index that all members have.
pub async fn run<F: Future<Output = Option<u64>>>(
    raft: Raft,
    retention: Arc<LogRetention>,
    snapshots: Snapshots,
    replicated: impl Fn() -> F,
) {
    let (mut requested, mut removed_before) = (0, 0);
    let (mut previous_snapshot, mut newest_snapshot) = (0, 0);
    for round in 0u64.. {
        next_tick(INTERVAL).await;
        // Not the position of openraft: the log can keep more for the archive.
        let gone = retention.wal.state().0.map_or(0, |purged| purged.index);
        if std::mem::replace(&mut removed_before, gone) != gone {
            snapshots.remove_before(gone).await;
        }
        let (snapshot, purged) = {
            let data = raft.data_metrics();
            let data = data.borrow_watched();
            let index = |id: &Option<RaftLogId>| type_config::to_domain_or_zero(id.as_ref()).index;
            (index(&data.snapshot), index(&data.purged))
        };
        if snapshot != newest_snapshot {
            previous_snapshot = std::mem::replace(&mut newest_snapshot, snapshot);
        }

        let mut last = retention.purged_up_to(snapshot);
        if round.is_multiple_of(REPLICATED_ROUNDS) {
            let voters =
                raft.server_metrics().borrow_watched().membership_config.voter_ids().count();
            let covered = if voters < RECOVERING_VOTERS_MIN { previous_snapshot } else { snapshot };
            let old = retention.wal.last_before_newest(retention.bytes_max / REPLICATED_PART);
            let unneeded = old.unwrap_or_default().min(covered).min(snapshot);
            if unneeded > last.max(purged)
                && let Some(replicated) = replicated().await
            {
                last = last.max(unneeded.min(replicated));
            }
        }

        if last <= purged {
            continue;
        }
        if retention.wal.bytes_between(purged, last) > retention.bytes_max {
            retention.first_served.fetch_max(last, Ordering::Relaxed);
        }
        if last <= requested {
            // openraft purges them when no member receives them any more.
            continue;
        }
        requested = last;
        // openraft's indexes begin at zero.
        if raft.trigger().purge_log(last - 1).await.is_err() {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use std::path::Path;

    use bytes::Bytes;
    use meridian_core::revision::LogId;
    use meridian_storage::disk::FaultyDisk;
    use meridian_storage::seal::Plain;
    use meridian_storage::wal::{Entry, Kind};

    use super::*;

    #[test]
    fn entries_are_kept_up_to_a_number_and_a_size() {
        // The smallest segment, so that 100 entries need several.
        let settings = meridian_storage::wal::Settings {
            segment_bytes: 0,
            ..meridian_storage::wal::Settings::default()
        };
        let disk = Arc::new(FaultyDisk::new());
        let (wal, _) = Wal::open(disk, Arc::new(Plain), Path::new("/wal"), settings).unwrap();
        let entry = |index| Entry {
            log_id: LogId { term: 1, index },
            kind: Kind::Normal,
            payload: Bytes::from(vec![0; 1_000]),
        };
        let (flushed, until_flushed) = std::sync::mpsc::sync_channel(1);
        let done = move |result: Result<(), _>| flushed.send(result.is_ok()).unwrap();
        wal.append((1..=100).map(entry).collect(), Box::new(done));
        assert!(until_flushed.recv().unwrap());

        let purged = |entries_max, bytes_max, snapshot| {
            let retention = LogRetention {
                wal: wal.clone(),
                entries_max,
                bytes_max,
                first_served: AtomicU64::new(0),
            };
            retention.purged_up_to(snapshot)
        };
        assert_eq!(purged(1_000, 1 << 30, 100), 0);
        assert_eq!(purged(30, 1 << 30, 100), 70);
        assert_eq!(purged(30, 1 << 30, 80), 70, "entries after the snapshot count, too");
        assert_eq!(purged(30, 1 << 30, 20), 20, "not beyond the snapshot");
        let by_size = purged(1_000, 40_000, 100);
        assert!((1..=60).contains(&by_size), "{by_size}");
        assert_eq!(purged(1_000, 40_000, 5), 5, "not beyond the snapshot");
    }
}
