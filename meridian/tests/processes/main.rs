//! Tests of real processes of the program, through sockets, files and signals.
//!
//! All of these tests are one binary, because each binary links the whole server. Each test starts its own members with
//! their own ports and directories. No test measures time: timeouts are long enough for a slow machine.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::panic,
    reason = "a test fails by panicking"
)]

mod audit;
mod cluster;
mod configuration;
mod controls;
mod dev;
mod differential;
mod emergencies;
mod encryption;
mod first_day;
mod healing;
mod hosts;
mod live;
mod long_computations;
mod pending_alerts;
mod preloaded;
mod production;
mod quickstart;
mod rotation;

use std::os::unix::fs::DirBuilderExt as _;

/// A variable for every server. A new member writes the first file of its log before it is ready, and the default size takes
/// seconds on a busy disk.
pub const SMALL_LOG: (&str, &str) = ("MERIDIAN_WAL_SEGMENT_BYTES", "4194304");

/// Lets a new member found its cluster at once. Otherwise it first listens for an existing one, for
/// two election timeouts.
pub fn permit_founding(data_dir: &std::path::Path) {
    std::fs::DirBuilder::new().recursive(true).mode(0o700).create(data_dir).unwrap();
    std::fs::write(data_dir.join("found-cluster"), "").unwrap();
}
