//! Views that differ from another view in how they read keys.

use bytes::Bytes;

use super::{ChangedKeys, ClusterView, LeaseView, RowCache, View};
use crate::key::{KeyRange, Space};
use crate::kv::{LeaseId, Range, RangeReply, RecordedVersion};
use crate::rejection::Rejection;
use crate::revision::Revision;
use crate::tenant::{TenantRecord, Usage};

/// A wrapper of a view. It implements [`View`], and its base answers everything else.
pub trait Overlay: Send + Sync {
    fn base(&self) -> &dyn View;

    /// Answers [`View::range`].
    fn read(&self, range: &Range) -> Result<RangeReply, Rejection>;

    /// Answers [`View::revision`].
    fn current_revision(&self) -> Revision {
        self.base().revision()
    }

    /// Answers [`View::row_cache`]. Rows that are not stored must stay out of the base's cache.
    fn cache(&self) -> Option<&dyn RowCache> {
        None
    }

    /// Answers [`View::spend`].
    fn charge(&self, bytes: usize) -> Result<(), Rejection> {
        self.base().spend(bytes)
    }
}

impl<O: Overlay> View for O {
    fn range(&self, range: &Range) -> Result<RangeReply, Rejection> {
        self.read(range)
    }

    fn revision(&self) -> Revision {
        self.current_revision()
    }

    fn is_planned(&self, revision: Revision) -> bool {
        revision > self.base().revision() || self.base().is_planned(revision)
    }

    fn row_cache(&self) -> Option<&dyn RowCache> {
        self.cache()
    }

    fn spend(&self, bytes: usize) -> Result<(), Rejection> {
        self.charge(bytes)
    }

    fn version_before(
        &self,
        space: Space,
        key: &[u8],
        revision: Revision,
    ) -> Result<Option<RecordedVersion>, Rejection> {
        self.base().version_before(space, key, revision)
    }

    fn changed_keys<'a>(
        &'a self,
        of: Space,
        keys: &'a KeyRange,
        after: Revision,
    ) -> ChangedKeys<'a> {
        self.base().changed_keys(of, keys, after)
    }

    fn tenant(&self) -> &TenantRecord {
        self.base().tenant()
    }

    fn compacted(&self) -> Revision {
        self.base().compacted()
    }

    fn rules_revision(&self) -> u64 {
        self.base().rules_revision()
    }

    fn usage(&self) -> Usage {
        self.base().usage()
    }

    fn lease(&self, id: LeaseId) -> Option<LeaseView> {
        self.base().lease(id)
    }

    fn leases(&self) -> Vec<LeaseId> {
        self.base().leases()
    }

    fn lease_keys(&self, id: LeaseId) -> Vec<Bytes> {
        self.base().lease_keys(id)
    }

    fn cluster(&self) -> &dyn ClusterView {
        self.base().cluster()
    }

    fn is_audited(&self) -> bool {
        self.base().is_audited()
    }

    fn audit_size(&self) -> u64 {
        self.base().audit_size()
    }
}
