//! The working copy of a trail, to which the apply thread appends records.
//!
//! ```text
//!   append(body)   body row;  leaf -> open[0];  256 of them -> tile row of level 0, its root -> open[1]; ...
//! ```
//!
//! Appending is cheap: in addition to the leaf hash it needs on average two hashes of 64 bytes and one row, and reads
//! no older data.

use std::collections::VecDeque;
use std::sync::{Arc, LazyLock};

use bytes::Bytes;
use meridian_audit::TILE_HASHES;
use meridian_audit::tree::{Hash, Tree, leaf_hash};
use meridian_core::key::Space;
use meridian_core::name::TenantId;

use super::subtree::OpenTiles;
use super::{Head, HeadCell, body_at};
use crate::row::{RowPosition, Series, Version};

/// The working copy of a trail, and the cell where the trail is published.
#[derive(Debug)]
pub(crate) struct TrailWriter {
    head: Head,
    open: OpenTiles,
    /// Rows of records that were not passed to history yet, ascending.
    bodies: Vec<Arc<Version>>,
    tiles: Vec<Arc<Version>>,
    /// Bodies before this record were passed to history for removal.
    reclaimed: u64,
    /// The tiles that were not passed to history for removal, ascending.
    stored_tiles: VecDeque<RowPosition>,
    cell: Arc<HeadCell>,
}

impl Default for TrailWriter {
    fn default() -> Self {
        Self::resume(Head::default(), OpenTiles::default(), 0, VecDeque::new())
    }
}

impl TrailWriter {
    /// Continues a trail with its head and its incomplete tiles.
    pub(super) fn resume(
        head: Head,
        open: OpenTiles,
        reclaimed: u64,
        stored_tiles: VecDeque<RowPosition>,
    ) -> Self {
        let cell = Arc::new(HeadCell::default());
        cell.publish(head.clone());
        Self { head, open, bodies: vec![], tiles: vec![], reclaimed, stored_tiles, cell }
    }

    /// Publishes to the cell of `before`, so that the readers of `before` see the new trail.
    pub(crate) fn take_over_readers(&mut self, before: &Self) {
        self.cell = Arc::clone(&before.cell);
        self.publish();
    }

    pub(crate) fn head(&self) -> &Head {
        &self.head
    }

    pub(crate) fn cell(&self) -> &Arc<HeadCell> {
        &self.cell
    }

    /// Appends a record and returns its hash.
    pub(crate) fn append(&mut self, body: Bytes) -> Hash {
        let leaf = leaf_hash(&body);
        let number = self.head.tree.append_leaf(leaf);
        self.bodies.push(Arc::new(row(body_at(number), body)));
        let Some(leaves) = self.open.push(0, leaf) else {
            return leaf;
        };

        // The headers of parts take the place of the higher tiles.
        let full = if self.head.has_parts() { vec![leaves] } else { self.open.push_tile(leaves) };
        for (level, hashes) in full.iter().enumerate() {
            let at = tile_at(number + 1, level);
            self.tiles.push(Arc::new(row(at, hashes.concat().into())));
            self.stored_tiles.push_back(at);
        }
        leaf
    }

    /// Whether the trail differs from an empty one and must be saved.
    pub(crate) fn has_state(&self) -> bool {
        self.head != Head::default()
    }

    pub(crate) fn set_switch(&mut self, on: bool) {
        self.head.switch = Some(on);
    }

    pub(crate) fn set_checkpoint(&mut self, size: u64, note: Bytes) {
        self.head.checkpoint = Some((size, note));
    }

    /// Prunes the bodies of complete tiles before a record. Returns whether there were any.
    pub(crate) fn prune(&mut self, before: u64) -> bool {
        let before = before - before % TILE_HASHES;
        if before <= self.head.oldest_body {
            return false;
        }
        self.head.oldest_body = before;
        true
    }

    /// Notes that the records of `sealed` are in durable parts. Returns whether that is new.
    pub(crate) fn release(&mut self, sealed: &Tree) -> bool {
        let is_new = (self.head.sealed.size() + 1..=self.head.tree.size()).contains(&sealed.size());
        if is_new {
            self.head.sealed = sealed.clone();
        }
        is_new
    }

    /// Returns at most `max` positions each of bodies and of tiles that are still in history,
    /// although they are pruned or sealed. They count as removed.
    pub(crate) fn reclaim(&mut self, max: usize) -> [(Series, Vec<RowPosition>); 2] {
        let end = self.head.first_row().min(self.reclaimed.saturating_add(max as u64));
        let bodies = (self.reclaimed..end).map(body_at).collect();
        self.reclaimed = end;
        let tiles = self.stored_tiles.drain(..self.sealed_tiles().min(max)).collect();
        [(Series::Bodies, bodies), (Series::Tiles, tiles)]
    }

    pub(crate) fn has_to_reclaim(&self) -> bool {
        self.reclaimed < self.head.first_row() || self.sealed_tiles() > 0
    }

    /// The number of stored tiles whose records are in parts.
    fn sealed_tiles(&self) -> usize {
        self.stored_tiles.partition_point(|at| at.revision as u64 <= self.head.sealed.size())
    }

    /// Returns the rows created since the last call, for history.
    pub(crate) fn take_rows(&mut self, tenant: TenantId) -> Vec<(TenantId, Arc<Version>)> {
        let of = |series: Series, rows: &mut Vec<Arc<Version>>| {
            let number = series.of(tenant);
            std::mem::take(rows).into_iter().map(move |row| (number, row))
        };
        let bodies = of(Series::Bodies, &mut self.bodies);
        bodies.chain(of(Series::Tiles, &mut self.tiles)).collect()
    }

    /// Publishes the appended records. Call this after the rows were passed to history.
    pub(crate) fn publish(&self) {
        self.cell.publish(self.head.clone());
    }
}

/// The position of a full tile in history: the number of records when it became full, and its level.
pub(crate) fn tile_at(records: u64, level: usize) -> RowPosition {
    RowPosition { revision: records as i64, sub: level as u32 }
}

/// The row of a body or a tile.
pub(crate) fn row(at: RowPosition, content: Bytes) -> Version {
    static NO_ACTOR: LazyLock<Arc<str>> = LazyLock::new(|| Arc::from(""));
    let actor = Arc::clone(&NO_ACTOR);
    Version { at, space: Space(0), key: content, after: None, prev: None, stamp_ms: 0, actor }
}

/// The number of full tiles on all levels of a tree with `size` records.
pub(super) fn full_tiles(size: u64) -> u64 {
    let mut total = 0;
    let mut of_level = size / TILE_HASHES;
    while of_level > 0 {
        total += of_level;
        of_level /= TILE_HASHES;
    }
    total
}
