//! `keys`: see `meridian_fuzz::keys::keys`.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| meridian_fuzz::keys::keys(data));
