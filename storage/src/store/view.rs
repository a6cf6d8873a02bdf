//! The implementation of the domain's [`View`]: a consistent read-only view of a tenant.

use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use meridian_core::key::{KeyRange, Space};
use meridian_core::kv::{KeyValue, LeaseId, Range, RangeReply, RecordedVersion};
use meridian_core::rejection::Rejection;
use meridian_core::revision::Revision;
use meridian_core::tenant::{TenantRecord, Usage};
use meridian_core::view::{ChangedKeys, ClusterView, LeaseView, RowCache, View};

use crate::fault::Fault;
use crate::mvcc::Keyspace;
use crate::mvcc::compact::first_retained;
use crate::mvcc::lease::Lease;
use crate::mvcc::range::{self, ReadError};
use crate::mvcc::slot::{OlderVersion, VersionRef};
use crate::mvcc::tree::Filter;
use crate::store::{ClusterFacts, Tenant};

/// One tenant at one revision. Reads take no lock; a read at an older revision may access the disk.
///
/// If the history fails during a read, the read is rejected as if its revision had been compacted, and
/// [`TenantView::fault`] returns the cause. Callers must check it before they return a rejection.
#[derive(Debug)]
pub struct TenantView {
    tenant: Arc<Tenant>,
    root: Arc<Keyspace>,
    cluster: Arc<ClusterFacts>,
    fault: OnceLock<Fault>,
}

impl TenantView {
    pub(crate) fn new(
        tenant: Arc<Tenant>,
        root: Arc<Keyspace>,
        cluster: Arc<ClusterFacts>,
    ) -> Self {
        Self { tenant, root, cluster, fault: OnceLock::new() }
    }

    /// The keyspace of this view.
    pub fn keyspace(&self) -> &Arc<Keyspace> {
        &self.root
    }

    /// The fault that a read of this view met, if any.
    pub fn fault(&self) -> Option<&Fault> {
        self.fault.get()
    }

    /// Like [`View::range`], but distinguishes faults from rejections.
    pub fn read(&self, range: &Range) -> Result<RangeReply, ReadError> {
        if self.root.skipped().contains(range.revision) {
            // Its content is lost. Compacted revisions have the same meaning for clients: begin again.
            return Err(Rejection::Compacted { compacted: self.root.skipped().until }.into());
        }
        let at = range::resolve_revision(&self.root, range.revision)?;
        range::read(&self.root, range, at, &|past| self.fetch(past, range.revision))
    }

    /// Reads the content of an older version for a read at revision `requested`.
    fn fetch(&self, past: OlderVersion, requested: Revision) -> Result<Arc<KeyValue>, ReadError> {
        let version = self.tenant.history().version(self.tenant.id(), past.at())?;
        if let Some(kv) = version.and_then(|version| version.after.clone()) {
            return range::verify_content(past, kv);
        }
        // It may have been compacted and removed after this root was taken.
        let current = self.tenant.root();
        if self.tenant.is_removed() {
            let name = self.root.record().name.to_string();
            return Err(Rejection::TenantNotFound { name }.into());
        }
        if requested < current.compacted() {
            return Err(Rejection::Compacted { compacted: current.compacted() }.into());
        }
        let (id, at) = (self.tenant.id(), past.at());
        let what =
            format!("the history has no version of tenant {id} at {}.{}", at.revision, at.sub);
        Err(Fault::Inconsistent { what }.into())
    }

    /// Like [`View::version_before`], but distinguishes faults from rejections.
    fn read_version_before(
        &self,
        space: Space,
        key: &[u8],
        revision: Revision,
    ) -> Result<Option<RecordedVersion>, ReadError> {
        let Some(slot) = self.root.space(space).and_then(|slots| slots.get(key)) else {
            return Ok(None);
        };
        let Some(found) = slot.last_at(revision.saturating_sub(1).max(0)) else {
            return Ok(None);
        };

        // Compacted versions leave the index later, at another time on each member.
        let at = match found {
            VersionRef::Newest(cell) => cell.at(),
            VersionRef::Older(past) => past.at(),
        };
        if first_retained(slot, self.root.compacted()).is_none_or(|first| at < first) {
            return Ok(None);
        }

        let kv = match found {
            VersionRef::Newest(cell) => cell.is_alive().then(|| cell.to_key_value()),
            VersionRef::Older(past) if past.is_alive() => {
                let oldest_read = at.revision.max(self.root.compacted());
                Some(Arc::unwrap_or_clone(self.fetch(past, oldest_read)?))
            }
            VersionRef::Older(_) => None,
        };
        let row = self.tenant.history().version(self.tenant.id(), at)?;
        let (unix_ms, actor) = row.map(|row| (row.stamp_ms, row.actor.clone())).unwrap_or_default();
        Ok(Some(RecordedVersion { revision: at.revision, kv, unix_ms, actor }))
    }

    /// The rejection for a failed read. A fault is kept for [`TenantView::fault`].
    fn rejection(&self, error: ReadError) -> Rejection {
        match error {
            ReadError::Rejected(rejection) => rejection,
            ReadError::Fault(fault) => {
                let _ = self.fault.set(fault);
                Rejection::Compacted { compacted: self.root.revision() }
            }
        }
    }
}

impl View for TenantView {
    fn tenant(&self) -> &TenantRecord {
        self.root.record()
    }

    fn revision(&self) -> Revision {
        self.root.revision()
    }

    fn compacted(&self) -> Revision {
        self.root.compacted()
    }

    fn rules_revision(&self) -> u64 {
        self.root.rules_revision()
    }

    fn usage(&self) -> Usage {
        self.root.usage()
    }

    fn range(&self, range: &Range) -> Result<RangeReply, Rejection> {
        self.read(range).map_err(|error| self.rejection(error))
    }

    fn version_before(
        &self,
        space: Space,
        key: &[u8],
        revision: Revision,
    ) -> Result<Option<RecordedVersion>, Rejection> {
        self.read_version_before(space, key, revision).map_err(|error| self.rejection(error))
    }

    fn changed_keys<'a>(
        &'a self,
        of: Space,
        keys: &'a KeyRange,
        after: Revision,
    ) -> ChangedKeys<'a> {
        let (lower, upper) = range::bounds(keys);
        let slots = self.root.space(of).into_iter();
        let changed =
            slots.flat_map(move |it| it.ascend(lower, upper, Filter::ChangedAfter(after)));
        Box::new(
            changed.map(|slot| (Bytes::copy_from_slice(slot.key()), slot.newest().mod_revision())),
        )
    }

    fn is_in_memory(&self, space: Space, key: &[u8], revision: Revision) -> bool {
        match self.root.space(space).and_then(|slots| slots.get(key)?.alive_at(revision)) {
            Some(VersionRef::Older(past)) => {
                self.tenant.history().is_in_memory(self.tenant.id(), past.at())
            }
            Some(VersionRef::Newest(_)) | None => true,
        }
    }

    fn lease(&self, id: LeaseId) -> Option<LeaseView> {
        self.root.lease(id).map(Lease::view)
    }

    fn leases(&self) -> Vec<LeaseId> {
        self.root.leases().iter().map(Lease::id).collect()
    }

    /// Only keys of the space `raw`: keys that other layers attach are internal.
    fn lease_keys(&self, id: LeaseId) -> Vec<Bytes> {
        self.root.lease(id).map_or(vec![], |lease| lease.keys_in_space(Space::RAW))
    }

    fn lease_range(&self, id: LeaseId) -> Option<KeyRange> {
        self.root.lease(id)?.range_in_space(Space::RAW)
    }

    fn cluster(&self) -> &dyn ClusterView {
        &*self.cluster
    }

    fn is_audited(&self) -> bool {
        self.tenant.is_audited()
    }

    fn audit_size(&self) -> u64 {
        self.tenant.audit().size()
    }

    fn row_cache(&self) -> Option<&dyn RowCache> {
        Some(self.tenant.decoded())
    }
}
