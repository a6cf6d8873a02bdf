//! Warnings about aborted rollouts. Their change keeps its approvals, so it would otherwise look
//! ready to be applied.

use meridian_domain::change::WaitingChange;
use meridian_domain::config::reader::RowReader;
use meridian_domain::revision::Revision;
use meridian_domain::rollout::request::ListRollouts;
use meridian_domain::rollout::rows::active;
use meridian_domain::rollout::{Status, StoredRollout};
use meridian_domain::view::View;
use meridian_member::pipeline::{Consistency, Pipeline};
use meridian_member::request::RequestContext;

/// The rollouts of a tenant; for each change, the latest one is first.
pub struct Aborts(Vec<StoredRollout>);

impl Aborts {
    /// A warning must not make its request fail, so errors give an empty list.
    pub async fn read(pipeline: &Pipeline, ctx: &RequestContext) -> Self {
        let system = pipeline.system_context(ctx.tenant.clone());
        let list = ListRollouts { with_ended: true, at: 0 };
        let found = pipeline.read(&system, &list, Consistency::Serializable).await;
        Self(found.map(|found| found.content).unwrap_or_default())
    }

    pub fn warning(&self, waiting: &WaitingChange) -> Option<String> {
        let last = self.0.iter().find(|stored| stored.change == waiting.set.id)?;
        let is_aborted = matches!(last.rollout.status, Status::Aborted(_));
        // A later proposal with the same name is another change.
        (is_aborted && waiting.at_ms <= last.ended_ms)
            .then(|| format!("its rollout was aborted: {}", last.rollout.explanation()))
    }
}

/// A warning for each rollout that the write of a revision has aborted by restating a value.
pub fn overruled_at(view: &dyn View, revision: Revision) -> Vec<String> {
    let active_at = |revision| active(&RowReader::at(view, revision)).unwrap_or_default();
    let mut ended = active_at(revision.saturating_sub(1));
    if !ended.is_empty() {
        let after = active_at(revision);
        ended.retain(|stored| after.iter().all(|other| other.change != stored.change));
    }
    let each = ended.iter().map(|StoredRollout { change, .. }| {
        format!("the rollout of {change} is aborted, because it changes a value of this write")
    });
    each.collect()
}
