//! How recent the disk of each member is. This detects a member that returns with an older copy of its own data directory, for example
//! from a snapshot of its machine.
//!
//! ```text
//!   answers to heartbeats    each member reports the last committed entry on its disk
//!   heartbeats               the leader passes that on to all members, which keep it in the note beside their logs
//!   handshakes               both members say what they know about the other one, before any vote or entry
//! ```
//!
//! Committed entries never leave a log without a snapshot. So a member with fewer entries has lost some, and also later ones that
//! nobody knows about. It abstains until it has them again: see [`crate::recovery`].
//!
//! A rollback is not detected if the member meets only members that know nothing newer about it: their notes are up to a second old,
//! and they learn nothing while they are down. Each start of a member adds an entry, so a copy from before its last start is older than
//! that.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use meridian_record::peer::{DurableLog, LogNote};
use meridian_storage::fault::Fault;
use meridian_storage::mutant;
use meridian_storage::wal::Wal;
use parking_lot::Mutex;
use prost::Message as _;
use tokio::sync::Notify;

use crate::log_store::FlushMonitor;
use crate::metrics;
use crate::roster::Roster;
use crate::snapshot::run_blocking;

/// The interval at which the note is written if it has changed.
const SAVE_INTERVAL: Duration = Duration::from_secs(1);

/// What this member knows about its own disk and those of the others.
pub struct Recency {
    roster: Roster,
    wal: Wal,
    flushes: Arc<FlushMonitor>,
    /// For each other member, the last committed entry that is known to have been on its disk.
    known: Mutex<BTreeMap<u64, u64>>,
    is_rolled_back: AtomicBool,
    /// Notified when `is_rolled_back` changes.
    must_save: Notify,
}

impl Recency {
    /// Reads what this member knew before it stopped.
    pub async fn open(roster: Roster, wal: Wal, flushes: Arc<FlushMonitor>) -> Result<Self, Fault> {
        let log = wal.clone();
        let note = match run_blocking(move || log.read_note()).await {
            // The log does not depend on it.
            Err(fault) if fault.is_full() || fault.is_damage() => LogNote::default(),
            note => LogNote::decode(note?).unwrap_or_default(),
        };
        let known = note.durable_logs.iter().map(|log| (log.member, log.index)).collect();
        let (known, is_rolled_back) = (Mutex::new(known), AtomicBool::new(note.is_rolled_back));
        Ok(Self { roster, wal, flushes, known, is_rolled_back, must_save: Notify::new() })
    }

    /// The last committed entry on the disk of this member.
    pub fn own_index(&self) -> u64 {
        self.roster.applied().index.min(self.flushes.flushed())
    }

    /// The last committed entry that is known to have been on the disk of another member; zero if none is known.
    pub fn index_of(&self, member: u64) -> u64 {
        self.known.lock().get(&member).copied().unwrap_or_default()
    }

    /// Records that another member has had the entries up to `index` on its disk.
    pub fn record(&self, member: u64, index: u64) {
        if member != self.roster.identity().member_id {
            let mut known = self.known.lock();
            let known = known.entry(member).or_default();
            *known = index.max(*known);
        }
    }

    /// What is known about the voters, including this member.
    pub fn of_voters(&self) -> Vec<DurableLog> {
        let own = self.roster.identity().member_id;
        let index = |member| if member == own { self.own_index() } else { self.index_of(member) };
        let membership = self.roster.membership();
        membership.voter_ids().map(|member| DurableLog { member, index: index(member) }).collect()
    }

    /// Compares the log of this member with what another one knows about it.
    pub fn check_own(&self, known_index: u64, known_by: u64) {
        let last = self.wal.state().1.unwrap_or_default().index.max(self.roster.applied().index);
        if mutant::is_on("rolled-back-disk-votes") {
            return;
        }
        if last < known_index && !self.is_rolled_back.swap(true, Ordering::AcqRel) {
            metrics::RECOVERING.set(1);
            self.must_save.notify_one();
            tracing::error!(
                last,
                known_index,
                known_by = self.roster.name_of(known_by),
                "this member has lost entries that were on its disk: its data directory is an older copy, or was damaged. It does \
                 not vote until it has got them from the other members"
            );
        }
    }

    /// Whether this member has lost entries, and has not got them again yet.
    pub fn is_rolled_back(&self) -> bool {
        self.is_rolled_back.load(Ordering::Acquire)
    }

    /// This member durably has everything that it ever acknowledged.
    pub fn set_complete(&self) {
        self.is_rolled_back.store(false, Ordering::Release);
        self.must_save.notify_one();
    }

    /// Keeps the note current until this member stops.
    pub async fn save_regularly(self: Arc<Self>) {
        loop {
            let _ = tokio::time::timeout(SAVE_INTERVAL, self.must_save.notified()).await;
            let membership = self.roster.membership();
            self.known
                .lock()
                .retain(|member, _| membership.membership().get_node(member).is_some());
            let mut durable_logs = self.of_voters();
            durable_logs.retain(|log| log.member != self.roster.identity().member_id);
            let note = LogNote { durable_logs, is_rolled_back: self.is_rolled_back() };
            let wal = self.wal.clone();
            if let Err(fault) =
                run_blocking(move || wal.write_note(note.encode_to_vec().into())).await
            {
                tracing::debug!(%fault, "could not write the note beside the log");
            }
        }
    }
}
