//! The export format of audit trails, version 1: records with everything that is needed to verify them without the
//! cluster.
//!
//! ```text
//!   file   = magic frame+                    numbers are little-endian, hashes are 32 bytes
//!   magic  = "MERIDIAN AUDIT" 0x0A 0x01      16 bytes; the last is the version
//!   frame  = kind:1 length:4 payload         the frames have this order:
//!
//!   kind  payload
//!   01    head         cluster:8 tenant:4 from:8 to:8 made_unix_ms:8 root:32 name_length:2 name
//!                      origin_length:2 origin subtrees:1 subtree:32 ..
//!                      exactly one. `root` is the root of the tree with `to` leaves; the subtrees are those of the
//!                      tree with `from` leaves, largest first
//!   02    key          a verifier key as text (C2SP signed-note), one for each member that ever signed
//!   03    record       index:8 leaf:32 record                 the bytes that were hashed
//!   04    pruned       index:8 leaf:32                        the body was pruned
//!   05    checkpoint   a signed note (C2SP tlog-checkpoint), directly after the last record it covers
//!   06    end          SHA-256 over the magic and all previous frames. Of records it covers only index and leaf, since
//!                      the leaf is the hash of the body. Nothing may follow.
//! ```
//!
//! The SHA-256 detects accidental damage. The checkpoints prove that nobody has rewritten the file.

use std::io::{self, Read};

use meridian_audit::tree::Hash;
use meridian_core::name::TenantId;
use sha2::{Digest, Sha256};

/// The first bytes of a file of this version.
pub const MAGIC: [u8; 16] = *b"MERIDIAN AUDIT\n\x01";

/// The maximum size of a payload, in bytes: larger than any record.
pub const PAYLOAD_BYTES_MAX: u32 = 64 << 20;

const HEAD: u8 = 1;
const KEY: u8 = 2;
const RECORD: u8 = 3;
const PRUNED: u8 = 4;
const CHECKPOINT: u8 = 5;
const END: u8 = 6;

/// The first frame: what the file contains.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Head {
    /// The cluster.
    pub cluster: u64,
    /// The tenant of the trail; [`TenantId::SYSTEM`] for the trail of the cluster.
    pub tenant: TenantId,
    /// The name of the tenant; empty for the trail of the cluster.
    pub name: String,
    /// The origin line of the trail's checkpoints.
    pub origin: String,
    /// The number of the first record.
    pub from: u64,
    /// The number after the last record.
    pub to: u64,
    /// The creation time, in milliseconds since the Unix epoch.
    pub made_unix_ms: u64,
    /// The root of the tree with `to` leaves.
    pub root: Hash,
    /// The full subtrees of the tree with `from` leaves, largest first.
    pub subtrees: Vec<Hash>,
}

/// One frame.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Frame {
    /// The first frame.
    Head(Head),
    /// A verifier key.
    Key(String),
    /// A record.
    Record {
        /// Its number.
        index: u64,
        /// Its leaf hash.
        leaf: Hash,
        /// Its encoded body.
        bytes: Vec<u8>,
    },
    /// A record whose body was pruned.
    Pruned {
        /// Its number.
        index: u64,
        /// Its leaf hash.
        leaf: Hash,
    },
    /// A signed checkpoint.
    Checkpoint(String),
    /// The last frame. Its checksum was valid.
    End,
}

/// Why a file cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum ExportError {
    /// The operating system returned an error.
    #[error("cannot read the file: {0}")]
    Io(#[from] io::Error),
    /// The file is truncated.
    #[error("the file is truncated: it ends at byte {at}, in the middle of {what}")]
    Truncated { at: u64, what: &'static str },
    /// The file has another format.
    #[error("the file is not an export of an audit trail")]
    NotAnExport,
    /// The file has an unknown version.
    #[error("the file has version {found}; this program reads version 1")]
    Version { found: u8 },
    /// A frame is invalid.
    #[error("byte {at}: {what}")]
    Frame {
        /// The offset of the frame.
        at: u64,
        /// The reason.
        what: &'static str,
    },
    /// The checksum at the end does not match.
    #[error(
        "the checksum at the end of the file does not match: data before byte {at} was changed"
    )]
    Checksum {
        /// The offset of the last frame.
        at: u64,
    },
}

/// Writes frames into a buffer, which the caller empties with [`Writer::take`].
#[derive(Debug)]
pub struct Writer {
    sum: Sha256,
    out: Vec<u8>,
}

impl Writer {
    /// Starts a file.
    pub fn begin(head: &Head) -> Self {
        let mut writer = Self { sum: Sha256::new(), out: MAGIC.to_vec() };
        writer.sum.update(MAGIC);
        let mut payload = vec![];
        payload.extend_from_slice(&head.cluster.to_le_bytes());
        payload.extend_from_slice(&head.tenant.0.to_le_bytes());
        for number in [head.from, head.to, head.made_unix_ms] {
            payload.extend_from_slice(&number.to_le_bytes());
        }
        payload.extend_from_slice(&head.root);
        for text in [&head.name, &head.origin] {
            // Names are much shorter than this limit.
            let bytes = text.as_bytes();
            let bytes = bytes.get(..usize::from(u16::MAX)).unwrap_or(bytes);
            payload.extend_from_slice(&(bytes.len() as u16).to_le_bytes());
            payload.extend_from_slice(bytes);
        }
        payload.push(head.subtrees.len() as u8);
        payload.extend(head.subtrees.iter().take(64).flatten());
        writer.frame(HEAD, &payload);
        writer
    }

    /// Adds a key.
    pub fn key(&mut self, key: &str) {
        self.frame(KEY, key.as_bytes());
    }

    /// Adds a signed note.
    pub fn checkpoint(&mut self, note: &str) {
        self.frame(CHECKPOINT, note.as_bytes());
    }

    /// Adds a record. `bytes` is `None` if its body was pruned.
    pub fn record(&mut self, index: u64, leaf: &Hash, bytes: Option<&[u8]>) {
        let kind = if bytes.is_some() { RECORD } else { PRUNED };
        let bytes = bytes.unwrap_or_default();
        let length = 40 + bytes.len() as u32;
        let start = self.out.len();
        self.out.push(kind);
        self.out.extend_from_slice(&length.to_le_bytes());
        self.out.extend_from_slice(&index.to_le_bytes());
        self.out.extend_from_slice(leaf);
        self.sum.update(self.out.get(start..).unwrap_or_default());
        self.out.extend_from_slice(bytes);
    }

    /// Ends the file.
    pub fn end(&mut self) {
        let sum: Hash = self.sum.clone().finalize().into();
        self.frame(END, &sum);
    }

    /// Removes and returns everything written since the last call.
    pub fn take(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.out)
    }

    /// The size of the buffer, in bytes.
    pub fn buffered_bytes(&self) -> usize {
        self.out.len()
    }

    fn frame(&mut self, kind: u8, payload: &[u8]) {
        let start = self.out.len();
        self.out.push(kind);
        self.out.extend_from_slice(&(payload.len() as u32).to_le_bytes());
        self.out.extend_from_slice(payload);
        self.sum.update(self.out.get(start..).unwrap_or_default());
    }
}

/// Reads frames. It does not verify the order of records and their hashes: [`meridian_audit::verify`] does.
#[derive(Debug)]
pub struct Reader<R> {
    from: R,
    sum: Sha256,
    at: u64,
    /// The position in the order of frames: 0 before the head, 1 in the keys, 2 after the keys, 3 at the end.
    stage: u8,
}

impl<R: Read> Reader<R> {
    /// Opens a file at its beginning. `from` should be buffered.
    pub fn open(from: R) -> Result<Self, ExportError> {
        let mut reader = Self { from, sum: Sha256::new(), at: 0, stage: 0 };
        let mut magic = [0; MAGIC.len()];
        reader.fill(&mut magic, "the magic")?;
        let ([.., version], [.., known]) = (&magic, &MAGIC);
        if magic.split_last().map(|(_, name)| name) != MAGIC.split_last().map(|(_, name)| name) {
            return Err(ExportError::NotAnExport);
        }
        if version != known {
            return Err(ExportError::Version { found: *version });
        }
        reader.sum.update(magic);
        Ok(reader)
    }

    /// The current offset, in bytes.
    pub fn at(&self) -> u64 {
        self.at
    }

    /// Reads the next frame; `None` after the last one.
    pub fn next_frame(&mut self) -> Result<Option<Frame>, ExportError> {
        let at = self.at;
        let wrong = |what| ExportError::Frame { at, what };
        if self.stage == 3 {
            let mut byte = [0];
            return match self.from.read(&mut byte)? {
                0 => Ok(None),
                _ => Err(wrong("there is data after the last frame")),
            };
        }
        let mut front = [0; 5];
        self.fill(&mut front, "a frame")?;
        let [kind, length @ ..] = front;
        let length = u32::from_le_bytes(length);
        if length > PAYLOAD_BYTES_MAX {
            return Err(wrong("the frame is too long"));
        }
        let before = (kind == END).then(|| self.sum.clone());
        self.sum.update(front);
        let stage = match kind {
            HEAD if self.stage == 0 => 1,
            KEY if self.stage == 1 => 1,
            RECORD | PRUNED | CHECKPOINT if matches!(self.stage, 1 | 2) => 2,
            END if matches!(self.stage, 1 | 2) => 3,
            _ => return Err(wrong("a frame of this kind is not allowed here")),
        };
        self.stage = stage;
        if matches!(kind, RECORD | PRUNED) {
            return self.record(kind, length, at).map(Some);
        }
        let mut payload = vec![];
        self.body(length, &mut payload)?;
        self.sum.update(&payload);
        let text =
            |payload| String::from_utf8(payload).map_err(|_| wrong("the frame is not valid UTF-8"));
        Ok(Some(match kind {
            HEAD => Frame::Head(head(&payload).ok_or_else(|| wrong("the head is invalid"))?),
            KEY => Frame::Key(text(payload)?),
            CHECKPOINT => Frame::Checkpoint(text(payload)?),
            _ => {
                let sum: Option<Hash> = before.map(|sum| sum.finalize().into());
                if sum.as_ref().map(Hash::as_slice) != Some(&payload) {
                    return Err(ExportError::Checksum { at });
                }
                Frame::End
            }
        }))
    }

    fn record(&mut self, kind: u8, length: u32, at: u64) -> Result<Frame, ExportError> {
        let wrong = |what| ExportError::Frame { at, what };
        let mut front = [0; 40];
        let rest = length
            .checked_sub(40)
            .filter(|rest| kind == RECORD || *rest == 0)
            .ok_or_else(|| wrong("the frame of a record has an invalid length"))?;
        self.fill(&mut front, "a record")?;
        self.sum.update(front);
        let mut left = front.as_slice();
        let index = take(&mut left).map(u64::from_le_bytes);
        let leaf = take(&mut left);
        let (Some(index), Some(leaf)) = (index, leaf) else {
            return Err(wrong("the frame of a record is too short"));
        };
        if kind == PRUNED {
            return Ok(Frame::Pruned { index, leaf });
        }
        let mut bytes = vec![];
        self.body(rest, &mut bytes)?;
        Ok(Frame::Record { index, leaf, bytes })
    }

    /// Reads `length` bytes. It allocates memory only as data arrives, because a damaged length may be very large.
    fn body(&mut self, length: u32, into: &mut Vec<u8>) -> Result<(), ExportError> {
        let length = u64::from(length);
        into.reserve(length.min(4_096) as usize);
        let read = (&mut self.from).take(length).read_to_end(into)? as u64;
        self.at += read;
        if read < length {
            let (at, what) = (self.at, "a frame");
            return Err(ExportError::Truncated { at, what });
        }
        Ok(())
    }

    fn fill(&mut self, into: &mut [u8], what: &'static str) -> Result<(), ExportError> {
        match self.from.read_exact(into) {
            Ok(()) => {
                self.at += into.len() as u64;
                Ok(())
            }
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
                Err(ExportError::Truncated { at: self.at, what })
            }
            Err(error) => Err(error.into()),
        }
    }
}

fn head(mut payload: &[u8]) -> Option<Head> {
    let from = &mut payload;
    let cluster = u64::from_le_bytes(take(from)?);
    let tenant = TenantId(u32::from_le_bytes(take(from)?));
    let first = u64::from_le_bytes(take(from)?);
    let to = u64::from_le_bytes(take(from)?);
    let made_unix_ms = u64::from_le_bytes(take(from)?);
    let root = take(from)?;
    let name = text(from)?;
    let origin = text(from)?;
    let [count] = take(from)?;
    let subtrees = (0..count).map(|_| take(from)).collect::<Option<_>>()?;
    from.is_empty().then_some(Head {
        cluster,
        tenant,
        name,
        origin,
        from: first,
        to,
        made_unix_ms,
        root,
        subtrees,
    })
}

fn text(from: &mut &[u8]) -> Option<String> {
    let length = usize::from(u16::from_le_bytes(take(from)?));
    let (bytes, rest) = from.split_at_checked(length)?;
    *from = rest;
    String::from_utf8(bytes.to_vec()).ok()
}

fn take<const N: usize>(from: &mut &[u8]) -> Option<[u8; N]> {
    let (taken, rest) = from.split_first_chunk::<N>()?;
    *from = rest;
    Some(*taken)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use meridian_core::hex::hex;

    use super::*;

    fn small() -> Vec<u8> {
        let mut writer = Writer::begin(&Head {
            cluster: 0x7f3a,
            tenant: TenantId(1),
            name: "default".into(),
            origin: "meridian/7f3a/tenant/1".into(),
            from: 0,
            to: 2,
            made_unix_ms: 5,
            root: [9; 32],
            subtrees: vec![],
        });
        writer.key("a key");
        writer.record(0, &[1; 32], Some(b"one"));
        writer.record(1, &[2; 32], None);
        writer.checkpoint("a note");
        writer.end();
        writer.take()
    }

    fn frames(bytes: &[u8]) -> Result<Vec<Frame>, ExportError> {
        let mut reader = Reader::open(bytes)?;
        let mut frames = vec![];
        while let Some(frame) = reader.next_frame()? {
            frames.push(frame);
        }
        Ok(frames)
    }

    #[test]
    fn a_file_is_unchanged_after_writing_and_reading() {
        let frames = frames(&small()).unwrap();
        assert_eq!(frames.len(), 6);
        assert!(matches!(&frames[..], [Frame::Head(_), .., Frame::End]));
        let record = Frame::Record { index: 0, leaf: [1; 32], bytes: b"one".to_vec() };
        assert!(frames.contains(&record));
    }

    #[test]
    fn the_encoding_of_version_one_is_unchanged() {
        assert_eq!(small().len(), 274);
        assert_eq!(
            hex(Sha256::digest(small())),
            "ef008b6043ae73f532191ee79a259f5ad090140f4a571a4cf4c58b8de550a969"
        );
    }

    #[test]
    fn truncated_and_extended_exports_are_rejected() {
        let file = small();
        for length in 0..file.len() {
            assert!(frames(file.get(..length).unwrap()).is_err(), "{length}");
        }
        assert!(frames(&[&file[..], &[0]].concat()).is_err());
        assert!(matches!(frames(b"something else altogether"), Err(ExportError::NotAnExport)));
    }

    #[test]
    fn a_wrong_length_allocates_no_memory() {
        let mut file = small();
        let at = MAGIC.len() + 1;
        file.splice(at..at + 4, (PAYLOAD_BYTES_MAX).to_le_bytes());
        assert!(matches!(frames(&file), Err(ExportError::Truncated { .. })));
        file.splice(at..at + 4, u32::MAX.to_le_bytes());
        assert!(matches!(frames(&file), Err(ExportError::Frame { .. })));
    }
}
