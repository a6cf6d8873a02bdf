//! The content of one tile in a part, and its compression.

use std::io::{self, Read as _};

use bytes::Bytes;
use meridian_audit::TILE_HASHES;
use meridian_audit::tree::{Hash, leaf_hash};

use crate::history::packed::{Malformed, Memory, Unpacker, put_bytes};

/// The level of zstd. Most of a compressed record are hashes, so higher levels save little.
const COMPRESSION_LEVEL: i32 = 3;

/// 256 consecutive records.
#[derive(Clone, Debug)]
pub(crate) struct Tile {
    pub leaves: Vec<Hash>,
    /// Empty if they were pruned.
    pub bodies: Vec<Bytes>,
}

impl Tile {
    /// Returns the stored bytes, and the size of their content.
    pub(super) fn encode(&self) -> io::Result<(Vec<u8>, u64)> {
        if self.bodies.is_empty() {
            return Ok((self.leaves.concat(), 0));
        }
        let mut content = Vec::new();
        for body in &self.bodies {
            put_bytes(&mut content, body);
        }
        Ok((zstd::bulk::compress(&content, COMPRESSION_LEVEL)?, content.len() as u64))
    }

    /// The inverse of [`Tile::encode`]. The caller compares the leaves with the root of the tile.
    pub(super) fn decode(stored: &[u8], content_bytes: u64) -> Result<Self, Malformed> {
        let tile = if content_bytes == 0 {
            let (leaves, []) = stored.as_chunks::<32>() else {
                return Err("a tile ends inside a hash");
            };
            Self { leaves: leaves.to_vec(), bodies: vec![] }
        } else {
            let bodies = decompress(stored, content_bytes)?;
            Self { leaves: bodies.iter().map(|body| leaf_hash(body)).collect(), bodies }
        };
        if tile.leaves.len() as u64 == TILE_HASHES { Ok(tile) } else { Err("a tile is not full") }
    }
}

fn decompress(stored: &[u8], content_bytes: u64) -> Result<Vec<Bytes>, Malformed> {
    let mut content = Vec::new();
    zstd::Decoder::with_buffer(stored)
        .and_then(|decoder| decoder.take(content_bytes.saturating_add(1)).read_to_end(&mut content))
        .map_err(|_| "a tile cannot be decompressed")?;

    let mut content = Unpacker::new(content.into(), Memory::Shared);
    let bodies = (0..TILE_HASHES).map(|_| content.bytes()).collect::<Result<_, _>>()?;
    if content.is_empty() { Ok(bodies) } else { Err("a tile has data after its last record") }
}
