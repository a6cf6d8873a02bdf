//! A part: consecutive full tiles of one trail, compressed and immutable.
//!
//! ```text
//!   part    :=  header  tile*                             all numbers little-endian
//!   header  :=  "MERIDAUD"  format (4)  tenant (4)  from (8)  first body (8)  to (8)
//!               the compact range of the records before `from` (32 for each subtree)
//!               for each tile: root (32)  stored size (8)  size of the content (8), 0 if pruned
//!               CRC-32 of all that (4)
//!   tile    :=  one zstd frame of 256 times: length (varint), record
//!            |  256 leaf hashes                           if the bodies were pruned
//! ```
//!
//! Leaf hashes are computed from the bodies, so they need space only after pruning. Every read
//! compares them with the root of their tile.
//!
//! The compact range links the parts of a trail into a chain: the tree at the end of one is the
//! tree at the beginning of the next. So a state needs only the tree at the end of the last part to
//! identify all of them, and one header yields the root of every subtree that ends in its part.
//!
//! Members cut their parts at different tiles. Two parts can therefore overlap.

mod header;
mod id;
mod tile;

use std::path::PathBuf;

use bytes::Bytes;
use meridian_audit::TILE_HASHES;
use meridian_audit::tree::Tree;
use meridian_core::name::TenantId;

use super::subtree::root_of_tile;
use crate::fault::Fault;
use crate::history::packed::Malformed;

use header::Entry;
pub(super) use header::Header;
pub use id::{PartId, SPAN_RECORDS};
pub(crate) use tile::Tile;

/// A part whose tiles match its header.
#[derive(Clone, Debug)]
pub struct Part {
    pub(super) header: Header,
    bytes: Bytes,
}

impl Part {
    /// Verifies the bytes of a part. `source` names their origin in the error.
    pub fn verify(id: PartId, bytes: Bytes, source: impl Into<PathBuf>) -> Result<Self, Fault> {
        Self::decode(id, bytes).map_err(|what| Fault::damaged(source, what))
    }

    fn decode(id: PartId, bytes: Bytes) -> Result<Self, Malformed> {
        let part = Self { header: Header::decode(id, &bytes)?, bytes };
        let mut size = Header::bytes(id);
        for first in id.records().step_by(TILE_HASHES as usize) {
            let stored = part.stored(first)?;
            part.header.tile(first, stored)?;
            size += stored.len();
        }
        if size == part.bytes.len() { Ok(part) } else { Err("there is data after the last tile") }
    }

    pub fn id(&self) -> PartId {
        self.header.id
    }

    pub fn bytes(&self) -> &Bytes {
        &self.bytes
    }

    /// This part without the bodies before `oldest_body` and the records from `end` on. `end` is
    /// after its first tile.
    pub(super) fn trimmed(self, oldest_body: u64, end: u64) -> Result<Self, Fault> {
        let id = self.id();
        if end >= id.to && id.first_body_for(oldest_body) <= id.first_body {
            return Ok(self);
        }
        let damaged = |what: Malformed| Fault::damaged(id.to_string(), what);
        let mut writer = PartWriter::new(id.tenant, self.header.before.clone());
        for first in (id.from..id.to.min(end)).step_by(TILE_HASHES as usize) {
            let stored = self.stored(first).map_err(damaged)?;
            if first < oldest_body {
                let tile = self.header.tile(first, stored).map_err(damaged)?;
                writer.push(&Tile { bodies: vec![], ..tile })?;
            } else {
                writer.push_stored(self.header.entry(first).map_err(damaged)?.1, stored);
            }
        }
        Ok(writer.finish())
    }

    fn stored(&self, first: u64) -> Result<&[u8], Malformed> {
        let place = self.header.locate(first, self.bytes.len() as u64)?;
        Ok(self.bytes.get(place.start as usize..place.end as usize).unwrap_or_default())
    }
}

/// Creates a part in memory.
pub(super) struct PartWriter {
    header: Header,
    tiles: Vec<u8>,
}

impl PartWriter {
    /// Begins the part after the tree `before`, which has only full tiles.
    pub fn new(tenant: TenantId, before: Tree) -> Self {
        let from = before.size();
        let id = PartId { tenant, to: from, from, first_body: from };
        Self { header: Header { id, before, entries: vec![] }, tiles: vec![] }
    }

    /// The number of the next record.
    pub fn end(&self) -> u64 {
        self.header.id.to
    }

    /// The size of its tiles, in bytes.
    pub fn bytes(&self) -> usize {
        self.tiles.len()
    }

    /// Appends a tile. Pruned tiles come first.
    pub fn push(&mut self, tile: &Tile) -> Result<(), Fault> {
        let failed = |error| Fault::io("compression", self.header.id.to_string(), error);
        let (stored, content_bytes) = tile.encode().map_err(failed)?;
        let root = root_of_tile(&tile.leaves);
        self.push_stored(Entry { root, stored_bytes: stored.len() as u64, content_bytes }, &stored);
        Ok(())
    }

    fn push_stored(&mut self, entry: Entry, stored: &[u8]) {
        let id = &mut self.header.id;
        id.to += TILE_HASHES;
        if entry.content_bytes == 0 {
            id.first_body = id.to;
        }
        self.header.entries.push(entry);
        self.tiles.extend_from_slice(stored);
    }

    pub fn finish(self) -> Part {
        let bytes = [self.header.encode(), self.tiles].concat().into();
        Part { header: self.header, bytes }
    }
}
