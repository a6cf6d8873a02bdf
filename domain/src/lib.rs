//! The domain rules of Meridian, without storage, consensus or transport.
//!
//! The store knows only versioned keys and guarded transactions; everything else compiles to them:
//!
//! ```text
//! Intent --plan(view, principal, intent)--> Plan | Rejection               pure, on the member that receives the request
//! Plan   --log, quorum, apply-->            Receipt (Changes @ revision)   in `storage`, on every member
//! Read   --answer(view, principal, read)--> Answer | Rejection             pure, on the member that receives the request
//! ```
//!
//! The rules are in crates below this one: shared types in `meridian_core`, access control in `meridian_access`, the
//! audit trail in `meridian_audit`, schemas in `meridian_schema`, and each feature in its own crate, such as
//! `meridian_configuration`. This crate has the requests for keys, leases, tenants and the cluster, and the order of the
//! checks of all requests. It also gives the other crates one path for everything.
//!
//! Deliberately absent: I/O, async, clocks, randomness, environment variables, logging and the status codes
//! of transports. Time, ids and random numbers are passed in as data.

pub mod access;
pub mod browse;
pub mod intent;
pub mod pending;
pub mod query;
pub mod replacement;
pub mod restore;
pub mod versions;

pub mod answer;
pub mod plan;

pub use meridian_alert as alert;
pub use meridian_audit as audit;
pub use meridian_backup as backup;
pub use meridian_compliance as compliance;
pub use meridian_configuration::change;
pub use meridian_core::delta;
pub use meridian_core::shell;
pub use meridian_core::{
    actor, changes, codec, command, epoch, hex, host, key, level, limits, name, rejection,
    rejections, reserve, revision, stamp, swap, tenant, text, time, txn, view, words,
};
pub use meridian_cost as cost;
pub use meridian_drift as drift;
pub use meridian_encryption as encryption;
pub use meridian_experiment as experiment;
pub use meridian_flag_edit as flag_edit;
pub use meridian_flag_import as flag_import;
pub use meridian_flag_usage as flag_usage;
pub use meridian_flags as flags;
pub use meridian_forecast as forecast;
pub use meridian_incident as incident;
pub use meridian_placement as placement;
pub use meridian_rollout as rollout;
pub use meridian_rotation as rotation;
pub use meridian_schema as schema;
pub use meridian_secret as secret;
pub use meridian_segment as segment;
pub use meridian_service_level as service_level;
pub use meridian_subject as subject;

/// Raw keys with etcd's semantics, and the checks of requests for them.
pub mod kv {
    pub use meridian_core::kv::*;
    pub use meridian_core::read;
    pub use meridian_core::txn::{check, compare};
}

/// Configuration: documents of applications, with content in layers, resolved for a target.
pub mod config {
    pub use meridian_configuration::answer::swaps;
    pub use meridian_configuration::{
        binding, exchange, explain, format, key, layer, manifest, merge, name, order, outcome,
        parts, paths, pointer, query, reader, reference, rejection, resolve, row, segment, source,
        spring_files, stop, validation, value, visibility,
    };
}
