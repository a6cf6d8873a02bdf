//! Encoding of log records: a header and a body, which is encrypted if the segment is.
//!
//! The module documentation of [`super`] shows the layout. The header has its own checksum, so that an entry
//! with a damaged body can still be identified by term and index and fetched from a peer. The next record
//! contains this checksum, which chains the records.
//!
//! In encrypted segments, the header checksum of an entry does not cover the checksum of the body. So a damaged body can
//! be replaced by the entry of a peer, although it is encrypted differently each time, and the chain stays valid.

use bytes::Bytes;
use meridian_core::revision::LogId;

use crate::seal::{EncryptionContext, OVERHEAD_BYTES, Seal, SealError};

/// The size of a record header, in bytes.
pub const HEADER_BYTES: usize = 56;

/// Records begin at multiples of this number of bytes.
pub const ALIGNMENT: usize = 8;

/// The first bytes of every record, which a scan looks for.
pub const MAGIC: [u8; 4] = *b"MREC";

/// The largest body, in bytes: far above the size of real entries. Limits buffers and keeps offsets within 32 bits.
pub const BODY_BYTES_MAX: usize = 256 * 1024 * 1024;

const FLAG_HAS_LOG_ID: u16 = 1;

/// The offset of the body's checksum in the header; that of the header follows.
pub const BODY_CHECKSUM_AT: usize = HEADER_BYTES - 8;

/// The kind of file in the encryption context of records.
const FILE_KIND: &str = "log";

/// The type of a record. The numbers are part of the format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Kind {
    /// An entry of the replicated log.
    Entry = 1,
    /// A vote; the body is opaque.
    Vote = 2,
    /// Entries up to this log id are committed.
    Committed = 3,
    /// Entries after this log id were truncated.
    Truncated = 4,
    /// Entries up to this log id are covered by a snapshot.
    Purged = 5,
    /// A flush marker, written when the log is idle: it proves that all earlier records were flushed.
    FlushMarker = 6,
    /// The log state without the entries, at the beginning of a segment.
    Checkpoint = 7,
}

impl Kind {
    fn of(byte: u8) -> Option<Self> {
        Some(match byte {
            1 => Self::Entry,
            2 => Self::Vote,
            3 => Self::Committed,
            4 => Self::Truncated,
            5 => Self::Purged,
            6 => Self::FlushMarker,
            7 => Self::Checkpoint,
            _ => return None,
        })
    }
}

/// Binds a record to its file: a sector of another file, or of an earlier use of the same file, fails verification.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Binding {
    /// The number of the segment.
    pub segment: u64,
    /// The random number that was chosen when the segment was created.
    pub salt: u64,
    /// Whether the bodies of the records are encrypted.
    pub is_encrypted: bool,
}

/// A verified record header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Header {
    pub kind: Kind,
    /// The type of the entry; 0 for other records.
    pub entry_kind: u8,
    /// The length of the body, as it is stored, in bytes.
    pub body_len: u32,
    /// The offset of the record in its segment.
    pub offset: u32,
    /// The log id that the record refers to, if any.
    pub log_id: Option<LogId>,
    /// The flushed length of the segment when the record was written.
    pub flushed: u32,
    /// The header checksum of the previous record.
    pub chain: u32,
    /// The checksum of the body, as it is stored.
    pub body_checksum: u32,
    /// The checksum of this header; equal to the next record's `chain`.
    pub checksum: u32,
}

impl Header {
    /// The length of the record with its padding, in bytes.
    pub fn record_len(&self) -> usize {
        record_len(self.body_len as usize)
    }

    /// The offset of the next record.
    pub fn end(&self) -> u64 {
        u64::from(self.offset) + self.record_len() as u64
    }

    fn fields(&self) -> HeaderFields {
        let Self { kind, entry_kind, log_id, offset, flushed, chain, .. } = *self;
        HeaderFields { kind, entry_kind, log_id, offset, flushed, chain }
    }
}

/// The length of a record with a body of `body_len` bytes, with padding.
pub fn record_len(body_len: usize) -> usize {
    (HEADER_BYTES + body_len).next_multiple_of(ALIGNMENT)
}

/// The result of parsing the bytes at the offset of a possible record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Parsed {
    /// Zeros: no record was written here.
    Empty,
    /// A valid header; the body has not been checked.
    Header(Header),
    /// Neither zeros nor a valid header, with the reason.
    Invalid(&'static str),
}

/// The header fields that the caller chooses; [`encode`] computes the others.
#[derive(Clone, Copy, Debug)]
pub struct HeaderFields {
    pub kind: Kind,
    /// The type of the entry; 0 for other records.
    pub entry_kind: u8,
    /// The log id that the record refers to, if any.
    pub log_id: Option<LogId>,
    /// The offset of the record in its segment.
    pub offset: u32,
    /// The flushed length of the segment.
    pub flushed: u32,
    /// The header checksum of the previous record.
    pub chain: u32,
}

/// Appends a record to `out`, and encrypts its body there if the segment is encrypted. Returns the header checksum,
/// which is the `chain` of the next record. After an error, `out` is as before.
pub fn encode(
    out: &mut Vec<u8>,
    binding: Binding,
    draft: &HeaderFields,
    content: &[u8],
    seal: &dyn Seal,
) -> Result<u32, SealError> {
    let start = out.len();
    let body_start = start + HEADER_BYTES;
    out.resize(body_start, 0);
    if let Err(error) = append_body(out, binding, draft, content, seal) {
        out.truncate(start);
        return Err(error);
    }
    let body = out.get(body_start..).unwrap_or_default();
    let body_len = body.len();
    let (header, sum) = encode_header(binding, draft, body);
    if let Some(place) = out.get_mut(start..body_start) {
        place.copy_from_slice(&header);
    }
    out.resize(start + record_len(body_len), 0);
    Ok(sum)
}

/// Appends the body of a record. Empty bodies stay empty.
fn append_body(
    out: &mut Vec<u8>,
    binding: Binding,
    draft: &HeaderFields,
    content: &[u8],
    seal: &dyn Seal,
) -> Result<(), SealError> {
    if !binding.is_encrypted || content.is_empty() {
        out.extend_from_slice(content);
        return Ok(());
    }
    let position = position(binding, draft);
    let context = EncryptionContext { kind: FILE_KIND, position: &position };
    seal.seal(context, content, out)
}

/// The length of a body before it is written.
pub fn body_len(binding: Binding, content: &[u8]) -> usize {
    let is_sealed = binding.is_encrypted && !content.is_empty();
    content.len() + if is_sealed { OVERHEAD_BYTES } else { 0 }
}

fn encode_header(binding: Binding, draft: &HeaderFields, body: &[u8]) -> ([u8; HEADER_BYTES], u32) {
    let log_id = draft.log_id.unwrap_or_default();
    let flags = if draft.log_id.is_some() { FLAG_HAS_LOG_ID } else { 0 };
    let mut header = [0; HEADER_BYTES];
    let mut rest = header.as_mut_slice();
    let mut put = |field: &[u8]| {
        if let Some((place, after)) = std::mem::take(&mut rest).split_at_mut_checked(field.len()) {
            place.copy_from_slice(field);
            rest = after;
        }
    };
    put(&MAGIC);
    put(&[draft.kind as u8, draft.entry_kind]);
    put(&flags.to_le_bytes());
    put(&(body.len() as u32).to_le_bytes());
    put(&draft.offset.to_le_bytes());
    put(&binding.segment.to_le_bytes());
    put(&log_id.term.to_le_bytes());
    put(&log_id.index.to_le_bytes());
    put(&draft.flushed.to_le_bytes());
    put(&draft.chain.to_le_bytes());
    put(&checksum(binding, body).to_le_bytes());
    let sum = header_checksum(binding, &header);
    if let Some(last) = header.last_chunk_mut() {
        *last = sum.to_le_bytes();
    }
    (header, sum)
}

/// The position for which a body is encrypted.
fn position(binding: Binding, fields: &HeaderFields) -> Vec<u8> {
    let log_id = fields.log_id.unwrap_or_default();
    let mut position = Vec::with_capacity(38);
    position.extend_from_slice(&binding.segment.to_le_bytes());
    position.extend_from_slice(&binding.salt.to_le_bytes());
    position.extend_from_slice(&fields.offset.to_le_bytes());
    position.extend_from_slice(&[fields.kind as u8, fields.entry_kind]);
    position.extend_from_slice(&log_id.term.to_le_bytes());
    position.extend_from_slice(&log_id.index.to_le_bytes());
    position
}

/// Decrypts a body that [`body`] returned.
pub fn open(
    binding: Binding,
    header: &Header,
    body: Bytes,
    seal: &dyn Seal,
) -> Result<Bytes, SealError> {
    if !binding.is_encrypted || body.is_empty() {
        return Ok(body);
    }
    let position = position(binding, &header.fields());
    let context = EncryptionContext { kind: FILE_KIND, position: &position };
    seal.open(context, &body)
}

/// Returns a record from [`BODY_CHECKSUM_AT`] on, with this content in place of a damaged body. `None` if the record had
/// another content.
pub fn restore(
    binding: Binding,
    header: &Header,
    content: &[u8],
    seal: &dyn Seal,
) -> Result<Option<Vec<u8>>, SealError> {
    let mut body = vec![];
    append_body(&mut body, binding, &header.fields(), content, seal)?;
    let sum = checksum(binding, &body);
    // Encrypted content has another checksum each time. There, the guarantee of Raft has to suffice: entries with the same
    // term and index are equal.
    let is_equal = binding.is_encrypted || sum == header.body_checksum;
    if body.len() != header.body_len as usize || !is_equal {
        return Ok(None);
    }
    let mut record = sum.to_le_bytes().to_vec();
    record.extend_from_slice(&header.checksum.to_le_bytes());
    record.extend_from_slice(&body);
    record.resize(header.record_len() - BODY_CHECKSUM_AT, 0);
    Ok(Some(record))
}

/// Parses the header at `offset` of the segment. `bytes` begins there; if it is shorter than [`HEADER_BYTES`], the
/// result is [`Parsed::Invalid`].
pub fn parse(bytes: &[u8], binding: Binding, offset: u64) -> Parsed {
    let Some(head) = bytes.first_chunk::<HEADER_BYTES>() else {
        return Parsed::Invalid("the rest of the segment is too short for a header");
    };
    if head == &[0; HEADER_BYTES] {
        return Parsed::Empty;
    }
    let mut fields = Fields(head);
    if fields.take() != MAGIC {
        return Parsed::Invalid("the data does not begin with the magic bytes of a record");
    }
    let [kind, entry_kind] = fields.take();
    let flags = u16::from_le_bytes(fields.take());
    let body_len = fields.u32();
    let own_offset = fields.u32();
    let segment = fields.u64();
    let log_id = LogId { term: fields.u64(), index: fields.u64() };
    let flushed = fields.u32();
    let chain = fields.u32();
    let body_sum = fields.u32();
    let sum = fields.u32();
    if header_checksum(binding, head) != sum {
        return Parsed::Invalid("the checksum of the header does not match");
    }
    if segment != binding.segment || u64::from(own_offset) != offset {
        return Parsed::Invalid("the record belongs to another segment or offset");
    }
    if flags & !FLAG_HAS_LOG_ID != 0 || body_len as usize > BODY_BYTES_MAX {
        return Parsed::Invalid("the header has fields that this format does not allow");
    }
    let Some(kind) = Kind::of(kind) else {
        return Parsed::Invalid("the record has an unknown type");
    };
    let log_id = (flags & FLAG_HAS_LOG_ID != 0).then_some(log_id);
    let offset = own_offset;
    Parsed::Header(Header {
        kind,
        entry_kind,
        body_len,
        offset,
        log_id,
        flushed,
        chain,
        body_checksum: body_sum,
        checksum: sum,
    })
}

/// Returns the stored body of a record whose header was verified; `bytes` begins at the header. `None` if the body or its
/// padding fails verification.
pub fn body<'a>(bytes: &'a [u8], binding: Binding, header: &Header) -> Option<&'a [u8]> {
    let record = bytes.get(..header.record_len())?;
    let (body, padding) = record.get(HEADER_BYTES..)?.split_at_checked(header.body_len as usize)?;
    let intact = checksum(binding, body) == header.body_checksum && padding.iter().all(|b| *b == 0);
    intact.then_some(body)
}

/// The checksum of a header.
fn header_checksum(binding: Binding, header: &[u8; HEADER_BYTES]) -> u32 {
    let is_entry = header.get(MAGIC.len()) == Some(&(Kind::Entry as u8));
    let end = if binding.is_encrypted && is_entry { BODY_CHECKSUM_AT } else { HEADER_BYTES - 4 };
    checksum(binding, header.get(..end).unwrap_or_default())
}

/// CRC-32 (IEEE) of the segment's salt followed by `bytes`.
pub fn checksum(binding: Binding, bytes: &[u8]) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(&binding.salt.to_le_bytes());
    hasher.update(bytes);
    hasher.finalize()
}

/// Reads little-endian fields from the front. Missing bytes read as zero, so callers check the length first.
pub struct Fields<'a>(pub &'a [u8]);

impl Fields<'_> {
    pub fn take<const N: usize>(&mut self) -> [u8; N] {
        match self.0.split_first_chunk::<N>() {
            Some((field, rest)) => {
                self.0 = rest;
                *field
            }
            None => [0; N],
        }
    }

    pub fn u32(&mut self) -> u32 {
        u32::from_le_bytes(self.take())
    }

    pub fn u64(&mut self) -> u64 {
        u64::from_le_bytes(self.take())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

    use proptest::prelude::*;

    use super::*;
    use crate::seal::Scrambled;

    const BINDING: Binding = Binding { segment: 7, salt: 0xfeed, is_encrypted: false };
    const ENCRYPTED: Binding = Binding { is_encrypted: true, ..BINDING };

    fn sample(binding: Binding, body: &[u8]) -> Vec<u8> {
        let draft = HeaderFields {
            kind: Kind::Entry,
            entry_kind: 1,
            log_id: Some(LogId { term: 3, index: 9 }),
            offset: 4096,
            flushed: 4000,
            chain: 0xabcd,
        };
        let mut out = Vec::new();
        encode(&mut out, binding, &draft, body, &Scrambled).unwrap();
        out
    }

    fn verifies(bytes: &[u8], binding: Binding, offset: u64) -> bool {
        match parse(bytes, binding, offset) {
            Parsed::Header(header) => body(bytes, binding, &header).is_some(),
            _ => false,
        }
    }

    #[test]
    fn a_record_is_only_valid_at_its_own_index() {
        let bytes = sample(BINDING, b"hello");
        assert!(verifies(&bytes, BINDING, 4096));
        assert!(!verifies(&bytes, BINDING, 4104), "misdirected");
        assert!(!verifies(&bytes, Binding { segment: 8, ..BINDING }, 4096), "another segment");
        assert!(
            !verifies(&bytes, Binding { salt: 1, ..BINDING }, 4096),
            "an earlier use of the file"
        );
    }

    #[test]
    fn every_flipped_bit_is_seen_and_a_damaged_body_keeps_its_name() {
        for binding in [BINDING, ENCRYPTED] {
            let good = sample(binding, b"hello");
            for bit in 0..good.len() * 8 {
                let mut bad = good.clone();
                bad[bit / 8] ^= 1 << (bit % 8);
                assert!(!verifies(&bad, binding, 4096), "bit {bit}");
                if bit / 8 >= HEADER_BYTES {
                    let Parsed::Header(header) = parse(&bad, binding, 4096) else {
                        panic!("bit {bit}")
                    };
                    assert_eq!(header.log_id, Some(LogId { term: 3, index: 9 }));
                }
            }
        }
    }

    #[test]
    fn an_encrypted_body_opens_only_with_its_header() {
        let bytes = sample(ENCRYPTED, b"hello");
        assert!(!bytes.windows(5).any(|part| part == b"hello"));
        let Parsed::Header(header) = parse(&bytes, ENCRYPTED, 4096) else {
            panic!("does not parse")
        };
        let body = Bytes::copy_from_slice(body(&bytes, ENCRYPTED, &header).unwrap());
        let open = |header| super::open(ENCRYPTED, header, body.clone(), &Scrambled);
        assert_eq!(open(&header).unwrap(), "hello");
        let log_id = Some(LogId { term: 3, index: 8 });
        assert!(open(&Header { log_id, ..header }).is_err());
    }

    proptest! {
        #[test]
        fn a_record_is_unchanged_after_writing_and_reading(
            payload in prop::collection::vec(any::<u8>(), 0..200),
            term: u64, index: u64, offset: u32, flushed: u32, chain: u32, salt: u64, segment: u64,
            is_encrypted: bool,
        ) {
            let binding = Binding { segment, salt, is_encrypted };
            let log_id = Some(LogId { term, index });
            let draft =
                HeaderFields { kind: Kind::Truncated, entry_kind: 0, log_id, offset, flushed, chain };
            let mut out = vec![1, 2, 3];
            let sum = encode(&mut out, binding, &draft, &payload, &Scrambled).unwrap();
            let bytes = &out[3..];
            prop_assert_eq!(bytes.len() % ALIGNMENT, 0);
            let Parsed::Header(header) = parse(bytes, binding, u64::from(offset)) else {
                panic!("does not parse")
            };
            prop_assert_eq!((header.kind, header.log_id), (Kind::Truncated, log_id));
            prop_assert_eq!((header.flushed, header.chain, header.checksum), (flushed, chain, sum));
            let body = Bytes::copy_from_slice(body(bytes, binding, &header).unwrap());
            prop_assert_eq!(body.len(), body_len(binding, &payload));
            prop_assert_eq!(open(binding, &header, body, &Scrambled).unwrap(), payload);
        }

        #[test]
        fn parsing_garbage_never_panics(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
            if let Parsed::Header(header) = parse(&bytes, BINDING, 0) {
                body(&bytes, BINDING, &header);
            }
        }
    }
}
