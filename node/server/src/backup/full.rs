//! Full backups, their verification and retention, while this member is the writer.
//!
//! ```text
//!   each second    is a full backup due?   snapshot, wait until the log is archived up to it, upload, delete old ones
//!                  .. and the first one?   an earlier state, so that nothing before it is missing               [`base`]
//!                  is it verified?         restore it into a copy and compare                          [`verification`]
//!   each 10 min    join files of the log
//!   each hour      delete old backups
//! ```
//!
//! The log is archived meanwhile. Errors are shown in the status, and the work is tried again later.

use std::time::Duration;

use meridian_archive::clock::time_of;
use meridian_archive::full::audit::{self, Scope};
use meridian_archive::full::{Full, Source, Verified, mark_verified, upload};
use meridian_archive::log::{Tail, Until, join};
use meridian_archive::retention::{Policy, sweep};
use meridian_archive::{Archive, ArchiveError, Catalog, Origin};
use meridian_member::authn::unix_ms;
use meridian_member::jobs::Job;
use meridian_member::pipeline::Pipeline;
use meridian_member::version;
use meridian_store::backup::{Request, Retention, Setting};
use meridian_store::epoch::{ACTIVATED_KEY, Epoch, replaced_key};
use meridian_store::intent::Intent;
use meridian_store::key::Space;
use meridian_store::name::TenantId;
use meridian_store::time::{DAY_MS, MINUTE_MS};
use meridian_store::view::ClusterView;
use meridian_store_proto::api::v1::ActivityKind;
use prost::Message as _;
use tokio::sync::watch;
use tokio::time::Instant;

use super::error::BackupError;
use super::metrics::FUTURE_MS;
use super::{Backups, base, key_periods, verification};

const JOB: Job = Job::new(
    "backup-upkeep",
    "old backups are not deleted, or files of the log are not joined",
    "check the storage; `meridian backup list` names unreadable objects",
)
.forgotten_after(Duration::from_hours(2));

/// The interval for checking whether something is due.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The pause after an error.
const RETRY_PAUSE: Duration = Duration::from_secs(60);
/// How often a damaged full backup is replaced at once. If the storage damages everything, new ones do not help.
const REPLACE_INTERVAL: Duration = Duration::from_hours(1);
const JOIN_INTERVAL: Duration = Duration::from_mins(10);
const SWEEP_INTERVAL: Duration = Duration::from_hours(1);
/// The pause before a new writer first joins and sweeps. With whole intervals, frequent elections would prevent both.
const FIRST_PAUSE: Duration = Duration::from_mins(2);

/// The work of the writer apart from archiving the log.
struct Upkeep<'b> {
    backups: &'b Backups,
    archive: &'b Archive,
    setting: &'b Setting,
    /// The end of the archived log.
    end: watch::Receiver<Tail>,
    newest: Option<Full>,
    /// Until when the state was that of the newest full backup, in milliseconds since 1970.
    valid_ms: u64,
    /// The archive that this cluster was restored from.
    origin: Option<Origin>,
    full_after: Instant,
    verification_after: Instant,
    /// Whether the newest full backup was verified, or cannot be verified by members.
    is_settled: bool,
    /// Whether the newest full backup, or the log after it, is damaged.
    is_damaged: bool,
    /// When a damaged full backup was last replaced.
    replaced_at: Option<Instant>,
}

/// Runs until the task is dropped.
pub(super) async fn run(
    backups: &Backups,
    archive: &Archive,
    setting: &Setting,
    end: watch::Receiver<Tail>,
) {
    let now = Instant::now();
    let mut upkeep = Upkeep {
        backups,
        archive,
        setting,
        end,
        newest: None,
        valid_ms: 0,
        origin: None,
        full_after: now,
        verification_after: now,
        is_settled: false,
        is_damaged: false,
        replaced_at: None,
    };
    while let Err(error) = upkeep.load().await {
        upkeep.set_full_problem(&error.to_string());
        tokio::time::sleep(RETRY_PAUSE).await;
    }
    let (mut next_join, mut next_sweep) = (now + FIRST_PAUSE, now + FIRST_PAUSE);
    loop {
        upkeep.create_if_due().await;
        upkeep.verify_if_due().await;
        if Instant::now() >= next_join {
            next_join = Instant::now() + JOIN_INTERVAL;
            backups.pipeline.jobs.record_for(&JOB, "joining", &join(archive).await);
        }
        if Instant::now() >= next_sweep {
            next_sweep = Instant::now() + SWEEP_INTERVAL;
            upkeep.delete_old().await;
        }
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
}

/// Whether a full backup is due at `now_ms`. `newest` has its log index, until when it was up to date, its version and level.
fn is_due(
    newest: Option<(u64, u64, &str, u32)>,
    applied: u64,
    present_version: &str,
    present_level: u32,
    requested: u64,
    full_at_minute: u32,
    now_ms: u64,
) -> bool {
    let Some((index, time_ms, version, level)) = newest else {
        return true;
    };
    let at_ms = u64::from(full_at_minute) * MINUTE_MS;
    // A time in the future is from a clock that was wrong.
    let is_outdated = |scheduled_ms| time_ms < scheduled_ms || time_ms > now_ms + FUTURE_MS;
    let scheduled_ms = now_ms.saturating_sub(at_ms) / DAY_MS * DAY_MS + at_ms;
    // Nothing has changed since, so another one would be equal.
    applied > index
        && (index < requested
            || is_outdated(scheduled_ms)
            // Old entries are only replayed by code that could write them.
            || (version, level) != (present_version, present_level))
}

/// Whether the last activation of this cluster was `meridian recover activate --replaces` of `other`.
///
/// The row of the replacement is not enough, because `meridian recover` also writes it for a
/// rehearsal. That happens before the present epoch begins.
fn was_declared_lost(pipeline: &Pipeline, other: u64) -> bool {
    let Some(tenant) = pipeline.store.tenant(TenantId::DEFAULT) else { return false };
    let view = tenant.view();
    let row = |key| Space::CLUSTER.row(&view, key).ok().flatten();
    let (Some(activated), Some(replaced)) = (row(ACTIVATED_KEY.into()), row(replaced_key(other)))
    else {
        return false;
    };

    let epoch = Epoch { begins_muted: true, ..pipeline.store.cluster().epoch() };
    activated.mod_revision == replaced.mod_revision && !epoch.is_muted(Some(&activated.value[..]))
}

impl Upkeep<'_> {
    /// Finds the newest backups.
    async fn load(&mut self) -> Result<(), ArchiveError> {
        let catalog = Catalog::load(self.archive).await?;
        if let Some(error) = catalog.unreadable.first() {
            tracing::error!(%error, "an object of the backups cannot be read");
        }
        let mut newest_first = catalog.fulls.iter().rev();
        let verified = newest_first.find_map(|full| full.verified.as_ref());
        if let Some(verified) = verified {
            self.show_verified(verified);
        }
        self.is_settled = catalog.fulls.last().is_some_and(|f| f.verified.is_some());
        let data_dir = self.backups.pipeline.settings.data_dir();
        self.origin = catalog.origin().or_else(|| Origin::read(&data_dir));
        if let Some(newest) = catalog.fulls.into_iter().next_back() {
            self.use_newest(newest);
        }
        Ok(())
    }

    async fn create_if_due(&mut self) {
        let requested = self.backups.state().requested;
        let applied = self.backups.pipeline.store.applied().index;
        let requested = requested.reached(applied).full;
        let level = self.backups.pipeline.store.cluster().level();
        let newest = self.newest.as_ref().map(|full| {
            let manifest = &full.manifest;
            let index = manifest.applied.index;
            if index == applied {
                self.valid_ms = unix_ms();
                self.backups.update(|own| own.full_valid_unix_ms = self.valid_ms);
            }
            (index, self.valid_ms, &*manifest.version, manifest.level)
        });
        let at = self.setting.full_at_minute;
        if !self.is_damaged
            && !is_due(newest, applied, version::MERIDIAN, level, requested, at, unix_ms())
        {
            // The newest full backup contains the request.
            self.answer_requests(requested);
            return;
        }
        let is_new_request = self.backups.full_tried() < requested;
        if Instant::now() < self.full_after && !is_new_request {
            return;
        }
        self.set_activity("creating a full backup");
        let created = self.create(requested).await;
        self.set_activity("");
        self.record_activity(created.is_ok());
        match created {
            Ok(full) => {
                let index = full.manifest.applied.index;
                tracing::info!(index, bytes = full.stored_bytes(), "created a full backup");
                self.is_settled = full.verified.is_some();
                self.is_damaged = false;
                self.use_newest(full);
                self.verification_after = Instant::now();
                self.set_full_problem("");
                // An earlier state can come first. Then the requested backup follows.
                self.answer_requests(requested.min(index));
                self.delete_old().await;
            }
            Err(error) => {
                tracing::error!(%error, "cannot create a full backup");
                self.set_full_problem(&error.to_string());
                self.full_after = Instant::now() + RETRY_PAUSE;
                self.answer_requests(requested);
            }
        }
    }

    /// The cause of a failure can name storage, so it is only in the status of backups.
    fn record_activity(&self, is_stored: bool) {
        let Pipeline { activity, settings, .. } = &*self.backups.pipeline;
        let (kind, text) = if is_stored {
            (ActivityKind::Backup, "stored a full backup")
        } else {
            (ActivityKind::BackupFailed, "could not store a full backup")
        };
        activity.add_event(unix_ms(), kind, format!("{} {text}", settings.name));
    }

    /// Reports that requests up to a log index are complete, or have failed with the reported problem.
    fn answer_requests(&self, index: u64) {
        self.backups.update(|own| own.full_tried = own.full_tried.max(index));
    }

    async fn create(&mut self, requested: u64) -> Result<Full, BackupError> {
        let newest = self.newest.as_ref().map(|full| full.manifest.applied.index);
        if newest.is_none_or(|newest| newest < requested) && !self.is_damaged {
            let pipeline = &self.backups.pipeline;
            let after =
                newest.map_or(pipeline.replica.first_log_index().saturating_sub(1), |_| requested);
            if let Some(earlier) = base::find(pipeline, &self.backups.scratch(), after).await? {
                let is_empty = earlier.file.applied.index == 0;
                let full = self.upload(earlier, true).await?;
                if !is_empty {
                    return Ok(full);
                }
                // Only the newest one is verified later.
                if !self.archive.keys().identities.is_empty()
                    && let Err(error) = self.verify(&full, false).await
                {
                    tracing::warn!(%error, "cannot verify the first full backup");
                }
            }
        }
        let applied = self.backups.pipeline.store.applied().index;
        if self.is_damaged && newest >= Some(applied) {
            // The archive keeps the damaged one, and has one for each position. The request is a new position.
            let request = Request::Full { index: applied };
            self.backups.propose(Intent::feature(request)).await?;
        }
        let source = self.backups.pipeline.replica.backup_snapshot().await?;
        self.upload(base::State { disk: source.disk, file: source.file }, false).await
    }

    /// Uploads a snapshot. An earlier one has the time at which its last entry was committed.
    async fn upload(&mut self, source: base::State, is_earlier: bool) -> Result<Full, BackupError> {
        let applied = source.file.applied.index;
        // The log is archived beside this, and stops only together with it.
        let reached = self.end.wait_for(|end| end.last.index >= applied.max(1)).await;
        let log = reached.map_err(|_| ArchiveError::Interrupted)?.clone();
        let time_ms = if is_earlier {
            time_of(self.archive, &log, applied).await?
        } else {
            log.point().time_ms
        };
        if let Some(origin) = &mut self.origin
            && was_declared_lost(&self.backups.pipeline, origin.cluster)
        {
            (origin.is_copy, origin.is_replacement) = (false, true);
        }
        let source = Source {
            disk: source.disk,
            snapshot: source.file,
            audit_parts: self.backups.pipeline.store.audit_parts().clone(),
            time_ms,
            created_ms: unix_ms(),
            origin: self.origin,
            version: version::MERIDIAN.into(),
            log,
        };
        Ok(upload(self.archive, source).await?)
    }

    fn use_newest(&mut self, full: Full) {
        self.valid_ms = full.created_ms();
        self.backups.update(|own| {
            own.full_index = full.manifest.applied.index;
            own.full_unix_ms = full.created_ms();
            own.full_valid_unix_ms = full.created_ms();
        });
        self.newest = Some(full);
    }

    async fn verify_if_due(&mut self) {
        let requested = self.backups.state().requested;
        let applied = self.backups.pipeline.store.applied().index;
        let requested = requested.reached(applied).verification;
        let is_requested = self.backups.verification_tried() < requested;
        let is_waiting = self.is_settled || Instant::now() < self.verification_after;
        if is_waiting && !is_requested {
            return;
        }
        let Some(full) = self.newest.clone() else {
            return;
        };
        if self.archive.keys().identities.is_empty() {
            self.is_settled = true;
            self.set_verification_problem(
                "members have no private key for the backups (--cluster-key=false): verify them on another host",
            );
        } else {
            // Includes everything that was archived when the request was made.
            let reached = |end: &Tail| end.last.index >= requested;
            if self.end.wait_for(reached).await.is_err() {
                return;
            }
            self.set_activity("verifying a full backup");
            let verified = self.verify(&full, is_requested).await;
            self.set_activity("");
            match verified {
                Ok(verified) => {
                    let (index, through) = (verified.index, verified.through.index);
                    tracing::info!(index, through, "verified a full backup");
                    self.is_settled = true;
                    self.show_verified(&verified);
                    self.set_verification_problem("");
                }
                Err(error) => {
                    tracing::error!(%error, "cannot verify a full backup");
                    self.set_verification_problem(&error.to_string());
                    let is_recent = |at: Instant| at.elapsed() < REPLACE_INTERVAL;
                    if error.is_damage() && !self.replaced_at.is_some_and(is_recent) {
                        self.is_damaged = true;
                        self.replaced_at = Some(Instant::now());
                    }
                    // What cannot be repaired by waiting is tried again with the next backup.
                    self.is_settled = !error.is_temporary();
                    self.verification_after = Instant::now() + RETRY_PAUSE;
                }
            }
        }
        self.backups.update(|own| own.verification_tried = own.verification_tried.max(requested));
    }

    /// With `tries_keys`, also finds out which points the present keys can restore. That can need older backups, so it is
    /// done only on request.
    async fn verify(&self, full: &Full, tries_keys: bool) -> Result<Verified, BackupError> {
        let seal = self.backups.pipeline.keyring().seal();
        let (scratch, mut spans) = (self.backups.scratch(), vec![]);
        let through =
            verification::verify(self.archive, full, Until::Newest, &scratch, seal, &mut spans)
                .await?;
        if tries_keys {
            self.set_activity("trying the keys for the secrets in the backups");
            let periods = key_periods::find(self.backups, self.archive, full, spans).await?;
            let encoded = periods.iter().map(|period| period.encode_to_vec().into()).collect();
            self.backups.update(|own| own.key_periods = encoded);
        }

        let verified = Verified { index: full.manifest.applied.index, through, time_ms: unix_ms() };
        mark_verified(self.archive, &verified).await?;

        // After the note, because keys and values can be restored without the old audit records.
        audit::verify(self.archive, full, Scope::Daily { now_ms: unix_ms() }).await?;
        Ok(verified)
    }

    async fn delete_old(&self) {
        let swept = sweep(self.archive, &policy(self.setting.retention)).await;
        self.backups.pipeline.jobs.record_for(&JOB, "deletion", &swept);
        match swept {
            Ok(swept) if swept.is_denied => {
                tracing::debug!(
                    "the storage does not permit to delete old backups; its own rules must do it"
                );
            }
            Ok(swept) if swept.fulls > 0 || swept.objects > 0 => {
                let (fulls, objects) = (swept.fulls, swept.objects);
                tracing::info!(fulls, objects, "deleted old backups");
            }
            Ok(_) | Err(_) => {}
        }
    }

    fn set_activity(&self, activity: &str) {
        self.backups.update(|own| own.activity = activity.into());
    }

    fn set_full_problem(&self, problem: &str) {
        self.backups.update(|own| own.full_problem = problem.into());
    }

    fn set_verification_problem(&self, problem: &str) {
        self.backups.update(|own| own.verification_problem = problem.into());
    }

    fn show_verified(&self, verified: &Verified) {
        self.backups.update(|own| {
            own.verified_index = verified.index;
            own.verified_unix_ms = verified.time_ms;
            own.verified_through = verified.through.index;
        });
    }
}

impl Backups {
    fn full_tried(&self) -> u64 {
        self.own.lock().as_ref().map_or(0, |own| own.full_tried)
    }

    fn verification_tried(&self) -> u64 {
        let own = self.own.lock();
        own.as_ref().map_or(0, |own| own.verification_tried)
    }
}

/// The retention of the setting, for the archive.
pub fn policy(retention: Retention) -> Policy {
    let Retention { log_days, daily, weekly, monthly, yearly } = retention;
    Policy { log_days, daily, weekly, monthly, yearly }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_backup_is_due_once_a_day_and_on_request() {
        // 02:00 of some day.
        let two = 20_000 * DAY_MS + 120 * MINUTE_MS;
        let due = |newest, applied, requested, now_ms| {
            let newest = Some((100, newest, "1", 2));
            is_due(newest, applied, "1", 2, requested, 120, now_ms)
        };
        assert!(!due(two - DAY_MS, 200, 0, two - 1));
        assert!(due(two - DAY_MS, 200, 0, two));
        assert!(due(two - 1, 200, 0, two));
        assert!(!due(two, 200, 0, two + DAY_MS - 1));
        assert!(!due(two - DAY_MS, 100, 0, two), "nothing was written");
        assert!(due(two + 2 * DAY_MS, 200, 0, two), "from a clock that was wrong");
        assert!(!due(two + 900, 200, 0, two), "from a clock that differs a little");
        assert!(due(two, 200, 101, two));
        assert!(!due(two, 200, 100, two), "it contains the request already");
        assert!(is_due(None, 0, "1", 2, 0, 120, two));
        let newest = Some((100, two, "1", 2));
        assert!(is_due(newest, 200, "2", 2, 0, 120, two), "a new version");
        assert!(is_due(newest, 200, "1", 3, 0, 120, two), "a new level");
    }
}
