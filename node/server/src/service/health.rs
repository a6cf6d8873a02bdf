//! The standard gRPC health service. The status is SERVING while this member can serve clients.
//!
//! Like `/readyz`, it follows the [blockers](meridian_member::writability) of writes, apart from a full store.

use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures::{Stream, StreamExt};
use meridian_data_plane::service::Answer;
use meridian_member::pipeline::Pipeline;
use meridian_member::writability;
use meridian_runtime::task;
use meridian_store_proto::health::health_check_response::ServingStatus;
use meridian_store_proto::health::{HealthCheckRequest, HealthCheckResponse, health_server};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio_stream::wrappers::WatchStream;
use tonic::{Request, Response, Status};

/// How often blockers are looked for while there are watches. A change of the leader counts at once.
const WATCH_INTERVAL: Duration = Duration::from_secs(1);

/// The health service. Known service names are the empty one (the member) and those of all gRPC services.
pub struct Health {
    pipeline: Arc<Pipeline>,
    /// The result that all open watches share.
    watched: Mutex<Weak<watch::Receiver<bool>>>,
}

impl Health {
    pub fn new(pipeline: Arc<Pipeline>) -> Self {
        Self { pipeline, watched: Mutex::default() }
    }

    /// Whether this member can serve. One task updates it until the last holder has left.
    fn shared_result(&self) -> Arc<watch::Receiver<bool>> {
        let mut watched = self.watched.lock();
        watched.upgrade().unwrap_or_else(|| {
            let (sender, receiver) = watch::channel(can_serve(&self.pipeline));
            task::spawn(publish(Arc::clone(&self.pipeline), sender));
            let receiver = Arc::new(receiver);
            *watched = Arc::downgrade(&receiver);
            receiver
        })
    }
}

async fn publish(pipeline: Arc<Pipeline>, result: watch::Sender<bool>) {
    let mut leadership = pipeline.replica.watch_state();
    loop {
        tokio::select! {
            () = result.closed() => return,
            Ok(()) = leadership.changed() => {}
            () = tokio::time::sleep(WATCH_INTERVAL) => {}
        }
        let now = can_serve(&pipeline);
        result.send_if_modified(|last| std::mem::replace(last, now) != now);
    }
}

fn is_known(service: &str) -> bool {
    service.is_empty()
        || meridian_store_proto::rpc::METHODS.iter().any(|method| method.service == service)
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

        let result = self.shared_result();
        let changes = WatchStream::new(watch::Receiver::clone(&result));
        let answers = changes.map(move |_| Ok(answer(*result.borrow())));
        Ok(Response::new(Box::pin(answers)))
    }
}

/// Whether this member can serve clients.
fn can_serve(pipeline: &Pipeline) -> bool {
    writability::blockers(pipeline).iter().all(|blocker| blocker.kind.keeps_clients())
}
