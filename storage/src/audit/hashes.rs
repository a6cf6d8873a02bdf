//! The subtree hashes of a trail for proofs, from full tiles and the bodies after the last full tile.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use meridian_audit::TILE_HASHES;
use meridian_audit::proof::Subtrees;
use meridian_audit::tree::{Hash, leaf_hash, node_hash};

use super::grow::{root_of_tile, tile_at};
use super::{STEP_ROWS, Trail};
use crate::fault::Fault;
use crate::row::Series;

/// The number of tree levels in a tile: log2 of the hashes in a tile.
const TILE_LEVELS: u32 = TILE_HASHES.trailing_zeros();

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

    /// Returns the existing hashes of a tile: all hashes of a full tile, or the first hashes of an incomplete one.
    fn tile(&self, level: u32, number: u64) -> Option<Rc<[Hash]>> {
        if let Some(known) = self.tiles.borrow().get(&(level, number)) {
            return Some(Rc::clone(known));
        }
        let found: Rc<[Hash]> = match self.read(level, number) {
            Ok(hashes) => hashes.into(),
            Err(fault) => {
                self.fault.borrow_mut().get_or_insert(fault);
                return None;
            }
        };
        let mut tiles = self.tiles.borrow_mut();
        if tiles.len() >= TILES_KEPT {
            tiles.pop_first();
        }
        tiles.insert((level, number), Rc::clone(&found));
        Some(found)
    }

    fn read(&self, level: u32, number: u64) -> Result<Vec<Hash>, Fault> {
        let size = self.trail.size();
        let each = TILE_HASHES.checked_pow(level).unwrap_or(u64::MAX);
        let end = (number + 1).checked_mul(TILE_HASHES).and_then(|hashes| hashes.checked_mul(each));
        let tenant = self.trail.tenant;
        if let Some(end) = end.filter(|end| *end <= size) {
            let at = tile_at(end, level as usize);
            let series = Series::Tiles.of(tenant);
            let row = self.trail.history.version(series, at)?;
            let row =
                row.ok_or_else(|| self.missing_rows(&format!("tile {number} of level {level}")))?;
            let (hashes, rest) = row.key.as_chunks::<32>();
            if hashes.len() as u64 != TILE_HASHES || !rest.is_empty() {
                return Err(self.missing_rows(&format!("hashes in tile {number} of level {level}")));
            }
            return Ok(hashes.to_vec());
        }
        if level > 0 {
            // An incomplete tile consists of the roots of the full tiles below it.
            let complete = (size / each).saturating_sub(number * TILE_HASHES).min(TILE_HASHES);
            let roots = (0..complete).map(|index| {
                let tile = self.read(level - 1, number * TILE_HASHES + index)?;
                Ok(root_of_tile(&tile))
            });
            return roots.collect();
        }
        let first = number * TILE_HASHES;
        let bodies = self.trail.records(first, STEP_ROWS.min(TILE_HASHES as usize), usize::MAX)?;
        let wanted = size.saturating_sub(first).min(TILE_HASHES);
        if bodies.len() as u64 != wanted || bodies.first().is_some_and(|(at, _)| *at != first) {
            return Err(self.missing_rows(&format!("records from number {first}")));
        }
        Ok(bodies.iter().map(|(_, body)| leaf_hash(body)).collect())
    }

    fn missing_rows(&self, what: &str) -> Fault {
        Fault::Inconsistent {
            what: format!(
                "history has no {what} in the audit trail of tenant {}",
                self.trail.tenant
            ),
        }
    }
}

impl Subtrees for Hashes<'_> {
    fn full(&self, level: u32, index: u64) -> Option<Hash> {
        let (tile_level, inside) = (level / TILE_LEVELS, level % TILE_LEVELS);
        // The subtree is a range of hashes in its tile.
        let first = index.checked_shl(inside)?;
        let tile = self.tile(tile_level, first / TILE_HASHES)?;
        let start = usize::try_from(first % TILE_HASHES).ok()?;
        let run = tile.get(start..start + (1 << inside))?;
        Some(root_of_tile(run))
    }
}
