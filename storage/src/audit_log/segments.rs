//! The files of the journal: the location of records, and recovery after a crash.
//!
//! An invalid tail is removed if no later record proves that it was flushed. All other invalid data is damage.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;

use crate::disk::{Disk, File};
use crate::fault::Fault;
use crate::seal::Seal;
use crate::wal::record::{HEADER_BYTES, Kind, record_len};
use crate::wal::segment::{Scanned, Scanner, Segment, SegmentHeader};

/// The number of records between two remembered offsets in a segment.
const POSITION_INTERVAL: u64 = 64;

const SUFFIX: &str = ".audit";
const DAMAGED: &str = ".damaged";

/// The offset of a record in a segment, and the chain at this offset.
#[derive(Clone, Copy, Debug)]
struct RecordPosition {
    number: u64,
    offset: u64,
    chain: u32,
}

/// A segment file.
#[derive(Clone, Debug)]
pub(super) struct JournalSegment {
    pub(super) segment: Segment,
    pub(super) path: PathBuf,
    /// The number before the first record.
    pub(super) before: u64,
    /// The number of the last durable record.
    pub(super) last: u64,
    /// The offset of the next record.
    pub(super) end: u64,
    pub(super) chain: u32,
    positions: Vec<RecordPosition>,
}

impl JournalSegment {
    pub(super) fn new(segment: Segment, path: PathBuf, before: u64, end: u64, chain: u32) -> Self {
        Self { segment, path, before, last: before, end, chain, positions: vec![] }
    }

    /// Updates the end after a record was written.
    pub(super) fn add_record(&mut self, number: u64, end: u64, chain: u32) {
        if (number - self.before - 1).is_multiple_of(POSITION_INTERVAL) {
            self.positions.push(RecordPosition { number, offset: self.end, chain: self.chain });
        }
        self.last = number;
        self.end = end;
        self.chain = chain;
    }

    /// Updates the end after a record without a number was written.
    pub(super) fn add_unnumbered_record(&mut self, end: u64, chain: u32) {
        self.end = end;
        self.chain = chain;
    }

    /// Whether records whose bodies have `body_bytes` bytes in total fit into the file.
    fn fits(&self, body_bytes: usize) -> bool {
        let end = self.end + record_len(body_bytes) as u64 + HEADER_BYTES as u64;
        end <= u64::from(self.segment.header.capacity)
    }
}

/// All files, oldest first. New records go to the last file.
#[derive(Debug, Default)]
pub(super) struct Segments {
    pub(super) files: Vec<JournalSegment>,
    removed_up_to: u64,
}

/// A recovered journal.
#[derive(Debug, Default)]
pub(super) struct RecoveredJournal {
    pub(super) segments: Segments,
    /// `None` if there is no journal.
    pub(super) incarnation: Option<u64>,
    pub(super) last: u64,
}

/// The path of a segment.
pub(super) fn path(dir: &Path, number: u64) -> PathBuf {
    dir.join(format!("{number:016x}{SUFFIX}"))
}

fn number_of(name: &str) -> Option<u64> {
    let digits = name.strip_suffix(SUFFIX)?;
    let number = u64::from_str_radix(digits, 16).ok()?;
    (format!("{number:016x}") == digits).then_some(number)
}

/// Renames all files of the journal, so that they are kept but not read again. Removes files that were renamed earlier.
pub(super) fn set_aside(disk: &dyn Disk, dir: &Path) -> Result<(), Fault> {
    let names = disk.list(dir)?;
    for old in names.iter().filter(|name| name.ends_with(DAMAGED)) {
        disk.remove(&dir.join(old))?;
    }
    for name in names.iter().filter(|name| number_of(name).is_some()) {
        let damaged_path = dir.join(format!("{name}{DAMAGED}"));
        disk.rename(&dir.join(name), &damaged_path)?;
    }
    disk.sync_dir(dir)
}

fn damaged(path: &Path, offset: u64, what: &str) -> Fault {
    Fault::Damaged { path: path.to_path_buf(), offset, what: what.into() }
}

impl Segments {
    /// Reads the files of a directory. Returns [`Fault::Damaged`] if their content is invalid.
    pub(super) fn recover(disk: &dyn Disk, dir: &Path) -> Result<RecoveredJournal, Fault> {
        let mut found = RecoveredJournal::default();
        let mut numbers = vec![];
        for name in disk.list(dir)? {
            match number_of(&name) {
                Some(number) => numbers.push(number),
                // An unfinished file.
                None if name.ends_with(".making") => disk.remove(&dir.join(&name))?,
                None => {}
            }
        }
        numbers.sort_unstable();
        let count = numbers.len();
        for (index, number) in numbers.into_iter().enumerate() {
            let path = path(dir, number);
            let file = disk.open(&path)?;
            let (head, sum) = SegmentHeader::read(file.as_ref(), number)?;
            if let Some(before) = found.segments.files.last()
                && (u64::from(head.previous_end), head.previous_chain) != (before.end, before.chain)
            {
                return Err(damaged(&path, 0, "the file does not continue the previous file"));
            }
            let segment = Segment { header: head, file };
            let part = read(&segment, &path, sum, &mut found, index + 1 == count)?;
            found.segments.files.push(part);
        }
        let first = found.segments.files.first();
        found.segments.removed_up_to = first.map_or(0, |part| part.before);
        Ok(found)
    }

    /// The total size of all files, in bytes.
    pub(super) fn bytes(&self) -> u64 {
        let size = |part: &JournalSegment| u64::from(part.segment.header.capacity);
        self.files.iter().map(size).sum()
    }

    /// Whether the open file has space for the queued records and one more.
    pub(super) fn has_room(&self, queued_bytes: usize) -> bool {
        let record_bytes_max = meridian_core::limits::AUDIT_RECORD_BYTES_MAX;
        // Include the headers of the queued records.
        let waiting = queued_bytes.saturating_mul(2);
        let open = self.files.last();
        open.is_some_and(|part| part.fits(waiting.saturating_add(record_bytes_max)))
    }

    pub(super) fn removed_up_to(&self) -> u64 {
        self.removed_up_to
    }

    /// Removes the files without records after `number` from the list and returns their paths. The last file is kept.
    pub(super) fn remove_up_to(&mut self, number: u64) -> Vec<PathBuf> {
        self.removed_up_to = self.removed_up_to.max(number);
        let keep = self.files.len().saturating_sub(1);
        let removable = self.files.iter().take(keep);
        let removable = removable.take_while(|part| part.last <= number).count();
        self.files.drain(..removable).map(|part| part.path).collect()
    }

    /// Returns a reader that begins at a record.
    pub(super) fn reader_at(&self, number: u64) -> Option<Reader> {
        let at = self.files.iter().position(|part| part.before < number && number <= part.last)?;
        let parts: Vec<JournalSegment> = self.files.get(at..)?.to_vec();
        let part = parts.first()?;
        let before = part.positions.partition_point(|entry| entry.number <= number);
        let start = *part.positions.get(before.checked_sub(1)?)?;
        Some(Reader { parts, start })
    }
}

/// Reads a file. The last file may end with unflushed data.
fn read(
    segment: &Segment,
    path: &Path,
    sum: u32,
    found: &mut RecoveredJournal,
    is_last: bool,
) -> Result<JournalSegment, Fault> {
    let mut walk = Scanner::new(segment, sum)?;
    let mut part: Option<JournalSegment> = None;
    loop {
        let at = walk.position();
        match walk.read_next()? {
            Scanned::Record(header, _) if header.kind == Kind::FlushMarker && part.is_some() => {
                if let Some(part) = &mut part {
                    part.add_unnumbered_record(header.end(), header.checksum);
                }
            }
            Scanned::Record(header, _) => {
                let log_id = header.log_id.unwrap_or_default();
                let is_next = match (&part, header.kind) {
                    (None, Kind::Checkpoint) => {
                        found.incarnation.is_none_or(|known| known == log_id.term)
                            && (found.incarnation.is_none() || log_id.index == found.last)
                    }
                    (Some(part), Kind::Entry) => {
                        found.incarnation == Some(log_id.term)
                            && part.last.checked_add(1) == Some(log_id.index)
                    }
                    _ => false,
                };
                if !is_next {
                    return Err(damaged(path, at, "a record does not continue the journal"));
                }
                match &mut part {
                    None => {
                        found.incarnation = Some(log_id.term);
                        let new = JournalSegment::new(
                            segment.clone(),
                            path.to_path_buf(),
                            log_id.index,
                            header.end(),
                            header.checksum,
                        );
                        part = Some(new);
                    }
                    Some(part) => part.add_record(log_id.index, header.end(), header.checksum),
                }
                found.last = log_id.index;
            }
            Scanned::End => break,
            Scanned::Invalid(_, why) => {
                let (later, _) = walk.find_header(at + 1)?;
                let was_flushed = later.is_some_and(|later| u64::from(later.flushed) > at);
                if !is_last || was_flushed || part.is_none() {
                    return Err(damaged(path, at, why));
                }
                fill_with_zeros(segment.file.as_ref(), at, u64::from(segment.header.capacity))?;
                break;
            }
        }
    }
    part.ok_or_else(|| damaged(path, 0, "the file has no checkpoint"))
}

/// Fills the file with zeros from `from` to `capacity`.
fn fill_with_zeros(file: &dyn File, from: u64, capacity: u64) -> Result<(), Fault> {
    static ZEROS: [u8; 64 << 10] = [0; 64 << 10];
    let mut at = from;
    while at < capacity {
        let piece = ZEROS.len().min((capacity - at) as usize);
        file.write_at(ZEROS.get(..piece).unwrap_or_default(), at)?;
        at += piece as u64;
    }
    file.sync_data()
}

/// Reads consecutive records.
#[derive(Debug)]
pub(super) struct Reader {
    parts: Vec<JournalSegment>,
    start: RecordPosition,
}

impl Reader {
    /// Reads a record. `number` must be the first record of this reader or follow the last one. `None` if the record
    /// does not exist.
    pub(super) fn read(&mut self, number: u64, seal: &dyn Seal) -> Result<Option<Bytes>, Fault> {
        loop {
            let Some(part) = self.parts.first() else {
                return Ok(None);
            };
            if number > part.last {
                self.parts.remove(0);
                let Some(next) = self.parts.first().and_then(|part| part.positions.first()) else {
                    return Ok(None);
                };
                self.start = *next;
                continue;
            }
            let mut walk = Scanner::resume(&part.segment, self.start.offset, self.start.chain)?;
            let path = part.path.clone();
            loop {
                let at = walk.position();
                match walk.read_next()? {
                    Scanned::Record(header, _) if header.kind != Kind::Entry => {}
                    Scanned::Record(header, body) => {
                        let found = header.log_id.unwrap_or_default().index;
                        self.start = RecordPosition {
                            number: found.saturating_add(1),
                            offset: walk.position(),
                            chain: walk.chain(),
                        };
                        if found == number {
                            return part.segment.open_body(&header, body, seal).map(Some);
                        }
                    }
                    Scanned::End => {
                        return Err(damaged(&path, at, "a durable record is missing"));
                    }
                    Scanned::Invalid(_, why) => return Err(damaged(&path, at, why)),
                }
            }
        }
    }
}

/// The path of an unfinished segment.
pub(super) fn unfinished_path(dir: &Path, number: u64) -> PathBuf {
    dir.join(format!("{number:016x}.making"))
}

/// Creates a file of zeros.
pub(super) fn create_zeroed(
    disk: &dyn Disk,
    path: &Path,
    bytes: u64,
) -> Result<Arc<dyn File>, Fault> {
    match disk.remove(path) {
        Err(fault) if !fault.is_not_found() => return Err(fault),
        _ => {}
    }
    let file = disk.create(path)?;
    let filled = fill_with_zeros(file.as_ref(), 0, bytes);
    if let Err(fault) = filled {
        // Free the space.
        let _ = disk.remove(path);
        return Err(fault);
    }
    Ok(file)
}
