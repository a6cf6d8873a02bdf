//! `history_files`: see `meridian_fuzz::history::files`.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| meridian_fuzz::history::files(data));
