//! `etcd_requests`: see `meridian_fuzz::wire::etcd`.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| meridian_fuzz::wire::etcd(data));
