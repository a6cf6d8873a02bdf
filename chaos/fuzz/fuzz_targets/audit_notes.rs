//! `audit_notes`: see `meridian_fuzz::audit::notes`.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| meridian_fuzz::audit::notes(data));
