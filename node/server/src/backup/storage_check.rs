//! Trying the storage of backups: when its location is set, and regularly on every member.
//!
//! The writer notices a failure only while the cluster writes, and only its own. Any other member may have to replace it, with
//! credentials that have expired meanwhile.

use std::time::Duration;

use meridian_archive::{ArchiveError, Location};
use meridian_member::jobs::Job;
use meridian_member::pipeline::Pipeline;
use meridian_store::backup::BackupRejection;
use tokio::time::{sleep, timeout};

use super::Backups;
use super::access::files;

/// How long a change of the location waits for the storage.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(3);
/// The pause after a success. A check is four requests, for which clouds charge.
const INTERVAL: Duration = Duration::from_mins(1);
/// The pause after a failure, and while there are no backups.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

const JOB: Job = Job::new(
    "backup-storage",
    "this member cannot use the storage of the backups",
    "check its credentials, its network and the location in `meridian backup status`",
)
.reported_after(RETRY_INTERVAL);

/// Refuses a new location to which this member cannot write.
///
/// A bucket is accepted if the result is open: it is slow, or this member has no credentials yet, which other members may have.
/// Returns the reason then, and otherwise an empty text.
pub async fn check_location(
    pipeline: &Pipeline,
    location: &str,
) -> Result<String, BackupRejection> {
    if location.is_empty() {
        return Ok(String::new());
    }
    let parsed = location
        .parse::<Location>()
        .map_err(|error| BackupRejection::Invalid { what: error.to_string() })?;
    let is_bucket = matches!(parsed, Location::Bucket(_));
    let access = files(&pipeline.settings);
    let has_file = access.credentials.is_some();

    let check = async { parsed.open_for_check(access).await?.probe().await };
    let (reason, is_open) = match timeout(CHANGE_TIMEOUT, check).await {
        Ok(Ok(())) => return Ok(String::new()),
        Ok(Err(error)) => (error.to_string(), !has_file || error.lacks_credentials()),
        Err(_) => (format!("{location} does not answer"), true),
    };
    let what = format!("{}: {reason}", pipeline.settings.name);
    if is_bucket && is_open { Ok(what) } else { Err(BackupRejection::Invalid { what }) }
}

/// Runs until the task is aborted.
pub(super) async fn run(backups: &Backups) {
    let mut pause = RETRY_INTERVAL;
    loop {
        sleep(pause).await;
        let setting = backups.state().setting;
        let is_due = setting.is_active() && !backups.is_muted();
        let result = if is_due { check(backups, &setting.location).await } else { Ok(()) };
        backups.pipeline.jobs.record(&JOB, &result);
        pause = if is_due && result.is_ok() { INTERVAL } else { RETRY_INTERVAL };
    }
}

async fn check(backups: &Backups, location: &str) -> Result<(), ArchiveError> {
    let pipeline = &backups.pipeline;
    let is_voter =
        pipeline.replica.status().members.iter().any(|it| it.id == pipeline.ids.member && it.voter);
    let has_archived =
        backups.reported_state().progress.is_some_and(|progress| progress.full_unix_ms > 0);

    let store = match location.parse::<Location>()?.open_for_check(files(&pipeline.settings)).await
    {
        // A learner in another region need not have the folder or credentials.
        Err(ArchiveError::Location(_)) if !is_voter => return Ok(()),
        store => store?,
    };
    if !store.check().await? && has_archived && is_voter {
        let what =
            "has no archive: its file system is not mounted or not shared, or it was emptied";
        return Err(ArchiveError::Location(format!("{location} {what}")));
    }
    Ok(())
}
