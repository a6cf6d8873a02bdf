//! Restores, recoveries and drills from an archive of backups.

use std::fs::Permissions;
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::time::Duration;

use aws_lc_rs::signature::{ED25519, Ed25519KeyPair, KeyPair, UnparsedPublicKey};
use base64::Engine as _;
use meridian_archive::log::tail;
use meridian_client::{Client, Options, RestoreTenantRequest};
use serde_json::Value;

use crate::healing::archive::{FolderArchive, time_after};
use crate::healing::processes::{Processes, interruptions};

/// A command on an archive. `recover` asks the endpoint whether there is a majority: it is a socket that never answers,
/// and must be kept until the command has ended.
fn command(arguments: &[&str], archive: &FolderArchive) -> (Command, TcpListener) {
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let mut command = Command::new(test_support::program());
    command
        .args(arguments)
        .args(archive.options())
        .args(["--timeout", "100ms"])
        .env("MERIDIAN_ENDPOINTS", silent.local_addr().unwrap().to_string())
        .stdin(Stdio::null());
    (command, silent)
}

fn run(arguments: &[&str], archive: &FolderArchive) -> Output {
    let (mut command, _silent) = command(arguments, archive);
    command.output().unwrap()
}

fn succeed(arguments: &[&str], archive: &FolderArchive) -> Value {
    let done = run(&[&["-o", "json"], arguments].concat(), archive);
    assert!(done.status.success(), "{arguments:?}: {done:?}");
    serde_json::from_slice(&done.stdout).unwrap()
}

fn fail(arguments: &[&str], archive: &FolderArchive) -> String {
    let done = run(arguments, archive);
    assert_eq!(done.status.code(), Some(1), "{arguments:?}: {done:?}");
    String::from_utf8(done.stderr).unwrap()
}

/// The largest file in a folder of the archive.
fn largest(folder: &Path) -> PathBuf {
    let files = std::fs::read_dir(folder).unwrap().map(|file| file.unwrap());
    let largest = files.max_by_key(|file| file.metadata().unwrap().len());
    largest.unwrap().path()
}

#[tokio::test(flavor = "multi_thread")]
async fn every_kind_of_point_can_be_restored() {
    let mut cluster = Processes::start(1);
    cluster.fill(0, "early", 10).await;
    cluster.meridian(0, &["tenant", "create", "t"]);
    let first = cluster.put(0, "k", "1").await;
    cluster.fill(0, "late", 10).await;
    let second = cluster.put(0, "k", "2").await;
    cluster.put(0, "k", "3").await;
    let file = cluster.dir.path().join("snapshot");
    cluster.meridian(0, &["snapshot", "save", &file.display().to_string()]);
    cluster.kill(0);
    let log = FolderArchive::create(&cluster, 0, &[5, 12], None).await;
    assert!(log.has_state_of(&file));

    let root = cluster.dir.path().to_owned();
    let dir = |name: &str| root.join(name).display().to_string();
    let identity: Vec<String> = cluster.identity(0);
    let restore = |name: &str, point: &[&str]| {
        let mut arguments = vec!["snapshot", "restore"];
        arguments.extend(identity.iter().map(String::as_str));
        let data = arguments.iter().position(|word| *word == "--data-dir").unwrap();
        let new = dir(name);
        arguments[data + 1] = &new;
        arguments.extend(point);
        succeed(&arguments, &log)
    };
    let (at_first, at_second) = (log.index_of(first), log.index_of(second));
    let newest = restore("newest", &[]);
    assert_eq!(newest["restored"]["index"], log.last(), "{newest}");
    assert_eq!(newest["restored"]["next_index"], Value::Null, "{newest}");
    let by_index = restore("index", &["--index", &at_first.to_string()]);
    // Like a mounted disk.
    std::fs::create_dir_all(root.join("time/lost+found")).unwrap();
    let by_time = restore("time", &["--at", &time_after(at_first)]);
    let by_revision = restore("revision", &["--revision", &format!("default@{first}")]);
    for point in [&by_index, &by_time, &by_revision] {
        assert_eq!(point["restored"]["index"], at_first, "{point}");
        assert_eq!(point["restored"]["next_index"], at_first + 1, "{point}");
        assert_eq!(point["restored"]["full_backup_index"], 12, "{point}");
        // Members that are restored separately form one cluster.
        assert_eq!(point["cluster_id"], by_index["cluster_id"]);
    }
    assert_ne!(newest["cluster_id"], by_index["cluster_id"]);
    let old = restore("old", &["--index", "7"]);
    assert_eq!(old["restored"]["full_backup_index"], 5, "{old}");
    // The log continues older full backups, too.
    let lineage = log.folder.join(log.archive.lineage().to_string());
    let manifest = std::fs::read(lineage.join(format!("full/{:020}", 12))).unwrap();
    let header = manifest.split(|byte| *byte == b'\n').next().unwrap();
    let header: Value = serde_json::from_slice(header).unwrap();
    let part = header["parts"][0]["sha256"].as_str().unwrap();
    std::fs::remove_file(lineage.join("data").join(part)).unwrap();
    let without = restore("without-part", &[])["restored"].clone();
    assert_eq!(without["full_backup_index"], 5, "{without}");
    assert_eq!(without["index"], log.last(), "{without}");
    assert!(without["damage"].as_str().unwrap().contains(part));

    for (name, value, kept) in [("time", "1", None), ("newest", "3", Some("2"))] {
        cluster.members[0].data = dir(name).into();
        cluster.start_member(0);
        cluster.check(0, "early", 10).await;
        assert_eq!(cluster.get(0, "k", 0).await.unwrap().unwrap(), value);
        // Restored revisions can still be read. Others are lost, and new ones continue above them.
        let found = cluster.get(0, "k", second).await.ok().flatten();
        assert_eq!(found.as_deref(), kept);
        assert!(cluster.put(0, "k", "new").await > second + 1_000_000_000);
        assert!(cluster.meridian(0, &["tenant", "list"]).contains('t'));
        cluster.kill(0);
    }
    assert!(at_second > at_first);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_point_before_the_retention_is_not_reported_as_damage() {
    let mut cluster = Processes::start(1);
    cluster.fill(0, "key", 30).await;
    cluster.kill(0);
    let log = FolderArchive::create(&cluster, 0, &[8, 24], None).await;
    let data = cluster.dir.path().join("new").display().to_string();
    let segments = log.folder.join(log.archive.lineage().to_string()).join("log");
    for file in std::fs::read_dir(segments).unwrap().map(Result::unwrap) {
        if *file.file_name().to_string_lossy() <= *format!("{:020}", 15) {
            std::fs::remove_file(file.path()).unwrap();
        }
    }
    for point in [["--at", &time_after(12)], ["--index", "10"]] {
        let error =
            fail(&[&["snapshot", "restore", "--data-dir", &data][..], &point].concat(), &log);
        assert!(error.contains("before the retention") && !error.contains("is missing"), "{error}");
        assert!(error.contains("--index 8`") && error.contains("log index 24"), "{error}");
    }
    let kept = ["snapshot", "restore", "--data-dir", &data, "--index", "8"];
    assert_eq!(succeed(&kept, &log)["restored"]["index"], 8);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_revision_between_changes_that_were_due_together_is_rejected() {
    let mut cluster = Processes::start(1);
    cluster.meridian(0, &["app", "create", "shop"]);
    let due = meridian_domain::time::rfc3339(meridian_runtime::clock::unix_ms() + 10_000);
    for path in ["/a", "/b"] {
        cluster.meridian(0, &["config", "set", "shop/prices", path, "1", "--not-before", &due]);
    }
    let before = cluster.put(0, "k", "1").await;
    let applied = async {
        while cluster.try_meridian(0, &["config", "get", "shop/prices"]).is_err() {
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    };
    tokio::time::timeout(Duration::from_mins(1), applied).await.unwrap();
    cluster.put(0, "k", "2").await;
    cluster.kill(0);

    let log = FolderArchive::create(&cluster, 0, &[2], None).await;
    let data = cluster.dir.path().join("new").display().to_string();
    let [between, after] = [1, 2].map(|step| format!("default@{}", before + step));
    let restore = |point| ["snapshot", "restore", "--data-dir", &data, "--revision", point];
    let error = fail(&restore(&between), &log);
    assert!(error.contains(&format!("restore revision {before} or {}", before + 2)), "{error}");
    succeed(&restore(&after), &log);
}

#[tokio::test(flavor = "multi_thread")]
async fn unsuitable_points_keys_and_archives_are_rejected_and_nothing_remains() {
    let mut cluster = Processes::start(1);
    cluster.fill(0, "key", 20).await;
    cluster.kill(0);
    let mut log = FolderArchive::create(&cluster, 0, &[8], None).await;
    let new = cluster.dir.path().join("new");
    let data = new.display().to_string();
    let restore = |log: &FolderArchive, point: &[&str]| {
        let arguments = [&["snapshot", "restore", "--data-dir", &data], point].concat();
        let error = fail(&arguments, log);
        assert!(!new.exists(), "{error}");
        assert!(!new.with_extension("partial").exists(), "{error}");
        error
    };
    let before = restore(&log, &["--at", &time_after(3)]);
    assert!(before.contains("the oldest full backup is at log index 8"), "{before}");
    let future = restore(&log, &["--at", "2100-01-01T00:00:00Z"]);
    assert!(future.contains("later than everything"), "{future}");
    let index = restore(&log, &["--index", &(log.last() + 1).to_string()]);
    assert!(index.contains("cannot be restored"), "{index}");
    let revision = restore(&log, &["--revision", "default@100000"]);
    assert!(revision.contains("before revision 100000"), "{revision}");
    let tenant = restore(&log, &["--revision", "other@1"]);
    assert!(tenant.contains("tenant other"), "{tenant}");

    let other = cluster.dir.path().join("other-key.txt");
    let key = meridian_archive::encryption::Identity::generate().unwrap();
    std::fs::write(&other, key.to_secret_text().unwrap()).unwrap();
    let right = std::mem::replace(&mut log.identity, other);
    assert!(restore(&log, &[]).contains("is encrypted for the keys"));
    log.identity = right;

    let lineage = log.archive.lineage().to_string();
    let part = largest(&log.folder.join(&lineage).join("data"));
    let content = std::fs::read(&part).unwrap();
    let mut damaged = content.clone();
    damaged[content.len() / 2] ^= 1;
    std::fs::write(&part, damaged).unwrap();
    assert!(restore(&log, &[]).contains("is damaged"));
    std::fs::remove_file(&part).unwrap();
    assert!(restore(&log, &[]).contains("does not exist"));
    std::fs::write(&part, content).unwrap();
    let segments = log.folder.join(&lineage).join("log");
    let middle = segments.join(format!("{:020}", 15));
    std::fs::rename(&middle, segments.join("moved")).unwrap();
    // The full backup is complete without the log, which retention deletes earlier.
    for point in [&[][..], &["--at", &time_after(8)], &["--index", "10"]] {
        let missing = restore(&log, point);
        assert!(missing.contains("is missing") && missing.contains("--index 8`"), "{missing}");
    }
    let kept = ["snapshot", "restore", "--data-dir", &data, "--index", "8"];
    assert_eq!(succeed(&kept, &log)["restored"]["index"], 8);
    std::fs::remove_dir_all(&new).unwrap();
    std::fs::rename(segments.join("moved"), &middle).unwrap();

    // Interrupted at any time and repeated, it finishes.
    let mut interrupted = 0;
    for after in interruptions() {
        let arguments = ["snapshot", "restore", "--data-dir", &data];
        let (mut command, _silent) = command(&arguments, &log);
        let mut child = command.stdout(Stdio::null()).spawn().unwrap();
        std::thread::sleep(after);
        if let Some(status) = child.try_wait().unwrap() {
            assert!(status.success());
            break;
        }
        interrupted += 1;
        child.kill().unwrap();
        child.wait().unwrap();
        // Renaming the directory is its last step.
        if new.exists() {
            break;
        }
    }
    assert!(interrupted > 0 && new.exists());
    let arguments = ["snapshot", "restore", "--data-dir", &data];
    assert!(fail(&arguments, &log).contains("already exists"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_cluster_continues_from_its_archive() {
    let mut cluster = Processes::start(3);
    cluster.fill(0, "kept", 20).await;
    cluster.converge().await;
    // A member that has stopped long ago.
    cluster.kill(2);
    let seen = cluster.put(0, "k", "archived").await;
    cluster.kill(0);
    cluster.kill(1);
    let mut log = FolderArchive::create(&cluster, 0, &[9], None).await;
    let old = cluster.members[2].data.display().to_string();
    let plan = succeed(&["recover", "plan", "--data-dir", &old], &log);
    assert_eq!(plan["most_recent"], log.folder.display().to_string(), "{plan}");
    assert_eq!(plan["copies"][1]["index"], log.last(), "{plan}");

    // Interrupted after the archive was ended, it continues with the same ids.
    let new = cluster.dir.path().join("recovered").display().to_string();
    let apply = ["recover", "apply", "--data-dir", &old, "--new-data-dir", &new];
    let wrong_key = cluster.dir.path().join("wrong-key.txt");
    let key = meridian_archive::encryption::Identity::generate().unwrap();
    std::fs::write(&wrong_key, key.to_secret_text().unwrap()).unwrap();
    let right_key = std::mem::replace(&mut log.identity, wrong_key);
    assert!(fail(&apply, &log).contains("is encrypted for the keys"));
    log.identity = right_key;
    let end = tail(&log.archive).await.unwrap().unwrap();
    assert_eq!(end.successor, None, "a wrong key does not end the archive");
    for after in interruptions() {
        let (mut command, _silent) = command(&apply, &log);
        let mut child = command.stdout(Stdio::null()).spawn().unwrap();
        while tail(&log.archive).await.unwrap().unwrap().successor.is_none() {
            assert!(child.try_wait().unwrap().is_none());
            std::thread::sleep(Duration::from_millis(1));
        }
        std::thread::sleep(after);
        if let Some(status) = child.try_wait().unwrap() {
            assert!(status.success());
            break;
        }
        child.kill().unwrap();
        child.wait().unwrap();
        if Path::new(&new).exists() {
            break;
        }
    }
    let end = tail(&log.archive).await.unwrap().unwrap();
    assert_eq!(end.last.index, log.last());
    let successor = end.successor.unwrap();

    // Another recovery finds the first one.
    let other = cluster.dir.path().join("other").display().to_string();
    let second = ["recover", "apply", "--new-data-dir", &other];
    let error = fail(&second, &log);
    assert!(error.contains(&successor.to_string()), "{error}");
    assert!(error.contains("--leave-archive-open"), "{error}");
    let open = succeed(&[&second[..], &["--leave-archive-open"]].concat(), &log);
    assert_eq!(open["epoch"], 2, "{open}");

    cluster.members[2].data = new.into();
    cluster.start_member(2);
    let header = cluster.status(2).await.unwrap().header.unwrap();
    assert_eq!(header.cluster_id, successor.cluster);
    cluster.check(2, "kept", 20).await;
    assert_eq!(cluster.get(2, "k", 0).await.unwrap().unwrap(), "archived");
    assert!(cluster.put(2, "k", "recovered").await > seen);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_drill_reports_what_it_restored_and_leaves_nothing() {
    let mut cluster = Processes::start(1);
    cluster.fill(0, "key", 20).await;
    cluster.kill(0);
    let log = FolderArchive::create(&cluster, 0, &[8], None).await;
    let in_dir = |name: &str| cluster.dir.path().join(name).display().to_string();

    let pair = Ed25519KeyPair::generate().unwrap();
    let der = base64::engine::general_purpose::STANDARD.encode(pair.to_pkcs8v1().unwrap().as_ref());
    let key = in_dir("report-key.pem");
    let pem = format!("-----BEGIN PRIVATE KEY-----\n{der}\n-----END PRIVATE KEY-----\n");
    std::fs::write(&key, pem).unwrap();
    std::fs::set_permissions(&key, Permissions::from_mode(0o600)).unwrap();

    let (at, report) = (time_after(15), in_dir("drill"));
    let arguments = ["drill", "--at", &at, "--rto", "10m", "--rpo", "5s", "--report", &report];
    let shown = succeed(&[&arguments[..], &["--sign-with", &key]].concat(), &log);
    assert_eq!(shown["passed"], true, "{shown}");
    assert_eq!(shown["restored"]["index"], 15, "{shown}");
    assert_eq!(shown["rpo_seconds"], 0.5, "{shown}");
    assert!(shown["restored"]["state_hashes_compared"].as_u64() > Some(7));
    assert_eq!(shown["tenants"][0]["name"], "default", "{shown}");
    let public = UnparsedPublicKey::new(&ED25519, pair.public_key().as_ref());
    for file in ["drill.json", "drill.txt"] {
        let content = std::fs::read(in_dir(file)).unwrap();
        let signature = std::fs::read(in_dir(&format!("{file}.sig"))).unwrap();
        public.verify(&content, &signature).unwrap();
    }
    let saved: Value =
        serde_json::from_slice(&std::fs::read(in_dir("drill.json")).unwrap()).unwrap();
    assert_eq!(saved, shown);
    assert!(fail(&arguments, &log).contains("already exists"));

    // The last entry is years old, so the target is missed.
    let report = in_dir("missed");
    let missed = fail(&["drill", "--rpo", "1h", "--report", &report], &log);
    assert!(missed.contains("RPO"), "{missed}");
    // A restore that fails is reported, too.
    let report = in_dir("failed");
    std::fs::remove_dir_all(log.folder.join(log.archive.lineage().to_string()).join("data"))
        .unwrap();
    let failed = fail(&["drill", "--report", &report], &log);
    assert!(failed.contains("does not exist"), "{failed}");
    let text = std::fs::read_to_string(in_dir("failed.txt")).unwrap();
    assert!(text.contains("FAILED") && text.contains("does not exist"), "{text}");
    for name in ["drill", "missed", "failed"] {
        assert!(!Path::new(&in_dir(name)).with_extension("scratch").exists());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tenant_is_restored_beside_the_running_one() {
    let mut cluster = Processes::start(1);
    let shop = |cluster: &Processes, arguments: &[&str]| {
        cluster.meridian(0, &[arguments, &["--tenant", "shop"]].concat())
    };
    cluster.meridian(0, &["tenant", "create", "shop", "--keys", "1000"]);
    shop(&cluster, &["kv", "put", "k", "before"]);
    shop(&cluster, &["kv", "put", "same", "x"]);
    shop(&cluster, &["kv", "put", "deleted", "x"]);
    shop(&cluster, &["lease", "grant", "600", "--id", "7b"]);
    shop(&cluster, &["kv", "put", "lock", "x", "--lease", "7b"]);
    shop(&cluster, &["access", "role", "put", "reader"]);
    shop(&cluster, &["app", "create", "checkout"]);
    shop(&cluster, &["config", "set", "checkout/limits", "/max", "5"]);
    cluster.kill(0);
    let log = FolderArchive::create(&cluster, 0, &[6], None).await;

    cluster.start_member(0);
    shop(&cluster, &["kv", "put", "k", "after"]);
    shop(&cluster, &["kv", "put", "new", "x"]);
    shop(&cluster, &["kv", "delete", "deleted"]);
    shop(&cluster, &["config", "set", "checkout/limits", "/max", "6"]);
    let scratch = cluster.dir.path().join("scratch");
    let options = log.options();
    let scratch_dir = scratch.display().to_string();
    let mut arguments = vec!["-o", "json", "tenant", "restore", "shop", "old"];
    arguments.extend(["--scratch", scratch_dir.as_str()]);
    arguments.extend(options.iter().map(String::as_str));
    // Without its access rules, everybody could read the tenant.
    let error = |arguments: &[&str]| {
        let failed = Command::new(test_support::program())
            .args(arguments)
            .env("MERIDIAN_ENDPOINTS", &cluster.members[0].endpoint)
            .output()
            .unwrap();
        String::from_utf8(failed.stderr).unwrap()
    };
    let without_admin = error(&arguments);
    assert!(without_admin.contains("--admin"), "{without_admin}");
    let refusal: Value = serde_json::from_str(&without_admin).unwrap();
    let note = refusal["error"]["notes"][0].as_str().unwrap();
    assert!(note.starts_with("read the archive up to log index"), "{without_admin}");
    arguments.push("--without-access-rules");
    let restored: Value = serde_json::from_str(&cluster.meridian(0, &arguments)).unwrap();
    assert_eq!(restored["keys"], 3, "{restored}");
    assert_eq!(restored["leased_keys_omitted"], 1, "{restored}");
    let again = error(&arguments);
    assert!(again.contains("meridian tenant delete old"), "{again}");
    assert!(!scratch.exists());
    let old = |arguments: &[&str]| cluster.meridian(0, &[arguments, &["--tenant", "old"]].concat());
    assert_eq!(old(&["kv", "get", "k"]), "k\nbefore\n");
    assert!(old(&["config", "get", "checkout/limits"]).contains("max: 5"));
    let shown: Value =
        serde_json::from_str(&cluster.meridian(0, &["-o", "json", "tenant", "show", "old"]))
            .unwrap();
    assert_eq!(shown["quota"]["keys"], 1000, "{shown}");

    let diff = cluster.meridian(0, &["tenant", "diff", "old", "shop"]);
    for line in [
        "~ configuration checkout/limits at defaults",
        "~ key k",
        "+ key new",
        "- key deleted",
        "+ key lock",
        "5 differences",
    ] {
        assert!(diff.lines().any(|shown| shown == line), "{line}: {diff}");
    }

    cluster.meridian(0, &["tenant", "swap", "shop", "old"]);
    assert_eq!(shop(&cluster, &["kv", "get", "k"]), "k\nbefore\n");
    assert!(shop(&cluster, &["config", "get", "checkout/limits"]).contains("max: 5"));
    let left = cluster.meridian(0, &["tenant", "diff", "shop", "old"]);
    assert!(left.contains("- key lock"), "the lease stays: {left}");
    assert!(left.contains("+ key new"), "{left}");
    let roles = shop(&cluster, &["access", "role", "list"]);
    assert!(roles.contains("reader"), "{roles}");
}

#[tokio::test(flavor = "multi_thread")]
async fn schemas_and_stops_hold_after_a_repeated_restore_and_a_swap() {
    let mut cluster = Processes::start(1);
    let dir = cluster.dir.path().display().to_string();
    let attempt = |cluster: &Processes, line: &str| {
        cluster.try_meridian(0, &line.split(' ').collect::<Vec<_>>())
    };
    let run = |cluster: &Processes, line: &str| attempt(cluster, line).expect(line);

    run(&cluster, "tenant create shop");
    for maximum in [10, 1_000] {
        let limit = format!(r#"{{"type":"object","properties":{{"n":{{"maximum":{maximum}}}}}}}"#);
        std::fs::write(format!("{dir}/lim.json"), limit).unwrap();
        run(&cluster, &format!("--tenant shop schema put lim -f {dir}/lim.json"));
    }
    for line in [
        "app create web",
        "config set web/old /n 1",
        "config set web/new /n ${ref:old#/n}",
        "schema bind lim/1 web/old",
        "schema bind lim/2 web/new",
        "schema bind lim --raw-prefix jobs/",
        "flag create web/early --default on",
        "flag create web/late --default on",
        "flag off web/early",
    ] {
        run(&cluster, &format!("--tenant shop {line}"));
    }
    cluster.kill(0);
    let from = FolderArchive::create(&cluster, 0, &[3], None).await.options().join(" ");
    cluster.start_member(0);
    run(&cluster, "--tenant shop flag on web/early");
    run(&cluster, "--tenant shop flag off web/late");

    // This is what a killed command leaves behind.
    let endpoint = cluster.members[0].endpoint.clone();
    let client = Client::connect([endpoint], Options::default()).await.unwrap();
    let begin = RestoreTenantRequest { name: "copy".into(), ..Default::default() };
    assert!(client.tenant_restore(begin).await.unwrap().is_incomplete);
    run(&cluster, &format!("tenant restore shop copy --scratch {dir}/scratch {from}"));
    run(&cluster, "tenant swap shop copy");

    for tenant in ["shop", "copy"] {
        let attempt = |line: &str| attempt(&cluster, &format!("--tenant {tenant} {line}"));
        assert!(attempt("kv put jobs/2 junk").unwrap_err().contains("lim"));
        assert!(attempt("config set web/old /n 500").unwrap_err().contains("10"));
        assert!(attempt("config unset web/old /n").unwrap_err().contains("web/new"));
        attempt("config set web/new /n 500").unwrap();
        for flag in ["early", "late"] {
            assert_eq!(attempt(&format!("flag evaluate web/{flag}")).unwrap(), "false\n");
        }
    }
}

#[test]
fn a_deleted_tenant_returns_with_its_segments_and_names_its_rotations() {
    let mut cluster = Processes::prepare(1, "http");
    let dir = cluster.dir.path().display().to_string();
    cluster.flags(0, &[("encryption-key-file", &format!("{dir}/key"))]);
    cluster.start_all();
    let run = |line: &str| cluster.meridian(0, &line.split(' ').collect::<Vec<_>>());
    let json =
        |line: &str| -> Value { serde_json::from_str(&run(&format!("-o json {line}"))).unwrap() };

    std::fs::create_dir(format!("{dir}/backups")).unwrap();
    let key = json(&format!("backup keygen {dir}/identity"));
    let recipient = key["public_key"].as_str().unwrap();
    run(&format!("backup set --location {dir}/backups --recipient {recipient}"));
    run("backup now --timeout 2m");

    run("tenant create shop");
    run("--tenant shop app create web");
    run("--tenant shop env create prod");
    run("--tenant shop rotation set web/key --env prod --every 2d --at 03:07 --length 50");
    for (segment, count) in [("large", 40_000), ("shrunk", 4_097), ("empty", 1)] {
        let keys: Vec<String> = (0..count).map(|number| format!("u{number}")).collect();
        std::fs::write(format!("{dir}/keys"), keys.join("\n")).unwrap();
        run(&format!("--tenant shop flag segment import web/{segment} --file {dir}/keys"));
        run(&format!("--tenant shop flag segment remove web/{segment} u0"));
        run(&format!("--tenant shop flag create web/{segment}"));
        run(&format!("--tenant shop flag rule web/{segment} r --segment {segment} --serve on"));
    }

    // No full backup has the tenant at this revision or an earlier one.
    let revision = json("--tenant shop kv put k good")["revision"].clone();
    run("--tenant shop kv put k bad");
    run("backup now --timeout 2m");
    run("tenant delete shop --yes");
    let from = format!("--from {dir}/backups --identity {dir}/identity --scratch {dir}/scratch");
    let restored = json(&format!("tenant restore shop shop --revision shop@{revision} {from}"));

    assert_eq!(run("--tenant shop kv get k --print-value-only").trim(), "good");
    for (flag, user, expected) in [
        ("large", "u39999", "true"),
        ("large", "u0", "false"),
        ("shrunk", "u1", "true"),
        ("empty", "u0", "false"),
    ] {
        let line =
            format!("--tenant shop flag evaluate web/{flag} --env prod --targeting-key {user}");
        assert_eq!(run(&line).trim(), expected, "{line}");
    }

    let command = restored["not_restored"][0].as_str().unwrap().split('`').nth(1).unwrap();
    assert!(command.contains("--length 50"), "{command}");
    run(command.strip_prefix("meridian ").unwrap());
    let shown = run("--tenant shop rotation show web/key --env prod");
    assert!(shown.contains("2days") && shown.contains("03:07"), "{shown}");
}

#[test]
fn a_tenant_in_another_cluster_keeps_its_secrets_only_with_the_recovery_file() {
    let start = || {
        let mut cluster = Processes::prepare(1, "http");
        let key = cluster.dir.path().join("key").display().to_string();
        cluster.flags(0, &[("encryption-key-file", &key)]);
        cluster.start_all();
        cluster
    };
    let run =
        |cluster: &Processes, line: &str| cluster.meridian(0, &line.split(' ').collect::<Vec<_>>());
    let json = |cluster: &Processes, line: &str| -> Value {
        serde_json::from_str(&run(cluster, &format!("-o json {line}"))).unwrap()
    };

    let old = start();
    let dir = old.dir.path().display().to_string();
    std::fs::write(format!("{dir}/password"), "hunter2").unwrap();
    let put = format!("--tenant shop secret put web/db --file {dir}/password");
    for line in ["tenant create shop", "--tenant shop app create web", put.as_str()] {
        run(&old, line);
    }

    std::fs::create_dir(format!("{dir}/backups")).unwrap();
    let key = json(&old, &format!("backup keygen {dir}/identity"));
    let recipient = key["public_key"].as_str().unwrap();
    run(&old, &format!("backup set --location {dir}/backups --recipient {recipient}"));
    run(&old, "backup now --timeout 2m");
    run(&old, "backup pause");

    // A recovery file with the key of the old cluster.
    let mut init = std::process::Command::new(test_support::program());
    let options =
        format!("init --member m1.example --backups {dir}/backups --directory {dir}/setup");
    assert!(init.args(options.split(' ')).output().unwrap().status.success());
    let read = |name: &str| std::fs::read_to_string(format!("{dir}/{name}")).unwrap();
    let file = read("setup/recovery.toml");
    let generated = file.split("\nkey = \"").nth(1).unwrap().split('"').next().unwrap();
    std::fs::write(
        format!("{dir}/setup/recovery.toml"),
        file.replace(generated, read("key").trim()),
    )
    .unwrap();

    let new = start();
    let from = format!("--from {dir}/backups --identity {dir}/identity --scratch {dir}/scratch");
    let moved = run(
        &new,
        &format!("tenant restore shop moved {from} --recovery-file {dir}/setup/recovery.toml"),
    );
    assert!(moved.contains("Restored tenant") && !moved.contains("tenant diff"), "{moved}");
    assert!(run(&new, "--tenant moved run web -- printenv").contains("hunter2"));

    let warnings = json(&new, &format!("tenant restore shop shop {from}"))["warnings"].to_string();
    assert!(warnings.contains("the secrets of shop cannot be decrypted"), "{warnings}");
    let put_words: Vec<_> = put.split(' ').collect();
    let refusal = format!("{:?}", new.try_meridian(0, &put_words).unwrap_err());
    assert!(refusal.contains("Only as a last resort for a tenant that was moved"), "{refusal}");

    let advice = warnings.rsplit('`').find_map(|part| part.strip_prefix("meridian ")).unwrap();
    run(&new, advice);
    run(&new, &put);
    assert!(run(&new, "--tenant shop run web -- printenv").contains("hunter2"));
}

#[test]
fn a_swap_returns_secrets_to_their_tenant_but_nothing_to_its_successor() {
    let mut cluster = Processes::prepare(1, "http");
    let dir = cluster.dir.path().display().to_string();
    cluster.flags(0, &[("encryption-key-file", &format!("{dir}/key"))]);
    cluster.start_all();
    let attempt = |line: &str| cluster.try_meridian(0, &line.split(' ').collect::<Vec<_>>());
    let run = |line: &str| attempt(line).unwrap();

    std::fs::write(format!("{dir}/password"), "hunter2").unwrap();
    run("tenant create shop");
    run("--tenant shop app create web");
    run(&format!("--tenant shop secret put web/db --file {dir}/password"));
    run("--tenant shop config set web/db /password ${secret:web/db}");

    std::fs::create_dir(format!("{dir}/backups")).unwrap();
    let key: Value =
        serde_json::from_str(&run(&format!("-o json backup keygen {dir}/identity"))).unwrap();
    let recipient = key["public_key"].as_str().unwrap();
    run(&format!("backup set --location {dir}/backups --recipient {recipient}"));
    run("backup now --timeout 2m");
    run("backup pause");
    let from = format!("--from {dir}/backups --identity {dir}/identity --scratch {dir}/scratch");
    let restore = |name: &str| run(&format!("-o json tenant restore shop {name} {from}"));

    assert!(restore("copy").contains(r#""warnings":[]"#));
    run("--tenant shop app delete web --yes");
    run("--tenant shop secret delete web/db --yes --permanently");
    let swapped = run("-o json tenant swap shop copy");
    assert!(swapped.contains("secret-returns") && swapped.contains("to them: web/db"), "{swapped}");
    assert!(run("--tenant shop run web -- printenv").contains("hunter2"));

    run("tenant delete shop --yes");
    run("tenant create shop");
    assert!(restore("late").contains("another tenant has its name"));
    for tenants in ["shop late", "late shop", "shop copy --key-prefix k"] {
        let refusal = attempt(&format!("tenant swap {tenants}")).unwrap_err();
        assert!(refusal.contains("an earlier tenant named shop"), "{refusal}");
    }
    run("tenant allow-swap shop late");
    run("tenant swap shop late --key-prefix k");
}

#[tokio::test(flavor = "multi_thread")]
async fn certificates_list_restored_tenants_until_they_are_erased_too() {
    let mut cluster = Processes::start(1);
    let run =
        |cluster: &Processes, line: &str| cluster.meridian(0, &line.split(' ').collect::<Vec<_>>());
    for tenant in ["shop", "unrelated", "exchanged"] {
        run(&cluster, &format!("tenant create {tenant}"));
        run(&cluster, &format!("--tenant {tenant} kv put owner {tenant}"));
    }
    cluster.kill(0);
    let log = FolderArchive::create(&cluster, 0, &[6], None).await;
    cluster.start_member(0);

    let run = |line: &str| run(&cluster, line);
    let restore = |name: &str| {
        let (scratch, from) = (cluster.dir.path().join("scratch"), log.options().join(" "));
        run(&format!("-o json tenant restore shop {name} --scratch {} {from}", scratch.display()))
    };
    let shred = |name: &str| {
        run(&format!("--as ann tenant shred {name} --now"));
        run(&format!("--as ben tenant shred {name} --confirm --yes"));
    };
    let copies = |name: &str| {
        let certificate = run(&format!("--tenant {name} subject certificate 1"));
        let listed = certificate.lines().filter_map(|line| line.strip_prefix("copy: tenant "));
        let mut names: Vec<&str> = listed.filter_map(|rest| rest.split(',').next()).collect();
        names.sort_unstable();
        names.join(" ")
    };

    assert!(restore("early").contains(r#""warnings":[]"#));
    shred("shop");
    assert_eq!(copies("shop"), "early");
    assert!(restore("late").contains("tenant shop was shredded (certificate 1)"));
    run("tenant swap late exchanged");
    assert_eq!(copies("shop"), "early exchanged late");

    run("tenant delete late --yes");
    shred("early");
    assert_eq!([copies("shop"), copies("early")], ["exchanged", "exchanged"]);
    shred("exchanged");
    assert_eq!(copies("shop"), "");
}
