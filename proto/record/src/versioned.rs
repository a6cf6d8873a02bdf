//! What all records share: a byte with the version, and then a message without unknown fields.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use prost::Message;

/// The maximum nesting of transactions in a record of version 1. It is larger than the limit for requests
/// ([`meridian_core::limits::TXN_DEPTH_MAX`]) and part of the format: it must be the same on all members.
pub const NESTING_MAX: usize = 32;

/// Why a record cannot be decoded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unreadable {
    /// The record has no bytes.
    #[error("the record is empty")]
    Empty,
    /// The record has another version of the format.
    #[error("the record has version {found}; this program reads version {known}")]
    Version {
        /// The version of the record.
        found: u8,
        /// The supported version.
        known: u8,
    },
    /// The record is not a valid message.
    #[error("the record is damaged: {0}")]
    Damaged(#[from] prost::DecodeError),
    /// The record has unknown fields: it is damaged, or a newer version did not increase the version byte.
    #[error("the record contains unknown fields")]
    Unknown,
    /// A required part is missing.
    #[error("the record lacks {what}")]
    Missing {
        /// The part.
        what: &'static str,
    },
    /// A part has an invalid value.
    #[error("the record has an invalid {what}")]
    Invalid {
        /// The part.
        what: &'static str,
    },
    /// Transactions are nested deeper than [`NESTING_MAX`].
    #[error("the record nests transactions deeper than {NESTING_MAX}")]
    TooDeep,
}

/// Encodes a message after its version byte.
pub fn encode_versioned(version: u8, message: &impl Message) -> Bytes {
    let mut record = BytesMut::with_capacity(1 + message.encoded_len());
    record.put_u8(version);
    message.encode_raw(&mut record);
    record.freeze()
}

/// Checks the version and decodes the message. All byte fields are copied.
pub fn decode_versioned<M: Message + Default>(known: u8, record: &[u8]) -> Result<M, Unreadable> {
    // Decoded from a slice instead of `Bytes`, so that the fields cannot share its memory.
    decode_all(after_version(known, record)?)
}

/// Checks the version and returns the rest of the record.
pub fn after_version(known: u8, record: &[u8]) -> Result<&[u8], Unreadable> {
    let (&found, body) = record.split_first().ok_or(Unreadable::Empty)?;
    if found == known { Ok(body) } else { Err(Unreadable::Version { found, known }) }
}

/// Decodes a message that has no unknown fields. Byte fields share the memory of `body` if it is of type `Bytes`.
pub fn decode_all<M: Message + Default>(body: impl Buf) -> Result<M, Unreadable> {
    let length = body.remaining();
    let message = M::decode(body)?;
    // prost skips unknown fields. Then the encoded length of the message is smaller than the input.
    if message.encoded_len() != length {
        return Err(Unreadable::Unknown);
    }
    Ok(message)
}

/// Returns the part, or an error if it is missing.
pub fn required<T>(part: Option<T>, what: &'static str) -> Result<T, Unreadable> {
    part.ok_or(Unreadable::Missing { what })
}
