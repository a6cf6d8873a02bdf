//! The program under test.

use std::sync::LazyLock;

/// The path of the program `meridian` that Cargo has built together with the running test.
///
/// Cargo names that path only to the tests of the same package, so it is found through the layout
/// of the build: the program is `target/PROFILE/meridian`, and a test is somewhere below that folder.
pub fn program() -> &'static str {
    static PATH: LazyLock<String> = LazyLock::new(|| {
        let test = std::env::current_exe().unwrap();
        let mut candidates = test.ancestors().map(|folder| folder.join("meridian"));
        let Some(program) = candidates.find(|path| path.is_file()) else {
            panic!(
                "no folder above {} has the program `meridian`: run `cargo build`",
                test.display()
            );
        };
        program.into_os_string().into_string().unwrap()
    });
    &PATH
}
