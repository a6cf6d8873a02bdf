//! `alerts`: see `meridian_fuzz::alert::alerts`.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| meridian_fuzz::alert::alerts(data));
