//! Loads a trail from its rows and checks that they form the tree described by the facts.

use meridian_audit::TILE_HASHES;
use meridian_audit::tree::{Hash, leaf_hash};
use meridian_core::name::TenantId;

use super::Head;
use super::grow::{TrailWriter, full_tiles, root_of_tile, tree_of};
use crate::fault::Fault;
use crate::row::Version;

/// A trail that is being loaded from its rows, in their order.
#[derive(Debug)]
pub(crate) struct TrailLoader {
    tenant: TenantId,
    head: Head,
    open: Vec<Vec<Hash>>,
    /// The number of the first body, if there are any.
    first_body: Option<u64>,
    bodies: u64,
    tiles: u64,
}

impl TrailLoader {
    /// Begins with the head from the facts.
    pub(crate) fn new(tenant: TenantId, head: Head) -> Self {
        Self { tenant, head, open: vec![], first_body: None, bodies: 0, tiles: 0 }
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
        // Pruned bodies may still exist. From the oldest body on, none may be missing.
        if number >= self.head.oldest_body {
            let expected = self.bodies + self.head.oldest_body.max(first);
            if number != expected {
                return Err(self.inconsistent("a record is missing"));
            }
            self.bodies += 1;
        }
        if number >= size - size % TILE_HASHES {
            self.push(0, leaf_hash(&row.key));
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
        self.tiles += 1;
        // The incomplete tile on the next level begins here.
        let open_from = size - size % each.saturating_mul(TILE_HASHES);
        if row.at.revision as u64 > open_from {
            let level = row.at.sub as usize + 1;
            self.push(level, root_of_tile(hashes));
        }
        Ok(())
    }

    fn push(&mut self, level: usize, hash: Hash) {
        if self.open.len() <= level {
            self.open.resize(level + 1, vec![]);
        }
        if let Some(open) = self.open.get_mut(level) {
            open.push(hash);
        }
    }

    /// Returns the trail if the rows form the tree.
    pub(crate) fn finish(self) -> Result<TrailWriter, Fault> {
        let size = self.head.tree.size();
        if self.bodies != size.saturating_sub(self.head.oldest_body) {
            return Err(self.inconsistent("records are missing"));
        }
        if self.tiles != full_tiles(size) {
            return Err(self.inconsistent("tiles are missing"));
        }
        if tree_of(size, &self.open).as_ref() != Some(&self.head.tree) {
            return Err(self.inconsistent("the rows form a different tree"));
        }
        let reclaimed =
            self.first_body.map_or(self.head.oldest_body, |first| first.min(self.head.oldest_body));
        Ok(TrailWriter::resume(self.head, self.open, reclaimed))
    }
}
