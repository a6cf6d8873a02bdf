//! The subtree hashes of a trail for proofs, from parts, full tiles and the newest bodies.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use meridian_audit::TILE_HASHES;
use meridian_audit::proof::Subtrees;
use meridian_audit::tree::{Hash, leaf_hash, node_hash};

use super::Trail;
use super::grow::tile_at;
use super::subtree::{TILE_LEVELS, end_of, in_compact_range, root_of_tile};
use crate::fault::Fault;
use crate::row::Series;

/// The maximum number of tiles cached during a proof. A proof walks along two edges of the tree.
const TILES_KEPT: usize = 64;

/// The tiles read for one proof. Not shared between threads.
pub(super) struct Hashes<'a> {
    trail: &'a Trail,
    tiles: RefCell<BTreeMap<(u32, u64), Rc<[Hash]>>>,
    fault: RefCell<Option<Fault>>,
}

impl<'a> Hashes<'a> {
    pub(super) fn new(trail: &'a Trail) -> Self {
        Self { trail, tiles: RefCell::default(), fault: RefCell::default() }
    }

    /// Returns the result, or the first fault that occurred while it was computed.
    pub(super) fn finish<T>(&self, answer: T) -> Result<T, Fault> {
        match self.fault.take() {
            Some(fault) => Err(fault),
            None => Ok(answer),
        }
    }

    /// The hash of a record.
    pub(super) fn leaf(&self, number: u64) -> Option<Hash> {
        self.full(0, number)
    }

    /// The root hash of the tree of the first `size` records.
    pub(super) fn root(&self, size: u64) -> Option<Hash> {
        let mut from = 0;
        let mut roots = vec![];
        let mut rest = size;
        while rest > 0 {
            let level = rest.ilog2();
            roots.push(self.full(level, from >> level)?);
            from += 1 << level;
            rest -= 1 << level;
        }
        let mut smallest_first = roots.into_iter().rev();
        let last = smallest_first.next().unwrap_or_else(meridian_audit::tree::empty_root);
        Some(smallest_first.fold(last, |right, left| node_hash(&left, &right)))
    }

    /// The root of a subtree that ends with the record before `end`.
    fn subtree(&self, level: u32, index: u64, end: u64) -> Result<Hash, Fault> {
        let Trail { tenant, head, parts, .. } = self.trail;
        let known = |tree| in_compact_range(tree, level, index);
        if let Some(root) = known(&head.tree).or_else(|| known(&head.sealed)) {
            return Ok(root);
        }
        if level >= TILE_LEVELS && end <= head.sealed.size() {
            return parts.subtree(*tenant, level, index);
        }

        // The subtree is a range of hashes in its tile.
        let (tile_level, inside) = (level / TILE_LEVELS, level % TILE_LEVELS);
        let first = index << inside;
        let tile = self.tile(tile_level, first / TILE_HASHES)?;
        let start = (first % TILE_HASHES) as usize;
        if let Some(hashes) = tile.get(start..start + (1 << inside)) {
            return Ok(root_of_tile(hashes));
        }
        if tile_level == 0 {
            let what = format!("the audit trail of tenant {tenant} has no record {}", end - 1);
            return Err(Fault::Inconsistent { what });
        }

        let left = self.subtree(level - 1, index * 2, end - (1 << (level - 1)))?;
        Ok(node_hash(&left, &self.subtree(level - 1, index * 2 + 1, end)?))
    }

    /// The hashes of a tile. Empty above level 0 if the tile is not stored.
    fn tile(&self, level: u32, number: u64) -> Result<Rc<[Hash]>, Fault> {
        if let Some(known) = self.tiles.borrow().get(&(level, number)) {
            return Ok(Rc::clone(known));
        }
        let found: Rc<[Hash]> = self.read(level, number)?.into();
        let mut tiles = self.tiles.borrow_mut();
        if tiles.len() >= TILES_KEPT {
            tiles.pop_first();
        }
        tiles.insert((level, number), Rc::clone(&found));
        Ok(found)
    }

    fn read(&self, level: u32, number: u64) -> Result<Vec<Hash>, Fault> {
        let Trail { tenant, history, parts, .. } = self.trail;
        let end = end_of((level + 1) * TILE_LEVELS, number).filter(|end| *end <= self.trail.size());
        if let Some(end) = end
            && let Some(row) =
                history.version(Series::Tiles.of(*tenant), tile_at(end, level as usize))?
        {
            return Ok(row.key.as_chunks().0.to_vec());
        }
        if level > 0 {
            return Ok(vec![]);
        }

        let first = number * TILE_HASHES;
        if end.is_some() {
            return Ok(parts.tile(*tenant, first)?.leaves);
        }
        let bodies = self.trail.records(first, TILE_HASHES as usize, usize::MAX)?;
        let in_order = bodies.iter().zip(first..).take_while(|((found, _), at)| found == at);
        Ok(in_order.map(|((_, body), _)| leaf_hash(body)).collect())
    }
}

impl Subtrees for Hashes<'_> {
    fn full(&self, level: u32, index: u64) -> Option<Hash> {
        let end = end_of(level, index).filter(|end| *end <= self.trail.size())?;
        match self.subtree(level, index, end) {
            Ok(root) => Some(root),
            Err(fault) => {
                self.fault.borrow_mut().get_or_insert(fault);
                None
            }
        }
    }
}
