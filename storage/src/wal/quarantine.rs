//! Replaces a damaged log with a new one of one segment, and moves the old segments to another directory.
//!
//! The new segment gets its name when it is complete, and has a higher number than all others. So after a crash the log is still
//! damaged, has everything that it had before, and is replaced again.

use std::path::Path;

use super::log_state::LogState;
use super::manifest::Manifest;
use super::offline::OfflineLog;
use super::record::{self, Binding, HeaderFields, Kind};
use super::recover;
use super::repair::Report;
use super::segment::{self, SegmentHeader};
use super::spares::Spare;
use crate::disk::Disk;
use crate::fault::Fault;
use crate::seal::Seal;

/// How many bytes of entries are copied at a time.
const BATCH_BYTES: usize = 4 << 20;

/// A damaged log, and what happens to it.
#[derive(Clone, Copy)]
pub struct Quarantine<'a> {
    pub disk: &'a dyn Disk,
    pub seal: &'a dyn Seal,
    pub dir: &'a Path,
    /// Receives the old segments.
    pub damaged_dir: &'a Path,
    pub segment_bytes: u32,
}

impl Quarantine<'_> {
    /// Continues with an empty log, which keeps the vote if [`Report::vote_certain`] is true. The report must be the one by which the
    /// caller decides whether the member may vote: a block that is readable now may not be readable again. [`super::repair`] lists what
    /// the member must not do afterwards.
    pub fn keep_vote(self, report: &Report) -> Result<(), Fault> {
        let vote = report.vote.clone().filter(|_| report.vote_certain);
        self.replace(&LogState { vote, ..LogState::default() }, None)
    }

    /// Continues with the vote and the entries of a log that [has lost nothing](OfflineLog::can_continue). The state after which
    /// it was read must be durable.
    pub fn keep_entries(self, log: &OfflineLog) -> Result<(), Fault> {
        let (vote, state) = (log.report().vote.clone(), Some(log.state()));
        self.replace(&LogState { vote, committed: state, purged: state, last: state }, Some(log))
    }

    fn replace(self, log_state: &LogState, entries: Option<&OfflineLog>) -> Result<(), Fault> {
        let Self { disk, seal, dir, damaged_dir, segment_bytes } = self;
        let capacity = segment_bytes.clamp(super::SEGMENT_BYTES_MIN, super::SEGMENT_BYTES_MAX);
        let _lock = disk.lock(&dir.join("lock"))?;
        let numbers = recover::segment_numbers(disk, dir)?;
        let manifest = match Manifest::open(disk, dir) {
            Ok(manifest) => manifest.map_or(0, |(_, newest)| newest),
            Err(fault) if fault.is_damage() => 0,
            Err(fault) => return Err(fault),
        };
        let Some(number) = numbers.last().copied().unwrap_or(0).max(manifest).checked_add(1) else {
            return Err(Fault::Inconsistent { what: "no segment numbers are left".into() });
        };
        let binding =
            Binding { segment: number, salt: segment::salt(), is_encrypted: seal.is_encrypting() };
        let header = SegmentHeader { binding, capacity, previous_end: 0, previous_chain: 0 };
        let spare = Spare::create(disk, dir, capacity.into())?;
        self.fill(&spare, &header, log_state, entries)?;
        segment::give_name(disk, dir, &spare, header)?;
        Manifest::create(disk, dir, number)?;
        disk.create_dir_all(damaged_dir)?;
        for number in numbers {
            disk.rename(&segment::path(dir, number), &segment::path(damaged_dir, number))?;
            disk.sync_dir(damaged_dir)?;
            disk.sync_dir(dir)?;
        }
        Ok(())
    }

    /// Writes the content of the new segment. It grows beyond its capacity if the entries need that.
    fn fill(
        self,
        spare: &Spare,
        header: &SegmentHeader,
        log_state: &LogState,
        entries: Option<&OfflineLog>,
    ) -> Result<(), Fault> {
        let beginning = segment::encode_beginning(header, log_state, self.seal);
        let (bytes, mut chain) = beginning.map_err(|error| error.at(&spare.path, 0))?;
        spare.file.write_at(&bytes, 0)?;
        let Some(log) = entries else {
            return Ok(());
        };
        let mut offset = bytes.len() as u32;
        let mut append = |kind, entry_kind, log_id, body: &[u8]| {
            // All of the file is flushed before it is a segment.
            let fields = HeaderFields { kind, entry_kind, log_id, offset, flushed: offset, chain };
            let mut bytes = vec![];
            let encoded = record::encode(&mut bytes, header.binding, &fields, body, self.seal);
            chain = encoded.map_err(|error| error.at(&spare.path, offset.into()))?;
            spare.file.write_at(&bytes, offset.into())?;
            offset += bytes.len() as u32;
            Ok::<_, Fault>(())
        };
        let mut after = log.state().index;
        while let batch @ [.., last] = &log.entries_after(after, BATCH_BYTES)?[..] {
            after = last.log_id.index;
            for entry in batch {
                append(Kind::Entry, entry.kind as u8, Some(entry.log_id), &entry.payload)?;
            }
        }
        append(Kind::FlushMarker, 0, None, &[])
    }
}
