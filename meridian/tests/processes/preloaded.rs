//! The program beside a preloaded library, whose constructor runs before those of the program and uses `malloc`.

use std::process::Command;

/// The variables for a clock that is ahead by a time such as `25h`.
pub fn faked_clock(ahead: &str) -> [(&'static str, String); 3] {
    let folders = std::fs::read_dir("/usr/lib").into_iter().flatten().flatten();
    let mut libraries = folders.map(|folder| folder.path().join("faketime/libfaketimeMT.so.1"));
    let library = libraries.find(|library| library.exists()).expect("libfaketime is installed");
    [
        ("LD_PRELOAD", library.display().to_string()),
        ("FAKETIME", format!("+{ahead}")),
        ("FAKETIME_DONT_FAKE_MONOTONIC", "1".into()),
    ]
}

#[test]
#[ignore = "with tools: libfaketime"]
fn the_program_runs_with_a_faked_clock() {
    let mut program = Command::new(env!("CARGO_BIN_EXE_meridian"));
    program.arg("--version").envs(faked_clock("1d"));
    let done = program.output().unwrap();
    assert!(done.status.success() && done.stdout.starts_with(b"meridian"), "{done:?}");
}
