//! Meridian's own API, for everything that etcd's API does not cover.

pub use meridian_api::SEGMENT_CHUNKS_MAX;
pub use meridian_store_proto::api::*;

pub mod change;
pub mod config;
pub mod description;
pub mod effect;
pub mod flag;
pub mod instance;
pub mod rollout;
pub mod schema;
pub mod search;
pub mod transfer;
