//! Damaged headers of segments are rebuilt from their records.

use super::*;

fn assert_repaired(
    bad: &FaultyDisk,
    seal: &Arc<dyn Seal>,
    expected: (&Recovered, &[Entry]),
    what: &str,
) {
    let (wal, recovered) = open_sealed(bad, seal).unwrap_or_else(|fault| panic!("{what}: {fault}"));
    assert_eq!((&recovered, &all(&wal)[..]), expected, "{what}");
}

#[test]
fn any_byte_of_a_header_is_repaired() {
    for seal in [Arc::new(Plain) as Arc<dyn Seal>, Arc::new(Scrambled)] {
        let (disk, recovered, content) = eventful_log(&seal);
        for path in files(&disk, ".wal") {
            for byte in (0..64).step_by(3) {
                let bad = disk.fork();
                bad.flip(&path, byte, (byte % 8) as u8);
                assert_repaired(
                    &bad,
                    &seal,
                    (&recovered, &content),
                    &format!("{path:?}, byte {byte}"),
                );
                assert_eq!(bad.content(&path).unwrap()[..20], disk.content(&path).unwrap()[..20]);
            }
        }
    }
}

#[test]
fn all_headers_are_repaired_when_nothing_is_left_of_them() {
    let seal: Arc<dyn Seal> = Arc::new(Plain);
    let (disk, recovered, content) = eventful_log(&seal);
    for fill in [0, 0xFF, 0x5A] {
        let bad = disk.fork();
        for path in files(&bad, ".wal") {
            bad.overwrite(&path, 0, &[fill; 64]);
        }
        assert_repaired(&bad, &seal, (&recovered, &content), "filled");
        bad.crash(1);
        assert_repaired(&bad, &seal, (&recovered, &content), "after a restart");
    }
}

#[test]
fn a_header_is_not_written_if_a_record_is_damaged_too() {
    let seal: Arc<dyn Seal> = Arc::new(Plain);
    let (disk, ..) = eventful_log(&seal);
    let path = files(&disk, ".wal").remove(1);
    for byte in [70, 130, 2_000] {
        let bad = disk.fork();
        bad.flip(&path, 20, 1);
        bad.flip(&path, byte, 1);
        let before = bad.content(&path);
        assert!(open_sealed(&bad, &seal).unwrap_err().is_damage());
        assert_eq!(bad.content(&path), before);
    }
}
