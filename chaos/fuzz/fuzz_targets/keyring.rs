//! `keyring`: see `meridian_fuzz::keyring::keyring`.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| meridian_fuzz::keyring::keyring(data));
