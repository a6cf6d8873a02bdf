//! Holds overdue work after a restore from a backup; see [`HoldOverdue`].
//!
//! ```text
//!   the restore leaves a mark --> this member does no work of the leader
//!   the first leader checks all tenants --> one write: a halt if any work is overdue, and the activation
//!   each member sees the activation --> removes its mark
//! ```
//!
//! The mark is a file, because the state must be equal on all restored members, whenever they are
//! restored. In a muted cluster, the write does not activate. The halt then outlasts the activation.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use meridian_member::directory::{remove_durably, write_durably};
use meridian_member::jobs::Job;
use meridian_member::pipeline::{Consistency, Pipeline};
use meridian_member::status::RequestError;
use meridian_runtime::task;
use meridian_store::details::Details;
use meridian_store::epoch::{ACTIVATED_KEY, Epoch};
use meridian_store::intent::Intent;
use meridian_store::key::Space;
use meridian_store::name::{TenantId, TenantName};
use meridian_store::overdue::{FindOverdue, HoldOverdue, Overdue};
use meridian_store::view::ClusterView as _;
use tokio::time::{sleep, timeout};

/// What a restore tells the operator.
pub const NOTICE: &str = "\
    If scheduled changes, rollouts, rotations or final deletions are overdue at the start, the cluster halts its\n\
    automation. `meridian status` then says what waits, and `meridian resume --reason TEXT` confirms it.";

const JOB: Job = Job::new(
    "restored-work",
    "the restored cluster has not checked its overdue work, so its automation waits",
    "check `meridian status --cluster` for alarms and members that do not answer",
)
.of_leader();

const MARK: &str = "from-backup";

const CHECK_INTERVAL: Duration = Duration::from_millis(50);
const RETRY_PAUSE: Duration = Duration::from_millis(250);
/// How long the readiness of a member waits for the check. The leader may have an earlier version.
const WAIT_MAX: Duration = Duration::from_secs(5);

/// Marks a new data directory whose state comes from a backup.
pub fn hold(directory: &Path) -> io::Result<()> {
    write_durably(directory, MARK, b"")
}

/// Reads the mark. Call it before any task of the leader starts.
pub fn begin(pipeline: &Pipeline, directory: &Path) {
    pipeline.has_unchecked_work.store(directory.join(MARK).exists(), Ordering::Relaxed);
}

/// Waits for the check, so that the status of a ready member shows the halt.
pub async fn wait_until_checked(pipeline: &Pipeline) {
    let checked = async {
        // Followers of a muted cluster cannot see that the check is over.
        let may_see =
            || pipeline.leadership.borrow().is_leader || !pipeline.store.cluster().is_muted();
        while pipeline.has_unchecked_work.load(Ordering::Relaxed) && may_see() {
            sleep(CHECK_INTERVAL).await;
        }
    };
    let _ = timeout(WAIT_MAX, checked).await;
}

/// Runs until this member or another leader has made the check.
pub async fn run(pipeline: Arc<Pipeline>, directory: PathBuf, details: Details) {
    if !pipeline.has_unchecked_work.load(Ordering::Relaxed) {
        return;
    }

    while needs_check(&pipeline) {
        if pipeline.leadership.borrow().is_leader {
            let checked = check(&pipeline, FindOverdue(details.overdue)).await;
            pipeline.record_job(&JOB, "", &checked);
            if checked.is_ok() {
                break;
            }
            sleep(RETRY_PAUSE).await;
        }
        sleep(CHECK_INTERVAL).await;
    }
    pipeline.jobs.clear(&JOB, "");

    pipeline.has_unchecked_work.store(false, Ordering::Relaxed);
    // If the mark stays, the next start finds the activation.
    let _ = task::spawn_blocking(move || remove_durably(&directory, MARK)).await;
}

fn needs_check(pipeline: &Pipeline) -> bool {
    let epoch = pipeline.store.cluster().epoch();
    let row = pipeline.store.tenant(TenantId::DEFAULT).and_then(|tenant| {
        Space::CLUSTER.row(&tenant.view(), Bytes::from_static(ACTIVATED_KEY)).ok()?
    });
    let activated = row.as_ref().map(|row| &row.value[..]);
    Epoch { begins_muted: true, ..epoch }.is_muted(activated)
}

async fn check(pipeline: &Pipeline, find: FindOverdue) -> Result<(), RequestError> {
    let default = TenantName::new(TenantName::DEFAULT)?;
    pipeline.barrier(&pipeline.system_context(default.clone())).await?;
    if !needs_check(pipeline) {
        return Ok(());
    }

    let mut kinds = BTreeSet::new();
    for tenant in pipeline.store.tenants() {
        let ctx = pipeline.system_context(tenant.record().name.clone());
        let found = match pipeline.read(&ctx, &find, Consistency::Serializable).await {
            Ok(found) => found.content,
            // Without evidence, automation waits.
            Err(RequestError::Rejection(rejection)) => {
                vec![Overdue { kind: "work that cannot be read", name: rejection.to_string() }]
            }
            Err(error) => return Err(error),
        };
        for Overdue { kind, name } in found {
            tracing::warn!(tenant = %ctx.tenant, kind, name, "overdue work waits for `meridian resume`");
            kinds.insert(kind);
        }
    }

    let hold = Intent::feature(HoldOverdue { kinds: kinds.into_iter().collect() });
    pipeline.write(&pipeline.system_context(default), hold).await.map(drop)
}
