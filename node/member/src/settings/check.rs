//! Validation of settings, before any file or socket is opened.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

use meridian_store::limits;

use super::naming::NameSource;
use super::{AutoCompaction, Compaction, Raft, Settings, SettingsError, Tls, mode};
use crate::directory;

/// An address to listen on or connect to, parsed from a URL.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Address {
    /// Whether the scheme is https.
    pub secure: bool,
    /// Host name or IP address, without brackets.
    pub host: String,
    pub port: u16,
}

impl Address {
    /// Whether it means every address of the host. Such an address can only be used for listening.
    pub fn is_wildcard(&self) -> bool {
        matches!(self.host.as_str(), "0.0.0.0" | "::")
    }

    /// `host:port`, with brackets around an IPv6 address.
    pub fn authority(&self) -> String {
        if self.host.contains(':') {
            format!("[{}]:{}", self.host, self.port)
        } else {
            format!("{}:{}", self.host, self.port)
        }
    }
}

/// Parses `http://host:port` or `https://host:port`, without a path.
pub fn parse_address(url: &str) -> Result<Address, SettingsError> {
    let invalid = |reason: &str| {
        SettingsError::Invalid(format!(
            "{url:?} is not a valid address: {reason}; use the form http://10.0.0.1:2379"
        ))
    };
    let (secure, rest) = if let Some(rest) = url.strip_prefix("http://") {
        (false, rest)
    } else if let Some(rest) = url.strip_prefix("https://") {
        (true, rest)
    } else {
        return Err(invalid("it begins with neither http:// nor https://"));
    };
    let authority = rest.strip_suffix('/').unwrap_or(rest);
    if authority.contains(['/', '?', '#', '@', ' ']) {
        return Err(invalid("it has more than a host and a port"));
    }
    let (host, port) = authority.rsplit_once(':').ok_or_else(|| invalid("it has no port"))?;
    let host = match host.strip_prefix('[').map(|inner| inner.strip_suffix(']')) {
        Some(Some(inner)) => inner,
        Some(None) => return Err(invalid("its brackets do not match")),
        None if host.contains(':') => return Err(invalid("an IPv6 address needs brackets")),
        None => host,
    };
    if host.is_empty() {
        return Err(invalid("it has no host"));
    }
    let port = port.parse().map_err(|_| invalid("its port is not a number up to 65535"))?;
    Ok(Address { secure, host: host.to_owned(), port })
}

/// An address to listen on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ListenAddress {
    /// A network address.
    Network(Address),
    /// The path of a Unix domain socket, and whether the scheme is `unixs`.
    Unix(PathBuf, bool),
}

impl ListenAddress {
    /// Whether the URL requires TLS.
    pub fn is_secure(&self) -> bool {
        match self {
            Self::Network(address) => address.secure,
            Self::Unix(_, secure) => *secure,
        }
    }
}

/// Parses a URL to listen on: as [`parse_address`] does, or `unix:///path/to/socket`.
///
/// As in etcd, `unix://name:1` is the file `name:1` in the working directory.
pub fn parse_listen_address(url: &str) -> Result<ListenAddress, SettingsError> {
    let unix = url.strip_prefix("unix://").map(|path| (path, false));
    let unix = unix.or_else(|| url.strip_prefix("unixs://").map(|path| (path, true)));
    match unix {
        None => parse_address(url).map(ListenAddress::Network),
        Some(("", _)) => Err(SettingsError::Invalid(format!(
            "{url:?} has no path; use the form unix:///run/meridian.sock"
        ))),
        Some((path, secure)) => Ok(ListenAddress::Unix(path.into(), secure)),
    }
}

/// The initial members of the cluster by name, with their peer URLs.
pub fn initial_cluster(
    settings: &Settings,
) -> Result<BTreeMap<String, Vec<String>>, SettingsError> {
    let mut members: BTreeMap<String, Vec<String>> = BTreeMap::new();
    let text = &settings.cluster.initial_cluster;
    if text.is_empty() {
        members.insert(settings.name.clone(), settings.advertised_peer_urls().to_vec());
        return Ok(members);
    }
    let mut seen = BTreeSet::new();
    for part in text.split(',').map(str::trim) {
        let Some((name, url)) = part.split_once('=').filter(|(name, _)| !name.is_empty()) else {
            return Err(SettingsError::Invalid(format!(
                "--initial-cluster: {part:?} is not name=peer-url"
            )));
        };
        let parsed = parse_address(url)?;
        if !seen.insert(parsed.authority()) {
            return Err(SettingsError::Invalid(format!(
                "--initial-cluster: the address {} is listed twice; every member needs its own address",
                parsed.authority()
            )));
        }
        members.entry(name.to_owned()).or_default().push(url.to_owned());
    }
    Ok(members)
}

/// The peer URLs of other members in `--join` and `--initial-cluster`.
pub fn listed_peer_urls(settings: &Settings) -> Result<Vec<String>, SettingsError> {
    let initial = initial_cluster(settings)?.into_values().flatten();
    let listed: BTreeSet<String> = initial.chain(settings.cluster.join.iter().cloned()).collect();
    let own = settings.advertised_peer_urls();
    Ok(listed.into_iter().filter(|url| !own.contains(url)).collect())
}

/// Parses the settings of automatic compaction; `None` keeps all history.
pub fn auto_compaction(of: &Compaction) -> Result<Option<AutoCompaction>, SettingsError> {
    let invalid = |what: &str| {
        SettingsError::Invalid(format!(
            "--auto-compaction-retention: {:?} is not {what}",
            of.retention
        ))
    };
    match of.mode.as_str() {
        "revision" => match of.retention.parse::<u64>() {
            Ok(0) => Ok(None),
            Ok(revisions) => Ok(Some(AutoCompaction::Revisions(revisions))),
            Err(_) => {
                Err(invalid("a number of revisions, which --auto-compaction-mode revision needs"))
            }
        },
        "periodic" => {
            let period = match of.retention.parse::<u64>() {
                Ok(hours) => Duration::from_secs(hours.saturating_mul(3600)),
                Err(_) => humantime::parse_duration(&of.retention)
                    .map_err(|_| invalid("a number of hours or a duration like 30m"))?,
            };
            Ok((!period.is_zero()).then_some(AutoCompaction::Period(period)))
        }
        other => Err(SettingsError::Invalid(format!(
            "--auto-compaction-mode: {other:?} is neither `periodic` nor `revision`"
        ))),
    }
}

/// Validates the settings. Errors name the flags of the settings.
pub fn check(settings: &Settings) -> Result<(), SettingsError> {
    let after = &settings.cluster.finish_upgrade_after;
    if settings.finish_upgrade_after().is_none() && after != "never" {
        return Err(SettingsError::Invalid(format!(
            "--finish-upgrade-after: {after:?} is neither a duration such as 7d nor `never`"
        )));
    }
    if super::audit::duration(&settings.max_rules_age).is_none() {
        return Err(SettingsError::Invalid(format!(
            "--max-rules-age: {:?} is neither a duration such as 24h nor 0",
            settings.max_rules_age
        )));
    }
    let age = &settings.access.max_login_age;
    if !age.is_empty() && super::audit::duration(age).is_none() {
        return Err(SettingsError::Invalid(format!(
            "--max-login-age: {age:?} is neither a duration such as 12h nor 0"
        )));
    }
    if settings.name.is_empty() || settings.name.contains([',', '=']) {
        return Err(SettingsError::Invalid(format!(
            "--name: {:?} is empty or contains `,` or `=`",
            settings.name
        )));
    }
    check_client_ports(settings)?;
    check_peer_port(settings)?;
    mode::check(settings)?;
    settings.web.check().map_err(SettingsError::Invalid)?;
    let console = settings.console.check();
    console.map_err(SettingsError::Invalid)?;
    let flags = settings.flags.check(settings);
    flags.map_err(SettingsError::Invalid)?;
    check_raft(&settings.raft)?;
    check_limits(settings)?;
    auto_compaction(&settings.compaction)?;
    let interval = &settings.watch.progress_notify_interval;
    let is_long_enough = |interval: Duration| interval >= Duration::from_millis(100);
    if !humantime::parse_duration(interval).is_ok_and(is_long_enough) {
        return Err(SettingsError::Invalid(format!(
            "--watch-progress-notify-interval: {interval:?} is not a duration of at least 100ms"
        )));
    }
    super::audit::check(&settings.audit)?;
    let targets = &settings.rotation.targets;
    meridian_notifier::targets::check(targets).map_err(SettingsError::Invalid)?;
    let endpoints = &settings.endpoints;
    meridian_notifier::settings::check(endpoints).map_err(SettingsError::Invalid)?;
    check_log_level(&settings.log.level)?;
    let formats = ["text", "json", "console"];
    check_one_of("log-format", &settings.log.format, &formats)?;
    let versions = ["", "TLS1.2", "TLS1.3"];
    check_one_of("tls-min-version", &settings.tls.min_version, &versions)?;
    check_one_of("metrics", &settings.log.metrics, &["basic", "extensive"])
}

/// Checks the ports for clients and metrics, and their certificates.
fn check_client_ports(settings: &Settings) -> Result<(), SettingsError> {
    let invalid = |text: String| Err(SettingsError::Invalid(text));
    let client = &settings.client;
    if client.listen_urls.is_empty() {
        return invalid("--listen-client-urls is empty".into());
    }
    // The certificate of `--auto-tls` is created later, and has no path yet.
    let created =
        Tls { cert_file: "created".into(), key_file: "created".into(), ..client.tls.clone() };
    let tls = if client.uses_auto_tls() { &created } else { &client.tls };
    let has_bundles = !client.trust_bundle_dir.is_empty();
    for (flag, urls) in [
        ("listen-client-urls", &client.listen_urls),
        ("listen-client-http-urls", &client.listen_http_urls),
    ] {
        check_port(flag, urls, "", tls, has_bundles)?;
    }
    for url in &settings.log.listen_metrics_urls {
        if parse_listen_address(url)?.is_secure() && !tls.is_on() {
            return invalid(format!(
                "--listen-metrics-urls: {url} needs --cert-file and --key-file"
            ));
        }
    }
    for url in &client.advertise_urls {
        parse_listen_address(url)?;
    }
    if client.advertise_urls.is_empty() {
        check_reachable("advertise-client-urls", &client.listen_urls)?;
    }
    if NameSource::parse(&client.cert_identity).is_none() {
        return invalid(format!(
            "--client-cert-identity: {:?} is not one of spiffe, dns, cn",
            client.cert_identity
        ));
    }
    if has_bundles && !client.tls.is_on() {
        return invalid("--client-trust-bundle-dir needs --cert-file and --key-file".into());
    }
    Ok(())
}

/// Checks the port for other members, and the list of initial members.
fn check_peer_port(settings: &Settings) -> Result<(), SettingsError> {
    let invalid = |text: String| Err(SettingsError::Invalid(text));
    let peer = &settings.peer;
    if peer.listen_urls.is_empty() {
        return invalid("--listen-peer-urls is empty".into());
    }
    if let Some(url) = peer.listen_urls.iter().find(|url| url.starts_with("unix")) {
        return invalid(format!(
            "--listen-peer-urls: other members cannot reach {url}; use http://127.0.0.1:2380 for a cluster with one member"
        ));
    }
    let urls = &peer.listen_urls;
    check_port("listen-peer-urls", urls, "peer-", &peer.tls, false)?;
    check_join(settings)?;
    check_members(settings)?;
    // A member with data does not tell its URLs to others any more.
    if !directory::has_identity(&settings.data_dir()) && !listed_peer_urls(settings)?.is_empty() {
        let flag = "initial-advertise-peer-urls";
        check_reachable(flag, settings.advertised_peer_urls())?;
    }
    Ok(())
}

fn check_raft(raft: &Raft) -> Result<(), SettingsError> {
    let invalid = |text: String| Err(SettingsError::Invalid(text));
    if raft.heartbeat_interval == 0 {
        return invalid("--heartbeat-interval must be above 0".into());
    }
    if raft.election_timeout < raft.heartbeat_interval.saturating_mul(5) {
        return invalid(format!(
            "--election-timeout[{}ms] should be at least as 5 times as --heartbeat-interval[{}ms]",
            raft.election_timeout, raft.heartbeat_interval
        ));
    }
    if raft.election_timeout > 50_000 {
        return invalid(format!(
            "--election-timeout[{}ms] is too long, and should be set less than 50000ms",
            raft.election_timeout
        ));
    }
    if raft.snapshot_count == 0 {
        return invalid("--snapshot-count must be above 0".into());
    }
    Ok(())
}

fn check_limits(settings: &Settings) -> Result<(), SettingsError> {
    let segment_bytes = settings.wal_segment_bytes as usize;
    check_range("wal-segment-bytes", segment_bytes, 1 << 20, 1 << 30)?;
    let bounds = &settings.limits;
    check_range("max-request-bytes", bounds.request_bytes, 1, usize::MAX)?;
    check_range("max-txn-ops", bounds.txn_ops, 1, usize::MAX)?;
    check_range("max-connections", bounds.connections, 1, 1_000_000)?;
    let streams = bounds.streams_per_connection as usize;
    check_range("max-concurrent-streams", streams, 1, u32::MAX as usize)?;
    let learners = settings.cluster.max_learners;
    check_range("max-learners", learners, 0, limits::MEMBERS_MAX)
}

/// Notes for the log about settings that are valid but have limited or unexpected effects.
pub fn notes(settings: &Settings) -> Vec<String> {
    let mut notes = vec![];
    if settings.raft.snapshot_count != Raft::default().snapshot_count {
        notes.push(
            "--snapshot-count has no effect: snapshots depend on the growth of the log in bytes"
                .into(),
        );
    }
    let bounds = &settings.limits;
    let mut cut = |flag: &str, requested: usize, used: usize| {
        if requested > used {
            notes.push(format!("--{flag}: {requested} exceeds the maximum; using {used}"));
        }
    };
    let (bytes, ops) = (settings.request_bytes(), settings.txn_ops());
    cut("max-request-bytes", bounds.request_bytes, bytes);
    cut("max-txn-ops", bounds.txn_ops, ops);
    let streams = settings.streams_per_connection() as usize;
    let requested = bounds.streams_per_connection as usize;
    cut("max-concurrent-streams", requested, streams);
    if settings.client.tls.is_on() {
        for url in settings.client.plain_urls() {
            notes.push(format!("{url} is not encrypted, unlike other URLs"));
        }
    }
    let advertised = [
        ("advertise-client-urls", &settings.client.advertise_urls),
        ("initial-advertise-peer-urls", &settings.peer.advertise_urls),
    ];
    for (flag, urls) in advertised {
        for url in urls {
            if parse_address(url).is_ok_and(|address| address.is_wildcard()) {
                notes.push(format!(
                    "--{flag}: {url} can only be reached from this host; set it to an address that other hosts can reach"
                ));
            }
        }
    }
    if settings.client.uses_auto_tls() {
        notes.push(
            "--auto-tls: clients cannot verify the self-signed certificate; set --cert-file and --key-file \
             except for tests"
                .into(),
        );
    } else if settings.client.auto_tls {
        notes.push(
            "--auto-tls has no effect: there is no https:// URL, or --cert-file is set".into(),
        );
    }
    notes
}

fn check_range(flag: &str, value: usize, min: usize, max: usize) -> Result<(), SettingsError> {
    if (min..=max).contains(&value) {
        return Ok(());
    }
    Err(SettingsError::Invalid(if max == usize::MAX {
        format!("--{flag}: {value} is too small; the minimum is {min}")
    } else {
        format!("--{flag}: {value} is not within {min} to {max}")
    }))
}

/// Libraries that write to the log and have a name of one word, which a filter can contain without a level.
const LOG_TARGETS: &[&str] = &[
    "axum", "h2", "hyper", "meridian", "mio", "openraft", "reqwest", "rustls", "sled", "tokio",
    "tonic", "tower", "want",
];

/// Checks one level, or a list of filters such as `info,meridian_raft=debug`. A misspelt level would be a filter for a module that
/// does not exist, and turn the log off.
fn check_log_level(filters: &str) -> Result<(), SettingsError> {
    let levels = ["debug", "info", "warn", "error", "off", "trace", "panic", "dpanic", "fatal"];
    if filters.is_empty() {
        return Ok(());
    }
    if filters.chars().all(|letter| letter.is_ascii_alphabetic()) {
        // etcd's levels, too.
        return check_one_of("log-level", &filters.to_ascii_lowercase(), &levels);
    }
    if filters.contains('[') {
        // Fields of spans may contain any text. The log rejects invalid filters when it starts.
        return Ok(());
    }
    let levels = levels.split_at(6).0;
    if filters.split(',').all(|filter| filter.trim().is_empty()) {
        return check_one_of("log-level", filters, levels);
    }
    for filter in filters.split(',').map(str::trim).filter(|filter| !filter.is_empty()) {
        let level = match filter.split_once('=') {
            Some((_, level)) => level,
            None if filter.contains([':', '_']) || LOG_TARGETS.contains(&filter) => continue,
            None => filter,
        };
        let is_number = level.parse::<u8>().is_ok_and(|number| number <= 5);
        if !is_number {
            check_one_of("log-level", &level.to_ascii_lowercase(), levels)?;
        }
    }
    Ok(())
}

fn check_one_of(flag: &str, value: &str, allowed: &[&str]) -> Result<(), SettingsError> {
    if allowed.contains(&value) {
        return Ok(());
    }
    Err(SettingsError::Invalid(format!(
        "--{flag}: {value:?} is not one of {}",
        allowed.iter().copied().filter(|value| !value.is_empty()).collect::<Vec<_>>().join(", ")
    )))
}

/// Checks that the URLs and certificates of a port agree about encryption.
fn check_port(
    flag: &str,
    urls: &[String],
    prefix: &str,
    tls: &Tls,
    bundles: bool,
) -> Result<(), SettingsError> {
    let invalid = |text: String| Err(SettingsError::Invalid(text));
    if tls.cert_file.is_empty() != tls.key_file.is_empty() {
        return invalid(format!("--{prefix}cert-file and --{prefix}key-file must be set together"));
    }
    if tls.client_cert_auth && tls.trusted_ca_file.is_empty() && !bundles {
        return invalid(format!(
            "--{prefix}client-cert-auth needs --{prefix}trusted-ca-file to verify certificates"
        ));
    }
    if !tls.crl_file.is_empty() && tls.trusted_ca_file.is_empty() && !bundles {
        let crl = if prefix.is_empty() { "client-" } else { prefix };
        return invalid(format!(
            "--{crl}crl-file needs --{prefix}trusted-ca-file: without it certificates are not verified"
        ));
    }
    if !tls.is_on() && !tls.trusted_ca_file.is_empty() {
        return invalid(format!(
            "--{prefix}trusted-ca-file needs --{prefix}cert-file and --{prefix}key-file"
        ));
    }
    for url in urls {
        let is_secure = parse_listen_address(url)?.is_secure();
        if is_secure && !tls.is_on() {
            return invalid(format!(
                "--{flag}: {url} needs --{prefix}cert-file and --{prefix}key-file"
            ));
        }
        // As in etcd, client URLs may be mixed. If none is encrypted although there is a certificate, that is a
        // mistake.
        let is_mixed = prefix.is_empty() && urls.iter().any(|url| url.starts_with("https://"));
        if !is_secure && tls.is_on() && !is_mixed && !url.starts_with("unix") {
            return invalid(format!(
                "--{flag}: {url} is plain text although --{prefix}cert-file is set; use https://"
            ));
        }
    }
    Ok(())
}

/// Checks that the advertised URLs are not wildcard addresses.
fn check_reachable(flag: &str, urls: &[String]) -> Result<(), SettingsError> {
    for url in urls {
        let is_wildcard = matches!(parse_listen_address(url)?, ListenAddress::Network(address) if address.is_wildcard());
        if is_wildcard {
            return Err(SettingsError::Invalid(format!(
                "--{flag}: {url} is not reachable; set it to an address that other hosts can reach"
            )));
        }
    }
    Ok(())
}

fn check_join(settings: &Settings) -> Result<(), SettingsError> {
    let invalid = |text: String| Err(SettingsError::Invalid(text));
    let cluster = &settings.cluster;
    if cluster.join.len() > limits::MEMBERS_MAX {
        let (count, most) = (cluster.join.len(), limits::MEMBERS_MAX);
        return invalid(format!("--join has {count} URLs; the maximum is {most}"));
    }
    for url in &cluster.join {
        if url.contains('=') {
            return invalid(format!("--join: {url:?} has a name; list only the peer URLs"));
        }
        let address = parse_address(url)
            .map_err(|error| SettingsError::Invalid(format!("--join: {error}")))?;
        if address.is_wildcard() || address.port == 0 {
            return invalid(format!("--join: {url} is not the address of one member"));
        }
        match (address.secure, settings.peer.tls.is_on()) {
            (true, false) => {
                return invalid(format!(
                    "--join: {url} needs --peer-cert-file and --peer-key-file"
                ));
            }
            (false, true) => {
                return invalid(format!(
                    "--join: {url} is plain text although --peer-cert-file is set; use https://"
                ));
            }
            _ => {}
        }
    }
    if directory::has_identity(&settings.data_dir()) {
        return Ok(());
    }
    if cluster.join.is_empty() && cluster.join_as_learner {
        return invalid("--join-as-learner needs --join".into());
    }
    let is_initial = !cluster.initial_cluster.is_empty() || cluster.initial_cluster_state != "new";
    if !cluster.join.is_empty() && is_initial {
        return invalid(
            "--join replaces --initial-cluster and --initial-cluster-state; remove them".into(),
        );
    }
    Ok(())
}

fn check_members(settings: &Settings) -> Result<(), SettingsError> {
    let invalid = |text: String| Err(SettingsError::Invalid(text));
    let cluster = &settings.cluster;
    check_one_of("initial-cluster-state", &cluster.initial_cluster_state, &["new", "existing"])?;
    let members = initial_cluster(settings)?;
    if members.len() > limits::MEMBERS_MAX {
        return invalid(format!(
            "--initial-cluster has {} members; the maximum is {}",
            members.len(),
            limits::MEMBERS_MAX
        ));
    }
    // As in etcd, a member with data ignores the list, which is as old as the cluster: this member may have moved to
    // another peer URL since.
    if directory::has_identity(&settings.data_dir()) {
        return Ok(());
    }
    let Some(own) = members.get(&settings.name) else {
        return invalid(format!(
            "couldn't find local name {:?} in the initial cluster configuration; --name and \
             --initial-cluster must agree",
            settings.name
        ));
    };
    let advertised: BTreeSet<_> = settings
        .advertised_peer_urls()
        .iter()
        .map(|url| parse_address(url))
        .collect::<Result<_, _>>()?;
    let listed: BTreeSet<_> = own.iter().map(|url| parse_address(url)).collect::<Result<_, _>>()?;
    if advertised != listed {
        return invalid(format!(
            "--initial-cluster has {} for {} but --initial-advertise-peer-urls has {}",
            own.join(","),
            settings.name,
            settings.advertised_peer_urls().join(",")
        ));
    }
    if cluster.initial_cluster_state == "existing" && members.len() < 2 {
        return invalid(
            "--initial-cluster-state existing needs --initial-cluster to name a member to join"
                .into(),
        );
    }
    Ok(())
}
