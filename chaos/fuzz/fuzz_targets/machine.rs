//! `machine`: see `meridian_fuzz::machine::machine`.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| meridian_fuzz::machine::machine(data));
