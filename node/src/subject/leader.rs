//! The work of the leader on erasures.
//!
//! ```text
//!   deletion of a tenant: confirmed, and its waiting time is over  --> carried out
//!   erasure without an end: the member that began it has stopped   --> finished
//!   members with files from before the deletion of a tenant        --> purged
//! ```
//!
//! Every step is replicated before the next one, so a new leader continues where the former one stopped. In a muted cluster
//! ([`meridian_domain::epoch`]) nothing is deleted.

use std::sync::Arc;
use std::time::Duration;

use meridian_documents::secrets::Secrets;
use meridian_domain::level;
use meridian_domain::subject::record::{self, StoredErasure};
use meridian_domain::subject::{Erased, scheduled};
use meridian_member::authn::unix_ms;
use meridian_member::jobs::Job;
use meridian_member::pipeline::Pipeline;
use meridian_member::status::RequestError;
use meridian_proto::peer::TracesAnswer;
use meridian_server::leader;
use meridian_storage::store::Tenant;
use tokio::time::Instant;

use super::traces;

const JOB: Job = Job::new(
    "erasures",
    "an erasure does not continue",
    "check `meridian keys status --cluster`, and `meridian status --cluster` for alarms",
)
.of_leader()
.about_tenants();

/// Interval of the checks of all tenants.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// How many of the newest erasures of a tenant are checked.
const CHECKED_MAX: usize = 100;
/// How long the member that began an erasure has time to finish it, in milliseconds.
const FINISH_MS: u64 = 60 * 1_000;
/// The time between two purges. All tenants pay for them, so one tenant must not cause many.
const PURGE_INTERVAL: Duration = Duration::from_secs(10 * 60);

/// The last purge for shredded tenants.
#[derive(Default)]
struct Purged {
    at: Option<Instant>,
    /// No member has anything from before this log index.
    index: u64,
}

/// Runs until the task is aborted.
pub async fn run(pipeline: Arc<Pipeline>) {
    let mut purged = Purged::default();
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        leader::while_active(&pipeline, level::FIRST, round(&pipeline, &mut purged)).await;
    }
}

/// Continues the erasures of all tenants.
async fn round(pipeline: &Pipeline, purged: &mut Purged) {
    let mut shredded = 0;
    for tenant in pipeline.store.tenants() {
        let index = work_on(pipeline, &tenant).await;
        pipeline.record_job(&JOB, tenant.record().name.as_str(), &index);
        shredded = shredded.max(index.unwrap_or(0));
    }
    let is_time = purged.at.is_none_or(|at| at.elapsed() >= PURGE_INTERVAL);
    if shredded > purged.index && is_time {
        purged.at = Some(Instant::now());
        if purge(pipeline, shredded).await {
            purged.index = shredded;
        }
    }
}

/// Continues the erasures of a tenant. Returns the log index at which its data was last deleted; zero: never.
async fn work_on(pipeline: &Pipeline, tenant: &Arc<Tenant>) -> Result<u64, RequestError> {
    let now_ms = unix_ms();
    let (scheduled, newest) = {
        let view = tenant.view();
        let (scheduled, _) = scheduled::read(&view)?;
        (scheduled, record::newest(&view, CHECKED_MAX)?)
    };
    let scheduled = scheduled.filter(|scheduled| scheduled.is_due(now_ms));
    if let Some(due_ms) = scheduled.and_then(|scheduled| scheduled.due_ms())
        && !pipeline.is_halted(tenant)
    {
        let erased = Secrets::new(pipeline).shred_tenant(tenant, due_ms).await?;
        let (name, author) = (tenant.record().name.clone(), &erased.erasure.author);
        tracing::warn!(tenant = %name, %author, "deleted all data of a tenant, as requested");
    }
    let is_abandoned = |stored: &&StoredErasure| {
        let erasure = &stored.erasure;
        erasure.end.is_none() && erasure.erased_ms.saturating_add(FINISH_MS) < now_ms
    };
    for stored in newest.iter().filter(is_abandoned) {
        Secrets::new(pipeline).finish_erasure(tenant, stored).await?;
    }
    let shredded = newest.iter().map(|stored| &stored.erasure);
    let shredded = shredded.filter(|erasure| erasure.what == Erased::Tenant);
    let ends = shredded.filter_map(|erasure| erasure.end);
    Ok(ends.map(|end| end.index).max().unwrap_or_default())
}

/// Removes what is left of shredded tenants in the files of all members, if a member still has something. Returns whether nothing
/// was left on any member.
async fn purge(pipeline: &Pipeline, index: u64) -> bool {
    let answers = traces::ask(pipeline, index, false).await;
    let has_older = |answer: &TracesAnswer| {
        traces::has_older_log(answer, index)
            || traces::has_older_snapshot(answer, index)
            // Earlier versions would purge again and again.
            || traces::has_older_versions(answer, index).unwrap_or(false)
    };
    if answers.iter().filter_map(|(_, answer)| answer.as_ref()).any(has_older) {
        traces::ask(pipeline, index, true).await;
        return false;
    }
    answers.iter().all(|(_, answer)| answer.is_some())
}
