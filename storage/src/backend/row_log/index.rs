//! The index: the map of all keys, and how much of each segment is still needed.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;

use super::holes::DeadValues;
use super::map::{Changes, Map, Position, Row};
use super::segment::{self, HEADER_BYTES, StoredBatch, StoredValue};
use crate::backend::sled::Database;
use crate::disk::File;
use crate::fault::Fault;

/// All keys, and all segments by number.
#[derive(Default)]
pub struct Index {
    pub map: Map,
    pub segments: BTreeMap<u32, Segment>,
}

/// A file with batches.
pub struct Segment {
    pub file: Arc<dyn File>,
    /// The end of its last batch.
    pub end: u64,
    /// The size of its rows that were not replaced or removed, in bytes.
    live: u64,
    pub dead: DeadValues,
    /// The number of its bytes that use no disk space.
    pub holes: u64,
}

impl Segment {
    /// A segment without batches.
    pub fn new(file: Arc<dyn File>) -> Self {
        Self { file, end: HEADER_BYTES as u64, live: 0, dead: DeadValues::default(), holes: 0 }
    }
}

/// A value. It can be read without a lock, also after its segment was deleted.
pub enum FoundValue {
    Small(Bytes),
    InFile(Arc<dyn File>, StoredValue),
}

impl FoundValue {
    pub fn read(self) -> Result<Bytes, Fault> {
        match self {
            Self::Small(value) => Ok(value),
            Self::InFile(file, value) => {
                let mut bytes = vec![0; value.length as usize];
                file.read_exact_at(&mut bytes, value.offset)?;
                Ok(bytes.into())
            }
        }
    }
}

fn row_bytes(key: &[u8], row: &Row) -> u64 {
    key.len() as u64 + u64::from(row.value.length)
}

fn add_live(segments: &mut BTreeMap<u32, Segment>, key: &[u8], row: &Row) {
    if let Some(segment) = segments.get_mut(&row.segment) {
        segment.live += row_bytes(key, row);
    }
}

impl Index {
    /// The size of all rows that were not replaced or removed, in bytes.
    pub fn live(&self) -> u64 {
        self.segments.values().map(|segment| segment.live).sum()
    }

    /// The disk space of all segments, in bytes.
    pub fn size(&self) -> u64 {
        self.segments.values().map(|segment| segment.end).sum::<u64>() - self.holes()
    }

    /// The size of the holes in all segments, in bytes.
    pub fn holes(&self) -> u64 {
        // A file system that compresses also reports a part of the live rows as holes.
        let holes = |segment: &Segment| segment.holes.min(segment.end.saturating_sub(segment.live));
        self.segments.values().map(holes).sum()
    }

    fn value(&self, row: Row) -> Option<FoundValue> {
        let file = Arc::clone(&self.segments.get(&row.segment)?.file);
        Some(row.small.map_or(FoundValue::InFile(file, row.value), FoundValue::Small))
    }

    /// The value of a key.
    pub fn find(&self, key: &[u8]) -> Result<Option<FoundValue>, Fault> {
        Ok(self.map.get(key)?.and_then(|row| self.value(row)))
    }

    /// The value of a key, if it is this one.
    pub fn find_current(
        &self,
        key: &[u8],
        segment: u32,
        value: StoredValue,
    ) -> Result<Option<FoundValue>, Fault> {
        let row = self.map.get(key)?.filter(|row| (row.segment, row.value) == (segment, value));
        Ok(row.and_then(|row| self.value(row)))
    }

    /// Up to `limit` rows whose keys begin with `prefix`, ascending.
    pub fn range(
        &self,
        prefix: &[u8],
        from: Bound<&[u8]>,
        limit: usize,
    ) -> Result<Vec<(Box<[u8]>, FoundValue)>, Fault> {
        let rows = self.map.range(prefix, from, limit)?.into_iter();
        Ok(rows.filter_map(|(key, row)| Some((key, self.value(row)?))).collect())
    }

    /// Adds a batch of a segment.
    pub fn apply(&mut self, segment: u32, batch: StoredBatch) -> Result<(), Fault> {
        let position = Position { segment, offset: batch.offset, checksum: batch.checksum };
        let changes: Changes = (batch.rows.into_iter())
            .map(|row| (row.key, row.value.map(|value| Row { segment, value, small: row.small })))
            .collect();
        let segments = &mut self.segments;
        if let Some(segment) = segments.get_mut(&segment) {
            segment.end = segment.end.max(batch.end);
        }
        for (key, row) in &changes {
            if let Some(row) = row {
                add_live(segments, key, row);
            }
        }
        self.map.apply(changes, position, &mut |key, row| {
            if let Some(segment) = segments.get_mut(&row.segment) {
                segment.live = segment.live.saturating_sub(row_bytes(key, row));
                segment.dead.add(row.value);
            }
        })
    }

    /// Continues the map in a database with the later batches. Returns false if it does not belong to these segments: it is new or
    /// damaged, or a crash has lost batches that it contains.
    pub fn resume(&mut self, database: Database) -> Result<bool, Fault> {
        let segments = &mut self.segments;
        let loaded = Map::load(database, &mut |key, row| add_live(segments, key, row))?;
        let Some((map, Position { segment: number, offset, checksum })) = loaded else {
            return Ok(false);
        };
        let Some(Segment { file, end, .. }) = self.segments.get(&number) else {
            return Ok(false);
        };
        let last = segment::read_batch(&**file, *end, offset, None, false)?;
        let Some(last) = last.filter(|last| last.checksum == checksum) else {
            return Ok(false);
        };
        self.map = map;
        self.read_batches(number, last.end).map(|()| true)
    }

    /// Replaces the map with an empty one, and fills it from the segments.
    pub fn rebuild(&mut self, map: Map) -> Result<(), Fault> {
        self.map = map;
        for segment in self.segments.values_mut() {
            (segment.live, segment.dead) = (0, DeadValues::default());
        }
        self.read_batches(0, 0)
    }

    /// Adds the batches from an offset in a segment on.
    fn read_batches(&mut self, first: u32, offset: u64) -> Result<(), Fault> {
        let segments = self.segments.range(first..);
        let segments = segments.map(|(number, of)| (*number, Arc::clone(&of.file), of.end));
        for (number, file, end) in segments.collect::<Vec<_>>() {
            let mut at = if number == first { offset } else { HEADER_BYTES as u64 };
            while at < end {
                let Some(batch) = segment::read_batch(&*file, end, at, None, false)? else {
                    let (path, what) = (file.path().to_path_buf(), "a batch is invalid".into());
                    return Err(Fault::Damaged { path, offset: at, what });
                };
                at = batch.end;
                if let Some(database) = self.map.database() {
                    database.reserve_space(map_bytes(&batch))?;
                }
                self.apply(number, batch)?;
            }
        }
        Ok(())
    }
}

/// The approximate size of the rows of a batch in the map, in bytes.
pub fn map_bytes(batch: &StoredBatch) -> u64 {
    let rows = batch.rows.iter();
    rows.map(|row| 48 + row.key.len() + row.small.as_ref().map_or(0, Bytes::len)).sum::<usize>()
        as u64
}
