//! The rules of the store: keys, leases, tenants, access control and the cluster. It knows no feature.
//!
//! The store has only versioned keys and guarded transactions, and everything else compiles to them:
//!
//! ```text
//! Intent --plan(checks, call, intent)--> Plan | Rejection               pure, on the member that receives the request
//! Plan   --log, quorum, apply-->         Receipt (Changes @ revision)   in `storage`, on every member
//! Read   --answer(call, read)-->         Answer | Rejection             pure, on the member that receives the request
//! ```
//!
//! A feature adds its own reads and writes ([`query::Read`], [`intent::FeatureWrite`]), and can inspect those of others
//! ([`plan::Checks`]). This crate also gives one path to the small crates below it.
//!
//! Deliberately absent: I/O, async, clocks, randomness, environment variables, logging and the status codes
//! of transports. Time, ids and random numbers are passed in as data.

pub mod access;
pub mod details;
pub mod halt;
pub mod intent;
pub mod overdue;
pub mod query;
pub mod replacement;
pub mod usage;

pub mod answer;
pub mod plan;

pub use meridian_audit as audit;
pub use meridian_backup as backup;
pub use meridian_core::{
    actor, changes, codec, command, delta, epoch, hex, host, key, level, limits, name, rejection,
    rejections, requirement, reserve, revision, shell, stamp, swap, tenant, tenant_keys, text,
    time, txn, view, words,
};
pub use meridian_encryption as encryption;
pub use meridian_placement as placement;

/// Raw keys with etcd's semantics, and the checks of requests for them.
pub mod kv {
    pub use meridian_core::kv::*;
    pub use meridian_core::read;
    pub use meridian_core::txn::{check, compare};
}
