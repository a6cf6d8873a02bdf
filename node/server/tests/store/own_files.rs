//! A running member finds damage in its files, and replaces them while it can.

use std::fs;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use meridian_store_proto::etcdserverpb::PutRequest;

use crate::test_member::TestMember;

fn files(dir: &Path, ending: &str) -> Vec<PathBuf> {
    let paths = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    paths.filter(|path| path.extension().is_some_and(|of| of == ending)).collect()
}

fn overwrite(path: &Path, at: u64) {
    fs::File::options().write(true).open(path).unwrap().write_all_at(b"damage", at).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_snapshot_and_a_damaged_log_are_replaced() {
    let member = TestMember::start().await;
    let put = PutRequest { key: "k".into(), value: vec![7; 5_000].into(), ..PutRequest::default() };
    member.kv().await.put(put).await.unwrap();
    let (own, data) = (member.server().own_files(), member.server().data_dir().to_owned());
    own.pipeline.replica.snapshot().await.unwrap();
    assert!(own.verify().await);
    for (folder, ending) in [("snapshots", "snapshot"), ("wal", "wal")] {
        overwrite(&files(&data.join(folder), ending)[0], 3_000);
        assert!(!own.verify().await, "{folder}");
        assert!(own.pipeline.failing_jobs().iter().any(|it| it.job.name == "own-files"));
        let deadline = Instant::now() + Duration::from_secs(60);
        while files(&data.join("snapshots"), "snapshot").is_empty() || !own.verify().await {
            assert!(Instant::now() < deadline, "{folder} is not repaired");
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    }
    assert_eq!(files(&data.join("snapshots"), "damaged").len(), 1);
    drop(own);
    member.restart().await.stop().await;
}
