//! Applies scheduled configuration changes.
//!
//! When the time of a change has come by the clocks of a majority, the leader applies it like its author would:
//! approvals, freeze windows, schemas and conflicts are checked as usual, and the author must still have the permissions for
//! applying it ([`meridian_domain::change::permissions::reauthorization`]). A rejected change is retried later, because an approval may be given or
//! a freeze may end. In a muted cluster ([`meridian_server::leader`]) changes wait until it is activated. Changes that became due
//! before the end of a halt ([`meridian_domain::incident::halt`]) wait for a person.
//!
//! Due changes of the same documents are applied as one sequence ([`handover`]). If that fails or leaves some of them out,
//! they are tried one by one, which also finds the reason for each.
//!
//! A change that is applied when approved is always due. It is tried again when somebody has approved it, and until then it is no problem.
//!
//! A due change that does not take effect is a problem: it is logged once for each reason, `meridian change list` shows the
//! reason, and the leader counts these changes in a metric. Each also has an alert ([`meridian_domain::pending`]).

use std::collections::{HashMap, HashSet};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use meridian_domain::change::plan::read_waiting;
use meridian_domain::change::waiting::{handover, planned_revert};
use meridian_domain::change::{ChangeOperation, ConfigIntent, WaitingChange, history};
use meridian_domain::config::name::ChangeId;
use meridian_domain::config::query::AllWaiting;
use meridian_domain::config::reader::RowReader;
use meridian_domain::incident::halt::ReadHalts;
use meridian_domain::intent::{FeatureWrite, Intent};
use meridian_domain::limits;
use meridian_domain::name::TenantName;
use meridian_domain::pending::awaits_people;
use meridian_domain::revision::Revision;
use meridian_member::jobs::Job;
use meridian_member::pipeline::{Consistency, Pipeline};
use meridian_member::status::RequestError;
use meridian_server::leader::{self, IdleTenants, LeaderWork};
use prometheus::{IntGauge, register_int_gauge};
use tokio::time::Instant;

const JOB: Job = Job::new(
    "scheduled-changes",
    "a scheduled change cannot be written",
    "check `meridian status --cluster` for alarms and members that do not answer",
)
.of_leader()
.about_tenants();

/// Interval of the checks of all tenants.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Pause before a rejected change is retried.
const RETRY_PAUSE: Duration = Duration::from_secs(15);
/// The same for a change that waits for approvals, which may also become unnecessary.
const APPROVAL_PAUSE: Duration = Duration::from_mins(5);
/// The code of changes that became due during a halt.
const MISSED: &str = "AUTOMATION_HALTED";

#[allow(clippy::expect_used, reason = "the name is registered once, here")]
static OVERDUE: LazyLock<IntGauge> = LazyLock::new(|| {
    register_int_gauge!(
        "meridian_configuration_scheduled_overdue",
        "Scheduled changes of configuration that are due and cannot take effect; on the leader."
    )
    .expect("unique metric name")
});

/// Why a due change did not take effect, and when it is tried again.
#[derive(Clone, Copy)]
struct Refusal {
    /// The code of the rejection.
    code: &'static str,
    retry_at: Instant,
    /// Whether the change only waits for the people who decide about it.
    is_expected: bool,
    /// The [`last_step_ms`] of the change that was rejected.
    last_step_ms: u64,
}

/// Differs whenever a change is proposed again or gets an approval.
fn last_step_ms(waiting: &WaitingChange) -> u64 {
    waiting.approvals.last().map_or(waiting.at_ms, |last| last.at_ms)
}

/// The leader applies due changes.
struct Schedule {
    pipeline: Arc<Pipeline>,
    began: Instant,
    /// Contains only changes that were waiting in the last round.
    refused: HashMap<(TenantName, ChangeId), Refusal>,
    /// The tenants without waiting changes.
    idle: IdleTenants,
}

impl Drop for Schedule {
    fn drop(&mut self) {
        OVERDUE.set(0);
    }
}

/// Runs until the task is aborted.
pub async fn apply(pipeline: Arc<Pipeline>) {
    OVERDUE.set(0);
    let begin = |pipeline: &Arc<Pipeline>| Schedule {
        pipeline: Arc::clone(pipeline),
        began: Instant::now(),
        refused: HashMap::new(),
        idle: IdleTenants::default(),
    };
    leader::work(pipeline, begin).await;
}

impl LeaderWork for Schedule {
    async fn round(&mut self) -> Duration {
        // One wrong clock, also that of the leader, must not change production too early.
        let Some(now_ms) = self.pipeline.replica.cluster_unix_ms() else {
            return CHECK_INTERVAL;
        };
        let mut waiting = HashMap::new();
        for tenant in self.pipeline.store.tenants() {
            let all = self.idle.due(&self.pipeline, &tenant, &AllWaiting).await;
            let is_due = |it: &&WaitingChange| (1..=now_ms).contains(&it.set.not_before_ms);
            let mut due: Vec<_> = all.iter().filter(is_due).collect();
            if !due.is_empty() && !self.pipeline.is_halted(&tenant) {
                planned_revert::sort_in_turn(&mut due, &all);
                waiting.extend(self.apply_due(&tenant.record().name, due, now_ms).await);
            }
        }
        self.refused = waiting;
        OVERDUE.set(self.refused.values().filter(|refusal| !refusal.is_expected).count() as i64);
        CHECK_INTERVAL
    }
}

impl Schedule {
    /// All rejected changes are tried again in the same round. Otherwise a later one could overtake an earlier one after a freeze.
    fn next_retry(&self, interval: Duration) -> Instant {
        let passed = self.began.elapsed().as_secs() / interval.as_secs();
        self.began + Duration::from_secs((passed + 1) * interval.as_secs())
    }

    /// Applies the due changes of a tenant. Returns those that are still waiting.
    async fn apply_due(
        &self,
        name: &TenantName,
        due: Vec<&WaitingChange>,
        now_ms: u64,
    ) -> Vec<((TenantName, ChangeId), Refusal)> {
        let mut waiting = vec![];
        let mut tries = 0;
        let due = with_missed(&self.pipeline, name, due).await;
        let mut settled = HashSet::new();
        for (change, is_missed) in &due {
            let (key, last_step_ms) = ((name.clone(), change.set.id.clone()), last_step_ms(change));
            let known = self.refused.get(&key).copied();
            // Rejected changes pause, so that they do not delay those behind them.
            let is_paused = known.is_some_and(|known| {
                known.retry_at > Instant::now() && known.last_step_ms == last_step_ms
            });
            let is_settled = settled.contains(&change.set.id);
            if is_paused || is_settled || tries >= limits::DUE_CHANGES_TRIED_MAX {
                waiting.extend(known.map(|known| (key, known)));
                continue;
            }

            tries += usize::from(!is_missed);
            let code = if *is_missed {
                Some(MISSED)
            } else {
                let open =
                    due.iter().filter(|(it, missed)| !missed && !settled.contains(&it.set.id));
                let open: Vec<_> = open.map(|(it, _)| *it).collect();
                let together = handover::beginning_with(change, &open);
                settled.extend(try_together(&self.pipeline, name, &together, now_ms).await);
                if settled.contains(&change.set.id) {
                    waiting.extend(known.map(|known| (key, known)));
                    continue;
                }
                try_apply(&self.pipeline, &key, now_ms).await
            };
            let Some(code) = code else {
                continue;
            };
            let is_expected = awaits_people(&change.set, code);
            if !is_expected && known.is_none_or(|known| known.code != code) {
                let (tenant, change) = &key;
                tracing::warn!(
                    %tenant, %change, code,
                    "a scheduled change is due and cannot take effect; `meridian change list` shows the reason"
                );
            }
            let retry_at = self.next_retry(if is_expected { APPROVAL_PAUSE } else { RETRY_PAUSE });
            waiting.push((key, Refusal { code, retry_at, is_expected, last_step_ms }));
        }
        waiting
    }
}

/// Marks the due changes that a halt has delayed: a person applies them.
async fn with_missed<'c>(
    pipeline: &Pipeline,
    tenant: &TenantName,
    due: Vec<&'c WaitingChange>,
) -> Vec<(&'c WaitingChange, bool)> {
    let ctx = pipeline.system_context(tenant.clone());
    let read = pipeline.read(&ctx, &ReadHalts, Consistency::Serializable);
    let Ok(halts) = read.await else {
        return vec![];
    };
    due.into_iter().map(|waiting| (waiting, halts.content.has_missed(waiting))).collect()
}

fn application_of(change: &ChangeId) -> Arc<dyn FeatureWrite> {
    Arc::new(ConfigIntent { operation: ChangeOperation::Apply { change: change.clone() } })
}

/// Applies changes as one sequence. Returns those that need no further attempt in this round.
async fn try_together(
    pipeline: &Pipeline,
    tenant: &TenantName,
    changes: &[&WaitingChange],
    now_ms: u64,
) -> Vec<ChangeId> {
    let mut ids: Vec<_> = changes.iter().map(|change| change.set.id.clone()).collect();
    if ids.is_empty() {
        return ids;
    }

    let ctx = pipeline.system_context(tenant.clone()).at(now_ms);
    let sequence = Intent::Sequence(ids.iter().map(application_of).collect());
    match pipeline.write(&ctx, sequence).await {
        Ok(_) => pipeline.jobs.clear(&JOB, tenant.as_str()),
        // The next check tries the sequence again, because single steps would show the state between them.
        Err(error @ RequestError::Unavailable(_)) => {
            pipeline.jobs.fail(&JOB, tenant.as_str(), &error);
            return ids;
        }
        // The steps may succeed alone, for example because each of them fits into a request.
        Err(_) => return vec![],
    }

    // A step was applied, withdrawn by a later one, or left out.
    let Some(view) = pipeline.store.tenant_named(tenant.as_str()).map(|it| it.view()) else {
        return ids;
    };
    let reader = RowReader::of(&view);
    ids.retain(|id| read_waiting(&reader, id).is_err());
    for applied in ids.iter().filter_map(|id| history::find_unloaded(&reader, id).ok()) {
        log_applied(tenant, &applied.change, applied.revision);
    }
    ids
}

fn log_applied(tenant: &TenantName, change: &ChangeId, revision: Revision) {
    tracing::info!(%tenant, %change, revision, "a scheduled change took effect");
}

/// Applies a change. Returns the code of its rejection; `None` if it took effect, or if the cluster could not decide.
async fn try_apply(
    pipeline: &Pipeline,
    (tenant, change): &(TenantName, ChangeId),
    now_ms: u64,
) -> Option<&'static str> {
    let ctx = pipeline.system_context(tenant.clone()).at(now_ms);
    let written = pipeline.write(&ctx, Intent::Feature(application_of(change))).await;
    match &written {
        // A rejection has the alert `ScheduledChangeStuck`.
        Ok(_) | Err(RequestError::Rejection(_)) => pipeline.jobs.clear(&JOB, tenant.as_str()),
        Err(error) => pipeline.jobs.fail(&JOB, tenant.as_str(), error),
    }

    match written {
        Ok(receipt) => {
            log_applied(tenant, change, receipt.revision);
            None
        }
        Err(refusal @ RequestError::Rejection(_)) => Some(refusal.code()),
        // The next check tries it again.
        Err(_) => None,
    }
}
