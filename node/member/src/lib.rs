//! The parts of a running member that all its services use.
//!
//! ```text
//!   request -> authn (who calls) -> pipeline (write, read) -> raft, storage
//!                                     |
//!                                     +-- admission (rate limits, quotas, order of tenants)
//!                                     +-- keyring, sealing (encryption)
//!                                     +-- journal (audit records without a log entry)
//! ```
//!
//! [`logins`] and [`host_records`] each have a type that borrows the pipeline and adds operations to it.
//! Features do the same in their own crates, on which this one does not depend.
//!
//! Start reading at [`pipeline`]. Only [`status`] knows status codes. Settings are read once, in [`settings`], and passed.
//!
//! Deliberately absent: sockets, services and background tasks (`meridian-data-plane`, `meridian-node`).

pub mod admission;
pub mod authn;
pub mod context;
pub mod epoch;
pub mod journal;
pub mod keyring;
pub mod named_tenant;
pub mod old_versions;
pub mod pipeline;
pub mod request;
pub mod sealing;
pub mod shortage;
pub mod stale;
pub mod status;
pub mod writability;

pub mod cluster_halt;
pub mod host_records;
pub mod journal_closing;
pub mod logins;
pub mod people;
mod tasks;

pub mod activity;
pub mod growth;
pub mod metering;
pub mod survey;

pub mod directory;
pub mod host;
pub mod metrics;
pub mod settings;
pub mod shared_settings;
pub mod shares;
pub mod telemetry;
pub mod threads;
pub mod tls;
pub mod turns;
pub mod version;

pub use meridian_tasks::jobs;
