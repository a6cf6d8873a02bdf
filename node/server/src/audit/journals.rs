//! Which audit journals of members are lost.

use meridian_member::pipeline::Pipeline;
use meridian_store::command::JournalPosition;
use meridian_store::view::ClusterView as _;

/// The journals that nobody continues, and that are not accounted for: their member has left, or
/// has begun a newer one.
pub fn lost(pipeline: &Pipeline) -> Vec<JournalPosition> {
    // The journals are read first: a member is in the membership before it registers one.
    let journals = pipeline.store.cluster().journals();
    let members = pipeline.replica.status().members;
    let is_lost = |journal: &JournalPosition| {
        members.iter().all(|member| member.id != journal.node)
            || journals
                .iter()
                .any(|it| it.node == journal.node && it.incarnation > journal.incarnation)
    };
    journals.iter().copied().filter(is_lost).collect()
}
