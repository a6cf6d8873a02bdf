//! Paces the first streams of documents where each stream needs a connection of its own (HTTP/1).
//!
//! A document moves from its first stream to a shared one within moments. So a service that opens
//! many documents at once needs few connections if only some are opened at a time. Streams that are
//! opened again after a failure never wait.

use std::sync::Arc;
use std::time::Duration;

use meridian_runtime::task;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::connect::Client;

const STREAMS_MAX: usize = 24;
/// A stream that lasts longer cannot be shared, so waiting for its end would not help.
const TURN_MAX: Duration = Duration::from_secs(3);

struct Turns(Arc<Semaphore>);

/// The turn of one document.
pub(super) struct Turn(OwnedSemaphorePermit);

impl Turn {
    /// Returns `None` with HTTP/2. Also after half of the client's timeout: a further connection is
    /// better than a missing document.
    pub(super) async fn wait(client: &Client) -> Option<Self> {
        if !client.pool().may_use_http1() {
            return None;
        }

        let turns = client.shared(|_| Turns(Arc::new(Semaphore::new(STREAMS_MAX))));
        let patience = client.inner().options.timeout / 2;
        let permit = tokio::time::timeout(patience, Arc::clone(&turns.0).acquire_owned()).await;

        // The first answer may show HTTP/2 meanwhile, which releases all who wait here.
        let turn = Self(permit.ok()?.ok()?);
        client.pool().may_use_http1().then_some(turn)
    }

    /// Ends the turn when the result is dropped together with its stream, or after [`TURN_MAX`].
    pub(super) fn keep_for_stream(self, client: &Client) -> Option<DropGuard> {
        // The answer may have shown HTTP/2.
        if !client.pool().may_use_http1() {
            return None;
        }

        let ended = CancellationToken::new();
        let guard = ended.clone().drop_guard();
        task::spawn(async move {
            let _ = tokio::time::timeout(TURN_MAX, ended.cancelled()).await;
            drop(self.0);
        });
        Some(guard)
    }
}
