//! The record that this member publishes about itself.
//!
//! It has the [shared settings](meridian_member::shared_settings) only once the cluster has their level. A new cluster reaches that
//! level after its members have published their versions, and an upgraded one days later. So the record may be published twice.

use std::time::Duration;

use meridian_member::pipeline::Pipeline;
use meridian_member::{shared_settings, version};
use meridian_store::command::{AdminCommand, MemberRecord};
use meridian_store::intent::Intent;
use meridian_store::level;
use meridian_store::name::TenantName;
use meridian_store::view::ClusterView as _;

/// The interval of the checks whether the cluster has reached the level.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The record at the present level of the cluster.
pub(super) fn of(pipeline: &Pipeline, client_urls: &[String]) -> MemberRecord {
    let settings = &pipeline.settings;
    let mut shared = shared_settings::published(settings);
    shared.extend(pipeline.former_settings.published());
    MemberRecord {
        id: pipeline.ids.member,
        name: settings.name.clone(),
        client_urls: client_urls.to_vec(),
        region: settings.region.clone(),
        zone: settings.zone.clone(),
        version: level::with_level(version::MERIDIAN),
        instance: pipeline.ids.instance,
        settings: if has_level(pipeline) { shared } else { vec![] },
    }
}

pub(super) fn is_published(pipeline: &Pipeline, record: &MemberRecord) -> bool {
    pipeline.store.cluster().member_records().contains(record)
}

/// Publishes the record again if it lacks the settings. Returns whether it has them now.
pub(super) async fn add_settings(pipeline: &Pipeline, client_urls: &[String]) -> bool {
    if !has_level(pipeline) {
        return false;
    }
    let record = of(pipeline, client_urls);
    if is_published(pipeline, &record) {
        return true;
    }

    let Ok(tenant) = TenantName::new(TenantName::DEFAULT) else { return false };
    let publish = Intent::Admin(AdminCommand::MemberPublish(record));
    let written = pipeline.write(&pipeline.system_context(tenant), publish).await;
    written.inspect_err(|error| tracing::debug!(%error, "could not publish the settings")).is_ok()
}

/// Repeats [`add_settings`] until it succeeds.
pub(super) async fn add_settings_later(pipeline: &Pipeline, client_urls: &[String]) {
    while !add_settings(pipeline, client_urls).await {
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
}

fn has_level(pipeline: &Pipeline) -> bool {
    pipeline.store.cluster().level() >= level::MEMBER_SETTINGS
}
