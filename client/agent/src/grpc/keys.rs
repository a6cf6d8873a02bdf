//! etcd's methods Range and Watch.

use std::sync::Arc;

use futures::StreamExt as _;
use futures::stream::BoxStream;
use meridian_proto::etcdserverpb::watch_server::Watch;
use meridian_proto::etcdserverpb::{RangeRequest, RangeResponse, WatchRequest, WatchResponse};
use tonic::metadata::MetadataValue;
use tonic::{Request, Response, Status, Streaming};

use crate::answer::status;
use crate::keys::progress_interval_ms;
use crate::router::Router;

/// Whether a method belongs to those that change keys.
pub(super) fn is_write(path: &str) -> bool {
    let services = ["/etcdserverpb.KV/", "/etcdserverpb.Lease/", "/v3lockpb.", "/v3electionpb."];
    let is_of_keys = services.iter().any(|service| path.starts_with(service));
    is_of_keys && !path.starts_with("/etcdserverpb.KV/Range")
}

pub(super) async fn range(
    router: &Router,
    request: Request<RangeRequest>,
) -> Result<Response<RangeResponse>, Status> {
    let (metadata, _, request) = request.into_parts();
    let (found, source) = router.keys.range(metadata.as_ref(), request).await?;
    let mut response = Response::new(found);
    response.metadata_mut().insert("meridian-source", MetadataValue::from_static(source));
    Ok(response)
}

pub(super) struct Watches(pub(super) Arc<Router>);

#[tonic::async_trait]
impl Watch for Watches {
    type WatchStream = BoxStream<'static, Result<WatchResponse, Status>>;

    async fn watch(
        &self,
        request: Request<Streaming<WatchRequest>>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        let permit = self.0.stream_permit().map_err(|problem| status(&problem))?;
        let interval_ms = progress_interval_ms(request.metadata().as_ref());
        let watch = self.0.keys.watch(requests(request.into_inner()), interval_ms, permit).await?;
        Ok(Response::new(watch.into_stream()))
    }
}

/// The requests up to the first one that cannot be read.
fn requests(received: Streaming<WatchRequest>) -> BoxStream<'static, WatchRequest> {
    let requests = futures::stream::unfold(received, |mut received| async move {
        let request = received.message().await.ok()??;
        Some((request, received))
    });
    requests.boxed()
}
