//! Tests of a cluster with real sockets and real logs.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::indexing_slicing,
    missing_docs,
    reason = "tests"
)]

mod agreement;
mod audit_parts;
mod blocked_entries;
mod clocks;
mod dead_connections;
mod digest;
mod disk;
mod distance;
mod full_disk;
mod harness;
mod membership;
mod peer_requests;
mod recovery;
mod slow_disk;
mod tls;
mod transfer;
mod votes;
