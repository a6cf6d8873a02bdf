//! Controls one rollout while this member is the leader: observes it regularly, and stores its next state.
//!
//! A new leader does not continue a stage of its predecessor at once, because instances may still report to a member that has
//! just failed. The same applies while a member does not answer. Problems abort the rollout at any time.
//!
//! Reports say since when an instance has used its values, so this evidence survives a change of the leader. What a leader has only
//! seen itself ([`Memory`], [`Counters`]) begins anew.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use meridian_domain::config::name::ChangeId;
use meridian_domain::drift::InstanceReport;
use meridian_domain::incident::IncidentRejection;
use meridian_domain::intent::Intent;
use meridian_domain::name::TenantName;
use meridian_domain::rejection::Rejection;
use meridian_domain::revision::Revision;
use meridian_domain::rollout::counters::{Counters, Totals};
use meridian_domain::rollout::endurance::{Memory, RecentReport, Seen};
use meridian_domain::rollout::observation::{ObserveRollout, RolloutObservation};
use meridian_domain::rollout::request::{AdvanceRollout, ReadRollout};
use meridian_domain::rollout::{Evidence, Rollout, RolloutRejection, Status, StoredRollout};
use meridian_member::authn::unix_ms;
use meridian_member::jobs::Job;
use meridian_member::pipeline::{Consistency, Pipeline};
use meridian_member::status::RequestError;
use tokio::time::Instant;

use super::analysis::{Analyses, measurable_ms};
use crate::service::rollout::reports;

const JOB: Job = Job::new(
    "rollouts",
    "a rollout is not observed, so it neither continues nor aborts",
    "check the quota of the tenant, and `meridian status --cluster` for alarms",
)
.of_leader()
.about_tenants();

/// The shortest pause between two observations.
const PAUSE_MIN: Duration = Duration::from_secs(1);
/// An observation takes at most one part in this many of the time, however many instances there are.
const PAUSE_FACTOR: u32 = 10;
/// How long a new leader waits before it continues a stage of another one, and how long the next stage waits for a member that does
/// not answer. Meanwhile its instances report to another member.
const SETTLING_TIME: Duration = Duration::from_secs(20);
/// How long an instance counts that no member knows any more. The member to which it reported may have failed; then it reports
/// to another one within a minute.
const MISSING_FOR: Duration = Duration::from_secs(90);
/// An instance that the last observation before a stage knew may have ended because of that stage.
const ENDED_BEFORE: Duration = PAUSE_MIN;
/// How often the numbers of requests and errors are stored if nothing else changes. Each write wakes the tenant's instances.
const SAVE_INTERVAL: Duration = Duration::from_secs(30);

/// The last report of an instance.
struct LastReport {
    report: InstanceReport,
    /// The time of the report by the clock of the instance.
    sent_ms: u64,
    received: Instant,
    /// When a member last knew it.
    known: Instant,
}

pub struct Conductor {
    pipeline: Arc<Pipeline>,
    tenant: TenantName,
    change: ChangeId,
    /// The start of the leadership.
    leader_since: Instant,
    leader_since_ms: u64,
    reports: BTreeMap<String, LastReport>,
    /// The members that do not answer, and since when.
    unheard: HashMap<String, Instant>,
    /// The part of the present observation that was spent on waiting for them.
    waited: Duration,
    memory: Memory,
    counters: Counters,
    analyses: Analyses,
    /// The state with counts that are not stored yet, and the revision of the stored one.
    counted: Option<(Revision, Rollout)>,
    saved: Instant,
}

impl Conductor {
    pub fn new(
        pipeline: Arc<Pipeline>,
        tenant: TenantName,
        change: ChangeId,
        leader_since: Instant,
    ) -> Self {
        let age_ms = leader_since.elapsed().as_millis() as u64;
        Self {
            analyses: Analyses::new(Arc::clone(&pipeline), tenant.clone(), change.clone()),
            pipeline,
            tenant,
            change,
            leader_since,
            leader_since_ms: unix_ms().saturating_sub(age_ms),
            reports: BTreeMap::new(),
            unheard: HashMap::new(),
            waited: Duration::ZERO,
            memory: Memory::default(),
            counters: Counters::default(),
            counted: None,
            saved: Instant::now(),
        }
    }

    /// Runs until the rollout ends, or a problem of the cluster needs a new start.
    pub async fn run(mut self) {
        loop {
            let begin = Instant::now();
            let continues = self.advance().await;
            self.pipeline.record_job(&JOB, &format!("{}/{}", self.tenant, self.change), &continues);
            if matches!(continues, Ok(false)) {
                return;
            }
            let waited = std::mem::take(&mut self.waited);
            let pause = begin.elapsed().saturating_sub(waited) * PAUSE_FACTOR;
            tokio::time::sleep(pause.max(PAUSE_MIN)).await;
        }
    }

    /// Looks once. Returns whether the rollout is still active.
    async fn advance(&mut self) -> Result<bool, RequestError> {
        if self.pipeline.store.tenant_named(self.tenant.as_str()).is_none() {
            return Ok(false);
        }
        let ctx = self.pipeline.system_context(self.tenant.clone());
        let read = ReadRollout(self.change.clone());
        let stored = self.pipeline.read(&ctx, &read, Consistency::Serializable);
        let stored = stored.await?.content;
        if stored.rollout.has_ended() {
            return Ok(false);
        }
        self.collect(&stored).await?;
        let observation = match self.observe(&stored).await {
            Ok(observation) => observation,
            // It has ended meanwhile.
            Err(RequestError::Rejection(Rejection::Feature(_))) => return Ok(false),
            Err(error) => return Err(error),
        };
        let stored = &observation.stored;
        let before = match &self.counted {
            Some((revision, counted)) if *revision == stored.revision => counted.clone(),
            _ => stored.rollout.clone(),
        };
        let evidence = self.evidence(&observation, &before);
        let next = before.advance(&evidence, unix_ms());
        if next == before {
            return Ok(true);
        }
        self.counted = Some((stored.revision, before.counting(&evidence)));
        if self.must_settle(&before, &next, &evidence) {
            return Ok(true);
        }
        if next.differs_only_in_counts(&stored.rollout) && self.saved.elapsed() < SAVE_INTERVAL {
            return Ok(true);
        }
        self.store(stored, next).await
    }

    /// Whether the next stage has to wait until all instances can have reported to this leader.
    fn must_settle(&self, before: &Rollout, next: &Rollout, evidence: &Evidence) -> bool {
        let continues = next.selects_more_than(before) || next.status == Status::Completed;
        // Healthy instances that have not reported again yet would excuse the loss of selected ones.
        let is_incomplete = before.attendance.exceeds(evidence.instances.known);
        let wait = if is_incomplete { MISSING_FOR } else { SETTLING_TIME };
        let is_new = before.since_ms < self.leader_since_ms && self.leader_since.elapsed() < wait;
        let mut unheard = self.unheard.values();
        continues && (is_new || unheard.any(|since| since.elapsed() < SETTLING_TIME))
    }

    async fn collect(&mut self, stored: &StoredRollout) -> Result<(), RequestError> {
        let ctx = self.pipeline.system_context(self.tenant.clone());
        let tenant = self.pipeline.known_tenant(&ctx)?;
        let found = reports::collect(&self.pipeline, tenant.id(), stored).await;
        let known = Instant::now();
        self.waited = found.waited;
        self.unheard.retain(|member, _| found.unheard.contains(member));
        for member in found.unheard {
            self.unheard.entry(member).or_insert(known);
        }
        for instance in found.instances {
            let age = Duration::from_millis(instance.age_ms);
            let last = LastReport {
                sent_ms: instance.sent_ms,
                report: instance.known.report,
                received: known.checked_sub(age).unwrap_or(known),
                known,
            };
            self.reports.insert(instance.key, last);
        }

        // An instance that ended before this stage must not be counted in it, and then be missed.
        let stage_age = Duration::from_millis(unix_ms().saturating_sub(stored.rollout.since_ms));
        let kept = if self.unheard.is_empty() {
            MISSING_FOR.min(stage_age + ENDED_BEFORE)
        } else {
            MISSING_FOR
        };
        self.reports.retain(|_, last| known.duration_since(last.known) <= kept);
        Ok(())
    }

    async fn observe(
        &mut self,
        stored: &StoredRollout,
    ) -> Result<RolloutObservation, RequestError> {
        let (now_ms, memory) = (unix_ms(), &mut self.memory);
        let reports = self.reports.iter().map(|(key, last)| {
            let recent = RecentReport {
                report: &last.report,
                age_ms: last.received.elapsed().as_millis() as u64,
                sent_ms: last.sent_ms,
                seen: Seen::default(),
            };
            memory.recall(stored, key, recent, now_ms)
        });
        let observation =
            ObserveRollout { change: self.change.clone(), reports: reports.collect() };
        self.memory.forget(now_ms);
        let ctx = self.pipeline.system_context(self.tenant.clone()).at(now_ms);
        let answer = self.pipeline.read(&ctx, &observation, Consistency::Serializable);
        Ok(answer.await?.content)
    }

    fn evidence(&mut self, observation: &RolloutObservation, rollout: &Rollout) -> Evidence {
        let reports = self.reports.iter().zip(&observation.groups);
        let totals = reports.map(|((key, last), group)| {
            let totals = Totals {
                group: *group,
                requests: last.report.requests,
                errors: last.report.errors,
            };
            (key.clone(), totals)
        });
        let increase = self.counters.add(&totals.collect(), rollout.plan.false_alarms);
        Evidence {
            instances: observation.instances,
            next_instance: observation.next_instance.clone(),
            audience: increase.audience,
            others: increase.others,
            comparison: increase.comparison,
            failing: increase.failing,
            has_unexplained_errors: increase.has_unexplained_errors,
            is_inherited: observation.stored.started_ms < self.leader_since_ms,
            checks: self.analyses.results(rollout, observation.stored.started_ms),
            measurable_ms: measurable_ms(rollout, observation.stored.started_ms),
            obstacle: observation.obstacle.clone(),
            slowed: observation.slowed.clone(),
        }
    }

    /// Stores the next state. Returns whether the rollout is still active.
    async fn store(&mut self, stored: &StoredRollout, next: Rollout) -> Result<bool, RequestError> {
        if !self.pipeline.leadership.borrow().is_leader {
            return Ok(false);
        }
        let is_active = !next.has_ended();
        let (status, stage) = (next.status.clone(), next.stage);
        let written = match self.write(stored.revision, next).await {
            Err(RequestError::Rejection(rejection))
                if matches!(rejection.feature(), Some(IncidentRejection::Halted { .. })) =>
            {
                // It continues after the halt.
                return Ok(true);
            }
            Err(RequestError::Rejection(rejection)) if status == Status::Completed => {
                if rejection.feature::<RolloutRejection>().is_some() {
                    return Err(rejection.into());
                }
                // For example, a new approval is required. The code is stable and has no values.
                let blocked = stored.rollout.block(rejection.code())?;
                self.write(stored.revision, blocked).await?;
                return Ok(true);
            }
            written => written,
        };
        written?;
        self.saved = Instant::now();
        self.counted = None;
        if (&status, stage) != (&stored.rollout.status, stored.rollout.stage) {
            let (tenant, change) = (&self.tenant, &self.change);
            tracing::info!(%tenant, %change, ?stage, ?status, "a rollout has advanced");
        }
        Ok(is_active)
    }

    async fn write(&self, revision: Revision, next: Rollout) -> Result<(), RequestError> {
        let ctx = self.pipeline.system_context(self.tenant.clone());
        let advance = AdvanceRollout { change: self.change.clone(), revision, next };
        let written = self.pipeline.write(&ctx, Intent::feature(advance));
        written.await.map(drop)
    }
}
