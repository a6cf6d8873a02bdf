//! Generates Rust code from `proto/schema/**/*.proto`, without `protoc`: protox parses, prost-build generates the messages,
//! `build/services.rs` most services, and tonic-prost-build those that receive streams.
//!
//! Byte fields become `bytes::Bytes`, so that values are not copied when they are sent. The descriptors of all messages
//! are written beside the code, for the JSON gateway; and once more with comments, for the OpenAPI document.
//!
//! Fields with passwords, tokens and secrets have the option `debug_redact`. `Debug` does not print them.
//!
//! Without the feature `full`, nothing is generated: the crate uses the stored code in `keys/`. Compiling these tools would take a
//! quarter of the build of a program that only uses keys.

#[cfg(feature = "full")]
mod build {
    pub mod code;
    mod keys;
    mod methods;
    mod redacted;
    mod services;
}

use std::env;
use std::error::Error;

#[cfg(feature = "full")]
fn main() -> Result<(), Box<dyn Error>> {
    let out = env::var("OUT_DIR")?;
    println!("cargo:rerun-if-changed=../schema");
    println!("cargo:rustc-env=GENERATED={out}");
    build::code::generate("../schema".as_ref(), out.as_ref())
}

#[cfg(not(feature = "full"))]
fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo:rerun-if-changed=build.rs");
    println!("cargo:rustc-env=GENERATED={}/keys", env::var("CARGO_MANIFEST_DIR")?);
    Ok(())
}
