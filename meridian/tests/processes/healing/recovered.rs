//! Loss of a majority: `meridian recover` creates a new cluster, which old members and clients do not confuse with the
//! lost one.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use meridian_client::{Client, Options};
use serde_json::Value;

use crate::healing::processes::{Processes, TIMEOUT, find, flip, interruptions, segment};

const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Longer than leases, scheduled changes and the delivery of audit records take in an active cluster.
const LONGER_THAN_BACKGROUND_WORK: Duration = Duration::from_secs(4);

/// A command that asks these members whether they have a majority.
fn command(cluster: &Processes, endpoints: &[usize], arguments: &[&str]) -> Command {
    let endpoints = endpoints.iter().map(|at| cluster.members[*at].endpoint.clone());
    let mut command = Command::new(test_support::program());
    command
        .args(arguments)
        .env("MERIDIAN_ENDPOINTS", endpoints.collect::<Vec<_>>().join(","))
        .stdin(Stdio::null());
    command
}

fn succeed(cluster: &Processes, arguments: &[&str]) -> String {
    let done = command(cluster, &[0], arguments).output().unwrap();
    assert!(done.status.success(), "{arguments:?}: {done:?}");
    String::from_utf8(done.stdout).unwrap()
}

fn fail(cluster: &Processes, arguments: &[&str]) -> String {
    let done = command(cluster, &[0], arguments).output().unwrap();
    assert!(!done.status.success(), "{arguments:?}: {done:?}");
    String::from_utf8(done.stderr).unwrap()
}

fn plan(cluster: &Processes, arguments: &[&str]) -> Value {
    let arguments = [&["-o", "json", "recover", "plan"], arguments].concat();
    serde_json::from_str(&succeed(cluster, &arguments)).unwrap()
}

/// The content of all files of a directory.
fn content(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut found = BTreeMap::new();
    let mut folders = vec![dir.to_owned()];
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                folders.push(path);
            } else {
                let bytes = std::fs::read(&path).unwrap();
                found.insert(path, bytes);
            }
        }
    }
    found
}

async fn until(what: &str, mut condition: impl AsyncFnMut() -> bool) {
    let deadline = Instant::now() + TIMEOUT;
    while !condition().await {
        assert!(Instant::now() < deadline, "never: {what}");
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Runs `recover apply` again and again, and kills it later each time, until it finishes.
fn apply_with_interruptions(cluster: &Processes, arguments: &[&str]) {
    let mut options = arguments.iter().skip_while(|a| **a != "--new-data-dir");
    let new = Path::new(options.nth(1).unwrap());
    let mut interrupted = 0;
    for after in interruptions() {
        let mut child = command(cluster, &[0], arguments)
            // Otherwise it asks the endpoint for up to two seconds.
            .args(["--timeout", "100ms"])
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        std::thread::sleep(after);
        match child.try_wait().unwrap() {
            Some(status) => {
                assert!(status.success());
                break;
            }
            None => interrupted += 1,
        }
        child.kill().unwrap();
        child.wait().unwrap();
        // Renaming the directory is its last step.
        if new.exists() {
            break;
        }
    }
    assert!(interrupted > 0);
}

/// Recovers a cluster whose members have stopped, from the directory of the first one. Returns the new directory, and the id of
/// another cluster that was recovered from the same data.
fn recover(cluster: &Processes, old: &[String]) -> (String, Value) {
    let all_old: Vec<_> = old.iter().map(|dir| content(Path::new(dir))).collect();
    let alone = plan(cluster, &["--data-dir", &old[0]]);
    assert_eq!(alone["writes_may_be_lost"], true, "{alone}");
    let two = plan(cluster, &["--data-dir", &old[0], "--data-dir", &old[2]]);
    assert_eq!(two["writes_may_be_lost"], false, "{two}");
    assert_eq!(two["copies"][1]["complete"], true, "{two}");

    // Interrupted at any time and repeated, it finishes.
    let new = cluster.dir.path().join("recovered").display().to_string();
    let apply = ["recover", "apply", "--data-dir", &old[0], "--new-data-dir", &new];
    apply_with_interruptions(cluster, &apply);
    let again = fail(cluster, &apply);
    assert!(again.contains("meridian server --data-dir"), "{again}");
    // Another run creates another cluster.
    let other = cluster.dir.path().join("other").display().to_string();
    let arguments =
        ["-o", "json", "recover", "apply", "--data-dir", &old[0], "--new-data-dir", &other];
    let mut other: Value = serde_json::from_str(&succeed(cluster, &arguments)).unwrap();
    for (dir, before) in old.iter().zip(&all_old) {
        assert!(content(Path::new(dir)) == *before, "{dir} was changed");
    }
    (new, other["cluster_id"].take())
}

/// The old majority returns and elects a leader, but the client does not write to it. Then an operator says that the old cluster was
/// lost: its members stop, and do not start again.
async fn reject_the_old_majority(
    cluster: &mut Processes,
    client: &Client,
    old_url: &str,
    cluster_id: &str,
) {
    for at in [1, 2] {
        cluster.spawn(at);
    }
    for at in [1, 2] {
        cluster.ready(at);
    }
    for i in 0..30 {
        client.put(format!("new{i}"), "x").await.unwrap();
    }
    assert_eq!(cluster.get(1, "new0", 0).await.unwrap(), None);
    let error = client.status(old_url).await.unwrap_err().to_string();
    assert!(error.contains(cluster_id) && error.contains("epoch 1"), "{error}");
    assert_eq!(cluster.get(0, "new29", 0).await.unwrap().unwrap(), "x");
    let log = cluster.log_text(1);
    assert!(log.contains("belongs to another cluster") && log.contains(cluster_id), "{log}");
    assert!(log.contains("rejected a client that uses another cluster"), "{log}");

    let lost = cluster.status(1).await.unwrap().header.unwrap().cluster_id;
    let own = ["recover", "activate", "--replaces", cluster_id];
    assert!(fail(cluster, &own).contains("is the id of this cluster"));
    let lost = format!("{lost:x}");
    succeed(cluster, &["recover", "activate", "--replaces", &lost]);
    for at in [1, 2] {
        assert_eq!(cluster.ended(at).code(), Some(5));
        cluster.spawn(at);
        assert_eq!(cluster.ended(at).code(), Some(5));
        assert!(cluster.log_text(at).contains(cluster_id));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_without_a_majority_continues_as_a_new_one() {
    let mut cluster = Processes::start(3);
    cluster.fill(0, "kept", 20).await;
    let seen = cluster.put(1, "k", "before").await;
    cluster.converge().await;
    let urls: Vec<String> = cluster.members.iter().map(|member| member.endpoint.clone()).collect();
    let client = Client::connect(&urls, Options::default()).await.unwrap();
    let mut watch = client.watch("k").await.unwrap();
    let old: Vec<String> =
        (0..3).map(|at| cluster.members[at].data.display().to_string()).collect();
    let survivor = ["recover", "plan", "--data-dir", &old[0]];
    assert!(fail(&cluster, &survivor).contains("a majority of cluster"));

    cluster.kill(1);
    cluster.kill(2);
    assert!(fail(&cluster, &survivor).contains("in use"));
    cluster.kill(0);
    let (new, other_cluster_id) = recover(&cluster, &old);

    cluster.members[0].data = new.into();
    cluster.start_member(0);
    let status = cluster.status(0).await.unwrap();
    let cluster_id = format!("{:x}", status.header.as_ref().unwrap().cluster_id);
    assert_ne!(other_cluster_id, Value::from(cluster_id.clone()));
    assert!(status.errors.iter().any(|error| error.contains("muted")));
    cluster.check(0, "kept", 20).await;
    assert_eq!(cluster.get(0, "k", 0).await.unwrap().unwrap(), "before");
    assert!(cluster.put(0, "k", "recovered").await > seen);

    // The watch and the client notice the new cluster.
    let ended = tokio::time::timeout(TIMEOUT, async {
        loop {
            if let Err(error) = watch.next().await.unwrap() {
                break error;
            }
        }
    });
    println!("the watch ended: {}", ended.await.unwrap());
    assert_eq!(client.epoch(), 1);

    reject_the_old_majority(&mut cluster, &client, &urls[1], &cluster_id).await;

    // The others join with empty directories.
    for at in [1, 2] {
        let (name, url) = (cluster.members[at].name.clone(), cluster.members[at].peer_url.clone());
        succeed(&cluster, &["member", "add", &name, "--peer-urls", &url]);
        cluster.move_data(at, "joined");
        cluster.flags(at, &[("initial-cluster-state", "existing")]);
        cluster.start_member(at);
    }
    cluster.converge().await;
    assert_eq!(cluster.get(2, "k", 0).await.unwrap().unwrap(), "recovered");
    client.put("k", "all").await.unwrap();
}

/// The cluster gets its secret once all members run.
#[tokio::test(flavor = "multi_thread")]
async fn a_backup_from_before_all_members_started_cannot_replace_the_lost_cluster() {
    let mut cluster = Processes::prepare(3, "http");
    cluster.spawn_as_founder(0);
    cluster.spawn(1);
    cluster.ready(0);
    let status = cluster.status(0).await.unwrap();
    let lost = format!("{:x}", status.header.unwrap().cluster_id);
    let file = cluster.dir.path().join("backup").display().to_string();
    succeed(&cluster, &["snapshot", "save", &file]);
    cluster.kill(0);
    cluster.kill(1);

    let new = cluster.dir.path().join("recovered").display().to_string();
    let url = cluster.members[0].peer_url.clone();
    let apply = ["recover", "apply", "--backup", &file, "--new-data-dir", &new];
    let member = ["--name", "m0", "--initial-advertise-peer-urls", &url];
    let token = ["--initial-cluster-token", cluster.token];
    succeed(&cluster, &[&apply[..], &member, &token].concat());
    cluster.members[0].data = new.into();
    cluster.start_member(0);
    // Also after the new cluster has a secret of its own.
    tokio::time::sleep(LONGER_THAN_BACKGROUND_WORK).await;
    let replaces = ["recover", "activate", "--replaces", &lost];
    let error = fail(&cluster, &replaces);
    assert!(error.contains("before all of them had started"), "{error}");
    assert!(error.contains("without --replaces"), "{error}");
    succeed(&cluster, &["recover", "activate"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_recovered_cluster_is_muted_until_it_is_activated() {
    let mut cluster = Processes::prepare(1, "http");
    let records = cluster.dir.path().join("audit.jsonl");
    let config = cluster.dir.path().join("meridian.toml");
    let sink = format!("[[audit.sinks]]\nname = \"file\"\nfile = {{ path = {records:?} }}\n");
    std::fs::write(&config, sink).unwrap();
    let config = config.display().to_string();
    cluster.flags(0, &[("config", &config)]);
    cluster.start_member(0);
    succeed(&cluster, &["access", "role", "put", "auditor"]);
    succeed(&cluster, &["app", "create", "shop"]);
    until("a record", async || records.exists()).await;
    let file = cluster.dir.path().join("backup").display().to_string();
    succeed(&cluster, &["snapshot", "save", &file]);
    cluster.put(0, "k", "after the backup").await;
    cluster.kill(0);
    std::fs::remove_file(&records).unwrap();

    // The data directory is newer than the backup.
    let old = cluster.members[0].data.display().to_string();
    let both = ["--data-dir", &old, "--backup", &file];
    let shown = plan(&cluster, &both);
    assert_eq!(shown["most_recent"], Value::from(old.clone()), "{shown}");
    let new = cluster.dir.path().join("recovered").display().to_string();
    let apply = ["recover", "apply", "--new-data-dir", &new];
    succeed(&cluster, &[&apply[..], &both].concat());
    cluster.members[0].data = new.clone().into();
    cluster.start_member(0);
    assert_eq!(cluster.get(0, "k", 0).await.unwrap().unwrap(), "after the backup");

    succeed(&cluster, &["lease", "grant", "1", "--id", "7b"]);
    succeed(&cluster, &["kv", "put", "leased", "x", "--lease", "7b"]);
    let past = "2020-01-01T00:00:00Z";
    let edit = "shop/limits#/max=5";
    succeed(&cluster, &["change", "create", "due", "--set", edit, "--not-before", past]);
    tokio::time::sleep(LONGER_THAN_BACKGROUND_WORK).await;
    assert_eq!(cluster.get(0, "leased", 0).await.unwrap().unwrap(), "x");
    assert!(succeed(&cluster, &["change", "list"]).contains("due"));
    assert!(!records.exists());
    assert!(cluster.log_text(0).contains("is muted"), "{}", cluster.log_text(0));

    // The state survives a restart, and so does its end.
    cluster.kill(0);
    cluster.start_member(0);
    assert!(succeed(&cluster, &["status"]).contains("muted"));
    succeed(&cluster, &["recover", "activate"]);
    until("the lease ends", async || cluster.get(0, "leased", 0).await.unwrap().is_none()).await;
    until("the change is applied", async || {
        !succeed(&cluster, &["change", "list"]).contains("due")
    })
    .await;
    until("a record", async || records.exists()).await;
    cluster.kill(0);
    cluster.start_member(0);
    assert!(!succeed(&cluster, &["status"]).contains("muted"));
}

#[tokio::test(flavor = "multi_thread")]
async fn copies_that_cannot_be_used_are_named() {
    let mut cluster = Processes::start(1);
    cluster.fill(0, "early", 5).await;
    let file = cluster.dir.path().join("backup").display().to_string();
    succeed(&cluster, &["snapshot", "save", &file]);
    cluster.fill(0, "late", 5).await;
    cluster.kill(0);
    let path = cluster.members[0].data.clone();
    let old = path.display().to_string();
    let in_dir = |name: &str| cluster.dir.path().join(name).display().to_string();
    let missing = in_dir("missing");
    let plan_of = |arguments: &[&str]| fail(&cluster, &[&["recover", "plan"], arguments].concat());

    assert!(plan_of(&["--data-dir", &missing]).contains("does not exist"));
    assert!(plan_of(&["--backup", &missing]).contains("does not exist"));
    let empty = in_dir("empty");
    std::fs::create_dir(&empty).unwrap();
    assert!(plan_of(&["--data-dir", &empty]).contains("not the data directory"));

    // From the backup alone, which is older than the data directory.
    let from_backup = in_dir("from-backup");
    let apply = |source: &[&str], new: &str| {
        let arguments = [&["recover", "apply", "--new-data-dir", new], source].concat();
        let done = command(&cluster, &[0], &arguments).output().unwrap();
        let text = [done.stdout, done.stderr].concat();
        (done.status.success(), String::from_utf8(text).unwrap())
    };
    let url = cluster.members[0].peer_url.clone();
    let identity = [
        "--name",
        "m0",
        "--initial-cluster-token",
        "healing",
        "--initial-advertise-peer-urls",
        &url,
    ];
    let (done, text) = apply(&[&["--backup", &file], &identity[..]].concat(), &from_backup);
    assert!(done && text.contains("may be lost"), "{text}");
    // The default URL would not work on other hosts.
    let (done, text) = apply(&["--backup", &file], &in_dir("unnamed"));
    let start = "--initial-advertise-peer-urls URL-OF-THIS-MEMBER";
    assert!(done && text.contains(start), "{text}");

    let mixed = plan_of(&["--data-dir", &old, "--data-dir", &from_backup]);
    assert!(mixed.contains("different clusters"), "{mixed}");
    let (done, text) = apply(&["--data-dir", &old, "--backup", &missing], &in_dir("unused"));
    assert!(!done && text.contains("do not name it"), "{text}");
    let (done, text) = apply(&["--backup", &file, "--epoch", "0"], &in_dir("unused"));
    assert!(!done && text.contains("must be higher"), "{text}");

    // Without a state that covers the damage, a log is not used beyond the entries that are known to be committed.
    for state in ["history", "snapshots"] {
        std::fs::remove_dir_all(path.join(state)).unwrap();
    }
    let log = segment(&path);
    flip(&log, find(&log, b"early001").unwrap());
    let damaged = plan(&cluster, &["--data-dir", &old, "--backup", &file]);
    assert_eq!(damaged["copies"][0]["complete"], false, "{damaged}");
    assert_eq!(damaged["most_recent"], Value::from(file), "{damaged}");

    let format = path.join("identity");
    std::fs::write(&format, r#"{"format": 9}"#).unwrap();
    assert!(plan_of(&["--data-dir", &old]).contains("newer version"));

    cluster.members[0].data = from_backup.into();
    cluster.start_member(0);
    cluster.check(0, "early", 5).await;
    assert_eq!(cluster.get(0, "late000", 0).await.unwrap(), None);
}
