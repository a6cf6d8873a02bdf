//! The files of an open log: their verification, their place, and the note.

use meridian_storage::disk::OsDisk;
use meridian_storage::disk::paced::Pace;

use super::*;

#[test]
fn damage_is_found_while_the_log_is_open() {
    let seal: Arc<dyn Seal> = Arc::new(Plain);
    let pace: Pace = Arc::new(|_| Ok(()));
    let (disk, ..) = eventful_log(&seal);
    let (wal, _) = open(&disk);
    assert!(wal.verify(&pace).unwrap().is_none());
    let mut last_index = 0;
    for path in files(&disk, ".wal") {
        let intact = disk.content(&path);
        disk.flip(&path, 30, 0);
        assert!(wal.verify(&pace).unwrap().is_none());
        assert_eq!(disk.content(&path), intact, "the header is written again");

        disk.flip(&path, 1_500, 0);
        let found = wal.verify(&pace).unwrap().unwrap();
        assert!(found.fault.to_string().contains(path.to_str().unwrap()), "{}", found.fault);
        assert!(std::mem::replace(&mut last_index, found.last_index) < last_index);
        disk.flip(&path, 1_500, 0);
    }
    disk.flip(&files(&disk, ".wal")[0], 4_000, 0);
    wal.purge(id(2, last_index));
    assert!(wal.verify(&pace).unwrap().is_none());
}

#[test]
fn a_log_notices_that_its_files_are_gone() {
    let parent = tempfile::tempdir().unwrap();
    let (dir, moved) = (parent.path().join("wal"), parent.path().join("moved"));
    let (wal, _) = Wal::open(Arc::new(OsDisk::new()), Arc::new(Plain), &dir, settings()).unwrap();
    let has_spare = |name: &String| name.ends_with("spare");
    until("a spare", || OsDisk::new().list(&dir).unwrap().iter().any(has_spare));
    let is_displaced = || wal.check_place().map(|()| wal.is_displaced()).unwrap();
    assert!(!is_displaced());
    std::fs::rename(&dir, &moved).unwrap();
    assert!(is_displaced());
    std::fs::rename(&moved, &dir).unwrap();
    assert!(!is_displaced());
    let segment = dir.join("0000000000000001.wal");
    std::fs::copy(&segment, &moved).unwrap();
    std::fs::rename(&moved, &segment).unwrap();
    assert!(is_displaced(), "replaced with a copy");
}

#[test]
fn a_crash_leaves_the_old_note_or_the_new_one() {
    for at in 1..=3 {
        let disk = FaultyDisk::new();
        let (wal, _) = open(&disk);
        spare_is_ready(&disk);
        assert_eq!(wal.read_note().unwrap(), "");
        for content in ["first", "old"] {
            wal.write_note(content.into()).unwrap();
        }
        disk.power_off_at(disk.changes() + at);
        let is_written = wal.write_note("new".into()).is_ok();
        drop(wal);
        disk.crash(at);
        let found = open(&disk).0.read_note().unwrap();
        assert!(found == "new" || (found == "old" && !is_written), "{found:?}");
    }
}
