//! Automatic compaction of history by number of revisions, by age and by space.
//!
//! A tenant without a retention of its own has that of the settings. If a retention has both limits,
//! a revision is kept if either limit keeps it. Space is a further limit: see
//! [`meridian_member::old_versions`].
//!
//! Only the leader compacts. It needs nothing from its predecessor, because the
//! [ages of revisions](super::revision_ages) are stored with their versions.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use meridian_member::jobs::Job;
use meridian_member::pipeline::{COMPACTIONS_AT_ONCE, Pipeline};
use meridian_member::settings::AutoCompaction;
use meridian_raft::tick::sleep_about;
use meridian_runtime::task;
use meridian_storage::store::Tenant;
use meridian_store::name::TenantId;
use meridian_store::revision::Revision;
use meridian_store::tenant::Retention;
use tokio::time::Instant;

use super::revision_ages::{self, RevisionAges};

const JOB: Job = Job::new(
    "revision-ages",
    "the ages of old versions cannot be read, so they are compacted late",
    "check the disk of this member",
)
.of_leader()
.about_tenants();

/// Interval of the checks of all tenants.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Minimum time between compactions of a tenant by its retention.
const PAUSE: Duration = Duration::from_secs(5);

/// What a leader knows about a tenant.
#[derive(Default)]
struct Past {
    ages: RevisionAges,
    compacted_at: Option<Instant>,
}

/// The compactor of one leadership.
struct Compactor {
    pipeline: Arc<Pipeline>,
    /// The first time of the cluster that it has seen, in milliseconds since 1970.
    first_time: Option<(Instant, u64)>,
    tenants: HashMap<TenantId, Past>,
}

/// Runs until the task is aborted. Unlike [`crate::leader::work`], it also works in a muted cluster.
pub async fn run(pipeline: Arc<Pipeline>) {
    let leading_term = || {
        let state = pipeline.leadership.borrow();
        state.is_leader.then_some(state.term)
    };
    loop {
        sleep_about(CHECK_INTERVAL).await;
        let Some(term) = leading_term() else { continue };

        let mut compactor = Compactor {
            pipeline: Arc::clone(&pipeline),
            first_time: None,
            tenants: HashMap::new(),
        };
        while leading_term() == Some(term) {
            compactor.compact_expired().await;
            pipeline.bound_history().await;
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
    }
}

impl Compactor {
    async fn compact_expired(&mut self) {
        let (now, cluster) = (Instant::now(), self.pipeline.auto_compaction());
        let mut known = std::mem::take(&mut self.tenants);
        let mut due = vec![];
        for tenant in self.pipeline.store.tenants() {
            let Some(retention) = retention(tenant.record().retention, cluster) else { continue };
            let mut past = known.remove(&tenant.id()).unwrap_or_default();
            if retention.seconds > 0 {
                let keep = Duration::from_secs(retention.seconds);
                self.update_ages(&tenant, &mut past.ages, keep).await;
            }

            let root = tenant.root();
            let counted = root.revision_before(retention.revisions);
            let revision = target(retention, counted, past.ages.expired());
            let is_paused = past.compacted_at.is_some_and(|at| now < at + PAUSE);
            if revision > root.compacted() && !is_paused {
                due.push((past.compacted_at, Arc::clone(&tenant), revision));
            }
            self.tenants.insert(tenant.id(), past);
        }

        // Those that have waited longest are first, so that busy tenants cannot take all turns.
        due.sort_by_key(|(compacted_at, ..)| *compacted_at);
        for (_, tenant, revision) in due.into_iter().take(COMPACTIONS_AT_ONCE) {
            if !self.pipeline.leadership.borrow().is_leader {
                break;
            }
            self.tenants.entry(tenant.id()).or_default().compacted_at = Some(now);
            self.pipeline.compact(&tenant, revision).await;
        }
    }

    async fn update_ages(&mut self, tenant: &Arc<Tenant>, ages: &mut RevisionAges, keep: Duration) {
        // The time after the root, so that no revision seems older than it is.
        let (root, now) = (tenant.root(), Instant::now());
        ages.observe(now, root.revision(), keep);
        let Some(revisions) = ages.to_search(now, root.compacted()) else { return };
        let Some(now_ms) = self.unix_ms(now) else { return };

        let searched = Arc::clone(tenant);
        let search = task::spawn_blocking(move || {
            revision_ages::search(revisions, now_ms, keep, |from| searched.first_stamp_from(from))
        });
        let Ok(found) = search.await else { return };
        self.pipeline.jobs.record_for(&JOB, root.record().name.as_str(), &found);
        if let Ok(expired) = found {
            ages.add_searched(now, expired);
        }
    }

    /// The time of the majority, but without its leaps forward during this leadership.
    fn unix_ms(&mut self, now: Instant) -> Option<u64> {
        let cluster_ms = self.pipeline.replica.cluster_unix_ms()?;
        let (at, first_ms) = *self.first_time.get_or_insert((now, cluster_ms));
        Some(cluster_ms.min(first_ms.saturating_add(now.duration_since(at).as_millis() as u64)))
    }
}

/// The revision to compact to. `counted` is the revision `retention.revisions` changes ago, and
/// `expired` the newest one that is older than `retention.seconds`.
fn target(retention: Retention, counted: Revision, expired: Revision) -> Revision {
    let by_count = (retention.revisions > 0).then_some(counted);
    let by_age = (retention.seconds > 0).then_some(expired);
    by_count.into_iter().chain(by_age).min().unwrap_or(0)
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
    fn revisions_are_kept_if_one_of_the_rules_keeps_them() {
        assert_eq!(target(rules(10, 0), 90, 0), 90);
        assert_eq!(target(rules(0, 10), 100, 50), 50);
        assert_eq!(target(rules(10, 10), 90, 50), 50);
        assert_eq!(target(rules(80, 10), 20, 50), 20);
        assert_eq!(target(rules(80, 10), 20, 0), 0);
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
