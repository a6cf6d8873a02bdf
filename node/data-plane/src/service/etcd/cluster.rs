//! The service Cluster: lists members and changes the membership.
//!
//! The replicated log defines the membership. Members publish their names and client URLs when they run, so a member
//! that was added but not started has neither.

use std::sync::Arc;

use futures::future::BoxFuture;
use meridian_member::host_records::HostRecords;
use meridian_member::journal_closing;
use meridian_member::pipeline::Pipeline;
use meridian_member::request::RequestContext;
use meridian_member::status::{EtcdError, RequestError};
use meridian_raft::{Location, MembershipError, NewMember, identity};
use meridian_store::access::verb::Verb;
use meridian_store::access::{Action, Operation};
use meridian_store::audit::record::AuditAction;
use meridian_store::command::AdminCommand;
use meridian_store::host::HostState;
use meridian_store::intent::Intent;
use meridian_store::level;
use meridian_store::view::ClusterView;
use meridian_store_proto::etcdserverpb::{
    Member, MemberAddRequest, MemberAddResponse, MemberListRequest, MemberListResponse,
    MemberPromoteRequest, MemberPromoteResponse, MemberRemoveRequest, MemberRemoveResponse,
    MemberUpdateRequest, MemberUpdateResponse, cluster_server,
};
use tonic::{Request, Response};

use crate::service::Answer;

/// Maximum length of the name for which a member is added.
const NAME_CHARS_MAX: usize = 253;

pub struct Cluster {
    pipeline: Arc<Pipeline>,
}

impl Cluster {
    pub fn new(pipeline: Arc<Pipeline>) -> Self {
        Self { pipeline }
    }

    /// Returns the context if this member is a voter and the caller has the permission.
    async fn authorized_context<T>(
        &self,
        request: &Request<T>,
        operation: Operation,
    ) -> Result<RequestContext, RequestError> {
        let ctx = self.pipeline.context(request)?;
        self.pipeline.permit_operation(&ctx, operation).await?;
        Ok(ctx)
    }

    /// Changes the membership, with an audit record that describes the change. Boxed, because the future is large.
    fn change<'a>(
        &'a self,
        ctx: &'a RequestContext,
        what: String,
        work: BoxFuture<'a, Result<(), MembershipError>>,
    ) -> BoxFuture<'a, Result<(), RequestError>> {
        let work = async { work.await.map_err(RequestError::from) };
        Box::pin(self.pipeline.audited_operation(
            ctx,
            AuditAction::Member,
            Verb::ClusterMember,
            what,
            work,
        ))
    }
}

impl Cluster {
    /// Removes a member, and retires its host. After a recovery, only the host may be left.
    async fn retire(&self, id: u64, ctx: &RequestContext) -> Result<(), RequestError> {
        let pipeline = &self.pipeline;
        let state = pipeline.store.cluster().hosts().of_member(id).map(|host| host.state);
        if state.is_none() {
            HostRecords::new(pipeline).try_update().await;
        }

        match journal_closing::remove(pipeline, id, ctx.deadline).await {
            Ok(()) | Err(MembershipError::NotFound) if state == Some(HostState::Vacant) => {
                HostRecords::new(pipeline).set_state(id, HostState::Retired).await?;
            }
            Ok(()) if id != pipeline.ids.member => HostRecords::new(pipeline).try_update().await,
            result => result?,
        }
        Ok(())
    }

    /// Deletes the published record of a removed member. An error has no consequences, because the record is not
    /// listed.
    async fn forget_member(&self, id: u64, ctx: &RequestContext) {
        let system = self.pipeline.system_context(ctx.tenant.clone());
        let forgotten =
            self.pipeline.write(&system, Intent::Admin(AdminCommand::MemberForget { id }));
        if let Err(refusal) = forgotten.await {
            tracing::info!(
                member = id,
                code = refusal.code(),
                "could not delete the published record of a removed member"
            );
        }
    }
}

/// The name for which a member is added. Empty if older members could not store it: then the member has no name until it starts.
pub async fn planned_name(
    pipeline: &Pipeline,
    ctx: &RequestContext,
    name: String,
) -> Result<String, RequestError> {
    if name.chars().count() > NAME_CHARS_MAX || name.contains([',', '=']) {
        return Err(EtcdError::MemberNameInvalid.into());
    }
    let is_stored = !name.is_empty() && pipeline.wait_for_level(ctx, level::PLANNED_NAMES).await;
    Ok(if is_stored { name } else { String::new() })
}

/// The members, ordered by id.
pub fn members(pipeline: &Pipeline) -> Vec<Member> {
    let published = pipeline.store.cluster().members();
    let place = |id: u64| {
        let record = published.iter().find(|record| record.id == id);
        let place = record.map(|record| (record.region.clone(), record.zone.clone()));
        place.unwrap_or_default()
    };
    let mut members: Vec<Member> = pipeline
        .replica
        .status()
        .members
        .into_iter()
        .map(|peer| {
            let (region, zone) = place(peer.id);
            Member {
                id: peer.id,
                name: peer.name,
                peer_ur_ls: peer.peer_urls,
                client_ur_ls: peer.client_urls,
                is_learner: peer.learner,
                region,
                zone,
                planned_name: peer.planned_name,
            }
        })
        .collect();
    members.sort_by_key(|member| member.id);
    members
}

#[meridian_macros::async_service]
impl cluster_server::Cluster for Cluster {
    async fn member_add(&self, request: Request<MemberAddRequest>) -> Answer<MemberAddResponse> {
        let ctx = self.authorized_context(&request, Operation::MemberChange).await?;
        let MemberAddRequest { peer_ur_ls, is_learner, name } = request.into_inner();
        let new = NewMember {
            id: identity::random_id(),
            name: planned_name(&self.pipeline, &ctx, name).await?,
            peer_urls: peer_ur_ls,
            learner: is_learner,
            location: Location::default(),
        };
        let id = new.id;
        let what = format!("add {id:x} at {}", new.peer_urls.join(","));
        let added = self.pipeline.replica.add(new, ctx.deadline);
        self.change(&ctx, what, added).await?;
        let members = members(&self.pipeline);
        Ok(Response::new(MemberAddResponse {
            header: Some(self.pipeline.header_without_revision()),
            member: members.iter().find(|member| member.id == id).cloned(),
            members,
        }))
    }

    async fn member_remove(
        &self,
        request: Request<MemberRemoveRequest>,
    ) -> Answer<MemberRemoveResponse> {
        let ctx = self.authorized_context(&request, Operation::MemberChange).await?;
        let id = request.into_inner().id;
        let removed = Box::pin(self.retire(id, &ctx));
        let what = format!("remove {id:x}");
        Box::pin(self.pipeline.audited_operation(
            &ctx,
            AuditAction::Member,
            Verb::ClusterMember,
            what,
            removed,
        ))
        .await?;
        // A member that removed itself can no longer write.
        if id != self.pipeline.ids.member {
            self.forget_member(id, &ctx).await;
        }
        Ok(Response::new(MemberRemoveResponse {
            header: Some(self.pipeline.header_without_revision()),
            members: members(&self.pipeline),
        }))
    }

    async fn member_update(
        &self,
        request: Request<MemberUpdateRequest>,
    ) -> Answer<MemberUpdateResponse> {
        let ctx = self.authorized_context(&request, Operation::MemberChange).await?;
        let MemberUpdateRequest { id, peer_ur_ls } = request.into_inner();
        let what = format!("move {id:x} to {}", peer_ur_ls.join(","));
        let moved = self.pipeline.replica.update(id, peer_ur_ls, ctx.deadline);
        self.change(&ctx, what, moved).await?;
        Ok(Response::new(MemberUpdateResponse {
            header: Some(self.pipeline.header_without_revision()),
            members: members(&self.pipeline),
        }))
    }

    async fn member_list(&self, request: Request<MemberListRequest>) -> Answer<MemberListResponse> {
        let ctx = self.pipeline.context(&request)?;
        // Clients use this to discover members, so every authenticated caller of any tenant has the permission. Peer
        // URLs are only visible with a permission on the cluster.
        let tenant = self.pipeline.tenant(&ctx).await?;
        let list = Action::Operate(Operation::MemberList);
        self.pipeline.permit(&ctx, &tenant, list).await?;
        if request.get_ref().linearizable {
            self.pipeline.barrier(&ctx).await?;
        }
        let mut members = members(&self.pipeline);
        if !self.pipeline.may_operate(&ctx, Operation::MemberShow) {
            for member in &mut members {
                member.peer_ur_ls.clear();
            }
        }
        Ok(Response::new(MemberListResponse {
            header: Some(self.pipeline.header_without_revision()),
            members,
        }))
    }

    async fn member_promote(
        &self,
        request: Request<MemberPromoteRequest>,
    ) -> Answer<MemberPromoteResponse> {
        let ctx = self.authorized_context(&request, Operation::MemberChange).await?;
        let id = request.into_inner().id;
        let promoted = self.pipeline.replica.promote(id, ctx.deadline);
        self.change(&ctx, format!("promote {id:x}"), promoted).await?;
        Ok(Response::new(MemberPromoteResponse {
            header: Some(self.pipeline.header_without_revision()),
            members: members(&self.pipeline),
        }))
    }
}
