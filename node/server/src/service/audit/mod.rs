//! The audit service: reads, searches, proves, exports and prunes audit trails.
//!
//! Requests pass a read barrier and then read a consistent view of the local trail on a blocking thread. Each request
//! selects the tree of the tenant or that of the cluster. It needs the permission `audit.read` or `audit.verify` for that
//! tree ([`meridian_store::access::required`]). Streams check the permission again for every message, so they end when it
//! is revoked.

mod export;
mod prove;
mod records;
mod search;
mod tail;

use std::pin::Pin;
use std::sync::Arc;

use futures::Stream;
use meridian_data_plane::service::Answer;
use meridian_member::pipeline::Pipeline;
use meridian_member::request::RequestContext;
use meridian_member::status::RequestError;
use meridian_raft::unavailable::Unavailable;
use meridian_runtime::task;
use meridian_storage::fault::Fault;
use meridian_storage::store::Tenant;
use meridian_store::access::{Action, Operation};
use meridian_store::audit::verifier_key::VerifierKey;
use meridian_store::command::AdminCommand;
use meridian_store::details::Details;
use meridian_store::intent::Intent;
use meridian_store::name::{TenantId, TenantName};
use meridian_store::rejection::Rejection;
use meridian_store::view::ClusterView;
use meridian_store_proto::api::v1 as api;
use meridian_store_proto::api::v1::audit_service_server::AuditService;
use tonic::{Request, Response, Status};

use crate::audit::checkpoints::CheckpointStore;
use crate::audit::journals;
use crate::audit::key::signer_name;
use crate::audit::trees::{Tree, cluster};
use crate::background::retention::prunable_before;

/// A response stream.
type Answers<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

/// The audit service. Cheap to clone.
#[derive(Clone)]
pub struct Trails {
    pipeline: Arc<Pipeline>,
    heads: Arc<CheckpointStore>,
    details: Details,
}

/// A tree with a caller who has the permission to use it.
#[derive(Clone)]
struct AuthorizedTree {
    pipeline: Arc<Pipeline>,
    ctx: RequestContext,
    /// The tenant whose access rules apply.
    home: Arc<Tenant>,
    operation: Operation,
    /// The tenant of the tree; `None` for the tree of the cluster.
    tenant: Option<Arc<Tenant>>,
}

impl AuthorizedTree {
    /// The current tree.
    fn tree(&self) -> Tree {
        match &self.tenant {
            None => cluster(&self.pipeline.store),
            Some(tenant) => Tree {
                tenant: tenant.id(),
                name: tenant.record().name.to_string(),
                trail: tenant.audit(),
            },
        }
    }

    /// Whether the tree still exists.
    fn exists(&self) -> bool {
        self.tenant.as_ref().is_none_or(|tenant| !tenant.is_removed())
    }

    /// Checks by the local access rules that the caller still has the permission.
    fn check(&self) -> Result<(), RequestError> {
        let action = Action::Operate(self.operation);
        Ok(self.pipeline.permits(&self.home, &self.ctx.requester, action)?)
    }
}

impl Trails {
    /// Creates the service. `heads` are the checkpoints that this member has seen.
    pub fn new(pipeline: Arc<Pipeline>, heads: Arc<CheckpointStore>, details: Details) -> Self {
        Self { pipeline, heads, details }
    }

    /// Opens a tree for reading its records.
    async fn open_to_read<T>(
        &self,
        request: &Request<T>,
        cluster: bool,
    ) -> Result<AuthorizedTree, RequestError> {
        let operation = if cluster { Operation::ClusterAuditRead } else { Operation::AuditRead };
        self.open(request, cluster, operation).await
    }

    /// Opens a tree for proofs.
    async fn open_to_verify<T>(
        &self,
        request: &Request<T>,
        cluster: bool,
    ) -> Result<AuthorizedTree, RequestError> {
        let operation =
            if cluster { Operation::ClusterAuditVerify } else { Operation::AuditVerify };
        self.open(request, cluster, operation).await
    }

    async fn open<T>(
        &self,
        request: &Request<T>,
        cluster: bool,
        operation: Operation,
    ) -> Result<AuthorizedTree, RequestError> {
        let mut ctx = self.pipeline.context(request)?;
        let mut confirmed = false;
        let tenant = self.pipeline.tenant_confirming(&ctx, &mut confirmed).await?;
        // The access rules of the tenant `default` apply to the cluster.
        let home = if cluster {
            let default = self.pipeline.store.tenant(TenantId::DEFAULT);
            default.ok_or(Unavailable::Stopped)?
        } else {
            Arc::clone(&tenant)
        };
        let action = Action::Operate(operation);
        self.pipeline.permit(&ctx, &home, action).await?;
        self.pipeline.barrier(&ctx).await?;
        self.pipeline.authenticate_for_stream(&mut ctx);
        Ok(AuthorizedTree {
            pipeline: Arc::clone(&self.pipeline),
            ctx,
            home,
            operation,
            tenant: (!cluster).then_some(tenant),
        })
    }

    /// The current and former public keys for checkpoints of this cluster, as text.
    fn keys(&self) -> Vec<String> {
        let cluster = self.pipeline.ids.cluster;
        let signers = self.pipeline.store.cluster().signers();
        signers
            .into_iter()
            .map(|(member, public)| {
                let name = signer_name(cluster, member);
                VerifierKey { name, public }.to_string()
            })
            .collect()
    }

    /// The known checkpoints of a tree with sizes in a range, as signed notes, smallest first. They are those that this
    /// member has seen, and the newest one of the replicated state.
    fn checkpoints(&self, tree: &Tree, from: u64, to: u64) -> Vec<(u64, String)> {
        let mut held = self.heads.between(tree.tenant, from, to);
        if let Some(newest) = tree.trail.checkpoint()
            && (from..=to).contains(&newest.size)
            && held.last().is_none_or(|(size, _)| *size < newest.size)
            && let Ok(note) = String::from_utf8(newest.note.to_vec())
        {
            held.push((newest.size, note));
        }
        held
    }
}

/// Runs a read of the version store on a thread that may block.
async fn read_blocking<T: Send + 'static>(
    read: impl FnOnce() -> Result<T, Fault> + Send + 'static,
) -> Result<T, RequestError> {
    Ok(task::spawn_blocking(read).await??)
}

/// The error for a number outside the valid range.
fn out_of_range(given: u64, least: u64, most: u64) -> RequestError {
    Rejection::AuditOutOfRange { given, least, most }.into()
}

#[meridian_macros::async_service]
impl AuditService for Trails {
    type TailStream = Answers<api::AuditTailResponse>;
    type ExportStream = Answers<api::AuditExportResponse>;

    async fn tail(&self, request: Request<api::AuditTailRequest>) -> Answer<Self::TailStream> {
        let opened = self.open_to_read(&request, request.get_ref().cluster).await?;
        Ok(Response::new(tail::stream(opened, request.into_inner())))
    }

    async fn search(
        &self,
        request: Request<api::AuditSearchRequest>,
    ) -> Answer<api::AuditSearchResponse> {
        let opened = self.open_to_read(&request, request.get_ref().cluster).await?;
        let page = search::page(&opened, request.get_ref()).await?;
        Ok(Response::new(page))
    }

    async fn records(
        &self,
        request: Request<api::AuditRecordsRequest>,
    ) -> Answer<api::AuditRecordsResponse> {
        let opened = self.open_to_read(&request, request.get_ref().cluster).await?;
        let page = records::page(&opened, request.get_ref(), self.details).await?;
        Ok(Response::new(page))
    }

    async fn prove(
        &self,
        request: Request<api::AuditProveRequest>,
    ) -> Answer<api::AuditProveResponse> {
        let opened = self.open_to_verify(&request, request.get_ref().cluster).await?;
        let proof = self.proof(&opened, *request.get_ref()).await?;
        Ok(Response::new(proof))
    }

    async fn consistency(
        &self,
        request: Request<api::AuditConsistencyRequest>,
    ) -> Answer<api::AuditConsistencyResponse> {
        let opened = self.open_to_verify(&request, request.get_ref().cluster).await?;
        let proof = prove::consistency(&opened, *request.get_ref()).await?;
        Ok(Response::new(proof))
    }

    async fn checkpoints(
        &self,
        request: Request<api::AuditCheckpointsRequest>,
    ) -> Answer<api::AuditCheckpointsResponse> {
        let opened = self.open_to_verify(&request, request.get_ref().cluster).await?;
        let held = self.checkpoint_overview(&opened, request.get_ref().from);
        Ok(Response::new(held))
    }

    async fn export(
        &self,
        request: Request<api::AuditExportRequest>,
    ) -> Answer<Self::ExportStream> {
        let opened = self.open_to_read(&request, request.get_ref().cluster).await?;
        let stream = self.file(opened, request.into_inner()).await?;
        Ok(Response::new(stream))
    }

    async fn prune(
        &self,
        request: Request<api::AuditPruneRequest>,
    ) -> Answer<api::AuditPruneResponse> {
        let mut ctx = self.pipeline.context(&request)?;
        let api::AuditPruneRequest { before, cluster } = request.into_inner();
        if cluster {
            ctx.tenant = TenantName::new(TenantName::DEFAULT)?;
        }
        let tenant = self.pipeline.tenant(&ctx).await?;
        let intent = Intent::Admin(AdminCommand::AuditPrune { cluster, before });
        let action = Action::Write(&intent);
        self.pipeline.permit(&ctx, &tenant, action).await?;
        let opened = AuthorizedTree {
            pipeline: Arc::clone(&self.pipeline),
            ctx,
            home: Arc::clone(&tenant),
            operation: Operation::AuditRead,
            tenant: (!cluster).then_some(tenant),
        };
        // The barrier ensures that the positions of the sinks are current.
        self.pipeline.barrier(&opened.ctx).await?;
        let progress = self.pipeline.store.cluster().sink_progress();
        let sinks = &self.pipeline.settings.audit.sinks;
        let (bound, held_by) = prunable_before(&opened.tree(), sinks, &progress);
        if before > bound {
            let by = held_by.map_or("its next signed checkpoint", |sink| sink).to_owned();
            return Err(Rejection::AuditPruneHeld { before: bound, by }.into());
        }
        let revision = self.pipeline.write(&opened.ctx, intent).await?.revision;
        let oldest = opened.tree().trail.oldest_body();
        Ok(Response::new(api::AuditPruneResponse { oldest, revision }))
    }

    async fn gaps(
        &self,
        request: Request<api::AuditGapsRequest>,
    ) -> Answer<api::AuditGapsResponse> {
        let opened = self.open_to_read(&request, request.get_ref().cluster).await?;
        Ok(Response::new(self.gap_overview(&opened)))
    }

    async fn acknowledge_gaps(
        &self,
        request: Request<api::AuditAcknowledgeGapsRequest>,
    ) -> Answer<api::AuditAcknowledgeGapsResponse> {
        let mut ctx = self.pipeline.context(&request)?;
        ctx.tenant = TenantName::new(TenantName::DEFAULT)?;
        // Each journal is a write of its own, and a repeated request finds those that are left.
        ctx.request_id = None;
        let reason = request.into_inner().reason;
        let gap = |node, incarnation| {
            Intent::Admin(AdminCommand::AuditGap { node, incarnation, reason: (*reason).into() })
        };
        let tenant = self.pipeline.tenant(&ctx).await?;
        self.pipeline.permit(&ctx, &tenant, Action::Write(&gap(0, 0))).await?;

        // A member that lags must not take the journal of a new member for a lost one.
        self.pipeline.barrier(&ctx).await?;
        let mut response = api::AuditAcknowledgeGapsResponse::default();
        for journal in journals::lost(&self.pipeline) {
            let written = self.pipeline.write(&ctx, gap(journal.node, journal.incarnation)).await?;
            response.revision = written.revision;
            response.journals.push(prove::show_journal(journal, true));
        }
        Ok(Response::new(response))
    }
}
