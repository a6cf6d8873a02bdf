//! The ordered map from each key to its row: where the value is, and small values themselves.
//!
//! ```text
//!   key in sled      value
//!   'k' key          segment (4)  offset (8)  length (4)  the value, if it is small
//!   'p'              the last batch in the map: segment (4)  offset (8)  checksum (4); the sum of the hashes of all rows (8)
//! ```
//!
//! All numbers are little-endian. A batch changes its rows and `'p'` at once.
//!
//! The map is in memory instead where sled has no use or cannot run: for temporary rows, a stopped member, a simulated disk, and
//! until the next start after sled has failed.

use std::collections::BTreeMap;
use std::ops::Bound;

use bytes::{Buf, BufMut, Bytes};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::segment::StoredValue;
use crate::backend::sled::Database;
use crate::fault::Fault;

const ROW: u8 = b'k';
const POSITION: &[u8] = b"p";

/// The row of a key.
#[derive(Clone, PartialEq, Eq)]
pub struct Row {
    pub segment: u32,
    pub value: StoredValue,
    /// The value, if it is small and was at hand.
    pub small: Option<Bytes>,
}

/// Identifies the last batch that a map contains.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Position {
    pub segment: u32,
    pub offset: u64,
    pub checksum: u32,
}

/// The changes of a batch: the last row of each key.
pub type Changes = BTreeMap<Box<[u8]>, Option<Row>>;

pub enum Map {
    Sled {
        database: Database,
        /// The sum of the hashes of all rows.
        sum: u64,
    },
    Memory(BTreeMap<Box<[u8]>, Row>),
}

impl Default for Map {
    fn default() -> Self {
        Self::Memory(BTreeMap::new())
    }
}

impl Map {
    /// An empty map in an empty database.
    pub fn new(database: Database) -> Self {
        Self::Sled { database, sum: 0 }
    }

    /// The map in a database, and its last batch. Passes each row to `each`. `None` if rows are missing or wrong: sled skips what it
    /// cannot read.
    pub fn load(
        database: Database,
        each: &mut dyn FnMut(&[u8], &Row),
    ) -> Result<Option<(Self, Position)>, Fault> {
        let mut sum = 0u64;
        let stored = database.with(|db| {
            for found in db.scan_prefix([ROW]) {
                let (key, value) = found?;
                sum = sum.wrapping_add(hash(&key, &value));
                each(key.get(1..).unwrap_or_default(), &decode(&value)?);
            }
            db.get(POSITION)
        })?;
        let position = stored.and_then(|stored| decode_position(&stored));
        let position = position.filter(|(_, expected)| *expected == sum);
        Ok(position.map(|(position, _)| (Self::Sled { database, sum }, position)))
    }

    pub fn get(&self, key: &[u8]) -> Result<Option<Row>, Fault> {
        match self {
            Self::Sled { database, .. } => {
                database.with(|db| db.get(stored_key(key))?.map(|row| decode(&row)).transpose())
            }
            Self::Memory(rows) => Ok(rows.get(key).cloned()),
        }
    }

    /// Up to `limit` rows whose keys begin with `prefix`, ascending.
    pub fn range(
        &self,
        prefix: &[u8],
        from: Bound<&[u8]>,
        limit: usize,
    ) -> Result<Vec<(Box<[u8]>, Row)>, Fault> {
        match self {
            Self::Sled { database, .. } => database.with(|db| {
                let mut rows = vec![];
                for found in db.range((from.map(stored_key), Bound::Unbounded)).take(limit) {
                    let (key, row) = found?;
                    match key.strip_prefix(&[ROW]).filter(|key| key.starts_with(prefix)) {
                        Some(key) => rows.push((key.into(), decode(&row)?)),
                        None => break,
                    }
                }
                Ok(rows)
            }),
            Self::Memory(rows) => {
                let rows = rows.range::<[u8], _>((from, Bound::Unbounded));
                let rows = rows.take_while(|(key, _)| key.starts_with(prefix)).take(limit);
                Ok(rows.map(|(key, row)| (key.clone(), row.clone())).collect())
            }
        }
    }

    /// Applies a batch. Passes each row that it replaces or removes to `replaced`.
    pub fn apply(
        &mut self,
        changes: Changes,
        position: Position,
        replaced: &mut dyn FnMut(&[u8], &Row),
    ) -> Result<(), Fault> {
        match self {
            Self::Sled { database, sum } => database.with(|db| {
                let mut batch = sled::Batch::default();
                for (key, row) in &changes {
                    let stored = stored_key(key);
                    if let Some(before) = db.get(&stored)? {
                        *sum = sum.wrapping_sub(hash(&stored, &before));
                        replaced(key, &decode(&before)?);
                    }
                    match row.as_ref().map(encode) {
                        Some(row) => {
                            *sum = sum.wrapping_add(hash(&stored, &row));
                            batch.insert(stored, row);
                        }
                        None => batch.remove(stored),
                    }
                }
                batch.insert(POSITION, encode_position(position, *sum));
                db.apply_batch(batch)
            }),
            Self::Memory(rows) => {
                for (key, row) in changes {
                    if let Some(before) = rows.remove(&key) {
                        replaced(&key, &before);
                    }
                    rows.extend(row.map(|row| (key, row)));
                }
                Ok(())
            }
        }
    }

    /// The database, if the map is in one.
    pub fn database(&self) -> Option<&Database> {
        match self {
            Self::Sled { database, .. } => Some(database),
            Self::Memory(_) => None,
        }
    }
}

fn stored_key(key: &[u8]) -> Vec<u8> {
    [&[ROW], key].concat()
}

fn hash(key: &[u8], row: &[u8]) -> u64 {
    xxh3_64_with_seed(row, xxh3_64(key))
}

fn encode(row: &Row) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(16);
    bytes.put_u32_le(row.segment);
    bytes.put_u64_le(row.value.offset);
    bytes.put_u32_le(row.value.length);
    bytes.put_slice(row.small.as_deref().unwrap_or_default());
    bytes
}

fn decode(bytes: &[u8]) -> sled::Result<Row> {
    let Some((mut place, small)) = bytes.split_at_checked(16) else {
        return Err(sled::Error::Unsupported("a row is too short".into()));
    };
    let segment = place.get_u32_le();
    let value = StoredValue { offset: place.get_u64_le(), length: place.get_u32_le() };
    Ok(Row { segment, value, small: (!small.is_empty()).then(|| Bytes::copy_from_slice(small)) })
}

fn encode_position(position: Position, sum: u64) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(24);
    bytes.put_u32_le(position.segment);
    bytes.put_u64_le(position.offset);
    bytes.put_u32_le(position.checksum);
    bytes.put_u64_le(sum);
    bytes
}

fn decode_position(mut bytes: &[u8]) -> Option<(Position, u64)> {
    let segment = bytes.try_get_u32_le().ok()?;
    let (offset, checksum) = (bytes.try_get_u64_le().ok()?, bytes.try_get_u32_le().ok()?);
    Some((Position { segment, offset, checksum }, bytes.try_get_u64_le().ok()?))
}
