//! The path of every request. Start reading here.
//!
//! ```text
//!   write   rate limit -> plan -> quota -> admission -> propose -> receipt       [`meridian_write`]
//!                          ^                              |
//!                          +------ stale: plan again -----+
//!   read    rate limit -> read barrier (unless serializable) -> answer from the view of this member
//!   watch   permission check -> cursor on the tenant's recent commits            `service`
//! ```
//!
//! Planning and answering are pure functions that run on the member that receives the request; the log contains plans.
//!
//! Deliberately absent: wire types, status codes, the queues of tenants ([`crate::admission`]).
//! Features use the pipeline, which knows only their [`Extensions`].

mod allowance;
pub mod assurance;
mod audit;
mod counting;
mod halt;
mod header;
mod heavy;
mod level;
mod limits;
mod memory_cap;
mod permit;
mod read;
mod space;
mod space_alarm;
mod write;

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use meridian_raft::replica::Replica;
use meridian_raft::status::MemberState;
use meridian_raft::unavailable::{Delay, Unavailable};
use meridian_runtime::task;
use meridian_storage::store::{Store, Tenant};
use meridian_store::name::TenantName;
use meridian_store::plan::Checks;
use meridian_store::rejection::Rejection;
use meridian_store::view::View as _;
pub use meridian_tasks::joining::{self, Joining, Phase};
use tokio::sync::watch;
use tokio::time::Instant;
use tracing::Instrument;

pub use self::assurance::Assurance;
use self::audit::Policies;
pub use self::counting::RequestObserver;
pub use self::heavy::LongWork;
pub use self::read::{Consistency, DatedAnswer};
pub use self::space::COMPACTIONS_AT_ONCE;
use crate::activity::Activity;
use crate::admission::Admission;
use crate::admission::quota::Quota;
use crate::authn::issuers::fetch::Fetch;
use crate::authn::{Authn, Requester, unix_ms};
use crate::directory::Ids;
use crate::growth::Growth;
use crate::jobs::{Failing, Job, Jobs};
use crate::journal::Journal;
use crate::keyring::KeyringHandle;
use crate::metering::{Metering, RequestKind};
pub use crate::request::RequestContext;
use crate::sealing::TenantCiphers;
use crate::settings::Settings;
use crate::shared_settings::FormerSettings;
use crate::status::{EtcdError, RequestError};
use crate::survey::Survey;

/// Interval at which a request that waits for space checks whether it was freed.
const RECLAIM_POLL: Duration = Duration::from_millis(10);

/// What features add to the path of every request.
pub struct Extensions {
    pub checks: Checks,
    pub observer: Option<Arc<dyn RequestObserver>>,
}

/// The parts of a member that serve requests. Shared as `Arc<Pipeline>`; every method may be called from any task at any
/// time.
pub struct Pipeline {
    /// The applied state.
    pub store: Store,
    pub replica: Replica,
    pub settings: Arc<Settings>,
    pub ids: Ids,
    /// Rate limits, and the order of writes of different tenants.
    pub admission: Arc<Admission>,
    long_turns: heavy::LongTurns,
    /// Space below `--quota-backend-bytes` that is reserved for pending writes.
    pub quota: Arc<Quota>,
    /// Authentication of callers.
    pub authn: Arc<Authn>,
    /// What tenants use on this member.
    pub metering: Arc<Metering>,
    /// The writes, elections and backups of the last minutes.
    pub activity: Activity,
    /// How fast data and audit trails grow.
    pub growth: Growth,
    /// What the status says about all users and tenants.
    pub survey: Survey,
    /// The background jobs that keep failing.
    pub jobs: Arc<Jobs>,
    /// Audit records of events without a log entry, such as denials.
    pub journal: Arc<Journal>,
    pub(crate) policies: Policies,
    /// The open keys of tenants.
    pub ciphers: TenantCiphers,
    /// Until when the access rules of this member are known to be current.
    pub assurance: Assurance,
    /// The current leader and term.
    pub leadership: watch::Receiver<MemberState>,
    /// Whether this member has caught up with the cluster.
    pub joining: Joining,
    /// Whether the data comes from a backup, and no leader has checked it for overdue work yet.
    pub has_unchecked_work: AtomicBool,
    /// The settings of a lost cluster that this member lacks, if it was recovered here.
    pub former_settings: FormerSettings,
    keyring: Arc<KeyringHandle>,
    extensions: Extensions,
}

impl Pipeline {
    pub fn new(
        store: Store,
        replica: Replica,
        settings: Arc<Settings>,
        ids: Ids,
        fetch: Fetch,
        keyring: Arc<KeyringHandle>,
        extensions: Extensions,
    ) -> Self {
        Self {
            leadership: replica.watch_state(),
            replica,
            ids,
            admission: Arc::default(),
            long_turns: heavy::LongTurns::under(memory_cap::bytes()),
            quota: Arc::default(),
            authn: Arc::new(Authn::new(store.clone(), &settings, fetch)),
            metering: Arc::default(),
            activity: Activity::new(unix_ms()),
            growth: Growth::default(),
            survey: Survey::default(),
            jobs: Arc::default(),
            journal: Arc::default(),
            policies: Policies::default(),
            ciphers: TenantCiphers::default(),
            assurance: Assurance::new(settings.max_rules_age()),
            joining: Joining::default(),
            has_unchecked_work: AtomicBool::new(false),
            former_settings: FormerSettings::default(),
            keyring,
            extensions,
            settings,
            store,
        }
    }

    /// Counts an operation towards the costs and the rate limit of its tenant. Above the limit, it costs nothing.
    pub fn count(&self, tenant: &Tenant, kind: RequestKind) -> Result<(), Rejection> {
        self.count_unless(tenant, kind, || false)
    }

    /// The same, but above the limit `is_exempt` can admit the operation.
    fn count_unless(
        &self,
        tenant: &Tenant,
        kind: RequestKind,
        is_exempt: impl FnOnce() -> bool,
    ) -> Result<(), Rejection> {
        // A request with several operations would otherwise never finish under a low limit.
        if let Err(rejection) = self.admission.count(&tenant.record())
            && !crate::metering::call::is_admitted()
            && !is_exempt()
        {
            return Err(rejection);
        }
        self.metering.charge(tenant.id(), kind);
        Ok(())
    }

    /// The same for an operation that the rate limit must not stop.
    pub fn count_always(&self, tenant: &Tenant, kind: RequestKind) {
        self.admission.charge(&tenant.record());
        self.metering.charge(tenant.id(), kind);
    }

    /// Records the result of a background job's request. A deliberate halt of automation and
    /// a deleted tenant are not failures.
    pub fn record_job<T>(&self, job: &Job, subject: &str, result: &Result<T, RequestError>) {
        match result {
            Ok(_) | Err(RequestError::Rejection(Rejection::TenantNotFound { .. })) => {
                self.jobs.clear(job, subject);
            }
            Err(error) if error.code() == "HALTED" => self.jobs.clear(job, subject),
            Err(error) => self.jobs.fail(job, subject, error),
        }
    }

    /// The background jobs of this member that keep failing.
    pub fn failing_jobs(&self) -> Vec<Failing> {
        let is_leader = self.leadership.borrow().is_leader;
        self.jobs.failing(is_leader)
    }

    /// The keyring of this member.
    pub fn keyring(&self) -> &Arc<KeyringHandle> {
        &self.keyring
    }

    /// The tenant of a request. If this member does not know the tenant, it may have been created a moment ago, so the
    /// result is confirmed behind a read barrier.
    pub async fn tenant(&self, ctx: &RequestContext) -> Result<Arc<Tenant>, RequestError> {
        self.tenant_confirming(ctx, &mut false).await
    }

    /// The same for a request that needs at most one barrier: `is_confirmed` says whether it has passed one.
    pub async fn tenant_confirming(
        &self,
        ctx: &RequestContext,
        is_confirmed: &mut bool,
    ) -> Result<Arc<Tenant>, RequestError> {
        if let Some(tenant) = self.store.tenant_named(ctx.tenant.as_str()) {
            return Ok(tenant);
        }
        if !*is_confirmed {
            self.catch_up(ctx).await?;
            *is_confirmed = true;
        }
        self.known_tenant(ctx)
    }

    /// The tenant of a request that has already passed a barrier, or has written.
    pub fn known_tenant(&self, ctx: &RequestContext) -> Result<Arc<Tenant>, RequestError> {
        let tenant = self.store.tenant_named(ctx.tenant.as_str());
        tenant.ok_or_else(|| self.unknown_tenant_rejection(ctx).into())
    }

    /// Returns when this member has applied every write that was acknowledged before the call.
    pub async fn barrier(&self, ctx: &RequestContext) -> Result<(), RequestError> {
        let span = tracing::debug_span!("read_barrier");
        self.replica
            .read_barrier(ctx.deadline)
            .instrument(span)
            .await
            .map_err(|reason| ctx.unavailable(reason))?;
        Ok(())
    }

    /// Returns when compacted versions have been removed from the memory and the disk of this member.
    pub async fn until_reclaimed(&self, ctx: &RequestContext) -> Result<(), RequestError> {
        let tenant = self.known_tenant(ctx)?;
        while tenant.reclaimed() < tenant.view().compacted() {
            if Instant::now() >= ctx.deadline {
                return Err(ctx.unavailable(Unavailable::TimedOut(Delay::Plain)));
            }
            tokio::time::sleep(RECLAIM_POLL).await;
        }
        let history = self.store.history().clone();
        let flushed = task::spawn_blocking(move || history.flush());
        match tokio::time::timeout_at(ctx.deadline, flushed).await {
            Ok(Ok(flushed)) => Ok(flushed.map(drop)?),
            Ok(Err(_)) => Err(Unavailable::Stopped.into()),
            Err(_) => Err(ctx.unavailable(Unavailable::TimedOut(Delay::Plain))),
        }
    }

    /// The context of a request of the cluster itself.
    pub fn system_context(&self, tenant: TenantName) -> RequestContext {
        RequestContext {
            tenant,
            requester: Requester::Cluster,
            request_id: None,
            deadline: Instant::now() + self.settings.request_timeout(),
            callers_deadline: None,
            require_leader: false,
            allows_stale: false,
            client_api_version: None,
            is_counted_by_client: false,
            reason: "".into(),
            ticket: "".into(),
            claimed_name: "".into(),
            propose: None,
            break_glass: false,
            is_urgent: false,
            fixed_ms: None,
        }
    }

    /// Rejects a request while this member is joining. The error is the one for which etcd's
    /// clients send a read or a write again to another endpoint.
    pub fn reject_while_joining(&self) -> Result<(), RequestError> {
        if self.joining.rejects_requests() {
            return Err(EtcdError::Joining.into());
        }
        Ok(())
    }

    /// Rejects a stream while this member is joining. The error is one after which etcd's clients
    /// resume a watch on another endpoint.
    pub fn reject_streams_while_joining(&self) -> Result<(), RequestError> {
        if self.joining.rejects_streams() {
            return Err(EtcdError::NotCaughtUp.into());
        }
        Ok(())
    }

    /// Whether this member has not received all data yet, so that clients must wait. Its own requests, such as health
    /// checks, do not wait.
    fn is_incomplete_for(&self, ctx: &RequestContext) -> bool {
        !matches!(ctx.requester, Requester::Cluster) && !self.joining.is_complete()
    }

    fn refuse_without_leader(&self, ctx: &RequestContext) -> Result<(), RequestError> {
        if ctx.require_leader && self.leadership.borrow().leader.is_none() {
            return Err(EtcdError::NoLeader.into());
        }
        Ok(())
    }
}
