//! Checks that scripts which work with a release have the same results with the program under test.
//!
//! ```text
//!                            +--> a member of the release --> answer, readers --+
//!   seed --sequences--> steps                                                   equal, or listed in
//!                            +--> a member of this program -> answer, readers --+  corrections.toml
//! ```
//!
//! Any other difference is shrunk to a [script]. `MODEL_RELEASE=FILE` names the released program.
//! `MODEL_SEEDS`, `MODEL_SCRIPT`, `MODEL_SHRINK` and `MODEL_PROGRAM` work as in the other test.

mod corrections;
mod lockstep;
mod readers;
mod sequences;

use std::collections::BTreeMap;
use std::env::var;

use self::corrections::Corrections;
use self::lockstep::{Comparison, Finding};
use crate::member::Member;
use crate::script::{self, Step};
use crate::search::{in_parallel, parse_seeds};
use crate::shrink::{self, shrink};

const SEEDS: &str = "0..200";

#[test]
#[ignore = "needs a released program in MODEL_RELEASE"]
fn scripts_of_a_release_have_the_same_results() {
    let release = var("MODEL_RELEASE").expect("MODEL_RELEASE names the program of a release");
    let comparison = Comparison {
        corrections: Corrections::since(&release),
        members: [Member::of(release), Member::start()],
    };

    let findings = if let Ok(path) = var("MODEL_SCRIPT") {
        let steps = script::parse(&std::fs::read_to_string(&path).unwrap());
        comparison.run(&steps).into_iter().map(|finding| (path.clone(), finding)).collect()
    } else {
        search(&comparison, &var("MODEL_SEEDS").unwrap_or_else(|_| SEEDS.into()))
    };

    println!("{}", comparison.corrections);
    for (origin, finding) in &findings {
        println!("# {origin}: {finding}");
    }
    assert!(findings.is_empty(), "Replay a script with MODEL_SCRIPT=FILE.");
}

/// Returns the differences that are no corrections, each with the name of its sequence.
fn search(comparison: &Comparison, seeds: &str) -> Vec<(String, Finding)> {
    let sources = sequences::sources(parse_seeds(seeds));
    let findings = in_parallel(&sources, |source| {
        let findings = comparison.run(&source.steps(&comparison.members[1]));
        for finding in &findings {
            println!("{source:?}, step {}: {}", finding.steps.len(), finding.kind);
        }
        findings.into_iter().map(|finding| (format!("{source:?}"), finding)).collect::<Vec<_>>()
    });
    let mut findings: Vec<_> = findings.into_iter().flatten().collect();
    if !shrink::is_enabled() {
        return findings;
    }

    findings.sort_by_key(|(_, finding)| finding.steps.len());
    let mut shrunk = BTreeMap::new();
    for (origin, Finding { kind, steps, .. }) in findings {
        if shrunk.contains_key(&kind) {
            continue;
        }

        // On a busy host, the leader of one member can fall behind.
        let replay = |steps: &[Step]| comparison.run(steps).into_iter().find(|it| it.kind == kind);
        match replay(&steps.into_iter().map(|(step, _)| step).collect::<Vec<_>>()) {
            Some(again) => {
                let shortest = shrink(again, |it| &it.steps, replay);
                shrunk.insert(kind, (origin, shortest));
            }
            None => println!("{origin}: the difference did not occur again"),
        }
    }
    shrunk.into_values().collect()
}

/// Reads a file of this folder. It is not compiled in, so that an edit needs no build.
fn read_table<T: serde::de::DeserializeOwned>(name: &str) -> T {
    let path = format!("{}/tests/model/releases/{name}", env!("CARGO_MANIFEST_DIR"));
    let text = std::fs::read_to_string(&path).unwrap();
    toml::from_str(&text).unwrap_or_else(|error| panic!("{path}: {error}"))
}
