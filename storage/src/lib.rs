//! Storage: the write-ahead log, the state machine, history, snapshots and watches. Synchronous and independent of gRPC
//! and openraft.
//!
//! ```text
//!   record (encoded proposal)                      reads, watches
//!        |                                              ^
//!        v                                              |
//!     machine ---- publishes immutable roots ------> store (tenants, views, hubs)
//!        |
//!        | rows (versions, facts), in applied order
//!        v
//!     history ---- in the background ----> backend (files): can be rebuilt from the log
//!        |
//!        +------- snapshot (rows at one applied index, checksummed)
//!
//!     wal: log entries and votes; the only module on the commit path
//! ```
//!
//! Deliberately absent: a tokio runtime, sockets, and product features such as configuration or access control.

pub mod disk;
pub mod fault;
pub mod mutant;
pub mod random;
pub mod seal;
pub mod thread;
pub mod wal;

pub mod audit;
pub mod audit_log;
pub mod machine;
pub mod mvcc;
pub mod row;
pub mod store;

pub mod backend;
pub mod export;
pub mod history;
pub mod import;
pub mod snapshot;
pub mod stored_state;
pub mod watch;
