//! `snapshot`: see `meridian_fuzz::snapshot::file`.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| meridian_fuzz::snapshot::file(data));
