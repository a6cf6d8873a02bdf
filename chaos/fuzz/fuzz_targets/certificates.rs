//! `certificates`: see `meridian_fuzz::certificate::certificate`.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| meridian_fuzz::certificate::certificate(data));
