//! The write-ahead log: Raft's entries and votes in one order, durable once a call is acknowledged.
//!
//! ```text
//!   raft ---- append, vote, truncate ----> queue ----> writer ----> one write, one flush ----> callbacks, in order
//!                       |                                |
//!                       v                                v
//!                     memory <---- locations -------- segments <---> spares (zeroed in advance, recycled)
//!                       ^                                ^
//!   raft ---- read -----'------- older entries ----------'
//! ```
//!
//! # Invariants
//! - Votes and entries go through one log, so neither can overtake the other.
//! - `done(Ok)` means flushed to the device. Callbacks run in the order of the calls.
//! - A failed write or flush poisons the log permanently; nothing is retried.
//! - A record that was flushed and fails verification is never skipped and never truncated: [`Fault::Damaged`].
//!   [`recover`] explains how a torn write is distinguished from damage.
//! - A file with a segment's name has a flushed header and checkpoint, and the manifest names the segment before any
//!   record in it is acknowledged.
//!
//! # Files
//! ```text
//!   0000000000000001.wal          segments, numbered without gaps; the oldest are removed when they are purged
//!   manifest                      the number of the newest segment (see `manifest`)
//!   note                          what this member knows about the logs of the others (see `note`)
//!   spare-0000000000000003.spare  zeros, flushed: the next segment
//!   spare-*.zeroing               an unfinished spare; removed at the next start
//!   lock                          held by the process that uses the log
//! ```
//!
//! # Segment (format 1, little-endian)
//! ```text
//!    0  8  "MERIDWAL"
//!    8  4  format: 1, or 2 if the segment is encrypted
//!   12  4  capacity: the size of the file when it was created
//!   16  8  number of the segment
//!   24  8  salt, random: part of every checksum in this file
//!   32  4  end of the previous segment
//!   36  4  last header checksum of the previous segment
//!   40 20  zeros
//!   60  4  CRC-32 of bytes 0..60
//!   64     records, each at a multiple of 8; the first is a checkpoint; then zeros to the capacity
//! ```
//! The offsets of magic, format and this checksum never change, so damage is not mistaken for a newer format.
//!
//! # Record
//! ```text
//!    0  4  "MREC"
//!    4  1  kind: 1 entry, 2 vote, 3 committed, 4 truncated, 5 purged, 6 flush marker, 7 checkpoint
//!    5  1  for an entry: 0 blank, 1 normal, 2 membership; else 0
//!    6  2  flags: 1 = has a log id (term and index)
//!    8  4  length of the body
//!   12  4  offset of this record in the segment
//!   16  8  number of the segment
//!   24  8  term
//!   32  8  index
//!   40  4  flushed length of the segment when this record was written
//!   44  4  chain: the header checksum of the previous record (for the first record, of the segment's header)
//!   48  4  CRC-32 of salt and body
//!   52  4  CRC-32 of salt and bytes 0..52; for entries in encrypted segments, of salt and bytes 0..48
//!   56     body; then zeros to a multiple of 8
//! ```
//! In encrypted segments, bodies that are not empty are encrypted for their place: segment, offset, kind, term and index.
//!
//! Segment number and offset detect a sector that was written to, or read from, the wrong location; the chain detects a
//! stale sector. Because the header has its own checksum, an entry with a damaged body can still be identified and
//! fetched from a peer.
//!
//! # Body of a checkpoint
//! ```text
//!    0  8  flags: 1 vote, 2 committed, 4 purged, 8 last
//!    8 16  committed: term, index        24 16  purged        40 16  last
//!   56     vote, until the end of the body
//! ```
//! The body of an entry is its payload and the body of a vote record is the vote, both opaque here. Other records have
//! no body.

mod log_state;
mod lost_header;
mod manifest;
mod memory;
mod metrics;
pub mod note;
pub mod offline;
pub mod quarantine;
mod queue;
mod read;
pub(crate) mod record;
mod recover;
pub mod repair;
pub(crate) mod segment;
mod settings;
mod spares;
pub mod verify;
mod writer;

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use bytes::Bytes;
use meridian_core::revision::LogId;
use parking_lot::Mutex;

use self::log_state::StateChange;
use self::memory::Source;
use self::note::Note;
use self::queue::{Job, Shared, State};
use self::spares::Spares;
use self::writer::{Batch, Writer};
use crate::disk::{Disk, Lock};
use crate::fault::Fault;
use crate::mutant;
use crate::seal::{Progress, Seal};
use crate::thread::{self, JoinHandle};

pub use self::log_state::VOTE_BYTES_MAX;
pub use self::settings::{OnFault, Settings};

/// The smallest size of a segment, in bytes.
const SEGMENT_BYTES_MIN: u32 = 16 * 1024;

/// The largest size of a segment, in bytes. It keeps offsets below 4 GiB even if the last record is as large as
/// possible.
const SEGMENT_BYTES_MAX: u32 = 1024 * 1024 * 1024;

/// The type of an entry, as defined by the replication layer. Opaque here.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[repr(u8)]
pub enum Kind {
    /// An empty entry: the first entry of a new leader.
    Blank = 0,
    /// A proposal.
    Normal = 1,
    /// A membership change.
    Membership = 2,
}

impl Kind {
    pub fn of(number: u8) -> Option<Self> {
        Some(match number {
            0 => Self::Blank,
            1 => Self::Normal,
            2 => Self::Membership,
            _ => return None,
        })
    }
}

/// One entry of the replicated log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    pub log_id: LogId,
    pub kind: Kind,
    /// The content, opaque. At most 256 MiB after sealing. The payload of an entry that was read has its own buffer.
    pub payload: Bytes,
}

/// Called once, when the request has been flushed or has failed. Callbacks run in the order of the requests, on the
/// writer thread (after the log has ended: on the caller's thread). They must not block for long.
pub type Callback = Box<dyn FnOnce(Result<(), Fault>) + Send>;

/// The state of the log when it was opened.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Recovered {
    /// The last vote.
    pub vote: Option<Bytes>,
    /// The last log id that was known to be committed; the real commit index may be higher.
    pub committed: Option<LogId>,
    /// The last log id that a snapshot covers.
    pub purged: Option<LogId>,
    /// The last entry; equal to `purged` if no entry follows it.
    pub last: Option<LogId>,
}

/// A handle of the log. Cheap to clone; the log is closed when the last clone is dropped, or by [`Wal::close`].
///
/// Every method may be called from any thread. Only [`Wal::read`], [`Wal::open`] and [`Wal::close`] wait for the disk,
/// but methods with a `done` callback wait while the queue is full. Records are written in the order of the calls.
#[derive(Clone)]
pub struct Wal {
    owner: Arc<Owner>,
}

struct Owner {
    shared: Arc<Shared>,
    spares: Arc<Spares>,
    disk: Arc<dyn Disk>,
    seal: Arc<dyn Seal>,
    dir: PathBuf,
    /// `None` until it is used.
    note: Mutex<Option<Note>>,
    is_displaced: AtomicBool,
    running: Mutex<Option<Running>>,
}

/// The threads and the lock of an open log.
struct Running {
    writer: JoinHandle,
    zeroer: JoinHandle,
    _lock: Lock,
}

impl fmt::Debug for Wal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Wal").field("dir", &self.owner.dir).finish_non_exhaustive()
    }
}

impl Wal {
    /// Opens the log in `dir`, or creates it, and returns its state. Reads and verifies every record. The returned
    /// state is durable.
    pub fn open(
        disk: Arc<dyn Disk>,
        seal: Arc<dyn Seal>,
        dir: &Path,
        settings: Settings,
    ) -> Result<(Self, Recovered), Fault> {
        let segment_bytes = settings.segment_bytes.clamp(SEGMENT_BYTES_MIN, SEGMENT_BYTES_MAX);
        disk.create_dir_all(dir)?;
        let lock = disk.lock(&dir.join("lock"))?;
        // A killed process may have left file names that are visible but not flushed.
        disk.sync_dir(dir)?;
        let reserve = settings.reserve_bytes;
        let spares = Spares::open(Arc::clone(&disk), dir, u64::from(segment_bytes), reserve)?;
        let spares = Arc::new(spares);
        // The spare thread also creates the first segment, before there is a `Shared` to report its fault to.
        let slot: Arc<Mutex<Option<Arc<Shared>>>> = Arc::default();
        let (spares_of_thread, slot_of_thread) = (Arc::clone(&spares), Arc::clone(&slot));
        let zeroer = start("wal-spares", dir, move || {
            if let Some(fault) = spares_of_thread.run()
                && let Some(shared) = slot_of_thread.lock().take()
            {
                shared.poison(fault);
            }
        })?;
        let tail = settings.tail_bytes;
        let recovered = match recover::open(&*disk, &*seal, dir, &spares, segment_bytes, tail) {
            Ok(recovered) => recovered,
            Err(fault) => {
                spares.stop();
                join(zeroer);
                return Err(fault);
            }
        };
        let log_state = recovered.memory.log_state().clone();
        let shared = Arc::new(Shared::new(recovered.memory, settings));
        *slot.lock() = Some(Arc::clone(&shared));
        let writer = Writer {
            shared: Arc::clone(&shared),
            spares: Arc::clone(&spares),
            disk: Arc::clone(&disk),
            seal: Arc::clone(&seal),
            dir: dir.to_path_buf(),
            segment_bytes,
            log_state: log_state.clone(),
            tip: recovered.tip,
            older_segments: recovered.older_segments,
            manifest: recovered.manifest,
            batch: Batch::default(),
            gather_time: std::time::Duration::ZERO,
        };
        let writer = start("wal-writer", dir, move || writer.run())?;
        let running = Mutex::new(Some(Running { writer, zeroer, _lock: lock }));
        let (dir, note, is_displaced) =
            (dir.to_path_buf(), Mutex::default(), AtomicBool::new(false));
        let owner = Owner { shared, spares, disk, seal, dir, note, is_displaced, running };
        let log_state::LogState { vote, committed, purged, last } = log_state;
        Ok((Self { owner: Arc::new(owner) }, Recovered { vote, committed, purged, last }))
    }

    /// Appends entries. They are readable when this returns; `done` is called when they are flushed.
    ///
    /// If the first entry has the index of an existing entry, that entry and all later ones are truncated. A gap in the
    /// indexes or a decreasing term poisons the log, because the caller is broken.
    pub fn append(&self, mut entries: Vec<Entry>, done: Callback) {
        memory::copy_payloads(&mut entries);
        let mut state = self.owner.shared.state_with_room();
        if let Some(first) = entries.first() {
            match state.memory.truncate_for(first.log_id.index) {
                Err(what) => return self.reject(state, what, done),
                Ok(Some(StateChange::Truncated(to))) => {
                    state.queue(Job::Truncate(to, Box::new(|_| {})));
                }
                Ok(_) => {}
            }
        }
        let mut numbered = Vec::with_capacity(entries.len());
        for entry in entries {
            let appended = state.memory.append(entry, None);
            match appended {
                Err(what) => return self.reject(state, what, done),
                Ok(serial) => {
                    numbered.extend(state.memory.newest().map(|entry| (serial, entry.clone())));
                }
            }
        }
        self.owner.shared.push(state, Job::Append(numbered, done));
    }

    /// Saves a vote of at most [`VOTE_BYTES_MAX`] bytes; `done` is called when it is flushed.
    pub fn save_vote(&self, vote: Bytes, done: Callback) {
        self.submit(&StateChange::Vote(vote.clone()), Job::Vote(vote, done));
    }

    /// Records the commit index. Lazy: it is flushed together with the next write, or when the log has been idle for a
    /// while.
    pub fn save_committed(&self, committed: LogId) {
        let state = self.owner.shared.state();
        self.submit_locked(state, &StateChange::Committed(committed), Job::Committed(committed));
    }

    /// Removes the entries after `last`, or all entries if `last` is `None`. They are no longer readable when this
    /// returns; `done` is called when the truncation is flushed. An attempt to truncate purged or committed entries
    /// poisons the log.
    pub fn truncate_after(&self, last: Option<LogId>, done: Callback) {
        if mutant::is_on("lose-truncation") {
            let truncated = StateChange::Truncated(last);
            let followed = self.owner.shared.state().memory.apply(&truncated);
            return done(followed.map_err(|what| Fault::Inconsistent { what }));
        }
        self.submit(&StateChange::Truncated(last), Job::Truncate(last, done));
    }

    /// Removes the entries up to and including `up_to`, which a durable snapshot must cover. `up_to` may be beyond the
    /// last entry: the log then continues after it. Lazy: segments are released after the purge is flushed.
    pub fn purge(&self, up_to: LogId) {
        let state = self.owner.shared.state();
        if state.memory.log_state().purged.is_some_and(|purged| up_to.index <= purged.index) {
            return;
        }
        self.submit_locked(state, &StateChange::Purged(up_to), Job::Purged(up_to));
    }

    /// Continues in an encrypted segment, if the current one is not encrypted although new ones are. The others are released
    /// when their entries are purged.
    pub fn encrypt(&self) {
        let shared = &self.owner.shared;
        shared.push(shared.state(), Job::Encrypt);
    }

    /// How many segments are encrypted, and the last entry that may be in one that is not.
    pub fn encryption(&self) -> (Progress, Option<LogId>) {
        self.owner.shared.state().memory.encryption()
    }

    /// Reads entries from index `from` (inclusive) to `to_exclusive`: about `max_bytes` bytes, but at least one entry
    /// if it exists. A shorter result does not mean the end of the log. The result is empty if `from` is purged or not
    /// written yet.
    ///
    /// Newer entries come from memory; older entries are read from the files, which blocks, and are verified.
    pub fn read(
        &self,
        from: u64,
        to_exclusive: u64,
        max_bytes: usize,
    ) -> Result<Vec<Entry>, Fault> {
        let found = self.owner.shared.state().memory.find(from, to_exclusive, max_bytes);
        let (first, places) = match found {
            Source::Entries(entries) => return Ok(entries),
            Source::Files(first, places) => (first, places),
        };
        let read = read::entries(first, &places, &*self.owner.seal);
        // A purge may zero the segment during the read. Return the same empty result as for a call after the purge.
        match read {
            Err(_) if self.owner.shared.state().memory.first() > first => Ok(Vec::new()),
            read => read,
        }
    }

    /// The log ids of the last purged entry and of the last entry, including calls that are not flushed yet. Both are
    /// equal if no entry follows the purged ones.
    pub fn state(&self) -> (Option<LogId>, Option<LogId>) {
        let state = self.owner.shared.state();
        let log_state = state.memory.log_state();
        (log_state.purged, log_state.last)
    }

    /// The log id of the entry with this index, if the entry exists.
    pub fn log_id(&self, index: u64) -> Option<LogId> {
        self.owner.shared.state().memory.log_id(index)
    }

    /// The approximate size of the entries from `from` to `to`, in bytes. Cheap, because it counts whole segments.
    pub fn bytes_between(&self, from: u64, to: u64) -> u64 {
        self.owner.shared.state().memory.bytes_between(from, to)
    }

    /// The last entry before the newest `bytes` of the log, or a few more; `None` if the log is not larger. Cheap, too.
    pub fn last_before_newest(&self, bytes: u64) -> Option<u64> {
        self.owner.shared.state().memory.last_before_newest(bytes)
    }

    /// The free space on the disk of the log, in bytes. At most about 250 ms old.
    pub fn free_bytes(&self) -> u64 {
        self.owner.spares.free_bytes()
    }

    /// The content of the note beside the log; empty if there is none. Blocks.
    pub fn read_note(&self) -> Result<Bytes, Fault> {
        self.with_note(|note| Ok(note.content()))
    }

    /// Replaces the content of the note durably. Blocks. A failure stops the log, unless the disk has no space for a first note.
    pub fn write_note(&self, content: Bytes) -> Result<(), Fault> {
        self.with_note(|note| note.write(content).inspect_err(|fault| self.fail(fault.clone())))
    }

    fn with_note<T>(&self, access: impl FnOnce(&mut Note) -> Result<T, Fault>) -> Result<T, Fault> {
        // No lock is held while the disk works. One task uses the note.
        let taken = self.owner.note.lock().take();
        let mut note = taken.map_or_else(|| Note::open(&*self.owner.disk, &self.owner.dir), Ok)?;
        let result = access(&mut note);
        *self.owner.note.lock() = Some(note);
        result
    }

    /// Stops the log, and with it the member, because of a fault that a caller has met.
    pub fn fail(&self, fault: Fault) {
        self.owner.shared.poison(fault);
    }

    /// The fault that stopped the log, as [`Fault::Poisoned`].
    pub fn poisoned(&self) -> Option<Fault> {
        self.owner.shared.poisoned()
    }

    /// Returns [`Fault::DiskFull`] if less than the reserve is free, so that callers can reject writes before the log
    /// fails. Cheap: the measured free space is at most about 250 ms old.
    pub fn check_free_space(&self) -> Result<(), Fault> {
        self.owner.spares.check_free_space()
    }

    /// Whether there is no space for another segment after the present one. Until then, the log can grow even if less than the
    /// reserve is free.
    pub fn is_exhausted(&self) -> bool {
        self.owner.spares.is_exhausted()
    }

    /// Writes the queued records, stops the threads and releases the lock. Later calls fail. On the writer thread (in a
    /// `done` callback) this only requests the shutdown.
    pub fn close(&self) {
        self.owner.close();
    }

    fn submit(&self, step: &StateChange, job: Job) {
        let state = self.owner.shared.state_with_room();
        self.submit_locked(state, step, job);
    }

    fn submit_locked(
        &self,
        mut state: parking_lot::MutexGuard<'_, State>,
        step: &StateChange,
        job: Job,
    ) {
        match state.memory.apply(step) {
            Ok(()) => self.owner.shared.push(state, job),
            Err(what) => {
                let done = job.done().unwrap_or_else(|| Box::new(|_| {}));
                self.reject(state, what, done);
            }
        }
    }

    /// Poisons the log because of an invalid request, and reports the fault to its caller in order.
    fn reject(&self, state: parking_lot::MutexGuard<'_, State>, what: String, done: Callback) {
        drop(state);
        self.owner.shared.poison(Fault::Inconsistent { what });
        let state = self.owner.shared.state();
        self.owner.shared.push(state, Job::Append(Vec::new(), done));
    }
}

impl Owner {
    fn close(&self) {
        self.shared.close();
        self.spares.fail_when_full();
        if self.shared.is_writer_thread() {
            return;
        }
        let mut running = self.running.lock();
        if let Some(Running { writer, zeroer, _lock }) = running.take() {
            join(writer);
            self.spares.stop();
            join(zeroer);
        }
    }
}

impl Drop for Owner {
    fn drop(&mut self) {
        self.close();
        self.spares.stop();
    }
}

fn start(
    name: &str,
    dir: &Path,
    body: impl FnOnce() + Send + 'static,
) -> Result<JoinHandle, Fault> {
    thread::spawn(name, body).map_err(|e| Fault::io("start of a log thread", dir, e))
}

fn join(thread: JoinHandle) {
    if thread.join().is_err() {
        tracing::error!("a thread of the log panicked");
    }
}
