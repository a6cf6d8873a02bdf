//! Gauges of the state of the cluster as a whole: its members, its upgrade, its growth, and what it lacks for production.
//!
//! They need no token, so that alert rules and the hook of the chart can read them.

use meridian_member::authn::unix_ms;
use meridian_member::growth::Space;
use meridian_member::metrics::metric;
use meridian_member::pipeline::Pipeline;
use meridian_member::{shared_settings, writability};
use meridian_raft::Status;
use meridian_store::level;
use meridian_store::view::ClusterView as _;
use parking_lot::Mutex;
use prometheus::{IntGauge, IntGaugeVec, register_int_gauge, register_int_gauge_vec};

use crate::background::growth;
use crate::production;

metric!(CLUSTER: IntGaugeVec = register_int_gauge_vec!(
    "meridian_cluster_info", "1 with the id of the cluster as a label.", &["cluster_id"]));
metric!(MEMBER: IntGaugeVec = register_int_gauge_vec!(
    "meridian_cluster_member", "1 for each voter and learner in the membership, whether it runs or not.", &["name", "role"]));
metric!(VOTERS: IntGauge = register_int_gauge!(
    "meridian_cluster_voters", "Voters in the membership, whether they run or not."));
metric!(MISSING: IntGaugeVec = register_int_gauge_vec!(
    "meridian_production_missing", "1 for each check that `meridian status` lists as missing for production, otherwise 0.", &["check"]));
metric!(SETTING_DIFFERS: IntGaugeVec = register_int_gauge_vec!(
    "meridian_node_setting_differs", "For each setting that must be equal on all members: 1 if this member does not have the most common value, or that from before a recovery, otherwise 0.", &["member", "setting"]));
metric!(DETOUR: IntGaugeVec = register_int_gauge_vec!(
    "meridian_node_link_relayed", "For each other member: 1 if the link to it is broken and a voter relays for it, otherwise 0.", &["member"]));
metric!(LEVEL: IntGauge = register_int_gauge!(
    "meridian_record_level", "The cluster version: the level of the record formats that the cluster writes."));
metric!(UNFINISHED: IntGauge = register_int_gauge!(
    "meridian_upgrade_unfinished", "1 while the cluster has a lower cluster version (level) than this member supports."));
metric!(FULL_IN: IntGaugeVec = register_int_gauge_vec!(
    "meridian_quota_full_in_seconds", "Time until the quota or the disk is full at the rate of the last day; absent if nothing grows.", &["space"]));
metric!(AUDIT: IntGauge = register_int_gauge!(
    "meridian_audit_trail_bytes", "Estimated size of all audit trails; they count for no quota."));
metric!(TOKEN_EXPIRES: IntGauge = register_int_gauge!(
    "meridian_node_token_expires_seconds", "When the first API token expires that is in use at this member and near its end, in seconds since 1970-01-01; 0 if there is none."));

/// Updates the gauges, and then calls `gather`. Reads files.
pub(super) fn update<T>(pipeline: &Pipeline, gather: impl FnOnce() -> T) -> T {
    // Otherwise a second request could see a membership that is half filled in.
    static ONE_AT_A_TIME: Mutex<()> = Mutex::new(());
    let missing = production::missing(pipeline);
    let _turn = ONE_AT_A_TIME.lock();
    for check in production::CHECKS {
        let is_missing = missing.iter().any(|missing| missing.check == check.name);
        MISSING.with_label_values(&[check.name]).set(is_missing.into());
    }
    let status = pipeline.replica.status();
    CLUSTER.with_label_values(&[format!("{:x}", status.cluster_id)]).set(1);
    MEMBER.reset();
    for member in &status.members {
        let role = if member.voter { "voter" } else { "learner" };
        let id = format!("{:x}", member.id);
        let name = Some(member.any_name()).filter(|name| !name.is_empty()).unwrap_or(&id);
        MEMBER.with_label_values(&[name, role]).set(1);
    }
    update_faults(pipeline, &status);
    VOTERS.set(status.members.iter().filter(|member| member.voter).count() as i64);
    let current = pipeline.store.cluster().level();
    LEVEL.set(current.into());
    UNFINISHED.set((current < level::NEWEST).into());
    AUDIT.set(growth::tenants(pipeline).audit_bytes as i64);
    let expiring = pipeline.authn.used_tokens.expiring(unix_ms());
    TOKEN_EXPIRES.set(expiring.first().map_or(0, |first| (first.token.expires_ms / 1_000) as i64));
    FULL_IN.reset();
    if let Some(full) = pipeline.growth.full() {
        let space = if full.space == Space::Disk { "disk" } else { "quota" };
        FULL_IN.with_label_values(&[space]).set(full.after.as_secs() as i64);
    }
    gather()
}

/// The gauges that name a member whose settings or link are at fault.
fn update_faults(pipeline: &Pipeline, status: &Status) {
    let own = &pipeline.settings.name;
    let differences = shared_settings::differences(pipeline.store.cluster().member_records());
    for (key, _) in shared_settings::published(&pipeline.settings) {
        let differs = differences.iter().any(|it| it.key == key && it.deviates(own))
            || pipeline.former_settings.get(&key).is_some();
        SETTING_DIFFERS.with_label_values(&[own, &key]).set(differs.into());
    }

    DETOUR.reset();
    let detours = pipeline.replica.write_progress().detours;
    for other in status.members.iter().filter(|member| member.id != status.id) {
        let is_relayed = detours.iter().any(|detour| detour.member == other.id);
        DETOUR.with_label_values(&[writability::name(status, other.id)]).set(is_relayed.into());
    }
}
