//! The audit journal of this member: records that are not replicated yet.
//!
//! ```text
//!   denial          --(first 100 per minute, then counts)--> journal, flushed --> response
//!   login, read, watch  -----------------------------------> journal, flushed --> response     individually
//!   reads in summary mode: counted by caller, space, prefix and minute, written later
//!   background      journal --batches of 1,000, or every second--> log --> trees               background/journal.rs
//! ```
//!
//! Only tenants with an audit trail use it. If the journal is full or has failed, denials, logins and individually
//! audited reads return an error. Writes continue, because their records are part of the log, and so do reads that are
//! not audited.
//!
//! Records never contain values. Their format on disk is defined in [`meridian_storage::audit_log`].

mod floods;
mod reads;
pub mod revealed;
#[cfg(test)]
mod samples;

use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use meridian_storage::audit_log::{AppendError, AuditLog, Priority, Settings};
use meridian_storage::disk::Disk;
use meridian_storage::fault::Fault;
use meridian_storage::seal::Seal;
use meridian_store::audit::record::{Outcome, Record};
use parking_lot::RwLock;
use prometheus::{IntCounterVec, register_int_counter_vec};
use tokio::sync::{Notify, oneshot};
use tokio::time::Instant;

use self::floods::Floods;
use self::reads::ReadSummaries;
use crate::authn::unix_ms;
use crate::metrics::metric;
use crate::status::{EtcdError, RequestError};

/// Number of records that trigger the replication of a batch.
pub const BATCH_RECORDS: u64 = 1_000;

metric!(RECORDS: IntCounterVec = register_int_counter_vec!(
    "meridian_audit_journal_records_total",
    "Records for this member's audit journal, by outcome: written, counted (part of a flood), refused.",
    &["outcome"]
));

/// The journal of this member. It rejects all records until it is open.
#[derive(Default)]
pub struct Journal {
    log: OnceLock<AuditLog>,
    /// Set for the removal of this member. Appending holds the lock, so no record follows a closing.
    closed_until: RwLock<Option<Instant>>,
    floods: Floods,
    pub(crate) reads: ReadSummaries,
    /// Notified when a batch is full.
    pub batch_full: Notify,
}

impl Journal {
    /// Opens the journal in a directory. Called once.
    pub fn open(
        &self,
        disk: Arc<dyn Disk>,
        seal: Arc<dyn Seal>,
        dir: &Path,
        bytes_max: u64,
    ) -> Result<(), Fault> {
        let settings = Settings { bytes_max, reserve_bytes: bytes_max / 4, ..Settings::default() };
        let log = AuditLog::open(disk, seal, dir, settings, unix_ms())?;
        let _ = self.log.set(log);
        Ok(())
    }

    /// Returns the log, if it is open.
    pub fn log(&self) -> Option<&AuditLog> {
        self.log.get()
    }

    /// Whether the journal rejects all records. Then this member is not healthy.
    pub fn is_blocked(&self) -> bool {
        self.log.get().is_some_and(|log| log.status().rejects_all)
    }

    /// Rejects all records for this time. It replaces any earlier time.
    pub(crate) fn close_for(&self, time: Duration) {
        *self.closed_until.write() = Some(Instant::now() + time);
    }

    /// Whether this member is being removed, see [`crate::journal_closing`].
    pub fn is_closed(&self) -> bool {
        self.closed_until.read().is_some_and(|until| Instant::now() < until)
    }

    /// Returns the record if it must be written individually. Only failures are counted, so that no successful access
    /// is hidden in a count.
    fn admit(&self, record: Record) -> Option<Record> {
        if record.outcome == Outcome::Done {
            return Some(record);
        }
        self.floods.admit(record, Instant::now())
    }

    /// Writes a record and returns when it is durable. A record that is part of a flood is only counted, and the count
    /// is written later.
    pub(super) async fn write(&self, record: Record) -> Result<(), RequestError> {
        let Some(record) = self.admit(record) else {
            RECORDS.with_label_values(&["counted"]).inc();
            return Ok(());
        };
        let (done, durable) = oneshot::channel();
        self.append(record, Priority::BeforeResponse, Some(done))?;
        match durable.await {
            Ok(Ok(())) => Ok(()),
            Ok(Err(fault)) => Err(fault.into()),
            Err(_) => {
                Err(refused(&AppendError::Stopped { cause: "the member is stopping".into() }))
            }
        }
    }

    /// Like `write`, but does not wait until the record is durable.
    pub(super) fn write_without_waiting(&self, record: Record) -> Result<(), RequestError> {
        match self.admit(record) {
            Some(record) => self.append(record, Priority::BeforeResponse, None),
            None => {
                RECORDS.with_label_values(&["counted"]).inc();
                Ok(())
            }
        }
    }

    fn append(
        &self,
        record: Record,
        weight: Priority,
        waiter: Option<oneshot::Sender<Result<(), Fault>>>,
    ) -> Result<(), RequestError> {
        let Some(log) = self.log.get() else {
            return Err(refused(&AppendError::Stopped {
                cause: "the journal is not open yet".into(),
            }));
        };
        let closed_until = self.closed_until.read();
        if closed_until.is_some_and(|until| Instant::now() < until) {
            return Err(refused(&AppendError::Stopped {
                cause: "this member is being removed; use another one".into(),
            }));
        }

        let done = Box::new(move |outcome| {
            if let Some(waiter) = waiter {
                // The waiting request may have been cancelled.
                let _ = waiter.send(outcome);
            }
        });
        match log.append(record, weight, done) {
            Ok(()) => {
                RECORDS.with_label_values(&["written"]).inc();
                let leadership = log.status();
                if leadership.durable.saturating_sub(leadership.removed_up_to) >= BATCH_RECORDS {
                    self.batch_full.notify_one();
                }
                Ok(())
            }
            Err(full) => {
                RECORDS.with_label_values(&["refused"]).inc();
                Err(refused(&full))
            }
        }
    }

    /// Writes the counted records: floods immediately, reads after the end of their minute or, with `all`, immediately.
    /// Counts that cannot be written are kept.
    pub fn write_counts(&self, now: Instant, all: bool) {
        for record in self.floods.take_counts(now) {
            if self.append(record.clone(), Priority::BeforeResponse, None).is_err() {
                self.floods.put_back(record, now);
            }
        }
        for record in self.reads.take_finished(now, all) {
            if self.append(record.clone(), Priority::AfterResponse, None).is_err() {
                self.reads.put_back(record, now);
            }
        }
    }
}

/// Records are never dropped silently: the request is rejected instead.
fn refused(full: &AppendError) -> RequestError {
    let what = full.to_string();
    EtcdError::TooManyRequests { what }.into()
}
