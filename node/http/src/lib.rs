//! HTTP connections with clients.
//!
//! Every request passes through hyper, whose generic code is compiled in the crate that calls it. This crate is small enough to be
//! fully optimised in every release build, and it has one type for all streams, so that hyper is compiled once.

mod byte_stream;
mod caller;
mod connection;
mod grpc;
mod header;
mod heartbeat;
mod joined;
mod lookup;
mod requests;
mod response;

/// The body of responses.
pub use axum::body::Body;

pub use self::byte_stream::ByteStream;
pub use self::caller::{Caller, watch_caller};
pub use self::connection::{FIRST_BYTE_TIMEOUT, Respond, serve};
pub use self::heartbeat::interval::{
    HEARTBEAT_HEADER, HEARTBEAT_INTERVAL, confirm_heartbeat, requested_heartbeat,
};
pub use self::heartbeat::{Heartbeat, HeartbeatTimer};
pub use self::lookup::find_header;
pub use self::requests::move_to_own_task;
pub use self::response::with_media_type;
