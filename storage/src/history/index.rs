//! The index: which block contains which rows, and which of these rows are dead.
//!
//! It is kept in memory (about 100 bytes for each block of 25 rows) and built by the one pass over the blocks that
//! loading makes anyway. A dropped version is only *marked* as dead here and gets a tombstone in a run (see `run.rs`).
//! Its block is rewritten when at least half of its rows are dead, or when too many rows are dead in total.
//!
//! Blocks of a tenant never overlap: each contains all rows of the tenant from `first` to `last`.

use std::collections::{BTreeMap, BTreeSet};

use meridian_core::name::TenantId;

use super::envelope;
use crate::row::RowPosition;

/// The tenant and the first row of a block.
pub type BlockKey = (TenantId, RowPosition);

/// The metadata of a block.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BlockInfo {
    /// Its last row.
    pub last: RowPosition,
    /// The number of rows, including dead ones.
    pub rows: usize,
    /// The size of its value, in bytes.
    pub bytes: usize,
    /// The hash of its key and value, for the table of contents and the cache.
    pub hash: u64,
    /// The dropped rows that it still contains, ascending.
    pub dead: Vec<RowPosition>,
}

impl BlockInfo {
    /// Describes a block without dead rows.
    pub fn new(key: &[u8], value: &[u8], rows: usize, last: RowPosition) -> Self {
        Self {
            last,
            rows,
            bytes: value.len(),
            hash: envelope::row_hash(key, value),
            dead: Vec::new(),
        }
    }

    fn is_half_dead(&self) -> bool {
        self.dead.len() * 2 >= self.rows
    }

    /// Whether the row at `at` was dropped.
    pub fn is_dead(&self, at: RowPosition) -> bool {
        self.dead.binary_search(&at).is_ok()
    }

    /// The approximate size after a rewrite, in bytes.
    pub fn live_bytes(&self) -> usize {
        let live = self.rows.saturating_sub(self.dead.len());
        self.bytes.saturating_mul(live) / self.rows.max(1)
    }
}

/// The index of all blocks, by tenant and first row.
#[derive(Clone, Debug, Default)]
pub struct Index {
    tenants: BTreeMap<TenantId, BTreeMap<RowPosition, BlockInfo>>,
    /// Blocks with dead rows.
    partly_dead: BTreeSet<BlockKey>,
    /// Blocks of which at least half the rows are dead.
    half_dead: BTreeSet<BlockKey>,
    /// Removed tenants that still have blocks.
    removed: BTreeSet<TenantId>,
    totals: Totals,
}

/// Sums over all blocks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Totals {
    /// The number of blocks.
    pub blocks: u64,
    /// The number of rows, including dead ones.
    pub rows: u64,
    /// The size of their values, in bytes.
    pub bytes: u64,
    /// The number of dead rows.
    pub dead: u64,
    /// The wrapping sum of their hashes.
    pub hash: u64,
}

impl Totals {
    /// Adds a block.
    pub fn add(&mut self, block: &BlockInfo) {
        self.blocks += 1;
        self.rows += block.rows as u64;
        self.bytes += block.bytes as u64;
        self.dead += block.dead.len() as u64;
        self.hash = self.hash.wrapping_add(block.hash);
    }

    /// Subtracts a block.
    pub fn subtract(&mut self, block: &BlockInfo) {
        self.blocks -= 1;
        self.rows -= block.rows as u64;
        self.bytes -= block.bytes as u64;
        self.dead -= block.dead.len() as u64;
        self.hash = self.hash.wrapping_sub(block.hash);
    }
}

impl Index {
    /// Adds a block. It must not have dead rows.
    pub fn insert(&mut self, (tenant, first): BlockKey, block: BlockInfo) {
        self.remove((tenant, first));
        self.totals.add(&block);
        self.tenants.entry(tenant).or_default().insert(first, block);
    }

    /// Removes a block.
    pub fn remove(&mut self, (tenant, first): BlockKey) {
        let Some(blocks) = self.tenants.get_mut(&tenant) else {
            return;
        };
        if let Some(block) = blocks.remove(&first) {
            self.totals.subtract(&block);
        }
        if blocks.is_empty() {
            self.tenants.remove(&tenant);
        }
        self.partly_dead.remove(&(tenant, first));
        self.half_dead.remove(&(tenant, first));
    }

    /// The block that contains `at`, or else the first block after it.
    pub fn find(&self, tenant: TenantId, at: RowPosition) -> Option<(RowPosition, BlockInfo)> {
        let blocks = self.tenants.get(&tenant)?;
        let containing = blocks.range(..=at).next_back().filter(|(_, block)| block.last >= at);
        containing
            .or_else(|| blocks.range(at..).next())
            .map(|(first, block)| (*first, block.clone()))
    }

    /// The last block of a tenant that begins before `before`; without `before`, its last block.
    pub fn last_before(
        &self,
        tenant: TenantId,
        before: Option<RowPosition>,
    ) -> Option<(RowPosition, BlockInfo)> {
        let blocks = self.tenants.get(&tenant)?;
        let found = match before {
            Some(before) => blocks.range(..before).next_back(),
            None => blocks.last_key_value(),
        };
        found.map(|(first, block)| (*first, block.clone()))
    }

    /// The block that begins at `first`.
    pub fn get(&self, (tenant, first): BlockKey) -> Option<BlockInfo> {
        self.tenants.get(&tenant)?.get(&first).cloned()
    }

    /// Marks a row as dead. Returns false if no block covers it or if it is already dead.
    pub fn mark_dead(&mut self, tenant: TenantId, at: RowPosition) -> bool {
        let Some(blocks) = self.tenants.get_mut(&tenant) else {
            return false;
        };
        let Some((first, block)) = blocks.range_mut(..=at).next_back() else {
            return false;
        };
        if block.last < at {
            return false;
        }
        let Err(position) = block.dead.binary_search(&at) else {
            return false;
        };
        block.dead.insert(position, at);
        self.totals.dead += 1;
        self.partly_dead.insert((tenant, *first));
        if block.is_half_dead() {
            self.half_dead.insert((tenant, *first));
        }
        true
    }

    /// Marks a tenant as removed. Returns false if it has no blocks or is already marked.
    pub fn mark_removed(&mut self, tenant: TenantId) -> bool {
        self.tenants.contains_key(&tenant) && self.removed.insert(tenant)
    }

    /// The first removed tenant whose blocks were not all deleted, and up to `limit` of these blocks.
    pub fn removed_blocks(
        &self,
        limit: usize,
    ) -> Option<(TenantId, Vec<(RowPosition, BlockInfo)>)> {
        let tenant = *self.removed.first()?;
        let blocks = self.tenants.get(&tenant).into_iter().flatten().take(limit);
        let blocks = blocks.map(|(first, block)| (*first, block.clone()));
        Some((tenant, blocks.collect()))
    }

    /// Whether blocks of removed tenants are left.
    pub fn has_removed(&self) -> bool {
        !self.removed.is_empty()
    }

    /// Unmarks a removed tenant, once it has no blocks. Returns whether it was marked.
    pub fn forget_removed(&mut self, tenant: TenantId) -> bool {
        self.removed.remove(&tenant)
    }

    /// Up to `limit` blocks to rewrite: those that are at least half dead. If there are none, and more than a quarter of
    /// all rows and more than `dead_rows_threshold` are dead, any blocks with dead rows.
    pub fn to_rewrite(&self, limit: usize, dead_rows_threshold: u64) -> Vec<BlockKey> {
        let too_many =
            self.totals.dead > dead_rows_threshold && self.totals.dead * 4 > self.totals.rows;
        let set =
            if self.half_dead.is_empty() && too_many { &self.partly_dead } else { &self.half_dead };
        set.iter().take(limit).copied().collect()
    }

    /// Up to `limit` blocks with dead rows.
    pub fn partly_dead(&self, limit: usize) -> Vec<BlockKey> {
        self.partly_dead.iter().take(limit).copied().collect()
    }

    /// Whether there are blocks to delete or to rewrite.
    pub fn has_work(&self, dead_rows_threshold: u64) -> bool {
        self.has_removed() || !self.to_rewrite(1, dead_rows_threshold).is_empty()
    }

    /// The sums over all blocks.
    pub fn totals(&self) -> Totals {
        self.totals
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    const T: TenantId = TenantId(1);

    fn at(revision: i64) -> RowPosition {
        RowPosition { revision, sub: 0 }
    }

    fn index() -> Index {
        let mut index = Index::default();
        for (first, last) in [(2, 5), (6, 9), (20, 23)] {
            let block =
                BlockInfo { last: at(last), rows: 4, bytes: 100, hash: first as u64, dead: vec![] };
            index.insert((T, at(first)), block);
        }
        index
    }

    #[test]
    fn a_row_is_found_in_its_block_or_the_next_one() {
        let index = index();
        let first = |from| index.find(T, at(from)).map(|(first, _)| first.revision);
        assert_eq!(first(0), Some(2));
        assert_eq!(first(5), Some(2));
        assert_eq!(first(6), Some(6));
        assert_eq!(first(12), Some(20));
        assert_eq!(first(24), None);
        assert!(index.find(TenantId(2), at(0)).is_none());
        assert_eq!(index.last_before(T, Some(at(20))).unwrap().0, at(6));
    }

    #[test]
    fn a_block_is_rewritten_once_half_of_it_is_dead() {
        let mut index = index();
        assert!(index.mark_dead(T, at(7)));
        assert!(!index.mark_dead(T, at(7)), "it is already dead");
        assert!(!index.mark_dead(T, at(15)), "no block covers it");
        assert!(index.to_rewrite(9, 100).is_empty());
        assert!(index.mark_dead(T, at(8)));
        assert_eq!(index.to_rewrite(9, 100), [(T, at(6))]);
        index.remove((T, at(6)));
        assert!(index.to_rewrite(9, 0).is_empty());
        assert_eq!(index.totals(), Totals { blocks: 2, rows: 8, bytes: 200, dead: 0, hash: 22 });
    }

    #[test]
    fn any_block_with_dead_rows_is_rewritten_when_there_are_too_many() {
        let mut index = index();
        for revision in [2, 6, 20] {
            index.mark_dead(T, at(revision));
        }
        assert!(index.to_rewrite(9, 0).is_empty(), "a quarter is not more than a quarter");
        let smaller = BlockInfo { rows: 3, dead: vec![], ..index.get((T, at(20))).unwrap() };
        index.insert((T, at(20)), smaller);
        index.mark_dead(T, at(20));
        assert_eq!(index.to_rewrite(9, 0).len(), 3);
        assert!(index.to_rewrite(9, 3).is_empty());
    }
}
