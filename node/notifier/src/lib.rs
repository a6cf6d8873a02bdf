//! Services outside of the cluster: where they are, and requests to them.
//!
//! ```text
//!   settings     [[endpoints]]: where requests may go. A document names an endpoint, and never contains a URL
//!   targets      the systems whose credentials may be rotated
//!   client       one request over HTTP, without redirects, with limits for time and size
//!   prometheus   the result of an instant query, and when it is no answer
//!   webhook      signed requests (Standard Webhooks)
//! ```
//!
//! Only operators of the members decide where requests go. Otherwise a tenant could reach hosts that only the cluster can
//! reach. URLs may contain credentials, so errors name only the host and the port.
//!
//! Deliberately absent: retries. The callers store what is due before they send it.

pub mod address;
pub mod client;
pub mod prometheus;
pub mod secret_file;
pub mod settings;
pub mod targets;
pub mod tls;
pub mod url;
pub mod webhook;

mod failure;

pub use self::client::Client;
pub use self::failure::Failure;
pub use self::settings::Endpoint;
