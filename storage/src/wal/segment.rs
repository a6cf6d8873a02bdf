//! Segments: preallocated files of records.
//!
//! A file gets the name of a segment only after its header and checkpoint are flushed. A segment without them is
//! therefore damaged, not unfinished. The header also contains the end and the last checksum of the previous
//! segment, so a truncated or lost segment is detected.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;

use super::log_state::LogState;
use super::record::{self, Binding, Fields, HEADER_BYTES, Header, HeaderFields, Kind, Parsed};
use super::spares::Spare;
use crate::disk::{Disk, File};
use crate::fault::Fault;
use crate::mutant;
use crate::random;
use crate::seal::{Seal, SealError};

/// The newest format that this version supports. In this format, the bodies of records are encrypted.
pub const FORMAT: u32 = 2;

/// The format of segments that are not encrypted.
const FORMAT_PLAIN: u32 = 1;

/// The size of a segment header, in bytes.
pub const SEGMENT_HEADER_BYTES: usize = 64;

/// The first bytes of every segment.
pub const MAGIC: [u8; 8] = *b"MERIDWAL";

/// The size of the read buffer, in bytes.
const WINDOW_BYTES: usize = 1024 * 1024;

/// A segment's header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SegmentHeader {
    /// The number and the salt of the segment.
    pub binding: Binding,
    /// The size of the file when it was created, in bytes.
    pub capacity: u32,
    /// The end of the previous segment; 0 for the first segment.
    pub previous_end: u32,
    /// The last header checksum of the previous segment.
    pub previous_chain: u32,
}

impl SegmentHeader {
    /// Returns the encoded header and its checksum, with which the chain of the segment begins.
    pub fn encode(&self) -> (Vec<u8>, u32) {
        let mut out = Vec::with_capacity(SEGMENT_HEADER_BYTES);
        out.extend_from_slice(&MAGIC);
        let format = if self.binding.is_encrypted { FORMAT } else { FORMAT_PLAIN };
        out.extend_from_slice(&format.to_le_bytes());
        out.extend_from_slice(&self.capacity.to_le_bytes());
        out.extend_from_slice(&self.binding.segment.to_le_bytes());
        out.extend_from_slice(&self.binding.salt.to_le_bytes());
        out.extend_from_slice(&self.previous_end.to_le_bytes());
        out.extend_from_slice(&self.previous_chain.to_le_bytes());
        out.resize(SEGMENT_HEADER_BYTES - 4, 0);
        let sum = crc32fast::hash(&out);
        out.extend_from_slice(&sum.to_le_bytes());
        (out, sum)
    }

    /// Reads and verifies the header of segment `number`. The offsets of the format and the checksum are the same in
    /// every format, so that damage is not mistaken for a newer format.
    pub fn read(file: &dyn File, number: u64) -> Result<(Self, u32), Fault> {
        let damaged = |what: &str| Fault::Damaged {
            path: file.path().to_path_buf(),
            offset: 0,
            what: what.into(),
        };
        let mut bytes = [0; SEGMENT_HEADER_BYTES];
        file.read_exact_at(&mut bytes, 0)?;
        let mut fields = Fields(&bytes);
        let magic: [u8; 8] = fields.take();
        let format = fields.u32();
        let capacity = fields.u32();
        let binding = Binding {
            segment: fields.u64(),
            salt: fields.u64(),
            is_encrypted: format > FORMAT_PLAIN,
        };
        let (before_end, before_chain) = (fields.u32(), fields.u32());
        let reserved: [u8; 20] = fields.take();
        let sum = fields.u32();
        let (covered, _) = bytes.split_at(SEGMENT_HEADER_BYTES - 4);
        if magic != MAGIC {
            return Err(damaged("the file does not begin with the magic bytes of a log segment"));
        }
        if crc32fast::hash(covered) != sum {
            return Err(damaged("the checksum of the segment header does not match"));
        }
        if format > FORMAT {
            let path = file.path().to_path_buf();
            return Err(Fault::NewerFormat { path, found: format, known: FORMAT });
        }
        if format == 0 || reserved != [0; 20] || binding.segment != number {
            return Err(damaged("the header belongs to another segment or has an unknown format"));
        }
        if file.size()? < u64::from(capacity) {
            return Err(damaged(&format!(
                "the file is shorter than its capacity of {capacity} bytes"
            )));
        }
        Ok((
            Self { binding, capacity, previous_end: before_end, previous_chain: before_chain },
            sum,
        ))
    }
}

/// An open segment.
#[derive(Clone, Debug)]
pub struct Segment {
    pub header: SegmentHeader,
    pub file: Arc<dyn File>,
}

impl Segment {
    /// Decrypts the body of a record, if the segment is encrypted.
    pub fn open_body(&self, header: &Header, body: Bytes, seal: &dyn Seal) -> Result<Bytes, Fault> {
        let opened = record::open(self.header.binding, header, body, seal);
        opened.map_err(|error| error.at(self.file.path(), u64::from(header.offset)))
    }
}

/// Returns the first bytes of a new segment, header and checkpoint, and the chain after them.
pub fn encode_beginning(
    head: &SegmentHeader,
    log_state: &LogState,
    seal: &dyn Seal,
) -> Result<(Vec<u8>, u32), SealError> {
    let (mut out, chain) = head.encode();
    let draft = HeaderFields {
        kind: Kind::Checkpoint,
        entry_kind: 0,
        log_id: None,
        offset: SEGMENT_HEADER_BYTES as u32,
        flushed: 0,
        chain,
    };
    let chain = record::encode(&mut out, head.binding, &draft, &log_state.encode(), seal)?;
    Ok((out, chain))
}

/// A segment that was just created.
#[derive(Debug)]
pub struct CreatedSegment {
    pub segment: Segment,
    /// The offset of the first record after the checkpoint.
    pub end: u32,
    /// The chain at `end`.
    pub chain: u32,
}

/// Converts a spare into a segment: writes and flushes header and checkpoint, then renames the file.
pub fn create(
    disk: &dyn Disk,
    dir: &Path,
    spare: &Spare,
    head: SegmentHeader,
    log_state: &LogState,
    seal: &dyn Seal,
) -> Result<CreatedSegment, Fault> {
    let beginning = encode_beginning(&head, log_state, seal);
    let (bytes, chain) = beginning.map_err(|error| error.at(&spare.path, 0))?;
    spare.file.write_at(&bytes, 0)?;
    let segment = give_name(disk, dir, spare, head)?;
    Ok(CreatedSegment { segment, end: bytes.len() as u32, chain })
}

/// Flushes what was written to a spare, and renames it to its segment.
pub fn give_name(
    disk: &dyn Disk,
    dir: &Path,
    spare: &Spare,
    header: SegmentHeader,
) -> Result<Segment, Fault> {
    let path = path(dir, header.binding.segment);
    spare.file.sync_data()?;
    disk.rename(&spare.path, &path)?;
    if !mutant::is_on("skip-directory-flush") {
        disk.sync_dir(dir)?;
    }
    // An open file keeps its first name, which errors would show.
    Ok(Segment { header, file: disk.open(&path)? })
}

/// Returns an unpredictable number, so that no value written by a client can look like a record.
pub fn salt() -> u64 {
    random::number()
}

/// The file name of a segment.
pub fn name(number: u64) -> String {
    format!("{number:016x}.wal")
}

/// The path of a segment.
pub fn path(dir: &Path, number: u64) -> PathBuf {
    dir.join(name(number))
}

/// Returns the number in a segment's file name, or `None` for other files.
pub fn number_of(file_name: &str) -> Option<u64> {
    let digits = file_name.strip_suffix(".wal").filter(|digits| digits.len() == 16)?;
    u64::from_str_radix(digits, 16).ok().filter(|number| name(*number) == file_name)
}

/// The next item in a segment.
#[derive(Debug)]
pub enum Scanned {
    /// A valid record with its stored body; [`Segment::open_body`] decrypts it.
    Record(Header, Bytes),
    /// Zeros, or the end of the file.
    End,
    /// Data that fails verification, with its header if the header is valid, and the reason.
    Invalid(Option<Header>, &'static str),
}

/// Reads the records of a segment in order.
#[derive(Debug)]
pub struct Scanner<'a> {
    segment: &'a Segment,
    size: u64,
    position: u64,
    chain: u32,
    window: Vec<u8>,
    window_at: u64,
}

impl<'a> Scanner<'a> {
    /// Begins after the segment header, whose checksum is `chain`.
    pub fn new(segment: &'a Segment, chain: u32) -> Result<Self, Fault> {
        let size = segment.file.size()?.min(u64::from(u32::MAX));
        let (window, window_at) = (Vec::new(), 0);
        let position = SEGMENT_HEADER_BYTES as u64;
        Ok(Self { segment, size, position, chain, window, window_at })
    }

    /// Begins at a known record offset, with the chain at that offset.
    pub fn resume(segment: &'a Segment, position: u64, chain: u32) -> Result<Self, Fault> {
        let mut walk = Self::new(segment, chain)?;
        walk.position = position;
        Ok(walk)
    }

    /// The offset of the next record.
    pub fn position(&self) -> u64 {
        self.position
    }

    /// The header checksum of the last record that was read.
    pub fn chain(&self) -> u32 {
        self.chain
    }

    /// Reads the next item. Advances only past a valid record that continues the chain.
    pub fn read_next(&mut self) -> Result<Scanned, Fault> {
        let binding = self.segment.header.binding;
        let position = self.position;
        let head = self.bytes(position, HEADER_BYTES)?;
        let header = match record::parse(head, binding, position) {
            Parsed::Empty => return Ok(Scanned::End),
            Parsed::Invalid(_) if head.iter().all(|b| *b == 0) => return Ok(Scanned::End),
            Parsed::Invalid(why) => return Ok(Scanned::Invalid(None, why)),
            Parsed::Header(header) => header,
        };
        if header.chain != self.chain {
            return Ok(Scanned::Invalid(
                Some(header),
                "the record does not continue the previous record",
            ));
        }
        let bytes = self.bytes(position, header.record_len())?;
        let Some(body) = record::body(bytes, binding, &header) else {
            return Ok(Scanned::Invalid(Some(header), "the checksum of the body does not match"));
        };
        let body = Bytes::copy_from_slice(body);
        self.skip(&header);
        Ok(Scanned::Record(header, body))
    }

    /// Skips a record without checking its body.
    pub fn skip(&mut self, header: &Header) {
        self.position = header.end();
        self.chain = header.checksum;
    }

    /// Continues at a header that was found by a search, as if the previous record had been read.
    pub fn jump_to(&mut self, header: &Header) {
        self.position = u64::from(header.offset);
        self.chain = header.chain;
    }

    /// Returns the first valid header at or after `from`, and the end of the last non-zero byte in the searched range.
    /// Ranges of zeros are skipped quickly.
    pub fn find_header(&mut self, from: u64) -> Result<(Option<Header>, u64), Fault> {
        const ZEROS: [u8; 4096] = [0; 4096];
        let binding = self.segment.header.binding;
        let mut at = from.next_multiple_of(record::ALIGNMENT as u64);
        let mut written_to = from;
        while at < self.size {
            let chunk = self.bytes(at, ZEROS.len())?;
            if ZEROS.starts_with(chunk) {
                at += ZEROS.len() as u64;
                continue;
            }
            let step = chunk.get(..record::ALIGNMENT).unwrap_or(chunk);
            if let Some(last) = step.iter().rposition(|b| *b != 0) {
                written_to = at + last as u64 + 1;
                if step.starts_with(&record::MAGIC) {
                    let head = self.bytes(at, HEADER_BYTES)?;
                    if let Parsed::Header(header) = record::parse(head, binding, at) {
                        return Ok((Some(header), written_to));
                    }
                }
            }
            at += record::ALIGNMENT as u64;
        }
        Ok((None, written_to))
    }

    /// Returns `len` bytes of the file from `at`, or fewer at its end.
    fn bytes(&mut self, at: u64, len: usize) -> Result<&[u8], Fault> {
        let end = (at + len as u64).min(self.size);
        if at < self.window_at || end > self.window_at + self.window.len() as u64 {
            let wanted = (len.max(WINDOW_BYTES) as u64).min(self.size.saturating_sub(at));
            self.window.clear();
            self.window.resize(wanted as usize, 0);
            self.window_at = at;
            self.segment.file.read_exact_at(&mut self.window, at)?;
        }
        let start = (at - self.window_at) as usize;
        let stop = (end.max(at) - self.window_at) as usize;
        Ok(self.window.get(start..stop).unwrap_or(&[]))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;
    use crate::disk::FaultyDisk;

    #[test]
    fn only_exact_names_are_segments() {
        assert_eq!(number_of(&name(0x2a)), Some(0x2a));
        for other in
            ["2a.wal", "000000000000002A.wal", "000000000000002a.wa", "+00000000000002a.wal"]
        {
            assert_eq!(number_of(other), None, "{other}");
        }
    }

    #[test]
    fn a_newer_format_is_not_reported_as_damage() {
        let disk = FaultyDisk::new();
        disk.create_dir_all(Path::new("/d")).unwrap();
        let path = path(Path::new("/d"), 1);
        let file = disk.create(&path).unwrap();
        let binding = Binding { segment: 1, salt: 5, is_encrypted: false };
        let head = SegmentHeader { binding, capacity: 64, previous_end: 0, previous_chain: 0 };
        let (bytes, sum) = head.encode();
        file.write_at(&bytes, 0).unwrap();
        assert_eq!(SegmentHeader::read(&*file, 1).unwrap(), (head, sum));
        assert!(matches!(SegmentHeader::read(&*file, 2), Err(Fault::Damaged { .. })));
        for bit in 0..SEGMENT_HEADER_BYTES * 8 {
            let bad = disk.fork();
            bad.flip(&path, bit / 8, (bit % 8) as u8);
            let file = bad.open(&path).unwrap();
            assert!(
                matches!(SegmentHeader::read(&*file, 1), Err(Fault::Damaged { .. })),
                "bit {bit}"
            );
        }
        let mut newer = bytes;
        if let Some(format) = newer.get_mut(8) {
            *format = 3;
        }
        newer.truncate(SEGMENT_HEADER_BYTES - 4);
        let sum = crc32fast::hash(&newer);
        newer.extend_from_slice(&sum.to_le_bytes());
        file.write_at(&newer, 0).unwrap();
        assert!(matches!(SegmentHeader::read(&*file, 1), Err(Fault::NewerFormat { found: 3, .. })));
    }

    fn segment_with(content: &[u8]) -> Segment {
        let disk = FaultyDisk::new();
        disk.create_dir_all(Path::new("/d")).unwrap();
        let file = disk.create(&path(Path::new("/d"), 1)).unwrap();
        file.write_at(content, SEGMENT_HEADER_BYTES as u64).unwrap();
        let binding = Binding { segment: 1, salt: 5, is_encrypted: false };
        let header = SegmentHeader { binding, capacity: 64, previous_end: 0, previous_chain: 0 };
        Segment { header, file }
    }

    #[test]
    fn a_rest_that_is_too_short_for_a_header_must_be_empty() {
        let read =
            |rest: [u8; 8]| Scanner::new(&segment_with(&rest), 0).unwrap().read_next().unwrap();
        assert!(matches!(read([0; 8]), Scanned::End));
        assert!(matches!(read([1; 8]), Scanned::Invalid(None, _)));
    }

    #[test]
    fn a_search_finds_the_exact_end_of_a_torn_write() {
        let from = SEGMENT_HEADER_BYTES as u64;
        for written in [0, 1, 7, 8, 13, 5_000] {
            let segment = segment_with(&[vec![1; written], vec![0; 100]].concat());
            let (header, end) = Scanner::new(&segment, 0).unwrap().find_header(from).unwrap();
            assert!(header.is_none());
            assert_eq!(end, from + written as u64);
        }
    }
}
