//! The services that programs use all the time, and the choice of the service for a request.
//!
//! [`dispatch`] sends a request to gRPC or HTTP, counts calls, and replaces error texts of the gRPC library by those of etcd.
//! [`gate`] refuses requests under overload.
//! [`pages`] decides which web pages may use this member. [`gateway`] and [`rest`] convert JSON requests for all gRPC services.
//!
//! A service converts messages to intents and reads, and results to messages: [`etcd`] for keys, leases and watches, [`config`] and
//! [`audience`] for documents, [`spring`] for Spring Cloud Config, [`flags`] for OpenFeature and flagd, [`instances`] for reports.

pub mod caller;
mod cut_off;
pub mod dispatch;
pub mod gate;
pub mod gateway;
pub mod gzip;
mod heartbeat;
pub mod leader;
pub mod logins;
pub mod pages;
mod probe;
pub mod rest;

pub mod audience;
pub mod config;
pub mod etcd;
pub mod events;
pub mod flags;
pub mod instances;
pub mod keys;
pub mod spring;

use meridian_domain::limits;
use meridian_member::status::Failure;
use tonic::Response;

/// What a method of a gRPC service returns.
pub type Answer<T> = Result<Response<T>, Failure>;

/// Maximum size of a message of the REST API, in bytes.
pub const MESSAGE_BYTES_MAX: usize = limits::REQUEST_BYTES_DEFAULT + limits::REQUEST_OVERHEAD_BYTES;

/// Maximum size of a sent message, in bytes: the maximum of the length field.
pub const ANSWER_BYTES_MAX: usize = i32::MAX as usize;
