//! The rollout of a document: its state and the new values, computed once for all observers of the document.
//!
//! Each observer only checks whether its instance is in the audience of the rollout.

use std::sync::Arc;

use arc_swap::ArcSwapOption;
use meridian_domain::config::name::ChangeId;
use meridian_domain::revision::Revision;
use meridian_domain::rollout::StoredRollout;
use meridian_domain::rollout::rows::of_document;
use meridian_domain::view::View as _;
use meridian_member::status::RequestError;
use meridian_storage::store::view::TenantView;
use parking_lot::Mutex;

use super::Topic;
use super::outcome::CachedOutcome;

#[derive(Default)]
pub struct CachedRollout {
    latest: ArcSwapOption<RolloutAtRevision>,
    /// The document after the change that was rolled out last.
    candidate: Mutex<Option<(ChangeId, Arc<CachedOutcome>)>>,
}

/// The rollout of the document in the view of a revision.
struct RolloutAtRevision {
    revision: Revision,
    rollout: Option<Arc<StoredRollout>>,
}

impl CachedRollout {
    /// The active rollout that has new values for the document.
    pub fn get(
        &self,
        topic: &Topic,
        view: &TenantView,
    ) -> Result<Option<Arc<StoredRollout>>, RequestError> {
        let revision = view.revision();
        if let Some(found) = &*self.latest.load()
            && found.revision == revision
        {
            return Ok(found.rollout.clone());
        }
        let found = of_document(view, &topic.application, &topic.document, &topic.target);
        if let Some(fault) = view.fault() {
            return Err(fault.clone().into());
        }
        let rollout = found?.map(Arc::new);
        let found = rollout.clone();
        self.latest.store(Some(Arc::new(RolloutAtRevision { revision, rollout })));
        Ok(found)
    }

    /// The cache for the document after a change.
    pub fn candidate(&self, change: &ChangeId) -> Arc<CachedOutcome> {
        let mut candidate = self.candidate.lock();
        if let Some((known, cache)) = &*candidate
            && known == change
        {
            return Arc::clone(cache);
        }
        let cache = Arc::<CachedOutcome>::default();
        *candidate = Some((change.clone(), Arc::clone(&cache)));
        cache
    }
}
