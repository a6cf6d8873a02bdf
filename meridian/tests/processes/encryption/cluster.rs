//! Several members that differ in their keys, or of which one still runs without encryption.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

use super::files_with;
use crate::healing::processes::Processes;
use crate::live::member::wait_until;

/// Runs a command with a member. Returns whether it succeeded, and its output.
pub fn run(cluster: &Processes, at: usize, words: &str) -> (bool, String) {
    let output = Command::new(test_support::program())
        .args(words.split_whitespace())
        .env("MERIDIAN_ENDPOINTS", &cluster.members[at].endpoint)
        .output()
        .unwrap();
    let text = [output.stdout, output.stderr].concat();
    (output.status.success(), String::from_utf8(text).unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_slot_of_a_stopped_member_cannot_be_removed() {
    let mut cluster = Processes::prepare(3, "http");
    let [old, new] = ["old", "new"].map(|name| cluster.dir.path().join(name).display().to_string());
    meridian_private_file::create(old.as_ref(), "5a".repeat(32).as_bytes()).unwrap();
    (0..3).for_each(|at| cluster.flags(at, &[("encryption-key-file", &old)]));
    cluster.start_all();
    let users = |cluster: &Processes, slot: usize| {
        let status = serde_json::from_str(&run(cluster, 0, "keys status -o json").1);
        let status: serde_json::Value = status.unwrap_or_default();
        status["slots"][slot]["members"].as_array().map_or(0, Vec::len)
    };
    wait_until("all members use the first slot", || users(&cluster, 0) == 3);

    let keyrings = [0, 1].map(|at| cluster.members[at].data.join("keyring"));
    let sizes = || keyrings.each_ref().map(|file| fs::metadata(file).unwrap().len());
    let before = sizes();
    assert!(run(&cluster, 0, &format!("keys slot add file {new}")).0);
    wait_until("both keyrings have the slot", || sizes().iter().zip(&before).all(|(a, b)| a > b));
    (0..3).for_each(|at| cluster.kill(at));
    for at in [0, 1] {
        cluster.flags(at, &[("encryption-key-file", &new)]);
        cluster.spawn(at);
    }
    wait_until("two members use the second slot", || users(&cluster, 1) == 2);

    let (stopped, remove) = (&cluster.members[2].name, "keys slot remove 1 --timeout 2s");
    let (is_removed, output) = run(&cluster, 0, remove);
    assert!(!is_removed && output.contains(&format!("the keyring of {stopped} at")), "{output}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_without_encryption_serves_everything_but_secrets() {
    let mut cluster = Processes::prepare(3, "http");
    let in_dir = |name: &str| cluster.dir.path().join(name).display().to_string();
    let (key, value) = (in_dir("common.key"), in_dir("value"));
    fs::write(&key, "5a".repeat(32)).unwrap();
    fs::set_permissions(&key, Permissions::from_mode(0o600)).unwrap();
    fs::write(&value, "secret canary").unwrap();
    for at in [0, 1] {
        cluster.flags(at, &[("encryption-key-file", &key)]);
    }
    cluster.start_all();
    cluster.put(2, "k", "readable canary").await;
    for at in [0, 1] {
        wait_until("the keys for secrets are available", || {
            run(&cluster, at, &format!("secret put shop/db --file {value}")).0
        });
        assert_eq!(run(&cluster, at, "secret get shop/db").1.trim(), "secret canary");
        let found = cluster.get(at, "k", 0).await.unwrap();
        assert_eq!(found.unwrap(), "readable canary");
    }
    let (done, output) = run(&cluster, 2, "secret get shop/db");
    assert!(!done && output.contains("has no keys"), "{output}");
    // With all endpoints, a command begins with any of them.
    let all: Vec<&str> = cluster.members.iter().map(|member| member.endpoint.as_str()).collect();
    for _ in 0..8 {
        let words = format!("secret get shop/db --endpoints {}", all.join(","));
        assert_eq!(run(&cluster, 2, &words).1.trim(), "secret canary");
    }
    let (is_complete, output) = run(&cluster, 0, "keys status --cluster");
    assert!(!is_complete && output.contains("has no keys"), "{output}");
    // The value of the secret is encrypted everywhere, but other data only by members with keys.
    let has = |at: usize, text: &str| !files_with(&cluster.members[at].data, &[text]).is_empty();
    assert!(!(0..3).any(|at| has(at, "secret canary")));
    assert_eq!([0, 1, 2].map(|at| has(at, "readable canary")), [false, false, true]);

    cluster.kill(2);
    cluster.flags(2, &[("encryption-key-file", &key)]);
    cluster.start_member(2);
    wait_until("the member has the keys", || {
        run(&cluster, 2, "secret get shop/db").1.trim() == "secret canary"
    });
    wait_until("all data is encrypted", || run(&cluster, 0, "keys status --cluster").0);
    wait_until("old files are deleted", || {
        files_with(&cluster.members[2].data, &["readable canary"]).is_empty()
    });
}
