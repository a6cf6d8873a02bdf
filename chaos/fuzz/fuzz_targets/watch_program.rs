//! `watch_program`: see `meridian_fuzz::watch::program`.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| meridian_fuzz::watch::program(data));
