//! The commit ring: recent commits of a tenant for its watchers.
//!
//! ```text
//!   oldest                    head
//!     |  r41 r42 r43 r44 r45    |
//!            ^ cursor
//! ```
//!
//! The revisions in the ring are contiguous. The newest commit is kept until the next one or a compaction, regardless of its size;
//! when the ring exceeds its limits, the oldest commits are removed. A gap in the revisions (after installing a snapshot) empties the
//! ring. The head never decreases.

use std::collections::VecDeque;
use std::sync::Arc;

use meridian_core::command::Commit;
use meridian_core::revision::Revision;

use super::event::Entry;
use crate::mutant;

/// The last commits of a tenant, oldest first.
#[derive(Debug)]
pub(super) struct Ring {
    entries: VecDeque<Arc<Entry>>,
    head: Revision,
    bytes: usize,
}

impl Ring {
    /// Creates an empty ring. All revisions up to `head` are in history.
    pub(super) fn new(head: Revision) -> Self {
        Self { entries: VecDeque::new(), head, bytes: 0 }
    }

    /// The newest published revision, even if the ring does not contain it.
    pub(super) fn head(&self) -> Revision {
        self.head
    }

    /// The oldest revision in the ring; `head + 1` if the ring is empty.
    pub(super) fn oldest(&self) -> Revision {
        self.head + 1 - self.entries.len() as Revision
    }

    /// The accounted size of all entries, in bytes.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Appends commits in order and sets the head to `revision`. Commits at or below the head are ignored.
    pub(super) fn append(&mut self, commits: Vec<Arc<Commit>>, revision: Revision) {
        for commit in commits {
            let at = commit.changes.revision;
            if at <= self.head {
                continue;
            }
            if at > self.head + 1 {
                self.empty();
            }
            let entry = Arc::new(Entry::new(commit));
            self.bytes += entry.charge();
            self.entries.push_back(entry);
            self.head = at;
        }
        if revision > self.head {
            if !mutant::is_on("ring-keeps-gap") {
                self.empty();
            }
            self.head = revision;
        }
    }

    /// Removes the oldest entries until at most `commits` entries and `bytes` bytes are left, or only one entry.
    pub(super) fn shrink(&mut self, commits: usize, bytes: usize) {
        while self.entries.len() > 1 && (self.entries.len() > commits || self.bytes > bytes) {
            if let Some(oldest) = self.entries.pop_front() {
                self.bytes -= oldest.charge();
            }
        }
        // Free unused memory after the ring has become much smaller.
        if self.entries.capacity() > 1024 && self.entries.len() < self.entries.capacity() / 4 {
            self.entries.shrink_to(self.entries.len() * 2);
        }
    }

    /// Appends the entries from `from` to `to` to `into`, at most `count`. Appends nothing if the ring does not contain
    /// `from`.
    pub(super) fn read(
        &self,
        from: Revision,
        to: Revision,
        count: usize,
        into: &mut Vec<Arc<Entry>>,
    ) {
        let oldest = self.oldest();
        if from < oldest || to < from {
            return;
        }
        let skip = (from - oldest) as usize;
        let wanted = ((to - from + 1) as usize).min(count);
        into.extend(self.entries.range(skip.min(self.entries.len())..).take(wanted).cloned());
    }

    pub(super) fn empty(&mut self) {
        self.entries = VecDeque::new();
        self.bytes = 0;
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::super::model::commit_of;
    use super::*;

    fn ring(revisions: std::ops::RangeInclusive<Revision>) -> Ring {
        let mut ring = Ring::new(revisions.start() - 1);
        let head = *revisions.end();
        ring.append(revisions.map(|r| Arc::new(commit_of(r, b"k"))).collect(), head);
        ring
    }

    fn revisions(ring: &Ring, from: Revision, to: Revision, count: usize) -> Vec<Revision> {
        let mut read = vec![];
        ring.read(from, to, count, &mut read);
        read.iter().map(|e| e.revision()).collect()
    }

    #[test]
    fn a_ring_holds_contiguous_revisions_and_reads_them_by_number() {
        let ring = ring(5..=9);
        assert_eq!((ring.oldest(), ring.head()), (5, 9));
        assert_eq!(revisions(&ring, 6, 8, 100), [6, 7, 8]);
        assert_eq!(revisions(&ring, 5, 100, 2), [5, 6]);
        assert!(revisions(&ring, 4, 9, 100).is_empty());
        assert!(revisions(&ring, 10, 12, 100).is_empty());
    }

    #[test]
    fn the_oldest_entries_are_dropped_first_and_the_newest_stays() {
        let mut ring = ring(5..=9);
        ring.shrink(3, usize::MAX);
        assert_eq!(ring.oldest(), 7);
        ring.shrink(100, 1);
        assert_eq!((ring.oldest(), ring.head()), (9, 9));
        assert!(ring.bytes() > 1);
    }

    #[test]
    fn a_jump_of_the_revision_clears_the_ring() {
        let mut ring = ring(5..=9);
        ring.append(vec![Arc::new(commit_of(7, b"k"))], 7);
        assert_eq!((ring.oldest(), ring.head()), (5, 9));
        ring.append(vec![], 20);
        assert_eq!((ring.oldest(), ring.head(), ring.bytes()), (21, 20, 0));
        ring.append(vec![Arc::new(commit_of(25, b"k"))], 25);
        assert_eq!((ring.oldest(), ring.head()), (25, 25));
    }
}
