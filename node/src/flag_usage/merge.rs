//! Stores the evaluations that all members have counted, while this member is the leader.
//!
//! ```text
//!   leader --"batch 4 is stored"--> member --batch 5--> leader --one write for each tenant--> rows
//! ```
//!
//! A batch is stored once: the row remembers its number, so that a new leader can ask for it again.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use meridian_data_plane::members::ask_members;
use meridian_delivery::flag_usage::{ASK_USAGE, read_set};
use meridian_domain::flag_usage::{Batch, Counts, MergeUsage};
use meridian_domain::intent::Intent;
use meridian_domain::level;
use meridian_domain::name::TenantId;
use meridian_member::jobs::Job;
use meridian_member::pipeline::Pipeline;
use meridian_member::status::RequestError;
use meridian_proto::peer;
use meridian_server::leader::{self, LeaderWork};
use tokio::time::Instant;

const JOB: Job = Job::new(
    "flag-usage",
    "the usage of feature flags is not stored, so used flags can appear unused",
    "check the quota of the tenant, and `meridian status --cluster` for alarms",
)
.of_leader()
.about_tenants()
.forgotten_after(Duration::from_mins(30));

/// How often evaluations are stored. A stopped member loses those since the last time.
const INTERVAL: Duration = Duration::from_mins(10);
/// The pause before the first time, so that a new leader continues soon.
const FIRST_PAUSE: Duration = Duration::from_mins(1);
/// Timeout for the answers of the members.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
/// The maximum number of applications and environments in one write.
const SETS_PER_WRITE: usize = 4;

/// The batches of members that this leader has stored completely.
struct Stored {
    pipeline: Arc<Pipeline>,
    batches: Vec<peer::FlagUsageBatch>,
}

/// Runs until the task is aborted.
pub async fn store(pipeline: Arc<Pipeline>) {
    let begin =
        |pipeline: &Arc<Pipeline>| Stored { pipeline: Arc::clone(pipeline), batches: vec![] };
    leader::work(pipeline, begin).await;
}

impl LeaderWork for Stored {
    const LEVEL: u32 = level::CONFIGURATION;
    const FIRST_PAUSE: Duration = FIRST_PAUSE;

    async fn round(&mut self) -> Duration {
        self.batches = store_once(&self.pipeline, std::mem::take(&mut self.batches)).await;
        INTERVAL
    }
}

/// Stores the next batch of each member. Returns the batches that were stored completely.
pub async fn store_once(
    pipeline: &Pipeline,
    stored: Vec<peer::FlagUsageBatch>,
) -> Vec<peer::FlagUsageBatch> {
    let question = peer::FlagUsageQuestion { stored, only: None };
    let deadline = Instant::now() + ANSWER_TIMEOUT;
    let answers = ask_members(pipeline, ASK_USAGE, &question, deadline).await;
    let answers = answers.into_iter().filter_map(|(_, answer)| answer);
    let answers: Vec<peer::FlagUsageAnswer> = answers.collect();
    let mut tenants: HashMap<TenantId, Vec<Batch>> = HashMap::new();
    for answer in &answers {
        for (tenant, batch) in batches(answer) {
            tenants.entry(tenant).or_default().push(batch);
        }
    }
    let mut is_complete = true;
    for (tenant, mut batches) in tenants {
        // Batches of the same set belong into the same write.
        batches.sort_by(|a, b| a.set.cmp(&b.set));
        let sets: Vec<&[Batch]> = batches.chunk_by(|a, b| a.set == b.set).collect();
        for batches in sets.chunks(SETS_PER_WRITE) {
            is_complete &= write(pipeline, tenant, batches.concat()).await;
        }
    }
    if !is_complete {
        return question.stored;
    }
    answers.into_iter().filter_map(|answer| answer.batch).collect()
}

/// The parts of a member's batch. Parts that cannot be read are left out.
fn batches(answer: &peer::FlagUsageAnswer) -> impl Iterator<Item = (TenantId, Batch)> {
    let id = answer.batch.unwrap_or_default();
    answer.sets.iter().filter_map(move |set| {
        let (tenant, name) = read_set(set)?;
        let batch = Batch {
            set: name,
            member: answer.member,
            incarnation: id.incarnation,
            number: id.number,
            counts: Counts::decode(&set.counts, set.first_unix_ms)?,
        };
        Some((tenant, batch))
    })
}

/// Returns whether the batches are stored, or can never be.
async fn write(pipeline: &Pipeline, tenant: TenantId, batches: Vec<Batch>) -> bool {
    let Some(tenant) = pipeline.store.tenant(tenant) else {
        return true;
    };
    let name = tenant.record().name.clone();
    let intent = Intent::feature(MergeUsage { batches });
    let ctx = pipeline.system_context(name.clone());
    let written = pipeline.write(&ctx, intent).await;
    pipeline.record_job(&JOB, name.as_str(), &written);
    match written {
        Ok(_) => true,
        // For example a full quota. Waiting for this tenant would delay the others.
        Err(RequestError::Rejection(rejection)) => {
            let code = rejection.code();
            tracing::warn!(tenant = %name, code, "the usage of feature flags is not stored");
            true
        }
        Err(_) => false,
    }
}
