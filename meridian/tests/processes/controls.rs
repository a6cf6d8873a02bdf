//! Breaks the claims of controls that are about processes: their clocks, and their first start.

use serde_json::Value;

use crate::healing::processes::Processes;
use crate::live::member::wait_until;

/// The present status of a control, followed by its failures and gaps.
fn result(cluster: &Processes, control: &str, more: &[&str]) -> String {
    let line = [&["compliance", "run", "--control", control, "-o", "json"], more].concat();
    let printed = cluster.try_meridian(0, &line).unwrap_or_default();
    let report: Value = serde_json::from_str(&printed).unwrap_or_default();
    let result = &report["results"][0];
    let status = result["status_now"].as_str().unwrap_or_default();
    format!("{status} {} {}", result["failures"], result["gaps"])
}

fn tag(cluster: &Processes, tag: &str) {
    cluster.meridian(0, &["env", "create", "prod"]);
    cluster.meridian(0, &["compliance", "scope", "--env", "prod", "--add", tag]);
}

#[test]
#[ignore = "with tools: libfaketime"]
fn a_wrong_clock_fails_and_a_stopped_member_does_not_hide_it() {
    let mut cluster = Processes::start(3);
    tag(&cluster, "pci:cde");
    let becomes = |cluster: &Processes, status: &str, text: &str| {
        wait_until(status, || {
            let result = result(cluster, "C41", &[]);
            result.starts_with(status) && result.contains(text)
        });
    };
    becomes(&cluster, "needs_attestation", "");
    cluster.kill(2);
    cluster.members[2].variables.extend(test_support::clock::ahead_by("1h"));
    cluster.start_member(2);
    becomes(&cluster, "fail", "the clock of the member m2 differs");
    cluster.kill(2);
    becomes(&cluster, "incomplete", "m2 does not answer");
}

#[test]
fn the_token_of_the_first_administrator_is_a_default_credential() {
    let mut cluster = Processes::prepare(1, "http");
    cluster.flags(0, &[("initial-admin", "token")]);
    cluster.start_all();
    let token = cluster.members[0].data.join("bootstrap-token").display().to_string();
    let first = |line: &str| {
        let words: Vec<_> = line.split(' ').chain(["--token-file", &token, "-o", "json"]).collect();
        serde_json::from_str::<Value>(&cluster.meridian(0, &words)).unwrap()
    };
    let tokens = first("access token list");
    first("access bind add certificate:ann.example root");
    let issued = first("access token issue auditor --role meridian:auditor --ttl 1h");
    let auditor = ["--token", issued["secret"].as_str().unwrap()];
    let found = result(&cluster, "C15", &auditor);
    assert!(found.starts_with("fail") && found.contains("first administrator"), "{found}");
    first(&format!("access token revoke {}", tokens["tokens"][0]["id"].as_str().unwrap()));
    let found = result(&cluster, "C15", &auditor);
    assert!(found.starts_with("evidence"), "{found}");
}
