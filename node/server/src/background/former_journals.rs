//! Replicates the audit journals that this host wrote as a member of a lost cluster.
//!
//! ```text
//!   <data-dir>/lost-<cluster>/audit --> batches after the restored position --> the gap is closed
//! ```
//!
//! The restored state contains the position of each journal, and apply accepts only the batch that
//! follows it. So each record arrives once, whichever step is repeated. A journal without a position
//! is left alone: it was closed or acknowledged, or it belongs to other data. The exception is a member
//! that joined after the restored state; see [`UNKNOWN_INCARNATION`]. A journal that cannot be continued
//! stays in `meridian audit gaps`.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use meridian_member::authn::unix_ms;
use meridian_member::directory::{Directory, DirectoryError, exchange};
use meridian_member::jobs::Job;
use meridian_member::keyring::open::{self, OpenError, Opened};
use meridian_member::pipeline::Pipeline;
use meridian_member::status::RequestError;
use meridian_runtime::task;
use meridian_storage::audit_log::{AuditLog, Settings};
use meridian_storage::disk::OsDisk;
use meridian_storage::fault::Fault;
use meridian_store::command::AdminCommand;
use meridian_store::intent::Intent;
use meridian_store::limits::AUDIT_BATCH_RECORDS_MAX;
use meridian_store::name::{TenantId, TenantName};
use meridian_store::rejection::Rejection;
use meridian_store::view::ClusterView as _;
use meridian_store_proto::record::audit::{decode, encode};
use tokio::time::sleep;

use super::journal::BATCH_BYTES;

const JOB: Job = Job::new(
    "former-audit-journal",
    "the audit journal that this host wrote before the recovery is not replicated",
    "keep its folders lost-*, and check its keys and its connection to the leader",
);

/// The placeholder that `meridian recover` registers for a member that joined after the restored state.
/// The trail has none of its records, so its journal is sent from the beginning.
pub const UNKNOWN_INCARNATION: u64 = 0;

const READY_INTERVAL: Duration = Duration::from_millis(100);
const RETRY_PAUSE: Duration = Duration::from_secs(2);

/// Why a journal is not replicated.
#[derive(Debug, thiserror::Error)]
enum Problem {
    #[error(transparent)]
    Request(#[from] RequestError),
    #[error("its keyring cannot be opened: {0}")]
    Sealed(String),
    #[error(transparent)]
    Keys(#[from] OpenError),
    #[error(transparent)]
    Directory(#[from] DirectoryError),
    #[error(transparent)]
    Storage(#[from] Fault),
    #[error("it does not contain the records that follow the restored trail")]
    Discontinued,
}

impl Problem {
    /// Whether the cluster or a key service may answer later.
    fn is_temporary(&self) -> bool {
        match self {
            // Apply will always reject an unknown proposal, and each attempt would add it to the log.
            Self::Request(error) => {
                !matches!(error, RequestError::Rejection(Rejection::UnknownProposal))
            }
            Self::Sealed(_) => true,
            Self::Keys(_) | Self::Directory(_) | Self::Storage(_) | Self::Discontinued => false,
        }
    }
}

/// Runs until each journal is replicated or given up.
pub async fn send(pipeline: Arc<Pipeline>, data_dir: PathBuf) {
    let folders = task::spawn_blocking(move || exchange::kept_folders(&data_dir)).await;
    let mut folders = folders.unwrap_or_default();
    while !folders.is_empty() && !pipeline.joining.is_complete() {
        sleep(READY_INTERVAL).await;
    }

    while !folders.is_empty() {
        for folder in std::mem::take(&mut folders) {
            let name = folder.display().to_string();
            match replicate(&pipeline, &folder).await {
                Err(problem) if problem.is_temporary() => {
                    pipeline.jobs.fail(&JOB, &name, &problem);
                    folders.push(folder);
                    continue;
                }
                Err(problem) => {
                    tracing::warn!(folder = name, %problem, "cannot replicate an earlier audit journal of this host");
                }
                Ok(()) => {}
            }
            pipeline.jobs.clear(&JOB, &name);
        }
        sleep(RETRY_PAUSE).await;
    }
}

async fn replicate(pipeline: &Pipeline, folder: &Path) -> Result<(), Problem> {
    let default = TenantName::new(TenantName::DEFAULT).map_err(RequestError::from)?;
    let context = || pipeline.system_context(default.clone());
    pipeline.barrier(&context()).await?;
    let Some((node, log)) = open_journal(pipeline, folder).await? else { return Ok(()) };
    let status = log.status();
    let incarnation = status.incarnation;

    let position = |incarnation| {
        let mut journals = pipeline.store.cluster().journals().into_iter();
        journals.find(|it| (it.node, it.incarnation) == (node, incarnation)).map(|it| it.last_seq)
    };
    // An empty journal may have replaced a damaged one, so it does not account for a placeholder.
    let is_later_member = || position(UNKNOWN_INCARNATION).is_some() && status.durable > 0;
    loop {
        let applied = position(incarnation).or_else(|| is_later_member().then_some(0));
        let Some(applied) = applied else { return Ok(()) };
        if applied == status.durable {
            break;
        }
        let (log, first_seq) = (log.clone(), applied + 1);
        let read = move || log.read(first_seq, AUDIT_BATCH_RECORDS_MAX, BATCH_BYTES);
        let records = task::spawn_blocking(read).await.map_err(RequestError::from)??;
        if records.is_empty() {
            return Err(Problem::Discontinued);
        }
        let records = records.into_iter().map(|it| for_present_tenants(pipeline, it)).collect();
        let batch = AdminCommand::AuditBatch { node, incarnation, first_seq, records };
        pipeline.write(&context(), Intent::Admin(batch)).await?;
    }

    // The placeholder goes first: alone, it would cause all records to be sent again.
    let placeholder = is_later_member().then_some(UNKNOWN_INCARNATION);
    for incarnation in placeholder.into_iter().chain([incarnation]) {
        let reason = "nothing is missing; the host replicated the journal after the recovery";
        let closing = AdminCommand::AuditGap { node, incarnation, reason: reason.into() };
        pipeline.write(&context(), Intent::Admin(closing)).await?;
    }
    tracing::info!(folder = %folder.display(), "replicated an earlier audit journal of this host");
    Ok(())
}

/// The id of the member of a folder, and its journal; `None` if the cluster does not miss it.
async fn open_journal(
    pipeline: &Pipeline,
    folder: &Path,
) -> Result<Option<(u64, AuditLog)>, Problem> {
    let mut directory = Directory::open_stopped(folder)?;
    let ids = directory.identity()?.and_then(|identity| identity.ids());
    // Files of this cluster come from a start that did not finish. No recovery has ended their journal.
    let Some(ids) = ids.filter(|ids| ids.cluster != pipeline.ids.cluster) else { return Ok(None) };
    let is_missed = pipeline.store.cluster().journals().iter().any(|it| it.node == ids.member);
    if !is_missed || !directory.audit_journal().is_dir() {
        return Ok(None);
    }

    if directory.keyring().exists() {
        match open::open(&pipeline.settings, &directory, ids).await? {
            Opened::Ready(keyring) => directory.use_seal(keyring.seal()),
            Opened::Sealed(sealed) => return Err(Problem::Sealed(sealed.problems)),
        }
    }
    let (seal, path) = (directory.seal(), directory.audit_journal());
    let open = move || {
        AuditLog::open(Arc::new(OsDisk::new()), seal, &path, Settings::default(), unix_ms())
    };
    let log = task::spawn_blocking(open).await.map_err(RequestError::from)??;
    Ok(Some((ids.member, log)))
}

/// Moves a record to the trail of the cluster if the restored state lacks its tenant. The id of
/// that tenant can be given to a new one, which must not see the record.
fn for_present_tenants(pipeline: &Pipeline, body: Bytes) -> Bytes {
    // Apply rejects a record that cannot be decoded.
    let Ok(mut record) = decode(&body) else { return body };
    let tenant = pipeline.store.tenant(record.tenant);
    let existed = tenant.is_some_and(|it| it.record().created.unix_ms <= record.stamp.unix_ms);
    if existed || record.tenant == TenantId::SYSTEM {
        return body;
    }
    record.tenant = TenantId::SYSTEM;
    encode(&record)
}
