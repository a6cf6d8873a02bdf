//! `peer_frames`: see `meridian_fuzz::peer::frames`.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| meridian_fuzz::peer::frames(data));
