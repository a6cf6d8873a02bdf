//! The continuous evaluation of controls, for tenants with scope tags.
//!
//! ```text
//!   leader   which tenants have changed, or were not evaluated for a while?
//!     |--- tenant, day ---> a member that does not lead: evaluates at a low priority
//!     |<-- failures ------'
//!     '--> stored if it is the first result of the day, or a span begins or ends --> alerts
//! ```
//!
//! If no other member answers, the leader evaluates by itself. In a muted cluster nothing is evaluated.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use meridian_domain::codec::StoredRow as _;
use meridian_domain::compliance::Day;
use meridian_domain::compliance::evaluation::StoreRun;
use meridian_domain::compliance::record::is_used;
use meridian_domain::compliance::report::{self, Selection};
use meridian_domain::intent::Intent;
use meridian_domain::level;
use meridian_domain::name::TenantId;
use meridian_domain::revision::Revision;
use meridian_domain::view::{ClusterView as _, View as _};
use meridian_member::authn::unix_ms;
use meridian_member::jobs::Job;
use meridian_member::pipeline::Pipeline;
use meridian_member::status::RequestError;
use meridian_raft::Unavailable;
use meridian_runtime::task;
use meridian_server::leader::{self, LeaderWork};
use meridian_storage::store::Tenant;
use tokio::time::Instant;

use super::Collector;
use super::members::ASK_MEMBER_STATE;

const JOB: Job = Job::new(
    "compliance",
    "compliance controls are not evaluated",
    "check the quota of the tenant, and `meridian status --cluster` for alarms",
)
.of_leader()
.about_tenants()
.forgotten_after(Duration::from_mins(30));

/// The peer method that evaluates the controls of a tenant: its ID and the day, 4 bytes each, to [`StoreRun`].
pub const ASK_CONTROLS: u16 = 67;

/// Interval of the checks of all tenants.
const CHECK_INTERVAL: Duration = Duration::from_secs(15);
/// A tenant that has not changed is evaluated again after this time, because certificates and keys get older.
const REPEAT_INTERVAL: Duration = Duration::from_mins(10);
/// The time limit of an evaluation by another member.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(120);
/// The time limit of the question whether a member answers at all.
const ALIVE_TIMEOUT: Duration = Duration::from_secs(2);
/// An evaluation uses at most this share of the time, so that other work continues: one part of four.
const PAUSE_FACTOR: u32 = 3;

/// When a tenant was evaluated last.
struct Evaluated {
    /// Its revision, and that of its rules, which change without the first.
    revisions: (Revision, u64),
    day: Day,
    at: Instant,
}

impl Collector {
    /// Evaluates all controls of a tenant.
    async fn evaluate(&self, tenant: &Arc<Tenant>, day: Day) -> Result<StoreRun, RequestError> {
        let mut collected = self.collect(tenant, day, Selection::default()).await?;
        // Otherwise the first evaluation would report that there is none.
        collected.facts.records.runs.entry(day).or_default();
        let level = self.pipeline.store.cluster().level();
        let evaluated = task::spawn_blocking(move || {
            StoreRun::new(&report::run(&collected.facts, &Selection::default()), level)
        });
        Ok(evaluated.await?)
    }

    /// Answers the leader.
    pub async fn answer(&self, question: &[u8]) -> Result<Bytes, Unavailable> {
        let numbers = question.split_first_chunk::<4>();
        let numbers = numbers.and_then(|(tenant, day)| Some((*tenant, day.try_into().ok()?)));
        let (tenant, day) = numbers.ok_or(Unavailable::NotCapable)?;
        let tenant = self.pipeline.store.tenant(TenantId(u32::from_be_bytes(tenant)));
        let tenant = tenant.ok_or(Unavailable::OutcomeUnknown)?;
        let evaluated = self.evaluate(&tenant, Day(u32::from_be_bytes(day))).await;
        match evaluated {
            Ok(run) => Ok(run.encode()),
            Err(error) => {
                tracing::debug!(%error, "cannot evaluate the controls of a tenant");
                Err(Unavailable::OutcomeUnknown)
            }
        }
    }

    /// Lets a member that does not lead evaluate the controls, if there is one.
    async fn evaluate_elsewhere(&self, tenant: &Arc<Tenant>, day: Day) -> Option<StoreRun> {
        let replica = &self.pipeline.replica;
        let question = [tenant.id().0.to_be_bytes(), day.0.to_be_bytes()].concat();
        let question = Bytes::from(question);
        let own = self.pipeline.ids.member;
        for member in replica.status().members {
            if member.id == own || !member.started {
                continue;
            }
            // A member that is gone must not delay the others.
            let soon = Instant::now() + ALIVE_TIMEOUT;
            let alive = replica.request_member(member.id, ASK_MEMBER_STATE, Bytes::new(), soon);
            if alive.await.is_err() {
                continue;
            }
            let deadline = Instant::now() + ANSWER_TIMEOUT;
            let answer =
                replica.request_member(member.id, ASK_CONTROLS, question.clone(), deadline);
            if let Some(run) = answer.await.ok().and_then(|answer| StoreRun::decode(&answer)) {
                return Some(run);
            }
        }
        None
    }

    /// Evaluates a tenant, and stores what has changed.
    async fn update(&self, tenant: &Arc<Tenant>, day: Day) -> Result<(), RequestError> {
        let evaluated = match self.evaluate_elsewhere(tenant, day).await {
            Some(run) => Ok(run),
            None => self.evaluate(tenant, day).await,
        };
        let (run, outcome) = match evaluated {
            Ok(run) => (run, Ok(())),
            Err(error) => (StoreRun::without_result(day), Err(error)),
        };
        if run.is_new(&tenant.view())? {
            let ctx = self.pipeline.system_context(tenant.record().name.clone());
            self.pipeline.write(&ctx, Intent::feature(run)).await?;
        }
        outcome
    }
}

/// The evaluations of a leader.
struct Evaluations {
    collector: Collector,
    last: HashMap<TenantId, Evaluated>,
}

/// Runs until the task is aborted.
pub async fn run(collector: Collector) {
    let pipeline = Arc::clone(&collector.pipeline);
    let begin =
        |_: &Arc<Pipeline>| Evaluations { collector: collector.clone(), last: HashMap::new() };
    leader::work(pipeline, begin).await;
}

impl LeaderWork for Evaluations {
    const LEVEL: u32 = level::OPERATING_RECORDS;
    const FIRST_PAUSE: Duration = CHECK_INTERVAL;

    async fn round(&mut self) -> Duration {
        let tenants = self.collector.pipeline.store.tenants();
        let present: HashSet<TenantId> = tenants.iter().map(|tenant| tenant.id()).collect();
        self.last.retain(|id, _| present.contains(id));
        for tenant in tenants {
            let day = Day::of(unix_ms());
            let revisions = (tenant.view().revision(), tenant.view().rules_revision());
            let is_known = self.last.get(&tenant.id()).is_some_and(|last| {
                let is_same = (last.revisions, last.day) == (revisions, day);
                is_same && last.at.elapsed() < REPEAT_INTERVAL
            });
            if is_known || !is_used(&tenant.view()).unwrap_or(false) {
                continue;
            }
            let begin = Instant::now();
            let updated = self.collector.update(&tenant, day).await;
            self.collector.pipeline.record_job(&JOB, tenant.record().name.as_str(), &updated);
            if updated.is_err() {
                continue;
            }
            self.last.insert(tenant.id(), Evaluated { revisions, day, at: Instant::now() });
            tokio::time::sleep(begin.elapsed() * PAUSE_FACTOR).await;
        }
        CHECK_INTERVAL
    }
}
