//! The server's part in [`meridian_tasks`]: their requests take the same path as those of clients.

use std::time::Duration;

use futures::future::BoxFuture;
use meridian_raft::Replica;
use meridian_storage::store::Store;
use meridian_store::access::verb::Verb;
use meridian_store::answer::Answer;
use meridian_store::audit::record::AuditAction;
use meridian_store::command::Applied;
use meridian_store::host::HostState;
use meridian_store::intent::Intent;
use meridian_store::query::Read;
use meridian_store::rejection::Rejection;
use meridian_tasks::jobs::{Job, Jobs};
use meridian_tasks::{Context, LocalMember};

use crate::authn::unix_ms;
use crate::host_records::HostRecords;
use crate::pipeline::{Consistency, Pipeline, RequestContext};
use crate::status::{EtcdError, RequestError};

impl LocalMember for Pipeline {
    type Error = RequestError;

    fn id(&self) -> u64 {
        self.ids.member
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
        self.cluster_halt().is_some()
    }

    fn request_timeout(&self) -> Duration {
        self.settings.request_timeout()
    }

    fn election_timeout(&self) -> Duration {
        self.settings.election_timeout()
    }

    fn unix_ms(&self) -> u64 {
        unix_ms()
    }

    fn read<'a, R: Read>(
        &'a self,
        ctx: &'a Context,
        read: &'a R,
    ) -> BoxFuture<'a, Result<Answer<R::Answer>, Self::Error>> {
        let ctx = self.task_context(ctx);
        Box::pin(async move { Pipeline::read(self, &ctx, read, Consistency::Serializable).await })
    }

    fn write<'a>(
        &'a self,
        ctx: &'a Context,
        intent: Intent,
    ) -> BoxFuture<'a, Result<Applied, Self::Error>> {
        let ctx = self.task_context(ctx);
        Box::pin(async move { Pipeline::write(self, &ctx, intent).await })
    }

    fn set_host_state(
        &self,
        member: u64,
        state: HostState,
    ) -> BoxFuture<'_, Result<(), Self::Error>> {
        Box::pin(async move { HostRecords::new(self).set_state(member, state).await.map(drop) })
    }

    fn audit_member_change<'a>(
        &'a self,
        ctx: &'a Context,
        description: String,
        change: BoxFuture<'a, Result<(), Self::Error>>,
    ) -> BoxFuture<'a, Result<(), Self::Error>> {
        let ctx = self.task_context(ctx);
        let (action, verb) = (AuditAction::Member, Verb::ClusterMember);
        Box::pin(
            async move { self.audited_operation(&ctx, action, verb, description, change).await },
        )
    }

    fn record_request(&self, job: &Job, result: &Result<(), Self::Error>) {
        self.record_job(job, "", result);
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

impl Pipeline {
    fn task_context(&self, ctx: &Context) -> RequestContext {
        RequestContext { deadline: ctx.deadline, ..self.system_context(ctx.tenant.clone()) }
    }
}
