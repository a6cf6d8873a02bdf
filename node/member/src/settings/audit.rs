//! Settings of the audit trail: signing key, checkpoints, retention and sinks.
//!
//! Sinks can only be set in the file. No flag, variable or API adds or removes one, so that only operators of the
//! members decide where records go. All members need the same sinks, because the current leader delivers the records.

use std::collections::BTreeSet;
use std::time::Duration;

use meridian_store::limits::{AUDIT_SINK_NAME_BYTES_MAX, AUDIT_SINKS_MAX};
use meridian_store::name::TenantName;
use serde::{Deserialize, Serialize};

use super::SettingsError;

/// The minimum size of the journal: a few of its files.
const JOURNAL_BYTES_MIN: u64 = 16 << 20;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case", deny_unknown_fields)]
pub struct Audit {
    /// The key with which this member signs checkpoints; empty: a key in the data directory, created when needed.
    pub key_file: String,
    /// The interval of checkpoints while a tree grows, as a duration.
    pub checkpoint_interval: String,
    /// How long bodies of records are kept, as a duration; `0` keeps them forever.
    pub retention: String,
    /// Maximum size of this member's journal of denials, logins and reads that are not replicated yet, in bytes. The
    /// last quarter is not used for reads. When it is full, denials and logins are rejected.
    pub journal_bytes: u64,
    /// The receivers of records.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub sinks: Vec<Sink>,
}

impl Default for Audit {
    fn default() -> Self {
        Self {
            key_file: String::new(),
            checkpoint_interval: "10s".into(),
            retention: "0".into(),
            journal_bytes: 1 << 30,
            sinks: vec![],
        }
    }
}

/// A receiver of records.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Sink {
    /// The unique name. The position of the sink is stored under this name, so a new name starts with the first record.
    pub name: String,
    /// The tenants whose records it receives; empty: all tenants and the cluster.
    #[serde(default)]
    pub tenants: Vec<String>,
    /// The type of the sink with its settings.
    #[serde(flatten)]
    pub kind: Kind,
}

/// The type of a sink with its settings.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    /// A file of OCSF events, one per line, on the current leader.
    File(File),
    /// A receiver of RFC 5424 messages.
    Syslog(Syslog),
    /// An HTTP endpoint that receives batches of OCSF events.
    Webhook(Webhook),
}

/// A file sink.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct File {
    pub path: String,
    /// The size at which the file is rotated, in bytes.
    #[serde(default = "defaults::rotate_bytes")]
    pub rotate_bytes: u64,
    /// The age at which the file is rotated, as a duration.
    #[serde(default = "defaults::rotate_age")]
    pub rotate_age: String,
    /// The number of rotated files to keep; 0 keeps all.
    #[serde(default)]
    pub keep: usize,
}

/// A syslog sink.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Syslog {
    /// `udp://`, `tcp://` or `tls://`, then host:port.
    pub address: String,
    /// Certificate authorities of the receiver, PEM; empty: those of the system.
    #[serde(default)]
    pub ca_file: String,
}

/// A webhook sink.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Webhook {
    /// `https://` or `http://`, host, port and path.
    pub url: String,
    /// The file with the secret that signs batches. Other users must not have access to it.
    pub secret_file: String,
    /// Certificate authorities of the endpoint, PEM; empty: those of the system.
    #[serde(default)]
    pub ca_file: String,
    /// The timeout of a request, as a duration.
    #[serde(default = "defaults::timeout")]
    pub timeout: String,
}

mod defaults {
    pub(super) fn rotate_bytes() -> u64 {
        256 << 20
    }

    pub(super) fn rotate_age() -> String {
        "24h".into()
    }

    pub(super) fn timeout() -> String {
        "10s".into()
    }
}

impl Audit {
    /// [`Audit::checkpoint_interval`].
    pub fn checkpoint_every(&self) -> Duration {
        duration(&self.checkpoint_interval).unwrap_or(Duration::from_secs(10))
    }

    /// How long bodies are kept; `None` is forever.
    pub fn keep_bodies(&self) -> Option<Duration> {
        duration(&self.retention).filter(|kept| !kept.is_zero())
    }
}

/// Parses a duration; `0` needs no unit.
pub fn duration(text: &str) -> Option<Duration> {
    if text == "0" {
        return Some(Duration::ZERO);
    }
    humantime::parse_duration(text).ok()
}

/// Validates the settings.
pub fn check(audit: &Audit) -> Result<(), SettingsError> {
    let invalid = |text: String| Err(SettingsError::Invalid(text));
    let interval = &audit.checkpoint_interval;
    if duration(interval).is_none_or(|interval| interval < Duration::from_millis(100)) {
        return invalid(format!(
            "--audit-checkpoint-interval: {interval:?} is not a duration of at least 100ms"
        ));
    }
    if duration(&audit.retention).is_none() {
        return invalid(format!(
            "--audit-retention: {:?} is not a duration, for example 400d",
            audit.retention
        ));
    }
    if audit.journal_bytes < JOURNAL_BYTES_MIN {
        return invalid(format!(
            "--audit-journal-bytes: {} is too small; the minimum is {JOURNAL_BYTES_MIN}",
            audit.journal_bytes
        ));
    }
    if audit.sinks.len() > AUDIT_SINKS_MAX {
        return invalid(format!("audit.sinks: the maximum is {AUDIT_SINKS_MAX} sinks"));
    }
    let mut names = BTreeSet::new();
    for sink in &audit.sinks {
        let name = &sink.name;
        let is_name = !name.is_empty()
            && name.len() <= AUDIT_SINK_NAME_BYTES_MAX
            && name.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.'));
        if !is_name || !names.insert(name) {
            return invalid(format!(
                "audit.sinks: {name:?} is not a unique name of 1 to {AUDIT_SINK_NAME_BYTES_MAX} characters a-z A-Z 0-9 - _ ."
            ));
        }
        for tenant in &sink.tenants {
            if TenantName::new(tenant).is_err() {
                return invalid(format!("audit.sinks {name}: {tenant:?} is not a tenant name"));
            }
        }
        if let Err(what) = sink.kind.check() {
            return invalid(format!("audit.sinks {name}: {what}"));
        }
    }
    Ok(())
}

impl Kind {
    fn check(&self) -> Result<(), String> {
        match self {
            Self::File(file) => {
                if file.path.is_empty() || file.rotate_bytes < 1 << 16 {
                    return Err("it needs a path and a rotate-bytes of at least 65536".into());
                }
                let age = duration(&file.rotate_age);
                if age.is_none_or(|age| age < Duration::from_secs(60)) {
                    return Err("rotate-age must be a duration of at least 1m".into());
                }
            }
            Self::Syslog(syslog) => {
                let schemes = ["udp://", "tcp://", "tls://"];
                let rest = schemes.iter().find_map(|scheme| syslog.address.strip_prefix(scheme));
                if !rest.is_some_and(is_authority) {
                    return Err(format!(
                        "{:?} is not udp://, tcp:// or tls:// followed by host:port",
                        syslog.address
                    ));
                }
            }
            Self::Webhook(webhook) => {
                let uri: Option<http::Uri> = webhook.url.parse().ok();
                let scheme = uri.as_ref().and_then(http::Uri::scheme_str);
                if !matches!(scheme, Some("http" | "https")) {
                    return Err(format!("{:?} is neither http:// nor https://", webhook.url));
                }
                if webhook.secret_file.is_empty() {
                    return Err("it needs a secret-file to sign the batches".into());
                }
                if duration(&webhook.timeout).is_none_or(|timeout| timeout.is_zero()) {
                    return Err("timeout must be a duration, for example 10s".into());
                }
            }
        }
        Ok(())
    }
}

fn is_authority(text: &str) -> bool {
    let parts = text.rsplit_once(':');
    parts.is_some_and(|(host, port)| !host.is_empty() && port.parse::<u16>().is_ok())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::indexing_slicing, clippy::panic, reason = "tests")]

    use super::*;

    fn read(text: &str) -> Result<Audit, String> {
        let audit: Audit = toml::from_str(text).map_err(|error| error.to_string())?;
        check(&audit).map_err(|error| error.to_string())?;
        Ok(audit)
    }

    #[test]
    fn every_kind_of_sink_has_defaults() {
        let audit = read(
            r#"
            retention = "400d"
            [[sinks]]
            name = "siem"
            file = { path = "/var/log/meridian/audit.jsonl" }
            [[sinks]]
            name = "syslog"
            tenants = ["default"]
            syslog = { address = "tls://logs.example.com:6514", ca-file = "ca.pem" }
            [[sinks]]
            name = "hook"
            webhook = { url = "https://h.example.com/audit", secret-file = "s" }
            "#,
        )
        .unwrap();
        assert_eq!(audit.keep_bodies(), Some(Duration::from_secs(400 * 86_400)));
        let Kind::File(file) = &audit.sinks[0].kind else { panic!("not a file") };
        assert_eq!((file.rotate_bytes, file.keep), (256 << 20, 0));
    }

    #[test]
    fn invalid_sinks_are_rejected_with_their_name() {
        let cases = [
            ("checkpoint-interval = \"1ms\"", "checkpoint-interval"),
            ("retention = \"soon\"", "retention"),
            ("[[sinks]]\nname = \"a b\"\nfile = { path = \"x\" }", "a b"),
            ("[[sinks]]\nname = \"a\"\nfile = { path = \"\" }", "path"),
            ("[[sinks]]\nname = \"a\"\nsyslog = { address = \"h:1\" }", "udp://"),
            (
                "[[sinks]]\nname = \"a\"\nwebhook = { url = \"ftp://h\", secret-file = \"s\" }",
                "https",
            ),
            (
                "[[sinks]]\nname = \"a\"\nwebhook = { url = \"http://h\", secret-file = \"\" }",
                "secret-file",
            ),
            (
                "[[sinks]]\nname = \"a\"\nfile = { path = \"x\" }\n[[sinks]]\nname = \"a\"\nfile = { path = \"y\" }",
                "unique name",
            ),
        ];
        for (text, named) in cases {
            let error = read(text).unwrap_err();
            assert!(error.contains(named), "{text}: {error}");
        }
        assert!(read("[[sinks]]\nname = \"a\"\npigeon = {}").is_err());
    }
}
