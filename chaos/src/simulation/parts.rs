//! The simulator's part in [`meridian_tasks`]: a member without authentication, limits and audit
//! records.

use std::time::Duration;

use futures::future::BoxFuture;
use meridian_domain::access::Principal;
use meridian_domain::answer::{Answer, answer};
use meridian_domain::command::{AdminCommand, Applied};
use meridian_domain::host::{HostState, Hosts};
use meridian_domain::incident::halt::{self, Scope};
use meridian_domain::intent::Intent;
use meridian_domain::name::TenantId;
use meridian_domain::query::{Call, Read};
use meridian_domain::rejection::Rejection;
use meridian_raft::Replica;
use meridian_raft::runtime::watch;
use meridian_raft::status::MemberState;
use meridian_storage::store::Store;
use meridian_tasks::jobs::{Job, Jobs};
use meridian_tasks::joining::Joining;
use meridian_tasks::{Context, LocalMember};

use super::request_error::{EtcdError, RequestError};
use super::requests::{RequestTarget, WallClock, execute};

/// The parts of a running member that its background tasks share.
pub struct MemberParts {
    pub id: u64,
    pub store: Store,
    pub replica: Replica,
    pub leadership: watch::Receiver<MemberState>,
    pub election_timeout: Duration,
    pub clock: WallClock,
    pub joining: Joining,
    pub jobs: Jobs,
}

impl MemberParts {
    /// Rejects a client's request while this member is joining.
    pub fn reject_while_joining(&self) -> Result<(), RequestError> {
        if self.joining.rejects_requests() {
            return Err(EtcdError::Joining.into());
        }
        Ok(())
    }
}

impl LocalMember for MemberParts {
    type Error = RequestError;

    fn id(&self) -> u64 {
        self.id
    }

    fn store(&self) -> &Store {
        &self.store
    }

    fn replica(&self) -> &Replica {
        &self.replica
    }

    fn jobs(&self) -> &Jobs {
        &self.jobs
    }

    fn leadership(&self) -> (bool, u64) {
        let state = self.leadership.borrow();
        (state.is_leader, state.term)
    }

    fn is_halted(&self) -> bool {
        self.store.tenant(TenantId::DEFAULT).is_some_and(|tenant| {
            matches!(halt::current(&tenant.view(), Scope::Cluster), Ok(Some(_)))
        })
    }

    fn request_timeout(&self) -> Duration {
        Duration::from_secs(5) + 2 * self.election_timeout
    }

    fn election_timeout(&self) -> Duration {
        self.election_timeout
    }

    fn unix_ms(&self) -> u64 {
        // The time of the run, without the jumps of the clock of this member.
        WallClock::default().unix_ms()
    }

    fn read<'a, R: Read>(
        &'a self,
        ctx: &'a Context,
        read: &'a R,
    ) -> BoxFuture<'a, Result<Answer<R::Answer>, Self::Error>> {
        let answered = match self.store.tenant_named(ctx.tenant.as_str()) {
            Some(tenant) => {
                answer(Call::new(&tenant.view(), &Principal::System, self.unix_ms()), read)
                    .map_err(RequestError::Rejection)
            }
            None => Err(RequestError::Etcd(EtcdError::NoTenant)),
        };
        Box::pin(std::future::ready(answered))
    }

    fn write<'a>(
        &'a self,
        ctx: &'a Context,
        intent: Intent,
    ) -> BoxFuture<'a, Result<Applied, Self::Error>> {
        let member =
            RequestTarget { store: &self.store, replica: &self.replica, clock: &self.clock };
        Box::pin(execute(member, ctx.tenant.as_str(), intent, None, ctx.deadline))
    }

    fn set_host_state(
        &self,
        member: u64,
        state: HostState,
    ) -> BoxFuture<'_, Result<(), Self::Error>> {
        Box::pin(async move {
            let mut hosts = Hosts::clone(&self.store.cluster().hosts());
            hosts.version += 1;
            hosts.set_state(member, state);

            let ctx = Context::of_cluster(self)?;
            self.write(&ctx, Intent::Admin(AdminCommand::HostsSet(hosts))).await.map(drop)
        })
    }

    fn audit_member_change<'a>(
        &'a self,
        _: &'a Context,
        _: String,
        change: BoxFuture<'a, Result<(), Self::Error>>,
    ) -> BoxFuture<'a, Result<(), Self::Error>> {
        // Simulated members have no audit journal.
        change
    }

    fn record_request(&self, job: &Job, result: &Result<(), Self::Error>) {
        self.jobs.record(job, result);
    }

    fn not_lessor() -> Self::Error {
        EtcdError::NotPrimaryLessor.into()
    }

    fn is_contended(error: &Self::Error) -> bool {
        matches!(error, RequestError::Etcd(EtcdError::Contended { .. }))
    }

    fn is_lease_missing(error: &Self::Error) -> bool {
        matches!(error, RequestError::Rejection(Rejection::LeaseNotFound))
    }
}
