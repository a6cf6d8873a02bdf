//! The stored keys of segments: the rows that contain them, and the references to them in changes.
//!
//! ```text
//!   layer of `flags` --StoredKeys--> `s` <sum>   the head of a set        \
//!                                    `c` <sum>   a chunk of its hashes     > see [`meridian_flags::hashed_keys`]
//!                                    `u` <sum>   when the set was last used
//!                                    `r`         changes when chunks are removed
//! ```
//!
//! Rows of sets and chunks never change: their keys are the SHA-256 of their content. A change of the definitions switches a
//! segment to other keys. Like a change of any other value, it needs approvals and takes effect at one revision. It can only refer
//! to keys that are stored, and marks them as used, so that they are not removed at the same time.

use bytes::Bytes;
use meridian_core::codec::{Reader, Writer};
use meridian_core::key::{KeyRange, Space};
use meridian_core::kv::{KeyValue, Range};
use meridian_core::rejection::Rejection;
use meridian_core::txn::{Compare, Op, Operand, Relation, Txn};
use meridian_core::view::View;
use meridian_flags::hashed_keys::{Sum, count};
use meridian_flags::{DOCUMENT, StoredKeys};

use crate::key::Key;
use crate::layer::Layer;
use crate::pointer::Pointer;
use crate::reader::{Draft, Rows as _};
use crate::rejection::{ConfigRejection, Violation};
use crate::value::Value;

/// The first letters of the rows.
pub const SETS: u8 = b's';
pub const CHUNKS: u8 = b'c';
pub const USES: u8 = b'u';
pub const REMOVALS: &[u8] = b"r";

/// The format of the rows with uses.
const VERSION: u8 = 1;

/// The key of a row.
pub fn row_key(letter: u8, sum: &Sum) -> Bytes {
    let mut key = vec![letter];
    key.extend_from_slice(sum);
    key.into()
}

/// Reads a row.
pub fn row(view: &dyn View, key: Bytes) -> Result<Option<KeyValue>, Rejection> {
    let found = view.range(&Range::of(Space::SEGMENT, KeyRange::single(key)))?;
    Ok(found.kvs.into_iter().next())
}

pub fn put(key: Bytes, value: Bytes) -> Op {
    Op::put(Space::SEGMENT, key, value)
}

/// When stored keys were last used.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LastUse {
    /// In milliseconds since 1970.
    pub at_ms: u64,
    /// Whether no change has referred to them yet.
    pub is_draft: bool,
}

impl LastUse {
    pub fn encode(self) -> Bytes {
        let mut row = Writer::of(VERSION);
        row.number(self.at_ms);
        row.flag(self.is_draft);
        row.finish()
    }

    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let mut row = Reader::of(bytes).filter(|row| row.version() == VERSION)?;
        Some(Self { at_ms: row.number()?, is_draft: row.flag()? })
    }
}

/// The stored keys to which the content of a layer refers, with their places. Invalid references are left out: the definitions are
/// then invalid.
pub fn stored_keys(content: &Value) -> Vec<(Pointer, StoredKeys)> {
    let segments = Pointer::root().child("segments");
    let all = content.at(&segments).and_then(Value::as_object);
    let found = all.into_iter().flatten().filter_map(|(name, segment)| {
        let Value::Text(text) = segment.as_object()?.get("keys")? else {
            return None;
        };
        Some((segments.child(name).child("keys"), text.parse().ok()?))
    });
    found.collect()
}

/// The references that a draft adds to a layer.
fn new_references(draft: &Draft<'_, '_>) -> Result<Vec<(Layer, Pointer, StoredKeys)>, Rejection> {
    let mut found = vec![];
    for (bytes, held) in draft.changed() {
        let key = Key::decode(bytes);
        let (Some(held), Some(Key::Content(layer))) = (held, &key) else {
            continue;
        };
        if layer.document.as_str() != DOCUMENT {
            continue;
        }
        let content = held.content()?;
        let after = stored_keys(&content);
        if after.is_empty() {
            continue;
        }
        let before = match draft.stored().get(&Key::Content(layer.clone()))? {
            Some(held) => {
                let content = held.content()?;
                stored_keys(&content)
            }
            None => vec![],
        };
        let is_new = |keys: &StoredKeys| !before.iter().any(|(_, known)| known == keys);
        let new = after.into_iter().filter(|(_, keys)| is_new(keys));
        found.extend(new.map(|(at, keys)| (layer.clone(), at, keys)));
    }
    Ok(found)
}

/// The references of a draft to keys that are not stored.
pub fn violations(draft: &Draft<'_, '_>) -> Result<Vec<Violation>, Rejection> {
    let mut found = vec![];
    for (layer, at, keys) in new_references(draft)? {
        let head = row(draft.stored().view(), row_key(SETS, &keys.sum))?;
        let rule = match head.map(|head| count(&head.value)) {
            Some(Some(count)) if count == keys.count => continue,
            Some(Some(count)) => format!("there are {count} keys with this checksum"),
            Some(None) => return Err(ConfigRejection::Unreadable { what: "stored keys" }.into()),
            None => "these keys are not stored, or not any more; store them with `meridian flag segment import`, and give your file the value of `keys` that the layer then has, because each import gets its own checksum"
                .to_owned(),
        };
        found.push(Violation {
            document: layer.to_string(),
            target: layer.place.to_string(),
            path: at.to_string(),
            layer: layer.to_string(),
            rule,
            value: keys.to_string(),
        });
    }
    Ok(found)
}

/// Adds to the transaction of a draft that the keys to which it refers still exist, and are used.
pub(crate) fn mark_used(
    draft: &Draft<'_, '_>,
    now_ms: u64,
    txn: &mut Txn,
) -> Result<(), Rejection> {
    let mut keys: Vec<StoredKeys> =
        new_references(draft)?.into_iter().map(|(_, _, keys)| keys).collect();
    keys.sort_unstable();
    keys.dedup();
    for StoredKeys { sum, .. } in keys {
        txn.compares.push(Compare {
            space: Space::SEGMENT,
            range: KeyRange::single(row_key(SETS, &sum)),
            relation: Relation::Greater,
            operand: Operand::Version(0),
        });
        let last = LastUse { at_ms: now_ms, is_draft: false };
        txn.success.push(put(row_key(USES, &sum), last.encode()));
    }
    Ok(())
}
