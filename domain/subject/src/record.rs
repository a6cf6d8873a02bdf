//! The records of erasures, in [`Space::SUBJECT`].
//!
//! ```text
//!   e <number 8>     the deleted data, the time and the person; the end of its traces, once it is known
//! ```
//!
//! Records are kept for ever: they prove the erasure, and contain nothing that was erased.

use bytes::Bytes;
use meridian_audit::signed::erasure::subject_hash;
use meridian_core::codec::StoredRow;
use meridian_core::encoding;
use meridian_core::key::{KeyRange, Space};
use meridian_core::kv::{Order, Range};
use meridian_core::rejection::Rejection;
use meridian_core::revision::Revision;
use meridian_core::txn::{Compare, Op, Operand};
use meridian_core::view::View;

use crate::rejection::SubjectRejection;

const LETTER: u8 = b'e';

/// What was erased.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Erased {
    /// The values of a data subject. The hash is SHA-256 of the salt and its name.
    Subject { salt: [u8; 16], hash: [u8; 32] },
    /// All data of the tenant.
    Tenant,
}

impl Erased {
    /// The subject with a name.
    pub fn subject(salt: [u8; 16], name: &str) -> Self {
        Self::Subject { salt, hash: subject_hash(salt, name) }
    }

    /// Whether this is the subject with a name.
    pub fn is_subject(self, name: &str) -> bool {
        match self {
            Self::Subject { salt, .. } => Self::subject(salt, name) == self,
            Self::Tenant => false,
        }
    }
}

/// Things of one kind that were deleted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Deleted {
    pub what: Box<str>,
    pub count: u64,
}

/// The end of the traces of an erasure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ErasureEnd {
    /// Log entries, snapshots and backups before this log index can contain copies.
    pub index: u64,
    /// The history of keys before this revision is compacted.
    pub revision: Revision,
}

/// An erasure.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Erasure {
    /// The number of its certificate.
    pub number: u64,
    pub what: Erased,
    pub author: Box<str>,
    /// In milliseconds since 1970-01-01T00:00:00Z.
    pub erased_ms: u64,
    pub deleted: Vec<Deleted>,
    /// `None` while the deletion is in progress.
    pub end: Option<ErasureEnd>,
}

/// An erasure with the revision of its row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredErasure {
    pub erasure: Erasure,
    pub revision: Revision,
}

fn key(number: u64) -> Bytes {
    [&[LETTER][..], &number.to_be_bytes()].concat().into()
}

fn numbered(key: &[u8]) -> Option<u64> {
    let number = key.strip_prefix(&[LETTER])?.try_into().ok()?;
    Some(u64::from_be_bytes(number))
}

/// Reads an erasure.
pub fn read(view: &dyn View, number: u64) -> Result<StoredErasure, Rejection> {
    let range = Range::of(Space::SUBJECT, KeyRange::single(key(number)));
    let found = view.range(&range)?.kvs.into_iter().next();
    let row = found.ok_or(SubjectRejection::NoCertificate { number })?;
    Ok(StoredErasure {
        erasure: Erasure::of_row(number, &row.value).ok_or(SubjectRejection::Unreadable)?,
        revision: row.mod_revision,
    })
}

/// Reads the newest erasures, newest first. The limit zero reads all.
pub fn newest(view: &dyn View, limit: usize) -> Result<Vec<StoredErasure>, Rejection> {
    let range = Range {
        limit: limit as i64,
        order: Order::Descend,
        ..Range::of(Space::SUBJECT, KeyRange::prefix(Bytes::from_static(&[LETTER])))
    };
    let found = view.range(&range)?.kvs.into_iter();
    let each = found.map(|row| {
        let erasure = numbered(&row.key).and_then(|number| Erasure::of_row(number, &row.value));
        Ok(StoredErasure {
            erasure: erasure.ok_or(SubjectRejection::Unreadable)?,
            revision: row.mod_revision,
        })
    });
    each.collect()
}

/// The number of the next erasure.
pub(crate) fn next_number(view: &dyn View) -> Result<u64, Rejection> {
    let range = Range {
        limit: 1,
        order: Order::Descend,
        keys_only: true,
        ..Range::of(Space::SUBJECT, KeyRange::prefix(Bytes::from_static(&[LETTER])))
    };
    let last = view.range(&range)?.kvs;
    let last = last.first().and_then(|row| numbered(&row.key));
    Ok(last.unwrap_or_default() + 1)
}

/// Holds if the row of an erasure has this revision; zero: if there is none.
pub(crate) fn unchanged(number: u64, revision: Revision) -> Compare {
    Compare::equal(Space::SUBJECT, KeyRange::single(key(number)), Operand::Mod(revision))
}

pub(crate) fn put(erasure: &Erasure) -> Op {
    Op::put(Space::SUBJECT, key(erasure.number), erasure.encode())
}

encoding! {
    struct Erasure { what, author, erased_ms, deleted, end; number }
    enum Erased { 0 => Subject { salt, hash }, 1 => Tenant }
    struct Deleted { what, count }
    struct ErasureEnd { index, revision }
}

impl StoredRow for Erasure {}

impl Erasure {
    fn of_row(number: u64, row: &[u8]) -> Option<Self> {
        Some(Self { number, ..Self::decode(row)? })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::indexing_slicing, reason = "tests")]

    use proptest::prelude::*;

    use super::*;

    /// Rows of this format exist in clusters: the sample must never change.
    #[test]
    fn the_row_has_the_format_of_version_1() {
        let erasure = Erasure {
            number: 7,
            what: Erased::Tenant,
            author: "user:ann".into(),
            erased_ms: 300,
            deleted: vec![Deleted { what: "shop/ann".into(), count: 2 }],
            end: Some(ErasureEnd { index: 5, revision: 4 }),
        };
        let sample = b"\x01\x01\x08user:ann\xac\x02\x01\x08shop/ann\x02\x01\x05\x04";
        assert_eq!(erasure.encode(), &sample[..]);
        assert_eq!(Erasure::of_row(7, sample), Some(erasure));
        for damaged in [&sample[1..], &sample[..20], &[&sample[..], b"\0"].concat()] {
            assert_eq!(Erasure::of_row(7, damaged), None);
        }
        assert_eq!(numbered(&key(7)), Some(7));
    }

    proptest! {
        #[test]
        fn any_row_is_decoded_without_a_panic(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
            if let Some(erasure) = Erasure::of_row(1, &bytes) {
                prop_assert_eq!(erasure.encode(), bytes);
            }
        }
    }
}
