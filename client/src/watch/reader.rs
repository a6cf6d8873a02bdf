//! The reader's side of a watch.

use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll};

use futures::Stream;
use tokio::sync::mpsc;

use crate::connect::Client;
use crate::error::{Error, Result};
use crate::watch::{Changes, Event, Mailbox, WatchKey};

/// An open watch. Dropping it closes it.
///
/// Read it with [`Watch::next`] (complete revisions), with [`Watch::next_event`] (single events), or as a stream of
/// [`Changes`]. A watch resumes after failures of members and connections. After an error that a retry cannot fix, it
/// returns this error once and then `None`.
#[derive(Debug)]
pub struct Watch {
    /// Keeps the client and the stream's task alive.
    _client: Client,
    mailbox: Arc<Mailbox>,
    key: WatchKey,
    rx: mpsc::Receiver<Changes>,
    end: Arc<OnceLock<Error>>,
    error_returned: bool,
    start: i64,
    /// Events of the last response that [`Watch::next_event`] has not returned yet.
    pending_events: VecDeque<Event>,
}

impl Watch {
    pub(super) fn new(
        client: Client,
        mailbox: Arc<Mailbox>,
        key: WatchKey,
        rx: mpsc::Receiver<Changes>,
        end: Arc<OnceLock<Error>>,
    ) -> Self {
        let rest = VecDeque::new();
        Self {
            _client: client,
            mailbox,
            key,
            rx,
            end,
            error_returned: false,
            start: 0,
            pending_events: rest,
        }
    }

    pub(super) fn opened_at(&mut self, start: i64) {
        self.start = start;
    }

    /// Returns why the watch ended.
    pub(super) fn reason(&self) -> Error {
        self.end.get().cloned().unwrap_or_else(|| Error::lost("watch", "the client was closed"))
    }

    /// Returns the error that prevents the stream from opening, if there is one.
    pub(super) fn stream_error(&self) -> Option<Error> {
        self.mailbox.with_messages(|messages| messages.stream_error.clone())
    }

    /// The mailbox of the watch's stream.
    pub(super) fn mailbox(&self) -> Arc<Mailbox> {
        Arc::clone(&self.mailbox)
    }

    /// The first revision of this watch. All changes of its keys from this revision on are delivered.
    pub fn start_revision(&self) -> i64 {
        self.start
    }

    /// Returns the next changes, or `None` after the error that ended the watch.
    ///
    /// Cancel-safe: no changes are lost if the future is dropped.
    pub async fn next(&mut self) -> Option<Result<Changes>> {
        std::future::poll_fn(|cx| self.poll_changes(cx)).await
    }

    /// Returns the next event. Progress notifications are skipped. Cancel-safe.
    pub async fn next_event(&mut self) -> Option<Result<Event>> {
        loop {
            if let Some(event) = self.pending_events.pop_front() {
                return Some(Ok(event));
            }
            match self.next().await? {
                Ok(changes) => self.pending_events = changes.events.into(),
                Err(error) => return Some(Err(error)),
            }
        }
    }

    /// Requests a progress notification from the server. It is delivered as [`Changes`] without events, after all
    /// earlier events, if the watch was built with [`progress`](crate::WatchBuilder::progress).
    pub fn request_progress(&self) {
        self.mailbox.send(|messages| messages.progress = true);
    }

    fn poll_changes(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Changes>>> {
        match self.rx.poll_recv(cx) {
            Poll::Ready(Some(changes)) => Poll::Ready(Some(Ok(changes))),
            Poll::Ready(None) if self.error_returned => Poll::Ready(None),
            Poll::Ready(None) => {
                self.error_returned = true;
                Poll::Ready(Some(Err(self.reason())))
            }
            Poll::Pending => Poll::Pending,
        }
    }
}

impl Stream for Watch {
    type Item = Result<Changes>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.poll_changes(cx)
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        self.mailbox.close(self.key);
    }
}
