//! A model-based test of the promise that nothing reaches production unseen.
//!
//! ```text
//!   seed --stories--> steps --session--> a real member, one new tenant for each sequence
//!                                |
//!                              oracle: who is behind each credential, what programs in `prod` get, the history
//! ```
//!
//! The [oracle] checks five properties after each step. A sequence that violates one is shrunk to a [script].
//!
//! | variable | effect |
//! |---|---|
//! | `MODEL_MINUTES=60` | runs new sequences for this long, instead of the usual ones |
//! | `MODEL_SEEDS=100..200` | runs these sequences |
//! | `MODEL_SHRINK=no` | only lists the violations |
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
mod member;
mod oracle;
mod outside;
mod reach;
mod script;
mod search;
mod session;
mod shrink;
mod stories;
#[path = "../member/access/table.rs"]
mod table;
mod tenant;

use std::env::var;
use std::time::{Duration, Instant};

use crate::member::Member;
use crate::reach::Reached;
use crate::search::search;

/// The number of sequences of an ordinary run.
const SEQUENCES: u64 = 32;
/// A busy host delays the leader's work, so that the same sequences reach less. Then further ones run, up to this number.
const SEQUENCES_MAX: u64 = 8 * SEQUENCES;
/// The number of sequences for one member in a long run.
const SEQUENCES_PER_MEMBER: u64 = 256;

#[test]
fn nothing_reaches_production_unseen() {
    if let Ok(path) = var("MODEL_SCRIPT") {
        let steps = script::parse(&std::fs::read_to_string(path).unwrap());
        let outcome = session::replay(&Member::start(), &steps);
        println!("{}", script::print(&outcome.steps));
        assert_eq!(outcome.violation, None);
    } else if let Ok(seeds) = var("MODEL_SEEDS") {
        let (first, end) = seeds.split_once("..").expect("MODEL_SEEDS is FIRST..END");
        println!("{}", search(&Member::start(), first.parse().unwrap()..end.parse().unwrap()));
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
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/model/found");
    for file in std::fs::read_dir(folder).unwrap() {
        let path = file.unwrap().path();
        let steps = script::parse(&std::fs::read_to_string(&path).unwrap());
        assert_eq!(session::replay(&member, &steps).violation, None, "{}", path.display());
    }
}

fn ordinary_run() {
    let member = Member::start();
    let mut reached = search(&member, 0..SEQUENCES);
    for first in (SEQUENCES..SEQUENCES_MAX).step_by(search::PARALLEL) {
        if reached.missing().is_empty() {
            break;
        }
        reached.add(search(&member, first..first + search::PARALLEL as u64));
    }
    println!("{reached}");
    assert_eq!(reached.missing(), [""; 0], "the sequences did not reach these situations");
}

fn long_run(duration: Duration) {
    let (start, mut reached) = (Instant::now(), Reached::default());
    let mut first = SEQUENCES;
    while start.elapsed() < duration {
        reached.add(search(&Member::start(), first..first + SEQUENCES_PER_MEMBER));
        first += SEQUENCES_PER_MEMBER;
    }
    println!("{reached}");
    assert_eq!(reached.missing(), [""; 0], "the sequences did not reach these situations");
}
