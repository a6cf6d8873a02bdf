//! Allocations per operation, without network, disk and replication.
//!
//! ```text
//! cargo bench -p meridian-benches --bench allocations
//! ```
//!
//! The numbers depend only on the code, not on the machine or its load. Allocations of other threads are not counted, such as
//! those of the thread that writes history.

#![allow(
    missing_docs,
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::print_stdout,
    reason = "a program that prints its measurements"
)]

#[allow(dead_code, reason = "the benchmark `hot_paths` uses all of it")]
mod hot_paths {
    pub mod store;
}

use allocation_counter::{AllocationInfo, measure};
use bytes::Bytes;
use hot_paths::store;
use meridian_domain::access::Principal;
use meridian_domain::answer::answer;
use meridian_domain::checks::CHECKS;
use meridian_domain::intent::Intent;
use meridian_domain::key::{KeyRange, Space};
use meridian_domain::kv::{Order, Range, RevisionBounds, Target};
use meridian_domain::plan::plan;
use meridian_domain::query;
use meridian_domain::query::Call;
use meridian_proto::record::proposal;
use store::{BATCH, Store};

fn print(name: &str, counted: AllocationInfo, operations: u64) {
    let each = |total: u64| total as f64 / operations as f64;
    println!("| {name} | {:.1} | {:.0} |", each(counted.count_total), each(counted.bytes_total));
}

fn main() {
    // `cargo test` only checks that it works.
    let is_measurement = std::env::args().any(|argument| argument == "--bench");
    let (keys, operations) = if is_measurement { (100_000, 10_000) } else { (1_000, 10 * BATCH) };
    println!("| operation | allocations | bytes allocated |\n|---|---|---|");
    let mut store = Store::with(keys);
    let view = store.machine.store().tenant_named("default").unwrap().view();
    for (name, compared) in [("put", false), ("compare and put", true)] {
        let intents: Vec<Intent> =
            (0..operations).map(|_| Intent::Txn(store::put(store.pick(), compared))).collect();
        let counted = measure(|| {
            for intent in intents {
                let plan =
                    plan(&CHECKS, Call::new(&view, &Principal::Anonymous, 1), intent).unwrap();
                drop(proposal::encode(&store::proposal(plan.command)));
            }
        });
        print(&format!("plan and encode a {name}"), counted, operations);

        let batches: Vec<Vec<Bytes>> =
            (0..operations / BATCH).map(|_| store.batch(compared)).collect();
        let counted = measure(|| batches.iter().for_each(|batch| store.apply(batch)));
        print(&format!("apply a {name}, in batches of {BATCH}"), counted, operations);
    }
    let counted = measure(|| {
        for n in 0..operations {
            let query = query::Range(Range {
                space: Space::RAW,
                range: KeyRange::single(store::key(n)),
                revision: 0,
                limit: 0,
                order: Order::Unordered,
                target: Target::Key,
                keys_only: false,
                count_only: false,
                bounds: RevisionBounds::default(),
                page_bytes: 0,
            });
            answer(Call::new(&view, &Principal::Anonymous, 1), &query).unwrap();
        }
    });
    print("read a key", counted, operations);
}
