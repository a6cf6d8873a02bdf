//! Directories as owners: of objects, of pending changes, and of the commit that was applied.

use std::process::Command;

use super::Member;

const DEFAULTS: &str = "documents/checkout/limits/defaults.yaml";

/// A member, and the path of its folder `conf`.
fn with_checkout() -> (Member, String) {
    let member = Member::start();
    member.run_ok("ann", "env create prod");
    member.run_ok("ann", "app create checkout");
    let folder = member.dir.path().join("conf").display().to_string();
    (member, folder)
}

fn limits(member: &Member) -> String {
    member.shows("prod").split_whitespace().collect()
}

#[test]
fn only_the_last_directory_with_a_file_removes_its_document() {
    let (member, folder) = with_checkout();
    let apply = |owner: &str| format!("apply -f {folder}/{owner} --owner {owner} --prune");
    let [of_a, of_b] = ["a", "b"].map(|owner| format!("{owner}/{DEFAULTS}"));
    let remove = |name: &str| std::fs::remove_file(format!("{folder}/{name}")).unwrap();
    member.conf(&of_b, "max: 1\n");
    member.run_ok("ci", &apply("b"));
    member.run_ok("ci", &format!("export {folder}/a --owner a"));
    assert!(!std::fs::exists(format!("{folder}/{of_a}")).unwrap());

    // The file moves from b to a, which cannot edit it before b has given it up.
    member.conf(&of_a, "max: 1\n");
    member.run_ok("ci", &apply("a"));
    member.conf(&of_a, "max: 2\n");
    member.assert_rejected("ci", &apply("a"), "belongs to the owner \"b\"");
    remove(&of_b);
    assert!(member.run_ok("ci", &apply("b")).contains("is left to the owner \"a\""));
    member.run_ok("ci", &apply("a"));
    member.run_ok("ci", &apply("b"));
    assert_eq!(limits(&member), r#"{"max":2}"#);

    // Writing takes the document over.
    member.conf(&of_b, "max: 3\n");
    member.run_ok("ci", &format!("{} --overwrite", apply("b")));
    member.assert_rejected("ci", &apply("a"), "belongs to the owner \"b\"");
    remove(&of_b);
    member.run_ok("ci", &apply("b"));
    assert!(!member.run("ann", &["config", "get", "checkout/limits"]).0);
}

#[test]
fn newer_files_supersede_the_waiting_change_of_their_directory() {
    let (member, folder) = with_checkout();
    member.conf(DEFAULTS, "max: 20\n");
    member.run_ok("ci", &format!("apply -f {folder}"));
    member.run_ok("ann", "config set checkout/other /a 1 --propose=unrelated");
    for (max, count) in [(30, 2), (40, 2), (40, 2), (20, 1)] {
        member.conf(DEFAULTS, &format!("max: {max}\n"));
        member.run_ok("ci", &format!("apply -f {folder} --propose"));
        let waiting = member.run_ok("ann", "-o simple change list");
        assert!(waiting.lines().count() == count && waiting.contains("unrelated"), "{waiting}");
    }
}

#[test]
fn apply_withdraws_only_the_pending_changes_of_its_objects() {
    let (member, folder) = with_checkout();
    let apply = |name: &str, document: &str, text: &str, options: &str| {
        member.conf(&format!("{name}/applications.yaml"), "checkout: {}\nshop: {}\n");
        member.conf(&format!("{name}/documents/shop/{document}/defaults.yaml"), text);
        member.run_ok("ci", format!("apply -f {folder}/{name} {options}").trim_end())
    };
    let pending = || member.run_ok("ann", "-o simple change list");

    // All three create the application.
    apply("a", "a", "max: 1\n", "--propose=first");
    apply("b", "b", "max: 1\n", "--propose=second");
    apply("c", "c", "max: 1\n", "");
    apply("c", "c", "max: 5\n", "--propose=sale --not-before 1h");
    assert_eq!(pending().lines().count(), 3, "{}", pending());

    // No reader notices these.
    let file = member.file("c.yaml", "max: 1\n");
    for shown in [
        apply("c", "c", "max: 1\n", ""),
        apply("c", "c", "# as before\nmax: 1\n", ""),
        member.run_ok("ann", &format!("config set shop/c --file {file}")),
        member.run_ok("ann", &format!("import shop/c --file {file}")),
    ] {
        assert!(shown.contains("sale is scheduled to change"), "{shown}");
    }
    assert_eq!(pending().lines().count(), 3, "{}", pending());

    assert!(apply("c", "c", "max: 2\n", "").contains("change sale is withdrawn"));
    assert!(apply("a", "a", "max: 2\n", "").contains("change first is withdrawn"));
    assert!(pending().lines().count() == 1 && pending().contains("second"), "{}", pending());
}

#[test]
fn a_file_of_the_directory_settles_one_conflict() {
    let (member, folder) = with_checkout();
    let apply = format!("apply -f {folder} --prune");
    member.conf(DEFAULTS, "max: 4000\nwait: 1\n");
    member.conf("documents/checkout/limits/environment/prod.yaml", "zone: eu\n");
    member.run_ok("ci", &apply);
    member.run_ok("bob", "config set checkout/limits /max 40 --propose=emergency");
    member.run_ok("bob", "change apply emergency");
    member.run_ok("bob", "config set checkout/limits /wait 5");

    member.conf(DEFAULTS, "max: 400\nwait: 1\n");
    member.assert_rejected("ci", &apply, "in change emergency");
    member.conf(".meridian-overwrite", "emergency # too low\r\n");
    member.run_ok("ci", &apply);
    assert_eq!(limits(&member), r#"{"max":400,"wait":5,"zone":"eu"}"#);
    member.run_ok("bob", "config set checkout/limits /max 41");
    member.conf(DEFAULTS, "max: 500\nwait: 1\n");
    member.assert_rejected("ci", &apply, "/max");

    // A document with a live edit stays whole when its folder is renamed.
    let documents = format!("{folder}/documents/checkout");
    std::fs::rename(format!("{documents}/limits"), format!("{documents}/rates")).unwrap();
    member.run_ok("ci", &apply);
    assert_eq!(limits(&member), r#"{"max":41,"wait":5,"zone":"eu"}"#);
}

#[test]
fn a_renamed_document_stays_whole_for_a_layer_that_somebody_has_added() {
    let (member, folder) = with_checkout();
    let apply = format!("apply -f {folder} --prune");
    member.conf(DEFAULTS, "max: 20\nmin: 5\n");
    member.run_ok("ci", &apply);
    member.run_ok("bob", "config set checkout/limits /max 99 --env prod");

    let documents = format!("{folder}/documents/checkout");
    std::fs::rename(format!("{documents}/limits"), format!("{documents}/quotas")).unwrap();
    for _ in 0..2 {
        let shown = member.run_ok("ci", &apply);
        assert!(shown.contains("has no file (last edited by as:bob"), "{shown}");
        assert_eq!(limits(&member), r#"{"max":99,"min":5}"#);
    }
    member.run_ok("bob", "config unset checkout/limits --env prod");
    member.run_ok("ci", &apply);
    assert!(!member.run("ann", &["config", "get", "checkout/limits"]).0);
}

#[test]
#[ignore = "with tools: git"]
fn an_outdated_checkout_undoes_no_merge_but_a_revert_does() {
    let (member, folder) = with_checkout();
    let git = |line: &str| {
        let mut git = Command::new("git");
        git.args(["-C", &folder, "-c", "user.name=ann", "-c", "user.email=ann@example.com"]);
        assert!(git.args(line.split(' ')).output().unwrap().status.success(), "{line}");
    };
    let apply = format!("apply -f {folder}");
    for max in [1, 2] {
        member.conf(DEFAULTS, &format!("max: {max}\nwait: 1\n"));
        for line in ["init -b main", "add .", "commit -m merge"] {
            git(line);
        }
        member.run_ok("ci", &apply);
    }

    git("checkout HEAD~");
    member.conf(DEFAULTS, "max: 1\nwait: 2\n");
    for line in [&apply, &format!("plan -f {folder}"), &format!("export {folder}")] {
        member.assert_rejected("ann", line, "lacks the commit");
    }
    git("checkout --force main");
    git("revert --no-edit HEAD");
    member.run_ok("ci", &apply);
    assert_eq!(limits(&member), r#"{"max":1,"wait":1}"#);
}
