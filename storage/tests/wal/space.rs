//! A full disk: writes are rejected before an append can fail, and the log recovers when space is available.

use std::sync::atomic::{AtomicBool, Ordering};

use super::*;

fn used(disk: &FaultyDisk) -> u64 {
    let names = disk.list(dir()).unwrap();
    names.iter().map(|name| disk.content(&dir().join(name)).unwrap().len() as u64).sum()
}

#[test]
fn writes_are_rejected_before_the_disk_is_full_and_accepted_again_later() {
    let disk = FaultyDisk::new();
    let failed = Arc::new(AtomicBool::new(false));
    let flag = Arc::clone(&failed);
    let reserve = Settings {
        reserve_bytes: u64::from(SEGMENT_BYTES),
        on_fault: Arc::new(move |_| flag.store(true, Ordering::SeqCst)),
        ..settings()
    };
    let (wal, _) = open_with(&disk, reserve).unwrap();
    append(&wal, entries(1, 0..1, 1000)).unwrap();
    spare_is_ready(&disk);
    wal.check_free_space().unwrap();

    disk.set_capacity(Some(used(&disk) + 1000));
    until("the full disk is detected", || wal.check_free_space().is_err());
    assert!(matches!(wal.check_free_space(), Err(Fault::DiskFull { .. })));
    assert!(!wal.is_exhausted(), "there is a spare");
    // Deletes and votes can still use this segment and the spare one.
    let mut next = 1;
    while files(&disk, ".wal").len() < 2 {
        append(&wal, entries(1, next..next + 1, 1000)).unwrap();
        next += 1;
    }
    vote(&wal, "on a full disk").unwrap();
    assert!(wal.check_free_space().is_err());
    until("no further spare can be made", || wal.is_exhausted());

    // After that, the log waits for space and does not fail.
    let (done, receive) = callback();
    wal.append(entries(1, next..next + 40, 1000), done);
    assert!(receive.recv_timeout(Duration::from_millis(300)).is_err(), "the append waits");
    assert!(wal.poisoned().is_none() && !failed.load(Ordering::SeqCst));

    disk.set_capacity(None);
    wait_for_result(&receive).unwrap();
    until("the free space is detected", || wal.check_free_space().is_ok());
    drop(wal);
    assert_eq!(all(&open(&disk).0), entries(1, 0..next + 40, 1000));
    assert!(!failed.load(Ordering::SeqCst));
}

#[test]
fn a_purged_segment_that_becomes_the_spare_ends_the_lack_of_space() {
    let disk = FaultyDisk::new();
    let (wal, _) = open(&disk);
    spare_is_ready(&disk);
    disk.set_capacity(Some(used(&disk)));
    let mut next = 0;
    while files(&disk, ".wal").len() < 2 {
        append(&wal, entries(1, next..next + 1, 1000)).unwrap();
        next += 1;
    }
    until("no spare can be made", || wal.check_free_space().is_err());
    wal.purge(id(1, next - 1));
    vote(&wal, "flushes the purge").unwrap();
    until("there is a spare", || !files(&disk, ".spare").is_empty());
    disk.set_capacity(None);
    until("the space is seen", || wal.check_free_space().is_ok());
}

#[test]
fn a_log_that_waits_for_space_can_be_closed() {
    let disk = FaultyDisk::new();
    let (wal, _) = open(&disk);
    spare_is_ready(&disk);
    disk.set_capacity(Some(used(&disk)));
    let (done, receive) = callback();
    wal.append(entries(1, 0..60, 1000), done);
    until("both segments are used", || files(&disk, ".spare").is_empty());
    wal.close();
    assert!(matches!(wait_for_result(&receive), Err(Fault::Poisoned { .. })));
    disk.set_capacity(None);
    let (wal, recovered) = open(&disk);
    let count = recovered.last.map_or(0, |last| last.index + 1);
    assert!(count > 10 && count < 60);
    assert_eq!(all(&wal), entries(1, 0..count, 1000));
}

#[test]
fn a_log_cannot_be_created_on_a_full_disk() {
    let disk = FaultyDisk::new();
    disk.set_capacity(Some(1000));
    let opened = open_with(&disk, settings());
    assert!(matches!(opened, Err(Fault::DiskFull { .. })));
    disk.set_capacity(None);
    open(&disk);
}

#[test]
fn a_restart_keeps_the_spare_because_there_may_be_no_space_for_another() {
    let disk = FaultyDisk::new();
    let (wal, _) = open(&disk);
    spare_is_ready(&disk);
    drop(wal);
    let spares = files(&disk, ".spare");
    let _log = open(&disk);
    assert_eq!(files(&disk, ".spare"), spares);
}
