//! The path of writes from any member to the leader's log.
//!
//! A caller adds its write to the [`PendingWrites`] and waits. One task, the [`ProposalSender`], sends the queued writes to the
//! current leader: to the local openraft if this member is the leader, otherwise in one frame for all queued writes.
//! Nothing is acknowledged on the way; the caller gets its result when this member applies the write.
//!
//! While the leader transfers leadership, writes wait: see [`crate::proposal_gate`].
//!
//! The number and total size of waiting writes are limited; a part of the capacity is reserved for urgent writes. When
//! it is used up, callers get [`Unavailable::Overloaded`] at once.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use meridian_core::command::Receipt;
use meridian_record::peer::{self, Lane, RefusalCode, envelope::Body};
use openraft::errors::ClientWriteError;
use openraft::raft::ClientWriteResult;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};
use tracing::Span;

use crate::leader_lease::LeaderLease;
use crate::leadership::Leadership;
use crate::metrics;
use crate::network::connection::{CallError, Connection};
use crate::network::lanes::Peers;
use crate::pending::{OutgoingWrite, PendingWrites};
use crate::pressure::{DiskPressure, WriteSpace};
use crate::progress::Tracker;
use crate::proposal_gate::ProposalGate;
use crate::runtime::{self, watch};
use crate::state_machine::Raft;
use crate::trace;
use crate::type_config::{CommittedLeaderId, Envelope, TypeConfig, WriteCallback};
use crate::unavailable::{Delay, Unavailable};
use crate::write_capacity::WriteCapacity;

/// The maximum number of writes in one frame.
const FRAME_WRITES: usize = 1024;
/// The maximum size of the writes in one frame, in bytes; one write may be larger.
const FRAME_BYTES: usize = 1024 * 1024;
/// The timeout for sending one frame, and how long the leader may hold back a frame that it cannot append yet. A write must
/// not be appended long after its caller has stopped waiting.
pub(crate) const FRAME_TIMEOUT: Duration = Duration::from_secs(2);
/// The pause before writes are sent again to a leader that could not be reached or did not accept them.
const PAUSE: Duration = Duration::from_millis(10);
/// A member that has had no leader for this long is cut off: no election takes that long.
const CUT_OFF_TIME: Duration = Duration::from_secs(10);

/// Proposes writes of this member.
pub struct Proposer {
    pub waiters: Arc<PendingWrites>,
    pub capacity: WriteCapacity,
    /// Wakes the [`ProposalSender`].
    pub wake: Arc<Notify>,
    pub leadership: watch::Receiver<Leadership>,
    pub(crate) tracker: Arc<Tracker>,
}

impl Proposer {
    /// Proposes a write and waits until this member has applied it.
    pub async fn propose(
        &self,
        record: &Bytes,
        urgent: bool,
        deadline: Instant,
    ) -> Result<Receipt, Unavailable> {
        let result = self.propose_once(record, urgent, deadline).await;
        if result.is_err() {
            metrics::PROPOSALS_FAILED.inc();
        }
        result
    }

    async fn propose_once(
        &self,
        record: &Bytes,
        urgent: bool,
        deadline: Instant,
    ) -> Result<Receipt, Unavailable> {
        let _place = self.capacity.reserve(record.len(), urgent)?;
        let began_under = *self.leadership.borrow();
        let (seq, mut outcome) = self.waiters.add(record, urgent);
        // Removes the write on every exit, also when the caller drops this future.
        let waiting = RemoveOnDrop { waiters: &self.waiters, seq };
        self.wake.notify_one();

        // At its deadline, the caller would not learn any more that nothing was written, and why.
        let now = Instant::now();
        let halfway = now + deadline.saturating_duration_since(now) / 2;
        let mut result = timeout_at(halfway, &mut outcome).await;
        if result.is_err() {
            if self.tracker.leaderless() > CUT_OFF_TIME && self.waiters.withdraw(seq) {
                return Err(Unavailable::NoLeader);
            }
            result = timeout_at(deadline, outcome).await;
        }

        match result {
            Ok(Ok(outcome)) => outcome,
            Ok(Err(_)) => Err(Unavailable::Stopped),
            Err(_) => {
                let sent = waiting.waiters.remove(seq);
                let now = *self.leadership.borrow();
                Err(match (sent, now.leader) {
                    (false, None) => Unavailable::NoLeader,
                    (false, Some(_)) => Unavailable::TimedOut(Delay::ConnectionLost),
                    (true, _) if now.term != began_under.term => {
                        Unavailable::TimedOut(Delay::LeaderFailure)
                    }
                    (true, _) => Unavailable::TimedOut(Delay::Plain),
                })
            }
        }
    }
}

struct RemoveOnDrop<'a> {
    waiters: &'a PendingWrites,
    seq: u64,
}

impl Drop for RemoveOnDrop<'_> {
    fn drop(&mut self) {
        self.waiters.remove(self.seq);
    }
}

/// The task that sends queued writes to the leader.
pub struct ProposalSender {
    pub raft: Raft,
    pub peers: Arc<Peers>,
    pub waiters: Arc<PendingWrites>,
    pub pressure: Arc<DiskPressure>,
    pub lease: LeaderLease,
    pub gate: Arc<ProposalGate>,
    /// Notified when something is queued.
    pub wake: Arc<Notify>,
    pub leadership: watch::Receiver<Leadership>,
}

impl ProposalSender {
    /// Runs until the member stops.
    pub async fn run(mut self) {
        loop {
            if !self.waiters.has_queued() {
                self.wake.notified().await;
                // Lets other ready tasks propose first, so that one frame contains all their writes.
                tokio::task::yield_now().await;
                continue;
            }
            let now = *self.leadership.borrow_and_update();
            let Some(leader) = now.leader else {
                if self.leadership.changed().await.is_err() {
                    return;
                }
                continue;
            };
            if now.is_local && !self.lease.is_valid() {
                if !self.lease.until_valid().await {
                    // The next leader is not published yet.
                    self.pause().await;
                }
                continue;
            }
            let gate_permit = if now.is_local { self.gate.try_pass() } else { None };
            if now.is_local && gate_permit.is_none() {
                // This member transfers leadership. Another one may be the leader when the gate opens.
                drop(self.gate.pass().await);
                continue;
            }
            if !now.is_local && self.pressure.is_left_behind() {
                // This member would not learn the outcome.
                drop(gate_permit);
                self.waiters.cut_off(Unavailable::LeftBehind, false);
                continue;
            }
            // Writes count as sent once they are taken, so they stay queued while the leader is dialled.
            let connection = if now.is_local { None } else { self.connect(leader).await };
            if !now.is_local && connection.is_none() {
                drop(gate_permit);
                self.pause().await;
                continue;
            }
            let writes = self.waiters.take(now.term, FRAME_WRITES, FRAME_BYTES);
            if writes.is_empty() {
                // An entry of a later term was applied before this member learned of that term's leader.
                drop(gate_permit);
                self.pause().await;
                continue;
            }
            let sent = match connection {
                None => self.append(writes, now.term).await,
                Some(connection) => self.forward(&connection, writes, now.term).await,
            };
            drop(gate_permit);
            if !sent {
                self.pause().await;
            }
        }
    }

    /// Waits for [`PAUSE`] or until the leadership changes.
    async fn pause(&mut self) {
        tokio::select! {
            biased;
            Ok(()) = self.leadership.changed() => {}
            () = tokio::time::sleep(PAUSE) => {}
        }
    }

    /// Appends writes, of which all or none are urgent, to the log of this leader. Returns false if they must wait.
    async fn append(&self, writes: Vec<OutgoingWrite>, term: u64) -> bool {
        let is_urgent = writes.first().is_some_and(|write| write.urgent);
        let space = if is_urgent { WriteSpace::Sufficient } else { self.pressure.write_space() };
        for write in writes {
            let seq = write.envelope.seq();
            match space {
                WriteSpace::Sufficient => {}
                WriteSpace::HandingOver => {
                    // At the end of the queue, so that urgent writes do not wait.
                    self.waiters.requeue(seq, term);
                    continue;
                }
                WriteSpace::Exhausted => {
                    self.waiters.fail(seq, term, Unavailable::DiskFull);
                    continue;
                }
            }
            let (waiters, wake) = (self.waiters.clone(), self.wake.clone());
            let on_rejected = move || {
                waiters.requeue(seq, term);
                runtime::spawn(async move {
                    tokio::time::sleep(PAUSE).await;
                    wake.notify_one();
                });
            };
            let span = trace::local_append(&write.span);
            if !append(&self.raft, write.envelope, term, span, on_rejected).await {
                return false;
            }
        }
        space != WriteSpace::HandingOver
    }

    /// A working connection to the leader. `None` if there is none in time, or the leader changes.
    async fn connect(&self, leader: u64) -> Option<Arc<Connection>> {
        let (link, mut leadership) = (self.peers.link_of(leader)?, self.leadership.clone());
        let connection = tokio::select! {
            biased;
            dialled = self.peers.connection(&link, Lane::Requests, Instant::now() + FRAME_TIMEOUT) => dialled.ok()?,
            Ok(()) = leadership.changed() => return None,
        };
        // The writes would wait in a doubted connection until lost packets are repeated.
        Some(connection).filter(|connection| !connection.is_doubted())
    }

    async fn forward(
        &self,
        connection: &Connection,
        writes: Vec<OutgoingWrite>,
        term: u64,
    ) -> bool {
        let urgent = writes.first().is_some_and(|write| write.urgent);
        let payloads = writes.iter().map(|w| w.envelope.as_bytes().clone()).collect();
        let body = Body::Propose(peer::Propose {
            payloads,
            term,
            urgent,
            traces: trace::traceparents(writes.iter().map(|write| &write.span)),
        });
        match connection.send(body, Instant::now() + FRAME_TIMEOUT).await {
            Ok(()) => true,
            Err(CallError::NotSent(reason)) => {
                tracing::debug!(reason, "writes were not forwarded");
                self.waiters.requeue_unsent(&writes);
                false
            }
            // A part may have arrived. The writes stay marked as sent; the log will show their outcome.
            Err(_) => false,
        }
    }
}

/// Appends a write if this member is the leader of the term. `requeue` is called if the write was certainly not
/// appended. The span lasts until the outcome is known. Returns false if openraft has stopped.
pub async fn append(
    raft: &Raft,
    envelope: Envelope,
    term: u64,
    span: Span,
    on_rejected: impl FnOnce() + Send + 'static,
) -> bool {
    let verdict = WriteCallback::new(move |result: ClientWriteResult<TypeConfig>| {
        drop(span);
        // The log shows every other outcome.
        if let Err(ClientWriteError::ForwardToLeader(_)) = result {
            on_rejected();
        }
    });
    let write = raft.write(envelope).with_leader(CommittedLeaderId::new(term)).responder(verdict);
    write.await.is_ok()
}

/// Handles the leader's message about writes that it did not append: queues them again or fails them.
pub fn handle_rejection(
    waiters: &PendingWrites,
    wake: &Arc<Notify>,
    refusal: &peer::ProposeRefused,
) {
    for seq in &refusal.seqs {
        match refusal.code() {
            RefusalCode::NotLeader => waiters.requeue(*seq, refusal.term),
            code => waiters.fail(*seq, refusal.term, Unavailable::from_wire(code)),
        }
    }
    let wake = wake.clone();
    runtime::spawn(async move {
        tokio::time::sleep(PAUSE).await;
        wake.notify_one();
    });
}
