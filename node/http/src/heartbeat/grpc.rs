//! Heartbeats in gRPC over HTTP/2: empty messages, for clients that ask for them.
//!
//! A client pings a silent connection. Pings arrive one by one, so each wakes a thread of the member, and needs a read besides its
//! write. A heartbeat before the ping is due makes that unnecessary. If it is late or a proxy drops it, the client pings as before.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use axum::body::Body;
use http::Response;
use hyper::body::Bytes;

use super::timer::Beat;
use super::{HeartbeatBody, HeartbeatTimer, Route, Signal};

/// Not compressed, and of length zero.
const EMPTY_MESSAGE: Bytes = Bytes::from_static(&[0; 5]);

/// The heartbeats of one connection. Any data keeps a client from pinging, so only the stream that was active last sends them.
/// If that stream ends, the client pings until another one is active.
#[derive(Default)]
pub struct GrpcHeartbeats(OnceLock<Arc<Signal>>);

impl GrpcHeartbeats {
    /// Returns the function that adds heartbeats to a response. The first request of the connection sets their interval.
    pub fn for_response(
        &self,
        timer: &HeartbeatTimer,
        interval: Duration,
    ) -> impl FnOnce(Response<Body>) -> Response<Body> + use<> {
        let signal = Arc::clone(self.0.get_or_init(|| {
            let signal = Arc::new(Signal::default());
            timer.add(&(Arc::clone(&signal) as Arc<dyn Beat>), interval);
            signal
        }));

        move |response| {
            // A call that has failed at once must not have a body.
            if response.headers().contains_key("grpc-status") {
                return response;
            }
            let (route, text) = (Route::Polled(Arc::clone(&signal)), EMPTY_MESSAGE);
            response.map(|body| HeartbeatBody::wrap(body, text, route, signal))
        }
    }
}
