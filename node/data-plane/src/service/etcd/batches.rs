//! Answers the requests of a stream in batches, for work that costs a round trip however many requests it serves.
//!
//! One batch is in progress, and the requests that arrive meanwhile form the next one. A single request does not wait for others.
//! Requests are read during a batch, too: otherwise the window of the transport would limit the size of the next one.

use std::future::Future;
use std::pin::Pin;
use std::task::{Poll, ready};

use futures::{Stream, StreamExt as _, stream};

/// The answers of `answer` to all `requests`, in their order. A batch has at most `limit` requests.
pub(super) fn in_batches<R, A, F: Future<Output = Vec<A>>>(
    requests: impl Stream<Item = R> + Unpin,
    limit: usize,
    mut answer: impl FnMut(Vec<R>) -> F,
) -> impl Stream<Item = A> {
    let mut requests = requests.fuse();
    let mut waiting = vec![];
    let mut running: Option<Pin<Box<F>>> = None;
    let batches = stream::poll_fn(move |cx| {
        while waiting.len() < limit
            && let Poll::Ready(Some(request)) = requests.poll_next_unpin(cx)
        {
            waiting.push(request);
        }
        if running.is_none() && !waiting.is_empty() {
            let was_full = waiting.len() == limit;
            running = Some(Box::pin(answer(std::mem::take(&mut waiting))));
            if was_full {
                // The requests were not polled to their end, so they would not wake this task.
                cx.waker().wake_by_ref();
            }
        }
        match &mut running {
            Some(batch) => {
                let answers = ready!(batch.as_mut().poll(cx));
                running = None;
                Poll::Ready(Some(answers))
            }
            None if requests.is_done() => Poll::Ready(None),
            None => Poll::Pending,
        }
    });
    batches.flat_map(stream::iter)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn requests_that_wait_are_answered_together_and_in_order() {
        let with_size = |batch: Vec<u8>| async move {
            tokio::task::yield_now().await;
            batch.iter().map(|request| (*request, batch.len())).collect()
        };
        let answers: Vec<_> = in_batches(stream::iter(1..=7), 3, with_size).collect().await;
        assert_eq!(answers, [(1, 3), (2, 3), (3, 3), (4, 3), (5, 3), (6, 3), (7, 1)]);
    }

    #[tokio::test]
    async fn a_single_request_does_not_wait_for_others() {
        let requests = stream::iter([1]).chain(stream::pending());
        let mut answers = Box::pin(in_batches(requests, 3, |batch| async { batch }));
        assert_eq!(answers.next().await, Some(1));
    }
}
