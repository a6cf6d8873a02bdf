//! A small client for Meridian and etcd: keys and their versions, transactions, watches, leases,
//! locks, elections, registrations and tenants. The feature `tls` adds endpoints with `https://`.
//!
//! The crate compiles a part of the source of `meridian-client`, so names and behaviour are the
//! same. A library below both crates would not do: `meridian-client` adds methods to [`Client`],
//! which Rust only allows in the crate of the type.

// `meridian-client` runs the tests and examples of the shared modules. Five of them also have code
// that only its other features use.
#![cfg(not(any(test, doctest)))]
#![allow(rustdoc::broken_intra_doc_links)]

#[allow(dead_code, unused_imports, unused_macros)]
#[path = "../../src/connect/mod.rs"]
mod connect;
#[path = "../../src/connection_problem.rs"]
mod connection_problem;
#[allow(dead_code)]
#[path = "../../src/error.rs"]
mod error;
#[path = "../../src/locality.rs"]
mod locality;
#[path = "../../src/options.rs"]
mod options;
#[allow(dead_code)]
#[path = "../../src/request_count.rs"]
mod request_count;
#[path = "../../src/request_id.rs"]
mod request_id;
#[path = "../../src/restart.rs"]
mod restart;
#[allow(dead_code)]
#[path = "../../src/retry.rs"]
mod retry;
#[allow(dead_code)]
#[path = "../../src/time.rs"]
mod time;

#[path = "../../src/contender.rs"]
mod contender;
#[path = "../../src/election.rs"]
mod election;
#[path = "../../src/exports.rs"]
mod exports;
#[path = "../../src/keys.rs"]
mod keys;
#[path = "../../src/kv/mod.rs"]
mod kv;
#[path = "../../src/lease.rs"]
mod lease;
#[path = "../../src/lock.rs"]
mod lock;
#[path = "../../src/registration/mod.rs"]
mod registration;
#[path = "../../src/tenant.rs"]
mod tenant;
#[path = "../../src/watch/mod.rs"]
mod watch;

#[cfg_attr(feature = "tls", path = "../../src/tls/mod.rs")]
#[cfg_attr(not(feature = "tls"), path = "without_tls.rs")]
mod tls;

pub use exports::*;
