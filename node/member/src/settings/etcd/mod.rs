//! Compatibility with etcd's command line: every flag of etcd 3.4 to 3.7, and how a member treats it.
//!
//! ```text
//!   flag, ETCD_ variable or key of etcd's file
//!     -> Works       Meridian has a setting with the same flag          settings::table
//!     -> Sets        sets an equivalent setting
//!     -> NoEffect    accepted, with a log line that explains why it has no effect
//!     -> Only        accepted with the listed values; any other value is an error that names the alternative
//! ```
//!
//! Tests compare [`FLAGS`] with etcd's own lists, `flags-3.4.txt` and `flags-3.6.txt`.

pub mod arguments;
pub mod file;
pub mod gates;
pub mod variables;

use clap::{Arg, ArgAction, Command};

use super::{SettingsError, table};

/// One flag of etcd.
#[derive(Clone, Copy, Debug)]
pub struct Flag {
    /// The name without dashes.
    pub name: &'static str,
    /// Whether it is a boolean, which is `true` without a value.
    pub is_switch: bool,
    /// How a member treats it.
    pub treatment: Treatment,
}

/// How a member treats a flag of etcd.
#[derive(Clone, Copy, Debug)]
pub enum Treatment {
    /// Meridian has a setting with the same flag.
    Supported,
    /// Returns the equivalent setting and its value; `None` if the value changes nothing.
    Translated(fn(&str) -> Option<(&'static str, String)>),
    /// Accepted without effect. The text explains why.
    NoEffect(&'static str),
    /// Only these values are accepted; they match what a member does anyway. The text names the alternative to other
    /// values.
    OnlyValues(&'static [&'static str], &'static str),
    /// `--feature-gates`: pairs of a gate and a boolean, see [`gates`].
    Gates,
}

/// The result of reading a flag of etcd.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Outcome {
    /// A setting, by its flag.
    pub setting: Option<(&'static str, String)>,
    /// Lines for the log.
    pub notes: Vec<String>,
}

const fn value(name: &'static str, treatment: Treatment) -> Flag {
    Flag { name, is_switch: false, treatment }
}

const fn switch(name: &'static str, treatment: Treatment) -> Flag {
    Flag { name, is_switch: true, treatment }
}

use Treatment::{Gates, NoEffect, OnlyValues, Supported, Translated};

const OFF: &[&str] = &["false"];
const UNSET: &[&str] = &[""];

const NO_BBOLT: &str = "the version store is not bbolt";
const NO_DISCOVERY: &str = "there is no discovery service";
const LIST_MEMBERS: &str =
    "name the members with --initial-cluster a=http://host1:2380,b=http://host2:2380";
const NO_V2: &str = "the v2 API does not exist, as in etcd 3.6; use clients of the v3 API";
const NO_V2_PROXY: &str = "there is no v2 proxy";
const COMPARED: &str = "members continuously compare the hashes of their states";
const VERIFIED: &str = "a member verifies the checksums of all data that it loads at each start";
const CHECKPOINTED: &str = "the remaining time of leases is always replicated";
const DEFRAG_SERVES: &str = "requests are served during defragmentation";
const COMPACTS_BESIDE: &str = "compaction runs in the background and adapts to the write load";
const SLOW_CALLS: &str = "slow calls are counted by etcd_server_slow_apply_total and, with --metrics extensive, measured";
const NO_DOWNGRADE: &str = "the cluster cannot be downgraded to a version of etcd";
const TRACES: &str = "all traces are sent to --otlp-endpoint as the service `meridian`";
const PEER_TIMEOUTS: &str = "timeouts between members follow --election-timeout";
const PEER_NAMES: &str =
    "the peer port accepts only certificates that are valid for the host of a member's peer URL";
const ANY_SAN: &str =
    "names in the certificates of members that connect are not compared with their addresses";
const LOG_CATCH_UP: &str = "the log that is kept for slow members is limited by its size in bytes";
const ROTATION: &str = "use logrotate with `copytruncate`";

/// Every flag of etcd 3.4 to 3.6, in the order of etcd's help.
pub const FLAGS: &[Flag] = &[
    // Member
    value("name", Supported),
    value("data-dir", Supported),
    value("wal-dir", Supported),
    value("snapshot-count", Supported),
    value("heartbeat-interval", Supported),
    value("election-timeout", Supported),
    switch(
        "initial-election-tick-advance",
        NoEffect("a member waits for one election timeout after its start"),
    ),
    value("listen-peer-urls", Supported),
    value("listen-client-urls", Supported),
    value("listen-client-http-urls", Supported),
    value("max-snapshots", NoEffect("the newest snapshots are kept, older ones are removed")),
    value("max-wals", NoEffect("segments of the log are removed once a snapshot covers them")),
    value("quota-backend-bytes", Supported),
    value("backend-bbolt-freelist-type", NoEffect(NO_BBOLT)),
    value("experimental-backend-bbolt-freelist-type", NoEffect(NO_BBOLT)),
    value("backend-batch-interval", NoEffect(NO_BBOLT)),
    value("backend-batch-limit", NoEffect(NO_BBOLT)),
    value("max-txn-ops", Supported),
    value("max-request-bytes", Supported),
    value("max-concurrent-streams", Supported),
    switch(
        "enable-grpc-gateway",
        OnlyValues(
            &["true"],
            "the JSON API cannot be disabled; it has the same access control as gRPC",
        ),
    ),
    value("grpc-keepalive-min-time", NoEffect("clients may ping as often as they like")),
    value("grpc-keepalive-interval", NoEffect("idle connections are pinged every two hours")),
    value("grpc-keepalive-timeout", NoEffect("a ping must be answered within 20 seconds")),
    switch(
        "socket-reuse-port",
        OnlyValues(OFF, "two processes cannot share a port; choose another one"),
    ),
    switch("socket-reuse-address", NoEffect("SO_REUSEADDR is always set")),
    value("raft-read-timeout", NoEffect(PEER_TIMEOUTS)),
    value("raft-write-timeout", NoEffect(PEER_TIMEOUTS)),
    switch(
        "memory-mlock",
        NoEffect(
            "memory is not locked; disable swapping for this process, for example with MemorySwapMax=0",
        ),
    ),
    switch(
        "experimental-memory-mlock",
        NoEffect(
            "memory is not locked; disable swapping for this process, for example with MemorySwapMax=0",
        ),
    ),
    value("snapshot-catchup-entries", NoEffect(LOG_CATCH_UP)),
    value("experimental-snapshot-catchup-entries", NoEffect(LOG_CATCH_UP)),
    // Clustering
    value("initial-advertise-peer-urls", Supported),
    value("initial-cluster", Supported),
    value("initial-cluster-state", Supported),
    value("initial-cluster-token", Supported),
    value("advertise-client-urls", Supported),
    value("discovery", OnlyValues(UNSET, LIST_MEMBERS)),
    value("discovery-token", OnlyValues(UNSET, LIST_MEMBERS)),
    value("discovery-endpoints", OnlyValues(UNSET, LIST_MEMBERS)),
    value("discovery-srv", OnlyValues(UNSET, LIST_MEMBERS)),
    value("discovery-srv-name", NoEffect(NO_DISCOVERY)),
    value("discovery-fallback", NoEffect(NO_DISCOVERY)),
    value("discovery-proxy", NoEffect(NO_DISCOVERY)),
    value("discovery-dial-timeout", NoEffect(NO_DISCOVERY)),
    value("discovery-request-timeout", NoEffect(NO_DISCOVERY)),
    value("discovery-keepalive-time", NoEffect(NO_DISCOVERY)),
    value("discovery-keepalive-timeout", NoEffect(NO_DISCOVERY)),
    switch("discovery-insecure-transport", NoEffect(NO_DISCOVERY)),
    switch("discovery-insecure-skip-tls-verify", NoEffect(NO_DISCOVERY)),
    value("discovery-cert", NoEffect(NO_DISCOVERY)),
    value("discovery-key", NoEffect(NO_DISCOVERY)),
    value("discovery-cacert", NoEffect(NO_DISCOVERY)),
    value("discovery-user", NoEffect(NO_DISCOVERY)),
    value("discovery-password", NoEffect(NO_DISCOVERY)),
    switch("strict-reconfig-check", Supported),
    switch("pre-vote", NoEffect("elections always begin with a pre-vote")),
    value("auto-compaction-retention", Supported),
    value("auto-compaction-mode", Supported),
    switch("enable-v2", OnlyValues(OFF, NO_V2)),
    value("experimental-enable-v2v3", OnlyValues(UNSET, NO_V2)),
    value("v2-deprecation", NoEffect("there is no v2 store")),
    value("max-learners", Supported),
    value("experimental-max-learners", Supported),
    // Security
    value("cert-file", Supported),
    value("key-file", Supported),
    switch("client-cert-auth", Supported),
    value("client-cert-file", NoEffect("a member does not connect to its own client port")),
    value("client-key-file", NoEffect("a member does not connect to its own client port")),
    value("client-crl-file", Supported),
    value(
        "client-cert-allowed-hostname",
        OnlyValues(
            UNSET,
            "grant rights to certificates by their DNS names: --client-cert-identity dns and `meridian access`",
        ),
    ),
    value("trusted-ca-file", Supported),
    switch("auto-tls", Supported),
    value("peer-cert-file", Supported),
    value("peer-key-file", Supported),
    switch("peer-client-cert-auth", Supported),
    value("peer-trusted-ca-file", Supported),
    value("peer-cert-allowed-cn", OnlyValues(UNSET, PEER_NAMES)),
    value("peer-cert-allowed-hostname", OnlyValues(UNSET, PEER_NAMES)),
    switch(
        "peer-auto-tls",
        OnlyValues(
            OFF,
            "certificates that are not verified do not protect the cluster; set --peer-cert-file, --peer-key-file and --peer-trusted-ca-file, or use http:// URLs",
        ),
    ),
    value(
        "peer-client-cert-file",
        NoEffect(
            "members also use --peer-cert-file as client certificate; it must allow client authentication",
        ),
    ),
    value(
        "peer-client-key-file",
        NoEffect(
            "members also use --peer-cert-file as client certificate; it must allow client authentication",
        ),
    ),
    value(
        "self-signed-cert-validity",
        NoEffect("certificates of --auto-tls are valid for one year and created at each start"),
    ),
    value("peer-crl-file", Supported),
    switch("peer-skip-client-san-verification", NoEffect(ANY_SAN)),
    switch("experimental-peer-skip-client-san-verification", NoEffect(ANY_SAN)),
    value("cipher-suites", Supported),
    value("tls-min-version", Supported),
    value(
        "tls-max-version",
        OnlyValues(&["", "TLS1.3"], "clients without TLS 1.3 use TLS 1.2; omit the flag"),
    ),
    value("cors", Supported),
    value("host-whitelist", Supported),
    // Authentication
    value(
        "auth-token",
        NoEffect("tokens are signed with a key of the cluster, and every member accepts them"),
    ),
    value("bcrypt-cost", NoEffect("passwords are hashed with Argon2id")),
    value("auth-token-ttl", Supported),
    // Profiling and monitoring
    switch(
        "enable-pprof",
        NoEffect("there is no Go runtime to profile; use `perf`, or traces with --otlp-endpoint"),
    ),
    value("metrics", Supported),
    value("listen-metrics-urls", Supported),
    switch("enable-distributed-tracing", NoEffect(TRACES)),
    value("distributed-tracing-address", NoEffect(TRACES)),
    value("distributed-tracing-service-name", NoEffect(TRACES)),
    value("distributed-tracing-instance-id", NoEffect(TRACES)),
    value("distributed-tracing-sampling-rate", NoEffect(TRACES)),
    switch("experimental-enable-distributed-tracing", NoEffect(TRACES)),
    value("experimental-distributed-tracing-address", NoEffect(TRACES)),
    value("experimental-distributed-tracing-service-name", NoEffect(TRACES)),
    value("experimental-distributed-tracing-instance-id", NoEffect(TRACES)),
    value("experimental-distributed-tracing-sampling-rate", NoEffect(TRACES)),
    // Logging
    value("logger", NoEffect("--log-format chooses between text and JSON")),
    value("log-outputs", Supported),
    value("log-level", Supported),
    value("log-format", Supported),
    switch("enable-log-rotation", OnlyValues(OFF, ROTATION)),
    value("log-rotation-config-json", NoEffect(ROTATION)),
    switch("debug", Translated(debug)),
    value(
        "log-package-levels",
        NoEffect("--log-level accepts levels by module, for example info,meridian_raft=debug"),
    ),
    // The v2 proxy of etcd 3.4
    value(
        "proxy",
        OnlyValues(
            &["off"],
            "there is no proxy mode; `etcd grpc-proxy` works in front of Meridian",
        ),
    ),
    value("proxy-failure-wait", NoEffect(NO_V2_PROXY)),
    value("proxy-refresh-interval", NoEffect(NO_V2_PROXY)),
    value("proxy-dial-timeout", NoEffect(NO_V2_PROXY)),
    value("proxy-write-timeout", NoEffect(NO_V2_PROXY)),
    value("proxy-read-timeout", NoEffect(NO_V2_PROXY)),
    // Features
    value("feature-gates", Gates),
    switch("experimental-initial-corrupt-check", NoEffect(VERIFIED)),
    value("corrupt-check-time", NoEffect(COMPARED)),
    value("experimental-corrupt-check-time", NoEffect(COMPARED)),
    switch("experimental-compact-hash-check-enabled", NoEffect(COMPARED)),
    value("compact-hash-check-time", NoEffect(COMPARED)),
    value("experimental-compact-hash-check-time", NoEffect(COMPARED)),
    switch("experimental-enable-lease-checkpoint", NoEffect(CHECKPOINTED)),
    switch("experimental-enable-lease-checkpoint-persist", NoEffect(CHECKPOINTED)),
    value("compaction-batch-limit", NoEffect(COMPACTS_BESIDE)),
    value("experimental-compaction-batch-limit", NoEffect(COMPACTS_BESIDE)),
    value("compaction-sleep-interval", NoEffect(COMPACTS_BESIDE)),
    value("experimental-compaction-sleep-interval", NoEffect(COMPACTS_BESIDE)),
    value("watch-progress-notify-interval", Supported),
    value("experimental-watch-progress-notify-interval", Supported),
    value("downgrade-check-time", NoEffect(NO_DOWNGRADE)),
    value("experimental-downgrade-check-time", NoEffect(NO_DOWNGRADE)),
    value("warning-apply-duration", NoEffect(SLOW_CALLS)),
    value("experimental-warning-apply-duration", NoEffect(SLOW_CALLS)),
    value("warning-unary-request-duration", NoEffect(SLOW_CALLS)),
    value("experimental-warning-unary-request-duration", NoEffect(SLOW_CALLS)),
    switch("experimental-txn-mode-write-with-shared-buffer", NoEffect(NO_BBOLT)),
    value(
        "bootstrap-defrag-threshold-megabytes",
        NoEffect("space is released while the member runs"),
    ),
    value(
        "experimental-bootstrap-defrag-threshold-megabytes",
        NoEffect("space is released while the member runs"),
    ),
    switch("experimental-stop-grpc-service-on-defrag", NoEffect(DEFRAG_SERVES)),
    switch(
        "experimental-set-member-localaddr",
        NoEffect("the system chooses the local address of connections"),
    ),
    // Unsafe
    switch(
        "force-new-cluster",
        OnlyValues(OFF, "create a new cluster from the data directory with `meridian recover`"),
    ),
    switch("unsafe-no-fsync", NoEffect("every write is flushed before it is acknowledged")),
];

/// Finds a flag of etcd by name.
pub fn find(name: &str) -> Option<&'static Flag> {
    FLAGS.iter().find(|flag| flag.name == name)
}

/// Converts a flag of etcd with its value.
pub fn read(flag: &Flag, value: &str) -> Result<Outcome, SettingsError> {
    let name = flag.name;
    let boolean = flag.is_switch.then(|| table::boolean(value));
    let value = match boolean {
        Some(None) => {
            return Err(SettingsError::Invalid(format!(
                "--{name}: {value:?} is not true or false"
            )));
        }
        Some(Some(is_on)) => is_on.to_string(),
        None => value.trim().to_owned(),
    };
    let mut outcome = Outcome::default();
    match flag.treatment {
        Supported => {
            let row = table::find(name)
                .ok_or_else(|| SettingsError::Invalid(format!("--{name} is not a setting")))?;
            outcome.setting = Some((row.flag, value));
        }
        Translated(translate) => {
            outcome.setting = translate(&value);
        }
        NoEffect(why) => outcome.notes.push(format!("--{name} has no effect: {why}")),
        OnlyValues(allowed, alternative) => {
            if !allowed.contains(&value.as_str()) {
                return Err(SettingsError::Invalid(format!(
                    "--{name}: {value:?} is not supported: {alternative}"
                )));
            }
        }
        Gates => outcome.notes = gates::notes(&value)?,
    }
    Ok(outcome)
}

fn debug(is_on: &str) -> Option<(&'static str, String)> {
    (is_on == "true").then(|| ("log-level", "debug".to_owned()))
}

/// Adds the flags that only etcd has. They are hidden, because new command lines do not need them.
pub fn flags(mut command: Command) -> Command {
    for flag in FLAGS.iter().filter(|flag| table::find(flag.name).is_none()) {
        let arg = Arg::new(flag.name).long(flag.name).action(ArgAction::Set).hide(true);
        command = command.arg(if flag.is_switch {
            arg.num_args(0..=1).require_equals(true).default_missing_value("true")
        } else {
            arg.allow_hyphen_values(true)
        });
    }
    command
}

#[cfg(test)]
mod tests;
