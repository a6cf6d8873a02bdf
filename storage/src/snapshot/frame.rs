//! Frames: the parts of a snapshot file, each with its position, length and checksum.

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use meridian_audit::sha256::Sha256;
use meridian_core::revision::LogId;
use xxhash_rust::xxh3::xxh3_128;

use crate::disk::{File, encrypted};
use crate::fault::Fault;
use crate::history::packed::{Malformed, Memory, Unpacker};

pub const MAGIC: &[u8; 8] = b"MERIDSNP";

/// The newest format that this version of the program writes and reads.
pub const FORMAT: u32 = 4;

/// The last format whose hash covers the contents of frames themselves; there is no other difference.
const FORMAT_WITHOUT_DIGESTS: u32 = 3;

/// The format of a state that refers to no parts of audit trails. Its rows have whole keys.
pub const FORMAT_WITHOUT_PARTS: u32 = 2;

/// The format of a state without audit trails; there is no other difference.
pub const FORMAT_WITHOUT_TRAILS: u32 = 1;

/// A chunk is closed when it reaches this many bytes.
pub const CHUNK_BYTES: usize = 1 << 20;

/// The maximum size of the content of a frame, in bytes: a full chunk and the largest record. A frame with a larger
/// length is damaged. This limits the memory that a reader allocates.
pub const CONTENT_BYTES_MAX: usize = 8 << 20;

/// A file is flushed after so many chunks. The flushes of the log would wait behind a single large one at the end.
const UNFLUSHED_CHUNKS_MAX: u32 = 4;
const FILE_HEADER_BYTES: usize = 12;

/// The size of snapshots that are copied over etcd's API is a multiple of this.
const COPY_SECTOR_BYTES: u64 = 512;

const FRAME_HEADER_BYTES: usize = 13;

/// Whether the rows of a format omit the prefix that their key shares with the previous one.
pub fn has_prefixes(format: u32) -> bool {
    format > FORMAT_WITHOUT_PARTS
}

/// The kind of a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Cluster, applied position and membership.
    Head,
    /// Records.
    Chunk,
    /// Counts and the hash.
    Trailer,
}

impl Kind {
    fn byte(self) -> u8 {
        match self {
            Kind::Head => b'h',
            Kind::Chunk => b'c',
            Kind::Trailer => b't',
        }
    }
}

/// The first frame.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Head {
    /// The ID of the cluster.
    pub cluster: u64,
    /// The applied position.
    pub applied: LogId,
    /// The membership, as encoded by Raft.
    pub membership: Option<Bytes>,
}

impl Head {
    /// Encodes the head.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        for number in [self.cluster, self.applied.term, self.applied.index] {
            out.extend_from_slice(&number.to_le_bytes());
        }
        out.push(u8::from(self.membership.is_some()));
        out.extend_from_slice(self.membership.as_deref().unwrap_or_default());
        out
    }

    fn decode(content: &Bytes) -> Result<Self, Malformed> {
        let Some((numbers, rest)) = content.split_first_chunk::<24>() else {
            return Err("the head is too short");
        };
        let (numbers, _) = numbers.as_chunks::<8>();
        let [cluster, term, index] = *numbers else {
            return Err("the head is too short");
        };
        let membership = match rest.split_first() {
            Some((0, [])) => None,
            Some((1, _)) => Some(content.slice(25..)),
            _ => return Err("the head has an invalid membership"),
        };
        let applied = LogId { term: u64::from_le_bytes(term), index: u64::from_le_bytes(index) };
        Ok(Self { cluster: u64::from_le_bytes(cluster), applied, membership })
    }
}

/// The last frame.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Trailer {
    /// The number of chunks.
    pub chunks: u64,
    /// The number of facts.
    pub facts: u64,
    /// The number of versions.
    pub versions: u64,
    /// The hash of everything before the trailer.
    pub hash: [u8; 32],
}

impl Trailer {
    fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        for number in [self.chunks, self.facts, self.versions] {
            out.extend_from_slice(&number.to_le_bytes());
        }
        out.extend_from_slice(&self.hash);
        out
    }

    fn decode(content: &[u8]) -> Result<Self, Malformed> {
        let Some((numbers, hash)) = content.split_first_chunk::<24>() else {
            return Err("the trailer is too short");
        };
        let (numbers, _) = numbers.as_chunks::<8>();
        let ([chunks, facts, versions], Ok(hash)) = (numbers, hash.try_into()) else {
            return Err("the trailer has a wrong size");
        };
        let number = |bytes: &[u8; 8]| u64::from_le_bytes(*bytes);
        Ok(Self { chunks: number(chunks), facts: number(facts), versions: number(versions), hash })
    }
}

/// Writes frames in order.
pub struct FrameWriter {
    file: Arc<dyn File>,
    offset: u64,
    position: u32,
    hasher: FileHasher,
}

impl FrameWriter {
    /// Writes magic, format and head into an empty file.
    pub fn begin(file: Arc<dyn File>, head: &Head, format: u32) -> Result<Self, Fault> {
        let mut start = MAGIC.to_vec();
        start.extend_from_slice(&format.to_le_bytes());
        file.write_at(&start, 0)?;
        let hasher = FileHasher::new(format);
        let mut writer = Self { file, offset: start.len() as u64, position: 0, hasher };
        writer.frame(Kind::Head, &head.encode())?;
        Ok(writer)
    }

    /// Writes a frame.
    pub fn frame(&mut self, kind: Kind, content: &[u8]) -> Result<(), Fault> {
        if content.len() > CONTENT_BYTES_MAX {
            let what = format!("a record of {} bytes is too large for a snapshot", content.len());
            return Err(Fault::Inconsistent { what });
        }
        let header = frame_header(self.position, kind, content.len());
        self.hasher.add(&header, content);
        let header = [&header[..], &checksum(&header, content).to_le_bytes()].concat();
        for part in [&header[..], content] {
            self.file.write_at(part, self.offset)?;
            self.offset += part.len() as u64;
        }
        self.position += 1;
        if kind == Kind::Chunk && self.position.is_multiple_of(UNFLUSHED_CHUNKS_MAX) {
            self.file.sync_data()?;
        }
        Ok(())
    }

    /// Writes the trailer and flushes the file. Returns its size and hash.
    pub fn finish(mut self, facts: u64, versions: u64) -> Result<(u64, [u8; 32]), Fault> {
        let hash = self.hasher.clone().finish();
        let chunks = u64::from(self.position) - 1;
        let trailer = Trailer { chunks, facts, versions, hash };
        self.frame(Kind::Trailer, &trailer.encode())?;
        self.file.sync_all()?;
        Ok((self.offset, hash))
    }
}

/// Reads frames in order and verifies each of them.
pub struct FrameReader<'a> {
    file: &'a dyn File,
    format: u32,
    size: u64,
    offset: u64,
    position: u32,
    hasher: Option<FileHasher>,
}

/// The next part of a file.
pub enum Next {
    /// Records.
    Chunk(Unpacker),
    /// The end of the file. The number of chunks and the hash (if requested) are correct.
    End(Trailer),
}

impl<'a> FrameReader<'a> {
    /// Opens a file and reads its head. With `hash`, the content is hashed and compared with the trailer at the end.
    pub fn begin(file: &'a dyn File, hash: bool) -> Result<(Self, Head), Fault> {
        let mut start = [0; FILE_HEADER_BYTES];
        file.read_exact_at(&mut start, 0)?;
        let format = match start.split_last_chunk::<4>() {
            Some((magic, format)) if magic == MAGIC => u32::from_le_bytes(*format),
            Some((magic, _)) if magic == encrypted::MAGIC => {
                let what = "it was copied from a data directory, where snapshots are encrypted. Save one with `meridian snapshot \
                            save`";
                return Err(Fault::Key { path: file.path().to_path_buf(), what: what.into() });
            }
            _ => return Err(damaged(file.path(), 0, "the file is not a snapshot")),
        };
        if format > FORMAT {
            let path = file.path().to_path_buf();
            return Err(Fault::NewerFormat { path, found: format, known: FORMAT });
        }
        if !(FORMAT_WITHOUT_TRAILS..=FORMAT).contains(&format) {
            return Err(damaged(file.path(), 8, "the format is unknown"));
        }
        let hasher = hash.then(|| FileHasher::new(format));
        let size = file.size()?;
        let offset = FILE_HEADER_BYTES as u64;
        let mut reader = Self { file, format, size, offset, position: 0, hasher };
        let (kind, content) = reader.frame()?;
        if kind != Kind::Head.byte() {
            return Err(reader.damaged("the first frame is not a head"));
        }
        reader.hash(Kind::Head, &content);
        let head = Head::decode(&content).map_err(|what| reader.damaged(what))?;
        reader.position += 1;
        Ok((reader, head))
    }

    pub fn format(&self) -> u32 {
        self.format
    }

    /// Reads the next chunk, or the end. `memory` selects whether the rows of the chunk are copied.
    pub fn next(&mut self, memory: Memory) -> Result<Next, Fault> {
        let (kind, content) = self.frame()?;
        if kind == Kind::Chunk.byte() {
            self.hash(Kind::Chunk, &content);
            self.position += 1;
            let chunk = Unpacker::new(content, memory);
            let chunk = if has_prefixes(self.format) { chunk.with_prefixes() } else { chunk };
            return Ok(Next::Chunk(chunk));
        }
        if kind != Kind::Trailer.byte() {
            return Err(self.damaged("a frame has an unknown kind"));
        }
        let trailer = Trailer::decode(&content).map_err(|what| self.damaged(what))?;
        if self.offset != self.size && !self.has_copy_padding()? {
            return Err(self.damaged("there is data after the end"));
        }
        if trailer.chunks != u64::from(self.position) - 1 {
            return Err(self.damaged("chunks are missing"));
        }
        if self.hasher.take().is_some_and(|hasher| hasher.finish() != trailer.hash) {
            return Err(self.damaged("the hash does not match"));
        }
        Ok(Next::End(trailer))
    }

    /// Whether the remaining bytes are those that a copy over etcd's API has at its end: zeros up to a whole sector,
    /// and, in files written by etcdctl, a SHA-256 of all of that. This hash is not needed to verify the snapshot.
    fn has_copy_padding(&self) -> Result<bool, Fault> {
        let sector = self.offset.next_multiple_of(COPY_SECTOR_BYTES);
        if self.size != sector && self.size != sector + 32 {
            return Ok(false);
        }
        let mut padding = [0; COPY_SECTOR_BYTES as usize];
        let bytes = usize::try_from(sector - self.offset).unwrap_or(0);
        let Some(padding) = padding.get_mut(..bytes) else {
            return Ok(false);
        };
        self.file.read_exact_at(padding, self.offset)?;
        Ok(padding.iter().all(|byte| *byte == 0))
    }

    /// The error for a damaged file, with the current offset.
    pub fn damaged(&self, what: &str) -> Fault {
        damaged(self.file.path(), self.offset, what)
    }

    /// Reads and verifies the next frame of any kind.
    fn frame(&mut self) -> Result<(u8, Bytes), Fault> {
        let mut header = [0; FRAME_HEADER_BYTES];
        self.file.read_exact_at(&mut header, self.offset)?;
        let [p0, p1, p2, p3, kind, l0, l1, l2, l3, c0, c1, c2, c3] = header;
        let length = u64::from(u32::from_le_bytes([l0, l1, l2, l3]));
        let body = self.offset + FRAME_HEADER_BYTES as u64;
        if length > self.size.saturating_sub(body) || length > CONTENT_BYTES_MAX as u64 {
            return Err(self.damaged("a frame is longer than the file"));
        }
        let mut content = vec![0; length as usize];
        self.file.read_exact_at(&mut content, body)?;
        let covered = [p0, p1, p2, p3, kind, l0, l1, l2, l3];
        if checksum(&covered, &content) != u32::from_le_bytes([c0, c1, c2, c3]) {
            return Err(self.damaged("the checksum of a frame does not match"));
        }
        if u32::from_le_bytes([p0, p1, p2, p3]) != self.position {
            return Err(self.damaged("a frame has a wrong position"));
        }
        self.offset = body + length;
        Ok((kind, content.into()))
    }

    fn hash(&mut self, kind: Kind, content: &[u8]) {
        if let Some(hasher) = &mut self.hasher {
            hasher.add(&frame_header(self.position, kind, content.len()), content);
        }
    }
}

/// Computes the hash in the trailer.
#[derive(Clone)]
struct FileHasher {
    sha256: Sha256,
    format: u32,
}

impl FileHasher {
    fn new(format: u32) -> Self {
        let mut sha256 = Sha256::default();
        sha256.update(MAGIC);
        sha256.update(&format.to_le_bytes());
        Self { sha256, format }
    }

    fn add(&mut self, header: &[u8; 9], content: &[u8]) {
        self.sha256.update(header);
        if self.format > FORMAT_WITHOUT_DIGESTS {
            // Each snapshot hashes all values again, and without special instructions SHA-256 would
            // cost more than writing them. The hash has no key, so it only ever detects damage.
            self.sha256.update(&xxh3_128(content).to_le_bytes());
        } else {
            self.sha256.update(content);
        }
    }

    fn finish(self) -> [u8; 32] {
        self.sha256.finish()
    }
}

fn frame_header(position: u32, kind: Kind, length: usize) -> [u8; 9] {
    let [p0, p1, p2, p3] = position.to_le_bytes();
    let [l0, l1, l2, l3] = (length as u32).to_le_bytes();
    [p0, p1, p2, p3, kind.byte(), l0, l1, l2, l3]
}

fn checksum(header: &[u8; 9], content: &[u8]) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(header);
    hasher.update(content);
    hasher.finalize()
}

fn damaged(path: &Path, offset: u64, what: &str) -> Fault {
    Fault::Damaged { path: path.to_path_buf(), offset, what: what.into() }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]
    use super::*;
    use crate::disk::Disk as _;
    use crate::disk::faulty::{Call, FaultyDisk};

    #[test]
    fn a_large_file_is_flushed_while_it_is_written() {
        let disk = FaultyDisk::new();
        disk.create_dir_all(Path::new("/snapshots")).unwrap();
        let file = disk.create(Path::new("/snapshots/new")).unwrap();
        let mut writer = FrameWriter::begin(file, &Head::default(), FORMAT).unwrap();
        let before = disk.count(Call::Sync);
        for _ in 0..3 * UNFLUSHED_CHUNKS_MAX {
            writer.frame(Kind::Chunk, b"rows").unwrap();
        }
        assert_eq!(disk.count(Call::Sync) - before, 3);
    }
}
