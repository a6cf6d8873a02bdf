//! `log_repair`: see `meridian_fuzz::log::repair`.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| meridian_fuzz::log::repair(data));
