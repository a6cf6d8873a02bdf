//! Runs the same commands of etcdctl on both stores. People and scripts must get the same output format.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;

use serde_json::Value;

use crate::differential::server::{self, Server};

/// Commands whose output must be equal.
const SAME_OUTPUT: &[&str] = &[
    "put a 1",
    "put a 2 --prev-kv",
    "put b 3",
    "get a",
    "get a --rev=2",
    "get --prefix= --from-key a --limit=1",
    "get a --keys-only",
    "get nothing",
    "del b --prev-kv",
    "del nothing",
    "lease list",
    "alarm list",
    "user add root:secret",
    "user add ann --no-password",
    "user list",
    "user get root",
    "role add reader",
    "role grant-permission reader read a z",
    "role get reader",
    "role list",
    "user grant-role root root",
    "compaction 3",
    "get a --rev=2",
    "endpoint health",
];

/// Commands that print ids, sizes and times; only their fields must be equal.
const SAME_FIELDS: &[&str] =
    &["endpoint status", "endpoint hashkv", "member list", "lease grant 100"];

/// Fields that only versions newer than the installed etcd have.
const NEWER: [&str; 5] =
    ["storageVersion", "dbSizeQuota", "downgradeInfo", "hash_revision", "errors"];

fn etcdctl(server: &Server, line: &str, form: &str) -> String {
    let output = Command::new("etcdctl")
        .env("ETCDCTL_API", "3")
        .args(["--endpoints", &server.url, "-w", form])
        .args(["--dial-timeout", "60s", "--command-timeout", "60s"])
        .args(line.split(' '))
        .output()
        .unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    text.replace(&server.url, "URL")
}

/// Collects the fields of a response, with the values of those that must be equal on both stores.
fn fields(value: &Value, path: &str, into: &mut BTreeMap<String, BTreeSet<String>>) {
    const OWN: [&str; 13] = [
        "cluster_id",
        "member_id",
        "raft_term",
        "hash",
        "version",
        "dbSize",
        "dbSizeInUse",
        "leader",
        "raftIndex",
        "raftTerm",
        "raftAppliedIndex",
        "ID",
        "peerURLs",
    ];
    match value {
        Value::Object(members) => {
            for (name, inner) in members.iter().filter(|(name, _)| !NEWER.contains(&name.as_str()))
            {
                let path = format!("{path}/{name}");
                if OWN.contains(&name.as_str()) {
                    into.entry(path).or_default();
                } else {
                    fields(inner, &path, into);
                }
            }
        }
        Value::Array(items) => items.iter().for_each(|item| fields(item, path, into)),
        other => {
            into.entry(path.to_owned()).or_default().insert(other.to_string());
        }
    }
}

/// Removes times and the log of etcdctl from its output.
fn without_times(text: &str) -> String {
    // Log lines contain times and ids.
    let output = text.lines().filter(|line| !line.starts_with("{\"level\""));
    let lines = output.map(|line| {
        let line = line.split(" took = ").next().unwrap_or(line);
        line.trim_end().to_owned()
    });
    lines.collect::<Vec<_>>().join("\n")
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "with tools: etcd and etcdctl"]
async fn etcdctl_prints_the_same_in_every_form() {
    let (meridian, etcd) = (server::meridian().await, server::etcd().await);
    for line in SAME_FIELDS {
        let read = |server| {
            let text = etcdctl(server, line, "json");
            let value: Value =
                serde_json::from_str(&text).unwrap_or_else(|_| panic!("{line}: {text}"));
            let mut all = BTreeMap::new();
            fields(&value, "", &mut all);
            all
        };
        assert_eq!(read(&meridian), read(&etcd), "{line}\nleft is Meridian, right is etcd");
        let columns = |server| {
            let table = etcdctl(server, line, "table");
            table
                .lines()
                .nth(1)
                .map(|head| head.split_whitespace().map(str::to_owned).collect::<Vec<_>>())
        };
        assert_eq!(columns(&meridian), columns(&etcd), "{line}");
    }
    for line in SAME_OUTPUT {
        let (a, b) = (etcdctl(&meridian, line, "simple"), etcdctl(&etcd, line, "simple"));
        if line.starts_with("lease") {
            assert_eq!(a.lines().count(), b.lines().count(), "{line}");
            continue;
        }
        assert_eq!(without_times(&a), without_times(&b), "{line}\nleft is Meridian, right is etcd");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "with tools: etcd and etcdctl"]
async fn leases_are_listed_by_the_time_they_have_left() {
    for server in [server::meridian().await, server::etcd().await] {
        let granted = |ttl: &str| {
            let output = etcdctl(&server, &format!("lease grant {ttl}"), "simple");
            output.split(' ').nth(1).unwrap().to_owned()
        };
        let ids = ["500", "100", "300", "300", "300", "900"].map(granted);
        let expected = [1, 2, 3, 4, 0, 5].map(|at: usize| ids[at].as_str());
        let listed = etcdctl(&server, "lease list", "simple");
        assert_eq!(listed.lines().skip(1).collect::<Vec<_>>(), expected);
    }
}
