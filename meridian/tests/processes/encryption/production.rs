//! The keys of members in production mode.

use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use tempfile::TempDir;

use super::PASSPHRASE;
use crate::live::member::wait_until;

const TLS: &str = "--cert-file 127.0.0.1.pem --key-file 127.0.0.1-key.pem --trusted-ca-file ca.pem --client-cert-auth \
    --peer-cert-file 127.0.0.1.pem --peer-key-file 127.0.0.1-key.pem --peer-trusted-ca-file ca.pem --peer-client-cert-auth";
const WARNING: &str = "need a second slot";
const BIND: &str =
    "access bind add spiffe://prod.example/keeper meridian:cluster-key-custodian --cluster";

struct Server(Child);

impl Drop for Server {
    fn drop(&mut self) {
        self.0.kill().unwrap();
        self.0.wait().unwrap();
    }
}

fn command(dir: &Path, words: &str) -> Command {
    let mut command = Command::new(test_support::program());
    command.current_dir(dir).args(words.split_whitespace()).stdin(Stdio::null());
    command.envs([crate::SMALL_LOG]).stdout(Stdio::null()).stderr(Stdio::null());
    command
}

/// Starts a member with a client URL and a peer URL. Its log is in `NAME.log`.
fn start(dir: &Path, name: &str, [client, peer]: [&str; 2], cluster: &str) -> Server {
    let words = format!(
        "server --mode production --initial-admin spiffe://prod.example/ann {TLS} --encryption-key-file key --name {name} \
         --data-dir {name} --initial-advertise-peer-urls {peer} --listen-peer-urls {peer} --listen-client-urls {client} \
         --advertise-client-urls {client} --initial-cluster {cluster}"
    );
    let log = File::create(dir.join(format!("{name}.log"))).unwrap();
    Server(command(dir, &words).stderr(log).spawn().unwrap())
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

fn has_warned(dir: &Path, name: &str) -> bool {
    fs::read_to_string(dir.join(format!("{name}.log"))).unwrap().contains(WARNING)
}

#[test]
fn every_member_takes_secrets_as_soon_as_the_second_slot_is_added() {
    let folder = prepare();
    let dir = folder.path();
    let url = || test_support::ports::url("https");
    let members = ["a", "b", "c"].map(|name| (name, url(), url()));
    let cluster = members.each_ref().map(|(name, _, peer)| format!("{name}={peer}")).join(",");
    let _servers =
        members.each_ref().map(|(name, client, peer)| start(dir, name, [client, peer], &cluster));

    let first = &members[0].1;
    wait_until("the administrator has access", || succeeds(dir, first, "ann", BIND, ""));
    wait_until("all members warn", || members.iter().all(|(name, ..)| has_warned(dir, name)));
    assert!(succeeds(dir, first, "ann", "app create shop", ""));
    assert!(!succeeds(dir, first, "ann", "secret put shop/db", "hidden"));

    assert!(succeeds(dir, first, "keeper", "keys slot add shamir --needed 2 --shares 3", ""));
    for (name, client, _) in members.iter().rev() {
        assert!(succeeds(dir, client, "ann", "secret put shop/db", name), "{name}");
    }
}

#[test]
#[ignore = "writes 30 MB; .ci/release runs it"]
fn only_a_cluster_without_a_second_slot_warns_about_it() {
    let folder = prepare();
    let dir = folder.path();
    let [client, peer, new_client, new_peer] = [(); 4].map(|()| test_support::ports::url("https"));
    let run = |endpoint, user, words: &str, input| succeeds(dir, endpoint, user, words, input);

    let _first = start(dir, "a", [&client, &peer], &format!("a={peer}"));
    wait_until("the administrator has access", || run(&client, "ann", BIND, ""));
    wait_until("the first member warns", || has_warned(dir, "a"));
    // A new member needs some time for them before it gets the slots.
    let value = "v".repeat(1_000_000);
    (0..30).for_each(|_| assert!(run(&client, "ann", "kv put large", &value)));
    assert!(run(&client, "keeper", "keys slot add passphrase", PASSPHRASE));

    assert!(run(&client, "ann", &format!("member add b --learner --peer-urls {new_peer}"), ""));
    let cluster = format!("a={peer},b={new_peer} --initial-cluster-state existing");
    let _second = start(dir, "b", [&new_client, &new_peer], &cluster);
    wait_until("the new member has the keys", || run(&new_client, "keeper", "keys status", ""));
    assert!(!has_warned(dir, "b"));
}
