//! Tests of a single member in this process, over real sockets: all services, the command line, the client crate, and
//! invalid input.
//!
//! Metrics belong to the process, and several members share this one. Tests of metrics therefore start their own
//! processes.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::panic,
    reason = "a test fails by panicking"
)]

mod access;
mod alerts;
mod analyses;
mod change_sets;
mod command_line;
mod compliance;
mod console;
mod controls;
mod costs;
mod delivery;
mod descriptions;
mod erasure;
mod experiments;
mod first_sdk;
mod flag_edits;
mod flag_rules;
mod flag_stops;
mod flagd;
mod flags;
mod followed_documents;
mod forecasts;
mod frozen_ramps;
mod hints;
mod http;
mod incidents;
mod instances;
mod key_pages;
mod key_puts;
mod key_versions;
mod large_directories;
mod layer_files;
mod limits;
mod live_values;
mod local_reads;
mod mistakes;
mod repeated_writes;
#[allow(dead_code, reason = "these tests need only a part")]
#[path = "../../../node/server/tests/store/requests.rs"]
mod requests;
mod rest;
mod rollouts;
mod rotation;
mod schedules;
mod sdk;
mod sdk_load;
mod second_sdk;
mod secrets;
mod segments;
mod service_levels;
mod sinks;
mod space;
mod steady_state;
mod swaps;
mod tenants;
#[path = "../../../node/server/tests/store/test_member.rs"]
mod test_member;
mod tls;
mod transfers;
mod unread;
mod vault;
mod written_back;

fn features() -> meridian_server::feature::Features {
    meridian_node::features(std::sync::Arc::default())
}
