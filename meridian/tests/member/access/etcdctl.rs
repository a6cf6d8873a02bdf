//! Access control with `etcdctl`.

use std::process::Command;

use crate::test_member::TestMember;

/// Runs `etcdctl` and returns its output without log lines.
async fn ctl(authority: &str, user: Option<&str>, arguments: &[&str]) -> String {
    let mut command = Command::new("etcdctl");
    command.env("ETCDCTL_API", "3");
    // The defaults are too short for a busy host.
    command.args(["--dial-timeout", "60s", "--command-timeout", "60s"]);
    command.args(["--endpoints", &format!("http://{authority}")]);
    if let Some(user) = user {
        command.args(["--user", user]);
    }
    command.args(arguments);
    let output = tokio::task::spawn_blocking(move || command.output().unwrap());
    let output = output.await.unwrap();
    let output_bytes = [output.stdout, output.stderr].concat();
    let text = String::from_utf8(output_bytes).unwrap();
    let is_output = |line: &&str| !line.starts_with('{') && !line.trim().is_empty();
    text.lines().filter(is_output).collect::<Vec<_>>().join("\n")
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "with tools: etcdctl"]
async fn users_and_roles_are_managed_and_enforced() {
    let member = TestMember::start().await;
    let authority = member.authority();
    let (root, alice) = (Some("root:pw"), Some("alice:apw"));
    let denied = "Error: etcdserver: permission denied";
    let failed = "Error: etcdserver: authentication failed, invalid user ID or password";
    let script: &[(Option<&str>, &[&str], &str)] = &[
        (None, &["put", "foo", "bar"], "OK"),
        (None, &["auth", "enable"], "Error: etcdserver: root user does not exist"),
        (None, &["user", "add", "root:pw"], "User root created"),
        (None, &["user", "add", "alice:apw"], "User alice created"),
        (None, &["role", "add", "reader"], "Role reader created"),
        (
            None,
            &["role", "grant-permission", "reader", "read", "foo", "fop"],
            "Role reader updated",
        ),
        (
            None,
            &["role", "grant-permission", "reader", "readwrite", "--prefix", "a/"],
            "Role reader updated",
        ),
        (None, &["user", "grant-role", "alice", "reader"], "Role reader is granted to user alice"),
        (None, &["user", "get", "alice"], "User: alice\nRoles: reader"),
        (
            None,
            &["role", "get", "reader"],
            "Role reader\nKV Read:\n\t[a/, a0) (prefix a/)\n\t[foo, fop) (prefix foo)\nKV Write:\n\t[a/, a0) (prefix a/)",
        ),
        (None, &["auth", "enable"], "Authentication Enabled"),
        (None, &["get", "foo"], "Error: etcdserver: user name is empty"),
        (root, &["get", "foo"], "foo\nbar"),
        (Some("root:wrong"), &["get", "foo"], failed),
        (Some("eve:x"), &["get", "foo"], failed),
        (alice, &["get", "foo"], "foo\nbar"),
        (alice, &["put", "foo", "x"], denied),
        (alice, &["put", "a/1", "x"], "OK"),
        (alice, &["get", "--prefix", "a/"], "a/1\nx"),
        (alice, &["get", "--prefix", ""], denied),
        (alice, &["del", "a/1"], "1"),
        (alice, &["user", "list"], denied),
        (alice, &["user", "get", "alice"], "User: alice\nRoles: reader"),
        (alice, &["auth", "disable"], denied),
        (root, &["user", "list"], "alice\nroot"),
        (root, &["role", "list"], "reader\nroot"),
        (
            root,
            &["role", "revoke-permission", "reader", "a/", "a0"],
            "Permission of range [a/, a0) is revoked from role reader",
        ),
        (alice, &["put", "a/1", "x"], denied),
        (
            root,
            &["user", "revoke-role", "alice", "reader"],
            "Role reader is revoked from user alice",
        ),
        (alice, &["get", "foo"], denied),
        (root, &["user", "delete", "root"], "Error: etcdserver: invalid auth management"),
        (root, &["user", "delete", "alice"], "User alice deleted"),
        (alice, &["get", "foo"], failed),
        (root, &["role", "delete", "reader"], "Role reader deleted"),
        (root, &["auth", "disable"], "Authentication Disabled"),
        (None, &["get", "foo"], "foo\nbar"),
    ];
    for (user, arguments, expected) in script {
        let output = ctl(&authority, *user, arguments).await;
        assert_eq!(output, *expected, "{user:?} {arguments:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "with tools: etcdctl"]
async fn every_user_reads_the_status_and_rules_do_not_change_its_revision() {
    let member = TestMember::start().await;
    let authority = member.authority();
    let revision = async |user| {
        let output = ctl(&authority, user, &["endpoint", "status", "-w", "fields"]).await;
        let line = output.lines().find(|line| line.starts_with("\"Revision\""));
        line.unwrap_or(&output).to_owned()
    };
    ctl(&authority, None, &["put", "k", "1"]).await;
    ctl(&authority, None, &["user", "add", "root:pw"]).await;
    ctl(&authority, None, &["put", "k", "2"]).await;
    assert_eq!(revision(None).await, "\"Revision\" : 3");
    for arguments in [
        &["user", "add", "eve:pw"][..],
        &["role", "add", "r"],
        &["role", "grant-permission", "r", "readwrite", "a"],
        &["user", "grant-role", "eve", "r"],
        &["auth", "enable"],
    ] {
        ctl(&authority, None, arguments).await;
    }
    let eve = Some("eve:pw");
    assert_eq!(revision(eve).await, "\"Revision\" : 3");
    let health = ctl(&authority, eve, &["endpoint", "health"]).await;
    assert!(health.contains("is healthy"), "{health}");
    assert_eq!(ctl(&authority, eve, &["alarm", "list"]).await, "");

    let granted = ctl(&authority, Some("root:pw"), &["lease", "grant", "600"]).await;
    let id = granted.split(' ').nth(1).unwrap().to_owned();
    let lease = async |user, more: &[&str]| {
        let arguments = [&["lease", "timetolive", &id], more].concat();
        ctl(&authority, user, &arguments).await
    };
    let put = async |key| {
        let arguments = ["put", key, "v", "--lease", &id];
        ctl(&authority, Some("root:pw"), &arguments).await
    };
    put("a").await;
    let shown = lease(eve, &["--keys"]).await;
    assert!(shown.ends_with("attached keys([a])"), "{shown}");
    put("b").await;
    let denied = "Error: etcdserver: permission denied";
    assert_eq!(lease(eve, &["--keys"]).await, denied);
    assert!(lease(eve, &[]).await.contains("granted with TTL(600s)"));
    member.stop().await;
}
