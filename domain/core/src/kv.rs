//! Raw keys with etcd's semantics: key-value pairs, reads and writes.
//!
//! A key has *generations*: it is created, overwritten any number of times, and deleted. `version` counts the writes of
//! the current generation, `create_revision` is the revision at which it began, and `mod_revision` is the revision of
//! the last write.

use std::sync::Arc;

use bytes::Bytes;

use crate::key::{KeyRange, Space};
use crate::revision::Revision;

/// A lease id. Zero means no lease. Ids can be negative, because clients choose them.
pub type LeaseId = i64;

/// A version of an existing key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyValue {
    /// The key.
    pub key: Bytes,
    /// The revision at which the current generation of the key began.
    pub create_revision: Revision,
    /// The revision of this version.
    pub mod_revision: Revision,
    /// The number of writes in the current generation, including this one.
    pub version: i64,
    /// The value.
    pub value: Bytes,
    /// The lease the key is attached to, or zero.
    pub lease: LeaseId,
}

/// A version or a deletion of a key, with what the store has recorded about its write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordedVersion {
    /// The revision of the write.
    pub revision: Revision,
    /// The version; `None` for a deletion.
    pub kv: Option<KeyValue>,
    /// The time of the write, in milliseconds since the Unix epoch; zero if it is not known.
    pub unix_ms: u64,
    /// The writer, see [`crate::actor`]; empty if it is not known.
    pub actor: Arc<str>,
}

/// A write of one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Put {
    pub space: Space,
    /// Never empty.
    pub key: Bytes,
    /// The new value; `None` keeps the current one, and the key must exist.
    pub value: Option<Bytes>,
    /// The new lease (zero: no lease); `None` keeps the current one, and the key must exist.
    pub lease: Option<LeaseId>,
    /// Whether the response contains the previous version.
    pub prev_kv: bool,
}

/// A deletion of a range of keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Delete {
    pub space: Space,
    pub range: KeyRange,
    /// Whether the response contains the deleted versions.
    pub prev_kv: bool,
}

/// A read of a range of keys at one revision.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::struct_field_names, reason = "a read has a range of keys; both words are etcd's")]
pub struct Range {
    pub space: Space,
    pub range: KeyRange,
    /// The requested revision; zero is the current one. A negative revision means the current one in a plain read, and
    /// is compared with the compacted revision inside a transaction.
    pub revision: Revision,
    /// The maximum number of keys to return; zero or less is no limit.
    pub limit: i64,
    /// The order of the returned keys.
    pub order: Order,
    /// The field to sort by.
    pub target: Target,
    /// Return keys without values.
    pub keys_only: bool,
    /// Return only the count.
    pub count_only: bool,
    /// Filters by revision.
    pub bounds: RevisionBounds,
    /// The reply ends with the key with which its keys and values reach this size; zero is no
    /// limit. Records of the log do not contain it, so transactions must not set it.
    pub page_bytes: usize,
}

impl Range {
    /// A plain read of all keys in `range` at the current revision.
    pub fn of(space: Space, range: KeyRange) -> Self {
        Self {
            space,
            range,
            revision: 0,
            limit: 0,
            order: Order::Unordered,
            target: Target::Key,
            keys_only: false,
            count_only: false,
            bounds: RevisionBounds::default(),
            page_bytes: 0,
        }
    }

    /// Whether a page whose keys and values have this size takes no further key.
    pub fn is_page_full(&self, bytes: usize) -> bool {
        self.page_bytes > 0 && bytes >= self.page_bytes
    }
}

/// Inclusive bounds on the revisions of the returned keys; zero is no bound.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RevisionBounds {
    /// The minimum `mod_revision`.
    pub mod_min: Revision,
    /// The maximum `mod_revision`.
    pub mod_max: Revision,
    /// The minimum `create_revision`.
    pub create_min: Revision,
    /// The maximum `create_revision`.
    pub create_max: Revision,
}

impl RevisionBounds {
    /// Whether no bound is set.
    pub fn is_off(&self) -> bool {
        *self == Self::default()
    }

    /// Whether a version is within the bounds.
    pub fn admit(&self, kv: &KeyValue) -> bool {
        (self.mod_min <= 0 || kv.mod_revision >= self.mod_min)
            && (self.mod_max <= 0 || kv.mod_revision <= self.mod_max)
            && (self.create_min <= 0 || kv.create_revision >= self.create_min)
            && (self.create_max <= 0 || kv.create_revision <= self.create_max)
    }
}

/// The sort order of a response.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Order {
    /// By key, unless another target is given.
    #[default]
    Unordered,
    /// Ascending by the target.
    Ascend,
    /// Descending by the target.
    Descend,
}

/// The field that a sort order compares.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Target {
    /// The key.
    #[default]
    Key,
    /// The version number within the generation.
    Version,
    /// The create revision.
    Create,
    /// The mod revision.
    Mod,
    /// The value.
    Value,
}

/// The response to a [`Range`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RangeReply {
    /// The keys in order, up to the limit.
    pub kvs: Vec<KeyValue>,
    /// Whether there are more keys than the limit.
    pub more: bool,
    /// The number of keys in the range at that revision, regardless of limit and bounds.
    pub count: i64,
}

impl RangeReply {
    /// Removes the keys that follow a full [page](Range::page_bytes). The first key always stays.
    #[must_use]
    pub fn into_page(mut self, range: &Range) -> Self {
        if range.page_bytes == 0 {
            return self;
        }

        let mut bytes = 0;
        let surplus = self.kvs.iter().position(|kv| {
            let was_full = range.is_page_full(bytes);
            bytes += kv.key.len() + kv.value.len();
            was_full
        });
        if let Some(surplus) = surplus {
            self.kvs.truncate(surplus);
            self.more = true;
        }
        self
    }
}
