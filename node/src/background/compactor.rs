//! Automatic compaction of history by number of revisions and by age.
//!
//! ```text
//!   samples of a tenant    (t0,r10) (t1,r25) (t2,r25) (t3,r90)     on every member, oldest first
//!                                     |<---- seconds ---->| now
//!   by age       compact to r25: later revisions are younger than the limit
//!   by number    compact to r90 - revisions
//! ```
//!
//! If both limits are set, a revision is kept if either limit keeps it. A tenant without limits of its own has those of
//! the settings. Every member samples revisions, so that a new leader knows their age; only the leader compacts. A
//! member that has just started has no samples and therefore keeps history a little longer at first, never shorter.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use meridian_domain::intent::Intent;
use meridian_domain::name::TenantId;
use meridian_domain::rejection::Rejection;
use meridian_domain::revision::Revision;
use meridian_domain::tenant::Retention;
use meridian_member::jobs::Job;
use meridian_member::metrics::metric;
use meridian_member::pipeline::Pipeline;
use meridian_member::settings::AutoCompaction;
use meridian_member::status::RequestError;
use meridian_storage::store::Tenant;
use prometheus::{IntCounter, register_int_counter};
use tokio::time::Instant;

const JOB: Job = Job::new(
    "compaction",
    "old versions are not compacted",
    "check `meridian status --cluster` for alarms and members that do not answer",
)
.of_leader()
.about_tenants();

/// Interval of the checks of all tenants.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Samples of a tenant within its maximum age: history is kept longer than configured by at most one part in so many.
const SAMPLES: u32 = 32;
/// Minimum time between compactions of a tenant.
const PAUSE: Duration = Duration::from_secs(5);
/// Maximum number of compactions in one check, so that client requests are not delayed.
const COMPACTIONS_PER_LOOK: usize = 64;

metric!(COMPACTIONS: IntCounter = register_int_counter!(
    "meridian_node_compactions_total",
    "Automatic compactions this member proposed."
));

/// The recent revisions of a tenant.
struct RevisionSamples {
    /// The revision of the tenant at several times, oldest first.
    samples: VecDeque<(Instant, Revision)>,
    compacted_at: Option<Instant>,
}

/// The compactor of this member.
pub struct Compactor {
    pipeline: Arc<Pipeline>,
    tenants: HashMap<TenantId, RevisionSamples>,
}

impl Compactor {
    /// A compactor without samples; [`Compactor::run`] starts it.
    pub fn new(pipeline: Arc<Pipeline>) -> Self {
        Self { pipeline, tenants: HashMap::new() }
    }

    /// Runs until the task is aborted.
    pub async fn run(mut self) {
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            let due = self.due_compactions(Instant::now());
            for (tenant, revision) in due {
                if !self.pipeline.leadership.borrow().is_leader {
                    break;
                }
                self.compact(&tenant, revision).await;
            }
        }
    }

    /// Samples every tenant. Returns the due compactions: none unless this member is the leader.
    fn due_compactions(&mut self, now: Instant) -> Vec<(Arc<Tenant>, Revision)> {
        let tenants = self.pipeline.store.tenants();
        let leads = self.pipeline.leadership.borrow().is_leader;
        let cluster = self.pipeline.settings.auto_compaction();
        if self.tenants.len() > tenants.len() {
            self.tenants.retain(|id, _| self.pipeline.store.tenant(*id).is_some());
        }
        let mut due = vec![];
        for tenant in tenants {
            let root = tenant.root();
            let Some(retention) = retention(root.record().retention, cluster) else {
                self.tenants.remove(&tenant.id());
                continue;
            };
            let past = self.tenants.entry(tenant.id()).or_insert_with(RevisionSamples::new);
            past.add_sample(now, root.revision(), retention.seconds);
            if !leads || due.len() == COMPACTIONS_PER_LOOK || past.was_compacted_recently(now) {
                continue;
            }
            let counted = root.revision_before(retention.revisions);
            let target = past.target(now, counted, retention);
            if target.is_some_and(|target| target > root.compacted()) {
                past.compacted_at = Some(now);
                due.extend(target.map(|target| (tenant, target)));
            }
        }
        due
    }

    async fn compact(&self, tenant: &Tenant, revision: Revision) {
        let name = tenant.record().name.clone();
        let ctx = self.pipeline.system_context(name);
        let written = self.pipeline.write(&ctx, Intent::Compact { revision }).await;
        if written.is_ok() {
            COMPACTIONS.inc();
            tracing::debug!(tenant = %ctx.tenant, revision, "compacted");
        }

        match written {
            // A client was faster.
            Err(RequestError::Rejection(Rejection::Compacted { .. })) => {
                self.pipeline.jobs.clear(&JOB, ctx.tenant.as_str());
            }
            written => self.pipeline.record_job(&JOB, ctx.tenant.as_str(), &written),
        }
    }
}

impl RevisionSamples {
    fn new() -> Self {
        Self { samples: VecDeque::new(), compacted_at: None }
    }

    fn was_compacted_recently(&self, now: Instant) -> bool {
        self.compacted_at.is_some_and(|at| now < at + PAUSE)
    }

    /// Adds a sample if one is due, and removes samples that are no longer needed.
    fn add_sample(&mut self, now: Instant, revision: Revision, keep_seconds: u64) {
        if keep_seconds == 0 {
            self.samples.clear();
            return;
        }
        let keep = Duration::from_secs(keep_seconds);
        let due = self.samples.back().is_none_or(|(at, _)| now >= *at + keep / SAMPLES);
        if due {
            self.samples.push_back((now, revision));
        }
        // Only the newest sample that is old enough is needed; earlier ones are removed.
        while self.samples.get(1).is_some_and(|(at, _)| is_old(*at, now, keep)) {
            self.samples.pop_front();
        }
    }

    /// The revision to compact to, if a limit is exceeded. `counted` is the revision `retention.revisions` changes ago.
    fn target(&self, now: Instant, counted: Revision, retention: Retention) -> Option<Revision> {
        let by_count = (retention.revisions > 0).then_some(counted);
        let by_age = (retention.seconds > 0).then(|| {
            let keep = Duration::from_secs(retention.seconds);
            let old = self.samples.iter().rev().find(|(at, _)| is_old(*at, now, keep));
            old.map_or(0, |(_, revision)| *revision)
        });
        let target = match (by_count, by_age) {
            (Some(count), Some(age)) => count.min(age),
            (one, other) => one.or(other)?,
        };
        (target > 0).then_some(target)
    }
}

fn is_old(at: Instant, now: Instant, keep: Duration) -> bool {
    now.saturating_duration_since(at) >= keep
}

/// The limits of a tenant: its own, or those of the settings; `None` if there is no automatic compaction.
fn retention(own: Retention, cluster: Option<AutoCompaction>) -> Option<Retention> {
    if own != Retention::default() {
        return Some(own);
    }
    Some(match cluster? {
        AutoCompaction::Revisions(revisions) => Retention { revisions, seconds: 0 },
        // Rounded up to whole seconds.
        AutoCompaction::Period(period) => {
            let seconds = period.as_secs() + u64::from(period.subsec_nanos() > 0);
            Retention { revisions: 0, seconds }
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rules(revisions: u64, seconds: u64) -> Retention {
        Retention { revisions, seconds }
    }

    #[test]
    fn retention_by_count_keeps_the_last_revisions() {
        let past = RevisionSamples::new();
        let now = Instant::now();
        assert_eq!(past.target(now, 90, rules(10, 0)), Some(90));
        assert_eq!(past.target(now, 0, rules(10, 0)), None);
        assert_eq!(past.target(now, Revision::MIN, rules(u64::MAX, 0)), None);
    }

    #[test]
    fn retention_by_age_keeps_young_revisions_and_few_others() {
        let (mut past, start) = (RevisionSamples::new(), Instant::now());
        let rules = rules(0, 100);
        for second in 0..1_000_u64 {
            let now = start + Duration::from_secs(second);
            let revision = 2 + second as i64;
            past.add_sample(now, revision, rules.seconds);
            let target = past.target(now, revision, rules);
            assert!(past.samples.len() <= SAMPLES as usize + 2);
            if second < 100 {
                assert_eq!(target, None);
            } else {
                let target = target.unwrap_or_default();
                assert!(target <= revision - 100, "{target} at {revision} is too young");
                assert!(target >= revision - 105, "{target} at {revision} is kept too long");
            }
        }
    }

    #[test]
    fn revisions_are_kept_if_one_of_the_rules_keeps_them() {
        let (mut past, start) = (RevisionSamples::new(), Instant::now());
        past.add_sample(start, 50, 10);
        let later = start + Duration::from_secs(10);
        past.add_sample(later, 100, 10);
        assert_eq!(past.target(later, 90, rules(10, 10)), Some(50));
        assert_eq!(past.target(later, 20, rules(80, 10)), Some(20));
        assert_eq!(past.target(start, 20, rules(80, 10)), None);
    }

    #[test]
    fn the_retention_of_a_tenant_overrides_that_of_the_cluster() {
        let cluster = Some(AutoCompaction::Period(Duration::from_millis(1500)));
        assert_eq!(retention(rules(5, 0), cluster), Some(rules(5, 0)));
        assert_eq!(retention(rules(0, 0), cluster), Some(rules(0, 2)));
        assert_eq!(retention(rules(0, 0), Some(AutoCompaction::Revisions(9))), Some(rules(9, 0)));
        assert_eq!(retention(rules(0, 0), None), None);
    }
}
