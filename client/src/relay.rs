//! For programs that pass requests on to the members, such as `meridian agent`. Meridian only.
//!
//! Reads and watches of keys keep the messages of etcd's API, so that revisions, compactions and cancellations reach the other program
//! unchanged. See also [`Client::http_request`] and [`config::group`](crate::config::group).

use std::sync::Arc;

use meridian_api::etcdserverpb::kv_methods;
use meridian_api::etcdserverpb::watch_client::WatchClient;
pub use meridian_api::etcdserverpb::{RangeRequest, RangeResponse, WatchRequest, WatchResponse};
use meridian_api::rpc::Channel;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_stream::wrappers::ReceiverStream;
use tonic::metadata::MetadataValue;
use tonic::{Request, Streaming};

use crate::connect::{Call, Client, MOVED, Member};
use crate::error::{Error, Kind, Result};

/// The code of an agent whose credential the members reject.
pub const AGENT_CREDENTIAL: &str = "AGENT_CREDENTIAL";
/// The code of an agent that has values from its cache on disk, because no member has answered since its start.
pub const AGENT_CACHE: &str = "AGENT_CACHE";

/// How many requests of a watch stream wait to be sent.
const REQUESTS_MAX: usize = 16;

/// A stream of watches at one member. It does not resume: the program that has created the watches knows their revisions.
pub struct RelayedWatch {
    client: Client,
    member: Arc<Member>,
    generation: u64,
    opened_at: Instant,
    requests: mpsc::Sender<WatchRequest>,
    responses: Streaming<WatchResponse>,
}

impl Client {
    /// Reads keys.
    pub async fn relay_range(&self, request: RangeRequest) -> Result<RangeResponse> {
        self.relay_page(request, None).await
    }

    /// Reads keys. With `page_bytes`, the member ends the response when its keys and values have
    /// this size, and sets `more`.
    pub async fn relay_page(
        &self,
        request: RangeRequest,
        page_bytes: Option<usize>,
    ) -> Result<RangeResponse> {
        let call = Call::hedged_read("range").page_bytes(page_bytes);
        self.call(call, request, kv_methods::RANGE).await
    }

    /// Opens a stream of watches at a member that has a leader. `progress_interval_ms` replaces the member's interval of progress
    /// notifications.
    pub async fn relay_watch(&self, progress_interval_ms: Option<u64>) -> Result<RelayedWatch> {
        let send = |channel: Channel, mut request: Request<()>| {
            let metadata = request.metadata_mut();
            // The time limit is that of opening the stream.
            metadata.remove("grpc-timeout");
            metadata.insert("hasleader", MetadataValue::from_static("true"));
            if let Some(ms) = progress_interval_ms {
                metadata.insert("meridian-progress-interval-ms", MetadataValue::from(ms));
            }
            let (requests, outbound) = mpsc::channel::<WatchRequest>(REQUESTS_MAX);
            let request = request.map(|()| ReceiverStream::new(outbound));
            async move {
                let mut service = WatchClient::new(channel).max_decoding_message_size(usize::MAX);
                let opened = service.watch(request).await;
                opened.map(|opened| opened.map(|responses| (requests, responses)))
            }
        };
        let opened = self.call_with(Call::stream("watch"), (), send).await?;
        let (requests, responses) = opened.message;
        let (member, generation) = (opened.member, opened.generation);
        Ok(RelayedWatch {
            client: self.clone(),
            member,
            generation,
            opened_at: Instant::now(),
            requests,
            responses,
        })
    }
}

impl RelayedWatch {
    /// Sends requests that create and cancel watches.
    pub fn requests(&self) -> mpsc::Sender<WatchRequest> {
        self.requests.clone()
    }

    /// Returns the next response. An error is the end of the stream. Cancel-safe.
    pub async fn next(&mut self) -> Result<WatchResponse> {
        let ended = |text: &str| Error::of(Kind::Unavailable, "watch", text);
        let replaced = self.client.pool().epoch.changed_since(self.generation);
        let message = tokio::select! {
            message = self.responses.message() => message,
            () = replaced => return Err(ended("the cluster was restored or recovered")),
            () = self.client.pool().outranked(&self.member, self.opened_at) => {
                return Err(ended(MOVED));
            }
        };
        match message {
            Ok(response) => response.ok_or_else(|| ended("the member ended the watch stream")),
            Err(status) => {
                self.member.note_end_of_stream(&status);
                Err(Error::of_stream("watch", status, None))
            }
        }
    }
}
