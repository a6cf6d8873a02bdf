//! Damages random files of one member repeatedly: no data is lost, and no wrong data is served.

use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use crate::healing::processes::{Processes, flip, segment};

/// Number of damaged files.
const ROUNDS: usize = 6;

/// The offset after the last non-zero byte in the first MiB of a file.
fn used(path: &Path) -> u64 {
    let file = std::fs::File::open(path).unwrap();
    let mut bytes = vec![0; 1 << 20];
    let read = file.read_at(&mut bytes, 0).unwrap();
    let last = bytes[..read].iter().rposition(|byte| *byte != 0);
    last.map_or(0, |last| last as u64 + 1)
}

fn file_in(dir: &Path, random: &mut StdRng) -> Option<PathBuf> {
    let mut found: Vec<PathBuf> = std::fs::read_dir(dir)
        .ok()?
        .map(|file| file.unwrap().path())
        .filter(|path| path.is_file() && used(path) > 0)
        .collect();
    found.sort();
    (!found.is_empty()).then(|| found.swap_remove(random.random_range(0..found.len())))
}

/// Flips a random bit or removes a random file. Returns a description for the test output.
fn damage_random_file(data: &Path, random: &mut StdRng) -> String {
    let path = match random.random_range(0..8) {
        0 => Some(data.join("wal/manifest")),
        1 => file_in(&data.join("history"), random),
        2 => file_in(&data.join("history/a"), random),
        3 => file_in(&data.join("snapshots"), random),
        _ => None,
    };
    let path = path.unwrap_or_else(|| segment(data));
    if random.random_range(0..8) == 0 {
        std::fs::remove_file(&path).unwrap();
        return format!("{} removed", path.display());
    }
    let at = random.random_range(0..used(&path));
    flip(&path, at);
    format!("{} at {at}", path.display())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_recovers_from_damage_of_any_file() {
    let mut random = StdRng::seed_from_u64(3);
    let mut cluster = Processes::start(3);
    let file = cluster.dir.path().join("backup").display().to_string();
    for round in 0..ROUNDS {
        let through = random.random_range(0..3);
        cluster.fill(through, &format!("r{round}-"), 5).await;
        if round == 2 {
            cluster.meridian(through, &["snapshot", "save", &file]);
        }
        cluster.converge().await;
        let at = random.random_range(0..3);
        cluster.kill(at);
        let data = cluster.members[at].data.clone();
        println!("round {round}: m{at}, {}", damage_random_file(&data, &mut random));
        cluster.start_member(at);
        for before in 0..=round {
            cluster.check(at, &format!("r{before}-"), 5).await;
        }
        cluster.converge().await;
        assert!(!data.join("recovering").exists());
    }
}
