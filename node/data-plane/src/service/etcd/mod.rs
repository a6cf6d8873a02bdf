//! The gRPC services of etcd, one file each. Semantics, error texts and status codes match etcd.

pub mod alarms;
pub mod auth;
mod batches;
pub mod cluster;
pub mod election;
pub mod kv;
pub mod lease;
pub mod lock;
pub mod lock_queue;
pub mod maintenance;
pub mod notifier;
pub mod range_stream;
mod snapshot;
pub mod watch;
