//! `import_etcd`: see `meridian_fuzz::import::etcd`.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| meridian_fuzz::import::etcd(data));
