//! The services that programs use all the time, and the choice of the service for a request.
//!
//! [`dispatch`] sends a request to gRPC or HTTP, counts calls, and replaces error texts of the gRPC library by those of etcd.
//! [`gate`] refuses requests under overload.
//! [`pages`] decides which web pages may use this member. [`gateway`] converts JSON requests for the services of etcd.
//!
//! A service converts messages to intents and reads, and results to messages: [`etcd`] has those for keys, leases and watches.

pub mod caller;
mod cut_off;
pub mod dispatch;
pub mod flags_port;
pub mod gate;
pub mod gateway;
pub mod gzip;
pub mod heartbeat;
pub mod leader;
pub mod logins;
pub mod pages;
pub mod plain_http;
mod probe;

pub mod etcd;

use meridian_member::status::Failure;
use meridian_store::limits;
use tonic::Response;

/// What a method of a gRPC service returns.
pub type Answer<T> = Result<Response<T>, Failure>;

/// Maximum size of a message of the REST API, in bytes.
pub const MESSAGE_BYTES_MAX: usize = limits::REQUEST_BYTES_DEFAULT + limits::REQUEST_OVERHEAD_BYTES;

/// Maximum size of a sent message, in bytes: the maximum of the length field.
pub const ANSWER_BYTES_MAX: usize = i32::MAX as usize;
