//! Full disks: which members have one, and which writes the leader still accepts.
//!
//! Each member has a reserve on the disk of its log. When only the reserve is left, or the history waits for space on its own disk,
//!
//! - a follower continues until there is no space for another segment of its log. Then it rejects entries, as if it were down,
//!   and catches up when there is space again. Meanwhile it also rejects the requests of its clients that need later entries,
//!   so that they use another member;
//! - a leader hands over leadership ([`crate::handover`]), and holds back writes until then;
//! - a leader that no other member can replace, because the disks of most voters are full, too, accepts only writes that
//!   free space or keep leases alive. Such entries are marked, and all members may use their reserves for them.
//!
//! So clients get a clear error before the log fails, and no member has to be restarted. The leader tells all members whose
//! disks are full, so that each of them can report it.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use meridian_storage::history::History;
use meridian_storage::wal::Wal;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::roster::Roster;

/// How many election timeouts a leader with a full disk holds back writes for another leader. After that, they fail.
const HAND_OVER_TIMEOUTS: u32 = 4;

/// What the leader does with writes that neither free space nor keep leases alive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WriteSpace {
    /// It appends them.
    Sufficient,
    /// It holds them back, because another member is about to lead.
    HandingOver,
    /// It rejects them.
    Exhausted,
}

/// What this member knows about full disks.
pub struct DiskPressure {
    wal: Wal,
    history: History,
    roster: Roster,
    /// The other members with a full disk.
    full: Mutex<BTreeSet<u64>>,
    /// Whether the leader accepts only urgent writes, so that its entries may use the reserve of this member.
    leader_uses_reserve: AtomicBool,
    /// Since when this leader tries to hand over leadership because of its disk.
    hands_over_since: Mutex<Option<Instant>>,
    /// How long writes may wait for that.
    hand_over_time: Duration,
    /// Whether no other member can lead.
    is_irreplaceable: AtomicBool,
}

impl DiskPressure {
    /// At first, no other member's disk is known to be full.
    pub fn new(wal: Wal, history: History, roster: Roster, election_timeout: Duration) -> Self {
        Self {
            wal,
            history,
            roster,
            full: Mutex::default(),
            leader_uses_reserve: AtomicBool::new(false),
            hands_over_since: Mutex::default(),
            hand_over_time: election_timeout * HAND_OVER_TIMEOUTS,
            is_irreplaceable: AtomicBool::new(false),
        }
    }

    /// Whether only the reserve is left on this member's disk, or the history has no space. Its rows wait in memory, but when there
    /// are too many, committed writes wait, too.
    pub fn is_full_here(&self) -> bool {
        self.wal.check_free_space().is_err() || self.history.is_disk_full()
    }

    /// Whether the log of this member is not in its data directory any more. Then it accepts no entries and does not vote.
    pub fn is_displaced(&self) -> bool {
        self.wal.is_displaced()
    }

    /// The members with a full disk, by id.
    pub fn full_members(&self) -> BTreeSet<u64> {
        let mut full = self.full.lock().clone();
        if self.is_full_here() {
            full.insert(self.own());
        }
        full
    }

    fn own(&self) -> u64 {
        self.roster.identity().member_id
    }

    /// Records whether a member's disk is full, from its response to entries.
    pub fn record(&self, member: u64, full: bool) {
        let mut members = self.full.lock();
        if full {
            if members.insert(member) {
                tracing::warn!(member = format_args!("{member:x}"), "the disk of a member is full");
            }
        } else if !members.is_empty() && members.remove(&member) {
            tracing::info!(
                member = format_args!("{member:x}"),
                "the disk of a member has space again"
            );
        }
    }

    /// Records what the leader knows about full disks, from its entries and heartbeats.
    pub fn follow_leader(&self, full: &[u64], uses_reserve: bool) {
        self.leader_uses_reserve.store(uses_reserve, Ordering::Relaxed);
        let own = self.own();
        let mut known = self.full.lock();
        if full.is_empty() && known.is_empty() {
            return;
        }
        *known = full.iter().copied().filter(|id| *id != own).collect();
    }

    /// Whether this member, as a follower, has no space for ordinary entries.
    pub fn rejects_entries(&self) -> bool {
        self.wal.is_exhausted()
    }

    /// Whether this member, which does not lead, gets no further entries because of its disk.
    pub fn is_left_behind(&self) -> bool {
        !self.leader_uses_reserve.load(Ordering::Relaxed) && self.rejects_entries()
    }

    /// Whether the disk of this member, which does not lead, is full although the cluster accepts all writes.
    pub fn is_full_only_here(&self) -> bool {
        !self.leader_uses_reserve.load(Ordering::Relaxed) && self.is_full_here()
    }

    /// Whether the disks of so many voters are full that the others are no majority.
    fn are_most_full(&self, full: &BTreeSet<u64>) -> bool {
        let membership = self.roster.membership();
        membership.membership().get_joint_config().iter().any(|voters| {
            let unavailable = voters.iter().filter(|id| full.contains(id)).count();
            voters.len() - unavailable < voters.len() / 2 + 1
        })
    }

    /// What this member, as the leader, does with ordinary writes.
    pub fn write_space(&self) -> WriteSpace {
        if !self.is_full_here() {
            let full = self.full.lock();
            let is_exhausted = !full.is_empty() && self.are_most_full(&full);
            return if is_exhausted { WriteSpace::Exhausted } else { WriteSpace::Sufficient };
        }
        if self.is_irreplaceable.load(Ordering::Relaxed) || self.are_most_full(&self.full_members())
        {
            return WriteSpace::Exhausted;
        }
        let since = *self.hands_over_since.lock().get_or_insert_with(Instant::now);
        if since.elapsed() < self.hand_over_time {
            WriteSpace::HandingOver
        } else {
            WriteSpace::Exhausted
        }
    }

    /// Whether this member, as the leader, accepts only writes that free space or keep leases alive.
    pub fn accepts_urgent_only(&self) -> bool {
        self.write_space() == WriteSpace::Exhausted
    }

    /// Records whether another member could lead instead of this one, which has a full disk.
    pub fn set_replaceable(&self, is_replaceable: bool) {
        self.is_irreplaceable.store(!is_replaceable, Ordering::Relaxed);
    }

    /// This member does not lead, or has space again.
    pub fn end_hand_over(&self) {
        self.set_replaceable(true);
        *self.hands_over_since.lock() = None;
    }
}
