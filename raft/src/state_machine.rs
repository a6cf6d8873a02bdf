//! openraft's state machine: applies committed entries to the [machine](meridian_storage::machine::Machine) in batches.
//!
//! ```text
//! entries ... -> machine.apply, one by one -> machine.publish -> applied position -> results for waiting callers
//!                |------------- a batch --------------|
//! ```
//!
//! Callers get their results only after the batch is published, so they can read their own writes on this member.
//! Batches are short, and the task yields between them. Publishing may wait for the version store, so large batches run
//! where blocking is allowed.
//!
//! The remains of compacted versions are removed in slices, between batches and while the member is idle.

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::{Stream, StreamExt};
use meridian_core::command::Receipt;
use meridian_core::revision::LogId;
use meridian_storage::mutant;
use openraft::OptionalSend;
use openraft::storage::{ApplyResponder, EntryResponder, RaftSnapshotBuilder, RaftStateMachine};
use tokio::sync::Notify;

use crate::encoding;
use crate::metrics;
use crate::pending::PendingWrites;
use crate::runtime::{self, watch};
use crate::snapshot::{SharedMachine, Snapshot, SnapshotData, Snapshots};
use crate::type_config::{
    self, Entry, Envelope, Payload, RaftLogId, SnapshotMeta, StoredMembership, TypeConfig,
};

/// The maximum number of entries published together.
const BATCH_ENTRIES: usize = 512;
/// The maximum size of the entries published together, in bytes.
const BATCH_BYTES: usize = 1024 * 1024;
/// Batches larger than this run where blocking is allowed.
const LIGHT_ENTRIES: usize = 64;
/// The same for batches of at most [`SMALL_BATCH_BYTES`]. Moving all other tasks to another thread costs more than their short wait.
const LIGHT_SMALL_ENTRIES: usize = 256;
const SMALL_BATCH_BYTES: usize = 128 * 1024;
/// The number of keys that one slice of reclaiming examines.
const RECLAIM_KEYS: usize = 512;
/// The pause between slices while the member is idle.
const RECLAIM_PAUSE: Duration = Duration::from_millis(2);

/// openraft's handle, with this state machine.
pub type Raft = openraft::Raft<TypeConfig, StateMachine>;

/// Adapts the machine to openraft.
pub struct StateMachine {
    machine: SharedMachine,
    snapshots: Snapshots,
    waiters: Arc<PendingWrites>,
    applied: Arc<watch::Sender<LogId>>,
    resend: Arc<Notify>,
    reclaim: Arc<Notify>,
}

/// Where the state machine reports its progress.
#[derive(Clone)]
pub struct ApplyOutputs {
    /// Writes that wait for their results.
    pub waiters: Arc<PendingWrites>,
    /// The last position that is applied and published.
    pub applied: Arc<watch::Sender<LogId>>,
    /// Notified when writes are queued again.
    pub resend: Arc<Notify>,
}

impl StateMachine {
    /// Wraps a machine and starts the background task for reclaiming.
    pub fn new(machine: SharedMachine, snapshots: Snapshots, feedback: ApplyOutputs) -> Self {
        let reclaim = Arc::new(Notify::new());
        runtime::spawn(reclaim_when_idle(machine.clone(), reclaim.clone()));
        Self {
            machine,
            snapshots,
            waiters: feedback.waiters,
            applied: feedback.applied,
            resend: feedback.resend,
            reclaim,
        }
    }

    fn apply_batch(&self, batch: &mut Vec<BatchItem>) -> io::Result<()> {
        let started = Instant::now();
        let origin = self.waiters.origin();
        let mut receipts: Vec<(u64, Receipt)> = vec![];
        let mut answers: Vec<ApplyResponder<TypeConfig>> = vec![];
        let (applied, more) = {
            let mut machine = self.machine.lock();
            for item in batch.drain(..) {
                let (at, last) = (item.at, machine.applied());
                debug_assert!(
                    machine.fault().is_some()
                        || (at.index == last.index + 1 && at.term >= last.term),
                    "entry {at} is applied after entry {last}"
                );
                match item.content {
                    ItemContent::Record(_) if diverges(origin, item.at) => machine.advance(item.at),
                    ItemContent::Record(envelope) => {
                        let receipt = machine.apply(item.at, &envelope.record());
                        if envelope.origin() == origin {
                            receipts.push((envelope.seq(), receipt));
                        }
                    }
                    ItemContent::Membership(bytes) => machine.set_membership(item.at, bytes),
                    ItemContent::Blank => machine.advance(item.at),
                }
                answers.extend(item.responder);
            }
            if let Some(fault) = machine.fault() {
                return Err(io::Error::other(fault.clone()));
            }
            machine.publish();
            (machine.applied(), machine.reclaim(RECLAIM_KEYS))
        };
        metrics::PROPOSALS_APPLIED.set(applied.index as i64);
        self.applied.send_replace(applied);
        if self.waiters.complete(receipts, applied.term) {
            self.resend.notify_one();
        }
        for answer in answers {
            answer.send(());
        }
        if more {
            self.reclaim.notify_one();
        }
        let elapsed = started.elapsed();
        metrics::APPLY_SECONDS.observe(elapsed.as_secs_f64());
        if elapsed > Duration::from_millis(100) {
            metrics::SLOW_APPLY.inc();
        }
        Ok(())
    }

    async fn flush(&self, batch: &mut Vec<BatchItem>, bytes: usize) -> io::Result<()> {
        if batch.is_empty() {
            return Ok(());
        }
        let light = if bytes <= SMALL_BATCH_BYTES { LIGHT_SMALL_ENTRIES } else { LIGHT_ENTRIES };
        if batch.len() > light && may_block() {
            tokio::task::block_in_place(|| self.apply_batch(batch))?;
        } else {
            self.apply_batch(batch)?;
        }
        tokio::task::consume_budget().await;
        Ok(())
    }
}

/// Whether a member skips an entry that others apply. Only for a known bug of the simulator.
fn diverges(member: u64, at: LogId) -> bool {
    if !mutant::is_on("divergent-apply") {
        return false;
    }
    member.is_multiple_of(2) && at.index.is_multiple_of(50)
}

/// Whether tasks of this runtime may block their thread.
pub fn may_block() -> bool {
    use tokio::runtime::{Handle, RuntimeFlavor};
    Handle::try_current().is_ok_and(|h| h.runtime_flavor() == RuntimeFlavor::MultiThread)
}

/// An entry in the form in which it is applied.
struct BatchItem {
    at: LogId,
    content: ItemContent,
    responder: Option<ApplyResponder<TypeConfig>>,
}

enum ItemContent {
    Record(Envelope),
    Membership(bytes::Bytes),
    Blank,
}

impl BatchItem {
    fn new(entry: Entry, answer: Option<ApplyResponder<TypeConfig>>) -> (Self, usize) {
        let at = type_config::to_domain(&entry.log_id);
        let (what, bytes) = match entry.payload {
            Payload::Blank => (ItemContent::Blank, 0),
            Payload::Normal(envelope) => {
                let bytes = envelope.as_bytes().len();
                (ItemContent::Record(envelope), bytes)
            }
            Payload::Membership(membership) => {
                (ItemContent::Membership(encoding::encode_membership(Some(at), &membership)), 0)
            }
        };
        (Self { at, content: what, responder: answer }, bytes)
    }
}

async fn reclaim_when_idle(machine: SharedMachine, wanted: Arc<Notify>) {
    let weak = Arc::downgrade(&machine);
    drop(machine);
    loop {
        wanted.notified().await;
        loop {
            tokio::time::sleep(RECLAIM_PAUSE).await;
            let Some(machine) = weak.upgrade() else {
                return;
            };
            let slice = move || machine.lock().reclaim(RECLAIM_KEYS);
            match runtime::spawn_blocking(slice).await {
                Ok(true) => {}
                Ok(false) => break,
                Err(_) => return,
            }
        }
    }
}

impl RaftStateMachine<TypeConfig> for StateMachine {
    type SnapshotData = SnapshotData;
    type SnapshotBuilder = Builder;

    async fn applied_state(&mut self) -> Result<(Option<RaftLogId>, StoredMembership), io::Error> {
        let machine = self.machine.lock();
        let mut membership = encoding::decode_stored_membership(machine.membership().as_ref())
            .map_err(io::Error::other)?;
        if mutant::is_on("membership-not-loaded") {
            membership = StoredMembership::default();
        }
        Ok((type_config::to_raft(machine.applied()), membership))
    }

    async fn apply<S>(&mut self, mut entries: S) -> Result<(), io::Error>
    where
        S: Stream<Item = Result<EntryResponder<TypeConfig>, io::Error>> + Unpin + OptionalSend,
    {
        let mut batch: Vec<BatchItem> = vec![];
        let mut bytes = 0;
        while let Some(next) = entries.next().await {
            let (entry, answer) = next?;
            let (item, size) = BatchItem::new(entry, answer);
            bytes += size;
            batch.push(item);
            if batch.len() >= BATCH_ENTRIES || bytes >= BATCH_BYTES {
                self.flush(&mut batch, bytes).await?;
                bytes = 0;
            }
        }
        self.flush(&mut batch, bytes).await
    }

    async fn try_create_snapshot_builder(&mut self, force: bool) -> Option<Builder> {
        if force {
            return Some(Builder::Create(self.machine.clone(), self.snapshots.clone()));
        }
        Some(Builder::Newest(self.snapshots.clone()))
    }

    async fn get_snapshot_builder(&mut self) -> Builder {
        Builder::Newest(self.snapshots.clone())
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        snapshot: SnapshotData,
    ) -> Result<(), io::Error> {
        metrics::SNAPSHOT_INSTALLS.inc();
        let result = self.snapshots.install(&snapshot, &self.machine).await;
        metrics::SNAPSHOT_INSTALLS.dec();
        let applied = result.map_err(io::Error::other)?;
        let expected = type_config::to_domain_or_zero(meta.last_log_id.as_ref());
        if applied != expected {
            return Err(io::Error::other(format!(
                "the snapshot contains the state at {applied}, but {expected} was announced"
            )));
        }
        self.waiters.fail_unknown(applied.term);
        let last = self.applied.send_replace(applied);
        debug_assert!(last <= applied, "the snapshot at {applied} replaces the state at {last}");
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot>, io::Error> {
        self.snapshots.current().map_err(io::Error::other)
    }
}

/// openraft's snapshot builder. [`Snapshots::create_when_due`] creates the snapshots, because openraft would stop after a
/// failure; this builder normally returns the newest one. It creates a snapshot only when openraft requires a new one.
pub enum Builder {
    /// Returns the newest snapshot.
    Newest(Snapshots),
    /// Creates a snapshot.
    Create(SharedMachine, Snapshots),
}

impl RaftSnapshotBuilder<TypeConfig> for Builder {
    type SnapshotData = SnapshotData;

    async fn build_snapshot(&mut self) -> Result<Snapshot, io::Error> {
        match self {
            Self::Newest(snapshots) => {
                let newest = snapshots.current().map_err(io::Error::other)?;
                newest.ok_or_else(|| io::Error::other("there is no snapshot yet"))
            }
            Self::Create(machine, snapshots) => {
                let view = snapshots.view(machine).await.map_err(io::Error::other)?;
                snapshots.build(view).await.map_err(io::Error::other)
            }
        }
    }
}
