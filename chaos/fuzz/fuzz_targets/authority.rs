//! `authority`: see `meridian_fuzz::authority::authority`.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| meridian_fuzz::authority::authority(data));
