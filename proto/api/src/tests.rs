//! Compares the stored code in `keys/` with what the build has generated from the schema.

#![allow(clippy::unwrap_used, reason = "tests")]

use std::fs;
use std::path::Path;

const UPDATE: &str = "UPDATE_GOLDENFILES=1 cargo test --workspace --lib stored_code";

#[test]
fn the_stored_code_for_keys_is_current() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("keys");
    for name in ["etcdserverpb.rs", "meridian.v1.rs", "methods.rs", "mvccpb.rs", "revisions.rs"] {
        let code = fs::read_to_string(Path::new(env!("GENERATED")).join("keys").join(name));
        let code = format!(
            "// Generated from the schema; do not edit. To update: {UPDATE}\n{}",
            code.unwrap()
        );
        if std::env::var_os("UPDATE_GOLDENFILES").is_some_and(|value| value == "1") {
            fs::write(folder.join(name), &code).unwrap();
        }

        let is_current = fs::read_to_string(folder.join(name)).unwrap() == code;
        assert!(is_current, "proto/api/keys/{name} is not current: run `{UPDATE}`");
    }
}
