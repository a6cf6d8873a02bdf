//! An upgrade keeps the record formats of the earlier version until it is finished.

use serde_json::Value;

use super::Member;
use super::releases::{expect, member_of_0_1_1, member_of_the_second_release, run_as};
use crate::live::member::wait_until;

fn status(member: &Member) -> Value {
    serde_json::from_str(&member.run_ok("ann", "upgrade status -o json")).unwrap()
}

/// Earlier versions read only the format 1.
fn identity_format(member: &Member) -> Value {
    let text = std::fs::read(member.dir.path().join("m/identity")).unwrap();
    serde_json::from_slice::<Value>(&text).unwrap()["format"].take()
}

#[test]
fn an_upgrade_waits_for_the_operator() {
    let mut member = member_of_0_1_1();
    member.spawn();
    std::fs::write(member.dir.path().join("notes.yaml"), "# why\nzz: 1\naa: 2\n").unwrap();
    let needs_level = "env change prod --refuse secret-replacement --propose";
    for (who, line, succeeds, expected) in [
        ("root", "status", true, "from level 3 to 8 is not finished"),
        ("root", "upgrade status", true, "people behind tokens"),
        ("root", "upgrade status", true, "meridian:flag-editor"),
        ("root", "upgrade status", true, "comments and the order"),
        (
            "root",
            "config set checkout/notes --file notes.yaml --dry-run",
            true,
            "are not stored until",
        ),
        (
            "root",
            "secret put checkout/db --file notes.yaml --propose=p",
            false,
            "meridian upgrade finish",
        ),
        ("root", needs_level, false, "meridian upgrade finish"),
        ("ann", "upgrade finish --yes", false, "permission"),
        ("root", "upgrade finish", false, "--yes"),
        ("root", "upgrade status -o json", true, r#""finished":false"#),
        ("root", "upgrade finish --yes", true, "finished the upgrade"),
        ("root", "upgrade finish", true, "nothing to finish"),
        ("root", "upgrade status", true, "No upgrade is in progress"),
        ("root", needs_level, true, ""),
        ("root", "access bind add aud meridian:cluster-auditor", true, ""),
    ] {
        expect(&member, who, line, succeeds, expected);
    }
    // The record goes through the journal of the member.
    wait_until("the trail names the operator's request", || {
        run_as(&member, "aud", "audit search --cluster").1.contains("finish the upgrade")
    });
}

#[test]
fn the_list_of_exceptions_says_that_it_waits_for_the_upgrade() {
    let mut member = member_of_0_1_1();
    member.spawn();
    expect(&member, "root", "access bind add root meridian:on-call", true, "");
    let emergency = |value: u32| {
        let set = format!("config set checkout/limits /max_items {value} --env prod");
        expect(&member, "root", &format!("{set} --break-glass -m outage-{value}"), true, "");
    };
    let notice = "only listed from `meridian upgrade finish` on";
    emergency(11);
    expect(&member, "root", "change exceptions", true, notice);
    expect(&member, "root", "upgrade finish --yes", true, "finished the upgrade");
    emergency(12);
    let (_, listed) = run_as(&member, "root", "change exceptions");
    assert!(listed.contains("outage-12") && !listed.contains(notice), "{listed}");
}

#[test]
fn an_upgrade_finishes_by_itself_and_a_restart_does_not_delay_that() {
    let mut member = member_of_the_second_release();
    member.spawn();
    wait_until("the end has a time", || status(&member)["finishes"].is_string());
    let before = status(&member);
    assert_eq!(before["level"], 2);
    member.kill();
    member.spawn();
    assert_eq!(status(&member), before);
    assert_eq!(identity_format(&member), 1);

    member.kill();
    member.set_flags(&["--encryption", "--finish-upgrade-after", "never"]);
    member.spawn();
    assert!(status(&member)["finishes"].is_null());

    member.kill();
    member.set_flags(&["--encryption", "--finish-upgrade-after", "1ms"]);
    member.spawn();
    wait_until("the upgrade is finished", || status(&member)["finished"] == true);
    wait_until("earlier versions are excluded", || identity_format(&member) == 6);
    assert!(!member.dir.path().join("m/upgraded").exists());
    member.kill();
    member.spawn();
}

#[test]
fn the_time_begins_again_after_the_earlier_version_has_run() {
    let mut member = member_of_the_second_release();
    // As if this version had run long ago, before the earlier one wrote the directory.
    std::fs::write(member.dir.path().join("m/upgraded"), "6 1000\n").unwrap();
    member.spawn();
    wait_until("the end has a time", || status(&member)["finishes"].is_string());
    let status = status(&member);
    assert!(status["finishes"].as_str().unwrap() > "2020", "{status}");
    assert_eq!(status["level"], 2);
}

#[test]
fn a_new_cluster_has_nothing_to_finish() {
    assert_eq!(status(&Member::start())["finished"], true);
}
