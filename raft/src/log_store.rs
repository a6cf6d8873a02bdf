//! openraft's log storage, implemented with the WAL.
//!
//! ```text
//! append      wal.append          readable at once; the callback runs in order after the flush
//! save_vote   wal.save_vote       awaited: a vote must be durable before it is granted
//! committed   wal.save_committed  written with the next flush
//! truncate    wal.truncate_after  in the same ordered log, before later appends
//! purge       log_hold            openraft calls it only after a snapshot that covers it is on disk
//! ```
//!
//! The size of a read is limited, but a read of a range that is not purged is never empty. Reads that may access the disk run on
//! a blocking thread.
//!
//! The store also measures how long entries and votes wait for the disk: see [`FlushMonitor`].

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::sync::Arc;
use std::time::Duration;

use meridian_core::revision::LogId;
use meridian_storage::fault::Fault;
use meridian_storage::mutant;
use meridian_storage::wal::{self, Recovered, Wal};
use openraft::OptionalSend;
use openraft::storage::{IOFlushed, LogState, RaftLogReader, RaftLogStorage};
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::encoding;
use crate::log_hold::LogHold;
use crate::runtime;
use crate::snapshot::{Snapshots, run_blocking};
use crate::type_config::{self, Entry, RaftLogId, TypeConfig, Vote};

/// The maximum size of the entries in one read, in bytes; one entry may be larger.
pub const READ_BYTES: usize = 1024 * 1024;

/// The approximate size of an entry in the log without its payload.
const RECORD_OVERHEAD_BYTES: usize = 48;

/// The WAL has about this many of the latest entries in memory.
const RECENT_ENTRIES: u64 = 2048;

/// The longest time for which a slow flush counts after its end.
const PEAK_TIME_MAX: Duration = Duration::from_secs(5);

/// The log. Cheap to clone.
#[derive(Clone)]
pub struct LogStore {
    wal: Wal,
    vote: Arc<Mutex<Option<Vote>>>,
    committed: Option<RaftLogId>,
    flushes: Arc<FlushMonitor>,
    snapshots: Snapshots,
    hold: Arc<LogHold>,
}

/// Waiting time and duration of flushes.
#[derive(Default)]
pub struct FlushMonitor {
    state: Mutex<FlushState>,
}

#[derive(Default)]
struct FlushState {
    waiting: u64,
    /// When the last flush ended, or when the first of the current ones began.
    last_progress: Option<Instant>,
    /// The moving average of the duration of a flush.
    average: Duration,
    /// The longest recent flush: when it ended, and its duration. It counts for as long again.
    peak: Option<(Instant, Duration)>,
    /// The last appended index that is on disk.
    flushed: u64,
    /// The number of truncations. Entries from before the last one may not be in the log any more.
    truncations: u64,
}

impl FlushState {
    fn recent_peak(&self) -> Duration {
        let peak = self.peak.filter(|(at, time)| at.elapsed() < (*time).min(PEAK_TIME_MAX));
        peak.map_or(Duration::ZERO, |(_, time)| time)
    }
}

impl FlushMonitor {
    fn begin(&self) -> Instant {
        let now = Instant::now();
        let mut state = self.state.lock();
        if state.waiting == 0 {
            state.last_progress = Some(now);
        }
        state.waiting += 1;
        now
    }

    fn end(&self, begun: Instant) {
        let now = Instant::now();
        let mut state = self.state.lock();
        state.waiting = state.waiting.saturating_sub(1);
        state.last_progress = Some(now);
        let elapsed = now - begun;
        state.average = (state.average * 7 + elapsed) / 8;
        if elapsed >= state.recent_peak() {
            state.peak = Some((now, elapsed));
        }
    }

    /// Whether a flush has waited for longer than `limit`, now or a moment ago.
    pub fn is_slower_than(&self, limit: Duration) -> bool {
        let peak = self.state.lock().recent_peak();
        peak.max(self.stalled()) > limit
    }

    /// How long the disk has made no progress although a flush is waiting; zero if none is waiting.
    pub fn stalled(&self) -> Duration {
        let state = self.state.lock();
        match state.last_progress {
            Some(moved) if state.waiting > 0 => moved.elapsed(),
            _ => Duration::ZERO,
        }
    }

    fn truncations(&self) -> u64 {
        self.state.lock().truncations
    }

    /// Entries up to `index` are on disk. They were appended after so many truncations.
    fn set_flushed(&self, index: u64, truncations: u64) {
        let mut state = self.state.lock();
        if state.truncations == truncations {
            state.flushed = index;
        }
    }

    fn truncate(&self, last: u64) {
        let mut state = self.state.lock();
        state.truncations += 1;
        state.flushed = state.flushed.min(last);
    }

    /// The last index that is on disk.
    pub fn flushed(&self) -> u64 {
        self.state.lock().flushed
    }

    /// The moving average of the duration of a flush.
    pub fn average(&self) -> Duration {
        self.state.lock().average
    }
}

impl LogStore {
    /// Creates the log storage from an opened WAL.
    pub fn new(
        wal: Wal,
        recovered: &Recovered,
        snapshots: Snapshots,
    ) -> Result<Self, encoding::Malformed> {
        let mut vote = recovered.vote.as_ref().map(encoding::decode_vote).transpose()?;
        if mutant::is_on("vote-forgotten") {
            vote = None;
        }
        let mut committed = recovered.committed;
        if mutant::is_on("uncommitted-taken-for-committed") {
            committed = recovered.last;
        }
        let committed = committed.and_then(type_config::to_raft);
        let vote = Arc::new(Mutex::new(vote));
        let flushes = Arc::<FlushMonitor>::default();
        let last = recovered.last.unwrap_or_default();
        flushes.set_flushed(last.index, 0);
        // Whole segments are counted, so a member that restarts often creates its snapshots a little earlier or later.
        snapshots.log_grew(wal.bytes_between(snapshots.applied().index + 1, last.index));
        Ok(Self { wal, vote, committed, flushes, snapshots, hold: Arc::default() })
    }

    /// The last vote on disk.
    pub fn vote(&self) -> Option<Vote> {
        *self.vote.lock()
    }

    /// The term of the last vote on disk.
    pub fn term(&self) -> u64 {
        self.vote().map_or(0, |vote| vote.leader_id().term)
    }

    /// The measurements of the flushes.
    pub fn flushes(&self) -> Arc<FlushMonitor> {
        self.flushes.clone()
    }

    /// Reads the entry with this log id; `None` if the WAL does not have it.
    pub async fn entry(&self, at: LogId) -> io::Result<Option<wal::Entry>> {
        let log = self.wal.clone();
        let read = runtime::spawn_blocking(move || {
            let found = log.read(at.index, at.index.saturating_add(1), READ_BYTES)?;
            Ok::<_, Fault>(found.into_iter().find(|entry| entry.log_id == at))
        });
        read.await.map_err(io::Error::other)?.map_err(io::Error::other)
    }

    /// Reads entries for the archive: about `bytes_max` bytes from index `from` up to `to`. Empty if `from` is purged.
    pub async fn archive_entries(
        &self,
        from: u64,
        to: u64,
        bytes_max: usize,
    ) -> Result<Vec<wal::Entry>, Fault> {
        let log = self.wal.clone();
        run_blocking(move || log.read(from, to.saturating_add(1), bytes_max)).await
    }

    /// The index of the first entry, or of the next one if the log is empty.
    pub fn first_index(&self) -> u64 {
        let (purged, _) = self.wal.state();
        purged.map_or(1, |purged| purged.index.saturating_add(1))
    }

    /// The log id of the entry with this index, also if it was the last one that was purged.
    pub fn log_id(&self, index: u64) -> Option<LogId> {
        let purged = || self.wal.state().0.filter(|purged| purged.index == index);
        self.wal.log_id(index).or_else(purged)
    }

    /// See [`LogHold::keep_after`].
    pub fn keep_after(&self, after: Option<u64>) {
        self.hold.keep_after(&self.wal, after);
    }

    /// Whether the log contains the entry with this log id.
    pub fn contains(&self, at: LogId) -> bool {
        self.wal.log_id(at.index) == Some(at)
    }

    /// Whether an entry is so new that the WAL very likely has it in memory.
    fn is_recent(&self, index: u64) -> bool {
        self.wal.state().1.is_some_and(|last| index + RECENT_ENTRIES > last.index)
    }

    async fn read(&self, from: u64, to: u64, bytes_max: usize) -> io::Result<Vec<Entry>> {
        if from >= to {
            return Ok(vec![]);
        }
        // openraft's indexes begin at zero, those of the WAL at one.
        let (from, to) = (from + 1, to + 1);
        let read = if self.is_recent(from) {
            self.wal.read(from, to, bytes_max)
        } else {
            let wal = self.wal.clone();
            runtime::spawn_blocking(move || wal.read(from, to, bytes_max))
                .await
                .map_err(io::Error::other)?
        };
        // openraft would stop, too, but the member must end as after every fault of its disk.
        let read = read.inspect_err(|fault| self.wal.fail(fault.clone()));
        let entries = read.map_err(io::Error::other)?;
        debug_assert!(
            entries.iter().map(|entry| entry.log_id.index).eq((from..to).take(entries.len())),
            "a read of the entries {from}..{to} has a gap, or exceeds this range"
        );
        let convert = |entry| encoding::entry_from_wal(entry).map_err(io::Error::other);
        entries.into_iter().map(convert).collect()
    }
}

/// Converts a range to `[from, to)`.
fn to_half_open(range: &impl RangeBounds<u64>) -> (u64, u64) {
    let from = match range.start_bound() {
        Bound::Included(at) => *at,
        Bound::Excluded(at) => at + 1,
        Bound::Unbounded => 0,
    };
    let to = match range.end_bound() {
        Bound::Included(at) => at + 1,
        Bound::Excluded(at) => *at,
        Bound::Unbounded => u64::MAX - 1,
    };
    (from, to)
}

impl RaftLogReader<TypeConfig> for LogStore {
    async fn try_get_log_entries<R>(&mut self, range: R) -> Result<Vec<Entry>, io::Error>
    where
        R: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let (from, to) = to_half_open(&range);
        let mut entries: Vec<Entry> = vec![];
        loop {
            let next = entries.last().map_or(from, |last| last.log_id.index() + 1);
            let more = self.read(next, to, READ_BYTES).await?;
            if more.is_empty() {
                return Ok(entries);
            }
            entries.extend(more);
        }
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, io::Error> {
        Ok(self.vote())
    }

    async fn limited_get_log_entries(
        &mut self,
        start: u64,
        end: u64,
    ) -> Result<Vec<Entry>, io::Error> {
        let entries = self.read(start, end, READ_BYTES).await?;
        if entries.is_empty() && start < end {
            return Err(io::Error::other(format!("the log has no entry {start}")));
        }
        Ok(entries)
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<TypeConfig>, io::Error> {
        let (purged, last) = self.wal.state();
        let last_purged_log_id = purged.and_then(type_config::to_raft);
        let last_log_id = last.and_then(type_config::to_raft).or(last_purged_log_id);
        Ok(LogState { last_purged_log_id, last_log_id })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), io::Error> {
        debug_assert!(
            vote.leader_id().term >= self.term(),
            "the vote {vote} is in an earlier term"
        );
        let (done, flushed) = oneshot::channel();
        let begun = self.flushes.begin();
        let flushes = self.flushes.clone();
        let vote = *vote;
        let cached = self.vote.clone();
        self.wal.save_vote(
            encoding::encode_vote(&vote),
            Box::new(move |result| {
                flushes.end(begun);
                if result.is_ok() {
                    *cached.lock() = Some(vote);
                }
                let _ = done.send(result);
            }),
        );
        if mutant::is_on("vote-not-flushed") {
            return Ok(());
        }
        flushed.await.map_err(io::Error::other)?.map_err(io::Error::other)
    }

    async fn save_committed(&mut self, committed: Option<RaftLogId>) -> Result<(), io::Error> {
        if let Some(committed) = committed {
            self.wal.save_committed(type_config::to_domain(&committed));
        }
        Ok(())
    }

    async fn read_committed(&mut self) -> Result<Option<RaftLogId>, io::Error> {
        Ok(self.committed)
    }

    async fn append<I>(
        &mut self,
        entries: I,
        callback: IOFlushed<TypeConfig>,
    ) -> Result<(), io::Error>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries: Vec<_> = entries.into_iter().map(encoding::entry_to_wal).collect();
        debug_assert!(
            entries.last().is_none_or(|entry| entry.log_id.term <= self.term()),
            "an entry is appended before a vote of its term is on disk"
        );
        let bytes: usize = entries.iter().map(|e| e.payload.len() + RECORD_OVERHEAD_BYTES).sum();
        self.snapshots.log_grew(bytes as u64);
        let begun = self.flushes.begin();
        let (disk, truncations) = (self.flushes.clone(), self.flushes.truncations());
        let last = entries.last().map_or(0, |entry| entry.log_id.index);
        if mutant::is_on("acknowledge-on-append") {
            self.wal.append(
                entries,
                Box::new(move |_| {
                    disk.end(begun);
                    disk.set_flushed(last, truncations);
                }),
            );
            callback.io_completed(Ok(()));
            return Ok(());
        }
        self.wal.append(
            entries,
            Box::new(move |result| {
                disk.end(begun);
                if result.is_ok() {
                    disk.set_flushed(last, truncations);
                }
                callback.io_completed(result.map_err(io::Error::other));
            }),
        );
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<RaftLogId>) -> Result<(), io::Error> {
        // Takes effect before later operations. A failure poisons the log and ends the process.
        let last = last.as_ref().map(type_config::to_domain);
        self.flushes.truncate(last.unwrap_or_default().index);
        self.wal.truncate_after(last, Box::new(|_: Result<(), Fault>| ()));
        Ok(())
    }

    async fn purge(&mut self, up_to: RaftLogId) -> Result<(), io::Error> {
        let mut up_to = type_config::to_domain(&up_to);
        if mutant::is_on("purge-ahead-of-snapshot") {
            up_to.index += 2;
        }
        // A log that ends before the stored state is also discarded at the start, without a snapshot.
        debug_assert!(
            up_to <= self.snapshots.applied() || self.wal.state().1 <= Some(up_to),
            "the log is purged up to {up_to}, which no snapshot covers"
        );
        self.hold.purge(&self.wal, up_to);
        Ok(())
    }
}
