//! `history_store`: see `meridian_fuzz::history::store`.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| meridian_fuzz::history::store(data));
