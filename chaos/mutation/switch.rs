//! The switch of mutants. `build.py` appends this file, without its header, to each mutated crate.

/// Whether `MUTANTS` enables this mutant. If so, a file in the folder `REACHED_MUTANTS` records that the test has reached it.
#[allow(dead_code)]
fn mutant_is_enabled(id: &str) -> bool {
    let enabled = std::env::var("MUTANTS").is_ok_and(|ids| ids.contains(id));
    if let Some(folder) = std::env::var_os("REACHED_MUTANTS").filter(|_| enabled) {
        let _ = std::fs::write(std::path::Path::new(&folder).join(id), "");
    }
    enabled
}
