//! Connects the watch service to a real member: its pipeline, store and access rules.

use std::sync::Arc;
use std::time::Duration;

use http::Extensions;
use meridian_member::authn::Requester;
use meridian_member::metering::RequestKind;
use meridian_member::pipeline::Pipeline;
use meridian_member::request::RequestContext;
use meridian_member::status::RequestError;
use meridian_raft::CurrentAt;
use meridian_storage::fault::Fault;
use meridian_storage::store::{Store, Tenant};
use meridian_storage::watch::Hub;
use meridian_store::access::{Action, Principal};
use meridian_store::command::Commit;
use meridian_store::key::{KeyRange, Space};
use meridian_store::name::TenantName;
use meridian_store::rejection::Rejection;
use meridian_store::revision::Revision;
use parking_lot::Mutex;
use tonic::metadata::MetadataMap;

use super::source::{Admission, Admitted, CaughtUp, Member, RulesState, Source};
use crate::service::etcd::notifier::time_until_expiry;

impl Member for Arc<Pipeline> {
    fn cluster_id(&self) -> u64 {
        self.ids.cluster
    }

    fn member_id(&self) -> u64 {
        self.ids.member
    }

    fn term(&self) -> u64 {
        self.replica.status().term
    }

    fn has_leader(&self) -> bool {
        self.replica.status().leader.is_some()
    }

    fn current_at(&self) -> Option<CurrentAt> {
        self.replica.current_at()
    }

    fn admit(&self, metadata: MetadataMap, extensions: Extensions) -> Admission {
        let pipeline = Self::clone(self);
        Box::pin(async move {
            let ctx = pipeline.context_of(metadata.as_ref(), &extensions)?;
            let tenant = pipeline.tenant(&ctx).await?;
            let may_be_stale = !pipeline.assurance.is_strict() && !pipeline.has_leader();
            if pipeline.authn.is_enabled(&tenant.view())? || may_be_stale {
                // Clients do not retry a rejected watch, so this member must have the current access rules before it
                // rejects one. Without a quorum its local rules apply.
                let _ = pipeline.catch_up(&ctx).await;
                pipeline.has_outdated_rules(&tenant)?;
            }
            if pipeline.is_known(&tenant, &ctx) {
                pipeline.count(&tenant, RequestKind::Read)?;
            }
            let guard = StreamCaller {
                pipeline: Self::clone(&pipeline),
                requester: Mutex::new(ctx.requester.clone()),
                ctx,
            };
            let source =
                Arc::new(TenantKeys { store: pipeline.store.clone(), tenant, guard: Some(guard) });
            Ok(Admitted { source })
        })
    }

    fn changed_rules(&self, seen: &mut RulesState) -> Vec<Arc<Hub>> {
        let doubt = self.assurance.doubts();
        if doubt != seen.doubt {
            seen.doubt = doubt;
            let tenants = self.store.tenants();
            return tenants.iter().map(|tenant| Arc::clone(tenant.hub())).collect();
        }
        let applied = self.store.applied().index;
        if applied == seen.applied {
            return vec![];
        }
        seen.applied = applied;
        let mut moved = vec![];
        for tenant in self.store.tenants() {
            let rules = tenant.root().rules_revision();
            if rules != 0 && seen.rules.insert(tenant.id(), rules) != Some(rules) {
                moved.push(Arc::clone(tenant.hub()));
            }
        }
        moved
    }
}

/// The caller of a stream.
pub(crate) struct StreamCaller {
    /// Checks the access rules.
    pipeline: Arc<Pipeline>,
    /// Authenticated with the first allowed watch, and kept from then on.
    requester: Mutex<Requester>,
    /// The request that opened the stream.
    ctx: RequestContext,
}

impl StreamCaller {
    /// The context for a request of the stream.
    fn context(&self) -> RequestContext {
        RequestContext { requester: self.requester.lock().clone(), ..self.ctx.clone() }
    }
}

/// The keys of a tenant in the store.
pub(crate) struct TenantKeys {
    /// The store, for older commits.
    pub(crate) store: Store,
    pub(crate) tenant: Arc<Tenant>,
    /// The caller; `None` may see everything.
    pub(crate) guard: Option<StreamCaller>,
}

impl Source for TenantKeys {
    fn hub(&self) -> Arc<Hub> {
        Arc::clone(self.tenant.hub())
    }

    fn tenant(&self) -> TenantName {
        self.tenant.record().name.clone()
    }

    fn watchers_max(&self) -> u64 {
        self.tenant.record().quota.watchers
    }

    fn may_watch(&self, range: &KeyRange, filtered: bool) -> Result<(), Rejection> {
        let Some(StreamCaller { pipeline, requester, .. }) = &self.guard else {
            return Ok(());
        };
        let mut requester = requester.lock();
        if matches!(*requester, Requester::Unverified(_)) {
            *requester = pipeline.authn.authenticate_for_stream(&self.tenant.view(), &requester)?;
        }
        let space = Space::RAW;
        let action =
            if filtered { Action::WatchFiltered { space } } else { Action::Watch { space, range } };
        pipeline.permits(&self.tenant, &requester, action)
    }

    fn record_denial(&self, range: &KeyRange, rejection: &Rejection) {
        if let Some(guard) = &self.guard {
            let space = Space::RAW;
            let action = Action::Watch { space, range };
            let ctx = guard.context();
            guard.pipeline.denied_without_waiting(&self.tenant, &ctx, action, rejection);
        }
    }

    fn record_watch(&self, range: &KeyRange) -> Result<(), String> {
        let Some(guard) = &self.guard else {
            return Ok(());
        };
        if self.tenant.root().rules_revision() == 0 {
            return Ok(());
        }
        let ctx = guard.context();
        let recorded = guard.pipeline.audit_watch(&self.tenant, &ctx, Space::RAW, range);
        recorded.map_err(|refusal| refusal.to_string())
    }

    fn principal(&self) -> Result<Principal, Rejection> {
        let Some(StreamCaller { pipeline, requester, .. }) = &self.guard else {
            return Ok(Principal::Anonymous);
        };
        let requester = requester.lock().clone();
        pipeline.authn.principal(&self.tenant.view(), &requester)
    }

    fn wait_until_caught_up(&self) -> CaughtUp {
        let caller =
            self.guard.as_ref().map(|guard| (Arc::clone(&guard.pipeline), guard.context()));
        Box::pin(async move {
            if let Some((pipeline, mut ctx)) = caller {
                ctx.deadline = tokio::time::Instant::now() + pipeline.settings.request_timeout();
                // Without a quorum the local rules apply.
                let _ = pipeline.catch_up(&ctx).await;
            }
        })
    }

    fn rules(&self) -> u64 {
        match &self.guard {
            Some(_) => self.tenant.root().rules_revision(),
            None => 0,
        }
    }

    fn permissions_expire_in(&self) -> Option<Duration> {
        let StreamCaller { pipeline, requester, .. } = self.guard.as_ref()?;
        let until = pipeline.authn.until_ms(&self.tenant.view(), &requester.lock())?;
        Some(time_until_expiry(until))
    }

    fn has_outdated_rules(&self) -> Result<bool, RequestError> {
        let guard = self.guard.as_ref();
        guard.map_or(Ok(false), |guard| guard.pipeline.has_outdated_rules(&self.tenant))
    }

    fn revision(&self) -> Revision {
        self.tenant.root().revision()
    }

    fn compacted(&self) -> Revision {
        self.tenant.root().oldest_watched()
    }

    fn commits(
        &self,
        from: Revision,
        to: Revision,
        revisions_max: usize,
        bytes_max: usize,
        before: bool,
    ) -> Result<Vec<Commit>, Fault> {
        let history = self.store.history();
        let tenant = self.tenant.id();
        history.commits(tenant, from, to, revisions_max, bytes_max, before)
    }
}
