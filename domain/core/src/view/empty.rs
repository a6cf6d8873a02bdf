//! A tenant without keys and leases.

use bytes::Bytes;

use super::{ClusterView, LeaseView, View};
use crate::command::{AlarmKind, MemberRecord};
use crate::kv::{LeaseId, Range, RangeReply};
use crate::level;
use crate::name::{TenantId, TenantName};
use crate::rejection::Rejection;
use crate::revision::Revision;
use crate::stamp::Stamp;
use crate::tenant::{Quota, Retention, TenantRecord, Usage};

/// A view in which every read finds nothing.
pub struct EmptyView<'v> {
    tenant: TenantRecord,
    /// Provides the revisions and the cluster.
    original: Option<&'v dyn View>,
}

impl<'v> EmptyView<'v> {
    /// The tenant `default` of a new cluster at the newest level.
    pub fn new() -> Result<Self, Rejection> {
        let tenant = TenantRecord {
            id: TenantId::DEFAULT,
            name: TenantName::new(TenantName::DEFAULT)?,
            quota: Quota::default(),
            retention: Retention::default(),
            created: Stamp::default(),
        };
        Ok(Self { tenant, original: None })
    }

    /// The tenant of `view` without its data.
    pub fn like(view: &'v dyn View) -> Self {
        Self { tenant: view.tenant().clone(), original: Some(view) }
    }
}

impl View for EmptyView<'_> {
    fn tenant(&self) -> &TenantRecord {
        &self.tenant
    }

    fn revision(&self) -> Revision {
        self.original.map_or(1, View::revision)
    }

    fn compacted(&self) -> Revision {
        self.original.map_or(0, View::compacted)
    }

    fn rules_revision(&self) -> u64 {
        self.original.map_or(0, View::rules_revision)
    }

    fn usage(&self) -> Usage {
        Usage::default()
    }

    fn range(&self, _: &Range) -> Result<RangeReply, Rejection> {
        Ok(RangeReply::default())
    }

    fn lease(&self, _: LeaseId) -> Option<LeaseView> {
        None
    }

    fn leases(&self) -> Vec<LeaseId> {
        vec![]
    }

    fn lease_keys(&self, _: LeaseId) -> Vec<Bytes> {
        vec![]
    }

    fn cluster(&self) -> &dyn ClusterView {
        self.original.map_or(&EmptyCluster, View::cluster)
    }
}

struct EmptyCluster;

impl ClusterView for EmptyCluster {
    fn tenant_named(&self, _: &TenantName) -> Option<TenantRecord> {
        None
    }

    fn tenants(&self) -> Vec<(TenantRecord, Usage)> {
        vec![]
    }

    fn alarms(&self) -> Vec<(u64, AlarmKind)> {
        vec![]
    }

    fn members(&self) -> Vec<MemberRecord> {
        vec![]
    }

    fn level(&self) -> u32 {
        level::NEWEST
    }
}
