//! The rules of Meridian: those of the store and those of all features, without storage, consensus or transport.
//!
//! Start reading at [`meridian_store`]. Each feature has a crate below this one, such as `meridian_configuration`. This crate
//! has the order of their [checks], and the few rules that need several features. It also gives the other crates one path
//! for everything.
//!
//! Deliberately absent: I/O, async, clocks, randomness, environment variables, logging and the status codes
//! of transports. Time, ids and random numbers are passed in as data.

pub mod browse;
pub mod checks;
pub mod details;
pub mod pending;
pub mod restore;
pub mod versions;

pub use meridian_alert as alert;
pub use meridian_compliance as compliance;
pub use meridian_configuration::change;
pub use meridian_cost as cost;
pub use meridian_drift as drift;
pub use meridian_experiment as experiment;
pub use meridian_flag_edit as flag_edit;
pub use meridian_flag_import as flag_import;
pub use meridian_flag_usage as flag_usage;
pub use meridian_flags as flags;
pub use meridian_forecast as forecast;
pub use meridian_incident as incident;
pub use meridian_rollout as rollout;
pub use meridian_rotation as rotation;
pub use meridian_schema as schema;
pub use meridian_secret as secret;
pub use meridian_segment as segment;
pub use meridian_service_level as service_level;
pub use meridian_store::*;
pub use meridian_subject as subject;

/// Configuration: documents of applications, with content in layers, resolved for a target.
pub mod config {
    pub use meridian_configuration::answer::swaps;
    pub use meridian_configuration::{
        binding, exchange, explain, format, key, layer, manifest, merge, name, order, outcome,
        parts, paths, permissions, pointer, query, reader, reference, rejection, resolve, row,
        segment, source, spring_files, stop, validation, value, visibility,
    };
}
