//! `apply`, `drift` and `export` with three states: the files, the store, and what the directory applied last.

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
fn a_live_edit_keeps_its_author_and_stays_in_every_plan() {
    let (member, folder) = exported(&["config set checkout/limits /old 1"]);
    let [apply, plan] = ["apply", "plan"].map(|verb| format!("{verb} -f {folder} --prune"));
    member.run_ok("ci", &apply);
    member.run_ok("bob", "config set checkout/limits /wait 5");
    member.run_ok("eve", "config unset checkout/limits /old");
    member.conf(DEFAULTS, "max: 2\nwait: 1\nold: 1\n");
    member.run_ok("ci", &apply);
    let shown = member.run_ok("ci", &plan);
    assert!(shown.contains("/wait stays as it is (last edited by as:bob"), "{shown}");
    assert!(shown.contains("/old stays as it is (last edited by as:eve"), "{shown}");
    member.conf(DEFAULTS, "max: 2\nwait: 7\n");
    member.assert_rejected("ci", &apply, "/wait (by as:bob");

    std::fs::remove_file(member.dir.path().join("conf").join(DEFAULTS)).unwrap();
    member.run_ok("bob", "config set checkout/limits /wait 6");
    for command in [&apply, &apply, &plan, &format!("plan -f {folder}")] {
        let shown = member.run_ok("ci", command);
        assert!(shown.contains("is not deleted (last edited by as:bob"), "{shown}");
    }
    member.run_ok("ci", &format!("{apply} --overwrite"));
    assert!(!member.run_ok("ci", &plan).contains("is not deleted"));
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
        member.run_ok("ci", &format!("apply -f {folder}"));
        assert!(!is_on(), "{place}");
        member.run_ok("bob", &format!("flag on checkout pay {place}"));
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

#[test]
fn a_repeated_proposal_with_another_time_replaces_the_schedule() {
    let (member, folder) = exported(&["env change prod --approvals 1"]);
    member.conf(DEFAULTS, "max: 2\nwait: 1\n");
    for (options, is_kept, listed) in [
        ("--propose", false, ""),
        ("--not-before 2077-01-01T12:00:00Z", false, "2077-01-01"),
        ("--not-before 2077-01-01T12:00:00Z", true, "2077-01-01"),
        ("--not-before 2077-02-02T12:00:00Z", false, "2077-02-02"),
        ("--propose", true, "2077-02-02"),
        ("--apply-when-approved", true, "2077-02-02"),
    ] {
        let answer = member.run_ok("ci", &format!("apply -f {folder} {options}"));
        assert_eq!(answer.contains("is waiting already"), is_kept, "{options}: {answer}");
        assert!(member.run_ok("ann", "change list").contains(listed), "{options}");
        assert_eq!(member.run_ok("ann", "-o simple change list").lines().count(), 1);
    }

    // The job does not know the name of this schedule, and still leaves it alone.
    member.run_ok(
        "ci",
        &format!("apply -f {folder} --not-before 2077-03-03T12:00:00Z --propose=sale"),
    );
    member.run_ok("ci", &format!("apply -f {folder} --propose"));
    assert!(member.run_ok("ann", "change list").contains("2077-03-03"));
}

#[test]
fn an_approval_reports_its_own_revision_and_that_of_the_applied_change() {
    let (member, _) = exported(&["env change prod --approvals 1"]);
    let approve = |id: &str, options: &str| {
        let set = "config set checkout/limits /max 2 --env prod";
        member.run_ok("ann", &format!("{set} --propose={id} {options}"));
        let answer = member.run_ok("bob", &format!("-o json change approve {id}"));
        let answer: serde_json::Value = serde_json::from_str(&answer).unwrap();
        (answer["revision"].as_i64().unwrap(), answer["applied_revision"].as_i64())
    };
    let (first, applied) = approve("manual", "-m sale");
    assert_eq!(applied, None);
    let (second, applied) = approve("automatic", "--apply-when-approved");
    assert!(first < second && Some(second) < applied, "{first}, {second}, {applied:?}");
}

#[test]
fn a_file_switches_on_only_what_it_has_switched_off() {
    let (member, folder) = exported(&["flag create checkout pay", "flag rollout checkout pay 100"]);
    let merge = |enabled: &str| {
        let file = format!("flags: {{pay: {{owner: a{enabled}}}}}\n");
        member.conf("documents/checkout/flags/environment/prod.yaml", &file);
        let done = member.run_ok("ci", &format!("apply -f {folder}"));
        let evaluate = "-o json flag evaluate checkout pay --env prod --targeting-key a";
        let shown: serde_json::Value =
            serde_json::from_str(&member.run_ok("ann", evaluate)).unwrap();
        (shown["value"] == true, done.contains("pay stays stopped"))
    };
    assert_eq!(merge(", enabled: false"), (false, false));
    member.run_ok("bob", "config set checkout/flags /flags/pay/description live --env prod");
    assert_eq!(merge(""), (true, false));

    // An export during the incident, which is merged and then reverted.
    member.run_ok("bob", "flag off checkout pay --env prod -m incident");
    member.run_ok("ann", &format!("export {folder}"));
    member.run_ok("ci", &format!("apply -f {folder}"));
    assert!(!merge("").0);
    assert_eq!(merge(", enabled: true"), (false, true));
    member.run_ok("bob", "flag on checkout pay --env prod");
    assert_eq!(merge(", enabled: true"), (true, false));

    // The file has switched it off, but the present switch is that of a person.
    assert_eq!(merge(", enabled: false"), (false, false));
    member.run_ok("bob", "flag on checkout pay --env prod");
    member.run_ok("bob", "flag off checkout pay --env prod -m incident");
    assert_eq!(merge(", enabled: true"), (false, true));
}

#[test]
fn lists_and_schemas_keep_their_comments_in_a_new_directory() {
    let member = Member::start();
    let files = [
        (
            "environments.yml",
            "# In this order.\nstaging: {}\nprod: {description: live} # careful\n",
        ),
        ("applications.toml", "# Ours.\n[checkout]\nprofiles = []\n"),
        ("bindings.yaml", "- schema: limits # of the team\n  document: checkout/limits\n"),
        ("schemas/limits.yaml", "type: object # always\nproperties: {max: {maximum: 5}}\n"),
        (DEFAULTS, "max: 1 # small\n"),
    ];
    for (name, text) in files {
        member.conf(name, text);
    }
    let path = |name: &str| member.dir.path().join(name);
    let apply = format!("apply -f {}", path("conf").display());
    let exported = |to: &str, name: &str| {
        member.run_ok("ann", &format!("export {}", path(to).display()));
        std::fs::read_to_string(path(to).join(name)).unwrap()
    };
    member.run_ok("ci", &apply);
    for (name, text) in files {
        assert_eq!(exported("first", name), text);
    }
    // A comment is no change, and an edit of the store replaces only its value.
    member.conf("environments.yml", "staging: {}\nprod: {description: live} # very careful\n");
    assert!(member.run_ok("ci", &apply).contains("no differences"));
    member.run_ok("bob", "env change prod --description hot");
    let expected = "staging: {}\nprod: {description: hot} # very careful\n";
    assert_eq!(exported("second", "environments.yml"), expected);
}

#[test]
fn comments_of_lists_and_schemas_are_checked_for_credentials() {
    let member = Member::start();
    let apply = format!("apply -f {}", member.dir.path().join("conf").display());
    member.conf("environments.yaml", "prod: {}\n");
    member.run_ok("ci", &apply);
    member.run_ok("ann", "compliance scope --env prod --add pci:cde");
    member.run_ok("ann", "secret detection reject");
    member.conf("schemas/limits.yaml", "type: object\n# password: Xk3v9-Qw7zLp2\n");
    member.assert_rejected("ci", &apply, "the comment in line 2 looks like");
    member.run_ok("ann", "secret detection warn");
    member.run_ok("ci", &apply);
    let result = member.run_ok("ann", "compliance show C32");
    assert!(result.contains("schemas/limits.yaml in the directory of"), "{result}");
    // A comment that is stored already does not prevent other edits.
    member.run_ok("ann", "secret detection reject");
    member.conf("schemas/limits.yaml", "type: object # always\n# password: Xk3v9-Qw7zLp2\n");
    member.run_ok("ci", &apply);
}

fn file_in(folder: &str, name: &str) -> String {
    std::fs::read_to_string(format!("{folder}/{name}")).unwrap()
}

#[test]
fn a_live_layer_without_a_file_is_in_every_plan_and_is_drift() {
    let (member, folder) = exported(&[]);
    let drift = format!("drift -f {folder} --exit-code");
    member.run_ok("bob", "config set checkout/other /max 9 --env prod");
    member.run_ok("bob", "config set */limits /max 9");

    for layer in [
        "checkout/limits --env prod",
        "checkout/limits --region eu",
        "checkout/limits --labels a=b",
        "*/limits --env prod",
    ] {
        assert!(member.run_ok("ci", &drift).contains("no drift"));
        assert_eq!(member.run_ok("ci", &format!("plan -f {folder}")), "no differences\n");

        member.run_ok("bob", &format!("config set {layer} /max 7"));
        for command in ["plan", "plan --format markdown", "apply --prune --overwrite"] {
            let shown = member.run_ok("ci", &format!("{command} -f {folder}"));
            assert!(
                shown.contains("overrides the directory: /max (last edited by as:bob"),
                "{shown}"
            );
        }
        member.assert_rejected("ci", &drift, "/max 7 -> 1");
        member.run_ok("bob", &format!("config unset {layer}"));
    }
}

#[test]
fn an_export_keeps_edits_since_the_last_export_or_apply() {
    for is_only_applied in [false, true] {
        let (member, folder) = exported(&["env create qa"]);
        let export = format!("export {folder}");
        if is_only_applied {
            std::fs::remove_file(format!("{folder}/.meridian-export")).unwrap();
            member.run_ok("ci", &format!("apply -f {folder}"));
        }

        member.conf(DEFAULTS, "max: 77 # for the sale\r\nwait: 1\r\n");
        member.conf("environments.yaml", "prod: {description: live}\nnew: {}\n");
        for wait in [5, 6] {
            member.run_ok("bob", &format!("config set checkout/limits /wait {wait}"));
            assert!(member.run_ok("ann", &export).contains("kept the edits of checkout/limits"));
            assert_eq!(
                file_in(&folder, DEFAULTS),
                format!("max: 77 # for the sale\r\nwait: {wait}\r\n")
            );
            assert_eq!(
                file_in(&folder, "environments.yaml"),
                "prod: {description: live}\nnew: {}\n"
            );
        }
        member.run_ok("ci", &format!("apply -f {folder}"));
        assert_eq!(member.limits(), r#"{"max":77,"wait":6}"#);

        member.run_ok("bob", "config set checkout/limits /max 3");
        for (text, reason) in [("max: 78\nwait: 6\n", "defaults: /max"), ("max: [", "line")] {
            member.conf(DEFAULTS, text);
            member.assert_rejected("ann", &export, reason);
            assert_eq!(file_in(&folder, DEFAULTS), text);
        }
        member.run_ok("ann", &format!("{export} --overwrite"));
        assert!(file_in(&folder, DEFAULTS).starts_with("max: 3"));
    }
}

#[test]
fn an_unedited_export_follows_the_store_and_an_edited_file_is_not_removed() {
    let (member, folder) = exported(&["config set checkout/a /x 1", "config set checkout/b /x 1"]);
    let (apply, copy) = (format!("apply -f {folder}"), format!("{folder}-copy"));
    for text in ["max: 2 # one\n", "max: 3 # two\n"] {
        member.conf(DEFAULTS, text);
        member.run_ok("ci", &apply);
        assert!(!member.run_ok("ann", &format!("export {copy}")).contains("kept"));
        assert_eq!(file_in(&copy, DEFAULTS), text);
        // As in a clone on Windows.
        std::fs::write(format!("{copy}/{DEFAULTS}"), text.replace('\n', "\r\n")).unwrap();
    }

    member.conf("documents/checkout/a/defaults.yaml", "x: 1 # new\n");
    member.conf("Makefile", "all:\n");
    member.run_ok("bob", "config unset checkout/a");
    member.run_ok("bob", "config unset checkout/b");
    let exists = |name| std::fs::exists(format!("{folder}/documents/checkout/{name}")).unwrap();
    for (options, expected) in [("", [true, false]), ("--overwrite", [false, false])] {
        member.run_ok("ann", &format!("export {folder} {options}"));
        assert_eq!(["a", "b"].map(exists), expected);
    }
}
