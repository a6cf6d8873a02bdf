//! Which settings are shared, and the form in which a member publishes them.
//!
//! A setting is shared if the behaviour of the cluster would otherwise depend on which member leads,
//! or on which one a client reaches. Equal meanings have equal texts: `72` and `3d` are one retention.
//! Members of different versions compare these texts, so a changed form needs a new key.

use std::time::Duration;

use meridian_store::hex::hex;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use crate::settings::{AutoCompaction, Settings};

pub(crate) const QUOTA: &str = "limits.quota-backend-bytes";
pub(crate) const RETENTION: &str = "compaction.retention";
pub(crate) const AUDIT_RETENTION: &str = "audit.retention";
pub(crate) const AUDIT_SINKS: &str = "audit.sinks";

/// Precedes the digest in a value. What follows it is never shown.
pub(crate) const DIGEST_MARK: char = '#';
/// Enough to notice a difference, and too few to confirm a guessed secret.
const DIGEST_BYTES: usize = 4;
const NONE: &str = "none";
const REVISIONS: &str = " revisions";
/// What `--auth-token-ttl 0` means.
const TOKEN_SECONDS_DEFAULT: u64 = 300;

/// The shared settings of a member, by their keys in the settings file.
pub fn published(settings: &Settings) -> Vec<(String, String)> {
    let Settings { client, access, cluster, audit, .. } = settings;
    let is_set = |path: &str| if path.is_empty() { NONE } else { "a path" }.to_owned();
    let token_seconds = Some(access.auth_token_ttl).filter(|seconds| *seconds > 0);

    let values = [
        (QUOTA, settings.quota_bytes().map_or(NONE.into(), |bytes| bytes.to_string())),
        ("limits.request-bytes", settings.request_bytes().to_string()),
        ("limits.txn-ops", settings.txn_ops().to_string()),
        (RETENTION, retention(settings.auto_compaction())),
        ("compaction.by-space", settings.compaction.by_space.to_string()),
        (AUDIT_RETENTION, time(audit.keep_bodies())),
        ("audit.checkpoint-interval", time(Some(audit.checkpoint_every()))),
        (AUDIT_SINKS, list(json!(audit.sinks))),
        ("rotation.targets", list(json!(settings.rotation.targets))),
        ("endpoints", list(json!(settings.endpoints))),
        ("console.providers", list(json!(settings.console.providers))),
        ("mode", settings.mode.clone()),
        ("client.cert-identity", client.cert_identity.clone()),
        ("client.trust-bundle-dir", is_set(&client.trust_bundle_dir)),
        ("client.tls.client-cert-auth", client.tls.client_cert_auth.to_string()),
        ("client.tls.crl-file", is_set(&client.tls.crl_file)),
        ("peer.tls.crl-file", is_set(&settings.peer.tls.crl_file)),
        ("web.cors", list(json!(settings.web.cors))),
        ("access.jwt-key-hosts", list(json!(access.jwt_key_hosts))),
        ("access.vault-mounts", list(json!(access.vault_mounts))),
        ("access.auth-token-ttl", token_seconds.unwrap_or(TOKEN_SECONDS_DEFAULT).to_string()),
        ("access.max-login-age", time(settings.max_login_age())),
        ("cluster.strict-reconfig-check", cluster.strict_reconfig_check.to_string()),
        ("cluster.transient-hosts", cluster.transient_hosts.to_string()),
        ("cluster.max-learners", cluster.max_learners.to_string()),
        ("cluster.finish-upgrade-after", time(settings.finish_upgrade_after())),
        ("raft.heartbeat-interval", settings.raft.heartbeat_interval.to_string()),
        ("raft.election-timeout", settings.raft.election_timeout.to_string()),
        ("watch.progress-notify-interval", time(Some(settings.watch_progress_interval()))),
    ];
    values.into_iter().map(|(key, value)| (key.to_owned(), value)).collect()
}

/// A duration in the largest unit that divides it.
fn time(duration: Option<Duration>) -> String {
    const UNITS: [(u128, &str); 4] =
        [(86_400_000, "d"), (3_600_000, "h"), (60_000, "m"), (1_000, "s")];

    let Some(ms) = duration.map(|duration| duration.as_millis()) else { return NONE.into() };
    let unit = UNITS.into_iter().find(|(length, _)| ms.is_multiple_of(*length));
    let (length, name) = unit.unwrap_or((1, "ms"));
    format!("{}{name}", ms / length)
}

fn retention(retention: Option<AutoCompaction>) -> String {
    match retention {
        Some(AutoCompaction::Revisions(count)) => format!("{count}{REVISIONS}"),
        Some(AutoCompaction::Period(period)) => time(Some(period)),
        None => NONE.into(),
    }
}

pub(crate) fn parse_retention(text: &str) -> Option<AutoCompaction> {
    match text.strip_suffix(REVISIONS) {
        Some(count) => count.parse().ok().map(AutoCompaction::Revisions),
        None => humantime::parse_duration(text).ok().map(AutoCompaction::Period),
    }
}

/// The length of a list and a digest, because its entries can have tokens and names of tenants.
fn list(entries: Value) -> String {
    let count = entries.as_array().map_or(0, Vec::len);
    let digest = Sha256::digest(normal_form(entries));
    let digest = hex(digest.get(..DIGEST_BYTES).unwrap_or_default());
    match count {
        0 => NONE.into(),
        1 => format!("1 entry{DIGEST_MARK}{digest}"),
        _ => format!("{count} entries{DIGEST_MARK}{digest}"),
    }
}

/// A text without order, and without the fields that belong to one host. Empty fields are left out,
/// so that a later version can add one.
fn normal_form(value: Value) -> String {
    let is_local = |key: &str| key.ends_with("-file") || ["path", "hello"].contains(&key);
    let mut parts: Vec<String> = match value {
        Value::Array(items) => items.into_iter().map(normal_form).collect(),
        Value::Object(fields) => fields
            .into_iter()
            .filter(|(key, _)| !is_local(key))
            .map(|(key, value)| (key, normal_form(value)))
            .filter(|(_, text)| !["\"\"", "[]", "false", "0", "null"].contains(&text.as_str()))
            .map(|(key, text)| format!("{key}={text}"))
            .collect(),
        other => return other.to_string(),
    };
    parts.sort_unstable();
    format!("[{}]", parts.join(","))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;
    use crate::settings::table::SETTINGS;

    /// The beginnings of the keys that may differ: names, addresses, files and capacities of a host,
    /// and what a region may choose. The mode of compaction is part of its retention, and the leader
    /// checks the encryption when a member joins.
    const LOCAL: &str = "name data-dir wal- region zone max-rules-age client.listen- \
        client.advertise-urls client.auto-tls client.tls.cert-file client.tls.key-file \
        client.tls.trusted-ca-file peer.listen-urls peer.advertise-urls peer.tls.cert-file \
        peer.tls.key-file peer.tls.trusted-ca-file peer.tls.client-cert-auth web.host-whitelist \
        console.enabled console.public-url console.dir flags. tls. access.initial-admin \
        access.jwt-ca-file access.jwt-kubernetes-url access.jwt-service-account-dir \
        access.acting-as cluster.join cluster.initial- raft.snapshot-count limits.connections \
        limits.streams-per-connection compaction.mode log. audit.key-file audit.journal-bytes \
        backup. outbound. encryption.";

    fn of(text: &str) -> Vec<(String, String)> {
        published(&toml::from_str(text).unwrap())
    }

    #[test]
    fn every_setting_is_either_shared_or_local() {
        let shared = of("");
        for key in SETTINGS.iter().map(|setting| setting.key) {
            let is_local = LOCAL.split(' ').any(|start| key.starts_with(start));
            assert_ne!(is_local, shared.iter().any(|(known, _)| known == key), "{key}");
        }
    }

    #[test]
    fn equal_meanings_are_no_difference() {
        assert_eq!(of(""), of("limits.quota-backend-bytes = 2147483648"));
        assert_eq!(of(""), of("access.auth-token-ttl = 300"));
        assert_eq!(of("compaction.retention = '72'"), of("compaction.retention = '3d'"));
        assert_eq!(of("web.cors = ['a', 'b']"), of("web.cors = ['b', 'a']"));

        for kept in [AutoCompaction::Revisions(7), AutoCompaction::Period(Duration::from_secs(90))]
        {
            assert_eq!(parse_retention(&retention(Some(kept))), Some(kept));
        }
        assert_eq!(parse_retention(&retention(None)), None);
    }

    #[test]
    fn urls_are_compared_but_not_published() {
        let sink = |url: &str, file: &str| {
            of(&format!(
                "[[audit.sinks]]\nname = 'a'\nwebhook = {{ url = '{url}', secret-file = '{file}' }}"
            ))
        };
        let first = sink("https://a.test/s3cret", "/a");
        assert_eq!(first, sink("https://a.test/s3cret", "/b"));
        assert_ne!(first, sink("https://a.test/other", "/a"));
        assert!(!format!("{first:?}").contains("s3cret"));
    }
}
