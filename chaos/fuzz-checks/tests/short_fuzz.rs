//! Runs every fuzz target of `chaos/fuzz/` with its corpus and with mutations of it, as part of the normal tests.
//!
//! `cargo fuzz` runs the same functions with instrumentation and without a time limit. Here they run with the stable
//! compiler and a fixed number of reproducible inputs. `MERIDIAN_FUZZ_ROUNDS` sets the number of mutations of each file
//! of the corpus, `MERIDIAN_FUZZ_SEED` their seed.

#![allow(
    clippy::pedantic,
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::indexing_slicing,
    reason = "tests"
)]

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

/// Default number of mutations of each file.
const ROUNDS: u64 = 30;
/// Maximum size of an input, in bytes.
const BYTES_MAX: usize = 64 << 10;

fn number(variable: &str, default: u64) -> u64 {
    let value = std::env::var(variable).ok();
    value.map_or(default, |value| value.parse().unwrap())
}

fn corpus(target: &str) -> Vec<(String, Vec<u8>)> {
    let root = PathBuf::from(env!("CARGO_MANIFEST_DIR"));
    let folder = root.parent().unwrap().join("fuzz/corpus").join(target);
    let mut files: Vec<_> =
        std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).collect();
    files.sort();
    files
        .into_iter()
        .map(|path| {
            let name = path.file_name().unwrap().to_string_lossy().into_owned();
            (name, std::fs::read(path).unwrap())
        })
        .collect()
}

/// Applies random mutations, like a fuzzer.
fn mutated(bytes: &[u8], other: &[u8], dice: &mut StdRng) -> Vec<u8> {
    let mut out = bytes.to_vec();
    for _ in 0..dice.random_range(1..6) {
        let at = dice.random_range(0..=out.len());
        match dice.random_range(0..8) {
            0 if at < out.len() => out[at] ^= 1 << dice.random_range(0..8),
            1 if at < out.len() => out[at] = [0, 1, 0x7f, 0x80, 0xff][dice.random_range(0..5)],
            2 => out.insert(at, dice.random()),
            3 => out.truncate(at),
            4 => {
                let end = (at + dice.random_range(1..32)).min(out.len());
                out.drain(at..end);
            }
            5 => {
                let end = (at + dice.random_range(1..64)).min(out.len());
                let piece = out[at..end].to_vec();
                out.splice(at..at, piece);
            }
            6 if !other.is_empty() => {
                let begin = dice.random_range(0..other.len());
                let end = (begin + dice.random_range(1..256)).min(other.len());
                let to = (at + end - begin).min(out.len());
                out.splice(at..to, other[begin..end].iter().copied());
            }
            _ => {
                let width = [2, 4, 8][dice.random_range(0..3)];
                if let Some(field) = out.get_mut(at..at + width) {
                    let number = [0_u64, 1, 255, 1 << 31, u64::MAX, i64::MAX as u64]
                        [dice.random_range(0..6)];
                    field.copy_from_slice(&number.to_le_bytes()[..width]);
                }
            }
        }
    }
    out.truncate(BYTES_MAX);
    out
}

/// Counts the panics of all threads, because a panic in a background thread does not fail a test.
static PANICS: AtomicU64 = AtomicU64::new(0);

fn run_target(name: &str, what: &str, target: meridian_fuzz::Target, bytes: &[u8]) {
    let before = PANICS.load(Ordering::SeqCst);
    let ended = catch_unwind(AssertUnwindSafe(|| target(bytes)));
    if ended.is_err() || PANICS.load(Ordering::SeqCst) != before {
        let path = std::env::temp_dir().join(format!("meridian-{name}-failed"));
        std::fs::write(&path, bytes).unwrap();
        panic!("{name} failed with {what}; the input is kept in {}", path.display());
    }
}

#[test]
fn every_target_passes_its_corpus_and_mutations_of_it() {
    let previous_hook = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        PANICS.fetch_add(1, Ordering::SeqCst);
        previous_hook(panic);
    }));
    let (rounds, seed) = (number("MERIDIAN_FUZZ_ROUNDS", ROUNDS), number("MERIDIAN_FUZZ_SEED", 1));
    for (name, target) in meridian_fuzz::TARGETS {
        let files = corpus(name);
        assert!(!files.is_empty(), "{name} has no corpus");
        let mut dice = StdRng::seed_from_u64(seed);
        for (file, bytes) in &files {
            run_target(name, file, *target, bytes);
        }
        for (file, bytes) in &files {
            for round in 0..rounds {
                let other = &files[dice.random_range(0..files.len())].1;
                let input = mutated(bytes, other, &mut dice);
                run_target(name, &format!("mutation {round} of {file}"), *target, &input);
            }
        }
    }
    let _ = std::panic::take_hook();
}

#[test]
fn every_target_has_a_file_a_folder_and_an_entry() {
    let root = PathBuf::from(env!("CARGO_MANIFEST_DIR"));
    let root = root.parent().unwrap().join("fuzz");
    let manifest = std::fs::read_to_string(root.join("Cargo.toml")).unwrap();
    let mut known: Vec<String> = vec![];
    for (name, _) in meridian_fuzz::TARGETS {
        known.push(format!("{name}.rs"));
        assert!(root.join("corpus").join(name).is_dir(), "{name} has no corpus");
        let entry = format!("name = \"{name}\"");
        assert!(manifest.contains(&entry), "{name} is not in chaos/fuzz/Cargo.toml");
        let file = std::fs::read_to_string(root.join(format!("fuzz_targets/{name}.rs"))).unwrap();
        assert!(file.contains("fuzz_target!"), "{name} is not a fuzz target");
    }
    known.push("chosen.rs".to_owned());
    known.sort();
    let mut files: Vec<String> = std::fs::read_dir(root.join("fuzz_targets"))
        .unwrap()
        .map(|entry| entry.unwrap().file_name().to_string_lossy().into_owned())
        .collect();
    files.sort();
    assert_eq!(files, known, "the files in fuzz_targets and the list of targets differ");
}
