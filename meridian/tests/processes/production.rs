//! `meridian status` and the metrics say what a cluster lacks for production, and when it will be full.

use std::io::{Read as _, Write as _};

use serde_json::Value;

use crate::healing::processes::Processes;
use crate::live::member::wait_until;

fn status(cluster: &Processes, more: &[&str]) -> Value {
    let printed = cluster.meridian(0, &[&["status", "-o", "json"], more].concat());
    serde_json::from_str(&printed).unwrap()
}

fn missing(cluster: &Processes, more: &[&str]) -> Vec<String> {
    let status = status(cluster, more);
    let all = status["missing_for_production"].as_array().unwrap().iter();
    all.map(|it| it["check"].as_str().unwrap().to_owned()).collect()
}

fn metrics(cluster: &Processes) -> String {
    let mut socket = std::net::TcpStream::connect(&cluster.members[0].endpoint).unwrap();
    socket.write_all(b"GET /metrics HTTP/1.0\r\nHost: localhost\r\n\r\n").unwrap();
    let mut text = String::new();
    socket.read_to_string(&mut text).unwrap();
    text
}

fn path(cluster: &Processes, name: &str) -> String {
    cluster.dir.path().join(name).display().to_string()
}

#[test]
fn each_step_removes_its_line_and_its_gauge() {
    let mut cluster = Processes::start(1);
    let bare = [
        "authentication",
        "tls",
        "secret-keys",
        "encryption",
        "backups",
        "voters",
        "history-retention",
        "history-by-space",
    ];
    assert_eq!(missing(&cluster, &[]), bare);
    assert!(cluster.meridian(0, &["status"]).contains("backups: there are no backups"));
    assert_eq!(cluster.meridian(0, &["status", "-o", "simple"]).lines().count(), 1);
    let text = metrics(&cluster);
    for line in [
        "meridian_production_missing{check=\"backups\"} 1",
        "meridian_production_missing{check=\"peer-url\"} 0",
        "meridian_cluster_member{name=\"m0\",role=\"voter\"} 1",
        "meridian_cluster_voters 1",
        "meridian_upgrade_unfinished 0",
    ] {
        assert!(text.contains(line), "{line}");
    }

    cluster.kill(0);
    let key = path(&cluster, "key");
    meridian_private_file::create(key.as_ref(), "5a".repeat(32).as_bytes()).unwrap();
    cluster.flags(0, &[("encryption-key-file", &key), ("auto-compaction-retention", "72h")]);
    cluster.add_flag(0, "--auto-compaction-by-space");
    cluster.start_member(0);
    let password = path(&cluster, "password");
    std::fs::write(&password, "a long password for root").unwrap();
    cluster.meridian(0, &["auth", "enable", "--password-file", &password]);
    let root = ["--user", "root", "--password-file", &password];
    assert_eq!(
        missing(&cluster, &root),
        ["tls", "recovery-key", "backups", "voters", "audit-retention"]
    );
    assert!(status(&cluster, &root)["audit_trail_bytes"].as_u64().unwrap() > 0);
    let tenants = cluster.meridian(0, &[&["tenant", "list", "-o", "json"], &root[..]].concat());
    let tenants: Value = serde_json::from_str(&tenants).unwrap();
    assert!(tenants["tenants"][0]["usage"]["audit_bytes"].as_u64().unwrap() > 0);
}

#[test]
fn a_token_is_no_lasting_administrator() {
    let mut cluster = Processes::prepare(1, "http");
    cluster.flags(0, &[("initial-admin", "token")]);
    cluster.start_all();
    let token = cluster.members[0].data.join("bootstrap-token").display().to_string();
    let token = ["--token-file", &token];
    let is_missing = || missing(&cluster, &token).contains(&"administrator".to_owned());
    assert!(is_missing());
    assert!(metrics(&cluster).contains("meridian_production_missing{check=\"administrator\"} 1"));
    cluster.meridian(
        0,
        &[&["access", "bind", "add", "certificate:ann.example", "root"], &token[..]].concat(),
    );
    assert!(!is_missing());
}

#[test]
fn an_authority_that_ends_first_is_reported() {
    let mut cluster = Processes::prepare(1, "https");
    let mut params = rcgen::CertificateParams::new(vec![]).unwrap();
    params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    let end = std::time::SystemTime::now() + std::time::Duration::from_hours(48);
    params.not_after = end.into();
    let key = || rcgen::KeyPair::generate().unwrap();
    let authority = rcgen::CertifiedIssuer::self_signed(params, key()).unwrap();
    let (key, params) =
        (key(), rcgen::CertificateParams::new(vec!["127.0.0.1".to_owned()]).unwrap());
    let certificate = params.signed_by(&key, &authority).unwrap();
    let files = [
        ("peer-cert-file", certificate.pem()),
        ("peer-key-file", key.serialize_pem()),
        ("peer-trusted-ca-file", authority.pem()),
    ];
    let files = files.map(|(flag, content)| {
        std::fs::write(path(&cluster, flag), content).unwrap();
        (flag, path(&cluster, flag))
    });
    cluster.flags(0, &files.each_ref().map(|(flag, file)| (*flag, file.as_str())));
    cluster.start_all();
    assert!(missing(&cluster, &[]).contains(&"authority".to_owned()));
    let seconds = end.duration_since(std::time::UNIX_EPOCH).unwrap().as_secs();
    assert!(
        metrics(&cluster).contains(&format!("meridian_node_certificate_expires_seconds {seconds}"))
    );
}

#[test]
fn a_member_at_another_address_is_reported() {
    let mut cluster = Processes::start(1);
    cluster.kill(0);
    let moved = Processes::prepare(1, "http");
    cluster.members[0].peer_url.clone_from(&moved.members[0].peer_url);
    cluster.list_all();
    cluster.start_member(0);
    assert!(missing(&cluster, &[]).contains(&"peer-url".to_owned()));
}

#[test]
fn old_versions_without_a_retention_get_the_day_on_which_they_fill_the_quota() {
    let cluster = Processes::start(1);
    let value = "v".repeat(100_000);
    wait_until("there is a forecast", || {
        cluster.meridian(0, &["kv", "put", "key", &value]);
        status(&cluster, &[])["full"].is_object()
    });
    assert!(cluster.meridian(0, &["status"]).contains("and fill the quota on 20"));
    assert!(metrics(&cluster).contains("meridian_quota_full_in_seconds{space=\"quota\"}"));
    wait_until("the log warns", || cluster.log_text(0).contains("fill the quota"));
}

#[test]
fn a_built_in_alert_takes_no_revision_from_a_tenant_that_has_only_keys() {
    let cluster = Processes::start(1);
    let value = "v".repeat(100_000);
    let put = || {
        let printed = cluster.meridian(0, &["kv", "put", "key", &value, "-o", "json"]);
        serde_json::from_str::<Value>(&printed).unwrap()["revision"].as_i64().unwrap()
    };
    let mut last = put();
    wait_until("the alert is raised", || {
        let is_raised = cluster.meridian(0, &["alert", "list"]).contains("ClusterFillsUp");
        last += 1;
        assert_eq!(put(), last);
        is_raised
    });
}
