//! Tests of the client that need no member of Meridian.
//!
//! `allocations.rs` is a binary of its own, because it replaces the global allocator.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::indexing_slicing,
    reason = "a test fails by panicking"
)]

mod at_most_once;
mod audit_file;
mod cluster;
mod etcd;
mod slow_answers;
