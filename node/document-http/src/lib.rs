//! Effective documents in HTTP: responses with one document, and server-sent events.
//!
//! ```text
//!   member    gRPC services --+
//!                             +--> response, events --> programs
//!   agent     memory, cache --+
//! ```
//!
//! Members and agents use this crate, so that a program gets the same answer from both. It has no sockets and no access rules.

pub mod event_id;
pub mod events;
pub mod media;
pub mod placement;
pub mod response;
pub mod sdk;
