//! Keeps the records of the hosts up to date with the membership.
//!
//! Any member may write them. A write that is based on older records has no effect, and is planned
//! again.

use std::time::Duration;

use futures::future::BoxFuture;
use meridian_raft::{Delay, Peer, Unavailable};
use meridian_store::command::AdminCommand;
use meridian_store::host::{Host, HostState, Hosts};
use meridian_store::intent::Intent;
use meridian_store::level;
use meridian_store::name::TenantName;
use meridian_store::placement::{HostKind, follow_members, keep_vote_if_voters_changed};
use meridian_store::view::ClusterView as _;
use tokio::time::Instant;

use crate::jobs::Job;
use crate::pipeline::Pipeline;
use crate::status::RequestError;

const JOB: Job = Job::new(
    "host-records",
    "the records of the hosts are outdated",
    "check `meridian status --cluster` for alarms and members that do not answer",
)
.of_leader();

/// Interval of the checks whether a change of the membership is committed.
const POLL: Duration = Duration::from_millis(10);

/// The replicated records of the hosts of the cluster. It has no state of its own, so callers
/// create one where they need it.
#[derive(Clone, Copy)]
pub struct HostRecords<'a> {
    pipeline: &'a Pipeline,
}

impl<'a> HostRecords<'a> {
    pub fn new(pipeline: &'a Pipeline) -> Self {
        Self { pipeline }
    }

    /// Updates the records, and returns them. Until the cluster has their level, they are only
    /// derived from the present members.
    pub fn update(self) -> BoxFuture<'a, Result<Hosts, RequestError>> {
        Box::pin(self.write(None))
    }

    /// As [`HostRecords::update`], with a new state for the host of a member.
    pub fn set_state(
        self,
        member: u64,
        state: HostState,
    ) -> BoxFuture<'a, Result<Hosts, RequestError>> {
        Box::pin(self.write(Some((member, state))))
    }

    /// As [`HostRecords::update`], for callers that need no result: the leader repeats it.
    pub async fn try_update(self) {
        if self.pipeline.store.cluster().level() >= level::HOST_RECORDS {
            self.pipeline.jobs.record(&JOB, &self.update().await);
        }
    }

    /// The records as they follow from the membership, even if they are not written yet. `None`
    /// while the membership is not committed, or is older than the records.
    pub fn current(self, stored: &Hosts) -> Option<Hosts> {
        let (membership_index, peers) = self.pipeline.replica.committed_members()?;
        if membership_index < stored.membership_index {
            return None;
        }

        let members: Vec<Host> = peers.into_iter().map(host_of).collect();
        let kind = if self.pipeline.settings.cluster.transient_hosts {
            HostKind::Transient
        } else {
            HostKind::Lasting
        };
        let records = follow_members(&stored.records, &members, kind);
        Some(Hosts { version: stored.version + 1, membership_index, records })
    }

    async fn write(self, change: Option<(u64, HostState)>) -> Result<Hosts, RequestError> {
        let tenant = TenantName::new(TenantName::DEFAULT)?;
        let deadline = self.pipeline.system_context(tenant.clone()).deadline;
        while Instant::now() < deadline {
            let stored = self.pipeline.store.cluster().hosts();
            let Some(mut hosts) = self.current(&stored) else {
                tokio::time::sleep(POLL).await;
                continue;
            };
            if let Some((member, state)) = change {
                hosts.set_state(member, state);
            }
            keep_vote_if_voters_changed(&stored, &mut hosts);

            if hosts.records == stored.records
                || self.pipeline.store.cluster().level() < level::HOST_RECORDS
            {
                return Ok(hosts);
            }
            let ctx = self.pipeline.system_context(tenant.clone());
            self.pipeline.write(&ctx, Intent::Admin(AdminCommand::HostsSet(hosts))).await?;
        }
        Err(Unavailable::TimedOut(Delay::Plain).into())
    }
}

fn host_of(peer: Peer) -> Host {
    Host {
        member: peer.id,
        name: peer.any_name().to_owned(),
        peer_urls: peer.peer_urls,
        region: peer.region,
        zone: peer.zone,
        is_learner: peer.learner,
        state: HostState::Active,
    }
}
