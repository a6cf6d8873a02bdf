//! The stream of watches of one program, passed on to a member.
//!
//! Each creation is checked before it is passed on. Clients assign the answers to their creations by order, so a refusal waits until
//! the member has answered all earlier ones.

use futures::StreamExt as _;
use futures::stream::BoxStream;
use meridian_client::relay::RelayedWatch;
use meridian_proto::etcdserverpb::watch_request::RequestUnion;
use meridian_proto::etcdserverpb::{WatchRequest, WatchResponse};
use tokio::sync::OwnedSemaphorePermit;
use tokio::sync::mpsc::{OwnedPermit, Sender};
use tonic::Status;

use super::failure;
use super::prefixes::Prefixes;
use crate::answer::Problem;

pub struct KeyWatch {
    upstream: RelayedWatch,
    /// Never ends: the watches stay after the last request.
    requests: BoxStream<'static, WatchRequest>,
    prefixes: Prefixes,
    /// The number of creations that the member has not answered yet.
    unanswered: usize,
    /// A creation that is refused. No further requests are read meanwhile.
    refused: Option<Problem>,
    _permit: OwnedSemaphorePermit,
}

/// Checks the keys of a request that creates a watch. Returns whether it is one.
pub fn check(prefixes: &Prefixes, request: &WatchRequest) -> Result<bool, Problem> {
    let Some(RequestUnion::CreateRequest(create)) = &request.request_union else {
        return Ok(false);
    };
    prefixes.find(&create.key, &create.range_end).map(|_| true)
}

/// Waits for a request, and for room to pass it on. Cancel-safe.
async fn next_request(
    upstream: Sender<WatchRequest>,
    requests: &mut BoxStream<'static, WatchRequest>,
) -> Option<(OwnedPermit<WatchRequest>, WatchRequest)> {
    let room = upstream.reserve_owned().await.ok()?;
    let request = requests.next().await?;
    Some((room, request))
}

/// The response to a refused creation, in the form of etcd.
fn refusal(problem: &Problem) -> WatchResponse {
    WatchResponse {
        watch_id: -1,
        created: true,
        canceled: true,
        cancel_reason: format!("rpc error: code = PermissionDenied desc = {}", problem.text()),
        ..WatchResponse::default()
    }
}

impl KeyWatch {
    pub fn new(
        upstream: RelayedWatch,
        requests: BoxStream<'static, WatchRequest>,
        prefixes: Prefixes,
        permit: OwnedSemaphorePermit,
    ) -> Self {
        let requests = requests.chain(futures::stream::pending()).boxed();
        Self { upstream, requests, prefixes, unanswered: 0, refused: None, _permit: permit }
    }

    /// The responses. The last item is the reason why the stream has ended.
    pub fn into_stream(self) -> BoxStream<'static, Result<WatchResponse, Status>> {
        let responses = futures::stream::unfold(Some(self), |watch: Option<Self>| async move {
            let mut watch = watch?;
            let next = watch.next_response().await;
            let rest = next.is_ok().then_some(watch);
            Some((next, rest))
        });
        responses.boxed()
    }

    async fn next_response(&mut self) -> Result<WatchResponse, Status> {
        let response = loop {
            if self.unanswered == 0
                && let Some(problem) = self.refused.take()
            {
                return Ok(refusal(&problem));
            }
            let (sender, is_reading) = (self.upstream.requests(), self.refused.is_none());
            let (room, request) = tokio::select! {
                response = self.upstream.next() => break response,
                Some(next) = next_request(sender, &mut self.requests), if is_reading => next,
            };
            match check(&self.prefixes, &request) {
                Ok(is_creation) => {
                    self.unanswered += usize::from(is_creation);
                    room.send(request);
                }
                Err(problem) => self.refused = Some(problem),
            }
        };
        let response = response.map_err(|error| failure(&error))?;
        self.unanswered = self.unanswered.saturating_sub(usize::from(response.created));
        if response.canceled && response.cancel_reason.contains("Unauthenticated") {
            // The program would suspect its own token. Its next stream has the agent's new one, or the reason.
            return Err(Status::unavailable("meridian agent: the token of its stream has ended"));
        }
        Ok(response)
    }
}
