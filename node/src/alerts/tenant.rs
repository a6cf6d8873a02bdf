//! The alerts of one tenant.

use std::sync::Arc;
use std::time::{Duration, Instant};

use meridian_domain::alert::changes::{announce, announced};
use meridian_domain::alert::step::{escalate, keep_turns, notify, observe, tidy};
use meridian_domain::alert::table::Change;
use meridian_domain::alert::{AdvanceAlerts, LeaderView, ReadForLeader, Tables};
use meridian_domain::intent::Intent;
use meridian_domain::level;
use meridian_domain::name::TenantName;
use meridian_domain::rejection::Rejection;
use meridian_domain::view::{ClusterView as _, View as _};
use meridian_member::authn::unix_ms;
use meridian_member::jobs::Job;
use meridian_member::pipeline::Consistency;
use meridian_member::status::RequestError;
use meridian_member::threads::block_in_place;

use super::changes::ChangeFeed;
use super::delivery::Deliveries;
use super::evaluation::Evaluations;
use super::{CHECK_INTERVAL, Shared, metrics};

const JOB: Job = Job::new(
    "alerts",
    "the alerts of a tenant are not updated",
    "check the quota of the tenant, and `meridian status --cluster` for alarms",
)
.of_leader()
.about_tenants();

/// The number of checks without anything to do after which the task of a tenant ends.
const IDLE_CHECKS: u32 = 10;
/// The pause after a check that could not store all changes, or while messages wait for their turn.
const SHORT_PAUSE: Duration = Duration::from_millis(50);

/// The task of a tenant.
pub struct TenantAlerts {
    shared: Arc<Shared>,
    name: TenantName,
    /// The rows and documents, with the revision at which they were read.
    read: Option<(i64, LeaderView)>,
    evaluations: Evaluations,
    deliveries: Deliveries,
    changes: ChangeFeed,
    /// When this leader began to look after the tenant.
    began_ms: u64,
    /// How long the computations of the last check took.
    effort: Duration,
    /// Whether more changes are due than fit into one transaction.
    has_more: bool,
    /// Whether the store had no space for the last changes. Until it has, only this leader knows them.
    has_no_space: bool,
}

impl Drop for TenantAlerts {
    fn drop(&mut self) {
        metrics::forget(&self.name);
    }
}

impl TenantAlerts {
    pub fn new(shared: Arc<Shared>, name: TenantName) -> Self {
        Self {
            evaluations: Evaluations::new(Arc::clone(&shared), name.clone()),
            deliveries: Deliveries::new(Arc::clone(&shared), name.clone()),
            changes: ChangeFeed::default(),
            shared,
            name,
            read: None,
            began_ms: unix_ms(),
            effort: Duration::ZERO,
            has_more: false,
            has_no_space: false,
        }
    }

    /// Runs until the tenant has neither alerts nor rules. Returns the revision at which this was the case.
    pub async fn run(mut self) -> i64 {
        let mut idle = 0;
        loop {
            let checked = self.check().await;
            self.shared.pipeline.jobs.record_for(&JOB, self.name.as_str(), &checked);
            idle = if matches!(checked, Ok(true)) { idle + 1 } else { 0 };
            if checked.is_err() {
                // Without a quorum, or after a change of a user. The next check reads everything again.
                self.read = None;
                self.has_more = false;
            }
            if let (Some((revision, _)), true) = (&self.read, idle >= IDLE_CHECKS) {
                return *revision;
            }
            let is_busy = self.has_more || self.deliveries.has_backlog();
            let pause = if is_busy { SHORT_PAUSE } else { CHECK_INTERVAL };
            // A tenant with thousands of alerts and silences must not use the time of others.
            tokio::time::sleep(pause.max(self.effort * 10)).await;
        }
    }

    /// Reads the rows and documents, unless they are the same as in the last check.
    async fn refresh(&mut self) -> Result<(), RequestError> {
        let pipeline = &self.shared.pipeline;
        let ctx = pipeline.system_context(self.name.clone());
        let revision = pipeline.known_tenant(&ctx)?.view().revision();
        if self.read.as_ref().is_some_and(|(at, _)| *at == revision) {
            return Ok(());
        }
        // A new leader may not have applied everything that the last one has stored. Without it, notifications would be sent again.
        let consistency = match self.read {
            None => Consistency::Linearizable,
            Some(_) => Consistency::Serializable,
        };
        let before = self.read.take().map(|(_, read)| read);
        let known = before.as_ref().map(|read| Arc::clone(&read.documents));
        let unstored = before.iter().filter(|_| self.has_no_space);
        let unstored = unstored.flat_map(|read| read.tables.alerts.iter());
        let unstored = unstored.map(|(_, alert)| alert.scope.clone()).collect();
        let read = ReadForLeader { known, unstored };
        let found = pipeline.read(&ctx, &read, consistency);
        let mut found = found.await?.content;
        if let Some(before) = before.filter(|_| self.has_no_space) {
            found.tables.repeat(before.tables);
        }
        // Rows may be newer than `revision`. Then they are read again in the next check.
        self.read = Some((revision, found));
        Ok(())
    }

    /// Makes all steps that are due. Returns whether the tenant has neither alerts nor rules.
    async fn check(&mut self) -> Result<bool, RequestError> {
        self.refresh().await?;
        let Some((revision, read)) = &mut self.read else {
            return Ok(false);
        };
        let messages =
            self.changes.next(&self.shared.pipeline, &self.name, *revision, &*read).await;
        let has_more_news = messages.as_ref().is_some_and(|messages| messages.has_more);
        let now_ms = unix_ms();
        let documents = &read.documents.documents;
        self.evaluations.start(documents, &read.tables, now_ms);
        let signals = self.shared.signals.lock().of(&self.name);
        let mut is_stored = true;
        let tables = &mut read.tables;
        // Older members cannot read the turns of schedules.
        let level = self.shared.pipeline.store.cluster().level();
        let keeps_turns = level >= level::ON_CALL_TURNS;
        let began = Instant::now();
        let is_short = tables.is_empty();
        let mut advance = || {
            self.deliveries.settle(tables, now_ms);
            for observation in self.evaluations.observations().chain(&*signals.observations) {
                is_stored &= observe(tables, observation, now_ms);
            }
            is_stored &= self.evaluations.update_annotations(tables, now_ms);
            tidy(tables, documents, &signals.known, self.began_ms, now_ms);
            escalate(tables, documents, now_ms);
            notify(tables, documents, now_ms);
            if keeps_turns {
                keep_turns(tables, documents, now_ms);
            }
        };
        // Each call of the other function needs a thread, and there can be thousands of tenants.
        if is_short {
            advance();
        } else {
            block_in_place(advance);
        }
        self.effort = began.elapsed();
        if let Some(messages) = messages.filter(|_| !tables.notifications.is_full()) {
            announce(tables, messages, now_ms);
        }
        self.has_more = tables.is_full() || has_more_news;
        let changes = tables.changes();
        let is_idle = tables.is_empty()
            && documents.rules().next().is_none()
            && announced(tables).is_none()
            && documents.followed_since().is_none()
            && (keeps_turns || !documents.has_schedules());
        metrics::show(&self.name, tables);
        let stored = if changes.is_empty() { Ok(()) } else { self.store(changes).await };
        if is_stored && stored.is_ok() {
            self.evaluations.forget_stored();
        }
        // What was just stored is sent in the same check.
        self.refresh().await?;
        if let Some((_, read)) = &self.read {
            self.deliveries.start(&read.tables, &read.documents.documents, unix_ms());
        }
        stored.map(|()| is_idle)
    }

    async fn store(&mut self, changes: Vec<Change>) -> Result<(), RequestError> {
        let pipeline = &self.shared.pipeline;
        let ctx = pipeline.system_context(self.name.clone());
        let advance = Intent::feature(AdvanceAlerts { changes });
        let stored = pipeline.write(&ctx, advance).await;
        // The tables in memory contain the changes, but not their revisions.
        if let Some((revision, _)) = &mut self.read {
            *revision = -1;
        }
        if let Err(RequestError::Rejection(Rejection::LevelTooLow { .. })) = &stored {
            // Members of the previous version do not know these rows.
            if let Some((_, read)) = &mut self.read {
                read.tables = Tables::default();
            }
            return Ok(());
        }
        // People must be notified that the tenant is full, and of all other alerts meanwhile. So the leader continues with these
        // changes as if they were stored. If it fails, the next one begins anew, and notifies again.
        let has_no_space = matches!(
            &stored,
            Err(RequestError::Rejection(Rejection::QuotaExceeded { .. } | Rejection::NoSpaceAlarm))
        );
        if has_no_space && !self.has_no_space {
            let tenant = &self.name;
            tracing::warn!(%tenant, "there is no space for new alerts; only the leader knows them");
        }
        self.has_no_space = has_no_space;
        if has_no_space {
            self.has_more = false;
        } else {
            stored.map(drop)?;
        }
        self.deliveries.forget_settled();
        Ok(())
    }
}
