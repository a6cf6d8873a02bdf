//! Damage is also detected in a log that is open, and in one that has recovered from a power failure.

use meridian_storage::disk::paced::Pace;

use super::*;

#[test]
fn the_check_of_an_open_log_names_the_last_entry_of_the_damaged_segment() {
    let at_once: Pace = Arc::new(|_| Ok(()));
    for (first, len) in [(0, 900), (7, 2_500), (1_000, 6_000)] {
        let disk = FaultyDisk::new();
        let (wal, _) = open(&disk);

        // The middle of each entry, by the end of the written bytes.
        let mut places = vec![];
        for index in first..first + 40 {
            append(&wal, vec![entry(1, index, len)]).unwrap();
            let path = files(&disk, ".wal").pop().unwrap();
            let end = disk.content(&path).unwrap().iter().rposition(|byte| *byte != 0).unwrap();
            places.push((index, path, end - len / 2));
        }

        for (index, path, byte) in &places {
            let last = places.iter().rfind(|(_, other, _)| other == path).unwrap().0;
            disk.flip(path, *byte, 3);
            let found = wal.verify(&at_once).unwrap().map(|damage| damage.last_index);
            assert_eq!(found, Some(last), "entry {index} of {len} bytes");

            disk.flip(path, *byte, 3);
            assert!(wal.verify(&at_once).unwrap().is_none());
        }
    }
}

#[test]
fn a_lost_segment_is_detected_wherever_the_power_has_failed_before() {
    for change in 1..1_000 {
        let disk = FaultyDisk::new();
        let (wal, _) = open(&disk);
        disk.power_off_at(disk.changes() + change);
        let is_complete = (0..8).all(|index| append(&wal, vec![entry(1, index, 5_000)]).is_ok());
        drop(wal);
        disk.crash(change);

        let (wal, _) = open(&disk);
        vote(&wal, "acknowledged").unwrap();
        drop(wal);
        disk.restart();

        for path in files(&disk, ".wal") {
            let bad = disk.fork();
            bad.remove(&path).unwrap();
            let is_detected = matches!(open_with(&bad, settings()), Err(Fault::Damaged { .. }));
            assert!(is_detected, "{path:?} after a power failure at change {change}");
        }
        if is_complete {
            return;
        }
    }
    panic!("the writes never end");
}
