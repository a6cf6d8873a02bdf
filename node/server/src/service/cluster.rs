//! The cluster service: the status of a member and its cluster, and new members.
//!
//! The status comes from local state, also without a leader ([`LocalStatus`]). [`overview`] collects that of all members.

use std::sync::Arc;
use std::time::Instant;

use meridian_data_plane::service::{Answer, etcd};
use meridian_member::authn::{Requester, unix_ms};
use meridian_member::context::staleness_ms;
use meridian_member::host_records::HostRecords;
use meridian_member::pipeline::Pipeline;
use meridian_member::shortage::{Limit, Shortage};
use meridian_member::status::RequestError;
use meridian_member::tls::expiry;
use meridian_member::{directory, metering, version, writability};
use meridian_raft::{Location, NewMember, Peer, Unavailable, identity};
use meridian_runtime::task;
use meridian_storage::store;
use meridian_store::access::verb::Verb;
use meridian_store::access::{Action, Operation};
use meridian_store::audit::record::AuditAction;
use meridian_store::command::MemberRecord;
use meridian_store::intent::Intent;
use meridian_store::level;
use meridian_store::name::{TenantId, TenantName};
use meridian_store::placement::{self, PlacementRejection};
use meridian_store::query::Tenants;
use meridian_store::rejection::Rejection;
use meridian_store::replacement::ReplaceCluster;
use meridian_store::text::excerpt;
use meridian_store::view::ClusterView;
use meridian_store_proto::api::v1::cluster_service_server::ClusterService;
use meridian_store_proto::api::v1::{
    ActivateClusterRequest, ActivateClusterResponse, AddMemberRequest, AddMemberResponse,
    ClusterHost, ClusterMember, ClusterOverviewRequest, ClusterOverviewResponse,
    ClusterStatusRequest, ClusterStatusResponse, FailingJob, FinishUpgradeRequest,
    FinishUpgradeResponse, GrowthForecast, Position, Role, SpaceWarning, StateDigest,
};
use tonic::{Request, Response};

use crate::background::{growth, upgrade};
use crate::feature::Setup;
use crate::production;
use crate::service::overview;

pub struct Cluster {
    pipeline: Arc<Pipeline>,
    local: Arc<LocalStatus>,
}

impl Cluster {
    pub fn new(pipeline: Arc<Pipeline>, local: Arc<LocalStatus>) -> Self {
        Self { pipeline, local }
    }
}

/// The status of this member.
pub struct LocalStatus {
    pub pipeline: Arc<Pipeline>,
    began: Instant,
}

impl LocalStatus {
    pub fn of(member: &Setup) -> Arc<Self> {
        Arc::new(Self { pipeline: member.pipeline(), began: member.started })
    }

    /// All members, as this member knows them.
    pub fn members(&self, status: &meridian_raft::Status) -> Vec<ClusterMember> {
        let published = self.pipeline.store.cluster().members();
        let own = (status.id, self.pipeline.settings.as_ref());
        let mut members: Vec<ClusterMember> = status
            .members
            .iter()
            .map(|peer| {
                let record = published.iter().find(|record| record.id == peer.id);
                let mut member = cluster_member(peer, record, status.leader);
                if member.id == own.0 {
                    // The member may not have published its record yet.
                    own.1.name.clone_into(&mut member.name);
                    own.1.region.clone_into(&mut member.region);
                    own.1.zone.clone_into(&mut member.zone);
                    member.version = version::with_commit();
                }
                member
            })
            .collect();
        members.sort_by_key(|member| member.id);
        members
    }

    /// Reads the status from the state of this member. `sees_tenants`: its faults may name one.
    pub async fn read(&self, sees_tenants: bool) -> Result<ClusterStatusResponse, RequestError> {
        let status = self.pipeline.replica.status();
        let members = self.members(&status);
        let recent: Vec<StateDigest> = self.pipeline.store.digests().iter().map(digest).collect();
        let pipeline = Arc::clone(&self.pipeline);
        let from_files = task::spawn_blocking(move || status_from_files(&pipeline)).await?;
        let mut errors = etcd::maintenance::errors(&self.pipeline, status.leader.is_some());
        if status.has_lost_writes {
            errors.push(Unavailable::LostWrites.hint().into());
        } else if status.fenced {
            errors.push(Unavailable::Fenced.to_string());
        }
        let cluster = self.pipeline.store.cluster();
        let applied = Position { term: status.applied.term, index: status.applied.index };
        Ok(ClusterStatusResponse {
            cluster_id: status.cluster_id,
            member: members.iter().find(|member| member.id == status.id).cloned(),
            etcd_version: version::ETCD.into(),
            leader_id: status.leader.unwrap_or(0),
            term: status.term,
            last_index: status.last_index,
            committed_index: status.commit_index,
            applied: Some(applied),
            digest: recent.last().copied(),
            recent_digests: recent,
            memory_bytes: metering::resident_bytes(),
            uptime_seconds: self.began.elapsed().as_secs(),
            errors,
            blocker: writability::blockers(&self.pipeline).into_iter().next().map(Into::into),
            faults: writability::faults(&self.pipeline, sees_tenants)
                .into_iter()
                .map(Into::into)
                .collect(),
            members,
            hosts: hosts(&self.pipeline),
            failing_jobs: failing_jobs(&self.pipeline, false),
            epoch: cluster.epoch().number,
            muted: cluster.is_muted(),
            development: self.pipeline.settings.is_started_by_dev(),
            staleness_ms: self.pipeline.data_age().map(staleness_ms),
            max_rules_age_ms: self.pipeline.settings.max_rules_age().as_millis() as u64,
            disk_full: status.full_disks.contains(&status.id),
            clock_ahead_ms: status.clock.ahead_ms,
            clock_differs: status.clock.is_suspicious(),
            cluster_id_hex: format!("{:x}", status.cluster_id),
            leader_id_hex: status.leader.map(|leader| format!("{leader:x}")).unwrap_or_default(),
            ..from_files
        })
    }
}

/// Whether a caller may learn the names of tenants.
pub(super) fn sees_tenants(pipeline: &Pipeline, requester: &Requester) -> bool {
    let rules = pipeline.store.tenant(TenantId::DEFAULT);
    rules.is_some_and(|rules| pipeline.permits(&rules, requester, Action::Read(&Tenants)).is_ok())
}

/// The parts of the status that need the disk.
fn status_from_files(pipeline: &Pipeline) -> ClusterStatusResponse {
    growth::measure_quotas(pipeline);
    let full = pipeline.growth.full().map(|full| GrowthForecast {
        full_unix_ms: unix_ms() + full.after.as_millis() as u64,
        bytes_per_day: full.bytes_per_day,
        problem: growth::describe(full),
        next_step: growth::next_step(full.space).into(),
    });
    ClusterStatusResponse {
        disk_bytes: directory::total_size_bytes(&pipeline.settings.data_dir()),
        certificate_expires_unix_ms: expiry::first_ms(&pipeline.settings),
        missing: production::missing(pipeline),
        upgrade: Some(upgrade::status(pipeline)),
        audit_trail_bytes: growth::tenants(pipeline).audit_bytes,
        full,
        ..ClusterStatusResponse::default()
    }
}

/// These are not among the errors of etcd's status: tools restart a member with such an error, and a
/// member whose key is gone must keep running.
fn failing_jobs(pipeline: &Pipeline, sees_tenants: bool) -> Vec<FailingJob> {
    // A member that has just joined must not look complete until its next periodic check.
    crate::background::failures::check_audit_parts(pipeline);

    let jobs = pipeline.failing_jobs().into_iter().map(|failing| FailingJob {
        name: failing.job.name.into(),
        problem: failing.job.problem.into(),
        cause: failing.cause(sees_tenants).into(),
        next_step: failing.job.next_step.into(),
        since_unix_ms: unix_ms().saturating_sub(failing.duration.as_millis() as u64),
    });
    jobs.collect()
}

/// The most urgent shortages of space.
pub(super) fn space_warnings(pipeline: &Pipeline, sees_tenants: bool) -> Vec<SpaceWarning> {
    const WARNINGS_MAX: usize = 10;

    let all = pipeline.growth.shortages.lock();
    let visible =
        all.iter().take(WARNINGS_MAX).filter(|it| sees_tenants || it.limit == Limit::Store);
    let warnings = visible.filter_map(|shortage| {
        let Shortage { limit, used_percent, tenant, content, content_percent, .. } = shortage;
        let part = format!("{content_percent} % for {}", content.name());
        let problem = match limit {
            Limit::Store if sees_tenants => {
                format!("the store uses {used_percent} % of its quota: {part} of tenant {tenant}")
            }
            Limit::Store => format!(
                "the store uses {used_percent} % of its quota, above all for {}",
                content.name()
            ),
            // It is more than a warning, so the verdict has it.
            Limit::Share => return None,
            Limit::TenantBytes => {
                format!("tenant {tenant} uses {used_percent} % of its quota of bytes: {part}")
            }
            Limit::TenantKeys => {
                format!("tenant {tenant} uses {used_percent} % of its quota of keys: {part}")
            }
        };
        let tenant = if *limit == Limit::Store { String::new() } else { tenant.to_string() };
        Some(SpaceWarning {
            tenant,
            used_percent: *used_percent,
            problem,
            next_step: shortage.next_step(),
        })
    });
    warnings.collect()
}

/// The records of the hosts, with a removal that the leader has not recorded yet.
fn hosts(pipeline: &Pipeline) -> Vec<ClusterHost> {
    let stored = pipeline.store.cluster().hosts();
    let current = HostRecords::new(pipeline).current(&stored).filter(|_| stored.version > 0);
    let records = current.map_or_else(|| stored.records.clone(), |hosts| hosts.records);
    let hosts = records.into_iter().map(|host| ClusterHost {
        retired: host.is_retired(),
        member_id_hex: format!("{:x}", host.member),
        name: host.name,
        peer_urls: host.peer_urls,
        region: host.region,
        zone: host.zone,
        learner: host.is_learner,
    });
    hosts.collect()
}

fn cluster_member(
    peer: &Peer,
    record: Option<&MemberRecord>,
    leader: Option<u64>,
) -> ClusterMember {
    let role = match leader {
        Some(leader) if leader == peer.id => Role::Leader,
        _ if peer.learner => Role::Learner,
        Some(_) => Role::Follower,
        None => Role::Unspecified,
    };
    ClusterMember {
        id: peer.id,
        id_hex: format!("{:x}", peer.id),
        name: peer.any_name().to_owned(),
        role: role.into(),
        peer_urls: peer.peer_urls.clone(),
        client_urls: peer.client_urls.clone(),
        region: peer.region.clone(),
        zone: peer.zone.clone(),
        version: record
            .map(|record| level::without_level(&record.version).to_owned())
            .unwrap_or_default(),
    }
}

/// Checks whether a member may be added for a location: policies must be able to name it, and the data of every tenant may
/// be stored there.
fn check_location(cluster: &dyn ClusterView, location: &Location) -> Result<(), Rejection> {
    let names = [&location.region, &location.zone];
    let mut names = names.into_iter().filter(|name| !name.is_empty());
    if let Some(name) = names.find(|name| !placement::is_name(name)) {
        let given = excerpt(name).into();
        return Err(PlacementRejection::InvalidName { given }.into());
    }
    let (level, needed) = (cluster.level(), level::LOCATIONS);
    if level < needed && *location != Location::default() {
        return Err(Rejection::LevelTooLow { level, needed });
    }
    cluster.check_residency(&location.region)
}

fn digest(digest: &store::Digest) -> StateDigest {
    StateDigest { applied_index: digest.applied.index, digest: digest.hash }
}

#[meridian_macros::async_service]
impl ClusterService for Cluster {
    async fn status(
        &self,
        request: Request<ClusterStatusRequest>,
    ) -> Answer<ClusterStatusResponse> {
        let (headers, extensions) = (request.metadata().as_ref(), request.extensions());
        let ctx = self.pipeline.read_context(headers, extensions)?;
        // Requires a permission, because it shows more than etcd's status: peer URLs and state digests.
        let operation = Operation::MemberShow;
        self.pipeline.permit_operation(&ctx, operation).await?;

        let sees_tenants = sees_tenants(&self.pipeline, &ctx.requester);
        let mut status = self.local.read(sees_tenants).await?;
        if sees_tenants {
            production::name_tokens(&self.pipeline, &ctx.requester, &mut status.missing);
        }
        let space_warnings = space_warnings(&self.pipeline, sees_tenants);
        let failing_jobs = failing_jobs(&self.pipeline, sees_tenants);
        let history = super::history_reach::status(&self.pipeline, sees_tenants);
        Ok(Response::new(ClusterStatusResponse { space_warnings, failing_jobs, history, ..status }))
    }

    async fn overview(
        &self,
        request: Request<ClusterOverviewRequest>,
    ) -> Answer<ClusterOverviewResponse> {
        let (headers, extensions) = (request.metadata().as_ref(), request.extensions());
        let ctx = self.pipeline.read_context(headers, extensions)?;
        let operation = Operation::MemberShow;
        self.pipeline.permit_operation(&ctx, operation).await?;
        let sees_tenants = sees_tenants(&self.pipeline, &ctx.requester);
        Ok(Response::new(overview::collect(&self.local, *request.get_ref(), sees_tenants).await))
    }

    async fn activate(
        &self,
        request: Request<ActivateClusterRequest>,
    ) -> Answer<ActivateClusterResponse> {
        let mut ctx = self.pipeline.context(&request)?;
        // The settings of the cluster, and the permissions on it, are in this tenant.
        ctx.tenant = TenantName::new(TenantName::DEFAULT)?;
        let own = self.pipeline.ids.cluster;
        let activate = match request.get_ref().replaced_cluster_id {
            0 => Intent::Activate,
            lost => Intent::feature(ReplaceCluster { own, lost }),
        };
        let revision = self.pipeline.write(&ctx, activate).await?.revision;
        let epoch = self.pipeline.store.cluster().epoch().number;
        Ok(Response::new(ActivateClusterResponse { epoch, revision }))
    }

    async fn finish_upgrade(
        &self,
        request: Request<FinishUpgradeRequest>,
    ) -> Answer<FinishUpgradeResponse> {
        let ctx = self.pipeline.context(&request)?;
        // The permission of etcd's downgrade, which decides the same question.
        self.pipeline.permit_operation(&ctx, Operation::Downgrade).await?;
        // This member may not know that another one was downgraded.
        self.pipeline.barrier(&ctx).await?;
        let raised = upgrade::check(&self.pipeline)?;
        if raised {
            self.pipeline
                .audited_operation(
                    &ctx,
                    AuditAction::Level,
                    Verb::ClusterMaintain,
                    "finish the upgrade".into(),
                    upgrade::finish(&self.pipeline),
                )
                .await?;
        }
        Ok(Response::new(FinishUpgradeResponse { level: level::NEWEST, raised }))
    }

    async fn add_member(&self, request: Request<AddMemberRequest>) -> Answer<AddMemberResponse> {
        let ctx = self.pipeline.context(&request)?;
        let change = Operation::MemberChange;
        self.pipeline.permit_operation(&ctx, change).await?;
        let AddMemberRequest { peer_urls, learner, region, zone, name } = request.into_inner();
        let location = Location { region, zone };
        // This member may not know the newest rules for the regions of data.
        self.pipeline.barrier(&ctx).await?;
        if location != Location::default() {
            self.pipeline.wait_for_level(&ctx, level::LOCATIONS).await;
        }
        check_location(&*self.pipeline.store.cluster(), &location)?;
        let name = etcd::cluster::planned_name(&self.pipeline, &ctx, name).await?;
        let id = identity::random_id();
        let what = format!("add {id:x} at {} for {location}", peer_urls.join(","));
        let replica = &self.pipeline.replica;
        let new = NewMember { id, name, peer_urls, learner, location };
        let added = async { replica.add(new, ctx.deadline).await.map_err(RequestError::from) };
        self.pipeline
            .audited_operation(&ctx, AuditAction::Member, Verb::ClusterMember, what, added)
            .await?;
        let status = replica.status();
        Ok(Response::new(AddMemberResponse {
            cluster_id: status.cluster_id,
            cluster_id_hex: format!("{:x}", status.cluster_id),
            id,
            id_hex: format!("{id:x}"),
            members: self.local.members(&status),
        }))
    }
}
