//! Tests of the audit journal: durability, order, limits, and explicit incarnations.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, reason = "tests")]

use std::sync::mpsc;

use meridian_audit::record::{AuditAction, Origin, Outcome};
use meridian_core::name::TenantId;
use meridian_core::stamp::Stamp;
use proptest::prelude::*;

use super::*;
use crate::disk::FaultyDisk;
use crate::disk::faulty::{Call, DiskError};
use crate::seal::Plain;

const DIR: &str = "/audit";

fn small() -> Settings {
    Settings {
        segment_bytes: 96 << 10,
        bytes_max: 1 << 20,
        reserve_bytes: 256 << 10,
        queue_bytes: 1 << 20,
    }
}

fn open_at(disk: &FaultyDisk, now_ms: u64) -> AuditLog {
    let disk: Arc<dyn Disk> = Arc::new(disk.clone());
    AuditLog::open(disk, Arc::new(Plain), Path::new(DIR), small(), now_ms).unwrap()
}

fn a_record(name: &str) -> Record {
    Record {
        tenant: TenantId(1),
        stamp: Stamp { unix_ms: 1 },
        log_id: None,
        actor: name.into(),
        origin: Origin { member: 3, ..Origin::default() },
        request_id: None,
        deed: AuditAction::Denial,
        verb: None,
        object: "".into(),
        revision: 0,
        rules_revision: None,
        outcome: Outcome::Denied { code: "PERMISSION_DENIED".into() },
        rows: vec![],
        rows_count: 0,
        rows_root: None,
        sequence: None,
        more: 0,
    }
}

/// Appends a record and waits until it is durable.
fn write(log: &AuditLog, name: &str) -> Result<(), Fault> {
    let (sender, receiver) = mpsc::sync_channel(1_024);
    let done = Box::new(move |outcome| sender.send(outcome).unwrap());
    log.append(a_record(name), Priority::BeforeResponse, done).unwrap();
    receiver.recv().unwrap()
}

fn names(log: &AuditLog, from: u64) -> Vec<(u64, String)> {
    let mut found = vec![];
    loop {
        let next = from + found.len() as u64;
        let bodies = log.read(next, 7, 1 << 20).unwrap();
        if bodies.is_empty() {
            return found;
        }
        for body in bodies {
            let record = audit::decode(&body).unwrap();
            let position = record.sequence.unwrap();
            assert_eq!(position.incarnation, log.status().incarnation);
            found.push((position.number, record.actor.to_string()));
        }
    }
}

fn expected(from: u64, to: u64) -> Vec<(u64, String)> {
    (from..=to).map(|n| (n, format!("user:{n}"))).collect()
}

#[test]
fn durable_records_survive_a_kill_and_their_incarnation_continues() {
    let disk = FaultyDisk::new();
    let log = open_at(&disk, 100);
    for n in 1..=2_000 {
        write(&log, &format!("user:{n}")).unwrap();
    }
    assert!(log.status().bytes > 2 * u64::from(small().segment_bytes), "several files");
    disk.crash(7);
    drop(log);
    let log = open_at(&disk, 200);
    assert_eq!(log.status().incarnation, 100);
    assert_eq!(names(&log, 1), expected(1, 2_000));
    write(&log, "user:2001").unwrap();
    assert_eq!(names(&log, 1_990), expected(1_990, 2_001));
}

#[test]
fn files_with_only_replicated_records_are_removed() {
    let disk = FaultyDisk::new();
    let log = open_at(&disk, 100);
    for n in 1..=2_000 {
        write(&log, &format!("user:{n}")).unwrap();
    }
    let before = log.status().bytes;
    log.remove_up_to(1_500).unwrap();
    assert!(log.status().bytes < before);
    assert_eq!(names(&log, 1_501), expected(1_501, 2_000));
    drop(log);
    let log = open_at(&disk, 200);
    assert_eq!(names(&log, 1_501), expected(1_501, 2_000));
    write(&log, "user:2001").unwrap();
    assert_eq!(log.status().durable, 2_001);
}

#[test]
fn a_full_journal_rejects_reads_before_denials_and_drops_nothing() {
    let disk = FaultyDisk::new();
    let log = open_at(&disk, 100);
    let name = "x".repeat(1_000);
    let mut taken = 0;
    let behind = loop {
        match log.append(a_record(&name), Priority::AfterResponse, Box::new(|_| {})) {
            Ok(()) => taken += 1,
            Err(AppendError::Queue) => std::thread::yield_now(),
            Err(full) => break full,
        }
    };
    assert!(matches!(behind, AppendError::Bytes { .. }), "{behind}");
    let answered = loop {
        // Queued records count twice, so only a rejection with an empty queue lasts.
        let is_flushed = log.status().durable == taken;
        match log.append(a_record(&name), Priority::BeforeResponse, Box::new(|_| {})) {
            Ok(()) => taken += 1,
            Err(full) if is_flushed => break full,
            Err(_) => std::thread::yield_now(),
        }
    };
    assert!(matches!(answered, AppendError::Bytes { .. }), "{answered}");
    assert!(log.status().rejects_all);
    while log.status().durable < taken {
        std::thread::yield_now();
    }
    assert!(log.status().bytes <= small().bytes_max + u64::from(small().segment_bytes));
    assert_eq!(names(&log, 1).len() as u64, taken);
    // After replication there is space again.
    log.remove_up_to(taken).unwrap();
    write(&log, "y").unwrap();
    assert_eq!(log.status().durable, taken + 1);
}

#[test]
fn a_full_disk_is_reported_until_there_is_space() {
    let disk = FaultyDisk::new();
    disk.set_capacity(Some(200 << 10));
    let log = open_at(&disk, 100);
    let mut written = 0;
    while write(&log, "x").is_ok() {
        written += 1;
    }
    let error = log.append(a_record("x"), Priority::BeforeResponse, Box::new(|_| {}));
    assert_eq!(error, Err(AppendError::Disk));
    assert_eq!(names(&log, 1).len(), written);
    disk.set_capacity(None);
    log.remove_up_to(0).unwrap();
    write(&log, "y").unwrap();
    assert_eq!(log.status().durable, written as u64 + 1, "no number is missing");
}

#[test]
fn a_failed_flush_poisons_the_log_and_keeps_its_numbers() {
    let disk = FaultyDisk::new();
    let log = open_at(&disk, 100);
    write(&log, "user:1").unwrap();
    disk.fail_nth(Call::Sync, 1, DiskError::Io);
    assert!(write(&log, "user:2").is_err());
    let error = log.append(a_record("x"), Priority::BeforeResponse, Box::new(|_| {}));
    assert!(matches!(error, Err(AppendError::Stopped { .. })));
    assert_eq!(log.status().durable, 1);
}

#[test]
fn damage_to_what_had_been_flushed_begins_a_new_incarnation() {
    let disk = FaultyDisk::new();
    let log = open_at(&disk, 100);
    for n in 1..=50 {
        write(&log, &format!("user:{n}")).unwrap();
    }
    drop(log);
    let path = segments::path(Path::new(DIR), 1);
    // Leave out the last record: a flush marker without content, whose damage does not matter.
    let content = disk.content(&path).unwrap();
    let end = content.iter().rposition(|byte| *byte != 0).unwrap() + 1;
    let size = end.next_multiple_of(8) - crate::wal::record::HEADER_BYTES;
    for byte in (0..size).step_by(97) {
        let bad = disk.fork();
        bad.flip(&path, byte, 3);
        let log = open_at(&bad, 200);
        let status = log.status();
        assert_eq!((status.incarnation, status.durable), (200, 0), "byte {byte}");
        write(&log, "user:1").unwrap();
    }
}

#[test]
fn an_unused_incarnation_is_kept_after_a_restart() {
    let disk = FaultyDisk::new();
    drop(open_at(&disk, 100));
    assert_eq!(open_at(&disk, 200).status().incarnation, 100);
}

#[test]
fn a_new_incarnation_numbers_from_one() {
    let disk = FaultyDisk::new();
    let log = open_at(&disk, 100);
    write(&log, "old").unwrap();
    log.start_incarnation(50).unwrap();
    assert_eq!(log.status().incarnation, 101, "incarnations only increase");
    write(&log, "user:1").unwrap();
    assert_eq!(names(&log, 1), expected(1, 1));
    drop(log);
    assert_eq!(open_at(&disk, 300).status().incarnation, 101);
}

#[test]
fn queued_records_of_the_previous_incarnation_fail() {
    let disk = FaultyDisk::new();
    let log = open_at(&disk, 100);
    // Block the writer until all other records are queued in one batch, which needs several files.
    let (resume, hold) = mpsc::sync_channel::<()>(1);
    let first = Box::new(move |_| hold.recv().unwrap());
    log.append(a_record("user:1"), Priority::BeforeResponse, first).unwrap();
    let (sender, receiver) = mpsc::sync_channel(2_000);
    for n in 2..=2_000 {
        let (journal, sender) = (log.clone(), sender.clone());
        let done = Box::new(move |outcome: Result<(), Fault>| {
            if n == 2 {
                journal.start_incarnation(200).unwrap();
            }
            sender.send(outcome.is_ok()).unwrap();
        });
        log.append(a_record("old"), Priority::BeforeResponse, done).unwrap();
    }
    drop(sender);
    resume.send(()).unwrap();
    let written = receiver.iter().filter(|written| *written).count();
    assert!(written < 1_999, "the other records belong to the old incarnation");
    write(&log, "user:1").unwrap();
    assert_eq!(names(&log, 1), expected(1, 1));
    drop(log);
    let log = open_at(&disk, 300);
    assert_eq!(names(&log, 1), expected(1, 1));
}

#[test]
fn files_of_version_1_can_be_read() {
    let disk = FaultyDisk::new();
    let log = open_at(&disk, 100);
    for n in 1..=3 {
        write(&log, &format!("user:{n}")).unwrap();
    }
    drop(log);
    let path = segments::path(Path::new(DIR), 1);
    // The sample is stored without the trailing zeros. Its salt is random, so the bytes are decoded, not compared.
    let mut now = disk.content(&path).unwrap();
    let end = now.iter().rposition(|byte| *byte != 0).unwrap() + 1;
    now.truncate(end.next_multiple_of(8));
    let frozen = crate::history::tests::frozen::bytes("audit-log-1.bin", &now);
    assert_eq!(frozen.len(), now.len());

    let disk = FaultyDisk::new();
    disk.create_dir_all(Path::new(DIR)).unwrap();
    let file = disk.create(&path).unwrap();
    file.truncate(u64::from(small().segment_bytes)).unwrap();
    file.write_at(&frozen, 0).unwrap();
    file.sync_all().unwrap();
    disk.sync_dir(Path::new(DIR)).unwrap();
    let log = open_at(&disk, 999);
    assert_eq!(log.status().incarnation, 100);
    assert_eq!(names(&log, 1), expected(1, 3));
}

proptest! {
    #![proptest_config(ProptestConfig { cases: ProptestConfig::default().cases / 20, ..ProptestConfig::default() })]

    #[test]
    fn no_answered_request_is_lost_at_any_power_failure(
        rounds in proptest::collection::vec((1usize..200, any::<u64>(), 1u64..400), 1..6),
    ) {
        let disk = FaultyDisk::new();
        let mut answered: Vec<String> = vec![];
        let mut known = None;
        let mut name = 0;
        for (round, (count, seed, at)) in rounds.into_iter().enumerate() {
            let log = open_at(&disk, 1_000 + round as u64);
            let incarnation = log.status().incarnation;
            if !answered.is_empty() {
                prop_assert_eq!(Some(incarnation), known, "a torn write is not mistaken for damage");
            }
            known = Some(incarnation);
            let stored = names(&log, 1);
            // All acknowledged records exist at their numbers. Later records were not acknowledged.
            prop_assert!(stored.len() >= answered.len());
            for (found, wanted) in stored.iter().zip(&answered) {
                prop_assert_eq!(&found.1, wanted);
            }
            answered = stored.into_iter().map(|(_, name)| name).collect();
            disk.power_off_at(disk.changes() + at);
            for _ in 0..count {
                name += 1;
                let text = format!("user:{name}");
                let (sender, receiver) = mpsc::sync_channel(1_024);
                let done = Box::new(move |outcome: Result<(), Fault>| {
                    let _ = sender.send(outcome.is_ok());
                });
                if log.append(a_record(&text), Priority::BeforeResponse, done).is_err() {
                    break;
                }
                if receiver.recv() != Ok(true) {
                    break;
                }
                answered.push(text);
            }
            drop(log);
            disk.crash(seed);
        }
    }
}
