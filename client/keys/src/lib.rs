//! A small client for Meridian and etcd: keys and their versions, transactions, watches, leases,
//! locks, elections, registrations and tenants. The feature `tls` adds endpoints with `https://`.
//!
//! The crate compiles a part of the source of `meridian-client`, so names and behaviour are the
//! same. A library below both crates would not do: `meridian-client` adds methods to [`Client`],
//! which Rust only allows in the crate of the type.

// `meridian-client` runs the tests and examples of the shared modules, and finds their unused code.
#![cfg(not(any(test, doctest)))]
#![allow(dead_code, unused_imports, unused_macros, rustdoc::broken_intra_doc_links)]

#[path = "../../src/connect/mod.rs"]
mod connect;
#[path = "../../src/connection_problem.rs"]
mod connection_problem;
#[path = "../../src/error.rs"]
mod error;
#[path = "../../src/locality.rs"]
mod locality;
#[path = "../../src/options.rs"]
mod options;
#[path = "../../src/request_count.rs"]
mod request_count;
#[path = "../../src/request_id.rs"]
mod request_id;
#[path = "../../src/restart.rs"]
mod restart;
#[path = "../../src/retry.rs"]
mod retry;
#[path = "../../src/time.rs"]
mod time;

#[path = "../../src/contender.rs"]
mod contender;
#[path = "../../src/election.rs"]
mod election;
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

pub use connect::Client;
pub use connect::GuardOptions;
pub use connection_problem::ConnectionProblem;
pub use election::{Election, Leadership, Observe};
pub use error::{Error, Kind, Result};
pub use keys::Keys;
pub use kv::{
    Compact, Compare, CompareNumber, CompareValue, Delete, DeleteResult, Get, Op, OpAnswer, Order,
    Pages, Put, PutResult, Range, RangeResult, SortBy, Swap, Txn, TxnAnswer, versions,
};
pub use lease::{Grant, KeepAlive, Lease, LeaseStatus};
pub use locality::Locality;
pub use lock::{Lock, LockBuilder};
pub use meridian_api::v1::{RestoreTenantRequest, SwapStep, TenantRow};
pub use meridian_core::kv::KeyValue;
pub use meridian_core::tenant::{Quota, Retention, Usage};
pub use options::{Login, Options, Prefer, Tls};
pub use registration::{Registration, RegistrationState};
pub use retry::Policy;
pub use tenant::{Shred, SwapProgress, Tenant, TenantPart, TenantSizes};
pub use watch::{
    Changes, Event, KeyBatch, KeyBatches, KeySnapshot, KeysStatus, LiveKeys, LiveKeysBuilder,
    ResetReason, Watch, WatchBuilder,
};
