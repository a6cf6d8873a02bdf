//! `audit_journal`: see `meridian_fuzz::journal::journal`.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| meridian_fuzz::journal::journal(data));
