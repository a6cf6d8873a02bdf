//! Recovery: reads every record, removes a torn tail, and rejects a damaged log.
//!
//! **Torn write or damage?** Each record contains the flushed length of its segment at the time of writing. Let P be
//! the offset of the first invalid record in the newest segment, and S the largest flushed length in any record of
//! the segment, before *or after* P:
//!
//! ```text
//!   | known to be flushed          | the last batch: may be torn; nothing after the tear was acknowledged
//!   |------------------------------|-----------------------X??????????|000000000000
//!                                  S                       P
//! ```
//!
//! - P < S: the invalid record was flushed, so it is damaged. Nothing is changed; [`Fault::Damaged`].
//! - P >= S: the last write was not completed. The valid records before P are kept, the rest is zeroed.
//! - Invalid data in an older segment or a checkpoint is always damage, because those were flushed before the file was renamed
//!   or the next segment was created. The header of a segment is rebuilt if all records are valid: see [`super::lost_header`].
//!
//! The data between S and P may be in the kernel's cache but not on the device, or be marked clean there after a failed
//! flush. It is written and flushed again before recovery returns.
//!
//! Damage to the last batch cannot be distinguished from a torn write if no record follows the batch. To keep this
//! window short, the writer appends a flush marker when the log becomes idle and when it is closed.

use std::collections::VecDeque;
use std::path::Path;

use bytes::Bytes;

use super::log_state::{LogState, StateChange};
use super::lost_header::{self, OpenSegment};
use super::manifest::{self, Manifest};
use super::memory::{Location, Memory};
use super::record::{Binding, Header, Kind};
use super::segment::{self, Scanned, Scanner, Segment, SegmentHeader};
use super::spares::Spares;
use super::writer::{LogEnd, OlderSegment};
use super::{Entry, metrics, read};
use crate::disk::Disk;
use crate::fault::Fault;
use crate::seal::Seal;

/// A recovered log.
pub struct RecoveredLog {
    /// The entries and the log state.
    pub memory: Memory,
    /// The end of the log.
    pub tip: LogEnd,
    /// The older segments, oldest first.
    pub older_segments: VecDeque<OlderSegment>,
    pub manifest: Manifest,
}

/// The files of a log that was read and verified.
struct VerifiedLog {
    /// The segments whose headers were rebuilt, with their damage.
    rebuilt: Vec<(Segment, Fault)>,
    newest: Segment,
    end: SegmentEnd,
    older_segments: VecDeque<OlderSegment>,
    /// The manifest with the number of the newest segment. Missing if the creation of the log was interrupted.
    manifest: Option<(Manifest, u64)>,
}

/// Opens the log in `dir`, or creates it.
pub fn open(
    disk: &dyn Disk,
    seal: &dyn Seal,
    dir: &Path,
    spares: &Spares,
    segment_bytes: u32,
    tail_bytes_max: usize,
) -> Result<RecoveredLog, Fault> {
    let mut memory = Memory::new(LogState::default(), tail_bytes_max);
    let Some(log) = read_log(disk, seal, dir, &mut memory)? else {
        return create(disk, seal, dir, spares, segment_bytes, tail_bytes_max);
    };
    let VerifiedLog { rebuilt, newest: segment, end, older_segments, manifest } = log;
    for (segment, damage) in &rebuilt {
        lost_header::write(segment, damage)?;
    }
    let number = segment.header.binding.segment;
    let manifest = match manifest {
        Some((manifest, newest)) => {
            if newest < number {
                manifest.set_newest(number)?;
            }
            manifest
        }
        None => Manifest::create(disk, dir, 1)?,
    };
    repair_tail(&segment, &end)?;
    metrics::SEGMENTS.set(memory.segments.len() as i64);
    Ok(RecoveredLog {
        tip: LogEnd {
            segment,
            end: end.position as u32,
            begin: end.begin as u32,
            chain: end.chain,
        },
        memory,
        older_segments,
        manifest,
    })
}

/// Reads and verifies every record of the log in `dir` into `memory`, without changing a file. Returns `None` if there
/// is no log.
fn read_log(
    disk: &dyn Disk,
    seal: &dyn Seal,
    dir: &Path,
    memory: &mut Memory,
) -> Result<Option<VerifiedLog>, Fault> {
    let numbers = segment_numbers(disk, dir)?;
    let manifest = Manifest::open(disk, dir)?;
    if numbers.is_empty() && manifest.is_none() {
        return Ok(None);
    }
    check_numbers(dir, &numbers, manifest.as_ref().map(|(_, newest)| *newest))?;
    let mut segments: Vec<OpenSegment> = Vec::with_capacity(numbers.len());
    for number in &numbers {
        let file = disk.open(&segment::path(dir, *number))?;
        let opened = lost_header::open(file, *number, segments.last(), seal)?;
        memory.segments.insert(*number, opened.segment.clone());
        segments.push(opened);
    }
    let mut replay = Replay { seal, memory };
    let mut older = VecDeque::new();
    let mut walked = None;
    for (i, OpenSegment { segment, chain, .. }) in segments.iter().enumerate() {
        let next = segments.get(i + 1).map(|next| &next.segment.header);
        walked = Some((segment.clone(), replay.segment(segment, *chain, i == 0, next)?));
        if next.is_some() {
            let number = segment.header.binding.segment;
            older.push_back(OlderSegment { number, last: replay.memory.log_state().last });
        }
    }
    check_nothing_is_missing(dir, memory, &numbers)?;
    let Some((segment, end)) = walked else {
        return Err(damaged(dir, 0, "the directory contains no segments"));
    };
    // The creation of a log can be interrupted between the first segment and the manifest. A log with further records
    // has a manifest.
    if manifest.is_none() && end.position != end.begin {
        return Err(damaged(&dir.join(manifest::NAME), 0, "the manifest is missing"));
    }
    let rebuilt = segments.into_iter().filter_map(|of| Some((of.segment, of.rebuilt?))).collect();
    Ok(Some(VerifiedLog { rebuilt, newest: segment, end, older_segments: older, manifest }))
}

/// The numbers of the segments in a directory, ascending.
pub fn segment_numbers(disk: &dyn Disk, dir: &Path) -> Result<Vec<u64>, Fault> {
    let mut numbers: Vec<u64> =
        disk.list(dir)?.iter().filter_map(|name| segment::number_of(name)).collect();
    numbers.sort_unstable();
    Ok(numbers)
}

/// Creates a log: the first segment, then the manifest.
fn create(
    disk: &dyn Disk,
    seal: &dyn Seal,
    dir: &Path,
    spares: &Spares,
    segment_bytes: u32,
    tail_bytes_max: usize,
) -> Result<RecoveredLog, Fault> {
    let Some(spare) = spares.take(false)? else {
        return Err(damaged(dir, 0, "the log was closed while it was being opened"));
    };
    let binding = Binding { segment: 1, salt: segment::salt(), is_encrypted: seal.is_encrypting() };
    let head =
        SegmentHeader { binding, capacity: segment_bytes, previous_end: 0, previous_chain: 0 };
    let log_state = LogState::default();
    let begun = segment::create(disk, dir, &spare, head, &log_state, seal)?;
    let manifest = Manifest::create(disk, dir, 1)?;
    let mut memory = Memory::new(log_state, tail_bytes_max);
    memory.segments.insert(1, begun.segment.clone());
    metrics::SEGMENTS.set(1);
    let (end, chain) = (begun.end, begun.chain);
    let tip = LogEnd { segment: begun.segment, end, begin: end, chain };
    Ok(RecoveredLog { memory, tip, older_segments: VecDeque::new(), manifest })
}

/// Checks that the segment numbers have no gap, and that the newest number is that of the manifest or one higher.
fn check_numbers(dir: &Path, numbers: &[u64], newest: Option<u64>) -> Result<(), Fault> {
    let missing = |number| Err(damaged(&segment::path(dir, number), 0, "the segment is missing"));
    for pair in numbers.windows(2) {
        if let [before, after] = pair
            && before + 1 != *after
        {
            return missing(before + 1);
        }
    }
    let last = numbers.last().copied().unwrap_or(0);
    match newest {
        Some(newest) if last < newest => missing(newest),
        Some(newest) if last > newest.saturating_add(1) => {
            Err(damaged(&dir.join(manifest::NAME), 0, "the manifest is older than the segments"))
        }
        None if numbers != [1] => {
            Err(damaged(&dir.join(manifest::NAME), 0, "the manifest is missing"))
        }
        _ => Ok(()),
    }
}

/// Checks that all missing segments contained only purged entries. Otherwise segments were lost.
fn check_nothing_is_missing(dir: &Path, memory: &Memory, numbers: &[u64]) -> Result<(), Fault> {
    let oldest = numbers.first().copied().unwrap_or(1);
    let covered = memory.log_state().purged.map_or(0, |purged| purged.index.saturating_add(1));
    if oldest > 1 && memory.first() > covered {
        let what = format!("the segment is missing, with entries from index {covered}");
        return Err(damaged(&segment::path(dir, oldest - 1), 0, &what));
    }
    Ok(())
}

/// The end of the records in a segment.
struct SegmentEnd {
    /// S: the length that is known to be flushed.
    flushed: u64,
    /// P: the end of the valid records.
    position: u64,
    /// The end of the last byte of a torn write; `position` if there is none.
    torn: u64,
    /// The end of the checkpoint.
    begin: u64,
    /// The header checksum of the last valid record.
    chain: u32,
}

struct Replay<'a> {
    seal: &'a dyn Seal,
    memory: &'a mut Memory,
}

impl Replay<'_> {
    /// Applies the records of one segment. `next` is the header of the next segment, if there is one.
    fn segment(
        &mut self,
        segment: &Segment,
        chain: u32,
        first: bool,
        next: Option<&SegmentHeader>,
    ) -> Result<SegmentEnd, Fault> {
        let path = segment.file.path();
        let mut walk = Scanner::new(segment, chain)?;
        let (mut flushed, mut begin) = (0, 0);
        loop {
            let at = walk.position();
            if let Some(next) = next.filter(|next| u64::from(next.previous_end) == at) {
                if next.previous_chain != walk.chain() {
                    return Err(damaged(
                        path,
                        at,
                        "the next segment does not continue this segment",
                    ));
                }
                return Ok(SegmentEnd {
                    flushed: at,
                    position: at,
                    torn: at,
                    begin,
                    chain: walk.chain(),
                });
            }
            let (header, why) = match walk.read_next()? {
                Scanned::Record(header, body) => {
                    flushed = flushed.max(u64::from(header.flushed));
                    if begin == 0 {
                        self.checkpoint(&header, body, first, segment)?;
                        begin = header.end();
                        flushed = begin;
                    } else {
                        self.record(&header, body, segment)?;
                    }
                    continue;
                }
                Scanned::End => (None, "the records end too early"),
                Scanned::Invalid(header, why) => (header, why),
            };
            let log_id = header.and_then(|header| header.log_id);
            let what = log_id.map_or_else(|| why.to_owned(), |id| format!("{why} (entry {id})"));
            if next.is_some() || begin == 0 {
                return Err(damaged(path, at, &what));
            }
            let (known, torn) = scan_tail(&mut walk, at)?;
            if flushed.max(known) > at {
                return Err(damaged(path, at, &what));
            }
            return Ok(SegmentEnd { flushed, position: at, torn, begin, chain: walk.chain() });
        }
    }

    fn checkpoint(
        &mut self,
        header: &Header,
        body: Bytes,
        first: bool,
        segment: &Segment,
    ) -> Result<(), Fault> {
        let invalid =
            |what: &str| Err(damaged(segment.file.path(), u64::from(header.offset), what));
        if header.kind != Kind::Checkpoint {
            return invalid("the segment does not begin with a checkpoint");
        }
        match LogState::decode(&segment.open_body(header, body, self.seal)?) {
            None => invalid("the checkpoint cannot be decoded"),
            Some(log_state) if first => {
                self.memory.reset(log_state);
                Ok(())
            }
            Some(log_state) if log_state == *self.memory.log_state() => Ok(()),
            Some(_) => invalid("the checkpoint does not match the records before it"),
        }
    }

    fn record(&mut self, header: &Header, body: Bytes, segment: &Segment) -> Result<(), Fault> {
        let at = u64::from(header.offset);
        let path = segment.file.path();
        let applied = match state_change(header) {
            Some(step) => self.memory.apply(&step),
            None if header.kind == Kind::Vote => {
                let vote = segment.open_body(header, body, self.seal)?;
                self.memory.apply(&StateChange::Vote(vote))
            }
            None if header.kind == Kind::Entry => {
                let mut entry = read::open(header, body, segment, self.seal)?;
                super::memory::copy_payloads(std::slice::from_mut(&mut entry));
                let place = location(&entry, header, segment);
                self.memory.append(entry, Some(place)).map(drop)
            }
            None => Err("the type of the record is not allowed here".into()),
        };
        applied.map_err(|what| damaged(path, at, &what))
    }
}

/// Where the record of an entry is.
pub fn location(entry: &Entry, header: &Header, segment: &Segment) -> Location {
    Location {
        term: entry.log_id.term,
        segment: segment.header.binding.segment,
        offset: header.offset,
        len: header.record_len() as u32,
    }
}

/// The log state change of a record without a body.
pub fn state_change(header: &Header) -> Option<StateChange> {
    match (header.kind, header.log_id) {
        (Kind::Committed, Some(id)) => Some(StateChange::Committed(id)),
        (Kind::Truncated, to) => Some(StateChange::Truncated(to)),
        (Kind::Purged, Some(id)) => Some(StateChange::Purged(id)),
        (Kind::FlushMarker, _) => Some(StateChange::FlushMarker),
        _ => None,
    }
}

/// Scans the rest of the newest segment. Returns the largest flushed length in any record there, and the end of the
/// last non-zero byte.
pub fn scan_tail(walk: &mut Scanner<'_>, from: u64) -> Result<(u64, u64), Fault> {
    let (mut known, mut torn_end, mut at) = (0, from, from);
    loop {
        let (found, written_to) = walk.find_header(at)?;
        torn_end = torn_end.max(written_to);
        let Some(header) = found else {
            return Ok((known, torn_end));
        };
        known = known.max(u64::from(header.flushed));
        at = u64::from(header.offset) + 8;
    }
}

/// Zeroes the torn data, and writes the data again that is not known to be flushed.
fn repair_tail(segment: &Segment, end: &SegmentEnd) -> Result<(), Fault> {
    let torn = end.torn.saturating_sub(end.position);
    if torn > 0 {
        metrics::TORN_BYTES.inc_by(torn);
        let path = segment.file.path().display();
        tracing::warn!(%path, at = end.position, bytes = torn, "removed a torn write from the end of the log");
    }
    let mut tail = vec![0; end.position.saturating_sub(end.flushed) as usize];
    segment.file.read_exact_at(&mut tail, end.flushed)?;
    tail.resize(tail.len() + torn as usize, 0);
    if !tail.is_empty() {
        segment.file.write_at(&tail, end.flushed)?;
    }
    segment.file.sync_data()
}

fn damaged(path: &Path, offset: u64, what: &str) -> Fault {
    Fault::Damaged { path: path.to_path_buf(), offset, what: what.to_owned() }
}
