//! A model-based test of the promises that nothing reaches production unseen, whichever writers meet and whoever reads.
//!
//! ```text
//!   seed --stories--> steps --session--> a real member, one new tenant for each sequence
//!                                |
//!                              oracle: who is behind each credential, what programs in `prod` get, the history
//! ```
//!
//! The [oracle] checks its properties after each step. A sequence that violates one is shrunk to a [script]. The scripts in
//! `tours/` take the routes that no story needs, under the same oracle. A second test compares the behaviour with that of
//! [releases].
//!
//! | variable | effect |
//! |---|---|
//! | `MODEL_MINUTES=60` | runs new sequences for this long, instead of the usual ones |
//! | `MODEL_SEEDS=100..200` | runs these sequences |
//! | `MODEL_SHRINK=no` | only lists the violations |
//! | `MODEL_IGNORE=report,budget` | goes on after violations of rules with these words, so that a known gap does not hide others |
//! | `MODEL_KEEP=FOLDER` | writes the script of each sequence there, with the refusals |
//! | `MODEL_SCRIPT=FILE` | replays a script, and prints the answers |
//! | `MODEL_PROGRAM=FILE` | tests another build of the program |

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::panic,
    reason = "a test fails by panicking"
)]

mod api;
mod commands;
mod http;
mod member;
mod oracle;
mod outside;
mod reach;
mod releases;
mod routes;
mod script;
mod search;
mod session;
mod shrink;
mod stories;
mod tenant;
mod variables;

use std::env::var;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use crate::member::Member;
use crate::reach::Reached;
use crate::script::Step;
use crate::search::{Kind, SEEDS_PER_MEETING, in_parallel, parse_seeds, search, sequences};
use crate::session::Outcome;

/// The number of sequences of an ordinary run.
const SEQUENCES: u64 = 32;
/// A busy host delays the leader's work, so that the same sequences reach less. Then further ones run, up to this number.
const SEQUENCES_MAX: u64 = 8 * SEQUENCES;
/// How often the tours run again while they have not taken all routes.
const TOUR_REPETITIONS_MAX: usize = 3;
/// The number of sequences for one member in a long run.
const SEQUENCES_PER_MEMBER: u64 = 256;

#[test]
fn nothing_reaches_production_unseen() {
    if let Ok(path) = var("MODEL_SCRIPT") {
        let steps = script::parse(&std::fs::read_to_string(path).unwrap());
        let outcome = session::replay(&Member::start(), &steps);
        println!("{}", script::print(&outcome.steps));
        println!("{}", outcome.reached);
        assert_eq!(outcome.violation, None);
    } else if let Ok(seeds) = var("MODEL_SEEDS") {
        println!("{}", search(&Member::start(), &sequences(parse_seeds(&seeds))));
    } else if let Ok(minutes) = var("MODEL_MINUTES") {
        long_run(Duration::from_secs_f64(60.0 * minutes.parse::<f64>().unwrap()));
    } else {
        ordinary_run();
    }
}

/// The scripts of gaps that the test has found. Other generators may not find them again.
#[test]
fn gaps_that_were_found_stay_closed() {
    let member = Member::start();
    replay_all(&scripts("found"), |steps| session::replay(&member, steps));
}

fn scripts(folder: &str) -> Vec<PathBuf> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/model").join(folder);
    std::fs::read_dir(folder).unwrap().map(|it| it.unwrap().path()).collect()
}

/// Replays scripts. Returns what they have reached, and those in which a step has failed.
fn replay_all(
    paths: &[PathBuf],
    replay: impl Fn(&[Step]) -> Outcome + Sync,
) -> (Reached, Vec<PathBuf>) {
    let read = |path| script::parse(&std::fs::read_to_string(path).unwrap());
    let outcomes = in_parallel(paths, |path| replay(&read(path.clone())));

    let (mut reached, mut incomplete, mut violations) = (Reached::default(), vec![], String::new());
    for (path, outcome) in paths.iter().zip(outcomes) {
        if let Some(violation) = outcome.violation {
            violations += &format!("{}: {violation}\n", path.display());
        }
        if outcome.steps.iter().any(|(_, answer)| answer.is_err()) {
            incomplete.push(path.clone());
        }
        reached.add(outcome.reached);
    }
    assert!(violations.is_empty(), "{violations}");
    (reached, incomplete)
}

/// Tours change the cluster, so each has a member of its own.
fn take_tours(paths: &[PathBuf]) -> (Reached, Vec<PathBuf>) {
    replay_all(paths, |steps| session::replay(&Member::start(), steps))
}

fn ordinary_run() {
    let member = Member::start();
    let (mut reached, mut incomplete) = std::thread::scope(|scope| {
        let tours = scope.spawn(|| take_tours(&scripts("tours")));
        let mut reached = search(&member, &sequences(0..SEQUENCES));
        let (of_tours, incomplete) = tours.join().unwrap();
        reached.add(of_tours);
        (reached, incomplete)
    });

    // Beside the sequences, a busy host can be too slow for a step of a tour. No sequence would take its route instead.
    let is_route = |entry: &String| entry.starts_with("route ");
    for _ in 0..TOUR_REPETITIONS_MAX {
        if reached.missing().iter().any(is_route) {
            println!("{incomplete:?} look for {:?}", reached.missing());
            let (more, rest) = take_tours(&incomplete);
            reached.add(more);
            incomplete = rest;
        }
    }

    for first in (SEQUENCES..SEQUENCES_MAX).step_by(search::PARALLEL) {
        if reached.missing().iter().all(is_route) {
            break;
        }
        println!("sequences from {first} on look for {:?}", reached.missing());
        let further = (first..).take(search::PARALLEL).map(|seed| (Kind::Stories, seed));
        reached.add(search(&member, &further.collect::<Vec<_>>()));
    }

    for seed in SEQUENCES / SEEDS_PER_MEETING..SEQUENCES_MAX / SEEDS_PER_MEETING {
        if reached.missing_meetings().is_empty() {
            break;
        }
        println!("meeting {seed} looks for {:?}", reached.missing_meetings());
        reached.add(search(&member, &[(Kind::Meeting, seed)]));
    }

    println!("{reached}");
    let missing = [reached.missing(), reached.missing_meetings()].concat();
    assert_eq!(missing, [""; 0], "the sequences did not reach these situations");
}

fn long_run(duration: Duration) {
    // It checks that all situations are reached, which must not depend on the speed of the host.
    ordinary_run();

    let (start, mut reached) = (Instant::now(), Reached::default());
    let mut first = SEQUENCES_MAX;
    while start.elapsed() < duration {
        reached.add(search(&Member::start(), &sequences(first..first + SEQUENCES_PER_MEMBER)));
        first += SEQUENCES_PER_MEMBER;
    }
    println!("{reached}");
}
