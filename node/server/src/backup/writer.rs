//! Archives the log while this member is the appointed writer.
//!
//! ```text
//!   appointed --> open the archive, find its end --> append what was committed, after each report to the leader
//!                          ^                              |
//!                          '---- after an error, later ---'--> the setting or the appointment changed
//! ```
//!
//! After an error that does not end by itself, the archive is opened again from the beginning: an operator may have
//! repaired the cause.

use std::future::pending;
use std::time::Duration;

use meridian_archive::log::{LogWriter, Tail, Writer};
use meridian_archive::{Archive, ArchiveError, Lineage};
use meridian_member::authn::unix_ms;
use meridian_raft::tick::next_tick;
use meridian_store::backup::{BackupState, KnownArchive, Remember, Request};
use meridian_store::intent::Intent;
use meridian_store::level::OPERATING_RECORDS;
use meridian_store::view::ClusterView as _;
use meridian_store_proto::peer::BackupProgress;
use tokio::sync::watch;

use super::error::BackupError;
use super::{Backups, full, open_archive, owner};

/// The interval for checking whether this member is appointed.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// The pause after the storage did not answer.
const RETRY_PAUSE: Duration = Duration::from_secs(3);
/// The pause after an error that does not end by itself.
const REOPEN_PAUSE: Duration = Duration::from_secs(15);
/// The maximum size of the entries that are archived at once, in bytes. One entry may be larger.
const BATCH_BYTES: usize = 8 << 20;

/// Writes whenever this member is appointed, until the task is aborted.
pub(super) async fn run(backups: &Backups) {
    loop {
        next_tick(CHECK_INTERVAL).await;
        let state = backups.state();
        if !backups.is_writer(&state) {
            *backups.own.lock() = None;
            continue;
        }
        backups.begin_progress(&state);
        let ended = tokio::select! {
            biased;
            () = backups.until_replaced(&state) => Ok(()),
            ended = backups.write(&state) => ended,
        };
        if let Err(error) = ended {
            if error.is_replaced() {
                // This member has not applied the other appointment yet.
                continue;
            }
            if let BackupError::Archive(ArchiveError::Ended { successor, .. }) = &error {
                backups.own.lock().get_or_insert_default().successor.clone_from(successor);
            }
            let problem = error.to_string();
            if backups.set_log_problem(&problem) {
                tracing::error!(%error, "cannot write backups; the log is kept until it can be archived");
            }
            let pause = if error.is_temporary() { RETRY_PAUSE } else { REOPEN_PAUSE };
            tokio::select! {
                biased;
                () = backups.until_replaced(&state) => {}
                () = tokio::time::sleep(pause) => {}
            }
        }
    }
}

impl Backups {
    fn is_writer(&self, state: &BackupState) -> bool {
        state.writer.member == self.pipeline.ids.member
            && state.setting.is_active()
            && !self.is_muted()
            && !self.pipeline.replica.status().fenced
    }

    /// The progress in this location, as far as this member knows it.
    fn progress_before(&self, state: &BackupState) -> BackupProgress {
        let known = self.reported_state().progress;
        let known = known.filter(|progress| *progress.location == *state.setting.location);
        known.unwrap_or_default()
    }

    /// Continues the progress of the writer before. After an error, this member continues its own.
    fn begin_progress(&self, state: &BackupState) {
        let before = self.progress_before(state);
        let location = state.setting.location.to_string();
        let mut own = self.own.lock();
        let is_same = |own: &BackupProgress| {
            own.appointment == state.writer.number && own.location == location
        };
        if own.as_ref().is_some_and(is_same) {
            return;
        }
        *own = Some(BackupProgress {
            member: state.writer.member,
            appointment: state.writer.number,
            location,
            activity: String::new(),
            log_problem: String::new(),
            full_problem: String::new(),
            verification_problem: String::new(),
            key_periods: vec![],
            // This member tries again what failed.
            full_tried: before.full_tried.min(before.full_index),
            verification_tried: before.verification_tried.min(before.verified_through),
            ..before
        });
    }

    /// Returns when this member must stop writing, or must begin with another setting.
    async fn until_replaced(&self, state: &BackupState) {
        let mut known = state.archive.clone();
        loop {
            next_tick(CHECK_INTERVAL).await;
            let now = self.state();
            let is_same = now.setting == state.setting && now.writer == state.writer;
            // Backups were turned off and on again, so the archive may have been deleted.
            let is_forgotten = now.archive != known && now.archive == KnownArchive::default();
            if !is_same || is_forgotten || !self.is_writer(&now) {
                return;
            }
            known = now.archive;
        }
    }

    /// The last entry that the archive must have. Zero if the cluster does not know an archive there: then an operator may have
    /// deleted an earlier one.
    fn expected_end(&self, state: &BackupState, lineage: Lineage) -> u64 {
        let location = &state.setting.location;
        let known = state.archive.archived(location, lineage.cluster, lineage.epoch);
        let remembers = self.pipeline.store.cluster().level() >= OPERATING_RECORDS;
        if known == 0 && remembers {
            return 0;
        }
        self.progress_before(state).archived_index.max(known)
    }

    /// Writes until an error that does not end by itself.
    async fn write(&self, state: &BackupState) -> Result<(), BackupError> {
        let archive = open_archive(&self.pipeline, &state.setting).await?;
        owner::check(self, &archive).await?;
        let writer = Writer { member: state.writer.member, appointment: state.writer.number };
        let mut log = LogWriter::open(&archive, writer).await?;
        let expected = self.expected_end(state, archive.lineage());
        let found = log.tail().last.index;
        if found < expected {
            return Err(BackupError::Shorter { found, expected });
        }
        self.set_log_problem("");
        self.update(|own| {
            own.activity.clear();
            if found == 0 {
                // What is known about an earlier archive is not true for this one.
                (own.full_index, own.full_unix_ms, own.full_valid_unix_ms) = (0, 0, 0);
                (own.verified_index, own.verified_unix_ms, own.verified_through) = (0, 0, 0);
            }
        });
        self.show_tail(log.tail());
        tracing::info!(archive = ?archive.store(), end = %log.tail().last, "writing backups");
        let (ends, end) = watch::channel(log.tail().clone());
        tokio::select! {
            biased;
            ended = self.archive_log(&mut log, &ends) => ended,
            () = full::run(self, &archive, &state.setting, end.clone()) => Ok(()),
            () = self.remember(&archive, state, end) => Ok(()),
        }
    }

    /// Lets the cluster remember that the archive is not empty any more, unless it knows this. Never ends.
    async fn remember(
        &self,
        archive: &Archive,
        state: &BackupState,
        mut end: watch::Receiver<Tail>,
    ) {
        let Lineage { cluster, epoch } = archive.lineage();
        if state.archive.archived(&state.setting.location, cluster, epoch) > 0 {
            return pending().await;
        }
        let index = end.wait_for(|end| end.last.index > 0).await.map_or(0, |end| end.last.index);
        let location = state.setting.location.clone();
        let known = KnownArchive { location, cluster, epoch, index };
        loop {
            let is_supported = self.pipeline.store.cluster().level() >= OPERATING_RECORDS;
            let remember = Intent::feature(Remember(known.clone()));
            if is_supported && self.propose(remember).await.is_ok() {
                return pending().await;
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    async fn archive_log(
        &self,
        log: &mut LogWriter,
        ends: &watch::Sender<Tail>,
    ) -> Result<(), BackupError> {
        loop {
            let (has_more, pause) = match self.archive_next(log).await {
                Ok(has_more) => {
                    self.set_log_problem("");
                    (has_more, Duration::ZERO)
                }
                Err(error) if error.is_temporary() => {
                    if self.set_log_problem(&error.to_string()) {
                        tracing::warn!(%error, "the log cannot be archived now; it is kept until it can");
                    }
                    (true, RETRY_PAUSE)
                }
                Err(error) => return Err(error),
            };
            let falls = ends.borrow().clock_falls;
            if log.tail().clock_falls > falls {
                tracing::warn!(
                    highest_unix_ms = log.tail().time_ms,
                    unix_ms = log.tail().clock_ms,
                    "the clock of the leader was set back, so it was wrong before or is wrong now: check the time \
                     synchronisation of all members"
                );
            }
            if log.tail() != &*ends.borrow() {
                self.show_tail(log.tail());
                ends.send_replace(log.tail().clone());
            }
            if has_more {
                tokio::time::sleep(pause).await;
            } else {
                self.recorded.notified().await;
            }
        }
    }

    /// Archives some of the committed entries. Returns whether there are more.
    async fn archive_next(&self, log: &mut LogWriter) -> Result<bool, BackupError> {
        let replica = &self.pipeline.replica;
        let last = log.tail().last;
        let next = last.index.saturating_add(1);
        let committed = self.times.lock().committed();
        if committed < next {
            return Ok(false);
        }
        if last.index > 0 && replica.log_id(last.index).is_some_and(|own| own != last) {
            return Err(BackupError::OtherLog { index: last.index });
        }
        let entries = replica.applied_entries(next, committed, BATCH_BYTES).await?;
        if entries.is_empty() {
            return self.skip_purged(log, next).await;
        }
        let digests = self.pipeline.store.digests();
        let batches = self.times.lock().cut(entries, &digests);
        log.append(batches).await?;
        Ok(log.tail().last.index < committed)
    }

    /// Records that entries cannot be archived any more, because no member has them. The full backup that must follow
    /// is requested first, so that it is not forgotten if this member stops.
    async fn skip_purged(&self, log: &mut LogWriter, next: u64) -> Result<bool, BackupError> {
        let first = self.pipeline.replica.first_log_index();
        if first <= next {
            return Ok(false);
        }
        let others_first = self.reported_state.lock().first_index;
        if others_first <= next {
            // Another member has these entries and will be appointed, or the members have not all reported yet.
            return Err(BackupError::LogBeginsLater { first, next });
        }
        let Some(purged) = self.pipeline.replica.log_id(first - 1) else {
            return Ok(true);
        };
        if next > 1 {
            self.forget_requests().await?;
            let full = Request::Full { index: purged.index };
            self.propose(Intent::feature(full)).await?;
            tracing::error!(
                from = next,
                to = purged.index,
                "entries of the log were never archived: points between them and the next full backup cannot be restored"
            );
        }
        let time_ms = self.times.lock().time_of(purged.index);
        log.skip(purged, time_ms.unwrap_or_else(unix_ms)).await?;
        Ok(true)
    }

    fn show_tail(&self, tail: &Tail) {
        self.update(|own| {
            own.archived_index = tail.last.index;
            own.archived_unix_ms = tail.point().time_ms;
        });
    }

    /// Returns whether the problem is new, so that it is logged once.
    fn set_log_problem(&self, problem: &str) -> bool {
        let mut own = self.own.lock();
        let own: &mut BackupProgress = own.get_or_insert_default();
        let is_new = own.log_problem != problem;
        if is_new {
            problem.clone_into(&mut own.log_problem);
        }
        if problem.is_empty() {
            own.successor.clear();
        }
        is_new
    }
}
