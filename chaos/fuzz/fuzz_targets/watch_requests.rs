//! `watch_requests`: see `meridian_fuzz::watch::requests`.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| meridian_fuzz::watch::requests(data));
