//! Members of the cluster: list, add, promote, update, remove, and move the leadership.

use meridian_api::etcdserverpb as wire;
use meridian_api::etcdserverpb::{cluster_methods, maintenance_methods};
use meridian_api::v1 as api;

use crate::connect::{Call, Client, Destination};
use crate::error::{Error, Kind, Result};

/// A member of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// The member id.
    pub id: u64,
    /// The name. Until the member has started for the first time, the one for which it was added, or empty.
    pub name: String,
    /// URLs for other members.
    pub peer_urls: Vec<String>,
    /// URLs for clients. Empty until the member has started for the first time.
    pub client_urls: Vec<String>,
    /// Whether the member is a learner, which has no vote.
    pub is_learner: bool,
}

/// The members of the cluster, after a change if there was one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Membership {
    /// The cluster id.
    pub cluster_id: u64,
    /// The new member, after [`Client::member_add`].
    pub added: Option<Member>,
    /// All members.
    pub members: Vec<Member>,
}

impl Membership {
    fn of(header: Option<wire::ResponseHeader>, members: Vec<wire::Member>) -> Self {
        Self {
            cluster_id: header.map_or(0, |header| header.cluster_id),
            added: None,
            members: members.into_iter().map(member).collect(),
        }
    }
}

fn member(member: wire::Member) -> Member {
    let is_started = !member.name.is_empty();
    Member {
        id: member.id,
        name: if is_started { member.name } else { member.planned_name },
        peer_urls: member.peer_ur_ls,
        client_urls: member.client_ur_ls,
        is_learner: member.is_learner,
    }
}

impl Client {
    /// Lists the members, sorted by id. The read is linearizable if the server supports it.
    pub async fn members(&self) -> Result<Membership> {
        let request = wire::MemberListRequest { linearizable: true };
        let answer =
            self.call(Call::read("member list"), request, cluster_methods::MEMBER_LIST).await?;
        Ok(Membership::of(answer.header, answer.members))
    }

    /// Adds a member that other members reach at `peer_urls`, as a voter or a learner.
    pub async fn member_add(&self, peer_urls: Vec<String>, is_learner: bool) -> Result<Membership> {
        self.member_add_named("", peer_urls, is_learner).await
    }

    /// As [`Client::member_add`]. [`Client::members`] returns the member with this name already before it has started; etcd ignores it.
    pub async fn member_add_named(
        &self,
        name: &str,
        peer_urls: Vec<String>,
        is_learner: bool,
    ) -> Result<Membership> {
        let name = name.to_owned();
        let request = wire::MemberAddRequest { peer_ur_ls: peer_urls, is_learner, name };
        let answer =
            self.call(Call::change("member add"), request, cluster_methods::MEMBER_ADD).await?;
        let membership = Membership::of(answer.header, answer.members);
        Ok(Membership { added: answer.member.map(member), ..membership })
    }

    /// As [`Client::member_add`], for a member that must run in a region and zone; empty means any. If the member runs
    /// elsewhere, it gets no data. Meridian only.
    pub async fn member_add_in(
        &self,
        region: &str,
        zone: &str,
        peer_urls: Vec<String>,
        is_learner: bool,
    ) -> Result<Membership> {
        self.member_add_named_in("", region, zone, peer_urls, is_learner).await
    }

    /// As [`Client::member_add_in`], with a name as [`Client::member_add_named`].
    pub async fn member_add_named_in(
        &self,
        name: &str,
        region: &str,
        zone: &str,
        peer_urls: Vec<String>,
        is_learner: bool,
    ) -> Result<Membership> {
        let request = api::AddMemberRequest {
            peer_urls,
            learner: is_learner,
            region: region.to_owned(),
            zone: zone.to_owned(),
            name: name.to_owned(),
        };
        let call = Call::change("member add");
        let answer = self.call(call, request, api::cluster_methods::ADD_MEMBER).await?;
        let member = |member: api::ClusterMember| Member {
            is_learner: member.role() == api::Role::Learner,
            id: member.id,
            name: member.name,
            peer_urls: member.peer_urls,
            client_urls: member.client_urls,
        };
        let members: Vec<Member> = answer.members.into_iter().map(member).collect();
        Ok(Membership {
            cluster_id: answer.cluster_id,
            added: members.iter().find(|member| member.id == answer.id).cloned(),
            members,
        })
    }

    /// Removes a member permanently. Its id is never used again.
    pub async fn member_remove(&self, id: u64) -> Result<Membership> {
        let request = wire::MemberRemoveRequest { id };
        let call = Call::change("member remove");
        let answer = self.call(call, request, cluster_methods::MEMBER_REMOVE).await?;
        Ok(Membership::of(answer.header, answer.members))
    }

    /// Changes the peer URLs of a member.
    pub async fn member_update(&self, id: u64, peer_urls: Vec<String>) -> Result<Membership> {
        let request = wire::MemberUpdateRequest { id, peer_ur_ls: peer_urls };
        let call = Call::change("member update");
        let answer = self.call(call, request, cluster_methods::MEMBER_UPDATE).await?;
        Ok(Membership::of(answer.header, answer.members))
    }

    /// Makes a learner that has caught up a voter.
    pub async fn member_promote(&self, id: u64) -> Result<Membership> {
        let request = wire::MemberPromoteRequest { id };
        let call = Call::change("member promote");
        let answer = self.call(call, request, cluster_methods::MEMBER_PROMOTE).await?;
        Ok(Membership::of(answer.header, answer.members))
    }

    /// Transfers the leadership to the member `id`. The client's endpoints must include the leader, because only the
    /// leader can transfer the leadership.
    pub async fn move_leader(&self, id: u64) -> Result<()> {
        let mut leader = None;
        for (endpoint, status) in self.statuses().await {
            match status {
                Ok(status) if status.member_id == id && status.leader_id == id => return Ok(()),
                Ok(status) if status.is_leader() => leader = Some(endpoint),
                _ => {}
            }
        }
        let Some(leader) = leader else {
            let text = "none of the endpoints belongs to the leader; add the leader's endpoint";
            return Err(Error::of(Kind::Unavailable, "move leader", text));
        };
        let leader = self.member_at("move leader", &leader)?;
        let request = wire::MoveLeaderRequest { target_id: id };
        let call = Call::change("move leader").to(Destination::Member(leader));
        self.call(call, request, maintenance_methods::MOVE_LEADER).await?;
        Ok(())
    }
}
