//! Shortens the search for the last common entry of two logs after an election.
//!
//! A new leader does not know how far the logs of the other members match its own. openraft finds out by bisection with
//! one round trip per step: 15 for 200,000 entries. Until then nothing is committed. But a voter reports the last entry of
//! its log when it grants its vote, and afterwards accepts entries only from the member it elected. If the leader has that
//! entry, too, both logs are equal up to there (the Log Matching Property of Raft). So the steps of the search below it
//! need no round trip.
//!
//! The answer to such a step confirms only the entry before those of the request. openraft does not take it for a sign of
//! life of the member, and an entry of the new leader counts for a quorum only when the member itself has confirmed it.

use std::sync::Arc;

use meridian_core::revision::LogId;
use openraft::raft::AppendEntriesRequest;
use parking_lot::Mutex;

use crate::runtime::HashMap;
use crate::type_config::{RaftLogId, TypeConfig, to_domain};

/// The logs of the members that voted for this one, by member. Clones share their state.
#[derive(Clone, Default)]
pub struct VoterLogs(Arc<Mutex<HashMap<u64, VoterLog>>>);

struct VoterLog {
    /// The term in which the vote was granted.
    term: u64,
    /// The last entry of its log at that time.
    last: LogId,
    /// The index up to which the search was answered.
    answered: u64,
}

impl VoterLogs {
    /// A member granted its vote in a term.
    pub fn granted(&self, voter: u64, term: u64, last: LogId) {
        let log = VoterLog { term, last, answered: 0 };
        self.0.lock().insert(voter, log);
    }

    /// The log of a member is not as expected: it lost entries after its vote.
    pub fn forget(&self, voter: u64) {
        self.0.lock().remove(&voter);
    }

    /// Answers a step of the search: the entry before those of the request, if the member certainly has it. `None` if the
    /// request must be sent. `contains` is whether the log of this leader has an entry.
    pub fn answer(
        &self,
        voter: u64,
        request: &AppendEntriesRequest<TypeConfig>,
        contains: impl Fn(LogId) -> bool,
    ) -> Option<RaftLogId> {
        // The member confirms the last entries of the search and all new ones itself.
        let end = request.entries.last()?.log_id.index() + 1;
        let previous = request.prev_log_id?;
        let index = to_domain(&previous).index;
        let mut logs = self.0.lock();
        let log = logs.get_mut(&voter)?;
        let is_step = end <= log.last.index && index > log.answered;
        if request.vote.leader_id().term != log.term || !is_step || !contains(log.last) {
            return None;
        }
        log.answered = index;
        Some(previous)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]
    use super::*;
    use crate::type_config::{Entry, Payload, Vote, to_raft};

    /// A request of the leader of term 2 whose entries have the indexes after `previous` up to `last`.
    fn request(previous: u64, last: u64) -> AppendEntriesRequest<TypeConfig> {
        let at = |index| to_raft(LogId { term: 1, index });
        let entry = |index| Entry { log_id: at(index).unwrap(), payload: Payload::Blank };
        AppendEntriesRequest {
            vote: Vote::new_committed(2, 7),
            prev_log_id: at(previous),
            entries: (previous + 1..=last).map(entry).collect(),
            leader_commit: None,
        }
    }

    #[test]
    fn steps_within_the_common_log_are_answered_once() {
        let logs = VoterLogs::default();
        let last = LogId { term: 1, index: 100 };
        let answer = |request| logs.answer(3, &request, |id| id == last);
        assert_eq!(answer(request(48, 56)), None, "no vote is known");
        logs.granted(3, 2, last);
        assert_eq!(answer(request(48, 56)), request(48, 56).prev_log_id);
        assert_eq!(answer(request(48, 56)), None, "the member must confirm it");
        assert_eq!(answer(request(92, 100)), request(92, 100).prev_log_id);
        assert_eq!(answer(request(93, 101)), None, "a new entry");
        assert_eq!(answer(request(0, 8)), None, "the beginning of the log");
        logs.granted(3, 2, last);
        logs.forget(3);
        assert_eq!(answer(request(48, 56)), None);
    }

    #[test]
    fn other_logs_and_other_terms_are_searched_by_openraft() {
        let logs = VoterLogs::default();
        let last = LogId { term: 1, index: 100 };
        logs.granted(3, 2, last);
        assert_eq!(logs.answer(3, &request(48, 56), |_| false), None);
        logs.granted(3, 1, last);
        assert_eq!(logs.answer(3, &request(48, 56), |_| true), None);
    }
}
