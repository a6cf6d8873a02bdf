//! `audit_proofs`: see `meridian_fuzz::audit::proofs`.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| meridian_fuzz::audit::proofs(data));
