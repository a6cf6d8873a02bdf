//! Runs the sequences of many seeds, and reports those that violate a property.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering};

use crate::member::Member;
use crate::reach::Reached;
use crate::shrink::shrink;
use crate::{script, session, stories};

/// The number of sequences at the same time. They often wait for the leader.
pub const PARALLEL: usize = 12;

/// Runs sequences and returns what they have reached. Panics with a shrunk script for each rule that was violated.
pub fn search(member: &Member, seeds: Range<u64>) -> Reached {
    let seeds: Vec<u64> = seeds.collect();
    let outcomes = in_parallel(&seeds, |seed| {
        let outcome = session::run(member, |session| stories::play(session, *seed));
        if let Ok(folder) = std::env::var("MODEL_KEEP") {
            std::fs::write(format!("{folder}/{seed}.txt"), script::print(&outcome.steps)).unwrap();
        }
        if let Some(violation) = &outcome.violation {
            println!("seed {seed}, step {}: {violation}", outcome.steps.len());
        }
        outcome
    });
    let (mut reached, mut failures) = (Reached::default(), BTreeMap::new());
    for (seed, mut outcome) in seeds.into_iter().zip(outcomes) {
        reached.add(std::mem::take(&mut outcome.reached));
        if let Some(violation) = &outcome.violation {
            failures.entry(violation.rule).or_insert((seed, outcome));
        }
    }
    let mut report = String::new();
    for (seed, mut outcome) in failures.into_values() {
        if std::env::var("MODEL_SHRINK").as_deref() != Ok("no") {
            outcome = shrink(member, outcome);
        }
        let (violation, script) = (outcome.violation.unwrap(), script::print(&outcome.steps));
        report += &format!("\n# seed {seed}: {violation}\n{script}");
    }
    assert!(report.is_empty(), "{reached}\nReplay a script with MODEL_SCRIPT=FILE.\n{report}");
    reached
}

/// Maps inputs in several threads, and keeps their order.
pub fn in_parallel<I: Sync, O: Send>(inputs: &[I], map: impl Fn(&I) -> O + Sync) -> Vec<O> {
    let (next, outputs) = (AtomicUsize::new(0), parking_lot::Mutex::new(BTreeMap::new()));
    std::thread::scope(|scope| {
        for _ in 0..PARALLEL {
            scope.spawn(|| {
                loop {
                    let at = next.fetch_add(1, Ordering::Relaxed);
                    let Some(input) = inputs.get(at) else { return };
                    let output = map(input);
                    outputs.lock().insert(at, output);
                }
            });
        }
    });
    outputs.into_inner().into_values().collect()
}
