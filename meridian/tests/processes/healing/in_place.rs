//! `meridian recover` in the data directory of a member.

use std::fs;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use serde_json::Value;

use crate::healing::backups::{PRIVATE, PUBLIC, archived};
use crate::healing::processes::{Processes, find, interruptions};

const VALUE: &str = "a value that only the archive has";

fn command(cluster: &Processes, at: usize, options: &[&str]) -> Command {
    let mut command = Command::new(test_support::program());
    command.arg("recover").args(options).arg("--").args(cluster.server_flags(at));
    command.stdin(Stdio::null());
    command
}

/// Runs the command, checks its exit code and that it prints a text, and returns its standard output.
fn recover(cluster: &Processes, at: usize, options: &[&str], code: i32, text: &str) -> String {
    let done = command(cluster, at, options).output().unwrap();
    let printed = String::from_utf8(done.stdout).unwrap();
    let all = format!("{printed}{}", String::from_utf8_lossy(&done.stderr));
    assert!(done.status.code() == Some(code) && all.contains(text), "{options:?}: {all}");
    printed
}

/// Members that join each other, encrypt their data and write backups. Returns them with the location.
fn start(count: usize) -> (Processes, String) {
    let mut cluster = Processes::prepare(count, "http");
    cluster.joins = true;
    let path = |name: &str| cluster.dir.path().join(name).display().to_string();
    let (key, location, log) = (path("key"), path("backups"), path("log"));
    fs::write(&key, "5a".repeat(32)).unwrap();
    fs::set_permissions(&key, fs::Permissions::from_mode(0o600)).unwrap();
    fs::create_dir(&location).unwrap();
    for at in 0..count {
        cluster.flags(at, &[("encryption-key-file", &key), ("wal-dir", &format!("{log}{at}"))]);
    }
    cluster.start_all();
    cluster.meridian(0, &["backup", "set", "--location", &location, "--recipient", PUBLIC]);
    (cluster, location)
}

/// Two empty hosts with the key file of a cluster.
fn spare_hosts(cluster: &Processes) -> Processes {
    let mut spare = Processes::prepare(2, "http");
    spare.joins = true;
    let key_file = cluster.dir.path().join("key").display().to_string();
    for at in 0..2 {
        spare.flags(at, &[("encryption-key-file", &key_file)]);
    }
    spare
}

fn lose(cluster: &mut Processes, at: usize) {
    cluster.kill(at);
    fs::remove_dir_all(&cluster.members[at].data).unwrap();
    fs::remove_dir_all(cluster.dir.path().join(format!("log{at}"))).unwrap();
}

/// Everything below a folder.
fn entries(folder: &Path) -> Vec<PathBuf> {
    let own = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    own.flat_map(|path| [if path.is_dir() { entries(&path) } else { vec![] }, vec![path]].concat())
        .collect()
}

/// The folders with old files.
fn kept(cluster: &Processes, at: usize) -> usize {
    let names = fs::read_dir(&cluster.members[at].data).unwrap().map(|it| it.unwrap().file_name());
    names.filter(|name| name.to_str().unwrap().starts_with("lost-")).count()
}

/// The steps by hand do not use an older copy than the archive without being told to.
fn check_steps(cluster: &Processes, at: usize, location: &str) {
    let text = |path: &Path| path.display().to_string();
    let (data, key) = (text(&cluster.members[at].data), text(&cluster.dir.path().join("key")));
    let new = text(&cluster.dir.path().join("new"));
    let copy = ["--data-dir", &data, "--encryption-key-file", &key, "--timeout", "100ms"];
    let plan = cluster.meridian(at, &[&["recover", "plan"], &copy[..]].concat());
    assert!(plan.contains(&format!("Most recent: {location}")), "{plan}");
    let apply = [&["recover", "apply", "--new-data-dir", &new], &copy[..]].concat();
    let refused = cluster.try_meridian(at, &apply).unwrap_err();
    assert!(refused.contains(&format!("--from {location}")), "{refused}");
    cluster.meridian(at, &[&apply[..], &["--ignore-archive"]].concat());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_gets_the_later_writes_of_the_archive_and_is_recovered_a_second_time() {
    let (mut cluster, location) = start(3);
    archived(&cluster, 0).await;
    cluster.put(2, "early", "yes").await;
    recover(&cluster, 2, &["--yes"], 1, "is running");
    cluster.stop(2);
    recover(&cluster, 2, &["--yes"], 1, "has a majority");
    cluster.put(0, "paid", VALUE).await;
    archived(&cluster, 0).await;
    lose(&mut cluster, 0);
    recover(&cluster, 2, &["--yes"], 1, "has a majority");
    lose(&mut cluster, 1);

    check_steps(&cluster, 2, &location);
    recover(&cluster, 2, &["--dry-run", "--ignore-archive"], 0, "Writes are lost");
    let away = format!("{location}.away");
    fs::rename(&location, &away).unwrap();
    recover(&cluster, 2, &["--yes"], 1, "--ignore-archive");
    fs::rename(&away, &location).unwrap();
    recover(&cluster, 2, &["--leave-archive-open"], 2, "No write is known to be lost");
    assert_eq!(kept(&cluster, 2), 0);

    let report = recover(&cluster, 2, &["--yes", "-o", "json"], 0, "");
    assert_eq!(serde_json::from_str::<Value>(&report).unwrap()["source"], location);
    assert_eq!(recover(&cluster, 2, &["--yes", "-o", "json"], 0, ""), report);
    for file in entries(&cluster.members[2].data).iter().filter(|path| path.is_file()) {
        assert_eq!(find(file, VALUE.as_bytes()), None, "{}", file.display());
    }
    cluster.start_all();
    assert_eq!(cluster.get(0, "paid", 0).await.unwrap().unwrap(), VALUE);

    // A member of the second cluster returns with its data.
    cluster.put(2, "second", "yes").await;
    cluster.kill(2);
    cluster.kill(1);
    lose(&mut cluster, 0);
    recover(&cluster, 2, &["--yes"], 0, "epoch 2");
    cluster.start_member(2);
    cluster.spawn(1);
    assert_eq!(cluster.ended(1).code(), Some(1), "{}", cluster.log_text(1));
    recover(&cluster, 1, &["--yes"], 1, "already recovered");
    cluster.start_member(1);
    assert_eq!(cluster.get(1, "second", 0).await.unwrap().unwrap(), "yes");
    assert_eq!((kept(&cluster, 1), kept(&cluster, 2)), (1, 2));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_muted_recovery_replaces_the_old_majority_and_its_writes_are_missed() {
    let (mut cluster, location) = start(3);
    cluster.meridian(0, &["app", "create", "shop"]);
    let edit = ["--set", "shop/limits#/max=5", "--not-before", "8s"];
    cluster.meridian(0, &[&["change", "create", "due"][..], &edit].concat());
    let due = tokio::time::Instant::now() + std::time::Duration::from_secs(9);
    let point = cluster.status(0).await.unwrap().raft_applied_index.to_string();
    cluster.put(0, "k", "damaged").await;
    archived(&cluster, 0).await;
    (0..3).for_each(|at| cluster.kill(at));
    tokio::time::sleep_until(due).await;

    recover(&cluster, 0, &["--yes", "--muted", "--index", &point], 0, "Recovered");
    cluster.start_member(0);
    (1..3).for_each(|at| cluster.spawn(at));
    for at in 1..3 {
        assert_eq!(cluster.ended(at).code(), Some(1), "{}", cluster.log_text(at));
    }
    cluster.start_member(1);
    assert_eq!(cluster.get(1, "k", 0).await.unwrap(), None);
    assert!(cluster.meridian(0, &["halt", "--status"]).contains("scheduled changes"));

    // The operator gives up, and returns to the newest state.
    cluster.put(0, "k", "written during the inspection").await;
    (0..2).for_each(|at| cluster.kill(at));
    let key = cluster.dir.path().join("identity").display().to_string();
    fs::write(&key, PRIVATE).unwrap();
    let back = ["--yes", "--ignore-data-dir", "--leave-archive-open"];
    let back = [&back[..], &["--from", &location, "--identity", &key]].concat();
    recover(&cluster, 0, &back, 0, "The ignored data of this member may have them");

    cluster.start_member(0);
    assert_eq!(cluster.get(0, "k", 0).await.unwrap().unwrap(), "damaged");
    let status = cluster.try_meridian(0, &["status", "-o", "json"]).unwrap_or_else(|text| text);
    assert!(status.contains("missing-writes"), "{status}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_muted_recovery_of_an_older_cluster_replaces_the_present_one() {
    let (mut cluster, _) = start(3);
    cluster.put(0, "k", "good").await;
    let file = cluster.dir.path().join("good.snapshot").display().to_string();
    cluster.meridian(0, &["snapshot", "save", &file]);
    cluster.put(0, "k", "damaged").await;
    archived(&cluster, 0).await;

    for (arguments, value) in
        [(&["--yes"][..], "damaged"), (&["--yes", "--muted", "--snapshot", &file], "good")]
    {
        (0..3).for_each(|at| cluster.kill(at));
        recover(&cluster, 0, arguments, 0, "Recovered");
        cluster.start_member(0);
        (1..3).for_each(|at| cluster.spawn(at));
        for at in 1..3 {
            assert_eq!(cluster.ended(at).code(), Some(1), "{}", cluster.log_text(at));
        }
        for at in 1..3 {
            cluster.start_member(at);
            assert_eq!(cluster.get(at, "k", 0).await.unwrap().unwrap(), value);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_of_a_snapshot_harms_neither_its_running_cluster_nor_other_files() {
    let (cluster, _) = start(1);
    archived(&cluster, 0).await;
    let copy = Processes::prepare(1, "http");
    let (data, folder) = (&copy.members[0].data, copy.members[0].data.join("recovery"));
    let file = cluster.dir.path().join("file").display().to_string();
    cluster.meridian(0, &["snapshot", "save", &file]);

    let replace = ["--snapshot", &file, "--yes"];
    recover(&copy, 0, &replace, 1, "add --muted --leave-archive-open");

    // Both commands prepare their files in a folder of this name.
    fs::create_dir_all(&folder).unwrap();
    fs::write(folder.join("notes"), "kept").unwrap();
    let rehearse = [&replace[..], &["--muted", "--leave-archive-open"]].concat();
    recover(&copy, 0, &rehearse, 1, "would be deleted");
    let restore = ["snapshot", "restore", &file, "--data-dir", data.to_str().unwrap()];
    assert!(copy.try_meridian(0, &restore).unwrap_err().contains("would be deleted"));
    fs::remove_file(folder.join("notes")).unwrap();

    recover(&copy, 0, &rehearse, 0, "Recovered");
    recover(&copy, 0, &["--index", "1", "--yes"], 2, "this member is a copy");
    cluster.put(0, "k", "v").await;
    archived(&cluster, 0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_data_of_a_rehearsal_does_not_take_the_place_of_the_lost_cluster() {
    let (mut cluster, location) = start(1);
    archived(&cluster, 0).await;
    let key = cluster.dir.path().join("identity").display().to_string();
    fs::write(&key, PRIVATE).unwrap();
    let from = ["--yes", "--from", &location, "--identity", &key];
    let mut spare = spare_hosts(&cluster);

    // On new hosts, only a muted cluster may run beside the original.
    let hosts: Vec<&str> = spare.members.iter().map(|member| member.peer_url.as_str()).collect();
    let hosts = hosts.join(",");
    let beside = [&from[..], &["--leave-archive-open"]].concat();
    recover(&spare, 0, &[&beside[..], &["--hosts", &hosts]].concat(), 1, "still runs");
    let rehearse = [&beside[..], &["--muted"]].concat();
    recover(&spare, 0, &rehearse, 0, "epoch 1");
    spare.start_all();
    spare.put(1, "paid", "in the rehearsal").await;
    spare.kill(0);
    spare.kill(1);
    // After a second one, the first host no longer knows the cluster of the other.
    recover(&spare, 0, &[&rehearse[..], &["--ignore-data-dir"]].concat(), 0, "epoch 2");

    cluster.put(0, "paid", VALUE).await;
    archived(&cluster, 0).await;
    lose(&mut cluster, 0);
    for at in 0..2 {
        recover(&spare, at, &from, 1, "as from a rehearsal");
    }
    recover(&spare, 0, &["--dry-run", "--ignore-archive"], 0, "The archive is ignored");
    recover(&spare, 0, &[&from[..], &["--ignore-data-dir"]].concat(), 0, "epoch 3");

    spare.start_member(0);
    spare.spawn(1);
    assert_eq!(spare.ended(1).code(), Some(1), "{}", spare.log_text(1));
    assert!(!spare.log_text(1).contains("writes may be missing"));
    spare.start_member(1);
    assert_eq!(spare.get(1, "paid", 0).await.unwrap().unwrap(), VALUE);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_second_attempt_with_another_point_continues_the_archive() {
    let (mut cluster, location) = start(1);
    archived(&cluster, 0).await;
    let mut points = vec![];
    for value in ["good", "bad"] {
        cluster.put(0, "k", value).await;
        points.push(cluster.status(0).await.unwrap().raft_applied_index.to_string());
    }
    archived(&cluster, 0).await;
    lose(&mut cluster, 0);
    let key = cluster.dir.path().join("identity").display().to_string();
    fs::write(&key, PRIVATE).unwrap();
    let from = ["--from", &location, "--identity", &key];
    let attempt = |at: usize| [&from[..], &["--yes", "--muted", "--index", &points[at]]].concat();

    let mut spare = spare_hosts(&cluster);
    recover(&spare, 0, &attempt(1), 0, "Recovered");
    spare.start_all();
    assert_eq!(spare.get(1, "k", 0).await.unwrap().unwrap(), "bad");
    spare.kill(0);
    spare.kill(1);
    recover(&spare, 0, &attempt(0), 0, "Recovered");
    spare.start_member(0);
    spare.spawn(1);
    assert_eq!(spare.ended(1).code(), Some(1), "{}", spare.log_text(1));
    spare.start_member(1);
    assert_eq!(spare.get(1, "k", 0).await.unwrap().unwrap(), "good");

    spare.meridian(0, &["recover", "activate"]);
    archived(&spare, 0).await;
    spare.kill(0);
    spare.kill(1);
    let plan = recover(&cluster, 0, &[&from[..], &["--dry-run", "-o", "json"]].concat(), 0, "");
    assert_eq!(serde_json::from_str::<Value>(&plan).unwrap()["copies"][0]["epoch"], 2, "{plan}");

    // An activated cluster is no rehearsal, even where only another cluster has backups.
    let (other, elsewhere) = start(1);
    archived(&other, 0).await;
    recover(&spare, 1, &["--dry-run", "--from", &elsewhere], 0, "no full backup of this cluster");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_interrupted_recovery_is_repeated_and_its_files_belong_to_the_owner_of_the_directory() {
    let (mut cluster, _) = start(1);
    cluster.fill(0, "key", 20).await;
    archived(&cluster, 0).await;
    cluster.kill(0);
    let data = cluster.members[0].data.clone();
    // Only root can do this, and only it needs to change the owner of its files.
    let _ = chown(&data, Some(4711), Some(4711));
    for after in interruptions() {
        let mut command = command(&cluster, 0, &["--yes"]);
        let mut child = command.stdout(Stdio::null()).spawn().unwrap();
        std::thread::sleep(after);
        child.kill().unwrap();
        if let Some(code) = child.wait().unwrap().code() {
            assert_eq!(code, 0);
            break;
        }
    }
    assert_eq!(kept(&cluster, 0), 1);
    let owner = |path: &Path| fs::symlink_metadata(path).unwrap().uid();
    for path in entries(&data).iter().filter(|path| !path.to_str().unwrap().contains("/lost-")) {
        assert_eq!(owner(path), owner(&data), "{}", path.display());
    }
    cluster.start_member(0);
    cluster.check(0, "key", 20).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_before_each_start_restore_and_recover_only_once() {
    let (mut cluster, location) = start(2);
    cluster.put(0, "k", "v").await;
    archived(&cluster, 0).await;
    lose(&mut cluster, 0);
    lose(&mut cluster, 1);
    recover(&cluster, 0, &["--yes"], 2, "no backups are named");
    let key = cluster.dir.path().join("identity").display().to_string();
    fs::write(&key, PRIVATE).unwrap();
    let restore = ["--yes", "--member", "m0", "--if-new", "--leave-archive-open"];
    let restore = [&restore[..], &["--from", &location, "--identity", &key]].concat();
    recover(&cluster, 1, &restore, 0, "another member");
    let mut waiting = command(&cluster, 0, &restore).stdout(Stdio::null()).spawn().unwrap();
    cluster.spawn(1);
    assert!(waiting.wait().unwrap().success());
    fs::remove_file(&key).unwrap();
    recover(&cluster, 0, &restore, 0, "this member has data");
    cluster.start_member(0);
    cluster.ready(1);
    assert_eq!(cluster.get(1, "k", 0).await.unwrap().unwrap(), "v");

    let once = |word| ["--yes", "--once", word, "--leave-archive-open"];
    cluster.kill(1);
    recover(&cluster, 1, &once("first"), 0, "has a majority");
    lose(&mut cluster, 0);
    recover(&cluster, 1, &once("first"), 0, "with --once first before");
    cluster.spawn(1);
    recover(&cluster, 0, &restore, 0, "another member has data");
    recover(&cluster, 0, &once("second"), 0, "has no data");
    cluster.kill(1);
    recover(&cluster, 1, &once("second"), 0, "Recovered");
    cluster.start_all();
    cluster.kill(0);
    cluster.kill(1);
    for at in 0..2 {
        recover(&cluster, at, &once("second"), 0, "with --once second before");
    }
}
