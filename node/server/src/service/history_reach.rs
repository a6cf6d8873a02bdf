//! The part of a member's status that says how far the history of keys reaches.

use meridian_member::old_versions::reach::Reach;
use meridian_member::pipeline::Pipeline;
use meridian_store_proto::api::v1::HistoryReach;

/// `None` before the first measurement.
pub(super) fn status(pipeline: &Pipeline, sees_tenants: bool) -> Option<HistoryReach> {
    let bounded_by_space = pipeline.settings.compaction.by_space;
    let reach = pipeline.growth.reach.lock().clone()?;
    Some(match reach {
        Reach::Complete => HistoryReach { bounded_by_space, ..HistoryReach::default() },
        Reach::Since { tenant, revision, unix_ms } => HistoryReach {
            tenant: if sees_tenants { tenant.to_string() } else { String::new() },
            oldest_revision: revision,
            oldest_unix_ms: unix_ms,
            bounded_by_space,
        },
    })
}
