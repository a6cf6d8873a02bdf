//! The transport between members, below openraft and for all other requests between members.
//!
//! ```text
//! send (openraft's requests)  propose  read_index  membership  digest
//!        \                        |        |          |        /
//!         +------------------- lanes: one connection per purpose
//!                                 | route: directly, or in a tunnel through a voter
//!                                 | dial: TCP, TLS, hello
//!  ~~~~~~~~~~~~~~~~~~~~~~~~~~~~~~~|~~~~~~~~~~~~~~~~~~~~~~~~~~~~~~~~~
//!                     replica::receive: TCP, TLS, hello
//!                     replica::serve: handles the requests
//! ```
//!
//! Frames have checksums, requests have numbers and deadlines. Deliberately absent: gRPC between members. Heartbeats,
//! entries and snapshots need connections that share nothing, and each task must be able to write its own frames.

pub mod frame;
pub mod progress;
pub mod tls;
pub mod traffic;

pub mod connection;
pub mod dial;
pub mod lanes;
pub mod renewal;
pub mod round_trip;
pub mod standby;

pub(crate) mod probe;
pub(crate) mod route;
pub(crate) mod tunnel;

mod announcements;
pub mod pipeline;
pub mod relay;
pub mod send;
