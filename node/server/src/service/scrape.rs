//! The content of `/metrics`: all metrics in the default registry, from all crates.
//!
//! Counters of events are updated when the events happen. Gauges of the current state (leader, log, memory) are updated
//! here, before the text is created.
//!
//! Counters of rare events exist from the start with the value zero. Prometheus sees no increase in a series that
//! begins with one, so an alert on the first event would never fire.

use std::sync::LazyLock;
use std::sync::atomic::Ordering;

use meridian_data_plane::service::etcd::alarms::{alarm_name, all_alarms};
use meridian_data_plane::service::etcd::maintenance::database_size_bytes;
use meridian_member::admission::quota;
use meridian_member::metrics::metric;
use meridian_member::old_versions::Sizes;
use meridian_member::pipeline::Pipeline;
use meridian_member::settings::etcd::gates::GATES;
use meridian_member::tls::expiry;
use meridian_member::{directory, metrics, version, writability};
use meridian_storage::disk::{Disk as _, OsDisk};
use meridian_store::view::{ClusterView, View};
use parking_lot::Mutex;
use prometheus::proto::MetricFamily;
use prometheus::{
    Encoder, IntCounter, IntCounterVec, IntGauge, IntGaugeVec, TextEncoder, register_counter,
    register_gauge, register_int_counter, register_int_counter_vec, register_int_gauge,
    register_int_gauge_vec,
};

use crate::audit::meter;

/// Maximum number of tenants with their own series. The largest tenants are shown.
const TENANTS_SHOWN: usize = 200;

metric!(pub(super) HEALTH_SUCCESS: IntCounter = register_int_counter!(
    "etcd_server_health_success", "The total number of successful health checks"));
metric!(pub(super) HEALTH_FAILURES: IntCounter = register_int_counter!(
    "etcd_server_health_failures", "The total number of failed health checks"));
metric!(CHECK: IntGaugeVec = register_int_gauge_vec!(
    "etcd_server_healthcheck", "The result of each kind of healthcheck.", &["type", "name"]));
metric!(CHECKS: IntCounterVec = register_int_counter_vec!(
    "etcd_server_healthchecks_total", "The total number of each kind of healthcheck.",
    &["type", "name", "status"]));
metric!(ID: IntGaugeVec = register_int_gauge_vec!(
    "etcd_server_id", "Server or member ID in hexadecimal format. 1 for 'server_id' label with current ID.",
    &["server_id"]));
metric!(SERVER_VERSION: IntGaugeVec = register_int_gauge_vec!(
    "etcd_server_version", "Which version is running. 1 for 'server_version' label with current version.",
    &["server_version"]));
metric!(CLUSTER_VERSION: IntGaugeVec = register_int_gauge_vec!(
    "etcd_cluster_version", "Which version is running. 1 for 'cluster_version' label with current cluster version",
    &["cluster_version"]));
metric!(FEATURES: IntGaugeVec = register_int_gauge_vec!(
    "etcd_server_feature_enabled", "Whether or not a feature is enabled. 1 is enabled, 0 is not.",
    &["name", "stage"]));
metric!(BUILD: IntGaugeVec = register_int_gauge_vec!(
    "meridian_node_build_info", "1 with the version of Meridian and its commit as labels.", &["version", "commit"]));
metric!(QUOTA: IntGauge = register_int_gauge!(
    "etcd_server_quota_backend_bytes", "The space quota in bytes; without the reserve for small tenants while the data is near that reserve."));
metric!(ALARMS: IntGaugeVec = register_int_gauge_vec!(
    "etcd_debugging_server_alarms", "Alarms for every member in cluster. 1 for 'server_id' label with current ID. 2 for 'alarm_type' label with type of this alarm",
    &["server_id", "alarm_type"]));
metric!(STALENESS: prometheus::Gauge = register_gauge!(
    "meridian_node_staleness_seconds", "Maximum age of the data of this member in seconds, for serializable reads: normally below 1, growing while it is partitioned, -1 while unknown."));
metric!(REVISION: IntGauge = register_int_gauge!(
    "etcd_debugging_mvcc_current_revision", "The current revision of the tenant `default`."));
metric!(COMPACTED: IntGauge = register_int_gauge!(
    "etcd_debugging_mvcc_compact_revision", "The revision of the last compaction of the tenant `default`."));
metric!(KEYS: IntGauge = register_int_gauge!(
    "etcd_debugging_mvcc_keys_total", "Total number of keys, of all tenants."));
metric!(IN_USE: IntGauge = register_int_gauge!(
    "etcd_mvcc_db_total_size_in_use_in_bytes", "The same as etcd_mvcc_db_total_size_in_bytes: there is nothing to defragment."));
metric!(STORED: IntGauge = register_int_gauge!(
    "etcd_mvcc_db_total_size_in_bytes", "Size in bytes of all versions of all tenants that are not compacted; limited by --quota-backend-bytes."));
metric!(STORED_BEFORE_3_5: IntGauge = register_int_gauge!(
    "etcd_debugging_mvcc_db_total_size_in_bytes", "etcd_mvcc_db_total_size_in_bytes by its name before etcd 3.5."));
metric!(ON_DISK: IntGauge = register_int_gauge!(
    "meridian_storage_history_disk_bytes", "Disk space of this member's version store in bytes."));
metric!(DISK_AVAILABLE: IntGauge = register_int_gauge!(
    "meridian_storage_disk_available_bytes", "Free bytes on the disk of the data directory."));
metric!(DISK_RESERVE: IntGauge = register_int_gauge!(
    "meridian_storage_disk_reserve_bytes", "Writes are rejected when the disk has fewer free bytes than this."));
metric!(DISK_FULL: IntGauge = register_int_gauge!(
    "meridian_node_disk_full", "1 while only the reserve is left on the disk of this member, so that it accepts no ordinary writes."));
metric!(WRITES_BLOCKED: IntGaugeVec = register_int_gauge_vec!(
    "meridian_node_writes_blocked", "1 for the most important cause why writes through this member fail. All series are 0 while they commit.",
    &["cause"]));
metric!(TENANTS: IntGauge = register_int_gauge!(
    "meridian_node_tenants", "Tenants of the cluster."));
metric!(TENANT_BYTES: IntGaugeVec = register_int_gauge_vec!(
    "meridian_node_tenant_bytes", "Bytes of live keys and values of a tenant; the largest 200 are shown.",
    &["tenant"]));
metric!(TENANT_HISTORY_BYTES: IntGaugeVec = register_int_gauge_vec!(
    "meridian_node_tenant_history_bytes", "Bytes of deleted keys and earlier versions of a tenant that are not compacted.",
    &["tenant"]));
metric!(TENANT_BYTES_LIMIT: IntGaugeVec = register_int_gauge_vec!(
    "meridian_node_tenant_bytes_limit", "Quota of a tenant in bytes; 0 is no limit.", &["tenant"]));
metric!(TENANT_QUOTA_USED: prometheus::Gauge = register_gauge!(
    "meridian_node_tenant_quota_used_ratio", "The largest part of its quota in bytes that any tenant uses, with old versions; 1 is all of it. Without a name, so that it needs no token."));
metric!(TENANT_SHARE_USED: IntGauge = register_int_gauge!(
    "meridian_node_tenant_share_used", "1 while this member refuses the puts of a tenant that has used its share of the nearly full store."));
metric!(TENANT_KEYS: IntGaugeVec = register_int_gauge_vec!(
    "meridian_node_tenant_keys", "Live keys of a tenant; the largest 200 are shown.", &["tenant"]));
metric!(RESIDENT: IntGauge = register_int_gauge!(
    "process_resident_memory_bytes", "Resident memory size in bytes."));
metric!(VIRTUAL: IntGauge = register_int_gauge!(
    "process_virtual_memory_bytes", "Virtual memory size in bytes."));
metric!(THREADS: IntGauge = register_int_gauge!(
    "process_threads", "Threads of the process."));
metric!(OPEN_FDS: IntGauge = register_int_gauge!(
    "process_open_fds", "Number of open file descriptors."));
metric!(MAX_FDS: IntGauge = register_int_gauge!(
    "process_max_fds", "Maximum number of open file descriptors."));
metric!(FDS_USED: IntGauge = register_int_gauge!(
    "os_fd_used", "The number of used file descriptors."));
metric!(FDS_LIMIT: IntGauge = register_int_gauge!(
    "os_fd_limit", "The file descriptor limit."));
metric!(START: prometheus::Gauge = register_gauge!(
    "process_start_time_seconds", "Start time of the process since unix epoch in seconds."));
metric!(CPU: prometheus::Counter = register_counter!(
    "process_cpu_seconds_total", "Total user and system CPU time spent in seconds."));
metric!(CERTIFICATE_EXPIRES: IntGauge = register_int_gauge!(
    "meridian_node_certificate_expires_seconds", "When the first certificate of this member or one of their CAs expires, in seconds since 1970-01-01; 0 without certificates."));

/// Counts the result of a named health check.
pub(super) fn count_check(kind: &str, name: &str, well: bool) {
    let status = if well { "success" } else { "error" };
    CHECKS.with_label_values(&[kind, name, status]).inc();
    CHECK.with_label_values(&[kind, name]).set(i64::from(well));
}

/// Creates the text of `/metrics`. `named` includes metrics with names of tenants. Reads system files, so it may block.
pub fn scrape(pipeline: &Pipeline, named: bool) -> String {
    create_rare_series();
    update_cluster_metrics(pipeline);
    update_tenant_metrics(pipeline);
    update_disk_metrics(pipeline);
    let expires_ms = expiry::first_ms(&pipeline.settings);
    CERTIFICATE_EXPIRES.set((expires_ms / 1_000) as i64);
    update_process_metrics();
    update_sent_bytes();
    let mut text = Vec::new();
    // An error in one metric must not hide the others.
    let mut families = super::production_metrics::update(pipeline, prometheus::gather);
    if !named {
        families.retain(|family| !names_tenants(family));
    }
    let _ = TextEncoder::new().encode(&families, &mut text);
    *SCRAPED_BYTES.lock() += text.len() as u64;
    String::from_utf8_lossy(&text).into_owned()
}

/// The size of all earlier texts. They would be most of the traffic of an idle member.
static SCRAPED_BYTES: Mutex<u64> = Mutex::new(0);

fn update_sent_bytes() {
    let scraped = SCRAPED_BYTES.lock();
    let sent = metrics::SENT_BYTES.load(Ordering::Relaxed).saturating_sub(*scraped);
    metrics::CLIENT_SENT.inc_by(sent.saturating_sub(metrics::CLIENT_SENT.get()));
}

/// The size at which writes will be refused. With several tenants, that happens before the quota is
/// reached, and etcd's alert at 95 % would never fire. Old versions may fill the reserve, because
/// they are dropped for a write. So it is only subtracted when other data comes near it.
fn usable_quota(pipeline: &Pipeline, quota: u64) -> u64 {
    let shared = quota - quota::reserve(quota);
    let lasting = Sizes::of_store(&pipeline.settings, &pipeline.store).lasting;
    let is_near = pipeline.store.tenants().len() > 1 && lasting >= shared - shared / 10;
    if is_near { shared } else { quota }
}

fn names_tenants(family: &MetricFamily) -> bool {
    let first = family.get_metric().first();
    first.is_some_and(|metric| metric.get_label().iter().any(|label| label.name() == "tenant"))
}

fn update_cluster_metrics(pipeline: &Pipeline) {
    let status = pipeline.replica.status();
    let id = format!("{:x}", status.id);
    ID.with_label_values(&[id.as_str()]).set(1);
    SERVER_VERSION.with_label_values(&[version::ETCD]).set(1);
    let minor = version::ETCD_CLUSTER.trim_end_matches(".0");
    CLUSTER_VERSION.with_label_values(&[minor]).set(1);
    BUILD.with_label_values(&[version::MERIDIAN, version::commit()]).set(1);
    QUOTA.set(pipeline.quota_bytes().map_or(0, |bytes| usable_quota(pipeline, bytes) as i64));
    STALENESS.set(pipeline.data_age().map_or(-1.0, |age| age.as_secs_f64()));
    let blocker = writability::blockers(pipeline).first().map(|blocker| blocker.kind);
    for kind in writability::Kind::ALL {
        WRITES_BLOCKED.with_label_values(&[kind.name()]).set(i64::from(blocker == Some(kind)));
    }
    ALARMS.reset();
    DISK_FULL.set(i64::from(status.full_disks.contains(&status.id)));
    for (member, kind) in all_alarms(pipeline) {
        let member = format!("{member:x}");
        ALARMS.with_label_values(&[member.as_str(), alarm_name(kind)]).set(1);
    }
}

fn update_tenant_metrics(pipeline: &Pipeline) {
    let mut tenants = pipeline.store.cluster().tenants();
    TENANTS.set(tenants.len() as i64);
    KEYS.set(tenants.iter().map(|(_, usage)| usage.keys as i64).sum());
    let stored = database_size_bytes(pipeline) as i64;
    STORED.set(stored);
    IN_USE.set(stored);
    STORED_BEFORE_3_5.set(stored);
    if let Some(tenant) = pipeline.store.tenant_named(meridian_store::name::TenantName::DEFAULT) {
        let view = tenant.view();
        REVISION.set(view.revision());
        COMPACTED.set(view.compacted());
    }
    let limited = tenants.iter().filter(|(record, _)| record.quota.bytes > 0);
    let used = limited.filter_map(|(record, _)| {
        let tenant = pipeline.store.tenant(record.id)?;
        let stored = Sizes::of_tenant(&pipeline.settings, &tenant).lasting;
        Some(stored as f64 / record.quota.bytes as f64)
    });
    TENANT_SHARE_USED.set(writability::used_share(pipeline, false).is_some().into());
    TENANT_QUOTA_USED.set(used.fold(0.0, f64::max));
    tenants.sort_by_key(|(_, usage)| std::cmp::Reverse(usage.bytes));
    for series in [&*TENANT_BYTES, &*TENANT_HISTORY_BYTES, &*TENANT_BYTES_LIMIT, &*TENANT_KEYS] {
        series.reset();
    }
    for (record, usage) in tenants.iter().take(TENANTS_SHOWN) {
        let name = [record.name.as_str()];
        TENANT_BYTES.with_label_values(&name).set(usage.bytes as i64);
        if let Some(tenant) = pipeline.store.tenant(record.id) {
            let history = super::tenant::history_bytes(&tenant);
            TENANT_HISTORY_BYTES.with_label_values(&name).set(history as i64);
        }
        TENANT_BYTES_LIMIT.with_label_values(&name).set(record.quota.bytes as i64);
        TENANT_KEYS.with_label_values(&name).set(usage.keys as i64);
    }
}

/// Creates the series of rare events that alerts depend on.
fn create_rare_series() {
    use meridian_raft::metrics as raft;
    for counter in [
        &HEALTH_SUCCESS,
        &HEALTH_FAILURES,
        &raft::HEARTBEAT_SEND_FAILURES,
        &raft::LEARNER_PROMOTIONS,
        &raft::LEARNER_PROMOTIONS_FAILED,
        &raft::LEADER_CHANGES,
        &raft::PROPOSALS_FAILED,
        &raft::READ_INDEXES_FAILED,
        &raft::SLOW_APPLY,
        &raft::SLOW_READ_INDEXES,
        &raft::STEPPED_DOWN_FOR_DISK,
        &raft::STEPPED_DOWN_FOR_CLOCK,
        &raft::STEPPED_DOWN_FOR_LINKS,
        &metrics::RANGES,
        &metrics::TXNS,
        &meter::CHECKPOINTS_REFUSED,
    ] {
        LazyLock::force(counter);
    }
    for gauge in [
        &raft::FENCED,
        &raft::RECOVERING,
        &raft::SNAPSHOT_INSTALLS,
        &meter::SIGNING_KEY_MISSING,
        &meter::UNSIGNED_SECONDS,
        &metrics::WRITES_IN_FLIGHT,
        &metrics::WRITES_WAITING,
    ] {
        LazyLock::force(gauge);
    }
    LazyLock::force(&raft::CLOCK_AHEAD_SECONDS);
    LazyLock::force(&raft::SNAPSHOT_SECONDS);
    for gate in GATES {
        let labels = [gate.name, gate.stage];
        FEATURES.with_label_values(&labels).set(i64::from(gate.is_enabled));
    }
    for outcome in ["opened", "failed"] {
        metrics::BREAK_GLASS.with_label_values(&[outcome]);
    }
    for counter in [&metrics::LOGINS, &metrics::KEY_FETCHES] {
        counter.with_label_values(&["failed"]);
    }
}

/// Updates disk usage and free space. On errors the old values remain.
fn update_disk_metrics(pipeline: &Pipeline) {
    let data = pipeline.settings.data_dir();
    ON_DISK.set(directory::total_size_bytes(&directory::history_dir(&data)) as i64);
    if let Ok(available) = OsDisk::new().available_space(&data) {
        DISK_AVAILABLE.set(i64::try_from(available).unwrap_or(i64::MAX));
    }
    DISK_RESERVE.set(meridian_storage::wal::Settings::default().reserve_bytes as i64);
}

/// The boot time of the machine, in seconds since the Unix epoch.
fn boot_time() -> Option<f64> {
    let text = std::fs::read_to_string("/proc/stat").ok()?;
    let line = text.lines().find_map(|line| line.strip_prefix("btime "))?;
    line.trim().parse().ok()
}

/// Increases a counter to a value that the system has counted.
fn count_up(counter: &prometheus::Counter, value: f64) {
    // Several requests for metrics can arrive at the same time.
    static ONE_AT_A_TIME: Mutex<()> = Mutex::new(());
    let _turn = ONE_AT_A_TIME.lock();
    counter.inc_by((value - counter.get()).max(0.0));
}

/// Updates the process metrics from `/proc`. On errors the old values remain.
fn update_process_metrics() {
    let page = rustix::param::page_size() as i64;
    if let Ok(text) = std::fs::read_to_string("/proc/self/statm") {
        let mut pages = text.split_ascii_whitespace().filter_map(|pages| pages.parse::<i64>().ok());
        VIRTUAL.set(pages.next().unwrap_or(0) * page);
        RESIDENT.set(pages.next().unwrap_or(0) * page);
    }
    // The process name in parentheses may contain any character, so the fields are read after the last parenthesis.
    let stat = std::fs::read_to_string("/proc/self/stat").unwrap_or_default();
    if let Some((_, rest)) = stat.rsplit_once(')') {
        let fields: Vec<&str> = rest.split_ascii_whitespace().collect();
        let number = |at: usize| fields.get(at).and_then(|field| field.parse::<i64>().ok());
        let ticks = rustix::param::clock_ticks_per_second() as f64;
        if let (Some(user), Some(system)) = (number(11), number(12)) {
            count_up(&CPU, (user + system) as f64 / ticks);
        }
        THREADS.set(number(17).unwrap_or(0));
        if let (Some(started), Some(booted)) = (number(19), boot_time()) {
            START.set(booted + started as f64 / ticks);
        }
    }
    if let Ok(open) = std::fs::read_dir("/proc/self/fd") {
        let open = open.count() as i64;
        OPEN_FDS.set(open);
        FDS_USED.set(open);
    }
    let limit = rustix::process::getrlimit(rustix::process::Resource::Nofile)
        .current
        .map_or(i64::MAX, |limit| limit as i64);
    MAX_FDS.set(limit);
    FDS_LIMIT.set(limit);
}

#[cfg(test)]
mod tests {
    use prometheus::proto::MetricType;

    use super::*;

    /// Prometheus computes rates of counters only, and other programs warn about a name that does not fit.
    #[test]
    fn a_total_is_a_counter() {
        create_rare_series();
        for _ in 0..2 {
            update_process_metrics();
        }
        let families = prometheus::gather();
        let totals = families.iter().filter(|family| family.name().ends_with("_total"));
        // In etcd, these are gauges.
        let gauges = [
            "debugging_mvcc_keys",
            "debugging_mvcc_slow_watcher",
            "debugging_mvcc_watch_stream",
            "debugging_mvcc_watcher",
            "server_snapshot_apply_in_progress",
        ]
        .map(|name| format!("etcd_{name}_total"));
        let totals = totals.filter(|family| !gauges.iter().any(|name| name == family.name()));
        let names = totals.map(|family| {
            assert_eq!(family.get_field_type(), MetricType::COUNTER, "{}", family.name());
            family.name()
        });
        assert!(names.collect::<Vec<_>>().contains(&"process_cpu_seconds_total"));
    }

    #[test]
    fn a_counter_follows_the_value_of_the_system() {
        let counter =
            prometheus::Counter::new("seconds", "Help.").unwrap_or_else(|_| unreachable!());
        for value in [1.5, 1.5, 4.0, 3.9] {
            count_up(&counter, value);
        }
        assert!((counter.get() - 4.0).abs() < 1e-9);
    }
}
