//! The report of every member to the leader, and its answer.
//!
//! Everything that a member has applied before it asks was committed before the leader answers. So the answer's time is
//! that of these entries, by the leader's clock, and no member needs another clock.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use meridian_member::authn::unix_ms;
use meridian_raft::{MemberState, Unavailable};
use meridian_store::backup::{BackupState, Setting};
use meridian_store::view::ClusterView;
use meridian_store_proto::peer::{BackupProgress, BackupReport, BackupReportReply};
use prost::Message as _;
use tokio::time::Instant;

use super::{Backups, metrics};

/// The peer method of reports: [`BackupReport`] to [`BackupReportReply`].
pub const ASK_BACKUP: u16 = 4;

/// The interval of reports. It is the resolution of the archived log.
const INTERVAL: Duration = Duration::from_secs(1);
/// The timeout of a report.
const TIMEOUT: Duration = Duration::from_secs(2);
/// A member that was silent for longer is considered stopped.
pub(super) const SILENCE_MAX: Duration = Duration::from_secs(10);

/// The state of the backups as the leader last reported it to this member.
#[derive(Clone, Debug, Default)]
pub struct ReportedState {
    pub progress: Option<BackupProgress>,
    /// How long the oldest entry that is not archived has been waiting, in milliseconds.
    pub lag_ms: u64,
    /// The first entry that is in the log of a member; zero if that is unknown.
    pub(super) first_index: u64,
}

/// The reports that the leader has received.
#[derive(Debug, Default)]
pub(super) struct Reports {
    /// When the first report arrived.
    pub since: Option<Instant>,
    pub members: BTreeMap<u64, (Instant, BackupReport)>,
}

impl Reports {
    /// The reports of the members that are running: those that were not silent for longer than `silence_max`.
    pub fn recent(&self, silence_max: Duration) -> impl Iterator<Item = &BackupReport> {
        let recent = self.members.values();
        let recent = recent.filter(move |(at, _)| at.elapsed() < silence_max);
        recent.map(|(_, report)| report)
    }

    /// Whether all members that are running have reported: all of them have, or the others had `patience` for their first report.
    pub fn are_complete(&self, members: usize, patience: Duration) -> bool {
        self.recent(patience).count() >= members
            || self.since.is_some_and(|since| since.elapsed() > patience)
    }

    /// The progress of the last appointed writer.
    pub fn progress(&self) -> Option<&BackupProgress> {
        let all = self.members.values();
        let all = all.filter_map(|(_, report)| report.progress.as_ref());
        all.max_by_key(|progress| progress.appointment)
    }
}

/// Reports until the task is aborted.
pub(super) async fn run(backups: &Backups) {
    let mut ticks = tokio::time::interval(INTERVAL);
    ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    let mut active_since = None;
    // A restart forgets how far the archive is, so the replica starts by keeping its whole log.
    let mut is_holding = true;
    let mut leadership = backups.pipeline.leadership.clone();
    loop {
        // A new leader must learn at once whether the writer is still there.
        let known = leadership.borrow().leader;
        let is_new = |now: &MemberState| now.leader.is_some() && now.leader != known;
        tokio::select! {
            biased;
            _ = ticks.tick() => {}
            true = async { leadership.wait_for(is_new).await.is_ok() } => {}
        }
        let setting = backups.state().setting;
        if setting.location.is_empty() || backups.is_muted() {
            if std::mem::take(&mut is_holding) {
                backups.pipeline.replica.keep_log_after(None);
                *backups.times.lock() = meridian_archive::log::CommitTimes::default();
            }
            *backups.reported_state.lock() = ReportedState::default();
            *backups.pipeline.survey.archive_successor.lock() = None;
            active_since = None;
            metrics::disable();
            continue;
        }
        is_holding = true;
        let problem = backups.location_problem(&setting);
        backups.report(&setting, problem).await;
        let since = *active_since.get_or_insert_with(Instant::now);
        metrics::show(&backups.reported_state(), since.elapsed(), unix_ms());
    }
}

impl Backups {
    async fn report(&self, setting: &Setting, problem: String) {
        let replica = &self.pipeline.replica;
        let applied = self.pipeline.store.applied().index;
        let report = BackupReport {
            member: self.pipeline.ids.member,
            first_index: replica.first_log_index(),
            problem,
            progress: self.own.lock().clone(),
            has_origin: self.has_origin,
        };
        let body = report.encode_to_vec().into();
        let deadline = Instant::now() + TIMEOUT;
        let answer = replica.request_leader(ASK_BACKUP, body, deadline).await;
        let answer = answer.ok().map(BackupReportReply::decode);
        let Some(Ok(answer)) = answer else {
            // Without a leader nothing is committed. The log is kept as before.
            return;
        };
        let mut times = self.times.lock();
        times.record(applied, answer.time_unix_ms);
        self.recorded.notify_one();
        let mut state = self.reported_state.lock();
        state.first_index = answer.first_index;
        // A new leader learns the progress from the next report of the writer.
        let progress = answer.progress.or_else(|| state.progress.take());
        // Another location has another archive.
        state.progress = progress.filter(|progress| *progress.location == *setting.location);
        let successor = state.progress.as_ref().map(|progress| progress.successor.clone());
        *self.pipeline.survey.archive_successor.lock() = successor.filter(|it| !it.is_empty());
        let archived = state.progress.as_ref().map_or(0, |p| p.archived_index);
        times.forget(archived);
        // Not by the times of the leader: its clock may have been set meanwhile.
        let waiting = times.age_of(archived.saturating_add(1));
        state.lag_ms = waiting.map_or(0, |age| age.as_millis() as u64);
        drop((times, state));
        replica.keep_log_after(Some(archived));
    }

    /// Answers the report of a member. Only the leader is asked.
    pub fn answer(&self, report: Bytes) -> Result<Bytes, Unavailable> {
        let report = BackupReport::decode(report).map_err(|_| Unavailable::NotCapable)?;
        let members = self.pipeline.replica.status().members;
        let mut reports = self.reports.lock();
        let now = Instant::now();
        reports.since.get_or_insert(now);
        // Bounds the number of reports.
        reports.members.retain(|id, _| members.iter().any(|member| member.id == *id));
        if members.iter().any(|member| member.id == report.member) {
            reports.members.insert(report.member, (now, report));
        }
        let first_index = if reports.are_complete(members.len(), SILENCE_MAX) {
            reports.recent(SILENCE_MAX).map(|report| report.first_index).min()
        } else {
            None
        };
        let reply = BackupReportReply {
            // One wrong clock must not date the archive.
            time_unix_ms: self.pipeline.replica.cluster_unix_ms().unwrap_or_else(unix_ms),
            first_index: first_index.unwrap_or(0),
            progress: reports.progress().cloned(),
        };
        Ok(reply.encode_to_vec().into())
    }

    /// Why no member writes backups although they are active: the problem of this member. `None` if a member writes them.
    pub fn appointment_problem(&self, state: &BackupState) -> Option<String> {
        if !state.setting.is_active()
            || state.writer.member > 0
            || !self.has_checked(&state.setting)
        {
            return None;
        }
        let problem = self.location_problem(&state.setting);
        let name = &self.pipeline.settings.name;
        (!problem.is_empty()).then(|| format!("no member can write backups; {name}: {problem}"))
    }

    /// The name of a member; empty if it is unknown.
    pub fn member_name(&self, id: u64) -> String {
        let members = self.pipeline.store.cluster().members();
        let found = members.into_iter().find(|member| member.id == id);
        found.map(|member| member.name).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn the_progress_is_that_of_the_last_appointed_writer() {
        let mut reports = Reports::default();
        assert!(!reports.are_complete(2, SILENCE_MAX));
        for (member, appointment) in [(1, 7), (2, 8), (3, 0)] {
            let progress = BackupProgress { member, appointment, ..BackupProgress::default() };
            let report = BackupReport {
                member,
                progress: (appointment > 0).then_some(progress),
                ..BackupReport::default()
            };
            reports.members.insert(member, (Instant::now(), report));
        }
        assert_eq!(reports.progress().unwrap().member, 2);
        assert!(reports.are_complete(3, SILENCE_MAX));
        assert!(!reports.are_complete(4, SILENCE_MAX));
    }
}
