//! The fuzz targets: one function for each parser of data from the network or from disk.
//!
//! ```text
//!   ../fuzz/fuzz_targets/<name>.rs  cargo fuzz: instrumented                             \
//!                                                                                        > TARGETS, the same functions
//!   tests/short_fuzz.rs             cargo test: the corpus, and mutations from a seed   /
//!   ../fuzz/corpus/<name>/          initial inputs, and inputs that once failed
//! ```
//!
//! A target accepts any bytes. A panic is a bug in the tested code or in the target. The targets also assert properties
//! of accepted input: `decode` and `encode` are inverses, a second read has the same result, and changed data is
//! rejected.
//!
//! With checksums, every mutation would be rejected immediately. Where they exist, a bit of the input therefore selects
//! whether they are recalculated after the mutation, so that the code behind them is tested as well.
//!
//! Targets use no sockets, clocks or files of the machine.

#![allow(
    clippy::pedantic,
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::indexing_slicing,
    reason = "a target fails by panicking"
)]

use std::path::Path;

use meridian_storage::disk::{Disk, FaultyDisk};

pub mod journal;
pub mod log;
pub mod log_damage;

pub mod history;
pub mod import;
pub mod snapshot;

pub mod machine;
pub mod record;

pub mod authority;
pub mod gateway;
pub mod peer;
pub mod wire;

pub mod alert;
pub mod audit;
pub mod certificate;
pub mod keyring;
pub mod keys;
pub mod settings;
pub mod transaction;
pub mod watch;

/// A function that accepts any bytes.
pub type Target = fn(&[u8]);

/// All targets, by the name of their file in `fuzz_targets/` and their directory in `corpus/`.
pub const TARGETS: &[(&str, Target)] = &[
    ("log_recovery", log::recovery),
    ("log_repair", log::repair),
    ("log_manifest", log::manifest),
    ("log_damage", log_damage::damage),
    ("audit_journal", journal::journal),
    ("history_rows", history::rows),
    ("history_store", history::store),
    ("history_files", history::files),
    ("snapshot", snapshot::file),
    ("snapshot_stream", snapshot::stream),
    ("import_etcd", import::etcd),
    ("records", record::records),
    ("access_documents", record::documents),
    ("machine", machine::machine),
    ("peer_frames", peer::frames),
    ("etcd_requests", wire::etcd),
    ("access_requests", wire::access),
    ("gateway_json", gateway::json),
    ("authority", authority::authority),
    ("watch_requests", watch::requests),
    ("watch_program", watch::program),
    ("settings", settings::settings),
    ("keys", keys::keys),
    ("keyring", keyring::keyring),
    ("alerts", alert::alerts),
    ("audit_notes", audit::notes),
    ("audit_proofs", audit::proofs),
    ("transaction_syntax", transaction::syntax),
    ("certificates", certificate::certificate),
    ("web_tokens", certificate::web_token),
];

/// Writes a file to a simulated disk and flushes it. The file is filled with zeros up to `size`.
fn put(disk: &FaultyDisk, path: &Path, content: &[u8], size: usize) {
    let dir = path.parent().expect("a file in a directory");
    disk.create_dir_all(dir).expect("a directory");
    let file = disk.create(path).expect("a new file");
    file.write_at(content, 0).expect("written");
    file.truncate(size.max(content.len()) as u64).expect("extended");
    file.sync_all().expect("flushed");
    disk.sync_dir(dir).expect("flushed");
}

/// Splits the first byte, a set of flags, from the remaining input.
fn switches(data: &[u8]) -> (u8, &[u8]) {
    match data.split_first() {
        Some((first, rest)) => (*first, rest),
        None => (0, data),
    }
}
