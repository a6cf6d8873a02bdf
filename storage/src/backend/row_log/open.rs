//! Opening a [`RowLog`]: finds the end of its newest segment, and brings its map up to there.

use std::path::Path;
use std::sync::{Arc, LazyLock, OnceLock};

use parking_lot::{Mutex, RwLock};
use prometheus::{IntCounter, register_int_counter};

use super::index::{Index, Segment};
use super::map::Map;
use super::{LOCK, MAP, Options, RowLog, Writer, segment};
use crate::backend::sled::Database;
use crate::disk::{Disk, File, Lock, if_present};
use crate::fault::Fault;

static MAP_FAILURES: LazyLock<IntCounter> = LazyLock::new(|| {
    #[expect(clippy::expect_used, reason = "the name is valid and registered once")]
    register_int_counter!(
        "meridian_storage_map_failures_total",
        "Number of times sled failed, and the map of the version store was built again from its files."
    )
    .expect("a valid metric")
});

/// The segments of a directory.
#[derive(Default)]
struct Found {
    index: Index,
    newest: Option<SegmentEnd>,
    /// Segments that a crash has left, and that do not belong to the map.
    obsolete: Vec<u32>,
}

/// The end of the complete batches of the newest segment.
struct SegmentEnd {
    number: u32,
    file: Arc<dyn File>,
    end: u64,
    /// The segment is known to be flushed up to this offset.
    flushed: u64,
    /// The number of the next batch.
    batch: u64,
}

impl RowLog {
    /// Opens the map in a directory, or creates an empty one.
    ///
    /// Returns [`Fault::Directory`] if it is open already, and [`Fault::Damaged`] if a segment that was flushed is invalid.
    pub fn open(disk: Arc<dyn Disk>, dir: &Path, options: Options) -> Result<Self, Fault> {
        disk.create_dir_all(dir)?;
        let lock = disk.lock(&dir.join(LOCK))?;
        let Found { mut index, newest, obsolete } = find_segments(&*disk, dir)?;
        for number in obsolete {
            disk.remove(&segment::path(dir, number))?;
        }
        let newest = match newest {
            Some(newest) => repair_end(newest)?,
            None => {
                let file = segment::create(&*disk, dir, 1, 1)?;
                if !options.is_temporary {
                    file.sync_all()?;
                }
                index.segments.insert(1, Segment::new(Arc::clone(&file)));
                let end = segment::HEADER_BYTES as u64;
                SegmentEnd { number: 1, file, end, flushed: end, batch: 1 }
            }
        };
        if !options.is_temporary {
            // A killed process may have left a newest segment whose name is visible but not flushed.
            disk.sync_dir(dir)?;
        }
        if options.is_temporary || !disk.is_of_the_system() {
            index.rebuild(Map::default())?;
        } else if let Err(fault) = open_map(&*disk, dir, &mut index) {
            // This fails, too, if the fault was not that of sled.
            index.rebuild(Map::default())?;
            discard_map(&*disk, dir, &fault);
        }
        Ok(Self::assemble(disk, dir, options, index, newest, lock))
    }

    /// Opens the map of a stopped member without changing a file. `None` if there is none. Nothing may be written to it.
    pub fn open_stopped(disk: Arc<dyn Disk>, dir: &Path) -> Result<Option<Self>, Fault> {
        let Found { mut index, newest: Some(newest), .. } = find_segments(&*disk, dir)? else {
            return Ok(None);
        };
        index.rebuild(Map::default())?;
        Ok(Some(Self::assemble(disk, dir, Options::default(), index, newest, Box::new(()))))
    }

    fn assemble(
        disk: Arc<dyn Disk>,
        dir: &Path,
        options: Options,
        index: Index,
        newest: SegmentEnd,
        lock: Lock,
    ) -> Self {
        let SegmentEnd { number: segment, file, end, flushed, batch } = newest;
        let moved_until = segment::HEADER_BYTES as u64;
        let writer = Writer { segment, file, end, flushed, batch, reserved: 0, moved_until };
        let (index, writer) = (RwLock::new(index), Mutex::new(writer));
        let (dir, failure) = (dir.to_path_buf(), OnceLock::new());
        Self { disk, dir, options, writer, index, failure, _lock: lock }
    }
}

/// Continues the map in sled, or builds a new one there.
fn open_map(disk: &dyn Disk, dir: &Path, index: &mut Index) -> Result<(), Fault> {
    LazyLock::force(&MAP_FAILURES);
    let path = dir.join(MAP);
    if if_present(disk.list(&path))?.is_some() {
        match Database::open(disk, &path).and_then(|database| index.resume(database)) {
            Ok(true) => return Ok(()),
            Ok(false) => disk.remove_dir_all(&path)?,
            Err(fault) => discard_map(disk, dir, &fault),
        }
    }
    // sled would fail on a full disk, and then keep its memory and its files open.
    if disk.available_space(dir)? < super::RESERVED_STEP {
        return index.rebuild(Map::default());
    }
    index.rebuild(Map::new(Database::open(disk, &path)?))
}

/// Deletes the files of sled after it has failed.
pub(super) fn discard_map(disk: &dyn Disk, dir: &Path, why: &Fault) {
    MAP_FAILURES.inc();
    tracing::warn!(%why, "the map of the version store is built again from its files; no data is lost");
    // The next start verifies what remains.
    let _ = disk.remove_dir_all(&dir.join(MAP));
}

/// Whether a directory contains no rows. A process that is killed while it creates a map leaves a segment without batches.
pub fn is_unused(disk: &dyn Disk, dir: &Path) -> Result<bool, Fault> {
    for name in if_present(disk.list(dir))?.unwrap_or_default() {
        let is_segment = segment::number(&name).is_some();
        let may_have_rows =
            || Ok::<_, Fault>(disk.open(&dir.join(&name))?.size()? > segment::HEADER_BYTES as u64);
        if name != LOCK && (!is_segment || may_have_rows()?) {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Reads the headers of all segments, and the batches of the newest one. The others were flushed completely before the next one began.
fn find_segments(disk: &dyn Disk, dir: &Path) -> Result<Found, Fault> {
    let mut numbers = segment::list(disk, dir)?;
    // A crash can restore a deleted segment although the next one, which was deleted later, stays deleted.
    let mut pairs = numbers.iter().zip(numbers.iter().skip(1));
    let gap = pairs.rposition(|(number, next)| number + 1 != *next);
    let obsolete = numbers.drain(..gap.map_or(0, |gap| gap + 1)).collect();
    let mut found = Found { obsolete, ..Found::default() };
    let mut newest = None;
    for number in &numbers {
        let file = disk.open(&segment::path(dir, *number))?;
        let size = file.size()?;
        match segment::read_header(&*file, *number)? {
            Some(batch) => {
                let mut segment = Segment::new(Arc::clone(&file));
                (segment.end, segment.holes) = (size, file.hole_bytes()?);
                found.index.segments.insert(*number, segment);
                newest = Some((*number, file, batch));
            }
            // A crash interrupted its creation.
            None if Some(number) == numbers.last() && size <= segment::HEADER_BYTES as u64 => {
                found.obsolete.push(*number);
            }
            None => return Err(Fault::damaged(file.path(), "its header is invalid")),
        }
    }
    if let Some((number, file, batch)) = newest {
        let newest = find_end(number, file, batch)?;
        found.index.segments.entry(number).and_modify(|segment| segment.end = newest.end);
        found.newest = Some(newest);
    }
    Ok(found)
}

/// Verifies the batches of the newest segment up to the first incomplete one.
fn find_end(number: u32, file: Arc<dyn File>, mut batch: u64) -> Result<SegmentEnd, Fault> {
    let size = file.size()?;
    let mut end = segment::HEADER_BYTES as u64;
    let mut flushed = end;
    while let Some(stored) = segment::read_batch(&*file, size, end, Some(batch), true)? {
        end = stored.end;
        flushed = flushed.max(stored.flushed);
        batch += 1;
    }
    if size > end && segment::flushed_after(&*file, size, end, batch)? > end {
        let what = "a batch is invalid".into();
        return Err(Fault::Damaged { path: file.path().to_path_buf(), offset: end, what });
    }
    Ok(SegmentEnd { number, file, end, flushed, batch })
}

/// Removes incomplete batches from the newest segment, and makes the others durable.
fn repair_end(newest: SegmentEnd) -> Result<SegmentEnd, Fault> {
    let SegmentEnd { file, end, flushed, .. } = &newest;
    let size = file.size()?;
    if size > *end {
        tracing::info!(path = %file.path().display(), end, size,
            "the last batches of the version store are incomplete and are written again from the log");
        // New batches must not be followed by the rest of the incomplete ones.
        file.truncate(*end)?;
    }
    // The flush of the header can have failed, too.
    let is_header_flushed = *flushed > segment::HEADER_BYTES as u64;
    write_again(&**file, if is_header_flushed { *flushed } else { 0 }, *end)?;
    Ok(SegmentEnd { flushed: newest.end, ..newest })
}

/// Writes a part of a file again and flushes it. If a flush has failed before, the kernel may return data that is not on the device,
/// and would not write it.
fn write_again(file: &dyn File, mut from: u64, end: u64) -> Result<(), Fault> {
    let mut part = vec![0; (1 << 20).min(end.saturating_sub(from) as usize)];
    while from < end {
        let length = part.len().min((end - from) as usize);
        let part = part.get_mut(..length).unwrap_or_default();
        file.read_exact_at(part, from)?;
        file.write_at(part, from)?;
        from += length as u64;
    }
    file.sync_all()
}
