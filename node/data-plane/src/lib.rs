//! The part of the server that runs for every request of a program: connections, keys, leases and watches.
//!
//! ```text
//!   socket --> connection --> service::dispatch --> a service --> pipeline (write, read, watch)
//! ```
//!
//! This crate is always compiled with optimisation. `meridian-node` starts it, and adds the services and tasks that wait for people,
//! timers and other servers, which `cargo run --release` does not optimise.
//!
//! Generic and async functions are compiled in the crate that calls them. So `meridian-node` gets finished [`routes`] and boxed futures
//! from here, and not the types of the services.

pub mod connection;
pub mod routes;
pub mod service;

pub mod leases;
pub mod members;
