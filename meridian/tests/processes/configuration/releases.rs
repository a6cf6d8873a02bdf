//! Data directories and backups of released versions open completely.
//!
//! `meridian/tests/releases/` has one of each per release, written by that release's program: two versions of a key, a
//! deleted key, a second tenant, the example `client/examples/shop`, a role and a user. The member of the data
//! directory was killed after one more write. `0.1.0-second` is the second release (commit 62b21235). Its files are encrypted, and it also
//! has a secret, a flag, a waiting change, a rotation, and alert rules with a misspelt field, which it accepted.
//!
//! `0.1.1` is commit 26ec1243, at level 3, with authentication. It also has secrets, an emergency change, two waiting changes of which one is
//! approved, and files with the password of all users, three tokens and a signed tree head. The tokens were issued with a clock that was 50 years
//! ahead, so that they do not expire.
//!
//! `0.2.0-preview` is commit fd9253b3, at level 4. It has the content of 0.1.0, a secret, a layer with a comment, and a
//! waiting write of a secret. `0.2.0` is commit d11b05a8, at level 5, with the same content. `0.3.0` is commit 924c1cef, at level 6.
//! It also has 600 more audit records, and a signed tree head.
//!
//! `0.4.0` is commit d633d47e, at level 7. Most of these records are in a sealed part. It also has a stopped flag, and two steps for one
//! value that are scheduled for 2077.

use std::path::{Path, PathBuf};
use std::process::Command;

use super::Member;
use crate::encryption::files_with;
use crate::live::member::wait_until;

/// The peer URL of the member that wrote the data directories. It is not in use.
const PEER: &str = "http://127.0.0.1:24811";

fn sample(name: &str) -> PathBuf {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/releases");
    folder.join(name)
}

/// A member that is not running yet.
fn member() -> Member {
    Member::planned(PEER)
}

/// A member with the data directory of 0.1.0, not running yet.
fn member_of_0_1_0() -> Member {
    let member = member();
    let data = member.dir.path().join("m");
    std::fs::create_dir(&data).unwrap();
    let tar =
        Command::new("tar").arg("xzf").arg(sample("0.1.0.tar.gz")).arg("-C").arg(&data).status();
    assert!(tar.unwrap().success());
    member
}

/// A member with the encrypted data directory of the second release, not running yet.
pub(super) fn member_of_the_second_release() -> Member {
    let mut member = member();
    member.set_flags(&["--encryption"]);
    let archive = sample("0.1.0-second.tar.gz");
    let tar = Command::new("tar").arg("xzf").arg(archive).arg("-C").arg(member.dir.path()).status();
    assert!(tar.unwrap().success());
    member
}

fn has_everything(member: &Member) {
    let does = |arguments: &str| member.run_ok("ann", arguments);
    assert_eq!(does("-o simple kv get greeting"), "greeting\ngood morning\n");
    assert_eq!(does("-o simple kv get greeting --rev 2"), "greeting\nhello\n");
    member.assert_rejected("ann", "kv get gone", "does not exist");
    let limits = does("--tenant team-a -o simple kv get limits");
    assert_eq!(limits, "limits\n{\"rps\": 100}\n");
    assert!(member.shows("prod").contains("\"payment_timeout_ms\": 2000"));
    assert!(does("access user list").contains("ann"));
    assert!(does("access role show shop").contains("prod/checkout"));
    member.assert_rejected(
        "ann",
        "config set checkout/limits /max_items 1000 --env staging",
        "maximum of 500",
    );
    does("kv put new value");
}

#[test]
fn the_data_directory_of_0_1_0_opens() {
    let mut member = member_of_0_1_0();
    member.spawn();
    has_everything(&member);
    let after = member.run_ok("ann", "-o simple kv get after");
    assert_eq!(after, "after\nbackup\n");
}

#[test]
fn the_data_directory_of_0_1_0_is_encrypted() {
    let mut member = member_of_0_1_0();
    let data = member.dir.path().join("m");
    let is_readable = || !files_with(&data, &["good morning", "payment_timeout_ms"]).is_empty();
    assert!(is_readable());
    member.set_flags(&["--encryption"]);
    member.spawn();
    member.run_ok("ann", "upgrade finish --yes");
    wait_until("everything is encrypted", || member.run("ann", &["keys", "status"]).0);
    wait_until("old files are deleted", || !is_readable());
    member.kill();
    member.spawn();
    has_everything(&member);
}

#[test]
fn the_data_directory_of_the_second_release_opens() {
    let mut member = member_of_the_second_release();
    member.spawn();
    has_everything(&member);
    let does = |arguments: &str| member.run_ok("ann", arguments);
    assert_eq!(does("-o simple kv get after"), "after\nbackup\n");
    wait_until("the keys are open", || member.run("ann", &["secret", "get", "checkout/db"]).0);
    assert_eq!(does("secret get checkout/db").trim_end(), "pw");
    assert!(does("flag list checkout").contains("express"));
    assert!(does("change list").contains("later"));
    assert!(does("rotation show checkout/r").contains("checkout/r"));
    // The misspelt field stays, and does not prevent other edits.
    let rules = does("config layer checkout/alert-thresholds");
    assert!(rules.contains("four:"), "{rules}");
    does("config set checkout/alert-thresholds /groups/0/interval 30s --break-glass -m repair");
    assert!(does("alert list -o json").contains("it waits five minutes"));
    member.kill();
    member.spawn();
    assert_eq!(member.run_ok("ann", "-o simple kv get after"), "after\nbackup\n");
}

/// A member with the files of 0.1.1, not running yet.
pub(super) fn member_of_0_1_1() -> Member {
    let mut member = Member::planned("http://127.0.0.1:24211");
    member.set_flags(&["--encryption"]);
    let archive = sample("0.1.1.tar.gz");
    let tar = Command::new("tar").arg("xzf").arg(archive).arg("-C").arg(member.dir.path()).status();
    assert!(tar.unwrap().success());
    member
}

/// Runs a command as a user of 0.1.1, or with one of its files of tokens. Returns whether it succeeds, and its output.
pub(super) fn run_as(member: &Member, who: &str, line: &str) -> (bool, String) {
    let mut command = Command::new(test_support::program());
    command.current_dir(member.dir.path()).env("MERIDIAN_ENDPOINTS", &member.client);
    match who.strip_prefix("token ") {
        Some(name) => command.args(["--token-file", &format!("{name}.token")]),
        None => command.args(["--user", who, "--password-file", "password"]),
    };
    let output = command.args(line.split(' ')).output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    (output.status.success(), text)
}

/// Checks whether such a command succeeds, and a part of its output.
pub(super) fn expect(member: &Member, who: &str, line: &str, succeeds: bool, expected: &str) {
    let (has_succeeded, text) = run_as(member, who, line);
    assert!(has_succeeded == succeeds && text.contains(expected), "{who}: {line}: {text}");
}

#[test]
fn the_data_directory_of_0_1_1_opens() {
    let mut member = member_of_0_1_1();
    member.spawn();
    for (who, line, succeeds, expected) in [
        ("root", "kv get greeting --rev 2", true, "hello"),
        ("root", "kv get after", true, "backup"),
        ("ann", "secret get checkout/db --version 1", true, "old"),
        ("ann", "config get checkout/database --env prod-eu", true, "live"),
        ("ann", "config history -o json", true, "0 of 1 approvals"),
        ("token revoked", "config get checkout/limits --env prod", false, "token"),
        // The approval of the release counts, and its tokens are still their holders.
        ("token ci", "change apply approved", true, ""),
        ("token eve", "config get checkout/limits /max_items --env prod", true, "77"),
        ("token eve", "change apply waiting", false, "approval"),
        ("root", "access bind add eve meridian:approver", true, ""),
        ("eve", "change approve waiting", false, "author"),
        ("bob", "change approve waiting", true, ""),
        ("token eve", "change apply waiting", true, ""),
        // New records continue the trail that the release has signed.
        ("aud", "audit verify --checkpoint checkpoint", true, ""),
        ("aud", "audit export trail.audit", true, ""),
        ("aud", "audit verify trail.audit --checkpoint checkpoint", true, ""),
    ] {
        expect(&member, who, line, succeeds, expected);
    }
    member.kill();
    member.spawn();
    expect(&member, "token ci", "config get storefront/banner --env prod", true, "sale");
    // Nobody knows which environments the changes of the release have reached.
    expect(&member, "root", "compliance scope --env prod --add sox:icfr", true, "");
    for part in ["incomplete", "did not record which environments a change reached"] {
        expect(&member, "aud", "compliance show C47", true, part);
    }
}

#[test]
fn the_backup_of_0_1_1_is_restored() {
    let mut member = member_of_0_1_1();
    std::fs::remove_dir_all(member.dir.path().join("m")).unwrap();
    member.peer_url = PEER.into();
    // Without its signing key, the leader does not record the restore in the audit trail.
    member.set_flags(&["--encryption", "--audit-key-file", "missing.pem"]);
    let mut member = restore(member, "0.1.1.snapshot");
    expect(&member, "root", "kv get greeting", true, "good morning");
    expect(&member, "token ci", "change apply approved", true, "");
    // What happened after the backup is lost, also for an auditor.
    expect(&member, "root", "compliance scope --env prod --add pci:cde", true, "");
    let reports_the_gap = |member: &Member| {
        for control in ["C35", "C38", "C40"] {
            let line = format!("compliance show {control}");
            expect(member, "aud", &line, true, "the cluster was restored");
        }
    };
    let is_recorded =
        |member: &Member| run_as(member, "aud", "audit search").1.contains("continues");
    reports_the_gap(&member);
    assert!(!is_recorded(&member));

    member.kill();
    member.set_flags(&["--encryption", "--audit-checkpoint-interval", "200ms"]);
    member.spawn();
    wait_until("the restore is recorded", || is_recorded(&member));
    reports_the_gap(&member);
}

#[test]
fn the_data_directory_of_the_preview_of_0_2_0_opens() {
    opens_and_is_upgraded("0.2.0-preview.tar.gz", "from level 4 to 8");
}

#[test]
fn the_data_directory_of_0_2_0_opens_and_its_host_gets_a_record() {
    let mut member = opens_and_is_upgraded("0.2.0.tar.gz", "from level 5 to 8");
    member.kill();
    member.set_flags(&["--encryption", "--region", "us"]);
    member.spawn();
    let status = member.run_ok("ann", "status");
    assert!(status.contains("the host is recorded in region \"eu\""), "{status}");
}

#[test]
fn the_data_directory_of_0_3_0_opens_and_its_audit_trail_continues() {
    continues_its_trail(&opens_and_is_upgraded("0.3.0.tar.gz", "from level 6 to 8"));
}

#[test]
fn the_data_directory_of_0_4_0_opens_and_its_audit_trail_continues() {
    let mut member = member_in_eu("0.4.0.tar.gz");
    member.spawn();
    has_the_content_of_0_2_0(&member);
    has_the_records_of_level_7(&member);
    continues_its_trail(&member);
}

#[test]
fn the_backup_of_0_4_0_is_restored_with_its_sealed_audit_records() {
    let mut member = member_in_eu("0.4.0.tar.gz");
    std::fs::remove_dir_all(member.dir.path().join("m")).unwrap();
    member = restore(member, "0.4.0.snapshot");
    has_everything(&member);
    has_the_records_of_level_7(&member);
}

fn has_the_records_of_level_7(member: &Member) {
    let does = |arguments: &str| member.run_ok("ann", arguments);
    assert!(does("audit search --limit 2").contains("set the role shop"));

    // A stop is not part of its layer.
    assert!(does("flag explain checkout/express --env staging").contains("DISABLED"));
    let layer = does("config layer checkout/flags --env staging");
    assert!(layer.contains("percent") && !layer.contains("enabled"), "{layer}");

    let waiting = does("change list");
    assert!(waiting.contains("2077-01-01") && waiting.contains("2077-01-02"), "{waiting}");
}

fn continues_its_trail(member: &Member) {
    let (checkpoint, trail) =
        (member.dir.path().join("checkpoint"), member.dir.path().join("trail"));
    member.run_ok("ann", &format!("audit export {}", trail.display()));
    member.run_ok(
        "ann",
        &format!("audit verify {} --checkpoint {}", trail.display(), checkpoint.display()),
    );
}

/// A member with an encrypted data directory of 0.2.0 or later, not running yet.
fn member_in_eu(archive: &str) -> Member {
    let mut member = member();
    member.set_flags(&["--encryption", "--region", "eu"]);
    let archive = sample(archive);
    let tar = Command::new("tar").arg("xzf").arg(archive).arg("-C").arg(member.dir.path()).status();
    assert!(tar.unwrap().success());
    member
}

fn opens_and_is_upgraded(archive: &str, upgrade: &str) -> Member {
    let mut member = member_in_eu(archive);
    member.spawn();
    assert!(member.run_ok("ann", "upgrade status").contains(upgrade));
    member.run_ok("ann", "upgrade finish --yes");
    member.kill();
    member.spawn();
    has_the_content_of_0_2_0(&member);
    member
}

fn has_the_content_of_0_2_0(member: &Member) {
    has_everything(member);
    let does = |arguments: &str| member.run_ok("ann", arguments);
    assert_eq!(does("-o simple kv get after"), "after\nbackup\n");
    wait_until("the keys are open", || member.run("ann", &["secret", "get", "checkout/db"]).0);
    assert_eq!(does("secret get checkout/db").trim_end(), "pw");
    assert!(does("config layer checkout/notes").contains("# why"));
    assert!(does("change list").contains("later"));
}

#[test]
fn backups_of_all_releases_are_restored() {
    for release in [
        "0.1.0.snapshot",
        "0.1.0-second.snapshot",
        "0.2.0-preview.snapshot",
        "0.2.0.snapshot",
        "0.3.0.snapshot",
    ] {
        has_everything(&restore(member(), release));
    }
}

fn restore(mut member: Member, release: &str) -> Member {
    let output = Command::new(test_support::program())
        .args(["snapshot", "restore"])
        .arg(sample(release))
        .arg("--data-dir")
        .arg(member.dir.path().join("m"))
        .args(["--name", "m", "--initial-advertise-peer-urls", PEER])
        .args(["--initial-cluster", &format!("m={PEER}")])
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    member.spawn();
    member
}
