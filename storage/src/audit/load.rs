//! Loads a trail from its rows and checks that they form the tree described by the facts.

use std::collections::VecDeque;

use meridian_audit::TILE_HASHES;
use meridian_audit::tree::{Tree, leaf_hash};
use meridian_core::name::TenantId;

use super::Head;
use super::grow::TrailWriter;
use super::subtree::{OpenTiles, root_of_tile, with_tile};
use crate::fault::Fault;
use crate::row::{RowPosition, Version};

/// A trail that is being loaded from its rows, in their order.
#[derive(Debug)]
pub(crate) struct TrailLoader {
    tenant: TenantId,
    head: Head,
    /// For a trail with parts, the tree of these and of the tiles after them.
    closed: Tree,
    open: OpenTiles,
    /// The number of the first body, if there are any.
    first_body: Option<u64>,
    bodies: u64,
    tiles: VecDeque<RowPosition>,
}

impl TrailLoader {
    /// Begins with the head from the facts.
    pub(crate) fn new(tenant: TenantId, head: Head) -> Self {
        Self {
            tenant,
            closed: head.sealed.clone(),
            head,
            open: OpenTiles::default(),
            first_body: None,
            bodies: 0,
            tiles: VecDeque::new(),
        }
    }

    fn inconsistent(&self, what: &str) -> Fault {
        let tenant = self.tenant;
        Fault::Inconsistent { what: format!("the audit trail of tenant {tenant}: {what}") }
    }

    /// Adds a body.
    pub(crate) fn body(&mut self, row: &Version) -> Result<(), Fault> {
        let size = self.head.tree.size();
        let number = row.at.revision as u64;
        let first = *self.first_body.get_or_insert(number);
        if number >= size {
            return Err(self.inconsistent("a record has a number above the size of the tree"));
        }
        // Pruned and sealed bodies may still exist. After them, none may be missing.
        if number >= self.head.first_row() {
            let expected = self.bodies + self.head.first_row().max(first);
            if number != expected {
                return Err(self.inconsistent("a record is missing"));
            }
            self.bodies += 1;
        }
        if number >= size - size % TILE_HASHES {
            self.open.push(0, leaf_hash(&row.key));
        }
        Ok(())
    }

    /// Adds a full tile.
    pub(crate) fn tile(&mut self, row: &Version) -> Result<(), Fault> {
        let size = self.head.tree.size();
        let (hashes, rest) = row.key.as_chunks::<32>();
        let is_full = hashes.len() as u64 == TILE_HASHES && rest.is_empty();
        let each = TILE_HASHES.checked_pow(row.at.sub.saturating_add(1));
        let Some(each) = each.filter(|_| is_full && row.at.revision as u64 <= size) else {
            return Err(self.inconsistent("a tile does not belong to the tree"));
        };
        self.tiles.push_back(row.at);

        if self.head.has_parts() {
            if self.head.needs_tile(row.at) {
                self.closed = with_tile(&self.closed, root_of_tile(hashes));
            }
            return Ok(());
        }
        // The incomplete tile on the next level begins here.
        let open_from = size - size % each.saturating_mul(TILE_HASHES);
        if row.at.revision as u64 > open_from {
            self.open.push(row.at.sub as usize + 1, root_of_tile(hashes));
        }
        Ok(())
    }

    /// Returns the trail if the rows form the tree.
    pub(crate) fn finish(self) -> Result<TrailWriter, Fault> {
        let (size, first_row) = (self.head.tree.size(), self.head.first_row());
        if self.bodies != size.saturating_sub(first_row) {
            return Err(self.inconsistent("records are missing"));
        }
        let tiles = self.tiles.iter().filter(|at| self.head.needs_tile(**at));
        if tiles.count() as u64 != self.head.needed_tiles() {
            return Err(self.inconsistent("tiles are missing"));
        }
        if self.open.tree(&self.closed, size).as_ref() != Some(&self.head.tree) {
            return Err(self.inconsistent("the rows form a different tree"));
        }
        let reclaimed = self.first_body.map_or(first_row, |first| first.min(first_row));
        Ok(TrailWriter::resume(self.head, self.open, reclaimed, self.tiles))
    }
}
