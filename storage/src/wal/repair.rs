//! Inspection and repair of a damaged log.
//!
//! [`Wal::open`](super::Wal::open) rejects a damaged log without changing it. The next steps are:
//!
//! ```text
//!   inspect -----> damaged entries by term and index; is the last vote known; highest known entry
//!      |
//!      |-- all damaged entries are identified --> restore their payloads from a peer       the log is complete again
//!      |
//!      |-- the state of the member covers the damage --> quarantine, with the later entries     nothing is lost
//!      |
//!      '-- otherwise --> quarantine: move the segments away, create a new log              the log is empty,
//!                        with the vote                                                     a snapshot is needed
//! ```
//!
//! Restoring an entry is exact: the header of the damaged record contains the length and the checksum of the body, so
//! only the bytes that were acknowledged are accepted. In encrypted segments only the length can be compared.
//!
//! After a [quarantine](super::quarantine) without entries, the member has lost entries that it had acknowledged. It must neither vote nor lead until a
//! snapshot and entries from the leader have restored everything that it may have acknowledged; alternatively, the
//! operator removes the member and adds it under a new id. [`Report::highest`] is only a lower bound for these entries,
//! because damage may hide later ones. If [`Report::vote_certain`] is false, the member may also have lost a vote, and
//! must not vote in any term in which it may have voted. The caller must enforce these rules; the log cannot.
//!
//! A repair takes the lock of the log, so it cannot run while another process uses it.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use meridian_core::revision::LogId;

use super::log_state::LogState;
use super::lost_header::{self, OpenSegment};
use super::manifest::{self, Manifest};
use super::record::{self, BODY_CHECKSUM_AT, HEADER_BYTES, Header, Kind, Parsed};
use super::recover;
use super::segment::{self, Scanned, Scanner, Segment, SegmentHeader};
use crate::disk::Disk;
use crate::disk::readable::ReadableFile;
use crate::fault::Fault;
use crate::seal::Seal;

/// The maximum number of damaged records in a report.
pub const DAMAGE_MAX: usize = 4096;

/// Flushed data that fails verification.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Damage {
    pub path: PathBuf,
    /// The number of the segment; 0 for the manifest.
    pub segment: u64,
    /// The offset of the record.
    pub offset: u64,
    /// A description of the damage.
    pub what: String,
    /// The damaged entry, if its header is intact. In this case the entry can be restored.
    pub log_id: Option<LogId>,
    /// The last valid entry before the damage.
    pub previous_entry: Option<LogId>,
    /// The first entry after the damage whose header is valid.
    pub next_entry: Option<LogId>,
}

/// The content and the damage of a log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// The damage in log order; at most [`DAMAGE_MAX`] items.
    pub damage: Vec<Damage>,
    /// The number of valid entries.
    pub entries: u64,
    /// The last readable vote.
    pub vote: Option<Bytes>,
    /// Whether `vote` is certainly the last vote.
    pub vote_certain: bool,
    /// The last readable commit index, as a log id.
    pub committed: Option<LogId>,
    /// The last readable log id of a purge.
    pub purged: Option<LogId>,
    /// The highest entry that is still mentioned in the log. The member may have acknowledged later entries.
    pub highest: Option<LogId>,
}

impl Report {
    /// Whether all damaged records can be restored from a peer.
    pub fn is_repairable(&self) -> bool {
        self.damage.len() < DAMAGE_MAX && self.damage.iter().all(|d| d.log_id.is_some())
    }
}

/// What an inspection finds, in the order of the log.
#[derive(Clone, Copy)]
pub(super) enum Found<'a> {
    /// A valid record with its stored body.
    Record(&'a Segment, &'a Header, &'a Bytes),
    /// One entry whose body is damaged.
    DamagedEntry(LogId),
    /// Any number of records that cannot be read.
    Gap,
}

type Visitor<'a> = &'a mut dyn FnMut(Found<'_>) -> Result<(), Fault>;

/// A segment that is inspected, and the same file with its unreadable blocks.
type Inspected = (OpenSegment, Arc<ReadableFile>);

fn open_segment(
    disk: &dyn Disk,
    seal: &dyn Seal,
    (path, number): (&Path, u64),
    previous: Option<&Inspected>,
) -> Result<Inspected, Fault> {
    let file = Arc::new(ReadableFile::new(disk.open(path)?));
    let previous = previous.map(|(previous, _)| previous);
    Ok((lost_header::open(Arc::<ReadableFile>::clone(&file), number, previous, seal)?, file))
}

/// Reads the whole log without changing it. Unreadable blocks count as damage, headers that can be rebuilt do not. Fails only on other
/// I/O errors or a newer format.
pub fn inspect(disk: &dyn Disk, seal: &dyn Seal, dir: &Path) -> Result<Report, Fault> {
    inspect_with(disk, seal, dir, &mut |_| Ok(()))
}

/// As [`inspect`], and passes everything that it finds to `each`.
pub(super) fn inspect_with(
    disk: &dyn Disk,
    seal: &dyn Seal,
    dir: &Path,
    each: Visitor<'_>,
) -> Result<Report, Fault> {
    let mut inspector = Inspector {
        seal,
        report: Report::default(),
        last: None,
        first: None,
        needs_next_entry: false,
    };
    let numbers = recover::segment_numbers(disk, dir)?;
    let newest = inspector.manifest(disk, dir, &numbers)?;
    // Without the manifest, a newer segment with a later vote may have existed.
    let newest_is_known = newest.is_some();
    let mut expected_numbers: BTreeSet<u64> = numbers.iter().copied().collect();
    if let (Some(first), Some(last)) = (numbers.first(), numbers.last()) {
        // Report the missing segments in gaps, but limit their number.
        expected_numbers.extend((*first..=*last).take(DAMAGE_MAX));
    }
    expected_numbers.extend(newest);
    let mut segments: Vec<Option<Inspected>> = Vec::with_capacity(expected_numbers.len());
    for number in expected_numbers {
        let path = segment::path(dir, number);
        let previous = segments.last().and_then(Option::as_ref);
        let opened = match open_segment(disk, seal, (&path, number), previous) {
            Ok(opened) => Some(opened),
            Err(Fault::Damaged { path, offset, what }) => {
                inspector.add_missing_file(path, number, offset, what);
                None
            }
            Err(fault) if fault.is_not_found() => {
                inspector.add_missing_file(path, number, 0, "the segment is missing".into());
                None
            }
            Err(fault) => return Err(fault),
        };
        segments.push(opened);
    }
    for (i, opened) in segments.iter().enumerate() {
        let next = segments.get(i + 1);
        let next_head = next.and_then(Option::as_ref).map(|(next, _)| next.segment.header);
        match opened {
            Some(opened) => inspector.segment(opened, next.is_some(), next_head, each)?,
            // The damage is already in the report. The segment may have contained a vote.
            None => {
                inspector.report.vote_certain = false;
                each(Found::Gap)?;
            }
        }
    }
    let covered = inspector.report.purged.map_or(0, |purged| purged.index.saturating_add(1));
    if let (Some(oldest @ 2..), Some(first)) = (numbers.first(), inspector.first)
        && first > covered
    {
        let what = format!("the segment is missing, with entries from index {covered}");
        inspector.add_missing_file(segment::path(dir, oldest - 1), oldest - 1, 0, what);
    }
    inspector.report.vote_certain &= newest_is_known;
    if !newest_is_known {
        each(Found::Gap)?;
    }
    Ok(inspector.report)
}

struct Inspector<'a> {
    seal: &'a dyn Seal,
    report: Report,
    last: Option<LogId>,
    /// The lowest index of an identified entry.
    first: Option<u64>,
    /// The first entry after the last damage in the report is not known yet.
    needs_next_entry: bool,
}

impl Inspector<'_> {
    /// The number of the newest segment according to the manifest.
    fn manifest(
        &mut self,
        disk: &dyn Disk,
        dir: &Path,
        numbers: &[u64],
    ) -> Result<Option<u64>, Fault> {
        let newest = match Manifest::open(disk, dir) {
            Ok(manifest) => manifest.map(|(_, newest)| newest),
            Err(Fault::Damaged { path, offset, what }) => {
                self.add_missing_file(path, 0, offset, what);
                None
            }
            Err(fault) if fault.is_unreadable() => {
                self.add_missing_file(dir.join(manifest::NAME), 0, 0, fault.to_string());
                None
            }
            Err(fault) => return Err(fault),
        };
        if newest.is_none() && self.report.damage.is_empty() && numbers.iter().any(|n| *n != 1) {
            self.add_missing_file(dir.join(manifest::NAME), 0, 0, "the manifest is missing".into());
        }
        Ok(newest)
    }

    fn segment(
        &mut self,
        (OpenSegment { segment, chain, .. }, file): &Inspected,
        has_next: bool,
        next: Option<SegmentHeader>,
        each: Visitor<'_>,
    ) -> Result<(), Fault> {
        let mut walk = Scanner::new(segment, *chain)?;
        let limit = next.map(|next| u64::from(next.previous_end));
        let mut flushed = 0;
        loop {
            let at = walk.position();
            if limit.is_some_and(|limit| limit <= at) {
                return Ok(());
            }
            let (header, why) = match walk.read_next()? {
                Scanned::Record(header, body) => {
                    flushed = flushed.max(u64::from(header.flushed));
                    each(Found::Record(segment, &header, &body))?;
                    self.record(segment, &header, body)?;
                    continue;
                }
                Scanned::End => (None, "the records end too early"),
                Scanned::Invalid(header, why) => (header, why),
            };
            if !has_next {
                let (known, _) = recover::scan_tail(&mut walk, at)?;
                // What cannot be read may have been flushed.
                let flushed = flushed.max(known).max(file.lost_end());
                if flushed <= at && at > segment::SEGMENT_HEADER_BYTES as u64 {
                    return Ok(());
                }
            }
            self.damaged(segment, at, why, header.as_ref());
            let entry = header.filter(|of| of.kind == Kind::Entry && of.chain == walk.chain());
            each(entry.and_then(|entry| entry.log_id).map_or(Found::Gap, Found::DamagedEntry))?;
            // After a valid header, continue behind its record; otherwise at the next valid header.
            let resume = at + record::ALIGNMENT as u64;
            match header {
                Some(header) => walk.skip(&header),
                None => match walk.find_header(resume)?.0 {
                    Some(header) => walk.jump_to(&header),
                    None => return Ok(()),
                },
            }
        }
    }

    fn record(&mut self, segment: &Segment, header: &Header, body: Bytes) -> Result<(), Fault> {
        match header.kind {
            Kind::Entry => {
                self.report.entries += 1;
                self.add_log_id(header);
                self.last = header.log_id;
            }
            Kind::Vote => {
                self.report.vote = Some(segment.open_body(header, body, self.seal)?);
                self.report.vote_certain = true;
            }
            Kind::Checkpoint => {
                let body = segment.open_body(header, body, self.seal)?;
                if let Some(log_state) = LogState::decode(&body) {
                    let LogState { vote, committed, purged, last } = log_state;
                    self.report.vote = vote;
                    self.report.vote_certain = true;
                    self.report.committed = committed;
                    self.report.purged = purged;
                    self.report.highest = self.report.highest.max(last);
                }
            }
            Kind::Committed => self.report.committed = header.log_id,
            Kind::Purged => self.report.purged = self.report.purged.max(header.log_id),
            Kind::Truncated | Kind::FlushMarker => {}
        }
        Ok(())
    }

    /// Records the log id of an identified entry, also as the first entry after the preceding damage.
    fn add_log_id(&mut self, header: &Header) {
        let index = header.log_id.map(|log_id| log_id.index);
        self.first = self.first.or(index).min(index.or(self.first));
        self.report.highest = self.report.highest.max(header.log_id);
        if std::mem::take(&mut self.needs_next_entry)
            && let Some(damage) = self.report.damage.last_mut()
        {
            damage.next_entry = header.log_id;
        }
    }

    fn damaged(&mut self, segment: &Segment, offset: u64, what: &str, header: Option<&Header>) {
        let entry = header.filter(|header| header.kind == Kind::Entry);
        if let Some(header) = entry {
            self.add_log_id(header);
        }
        // The damaged record may have been a vote, unless its header shows otherwise.
        let cannot_be_vote =
            header.is_some_and(|h| !matches!(h.kind, Kind::Vote | Kind::Checkpoint));
        self.report.vote_certain &= cannot_be_vote;
        self.add(Damage {
            path: segment.file.path().to_path_buf(),
            segment: segment.header.binding.segment,
            offset,
            what: what.to_owned(),
            log_id: entry.and_then(|header| header.log_id),
            previous_entry: self.last,
            next_entry: None,
        });
        if let Some(header) = entry {
            self.last = header.log_id;
        }
    }

    /// Reports a file that is missing or unreadable as a whole.
    fn add_missing_file(&mut self, path: PathBuf, segment: u64, offset: u64, what: String) {
        let (log_id, after, before) = (None, self.last, None);
        self.add(Damage {
            path,
            segment,
            offset,
            what,
            log_id,
            previous_entry: after,
            next_entry: before,
        });
        self.needs_next_entry = false;
    }

    fn add(&mut self, damage: Damage) {
        if self.report.damage.len() < DAMAGE_MAX {
            self.report.damage.push(damage);
            self.needs_next_entry = true;
        }
    }
}

/// Restores a damaged entry. `payload` is the payload of [`Damage::log_id`] on a peer. If it differs from the payload
/// that was written here, nothing changes and the result is [`Fault::Damaged`].
pub fn restore_entry(
    disk: &dyn Disk,
    seal: &dyn Seal,
    dir: &Path,
    damage: &Damage,
    payload: &[u8],
) -> Result<(), Fault> {
    let _lock = disk.lock(&dir.join("lock"))?;
    let rejected = |what: &str| {
        let what = what.to_owned();
        Err(Fault::Damaged { path: damage.path.clone(), offset: damage.offset, what })
    };
    let file = disk.open(&segment::path(dir, damage.segment))?;
    let (SegmentHeader { binding, .. }, _) = SegmentHeader::read(&*file, damage.segment)?;
    let mut head = [0; HEADER_BYTES];
    file.read_exact_at(&mut head, damage.offset)?;
    let Parsed::Header(header) = record::parse(&head, binding, damage.offset) else {
        return rejected("the header is damaged too; the entry cannot be restored");
    };
    if header.kind != Kind::Entry || header.log_id != damage.log_id {
        return rejected("the record at this offset is not the damaged entry");
    }
    let restored = record::restore(binding, &header, payload, seal);
    let restored = restored.map_err(|error| error.at(&damage.path, damage.offset))?;
    let Some(bytes) = restored else {
        return rejected("the payload differs from the payload that was written");
    };
    file.write_at(&bytes, damage.offset + BODY_CHECKSUM_AT as u64)?;
    file.sync_data()
}
