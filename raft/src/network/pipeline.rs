//! Sends entries to distant members without waiting for every answer.
//!
//! With one request at a time, a new entry waits for the answer to the request before it: up to a round trip before it is
//! even sent. A distant member therefore gets the next request [`PAUSE`] after the last one. A near member gets it after
//! the answer: requests are then fewer and larger, and so are the writes to its disk.
//!
//! Requests use one connection and are usually processed in order. After a failure, the rest is dropped and openraft begins
//! again after the last entry that the member has confirmed. A request that overtook the one before it finds a gap in the
//! log. openraft would take this for lost entries, so the answer is replaced by what the member has confirmed since.

use std::future::Future;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::{self, FuturesOrdered, Stream, StreamExt};
use openraft::raft::{AppendEntriesRequest, AppendError, AppendResult};
use tokio::time::Instant;

use crate::type_config::{Payload, RaftLogId, TypeConfig};

/// The pause between two requests to a distant member, unless the first one is answered before.
const PAUSE: Duration = Duration::from_millis(5);
/// The maximum number of unanswered requests: those of more than a second.
const OPEN_MAX: usize = 256;
/// No further request is sent while the unanswered ones have more than this number of bytes. It
/// fills a link of 400 Mbit/s with a round trip of 150 ms.
const OPEN_BYTES_MAX: usize = 8 * 1024 * 1024;

type Request = AppendEntriesRequest<TypeConfig>;
type Response = AppendResult<TypeConfig>;

/// An answered request.
struct Answered<E> {
    bytes: usize,
    previous: Option<RaftLogId>,
    last: Option<RaftLogId>,
    result: Result<Response, E>,
}

struct Pipeline<'s, S, D, F, E> {
    /// `None` after the last request or a failure.
    input: Option<S>,
    is_distant: D,
    send: F,
    open: FuturesOrdered<BoxFuture<'s, Answered<E>>>,
    open_bytes: usize,
    sent_at: Instant,
    /// The last entry that the member has confirmed to this pipeline.
    confirmed: Option<RaftLogId>,
}

/// Sends the requests with `send` and returns the results in the same order.
pub fn results<'s, S, D, F, R, E>(
    input: S,
    is_distant: D,
    send: F,
) -> impl Stream<Item = Result<Response, E>> + Send + 's
where
    S: Stream<Item = Request> + Send + Unpin + 's,
    D: Fn() -> bool + Send + 's,
    F: Fn(Request) -> R + Send + 's,
    R: Future<Output = Result<Response, E>> + Send + 's,
    E: Send + 's,
{
    let pipeline = Pipeline {
        input: Some(input),
        is_distant,
        send,
        open: FuturesOrdered::new(),
        open_bytes: 0,
        sent_at: Instant::now(),
        confirmed: None,
    };
    stream::unfold(pipeline, |mut pipeline| async move {
        let answered = pipeline.next().await?;
        let result = pipeline.finish(answered);
        Some((result, pipeline))
    })
}

impl<'s, S, D, F, R, E> Pipeline<'s, S, D, F, E>
where
    S: Stream<Item = Request> + Unpin,
    D: Fn() -> bool,
    F: Fn(Request) -> R,
    R: Future<Output = Result<Response, E>> + Send + 's,
    E: 's,
{
    /// Sends requests until the oldest one is answered.
    async fn next(&mut self) -> Option<Answered<E>> {
        loop {
            if self.open.is_empty() && self.input.is_none() {
                return None;
            }
            let open_max = if (self.is_distant)() { OPEN_MAX } else { 1 };
            let has_room = self.open.len() < open_max && self.open_bytes < OPEN_BYTES_MAX;
            let due = if self.open.is_empty() { None } else { Some(self.sent_at + PAUSE) };
            let input = self.input.as_mut().filter(|_| has_room);
            let request = async {
                match (input, due) {
                    (None, _) => std::future::pending().await,
                    (Some(input), None) => input.next().await,
                    (Some(input), Some(due)) => {
                        tokio::time::sleep_until(due).await;
                        input.next().await
                    }
                }
            };
            tokio::select! {
                biased;
                Some(answered) = self.open.next() => return Some(answered),
                request = request => match request {
                    Some(request) => self.send(request),
                    None => self.input = None,
                },
            }
        }
    }

    fn send(&mut self, request: Request) {
        let size = |payload: &Payload| match payload {
            Payload::Normal(envelope) => envelope.as_bytes().len(),
            Payload::Blank | Payload::Membership(_) => 0,
        };
        let bytes = request.entries.iter().map(|entry| size(&entry.payload));
        let bytes = bytes.sum();
        let previous = request.prev_log_id;
        let last = request.entries.last().map(|entry| entry.log_id);
        let last = last.or(previous);
        let sent = (self.send)(request);
        self.open_bytes += bytes;
        self.sent_at = Instant::now();
        self.open.push_back(Box::pin(async move {
            Answered { bytes, previous, last, result: sent.await }
        }));
    }

    /// Converts an answer. Ends the pipeline unless the member accepted the whole request.
    fn finish(&mut self, answered: Answered<E>) -> Result<Response, E> {
        self.open_bytes -= answered.bytes;
        let previous = answered.previous;
        let has_overtaken = previous.is_some() && previous == self.confirmed;
        let result = answered.result.map(|response| match response {
            Err(AppendError::Conflict { .. }) if has_overtaken => Ok(previous),
            response => response,
        });
        let is_complete = matches!(&result, Ok(Ok(matching)) if *matching == answered.last);
        if is_complete {
            self.confirmed = answered.last;
        } else {
            self.input = None;
            self.open.clear();
        }
        result
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]
    use std::sync::Arc;

    use meridian_core::revision::LogId;
    use parking_lot::Mutex;
    use tokio::sync::oneshot;

    use super::*;
    use crate::type_config::{Entry, Vote, to_raft};

    fn at(index: u64) -> Option<RaftLogId> {
        to_raft(LogId { term: 1, index })
    }

    /// A request with one entry.
    fn request(index: u64) -> Request {
        Request {
            vote: Vote::new_committed(1, 1),
            prev_log_id: at(index - 1),
            entries: vec![Entry { log_id: at(index).unwrap(), payload: Payload::Blank }],
            leader_commit: None,
        }
    }

    type Answers = Arc<Mutex<Vec<oneshot::Sender<Result<Response, &'static str>>>>>;

    /// Sends requests whose answers the test gives.
    fn answered_by_test(
        requests: Vec<Request>,
        is_distant: bool,
    ) -> (Answers, impl Stream<Item = Result<Response, &'static str>>) {
        let answers = Answers::default();
        let open = answers.clone();
        let send = move |_| {
            let (answer, answered) = oneshot::channel();
            open.lock().push(answer);
            async { answered.await.unwrap() }
        };
        let requests = stream::iter(requests);
        let results = results(requests, move || is_distant, send);
        (answers, results)
    }

    fn three_requests(
        is_distant: bool,
    ) -> (Answers, impl Stream<Item = Result<Response, &'static str>>) {
        answered_by_test((1..=3).map(request).collect(), is_distant)
    }

    async fn sent(answers: &Answers, expected: usize) {
        tokio::time::sleep(PAUSE * 20).await;
        assert_eq!(answers.lock().len(), expected);
    }

    #[tokio::test]
    async fn results_of_a_distant_member_have_the_order_of_the_requests() {
        let (answers, results) = three_requests(true);
        let results = tokio::spawn(results.collect::<Vec<_>>());
        sent(&answers, 3).await;
        // The last request is answered first.
        for index in [3, 2, 1] {
            let answer = answers.lock().pop().unwrap();
            answer.send(Ok(Ok(at(index)))).unwrap();
            tokio::task::yield_now().await;
        }
        let expected: Vec<_> = (1..=3).map(|index| Ok(Ok(at(index)))).collect();
        assert_eq!(results.await.unwrap(), expected);
    }

    #[tokio::test]
    async fn a_commit_is_announced_before_its_entries_are_confirmed() {
        let announcement = Request { entries: vec![], ..request(2) };
        let (answers, results) = answered_by_test(vec![request(1), announcement], true);
        let results = tokio::spawn(results.collect::<Vec<_>>());
        sent(&answers, 2).await;
        for answer in answers.lock().drain(..) {
            answer.send(Ok(Ok(at(1)))).unwrap();
        }
        let expected = vec![Ok(Ok(at(1))), Ok(Ok(at(1)))];
        assert_eq!(results.await.unwrap(), expected);
    }

    #[tokio::test]
    async fn a_near_member_gets_one_request_at_a_time() {
        let (answers, results) = three_requests(false);
        let results = tokio::spawn(results.collect::<Vec<_>>());
        for index in 1..=3 {
            sent(&answers, 1).await;
            let answer = answers.lock().pop().unwrap();
            answer.send(Ok(Ok(at(index)))).unwrap();
        }
        assert_eq!(results.await.unwrap().len(), 3);
    }

    #[tokio::test]
    async fn a_reordered_request_is_not_mistaken_for_lost_entries() {
        let (answers, results) = three_requests(true);
        let results = tokio::spawn(results.collect::<Vec<_>>());
        sent(&answers, 3).await;
        let mut answers = std::mem::take(&mut *answers.lock()).into_iter();
        // The member got the second request first.
        let conflict = AppendError::Conflict { log_id: at(1).unwrap(), hint: None };
        for response in [Ok(at(1)), Err(conflict)] {
            answers.next().unwrap().send(Ok(response)).unwrap();
        }
        let expected = vec![Ok(Ok(at(1))), Ok(Ok(at(1)))];
        assert_eq!(results.await.unwrap(), expected);
    }

    #[tokio::test]
    async fn nothing_follows_a_failure() {
        for failure in [Err("lost"), Ok(Ok(at(0)))] {
            let (answers, results) = three_requests(true);
            let results = tokio::spawn(results.collect::<Vec<_>>());
            sent(&answers, 3).await;
            let first = answers.lock().remove(0);
            first.send(failure).unwrap();
            assert_eq!(results.await.unwrap().len(), 1);
        }
    }
}
