//! `apply` with three states: the files, the store, and what the directory applied last.

use super::Member;
use crate::live::member::wait_until;

const DEFAULTS: &str = "documents/checkout/limits/defaults.yaml";

/// A member with configuration from the command line, and the folder with its export.
fn exported(lines: &[&str]) -> (Member, String) {
    let member = Member::start();
    let common = [
        "env create prod",
        "app create checkout",
        "config set checkout/limits /max 1",
        "config set checkout/limits /wait 1",
    ];
    for line in common.iter().chain(lines) {
        member.run_ok("ann", line);
    }
    let folder = member.dir.path().join("conf").display().to_string();
    member.run_ok("ann", &format!("export {folder}"));
    (member, folder)
}

impl Member {
    fn limits(&self) -> String {
        self.shows("prod").split_whitespace().collect()
    }
}

#[test]
fn edits_of_files_and_of_the_store_both_take_effect() {
    let (member, folder) = exported(&[]);
    let apply = format!("apply -f {folder}");
    member.run_ok("bob", "config set checkout/limits /wait 5");
    member.conf(DEFAULTS, "max: 2 # for the sale\nwait: 1\n");
    let done = member.run_ok("ci", &apply);
    assert!(done.contains("/wait stays as it is") && done.contains("1 edit"), "{done}");
    assert_eq!(member.limits(), r#"{"max":2,"wait":5}"#);
    // The merged layer was written by the directory, and still has the edit of another person.
    member.conf(DEFAULTS, "max: 3 # for the sale\nwait: 1\n");
    member.run_ok("ci", &apply);
    assert_eq!(member.limits(), r#"{"max":3,"wait":5}"#);
    assert!(member.run_ok("ci", &apply).contains("no differences"));

    member.conf(DEFAULTS, "max: 4\nwait: 7\n");
    member.assert_rejected("ci", &apply, "checkout/limits at defaults: /wait");
    assert_eq!(member.limits(), r#"{"max":3,"wait":5}"#);
    // A file that takes over the value can change it afterwards.
    member.conf(DEFAULTS, "max: 3 # for the sale\nwait: 5\n");
    assert!(member.run_ok("ci", &apply).contains("no differences"));
    member.conf(DEFAULTS, "wait: 7\n");
    member.run_ok("ci", &format!("{apply} --propose=next"));
    member.run_ok("bob", "change apply next");
    assert_eq!(member.limits(), r#"{"wait":7}"#);

    member.run_ok("bob", "change revert next");
    assert!(member.run_ok("ci", &apply).contains("no differences"));
    member.assert_rejected("ci", &format!("{apply} --owner other"), "--overwrite");
    std::fs::remove_file(member.dir.path().join("conf").join(DEFAULTS)).unwrap();
    assert!(member.run_ok("ci", &format!("{apply} --prune")).contains("is not deleted"));
    assert_eq!(member.limits(), r#"{"max":3,"wait":5}"#);
}

#[test]
fn a_kill_switch_survives_every_merge_and_blocks_none() {
    for place in ["--everywhere", "--env prod"] {
        let (member, folder) =
            exported(&["flag create checkout pay", "flag rollout checkout pay 100 --env prod"]);
        let is_on = || {
            let evaluate = "-o json flag evaluate checkout pay --env prod --targeting-key a";
            let shown: serde_json::Value =
                serde_json::from_str(&member.run_ok("ann", evaluate)).unwrap();
            shown["value"] == true
        };
        member.run_ok("ci", &format!("apply -f {folder}"));
        assert!(is_on());
        member.run_ok("bob", &format!("flag off checkout pay {place} -m incident"));
        let flags = member.dir.path().join("conf/documents/checkout/flags");
        let saved = member.dir.path().join("saved");
        for (max, options) in [(2, ""), (3, "--overwrite"), (4, "--prune --overwrite")] {
            if max == 4 {
                std::fs::rename(&flags, &saved).unwrap();
            }
            member.conf(DEFAULTS, &format!("max: {max}\n"));
            member.run_ok("ci", &format!("apply -f {folder} {options}"));
            assert_eq!(
                (member.limits(), is_on()),
                (format!(r#"{{"max":{max}}}"#), false),
                "{place}"
            );
        }
        std::fs::rename(&saved, &flags).unwrap();
        member.run_ok("bob", &format!("flag on checkout pay {place}"));
        member.run_ok("ci", &format!("apply -f {folder}"));
        assert!(is_on(), "{place}");
    }
}

#[test]
fn a_repeated_proposal_is_one_change_and_is_applied_when_approved() {
    let (member, folder) = exported(&["env change prod --approvals 1"]);
    let code = |arguments: &[&str]| member.command("ci", arguments).output().unwrap().status.code();
    assert_eq!(code(&["plan", "-f", &folder, "--exit-code"]), Some(0));
    member.conf(DEFAULTS, "max: 2\nwait: 1\n");
    assert_eq!(code(&["plan", "-f", &folder, "--exit-code"]), Some(2));
    assert_eq!(code(&["plan", "-f", &folder]), Some(0));

    let propose = format!("apply -f {folder} --apply-when-approved");
    member.run_ok("ci", &propose);
    assert!(member.run_ok("ci", &propose).contains("is waiting already"));
    let waiting = member.run_ok("ann", "-o simple change list");
    let [id] = *waiting.lines().collect::<Vec<_>>() else { panic!("{waiting}") };
    assert_eq!(member.limits(), r#"{"max":1,"wait":1}"#);
    member.run_ok("bob", &format!("change approve {id}"));
    wait_until("the change is applied", || member.limits() == r#"{"max":2,"wait":1}"#);
    assert!(member.run_ok("ci", &propose).contains("no differences"));
}
