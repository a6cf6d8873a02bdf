//! Encryption at rest: what is in the files of a member, and who can open them.

mod cluster;
mod copies;
mod key_changes;
mod key_service;
mod production;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::{Value, json};

use crate::live::member::{Member, is_ready, wait_until};

/// Texts that must not be in any file: the names of keys, and values.
const CANARIES: [&str; 3] = ["canary-name", "canary-value", "canary-document"];
const PASSPHRASE: &str = "correct horse battery staple\n";

/// The files below a directory that contain one of the canaries, besides the member's output.
fn readable_files(dir: &Path) -> Vec<PathBuf> {
    files_with(dir, &CANARIES).into_iter().filter(|file| !file.ends_with("m.log")).collect()
}

/// The files below a directory that contain one of these texts.
pub fn files_with(dir: &Path, texts: &[&str]) -> Vec<PathBuf> {
    // The files are large, and a search in this program would be slow without optimizations.
    let mut search = Command::new("grep");
    search.env("LC_ALL", "C").arg("-rlaF");
    for text in texts {
        search.args(["-e", text]);
    }
    // Its status says nothing, because files of the running member may disappear.
    let found = search.arg(dir).output().unwrap();
    let names = String::from_utf8(found.stdout).unwrap();
    names.lines().map(PathBuf::from).collect()
}

/// Writes the canaries into every kind of data.
fn write_canaries(member: &Member) {
    for (number, length) in [(1, 1), (2, 100), (3, 300), (4, 800)] {
        let value = "canary-value-".repeat(length);
        member.run_ok(&format!("kv put canary-name-{number} {value}"));
    }
    member.run_ok("app create shop");
    member.run_ok("env create prod");
    member.set("shop/limits", "prod", r#"{"text": "canary-document"}"#);
    fs::remove_file(member.dir.path().join("content.json")).unwrap();
    member.run_ok("kv delete canary-name-3");
}

fn status(member: &Member) -> Value {
    // The exit code says whether everything is encrypted.
    let (_, output) = member.run("keys status -o json");
    serde_json::from_str(output.lines().next().unwrap_or_default()).unwrap_or_default()
}

fn is_complete(member: &Member) -> bool {
    let status = status(member);
    let member = &status["members"][0];
    member["complete"] == true && member["locked"].is_null()
}

#[test]
fn no_file_is_readable_and_each_slot_opens_the_data() {
    let mut member = Member::start_with(&["--encryption"]);
    let data = member.dir.path().join("m");
    write_canaries(&member);
    let backup = member.dir.path().join("backup");
    member.run_ok(&format!("snapshot save {}", backup.display()));
    wait_until("the keys are shared", || is_complete(&member));
    assert_eq!(readable_files(&data), Vec::<PathBuf>::new());
    let limits = member.process_file("limits");
    let mut limits = limits.lines();
    let core = limits.find_map(|line| line.strip_prefix("Max core file size"));
    let hard_limit = core.unwrap().split_whitespace().nth(1);
    assert!(matches!(hard_limit, Some("0" | "1")), "{core:?}");
    // What is given to a client can be read without the keys of the member.
    assert_eq!(readable_files(member.dir.path()), std::slice::from_ref(&backup));
    member.run_ok(&format!("snapshot status {}", backup.display()));

    let (added, output) = member.run_with_input("keys slot add passphrase", PASSPHRASE);
    assert!(added, "{output}");
    let shares = member.run_ok("keys slot add shamir --needed 2 --shares 3 -o json");
    let shares: Value = serde_json::from_str(&shares).unwrap();
    let share = |number: usize| shares["shares"][number].as_str().unwrap().to_owned();
    let shares = format!("{}\n{}\n", share(2), share(0));
    let (stored, output) = member.run_with_input("secret put shop/db", "canary-value-secret");
    assert!(stored, "{output}");
    let secrets = format!("{PASSPHRASE}{shares}");
    let (rotated, output) = member.run_with_input("keys rotate --root", &secrets);
    assert!(rotated, "{output}");
    member.run_ok("keys rotate");
    wait_until("the storage key is replaced", || {
        status(&member)["members"][0]["storage_key"]["number"] == 2
    });

    // Without its key file, the member waits for a passphrase or shares, and then gets a new key file. Its slot takes the place of
    // that of the lost file, so that the slots never fill up.
    let key_file = member.dir.path().join("m.key");
    let files = |member: &Member| {
        let slots = status(member)["slots"].as_array().cloned().unwrap_or_default();
        slots.into_iter().filter(|slot| slot["method"] == "file").collect::<Vec<_>>()
    };
    assert_eq!(files(&member)[0]["members"], json!(["m"]));
    for secret in [PASSPHRASE, &shares] {
        let lost = files(&member)[0]["key_id"].clone();
        member.kill();
        fs::remove_file(&key_file).unwrap();
        member.spawn_without_waiting();
        wait_until("the member waits for a key", || {
            let output = member.run_with_input("keys unseal", "incorrect horse battery\n").1;
            output.contains("opens none of the slots")
        });
        wait_until("the member says what it waits for", || {
            member.run("--timeout 5s kv put canary-name-1 x").1.contains("keys unseal")
        });
        assert!(!is_ready(&member.client));
        let (opened, output) = member.run_with_input("keys unseal", secret);
        assert!(opened, "{output}");
        // On a slow machine, the command ends earlier and says that the slot follows.
        if output.contains("follows by itself") {
            wait_until("the slot is stored", || {
                files(&member).first().is_some_and(|slot| slot["key_id"] != lost)
            });
        }
        // The slot is stored when the command ends: the next start needs nobody.
        member.kill();
        member.spawn();
        let stored = member.run_ok("kv get canary-name-1");
        assert!(stored.contains("canary-value"), "{stored}");
        let slots = files(&member);
        assert_eq!((slots.len(), &slots[0]["members"]), (1, &json!(["m"])), "{slots:?}");
        assert_eq!(status(&member)["members"][0]["slot"], slots[0]["id"]);
    }
    wait_until("the first root key is not needed any more", || {
        status(&member)["members"][0]["root_key"] == json!({"number": 2, "rotating": false})
    });
    member.kill();
    member.spawn();
    for read in ["kv get canary-name-1", "secret get shop/db"] {
        wait_until("the keys are available", || member.run(read).1.contains("canary-value"));
    }
    assert_eq!(readable_files(&data), Vec::<PathBuf>::new());
}

#[test]
fn unseal_fails_if_the_member_gets_no_new_key_file() {
    let mut member = Member::start_with(&["--encryption"]);
    wait_until("the keys are shared", || is_complete(&member));
    let (added, output) = member.run_with_input("keys slot add passphrase", PASSPHRASE);
    assert!(added, "{output}");
    member.kill();
    fs::write(member.dir.path().join("m.key"), "damaged").unwrap();
    member.spawn_without_waiting();
    wait_until("the member waits for a key", || member.run("status").1.contains("keys unseal"));
    let (succeeded, output) = member.run_with_input("keys unseal", PASSPHRASE);
    assert!(!succeeded && output.contains("is not a key file"), "{output}");
}

#[test]
fn a_cluster_that_is_restored_without_its_keys_begins_with_new_ones() {
    let mut member = Member::start_with(&["--encryption", "--audit-checkpoint-interval", "200ms"]);
    member.run_ok("access user create ann --no-password");
    for secret in ["shop/db", "shop/api"] {
        let (stored, output) = member.run_with_input(&format!("secret put {secret}"), "old");
        assert!(stored, "{output}");
    }
    let lost = member.run("keys reset --yes").1;
    assert!(lost.contains("not lost"), "{lost}");
    wait_until("the trail is signed", || member.run("audit checkpoint").0);
    let held = member.dir.path().join("held");
    fs::write(&held, member.run_ok("audit checkpoint")).unwrap();
    let backup = member.dir.path().join("backup").display().to_string();
    member.run_ok(&format!("snapshot save {backup}"));
    fs::remove_file(member.dir.path().join("m.key")).unwrap();
    member.restore_backup(&backup);

    // Ready means that the keys are open, or that people have to act.
    let (stored, output) = member.run_with_input("secret put shop/new", "new");
    assert!(!stored && output.contains("keys reset"), "{output}");
    let (given_up, output) = member.run("keys reset");
    assert!(!given_up && output.contains("--yes") && output.contains("default"), "{output}");
    assert!(!member.run_with_input("secret put shop/new", "new").0, "nothing has changed");
    let lost = member.run_ok("keys reset --yes -o json");
    let lost: Value = serde_json::from_str(&lost).unwrap();
    assert_eq!(lost["lost"], json!([{"tenant": "default", "secrets": 2, "tokens": 0}]));
    assert_eq!(lost["locked"], Value::Null);
    for secret in ["shop/new", "shop/db"] {
        let (stored, output) = member.run_with_input(&format!("secret put {secret}"), "new");
        assert!(stored, "{output}");
        assert_eq!(member.run_ok(&format!("secret get {secret}")).trim(), "new");
    }
    assert!(!member.run("secret get shop/api").0, "its key is lost");
    member.kill();
    member.spawn();
    assert_eq!(member.run_ok("secret get shop/db").trim(), "new");

    // The trail of the restored cluster has another name, and still begins with the checkpoint that somebody holds.
    let verify = format!("audit verify --checkpoint {}", held.display());
    wait_until("a record names the earlier trail", || {
        member.run(&verify).1.contains("according to record")
    });
}

#[test]
fn the_status_says_that_encryption_waits_for_paused_backups() {
    let mut member = Member::start();
    let (folder, key) = (member.dir.path().join("backups"), member.dir.path().join("key.txt"));
    fs::create_dir(&folder).unwrap();
    let created = member.run_ok(&format!("backup keygen {}", key.display()));
    let recipient = created.split_whitespace().find(|word| word.starts_with("age1")).unwrap();
    member.run_ok(&format!("backup set --location {} --recipient {recipient}", folder.display()));
    member.run_ok("backup pause");
    write_canaries(&member);
    member.kill();
    member.flags = vec!["--encryption".into()];
    member.spawn();
    let names_backups = || member.run("keys status").1.contains("meridian backup resume");
    wait_until("the status names the reason", names_backups);
    member.run_ok("backup resume");
    assert!(!names_backups());
    wait_until("everything is encrypted", || is_complete(&member));
}

#[test]
fn existing_data_is_encrypted_while_the_member_runs() {
    let mut member = Member::start();
    let data = member.dir.path().join("m");
    write_canaries(&member);
    member.run_ok(&format!("snapshot save {}", data.with_extension("db").display()));
    assert!(!readable_files(&data).is_empty());
    member.kill();
    member.flags = vec!["--encryption".into()];
    // The work continues after an interruption at any time.
    for _ in 0..3 {
        member.spawn();
        member.run_ok("kv put canary-name-new canary-value-new");
        member.kill();
    }
    member.spawn();
    wait_until("everything is encrypted", || is_complete(&member));
    wait_until("old files are deleted", || readable_files(&data).is_empty());
    member.kill();
    member.spawn();
    for (key, value) in [("1", "canary-value"), ("new", "canary-value-new")] {
        let found = member.run_ok(&format!("kv get canary-name-{key}"));
        assert!(found.contains(value), "{found}");
    }
    let document = member.run_ok("config get shop/limits --env prod");
    assert!(document.contains("canary-document"), "{document}");
}
