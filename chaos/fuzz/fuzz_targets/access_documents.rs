//! `access_documents`: see `meridian_fuzz::record::documents`.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| meridian_fuzz::record::documents(data));
