//! The service Maintenance: status, alarms, hashes, snapshots and transfer of leadership.
//!
//! Status and hashes are read from local state, also without a leader. [`super::snapshot`] creates and sends snapshots.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures::Stream;
use meridian_member::epoch::MUTED_NOTICE;
use meridian_member::pipeline::assurance::Contact;
use meridian_member::pipeline::{Consistency, Pipeline};
use meridian_member::request::RequestContext;
use meridian_member::status::{EtcdError, RequestError};
use meridian_member::turns::{Turn, Turns};
use meridian_member::writability::{self, Kind};
use meridian_member::{stale, version};
use meridian_raft::{Agreement, ClockStatus, Unavailable};
use meridian_runtime::task;
use meridian_storage::store::Tenant;
use meridian_store::access::verb::Verb;
use meridian_store::access::{Action, Operation};
use meridian_store::audit::record::AuditAction;
use meridian_store::command::{AdminCommand, AlarmKind, Reply};
use meridian_store::intent::Intent;
use meridian_store::key::{KeyRange, Space};
use meridian_store::kv::Range;
use meridian_store::name::TenantId;
use meridian_store::rejection::Rejection;
use meridian_store::view::ClusterView;
use meridian_store::{limits, query};
use meridian_store_proto::etcdserverpb as pb;
use meridian_store_proto::etcdserverpb::alarm_request::AlarmAction;
use meridian_store_proto::etcdserverpb::downgrade_request::DowngradeAction;
use meridian_store_proto::etcdserverpb::maintenance_server;
use tokio::sync::Semaphore;
use tonic::{Request, Response, Status};

use crate::service::etcd::alarms::{alarm_name, all_alarms};
use crate::service::etcd::snapshot::{Format, OutgoingSnapshot};
use crate::service::{Answer, probe};

/// Maximum number of alarms for ids that are not members, so that requests cannot grow the state without limit.
const FOREIGN_ALARMS_MAX: usize = limits::MEMBERS_MAX;

/// Maximum number of snapshots that one tenant and all tenants download at the same time. Each occupies disk space.
const DOWNLOADS_MAX: (usize, usize) = (2, 8);

/// How long a download waits for others, which may take days over a slow connection.
const DOWNLOAD_WAIT_MAX: Duration = Duration::from_mins(1);

/// Maximum number of concurrent hash computations, because each reads all keys on a shared thread pool.
const HASHES_AT_ONCE: usize = 2;

pub struct Maintenance {
    pipeline: Arc<Pipeline>,
    hashes: Semaphore,
    /// Held while a defragment request flushes the version store.
    flush: Arc<Semaphore>,
    /// Held while a snapshot is created, because it needs disk space.
    copies: Arc<Semaphore>,
    /// Held until a snapshot was downloaded.
    downloads: Turns,
}

impl Maintenance {
    pub fn new(pipeline: Arc<Pipeline>) -> Self {
        Self {
            pipeline,
            hashes: Semaphore::new(HASHES_AT_ONCE),
            flush: Arc::new(Semaphore::new(1)),
            copies: Arc::new(Semaphore::new(1)),
            downloads: Turns::new(DOWNLOADS_MAX.0, DOWNLOADS_MAX.1),
        }
    }

    fn header(&self, tenant: &Tenant) -> Option<pb::ResponseHeader> {
        Some(self.pipeline.header(tenant.root().revision()))
    }

    /// Returns the context if the caller has the permission.
    async fn authorized_context<T>(
        &self,
        request: &Request<T>,
        operation: Operation,
    ) -> Result<RequestContext, RequestError> {
        let ctx = self.pipeline.context(request)?;
        self.pipeline.permit_operation(&ctx, operation).await?;
        Ok(ctx)
    }

    /// The tenant of a request from local state. Needs no other member, unless the permission check does.
    async fn tenant<T>(
        &self,
        request: &Request<T>,
        operation: Operation,
    ) -> Result<Arc<Tenant>, RequestError> {
        let ctx = self.authorized_context(request, operation).await?;
        let found = self.pipeline.store.tenant_named(ctx.tenant.as_str());
        found.ok_or_else(|| self.pipeline.unknown_tenant_rejection(&ctx).into())
    }

    /// Creates the requested snapshot if the caller has the permission.
    async fn copy<T>(&self, request: &Request<T>) -> Result<OutgoingSnapshot, RequestError> {
        let (pipeline, format) = (&self.pipeline, Format::from_metadata(request.metadata())?);
        let ctx = pipeline.context(request)?;
        if format != Format::Etcd {
            let tenant = self.tenant(request, Operation::Snapshot).await?;
            let what = "a snapshot of everything".to_owned();
            let taken = self.create_snapshot(&ctx, tenant, format);
            return pipeline
                .audited_operation(&ctx, AuditAction::Read, Verb::BackupCreate, what, taken)
                .await;
        }
        let tenant = pipeline.tenant(&ctx).await?;
        let copy = Action::Operate(Operation::Copy);
        pipeline.permit(&ctx, &tenant, copy).await?;
        let everything = query::Range(Range::of(Space::RAW, KeyRange::all()));
        let shown = Action::Read(&everything);
        pipeline.audit_revealed_keys(&tenant, &ctx, shown).await?;
        let omitted = omitted(pipeline, &tenant);
        if !omitted.is_empty() {
            tracing::warn!(
                tenant = %tenant.root().record().name,
                omitted = omitted.join(", "),
                "a client saves a snapshot in etcd's format, which has only the keys of etcd's clients in one tenant: it is no \
                 backup of the cluster. Use `meridian snapshot save`"
            );
        }
        self.create_snapshot(&ctx, tenant, format).await
    }

    /// Creates a snapshot. Only one is created at a time, and a few are downloaded.
    async fn create_snapshot(
        &self,
        ctx: &RequestContext,
        tenant: Arc<Tenant>,
        format: Format,
    ) -> Result<OutgoingSnapshot, RequestError> {
        let download = begin_download(&self.downloads, tenant.id()).await?;
        // The semaphore is never closed.
        let _turn = Arc::clone(&self.copies).acquire_owned().await;
        OutgoingSnapshot::create(&self.pipeline, tenant.id(), &ctx.requester, format, download)
            .await
    }

    async fn alarms(
        &self,
        request: Request<pb::AlarmRequest>,
    ) -> Result<pb::AlarmResponse, RequestError> {
        let ctx = self.pipeline.context(&request)?;
        let request = request.into_inner();
        let kind = kind_of(request.alarm());
        let (revision, alarms) = match request.action() {
            AlarmAction::Get => {
                let answer =
                    self.pipeline.read(&ctx, &query::Alarms, Consistency::Linearizable).await?;
                let mut alarms = answer.content;
                for alarm in all_alarms(&self.pipeline) {
                    if !alarms.contains(&alarm) {
                        alarms.push(alarm);
                    }
                }
                alarms.retain(|(_, of)| kind.is_none_or(|kind| kind == *of));
                (answer.revision, alarms)
            }
            action => {
                let raised = action == AlarmAction::Activate;
                let member = request.member_id;
                let mut alarms = vec![];
                if let Some(kind) = kind {
                    self.check_foreign_alarms(member, raised)?;
                    let intent = Intent::Admin(AdminCommand::Alarm { member, kind, raised });
                    let applied = self.pipeline.write(&ctx, intent).await?;
                    let changed = applied.reply == Reply::Alarm { changed: true };
                    if raised || changed {
                        alarms.push((member, kind));
                    }
                }
                let tenant = self.pipeline.tenant(&ctx).await?;
                if kind.is_none() {
                    let look = Action::Read(&query::Alarms);
                    self.pipeline.permit(&ctx, &tenant, look).await?;
                }
                (tenant.root().revision(), alarms)
            }
        };
        let shown = |(member_id, kind)| pb::AlarmMember { member_id, alarm: wire_of(kind).into() };
        Ok(pb::AlarmResponse {
            header: Some(self.pipeline.header(revision)),
            alarms: alarms.into_iter().map(shown).collect(),
        })
    }

    fn check_foreign_alarms(&self, member: u64, raised: bool) -> Result<(), RequestError> {
        let members = self.pipeline.replica.status().members;
        let is_member = |id: u64| members.iter().any(|peer| peer.id == id);
        if !raised || is_member(member) {
            return Ok(());
        }
        let alarms = self.pipeline.store.cluster().alarms();
        if alarms.iter().filter(|(id, _)| !is_member(*id)).count() < FOREIGN_ALARMS_MAX {
            return Ok(());
        }
        let what =
            format!("there are already {FOREIGN_ALARMS_MAX} alarms for ids that are not members");
        Err(EtcdError::TooManyRequests { what }.into())
    }

    async fn state(
        &self,
        request: Request<pb::StatusRequest>,
    ) -> Result<pb::StatusResponse, RequestError> {
        // Every authenticated caller of any tenant has the permission, because clients use the status to choose a
        // member.
        let ctx = self.pipeline.context(&request)?;
        let tenant = self.pipeline.store.tenant_named(ctx.tenant.as_str());
        let tenant = tenant.ok_or_else(|| self.pipeline.unknown_tenant_rejection(&ctx))?;
        let look = Action::Operate(Operation::Status);

        // SDKs probe without a credential every few seconds, and only need the headers. That is
        // no attempt at access, and must not wait for a leader that may be out of reach.
        if probe::is_probe(request.metadata().as_ref())
            && let Err(refusal @ Rejection::UserNameEmpty) =
                self.pipeline.permits(&tenant, &ctx.requester, look)
        {
            return Err(refusal.into());
        }

        self.pipeline.permit(&ctx, &tenant, look).await?;
        let status = self.pipeline.replica.status();
        let stored = database_size_bytes(&self.pipeline) as i64;
        let mut errors = errors(&self.pipeline, status.leader.is_some());
        // The full disks of other members, too: this request may be the only one.
        let alarms = all_alarms(&self.pipeline).into_iter().map(alarm_error);
        errors.extend(alarms.filter(|alarm| !errors.contains(alarm)).collect::<Vec<_>>());
        Ok(pb::StatusResponse {
            header: self.header(&tenant),
            version: version::ETCD.into(),
            // Space is reclaimed continuously, so defragmentation would free nothing.
            db_size: stored,
            leader: status.leader.unwrap_or(0),
            raft_index: status.commit_index,
            raft_term: status.term,
            raft_applied_index: status.applied.index,
            errors,
            db_size_in_use: stored,
            is_learner: status.is_learner,
            storage_version: version::ETCD_STORAGE.into(),
            db_size_quota: self.pipeline.quota_bytes().unwrap_or(0) as i64,
            downgrade_info: Some(pb::DowngradeInfo::default()),
        })
    }

    async fn hash_at(
        &self,
        tenant: Arc<Tenant>,
        revision: i64,
    ) -> Result<(u32, i64, i64), RequestError> {
        // The semaphore is never closed.
        let _turn = self.hashes.acquire().await;
        let (hash, compacted, revision) =
            task::spawn_blocking(move || tenant.hash_kv(revision)).await??;
        // In etcd -1 means that the store was never compacted.
        let compacted = if compacted == 0 { -1 } else { compacted };
        Ok((hash, compacted, revision))
    }
}

/// Waits until a tenant may download another snapshot.
async fn begin_download(downloads: &Turns, tenant: TenantId) -> Result<Option<Turn>, EtcdError> {
    let turn = tokio::time::timeout(DOWNLOAD_WAIT_MAX, downloads.begin(tenant)).await;
    turn.map_err(|_| {
        let (own, all) = DOWNLOADS_MAX;
        let what = format!(
            "other snapshots are being downloaded from this member, at most {own} of a tenant and {all} of all tenants; other \
             members have downloads of their own"
        );
        EtcdError::TooManyRequests { what }
    })
}

/// An alarm in the status of a member. The trailing space is etcd's.
fn alarm_error((member, kind): (u64, AlarmKind)) -> String {
    format!("memberID:{member} alarm:{} ", alarm_name(kind))
}

/// The errors in the status of this member, in etcd's format.
pub fn errors(pipeline: &Pipeline, has_leader: bool) -> Vec<String> {
    // The other kinds of blockers have texts below, which tools for etcd know.
    let stall = writability::blockers(pipeline)
        .into_iter()
        .find(|it| matches!(it.kind, Kind::DiskStalled | Kind::Link | Kind::NoCommit));
    let mut errors = Vec::from_iter(stall.as_ref().map(|it| format!("meridian: {}", it.cause)));
    if !has_leader {
        errors.push(EtcdError::NoLeader.to_string());
    }
    match pipeline.contact() {
        // These errors would blame the network for a disk.
        _ if stall.is_some_and(|it| it.kind == Kind::DiskStalled) => {}
        Contact::Stale => errors.push(format!("meridian: {}", stale::NOTICE)),
        Contact::Expired if pipeline.has_authentication() => {
            errors.push(pipeline.cut_off_error().to_string());
        }
        Contact::Connected | Contact::Expired => {}
    }
    errors.extend(pipeline.store.cluster().alarms().into_iter().map(alarm_error));
    let status = pipeline.replica.status();
    if status.full_disks.contains(&status.id) {
        errors.push("meridian: the disk of this member is full".into());
    }
    if status.recovering {
        errors.push("recovering lost log entries from other members; does not vote yet".into());
    }
    if let Some(lost @ Unavailable::DirectoryLost) = pipeline.replica.cut_off() {
        errors.push(format!("meridian: {}", lost.hint()));
    }
    if status.clock.is_suspicious() {
        errors.push(clock_error(status.clock));
    }
    if !pipeline.joining.is_complete() {
        errors.push(
            "meridian: this member has not caught up with the cluster; its data is incomplete"
                .into(),
        );
    }
    if pipeline.store.cluster().is_muted() {
        errors.push(format!("meridian: {MUTED_NOTICE}"));
    }
    if let Some(successor) = &*pipeline.survey.archive_successor.lock() {
        errors.push(format!(
            "meridian: this cluster was recovered as {successor}, which does not get its writes; stop its members"
        ));
    }
    if let Some(halt) = pipeline.cluster_halt() {
        errors.push(format!(
            "meridian: {} has halted automation: {}",
            meridian_store::actor::name(&halt.author),
            halt.reason
        ));
    }
    if pipeline.journal.is_blocked() {
        errors.push("meridian: the audit journal accepts no more records".into());
    }
    errors
}

/// The text about a clock that differs from the others.
fn clock_error(clock: ClockStatus) -> String {
    let ahead_ms = clock.ahead_ms.unwrap_or(0);
    let difference = humantime::format_duration(Duration::from_millis(ahead_ms.unsigned_abs()));
    let direction = if ahead_ms < 0 { "behind" } else { "ahead of" };
    let others = match clock.agreement {
        Agreement::Differs => "the majority",
        _ => "other members, and no majority agrees",
    };
    format!(
        "meridian: the clock of this member is {difference} {direction} {others}; synchronise it"
    )
}

/// The approximate size of the cluster's own records, in bytes. As in etcd a new store is not empty, because clients
/// divide by its size.
const CLUSTER_RECORDS_BYTES: u64 = 16 << 10;

/// The database size that clients of etcd see: the size that `--quota-backend-bytes` limits, plus [`CLUSTER_RECORDS_BYTES`].
pub fn database_size_bytes(pipeline: &Pipeline) -> u64 {
    pipeline.store.stored_bytes() + CLUSTER_RECORDS_BYTES
}

/// What a snapshot of a tenant in etcd's format does not contain.
fn omitted(pipeline: &Pipeline, tenant: &Tenant) -> Vec<&'static str> {
    const PARTS: [(Space, &str); 6] = [
        (Space::CONFIG, "configuration and flags"),
        (Space::SECRET, "secrets"),
        (Space::ACCESS, "users and roles"),
        (Space::ROTATION, "rotations"),
        (Space::ALERT, "alerts"),
        (Space::EXPERIMENT, "experiments"),
    ];
    let root = tenant.root();
    let has = |space: Space| {
        let mut slots = root.space(space).into_iter().flat_map(|slots| slots.iter());
        slots.any(|slot| slot.live().is_some())
    };
    let parts = PARTS.iter().filter(|(space, _)| has(*space)).map(|(_, name)| *name);
    let others = (pipeline.store.tenants().len() > 1).then_some("other tenants");
    parts.chain(others).collect()
}

fn kind_of(alarm: pb::AlarmType) -> Option<AlarmKind> {
    match alarm {
        pb::AlarmType::None => None,
        pb::AlarmType::Nospace => Some(AlarmKind::NoSpace),
        pb::AlarmType::Corrupt => Some(AlarmKind::Corrupt),
    }
}

fn wire_of(kind: AlarmKind) -> pb::AlarmType {
    match kind {
        AlarmKind::NoSpace => pb::AlarmType::Nospace,
        AlarmKind::Corrupt => pb::AlarmType::Corrupt,
    }
}

/// Parses the major and minor number of a version. The patch number is optional.
fn major_minor(version: &str) -> Option<(u64, u64)> {
    let mut parts = version.split('.').map(str::parse::<u64>);
    let (major, minor) = (parts.next()?.ok()?, parts.next()?.ok()?);
    match (parts.next(), parts.next()) {
        (None | Some(Ok(_)), None) => Some((major, minor)),
        _ => None,
    }
}

/// The error for a downgrade request. etcd allows a downgrade by one minor version, but no version of Meridian supports
/// that API and this data, so it is rejected, too, with a different error.
fn downgrade(action: DowngradeAction, target: &str) -> EtcdError {
    if action == DowngradeAction::Cancel {
        return EtcdError::NoDowngrade;
    }
    let Some(target) = major_minor(target) else {
        return EtcdError::DowngradeVersionFormat;
    };
    match major_minor(version::ETCD_CLUSTER) {
        Some((major, minor)) if target == (major, minor.saturating_sub(1)) => EtcdError::NotCapable,
        _ => EtcdError::DowngradeVersionInvalid,
    }
}

#[meridian_macros::async_service]
impl maintenance_server::Maintenance for Maintenance {
    async fn alarm(&self, request: Request<pb::AlarmRequest>) -> Answer<pb::AlarmResponse> {
        Ok(Response::new(self.alarms(request).await?))
    }

    async fn status(&self, request: Request<pb::StatusRequest>) -> Answer<pb::StatusResponse> {
        Ok(Response::new(self.state(request).await?))
    }

    async fn defragment(
        &self,
        request: Request<pb::DefragmentRequest>,
    ) -> Answer<pb::DefragmentResponse> {
        self.authorized_context(&request, Operation::Defragment).await?;
        // Space is reclaimed continuously, so this only flushes the version store after a compaction. One thread waits for the disk.
        let stopped = || RequestError::from(Unavailable::Stopped);
        let turn = Arc::clone(&self.flush).acquire_owned().await.map_err(|_| stopped())?;
        let history = self.pipeline.store.history().clone();
        let flushed = task::spawn_blocking(move || (history.flush(), turn).0);
        if let Err(fault) = flushed.await.map_err(|_| stopped())? {
            tracing::warn!(%fault, "could not flush the version store");
            return Err(
                if fault.is_full() { Unavailable::DiskFull.into() } else { stopped() }.into()
            );
        }
        Ok(Response::new(pb::DefragmentResponse { header: None }))
    }

    async fn hash(&self, request: Request<pb::HashRequest>) -> Answer<pb::HashResponse> {
        let tenant = self.tenant(&request, Operation::Hash).await?;
        let (hash, ..) = self.hash_at(Arc::clone(&tenant), 0).await?;
        Ok(Response::new(pb::HashResponse { header: self.header(&tenant), hash }))
    }

    async fn hash_kv(&self, request: Request<pb::HashKvRequest>) -> Answer<pb::HashKvResponse> {
        let tenant = self.tenant(&request, Operation::Hash).await?;
        let revision = request.get_ref().revision;
        let (hash, compact_revision, hash_revision) =
            self.hash_at(Arc::clone(&tenant), revision).await?;
        let header = self.header(&tenant);
        Ok(Response::new(pb::HashKvResponse { header, hash, compact_revision, hash_revision }))
    }

    type SnapshotStream = Pin<Box<dyn Stream<Item = Result<pb::SnapshotResponse, Status>> + Send>>;

    async fn snapshot(
        &self,
        request: Request<pb::SnapshotRequest>,
    ) -> Answer<Self::SnapshotStream> {
        let copy = self.copy(&request).await?;
        Ok(Response::new(Box::pin(copy.into_stream())))
    }

    async fn move_leader(
        &self,
        request: Request<pb::MoveLeaderRequest>,
    ) -> Answer<pb::MoveLeaderResponse> {
        let ctx = self.authorized_context(&request, Operation::MoveLeader).await?;
        let target = request.into_inner().target_id;
        if !self.pipeline.leadership.borrow().is_leader {
            return Err(EtcdError::NotLeader.into());
        }
        if target != self.pipeline.ids.member {
            let moved = async {
                // The transfer could wait for entries to arrive until the caller has left.
                if let reason @ Some(_) = writability::refusal_to_lead(&self.pipeline, target) {
                    return Err(EtcdError::BadLeaderTransferee { reason }.into());
                }
                let moved = self.pipeline.replica.transfer_leader(target, ctx.deadline);
                moved.await.map_err(RequestError::from)
            };
            let what = format!("leadership to {target:x}");
            self.pipeline
                .audited_operation(&ctx, AuditAction::Member, Verb::ClusterMember, what, moved)
                .await?;
        }
        Ok(Response::new(pb::MoveLeaderResponse { header: None }))
    }

    async fn downgrade(
        &self,
        request: Request<pb::DowngradeRequest>,
    ) -> Answer<pb::DowngradeResponse> {
        let ctx = self.pipeline.context(&request)?;
        let operation = Operation::Downgrade;
        self.pipeline.permit_operation(&ctx, operation).await?;
        let request = request.into_inner();
        Err(downgrade(request.action(), &request.version).into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_download_waits_a_limited_time_for_others() {
        let (downloads, tenant) = (Turns::new(1, 2), TenantId(1));
        let slow = begin_download(&downloads, tenant).await;
        assert!(matches!(slow, Ok(Some(_))));
        let waited = begin_download(&downloads, tenant).await;
        assert!(matches!(waited, Err(EtcdError::TooManyRequests { .. })));
        drop(slow);
        assert!(begin_download(&downloads, tenant).await.is_ok());
    }

    #[test]
    fn a_downgrade_is_rejected_with_its_reason() {
        let validate = |version| downgrade(DowngradeAction::Validate, version);
        for bad in ["", "3", "3.5.0.0", "3.x", "3.5.x", "v3.5", "-3.5"] {
            assert_eq!(validate(bad), EtcdError::DowngradeVersionFormat, "{bad}");
        }
        for other in ["3.7.0", "3.5", "2.3.0", "4.0.0"] {
            assert_eq!(validate(other), EtcdError::DowngradeVersionInvalid, "{other}");
        }
        assert_eq!(validate("3.6.0"), EtcdError::NotCapable);
        assert_eq!(downgrade(DowngradeAction::Enable, "3.6"), EtcdError::NotCapable);
        assert_eq!(downgrade(DowngradeAction::Cancel, ""), EtcdError::NoDowngrade);
    }
}
