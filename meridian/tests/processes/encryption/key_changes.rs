//! Keys that change or disappear while members run, and the next restart or restore.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::time::Duration;

use serde_json::Value;

use super::cluster::run;
use super::copies::{PRIVATE, PUBLIC, json};
use super::key_service::KeyService;
use super::{PASSPHRASE, files_with};
use crate::healing::processes::Processes;
use crate::live::member::{Member, wait_until};

/// Waits for a periodic check, without using a processor meanwhile.
fn eventually(what: &str, mut is_so: impl FnMut() -> bool) {
    wait_until(what, || {
        std::thread::sleep(Duration::from_millis(500));
        is_so()
    });
}

fn path(member: &Member, name: &str) -> String {
    member.dir.path().join(name).display().to_string()
}

/// A member with a secret and with backups.
fn start(flags: &[&str]) -> Member {
    let member = Member::start_with(flags);
    wait_until("the secret is stored", || member.run_with_input("secret put shop/db", "canary").0);

    let backups = path(&member, "backups");
    fs::create_dir(&backups).unwrap();
    fs::write(path(&member, "identity"), PRIVATE).unwrap();
    member.run_ok(&format!("backup set --location {backups} --recipient {PUBLIC}"));
    member.run_ok("backup now");
    member
}

/// Checks the states of the periods with keys, and returns these periods.
fn verify(member: &Member, states: &[&str]) -> Vec<Value> {
    let (passed, output) = member.run("backup verify -o json");
    let mut periods = json(&output)["key_periods"].as_array().expect(&output).clone();
    periods.retain(|period| period["state"] != "no-keys");

    let found: Vec<_> = periods.iter().map(|period| period["state"].as_str().unwrap()).collect();
    assert_eq!(found, states, "{output}");
    assert_eq!(passed, states.last() != Some(&"closed"), "{output}");
    periods
}

/// The options that select a point of the backups.
fn source(member: &Member, point: &Value) -> String {
    let (backups, identity) = (path(member, "backups"), path(member, "identity"));
    format!("--from {backups} --identity {identity} --index {} --muted", point["index"])
}

fn expect_secret(member: &Member, text: &str) {
    eventually(text, || member.run("secret get shop/db").1.contains(text));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_service_that_refuses_its_old_key_allows_a_restart_and_newer_restores() {
    let service = KeyService::start(1);
    let mut member = start(&["--encryption-kms-socket", &service.socket]);

    service.enable_only(&[2]);
    let keyring = member.dir.path().join("m/keyring");
    eventually("the slot has the new key", || !files_with(&keyring, &["key-2"]).is_empty());
    member.run_ok("backup now");
    member.kill();
    member.spawn();
    expect_secret(&member, "canary");

    let periods = verify(&member, &["closed", "opens"]);
    assert_eq!(periods[0]["keys"], r#"the key service of slot 1 with its key "key-1""#);
    assert!(periods[0]["problem"].as_str().unwrap().contains("the key is disabled"));

    let (closed, open) =
        (source(&member, &periods[0]["last"]), source(&member, &periods[1]["first"]));
    let output =
        member.run_ok(&format!("snapshot restore {closed} --data-dir {}", path(&member, "copy")));
    assert!(
        output.contains("key-1") && output.contains("--encryption-kms-socket SOCKET"),
        "{output}"
    );
    assert!(!output.contains("key file"), "{output}");

    member.restore_backup(&open);
    expect_secret(&member, "canary");
    member.restore_backup(&closed);
    expect_secret(&member, "key service of this member opens none");
    eventually("the cause", || member.run("status").1.contains("the key is disabled"));
    service.enable_only(&[1, 2]);
    expect_secret(&member, "canary");
}

#[test]
#[ignore = "slow; .ci/release runs it"]
fn backups_from_before_a_new_key_file_need_the_old_one_or_the_passphrase() {
    let mut member = start(&["--encryption"]);
    let (old, new) = (path(&member, "m.key"), path(&member, "new.key"));
    fs::rename(&old, &new).unwrap();
    verify(&member, &["closed"]);
    fs::rename(&new, &old).unwrap();

    assert!(member.run_with_input("keys slot add passphrase", PASSPHRASE).0);
    for _ in 0..3 {
        member.run_ok("backup now");
    }
    member.run_ok(&format!("keys slot add file {new}"));
    member.kill();
    fs::rename(&new, &old).unwrap();
    member.spawn();
    eventually("the old slot is removed", || member.run("keys slot remove 1").0);
    member.run_ok("backup now");

    let periods = verify(&member, &["closed", "untried", "opens"]);
    assert_eq!(periods[1]["keys"], "the passphrase of slot 2");
    member.restore_backup(&source(&member, &periods[2]["first"]));
    expect_secret(&member, "canary");

    for (period, opens) in periods.iter().zip([false, true]) {
        member.restore_backup(&source(&member, &period["last"]));
        expect_secret(&member, "opens none of the slots");
        assert_eq!(member.run_with_input("keys unseal", PASSPHRASE).0, opens);
    }
    expect_secret(&member, "canary");
}

#[tokio::test(flavor = "multi_thread")]
async fn each_member_reports_the_keys_that_its_restart_would_lack() {
    let mut cluster = Processes::prepare(3, "http");
    let files =
        [0, 1, 2].map(|at| cluster.dir.path().join(format!("{at}.key")).display().to_string());
    let write_key = |at: usize, digits: &str| {
        fs::write(&files[at], digits.repeat(32)).unwrap();
        fs::set_permissions(&files[at], Permissions::from_mode(0o600)).unwrap();
    };
    for (at, file) in files.iter().enumerate() {
        write_key(at, "5a");
        cluster.flags(at, &[("encryption-key-file", file)]);
    }
    cluster.start_all();
    store_secret(&cluster);

    fs::remove_file(&files[0]).unwrap();
    write_key(1, "6b");
    fs::write(cluster.members[2].data.join("keyring"), "damaged").unwrap();
    for (at, cause) in [(0, "No such file"), (1, "opens none of the slots")] {
        eventually(cause, || run(&cluster, at, "status").1.contains(cause));
        let output = run(&cluster, at, "keys status").1;
        assert!(output.contains(cause) && output.contains("keep it running"), "{output}");
    }
    assert_eq!(failing_jobs(&cluster), ["restart-keys"; 2], "the keyring was written again");

    for at in [0, 1] {
        write_key(at, "5a");
    }
    // A change of the keyring starts the next check at once.
    assert!(run(&cluster, 0, "keys rotate").0);
    eventually("no job fails", || failing_jobs(&cluster).is_empty());
    restart_and_read(&mut cluster);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow; .ci/release runs it"]
async fn a_follower_whose_plugin_loses_the_new_key_raises_an_alert() {
    let (mut cluster, services) = cluster_with_key_services();

    for service in &services {
        service.enable_only(&[2]);
    }
    for member in &cluster.members {
        let keyring = member.data.join("keyring");
        eventually("the slot has the new key", || !files_with(&keyring, &["key-2"]).is_empty());
    }

    let follower = cluster.follower().await;
    services[follower].enable_only(&[]);
    eventually("the job fails", || run(&cluster, follower, "status").1.contains("restart-keys"));
    let alerts = || run(&cluster, 0, "alert list -o json").1;
    eventually("the alert fires", || alerts().contains("JobFails"));
    let (alert, name) = (alerts(), &cluster.members[follower].name);
    for text in [&format!("Member {name}:"), "the key is disabled", "keep it running"] {
        assert!(alert.contains(text), "{alert}");
    }
    assert_eq!(failing_jobs(&cluster), ["restart-keys"]);

    services[follower].enable_only(&[2]);
    eventually("no job fails", || failing_jobs(&cluster).is_empty());
    eventually("the alert ends", || !run(&cluster, 0, "alert list").1.contains("firing"));
    restart_and_read(&mut cluster);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow; .ci/release runs it"]
async fn the_plugin_of_the_leader_does_not_take_a_working_slot_from_the_others() {
    let (mut cluster, services) = cluster_with_key_services();
    let leader = cluster.leader().await;
    services[leader].enable_only(&[2]);
    eventually("the job fails", || {
        run(&cluster, leader, "status").1.contains("cannot decrypt with the new key")
    });
    assert_eq!(failing_jobs(&cluster), ["restart-keys"]);

    services[leader].enable_only(&[1]);
    restart_and_read(&mut cluster);
}

fn cluster_with_key_services() -> (Processes, [KeyService; 3]) {
    let mut cluster = Processes::prepare(3, "http");
    let services = [1; 3].map(KeyService::start);
    for (at, service) in services.iter().enumerate() {
        cluster.flags(at, &[("encryption-kms-socket", &service.socket)]);
    }
    cluster.start_all();
    store_secret(&cluster);
    (cluster, services)
}

fn store_secret(cluster: &Processes) {
    let value = cluster.dir.path().join("value");
    fs::write(&value, "canary").unwrap();
    let put = format!("secret put shop/db --file {}", value.display());
    for at in 0..3 {
        wait_until("the keys for secrets are available", || run(cluster, at, &put).0);
    }
}

fn failing_jobs(cluster: &Processes) -> Vec<Value> {
    let status = json(&run(cluster, 0, "status --cluster -o json").1);
    status["failing_jobs"].as_array().unwrap().iter().map(|job| job["name"].clone()).collect()
}

fn restart_and_read(cluster: &mut Processes) {
    for at in 0..3 {
        cluster.kill(at);
    }
    cluster.start_all();
    for at in 0..3 {
        wait_until("the secret is read", || {
            run(cluster, at, "secret get shop/db").1.trim() == "canary"
        });
    }
}
