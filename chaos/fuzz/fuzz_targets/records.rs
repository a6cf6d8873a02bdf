//! `records`: see `meridian_fuzz::record::records`.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| meridian_fuzz::record::records(data));
