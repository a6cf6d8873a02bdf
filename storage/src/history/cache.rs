//! The cache of verified blocks, so that repeated reads of old versions do not need the disk.
//!
//! It is limited by size and evicts the least recently used block. Its keys are the hashes of the encoded blocks: a
//! rewritten block has another hash, so lookups never return an outdated block.

use std::collections::BTreeMap;

use parking_lot::Mutex;

use super::block::Block;
use crate::random::HashMap;

/// The approximate size of a cached block in memory, in bytes.
fn cost(block: &Block) -> usize {
    256 + block.packed.len()
}

/// Verified blocks by [`BlockInfo::hash`](super::index::BlockInfo::hash).
#[derive(Debug)]
pub struct Cache {
    bytes_max: usize,
    inner: Mutex<Inner>,
}

#[derive(Debug, Default)]
struct Inner {
    blocks: HashMap<u64, (u64, Block)>,
    by_use: BTreeMap<u64, u64>,
    uses: u64,
    bytes: usize,
}

impl Cache {
    /// Creates a cache of about `bytes_max` bytes.
    pub fn new(bytes_max: usize) -> Self {
        Self { bytes_max, inner: Mutex::default() }
    }

    /// Returns the block with this hash.
    pub fn get(&self, hash: u64) -> Option<Block> {
        let mut inner = self.inner.lock();
        inner.uses += 1;
        let now = inner.uses;
        let (used, block) = inner.blocks.get_mut(&hash)?;
        let last_use = std::mem::replace(used, now);
        let block = block.clone();
        inner.by_use.remove(&last_use);
        inner.by_use.insert(now, hash);
        Some(block)
    }

    /// Caches a block, unless it is larger than an eighth of the cache.
    pub fn put(&self, hash: u64, block: Block) {
        let bytes = cost(&block);
        if bytes > self.bytes_max / 8 {
            return;
        }
        let mut inner = self.inner.lock();
        inner.uses += 1;
        let now = inner.uses;
        if let Some((used, old)) = inner.blocks.insert(hash, (now, block)) {
            inner.by_use.remove(&used);
            inner.bytes -= cost(&old);
        }
        inner.by_use.insert(now, hash);
        inner.bytes += bytes;
        while inner.bytes > self.bytes_max {
            let Some((_, oldest)) = inner.by_use.pop_first() else {
                break;
            };
            if let Some((_, evicted)) = inner.blocks.remove(&oldest) {
                inner.bytes -= cost(&evicted);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_block_unused_for_longest_goes_first() {
        let block = |bytes| Block { packed: vec![0; bytes].into(), ..Block::default() };
        let cache = Cache::new(8 * 266);
        for hash in 0..8 {
            cache.put(hash, block(10));
        }
        assert!(cache.get(0).is_some());
        cache.put(8, block(10));
        assert!(cache.get(0).is_some());
        assert!(cache.get(1).is_none());
        assert!(cache.get(8).is_some());
        assert_eq!(cache.inner.lock().bytes, 8 * 266);
        cache.put(9, block(11));
        assert!(cache.get(9).is_none(), "it is too large for the cache");
    }
}
