//! `snapshot_stream`: see `meridian_fuzz::snapshot::stream`.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| meridian_fuzz::snapshot::stream(data));
