//! Tests on disk: restarts, kills, damaged files, and stores of earlier versions.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use meridian_core::name::TenantId;

use super::naive::{BatchGenerator, Naive, small_settings};
use crate::backend::memory::Memory;
use crate::backend::row_log::{Options, RowLog};
use crate::backend::tests::rows;
use crate::backend::{Backend, Step};
use crate::disk::faulty::{Call, DiskError};
use crate::disk::{FaultyDisk, OsDisk};
use crate::fault::Fault;
use crate::history::location::REBUILDS;
use crate::history::{History, Settings};
use crate::row::Rows;
use crate::seal::Plain;

fn open(dir: &Path) -> (History, Option<Box<dyn Rows>>) {
    History::open(dir, small_settings(), Arc::new(Plain)).unwrap()
}

/// Creates a history with some rows, flushes and closes it.
fn create_store(dir: &Path, seed: u64) -> Naive {
    create_store_by_steps(dir, seed).pop().unwrap()
}

/// The same, and returns the expected state after each batch.
fn create_store_by_steps(dir: &Path, seed: u64) -> Vec<Naive> {
    let mut states = Vec::new();
    let (history, rows) = open(dir);
    assert!(rows.is_none());
    let mut maker = BatchGenerator::new(seed);
    let mut naive = Naive::default();
    for round in 0..30 {
        let tenant = TenantId(1 + round % 3);
        let batch = if round % 7 == 6 { maker.compact(tenant) } else { maker.batch(tenant, 15) };
        naive.absorb(&batch);
        states.push(naive.clone());
        history.submit(batch);
        if round % 5 == 0 {
            history.flush().unwrap();
        }
    }
    assert_eq!(history.flush().unwrap(), naive.applied);
    states
}

pub fn copy(source: &Path, destination: &Path) {
    fs::create_dir_all(destination).unwrap();
    for entry in fs::read_dir(source).unwrap() {
        let entry = entry.unwrap();
        let target = destination.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            copy(&entry.path(), &target);
        } else {
            fs::copy(entry.path(), target).unwrap();
        }
    }
}

fn files(dir: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found.extend(files(&path));
        } else {
            found.push(path);
        }
    }
    found.sort();
    found
}

#[test]
fn flushed_data_exists_after_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path().join("versions");
    let naive = create_store(&dir, 1);
    let (history, rows) = open(&dir);
    assert_eq!(Naive::of(rows.unwrap().as_mut()), naive);
    naive.check(&history);
}

#[test]
fn a_kill_at_any_time_leaves_the_rows_of_one_applied_position() {
    let dir = tempfile::tempdir().unwrap();
    let live = dir.path().join("live");
    let (history, _) = open(&live);
    let mut maker = BatchGenerator::new(2);
    let mut naive = Naive::default();
    let mut states = vec![naive.clone()];
    for round in 0..40 {
        let tenant = TenantId(1 + round % 2);
        let batch = if round % 9 == 8 { maker.compact(tenant) } else { maker.batch(tenant, 10) };
        naive.absorb(&batch);
        states.push(naive.clone());
        history.submit(batch);
        if round % 8 == 3 {
            // A copy of the current files is what a killed process leaves behind.
            let killed = dir.path().join(format!("killed-{round}"));
            copy(&live, &killed);
            let (_history, rows) = open(&killed);
            let Some(mut rows) = rows else { continue };
            // The copy is not atomic: files may be inconsistent, as after a power loss. This must be detected.
            let mut loaded = Naive { applied: rows.applied(), ..Naive::default() };
            loaded.facts.extend(rows.facts().unwrap());
            let read = rows.versions(&mut |tenant, row| {
                loaded.versions.insert((tenant, row.at), row);
                Ok(())
            });
            match read {
                Ok(()) => assert!(states.contains(&loaded), "at {}", loaded.applied),
                Err(fault) => assert!(matches!(fault, Fault::Damaged { .. }), "{fault}"),
            }
        }
    }
    history.flush().unwrap();
    let killed = dir.path().join("killed-flushed");
    copy(&live, &killed);
    let (_history, rows) = open(&killed);
    assert_eq!(Naive::of(rows.unwrap().as_mut()), naive, "what was flushed is there");
}

#[test]
fn a_missing_store_is_created_again() {
    type Harm = fn(&Path);
    let damages: [(&str, Harm); 5] = [
        ("the directory", |dir| fs::remove_dir_all(dir).unwrap()),
        ("the database", |dir| {
            fs::remove_dir_all(dir.join("a")).unwrap();
        }),
        ("the pointer", |dir| {
            fs::remove_file(dir.join("current")).unwrap();
        }),
        ("its only file", |dir| {
            fs::remove_file(dir.join("a/00000001.rows")).unwrap();
        }),
        ("the header of its file", |dir| {
            fs::write(dir.join("a/00000001.rows"), [b'?'; 40]).unwrap();
        }),
    ];
    for (what, harm) in damages {
        let parent = tempfile::tempdir().unwrap();
        let dir = parent.path().join("versions");
        create_store(&dir, 3);
        harm(&dir);
        let (history, rows) = open(&dir);
        assert!(rows.is_none(), "{what}");
        // An alert reports damage: a store that lost its database must not look like a new one.
        if what != "the directory" {
            assert!(parent.path().join("versions.damaged-1").exists(), "{what}");
        }
        let mut maker = BatchGenerator::new(4);
        history.submit(maker.batch(TenantId(1), 5));
        history.flush().unwrap();
    }
}

#[test]
fn a_kill_during_the_first_start_is_no_damage() {
    let parent = tempfile::tempdir().unwrap();
    let dir = parent.path().join("versions");
    drop(open(&dir));
    fs::remove_file(dir.join("current")).unwrap();
    let (history, rows) = open(&dir);
    assert!(rows.is_none());
    assert_eq!(fs::read_dir(parent.path()).unwrap().count(), 1, "nothing was set aside");
    history.submit(BatchGenerator::new(4).batch(TenantId(1), 5));
    history.flush().unwrap();
}

/// The device reports an error for a block, so the content of the store is lost like that of a damaged one.
#[test]
fn an_unreadable_store_is_replaced() {
    let disk = FaultyDisk::new();
    let open = || {
        let settings = Settings { disk: Arc::new(disk.clone()), ..small_settings() };
        History::open(Path::new("/versions"), settings, Arc::new(Plain)).unwrap()
    };
    let mut naive = Naive::default();
    let (history, _) = open();
    let batch = BatchGenerator::new(1).batch(TenantId(1), 50);
    naive.absorb(&batch);
    history.submit(batch);
    history.flush().unwrap();
    drop(history);

    let (history, rows) = open();
    disk.fail_nth(Call::Read, 1, DiskError::Io);
    let read = rows.unwrap().versions(&mut |_, _| Ok(()));
    assert!(read.unwrap_err().is_unreadable());
    let before = REBUILDS.get();
    history.reset(&mut naive.clone()).unwrap();
    assert!(REBUILDS.get() > before, "it is reported");
    naive.check(&history);
}

#[test]
fn damaged_stores_are_set_aside_and_two_are_kept() {
    let parent = tempfile::tempdir().unwrap();
    let dir = parent.path().join("versions");
    let before = REBUILDS.get();
    for round in 0..4 {
        fs::remove_dir_all(&dir).ok();
        create_store(&dir, round);
        fs::write(dir.join("current"), "?").unwrap();
        assert!(open(&dir).1.is_none());
    }
    assert!(REBUILDS.get() >= before + 4);
    let mut names: Vec<_> =
        fs::read_dir(parent.path()).unwrap().map(|e| e.unwrap().file_name()).collect();
    names.sort();
    assert_eq!(names, ["versions", "versions.damaged-1", "versions.damaged-2"]);
}

#[test]
fn a_store_in_use_is_rejected_and_unchanged() {
    let parent = tempfile::tempdir().unwrap();
    let dir = parent.path().join("versions");
    let (history, _) = open(&dir);
    let second = History::open(&dir, small_settings(), Arc::new(Plain));
    assert!(matches!(second, Err(Fault::Directory { .. })));
    history.submit(BatchGenerator::new(1).batch(TenantId(1), 5));
    history.flush().unwrap();
}

/// Flips bits in all files. There must be no panic and never wrong rows.
#[test]
fn flipped_bytes_at_rest_are_found_or_harmless() {
    let parent = tempfile::tempdir().unwrap();
    let undamaged = parent.path().join("good");
    let states = create_store_by_steps(&undamaged, 5);
    let naive = states.last().unwrap();
    let (mut found, mut harmless) = (0, 0);
    let mut random = BatchGenerator::new(9);
    for (n, file) in files(&undamaged).iter().cycle().take(120).enumerate() {
        let dir = parent.path().join(format!("bad-{n}"));
        copy(&undamaged, &dir);
        let file = dir.join(file.strip_prefix(&undamaged).unwrap());
        let mut bytes = fs::read(&file).unwrap();
        if bytes.is_empty() {
            continue;
        }
        let end = bytes.len() as u64;
        for _ in 0..=n % 3 {
            let at = random.below(end) as usize;
            bytes[at] ^= 1 << random.below(8);
        }
        fs::write(&file, &bytes).unwrap();
        let (history, rows) = open(&dir);
        let Some(mut rows) = rows else {
            found += 1;
            continue;
        };
        let mut loaded = Naive { applied: rows.applied(), ..Naive::default() };
        loaded.facts.extend(rows.facts().unwrap());
        let read = rows.versions(&mut |tenant, row| {
            loaded.versions.insert((tenant, row.at), row);
            Ok(())
        });
        drop(rows);
        if read.is_ok() {
            assert!(states.contains(&loaded), "{}", file.display());
            harmless += 1;
        } else {
            found += 1;
            // The caller reloads from another source.
            history.reset(&mut naive.clone()).unwrap();
            naive.check(&history);
            history.submit(crate::row::Batch::default());
        }
        drop(history);
        fs::remove_dir_all(&dir).unwrap();
    }
    assert!(found > 10, "found {found}, harmless {harmless}");
}

/// Opens the files of a store without the history.
fn open_files(dir: &Path) -> RowLog {
    RowLog::open(Arc::new(OsDisk::new()), dir, Options::default()).unwrap()
}

#[test]
fn the_store_of_an_earlier_version_is_converted() {
    let parent = tempfile::tempdir().unwrap();
    let dir = parent.path().join("versions");
    let naive = create_store(&dir, 7);
    let stored = rows(&open_files(&dir.join("a")), b"", b"", usize::MAX);
    fs::remove_dir_all(dir.join("a")).unwrap();
    crate::backend::sled::earlier::tests::create(&dir.join("a"), &stored);
    for _ in 0..2 {
        let (history, rows) = open(&dir);
        assert_eq!(Naive::of(rows.unwrap().as_mut()), naive);
        naive.check(&history);
        assert!(!dir.join("a").exists());
    }
}

#[test]
fn a_damaged_store_is_moved_aside_and_replaced() {
    let parent = tempfile::tempdir().unwrap();
    let dir = parent.path().join("versions");
    let naive = create_store(&dir, 6);
    // A value changed through the files themselves, so that their checksums are correct.
    let log = open_files(&dir.join("a"));
    let (key, value) = rows(&log, b"b", b"", 1).remove(0);
    let mut bytes = value.to_vec();
    *bytes.last_mut().unwrap() ^= 1;
    log.write(vec![(key, Some(bytes.into()))]).unwrap();
    drop(log);
    for missing in [false, true] {
        if missing {
            let log = open_files(&dir.join("b"));
            let (key, _) = rows(&log, b"b", b"", usize::MAX).pop().unwrap();
            log.write(vec![(key, None)]).unwrap();
        }
        let (history, rows) = open(&dir);
        let read = rows.unwrap().versions(&mut |_, _| Ok(()));
        assert!(matches!(read, Err(Fault::Damaged { .. })), "{read:?}");
        history.reset(&mut naive.clone()).unwrap();
        naive.check(&history);
        drop(history);
        assert!(parent.path().join("versions.damaged-1").is_dir());
        let (history, rows) = open(&dir);
        assert_eq!(Naive::of(rows.unwrap().as_mut()), naive);
        drop(history);
    }
}

/// Without facts, the machine would begin with an empty state and not read the versions.
#[test]
fn a_store_without_its_facts_is_damaged() {
    let backend = Arc::new(Memory::new());
    let (history, _) = History::with_backend(backend.clone(), small_settings()).unwrap();
    history.submit(BatchGenerator::new(1).batch(TenantId(1), 5));
    history.flush().unwrap();
    drop(history);
    let facts = rows(backend.as_ref(), b"r", b"", usize::MAX);
    let removed = facts.into_iter().map(|(key, _)| (key, None));
    backend.write(removed.collect()).unwrap();
    let opened = History::with_backend(backend, small_settings());
    assert!(matches!(opened, Err(Fault::Damaged { .. })));
}

#[test]
fn damage_during_operation_is_a_fault_and_never_a_wrong_result() {
    let parent = tempfile::tempdir().unwrap();
    let dir = parent.path().join("versions");
    let naive = create_store(&dir, 8);
    let settings = Settings { cache_bytes: 0, ..small_settings() };
    let (history, rows) = History::open(&dir, settings, Arc::new(Plain)).unwrap();
    drop(rows);
    let first = *naive.versions.keys().next().unwrap();
    assert!(history.version(first.0, first.1).unwrap().is_some());
    // Changed through the history's own handle, as if the files contained a wrong value.
    let backend = Arc::clone(&history.shared().state.lock().backend);
    let mut blocks = Vec::new();
    backend
        .scan(b"b", b"", &mut |key, value| {
            blocks.push((key.to_vec(), value));
            Ok(Step::Next)
        })
        .unwrap();
    let (key, value) = blocks[0].clone();
    let mut bytes = value.to_vec();
    bytes[20] ^= 1;
    backend.write(vec![(key.into(), Some(bytes.into()))]).unwrap();
    let read = history.version(first.0, first.1);
    assert!(matches!(read, Err(Fault::Damaged { .. })), "{read:?}");
}
