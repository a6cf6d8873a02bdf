//! Runs the sequences of many seeds, and reports those that violate a property.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering};

use crate::member::Member;
use crate::reach::Reached;
use crate::script::Step;
use crate::session::Outcome;
use crate::shrink::{self, shrink};
use crate::stories::meetings;
use crate::{script, session, stories};

/// The number of sequences at the same time. They often wait for the leader.
pub const PARALLEL: usize = 12;

/// What a sequence consists of.
#[derive(Clone, Copy, Debug)]
pub enum Kind {
    Stories,
    Meeting,
}

/// A meeting has more changes than the stories of a seed, so only one of this many seeds has one.
pub const SEEDS_PER_MEETING: u64 = 8;

/// The range in the variable `MODEL_SEEDS`.
pub fn parse_seeds(text: &str) -> Range<u64> {
    let (first, end) = text.split_once("..").expect("MODEL_SEEDS is FIRST..END");
    first.parse().unwrap()..end.parse().unwrap()
}

/// The sequences of some seeds. The meetings are first, because they take longer.
pub fn sequences(seeds: Range<u64>) -> Vec<(Kind, u64)> {
    let meetings = seeds.start.div_ceil(SEEDS_PER_MEETING)..seeds.end.div_ceil(SEEDS_PER_MEETING);
    let meetings = meetings.map(|seed| (Kind::Meeting, seed));
    meetings.chain(seeds.map(|seed| (Kind::Stories, seed))).collect()
}

/// Runs sequences and returns what they have reached. Panics with a shrunk script for each rule that was violated.
pub fn search(member: &Member, sequences: &[(Kind, u64)]) -> Reached {
    let outcomes = in_parallel(sequences, |&(kind, seed)| {
        let outcome = match kind {
            Kind::Stories => session::run(member, |session| stories::play(session, seed)),
            Kind::Meeting => {
                let own = meetings::kills_member(seed).then(Member::start);
                session::run(own.as_ref().unwrap_or(member), |it| meetings::play(it, seed))
            }
        };
        if let Ok(folder) = std::env::var("MODEL_KEEP") {
            let path = format!("{folder}/{kind:?}-{seed}.txt");
            std::fs::write(path, script::print(&outcome.steps)).unwrap();
        }
        if let Some(violation) = &outcome.violation {
            println!("{kind:?} {seed}, step {}: {violation}", outcome.steps.len());
        }
        outcome
    });
    let (mut reached, mut failures) = (Reached::default(), BTreeMap::new());
    for (sequence, mut outcome) in sequences.iter().zip(outcomes) {
        reached.add(std::mem::take(&mut outcome.reached));
        if let Some(violation) = &outcome.violation {
            failures.entry(violation.rule).or_insert((*sequence, outcome));
        }
    }
    let mut report = String::new();
    for ((kind, seed), mut outcome) in failures.into_values() {
        if shrink::is_enabled() {
            let rule = |outcome: &Outcome| outcome.violation.as_ref().map(|found| found.rule);
            let violated = rule(&outcome);
            let replay = |steps: &[Step]| {
                Some(session::replay(member, steps)).filter(|it| rule(it) == violated)
            };
            outcome = shrink(outcome, |it| &it.steps, replay);
        }
        let (violation, script) = (outcome.violation.unwrap(), script::print(&outcome.steps));
        report += &format!("\n# {kind:?} {seed}: {violation}\n{script}");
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
