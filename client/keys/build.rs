//! Tells the shared modules that they are compiled for this crate. A Cargo feature would not do,
//! because a manifest could turn it off.

fn main() {
    println!("cargo::rustc-check-cfg=cfg(keys_only)");
    println!("cargo::rustc-cfg=keys_only");
    println!("cargo::rerun-if-changed=build.rs");
}
