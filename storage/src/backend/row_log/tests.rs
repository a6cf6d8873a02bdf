#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

//! The map against one in memory: crashes at every change of the disk, released space, damaged files.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use proptest::prelude::*;

use super::{Options, RowLog};
use crate::backend::tests::rows;
use crate::backend::{Backend, Edit, Step};
use crate::disk::faulty::{Call, DiskError};
use crate::disk::{Disk, FaultyDisk, OsDisk};
use crate::fault::Fault;

type Rows = BTreeMap<Bytes, Bytes>;

const DIR: &str = "/store";

/// Small segments, so that a short test deletes many.
fn small() -> Options {
    Options { segment_bytes_min: 600, is_temporary: false }
}

fn open(disk: &FaultyDisk) -> Result<RowLog, Fault> {
    RowLog::open(Arc::new(disk.clone()), Path::new(DIR), small())
}

fn content(log: &RowLog) -> Rows {
    rows(log, b"", b"", usize::MAX).into_iter().collect()
}

fn apply(model: &mut Rows, edits: &[Edit]) {
    for (key, value) in edits {
        match value {
            Some(value) => model.insert(key.clone(), value.clone()),
            None => model.remove(key),
        };
    }
}

fn batch(random: &mut u64, keys: u64) -> Vec<Edit> {
    let mut next = |below: u64| {
        *random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (*random >> 33) % below
    };
    let row = |next: &mut dyn FnMut(u64) -> u64| {
        let key = Bytes::from(format!("key-{}", next(keys)));
        let value = (next(4) > 0).then(|| Bytes::from(vec![next(250) as u8; next(90) as usize]));
        (key, value)
    };
    (0..=next(5)).map(|_| row(&mut next)).collect()
}

/// Writes batches, and flushes some. Returns the contents that a crash may leave, or the first fault.
fn write(
    log: &RowLog,
    model: &mut Rows,
    since_flush: &mut Vec<Rows>,
    seed: u64,
) -> Result<(), Fault> {
    let mut random = seed;
    for round in 0..60 {
        let edits = batch(&mut random, 12);
        apply(model, &edits);
        since_flush.push(model.clone());
        log.write(edits)?;
        if round % 7 == 6 {
            log.flush()?;
            *since_flush = vec![model.clone()];
        }
    }
    Ok(())
}

#[test]
fn a_crash_at_any_change_keeps_all_flushed_batches_and_no_partial_one() {
    let changes = {
        let disk = FaultyDisk::new();
        write(&open(&disk).unwrap(), &mut Rows::new(), &mut vec![], 1).unwrap();
        disk.changes()
    };
    assert!(changes > 100);
    for at in 1..=changes {
        let disk = FaultyDisk::new();
        let mut model = Rows::new();
        let mut possible = vec![Rows::new()];
        disk.power_off_at(at);
        if let Ok(log) = open(&disk) {
            let _ = write(&log, &mut model, &mut possible, 1);
        }
        disk.crash(at);
        let log = open(&disk).unwrap();
        let mut found = content(&log);
        assert!(possible.contains(&found), "at change {at}");
        // It continues from there, also after another crash.
        let mut possible = vec![found.clone()];
        write(&log, &mut found, &mut possible, at).unwrap();
        assert_eq!(content(&log), found);
        disk.crash(at + 1);
        assert!(possible.contains(&content(&open(&disk).unwrap())), "after change {at}");
    }
}

/// The kernel drops what it could not write, and reports success the next time.
#[test]
fn nothing_counts_as_flushed_after_a_failed_flush() {
    let errors = [DiskError::Io, DiskError::Full];
    let files = (1..=20).flat_map(|nth| errors.map(|error| (Call::Sync, error, nth)));
    let names = (1..=6).map(|nth| (Call::SyncDir, DiskError::Io, nth));
    for (call, error, nth) in files.chain(names) {
        let disk = FaultyDisk::new();
        let log = open(&disk).unwrap();
        disk.fail_nth(call, nth, error);
        let mut possible = vec![Rows::new()];
        let failed = write(&log, &mut Rows::new(), &mut possible, nth).unwrap_err();
        assert!(matches!(failed, Fault::Poisoned { .. }), "{failed}");
        for _ in 0..2 {
            assert!(log.flush().is_err() && log.write(vec![("k".into(), None)]).is_err());
        }
        drop(log);
        if nth % 2 == 0 {
            disk.crash(nth);
            let found = content(&open(&disk).unwrap());
            assert!(possible.contains(&found), "{call:?} {error:?} {nth}");
            continue;
        }
        // After a restart, the kernel still returns what is not on the device.
        disk.restart();
        let log = open(&disk).unwrap();
        let mut expected = content(&log);
        assert!(possible.contains(&expected), "{call:?} {error:?} {nth}");
        let edits = vec![("k".into(), Some("v".into()))];
        apply(&mut expected, &edits);
        log.write(edits).unwrap();
        log.flush().unwrap();
        drop(log);
        for seed in 0..4 {
            disk.crash(seed);
            let found = content(&open(&disk).unwrap());
            assert_eq!(found, expected, "{call:?} {error:?} {nth}");
        }
    }
}

/// A process is killed at any change, and the power fails after the next flush.
#[test]
fn what_was_flushed_after_a_restart_survives_a_power_failure() {
    let changes = {
        let disk = FaultyDisk::new();
        write(&open(&disk).unwrap(), &mut Rows::new(), &mut vec![], 2).unwrap();
        disk.changes()
    };
    for at in 1..=changes {
        let disk = FaultyDisk::new();
        disk.power_off_at(at);
        if let Ok(log) = open(&disk) {
            let _ = write(&log, &mut Rows::new(), &mut vec![], 2);
        }
        disk.restart();
        let log = open(&disk).unwrap();
        let mut expected = content(&log);
        let edits = vec![("k".into(), Some("v".into()))];
        apply(&mut expected, &edits);
        log.write(edits).unwrap();
        log.flush().unwrap();
        drop(log);
        disk.crash(at);
        assert_eq!(content(&open(&disk).unwrap()), expected, "at change {at}");
    }
}

#[test]
fn a_damaged_batch_is_no_torn_write_if_it_was_flushed() {
    let disk = FaultyDisk::new();
    let log = open(&disk).unwrap();
    let mut ends = vec![];
    for key in ["a", "b", "c"] {
        log.write(vec![(key.into(), Some("value".into()))]).unwrap();
        log.flush().unwrap();
        ends.push(log.size_on_disk().unwrap() as usize);
    }
    drop(log);
    let path = Path::new(DIR).join("00000001.rows");
    // A byte of each part of the first two batches.
    for byte in [33, 45, 70, ends[0] - 1, ends[0], ends[0] + 13, ends[1] - 1] {
        let damaged = disk.fork();
        damaged.flip(&path, byte, 3);
        let opened = open(&damaged);
        assert!(matches!(opened, Err(Fault::Damaged { .. })), "byte {byte}: {opened:?}");
    }
    // Nothing says that the last one was.
    disk.flip(&path, ends[2] - 1, 3);
    assert_eq!(content(&open(&disk).unwrap()).len(), 2);
}

#[test]
fn the_space_of_replaced_rows_is_released() {
    let disk = FaultyDisk::new();
    let mut log = open(&disk).unwrap();
    let (mut model, mut random) = (Rows::new(), 3);
    let cold: Vec<Edit> =
        (0..40).map(|n| (format!("cold-{n}").into(), Some(vec![n; 50].into()))).collect();
    apply(&mut model, &cold);
    log.write(cold).unwrap();
    for round in 0..3_000 {
        let edits = batch(&mut random, 12);
        apply(&mut model, &edits);
        log.write(edits).unwrap();
        if round % 500 == 499 {
            assert_eq!(content(&log), model);
            log.flush().unwrap();
            drop(log);
            log = open(&disk).unwrap();
        }
        let size = log.size_on_disk().unwrap();
        assert!(size < 9_000, "{size} bytes in round {round}");
    }
    let files = disk.list(Path::new(DIR)).unwrap();
    assert!(files.len() < 16 && !files.contains(&"00000001.rows".into()), "{files:?}");
    assert_eq!(content(&log), model);
    for (key, value) in &model {
        assert_eq!(log.get(key).unwrap().as_ref(), Some(value));
    }
    assert_eq!(log.get(b"no key").unwrap(), None);
}

#[test]
fn a_damaged_segment_that_was_flushed_is_reported() {
    let disk = FaultyDisk::new();
    let log = open(&disk).unwrap();
    write(&log, &mut Rows::new(), &mut vec![], 1).unwrap();
    drop(log);
    let first = disk.list(Path::new(DIR)).unwrap().remove(0);
    let first = Path::new(DIR).join(first);
    for byte in [0, 20, 33, 40, 60] {
        let damaged = disk.fork();
        damaged.flip(&first, byte, 3);
        let opened = open(&damaged);
        assert!(matches!(opened, Err(Fault::Damaged { .. })), "byte {byte}: {opened:?}");
    }
    let newer = disk.fork();
    // The format and the checksum of the header.
    let mut header = newer.content(&first).unwrap()[..28].to_vec();
    header[8] = 2;
    let sum = crc32fast::hash(&header);
    newer.overwrite(&first, 0, &[&header[..], &sum.to_le_bytes()].concat());
    assert!(matches!(open(&newer), Err(Fault::NewerFormat { found: 2, known: 1, .. })));
}

/// This file must stay readable forever; a changed format gets another one.
#[test]
fn segments_have_the_released_format() {
    let disk = FaultyDisk::new();
    let log = open(&disk).unwrap();
    let row = |key: &'static str, value: &'static str| (key.into(), Some(value.into()));
    log.write(vec![row("b", "two"), row("a", "one"), row("c", "")]).unwrap();
    log.write(vec![("b".into(), None), row("a", "three")]).unwrap();
    let path = Path::new(DIR).join("00000001.rows");
    let now = disk.content(&path).unwrap();
    let frozen = crate::history::tests::frozen::bytes("rows-1.bin", &now);
    assert_eq!(now, frozen);
    let expected = Rows::from([("a".into(), "three".into()), ("c".into(), "".into())]);
    drop(log);
    assert_eq!(content(&open(&disk).unwrap()), expected);
}

#[test]
fn a_full_disk_fails_a_write_and_the_next_one_succeeds() {
    let disk = FaultyDisk::new();
    let log = open(&disk).unwrap();
    let edits = |fill| vec![(Bytes::from("key"), Some(Bytes::from(vec![fill; 400])))];
    log.write(edits(1)).unwrap();
    // No segment can be created.
    disk.fill_up_to(10);
    assert!(log.write(edits(2)).unwrap_err().is_full());
    assert_eq!(log.get(b"key").unwrap().unwrap()[0], 1);
    disk.set_capacity(None);
    log.write(edits(3)).unwrap();
    drop(log);
    assert_eq!(open(&disk).unwrap().get(b"key").unwrap().unwrap()[0], 3);
}

/// The disk often has no space for the next segment, or for rows that are moved out of the oldest one.
#[test]
fn a_full_disk_while_space_is_released_loses_nothing() {
    let disk = FaultyDisk::new();
    let mut log = open(&disk).unwrap();
    let (mut model, mut random, mut rejected) = (Rows::new(), 5, 0);
    for round in 0..3_000 {
        if round % 5 < 3 {
            disk.fill_up_to(round * 7 % 700);
        } else {
            disk.set_capacity(None);
        }
        let edits = batch(&mut random, 12);
        match log.write(edits.clone()) {
            Ok(()) => apply(&mut model, &edits),
            Err(fault) => {
                assert!(fault.is_full(), "{fault}");
                rejected += 1;
            }
        }
        if round % 100 == 99 {
            assert_eq!(content(&log), model);
            drop(log);
            disk.restart();
            log = open(&disk).unwrap();
            assert_eq!(content(&log), model, "after a restart");
        }
    }
    assert!((100..2_000).contains(&rejected), "{rejected}");
    assert!(log.size_on_disk().unwrap() < 9_000);
}

/// The newest segment continues if there is no space for the next one. Then its reserved space is gone.
#[test]
fn space_is_reserved_again_in_a_segment_that_could_not_end() {
    let disk = FaultyDisk::new();
    let log = open(&disk).unwrap();
    log.write(vec![("a".into(), Some(vec![1; 500].into()))]).unwrap();
    assert!(log.writer.lock().reserved > 1_000);
    disk.fill_up_to(10);
    assert!(log.write(vec![("b".into(), Some(vec![2; 500].into()))]).unwrap_err().is_full());
    let writer = log.writer.lock();
    assert_eq!((writer.segment, writer.reserved), (1, writer.end));
}

#[test]
fn a_store_in_use_cannot_be_opened_again() {
    let disk = FaultyDisk::new();
    let _log = open(&disk).unwrap();
    assert!(matches!(open(&disk), Err(Fault::Directory { .. })));
}

#[test]
fn a_temporary_map_is_not_flushed_and_leaves_no_files() {
    let parent = tempfile::tempdir().unwrap();
    let dir = parent.path().join("a");
    let disk = OsDisk::new();
    let options = Options { is_temporary: true, ..small() };
    let log = RowLog::open(Arc::new(disk.clone()), &dir, options).unwrap();
    for n in 0..9 {
        log.write(vec![(vec![n].into(), Some(vec![n; 300].into()))]).unwrap();
    }
    log.flush().unwrap();
    assert_eq!(disk.file_syncs(), 0);
    assert_eq!(content(&log).len(), 9);
    drop(log);
    assert!(!dir.exists());
}

#[cfg(target_os = "linux")]
#[test]
fn disk_space_is_reserved_or_the_disk_is_reported_as_full() {
    use std::os::unix::fs::MetadataExt;
    let dir = tempfile::tempdir().unwrap();
    let log = RowLog::open(Arc::new(OsDisk::new()), dir.path(), Options::default()).unwrap();
    assert!(log.reserve_space(1 << 50).unwrap_err().is_full());
    log.reserve_space(1 << 20).unwrap();
    let allocated = std::fs::metadata(dir.path().join("00000001.rows")).unwrap().blocks() * 512;
    assert!(allocated >= 1 << 20, "{allocated}");
    log.write(vec![("k".into(), Some("v".into()))]).unwrap();
}

fn open_with_sled(dir: &Path) -> RowLog {
    let log = RowLog::open(Arc::new(OsDisk::new()), dir, small()).unwrap();
    assert!(log.index.read().map.database().is_some(), "the map is in sled");
    log
}

fn copy_directory(from: &Path, to: &Path) {
    let _ = std::fs::remove_dir_all(to);
    std::fs::create_dir_all(to).unwrap();
    for entry in std::fs::read_dir(from).unwrap().map(Result::unwrap) {
        if entry.path().is_file() {
            std::fs::copy(entry.path(), to.join(entry.file_name())).unwrap();
        }
    }
}

/// After a crash, sled can be older or newer than the segments. After a downgrade, it can belong to other batches.
#[test]
fn the_map_follows_the_segments_whatever_sled_contains() {
    let parent = tempfile::tempdir().unwrap();
    let path = |name: &str, n: usize| parent.path().join(format!("{name}-{n}"));
    let (dir, mut model, mut contents) = (path("store", 0), Rows::new(), vec![]);
    for (n, batches) in [30, 1, 2, 200].into_iter().enumerate() {
        let (log, mut random) = (open_with_sled(&dir), n as u64);
        for _ in 0..batches {
            let edits = batch(&mut random, 40);
            apply(&mut model, &edits);
            log.write(edits).unwrap();
        }
        log.flush().unwrap();
        drop(log);
        copy_directory(&dir, &path("segments", n));
        copy_directory(&dir.join("map"), &path("map", n));
        contents.push(model.clone());
    }
    for (segments, expected) in contents.iter().enumerate() {
        for map in 0..contents.len() {
            let dir = path(&format!("mixed-{map}"), segments);
            copy_directory(&path("segments", segments), &dir);
            copy_directory(&path("map", map), &dir.join("map"));
            let log = open_with_sled(&dir);
            assert_eq!(content(&log), *expected, "segments {segments}, map {map}");
            let live: usize = expected.iter().map(|(key, value)| key.len() + value.len()).sum();
            assert_eq!(log.size_of_rows(), live as u64);
        }
    }
}

#[test]
fn a_start_with_sled_does_not_read_the_keys_of_older_segments() {
    let dir = tempfile::tempdir().unwrap();
    let log = open_with_sled(dir.path());
    let row = |n: u8| (Bytes::from(vec![n]), Bytes::from(vec![n; 400]));
    (0..9).map(row).for_each(|(key, value)| log.write(vec![(key, Some(value))]).unwrap());
    log.flush().unwrap();
    drop(log);
    // The table of the first batch.
    let first = OsDisk::new().open(&dir.path().join("00000001.rows")).unwrap();
    first.write_at(&[0xFF; 8], 68).unwrap();
    assert_eq!(content(&open_with_sled(dir.path())), (0..9).map(row).collect());
}

#[test]
fn no_damage_of_sled_loses_a_row() {
    let parent = tempfile::tempdir().unwrap();
    let intact = parent.path().join("intact");
    let (log, mut model) = (open_with_sled(&intact), Rows::new());
    write(&log, &mut model, &mut vec![], 9).unwrap();
    log.flush().unwrap();
    drop(log);
    let db = std::fs::read(intact.join("map/db")).unwrap();
    let end = db.iter().rposition(|byte| *byte != 0).unwrap();
    let flipped = (0..12).map(|n| {
        let mut db = db.clone();
        db[end * n / 12] ^= 4;
        ("db", db)
    });
    let others = [("db", db[..end / 2].to_vec()), ("db", vec![0xA5; 9_000]), ("conf", vec![7; 60])];
    for (n, (name, bytes)) in flipped.chain(others).enumerate() {
        let dir = parent.path().join(n.to_string());
        copy_directory(&intact, &dir);
        copy_directory(&intact.join("map"), &dir.join("map"));
        std::fs::write(dir.join("map").join(name), bytes).unwrap();
        assert_eq!(content(&open_with_sled(&dir)), model, "damage {n}");
    }
}

#[test]
fn the_file_of_sled_does_not_grow_with_the_number_of_writes() {
    let dir = tempfile::tempdir().unwrap();
    let log = RowLog::open(Arc::new(OsDisk::new()), dir.path(), Options::default()).unwrap();
    let mut random = 1;
    for _ in 0..10_000 {
        log.write(batch(&mut random, 500)).unwrap();
    }
    let size = std::fs::metadata(dir.path().join("map/db")).unwrap().len();
    assert!(size < 1 << 20, "{size}");
}

#[test]
fn all_wasted_space_is_released_on_request() {
    for (kept, segment_bytes_min) in [(0, 600), (3, 600), (40, 600), (3, 100_000)] {
        let disk = FaultyDisk::new();
        let options = Options { segment_bytes_min, ..small() };
        let log = RowLog::open(Arc::new(disk), Path::new(DIR), options).unwrap();
        let row = |n: u8| (Bytes::from(vec![n]), Bytes::from(vec![n; 500]));
        (0..100).map(row).for_each(|(key, value)| log.write(vec![(key, Some(value))]).unwrap());
        log.write((kept..100).map(|n| (row(n).0, None)).collect()).unwrap();
        assert!((0..100).any(|_| !log.release_space().unwrap()), "it ends");
        let (size, live) = (log.size_on_disk().unwrap(), log.size_of_rows());
        assert!(size <= live + live / 4 + segment_bytes_min / 4, "{size} bytes for {live}");
        assert_eq!(content(&log), (0..kept).map(row).collect());
    }
}

/// A batch with a row that stays, and one that the next batch replaces.
fn lasting_and_passing(round: u8, bytes: usize) -> Vec<Edit> {
    let value = || Some(Bytes::from(vec![round + 1; bytes]));
    vec![(vec![b'l', round].into(), value()), ("passing".into(), value())]
}

#[test]
#[cfg(target_os = "linux")]
fn values_between_lasting_ones_free_their_space_without_a_copy() {
    use std::os::unix::fs::MetadataExt as _;

    let dir = tempfile::tempdir().unwrap();
    let options = Options { segment_bytes_min: 256 << 10, ..small() };
    let open = || RowLog::open(Arc::new(OsDisk::new()), dir.path(), options).unwrap();
    let (log, mut model) = (open(), Rows::new());
    for round in 0..60 {
        let edits = lasting_and_passing(round, 60_000);
        apply(&mut model, &edits);
        log.write(edits).unwrap();
    }

    let first = std::fs::metadata(dir.path().join("00000001.rows")).unwrap();
    assert!(first.blocks() * 512 < first.len() * 2 / 3, "{first:?}");
    let (size, live) = (log.size_on_disk().unwrap(), log.size_of_rows());
    assert!(size < live + live / 4, "{size} bytes for {live}");

    // The map can be built again from files with holes, and they still count as free.
    drop(log);
    std::fs::remove_dir_all(dir.path().join("map")).unwrap();
    let log = open();
    assert_eq!(content(&log), model);
    assert!(log.size_on_disk().unwrap() < live + live / 4);
}

#[test]
fn no_crash_returns_to_a_value_that_has_become_a_hole() {
    for at in 1.. {
        let disk = FaultyDisk::new();
        let (log, mut model) = (open(&disk).unwrap(), Rows::new());
        let mut possible = vec![Rows::new()];
        disk.power_off_at(disk.changes() + at);
        let written = (0..6).try_for_each(|round| {
            let edits = lasting_and_passing(round, 600);
            apply(&mut model, &edits);
            possible.push(model.clone());
            log.write(edits)
        });
        drop(log);

        disk.crash(at);
        assert!(possible.contains(&content(&open(&disk).unwrap())), "at change {at}");
        if written.is_ok() {
            return;
        }
    }
}

#[test]
fn a_scan_gets_the_values_that_are_replaced_meanwhile() {
    let log = open(&FaultyDisk::new()).unwrap();
    log.write(lasting_and_passing(0, 600)).unwrap();
    let mut scanned = 0;
    log.scan(b"", b"", &mut |_, value| {
        assert_eq!(value, vec![1; 600]);
        scanned += 1;
        (1..4).try_for_each(|round| log.write(lasting_and_passing(round, 600)))?;
        Ok(Step::Next)
    })
    .unwrap();
    assert_eq!(scanned, 2);
}

proptest! {
    #[test]
    fn any_file_gives_rows_or_an_error(
        bytes in proptest::collection::vec(any::<u8>(), 0..200),
        keeps_header in any::<bool>(),
    ) {
        let disk = FaultyDisk::new();
        drop(open(&disk).unwrap());
        let path = Path::new(DIR).join("00000001.rows");
        let file = disk.open(&path).unwrap();
        file.write_at(&bytes, if keeps_header { 32 } else { 0 }).unwrap();
        if let Ok(log) = open(&disk) {
            assert!(content(&log).is_empty());
        }
    }
}
