//! `access_requests`: see `meridian_fuzz::wire::access`.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| meridian_fuzz::wire::access(data));
