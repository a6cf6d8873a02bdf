//! For how long an instance has used its values without a restart or a failure.
//!
//! ```text
//!   report       "since .., by my clock, which now shows .."   --> since when it uses its content, by the clock of the leader
//!   memory       what the reports do not say: only what the leader has seen itself, and the next leader begins anew
//! ```
//!
//! An instance that restarts with new values may do so again after the same time. It therefore has to use them for twice as long as
//! it did before ([`required_ms`]). So a program that crashes every 12 seconds is no evidence for a step of 10 seconds, nor for a
//! later one.

use std::collections::BTreeMap;

use meridian_core::revision::Revision;
use meridian_core::time::MINUTE_MS;
use meridian_drift::report::{ContentDigest, InstanceReport, ReportedDocument, ReportedStatus};

use crate::evidence::PROOF_MS_MAX;
use crate::rows::StoredRollout;

/// How long the leader must have looked before an instance that appears is a new one, in milliseconds. Supervisors such as Kubernetes
/// wait for up to five minutes before they start a crashed program again.
const KNOWN_AFTER_MS: u64 = 6 * MINUTE_MS;
/// Times that differ less belong to the same start: several processes can have the name of one instance, and messages need some time.
const SAME_START_MS: u64 = 2_000;

/// The last report of an instance.
#[derive(Clone, Copy, Debug)]
pub struct RecentReport<'r> {
    pub report: &'r InstanceReport,
    pub age_ms: u64,
    /// When it was sent, by the clock of the instance. Zero if it is known not to have crashed, although its processes come and go.
    pub sent_ms: u64,
    pub seen: Seen,
}

/// What the leader has seen of an instance itself. Times are those of its clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Seen {
    /// The first start with the present content, if the leader knows the content before; otherwise zero.
    pub first_ms: u64,
    /// The last start with the present content; zero if unknown.
    pub began_ms: u64,
    /// When the instance appeared for the first time; zero if it may have existed before.
    pub joined_ms: u64,
    /// The last two restarts with the present content, the older one first; zero if there were none.
    pub restarts_ms: [u64; 2],
    /// Whether it could not use its content before, either.
    pub was_failing: bool,
}

impl Seen {
    /// Whether it has restarted at least twice since a time.
    pub fn is_crashing(&self, since_ms: u64) -> bool {
        self.restarts_ms.iter().all(|at_ms| *at_ms > since_ms)
    }
}

/// Whether an instance that began this long after it had received the new values for the first time has restarted.
pub fn is_restart(late_ms: u64) -> bool {
    late_ms > SAME_START_MS
}

/// How long an instance must have used the new values in a step of this length, if it began this long after it had received them for
/// the first time.
pub fn required_ms(hold_ms: u64, late_ms: u64) -> u64 {
    if !is_restart(late_ms) {
        return hold_ms;
    }
    hold_ms.max(late_ms.saturating_mul(2).min(PROOF_MS_MAX))
}

/// Whether a start is not later than a time.
pub fn is_same_start(began_ms: u64, since_ms: u64) -> bool {
    began_ms <= since_ms.saturating_add(SAME_START_MS)
}

impl<'r> RecentReport<'r> {
    /// The reported documents that belong to a rollout.
    fn documents(&self, rollout: &StoredRollout) -> impl Iterator<Item = &'r ReportedDocument> {
        let InstanceReport { application, documents, .. } = self.report;
        documents.iter().filter(move |reported| {
            rollout.contains(application, &reported.document, &reported.target)
        })
    }

    /// When the instance was certainly running for the last time.
    pub fn reported_ms(&self, now_ms: u64) -> u64 {
        now_ms.saturating_sub(self.age_ms)
    }

    /// Since when the instance has used its content, as it says. `None` if it does not: other programs need not report a time.
    fn own_start_ms(&self, rollout: &StoredRollout, now_ms: u64) -> Option<u64> {
        let used_ms = self.documents(rollout).map(|reported| {
            let since_ms = Some(reported.since_ms).filter(|since_ms| *since_ms > 0);
            self.sent_ms.checked_sub(since_ms?)
        });
        let used_ms = used_ms.collect::<Option<Vec<u64>>>()?.into_iter().min()?;
        Some(self.reported_ms(now_ms).saturating_sub(used_ms))
    }

    /// Since when the instance has certainly used its content without a restart or a failure.
    pub fn began_ms(&self, rollout: &StoredRollout, now_ms: u64) -> u64 {
        match (self.own_start_ms(rollout, now_ms), self.seen.began_ms) {
            (Some(own_ms), seen_ms) => own_ms.max(seen_ms),
            (None, 0) => self.reported_ms(now_ms),
            (None, seen_ms) => seen_ms,
        }
    }
}

struct Known {
    reported_ms: u64,
    /// For each document, the content in use, and the revision that the instance cannot use.
    content: Vec<(Option<ContentDigest>, Revision)>,
    is_failing: bool,
    requests: u64,
    seen: Seen,
}

/// The memory of the leader. It has an entry for each instance that has reported in the last hour.
#[derive(Default)]
pub struct Memory {
    /// The time of the first look.
    first_ms: Option<u64>,
    known: BTreeMap<String, Known>,
}

impl Memory {
    /// Adds what the leader has seen to the last report of an instance. All reports of one look have the same time.
    pub fn recall<'r>(
        &mut self,
        rollout: &StoredRollout,
        key: &str,
        report: RecentReport<'r>,
        now_ms: u64,
    ) -> RecentReport<'r> {
        let documents = || report.documents(rollout);
        let content = documents().map(|reported| (reported.digest, reported.rejected_revision));
        let content: Vec<_> = content.collect();
        let is_failing = documents().any(|reported| reported.status == ReportedStatus::Failed);
        let requests = report.report.requests;
        let first_ms = *self.first_ms.get_or_insert(now_ms);
        let reported_ms = report.reported_ms(now_ms);
        let own_start_ms = report.own_start_ms(rollout, now_ms);
        let began_ms = own_start_ms.unwrap_or(reported_ms);
        let seen = match self.known.get(key) {
            None => {
                let has_joined = now_ms.saturating_sub(first_ms) > KNOWN_AFTER_MS;
                let joined_ms = if has_joined { now_ms } else { 0 };
                Seen { began_ms, joined_ms, ..Seen::default() }
            }
            Some(known) if known.content != content => {
                Seen { began_ms, restarts_ms: [0; 2], was_failing: known.is_failing, ..known.seen }
            }
            Some(known) if report.sent_ms == 0 => known.seen,
            // Without a time, only the count of requests shows a restart, because it begins at zero again.
            Some(known) if own_start_ms.is_none() && requests >= known.requests => known.seen,
            Some(known) if is_same_start(began_ms, known.seen.began_ms) => {
                Seen { began_ms: known.seen.began_ms.max(began_ms), ..known.seen }
            }
            Some(known) => {
                let [_, last_ms] = known.seen.restarts_ms;
                Seen { began_ms, restarts_ms: [last_ms, began_ms], ..known.seen }
            }
        };
        let known = Known { reported_ms, content, is_failing, requests, seen };
        self.known.insert(key.to_owned(), known);
        RecentReport { seen, ..report }
    }

    /// Forgets instances that have not reported for as long as a restart can matter.
    pub fn forget(&mut self, now_ms: u64) {
        self.known.retain(|_, known| now_ms.saturating_sub(known.reported_ms) <= PROOF_MS_MAX);
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use meridian_configuration::layer::Target;
    use meridian_configuration::name::{Application, ChangeId, Document};
    use meridian_drift::report::InstanceName;

    use super::*;
    use crate::plan::Plan;
    use crate::rows::DocumentPlace;
    use crate::state::Rollout;

    fn rollout() -> StoredRollout {
        let place = DocumentPlace {
            application: Application::new("shop").unwrap(),
            document: Document::new("limits").unwrap(),
            environment: None,
        };
        StoredRollout {
            change: ChangeId::new("sale").unwrap(),
            proposed: 1,
            started_by: "ann".into(),
            responsible: StoredRollout::stamp(&ChangeId::new("sale").unwrap(), "ann", 0),
            started_ms: 0,
            ended_ms: 0,
            documents: [place].into(),
            rollout: Rollout::start("sale", Plan::named("canary").unwrap(), 0).unwrap(),
            transitions: vec![],
            revision: 1,
        }
    }

    /// A report of `web-1` about the content `text`.
    fn report(text: &str, since_ms: u64, requests: u64) -> InstanceReport {
        let documents = vec![ReportedDocument {
            document: Document::new("limits").unwrap(),
            target: Target::default(),
            status: ReportedStatus::Applied,
            revision: 1,
            digest: Some(ContentDigest::of(text.as_bytes())),
            rejected_revision: 0,
            prepared_revision: 0,
            place: "".into(),
            since_ms,
        }];
        InstanceReport {
            application: Application::new("shop").unwrap(),
            instance: InstanceName::new("web-1").unwrap(),
            documents,
            requests,
            errors: 0,
            takes_part: true,
        }
    }

    /// What the leader has seen after these reports, each with the time at which it was sent.
    fn seen(reports: &[(u64, InstanceReport)]) -> Seen {
        let (rollout, mut memory) = (rollout(), Memory::default());
        let mut seen = Seen::default();
        for (sent_ms, report) in reports {
            let recent = RecentReport {
                report,
                age_ms: 0,
                // The clock of the instance differs from that of the leader.
                sent_ms: sent_ms + 7_000_000,
                seen: Seen::default(),
            };
            seen = memory.recall(&rollout, "web-1", recent, *sent_ms).seen;
        }
        seen
    }

    #[test]
    fn the_leader_recognises_restarts() {
        let own = |since_ms: u64| report("new", since_ms + 7_000_000, 0);
        let found = seen(&[(1_000, own(500)), (11_000, own(500)), (21_000, own(500))]);
        assert_eq!((found.began_ms, found.restarts_ms), (500, [0; 2]));
        // A crash after 12 seconds, and again.
        let found = seen(&[(1_000, own(500)), (14_000, own(13_000)), (27_000, own(26_000))]);
        assert_eq!((found.began_ms, found.restarts_ms), (26_000, [13_000, 26_000]));
        assert!(found.is_crashing(10_000) && !found.is_crashing(13_000));
        // Two processes with the same name report in turn.
        let found = seen(&[(1_000, own(500)), (2_000, own(900)), (3_000, own(500))]);
        assert_eq!((found.began_ms, found.restarts_ms), (900, [0; 2]));
        // A change of the content is no restart.
        let old = report("old", 7_000_100, 0);
        let found = seen(&[(1_000, old), (14_000, own(13_000))]);
        assert_eq!((found.began_ms, found.restarts_ms), (13_000, [0; 2]));
    }

    #[test]
    fn without_a_time_only_what_the_leader_has_seen_counts() {
        let other = |requests| report("new", 0, requests);
        let found = seen(&[(5_000, other(10)), (15_000, other(20)), (25_000, other(30))]);
        assert_eq!((found.began_ms, found.restarts_ms), (5_000, [0; 2]));
        // Its requests are counted from zero again.
        let found = seen(&[(5_000, other(10)), (15_000, other(20)), (25_000, other(3))]);
        assert_eq!((found.began_ms, found.restarts_ms), (25_000, [0, 25_000]));
    }

    #[test]
    fn an_instance_that_restarts_has_to_run_for_twice_as_long() {
        for (hold_ms, late_ms, required) in [
            (10_000, 0, 10_000),
            // It has received the values later than others.
            (10_000, 1_500, 10_000),
            (10_000, 12_000, 24_000),
            (5_000, 160_000, 320_000),
            (30 * MINUTE_MS, 10 * MINUTE_MS, 30 * MINUTE_MS),
            (10 * MINUTE_MS, 24 * 60 * MINUTE_MS, 60 * MINUTE_MS),
            (0, 1_000, 0),
        ] {
            assert_eq!(required_ms(hold_ms, late_ms), required, "{hold_ms} {late_ms}");
        }
    }
}
