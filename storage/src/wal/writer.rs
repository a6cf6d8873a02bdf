//! The writer thread: writes all queued records with one write and one flush.
//!
//! ```text
//!   batch: [append][vote][append]...   everything that was queued during the last flush
//!            |
//!            v  encode, checksum, chain
//!          one buffer ---- write_at ---- sync_data ---- store locations in memory ---- callbacks, in order
//! ```
//!
//! Under load, the next batch is collected during the current flush and for the same time again. This halves the number
//! of flushes, and no write completes later than with twice as many. A single write to an idle log does not wait.
//!
//! A batch never spans segments. When a record does not fit, the writer flushes the batch and continues in a spare
//! segment; see [`super::spares`].
//!
//! A failed write or flush ends the thread and is never retried: the kernel may have marked the pages clean, so that a
//! second flush would report success for data that is lost (Rebello et al., ATC'20).

use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use meridian_core::revision::LogId;

use super::log_state::{LogState, StateChange};
use super::manifest::Manifest;
use super::memory::{Location, WrittenEntry};
use super::queue::{Job, Shared, WriterTask};
use super::record::{self, BODY_BYTES_MAX, Binding, HeaderFields, Kind};
use super::segment::{self, Segment, SegmentHeader};
use super::spares::Spares;
use super::{Callback, metrics};
use crate::disk::Disk;
use crate::fault::Fault;
use crate::mutant;
use crate::seal::Seal;
use crate::thread::Instant;

/// A buffer that grew beyond this size for a large batch is freed, in bytes.
const BUFFER_KEPT_BYTES: usize = 4 * 1024 * 1024;

/// The end of the log, where the writer appends.
#[derive(Debug)]
pub struct LogEnd {
    /// The newest segment.
    pub segment: Segment,
    /// The offset of the next record.
    pub end: u32,
    /// The offset of the first record after the checkpoint.
    pub begin: u32,
    /// The header checksum of the last record.
    pub chain: u32,
}

/// A segment other than the newest.
#[derive(Debug)]
pub struct OlderSegment {
    pub number: u64,
    /// The last log id when the segment ended. The segment is needed until this entry is purged.
    pub last: Option<LogId>,
}

/// The state of the writer thread.
pub struct Writer {
    /// The state shared with the handles of the log.
    pub shared: Arc<Shared>,
    pub spares: Arc<Spares>,
    pub disk: Arc<dyn Disk>,
    pub seal: Arc<dyn Seal>,
    pub dir: PathBuf,
    /// The size of new segments, in bytes.
    pub segment_bytes: u32,
    /// The log state after all records encoded so far.
    pub log_state: LogState,
    pub tip: LogEnd,
    /// The older segments, oldest first.
    pub older_segments: VecDeque<OlderSegment>,
    pub manifest: Manifest,
    /// The batch that is being collected.
    pub batch: Batch,
    /// How long the next flush may wait for more entries while entries arrive: as long as the last flush took.
    pub gather_time: Duration,
}

/// The maximum time that a flush waits for more entries. A slower disk collects enough entries during its flush.
const GATHER_TIME_MAX: Duration = Duration::from_millis(1);

/// The records and callbacks of the next flush.
#[derive(Default)]
pub struct Batch {
    buffer: Vec<u8>,
    records: u32,
    written: Vec<WrittenEntry>,
    callbacks: Vec<Callback>,
    purged: bool,
}

/// Marks the log as ended when the writer thread ends, even by a panic.
struct EndGuard(Arc<Shared>);

impl Drop for EndGuard {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let what = "the writer thread of the log panicked".into();
            self.0.poison(Fault::Inconsistent { what });
        }
        self.0.fail_remaining_jobs();
    }
}

impl Writer {
    /// Runs the writer thread.
    pub fn run(mut self) {
        self.shared.set_writer_thread();
        let _ending = EndGuard(Arc::clone(&self.shared));
        loop {
            match self.shared.next_task(self.gather_time) {
                WriterTask::Jobs(jobs) => self.commit(jobs),
                WriterTask::WriteFlushMarker => self.write_flush_marker(),
                WriterTask::Stop => break,
            }
        }
        // A record after the last batch, so that damage to this batch is not mistaken for a torn write.
        if self.shared.poisoned().is_none() {
            self.write_flush_marker();
        }
    }

    /// Writes the jobs and calls their callbacks. A fault poisons the log and is passed to all remaining callbacks.
    fn commit(&mut self, jobs: Vec<Job>) {
        let mut jobs = jobs.into_iter();
        let mut outcome = Ok(());
        for job in jobs.by_ref() {
            outcome = self.encode(job);
            if outcome.is_err() {
                break;
            }
        }
        if let Err(fault) = outcome.and_then(|()| self.flush()) {
            self.shared.poison(fault);
            let fault = self.shared.state().stopped_fault();
            let waiting = self.batch.callbacks.drain(..).chain(jobs.filter_map(Job::done));
            for done in waiting {
                done(Err(fault.clone()));
            }
        }
    }

    /// Writes a flush marker, which proves to recovery that all earlier records were flushed.
    fn write_flush_marker(&mut self) {
        let result = self.append(Kind::FlushMarker, 0, None, &[], &StateChange::FlushMarker);
        if let Err(fault) = result.and_then(|_| self.flush()) {
            self.shared.poison(fault);
        }
    }

    fn encode(&mut self, job: Job) -> Result<(), Fault> {
        let (outcome, done) = match job {
            Job::Append(entries, done) => {
                let append = |(serial, entry): (u64, super::Entry)| {
                    let LogId { term, index } = entry.log_id;
                    let step = StateChange::Entry(entry.log_id);
                    let (kind, id) = (entry.kind as u8, Some(entry.log_id));
                    let (offset, len) =
                        self.append(Kind::Entry, kind, id, &entry.payload, &step)?;
                    let segment = self.tip.segment.header.binding.segment;
                    self.batch.written.push((
                        index,
                        serial,
                        Location { term, segment, offset, len },
                    ));
                    Ok(())
                };
                (entries.into_iter().try_for_each(append), Some(done))
            }
            Job::Vote(vote, done) => {
                let step = StateChange::Vote(vote.clone());
                (self.append(Kind::Vote, 0, None, &vote, &step).map(drop), Some(done))
            }
            Job::Truncate(to, done) => {
                let step = StateChange::Truncated(to);
                (self.append(Kind::Truncated, 0, to, &[], &step).map(drop), Some(done))
            }
            Job::Committed(id) => {
                let step = StateChange::Committed(id);
                (self.append(Kind::Committed, 0, Some(id), &[], &step).map(drop), None)
            }
            Job::Purged(id) => {
                let step = StateChange::Purged(id);
                let outcome = self.append(Kind::Purged, 0, Some(id), &[], &step);
                self.batch.purged = true;
                (outcome.map(drop), None)
            }
            Job::Encrypt => (self.leave_plain_segment(), None),
        };
        self.batch.callbacks.extend(done);
        outcome
    }

    /// Adds a record to the batch, in a new segment if it does not fit into this one. Returns the offset and the length
    /// of the record.
    fn append(
        &mut self,
        kind: Kind,
        entry_kind: u8,
        log_id: Option<LogId>,
        body: &[u8],
        step: &StateChange,
    ) -> Result<(u32, u32), Fault> {
        let body_len = record::body_len(self.tip.segment.header.binding, body);
        if body_len > BODY_BYTES_MAX {
            let what = format!("a record of {body_len} bytes exceeds the maximum size");
            return Err(Fault::Inconsistent { what });
        }
        let len = record::record_len(body_len);
        let capacity = self.tip.segment.header.capacity as usize;
        if self.tip.end as usize + self.batch.buffer.len() + len > capacity {
            self.flush()?;
            // A record larger than a segment gets its own segment, which grows.
            if self.tip.end != self.tip.begin {
                self.start_next_segment()?;
            }
        }
        self.log_state.apply(step).map_err(|what| Fault::Inconsistent { what })?;
        let offset = self.tip.end + self.batch.buffer.len() as u32;
        let (flushed, chain) = (self.tip.end, self.tip.chain);
        let draft = HeaderFields { kind, entry_kind, log_id, offset, flushed, chain };
        let Segment { header, file } = &self.tip.segment;
        let buffer = &mut self.batch.buffer;
        let before = buffer.len();
        let encoded = record::encode(buffer, header.binding, &draft, body, &*self.seal);
        self.tip.chain = encoded.map_err(|error| error.at(file.path(), u64::from(offset)))?;
        self.batch.records += 1;
        Ok((offset, (buffer.len() - before) as u32))
    }

    /// Writes and flushes the batch, then calls its callbacks.
    fn flush(&mut self) -> Result<(), Fault> {
        if !self.batch.buffer.is_empty() {
            let file = &self.tip.segment.file;
            let started = Instant::now();
            file.write_at(&self.batch.buffer, u64::from(self.tip.end))?;
            let written = Instant::now();
            if !mutant::is_on("acknowledge-before-flush") {
                let mut flushed = file.sync_data();
                if mutant::is_on("retry-failed-flush") {
                    flushed = flushed.or_else(|_| file.sync_data());
                }
                flushed?;
            }
            let flushing = written.elapsed();
            self.gather_time = flushing.min(GATHER_TIME_MAX);
            metrics::FSYNC_SECONDS.observe(flushing.as_secs_f64());
            metrics::WRITE_SECONDS.observe((written - started).as_secs_f64());
            metrics::WRITTEN_BYTES.inc_by(self.batch.buffer.len() as u64);
            metrics::BATCH_RECORDS.observe(f64::from(self.batch.records));
            metrics::FLUSHES.inc();
            self.tip.end += self.batch.buffer.len() as u32;
            if self.batch.buffer.capacity() > BUFFER_KEPT_BYTES {
                self.batch.buffer = Vec::new();
            }
            self.batch.buffer.clear();
            self.batch.records = 0;
            self.shared.state().memory.set_locations(&self.batch.written);
        }
        self.batch.written.clear();
        if std::mem::take(&mut self.batch.purged) {
            self.release_purged_segments();
        }
        for done in self.batch.callbacks.drain(..) {
            done(Ok(()));
        }
        Ok(())
    }

    /// Continues in a new segment if this one is not encrypted, although new ones are. Deletes older segments whose entries
    /// were purged: after a crash, plain ones may still exist.
    fn leave_plain_segment(&mut self) -> Result<(), Fault> {
        self.flush()?;
        if !self.tip.segment.header.binding.is_encrypted && self.seal.is_encrypting() {
            self.start_next_segment()?;
        }
        self.release_purged_segments();
        Ok(())
    }

    /// Continues in a new segment. The batch must be flushed and empty.
    fn start_next_segment(&mut self) -> Result<(), Fault> {
        let Some(spare) = self.spares.take(true)? else {
            let what = "the log was closed while it waited for a spare segment".into();
            return Err(Fault::Inconsistent { what });
        };
        let number = self.tip.segment.header.binding.segment + 1;
        let mut is_encrypted = self.seal.is_encrypting();
        if mutant::is_on("later-segments-plain") {
            is_encrypted = false;
        }
        let head = SegmentHeader {
            binding: Binding { segment: number, salt: segment::salt(), is_encrypted },
            capacity: self.segment_bytes,
            previous_end: self.tip.end,
            previous_chain: self.tip.chain,
        };
        let (disk, seal) = (&*self.disk, &*self.seal);
        let begun = segment::create(disk, &self.dir, &spare, head, &self.log_state, seal)?;
        self.manifest.set_newest(number)?;
        self.older_segments
            .push_back(OlderSegment { number: number - 1, last: self.log_state.last });
        self.shared.state().memory.segments.insert(number, begun.segment.clone());
        let (end, chain) = (begun.end, begun.chain);
        self.tip = LogEnd { segment: begun.segment, end, begin: end, chain };
        metrics::SEGMENTS.inc();
        Ok(())
    }

    /// Releases the segments that contain only durably purged entries.
    fn release_purged_segments(&mut self) {
        let purged = self.log_state.purged.map(|purged| purged.index);
        while let Some(oldest) = self.older_segments.front() {
            if oldest.last.map(|last| last.index) > purged {
                break;
            }
            let file = self.shared.state().memory.segments.remove(&oldest.number);
            if let Some(segment) = file {
                self.spares.retire(segment::path(&self.dir, oldest.number), segment.file);
            }
            self.older_segments.pop_front();
        }
        metrics::SEGMENTS.set(self.older_segments.len() as i64 + 1);
    }
}
