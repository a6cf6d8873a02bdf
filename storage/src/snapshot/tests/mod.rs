#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

//! Tests of snapshots: round trips, identical files on all members, and detection of damage.

mod damage;
mod trails;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use meridian_core::key::Space;
use meridian_core::name::TenantId;
use meridian_core::revision::{LogId, Revision};

use super::*;
use crate::disk::FaultyDisk;
use crate::history::tests::naive::{BatchGenerator, Naive, small_settings};
use crate::history::{History, Settings};
use crate::row::{Batch, RowPosition, Rows};

const DIR: &str = "/snapshots";

/// A state from the naive model of the history.
struct State {
    naive: Naive,
    facts: Vec<(Bytes, Bytes)>,
}

impl State {
    fn new(naive: &Naive) -> Self {
        Self { naive: naive.clone(), facts: naive.facts.clone().into_iter().collect() }
    }
}

impl SnapshotState for State {
    fn applied(&self) -> LogId {
        self.naive.applied
    }
    fn membership(&self) -> Option<Bytes> {
        Some("one, two, three".into())
    }
    fn facts(&self) -> &[(Bytes, Bytes)] {
        &self.facts
    }
    fn tenants(&self) -> Vec<(TenantId, Revision)> {
        let tenants: BTreeSet<_> = self.naive.versions.keys().map(|(tenant, _)| *tenant).collect();
        let last = |of| {
            self.naive.versions.keys().filter(|(t, _)| *t == of).map(|(_, at)| at.revision).max()
        };
        tenants.into_iter().map(|tenant| (tenant, last(tenant).unwrap())).collect()
    }
    fn retains(&self, tenant: TenantId, _space: Space, _key: &[u8], at: RowPosition) -> bool {
        self.naive.versions.contains_key(&(tenant, at))
    }
    fn retained(&self, tenant: TenantId) -> u64 {
        self.naive.versions.keys().filter(|(of, _)| *of == tenant).count() as u64
    }
}

fn dir() -> PathBuf {
    PathBuf::from(DIR)
}

/// Batches of two tenants with compactions in between, and the expected rows.
fn batches(seed: u64, rounds: u32, value_bytes: usize) -> (Vec<Batch>, Naive) {
    let mut maker = BatchGenerator::new(seed);
    maker.value_bytes = value_bytes;
    let mut naive = Naive::default();
    let mut batches = Vec::new();
    for round in 0..rounds {
        let tenant = TenantId(1 + round % 2);
        batches.push(maker.batch(tenant, 6));
        if round % 5 == 4 {
            batches.push(maker.compact(tenant));
        }
    }
    for batch in &batches {
        naive.absorb(batch);
    }
    (batches, naive)
}

/// Batches for a snapshot with several chunks.
fn large() -> (Vec<Batch>, Naive) {
    let mut maker = BatchGenerator::new(2);
    (maker.keys, maker.value_bytes) = (1000, 40_000);
    let batches: Vec<_> = (0..12).map(|round| maker.batch(TenantId(1 + round % 2), 10)).collect();
    let mut naive = Naive::default();
    for batch in &batches {
        naive.absorb(batch);
    }
    (batches, naive)
}

fn history(settings: Settings, batches: &[Batch]) -> History {
    let history = History::in_memory(settings).unwrap();
    for batch in batches {
        history.submit(batch.clone());
    }
    history
}

fn written(disk: &FaultyDisk, history: &History, naive: &Naive) -> SnapshotFile {
    write(disk, &dir(), 77, &State::new(naive), &history.pin()).unwrap()
}

/// A small snapshot on a disk of its own.
fn small_snapshot() -> (FaultyDisk, SnapshotFile, Naive) {
    let (batches, naive) = batches(1, 5, 12);
    let disk = FaultyDisk::new();
    let file = written(&disk, &history(small_settings(), &batches), &naive);
    (disk, file, naive)
}

#[test]
fn written_values_are_read() {
    let (batches, naive) = large();
    let disk = FaultyDisk::new();
    let file = written(&disk, &history(small_settings(), &batches), &naive);
    assert!(file.bytes > 2 << 20, "several chunks: {}", file.bytes);
    assert_eq!(latest(&disk, &dir()).unwrap(), Some(file.clone()));
    let mut rows = open(&disk, &file.path).unwrap();
    assert_eq!((rows.cluster(), rows.membership().unwrap()), (77, "one, two, three".into()));
    assert_eq!(Naive::of(&mut rows), naive);
    assert_eq!(Naive::of(&mut rows), naive, "the rows can be read again");
    // The rows can be loaded into a history.
    let history = History::in_memory(small_settings()).unwrap();
    history.reset(&mut rows).unwrap();
    naive.check(&history);
    assert_eq!(history.applied(), naive.applied);
}

#[test]
fn the_same_position_makes_the_same_bytes_however_it_was_reached() {
    let (batches, naive) = batches(3, 60, 300);
    // Three histories: one writes continuously and prunes immediately; one writes large batches and drops versions late
    // or never; one is loaded from the snapshot of another.
    let eager = history(small_settings(), &batches);
    eager.flush().unwrap();
    let mut lazy: Vec<Batch> = batches.clone();
    for batch in &mut lazy {
        batch.dropped.clear();
    }
    let lazy = history(Settings { batch_wait_ms: 60_000, ..Settings::default() }, &lazy);
    let disks = [FaultyDisk::new(), FaultyDisk::new(), FaultyDisk::new()];
    let first = written(&disks[0], &eager, &naive);
    written(&disks[1], &lazy, &naive);
    let loaded = History::in_memory(small_settings()).unwrap();
    loaded.reset(&mut open(&disks[0], &first.path).unwrap()).unwrap();
    written(&disks[2], &loaded, &naive);
    let bytes = disks.each_ref().map(|disk| disk.content(&first.path).unwrap());
    assert!(bytes[0] == bytes[1] && bytes[1] == bytes[2]);
    let hashes = disks.each_ref().map(|disk| verify(disk, &first.path).unwrap());
    assert!(hashes[0] == hashes[1] && hashes[1] == hashes[2]);
}

#[test]
fn a_newer_format_is_named_as_such() {
    let (disk, file, _) = small_snapshot();
    disk.overwrite(&file.path, 8, &[5]);
    let opened = open(&disk, &file.path);
    assert!(matches!(opened, Err(Fault::NewerFormat { found: 5, known: 4, .. })));
}

#[test]
fn no_snapshot_is_created_from_an_incomplete_history() {
    let (batches, naive) = batches(6, 6, 30);
    let mut lacking = batches.clone();
    let last = lacking.len() - 1;
    lacking[last].created.remove(0);
    let disk = FaultyDisk::new();
    let history = history(small_settings(), &lacking);
    let result = write(&disk, &dir(), 77, &State::new(&naive), &history.pin());
    assert!(matches!(result, Err(Fault::Inconsistent { .. })));
    assert_eq!(disk.list(&dir()).unwrap(), [""; 0], "no file is left");
}

#[test]
fn a_history_that_was_replaced_is_not_taken_for_a_broken_one() {
    let (batches, naive) = batches(6, 6, 30);
    let disk = FaultyDisk::new();
    let history = history(small_settings(), &batches);
    let pin = history.pin();
    // The leader has sent a snapshot.
    history.reset(&mut naive.clone()).unwrap();
    let result = write(&disk, &dir(), 77, &State::new(&naive), &pin);
    assert!(matches!(result, Err(Fault::Replaced)), "{result:?}");
    assert_eq!(disk.list(&dir()).unwrap(), [""; 0], "no file is left");
    written(&disk, &history, &naive);
}

/// A state that is written a second time while the first snapshot of it is incomplete.
struct WrittenTwice<'a> {
    state: State,
    disk: &'a FaultyDisk,
    history: &'a History,
}

impl SnapshotState for WrittenTwice<'_> {
    fn applied(&self) -> LogId {
        self.state.applied()
    }
    fn membership(&self) -> Option<Bytes> {
        self.state.membership()
    }
    fn facts(&self) -> &[(Bytes, Bytes)] {
        self.state.facts()
    }
    fn tenants(&self) -> Vec<(TenantId, Revision)> {
        let second = write(self.disk, &dir(), 77, &self.state, &self.history.pin()).unwrap();
        verify(self.disk, &second.path).unwrap();
        self.state.tenants()
    }
    fn retains(&self, tenant: TenantId, space: Space, key: &[u8], at: RowPosition) -> bool {
        self.state.retains(tenant, space, key, at)
    }
    fn retained(&self, tenant: TenantId) -> u64 {
        self.state.retained(tenant)
    }
}

#[test]
fn snapshots_of_one_position_can_be_written_at_the_same_time() {
    let (batches, naive) = batches(6, 6, 30);
    let disk = FaultyDisk::new();
    let history = history(small_settings(), &batches);
    let twice = WrittenTwice { state: State::new(&naive), disk: &disk, history: &history };
    let first = write(&disk, &dir(), 77, &twice, &history.pin()).unwrap();
    assert_eq!(Naive::of(&mut open(&disk, &first.path).unwrap()), naive);
    assert_eq!(disk.list(&dir()).unwrap().len(), 1);
}

#[test]
fn old_snapshots_can_be_deleted_on_several_threads_at_once() {
    let (disk, _, mut naive) = small_snapshot();
    for round in 0..50 {
        for index in 0..6 {
            naive.applied = LogId { term: 2, index: round * 10 + index };
            write::write_rows(&disk, &dir(), 77, None, &mut naive).unwrap();
        }
        std::thread::scope(|scope| {
            let delete = || remove_old(&disk, &dir()).unwrap();
            for _ in 0..4 {
                scope.spawn(delete);
            }
        });
        assert_eq!(list(&disk, &dir()).unwrap().len(), 2);
    }
}

#[test]
fn a_snapshot_needs_space_for_its_file_and_its_rows() {
    let disk = FaultyDisk::new();
    let reserve = Settings::default().reserve_bytes;
    for (left, is_sufficient) in [(2_000, true), (1_999, false), (0, false)] {
        disk.fill_up_to(reserve + left);
        assert_eq!(check_space(&disk, &dir(), 1_000, reserve).is_ok(), is_sufficient);
    }
}

#[test]
fn two_snapshots_are_kept_and_nothing_unfinished() {
    let (disk, _, mut naive) = small_snapshot();
    for index in 100..105 {
        naive.applied = LogId { term: 2, index };
        write::write_rows(&disk, &dir(), 77, None, &mut naive).unwrap();
    }
    disk.create(&dir().join("received-0.partial")).unwrap();
    remove_old(&disk, &dir()).unwrap();
    let indexes =
        |disk| list(disk, &dir()).unwrap().iter().map(|f| f.applied.index).collect::<Vec<_>>();
    assert_eq!(indexes(&disk), [104, 103]);
    assert_eq!(disk.list(&dir()).unwrap().len(), 3);
    delete_obsolete(&disk, &dir()).unwrap();
    assert_eq!(disk.list(&dir()).unwrap().len(), 2);
    assert!(list(&disk, Path::new("/nowhere")).unwrap().is_empty());
}

#[test]
fn a_snapshot_is_sent_in_parts_and_verified_before_its_installation() {
    let (disk, file, naive) = small_snapshot();
    let receiver = FaultyDisk::new();
    let out = Outgoing::open(&disk, &file).unwrap();
    let send = |damage: bool| {
        let mut incoming = Incoming::begin(Arc::new(receiver.clone()), &dir()).unwrap();
        loop {
            let mut piece = out.read(incoming.written(), 333).unwrap().to_vec();
            if piece.is_empty() {
                return incoming.finish();
            }
            if damage && incoming.written() == 666 {
                piece[5] ^= 1;
            }
            let at = incoming.written();
            incoming.append(at, &piece).unwrap();
            // Bytes that are sent again are ignored.
            incoming.append(at, &piece).unwrap();
            incoming.append(at, &piece[..10.min(piece.len())]).unwrap();
            assert!(incoming.append(at + 10_000_000, b"x").is_err(), "a gap");
        }
    };
    assert!(matches!(send(true), Err(Fault::Damaged { .. })));
    assert!(receiver.list(&dir()).unwrap().is_empty(), "no file is left");
    let received = send(false).unwrap();
    assert_eq!(received, file);
    assert_eq!(receiver.content(&file.path), disk.content(&file.path));
    receiver.crash(1);
    assert_eq!(Naive::of(&mut open(&receiver, &received.path).unwrap()), naive);
}

#[test]
fn an_inspection_summarizes_the_content() {
    let (disk, file, naive) = small_snapshot();
    let found = inspect(&disk, &file.path).unwrap();
    assert_eq!((found.cluster, found.applied, found.bytes), (77, naive.applied, file.bytes));
    assert_eq!(found.hash, verify(&disk, &file.path).unwrap());
    assert_eq!(found.facts, naive.facts.len() as u64);
    assert_eq!(found.tenants.len(), 2);
    for of in found.tenants {
        let rows: Vec<_> = naive.versions.iter().filter(|((t, _), _)| *t == of.tenant).collect();
        let last: std::collections::BTreeMap<_, _> =
            rows.iter().map(|(_, row)| ((row.space, &row.key), row.after.is_some())).collect();
        assert_eq!(of.versions, rows.len() as u64);
        assert_eq!(of.revision, rows.last().unwrap().1.at.revision);
        assert_eq!(of.keys, last.values().filter(|alive| **alive).count() as u64);
    }
}

#[test]
fn a_restore_changes_facts_and_position_and_keeps_versions() {
    let (disk, file, naive) = small_snapshot();
    let mut rows = open(&disk, &file.path).unwrap();
    let applied = LogId { term: 1, index: 1 };
    let mut restored = restore::RestoredRows::new(
        &mut rows,
        applied,
        Box::new(|mut facts| {
            facts.retain(|(key, _)| key.starts_with(b"tenant"));
            facts.push(("a".into(), "bumped".into()));
            Ok(facts)
        }),
    );
    let target = FaultyDisk::new();
    let new = write::write_rows(&target, &dir(), 78, None, &mut restored).unwrap();
    let mut rows = open(&target, &new.path).unwrap();
    assert_eq!((rows.cluster(), rows.membership()), (78, None));
    let loaded = Naive::of(&mut rows);
    assert_eq!(loaded.versions, naive.versions);
    assert_eq!(loaded.applied, applied);
    assert_eq!(loaded.facts.len(), 3);
    assert_eq!(loaded.facts[&b"a"[..]], "bumped");
}

/// The released format 1, which must stay readable forever. A new format gets an additional file.
#[test]
fn format_one_is_unchanged() {
    let (disk, file, naive) = small_snapshot();
    let bytes = disk.content(&file.path).unwrap();
    let frozen = crate::history::tests::frozen::bytes("snapshot-1.bin", &bytes);
    assert!(bytes == frozen, "the bytes of format 1 have changed");
    let reader = FaultyDisk::new();
    reader.create_dir_all(&dir()).unwrap();
    reader.create(&file.path).unwrap().write_at(&frozen, 0).unwrap();
    assert_eq!(Naive::of(&mut open(&reader, &file.path).unwrap()), naive);
}
