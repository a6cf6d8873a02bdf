//! The library between a member and its disk: it keeps flushed data and loses the rest like a real disk.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use chaos::cluster::interposer::{DiskCommand, Interposer};

const SECTOR: usize = 512;
const SECTORS: usize = 16;
const FOLDER: &str = "CHAOS_TEST_FOLDER";

/// The simulated member, in its own process: writes and flushes ones, overwrites some of them with twos, and waits to
/// be killed.
#[test]
#[ignore = "the other test starts it"]
fn write_and_wait() {
    let Some(folder) = std::env::var_os(FOLDER) else {
        return;
    };
    let folder = Path::new(&folder);
    let file = File::create(folder.join("data/log")).unwrap();
    file.write_all_at(&[1; SECTOR * SECTORS], 0).unwrap();
    file.sync_data().unwrap();
    file.write_all_at(&[2; SECTOR * SECTORS / 2], 0).unwrap();
    File::create(folder.join("ready")).unwrap();
    std::thread::sleep(Duration::from_secs(60));
}

#[tokio::test]
async fn flushed_data_remains_and_unflushed_data_is_lost_by_whole_sectors() {
    let (mut old, mut new) = (0, 0);
    for seed in 0..12 {
        let folder = tempfile::tempdir().unwrap();
        let root = folder.path().canonicalize().unwrap();
        let data = root.join("data");
        std::fs::create_dir(&data).unwrap();
        let interposer = Interposer::build(&root, 1, false).unwrap();
        let mut member = Command::new(std::env::current_exe().unwrap())
            .args(["--ignored", "--exact", "interposer::write_and_wait"])
            .env(FOLDER, &root)
            .envs(interposer.variables(0, &data))
            .stdout(Stdio::null())
            .spawn()
            .unwrap();
        while !root.join("ready").exists() {
            assert!(member.try_wait().unwrap().is_none(), "the process has ended");
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        interposer.send(0, DiskCommand::Power(seed)).await.unwrap();
        assert!(!member.wait().unwrap().success(), "the process was not killed");
        let found = std::fs::read(data.join("log")).unwrap();
        assert_eq!(found.len(), SECTOR * SECTORS);
        for (i, sector) in found.chunks(SECTOR).enumerate() {
            assert!(sector.iter().all(|byte| *byte == sector[0]), "{i} is torn");
            match (i < SECTORS / 2, sector[0]) {
                (_, 1) => old += 1,
                (true, 2) => new += 1,
                (_, other) => panic!("sector {i} has {other}"),
            }
        }
    }
    assert!(old > 12 * SECTORS / 2, "no write was lost");
    assert!(new > 0, "no unflushed write was kept");
}
