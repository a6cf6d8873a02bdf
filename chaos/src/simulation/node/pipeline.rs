//! A replacement for the request pipeline of `node`, with the same interface for background tasks.

use std::future::Ready;
use std::sync::Arc;
use std::time::Duration;

use meridian_domain::access::Principal;
use meridian_domain::access::verb::Verb;
use meridian_domain::answer::{Answer, answer};
use meridian_domain::audit::record::AuditAction;
use meridian_domain::command::Applied;
use meridian_domain::incident::halt::{self, Halt, Scope};
use meridian_domain::intent::Intent;
use meridian_domain::name::{TenantId, TenantName};
use meridian_domain::query::{Call, Read};
use meridian_raft::Replica;
use meridian_raft::runtime::watch;
use meridian_raft::status::MemberState;
use meridian_storage::store::Store;
use tokio::time::Instant;

use super::jobs::{Job, Jobs};
use super::joining::Joining;
use super::status::{EtcdError, RequestError};
use crate::simulation::requests;

/// The parts of a member that background tasks use.
pub struct Pipeline {
    /// The state that the member has applied.
    pub store: Store,
    /// The replication of the log.
    pub replica: Replica,
    /// The current leader and term, and changes of them.
    pub leadership: watch::Receiver<MemberState>,
    pub settings: Timeouts,
    /// The wall clock of the member.
    pub clock: requests::WallClock,
    /// Whether the member has caught up with the cluster.
    pub joining: Joining,
    pub ids: Ids,
    /// The background jobs that keep failing.
    pub jobs: Arc<Jobs>,
}

/// The ids of a member.
#[derive(Clone, Copy, Debug)]
pub struct Ids {
    pub member: u64,
}

/// How fresh a read must be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Consistency {
    /// It sees what the member has applied.
    Serializable,
}

/// The timeouts, with the same interface as the settings of `node`.
#[derive(Clone, Copy, Debug)]
pub struct Timeouts {
    /// The time without contact to the leader after which a member starts an election.
    pub election_timeout: Duration,
}

impl Timeouts {
    /// The timeout of a request.
    pub fn request_timeout(&self) -> Duration {
        Duration::from_secs(5) + 2 * self.election_timeout
    }

    /// The time without contact to the leader after which a member starts an election.
    pub fn election_timeout(&self) -> Duration {
        self.election_timeout
    }
}

/// The context of a request.
#[derive(Clone, Debug)]
pub struct RequestContext {
    pub tenant: TenantName,
    pub deadline: Instant,
}

impl Pipeline {
    /// Records the result of a background job's request.
    pub fn record_job<T>(&self, job: &Job, subject: &str, result: &Result<T, RequestError>) {
        self.jobs.record_for(job, subject, result);
    }

    /// Executes a write.
    pub async fn write(
        &self,
        ctx: &RequestContext,
        intent: Intent,
    ) -> Result<Applied, RequestError> {
        let member = requests::RequestTarget {
            store: &self.store,
            replica: &self.replica,
            clock: &self.clock,
        };
        requests::execute(member, ctx.tenant.as_str(), intent, None, ctx.deadline).await
    }

    /// Answers a read of the tenant `default`, which has the settings of the cluster.
    pub fn read<R: Read>(
        &self,
        _: &RequestContext,
        read: &R,
        _: Consistency,
    ) -> Ready<Result<Answer<R::Answer>, RequestError>> {
        let tenant = self.store.tenant(TenantId::DEFAULT);
        let answered = match tenant {
            Some(tenant) => {
                answer(Call::new(&tenant.view(), &Principal::System, super::authn::unix_ms()), read)
                    .map_err(Into::into)
            }
            None => Err(EtcdError::NoTenant.into()),
        };
        std::future::ready(answered)
    }

    /// The halt of automation in the whole cluster.
    pub fn cluster_halt(&self) -> Option<Halt> {
        let settings = self.store.tenant(TenantId::DEFAULT)?.view();
        halt::current(&settings, Scope::Cluster).ok().flatten()
    }

    /// Executes an operation on the cluster. The simulated members have no journal for its audit record.
    pub async fn audited_operation<T>(
        &self,
        _: &RequestContext,
        _: AuditAction,
        _: Verb,
        _: String,
        work: impl Future<Output = Result<T, RequestError>>,
    ) -> Result<T, RequestError> {
        work.await
    }

    /// The context for requests of the cluster itself.
    pub fn system_context(&self, tenant: TenantName) -> RequestContext {
        RequestContext { tenant, deadline: Instant::now() + self.settings.request_timeout() }
    }
}
