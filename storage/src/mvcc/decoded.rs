//! The cache of decoded rows, for example of configuration.
//!
//! A version of a key never changes, so its decoded form is identified by space, key and revision. Documents are
//! resolved from the same rows again and again, and decoding costs several times more than merging.
//!
//! ```text
//!   keep -> [young] --full--> [old] --full again--> evicted
//!              ^----- get ------'                          rows in use stay
//! ```
//!
//! The limit is [`BYTES_MAX`] for each half and tenant, so tenants do not evict the rows of others. The cache is never
//! more than a small multiple of the tenant's rows, which are in memory anyway.

use std::collections::HashMap;
use std::sync::OnceLock;

use bytes::Bytes;
use meridian_core::key::Space;
use meridian_core::revision::Revision;
use meridian_core::view::{CachedRow, RowCache};
use parking_lot::Mutex;

/// The maximum size of the encoded rows in each half, in bytes.
const BYTES_MAX: usize = 512 * 1024;
/// The overhead of each row, in bytes.
const ROW_BYTES: usize = 256;

/// Larger rows would evict all others and one another, so they have a list of their own. In bytes.
const SMALL_BYTES_MAX: usize = 64 * 1024;

/// The limits of that list: its rows, those of one key, and their encoded size in bytes. A change needs three versions of a layer.
const LARGE_ROWS_MAX: usize = 8;
const LARGE_VERSIONS_MAX: usize = 3;
const LARGE_BYTES_MAX: usize = 14 << 20;

type RowId = (Space, Bytes, Revision);

/// Rows with the sizes of their encoded form.
type Rows = HashMap<RowId, (CachedRow, usize)>;

/// The decoded rows of one tenant. Shared by readers; the apply thread does not use it.
#[derive(Default)]
pub struct DecodedRows {
    generations: Mutex<Generations>,
    derived: OnceLock<CachedRow>,
}

#[derive(Default)]
struct Generations {
    young: Rows,
    old: Rows,
    /// The last one was used last.
    large: Vec<(RowId, CachedRow, usize)>,
    /// The size of `young`.
    bytes: usize,
}

impl std::fmt::Debug for DecodedRows {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        // Without the values: they may be secrets.
        f.debug_struct("DecodedRows").finish_non_exhaustive()
    }
}

impl Generations {
    /// Adds a large row, and returns those that it evicts.
    fn keep_large(&mut self, id: RowId, row: CachedRow, bytes: usize) -> Vec<CachedRow> {
        let (mut kept, mut evicted) = (vec![], vec![]);
        let (mut total, mut versions) = (bytes, 1);
        for (other, row, bytes) in self.large.drain(..).rev() {
            let is_version = (other.0, &other.1) == (id.0, &id.1);
            let is_full = kept.len() + 1 >= LARGE_ROWS_MAX || total + bytes > LARGE_BYTES_MAX;
            if other == id || is_full || is_version && versions >= LARGE_VERSIONS_MAX {
                evicted.push(row);
            } else {
                (total, versions) = (total + bytes, versions + usize::from(is_version));
                kept.push((other, row, bytes));
            }
        }
        self.large.extend(kept.into_iter().rev().chain([(id, row, bytes)]));
        evicted
    }

    /// Adds a row to `young`. When `young` is full, it replaces `old`, which is returned.
    fn keep(&mut self, id: RowId, row: CachedRow, bytes: usize) -> Option<Rows> {
        self.bytes += id.1.len() + bytes + ROW_BYTES;
        self.young.insert(id, (row, bytes));
        (self.bytes > BYTES_MAX).then(|| {
            self.bytes = 0;
            std::mem::replace(&mut self.old, std::mem::take(&mut self.young))
        })
    }
}

impl RowCache for DecodedRows {
    fn get(&self, space: Space, key: &Bytes, revision: Revision) -> Option<CachedRow> {
        let id = (space, key.clone(), revision);
        let mut generations = self.generations.lock();
        if let Some((row, _)) = generations.young.get(&id) {
            return Some(row.clone());
        }
        if let Some(at) = generations.large.iter().position(|(other, ..)| *other == id) {
            generations.large.get_mut(at..)?.rotate_left(1);
            return generations.large.last().map(|(_, row, _)| row.clone());
        }
        let (id, (row, bytes)) = generations.old.remove_entry(&id)?;
        let evicted = generations.keep(id, row.clone(), bytes);
        // Freed after the lock is released, because this may take long.
        drop(generations);
        drop(evicted);
        Some(row)
    }

    fn insert(&self, space: Space, key: &Bytes, revision: Revision, bytes: usize, row: CachedRow) {
        // Copied, because the key may share the memory of its complete version.
        let id = (space, Bytes::copy_from_slice(key), revision);
        if bytes > SMALL_BYTES_MAX {
            let evicted = self.generations.lock().keep_large(id, row, bytes);
            drop(evicted);
        } else {
            let evicted = self.generations.lock().keep(id, row, bytes);
            drop(evicted);
        }
    }

    fn derived(&self) -> &OnceLock<CachedRow> {
        &self.derived
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use std::sync::Arc;

    use super::*;

    fn insert(rows: &DecodedRows, key: &Bytes, revision: Revision, bytes: usize) {
        rows.insert(Space::CONFIG, key, revision, bytes, Arc::new(revision));
    }

    #[test]
    fn a_row_is_known_by_space_key_and_revision() {
        let rows = DecodedRows::default();
        let key = Bytes::from_static(b"a");
        insert(&rows, &key, 7, 1);
        let found = rows.get(Space::CONFIG, &key, 7).unwrap();
        assert_eq!(*found.downcast::<Revision>().unwrap(), 7);
        assert!(rows.get(Space::CONFIG, &key, 8).is_none());
        assert!(rows.get(Space::RAW, &key, 7).is_none());
        let other = Bytes::from_static(b"b");
        assert!(rows.get(Space::CONFIG, &other, 7).is_none());
    }

    #[test]
    fn versions_of_a_large_row_only_evict_one_another() {
        let rows = DecodedRows::default();
        let [small, large, edited] = ["small", "large", "edited"].map(Bytes::from);
        insert(&rows, &small, 1, 100);
        insert(&rows, &large, 1, 1 << 20);
        (1..=20).for_each(|revision| insert(&rows, &edited, revision, 4 << 20));

        let has = |key, revision| rows.get(Space::CONFIG, key, revision).is_some();
        assert!(has(&small, 1) && has(&large, 1));
        assert!((1..=20).filter(|revision| has(&edited, *revision)).eq(18..=20));
    }

    #[test]
    fn the_cache_is_bounded_and_keeps_used_entries() {
        let rows = DecodedRows::default();
        let used = Bytes::from_static(b"used");
        insert(&rows, &used, 1, 1);
        for n in 0..10_000_u32 {
            let key = Bytes::copy_from_slice(&n.to_be_bytes());
            insert(&rows, &key, 1, 1_000);
            assert!(rows.get(Space::CONFIG, &used, 1).is_some(), "after {n}");
        }
        let generations = rows.generations.lock();
        let kept = generations.young.len() + generations.old.len();
        assert!(kept * (1_000 + ROW_BYTES) <= 2 * (BYTES_MAX + 2_000), "{kept} rows");
    }
}
