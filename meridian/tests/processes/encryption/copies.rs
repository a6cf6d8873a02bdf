//! The copies of an encrypted member: its data directory after the loss of the cluster, and its backups.

use serde_json::Value;

use super::{readable_files, status, write_canaries};
use crate::live::member::{Member, wait_until};

/// The example of the standard of age.
pub const PUBLIC: &str = "age1zvkyg2lqzraa2lnjvqej32nkuu0ues2s82hzrye869xeexvn73equnujwj";
pub const PRIVATE: &str =
    "AGE-SECRET-KEY-1GFPYYSJZGFPYYSJZGFPYYSJZGFPYYSJZGFPYYSJZGFPYYSJZGFPQ4EGAEX";

/// The JSON output of a command. Progress may follow it.
pub fn json(output: &str) -> Value {
    serde_json::from_str(output.lines().next().unwrap()).unwrap()
}

#[test]
fn an_encrypted_member_is_drilled_and_recovered() {
    let mut member = Member::start_with(&["--encryption"]);
    let in_dir = |member: &Member, name: &str| member.dir.path().join(name).display().to_string();
    write_canaries(&member);
    wait_until("the secret is stored", || {
        let put = member.run_with_input("secret put shop/db", "canary-value-secret");
        put.0
    });

    // Two more keys, one of which does not open the data any more.
    let mut slots = vec![];
    for name in ["kept.key", "removed.key"] {
        let path = in_dir(&member, name);
        let added = member.run_ok(&format!("keys slot add file {path} -o json"));
        slots.push(json(&added)["id"].as_u64().unwrap());
    }
    let own = status(&member)["members"][0]["slot"].as_u64().unwrap();
    let (done, output) = member.run(&format!("keys slot remove {own}"));
    assert!(!done && output.contains("at its start"), "{output}");
    member.run_ok(&format!("keys slot remove {}", slots[1]));
    assert!(!member.run(&format!("keys slot remove {}", slots[1])).0);

    // A drill restores the backups without any key of the members.
    let backups = in_dir(&member, "backups");
    std::fs::create_dir(&backups).unwrap();
    member.run_ok(&format!("backup set --location {backups} --recipient {PUBLIC}"));
    member.run_ok("backup verify --timeout 60s");
    assert!(readable_files(backups.as_ref()).is_empty());
    let (identity, report) = (in_dir(&member, "identity"), in_dir(&member, "drill"));
    std::fs::write(&identity, PRIVATE).unwrap();
    let drill = format!("drill --from {backups} --identity {identity} --report {report} -o json");
    let shown = json(&member.run_ok(&drill));
    assert_eq!(shown["passed"], true, "{shown}");
    // Secrets need a key of the members besides, which the drill tests if it has one.
    assert_eq!(shown["secrets"]["opened"], false, "{shown}");
    for (name, opens) in [("kept.key", true), ("removed.key", false)] {
        let with_key = drill.replace(&report, &in_dir(&member, name).replace(".key", "-drill"));
        let key = in_dir(&member, name);
        let (passed, output) = member.run(&format!("{with_key} --encryption-key-file {key}"));
        assert_eq!(passed, opens, "{output}");
    }
    let (is_well, problem) = member.run("backup status");
    assert!(!is_well && problem.contains("keys slot add passphrase"), "{problem}");

    member.kill();
    let (old, new) = (in_dir(&member, "m"), in_dir(&member, "new"));
    let recover = |member: &Member, verb: &str, key: &str| {
        let key = in_dir(member, key);
        member.run(&format!("recover {verb} --data-dir {old} --encryption-key-file {key}"))
    };
    let (opened, output) = recover(&member, "plan", "removed.key");
    assert!(!opened && output.contains("opens none of the slots"), "{output}");
    let (opened, output) = recover(&member, "plan", "kept.key");
    assert!(opened, "{output}");
    let (done, output) = recover(&member, &format!("apply --new-data-dir {new}"), "m.key");
    assert!(done, "{output}");
    std::fs::rename(&old, in_dir(&member, "old")).unwrap();
    std::fs::rename(&new, &old).unwrap();
    member.spawn();
    for read in ["kv get canary-name-1", "secret get shop/db"] {
        wait_until("the data and the keys are available", || {
            member.run(read).1.contains("canary-value")
        });
    }
}
