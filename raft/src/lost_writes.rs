//! Detects that the cluster has lost writes which this member has applied. Raft prevents that unless disks lose what was flushed, for
//! example if a majority is started from older copies that [`crate::recency`] does not detect.
//!
//! This member may have the only copy. So it keeps its files as they are and serves nothing.

use meridian_core::revision::LogId;

/// Whether a log with the entry `other` cannot contain the entry `applied`. Terms never decrease along a log.
pub fn contradicts(applied: LogId, other: LogId) -> bool {
    (other.index <= applied.index && other.term > applied.term)
        || (other.index >= applied.index && other.term < applied.term)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_entries_of_another_history_contradict() {
        let at = |term, index| LogId { term, index };
        for other in [at(3, 10), at(1, 4), at(3, 9), at(3, 11), at(5, 11), LogId::default()] {
            assert!(!contradicts(at(3, 10), other), "{other}");
            assert!(!contradicts(LogId::default(), other), "{other}");
        }
        for other in [at(4, 10), at(4, 2), at(2, 10), at(2, 30)] {
            assert!(contradicts(at(3, 10), other), "{other}");
        }
    }
}
