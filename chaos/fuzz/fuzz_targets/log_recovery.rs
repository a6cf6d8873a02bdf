//! `log_recovery`: see `meridian_fuzz::log::recovery`.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| meridian_fuzz::log::recovery(data));
