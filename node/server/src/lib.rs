//! A member of the store: its start, its background tasks, and the services that are not part of [`meridian_data_plane`].
//!
//! ```text
//!   socket -> data plane, other services -> pipeline (write, read, watch) -> raft, storage
//!                                              ^    |
//!   background (the leader's own writes) ------+    +-- authn (authentication)
//!   leader (the rounds of the tasks that only the leader has)
//!   audit (signing keys, checkpoints and sinks of the audit trail)
//!   backup (archives the log and full backups)
//!   production (finds what a cluster still needs for production)
//! ```
//!
//! Start reading at [`meridian_member::pipeline`]. [`run`] starts and stops all parts. This crate depends on no feature:
//! they add their parts through [`feature`], and take part in requests of the store through [`hooks`].
//!
//! Deliberately absent: the meaning of requests (`domain`), storage (`storage`) and replication (`raft`).

pub mod audit;
pub mod background;
pub mod backup;
pub mod feature;
pub mod hooks;
pub mod leader;
pub mod production;
pub mod run;
pub mod service;
