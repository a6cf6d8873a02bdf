//! Lets the next entries announce a commit, while writes follow one another closely.
//!
//! ```text
//!   otherwise   entry 1   commit 1   entry 2   commit 2   entry 3   commit 3
//!   here        entry 1       entry 2, commit 1    entry 3, commit 2   (HOLD)   commit 3
//! ```
//!
//! A request without entries costs both members almost as much as one with an entry, and the next
//! entry must wait for its answer. But watches and reads on the member wait for the commit. So it
//! is only held back after a long run of entries that would have come in time, and at most one in
//! [`MISS_COST`] is held back in vain. A member that waits for its own write is told at once.
//!
//! openraft does not count answers: one confirms all requests up to its log position.

use std::time::Duration;

use futures::stream::{self, Fuse, Stream, StreamExt as _};
use openraft::raft::AppendEntriesRequest;
use tokio::time::{Instant, timeout};

use crate::type_config::{Payload, RaftLogId, TypeConfig};

/// How long a commit waits for entries. Timers can add another millisecond.
const HOLD: Duration = Duration::from_millis(1);
/// The credit that holding a commit needs, and that is lost if no entries follow in time.
const MISS_COST: u32 = 100;
/// Limits the misses after the load has changed.
const CREDIT_MAX: u32 = 4 * MISS_COST;

type Request = AppendEntriesRequest<TypeConfig>;

struct Announcements<S> {
    requests: Fuse<S>,
    member: u64,
    /// The last entry for which the member waits, until its commit is sent.
    awaited: Option<RaftLogId>,
    /// When the last request was sent, if it had no entries and was not held back.
    announced_at: Option<Instant>,
    /// Grows by one for each commit that is followed in time.
    credit: u32,
}

/// The requests for a member, without those that the next one replaces.
pub fn joined(
    requests: impl Stream<Item = Request> + Unpin,
    member: u64,
) -> impl Stream<Item = Request> {
    let requests = requests.fuse();
    let state = Announcements { requests, member, awaited: None, announced_at: None, credit: 0 };
    stream::unfold(state, |mut state| async move { Some((state.next().await?, state)) })
}

impl<S: Stream<Item = Request> + Unpin> Announcements<S> {
    async fn next(&mut self) -> Option<Request> {
        let mut request = self.requests.next().await?;
        if let Some(announced_at) = self.announced_at.take() {
            self.record(announced_at.elapsed() <= HOLD * 2);
        }

        if request.entries.is_empty() {
            if self.credit >= MISS_COST && self.awaited.is_none() {
                // The next request begins at the same position, and has at least this commit.
                let next = timeout(HOLD, self.requests.next()).await.ok().flatten();
                self.record(next.is_some());
                request = next.unwrap_or(request);
            } else {
                self.announced_at = Some(Instant::now());
            }
        }

        let awaited = request.entries.iter().rfind(|entry| match &entry.payload {
            Payload::Normal(envelope) => envelope.origin() == self.member,
            Payload::Blank | Payload::Membership(_) => true,
        });
        let awaited = awaited.map(|entry| entry.log_id).or(self.awaited);
        self.awaited = awaited.filter(|_| awaited > request.leader_commit);
        Some(request)
    }

    fn record(&mut self, is_in_time: bool) {
        self.credit = if is_in_time {
            (self.credit + 1).min(CREDIT_MAX)
        } else {
            self.credit.saturating_sub(MISS_COST)
        };
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]
    use std::pin::pin;

    use futures::channel::mpsc;
    use meridian_core::revision::LogId;

    use super::*;
    use crate::type_config::{Entry, Envelope, Vote, to_raft};

    const LEADER: u64 = 1;
    const MEMBER: u64 = 2;
    const WRITES: u64 = 1_000;

    fn at(index: u64) -> Option<RaftLogId> {
        to_raft(LogId { term: 1, index })
    }

    /// The requests with a write and with its commit.
    fn write(index: u64, origin: u64) -> [Request; 2] {
        let commit = |index| Request {
            vote: Vote::new_committed(1, LEADER),
            prev_log_id: at(index),
            entries: vec![],
            leader_commit: at(index),
        };
        let payload = Payload::Normal(Envelope::new(origin, index, &"record".into()));
        let entries = vec![Entry { log_id: at(index).unwrap(), payload }];
        [Request { entries, ..commit(index - 1) }, commit(index)]
    }

    /// The number of delayed commits, if each write begins `pause` after the member has the last one.
    async fn delayed(origin: u64, pause: Duration) -> u64 {
        let (mut sender, requests) = mpsc::channel(1);
        let (mut sent, mut delayed) = (pin!(joined(requests, MEMBER)), 0);
        for index in 1..=WRITES {
            let began = Instant::now();
            for request in write(index, origin) {
                let commit = request.leader_commit;
                sender.try_send(request).unwrap();
                assert_eq!(sent.next().await.unwrap().leader_commit, commit);
            }
            assert!(began.elapsed() <= HOLD * 2);
            delayed += u64::from(!began.elapsed().is_zero());
            tokio::time::advance(pause).await;
        }
        delayed
    }

    #[tokio::test(start_paused = true)]
    async fn successive_writes_need_one_request_each_and_the_last_commit_arrives() {
        let requests = stream::iter((1..=WRITES).flat_map(|index| write(index, LEADER)));
        let sent: Vec<_> = joined(requests, MEMBER).collect().await;

        let entries = sent.iter().flat_map(|request| &request.entries);
        assert!(entries.map(|entry| Some(entry.log_id)).eq((1..=WRITES).map(at)));
        assert_eq!(sent.last().unwrap().leader_commit, at(WRITES));
        assert_eq!(sent.len() as u64, WRITES + u64::from(MISS_COST) + 1);
    }

    #[tokio::test(start_paused = true)]
    async fn writers_that_wait_for_the_member_are_rarely_delayed() {
        let allowed = 1..=WRITES / u64::from(MISS_COST);
        assert!(allowed.contains(&delayed(LEADER, Duration::ZERO).await));
        assert_eq!(delayed(LEADER, HOLD * 5).await, 0);
        assert_eq!(delayed(MEMBER, Duration::ZERO).await, 0);
    }
}
