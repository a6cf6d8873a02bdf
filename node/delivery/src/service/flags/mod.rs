//! Feature flags for existing clients: those of OpenFeature and flagd.
//!
//! ```text
//!   [`ofrep`]      OpenFeature Remote Evaluation Protocol 0.3      HTTP, JSON
//!   [`events`]     its stream of changes                           server-sent events
//!   [`public`]     both for the tokens that web pages contain
//!   [`explain`]    why a user gets a variant, for the web console  HTTP, JSON
//!   [`trial`]      the same for several users, also after a change HTTP, JSON
//!   [`connect`]    flagd.evaluation.v1 and v2, flagd.sync.v1       Connect, also over HTTP/1.1
//!   [`source`]     the same                                        gRPC; the protocol is in `meridian_flagd`
//!                        |
//!                  compiled definitions [`compiled`], with secrets [`secrets`], followed by [`feed`]
//! ```
//!
//! The definitions are the document `flags` of an application, resolved for a target. All clients need the permission
//! `evaluate` on it. Paths or a selector name the application and the environment; the ports for flags have defaults
//! for clients that can set neither.

pub mod compiled;
mod connect;
mod events;
mod explain;
mod feed;
mod ofrep;
mod public;
mod secrets;
mod source;
mod ticket;
mod trial;

use std::sync::Arc;

use axum::Router;
use meridian_data_plane::service::caller::HttpCallers;
use meridian_data_plane::service::dispatch::Grpc;
pub use meridian_document_http::placement::Placement;
use meridian_flagd::Source;

use self::compiled::CompiledSets;
pub use self::ofrep::Flags as Evaluations;
use crate::DeliveryState;

/// The beginnings of all paths. The first one leaves the selection of flags to the headers.
const PREFIXES: [&str; 3] = ["", "/flags/{application}", "/flags/{application}/{environment}"];

/// What all protocols use. Cheap to clone.
#[derive(Clone)]
pub struct Shared {
    delivery: DeliveryState,
    sets: Arc<CompiledSets>,
}

impl Shared {
    pub fn new(delivery: DeliveryState) -> Self {
        let sets = Arc::new(CompiledSets::new(
            Arc::clone(&delivery.pipeline),
            Arc::clone(&delivery.programs.flag_usage),
        ));
        Self { delivery, sets }
    }

    pub fn source(&self) -> Arc<dyn Source> {
        Arc::new(self.clone())
    }
}

/// The paths of all protocols over HTTP.
pub fn router(evaluations: Arc<Evaluations>, callers: HttpCallers, grpc: Grpc) -> Router {
    ofrep::router(evaluations).merge(connect::router(connect::Connect { callers, grpc }))
}
