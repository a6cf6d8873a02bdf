//! Meridian's own API, for everything that etcd's API does not cover.

pub use meridian_store_proto::api::*;

pub mod alert;
pub mod change;
pub mod compliance;
pub mod config;
pub mod cost;
pub mod description;
pub mod drift;
pub mod effect;
pub mod experiment;
pub mod flag;
pub mod flag_usage;
pub mod forecast;
pub mod incident;
pub mod instance;
pub mod rollout;
pub mod rotation;
pub mod run;
pub mod schema;
pub mod search;
pub mod secret;
pub mod segment;
pub mod service_level;
pub mod subject;
pub mod tenant_transfer;
pub mod transfer;
