//! The row encoding that blocks of the version store and chunks of snapshots share.
//!
//! Each row is encoded as the difference from the previous one, so a row with a key of 64 and a value of 256 bytes
//! takes about 15 bytes more than key and value. Numbers are varints (seven bits per byte, lowest first); signed
//! numbers are zigzag-encoded (0, -1, 1, -2, ... as 0, 1, 2, 3, ...).
//!
//! ```text
//! row :=  revision - previous row's revision
//!         sub
//!         flags             one byte, below
//!         [space]           one byte, if SPACE; else 0
//!         [prefix length]   one byte, if PREFIX: the key begins with this many bytes of the previous row's key
//!         key length, key   without this prefix
//!         stamp - previous row's stamp, signed
//!         [actor length, actor]                    if ACTOR; else the previous row's
//!         [revision - prev's revision, prev's sub] if PREV
//!         [revision - create revision, signed      if AFTER
//!          revision - mod revision, signed
//!          version, signed
//!          lease, signed                           if LEASE; else 0
//!          value length, value]
//! ```
//!
//! The first row of a block or chunk is the difference from zeros and an empty actor, so each block or chunk can be
//! decoded alone. The encoding is canonical: the same rows produce the same bytes on every member.
//!
//! Snapshots use PREFIX only from format 3 on, because earlier versions read the other formats.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use meridian_core::key::Space;
use meridian_core::kv::KeyValue;

use crate::row::{RowPosition, Version};

const AFTER: u8 = 1;
const PREV: u8 = 2;
const ACTOR: u8 = 4;
const SPACE: u8 = 8;
const LEASE: u8 = 16;
const PREFIX: u8 = 32;
/// The flags that all rows may have.
const KNOWN: u8 = AFTER | PREV | ACTOR | SPACE | LEASE;

/// The beginning of the previous row's key.
#[derive(Debug, Default)]
struct PreviousKey(Vec<u8>);

impl PreviousKey {
    /// Replaces everything after the first `prefix` bytes.
    fn set_after(&mut self, prefix: usize, rest: &[u8]) {
        self.0.truncate(prefix);
        self.0.extend_from_slice(rest.get(..usize::from(u8::MAX) - self.0.len()).unwrap_or(rest));
    }

    /// Continues with `key`, and returns the length of its common prefix with the previous one.
    fn follow(&mut self, key: &[u8]) -> u8 {
        let common = self.0.iter().zip(key).take_while(|(previous, next)| previous == next).count();
        self.set_after(0, key);
        common as u8
    }
}

/// Encodes rows.
#[derive(Debug)]
pub struct Packer {
    out: Vec<u8>,
    revision: i64,
    stamp_ms: u64,
    actor: Arc<str>,
    /// `None` if keys are written whole.
    key: Option<PreviousKey>,
}

impl Packer {
    /// Creates a packer that appends to `out`.
    pub fn new(out: Vec<u8>) -> Self {
        Self { out, revision: 0, stamp_ms: 0, actor: Arc::from(""), key: None }
    }

    /// Omits the prefix that a key has in common with the previous one.
    #[must_use]
    pub fn with_prefixes(self) -> Self {
        Self { key: Some(PreviousKey::default()), ..self }
    }

    /// Appends a row. `row.key` must equal the key in `row.after`: only one is stored.
    pub fn push(&mut self, row: &Version) {
        let at = row.at;
        put_number(&mut self.out, at.revision.wrapping_sub(self.revision) as u64);
        put_number(&mut self.out, u64::from(at.sub));
        let new_actor = *row.actor != *self.actor;
        let lease = row.after.as_ref().map_or(0, |kv| kv.lease);
        let prefix = self.key.as_mut().map_or(0, |previous| previous.follow(&row.key));
        let flag = |on: bool, flag: u8| if on { flag } else { 0 };
        self.out.push(
            flag(row.after.is_some(), AFTER)
                | flag(row.prev.is_some(), PREV)
                | flag(new_actor, ACTOR)
                | flag(row.space.0 != 0, SPACE)
                | flag(lease != 0, LEASE)
                | flag(prefix != 0, PREFIX),
        );
        if row.space.0 != 0 {
            self.out.push(row.space.0);
        }
        if prefix != 0 {
            self.out.push(prefix);
        }
        put_bytes(&mut self.out, row.key.get(usize::from(prefix)..).unwrap_or_default());
        put_signed(&mut self.out, row.stamp_ms.wrapping_sub(self.stamp_ms) as i64);
        if new_actor {
            put_bytes(&mut self.out, row.actor.as_bytes());
            self.actor = Arc::clone(&row.actor);
        }
        if let Some(prev) = row.prev {
            put_number(&mut self.out, at.revision.wrapping_sub(prev.revision) as u64);
            put_number(&mut self.out, u64::from(prev.sub));
        }
        if let Some(kv) = &row.after {
            put_signed(&mut self.out, at.revision.wrapping_sub(kv.create_revision));
            put_signed(&mut self.out, at.revision.wrapping_sub(kv.mod_revision));
            put_signed(&mut self.out, kv.version);
            if lease != 0 {
                put_signed(&mut self.out, lease);
            }
            put_bytes(&mut self.out, &kv.value);
        }
        self.revision = at.revision;
        self.stamp_ms = row.stamp_ms;
    }

    /// Encodes the next row like a first one: as the difference from zeros.
    pub fn forget_previous(&mut self) {
        (self.revision, self.stamp_ms) = (0, 0);
        self.actor = Arc::from("");
        if let Some(previous) = &mut self.key {
            previous.0.clear();
        }
    }

    /// All bytes so far, including those that [`Packer::new`] received.
    pub fn bytes(&self) -> &[u8] {
        &self.out
    }

    /// The output buffer, to append data other than rows.
    pub fn raw(&mut self) -> &mut Vec<u8> {
        &mut self.out
    }

    /// Returns the bytes.
    pub fn finish(self) -> Vec<u8> {
        self.out
    }
}

/// Whether decoded rows share the memory of the encoded bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Memory {
    /// Shared, for a block that stays in memory anyway. One row keeps the whole block in memory.
    Shared,
    /// Keys and values are copied, for rows that are kept longer than their block.
    Own,
}

/// Decodes packed rows. Any input returns rows or an error, never a panic.
#[derive(Debug)]
pub struct Unpacker {
    input: Bytes,
    /// The offset of the next byte.
    offset: usize,
    memory: Memory,
    revision: i64,
    stamp_ms: u64,
    actor: Arc<str>,
    /// `None` if keys must be whole.
    key: Option<PreviousKey>,
}

/// A valid row whose key and value are still in the input. Skipping a row therefore allocates neither.
struct LocatedRow {
    at: RowPosition,
    space: Space,
    /// The number of bytes of the previous key that precede `key`.
    prefix: usize,
    key: Range<usize>,
    prev: Option<RowPosition>,
    after: Option<LocatedValue>,
}

struct LocatedValue {
    create_revision: i64,
    mod_revision: i64,
    version: i64,
    lease: i64,
    value: Range<usize>,
}

/// Why packed bytes are invalid.
pub type Malformed = &'static str;

impl Unpacker {
    /// Creates an unpacker for `bytes`.
    pub fn new(bytes: Bytes, memory: Memory) -> Self {
        Self {
            input: bytes,
            offset: 0,
            memory,
            revision: 0,
            stamp_ms: 0,
            actor: Arc::from(""),
            key: None,
        }
    }

    /// Also reads the rows of [`Packer::with_prefixes`].
    #[must_use]
    pub fn with_prefixes(self) -> Self {
        Self { key: Some(PreviousKey::default()), ..self }
    }

    /// Decodes the next row.
    pub fn row(&mut self) -> Result<Version, Malformed> {
        let row = self.locate_row()?;
        Ok(self.decode(row))
    }

    /// Returns the position of the next row, and decodes the row only if it is wanted.
    pub fn row_if(
        &mut self,
        is_wanted: impl FnOnce(RowPosition) -> bool,
    ) -> Result<(RowPosition, Option<Version>), Malformed> {
        let row = self.locate_row()?;
        Ok((row.at, is_wanted(row.at).then(|| self.decode(row))))
    }

    fn locate_row(&mut self) -> Result<LocatedRow, Malformed> {
        let at = RowPosition {
            revision: self.revision.wrapping_add(self.number()? as i64),
            sub: self.small_number()?,
        };
        if at.revision < 0 {
            return Err("a revision is out of range");
        }
        let flags = self.byte()?;
        let known = if self.key.is_some() { KNOWN | PREFIX } else { KNOWN };
        if flags & !known != 0 {
            return Err("a row has an unknown flag");
        }
        let space = Space(if flags & SPACE == 0 { 0 } else { self.byte()? });
        let prefix = if flags & PREFIX == 0 { 0 } else { usize::from(self.byte()?) };
        let key = self.span()?;
        if let Some(previous) = &mut self.key {
            if prefix > previous.0.len() {
                return Err("a prefix is longer than the previous key");
            }
            previous.set_after(prefix, self.input.get(key.clone()).unwrap_or_default());
        }
        let stamp_ms = self.stamp_ms.wrapping_add(self.signed()? as u64);
        if flags & ACTOR != 0 {
            let actor = self.span()?;
            let actor =
                std::str::from_utf8(self.part(actor)).map_err(|_| "an actor is not valid UTF-8")?;
            self.actor = Arc::from(actor);
        }
        let prev = if flags & PREV == 0 {
            None
        } else {
            let revision = at.revision.wrapping_sub(self.number()? as i64);
            Some(RowPosition { revision, sub: self.small_number()? })
        };
        let after = if flags & AFTER == 0 {
            None
        } else {
            Some(LocatedValue {
                create_revision: at.revision.wrapping_sub(self.signed()?),
                mod_revision: at.revision.wrapping_sub(self.signed()?),
                version: self.signed()?,
                lease: if flags & LEASE == 0 { 0 } else { self.signed()? },
                value: self.span()?,
            })
        };
        (self.revision, self.stamp_ms) = (at.revision, stamp_ms);
        Ok(LocatedRow { at, space, prefix, key, prev, after })
    }

    /// Decodes the row that was located last.
    fn decode(&self, row: LocatedRow) -> Version {
        let LocatedRow { at, space, prefix, key, prev, after } = row;
        let key: Bytes = match self.key.as_ref().and_then(|key| key.0.get(..prefix)) {
            None | Some([]) => self.keep(key),
            Some(prefix) => [prefix, self.part(key)].concat().into(),
        };
        let after = after.map(|after| {
            let LocatedValue { create_revision, mod_revision, version, lease, value } = after;
            let (key, value) = (key.clone(), self.keep(value));
            Arc::new(KeyValue { key, create_revision, mod_revision, version, value, lease })
        });
        let (stamp_ms, actor) = (self.stamp_ms, Arc::clone(&self.actor));
        Version { at, space, key, after, prev, stamp_ms, actor }
    }

    /// Whether the end of the input is reached.
    pub fn is_empty(&self) -> bool {
        self.offset == self.input.len()
    }

    /// Reads one byte.
    pub fn byte(&mut self) -> Result<u8, Malformed> {
        let byte = *self.input.get(self.offset).ok_or("the data ends inside a row")?;
        self.offset += 1;
        Ok(byte)
    }

    /// Reads a varint.
    pub fn number(&mut self) -> Result<u64, Malformed> {
        let mut number = 0u64;
        for shift in (0..64).step_by(7) {
            let byte = self.byte()?;
            let bits = u64::from(byte & 0x7f);
            if shift == 63 && bits > 1 {
                break;
            }
            number |= bits << shift;
            if byte & 0x80 == 0 {
                return Ok(number);
            }
        }
        Err("a number is out of range")
    }

    /// Reads a varint that must fit in 32 bits.
    pub fn small_number(&mut self) -> Result<u32, Malformed> {
        u32::try_from(self.number()?).map_err(|_| "a number is out of range")
    }

    fn signed(&mut self) -> Result<i64, Malformed> {
        let folded = self.number()?;
        Ok((folded >> 1) as i64 ^ -((folded & 1) as i64))
    }

    /// Reads a byte string, copied or shared as selected in [`Unpacker::new`].
    pub fn bytes(&mut self) -> Result<Bytes, Malformed> {
        self.span().map(|span| self.keep(span))
    }

    /// Skips a byte string, and returns where it is in the input.
    fn span(&mut self) -> Result<Range<usize>, Malformed> {
        let length = usize::try_from(self.number()?).unwrap_or(usize::MAX);
        if length > self.input.len() - self.offset {
            return Err("the data ends inside a row");
        }
        self.offset += length;
        Ok(self.offset - length..self.offset)
    }

    fn part(&self, span: Range<usize>) -> &[u8] {
        self.input.get(span).unwrap_or_default()
    }

    fn keep(&self, span: Range<usize>) -> Bytes {
        match self.memory {
            Memory::Shared => self.input.slice(span),
            Memory::Own => Bytes::copy_from_slice(self.part(span)),
        }
    }

    /// Decodes the next row like a first one: the counterpart of [`Packer::forget_previous`].
    pub fn forget_previous(&mut self) {
        (self.revision, self.stamp_ms) = (0, 0);
        self.actor = Arc::from("");
        if let Some(previous) = &mut self.key {
            previous.0.clear();
        }
    }
}

/// Appends a varint, seven bits per byte, lowest first.
pub fn put_number(out: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

fn put_signed(out: &mut Vec<u8>, number: i64) {
    put_number(out, ((number << 1) ^ (number >> 63)) as u64);
}

/// Appends the length as a varint, then the bytes.
pub fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    put_number(out, bytes.len() as u64);
    out.extend_from_slice(bytes);
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use proptest::prelude::*;

    use super::*;

    prop_compose! {
        fn row()(
            step in 0i64..1 << 40, sub in any::<u32>(), space in any::<u8>(),
            prefix in prop_oneof![0..3usize, 250..300usize], key in proptest::collection::vec(0..3u8, 0..20),
            value in proptest::option::of(proptest::collection::vec(any::<u8>(), 0..50)),
            prev in proptest::option::of((0i64..1 << 50, any::<u32>())),
            numbers in any::<(i64, i64, i64, i64)>(),
            stamp_ms in any::<u64>(), actor in "[a-c]{0,2}",
        ) -> Version {
            let key = Bytes::from([vec![0; prefix], key].concat());
            let (create_revision, mod_revision, version, lease) = numbers;
            let after = value.map(|value| Arc::new(KeyValue {
                key: key.clone(), create_revision, mod_revision, version, lease, value: value.into(),
            }));
            let prev = prev.map(|(revision, sub)| RowPosition { revision, sub });
            let at = RowPosition { revision: step, sub };
            Version { at, space: Space(space), key, after, prev, stamp_ms, actor: actor.into() }
        }
    }

    fn pack(mut packer: Packer, rows: &[Version]) -> Bytes {
        for row in rows {
            packer.push(row);
        }
        packer.finish().into()
    }

    fn unpack(mut unpacker: Unpacker) -> Result<Vec<Version>, Malformed> {
        std::iter::from_fn(|| (!unpacker.is_empty()).then(|| unpacker.row())).collect()
    }

    proptest! {
        #[test]
        fn packed_rows_are_unpacked_unchanged(mut rows in proptest::collection::vec(row(), 1..8)) {
            let mut revision = 0;
            for row in &mut rows {
                revision += row.at.revision;
                row.at.revision = revision;
            }
            let whole = pack(Packer::new(Vec::new()), &rows);
            let short = pack(Packer::new(Vec::new()).with_prefixes(), &rows);
            prop_assert!(short.len() <= whole.len());
            for memory in [Memory::Shared, Memory::Own] {
                let of = |bytes: &Bytes| Unpacker::new(bytes.clone(), memory);
                prop_assert_eq!(&unpack(of(&whole)).unwrap(), &rows);
                prop_assert_eq!(&unpack(of(&whole).with_prefixes()).unwrap(), &rows);
                prop_assert_eq!(&unpack(of(&short).with_prefixes()).unwrap(), &rows);
                prop_assert_eq!(unpack(of(&short)).is_ok(), short == whole);
            }
        }

        #[test]
        fn any_bytes_give_rows_or_an_error(bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
            let unpacker = || Unpacker::new(bytes.clone().into(), Memory::Shared);
            if let Ok(rows) = unpack(unpacker()) {
                prop_assert_eq!(unpack(unpacker().with_prefixes()), Ok(rows));
            }
        }
    }

    #[test]
    fn a_prefix_needs_a_previous_key() {
        let row = Bytes::from_static(&[1, 0, PREFIX, 1, 0, 0]);
        let unpacked = unpack(Unpacker::new(row, Memory::Own).with_prefixes());
        assert_eq!(unpacked, Err("a prefix is longer than the previous key"));
    }

    #[test]
    fn numbers_of_every_length_are_read_back() {
        for number in (0..64).flat_map(|bit| [1u64 << bit, (1 << bit) - 1]).chain([u64::MAX]) {
            let mut out = Vec::new();
            put_number(&mut out, number);
            assert_eq!(Unpacker::new(out.into(), Memory::Shared).number().unwrap(), number);
        }
        let too_long = Bytes::from_static(&[0xff; 11]);
        assert!(Unpacker::new(too_long, Memory::Shared).number().is_err());
    }
}
