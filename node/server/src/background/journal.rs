//! Replicates the audit journal of this member: numbered batches go through the log into the audit trails.
//!
//! ```text
//!   replicated state   (member, incarnation) -> last applied number
//!   journal            ... last applied | 1,000 records or one second | ... durable
//!                                         '--> AuditBatch{first: last applied + 1} --> delete applied records
//! ```
//!
//! The replicated state decides from which record batches are sent, also after an error. A new incarnation of the
//! journal first sends an empty batch, so that its loss would be noticed. If the state has more records of this
//! incarnation than the journal, the journal lost its end. Then a new incarnation begins, and the gap is reported until
//! an operator acknowledges it.

use std::sync::Arc;
use std::time::Duration;

use meridian_member::authn::unix_ms;
use meridian_member::jobs::Job;
use meridian_member::metrics::metric;
use meridian_member::pipeline::Pipeline;
use meridian_member::status::RequestError;
use meridian_runtime::task;
use meridian_storage::audit_log::AuditLog;
use meridian_store::command::{AdminCommand, JournalPosition};
use meridian_store::intent::Intent;
use meridian_store::level;
use meridian_store::limits::AUDIT_BATCH_RECORDS_MAX;
use meridian_store::name::TenantName;
use meridian_store::rejection::Rejection;
use meridian_store::view::ClusterView;
use prometheus::{IntGauge, register_int_gauge};
use tokio::time::Instant;

const JOB: Job = Job::new(
    "audit-journal",
    "the audit journal of this member is not replicated or not cleaned up",
    "check its disk, and its connection to the leader",
);

/// The maximum time between batches.
const BATCH_INTERVAL: Duration = Duration::from_secs(1);

/// Pause after an error.
const PAUSE: Duration = Duration::from_millis(250);

/// Maximum size of a batch in bytes, well below the limit for requests.
pub(super) const BATCH_BYTES: usize = 512 << 10;

metric!(PENDING: IntGauge = register_int_gauge!(
    "meridian_audit_journal_pending_records",
    "Records of this member's audit journal that are not replicated yet."
));

metric!(STUCK: IntGauge = register_int_gauge!(
    "meridian_audit_journal_stuck",
    "1 while this member's audit journal accepts no records: denials and logins are rejected."
));

/// Runs until the task is aborted.
pub async fn send(pipeline: Arc<Pipeline>) {
    let mut was_leader = true;
    loop {
        let full = pipeline.journal.batch_full.notified();
        let _ = tokio::time::timeout(BATCH_INTERVAL, full).await;
        pipeline.journal.write_counts(Instant::now(), false);
        let Some(log) = pipeline.journal.log() else {
            continue;
        };
        let stuck = log.status().rejects_all;
        STUCK.set(i64::from(stuck));
        if stuck && was_leader && pipeline.leadership.borrow().is_leader {
            // A member that cannot record denied requests must not be the leader.
            tracing::error!("the audit journal accepts no more records; giving up leadership");
            let deadline = Instant::now() + 2 * pipeline.settings.election_timeout();
            let _ = pipeline.replica.step_down(deadline).await;
        }
        was_leader = pipeline.leadership.borrow().is_leader;
        if pipeline.store.cluster().level() < level::AUDIT {
            continue;
        }
        while let Some(may_continue) = batch(&pipeline, log).await {
            if !may_continue {
                tokio::time::sleep(PAUSE).await;
                break;
            }
        }
    }
}

/// The entry of this journal in the replicated state.
fn replicated_position(pipeline: &Pipeline, incarnation: u64) -> Option<JournalPosition> {
    let journals = pipeline.store.cluster().journals();
    journals
        .into_iter()
        .find(|journal| (journal.node, journal.incarnation) == (pipeline.ids.member, incarnation))
}

/// Sends one batch. Returns whether the next one may follow without a pause, or `None` if there is nothing to send.
async fn batch(pipeline: &Arc<Pipeline>, log: &AuditLog) -> Option<bool> {
    let leadership = log.status();
    let known = replicated_position(pipeline, leadership.incarnation);
    let applied = known.map_or(0, |journal| journal.last_seq);
    if applied > leadership.durable || (known.is_none() && leadership.removed_up_to > 0) {
        tracing::error!(
            applied,
            durable = leadership.durable,
            "the audit journal lost its last records; a new journal begins, and the gap is reported until it is acknowledged"
        );
        return start_new_journal(log);
    }
    pipeline.jobs.record_for(&JOB, "deletion", &log.remove_up_to(applied));
    PENDING.set(leadership.durable.saturating_sub(applied) as i64);
    if known.is_some() && applied == leadership.durable {
        pipeline.jobs.clear(&JOB, "replication");
        return None;
    }
    let reader = log.clone();
    let read = task::spawn_blocking(move || {
        reader.read(applied + 1, AUDIT_BATCH_RECORDS_MAX, BATCH_BYTES)
    });
    let records = match read.await {
        Ok(Ok(records)) => records,
        Ok(Err(fault)) => {
            tracing::error!(%fault, "the audit journal cannot be read; a new one begins");
            return start_new_journal(log);
        }
        Err(_) => return Some(false),
    };
    // An empty batch is sent once to register the incarnation, unless this member is leaving.
    if records.is_empty() && (known.is_some() || pipeline.journal.is_closed()) {
        return None;
    }
    let ctx = pipeline.system_context(TenantName::new(TenantName::DEFAULT).ok()?);
    let intent = Intent::Admin(AdminCommand::AuditBatch {
        node: pipeline.ids.member,
        incarnation: leadership.incarnation,
        first_seq: applied + 1,
        records,
    });
    let written = pipeline.write(&ctx, intent).await;
    pipeline.record_job(&JOB, "replication", &written);
    match written {
        Ok(_) => Some(true),
        Err(RequestError::Rejection(Rejection::AuditOutOfOrder { expected })) => {
            // The local state was older than the state of the leader.
            tracing::debug!(expected, "sending audit records again");
            if expected > leadership.durable + 1 {
                return start_new_journal(log);
            }
            Some(false)
        }
        Err(_) => Some(false),
    }
}

fn start_new_journal(log: &AuditLog) -> Option<bool> {
    match log.start_incarnation(unix_ms()) {
        Ok(()) => Some(true),
        Err(fault) => {
            tracing::error!(%fault, "could not create a new audit journal");
            Some(false)
        }
    }
}
