//! `history_rows`: see `meridian_fuzz::history::rows`.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| meridian_fuzz::history::rows(data));
