//! The program beside a preloaded library, whose constructor runs before those of the program and uses `malloc`.

use std::process::Command;

#[test]
#[ignore = "with tools: libfaketime"]
fn the_program_runs_with_a_faked_clock() {
    let folders = std::fs::read_dir("/usr/lib").into_iter().flatten().flatten();
    let mut libraries = folders.map(|folder| folder.path().join("faketime/libfaketimeMT.so.1"));
    let library = libraries
        .find(|library| library.exists())
        .unwrap_or_else(|| panic!("libfaketime is not installed"));
    let mut program = Command::new(env!("CARGO_BIN_EXE_meridian"));
    program.arg("--version").env("LD_PRELOAD", library).env("FAKETIME", "+1d");
    let done = program.output().unwrap();
    assert!(done.status.success() && done.stdout.starts_with(b"meridian"), "{done:?}");
}
