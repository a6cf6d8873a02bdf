//! Reads the audit trail: each record once, in order, across failures of members. A cluster that was restored or recovered
//! may have other records at the same indexes, so the reader does not continue there.

use std::collections::VecDeque;
use std::time::Instant;

use meridian_api::v1 as api;
use meridian_api::v1::audit_service_client::AuditServiceClient;
use tonic::Streaming;

use super::{Entry, entries};
use crate::connect::Client;
use crate::error::{Error, Kind, Result};

const OPERATION: &str = "audit tail";

/// A reader of the audit trail. After a failure it continues at another member with the next record.
#[derive(Debug)]
pub struct Tail {
    client: Client,
    request: api::AuditTailRequest,
    open: Option<OpenTail>,
    /// The generation of the cluster from which records were read.
    generation: Option<u64>,
    buffered: VecDeque<Entry>,
    failures: u32,
    /// Time of the first failure since the last message.
    failing_since: Option<Instant>,
    size: u64,
}

#[derive(Debug)]
struct OpenTail {
    stream: Streaming<api::AuditTailResponse>,
    url: std::sync::Arc<str>,
    generation: u64,
}

impl Client {
    /// Reads the records from index `from` on, or the last `last` records. With `follow`, waits for new records at the
    /// end. `cluster` selects the trail of the cluster instead of the tenant's.
    pub fn audit_tail(&self, from: u64, last: u64, follow: bool, cluster: bool) -> Tail {
        Tail {
            client: self.clone(),
            request: api::AuditTailRequest { from, follow, cluster, last },
            open: None,
            generation: None,
            buffered: VecDeque::new(),
            failures: 0,
            failing_since: None,
            size: 0,
        }
    }
}

impl Tail {
    /// Returns the next record, or `None` at the end if `follow` is false.
    pub async fn next(&mut self) -> Result<Option<Entry>> {
        loop {
            if let Some(entry) = self.buffered.pop_front() {
                self.request.from = entry.index + 1;
                self.request.last = 0;
                return Ok(Some(entry));
            }
            match self.receive().await {
                Ok(true) => {}
                Ok(false) => return Ok(None),
                Err(error) => self.wait_or_fail(error).await?,
            }
        }
    }

    /// Number of records in the tree at the time of the last message.
    pub fn size(&self) -> u64 {
        self.size
    }

    /// Receives a message. Returns whether there may be more.
    async fn receive(&mut self) -> Result<bool> {
        let open = match &mut self.open {
            Some(open) => open,
            None => {
                let request = self.request;
                let opened = self.client.open(OPERATION, request, |channel, request| async move {
                    AuditServiceClient::new(channel)
                        .max_decoding_message_size(usize::MAX)
                        .tail(request)
                        .await
                });
                let (stream, url, generation) = opened.await?;
                if self.generation.is_some_and(|read| read != generation) {
                    return Err(restored());
                }
                self.open.insert(OpenTail { stream, url, generation })
            }
        };
        let generation = open.generation;
        let message = tokio::select! {
            message = open.stream.message() => message,
            () = self.client.pool().epoch.changed_since(generation) => {
                self.open = None;
                // If nothing was read, the reader begins with the new cluster.
                return if self.generation.is_none() { Ok(true) } else { Err(restored()) };
            }
        };
        let message = message
            .map_err(|status| Error::of_stream(OPERATION, status, Some(open.url.clone())))?;
        let Some(message) = message else {
            self.open = None;
            // With `follow`, the stream ends only if its member stops.
            return Ok(self.request.follow);
        };
        (self.failures, self.failing_since) = (0, None);
        self.generation = Some(generation);
        self.size = message.size;
        self.buffered.extend(entries(OPERATION, message.entries)?);
        Ok(true)
    }

    /// Waits before the next attempt, or returns the error.
    async fn wait_or_fail(&mut self, error: Error) -> Result<()> {
        self.open = None;
        let options = &self.client.inner().options;
        let since = *self.failing_since.get_or_insert_with(Instant::now);
        // After it has started, a reader with `follow` retries without a time limit. Otherwise the client's timeout
        // applies.
        let unlimited = self.request.follow && self.failures > 0;
        if !error.is_retryable() || (!unlimited && since.elapsed() > options.timeout) {
            return Err(error);
        }
        self.failures += 1;
        tokio::time::sleep(options.retry.pause(self.failures)).await;
        Ok(())
    }
}

/// The error after the client has noticed that its cluster was replaced.
fn restored() -> Error {
    let text =
        "the cluster was restored or recovered, and its audit trail may end earlier: read it again";
    Error::of(Kind::FutureRevision, OPERATION, text)
}
