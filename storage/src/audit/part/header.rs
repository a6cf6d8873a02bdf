//! The header of a part: its place in the tree, and where its tiles are.

use std::ops::Range;

use bytes::{Buf as _, BufMut as _};
use meridian_audit::TILE_HASHES;
use meridian_audit::tree::{Hash, Tree, node_hash};

use super::{PartId, Tile};
use crate::audit::subtree::{TILE_LEVELS, end_of, in_compact_range, root_of_tile, with_tile};
use crate::history::packed::Malformed;

const MAGIC: &[u8; 8] = b"MERIDAUD";
const FORMAT: u32 = 1;

/// Magic, format and id.
const START_BYTES: usize = 40;
const ENTRY_BYTES: usize = 48;
const CHECKSUM_BYTES: usize = 4;

#[derive(Clone, Debug)]
pub(in crate::audit) struct Header {
    pub id: PartId,
    /// The tree of all earlier records.
    pub before: Tree,
    pub(super) entries: Vec<Entry>,
}

/// The description of a tile.
#[derive(Clone, Copy, Debug)]
pub(super) struct Entry {
    pub root: Hash,
    pub stored_bytes: u64,
    /// Zero if the bodies were pruned.
    pub content_bytes: u64,
}

impl Header {
    /// The size of the header of a part, in bytes.
    pub fn bytes(id: PartId) -> usize {
        let tiles = ((id.to - id.from) / TILE_HASHES) as usize;
        START_BYTES + id.from.count_ones() as usize * 32 + tiles * ENTRY_BYTES + CHECKSUM_BYTES
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let mut out = start(self.id);
        out.extend(self.before.roots().concat());
        for entry in &self.entries {
            out.extend(entry.root);
            out.put_u64_le(entry.stored_bytes);
            out.put_u64_le(entry.content_bytes);
        }
        out.put_u32_le(crc32fast::hash(&out));
        out
    }

    /// Decodes the header of the part `id` at the beginning of `bytes`.
    pub fn decode(id: PartId, bytes: &[u8]) -> Result<Self, Malformed> {
        const SHORT: Malformed = "the header is too short";
        let header = bytes.get(..Self::bytes(id)).ok_or(SHORT)?;
        let (covered, checksum) = header.split_last_chunk::<CHECKSUM_BYTES>().ok_or(SHORT)?;
        if crc32fast::hash(covered) != u32::from_le_bytes(*checksum) {
            return Err("the checksum of the header does not match");
        }
        let rest = covered.strip_prefix(start(id).as_slice());
        let rest = rest.ok_or("it is another part than its name says")?;

        let (roots, entries) =
            rest.split_at_checked(id.from.count_ones() as usize * 32).ok_or(SHORT)?;
        let before = Tree::from_parts(id.from, roots.as_chunks::<32>().0.to_vec()).ok_or(SHORT)?;
        let entries = entries.as_chunks::<ENTRY_BYTES>().0.iter().map(|entry| {
            let (mut entry, mut root) = (entry.as_slice(), Hash::default());
            entry.copy_to_slice(&mut root);
            Entry { root, stored_bytes: entry.get_u64_le(), content_bytes: entry.get_u64_le() }
        });
        Ok(Self { id, before, entries: entries.collect() })
    }

    /// The tree of the first `size` records, if that is the beginning or end of one of its tiles.
    pub fn tree_at(&self, size: u64) -> Option<Tree> {
        let entries = self.entries.get(..self.position(size)?)?;
        Some(entries.iter().fold(self.before.clone(), |tree, entry| with_tile(&tree, entry.root)))
    }

    /// The root of a subtree of whole tiles that ends in this part, or of one that precedes it in
    /// the compact range.
    pub fn subtree(&self, level: u32, index: u64) -> Option<Hash> {
        let end = end_of(level, index)?;
        if end <= self.id.from {
            return in_compact_range(&self.before, level, index);
        }
        if end > self.id.to || level < TILE_LEVELS {
            return None;
        }
        if level == TILE_LEVELS {
            return Some(self.entries.get(self.position(end - TILE_HASHES)?)?.root);
        }
        let left = self.subtree(level - 1, index * 2)?;
        Some(node_hash(&left, &self.subtree(level - 1, index * 2 + 1)?))
    }

    /// Where the tile that begins with record `first` is, in a part of `part_bytes`.
    pub fn locate(&self, first: u64, part_bytes: u64) -> Result<Range<u64>, Malformed> {
        let (position, entry) = self.entry(first)?;
        let earlier = self.entries.iter().take(position).map(|entry| entry.stored_bytes);
        let start = earlier.fold(Self::bytes(self.id) as u64, u64::saturating_add);
        let end = start.saturating_add(entry.stored_bytes);
        if end <= part_bytes { Ok(start..end) } else { Err("the file ends inside a tile") }
    }

    /// Decodes and verifies the stored bytes of the tile that begins with record `first`.
    pub fn tile(&self, first: u64, stored: &[u8]) -> Result<Tile, Malformed> {
        let (_, entry) = self.entry(first)?;
        let tile = Tile::decode(stored, entry.content_bytes)?;
        let is_pruned = first < self.id.first_body;
        if root_of_tile(&tile.leaves) != entry.root || tile.bodies.is_empty() != is_pruned {
            return Err("the records of a tile do not match its root");
        }
        Ok(tile)
    }

    pub(super) fn entry(&self, first: u64) -> Result<(usize, Entry), Malformed> {
        let found = self.position(first).and_then(|at| Some((at, *self.entries.get(at)?)));
        found.ok_or("a tile is missing")
    }

    /// The number of its tiles before a record.
    fn position(&self, record: u64) -> Option<usize> {
        let records = record.checked_sub(self.id.from)?;
        records.is_multiple_of(TILE_HASHES).then_some((records / TILE_HASHES) as usize)
    }
}

fn start(id: PartId) -> Vec<u8> {
    let mut out = MAGIC.to_vec();
    out.put_u32_le(FORMAT);
    out.put_u32_le(id.tenant.0);
    for number in [id.from, id.first_body, id.to] {
        out.put_u64_le(number);
    }
    out
}
