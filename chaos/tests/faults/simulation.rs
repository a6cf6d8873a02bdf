//! Tests with the simulator: seeds that once failed, some more seeds, and the guarantee that a seed gives the same run
//! in every process. The full test is `chaos simulate --kept --seeds 300`.
//!
//! The first of these tests builds the simulator (see `chaos/src/simulate.rs`), so they run only on request: `cargo
//! test --workspace --test faults simulation -- --ignored`. `.ci/release` does this.

use std::process::Command;

use chaos::simulate::Build;

/// The number of seeds in addition to those that once failed.
const SEEDS: u64 = 20;

/// Runs the simulator and returns its output. Panics if a seed failed.
fn simulator(arguments: &str) -> String {
    let program = Build::default().run().expect("the simulator builds");
    // Errors are frequent in simulated members, and backtraces would take most of the time.
    let output = Command::new(program)
        .args(arguments.split(' '))
        .env("RUST_BACKTRACE", "0")
        .output()
        .expect("the simulator runs");
    let output_text = String::from_utf8_lossy(&output.stdout).into_owned();
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{output_text}\n{errors}");
    output_text
}

#[test]
#[ignore = "builds the simulator first"]
fn seeds_that_once_failed_and_new_ones_pass() {
    let output = simulator(&format!("simulate --kept --seeds {SEEDS}"));
    let summary = output.lines().find(|line| line.contains(" seeds in "));
    let (before, _) = summary.unwrap().split_once(" passed").unwrap();
    let passed: u64 = before.rsplit(' ').next().unwrap().parse().unwrap();
    // Some seeds may be invalid, but not many.
    assert!(passed >= SEEDS * 9 / 10, "{output}");
}

#[test]
#[ignore = "builds the simulator first"]
fn a_seed_gives_the_same_trace_in_every_process() {
    let run = || {
        let output = simulator("simulate --seeds 4 --from 7 --hashes");
        let mut lines: Vec<String> = output.lines().map(str::to_owned).collect();
        lines.sort();
        lines
    };
    let (first, second) = (run(), run());
    assert_eq!(first.len(), 4, "{first:?}");
    assert_eq!(first, second);
}
