//! Keeps entries in the log that openraft does not need any more, because they are not archived yet.
//!
//! ```text
//!   openraft purges up to 900, the archive ends at 700       -->  the log is purged up to 700
//!   keep_after(800)                                          -->  .. up to 800
//!   more than HELD_BYTES_MAX, or than a part of the free
//!   disk space, between 800 and 900                          -->  .. up to 900: the archive gets a gap
//! ```
//!
//! openraft believes that the entries are gone and never reads them. After a restart it finds them again and purges them
//! later. So only the time at which disk space is released changes.

use meridian_core::revision::LogId;
use meridian_storage::wal::Wal;
use parking_lot::Mutex;

use crate::log_retention::FREE_SPACE_PART;

/// The maximum size of entries that are only kept for the archive, in bytes.
const HELD_BYTES_MAX: u64 = 1 << 30;

/// What is kept, and what openraft has purged.
#[derive(Debug)]
pub struct LogHold {
    state: Mutex<HoldState>,
    bytes_max: u64,
}

impl Default for LogHold {
    fn default() -> Self {
        Self { state: Mutex::default(), bytes_max: HELD_BYTES_MAX }
    }
}

#[derive(Debug, Default)]
struct HoldState {
    /// Entries after this one are kept; `None` keeps nothing.
    after: Option<u64>,
    /// The last position that openraft purged.
    wanted: Option<LogId>,
}

impl LogHold {
    /// Purges the log as far as the hold permits.
    pub fn purge(&self, wal: &Wal, up_to: LogId) {
        let mut state = self.state.lock();
        state.wanted = Some(up_to).max(state.wanted);
        self.release(wal, &state);
    }

    /// Keeps the entries after `after`, or nothing, and purges those that are not kept any more.
    pub fn keep_after(&self, wal: &Wal, after: Option<u64>) {
        let mut state = self.state.lock();
        state.after = after;
        self.release(wal, &state);
    }

    fn release(&self, wal: &Wal, state: &HoldState) {
        let Some(wanted) = state.wanted else {
            return;
        };
        let (_, last) = wal.state();
        // After a snapshot was installed the log continues behind it, so nothing before it can be kept.
        let is_beyond = last.is_none_or(|last| wanted.index >= last.index);
        let after = state.after.filter(|after| *after < wanted.index);
        let Some(after) = after.filter(|_| !is_beyond) else {
            return wal.purge(wanted);
        };
        let bytes_max = self.bytes_max.min(wal.free_bytes() / FREE_SPACE_PART);
        if wal.bytes_between(after, wanted.index) > bytes_max {
            tracing::warn!(
                archived = after,
                purged = wanted.index,
                bytes_max,
                "the log is purged before it was archived, because the storage of the backups was not available for too \
                 long, or the disk is nearly full: the archive gets a gap"
            );
            return wal.purge(wanted);
        }
        if let Some(archived) = wal.log_id(after) {
            wal.purge(archived);
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use std::path::Path;
    use std::sync::Arc;

    use bytes::Bytes;
    use meridian_storage::disk::FaultyDisk;
    use meridian_storage::seal::Plain;
    use meridian_storage::wal::{Entry, Kind, Settings};

    use super::*;

    fn id(index: u64) -> LogId {
        LogId { term: 1, index }
    }

    fn log(entries: u64) -> Wal {
        log_on(&FaultyDisk::new(), entries)
    }

    fn log_on(disk: &FaultyDisk, entries: u64) -> Wal {
        let disk = Arc::new(disk.clone());
        // The smallest segment, so that 100 entries need several.
        let settings = Settings { segment_bytes: 0, ..Settings::default() };
        let (wal, _) = Wal::open(disk, Arc::new(Plain), Path::new("/wal"), settings).unwrap();
        for index in 1..=entries {
            let entry = Entry {
                log_id: id(index),
                kind: Kind::Normal,
                payload: Bytes::from(vec![0; 1_000]),
            };
            let (flushed, until_flushed) = std::sync::mpsc::sync_channel(1);
            let done = move |result: Result<(), _>| flushed.send(result.is_ok()).unwrap();
            wal.append(vec![entry], Box::new(done));
            assert!(until_flushed.recv().unwrap());
        }
        wal
    }

    #[test]
    fn entries_are_purged_when_they_are_archived() {
        let (wal, hold) = (log(10), LogHold::default());
        hold.keep_after(&wal, Some(3));
        hold.purge(&wal, id(8));
        assert_eq!(wal.state().0, Some(id(3)));
        hold.keep_after(&wal, Some(5));
        assert_eq!(wal.state().0, Some(id(5)));
        // Archived entries that openraft still needs stay.
        hold.keep_after(&wal, Some(10));
        assert_eq!(wal.state().0, Some(id(8)));
    }

    #[test]
    fn without_a_hold_nothing_is_kept() {
        let (wal, hold) = (log(10), LogHold::default());
        hold.keep_after(&wal, Some(3));
        hold.purge(&wal, id(8));
        hold.keep_after(&wal, None);
        assert_eq!(wal.state().0, Some(id(8)));
    }

    #[test]
    fn a_log_that_is_too_large_is_purged_without_having_been_archived() {
        let wal = log(100);
        let hold = LogHold { bytes_max: 40_000, ..LogHold::default() };
        hold.keep_after(&wal, Some(3));
        hold.purge(&wal, id(20));
        assert_eq!(wal.state().0, Some(id(3)));
        hold.purge(&wal, id(90));
        assert_eq!(wal.state().0, Some(id(90)));
    }

    #[test]
    fn less_is_kept_while_the_disk_is_nearly_full() {
        let disk = FaultyDisk::new();
        let (wal, hold) = (log_on(&disk, 100), LogHold::default());
        hold.keep_after(&wal, Some(3));
        hold.purge(&wal, id(90));
        assert_eq!(wal.state().0, Some(id(3)));
        disk.fill_up_to(FREE_SPACE_PART * 40_000);
        // The log measures the free space regularly.
        while wal.free_bytes() > FREE_SPACE_PART * 40_000 {
            std::thread::yield_now();
        }
        hold.keep_after(&wal, Some(3));
        assert_eq!(wal.state().0, Some(id(90)));
    }

    #[test]
    fn a_log_continues_behind_an_installed_snapshot() {
        let (wal, hold) = (log(10), LogHold::default());
        hold.keep_after(&wal, Some(3));
        hold.purge(&wal, id(50));
        assert_eq!(wal.state(), (Some(id(50)), Some(id(50))));
    }
}
