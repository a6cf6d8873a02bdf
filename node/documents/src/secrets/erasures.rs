//! Erasures from their record to the end of their traces, and the deletion of all data of a tenant.
//!
//! ```text
//!   subject   key and values deleted, and recorded  ----------------------.
//!   tenant    keys destroyed, and recorded --> everything else deleted  --+--> history compacted --> end recorded
//! ```
//!
//! If a member stops after the record, the leader or the next request for the certificate continues
//! ([`Secrets::finish_erasure`]). All steps can be repeated.

use std::sync::Arc;

use bytes::Bytes;
use meridian_domain::intent::Intent;
use meridian_domain::key::{KeyRange, RangeEnd, Space};
use meridian_domain::kv::{KeyValue, Order, Range};
use meridian_domain::rejection::Rejection;
use meridian_domain::revision::Revision;
use meridian_domain::subject::record::StoredErasure;
use meridian_domain::subject::shred::{DeleteKeys, KEY_BYTES_MAX, ShredTenant, is_shredded};
use meridian_domain::subject::{Erased, ErasureEnd, FinishErasure, ListErasures, SubjectRejection};
use meridian_domain::view::View;
use meridian_member::pipeline::Consistency;
use meridian_member::request::RequestContext;
use meridian_member::status::RequestError;
use meridian_storage::store::Tenant;

use super::Secrets;
use super::subjects::rejected;

/// The maximum number of keys that one log entry deletes.
const DELETED_AT_ONCE: i64 = 1_000;

impl Secrets<'_> {
    /// Deletes all data of a tenant whose deletion was due at `due_ms`, except its access rules, its audit trail and its
    /// certificates. If another member does the same, both return the same erasure.
    pub async fn shred_tenant(
        self,
        tenant: &Arc<Tenant>,
        due_ms: u64,
    ) -> Result<StoredErasure, RequestError> {
        let mut ctx = self.pipeline.system_context(tenant.record().name.clone());
        ctx.reason = "two people have agreed to delete the data of the tenant".into();
        match self.pipeline.write(&ctx, Intent::feature(ShredTenant)).await {
            Err(error) if !is_not_requested(&error) => return Err(error),
            _ => {}
        }
        self.forget_destroyed_keys();
        let erased = self.newest_erasure(&ctx, |what| what == Erased::Tenant).await?;
        if erased.erasure.erased_ms < due_ms {
            // It was cancelled at the last moment, and this is the record of an earlier one.
            return Err(rejected(SubjectRejection::ShredNotRequested));
        }
        self.finish_erasure(tenant, &erased).await?;
        Ok(erased)
    }

    pub(super) async fn newest_erasure(
        self,
        ctx: &RequestContext,
        is_wanted: impl Fn(Erased) -> bool,
    ) -> Result<StoredErasure, RequestError> {
        let system = self.pipeline.system_context(ctx.tenant.clone());
        let all = ListErasures { number: None };
        let all = self.pipeline.read(&system, &all, Consistency::Serializable).await?;
        let mut all = all.content.into_iter();
        let found = all.find(|stored| is_wanted(stored.erasure.what));
        found.ok_or_else(|| rejected(SubjectRejection::NotFound))
    }

    /// Deletes everything that an erasure has left, and compacts the history, unless this was done before.
    pub async fn finish_erasure(
        self,
        tenant: &Arc<Tenant>,
        stored: &StoredErasure,
    ) -> Result<(), RequestError> {
        if stored.erasure.end.is_some() {
            return Ok(());
        }
        let ctx = || self.pipeline.system_context(tenant.record().name.clone());
        if stored.erasure.what == Erased::Tenant {
            self.delete_old_keys(tenant, stored.revision).await?;
        }
        let revision = tenant.view().revision();
        match self.pipeline.write(&ctx(), Intent::Compact { revision }).await {
            // It was compacted at the same time, for example automatically.
            Ok(_) | Err(RequestError::Rejection(Rejection::Compacted { .. })) => {}
            Err(error) => return Err(error),
        }
        let end = ErasureEnd { index: self.pipeline.store.applied().index, revision };
        let number = stored.erasure.number;
        let finish = FinishErasure { number, end };
        self.pipeline.write(&ctx(), Intent::feature(finish)).await?;
        Ok(())
    }

    /// Deletes all data of a tenant that was not written after a revision, except its access rules and certificates.
    async fn delete_old_keys(
        self,
        tenant: &Arc<Tenant>,
        until: Revision,
    ) -> Result<(), RequestError> {
        for space in (0..=u8::MAX).map(Space).filter(|space| is_shredded(*space)) {
            let mut from = Bytes::new();
            loop {
                let found = old_keys(&tenant.view(), space, from, until)?;
                let Some(range) = found else { break };
                // If one of them was written in the meantime, the others are found again.
                from = range.start.clone();
                let ctx = self.pipeline.system_context(tenant.record().name.clone());
                let delete = DeleteKeys { space, range, until };
                self.pipeline.write(&ctx, Intent::feature(delete)).await?;
            }
        }
        Ok(())
    }
}

/// Whether another member has begun the deletion.
fn is_not_requested(error: &RequestError) -> bool {
    let RequestError::Rejection(rejection) = error else {
        return false;
    };
    matches!(rejection.feature(), Some(SubjectRejection::ShredNotRequested))
}

/// The first range of keys, beginning with `from`, that contains only keys that were not written after a revision.
fn old_keys(
    view: &dyn View,
    space: Space,
    mut from: Bytes,
    until: Revision,
) -> Result<Option<KeyRange>, RequestError> {
    loop {
        let rest = KeyRange { start: from, end: RangeEnd::Open };
        let page = Range {
            keys_only: true,
            limit: DELETED_AT_ONCE,
            order: Order::Ascend,
            ..Range::of(space, rest)
        };
        let page = view.range(&page)?;
        let mut rows = page.kvs.iter();
        if let Some(first) = rows.find(|row| row.mod_revision <= until) {
            let is_short = |row: &KeyValue| row.key.len() <= KEY_BYTES_MAX;
            let joins = |row: &&KeyValue| row.mod_revision <= until && is_short(row);
            let last = rows.take_while(joins).last();
            let last = last.filter(|_| is_short(first));
            return Ok(Some(KeyRange {
                start: first.key.clone(),
                end: last.map_or(RangeEnd::Single, |last| RangeEnd::Before(after(&last.key))),
            }));
        }
        match page.kvs.last() {
            Some(last) if page.more => from = after(&last.key),
            _ => return Ok(None),
        }
    }
}

/// The next possible key.
fn after(key: &[u8]) -> Bytes {
    [key, b"\0"].concat().into()
}
