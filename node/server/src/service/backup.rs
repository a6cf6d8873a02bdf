//! The backup service: the setting, the progress and the list of backups.
//!
//! The setting is that of the cluster, so the tenant in the metadata is replaced by the tenant `default`, which has the
//! access rules for the cluster.

use std::sync::Arc;

use meridian_archive::full::Full;
use meridian_archive::log::Point;
use meridian_archive::{Archive, Catalog, lineages};
use meridian_data_plane::service::Answer;
use meridian_member::pipeline::{Consistency, Pipeline};
use meridian_member::request::RequestContext;
use meridian_member::status::RequestError;
use meridian_store::backup::{self, BackupRejection, BackupState, Change, Setting};
use meridian_store::intent::Intent;
use meridian_store::name::TenantName;
use meridian_store::view::ClusterView;
use meridian_store_proto::api::backup as wire;
use meridian_store_proto::api::v1::backup_service_server::BackupService;
use meridian_store_proto::api::v1::{
    BackupKeyPeriod, BackupPoint, BackupStatusRequest, BackupStatusResponse, CreateBackupRequest,
    CreateBackupResponse, FullBackup, ListBackupsRequest, ListBackupsResponse, OtherArchive,
    SetBackupRequest, SetBackupResponse, VerifyBackupRequest, VerifyBackupResponse,
};
use prost::Message as _;
use tokio::time::{Instant, timeout_at};
use tonic::{Request, Response};

use crate::backup::{Backups, check_location, check_setting, open_archive, secrets};

/// The maximum number of unreadable objects in a response.
const UNREADABLE_MAX: usize = 100;

/// The maximum number of other archives in a response.
const OTHER_ARCHIVES_MAX: usize = 32;

pub struct Backup {
    pipeline: Arc<Pipeline>,
    backups: Arc<Backups>,
}

impl Backup {
    pub fn new(pipeline: Arc<Pipeline>, backups: Arc<Backups>) -> Self {
        Self { pipeline, backups }
    }

    /// Returns the context of a request, with the tenant `default`.
    fn context<T>(&self, request: &Request<T>) -> Result<RequestContext, RequestError> {
        let mut ctx = self.pipeline.context(request)?;
        ctx.tenant = TenantName::new(TenantName::DEFAULT)?;
        Ok(ctx)
    }

    async fn state(&self, ctx: &RequestContext) -> Result<BackupState, RequestError> {
        let read = self.pipeline.read(ctx, &backup::ReadState, Consistency::Linearizable);
        Ok(read.await?.content)
    }

    /// Writes a request for everything that was committed before the call. Returns the log index up to which it is, and the
    /// revision of the write.
    async fn request(
        &self,
        ctx: &RequestContext,
        request: impl FnOnce(u64) -> backup::Request,
    ) -> Result<(u64, i64), RequestError> {
        // Checks the permission, too.
        self.state(ctx).await?;
        let index = self.backups.request(ctx, request).await?;
        Ok((index, self.pipeline.applied_revision(ctx)))
    }
}

/// Reads the archive with the files of this member. Returns its name and content.
pub async fn catalog(
    pipeline: &Pipeline,
    state: &BackupState,
) -> Result<(String, Catalog), RequestError> {
    let (archive, catalog) = read_archive(pipeline, state).await?;
    Ok((archive.lineage().to_string(), catalog))
}

async fn read_archive(
    pipeline: &Pipeline,
    state: &BackupState,
) -> Result<(Archive, Catalog), RequestError> {
    if state.setting.location.is_empty() {
        return Err(rejection(BackupRejection::NotConfigured));
    }
    let storage = |what: String| rejection(BackupRejection::Storage { what });
    let archive = open_archive(pipeline, &state.setting).await;
    let archive = archive.map_err(|error| storage(error.to_string()))?;
    let catalog = Catalog::load(&archive).await;
    let catalog = catalog.map_err(|error| storage(error.to_string()))?;
    Ok((archive, catalog))
}

/// Lists the other archives in the location. They must not hide the cluster's own one, so those
/// that cannot be read get the reason, and the reading ends well before the deadline.
async fn other_archives(own: &Archive, deadline: Instant) -> Result<Vec<OtherArchive>, String> {
    const SLOW: &str = "the storage did not answer in time";
    let now = Instant::now();
    let deadline = now + deadline.saturating_duration_since(now) / 2;

    let found = timeout_at(deadline, lineages(own.store())).await.map_err(|_| SLOW)?;
    let mut found = found.map_err(|error| error.to_string())?;
    found.retain(|lineage| *lineage != own.lineage());
    found.sort_by_key(|lineage| std::cmp::Reverse(lineage.epoch));

    let mut others = vec![];
    for lineage in found.into_iter().take(OTHER_ARCHIVES_MAX) {
        let mut other = OtherArchive { archive: lineage.to_string(), ..OtherArchive::default() };
        match timeout_at(deadline, Catalog::load(&own.sibling(lineage))).await {
            Ok(Ok(catalog)) => {
                other.backups = catalog.fulls.iter().map(full).collect();
                other.newest = newest(&catalog);
                other.unreadable = unreadable(&catalog);
            }
            Ok(Err(error)) => other.unreadable.push(error.to_string()),
            Err(_) => other.unreadable.push(SLOW.into()),
        }
        others.push(other);
    }
    others.reverse();
    Ok(others)
}

fn newest(catalog: &Catalog) -> Option<BackupPoint> {
    catalog.newest().and_then(|newest| point(newest.log_id.index, newest.time_ms))
}

fn unreadable(catalog: &Catalog) -> Vec<String> {
    catalog.unreadable.iter().take(UNREADABLE_MAX).map(ToString::to_string).collect()
}

fn rejection(rejection: BackupRejection) -> RequestError {
    rejection.into()
}

/// The problem that backups are paused.
fn paused(setting: &Setting) -> Option<String> {
    let text = "backups are paused: nothing is archived until `meridian backup resume`";
    (setting.is_paused && !setting.location.is_empty()).then(|| text.into())
}

/// A point in the log; none if nothing was done yet.
fn point(index: u64, unix_ms: u64) -> Option<BackupPoint> {
    (index > 0).then_some(BackupPoint { index, unix_ms })
}

fn full(full: &Full) -> FullBackup {
    let Point { log_id, time_ms } = full.point();
    let verified = full.verified.as_ref();
    FullBackup {
        // The first one of a new cluster has the state before entry 1.
        point: Some(BackupPoint { index: log_id.index, unix_ms: time_ms }),
        stored_bytes: full.stored_bytes(),
        version: full.manifest.version.clone(),
        verified_unix_ms: verified.map_or(0, |verified| verified.time_ms),
        keys: full.manifest.keys.clone(),
    }
}

#[meridian_macros::async_service]
impl BackupService for Backup {
    async fn status(&self, request: Request<BackupStatusRequest>) -> Answer<BackupStatusResponse> {
        let ctx = self.context(&request)?;
        let state = self.state(&ctx).await?;
        let reported = self.backups.reported_state();
        let progress = reported.progress.unwrap_or_default();
        let problems =
            [&progress.log_problem, &progress.full_problem, &progress.verification_problem];
        let mut problems: Vec<String> = problems.into_iter().cloned().collect();
        problems.extend(self.backups.appointment_problem(&state));
        problems.extend(paused(&state.setting));
        if !state.setting.location.is_empty() {
            problems.extend(secrets::problem(&self.pipeline));
        }
        problems.retain(|problem| !problem.is_empty());
        // The log is archived at once, but restores nothing without a full backup, which can take minutes.
        let has_full = progress.full_unix_ms > 0;
        let key_periods = progress
            .key_periods
            .iter()
            .filter_map(|period| BackupKeyPeriod::decode(&period[..]).ok());
        Ok(Response::new(BackupStatusResponse {
            setting: Some(wire::setting(&state.setting)),
            muted: self.pipeline.store.cluster().is_muted(),
            writer_id: state.writer.member,
            key_periods: key_periods.collect(),
            writer_id_hex: match state.writer.member {
                0 => String::new(),
                id => format!("{id:x}"),
            },
            writer: self.backups.member_name(state.writer.member),
            archived: point(progress.archived_index, progress.archived_unix_ms)
                .filter(|_| has_full),
            lag_ms: reported.lag_ms,
            full: point(progress.full_index, progress.full_unix_ms),
            verified: point(progress.verified_index, progress.verified_unix_ms),
            verified_through: progress.verified_through,
            activity: progress.activity,
            problems,
            full_tried: progress.full_tried,
            verification_tried: progress.verification_tried,
        }))
    }

    async fn set(&self, request: Request<SetBackupRequest>) -> Answer<SetBackupResponse> {
        let ctx = self.context(&request)?;
        let request = request.into_inner();
        let checked = check_setting(request.location.as_deref(), &request.recipients);
        let (location, recipients) = checked.map_err(rejection)?;
        let present = self.state(&ctx).await?.setting.location;
        let untried = match location.as_deref().filter(|location| **location != *present) {
            Some(location) => check_location(&self.pipeline, location).await.map_err(rejection)?,
            None => String::new(),
        };
        let change = Change {
            location,
            recipients: (!recipients.is_empty()).then_some(recipients),
            has_cluster_key: request.cluster_key,
            full_at_minute: request.full_at_minute,
            retention: request.retention.as_ref().map(wire::retention),
            is_paused: request.paused,
        };
        let revision = self.pipeline.write(&ctx, Intent::feature(change)).await?.revision;
        // This member has applied the change.
        let setting = Some(wire::setting(&self.backups.state().setting));
        Ok(Response::new(SetBackupResponse { setting, revision, untried }))
    }

    async fn list(&self, request: Request<ListBackupsRequest>) -> Answer<ListBackupsResponse> {
        let ctx = self.context(&request)?;
        let state = self.state(&ctx).await?;
        let read = timeout_at(ctx.deadline, read_archive(&self.pipeline, &state));
        let slow = |_| {
            let what = "the storage of the backups did not answer in time".into();
            rejection(BackupRejection::Storage { what })
        };
        let (archive, catalog) = read.await.map_err(slow)??;

        let mut unreadable = unreadable(&catalog);
        let other_archives = other_archives(&archive, ctx.deadline).await.unwrap_or_else(|error| {
            unreadable.push(format!("other archives in the location cannot be listed: {error}"));
            vec![]
        });
        Ok(Response::new(ListBackupsResponse {
            backups: catalog.fulls.iter().map(full).collect(),
            newest: newest(&catalog),
            archive: archive.lineage().to_string(),
            unreadable,
            other_archives,
        }))
    }

    async fn create(&self, request: Request<CreateBackupRequest>) -> Answer<CreateBackupResponse> {
        let ctx = self.context(&request)?;
        let full = |index| backup::Request::Full { index };
        let (index, revision) = self.request(&ctx, full).await?;
        Ok(Response::new(CreateBackupResponse { index, revision }))
    }

    async fn verify(&self, request: Request<VerifyBackupRequest>) -> Answer<VerifyBackupResponse> {
        let ctx = self.context(&request)?;
        let verification = |index| backup::Request::Verification { index };
        let (index, revision) = self.request(&ctx, verification).await?;
        Ok(Response::new(VerifyBackupResponse { index, revision }))
    }
}
