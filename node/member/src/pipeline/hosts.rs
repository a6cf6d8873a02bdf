//! Keeps the records of the hosts up to date with the membership.
//!
//! Any member may write them. A write that is based on older records has no effect, and is planned
//! again.

use std::time::Duration;

use futures::future::BoxFuture;
use meridian_domain::command::AdminCommand;
use meridian_domain::host::{Host, HostState, Hosts};
use meridian_domain::intent::Intent;
use meridian_domain::level;
use meridian_domain::name::TenantName;
use meridian_domain::placement::{HostKind, follow_members, keep_vote_if_voters_changed};
use meridian_domain::view::ClusterView as _;
use meridian_raft::{Delay, Peer, Unavailable};
use tokio::time::Instant;

use super::Pipeline;
use crate::status::RequestError;

/// Interval of the checks whether a change of the membership is committed.
const POLL: Duration = Duration::from_millis(10);

impl Pipeline {
    /// Updates the records, and returns them. Until the cluster has their level, they are only
    /// derived from the present members.
    pub fn update_hosts(&self) -> BoxFuture<'_, Result<Hosts, RequestError>> {
        Box::pin(self.write_hosts(None))
    }

    /// As [`Pipeline::update_hosts`], with a new state for the host of a member.
    pub fn set_host_state(
        &self,
        member: u64,
        state: HostState,
    ) -> BoxFuture<'_, Result<Hosts, RequestError>> {
        Box::pin(self.write_hosts(Some((member, state))))
    }

    /// As [`Pipeline::update_hosts`], for callers that need no result: the leader repeats it.
    pub async fn try_update_hosts(&self) {
        if self.store.cluster().level() >= level::HOST_RECORDS
            && let Err(error) = self.update_hosts().await
        {
            tracing::debug!(%error, "could not update the records of the hosts");
        }
    }

    /// The records as they follow from the membership, even if they are not written yet. `None`
    /// while the membership is not committed, or is older than the records.
    pub fn current_hosts(&self, stored: &Hosts) -> Option<Hosts> {
        let (membership_index, peers) = self.replica.committed_members()?;
        if membership_index < stored.membership_index {
            return None;
        }

        let members: Vec<Host> = peers.into_iter().map(host_of).collect();
        let kind = if self.settings.cluster.transient_hosts {
            HostKind::Transient
        } else {
            HostKind::Lasting
        };
        let records = follow_members(&stored.records, &members, kind);
        Some(Hosts { version: stored.version + 1, membership_index, records })
    }

    async fn write_hosts(&self, change: Option<(u64, HostState)>) -> Result<Hosts, RequestError> {
        let tenant = TenantName::new(TenantName::DEFAULT)?;
        let deadline = self.system_context(tenant.clone()).deadline;
        while Instant::now() < deadline {
            let stored = self.store.cluster().hosts();
            let Some(mut hosts) = self.current_hosts(&stored) else {
                tokio::time::sleep(POLL).await;
                continue;
            };
            if let Some((member, state)) = change {
                hosts.set_state(member, state);
            }
            keep_vote_if_voters_changed(&stored, &mut hosts);

            if hosts.records == stored.records || self.store.cluster().level() < level::HOST_RECORDS
            {
                return Ok(hosts);
            }
            let ctx = self.system_context(tenant.clone());
            self.write(&ctx, Intent::Admin(AdminCommand::HostsSet(hosts))).await?;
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
