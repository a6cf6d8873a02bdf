//! Exporters deliver audit records to sinks. Each sink has an exporter with one cursor per tree.
//!
//! ```text
//!   trail ──records from the cursor──> Batch ──take──> sink
//!     ^                                                  │ delivered
//!     │                                                  v
//!     └──────────── cursor = end of the batch ───── AuditTaken, replicated at most once per second
//! ```
//!
//! Only the leader exports. The cursors are facts of the cluster, so a new leader continues from them: records of the
//! last second may be delivered twice, with the same uids, but none are lost. After an error, the exporter of the sink
//! retries with pauses that double up to [`PAUSE_MAX`]; other sinks are not affected. Undelivered records stay in the
//! trail, which is durable and limited only by retention: bodies that a sink has not received are not pruned.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use meridian_member::authn::unix_ms;
use meridian_member::jobs::{Job, Jobs};
use meridian_member::pipeline::Pipeline;
use meridian_member::settings::audit as settings;
use meridian_runtime::task;
use meridian_store::command::AdminCommand;
use meridian_store::intent::Intent;
use meridian_store::level;
use meridian_store::name::{TenantId, TenantName};
use meridian_store::view::ClusterView;
use meridian_store_proto::record::audit::decode;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::audit::meter;
use crate::audit::sink::{Batch, DeliveryError, Sink};
use crate::audit::trees::{self, Tree};

const JOB: Job = Job::new(
    "audit-cursors",
    "the progress of an audit sink is not stored, so a new leader would repeat records",
    "check `meridian status --cluster` for alarms and members that do not answer",
)
.of_leader();

const DELIVERY: Job = Job::new(
    "audit-sinks",
    "audit records do not reach a sink",
    "check the receiver, and the files that the sink's settings name on this member",
)
.of_leader()
.about_tenants();

/// The export continues after such a record, so there is no second attempt.
const SKIPPED: Job = Job::new(
    "audit-export",
    "an audit record cannot be decoded, and is missing in a sink",
    "run `meridian audit verify`, and check that all members have the same version",
)
.reported_after(Duration::ZERO)
.forgotten_after(Duration::from_hours(24));

/// Interval between checks for new records.
const CHECK_EVERY: Duration = Duration::from_millis(200);
/// Minimum interval between replications of the cursors.
const REPLICATE_EVERY: Duration = Duration::from_secs(1);
/// The first pause after an error.
const PAUSE_MIN: Duration = Duration::from_millis(200);
/// Maximum pause after an error.
pub const PAUSE_MAX: Duration = Duration::from_secs(30);
/// Maximum number of records in a batch.
const BATCH_RECORDS: usize = 2_000;
/// Maximum size of the encoded records in a batch.
const BATCH_BYTES: usize = 1 << 20;
/// Maximum number of trees whose oldest undelivered record is read to determine its age.
const LAG_TREES: usize = 16;

/// Position of a sink, for metrics.
#[derive(Debug, Default)]
struct Progress {
    is_leading: AtomicBool,
    cursors: Mutex<BTreeMap<TenantId, u64>>,
}

/// Delivers records to a sink.
pub struct Exporter {
    pipeline: Arc<Pipeline>,
    settings: settings::Sink,
    sink: Sink,
    progress: Arc<Progress>,
    /// The cursors that were replicated last.
    replicated: BTreeMap<TenantId, u64>,
    replicated_at: Instant,
    failures: u32,
}

impl Exporter {
    /// Creates the exporter of a sink.
    pub fn new(pipeline: Arc<Pipeline>, settings: settings::Sink) -> Self {
        Self {
            sink: Sink::new(&settings.kind),
            settings,
            pipeline,
            progress: Arc::default(),
            replicated: BTreeMap::new(),
            replicated_at: Instant::now(),
            failures: 0,
        }
    }

    /// Delivers records while this member is the leader. Runs until the task is aborted.
    pub async fn run(mut self) {
        let measuring =
            measure(Arc::clone(&self.pipeline), self.settings.clone(), Arc::clone(&self.progress));
        let exporting = async {
            let mut term = None;
            loop {
                let current_term = self.leader_term();
                if current_term != term {
                    // After losing the leadership, replicate the cursors for the next leader.
                    self.replicate_cursors().await;
                    self.progress.is_leading.store(false, Ordering::Relaxed);
                    term = if current_term.is_some() && self.take_over().await {
                        current_term
                    } else {
                        None
                    };
                }
                let delivered = term.is_some() && self.round().await;
                if !delivered {
                    tokio::time::sleep(CHECK_EVERY).await;
                }
            }
        };
        tokio::join!(measuring, exporting);
    }

    /// Returns the term if this member is the leader, the cluster's level supports audit trails, and the cluster is not
    /// muted.
    fn leader_term(&self) -> Option<u64> {
        let leadership = self.pipeline.leadership.borrow();
        let cluster = self.pipeline.store.cluster();
        let may_export = cluster.level() >= level::AUDIT && !cluster.is_muted();
        (leadership.is_leader && may_export).then_some(leadership.term)
    }

    /// Loads the cursors, after everything that earlier leaders replicated is applied.
    async fn take_over(&mut self) -> bool {
        let deadline = Instant::now() + self.pipeline.settings.request_timeout();
        if self.pipeline.replica.read_barrier(deadline).await.is_err() {
            return false;
        }
        let facts = self.pipeline.store.cluster();
        let cursors =
            facts.sink_progress().into_iter().filter(|taken| *taken.sink == *self.settings.name);
        self.replicated = cursors.map(|taken| (taken.tenant, taken.before)).collect();
        *self.progress.cursors.lock() = self.replicated.clone();
        self.progress.is_leading.store(true, Ordering::Relaxed);
        self.failures = 0;
        true
    }

    /// Delivers one batch of each tree that has new records. Returns whether there were any.
    async fn round(&mut self) -> bool {
        let mut delivered = false;
        for tree in selected_trees(&self.pipeline, &self.settings) {
            let from = self.cursor(tree.tenant);
            if tree.trail.size() <= from {
                continue;
            }
            if self.leader_term().is_none() {
                return delivered;
            }
            let tenant = tree.tenant;
            let result = self.deliver(tree, from).await;
            let subject = format!("{}, trail {}", self.settings.name, tenant.0);
            self.pipeline.jobs.record_for(&DELIVERY, &subject, &result);
            match result {
                Ok(to) => {
                    self.progress.cursors.lock().insert(tenant, to);
                    self.failures = 0;
                    delivered = true;
                }
                // Only records of this tree may be affected, so the other trees do not wait.
                Err(not_taken) => self.pause_after_error(&not_taken).await,
            }
            if self.replicated_at.elapsed() >= REPLICATE_EVERY {
                self.replicate_cursors().await;
            }
        }
        if !delivered {
            self.replicate_cursors().await;
        }
        delivered
    }

    fn cursor(&self, tenant: TenantId) -> u64 {
        let cursors = self.progress.cursors.lock();
        cursors.get(&tenant).copied().unwrap_or(0)
    }

    /// Delivers a batch. Returns the new cursor.
    async fn deliver(&mut self, tree: Tree, from: u64) -> Result<u64, DeliveryError> {
        let cluster = self.pipeline.ids.cluster;
        let jobs = Arc::clone(&self.pipeline.jobs);
        let reading = task::spawn_blocking(move || read(cluster, tree, from, &jobs));
        let batch = reading.await.map_err(|error| DeliveryError::Unusable(error.to_string()))??;
        if !batch.records.is_empty() {
            self.sink.deliver(&batch).await?;
            meter::SINK_RECORDS
                .with_label_values(&[&self.settings.name])
                .inc_by(batch.records.len() as u64);
        }
        Ok(batch.to)
    }

    async fn pause_after_error(&mut self, error: &DeliveryError) {
        self.failures = self.failures.saturating_add(1);
        let name = &self.settings.name;
        meter::SINK_FAILURES.with_label_values(&[name]).inc();
        if self.failures == 1 {
            tracing::warn!(sink = %name, %error, "cannot deliver audit records to a sink; will retry");
        } else {
            tracing::debug!(sink = %name, %error, failures = self.failures, "still cannot deliver audit records");
        }
        tokio::time::sleep(pause(self.failures)).await;
    }

    /// Replicates the changed cursors.
    async fn replicate_cursors(&mut self) {
        self.replicated_at = Instant::now();
        let changed: Vec<(TenantId, u64)> = {
            let cursors = self.progress.cursors.lock();
            let is_new = |(tenant, to): &(&TenantId, &u64)| self.replicated.get(tenant) != Some(to);
            let changed = cursors.iter().filter(is_new);
            changed.map(|(tenant, to)| (*tenant, *to)).collect()
        };
        let Ok(default) = TenantName::new(TenantName::DEFAULT) else {
            return;
        };
        for (tenant, before) in changed {
            let intent = Intent::Admin(AdminCommand::AuditTaken {
                tenant,
                sink: self.settings.name.as_str().into(),
                before,
            });
            let ctx = self.pipeline.system_context(default.clone());
            let written = self.pipeline.write(&ctx, intent).await;
            self.pipeline.record_job(&JOB, &self.settings.name, &written);
            match written {
                Ok(_) => {
                    self.replicated.insert(tenant, before);
                }
                Err(refusal) => {
                    // The tenant was deleted, or there is a new leader, whose cursors are valid.
                    let code = refusal.code();
                    tracing::debug!(sink = %self.settings.name, code, "cannot replicate the cursor of a sink");
                    if self.pipeline.store.tenant(tenant).is_none() && tenant != TenantId::SYSTEM {
                        self.progress.cursors.lock().remove(&tenant);
                    }
                }
            }
        }
    }
}

/// Returns the trees that are exported to a sink.
fn selected_trees(pipeline: &Pipeline, settings: &settings::Sink) -> Vec<Tree> {
    let mut all = trees::all(&pipeline.store);
    if !settings.tenants.is_empty() {
        all.retain(|tree| settings.tenants.contains(&tree.name));
    }
    all
}

/// Reads the next batch of a tree. Blocks.
fn read(cluster: u64, tree: Tree, from: u64, jobs: &Jobs) -> Result<Batch, DeliveryError> {
    let trail = &tree.trail;
    let unusable = |error: &dyn std::fmt::Display| DeliveryError::Unusable(format!("{error}"));
    let found =
        trail.records(from, BATCH_RECORDS, BATCH_BYTES).map_err(|fault| unusable(&fault))?;
    let mut records = Vec::with_capacity(found.len());
    let mut to = trail.oldest_body().max(from);
    for (index, bytes) in found {
        to = index + 1;
        match decode(&bytes) {
            Ok(record) => records.push((index, bytes, record)),
            Err(error) => {
                tracing::error!(tenant = tree.tenant.0, index, %error, "cannot decode an audit record");
                jobs.fail(&SKIPPED, "", &format!("record {index} of trail {}", tree.tenant.0));
            }
        }
    }
    if to == from {
        let text = format!("record {from} of tree {} is not available yet", tree.tenant.0);
        return Err(DeliveryError::Unusable(text));
    }
    let note = trail.checkpoint().map(|checkpoint| checkpoint.note);
    Ok(Batch {
        cluster,
        tenant: tree.tenant,
        from,
        to,
        size: trail.size(),
        checkpoint: note.and_then(|note| String::from_utf8(note.to_vec()).ok()),
        name: tree.name,
        records,
    })
}

/// The pause doubles with each consecutive error. Half of it is random.
fn pause(failures: u32) -> Duration {
    let doubled = PAUSE_MIN.saturating_mul(1 << failures.min(16).saturating_sub(1));
    doubled.min(PAUSE_MAX).mul_f64(rand::random_range(0.5..=1.0))
}

/// Updates the metrics of a sink, even while a delivery hangs.
async fn measure(pipeline: Arc<Pipeline>, settings: settings::Sink, progress: Arc<Progress>) {
    let records = meter::SINK_LAG_RECORDS.with_label_values(&[&settings.name]);
    let seconds = meter::SINK_LAG_SECONDS.with_label_values(&[&settings.name]);
    loop {
        let (mut waiting, mut oldest_ms) = (0, None::<u64>);
        if progress.is_leading.load(Ordering::Relaxed) {
            let cursors = progress.cursors.lock().clone();
            let behind: Vec<(Tree, u64)> = selected_trees(&pipeline, &settings)
                .into_iter()
                .map(|tree| {
                    let cursor = cursors.get(&tree.tenant).copied().unwrap_or(0);
                    (tree, cursor)
                })
                .filter(|(tree, cursor)| tree.trail.size() > *cursor)
                .collect();
            waiting = behind.iter().map(|(tree, cursor)| tree.trail.size() - cursor).sum::<u64>();
            let stamps = task::spawn_blocking(move || {
                let times = behind.iter().take(LAG_TREES).filter_map(stamp_ms);
                times.min()
            });
            oldest_ms = stamps.await.ok().flatten();
        }
        records.set(waiting as i64);
        let lag_ms = oldest_ms.map_or(0, |ms| unix_ms().saturating_sub(ms));
        seconds.set(lag_ms as f64 / 1_000.0);
        tokio::time::sleep(REPLICATE_EVERY).await;
    }
}

fn stamp_ms((tree, cursor): &(Tree, u64)) -> Option<u64> {
    let records = tree.trail.records(*cursor, 1, 1).ok()?;
    let (_, bytes) = records.first()?;
    Some(decode(bytes).ok()?.stamp.unix_ms)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_double_up_to_a_maximum_with_jitter() {
        for failures in 1..40 {
            let whole = PAUSE_MIN * (1 << (failures - 1).min(15));
            let pause = pause(failures);
            assert!(pause >= whole.min(PAUSE_MAX) / 2, "{failures}: {pause:?}");
            assert!(pause <= whole.min(PAUSE_MAX), "{failures}: {pause:?}");
        }
    }
}
