//! The audit journal of a member: denials, logins and audited reads that are not replicated yet.
//!
//! ```text
//!   append(record)  -- number, encode, queue -->  writer thread: one write and one flush for all queued records
//!        |                                             |
//!        '<------------ durable, or an error ----------'
//!
//!   background:  read the next records --> AuditBatch through the log --> remove the applied records
//! ```
//!
//! The records of an *incarnation* of the journal are numbered from 1 without gaps. The record itself and its header
//! contain both the number and the incarnation. A lost or damaged journal is replaced by a new incarnation. The
//! replicated state then reports the old incarnation as a gap until this gap is closed.
//!
//! The files have the format of the write-ahead log ([`crate::wal`]), with the same headers and checksum chain:
//!
//! ```text
//!   audit/<number, 16 hex digits>.audit
//!   segment := header (64)  checkpoint (incarnation, number before the first record)  (entry | flush marker)*
//!              log id of a record: the term is the incarnation, the index is the number
//! ```
//!
//! The writer appends a flush marker when the journal becomes idle. It proves that all earlier records were flushed, so
//! damage to the last record is not mistaken for a torn write.
//!
//! The queue and the files ([`Settings::bytes_max`]) have size limits. The last [`Settings::reserve_bytes`] of the
//! files are reserved for records that must be durable before the response. When a limit is reached,
//! [`AuditLog::append`] immediately returns an error, the request is rejected, and no record is dropped silently. Files
//! are filled with zeros before use, so that a full disk is detected then and not in the middle of a record. A failed
//! write or flush poisons the journal.
//!
//! Deliberately absent: the decision which events are recorded, batching for replication, a clock.

mod segments;
mod writer;

#[cfg(test)]
mod tests;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread::JoinHandle;

use bytes::Bytes;
use meridian_audit::record::{JournalPosition, Record};
use meridian_core::limits::AUDIT_RECORD_BYTES_MAX;
use meridian_record::audit;
use parking_lot::{Condvar, Mutex};

use crate::disk::Disk;
use crate::fault::Fault;
use crate::seal::{Progress, Seal};

use segments::Segments;

/// Called once, on the writer thread, when the record is durable or has failed. It must not block.
pub type Callback = Box<dyn FnOnce(Result<(), Fault>) + Send>;

/// Settings of the journal.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The size of a segment, in bytes.
    pub segment_bytes: u32,
    /// The maximum total size of the files, in bytes.
    pub bytes_max: u64,
    /// The part of `bytes_max` that is reserved for records that must be durable before the response.
    pub reserve_bytes: u64,
    /// The capacity of the queue, in bytes.
    pub queue_bytes: usize,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            segment_bytes: 2 << 20,
            bytes_max: 1 << 30,
            reserve_bytes: 256 << 20,
            queue_bytes: 4 << 20,
        }
    }
}

/// The priority of a record when space is scarce.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Priority {
    /// The record must be durable before the response: denials and logins. May use the reserve.
    BeforeResponse,
    /// The record is written after the response: aggregated reads. Cannot use the reserve.
    AfterResponse,
}

/// The reason why a record was rejected. Nothing was written.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AppendError {
    /// The files have reached their maximum size.
    #[error("the audit journal is full: {bytes} of {limit} bytes wait to be replicated")]
    Bytes {
        /// The current size.
        bytes: u64,
        /// The maximum size.
        limit: u64,
    },
    /// The queue is full.
    #[error("the queue of the audit journal is full")]
    Queue,
    /// The disk is full.
    #[error("the disk of the audit journal is full")]
    Disk,
    /// An earlier fault stopped the journal.
    #[error("the audit journal stopped after a fault: {cause}")]
    Stopped { cause: String },
}

/// The status of the journal.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Status {
    pub incarnation: u64,
    /// The number of the last accepted record, which may still wait for its flush.
    pub last: u64,
    /// The number of the last durable record.
    pub durable: u64,
    /// All records up to this number are in the replicated state and were removed here.
    pub removed_up_to: u64,
    /// The total size of the files, in bytes.
    pub bytes: u64,
    /// Whether the journal rejects all records, even those that may use the reserve.
    pub rejects_all: bool,
}

/// A handle of the journal. Cheap to clone; may be used from any thread.
#[derive(Clone, Debug)]
pub struct AuditLog {
    running: Arc<Running>,
}

#[derive(Debug)]
struct Running {
    shared: Arc<Shared>,
    writer: Mutex<Option<JoinHandle<()>>>,
}

impl Drop for Running {
    fn drop(&mut self) {
        self.shared.state.lock().stop = true;
        self.shared.work.notify_all();
        if let Some(writer) = self.writer.get_mut().take() {
            // A panic of the writer thread needs no handling here.
            let _ = writer.join();
        }
    }
}

#[derive(Debug)]
struct Shared {
    disk: Arc<dyn Disk>,
    seal: Arc<dyn Seal>,
    dir: PathBuf,
    settings: Settings,
    state: Mutex<State>,
    /// Held while files are written and while the incarnation changes. Locked before `state`.
    files: Mutex<()>,
    /// Signals new records in the queue.
    work: Condvar,
}

struct QueuedRecord {
    number: u64,
    body: Bytes,
    done: Callback,
}

impl std::fmt::Debug for QueuedRecord {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("QueuedRecord").field("number", &self.number).finish_non_exhaustive()
    }
}

#[derive(Debug)]
struct State {
    incarnation: u64,
    /// The last assigned record number.
    last: u64,
    /// The number of the last durable record.
    durable: u64,
    queue: Vec<QueuedRecord>,
    queued_bytes: usize,
    segments: Segments,
    disk_is_full: bool,
    /// Nothing was written since the last flush marker.
    flush_marked: bool,
    poisoned: Option<Fault>,
    stop: bool,
}

impl AuditLog {
    /// Opens the journal in `dir`, or creates it. Damaged files are renamed to `*.damaged`, and a new incarnation
    /// begins. `now_ms` becomes the number of a new incarnation.
    ///
    /// Returns [`Fault::NewerFormat`] if a newer version of the program wrote the files.
    pub fn open(
        disk: Arc<dyn Disk>,
        seal: Arc<dyn Seal>,
        dir: &Path,
        settings: Settings,
        now_ms: u64,
    ) -> Result<Self, Fault> {
        disk.create_dir_all(dir)?;
        let found = match Segments::recover(disk.as_ref(), dir) {
            Err(damage) if damage.is_damage() => {
                tracing::error!(%damage, "the audit journal is damaged; renamed its files and started a new one");
                segments::set_aside(disk.as_ref(), dir)?;
                segments::RecoveredJournal::default()
            }
            found => found?,
        };
        let incarnation = found.incarnation.unwrap_or(now_ms.max(1));
        let is_new = found.incarnation.is_none();
        let state = State {
            incarnation,
            last: found.last,
            durable: found.last,
            queue: vec![],
            queued_bytes: 0,
            segments: found.segments,
            disk_is_full: false,
            flush_marked: true,
            poisoned: None,
            stop: false,
        };
        let shared = Arc::new(Shared {
            disk,
            seal,
            dir: dir.to_path_buf(),
            settings,
            state: Mutex::new(state),
            files: Mutex::default(),
            work: Condvar::new(),
        });
        if is_new {
            // Write the incarnation before it is used, because it must be the same after a restart.
            shared.create_first_segment(&mut shared.state.lock())?;
        }
        let writer = Arc::clone(&shared);
        let thread = std::thread::Builder::new()
            .name("audit-log".into())
            .spawn(move || writer.run())
            .map_err(|e| Fault::io("start of the audit journal thread", dir, e))?;
        Ok(Self { running: Arc::new(Running { shared, writer: Mutex::new(Some(thread)) }) })
    }

    fn shared(&self) -> &Shared {
        &self.running.shared
    }

    /// Assigns the next number to a record and queues it. `done` is called when the record is durable. Never blocks on
    /// the disk.
    ///
    /// A record larger than [`AUDIT_RECORD_BYTES_MAX`] is stored without its keys, but with their number.
    pub fn append(
        &self,
        mut record: Record,
        priority: Priority,
        done: Callback,
    ) -> Result<(), AppendError> {
        let mut state = self.shared().state.lock();
        let state = &mut *state;
        self.shared().check_space(state, priority)?;
        let number = state.last + 1;
        record.sequence = Some(JournalPosition { incarnation: state.incarnation, number });
        let mut body = audit::encode(&record);
        if body.len() > AUDIT_RECORD_BYTES_MAX {
            record.rows.clear();
            record.request_id = None;
            body = audit::encode(&record);
        }
        state.last = number;
        state.queued_bytes += body.len();
        state.queue.push(QueuedRecord { number, body, done });
        self.shared().work.notify_one();
        Ok(())
    }

    /// Reads encoded durable records, beginning with `number`: at most `max` records and about `max_bytes` bytes, but
    /// at least one record if it exists. Returns an empty list if the record does not exist (yet).
    pub fn read(&self, number: u64, max: usize, max_bytes: usize) -> Result<Vec<Bytes>, Fault> {
        let (reader, durable) = {
            let state = self.shared().state.lock();
            (state.segments.reader_at(number), state.durable)
        };
        let mut found = vec![];
        let mut bytes = 0usize;
        let Some(mut reader) = reader else {
            return Ok(found);
        };
        let seal = self.shared().seal.as_ref();
        while found.len() < max && (bytes < max_bytes || found.is_empty()) {
            let next = number + found.len() as u64;
            if next > durable {
                break;
            }
            match reader.read(next, seal)? {
                Some(body) => {
                    bytes += body.len();
                    found.push(body);
                }
                None => break,
            }
        }
        Ok(found)
    }

    /// Removes the files that contain only records up to `number`, which must be in the replicated state.
    pub fn remove_up_to(&self, number: u64) -> Result<(), Fault> {
        let removed = {
            let mut state = self.shared().state.lock();
            state.disk_is_full = false;
            let number = number.min(state.durable);
            state.segments.remove_up_to(number)
        };
        for path in &removed {
            self.shared().disk.remove(path)?;
        }
        if !removed.is_empty() {
            self.shared().disk.sync_dir(&self.shared().dir)?;
        }
        Ok(())
    }

    /// Begins a new incarnation, because the replicated state does not match this journal. Records that are not
    /// replicated are set aside with the files. The replicated state reports the old incarnation as a gap until this
    /// gap is closed.
    pub fn start_incarnation(&self, now_ms: u64) -> Result<(), Fault> {
        let _files = self.shared().files.lock();
        let mut state = self.shared().state.lock();
        segments::set_aside(self.shared().disk.as_ref(), &self.shared().dir)?;
        state.segments = Segments::default();
        state.incarnation = now_ms.max(state.incarnation.saturating_add(1));
        state.last = 0;
        state.durable = 0;
        // The queued records contain numbers of the old incarnation.
        fail_outdated(std::mem::take(&mut state.queue));
        state.queued_bytes = 0;
        self.shared().create_first_segment(&mut state)
    }

    /// Begins an encrypted file if the last one is not encrypted, although new files are. The others are removed as usual
    /// after their records are replicated.
    pub fn encrypt(&self) -> Result<(), Fault> {
        let shared = self.shared();
        let files = shared.files.lock();
        let (open, incarnation) = {
            let state = shared.state.lock();
            (state.segments.files.last().cloned(), state.incarnation)
        };
        if let Some(open) = open.filter(|open| !shared.is_current(open)) {
            let next = open.last + 1;
            let part = shared.create_segment(Some(&open), incarnation, next, 0)?;
            shared.state.lock().segments.files.push(part);
        }
        drop(files);
        let removed_up_to = shared.state.lock().segments.removed_up_to();
        self.remove_up_to(removed_up_to)
    }

    /// How many files are encrypted.
    pub fn encryption(&self) -> Progress {
        let mut progress = Progress::default();
        for part in &self.shared().state.lock().segments.files {
            progress.count(part.segment.header.binding.is_encrypted);
        }
        progress
    }

    /// The status of the journal.
    pub fn status(&self) -> Status {
        let state = self.shared().state.lock();
        let stuck = self.shared().check_space(&state, Priority::BeforeResponse).is_err();
        Status {
            incarnation: state.incarnation,
            last: state.last,
            durable: state.durable,
            removed_up_to: state.segments.removed_up_to(),
            bytes: state.segments.bytes(),
            rejects_all: stuck,
        }
    }
}

/// Fails queued records of an incarnation that has ended.
fn fail_outdated(waiting: impl IntoIterator<Item = QueuedRecord>) {
    for waiting in waiting {
        (waiting.done)(Err(Fault::Poisoned {
            part: "the previous incarnation of the audit journal",
            cause: "a new incarnation began".into(),
        }));
    }
}

impl Shared {
    /// Creates the first file of an incarnation. If the disk is full, the file is created later.
    fn create_first_segment(&self, state: &mut State) -> Result<(), Fault> {
        match self.create_segment(None, state.incarnation, 1, 0) {
            Ok(part) => state.segments.files.push(part),
            Err(fault) if fault.is_full() => state.disk_is_full = true,
            Err(fault) => return Err(fault),
        }
        Ok(())
    }

    /// Checks whether a record with this priority can be accepted now.
    fn check_space(&self, state: &State, priority: Priority) -> Result<(), AppendError> {
        if let Some(fault) = &state.poisoned {
            return Err(AppendError::Stopped { cause: fault.to_string() });
        }
        if state.disk_is_full {
            return Err(AppendError::Disk);
        }
        // Record headers need at most as much space again as the queued bodies.
        let waiting = (state.queued_bytes as u64).saturating_mul(2);
        let bytes = state.segments.bytes().saturating_add(waiting);
        let limit = match priority {
            Priority::BeforeResponse => self.settings.bytes_max,
            Priority::AfterResponse => {
                self.settings.bytes_max.saturating_sub(self.settings.reserve_bytes)
            }
        };
        // The open segment can be filled completely; the limit decides whether another segment may be created.
        if bytes.saturating_add(u64::from(self.settings.segment_bytes)) > limit
            && !state.segments.has_room(state.queued_bytes)
        {
            return Err(AppendError::Bytes { bytes, limit });
        }
        if state.queued_bytes >= self.settings.queue_bytes {
            return Err(AppendError::Queue);
        }
        Ok(())
    }
}
