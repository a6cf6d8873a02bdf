//! Linearizable reads on every member: the log position that must be applied before a read.
//!
//! ```text
//! readers   r1 r2        r3 r4 r5 r6                    r7
//! rounds       |--- 1 ---|------- 2 -------|    ...     |--- 3
//!              r1 r2      r3 r4 r5 r6                    r7
//! ```
//!
//! One round serves all readers that were waiting when it began. A reader that arrives during a round joins the *next*
//! one: the running round may have been confirmed before that reader arrived, so its position could be too old. Each
//! round is a separate request with its own number, and a late response to an earlier round is ignored.
//!
//! On the leader a round is openraft's read index: the commit index, at least the leader's first own entry, valid once
//! a quorum has confirmed the leader afterwards. On other members it is a request to the leader, which joins the
//! leader's next round. Then the reader waits until this member has applied that position.
//!
//! There is deliberately no pause between rounds. It would save messages under load, but delay every read.

use std::sync::Arc;
use std::time::Duration;

use meridian_core::revision::LogId;
use meridian_record::peer::{self, Lane, RefusalCode, envelope::Body};
use meridian_storage::mutant;
use openraft::errors::{LinearizableReadError, RaftError};
use openraft::{LinearizerOption, ReadPolicy};
use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};
use tokio::time::{Instant, timeout_at};

use crate::leadership::Leadership;
use crate::metrics;
use crate::network::connection::CallError;
use crate::network::lanes::Peers;
use crate::runtime::{self, watch};
use crate::state_machine::Raft;
use crate::type_config;
use crate::unavailable::{Delay, Unavailable};

/// The maximum number of waiting readers; further ones are rejected.
const READERS_MAX: usize = 100_000;
/// The pause after a failed round.
const PAUSE: Duration = Duration::from_millis(5);

/// The read rounds of a member.
pub struct ReadIndex {
    waiting: Mutex<Vec<Reader>>,
    wake: Notify,
    leadership: watch::Receiver<Leadership>,
    applied: watch::Receiver<LogId>,
    round_time: Duration,
    rounds: std::sync::atomic::AtomicU64,
}

struct Reader {
    deadline: Instant,
    answer: oneshot::Sender<Result<LogId, Unavailable>>,
}

/// Runs one round. A trait so that tests can replace the leader.
pub trait ReadIndexSource: Send + Sync + 'static {
    /// Returns the position that must be applied for a read at the time of the call.
    fn read_index(
        &self,
        round: u64,
        deadline: Instant,
    ) -> impl Future<Output = Result<LogId, Unavailable>> + Send;
}

impl ReadIndex {
    /// Readers are served only while [`ReadIndex::run`] runs.
    pub fn new(
        leadership: watch::Receiver<Leadership>,
        applied: watch::Receiver<LogId>,
        round_time: Duration,
    ) -> Self {
        Self {
            waiting: Mutex::default(),
            wake: Notify::new(),
            leadership,
            applied,
            round_time,
            rounds: std::sync::atomic::AtomicU64::new(runtime::random()),
        }
    }

    /// Returns the position that must be applied for a read that begins now.
    pub async fn position(&self, deadline: Instant) -> Result<LogId, Unavailable> {
        let (answer, result) = oneshot::channel();
        {
            let mut waiting = self.waiting.lock();
            if waiting.len() >= READERS_MAX {
                return Err(Unavailable::Overloaded);
            }
            waiting.push(Reader { deadline, answer });
        }
        self.wake.notify_one();
        match timeout_at(deadline, result).await {
            Ok(Ok(result)) => result,
            // A round drops readers whose time is up, possibly before their own timeout fires.
            Ok(Err(_)) if Instant::now() < deadline => Err(Unavailable::Stopped),
            _ if self.leadership.borrow().leader.is_none() => Err(Unavailable::NoLeader),
            _ => Err(Unavailable::TimedOut(Delay::Plain)),
        }
    }

    /// Waits until this member's state is fresh enough for a read that begins now. Returns the applied position.
    pub async fn barrier(&self, deadline: Instant) -> Result<LogId, Unavailable> {
        let result = self.barrier_once(deadline).await;
        if result.is_err() {
            metrics::READ_INDEXES_FAILED.inc();
        }
        result
    }

    async fn barrier_once(&self, deadline: Instant) -> Result<LogId, Unavailable> {
        if mutant::is_on("follower-reads-locally") {
            return Ok(*self.applied.borrow());
        }
        let mut position = self.position(deadline).await?;
        if mutant::is_on("read-one-entry-early") {
            position.index = position.index.saturating_sub(1);
        }
        match timeout_at(deadline, self.until_applied(position)).await {
            Ok(applied) => applied,
            Err(_) => Err(Unavailable::TimedOut(Delay::Apply)),
        }
    }

    /// Waits until this member has applied a position, without a time limit. Returns the applied position.
    pub async fn until_applied(&self, position: LogId) -> Result<LogId, Unavailable> {
        let mut applied = self.applied.clone();
        let reached = applied.wait_for(|applied| applied.index >= position.index);
        let reached = reached.await.map(|applied| *applied);
        reached.map_err(|_| Unavailable::Stopped)
    }

    /// Whether this member has applied a position.
    pub fn has_applied(&self, position: LogId) -> bool {
        self.applied.borrow().index >= position.index
    }

    /// Runs the rounds, one after the other, until the member stops.
    pub async fn run(self: Arc<Self>, source: impl ReadIndexSource) {
        loop {
            // Lets other ready tasks ask first, so that one round serves all their reads.
            tokio::task::yield_now().await;
            let mut readers = std::mem::take(&mut *self.waiting.lock());
            readers.retain(|reader| !reader.answer.is_closed());
            if readers.is_empty() {
                self.wake.notified().await;
                continue;
            }
            let round = self.rounds.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
            let last = readers.iter().map(|reader| reader.deadline).max();
            let started = Instant::now();
            let deadline = last.unwrap_or(started).min(started + self.round_time);
            let result = match timeout_at(deadline, source.read_index(round, deadline)).await {
                Ok(result) => result,
                Err(_) => Err(Unavailable::TimedOut(Delay::Plain)),
            };
            if started.elapsed() > self.round_time / 2 {
                metrics::SLOW_READ_INDEXES.inc();
            }
            match result {
                Ok(position) => {
                    if mutant::is_on("late-readers-join") {
                        readers.append(&mut self.waiting.lock());
                    }
                    for reader in readers {
                        let _ = reader.answer.send(Ok(position));
                    }
                }
                Err(Unavailable::Stopped) => {
                    for reader in readers {
                        let _ = reader.answer.send(Err(Unavailable::Stopped));
                    }
                }
                Err(_) => {
                    // These readers join the next round, before those that arrived in the meantime.
                    let now = Instant::now();
                    readers.retain(|reader| reader.deadline > now);
                    self.put_back(readers);
                    self.pause().await;
                }
            }
        }
    }

    fn put_back(&self, mut readers: Vec<Reader>) {
        let mut waiting = self.waiting.lock();
        readers.append(&mut waiting);
        *waiting = readers;
    }

    async fn pause(&self) {
        let mut leadership = self.leadership.clone();
        leadership.mark_unchanged();
        tokio::select! {
            biased;
            // The channel closes when the member stops. The pause then lasts its full time.
            Ok(()) = leadership.changed() => {}
            () = tokio::time::sleep(PAUSE) => {}
        }
    }
}

/// Gets the read index from the leader, which may be this member.
#[derive(Clone)]
pub struct LeaderReadIndex {
    pub raft: Raft,
    pub peers: Arc<Peers>,
    pub leadership: watch::Receiver<Leadership>,
    /// Whether the leader starts a round of its own for this request, instead of adding it to the next round of reads.
    pub at_once: bool,
}

impl ReadIndexSource for LeaderReadIndex {
    async fn read_index(&self, round: u64, deadline: Instant) -> Result<LogId, Unavailable> {
        let now = *self.leadership.borrow();
        if mutant::is_on("read-without-quorum") && now.is_local {
            return Ok(LogId::default());
        }
        match now.leader {
            None => Err(Unavailable::NoLeader),
            Some(_) if now.is_local => ask_raft(&self.raft, deadline).await,
            Some(leader) => {
                // A former leader may never answer, and all later readers wait for this round.
                let mut leadership = self.leadership.clone();
                let replaced =
                    async { leadership.wait_for(|it| it.leader != now.leader).await.is_ok() };
                let position = tokio::select! {
                    biased;
                    position = self.ask_member(leader, round, deadline) => position?,
                    true = replaced => return Err(Unavailable::LeaderChanged),
                };

                // An index that this member has reached says nothing if the entry there is another one.
                let is_lost =
                    crate::lost_writes::contradicts(self.peers.roster().applied(), position);
                if is_lost { Err(Unavailable::LostWrites) } else { Ok(position) }
            }
        }
    }
}

/// openraft's read index on the leader.
pub(crate) async fn ask_raft(raft: &Raft, deadline: Instant) -> Result<LogId, Unavailable> {
    let time = deadline.saturating_duration_since(Instant::now());
    let mut policy = ReadPolicy::ReadIndex;
    if mutant::is_on("lease-read") {
        policy = ReadPolicy::LeaseRead;
    }
    let option = LinearizerOption::from(policy).with_wait_timeout(time);
    match raft.get_read_linearizer(option).await {
        Ok(linearizer) => Ok(type_config::to_domain(linearizer.read_log_id().log_id())),
        Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(_))) => {
            Err(Unavailable::LeaderChanged)
        }
        Err(RaftError::APIError(LinearizableReadError::QuorumNotEnough(_))) => {
            Err(Unavailable::NoLeader)
        }
        Err(RaftError::Fatal(_)) => Err(Unavailable::Stopped),
    }
}

impl LeaderReadIndex {
    async fn ask_member(
        &self,
        leader: u64,
        round: u64,
        deadline: Instant,
    ) -> Result<LogId, Unavailable> {
        let link = self.peers.link_of(leader).ok_or(Unavailable::NoLeader)?;
        let timeout_ms = deadline.saturating_duration_since(Instant::now()).as_millis() as u64;
        let body = Body::ReadIndex(peer::ReadIndex { round, timeout_ms, at_once: self.at_once });
        match self.peers.call(&link, Lane::Requests, body, deadline).await {
            Ok(Body::ReadIndexReply(reply)) if reply.round == round => reply
                .log_id
                .map(|id| LogId { term: id.term, index: id.index })
                .ok_or(Unavailable::LeaderChanged),
            Ok(_) => Err(Unavailable::LeaderChanged),
            Err(CallError::Refused(refusal)) => Err(match refusal.code() {
                // The leader is stopping, not this member.
                RefusalCode::Stopped => Unavailable::LeaderChanged,
                code => Unavailable::from_wire(code),
            }),
            Err(CallError::TimedOut) => Err(Unavailable::TimedOut(Delay::Plain)),
            Err(CallError::NotSent(_) | CallError::Lost) => {
                Err(Unavailable::TimedOut(Delay::ConnectionLost))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]
    use std::sync::atomic::{AtomicU64, Ordering};

    use super::*;

    /// A leader whose answers the test releases one by one.
    struct Scripted {
        commit: Arc<AtomicU64>,
        begun: tokio::sync::mpsc::Sender<u64>,
        permits: Arc<tokio::sync::Semaphore>,
    }

    impl ReadIndexSource for Scripted {
        async fn read_index(&self, round: u64, _deadline: Instant) -> Result<LogId, Unavailable> {
            let index = self.commit.load(Ordering::SeqCst);
            self.begun.send(round).await.unwrap();
            self.permits.acquire().await.unwrap().forget();
            Ok(LogId { term: 1, index })
        }
    }

    struct Fixture {
        read_index: Arc<ReadIndex>,
        commit: Arc<AtomicU64>,
        begun: tokio::sync::mpsc::Receiver<u64>,
        permits: Arc<tokio::sync::Semaphore>,
        applied: watch::Sender<LogId>,
        _leadership: watch::Sender<Leadership>,
    }

    fn fixture() -> Fixture {
        let (leadership, leads) =
            watch::channel(Leadership { leader: Some(1), term: 1, is_local: true });
        let (applied, applied_rx) = watch::channel(LogId::default());
        let read_index = Arc::new(ReadIndex::new(leads, applied_rx, Duration::from_mins(1)));
        let commit = Arc::new(AtomicU64::new(1));
        let (begun_tx, begun) = tokio::sync::mpsc::channel(100);
        let permits = Arc::new(tokio::sync::Semaphore::new(0));
        let source = Scripted { commit: commit.clone(), begun: begun_tx, permits: permits.clone() };
        tokio::spawn(read_index.clone().run(source));
        Fixture { read_index, commit, begun, permits, applied, _leadership: leadership }
    }

    fn deadline_soon() -> Instant {
        Instant::now() + Duration::from_mins(1)
    }

    #[tokio::test]
    async fn a_late_reader_joins_the_next_round_and_sees_what_was_committed_before_it_asked() {
        let mut fixture = fixture();
        let first = tokio::spawn({
            let read_index = fixture.read_index.clone();
            async move { read_index.position(deadline_soon()).await }
        });
        let round_1 = fixture.begun.recv().await.unwrap();
        // A write commits while the first round runs; then other readers arrive.
        fixture.commit.store(7, Ordering::SeqCst);
        let mut late = vec![];
        for _ in 0..50 {
            let read_index = fixture.read_index.clone();
            late.push(tokio::spawn(async move { read_index.position(deadline_soon()).await }));
        }
        tokio::task::yield_now().await;
        fixture.permits.add_permits(1);
        assert_eq!(first.await.unwrap().unwrap().index, 1);
        let round_2 = fixture.begun.recv().await.unwrap();
        assert_ne!(round_1, round_2);
        fixture.permits.add_permits(1);
        for reader in late {
            assert_eq!(reader.await.unwrap().unwrap().index, 7);
        }
        assert!(fixture.begun.try_recv().is_err(), "one round served all late readers");
    }

    #[tokio::test]
    async fn a_barrier_waits_until_the_position_is_applied_here() {
        let mut fixture = fixture();
        fixture.commit.store(5, Ordering::SeqCst);
        let barrier = tokio::spawn({
            let read_index = fixture.read_index.clone();
            async move { read_index.barrier(deadline_soon()).await }
        });
        fixture.begun.recv().await.unwrap();
        fixture.permits.add_permits(1);
        fixture.applied.send(LogId { term: 1, index: 4 }).unwrap();
        tokio::task::yield_now().await;
        assert!(!barrier.is_finished());
        fixture.applied.send(LogId { term: 1, index: 6 }).unwrap();
        assert_eq!(barrier.await.unwrap().unwrap().index, 6);
    }

    #[tokio::test]
    async fn failed_rounds_pause_even_when_the_member_stops() {
        struct Nobody(AtomicU64);
        impl ReadIndexSource for Arc<Nobody> {
            async fn read_index(&self, _: u64, _: Instant) -> Result<LogId, Unavailable> {
                self.0.fetch_add(1, Ordering::SeqCst);
                Err(Unavailable::NoLeader)
            }
        }
        let (leadership, leads) = watch::channel(Leadership::default());
        let (_applied, applied) = watch::channel(LogId::default());
        drop(leadership);
        let read_index = Arc::new(ReadIndex::new(leads, applied, Duration::from_mins(1)));
        let source = Arc::new(Nobody(AtomicU64::new(0)));
        tokio::spawn(read_index.clone().run(source.clone()));
        let time = PAUSE * 10;
        let result = read_index.position(Instant::now() + time).await;
        assert_eq!(result, Err(Unavailable::NoLeader));
        assert!(source.0.load(Ordering::SeqCst) <= 12);
    }

    #[tokio::test]
    async fn a_barrier_that_times_out_reports_what_it_waited_for() {
        let mut fixture = fixture();
        fixture.commit.store(5, Ordering::SeqCst);
        fixture.permits.add_permits(1);
        let deadline = Instant::now() + Duration::from_millis(50);
        let result = fixture.read_index.barrier(deadline).await;
        assert_eq!(result, Err(Unavailable::TimedOut(Delay::Apply)));
        fixture.begun.recv().await.unwrap();
    }

    /// A leader that answers a round for others may lag behind its own commits.
    #[tokio::test]
    async fn a_position_counts_as_applied_only_after_the_state_has_reached_it() {
        let fixture = fixture();
        fixture.applied.send_replace(LogId { term: 1, index: 5 });
        let has_applied = |index| fixture.read_index.has_applied(LogId { term: 1, index });
        assert_eq!([4, 5, 6].map(has_applied), [true, true, false]);
    }
}
