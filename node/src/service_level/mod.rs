//! Measures service levels while this member is the leader.
//!
//! ```text
//!   every ten seconds   counts of all members --.
//!                       answers of Prometheus --+--> one write for each tenant --> states of its objectives
//!                                                                   '--> restrictions of changes, if a budget is used up
//!   every five minutes  results of the month of each tenant --> the tenant `default`, where they survive their tenant
//! ```
//!
//! [`meridian_domain::service_level`] decides about everything; a new leader continues from the stored rows. A tenant without
//! objectives costs one comparison of revisions.

pub mod archive;
mod counters;
pub mod figures;
pub mod preview;
mod queries;
mod routes;
mod service;
mod wire;

use std::collections::{HashMap, HashSet};
use std::future::ready;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::join_all;
use meridian_data_plane::members::ask_members;
use meridian_delivery::Programs;
use meridian_delivery::request_counts::ASK_REQUESTS;
use meridian_domain::codec::StoredRow as _;
use meridian_domain::intent::Intent;
use meridian_domain::level;
use meridian_domain::name::TenantId;
use meridian_domain::service_level::request::{
    AreRestrictionsDue, LeaderView, ReadForLeader, RestrictChanges,
};
use meridian_domain::service_level::{AdvanceServiceLevels, Batch, Counts, IsDue, KnownLevels};
use meridian_domain::view::View as _;
use meridian_member::jobs::Job;
use meridian_member::pipeline::{Consistency, Pipeline};
use meridian_member::status::RequestError;
use meridian_proto::api::v1::service_level_service_server::ServiceLevelServiceServer;
use meridian_proto::peer;
use meridian_server::add_service;
use meridian_server::feature::Setup;
use meridian_server::leader::{self, LeaderWork};
use meridian_storage::store::Tenant;

use self::archive::Archive;
use self::queries::Queries;
use crate::Feature;

const JOB: Job = Job::new(
    "service-levels",
    "service levels are not measured",
    "check the quota of the tenant, and `meridian status --cluster` for alarms",
)
.of_leader()
.about_tenants();

/// The time between two rounds. It is a part of the time until somebody is called.
const INTERVAL: Duration = Duration::from_secs(10);
/// The time until the round after queries were sent.
const SHORT_PAUSE: Duration = Duration::from_secs(1);
/// A round takes at most one part in this many of the time, however many tenants there are.
const PAUSE_FACTOR: u32 = 4;
/// Timeout for the answers of the members.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);
/// The maximum number of tenants that are written at the same time.
const WRITES_MAX: usize = 16;

pub const FEATURE: Feature = Feature { install, routes: routes::ROUTES };

fn install(member: &mut Setup, programs: &Arc<Programs>) {
    add_service!(
        member,
        ServiceLevelServiceServer::new(service::ServiceLevels::new(
            member.pipeline(),
            Arc::clone(&programs.request_counts)
        ))
    );
    member.spawn(run(member.pipeline()));

    let (counts, id) = (Arc::clone(&programs.request_counts), member.pipeline.ids.member);
    member.add_member_method(ASK_REQUESTS, move |body, _| ready(counts.answer(id, body)));
}

/// Runs until the task is aborted.
pub async fn run(pipeline: Arc<Pipeline>) {
    leader::work(pipeline, |pipeline| Leader::new(Arc::clone(pipeline))).await;
}

/// What a leader knows between two rounds.
struct Leader {
    pipeline: Arc<Pipeline>,
    queries: Queries,
    archive: Archive,
    known: HashMap<TenantId, Arc<KnownLevels>>,
    /// The revision at which a tenant had no objectives, and nothing was left to do.
    idle: HashMap<TenantId, i64>,
    /// The batches of members that were stored completely.
    stored: Vec<peer::RequestCountBatch>,
    /// Whether members count requests because of the last round.
    is_counting: bool,
}

/// A tenant with objectives, or with rows of former ones.
struct Active {
    tenant: Arc<Tenant>,
    revision: i64,
    view: LeaderView,
}

impl LeaderWork for Leader {
    const LEVEL: u32 = level::OPERATING_RECORDS;

    async fn round(&mut self) -> Duration {
        let began = Instant::now();
        self.measure().await;
        let usual = if self.queries.are_running() { SHORT_PAUSE } else { INTERVAL };
        usual.max(began.elapsed() * PAUSE_FACTOR)
    }
}

impl Leader {
    fn new(pipeline: Arc<Pipeline>) -> Self {
        Self {
            queries: Queries::new(Arc::clone(&pipeline)),
            archive: Archive::default(),
            pipeline,
            known: HashMap::new(),
            idle: HashMap::new(),
            stored: vec![],
            // The former leader may have asked for counts.
            is_counting: true,
        }
    }

    async fn measure(&mut self) {
        let active = self.active().await;
        let mut batches = self.collect(&active).await;
        let answers = self.queries.collect();
        let mut steps = vec![];
        for active in &active {
            let id = active.tenant.id();
            let name = &active.tenant.record().name;
            self.queries.start(name, &active.view);
            let step = AdvanceServiceLevels {
                known: Arc::clone(&active.view.known),
                batches: batches.tenants.remove(&id).unwrap_or_default(),
                answers: answers.get(name).cloned().unwrap_or_default(),
            };
            steps.push((active, step));
        }
        let mut is_complete = true;
        for some in steps.chunks(WRITES_MAX) {
            let written = some.iter().map(|(active, step)| self.advance(active, step));
            let written = join_all(written).await;
            for ((active, _), outcome) in some.iter().zip(written) {
                is_complete &= outcome.is_ok();
                if active.view.known.objectives.is_empty() && outcome.is_ok_and(|changed| !changed)
                {
                    self.idle.insert(active.tenant.id(), active.revision);
                }
            }
        }
        if is_complete {
            self.stored = batches.ids;
        }
        self.archive.update(&self.pipeline, active.iter().map(|active| &active.tenant)).await;
    }

    /// The tenants that may have something to measure.
    async fn active(&mut self) -> Vec<Active> {
        let mut active = vec![];
        let tenants = self.pipeline.store.tenants();
        let present: HashSet<TenantId> = tenants.iter().map(|tenant| tenant.id()).collect();
        self.idle.retain(|id, _| present.contains(id));
        self.known.retain(|id, _| present.contains(id));
        for tenant in tenants {
            let (id, revision) = (tenant.id(), tenant.view().revision());
            if self.idle.get(&id) == Some(&revision) {
                continue;
            }
            let read = ReadForLeader { known: self.known.remove(&id) };
            let ctx = self.pipeline.system_context(tenant.record().name.clone());
            match self.pipeline.read(&ctx, &read, Consistency::Serializable).await {
                Ok(answer) => {
                    let view = answer.content;
                    self.known.insert(id, Arc::clone(&view.known));
                    active.push(Active { tenant, revision, view });
                }
                Err(error) => {
                    self.pipeline.jobs.fail(&JOB, ctx.tenant.as_str(), &error);
                }
            }
        }
        active
    }

    /// Asks all members for the requests that they have counted.
    async fn collect(&mut self, active: &[Active]) -> Batches {
        let counted = active.iter().filter(|active| active.view.counts_requests());
        let tenants: Vec<u32> = counted.map(|active| active.tenant.id().0).collect();
        let mut batches = Batches::default();
        // The last question ends the counting.
        if tenants.is_empty() && !self.is_counting {
            return batches;
        }
        self.is_counting = !tenants.is_empty();
        let stored = std::mem::take(&mut self.stored);
        let question = peer::RequestCountQuestion { tenants, stored };
        let deadline = tokio::time::Instant::now() + ANSWER_TIMEOUT;
        let answers = ask_members(&self.pipeline, ASK_REQUESTS, &question, deadline).await;
        for (_, answer) in answers {
            let answer: Option<peer::RequestCountAnswer> = answer;
            batches.add(&answer.unwrap_or_default());
        }
        // Members keep their batches until their numbers arrive.
        self.stored = question.stored;
        batches
    }

    /// Makes the step of a tenant. Returns whether it has changed anything.
    async fn advance(
        &self,
        active: &Active,
        step: &AdvanceServiceLevels,
    ) -> Result<bool, RequestError> {
        let outcome = self.write(active, step).await;
        self.pipeline.record_job(&JOB, active.tenant.record().name.as_str(), &outcome);
        match outcome {
            // For example a full quota. Waiting for this tenant would delay the others.
            Err(RequestError::Rejection(_)) => Ok(true),
            outcome => outcome,
        }
    }

    async fn write(
        &self,
        active: &Active,
        step: &AdvanceServiceLevels,
    ) -> Result<bool, RequestError> {
        let pipeline = &self.pipeline;
        let ctx = pipeline.system_context(active.tenant.record().name.clone());
        let is_due = pipeline.read(&ctx, &IsDue(step), Consistency::Serializable).await?.content;
        if is_due {
            pipeline.write(&ctx, Intent::feature(step.clone())).await?;
        }
        let restricts =
            pipeline.read(&ctx, &AreRestrictionsDue, Consistency::Serializable).await?.content;
        if restricts && !pipeline.is_halted(&active.tenant) {
            pipeline.write(&ctx, Intent::feature(RestrictChanges)).await?;
            let tenant = &active.tenant.record().name;
            tracing::info!(%tenant, "restrictions of changes follow the error budgets");
        }
        Ok(is_due || restricts)
    }
}

/// The answers of the members.
#[derive(Default)]
struct Batches {
    ids: Vec<peer::RequestCountBatch>,
    tenants: HashMap<TenantId, Vec<Batch>>,
}

impl Batches {
    fn add(&mut self, answer: &peer::RequestCountAnswer) {
        let Some(id) = answer.batch else {
            return;
        };
        for tenant in &answer.tenants {
            // A newer version may count in another way.
            let Some(counts) = Counts::decode(&tenant.counts) else {
                continue;
            };
            let batch = Batch {
                member: answer.member,
                incarnation: id.incarnation,
                number: id.number,
                counts,
            };
            self.tenants.entry(TenantId(tenant.tenant)).or_default().push(batch);
        }
        self.ids.push(id);
    }
}
