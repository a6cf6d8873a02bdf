//! `transaction_syntax`: see `meridian_fuzz::transaction::syntax`.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| meridian_fuzz::transaction::syntax(data));
