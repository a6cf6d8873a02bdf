//! The standard gRPC health service. The status is SERVING while this member can serve clients.
//!
//! Like `/readyz`, it follows the [blockers](meridian_member::writability) of writes, apart from a full store.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures::{Stream, StreamExt};
use meridian_data_plane::service::Answer;
use meridian_member::pipeline::Pipeline;
use meridian_member::writability;
use meridian_proto::health::health_check_response::ServingStatus;
use meridian_proto::health::health_server;
use meridian_proto::health::{HealthCheckRequest, HealthCheckResponse};
use tokio_stream::wrappers::WatchStream;
use tonic::{Request, Response, Status};

/// How often a watch looks for blockers. It notices a change of the leader at once.
const WATCH_INTERVAL: Duration = Duration::from_secs(1);

/// The health service. Known service names are the empty one (the member) and those of all gRPC services.
pub struct Health {
    pipeline: Arc<Pipeline>,
}

impl Health {
    pub fn new(pipeline: Arc<Pipeline>) -> Self {
        Self { pipeline }
    }
}

fn is_known(service: &str) -> bool {
    service.is_empty()
        || meridian_proto::rpc::METHODS.iter().any(|method| method.service == service)
}

fn answer(is_serving: bool) -> HealthCheckResponse {
    let status = if is_serving { ServingStatus::Serving } else { ServingStatus::NotServing };
    HealthCheckResponse { status: status.into() }
}

#[meridian_macros::async_service]
impl health_server::Health for Health {
    async fn check(&self, request: Request<HealthCheckRequest>) -> Answer<HealthCheckResponse> {
        if !is_known(&request.get_ref().service) {
            return Err(Status::not_found("unknown service").into());
        }
        Ok(Response::new(answer(can_serve(&self.pipeline))))
    }

    type WatchStream = Pin<Box<dyn Stream<Item = Result<HealthCheckResponse, Status>> + Send>>;

    async fn watch(&self, request: Request<HealthCheckRequest>) -> Answer<Self::WatchStream> {
        if !is_known(&request.get_ref().service) {
            let unknown = HealthCheckResponse { status: ServingStatus::ServiceUnknown.into() };
            let answers =
                futures::stream::once(async move { Ok(unknown) }).chain(futures::stream::pending());
            return Ok(Response::new(Box::pin(answers)));
        }
        let mut last = None;
        let leadership = WatchStream::new(self.pipeline.replica.watch_state()).map(drop);
        let ticks = futures::stream::repeat(()).then(|()| tokio::time::sleep(WATCH_INTERVAL));
        let pipeline = Arc::clone(&self.pipeline);
        let answers = futures::stream::select(leadership, ticks).filter_map(move |()| {
            let now = can_serve(&pipeline);
            let changed = (last != Some(now)).then(|| Ok(answer(now)));
            last = Some(now);
            futures::future::ready(changed)
        });
        Ok(Response::new(Box::pin(answers)))
    }
}

/// Whether this member can serve clients.
fn can_serve(pipeline: &Pipeline) -> bool {
    writability::blockers(pipeline).iter().all(|blocker| blocker.kind.keeps_clients())
}
