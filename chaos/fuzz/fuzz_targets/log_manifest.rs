//! `log_manifest`: see `meridian_fuzz::log::manifest`.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| meridian_fuzz::log::manifest(data));
