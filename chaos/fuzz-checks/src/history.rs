//! The version store: packed rows, arbitrary rows in a backend, and damaged files.

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use meridian_domain::name::TenantId;
use meridian_storage::backend::memory::Memory;
use meridian_storage::backend::row_log::{Options, RowLog};
use meridian_storage::backend::{Backend, Step};
use meridian_storage::disk::{Disk, FaultyDisk};
use meridian_storage::history::packed::{self, Packer, Unpacker};
use meridian_storage::history::{History, Settings};
use meridian_storage::row::Version;

/// Maximum number of rows of an input.
const ROWS_MAX: usize = 4096;

/// Rows that were unpacked, packed and unpacked again are equal.
pub fn rows(data: &[u8]) {
    let mut unpacker =
        Unpacker::new(Bytes::copy_from_slice(data), packed::Memory::Own).with_prefixes();
    let mut rows: Vec<Version> = vec![];
    while !unpacker.is_empty() && rows.len() < ROWS_MAX {
        match unpacker.row() {
            Ok(row) => rows.push(row),
            Err(_) => break,
        }
    }
    let mut packer = Packer::new(vec![]).with_prefixes();
    for row in &rows {
        packer.push(row);
    }
    let mut again = Unpacker::new(packer.finish().into(), packed::Memory::Shared).with_prefixes();
    for row in &rows {
        assert_eq!(again.row().as_ref(), Ok(row), "packed and unpacked");
    }
    assert!(again.is_empty());
}

/// Splits an input into rows of a backend: length of the key (1), length of the value (2), key, value.
fn edits(mut data: &[u8]) -> Vec<(Vec<u8>, Vec<u8>)> {
    let mut found = vec![];
    while let Some(([key_len, low, high], rest)) = data.split_first_chunk::<3>() {
        let key_len = usize::from(*key_len % 40);
        let len = usize::from(u16::from_le_bytes([*low, *high]));
        let (key, rest) = rest.split_at(key_len.min(rest.len()));
        let (value, rest) = rest.split_at(len.min(rest.len()));
        found.push((key.to_vec(), value.to_vec()));
        data = rest;
    }
    found
}

/// Recalculates the checksum before a value, in the format of `envelope`.
fn fix_checksum(key: &[u8], value: &mut [u8]) {
    if value.len() < 6 {
        return;
    }
    value[0] = 1;
    value[1] = key.first().copied().unwrap_or_default();
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(key);
    hasher.update(&value[..2]);
    hasher.update(&value[6..]);
    value[2..6].copy_from_slice(&hasher.finalize().to_le_bytes());
}

/// Corrects the table of contents: the numbers of blocks, rows and chunks, and their hash. Otherwise the code after its
/// validation would never run.
fn fix_table_of_contents(rows: &mut [(Vec<u8>, Vec<u8>)]) {
    let (mut blocks, mut count, mut chunks, mut sum) = (0_u64, 0_u64, 0_u64, 0_u64);
    let map: std::collections::BTreeMap<_, _> = rows.iter().cloned().collect();
    for (key, value) in &map {
        match key.first() {
            Some(b'b') => {
                blocks += 1;
                let head = value.get(6..10).and_then(|head| head.try_into().ok());
                count += u64::from(head.map_or(0, u32::from_le_bytes));
            }
            Some(b'r') => chunks += 1,
            _ => continue,
        }
        let seed = xxhash_rust::xxh3::xxh3_64(key);
        sum = sum.wrapping_add(xxhash_rust::xxh3::xxh3_64_with_seed(value, seed));
    }
    for (key, value) in rows.iter_mut().filter(|(key, _)| key == b"m") {
        value.resize(6 + 56, 0);
        for (i, number) in [blocks, count, chunks, sum].into_iter().enumerate() {
            let at = 6 + 24 + i * 8;
            value[at..at + 8].copy_from_slice(&number.to_le_bytes());
        }
        fix_checksum(key, value);
    }
}

/// Opens a store with arbitrary rows. Damage is reported and never served, and reading twice has the same result.
/// Switches: 1 recalculates checksums; 2 corrects the table of contents.
pub fn store(data: &[u8]) {
    let (switches, data) = super::switches(data);
    let mut rows = edits(data);
    if switches & 1 != 0 {
        rows.iter_mut().for_each(|(key, value)| fix_checksum(key, value));
    }
    if switches & 2 != 0 {
        fix_table_of_contents(&mut rows);
    }
    let backend = Memory::new();
    let edits = rows.into_iter().map(|(k, v)| (k.into(), Some(v.into())));
    backend.write(edits.collect()).expect("memory");
    let Ok((history, rows)) = History::with_backend(Arc::new(backend), Settings::default()) else {
        return;
    };
    let Some(mut rows) = rows else {
        return;
    };
    let Ok(facts) = rows.facts() else {
        return;
    };
    assert_eq!(rows.facts().ok().as_ref(), Some(&facts));
    let mut versions = vec![];
    let read = rows.versions(&mut |tenant, version| {
        versions.push((tenant, version));
        Ok(())
    });
    if read.is_err() {
        return;
    }
    let order = |pair: &(TenantId, Version)| (pair.0, pair.1.at);
    assert!(versions.is_sorted_by(|a, b| order(a) < order(b)), "versions are out of order");
    // A pin of the same state reads the same versions.
    let pin = history.pin();
    let mut tenants: Vec<TenantId> = versions.iter().map(|(tenant, _)| *tenant).collect();
    tenants.dedup();
    for tenant in tenants.into_iter().take(16) {
        let mut pinned = vec![];
        let read = pin.versions(tenant, i64::MAX, &mut |version| {
            pinned.push((**version).clone());
            Ok(())
        });
        let of_tenant = versions.iter().filter(|(of, _)| *of == tenant);
        let loaded: Vec<Version> = of_tenant.map(|(_, version)| version.clone()).collect();
        assert!(read.is_err() || pinned == loaded, "the loaded and the pinned versions differ");
    }
}

/// Opens the file of a version store in which any bytes were changed. Reading never panics, and what is written afterwards is there
/// after the next start. The input has up to eight changes (position (2), bits to flip (1)), then rows. Switch 1 corrects the checksum of the
/// first batch.
pub fn files(data: &[u8]) {
    let (switches, data) = super::switches(data);
    let (changes, data) = data.split_at(data.len().min(24));
    let rows = edits(data);
    let disk = Arc::new(FaultyDisk::new());
    let dir = Path::new("/versions");
    let open = || RowLog::open(Arc::clone(&disk) as Arc<dyn Disk>, dir, Options::default());
    let first = open().expect("an empty directory");
    for part in rows.chunks(rows.len().div_ceil(2).max(1)) {
        let part = part.iter().map(|(k, v)| (k.clone().into(), Some(v.clone().into())));
        first.write(part.collect()).expect("memory");
    }
    first.flush().expect("memory");
    drop(first);

    let path = dir.join("00000001.rows");
    let mut file = disk.content(&path).expect("the first file");
    for change in changes.as_chunks::<3>().0 {
        let at = usize::from(u16::from_le_bytes([change[0], change[1]])) % file.len();
        file[at] ^= change[2];
    }
    if switches & 1 != 0 {
        fix_batch(&mut file);
    }
    disk.overwrite(&path, 0, &file);
    let Ok(damaged) = open() else {
        return;
    };
    let read = damaged.scan(b"", b"", &mut |_, _| Ok(Step::Next));
    let (key, value) = (Bytes::from_static(b"key"), Bytes::from(vec![switches; 5_000]));
    damaged.write(vec![(key.clone(), Some(value.clone()))]).expect("memory");
    damaged.flush().expect("memory");
    drop(damaged);
    if read.is_ok() {
        let found = open().expect("it was open before").get(&key).expect("memory");
        assert_eq!(found, Some(value));
    }
}

/// Corrects the checksum of the first batch of a file, which covers its header and the table of its rows.
fn fix_batch(file: &mut [u8]) {
    const BATCH: usize = 32;
    let table = file.get(BATCH + 12..BATCH + 16).and_then(|length| length.try_into().ok());
    let end = BATCH + 36 + table.map_or(0, u32::from_le_bytes) as usize;
    if let Some(covered) = file.get(BATCH + 4..end) {
        let sum = crc32fast::hash(covered);
        file[BATCH..BATCH + 4].copy_from_slice(&sum.to_le_bytes());
    }
}
