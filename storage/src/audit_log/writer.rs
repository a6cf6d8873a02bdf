//! The writer thread: writes all queued records with one write and one flush.

use std::sync::Arc;
use std::time::Duration;

use crate::fault::Fault;
use crate::seal::OVERHEAD_BYTES;
use crate::wal::record::{self, Binding, HEADER_BYTES, HeaderFields, Kind, record_len};
use crate::wal::segment::{Segment, SegmentHeader, salt};

use super::segments::{self, JournalSegment};
use super::{QueuedRecord, Shared, fail_outdated};

/// The idle time after which a flush marker is written.
const FLUSH_MARKER_DELAY: Duration = Duration::from_millis(100);

impl Shared {
    /// Runs until the journal is closed, then writes the remaining records.
    pub(super) fn run(self: Arc<Self>) {
        loop {
            let (batch, incarnation) = {
                let mut state = self.state.lock();
                while state.queue.is_empty() && !state.stop {
                    if state.flush_marked {
                        self.work.wait(&mut state);
                    } else if self.work.wait_for(&mut state, FLUSH_MARKER_DELAY).timed_out() {
                        break;
                    }
                }
                if state.queue.is_empty() && (state.stop && state.flush_marked) {
                    return;
                }
                (std::mem::take(&mut state.queue), state.incarnation)
            };
            if batch.is_empty() {
                self.write_flush_marker();
            } else {
                self.write(batch, incarnation);
            }
        }
    }

    /// Writes a batch of an incarnation, file by file, and calls its callbacks.
    fn write(&self, batch: Vec<QueuedRecord>, incarnation: u64) {
        let mut rest = batch.into_iter().peekable();
        while rest.peek().is_some() {
            let mut taken: Vec<QueuedRecord> = vec![];
            let files = self.files.lock();
            if self.state.lock().incarnation != incarnation {
                drop(files);
                return fail_outdated(rest);
            }
            let outcome = self.write_to_one_segment(&mut rest, &mut taken);
            drop(files);
            let bytes: usize = taken.iter().map(|waiting| waiting.body.len()).sum();
            {
                let mut state = self.state.lock();
                state.queued_bytes = state.queued_bytes.saturating_sub(bytes);
                if let Err(fault) = &outcome {
                    if fault.is_full() {
                        state.disk_is_full = true;
                    } else if state.poisoned.is_none() {
                        state.poisoned = Some(fault.clone());
                    }
                }
            }
            if let Err(fault) = outcome {
                tracing::error!(%fault, "cannot write the audit journal");
                self.fail_all(taken, rest.by_ref(), &fault);
                return;
            }
            for waiting in taken {
                (waiting.done)(Ok(()));
            }
        }
    }

    /// Fails all records that were not written. Their numbers are assigned again.
    fn fail_all(
        &self,
        taken: Vec<QueuedRecord>,
        rest: impl Iterator<Item = QueuedRecord>,
        fault: &Fault,
    ) {
        let later = {
            let mut state = self.state.lock();
            state.queued_bytes = 0;
            state.last = state.durable;
            std::mem::take(&mut state.queue)
        };
        for waiting in taken.into_iter().chain(rest).chain(later) {
            (waiting.done)(Err(fault.clone()));
        }
    }

    /// Writes as many records as fit into the open file, or into a new file if the next record does not fit.
    fn write_to_one_segment(
        &self,
        rest: &mut std::iter::Peekable<impl Iterator<Item = QueuedRecord>>,
        taken: &mut Vec<QueuedRecord>,
    ) -> Result<(), Fault> {
        let (open, incarnation) = {
            let state = self.state.lock();
            (state.segments.files.last().cloned(), state.incarnation)
        };
        let is_usable = |open: &JournalSegment, next| {
            self.is_current(open) && fits(open, open.end, Self::seal_len(next))
        };
        let mut part = match (open, rest.peek()) {
            (Some(open), Some(next)) if is_usable(&open, next) => open,
            (open, Some(next)) => {
                let record_bytes = Self::seal_len(next);
                self.create_segment(open.as_ref(), incarnation, next.number, record_bytes)?
            }
            (_, None) => return Ok(()),
        };
        let (start, mut end, mut chain) = (part.end, part.end, part.chain);
        let mut out = vec![];
        let mut grown = vec![];
        while let Some(waiting) = rest.next_if(|next| fits(&part, end, Self::seal_len(next))) {
            let draft = HeaderFields {
                kind: Kind::Entry,
                entry_kind: 0,
                log_id: Some(log_id(incarnation, waiting.number)),
                offset: end as u32,
                flushed: start as u32,
                chain,
            };
            let encoded = self.encode(&mut out, &part.segment, &draft, &waiting.body);
            let number = waiting.number;
            taken.push(waiting);
            chain = encoded?;
            end = start + out.len() as u64;
            grown.push((number, end, chain));
        }
        part.segment.file.write_at(&out, start)?;
        part.segment.file.sync_data()?;
        for (number, end, chain) in grown {
            part.add_record(number, end, chain);
        }
        let mut state = self.state.lock();
        state.durable = part.last;
        state.flush_marked = false;
        let number = part.segment.header.binding.segment;
        state.segments.files.retain(|known| known.segment.header.binding.segment != number);
        state.segments.files.push(part);
        Ok(())
    }

    /// Writes a flush marker, without waiting callers. If it does not fit, it is not needed, because the next file
    /// contains the end of this one.
    fn write_flush_marker(&self) {
        let _files = self.files.lock();
        let open = {
            let mut state = self.state.lock();
            state.flush_marked = true;
            state.segments.files.last().cloned()
        };
        let Some(mut part) = open.filter(|part| fits(part, part.end, record_len(0))) else {
            return;
        };
        let mut out = vec![];
        let draft = HeaderFields {
            kind: Kind::FlushMarker,
            entry_kind: 0,
            log_id: None,
            offset: part.end as u32,
            flushed: part.end as u32,
            chain: part.chain,
        };
        let file = Arc::clone(&part.segment.file);
        let written = self.encode(&mut out, &part.segment, &draft, &[]).and_then(|chain| {
            file.write_at(&out, part.end)?;
            file.sync_data()?;
            Ok(chain)
        });
        let mut state = self.state.lock();
        let chain = match written {
            Ok(chain) => chain,
            Err(fault) => {
                state.poisoned.get_or_insert(fault);
                return;
            }
        };
        part.add_unnumbered_record(part.end + out.len() as u64, chain);
        if let Some(known) = state.segments.files.last_mut() {
            *known = part;
        }
    }

    /// Whether a file is encrypted, if new ones are.
    pub(super) fn is_current(&self, part: &JournalSegment) -> bool {
        part.segment.header.binding.is_encrypted || !self.seal.is_encrypting()
    }

    fn encode(
        &self,
        out: &mut Vec<u8>,
        segment: &Segment,
        draft: &HeaderFields,
        body: &[u8],
    ) -> Result<u32, Fault> {
        let encoded = record::encode(out, segment.header.binding, draft, body, &*self.seal);
        encoded.map_err(|error| error.at(segment.file.path(), u64::from(draft.offset)))
    }

    /// The maximum length of a record after encryption, in bytes.
    fn seal_len(waiting: &QueuedRecord) -> usize {
        record_len(waiting.body.len() + OVERHEAD_BYTES)
    }

    /// Creates the next file, for records from number `first` on and with space for a record of `record_bytes` bytes.
    /// The file is filled with zeros, gets its header, is flushed and then renamed.
    pub(super) fn create_segment(
        &self,
        before: Option<&JournalSegment>,
        incarnation: u64,
        first: u64,
        record_bytes: usize,
    ) -> Result<JournalSegment, Fault> {
        let number = before.map_or(1, |part| part.segment.header.binding.segment + 1);
        let unfinished = segments::unfinished_path(&self.dir, number);
        let capacity = self.settings.segment_bytes.max(record_bytes as u32 + 4096);
        let file = segments::create_zeroed(self.disk.as_ref(), &unfinished, u64::from(capacity))?;
        let head = SegmentHeader {
            binding: Binding {
                segment: number,
                salt: salt(),
                is_encrypted: self.seal.is_encrypting(),
            },
            capacity,
            previous_end: before.map_or(0, |part| part.end as u32),
            previous_chain: before.map_or(0, |part| part.chain),
        };
        let (mut bytes, chain) = head.encode();
        let draft = HeaderFields {
            kind: Kind::Checkpoint,
            entry_kind: 0,
            log_id: Some(log_id(incarnation, first - 1)),
            offset: bytes.len() as u32,
            flushed: 0,
            chain,
        };
        let segment = Segment { header: head, file };
        let chain = self.encode(&mut bytes, &segment, &draft, &[])?;
        let file = &segment.file;
        file.write_at(&bytes, 0)?;
        file.sync_all()?;
        let path = segments::path(&self.dir, number);
        self.disk.rename(&unfinished, &path)?;
        self.disk.sync_dir(&self.dir)?;
        let end = bytes.len() as u64;
        Ok(JournalSegment::new(segment, path, first - 1, end, chain))
    }
}

fn log_id(incarnation: u64, number: u64) -> meridian_core::revision::LogId {
    meridian_core::revision::LogId { term: incarnation, index: number }
}

/// Whether a record of `bytes` bytes fits after `end`, with space for an empty header that marks the end.
fn fits(part: &JournalSegment, end: u64, bytes: usize) -> bool {
    end + bytes as u64 + HEADER_BYTES as u64 <= u64::from(part.segment.header.capacity)
}
