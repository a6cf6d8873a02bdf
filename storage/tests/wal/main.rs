//! Tests of the write-ahead log through its public interface, on a simulated disk that loses, tears and corrupts data
//! and returns errors.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, reason = "tests")]

mod append;
mod crash;
mod damage;
mod detection;
mod frozen;
mod headers;
mod model;
mod offline;
mod open_files;
mod space;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use bytes::Bytes;
use meridian_core::revision::LogId;
use meridian_storage::disk::{Disk, FaultyDisk};
use meridian_storage::fault::Fault;
use meridian_storage::seal::{EncryptionContext, Plain, Scrambled, Seal, SealError};
use meridian_storage::wal::quarantine::Quarantine;
use meridian_storage::wal::{Callback, Entry, Kind, Recovered, Settings, Wal};

/// The minimum size of a segment.
const SEGMENT_BYTES: u32 = 16 * 1024;

/// The time after which a test that waits for an event fails.
const TIMEOUT: Duration = Duration::from_secs(30);

fn dir() -> &'static Path {
    Path::new("/data/wal")
}

/// Small segments, and no time-dependent writes.
fn settings() -> Settings {
    Settings {
        segment_bytes: SEGMENT_BYTES,
        reserve_bytes: 0,
        idle_flush_after: Duration::from_hours(1),
        ..Settings::default()
    }
}

fn open_with(disk: &FaultyDisk, settings: Settings) -> Result<(Wal, Recovered), Fault> {
    Wal::open(Arc::new(disk.clone()), Arc::new(Plain), dir(), settings)
}

fn open(disk: &FaultyDisk) -> (Wal, Recovered) {
    open_with(disk, settings()).unwrap()
}

/// A seal that can be switched on while the log is in use, as for members from before the encryption.
#[derive(Debug, Default)]
struct LateSeal(AtomicBool);

impl Seal for LateSeal {
    fn is_encrypting(&self) -> bool {
        self.0.load(Ordering::SeqCst)
    }

    fn seal(
        &self,
        context: EncryptionContext<'_>,
        content: &[u8],
        out: &mut Vec<u8>,
    ) -> Result<(), SealError> {
        Scrambled.seal(context, content, out)
    }

    fn open(&self, context: EncryptionContext<'_>, sealed: &[u8]) -> Result<Bytes, SealError> {
        Scrambled.open(context, sealed)
    }
}

fn quarantine<'a>(disk: &'a dyn Disk, seal: &'a dyn Seal, damaged_dir: &'a Path) -> Quarantine<'a> {
    Quarantine { disk, seal, dir: dir(), damaged_dir, segment_bytes: SEGMENT_BYTES }
}

/// A closed log with several segments, elections, a truncation and a purge. Entries up to 30 are known to be committed.
fn eventful_log(seal: &Arc<dyn Seal>) -> (FaultyDisk, Recovered, Vec<Entry>) {
    let disk = FaultyDisk::new();
    let (wal, _) = open_sealed(&disk, seal).unwrap();
    vote(&wal, "first").unwrap();
    for index in 1..=22 {
        append(&wal, vec![entry(1, index, 900)]).unwrap();
    }
    wal.save_committed(id(1, 18));
    vote(&wal, "second").unwrap();
    truncate(&wal, Some(id(1, 20))).unwrap();
    for index in 21..=40 {
        append(&wal, vec![entry(2, index, 900)]).unwrap();
    }
    wal.save_committed(id(2, 30));
    wal.purge(id(1, 2));
    append(&wal, entries(2, 41..43, 900)).unwrap();
    drop(wal);
    disk.restart();
    let (wal, recovered) = open_sealed(&disk.fork(), seal).unwrap();
    (disk, recovered, all(&wal))
}

fn open_sealed(disk: &FaultyDisk, seal: &Arc<dyn Seal>) -> Result<(Wal, Recovered), Fault> {
    Wal::open(Arc::new(disk.clone()), Arc::clone(seal), dir(), settings())
}

fn id(term: u64, index: u64) -> LogId {
    LogId { term, index }
}

/// An entry whose content depends on its log id, so that mixed-up entries are detected.
fn entry(term: u64, index: u64, len: usize) -> Entry {
    let seed = (term * 31 + index) as u8;
    let payload: Vec<u8> = (0..len).map(|i| seed.wrapping_add(i as u8)).collect();
    Entry { log_id: id(term, index), kind: Kind::Normal, payload: payload.into() }
}

fn entries(term: u64, indexes: std::ops::Range<u64>, len: usize) -> Vec<Entry> {
    indexes.map(|index| entry(term, index, len)).collect()
}

/// A `done` callback and the receiver of its result.
fn callback() -> (Callback, Receiver<Result<(), Fault>>) {
    let (send, receive) = channel();
    (Box::new(move |outcome| drop(send.send(outcome))), receive)
}

fn wait_for_result(receive: &Receiver<Result<(), Fault>>) -> Result<(), Fault> {
    receive.recv_timeout(TIMEOUT).expect("the callback is called")
}

fn append(wal: &Wal, entries: Vec<Entry>) -> Result<(), Fault> {
    let (done, receive) = callback();
    wal.append(entries, done);
    wait_for_result(&receive)
}

fn vote(wal: &Wal, vote: &'static str) -> Result<(), Fault> {
    let (done, receive) = callback();
    wal.save_vote(Bytes::from_static(vote.as_bytes()), done);
    wait_for_result(&receive)
}

fn truncate(wal: &Wal, to: Option<LogId>) -> Result<(), Fault> {
    let (done, receive) = callback();
    wal.truncate_after(to, done);
    wait_for_result(&receive)
}

/// All entries of the log.
fn all(wal: &Wal) -> Vec<Entry> {
    let (purged, last) = wal.state();
    let (mut from, to) = match (purged, last) {
        (_, None) => return Vec::new(),
        (None, Some(last)) => ((0..=last.index).find(|i| wal.log_id(*i).is_some()), last.index + 1),
        (Some(purged), Some(last)) => (Some(purged.index + 1), last.index + 1),
    };
    let mut found = Vec::new();
    while let Some(at) = from.filter(|at| *at < to) {
        let some = wal.read(at, to, 1000).unwrap();
        assert!(!some.is_empty(), "a stored range reads as empty at {at}");
        from = Some(at + some.len() as u64);
        found.extend(some);
    }
    found
}

/// Waits until a condition holds.
fn until(what: &str, condition: impl Fn() -> bool) {
    let begun = std::time::Instant::now();
    while !condition() {
        assert!(begun.elapsed() < TIMEOUT, "never: {what}");
        std::thread::sleep(Duration::from_millis(1));
    }
}

fn files(disk: &FaultyDisk, ending: &str) -> Vec<PathBuf> {
    let names = disk.list(dir()).unwrap();
    names.iter().filter(|name| name.ends_with(ending)).map(|name| dir().join(name)).collect()
}

/// Waits until a spare segment is ready and the thread that creates spares is idle.
fn spare_is_ready(disk: &FaultyDisk) {
    until("a spare", || !files(disk, ".spare").is_empty() && files(disk, ".zeroing").is_empty());
}
