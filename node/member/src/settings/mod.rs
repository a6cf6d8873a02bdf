//! Settings of one member, from a file, environment variables and flags. "Configuration" always means the data of
//! tenants.
//!
//! ```text
//!   defaults  <-  --config FILE (TOML)  <-  MERIDIAN_* variables  <-  flags        the rightmost source wins
//! ```
//!
//! Every setting is a field of [`Settings`], a key of the file, a flag and a variable. [`table`] lists all settings; a
//! test compares the list with the fields. Flags have the names of etcd's flags where etcd has the setting. Unknown
//! keys and contradictory settings are errors before any file or socket is opened ([`check`]). Settings are read once
//! and passed; nothing reads the environment later.
//!
//! etcd's command line, variables and configuration file are accepted, too: [`etcd`] lists its flags, [`sources`]
//! defines the precedence.

pub mod audit;
pub mod check;
pub mod console;
pub mod etcd;
pub mod flags;
pub mod mode;
pub mod naming;
pub mod secret;
pub mod sources;
pub mod table;
pub mod web;

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Command;
use meridian_notifier::Endpoint;
use meridian_notifier::targets::Target;
use meridian_raft::Location;
use meridian_store::limits;
use serde::{Deserialize, Serialize};

use self::console::Console;
use self::flags::Flags;
use self::naming::NameSource;
use self::web::Web;
use crate::version;

/// etcd's default election timeout. Clients of etcd expect the timeouts that follow from it.
const ETCD_ELECTION_TIMEOUT: Duration = Duration::from_secs(1);

/// The upper limit for streams per connection, because each stream needs memory.
const STREAMS_MAX: u32 = 1_000_000;

/// The subcommand `meridian server`, with a flag for every setting.
pub fn command() -> Command {
    let command = Command::new("server")
        .about("Run one member of a cluster")
        .version(version::MERIDIAN)
        .after_help(
            "Every flag is also a key of the settings file and a variable: --data-dir is MERIDIAN_DATA_DIR.\n\
             The flags, ETCD_* variables and configuration files of etcd are accepted, too.",
        )
        // As in etcd, the last occurrence of a repeated flag wins.
        .args_override_self(true);
    etcd::flags(table::flags(command))
}

/// All settings of one member.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case", deny_unknown_fields)]
pub struct Settings {
    /// The member's name, unique in the cluster.
    pub name: String,
    /// The data directory; empty: `<name>.meridian` in the working directory.
    pub data_dir: String,
    /// The directory of the log, to put it on a separate disk; empty: the data directory.
    pub wal_dir: String,
    /// The size of a file of the log, in bytes. The member reserves space for up to two files in advance.
    pub wal_segment_bytes: u32,
    /// The region of the member; free text.
    pub region: String,
    /// The zone within the region; free text.
    pub zone: String,
    /// How long a partitioned member serves with its last access rules, as a duration.
    pub max_rules_age: String,
    /// `development`, or `production`: TLS and authentication are required.
    pub mode: String,
    /// The client port.
    pub client: Client,
    /// The peer port, for other members.
    pub peer: Peer,
    /// Which web pages may use this member.
    pub web: Web,
    pub console: Console,
    /// Ports that serve only feature flags.
    pub flags: Flags,
    /// TLS versions and cipher suites of both ports.
    pub tls: Handshake,
    /// Authentication of callers.
    pub access: Access,
    /// Creating and joining a cluster.
    pub cluster: Cluster,
    /// Timeouts of Raft.
    pub raft: Raft,
    pub limits: Limits,
    pub compaction: Compaction,
    pub watch: Watch,
    /// Logs, metrics and traces.
    pub log: Log,
    pub audit: audit::Audit,
    /// Access of this member to the storage of backups.
    pub backup: Backup,
    /// The proxy and the certificate authorities for services outside of the cluster.
    pub outbound: meridian_outbound::Settings,
    /// The systems whose credentials this member can rotate.
    pub rotation: Rotation,
    /// Encryption of the files of this member.
    pub encryption: Encryption,
    /// The services to which this member sends requests. Only the file can set them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub endpoints: Vec<Endpoint>,
}

/// The systems whose credentials this member can rotate. Only the file can set them.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case", deny_unknown_fields)]
pub struct Rotation {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub targets: Vec<Target>,
}

/// Encryption of the files of this member, and its keys for secrets.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case", deny_unknown_fields)]
pub struct Encryption {
    /// Whether files are encrypted. They always are in production mode, and if one of the other settings is not empty.
    pub enabled: bool,
    /// The key file; empty: beside the data directory, created when needed.
    pub key_file: String,
    /// The Unix socket of a key service (Kubernetes KMS v2); empty: none.
    pub kms_socket: String,
}

/// Access of this member to the storage of backups. What is stored there is a setting of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case", deny_unknown_fields)]
pub struct Backup {
    /// Credentials for a bucket, in the format of its cloud; empty: this member can only use folders.
    pub credentials_file: String,
    /// Certificate authorities of the storage, PEM; empty: those of the system.
    pub ca_file: String,
}

/// The client port.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case", deny_unknown_fields)]
pub struct Client {
    /// The URLs to listen on.
    pub listen_urls: Vec<String>,
    /// Additional URLs to listen on, which are not advertised.
    pub listen_http_urls: Vec<String>,
    /// The URLs that clients use; empty: the listen URLs.
    pub advertise_urls: Vec<String>,
    /// Whether to create a self-signed certificate at each start if there are `https://` URLs but no certificate.
    pub auto_tls: bool,
    /// Certificates, and whether clients need one.
    pub tls: Tls,
    /// The field of a client certificate that identifies the client: `spiffe`, `dns` or `cn`.
    pub cert_identity: String,
    /// A directory of files `<trust domain>.pem` with the certificate authorities of each SPIFFE trust domain. Empty:
    /// the trusted authorities are valid for all trust domains.
    pub trust_bundle_dir: String,
}

/// Authentication of callers.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case", deny_unknown_fields)]
pub struct Access {
    /// The first administrator of a cluster without access rules; see [`mode::Administrator`].
    pub initial_admin: String,
    /// Certificate authorities of the hosts that serve keys of JWT issuers, PEM; empty: those of the system.
    pub jwt_ca_file: String,
    /// The hosts from which keys of JWT issuers may be fetched; `*`: any; empty: none in production mode, else any.
    pub jwt_key_hosts: Vec<String>,
    /// The Kubernetes API server whose keys are fetched with the service account of this member; empty: none.
    pub jwt_kubernetes_url: String,
    /// The directory with `token` and `ca.crt` of that service account; empty: the usual one in a pod.
    pub jwt_service_account_dir: String,
    /// Further mounts for clients of Vault, each as `MOUNT` or `MOUNT=PREFIX`.
    pub vault_mounts: Vec<String>,
    /// The user of requests without credentials, for development; empty: none.
    pub acting_as: String,
    /// Seconds after its last use at which a password login ends; zero: 300.
    pub auth_token_ttl: u64,
    /// The age at which a password login ends although it is in use; empty or zero: never.
    pub max_login_age: String,
}

/// The peer port, for other members.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case", deny_unknown_fields)]
pub struct Peer {
    /// The URLs to listen on.
    pub listen_urls: Vec<String>,
    /// The URLs that other members use; empty: the listen URLs.
    pub advertise_urls: Vec<String>,
    /// Certificates. With a trusted authority both sides need one.
    pub tls: Tls,
}

/// Certificates of one port. Empty paths: plain text.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case", deny_unknown_fields)]
pub struct Tls {
    /// The certificate chain, PEM.
    pub cert_file: String,
    /// The private key of the certificate, PEM.
    pub key_file: String,
    /// The authorities that may have issued the certificates of the other side, PEM.
    pub trusted_ca_file: String,
    /// Whether the other side needs a certificate.
    pub client_cert_auth: bool,
    /// Certificate revocation lists, PEM, one for each authority of a certification path.
    pub crl_file: String,
}

/// TLS versions and cipher suites of both ports.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case", deny_unknown_fields)]
pub struct Handshake {
    /// `TLS1.2` or `TLS1.3`.
    pub min_version: String,
    /// Cipher suites of TLS 1.2 by their IANA names; empty: all secure ones. Those of TLS 1.3 are always enabled.
    pub cipher_suites: Vec<String>,
}

/// Creating and joining a cluster.
#[expect(clippy::struct_field_names, reason = "the names are etcd's")]
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case", deny_unknown_fields)]
pub struct Cluster {
    /// The peer URLs that a member with an empty data directory asks for their cluster.
    pub join: Vec<String>,
    /// The file that has `join`, unless that is a flag or a variable. A file outlives the disk of its member, so it is no permission to
    /// found a cluster.
    #[serde(skip)]
    pub join_file: Option<PathBuf>,
    /// Whether a member that joins stays without a vote.
    pub join_as_learner: bool,
    /// `name=peer-url` of every initial member, comma separated; empty: only this member.
    pub initial_cluster: String,
    /// `new` to found a cluster, `existing` to join one.
    pub initial_cluster_state: String,
    /// Distinguishes clusters that were bootstrapped with the same URLs.
    pub initial_cluster_token: String,
    /// Whether to reject membership changes that would leave too few running members.
    pub strict_reconfig_check: bool,
    /// Whether a peer URL stands for changing hosts, such as pods.
    pub transient_hosts: bool,
    /// Maximum number of learners.
    pub max_learners: usize,
    /// The time after which an upgrade finishes by itself, or `never`.
    pub finish_upgrade_after: String,
}

/// Timeouts of Raft.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case", deny_unknown_fields)]
pub struct Raft {
    /// The interval of heartbeats, in milliseconds.
    pub heartbeat_interval: u64,
    /// The time without a heartbeat after which a member starts an election, in milliseconds.
    pub election_timeout: u64,
    /// Without effect, accepted because etcd has it. Snapshots depend on the growth of the log in bytes.
    pub snapshot_count: u64,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case", deny_unknown_fields)]
pub struct Limits {
    /// The quota for keys and values of all tenants, in bytes; 0 is 2 GiB, below 0 is no quota.
    pub quota_backend_bytes: i64,
    /// Maximum size of one encoded write, in bytes.
    pub request_bytes: usize,
    /// Maximum number of operations in one level of a transaction.
    pub txn_ops: usize,
    /// Maximum number of open connections on the client port.
    pub connections: usize,
    /// Maximum number of open requests and watches per connection.
    pub streams_per_connection: u32,
}

/// Automatic compaction of tenants that have no retention of their own.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case", deny_unknown_fields)]
pub struct Compaction {
    /// `periodic` or `revision`.
    pub mode: String,
    /// The history to keep: hours or a duration if periodic, otherwise a number of revisions; `0` is off.
    pub retention: String,
    /// Whether the oldest versions are dropped before their retention ends if a quota is short.
    pub by_space: bool,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case", deny_unknown_fields)]
pub struct Watch {
    /// The interval of progress notifications for idle watches that requested them, as a duration.
    pub progress_notify_interval: String,
}

/// Logs, metrics and traces.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case", deny_unknown_fields)]
pub struct Log {
    /// `debug`, `info`, `warn`, `error`, or a filter by module.
    pub level: String,
    /// `text` or `json`.
    pub format: String,
    /// The outputs of the log: `default`, `stderr`, `stdout`, or files to append to.
    pub outputs: Vec<String>,
    /// `basic`, or `extensive` with a latency histogram for every method.
    pub metrics: String,
    /// Additional URLs that serve only metrics and health checks.
    pub listen_metrics_urls: Vec<String>,
    /// The URL of the OTLP gRPC collector that receives traces; empty: none.
    pub otlp_endpoint: String,
    /// Certificate authorities of an `https://` collector, PEM; empty: those of the system.
    pub otlp_ca_file: String,
}

/// How much history automatic compaction keeps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AutoCompaction {
    /// The last revisions, this many.
    Revisions(u64),
    /// Revisions that are younger than this.
    Period(Duration),
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            name: "default".into(),
            data_dir: String::new(),
            wal_dir: String::new(),
            wal_segment_bytes: meridian_storage::wal::Settings::default().segment_bytes,
            region: String::new(),
            zone: String::new(),
            max_rules_age: "0".into(),
            mode: mode::DEVELOPMENT.into(),
            client: Client::default(),
            peer: Peer::default(),
            web: Web::default(),
            console: Console::default(),
            flags: Flags::default(),
            tls: Handshake::default(),
            access: Access::default(),
            cluster: Cluster::default(),
            raft: Raft::default(),
            limits: Limits::default(),
            compaction: Compaction::default(),
            watch: Watch::default(),
            log: Log::default(),
            audit: audit::Audit::default(),
            backup: Backup::default(),
            outbound: meridian_outbound::Settings::default(),
            rotation: Rotation::default(),
            encryption: Encryption::default(),
            endpoints: vec![],
        }
    }
}

impl Default for Client {
    fn default() -> Self {
        Self {
            listen_urls: vec!["http://127.0.0.1:2379".into()],
            listen_http_urls: vec![],
            advertise_urls: vec![],
            auto_tls: false,
            tls: Tls::default(),
            cert_identity: "spiffe".into(),
            trust_bundle_dir: String::new(),
        }
    }
}

impl Default for Peer {
    fn default() -> Self {
        Self {
            listen_urls: vec!["http://127.0.0.1:2380".into()],
            advertise_urls: vec![],
            tls: Tls::default(),
        }
    }
}

impl Default for Handshake {
    fn default() -> Self {
        Self { min_version: "TLS1.2".into(), cipher_suites: vec![] }
    }
}

impl Default for Cluster {
    fn default() -> Self {
        Self {
            join: vec![],
            join_as_learner: false,
            initial_cluster: String::new(),
            initial_cluster_state: "new".into(),
            join_file: None,
            initial_cluster_token: "meridian-cluster".into(),
            strict_reconfig_check: true,
            transient_hosts: false,
            max_learners: 8,
            finish_upgrade_after: "7d".into(),
        }
    }
}

impl Default for Raft {
    fn default() -> Self {
        Self { heartbeat_interval: 50, election_timeout: 500, snapshot_count: 100_000 }
    }
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            quota_backend_bytes: 0,
            request_bytes: limits::REQUEST_BYTES_DEFAULT,
            txn_ops: limits::TXN_OPS_DEFAULT,
            connections: 16_384,
            streams_per_connection: 65_536,
        }
    }
}

impl Default for Compaction {
    fn default() -> Self {
        Self { mode: "periodic".into(), retention: "0".into(), by_space: false }
    }
}

impl Default for Watch {
    fn default() -> Self {
        Self { progress_notify_interval: "10m".into() }
    }
}

impl Default for Log {
    fn default() -> Self {
        Self {
            level: "info".into(),
            format: "text".into(),
            outputs: vec!["default".into()],
            metrics: "basic".into(),
            listen_metrics_urls: vec![],
            otlp_endpoint: String::new(),
            otlp_ca_file: String::new(),
        }
    }
}

/// Why the settings are invalid. `Display` names the setting and the correction.
#[derive(Debug, thiserror::Error)]
pub enum SettingsError {
    /// The file cannot be read.
    #[error("--config {path}: {source}", path = path.display())]
    Unreadable { path: PathBuf, source: std::io::Error },
    /// The file is not TOML, or has a key that is not a setting.
    #[error("--config {path}: {}", explain(source), path = path.display())]
    Malformed { path: PathBuf, source: toml::de::Error },
    /// A flag or variable has a value of the wrong type.
    #[error("--{flag} ({}): {value:?} is not {expected}", table::variable(flag))]
    Value {
        flag: &'static str,
        value: String,
        /// The expected type.
        expected: &'static str,
    },
    /// Settings that contradict each other or are out of range.
    #[error("{0}")]
    Invalid(String),
}

/// The message of an error in the file. For a list of several types, serde does not name the types. The keys of flags are in tables,
/// and often shorter.
fn explain(error: &toml::de::Error) -> String {
    let text = error.to_string();
    let unknown = text.split_once("unknown field `").and_then(|(_, rest)| rest.split_once('`'));
    if let Some((flag, _)) = unknown
        && let Some(setting) = table::SETTINGS.iter().find(|setting| setting.flag == flag)
        && let Some((section, key)) = setting.key.rsplit_once('.')
    {
        return format!("{}\n--{flag} is `{key}` in [{section}]", text.trim_end());
    }
    text.replace(
        "no variant of enum Kind found in flattened data",
        "the type is missing or unknown: `file`, `syslog` or `webhook` for [[audit.sinks]]; `postgresql`, \
         `certificate-authority` or `webhook` for [[rotation.targets]]",
    )
}

impl Settings {
    /// Reads the file, applies the overrides in `given` (flag, value) in order, and checks the result.
    ///
    /// The functions that parse settings are `#[inline]`, which moves their large code from this
    /// fully optimised crate to their callers.
    #[inline]
    pub fn load(
        file: Option<&Path>,
        given: &[(&'static str, String)],
    ) -> Result<Self, SettingsError> {
        let mut tree = toml::Table::new();
        if let Some(path) = file {
            let text = std::fs::read_to_string(path)
                .map_err(|source| SettingsError::Unreadable { path: path.into(), source })?;
            let malformed = |source| SettingsError::Malformed { path: path.into(), source };
            // Parsed into `Settings` first, because its errors for unknown keys name the line.
            toml::from_str::<Self>(&text).map_err(malformed)?;
            tree = text.parse().map_err(malformed)?;
        }
        for (flag, value) in given {
            table::override_setting(&mut tree, flag, value)?;
        }
        // As text, because each further deserializer compiles all settings again.
        let mut settings: Self = toml::from_str(&tree.to_string()).map_err(|mut error| {
            // The message then names the key, and not a line of this text.
            error.set_input(None);
            SettingsError::Invalid(error.to_string())
        })?;
        settings.advertise_localhost();
        check::check(&settings)?;
        let is_join_given = given.iter().any(|(flag, _)| *flag == "join");
        settings.cluster.join_file = file.filter(|_| !is_join_given).map(Path::to_owned);
        Ok(settings)
    }

    /// The `join` of the next start, if a file has it: that can change while the member runs. Blocks.
    #[inline]
    pub fn next_join(&self) -> Option<Vec<String>> {
        let text = std::fs::read_to_string(self.cluster.join_file.as_ref()?).ok()?;
        Some(toml::from_str::<Self>(&text).ok()?.cluster.join)
    }

    /// Advertises `localhost` if the member listens for peers on every address and no URL is set, as in etcd. This is
    /// enough for a cluster with one member.
    fn advertise_localhost(&mut self) {
        if !self.peer.advertise_urls.is_empty() {
            return;
        }
        let listened = self.peer.listen_urls.iter().map(|url| check::parse_address(url));
        // Invalid addresses are reported by `check`.
        let Ok(listened) = listened.collect::<Result<Vec<_>, _>>() else {
            return;
        };
        if listened.iter().any(check::Address::is_wildcard) {
            let url = |at: check::Address| {
                let scheme = if at.secure { "https" } else { "http" };
                format!("{scheme}://localhost:{}", at.port)
            };
            self.peer.advertise_urls = listened.into_iter().map(url).collect();
        }
    }

    /// Whether this member encrypts its files.
    pub fn encrypts_files(&self) -> bool {
        let Encryption { enabled, key_file, kms_socket } = &self.encryption;
        *enabled || self.is_production() || !key_file.is_empty() || !kms_socket.is_empty()
    }

    pub fn data_dir(&self) -> PathBuf {
        if self.data_dir.is_empty() {
            format!("{}.meridian", self.name).into()
        } else {
            (&self.data_dir).into()
        }
    }

    /// The timeout of requests. As in etcd, five seconds and two election timeouts, of which each counts at least one
    /// second.
    pub fn request_timeout(&self) -> Duration {
        Duration::from_secs(5) + 2 * self.election_timeout().max(ETCD_ELECTION_TIMEOUT)
    }

    /// The minimum TTL of a lease, in seconds. A lease must outlive an election. The result is 2 with default settings,
    /// as in etcd, although Meridian's elections are shorter.
    pub fn lease_ttl_seconds_min(&self) -> i64 {
        let election = self.election_timeout().max(ETCD_ELECTION_TIMEOUT);
        (election.as_millis() as i64 * 3 + 1999) / 2000
    }

    /// [`Raft::election_timeout`].
    pub fn election_timeout(&self) -> Duration {
        Duration::from_millis(self.raft.election_timeout)
    }

    /// [`Raft::heartbeat_interval`].
    pub fn heartbeat_interval(&self) -> Duration {
        Duration::from_millis(self.raft.heartbeat_interval)
    }

    /// Maximum size of one encoded write, in bytes.
    pub fn request_bytes(&self) -> usize {
        self.limits.request_bytes.min(limits::REQUEST_BYTES_MAX)
    }

    /// Maximum size of a message on the client port, in bytes. As in etcd it is larger than the maximum write, so that
    /// a write that is too large gets a specific error and not one of the transport.
    pub fn message_bytes(&self) -> usize {
        self.request_bytes().max(limits::REQUEST_BYTES_DEFAULT) + limits::REQUEST_OVERHEAD_BYTES
    }

    /// Maximum number of operations in one level of a transaction.
    pub fn txn_ops(&self) -> usize {
        self.limits.txn_ops.min(limits::TXN_OPS_MAX)
    }

    /// Maximum number of open requests and watches per connection.
    pub fn streams_per_connection(&self) -> u32 {
        self.limits.streams_per_connection.min(STREAMS_MAX)
    }

    /// The URLs that clients use.
    pub fn advertised_client_urls(&self) -> &[String] {
        if self.client.advertise_urls.is_empty() {
            &self.client.listen_urls
        } else {
            &self.client.advertise_urls
        }
    }

    /// Where this member runs.
    pub fn location(&self) -> Location {
        Location { region: self.region.clone(), zone: self.zone.clone() }
    }

    /// The URL under which people reach the members, without a last slash.
    pub fn public_url(&self) -> String {
        let given = Some(&self.console.public_url).filter(|url| !url.is_empty());
        let url = given.or(self.advertised_client_urls().first()).map_or("", String::as_str);
        url.trim_end_matches('/').trim_end_matches("/ui").to_owned()
    }

    /// The URLs that other members use.
    pub fn advertised_peer_urls(&self) -> &[String] {
        if self.peer.advertise_urls.is_empty() {
            &self.peer.listen_urls
        } else {
            &self.peer.advertise_urls
        }
    }

    /// The quota for the data of all tenants, in bytes; `None` is no quota.
    pub fn quota_bytes(&self) -> Option<u64> {
        match self.limits.quota_backend_bytes {
            0 => Some(2 << 30),
            bytes => u64::try_from(bytes).ok(),
        }
    }

    /// The age at which a password login ends although it is in use; `None`: never.
    pub fn max_login_age(&self) -> Option<Duration> {
        audit::duration(&self.access.max_login_age).filter(|age| !age.is_zero())
    }

    /// How long after its last contact with the cluster this member serves; zero: not at all.
    pub fn max_rules_age(&self) -> Duration {
        audit::duration(&self.max_rules_age).unwrap_or_default()
    }

    /// How long after the upgrade of the last member the level rises; `None` if only an operator raises it.
    pub fn finish_upgrade_after(&self) -> Option<Duration> {
        audit::duration(&self.cluster.finish_upgrade_after)
    }

    /// The history that automatic compaction keeps; `None` is all.
    pub fn auto_compaction(&self) -> Option<AutoCompaction> {
        check::auto_compaction(&self.compaction).ok().flatten()
    }

    /// The field of a client certificate that identifies the client.
    pub fn certificate_naming(&self) -> NameSource {
        NameSource::parse(&self.client.cert_identity).unwrap_or_default()
    }

    /// The interval of progress notifications for idle watches.
    pub fn watch_progress_interval(&self) -> Duration {
        humantime::parse_duration(&self.watch.progress_notify_interval)
            .unwrap_or(Duration::from_mins(10))
    }
}

impl Client {
    /// The `http://` URLs, which are not encrypted.
    pub fn plain_urls(&self) -> impl Iterator<Item = &String> {
        let urls = self.listen_urls.iter().chain(&self.listen_http_urls);
        urls.filter(|url| url.starts_with("http://"))
    }

    /// Whether a self-signed certificate is created at the start.
    pub fn uses_auto_tls(&self) -> bool {
        let urls = self.listen_urls.iter().chain(&self.listen_http_urls);
        let wants =
            |url: &String| check::parse_listen_address(url).is_ok_and(|place| place.is_secure());
        self.auto_tls && !self.tls.is_on() && urls.into_iter().any(wants)
    }
}

impl Tls {
    /// Whether the port is encrypted.
    pub fn is_on(&self) -> bool {
        !self.cert_file.is_empty()
    }
}

#[cfg(test)]
mod tests;
