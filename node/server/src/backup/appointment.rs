//! The leader appoints the member that writes the backups.
//!
//! The present writer stays as long as it works. Otherwise the leader prefers members that have all entries that are
//! not archived yet, then followers, because the leader has more to do. A restored member begins the archive itself, so that
//! the first backup names the archive before it.

use std::collections::HashMap;
use std::time::Duration;

use meridian_raft::tick::next_tick;
use meridian_store::backup::Appoint;
use meridian_store::intent::Intent;
use meridian_store_proto::peer::BackupReport;
use tokio::time::Instant;

use super::Backups;
use super::report::SILENCE_MAX;

/// The interval of the checks.
const INTERVAL: Duration = Duration::from_millis(250);
/// While entries wait for the archive, a writer that was silent for longer is replaced. It may still write, which does no harm.
const WRITER_SILENCE_MAX: Duration = Duration::from_millis(1_500);
/// While entries wait for the archive, a new leader waits this long for the first reports. Members send them when they learn of it.
const FIRST_REPORT_MAX: Duration = Duration::from_millis(500);
/// A writer that cannot archive the log for longer is replaced.
const PROBLEM_MAX: Duration = Duration::from_secs(60);
/// A replaced writer is not appointed again for this time. So if the storage fails for all members, the last one stays.
const REST: Duration = Duration::from_mins(10);

/// Members that were replaced, and when; and since when the present writer has a problem.
#[derive(Default)]
struct Failures {
    replaced: HashMap<u64, Instant>,
    problem_since: Option<Instant>,
}

/// Appoints writers while this member leads, until the task is aborted.
pub(super) async fn run(backups: &Backups) {
    let mut failures = Failures::default();
    loop {
        next_tick(INTERVAL).await;
        let state = backups.state();
        let is_leader = backups.pipeline.leadership.borrow().is_leader;
        if !is_leader || state.setting.location.is_empty() {
            *backups.reports.lock() = super::report::Reports::default();
            failures = Failures::default();
            continue;
        }
        if let Err(refusal) = backups.forget_requests().await {
            let code = refusal.code();
            tracing::debug!(code, "could not remove the requests of an earlier cluster");
        }
        if !state.setting.is_active() || backups.is_muted() {
            continue;
        }
        let members = backups.pipeline.replica.status().members.len();
        let next = {
            let reports = backups.reports.lock();
            let archived = reports.progress().map_or(0, |p| p.archived_index);
            // If the other members are lost as well, these entries are lost with them.
            let waiting = backups.times.lock().age_of(archived.saturating_add(1));
            let (silence_max, patience) = if state.writer.member > 0 && waiting.is_some() {
                (WRITER_SILENCE_MAX, FIRST_REPORT_MAX)
            } else {
                (SILENCE_MAX, SILENCE_MAX)
            };
            if !reports.are_complete(members, patience) {
                continue;
            }
            let running: Vec<&BackupReport> = reports.recent(silence_max).collect();
            failures.follow(state.writer.member, &running);
            let own = backups.pipeline.ids.member;
            choose(state.writer.member, own, archived, &running, &|member| {
                failures.is_resting(member)
            })
        };
        if let Some(member) = next {
            backups.appoint(member, state.writer.number).await;
        }
    }
}

impl Failures {
    /// Notes how long the writer has had a problem.
    fn follow(&mut self, writer: u64, running: &[&BackupReport]) {
        self.replaced.retain(|_, at| at.elapsed() < REST);
        let report = running.iter().find(|report| report.member == writer);
        let progress = report.and_then(|report| report.progress.as_ref());
        if progress.is_none_or(|progress| progress.log_problem.is_empty()) {
            self.problem_since = None;
            return;
        }
        let since = *self.problem_since.get_or_insert_with(Instant::now);
        if since.elapsed() > PROBLEM_MAX {
            self.problem_since = None;
            self.replaced.insert(writer, Instant::now());
        }
    }

    fn is_resting(&self, member: u64) -> bool {
        self.replaced.contains_key(&member)
    }
}

/// The member to appoint; `None` if the present writer stays.
fn choose(
    writer: u64,
    leader: u64,
    archived: u64,
    running: &[&BackupReport],
    is_resting: &dyn Fn(u64) -> bool,
) -> Option<u64> {
    let lacks_entries = |report: &BackupReport| report.first_index > archived.saturating_add(1);
    let rank = |report: &BackupReport| {
        let id = report.member;
        let lacks_origin = archived == 0 && !report.has_origin;
        (lacks_entries(report), id != writer, lacks_origin, id == leader, id)
    };
    let able =
        running.iter().filter(|report| report.problem.is_empty() && !is_resting(report.member));
    let best = able.min_by_key(|report| rank(report))?.member;
    (best != writer).then_some(best)
}

impl Backups {
    async fn appoint(&self, member: u64, replaces: u64) {
        let appoint = Appoint { member, replaces };
        match self.propose(Intent::feature(appoint)).await {
            Ok(()) => {
                let name = self.member_name(member);
                tracing::info!(
                    member = format!("{member:x}"),
                    name,
                    "appointed the writer of backups"
                );
            }
            Err(refusal) => {
                tracing::debug!(code = refusal.code(), "could not appoint the writer of backups");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report(member: u64, first_index: u64, problem: &str) -> BackupReport {
        BackupReport { member, first_index, problem: problem.into(), ..BackupReport::default() }
    }

    #[test]
    fn a_working_writer_stays_and_a_follower_is_preferred() {
        let reports = [report(1, 1, ""), report(2, 1, ""), report(3, 1, "no credentials")];
        let running: Vec<_> = reports.iter().collect();
        let choose = |writer, running: &[&BackupReport]| choose(writer, 1, 9, running, &|_| false);
        assert_eq!(choose(0, &running), Some(2));
        assert_eq!(choose(2, &running), None);
        assert_eq!(choose(1, &running), None, "the leader stays if it writes already");
        assert_eq!(choose(3, &running), Some(2), "it cannot use the storage");
        assert_eq!(choose(2, &running[..1]), Some(1), "it has stopped");
        assert_eq!(choose(2, &[]), None);
    }

    #[test]
    fn a_member_without_the_next_entries_is_replaced() {
        let reports = [report(1, 5, ""), report(2, 50, "")];
        let running: Vec<_> = reports.iter().collect();
        assert_eq!(choose(2, 1, 9, &running, &|_| false), Some(1));
        assert_eq!(choose(2, 1, 60, &running, &|_| false), None);
        assert_eq!(choose(2, 1, 2, &running, &|_| false), None, "nobody has them");
    }

    #[test]
    fn a_writer_with_a_problem_is_replaced_unless_all_have_one() {
        let reports = [report(1, 1, ""), report(2, 1, "")];
        let running: Vec<_> = reports.iter().collect();
        assert_eq!(choose(2, 1, 9, &running, &|member| member == 2), Some(1));
        assert_eq!(choose(1, 1, 9, &running, &|_| true), None);
    }
}
