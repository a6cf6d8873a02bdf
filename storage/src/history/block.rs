//! Blocks: consecutive versions of one tenant in one value of the backend.
//!
//! The index of the backend needs memory for each value, whatever its size; about 20 rows in each value divide that.
//!
//! ```text
//!  0   rows        4, little endian; at least 1
//!  4   last        the last row's revision (8) and sub (4), little endian
//! 16   the rows, packed (packed.rs), ascending
//! ```

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use meridian_core::name::TenantId;

use super::envelope::{self, CONTENT_BYTES};
use super::index::{BlockInfo, BlockKey};
use super::packed::{Memory, Packer, Unpacker};
use crate::fault::Fault;
use crate::row::{RowPosition, Version};

const HEADER_BYTES: usize = 16;

/// A decoded block.
#[derive(Clone, Debug, Default)]
pub struct Block {
    /// Ascending by `at`.
    pub rows: Vec<Arc<Version>>,
    /// Its approximate size in memory, in bytes.
    pub bytes: usize,
}

impl Block {
    /// The rows at or after `at`.
    pub fn rows_from(&self, at: RowPosition) -> &[Arc<Version>] {
        let first = self.rows.partition_point(|row| row.at < at);
        self.rows.get(first..).unwrap_or_default()
    }
}

/// An encoded block, and its row in the backend.
#[derive(Debug)]
pub struct Packed {
    pub block: BlockKey,
    pub info: BlockInfo,
    pub key: Bytes,
    pub value: Bytes,
}

/// Encodes rows, ascending by tenant and position, into blocks.
pub struct BlockWriter {
    /// The key of the current block and its last row, if it has rows.
    range: Option<(BlockKey, RowPosition)>,
    rows: usize,
    packer: Packer,
}

impl Default for BlockWriter {
    fn default() -> Self {
        Self { range: None, rows: 0, packer: Packer::new(Vec::new()).with_prefixes() }
    }
}

impl BlockWriter {
    /// Adds a row. Returns the previous block if this row begins a new one.
    pub fn push(&mut self, tenant: TenantId, row: &Version) -> Option<Packed> {
        let fits = has_room(self.packer.bytes().len(), row);
        let closed = match self.range {
            Some(((current, _), _)) if current == tenant && fits => None,
            _ => self.finish(),
        };
        self.packer.push(row);
        self.rows += 1;
        let first = self.range.map_or((tenant, row.at), |(first, _)| first);
        self.range = Some((first, row.at));
        closed
    }

    /// Returns the current block, if it has rows.
    pub fn finish(&mut self) -> Option<Packed> {
        let (block, last) = self.range.take()?;
        let rows = std::mem::take(&mut self.rows);
        let content = [
            &(rows as u32).to_le_bytes()[..],
            &last.revision.to_le_bytes(),
            &last.sub.to_le_bytes(),
            self.packer.bytes(),
        ]
        .concat();
        // The next block uses the same buffer.
        self.packer.raw().clear();
        self.packer.forget_previous();
        let key = envelope::block_key(block.0, block.1);
        let value = envelope::wrap(&key, &content);
        let info = BlockInfo::new(&key, &value, rows, last);
        Some(Packed { block, info, key, value })
    }
}

/// Whether a block of `bytes` has room for a row.
pub fn has_room(bytes: usize, row: &Version) -> bool {
    bytes + row_bytes(row) <= CONTENT_BYTES
}

/// The approximate size of a row in a block, rounded up, in bytes.
pub fn row_bytes(row: &Version) -> usize {
    row.key.len() + row.actor.len() + row.after.as_ref().map_or(0, |kv| kv.value.len()) + 40
}

/// The header of a block.
#[derive(Clone, Copy, Debug)]
pub struct Header {
    pub rows: usize,
    /// The last row.
    pub last: RowPosition,
}

/// Verifies a block and returns its header and packed rows.
pub fn header(dir: &Path, key: &[u8], value: &Bytes) -> Result<(Header, Bytes), Fault> {
    let content = envelope::unwrap(dir, key, value)?;
    let parsed = content.split_first_chunk::<HEADER_BYTES>().and_then(|(header, _)| {
        let (rows, rest) = header.split_first_chunk::<4>()?;
        let (revision, sub) = rest.split_first_chunk::<8>()?;
        let last = RowPosition {
            revision: i64::from_le_bytes(*revision),
            sub: u32::from_le_bytes(sub.try_into().ok()?),
        };
        Some(Header { rows: u32::from_le_bytes(*rows) as usize, last })
    });
    match parsed {
        Some(header) if header.rows > 0 => Ok((header, content.slice(HEADER_BYTES..))),
        _ => Err(Fault::damaged(dir, "a block has no rows")),
    }
}

/// Verifies a block and passes its rows to `each` in order.
pub fn read(
    dir: &Path,
    key: &[u8],
    value: &Bytes,
    memory: Memory,
    each: &mut dyn FnMut(Version) -> Result<(), Fault>,
) -> Result<Header, Fault> {
    let (header, rows) = header(dir, key, value)?;
    let Some((_, first)) = envelope::parse_block_key(key) else {
        return Err(Fault::damaged(dir, "a key is not the key of a block"));
    };
    let mut unpacker = Unpacker::new(rows, memory).with_prefixes();
    let mut last: Option<RowPosition> = None;
    for _ in 0..header.rows {
        let row = unpacker.row().map_err(|what| Fault::damaged(dir, what))?;
        let in_order = last.map_or(row.at == first, |last| last < row.at);
        if !in_order {
            return Err(Fault::damaged(dir, "the rows of a block are out of order"));
        }
        last = Some(row.at);
        each(row)?;
    }
    if !unpacker.is_empty() || last != Some(header.last) {
        let what = "a block does not end with the last row in its header";
        return Err(Fault::damaged(dir, what));
    }
    Ok(header)
}

/// Verifies and decodes a block.
pub fn load(dir: &Path, key: &[u8], value: &Bytes) -> Result<Block, Fault> {
    let mut block = Block { rows: Vec::new(), bytes: value.len() };
    read(dir, key, value, Memory::Shared, &mut |row| {
        // Keys can be much longer than their part of the value.
        block.bytes += row.key.len();
        block.rows.push(Arc::new(row));
        Ok(())
    })?;
    Ok(block)
}
