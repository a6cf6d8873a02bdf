//! The keys of members in production mode.

use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::{Command, Stdio};

use tempfile::TempDir;
use test_support::launcher::{Member, initial_cluster};

use super::PASSPHRASE;
use crate::live::member::wait_until;

const TLS: &str = "--cert-file 127.0.0.1.pem --key-file 127.0.0.1-key.pem --trusted-ca-file ca.pem --client-cert-auth \
    --peer-cert-file 127.0.0.1.pem --peer-key-file 127.0.0.1-key.pem --peer-trusted-ca-file ca.pem --peer-client-cert-auth";
const WARNING: &str = "need a second slot";
const BIND: &str =
    "access bind add spiffe://prod.example/keeper meridian:cluster-key-custodian --cluster";

fn command(dir: &Path, words: &str) -> Command {
    let mut command = Command::new(test_support::program());
    command.current_dir(dir).args(words.split_whitespace()).stdin(Stdio::null());
    command.stdout(Stdio::null()).stderr(Stdio::null());
    command
}

/// A member in production mode that does not run yet.
fn member(dir: &Path, name: &str) -> Member {
    let mut member = Member::new(dir, name);
    member.use_tls();
    member
}

fn start(dir: &Path, member: &mut Member, cluster: &str) {
    let flags = format!(
        "--mode production --initial-admin spiffe://prod.example/ann {TLS} \
         --encryption-key-file key --initial-cluster {cluster}"
    );
    member.launch(|command| command.current_dir(dir).args(flags.split_whitespace()));
}

/// A folder with certificates and the common key file.
fn prepare() -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    let dir = folder.path();
    let subjects = ["client spiffe://prod.example/ann", "client spiffe://prod.example/keeper"];
    for words in ["authority", "member 127.0.0.1"].into_iter().chain(subjects) {
        let created = command(dir, &format!("certificate {words} --directory .")).status();
        assert!(created.unwrap().success(), "{words}");
    }
    fs::write(dir.join("key"), "a7".repeat(32)).unwrap();
    fs::set_permissions(dir.join("key"), fs::Permissions::from_mode(0o600)).unwrap();
    folder
}

fn succeeds(dir: &Path, endpoint: &str, user: &str, words: &str, input: &str) -> bool {
    let caller = format!("--cacert ca.pem --cert {user}.pem --key {user}-key.pem");
    fs::write(dir.join("input"), input).unwrap();
    let mut command = command(dir, &format!("--endpoints {endpoint} {caller} {words}"));
    command.stdin(File::open(dir.join("input")).unwrap()).status().unwrap().success()
}

fn has_warned(member: &Member) -> bool {
    member.process.log().contains(WARNING)
}

#[test]
fn every_member_takes_secrets_as_soon_as_the_second_slot_is_added() {
    let folder = prepare();
    let dir = folder.path();
    let mut members = ["a", "b", "c"].map(|name| member(dir, name));
    let cluster = initial_cluster(&members);
    for member in &mut members {
        start(dir, member, &cluster);
    }

    let first = &members[0].client;
    wait_until("the administrator has access", || succeeds(dir, first, "ann", BIND, ""));
    wait_until("all members warn", || members.iter().all(has_warned));
    assert!(succeeds(dir, first, "ann", "app create shop", ""));
    assert!(!succeeds(dir, first, "ann", "secret put shop/db", "hidden"));

    assert!(succeeds(dir, first, "keeper", "keys slot add shamir --needed 2 --shares 3", ""));
    for Member { name, client, .. } in members.iter().rev() {
        assert!(succeeds(dir, client, "ann", "secret put shop/db", name), "{name}");
    }
}

#[test]
#[ignore = "writes 30 MB; .ci/release runs it"]
fn only_a_cluster_without_a_second_slot_warns_about_it() {
    let folder = prepare();
    let dir = folder.path();
    let [mut first, mut second] = ["a", "b"].map(|name| member(dir, name));
    let [client, new_client] = [&first, &second].map(|member| member.client.clone());
    let (alone, both) = (initial_cluster([&first]), initial_cluster([&first, &second]));
    let run = |endpoint, user, words: &str, input| succeeds(dir, endpoint, user, words, input);

    start(dir, &mut first, &alone);
    wait_until("the administrator has access", || run(&client, "ann", BIND, ""));
    wait_until("the first member warns", || has_warned(&first));
    // A new member needs some time for them before it gets the slots.
    let value = "v".repeat(1_000_000);
    (0..30).for_each(|_| assert!(run(&client, "ann", "kv put large", &value)));
    assert!(run(&client, "keeper", "keys slot add passphrase", PASSPHRASE));

    let add = format!("member add b --learner --peer-urls {}", second.peer_url);
    assert!(run(&client, "ann", &add, ""));
    start(dir, &mut second, &format!("{both} --initial-cluster-state existing"));
    wait_until("the new member has the keys", || run(&new_client, "keeper", "keys status", ""));
    assert!(!has_warned(&second));
}
