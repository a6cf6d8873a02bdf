//! The files of a [`RowLog`](super::RowLog): segments that consist of batches.
//!
//! ```text
//! segment                                      batch
//!   0  8  "MERIROWS"                             0  4  CRC-32 of bytes 4..36 and the table
//!   8  4  format, 1                              4  8  number: one more than that of the previous batch
//!  12  4  number of the segment                 12  4  length of the table
//!  16  8  number of its first batch             16  8  length of all values
//!  24  4  zeros                                 24  8  the segment was flushed up to this offset before
//!  28  4  CRC-32 of bytes 0..28                 32  4  CRC-32 of all values
//!  32     batches                               36     table; for each row: length of the key (4),
//!                                                      length of the value (4; FFFFFFFF: removed), key
//!                                                      values, in the order of the table
//! ```
//!
//! All numbers are little-endian. If a batch has several rows with one key, the last one counts.

use std::iter::once;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::{Buf, BufMut, Bytes};
use crc32fast::Hasher;

use crate::backend::Edit;
use crate::disk::{Disk, File};
use crate::fault::Fault;

/// The size of the header of a segment.
pub const HEADER_BYTES: usize = 32;

/// Values up to this size are in the map, too: the table of contents with the applied position, and blocks of a few small versions.
const SMALL_BYTES: usize = 128;

const MAGIC: &[u8; 8] = b"MERIROWS";
const FORMAT: u32 = 1;
const SUFFIX: &str = ".rows";
const BATCH_HEADER_BYTES: usize = 36;
const REMOVED: u32 = u32::MAX;
/// Values are joined to writes of up to this size, in bytes. Larger ones are not copied.
const WRITE_BYTES: usize = 64 << 10;
/// The number of bytes that are read at a time.
const READ_BYTES: usize = 256 << 10;
/// The number of bytes that are read first: many tables are smaller.
const FIRST_READ_BYTES: usize = 4 << 10;

/// A row in a batch: its key, and where its value is. `None` if it was removed.
pub struct StoredRow {
    pub key: Box<[u8]>,
    pub value: Option<StoredValue>,
    /// The value itself, if it is small and was just written.
    pub small: Option<Bytes>,
}

/// The position of a value in its segment.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct StoredValue {
    pub offset: u64,
    pub length: u32,
}

/// A complete batch.
pub struct StoredBatch {
    pub rows: Vec<StoredRow>,
    /// The segment was flushed up to this offset before the batch was written.
    pub flushed: u64,
    pub offset: u64,
    pub end: u64,
    /// The checksum of its header and its table.
    pub checksum: u32,
}

/// The path of a segment.
pub fn path(dir: &Path, number: u32) -> PathBuf {
    dir.join(format!("{number:08}{SUFFIX}"))
}

/// The number of the segment with a file name. `None` if it is not the name of a segment.
pub fn number(name: &str) -> Option<u32> {
    name.strip_suffix(SUFFIX)?.parse().ok()
}

/// The numbers of the segments in a directory, ascending.
pub fn list(disk: &dyn Disk, dir: &Path) -> Result<Vec<u32>, Fault> {
    let names = disk.list(dir)?;
    let mut numbers: Vec<u32> = names.iter().filter_map(|name| number(name)).collect();
    numbers.sort_unstable();
    Ok(numbers)
}

fn header(number: u32, first_batch: u64) -> Vec<u8> {
    let mut header = Vec::with_capacity(HEADER_BYTES);
    header.put_slice(MAGIC);
    header.put_u32_le(FORMAT);
    header.put_u32_le(number);
    header.put_u64_le(first_batch);
    header.put_u32_le(0);
    let sum = crc32fast::hash(&header);
    header.put_u32_le(sum);
    header
}

/// Creates a segment. `first_batch` is the number of its first batch. It must be flushed, and its directory, too.
pub fn create(
    disk: &dyn Disk,
    dir: &Path,
    number: u32,
    first_batch: u64,
) -> Result<Arc<dyn File>, Fault> {
    let path = path(dir, number);
    let file = disk.create(&path)?;
    if let Err(fault) = file.write_at(&header(number, first_batch), 0) {
        // If the disk is full, the next write tries again.
        let _ = disk.remove(&path);
        return Err(fault);
    }
    Ok(file)
}

/// Reads the number of the first batch. `None` if the header is invalid.
pub fn read_header(file: &dyn File, number: u32) -> Result<Option<u64>, Fault> {
    let mut header = [0; HEADER_BYTES];
    let read = file.read_at(&mut header, 0)?;
    let (fields, mut sum) = header.split_at(HEADER_BYTES - 4);
    if read < HEADER_BYTES || sum.get_u32_le() != crc32fast::hash(fields) {
        return Ok(None);
    }
    let Some(mut rest) = fields.strip_prefix(MAGIC) else {
        return Ok(None);
    };
    let format = rest.get_u32_le();
    if format > FORMAT {
        let path = file.path().to_path_buf();
        return Err(Fault::NewerFormat { path, found: format, known: FORMAT });
    }
    let is_expected = rest.get_u32_le() == number;
    Ok(is_expected.then(|| rest.get_u64_le()))
}

/// The size of a batch, in bytes.
pub fn size(edits: &[Edit]) -> u64 {
    let row = |(key, value): &Edit| 8 + key.len() + value.as_ref().map_or(0, Bytes::len);
    (BATCH_HEADER_BYTES + edits.iter().map(row).sum::<usize>()) as u64
}

/// Encodes the header and the table of a batch. `None` if its keys have more than 4 GiB.
pub fn encode(number: u64, flushed: u64, edits: &[Edit]) -> Option<Vec<u8>> {
    let keys: usize = edits.iter().map(|(key, _)| 8 + key.len()).sum();
    let values = edits.iter().filter_map(|(_, value)| value.as_ref());
    let value_bytes: usize = values.clone().map(Bytes::len).sum();
    let mut sum = Hasher::new();
    values.for_each(|value| sum.update(value));

    let mut batch = Vec::with_capacity(BATCH_HEADER_BYTES + keys);
    batch.put_u32_le(0);
    batch.put_u64_le(number);
    batch.put_u32_le(u32::try_from(keys).ok()?);
    batch.put_u64_le(value_bytes as u64);
    batch.put_u64_le(flushed);
    batch.put_u32_le(sum.finalize());
    for (key, value) in edits {
        batch.put_u32_le(key.len() as u32);
        batch.put_u32_le(value.as_ref().map_or(REMOVED, |value| value.len() as u32));
        batch.put_slice(key);
    }
    let sum = crc32fast::hash(batch.get(4..)?);
    batch.get_mut(..4)?.copy_from_slice(&sum.to_le_bytes());
    Some(batch)
}

/// Writes a batch at `offset`: the result of [`encode`], and then the values.
pub fn write(
    file: &dyn File,
    mut offset: u64,
    encoded: &[u8],
    edits: &[Edit],
) -> Result<(), Fault> {
    let mut write = |bytes: &[u8]| {
        let at = offset;
        offset += bytes.len() as u64;
        if bytes.is_empty() { Ok(()) } else { file.write_at(bytes, at) }
    };
    let mut joined = Vec::with_capacity(WRITE_BYTES);
    for part in once(encoded).chain(edits.iter().filter_map(|(_, value)| value.as_deref())) {
        if joined.len() + part.len() > WRITE_BYTES {
            write(&joined)?;
            joined.clear();
        }
        if part.len() > WRITE_BYTES {
            write(part)?;
        } else {
            joined.extend_from_slice(part);
        }
    }
    write(&joined)
}

/// The batch of these edits, which [`encode`] has encoded, if it is written at `offset`.
pub fn stored_batch(edits: &[Edit], mut encoded: &[u8], offset: u64, flushed: u64) -> StoredBatch {
    let keys: usize = edits.iter().map(|(key, _)| 8 + key.len()).sum();
    let mut at = offset + (BATCH_HEADER_BYTES + keys) as u64;
    let row = |(key, value): &Edit| {
        let small = value.as_deref().filter(|value| value.len() <= SMALL_BYTES);
        let value = value.as_ref().map(|value| {
            let stored = StoredValue { offset: at, length: value.len() as u32 };
            at += value.len() as u64;
            stored
        });
        StoredRow { key: Box::from(&key[..]), value, small: small.map(Bytes::copy_from_slice) }
    };
    let rows = edits.iter().map(row).collect();
    let checksum = encoded.try_get_u32_le().unwrap_or_default();
    StoredBatch { rows, flushed, offset, end: at, checksum }
}

/// Reads the batch at `offset` of a file with `size` bytes. `None` if there is no complete batch with this number; a batch
/// that was flushed is complete, so its values need not be verified.
pub fn read_batch(
    file: &dyn File,
    size: u64,
    offset: u64,
    number: Option<u64>,
    verifies_values: bool,
) -> Result<Option<StoredBatch>, Fault> {
    let mut bytes = vec![0; FIRST_READ_BYTES];
    let read = file.read_at(&mut bytes, offset)?;
    bytes.truncate(read);
    let Some((mut header, _)) = bytes.split_at_checked(BATCH_HEADER_BYTES) else {
        return Ok(None);
    };
    let sum = header.get_u32_le();
    let found = header.get_u64_le();
    let (table_bytes, value_bytes) = (header.get_u32_le(), header.get_u64_le());
    let (flushed, values_sum) = (header.get_u64_le(), header.get_u32_le());
    let values = offset + BATCH_HEADER_BYTES as u64 + u64::from(table_bytes);
    let end = values.saturating_add(value_bytes);
    if number.is_some_and(|number| number != found) || end > size {
        return Ok(None);
    }
    let read = bytes.len();
    bytes.resize(BATCH_HEADER_BYTES + table_bytes as usize, 0);
    if let Some(rest) = bytes.get_mut(read..) {
        file.read_exact_at(rest, offset + read as u64)?;
    }
    if crc32fast::hash(bytes.get(4..).unwrap_or_default()) != sum {
        return Ok(None);
    }
    if verifies_values && checksum(file, values, end)? != values_sum {
        return Ok(None);
    }
    let table = bytes.get(BATCH_HEADER_BYTES..).unwrap_or_default();
    let rows = read_table(table, values).filter(|(_, last)| *last == end);
    let Some((rows, _)) = rows else {
        let what = "the table of a batch is invalid, but not its checksum".into();
        return Err(Fault::Damaged { path: file.path().to_path_buf(), offset, what });
    };
    Ok(Some(StoredBatch { rows, flushed, offset, end, checksum: sum }))
}

/// How far a segment was flushed according to the complete batches after `from`, where there is an invalid one with the number `batch`.
pub fn flushed_after(file: &dyn File, size: u64, from: u64, batch: u64) -> Result<u64, Fault> {
    const NUMBER_END: usize = 12;
    let last = batch + size.saturating_sub(from) / BATCH_HEADER_BYTES as u64;
    let has_number = |bytes: &[u8]| {
        let number = bytes.last_chunk().map(|number| u64::from_le_bytes(*number));
        number.is_some_and(|number| (batch..=last).contains(&number))
    };
    let (mut flushed, mut at) = (0, from + 1);
    let mut buffer = vec![0; READ_BYTES];
    loop {
        let read = file.read_at(&mut buffer, at)?;
        if read < NUMBER_END {
            return Ok(flushed);
        }
        let mut windows = buffer.get(..read).unwrap_or_default().windows(NUMBER_END);
        let Some(found) = windows.position(has_number) else {
            at += (read - NUMBER_END + 1) as u64;
            continue;
        };
        at += found as u64;
        match read_batch(file, size, at, None, false)? {
            Some(stored) => {
                flushed = flushed.max(stored.flushed);
                at = stored.end;
            }
            None => at += 1,
        }
    }
}

/// Decodes the table of a batch whose values begin at `values`. Also returns where they end.
fn read_table(mut table: &[u8], values: u64) -> Option<(Vec<StoredRow>, u64)> {
    let mut rows = vec![];
    let mut at = values;
    while !table.is_empty() {
        let key_bytes = table.try_get_u32_le().ok()?;
        let length = table.try_get_u32_le().ok()?;
        let (key, rest) = table.split_at_checked(key_bytes as usize)?;
        table = rest;
        let value = if length == REMOVED {
            None
        } else {
            let offset = at;
            at += u64::from(length);
            Some(StoredValue { offset, length })
        };
        rows.push(StoredRow { key: key.into(), value, small: None });
    }
    Some((rows, at))
}

/// The CRC-32 of a part of a file.
fn checksum(file: &dyn File, mut from: u64, to: u64) -> Result<u32, Fault> {
    let mut sum = Hasher::new();
    let mut buffer = vec![0; READ_BYTES.min(to.saturating_sub(from) as usize)];
    while from < to {
        let wanted = buffer.len().min((to - from) as usize);
        let part = buffer.get_mut(..wanted).unwrap_or_default();
        file.read_exact_at(part, from)?;
        sum.update(part);
        from += wanted as u64;
    }
    Ok(sum.finalize())
}
