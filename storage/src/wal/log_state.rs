//! The state of the log without its entries: vote, committed, purged and last log id.
//!
//! A single function defines the effect of each record on this state. The writer, recovery and the handles all use it,
//! so they cannot disagree. Every segment begins with a checkpoint of this state, so a vote survives the removal of the
//! segment that it was written to.

use bytes::Bytes;
use meridian_core::revision::LogId;

use super::record::Fields;

/// The maximum length of a vote, in bytes. Each segment begins with a copy of the vote.
pub const VOTE_BYTES_MAX: usize = 64 * 1024;

const HEAD_BYTES: usize = 56;

/// The state of the log without its entries.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogState {
    /// The last vote, opaque.
    pub vote: Option<Bytes>,
    /// The last log id known to be committed.
    pub committed: Option<LogId>,
    /// The last log id that a snapshot covers.
    pub purged: Option<LogId>,
    /// The last entry; equal to `purged` if no entry follows it.
    pub last: Option<LogId>,
}

/// The effect of a record on the log state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StateChange {
    /// An entry was appended.
    Entry(LogId),
    /// A vote was cast.
    Vote(Bytes),
    /// Entries up to this log id are committed.
    Committed(LogId),
    /// Entries after this log id were truncated; all entries if `None`.
    Truncated(Option<LogId>),
    /// Entries up to this log id are covered by a snapshot.
    Purged(LogId),
    /// A flush marker: no change.
    FlushMarker,
}

impl LogState {
    /// Applies a record. An error names the violated rule of the log, and the state is unchanged.
    pub fn apply(&mut self, step: &StateChange) -> Result<(), String> {
        match step {
            StateChange::Entry(log_id) => {
                if let Some(last) = self.last
                    && (log_id.index != last.index.wrapping_add(1) || log_id.term < last.term)
                {
                    return Err(format!("entry {log_id} does not follow {last}"));
                }
                self.last = Some(*log_id);
            }
            StateChange::Vote(vote) => {
                if vote.len() > VOTE_BYTES_MAX {
                    return Err(format!("a vote of {} bytes is too long", vote.len()));
                }
                self.vote = Some(vote.clone());
            }
            StateChange::Committed(log_id) => self.committed = Some(*log_id),
            StateChange::Truncated(to) => {
                if index_after(*to) < index_after(self.purged) {
                    return Err(format!(
                        "truncation to {} would remove purged entries",
                        display_position(*to)
                    ));
                }
                // A committed entry is on a quorum, so this request is a bug of the caller (openraft #511).
                if index_after(*to) < index_after(self.last)
                    && index_after(*to) < index_after(self.committed)
                {
                    return Err(format!(
                        "truncation to {} would remove committed entries, up to {}",
                        display_position(*to),
                        display_position(self.committed)
                    ));
                }
                if index_after(*to) < index_after(self.last) {
                    self.last = if to.is_none() { self.purged } else { *to };
                }
            }
            StateChange::Purged(up_to) => {
                if index_after(self.purged) <= up_to.index {
                    self.purged = Some(*up_to);
                    if index_after(self.last) <= up_to.index.saturating_add(1) {
                        self.last = Some(*up_to);
                    }
                }
            }
            StateChange::FlushMarker => {}
        }
        Ok(())
    }

    /// The index of the next entry; `None` if the log never had an entry.
    pub fn next(&self) -> Option<u64> {
        self.last.map(|last| last.index.saturating_add(1))
    }

    /// Encodes the body of a checkpoint. The module documentation of [`super`] shows the layout.
    pub fn encode(&self) -> Bytes {
        let positions = [self.committed, self.purged, self.last];
        let mut flags = u64::from(self.vote.is_some());
        for (i, position) in positions.iter().enumerate() {
            flags |= u64::from(position.is_some()) << (i + 1);
        }
        let mut out = flags.to_le_bytes().to_vec();
        for position in positions {
            let LogId { term, index } = position.unwrap_or_default();
            out.extend_from_slice(&term.to_le_bytes());
            out.extend_from_slice(&index.to_le_bytes());
        }
        out.extend_from_slice(self.vote.as_deref().unwrap_or(&[]));
        out.into()
    }

    /// Decodes an encoded state, or returns `None` for other data.
    pub fn decode(body: &[u8]) -> Option<Self> {
        let (head, vote) = body.split_at_checked(HEAD_BYTES)?;
        let mut fields = Fields(head);
        let flags = fields.u64();
        let mut position = |bit: u32| {
            let log_id = LogId { term: fields.u64(), index: fields.u64() };
            (flags & (1 << bit) != 0).then_some(log_id)
        };
        let (committed, purged, last) = (position(1), position(2), position(3));
        let has_vote = flags & 1 != 0;
        if flags >= 16 || vote.len() > VOTE_BYTES_MAX || (!has_vote && !vote.is_empty()) {
            return None;
        }
        let vote = has_vote.then(|| Bytes::copy_from_slice(vote));
        Some(Self { vote, committed, purged, last })
    }
}

/// The index after a log id; 0 for `None`.
fn index_after(position: Option<LogId>) -> u64 {
    position.map_or(0, |position| position.index.saturating_add(1))
}

fn display_position(position: Option<LogId>) -> String {
    position.map_or_else(|| "nothing".into(), |position| position.to_string())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    fn id(term: u64, index: u64) -> LogId {
        LogId { term, index }
    }

    fn after(steps: &[StateChange]) -> Result<LogState, String> {
        let mut log_state = LogState::default();
        for step in steps {
            log_state.apply(step)?;
        }
        Ok(log_state)
    }

    #[test]
    fn entries_follow_each_other_without_a_hole() {
        assert!(after(&[StateChange::Entry(id(1, 0)), StateChange::Entry(id(1, 1))]).is_ok());
        assert!(after(&[StateChange::Entry(id(1, 1)), StateChange::Entry(id(1, 3))]).is_err());
        assert!(after(&[StateChange::Entry(id(1, 1)), StateChange::Entry(id(1, 1))]).is_err());
        assert!(after(&[StateChange::Entry(id(2, 1)), StateChange::Entry(id(1, 2))]).is_err());
        let purged =
            after(&[StateChange::Purged(id(3, 9)), StateChange::Entry(id(3, 10))]).unwrap();
        assert_eq!(purged.last, Some(id(3, 10)));
        assert!(after(&[StateChange::Purged(id(3, 9)), StateChange::Entry(id(3, 9))]).is_err());
    }

    #[test]
    fn truncation_stops_at_the_purged_and_at_the_committed() {
        let log = [
            StateChange::Entry(id(1, 0)),
            StateChange::Entry(id(1, 1)),
            StateChange::Entry(id(1, 2)),
        ];
        let with = |more: &[StateChange]| after(&[&log[..], more].concat());
        assert_eq!(with(&[StateChange::Truncated(Some(id(1, 0)))]).unwrap().last, Some(id(1, 0)));
        assert_eq!(with(&[StateChange::Truncated(None)]).unwrap().last, None);
        assert_eq!(with(&[StateChange::Truncated(Some(id(9, 9)))]).unwrap().last, Some(id(1, 2)));
        assert!(
            with(&[StateChange::Committed(id(1, 1)), StateChange::Truncated(Some(id(1, 0)))])
                .is_err()
        );
        assert!(
            with(&[StateChange::Committed(id(1, 1)), StateChange::Truncated(Some(id(1, 1)))])
                .is_ok()
        );
        assert!(
            with(&[StateChange::Purged(id(1, 1)), StateChange::Truncated(Some(id(1, 0)))]).is_err()
        );
        let none_left =
            with(&[StateChange::Purged(id(1, 1)), StateChange::Truncated(Some(id(1, 1)))]).unwrap();
        assert_eq!(none_left.last, Some(id(1, 1)));
    }

    #[test]
    fn a_purge_beyond_the_end_moves_the_end() {
        let log_state =
            after(&[StateChange::Entry(id(1, 0)), StateChange::Purged(id(4, 100))]).unwrap();
        assert_eq!((log_state.purged, log_state.last), (Some(id(4, 100)), Some(id(4, 100))));
        let mut again = log_state.clone();
        again.apply(&StateChange::Purged(id(1, 7))).unwrap();
        assert_eq!(again, log_state, "a purge never goes back");
    }

    #[test]
    fn a_checkpoint_is_unchanged_after_writing_and_reading() {
        let full = LogState {
            vote: Some(Bytes::from_static(b"vote")),
            committed: Some(id(1, 2)),
            purged: Some(id(3, 4)),
            last: Some(id(5, 6)),
        };
        let empty_vote = LogState { vote: Some(Bytes::new()), ..LogState::default() };
        for log_state in [full, empty_vote, LogState::default()] {
            assert_eq!(LogState::decode(&log_state.encode()), Some(log_state));
        }
        assert_eq!(LogState::decode(&[0; 55]), None);
        assert_eq!(LogState::decode(&[0; 57]), None, "bytes of a vote without a vote");
        assert_eq!(LogState::decode(&[16; 56]), None);
    }

    #[test]
    fn a_vote_may_have_the_maximum_length() {
        let vote = |bytes| after(&[StateChange::Vote(vec![1; bytes].into())]);
        assert!(vote(VOTE_BYTES_MAX).is_ok());
        assert!(vote(VOTE_BYTES_MAX + 1).is_err());
    }
}
