//! Reading the entries after a state from the log of a stopped member, also behind damage, and continuing with them.

use meridian_storage::wal::offline::OfflineLog;

use super::*;

fn read(disk: &FaultyDisk, seal: &Arc<dyn Seal>, state: LogId) -> (OfflineLog, Vec<Entry>) {
    let log = OfflineLog::open(disk, Arc::clone(seal), dir(), state).unwrap().expect("a log");
    let found = log.entries_after(state.index, usize::MAX).unwrap();
    (log, found)
}

fn after(entries: &[Entry], state: LogId) -> Vec<Entry> {
    entries.iter().filter(|entry| entry.log_id.index > state.index).cloned().collect()
}

#[test]
fn a_stopped_log_has_the_entries_of_the_next_start() {
    let seal: Arc<dyn Seal> = Arc::new(Plain);
    let (disk, recovered, content) = eventful_log(&seal);
    let changes = disk.changes();
    for state in [id(1, 2), id(1, 19), id(1, 20), id(2, 21), id(2, 22), id(2, 42), id(2, 50)] {
        let (log, found) = read(&disk, &seal, state);
        assert_eq!(found, after(&content, state), "{state}");
        assert!(log.loss().is_none() && log.report().damage.is_empty(), "{state}");
        assert_eq!(Some(log.last()), recovered.last.max(Some(state)));
        assert!(log.contains(state) && !log.contains(id(1, 21)));
    }
    let (replaced, found) = read(&disk, &seal, id(3, 30));
    assert!(found.is_empty() && replaced.loss().is_none(), "a snapshot of a later leader");
    assert_eq!(disk.changes(), changes);

    let empty = FaultyDisk::new();
    empty.create_dir_all(dir()).unwrap();
    assert!(OfflineLog::open(&empty, seal, dir(), LogId::default()).unwrap().is_none());
}

/// Flipped bits and lost sectors at every place, with states before and after them.
#[test]
fn a_damaged_log_has_all_entries_after_the_state_or_only_committed_ones() {
    let seal: Arc<dyn Seal> = Arc::new(Plain);
    let (disk, recovered, content) = eventful_log(&seal);
    let (mut complete, mut incomplete) = (0, 0);
    for path in files(&disk, ".wal") {
        // Damage of the last batch looks like an interrupted write if nothing follows it.
        let end = disk.content(&path).unwrap().iter().rposition(|byte| *byte != 0).unwrap() - 700;
        for byte in (0..end).step_by(197) {
            let bad = disk.fork();
            match byte % 2 {
                0 => bad.flip(&path, byte, 2),
                _ => bad.overwrite(&path, byte / 512 * 512, &[0; 512]),
            }
            for state in [id(1, 10), id(1, 20), id(2, 25), id(2, 42)] {
                let (log, found) = read(&bad, &seal, state);
                let (expected, what) =
                    (after(&content, state), format!("{path:?}, byte {byte}, {state}"));
                if log.loss().is_none() {
                    assert_eq!(found, expected, "{what}");
                    complete += 1;
                } else {
                    assert!(
                        expected.starts_with(&found) && log.last().index <= state.index.max(30),
                        "{what}"
                    );
                    incomplete += 1;
                }
                assert!(!log.can_continue() || log.report().vote == recovered.vote, "{what}");
            }
        }
    }
    assert!(complete > incomplete && incomplete > 100, "{complete} {incomplete}");
}

#[test]
fn a_log_continues_behind_damage_whenever_the_power_fails() {
    for seal in [Arc::new(Plain) as Arc<dyn Seal>, Arc::new(Scrambled)] {
        let (disk, recovered, content) = eventful_log(&seal);
        disk.overwrite(&files(&disk, ".wal")[0], 2_048, &[0; 1_024]);
        // The later entries need more than one segment.
        let state = id(1, 8);
        let replace = |disk: &FaultyDisk| {
            let log = OfflineLog::open(disk, Arc::clone(&seal), dir(), state)?.unwrap();
            assert!(log.can_continue());
            quarantine(disk, &*seal, Path::new("/aside")).keep_entries(&log)
        };
        for at in 1.. {
            let bad = disk.fork();
            bad.power_off_at(bad.changes() + at);
            let is_finished = replace(&bad).is_ok();
            bad.crash(at);
            let (wal, found) = open_sealed(&bad, &seal).unwrap_or_else(|_| {
                replace(&bad).unwrap();
                open_sealed(&bad, &seal).unwrap()
            });
            assert_eq!((found.vote, found.last), (recovered.vote.clone(), recovered.last));
            append(&wal, vec![entry(2, 43, 10)]).unwrap();
            drop(wal);
            let mut entries = all(&open_sealed(&bad, &seal).unwrap().0);
            assert_eq!(entries.pop(), Some(entry(2, 43, 10)));
            assert_eq!(entries, after(&content, state), "at change {at}");
            if is_finished {
                break;
            }
        }
    }
}

#[test]
fn a_log_that_continues_after_a_lost_snapshot_has_only_the_committed_entries_before_it() {
    let disk = FaultyDisk::new();
    let (wal, _) = open(&disk);
    append(&wal, entries(1, 1..6, 10)).unwrap();
    wal.save_committed(id(1, 4));
    wal.purge(id(2, 10));
    append(&wal, entries(2, 11..13, 10)).unwrap();
    drop(wal);
    let (log, found) = read(&disk, &(Arc::new(Plain) as Arc<dyn Seal>), id(1, 2));
    assert_eq!(found, entries(1, 3..5, 10));
    assert!(matches!(log.loss(), Some(Fault::Inconsistent { .. })));
}
