//! Tests of etcd's API and the ports of a member that has no features. It runs in this process, with real sockets.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::panic,
    reason = "a test fails by panicking"
)]

mod invalid_input;
mod kv;
mod locks;
mod maintenance;
mod overload;
mod own_files;
mod pipeline;

// The tests of the whole program share these.
#[allow(dead_code, reason = "these tests need only a part")]
mod requests;
#[allow(dead_code, reason = "these tests need only a part")]
mod test_member;

use meridian_server::feature::Features;

fn features() -> Features {
    Features::none()
}
