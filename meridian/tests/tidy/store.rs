//! The store depends on no feature, and the program has all features.

use std::collections::BTreeSet;

use super::{crates_of, root};

/// The crates of the store, without the prefix `meridian-`. All others belong to features or clients.
const STORE: &str = "core access audit backup encryption placement format secret-value store \
    record api store-proto outbound private-file runtime storage archive keyring raft \
    http macros notifier write tasks member data-plane server simulated test-support";

#[test]
fn the_store_and_its_tests_compile_no_feature() {
    let store: BTreeSet<&str> = STORE.split_whitespace().collect();
    // The server depends on all other crates of the store, but not on what their tests need.
    for package in ["server", "data-plane", "member", "raft", "storage", "archive", "store-proto"] {
        let all = crates_of(&format!("meridian-{package}"), &["--edges", "dev"]);
        let ours = all.iter().filter_map(|name| name.strip_prefix("meridian-")?.split(' ').next());
        let features: Vec<&str> = ours.filter(|name| !store.contains(name)).collect();
        assert!(features.is_empty(), "{package} depends on {features:?}");
    }
}

#[test]
fn the_program_installs_every_feature() {
    let folder = root().join("node/src");
    let list = std::fs::read_to_string(folder.join("lib.rs")).unwrap();
    for entry in std::fs::read_dir(folder).unwrap() {
        let file = entry.unwrap().file_name().into_string().unwrap();
        let feature = file.trim_end_matches(".rs");
        let count = list.matches(&format!(" {feature}::FEATURE,")).count();
        assert_eq!(count, usize::from(!["lib", "dev"].contains(&feature)), "{feature}");
    }
}
