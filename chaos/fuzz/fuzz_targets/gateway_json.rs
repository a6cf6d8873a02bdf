//! `gateway_json`: see `meridian_fuzz::gateway::json`.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| meridian_fuzz::gateway::json(data));
