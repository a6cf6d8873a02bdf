//! The binary encoding of stored rows: access rules, configuration and their history.
//!
//! ```text
//!   number    7 bits per byte, lowest first; the top bit marks that more bytes follow; shortest form only
//!   text      its length in bytes as a number, then UTF-8
//!   bytes     its length as a number, then the bytes
//!   flag      one byte, 0 or 1
//!   option    a flag, then the value if the flag is 1
//!   list      the number of elements, then the elements
//! ```
//!
//! Most types declare their encoding with [`encoding!`](crate::encoding).

mod encoding;

use bytes::Bytes;

pub use encoding::{Encoding, StoredRow, big_endian, little_endian};

/// Encodes a row.
#[derive(Debug)]
pub struct Writer {
    bytes: Vec<u8>,
    version: u8,
}

impl Writer {
    /// Begins with the version.
    pub fn of(version: u8) -> Self {
        let bytes = vec![version];
        Self { bytes, version }
    }

    /// For data whose version is stored elsewhere.
    pub fn unversioned() -> Self {
        Self { bytes: vec![], version: 0 }
    }

    pub fn finish(self) -> Bytes {
        self.bytes.into()
    }

    /// The format version of the row.
    pub fn version(&self) -> u8 {
        self.version
    }

    pub fn byte(&mut self, byte: u8) {
        self.bytes.push(byte);
    }

    /// Bytes of a fixed length, without the length.
    pub fn fixed_bytes(&mut self, bytes: &[u8]) {
        self.bytes.extend_from_slice(bytes);
    }

    pub fn number(&mut self, mut number: u64) {
        while number >= 0x80 {
            self.bytes.push(number as u8 | 0x80);
            number >>= 7;
        }
        self.bytes.push(number as u8);
    }

    pub fn flag(&mut self, flag: bool) {
        self.bytes.push(u8::from(flag));
    }

    /// Bytes with their length.
    pub fn bytes(&mut self, bytes: &[u8]) {
        self.number(bytes.len() as u64);
        self.fixed_bytes(bytes);
    }

    pub fn text(&mut self, text: &str) {
        self.bytes(text.as_bytes());
    }

    pub fn option<T>(&mut self, option: Option<T>, write: impl FnOnce(&mut Self, T)) {
        self.flag(option.is_some());
        if let Some(value) = option {
            write(self, value);
        }
    }

    pub fn list<T>(&mut self, list: &[T], mut write: impl FnMut(&mut Self, &T)) {
        self.number(list.len() as u64);
        for element in list {
            write(self, element);
        }
    }
}

/// Decodes a row. Every method returns `None` if the data is invalid.
#[derive(Clone, Debug)]
pub struct Reader<'a> {
    rest: &'a [u8],
    version: u8,
}

impl<'a> Reader<'a> {
    /// Reads the version, which is the first byte.
    pub fn of(bytes: &'a [u8]) -> Option<Self> {
        let (version, rest) = bytes.split_first()?;
        Some(Self { rest, version: *version })
    }

    /// For data whose version is stored elsewhere.
    pub fn unversioned(bytes: &'a [u8]) -> Self {
        Self { rest: bytes, version: 0 }
    }

    pub fn is_at_end(&self) -> bool {
        self.rest.is_empty()
    }

    /// The format version of the row.
    pub fn version(&self) -> u8 {
        self.version
    }

    pub fn byte(&mut self) -> Option<u8> {
        let (first, rest) = self.rest.split_first()?;
        self.rest = rest;
        Some(*first)
    }

    /// Bytes of a fixed length, without the length.
    pub fn fixed_bytes<const N: usize>(&mut self) -> Option<[u8; N]> {
        let (first, rest) = self.rest.split_first_chunk::<N>()?;
        self.rest = rest;
        Some(*first)
    }

    pub fn number(&mut self) -> Option<u64> {
        let mut number = 0u64;
        for shift in (0..64).step_by(7) {
            let byte = self.byte()?;
            let bits = u64::from(byte & 0x7f);
            if shift == 63 && bits > 1 {
                return None;
            }
            number |= bits << shift;
            if byte < 0x80 {
                let padded = byte == 0 && shift > 0;
                return (!padded).then_some(number);
            }
        }
        None
    }

    pub fn number_u32(&mut self) -> Option<u32> {
        u32::try_from(self.number()?).ok()
    }

    pub fn flag(&mut self) -> Option<bool> {
        match self.byte()? {
            0 => Some(false),
            1 => Some(true),
            _ => None,
        }
    }

    /// Copies bytes with their length.
    pub fn bytes(&mut self) -> Option<Bytes> {
        self.slice().map(Bytes::copy_from_slice)
    }

    fn slice(&mut self) -> Option<&'a [u8]> {
        let length = usize::try_from(self.number()?).ok()?;
        let (first, rest) = self.rest.split_at_checked(length)?;
        self.rest = rest;
        Some(first)
    }

    pub fn text(&mut self) -> Option<Box<str>> {
        std::str::from_utf8(self.slice()?).ok().map(Box::from)
    }

    pub fn option<T>(&mut self, read: impl FnOnce(&mut Self) -> Option<T>) -> Option<Option<T>> {
        if self.flag()? { read(self).map(Some) } else { Some(None) }
    }

    /// Each element has at least one byte, so a length greater than the remaining input is invalid.
    pub fn list<T>(&mut self, mut read: impl FnMut(&mut Self) -> Option<T>) -> Option<Vec<T>> {
        let length = usize::try_from(self.number()?).ok()?;
        if length > self.rest.len() {
            return None;
        }
        let mut list = vec![];
        for _ in 0..length {
            list.push(read(self)?);
        }
        Some(list)
    }
}
