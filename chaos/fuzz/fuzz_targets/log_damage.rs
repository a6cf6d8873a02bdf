//! `log_damage`: see `meridian_fuzz::log_damage::damage`.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| meridian_fuzz::log_damage::damage(data));
