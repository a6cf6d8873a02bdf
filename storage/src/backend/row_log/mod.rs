//! The backend on disk: an ordered map in sled, whose values are in append-only files.
//!
//! ```text
//!   00000007.rows   [batch][batch][batch]...      complete and flushed; the oldest segment is emptied first
//!   00000008.rows   [batch][batch][batch]...
//!   00000009.rows   [batch][batch]                the newest segment, to which batches are appended
//!
//!   map/            key -> segment, offset, length, and the value if it is small         sled
//! ```
//!
//! - sled needs several times the size of large values, in memory and on disk. So it gets their location.
//! - A batch is appended first, and then applied to the map. Only the segments are flushed: opening continues the map with the batches
//!   that it lacks. A map that is missing, damaged or ahead of the segments is built again from their keys. So no fault of sled loses a
//!   row or stops a member.
//! - A value that is replaced or removed stays in its file. [`holes`] and [`reclaim`] release its space.
//! - A segment is flushed before the next one begins. So a crash can only lose the last batches of the newest segment.
//!   Opening keeps all batches up to the first incomplete one. If that one was flushed, the store is damaged.
//! - After a failed flush, the kernel may have dropped what was written, and reports success the next time. So the store fails from then
//!   on, and opening writes again what is not known to be flushed.
//! - Values are not verified here. Each has a checksum of the version store ([`crate::history`]), which also detects that
//!   one is missing.
//!
//! One thread writes. Reads wait for it only while it updates the index.

mod holes;
mod index;
mod map;
mod open;
mod reclaim;
mod segment;
#[cfg(test)]
mod tests;

use std::fmt;
use std::ops::Bound;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use parking_lot::{Mutex, RwLock};

use self::index::{Index, Segment};
use self::map::Map;
use super::{Backend, Edit, RowVisitor, Step};
use crate::disk::{Disk, File, Lock};
use crate::fault::Fault;

pub use self::open::is_unused;

/// The name of the file that is locked while a map is open. It is empty.
pub const LOCK: &str = "lock";

/// The directory of the map.
const MAP: &str = "map";

/// The largest size at which a segment ends, in bytes.
const SEGMENT_BYTES_MAX: u64 = 64 << 20;
/// A segment ends at this part of the size of all rows: small stores use little space, and large ones few files.
const SEGMENTS_PER_STORE: u64 = 8;

/// Disk space is reserved in steps of this size, in bytes.
const RESERVED_STEP: u64 = 1 << 20;

/// The number of rows that a scan looks up at a time.
const SCAN_ROWS: usize = 256;

/// How a map uses its directory.
#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// The smallest size at which a segment ends, in bytes.
    pub segment_bytes_min: u64,
    /// Whether the rows are not needed after the map is closed: nothing is flushed, and the directory is deleted in the end.
    pub is_temporary: bool,
}

impl Default for Options {
    fn default() -> Self {
        Self { segment_bytes_min: 4 << 20, is_temporary: false }
    }
}

/// An ordered map with its values in append-only files.
pub struct RowLog {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    options: Options,
    /// Locked before the index.
    writer: Mutex<Writer>,
    index: RwLock<Index>,
    /// The first flush that failed.
    failure: OnceLock<String>,
    _lock: Lock,
}

/// The end of the newest segment.
struct Writer {
    segment: u32,
    file: Arc<dyn File>,
    end: u64,
    /// The segment is flushed up to this offset.
    flushed: u64,
    /// The number of the next batch.
    batch: u64,
    /// Disk space is reserved up to this offset.
    reserved: u64,
    /// The first batch of the oldest segment whose rows were not moved yet.
    moved_until: u64,
}

impl fmt::Debug for RowLog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RowLog").field("dir", &self.dir).finish_non_exhaustive()
    }
}

impl RowLog {
    /// The size at which a segment ends if all rows together have `live` bytes.
    fn segment_bytes(&self, live: u64) -> u64 {
        let largest = SEGMENT_BYTES_MAX.max(self.options.segment_bytes_min);
        (live / SEGMENTS_PER_STORE).clamp(self.options.segment_bytes_min, largest)
    }

    /// Fails if a flush has failed before.
    fn check(&self) -> Result<(), Fault> {
        let poisoned =
            |cause: &String| Fault::Poisoned { part: "the version store", cause: cause.clone() };
        self.failure.get().map_or(Ok(()), |cause| Err(poisoned(cause)))
    }

    /// Reads the index. If sled fails, the read is repeated without it.
    fn look_up<T>(&self, read: impl Fn(&Index) -> Result<T, Fault>) -> Result<T, Fault> {
        let result = read(&self.index.read());
        result.or_else(|fault| {
            let mut index = self.index.write();
            self.leave_sled(&mut index, &fault)?;
            read(&index)
        })
    }

    /// Keeps the map in memory until the next start, because sled has failed.
    fn leave_sled(&self, index: &mut Index, why: &Fault) -> Result<(), Fault> {
        self.check()?;
        if index.map.database().is_none() {
            return Ok(());
        }
        open::discard_map(&*self.disk, &self.dir, why);
        // A part of the map must not be taken for all of it.
        index.rebuild(Map::default()).inspect_err(|fault| {
            self.failure.get_or_init(|| fault.to_string());
        })
    }

    /// Flushes a file or a directory, unless the rows are temporary.
    fn sync(&self, flush: impl FnOnce() -> Result<(), Fault>) -> Result<(), Fault> {
        if self.options.is_temporary {
            return Ok(());
        }
        self.check()?;
        if let Err(fault) = flush() {
            self.failure.get_or_init(|| fault.to_string());
        }
        self.check()
    }

    /// Ends the newest segment, and begins the next one.
    fn begin_segment(&self, writer: &mut Writer) -> Result<(), Fault> {
        // Releases the reserved space after the end. If there is no space for the next segment, this one continues.
        writer.file.truncate(writer.end)?;
        writer.reserved = writer.end;
        self.sync(|| writer.file.sync_data())?;
        writer.flushed = writer.end;
        let number = writer.segment + 1;
        let file = segment::create(&*self.disk, &self.dir, number, writer.batch)?;
        self.sync(|| file.sync_all().and_then(|()| self.disk.sync_dir(&self.dir)))?;
        writer.segment = number;
        writer.file = Arc::clone(&file);
        writer.end = segment::HEADER_BYTES as u64;
        writer.flushed = writer.end;
        writer.reserved = 0;
        self.index.write().segments.insert(number, Segment::new(file));
        self.punch_holes()
    }

    /// Reserves disk space for `bytes` more in the newest segment, or ends it and begins the next one.
    fn make_room(&self, writer: &mut Writer, bytes: u64) -> Result<(), Fault> {
        self.check()?;
        let is_empty = writer.end <= segment::HEADER_BYTES as u64;
        let needed = writer.end.saturating_add(bytes);
        if !is_empty && needed > self.segment_bytes(self.index.read().live()) {
            self.begin_segment(writer)?;
        }
        let needed = writer.end.saturating_add(bytes);
        if needed > writer.reserved {
            let allocate = |size| writer.file.allocate(size).map(|()| size);
            // The last free bytes may be what a batch of deletions needs.
            let reserved = allocate(needed.saturating_add(RESERVED_STEP));
            writer.reserved = reserved.or_else(|_| allocate(needed))?;
        }
        Ok(())
    }

    /// Appends a batch. Returns its size.
    fn append(&self, writer: &mut Writer, edits: &[Edit]) -> Result<u64, Fault> {
        // The size of the header does not depend on its content, which `make_room` may change.
        let length = segment::size(edits);
        self.make_room(writer, length)?;
        let encoded = segment::encode(writer.batch, writer.flushed, edits).ok_or_else(|| {
            Fault::Inconsistent { what: "a batch for the version store is too large".into() }
        })?;
        let batch = segment::stored_batch(edits, &encoded, writer.end, writer.flushed);
        segment::write(&*writer.file, writer.end, &encoded, edits)?;
        writer.end += length;
        writer.batch += 1;
        let mut index = self.index.write();
        let database = index.map.database();
        let reserved = database.map_or(Ok(()), |of| of.reserve_space(index::map_bytes(&batch)));
        if let Err(fault) = reserved.and_then(|()| index.apply(writer.segment, batch)) {
            index.segments.entry(writer.segment).and_modify(|segment| segment.end = writer.end);
            self.leave_sled(&mut index, &fault)?;
        }
        Ok(length)
    }
}

impl Backend for RowLog {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        self.look_up(|index| index.find(key))?.map(index::FoundValue::read).transpose()
    }

    fn scan(&self, prefix: &[u8], from: &[u8], each: RowVisitor<'_>) -> Result<(), Fault> {
        let mut next: Bound<Box<[u8]>> = Bound::Included(from.max(prefix).into());
        loop {
            let from = next.as_ref().map(|key| &**key);
            let found = self.look_up(|index| index.range(prefix, from, SCAN_ROWS))?;
            let Some((last, _)) = found.last() else {
                return Ok(());
            };
            next = Bound::Excluded(last.clone());
            for (key, value) in found {
                if each(&key, value.read()?)? == Step::Stop {
                    return Ok(());
                }
            }
        }
    }

    fn write(&self, edits: Vec<Edit>) -> Result<(), Fault> {
        let mut writer = self.writer.lock();
        let written = self.append(&mut writer, &edits)?;
        drop(edits);
        match self.reclaim(&mut writer, written) {
            // The space is released later: the rows are complete.
            Err(fault) if fault.is_full() => Ok(()),
            reclaimed => reclaimed,
        }
    }

    fn flush(&self) -> Result<(), Fault> {
        let (file, number, end) = {
            let writer = self.writer.lock();
            (Arc::clone(&writer.file), writer.segment, writer.end)
        };
        self.sync(|| file.sync_data())?;
        let mut writer = self.writer.lock();
        if writer.segment == number {
            writer.flushed = writer.flushed.max(end);
        }
        // The next start then has no batches to add to the map.
        self.look_up(|index| {
            index.map.database().map_or(Ok(()), |of| of.with(|db| db.flush().map(drop)))
        })
    }

    fn reserve_space(&self, bytes: u64) -> Result<(), Fault> {
        // For headers, and for batches that move other rows.
        let more = (bytes / 8).saturating_add(64 << 10);
        self.make_room(&mut self.writer.lock(), bytes.saturating_add(more))
    }

    fn release_space(&self) -> Result<bool, Fault> {
        match self.reclaim_eagerly(&mut self.writer.lock()) {
            Err(fault) if fault.is_full() => Ok(false),
            released => released,
        }
    }

    fn size_of_rows(&self) -> u64 {
        self.index.read().live()
    }

    fn size_on_disk(&self) -> Result<u64, Fault> {
        Ok(self.index.read().size())
    }
}

impl Drop for RowLog {
    fn drop(&mut self) {
        if self.options.is_temporary {
            // What remains is deleted with the temporary files around it.
            let _ = self.disk.remove_dir_all(&self.dir);
        }
    }
}
