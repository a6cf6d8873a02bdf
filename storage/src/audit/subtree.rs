//! Arithmetic on the full subtrees of a tree.

use meridian_audit::TILE_HASHES;
use meridian_audit::tree::{Hash, Tree, node_hash};

/// The number of tree levels in a tile: log2 of the hashes in a tile.
pub(super) const TILE_LEVELS: u32 = TILE_HASHES.trailing_zeros();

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

/// The tree without the records after its last full tile.
pub(super) fn whole_tiles(tree: &Tree) -> Tree {
    let size = tree.size() - tree.size() % TILE_HASHES;
    let roots = tree.roots().iter().take(size.count_ones() as usize);
    Tree::from_parts(size, roots.copied().collect()).unwrap_or_default()
}

/// Appends a tile with this root to a tree of whole tiles.
pub(super) fn with_tile(tree: &Tree, root: Hash) -> Tree {
    // A tree whose leaves are the roots of the tiles has the same compact range.
    let tiles = Tree::from_parts(tree.size() / TILE_HASHES, tree.roots().to_vec());
    let mut tiles = tiles.unwrap_or_default();
    tiles.append_leaf(root);
    let size = tiles.size().saturating_mul(TILE_HASHES);
    Tree::from_parts(size, tiles.roots().to_vec()).unwrap_or_default()
}

/// The root of the subtree with `2^level` leaves and this index, if the compact range has it.
pub(super) fn in_compact_range(tree: &Tree, level: u32, index: u64) -> Option<Hash> {
    let count = tree.size().checked_shr(level)?;
    if count.is_multiple_of(2) || count - 1 != index {
        return None;
    }
    tree.roots().get(count.count_ones() as usize - 1).copied()
}

/// The number of the first record after the subtree with `2^level` leaves and this index.
pub(super) fn end_of(level: u32, index: u64) -> Option<u64> {
    index.checked_add(1)?.checked_mul(1u64.checked_shl(level)?)
}

/// The incomplete tiles of a tree, by level, each with less than 256 hashes.
#[derive(Debug, Default)]
pub(crate) struct OpenTiles(Vec<Vec<Hash>>);

impl OpenTiles {
    /// Adds a hash to the tile of a level. If that completes the tile, returns its hashes.
    pub(super) fn push(&mut self, level: usize, hash: Hash) -> Option<Vec<Hash>> {
        if self.0.len() <= level {
            self.0.resize(level + 1, vec![]);
        }
        let open = self.0.get_mut(level)?;
        open.push(hash);
        let is_full = open.len() as u64 == TILE_HASHES;
        is_full.then(|| std::mem::replace(open, Vec::with_capacity(TILE_HASHES as usize)))
    }

    /// Adds a full tile of level 0. Returns it with the higher tiles that it completes, by level.
    pub(crate) fn push_tile(&mut self, leaves: Vec<Hash>) -> Vec<Vec<Hash>> {
        let mut root = root_of_tile(&leaves);
        let mut full = vec![leaves];
        while let Some(tile) = self.push(full.len(), root) {
            root = root_of_tile(&tile);
            full.push(tile);
        }
        full
    }

    /// The tree of `size` records that consists of `before` and these tiles, if there is one.
    pub(super) fn tree(&self, before: &Tree, size: u64) -> Option<Tree> {
        let mut roots = before.roots().to_vec();
        // The hashes of a tile form full subtrees, largest first, like the leaves of a tree.
        for hashes in self.0.iter().rev() {
            let mut rest = hashes.as_slice();
            while !rest.is_empty() {
                let (full, after) = rest.split_at_checked(1 << rest.len().ilog2())?;
                roots.push(root_of_tile(full));
                rest = after;
            }
        }
        Tree::from_parts(size, roots)
    }
}
