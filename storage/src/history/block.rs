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

use bytes::{Buf, BufMut, Bytes};
use meridian_core::name::TenantId;

use super::envelope::{self, CONTENT_BYTES};
use super::index::{BlockInfo, BlockKey};
use super::packed::{Memory, Packer, Unpacker};
use crate::fault::Fault;
use crate::row::{RowPosition, Version};

const HEADER_BYTES: usize = 16;
/// The size of both headers before the rows.
const ROWS_OFFSET: usize = envelope::HEADER_BYTES + HEADER_BYTES;

/// A block exceeds [`CONTENT_BYTES`] to have this many rows, but not [`LARGE_BYTES`]. Each block costs a write to sled, and a system call
/// when it is read.
const LARGE_ROWS: usize = 8;
const LARGE_BYTES: usize = 24 << 10;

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
        let fits = has_room(self.packer.bytes().len().saturating_sub(ROWS_OFFSET), row);
        let closed = match self.range {
            Some(((current, _), _)) if current == tenant && fits => None,
            _ => self.finish(),
        };
        if self.rows == 0 {
            let value = self.packer.raw();
            value.reserve_exact(ROWS_OFFSET + bytes_max(row).max(row_bytes(row)));
            value.resize(ROWS_OFFSET, 0);
        }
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
        let mut value = std::mem::take(self.packer.raw());
        // A batch can have the small blocks of thousands of tenants.
        value.shrink_to_fit();
        let mut header = value.get_mut(envelope::HEADER_BYTES..ROWS_OFFSET)?;
        header.put_u32_le(rows as u32);
        header.put_i64_le(last.revision);
        header.put_u32_le(last.sub);
        self.packer.forget_previous();
        let key = envelope::block_key(block.0, block.1);
        let value = envelope::wrap_in_place(&key, value);
        let info = BlockInfo::new(&key, &value, rows, last);
        Some(Packed { block, info, key, value })
    }
}

/// Whether a block of `bytes` has room for a row.
pub fn has_room(bytes: usize, row: &Version) -> bool {
    bytes + row_bytes(row) <= bytes_max(row)
}

/// The size up to which a block takes such a row.
fn bytes_max(row: &Version) -> usize {
    (LARGE_ROWS * row_bytes(row)).clamp(CONTENT_BYTES, LARGE_BYTES)
}

/// The approximate size of a row in a block, rounded up, in bytes.
pub fn row_bytes(row: &Version) -> usize {
    row.key.len() + row.actor.len() + row.after.as_ref().map_or(0, |kv| kv.value.len()) + 40
}

/// A block whose checksum was verified. Its rows are decoded when they are read. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct Block {
    pub first: RowPosition,
    pub last: RowPosition,
    /// The number of rows.
    pub rows: usize,
    pub packed: Bytes,
}

impl Block {
    /// Verifies a value of the backend. `dir` is the path in errors.
    pub fn open(dir: &Path, key: &[u8], value: &Bytes) -> Result<Self, Fault> {
        let mut packed = envelope::unwrap(dir, key, value)?;
        let Some((_, first)) = envelope::parse_block_key(key) else {
            return Err(Fault::damaged(dir, "a key is not the key of a block"));
        };
        let header = (packed.try_get_u32_le(), packed.try_get_i64_le(), packed.try_get_u32_le());
        let (Ok(rows @ 1..), Ok(revision), Ok(sub)) = header else {
            return Err(Fault::damaged(dir, "a block has no rows"));
        };
        Ok(Self { first, last: RowPosition { revision, sub }, rows: rows as usize, packed })
    }

    /// The wanted rows, ascending. The caller must stop at the first error.
    pub fn read(
        &self,
        dir: &Path,
        memory: Memory,
        is_wanted: impl Fn(RowPosition) -> bool,
    ) -> impl Iterator<Item = Result<Version, Fault>> {
        let mut unpacker = Unpacker::new(self.packed.clone(), memory).with_prefixes();
        let mut previous = None;
        let mut next = move |is_last: bool| {
            let (at, row) = unpacker.row_if(&is_wanted)?;
            if !previous.replace(at).map_or(at == self.first, |previous| previous < at) {
                return Err("the rows of a block are out of order");
            }
            if is_last && !(unpacker.is_empty() && at == self.last) {
                return Err("a block does not end with the last row in its header");
            }
            Ok(row)
        };
        let rows = (1..=self.rows).filter_map(move |row| next(row == self.rows).transpose());
        rows.map(move |row| row.map_err(|what| Fault::damaged(dir, what)))
    }
}
