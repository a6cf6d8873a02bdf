//! The working copy of a trail, to which the apply thread appends records.
//!
//! ```text
//!   append(body)   body row;  leaf -> open[0];  256 of them -> tile row of level 0, its root -> open[1]; ...
//! ```
//!
//! Appending is cheap: in addition to the leaf hash it needs on average two hashes of 64 bytes and one row, and reads
//! no older data.

use std::sync::Arc;

use bytes::Bytes;
use meridian_audit::TILE_HASHES;
use meridian_audit::tree::{Hash, Tree, leaf_hash, node_hash};
use meridian_core::key::Space;
use meridian_core::name::TenantId;

use super::{Head, HeadCell, body_at};
use crate::row::{RowPosition, Series, Version};

/// The working copy of a trail, and the cell where the trail is published.
#[derive(Debug)]
pub(crate) struct TrailWriter {
    head: Head,
    /// The hashes of the incomplete tiles by level, each with less than 256 hashes.
    open: Vec<Vec<Hash>>,
    /// Rows of records that were not passed to history yet, ascending.
    bodies: Vec<Arc<Version>>,
    tiles: Vec<Arc<Version>>,
    /// Bodies before this record were passed to history for removal.
    reclaimed: u64,
    empty_actor: Arc<str>,
    cell: Arc<HeadCell>,
}

impl Default for TrailWriter {
    fn default() -> Self {
        Self::resume(Head::default(), vec![], 0)
    }
}

impl TrailWriter {
    /// Continues a trail with its head and its incomplete tiles.
    pub(super) fn resume(head: Head, open: Vec<Vec<Hash>>, reclaimed: u64) -> Self {
        let cell = Arc::new(HeadCell::default());
        cell.publish(head.clone());
        Self {
            head,
            open,
            bodies: vec![],
            tiles: vec![],
            reclaimed,
            empty_actor: Arc::from(""),
            cell,
        }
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
        self.bodies.push(self.row(body_at(number), body));
        let mut hash = leaf;
        for level in 0.. {
            if self.open.len() == level {
                self.open.push(Vec::with_capacity(TILE_HASHES as usize));
            }
            let Some(open) = self.open.get_mut(level) else {
                break;
            };
            open.push(hash);
            if (open.len() as u64) < TILE_HASHES {
                break;
            }
            hash = root_of_tile(open);
            let full: Bytes = open.concat().into();
            open.clear();
            let at = tile_at(number + 1, level);
            self.tiles.push(self.row(at, full));
        }
        leaf
    }

    fn row(&self, at: RowPosition, content: Bytes) -> Arc<Version> {
        Arc::new(Version {
            at,
            space: Space(0),
            key: content,
            after: None,
            prev: None,
            stamp_ms: 0,
            actor: Arc::clone(&self.empty_actor),
        })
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

    /// Returns at most `max` positions of pruned bodies that are still in history, and whether there are more. The
    /// returned bodies count as removed.
    pub(crate) fn reclaim(&mut self, max: usize) -> (Vec<RowPosition>, bool) {
        let end = self.head.oldest_body.min(self.reclaimed.saturating_add(max as u64));
        let positions = (self.reclaimed..end).map(body_at).collect();
        self.reclaimed = end;
        (positions, self.has_to_reclaim())
    }

    pub(crate) fn has_to_reclaim(&self) -> bool {
        self.reclaimed < self.head.oldest_body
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
pub(super) fn tile_at(records: u64, level: usize) -> RowPosition {
    RowPosition { revision: records as i64, sub: level as u32 }
}

/// The root over the hashes of a tile or a full subtree within a tile.
pub(super) fn root_of_tile(hashes: &[Hash]) -> Hash {
    let mut level = hashes.to_vec();
    while level.len() > 1 {
        level = level
            .chunks(2)
            .map(|pair| match pair {
                [left, right] => node_hash(left, right),
                [alone] => *alone,
                _ => Hash::default(),
            })
            .collect();
    }
    level.first().copied().unwrap_or_default()
}

/// The number of full tiles on all levels of a tree with `size` records.
pub(crate) fn full_tiles(size: u64) -> u64 {
    let mut total = 0;
    let mut of_level = size / TILE_HASHES;
    while of_level > 0 {
        total += of_level;
        of_level /= TILE_HASHES;
    }
    total
}

/// Rebuilds the tree from its incomplete tiles, to check loaded rows.
pub(super) fn tree_of(size: u64, open: &[Vec<Hash>]) -> Option<Tree> {
    let mut roots = Vec::new();
    // The hashes of a tile form full subtrees, largest first, like the leaves of a tree.
    for hashes in open.iter().rev() {
        let mut rest = hashes.as_slice();
        while !rest.is_empty() {
            let most = 1 << rest.len().ilog2();
            let (full, after) = rest.split_at_checked(most)?;
            roots.push(root_of_tile(full));
            rest = after;
        }
    }
    Tree::from_parts(size, roots)
}
