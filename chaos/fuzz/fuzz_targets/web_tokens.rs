//! `web_tokens`: see `meridian_fuzz::certificate::web_token`.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| meridian_fuzz::certificate::web_token(data));
