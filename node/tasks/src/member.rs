//! What the tasks need from the member on which they run.

use std::fmt::Display;
use std::time::Duration;

use futures::future::BoxFuture;
use meridian_raft::{MembershipError, Replica, Unavailable};
use meridian_storage::store::Store;
use meridian_store::answer::Answer;
use meridian_store::command::Applied;
use meridian_store::host::HostState;
use meridian_store::intent::Intent;
use meridian_store::name::{InvalidTenantName, TenantName};
use meridian_store::query::Read;
use tokio::time::Instant;

use crate::jobs::{Job, Jobs};

/// A real or simulated member. Every method may be called from any task at any time.
///
/// The futures are boxed, so that the path of requests is not compiled again with each task.
pub trait LocalMember: Send + Sync + 'static {
    /// Why a request failed.
    type Error: Display
        + From<InvalidTenantName>
        + From<MembershipError>
        + From<Unavailable>
        + Send
        + Sync;

    /// The member id in the cluster.
    fn id(&self) -> u64;

    /// The state that the member has applied.
    fn store(&self) -> &Store;

    /// The replication of the log.
    fn replica(&self) -> &Replica;

    /// The background jobs that keep failing.
    fn jobs(&self) -> &Jobs;

    /// Whether this member is the leader, and the current term.
    fn leadership(&self) -> (bool, u64);

    /// Whether automation is halted in the whole cluster.
    fn is_halted(&self) -> bool;

    /// The time that a request may take.
    fn request_timeout(&self) -> Duration;

    /// The time without contact to the leader after which a member starts an election.
    fn election_timeout(&self) -> Duration;

    /// The present time, in milliseconds since 1970.
    fn unix_ms(&self) -> u64;

    /// Answers a read from what this member has applied.
    fn read<'a, R: Read>(
        &'a self,
        ctx: &'a Context,
        read: &'a R,
    ) -> BoxFuture<'a, Result<Answer<R::Answer>, Self::Error>>;

    /// Runs a write until this member has applied it.
    fn write<'a>(
        &'a self,
        ctx: &'a Context,
        intent: Intent,
    ) -> BoxFuture<'a, Result<Applied, Self::Error>>;

    /// Changes the record of a member's host.
    fn set_host_state(
        &self,
        member: u64,
        state: HostState,
    ) -> BoxFuture<'_, Result<(), Self::Error>>;

    /// Writes the audit record of a change of votes or leadership, and then runs the change.
    fn audit_member_change<'a>(
        &'a self,
        ctx: &'a Context,
        description: String,
        change: BoxFuture<'a, Result<(), Self::Error>>,
    ) -> BoxFuture<'a, Result<(), Self::Error>>;

    /// Records the result of a job's request. The member decides which errors are failures.
    fn record_request(&self, job: &Job, result: &Result<(), Self::Error>);

    /// The error for a question about leases that only the leader can answer.
    fn not_lessor() -> Self::Error;

    /// Whether a write failed because all its plans were stale.
    fn is_contended(error: &Self::Error) -> bool;

    /// Whether a write failed because its lease does not exist.
    fn is_lease_missing(error: &Self::Error) -> bool;
}

/// The context of a request of the cluster itself.
pub struct Context {
    pub tenant: TenantName,
    pub deadline: Instant,
}

impl Context {
    /// For a request to a tenant that begins now.
    pub fn new(member: &impl LocalMember, tenant: TenantName) -> Self {
        Self { tenant, deadline: Instant::now() + member.request_timeout() }
    }

    /// The same for the tenant `default`, which has the settings of the cluster.
    pub fn of_cluster(member: &impl LocalMember) -> Result<Self, InvalidTenantName> {
        Ok(Self::new(member, TenantName::new(TenantName::DEFAULT)?))
    }
}
