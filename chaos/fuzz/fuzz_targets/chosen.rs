//! All targets in one binary, which is linked only once in CI. `MERIDIAN_FUZZ_TARGET` selects the target.
#![no_main]

use std::sync::LazyLock;

static CHOSEN: LazyLock<meridian_fuzz::Target> = LazyLock::new(|| {
    let name = std::env::var("MERIDIAN_FUZZ_TARGET").expect("MERIDIAN_FUZZ_TARGET is set");
    let found = meridian_fuzz::TARGETS.iter().find(|(known, _)| *known == name);
    found.unwrap_or_else(|| panic!("{name} is not a fuzz target")).1
});

libfuzzer_sys::fuzz_target!(|data: &[u8]| CHOSEN(data));
