//! Checks the rules for the code that a test can check: dependencies, names, module headers, links and versions.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::indexing_slicing,
    reason = "a test fails by panicking"
)]

mod store;
mod versions;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

/// The crates at the top of the repository. With `docs`, they are all of its folders.
const CRATES: [&str; 9] =
    ["domain", "proto", "storage", "raft", "node", "client", "meridian", "chaos", "benches"];

/// Folders of crates that a feature may add to without an entry here.
const CRATE_FOLDERS: [&str; 5] = ["domain", "proto", "storage", "node", "client"];

/// What a crate below `domain/` may depend on, unless [`ALLOWED_DEPENDENCIES`] says otherwise. Features do not depend on each
/// other.
const FEATURE_DEPENDENCIES: &[&str] = &["core", "schema", "access"];

/// The same for crates below `node/` and `client/`.
const PART_DEPENDENCIES: &[&str] = &["domain", "runtime"];

/// Allowed dependencies between crates. Only tests use what is below chaos and benches. `domain` may depend on all crates below it.
const ALLOWED_DEPENDENCIES: &[(&str, &[&str])] = &[
    ("proto/runtime", &[]),
    ("domain/core", &[]),
    ("domain/schema", &["core"]),
    ("domain/access", &["core"]),
    ("domain/audit", &["core"]),
    ("domain/compliance", &["core", "access", "audit", "configuration", "secret-value"]),
    (
        "domain/configuration",
        &["core", "schema", "access", "alert-rules", "secret-value", "flags", "format"],
    ),
    ("domain/format", &["core"]),
    ("domain/flags", &[]),
    ("domain/flag-import", &["flags"]),
    ("domain/flag-edit", &["core", "access", "configuration", "flags"]),
    ("domain/flag-usage", &["core", "access", "configuration"]),
    ("domain/rotation", &["core", "access", "configuration", "secret"]),
    ("domain/cost", &["core", "access", "configuration", "store"]),
    ("domain/drift", &["core", "access", "configuration", "instance"]),
    ("domain/instance", &["core"]),
    ("domain/experiment", &["core", "access", "configuration", "flags"]),
    // The reports of instances are the first evidence of a rollout.
    ("domain/rollout", &["core", "schema", "access", "configuration", "drift"]),
    ("domain/alert-rules", &["core", "schema"]),
    ("domain/alert", &["core", "access", "alert-rules", "configuration"]),
    (
        "domain/service-level",
        &["core", "schema", "access", "alert-rules", "configuration", "instance"],
    ),
    ("domain/forecast", &["core", "access", "configuration"]),
    ("domain/incident", &["core", "schema", "access", "audit", "configuration", "store"]),
    ("domain/secret", &["core", "access", "configuration", "secret-value"]),
    ("domain/secret-value", &["core"]),
    ("domain/segment", &["core", "access", "configuration", "flags"]),
    ("domain/subject", &["core", "access", "audit", "configuration", "secret", "experiment"]),
    ("domain/store", &["core", "access", "audit", "backup", "encryption", "placement"]),
    ("proto/store", &["store", "api"]),
    ("proto/record", &["core", "access", "audit"]),
    ("proto/api", &["core", "access", "audit", "placement", "record"]),
    ("proto", &["domain", "api", "store-proto"]),
    // The log, Raft and backups know no feature, so a change of one does not compile them again.
    ("storage", &["core", "access", "audit", "record"]),
    ("storage/archive", &["core", "audit", "storage", "private-file", "outbound"]),
    ("storage/keyring", &["secret-value", "private-file"]),
    ("raft", &["core", "audit", "record", "storage"]),
    // Every program that reads a value compiles these.
    (
        "client",
        &[
            "runtime",
            "core",
            "access",
            "audit",
            "backup",
            "flags",
            "instance",
            "placement",
            "secret-value",
            "record",
            "api",
            "private-file",
        ],
    ),
    // The notifier has the HTTP client for other systems.
    ("client/cli", &["runtime", "domain", "proto", "client", "agent", "notifier", "private-file"]),
    // It serves programs like a member.
    (
        "client/agent",
        &["runtime", "domain", "proto", "client", "notifier", "http", "document-http"],
    ),
    ("client/keys", &["runtime", "core", "api"]),
    ("client/openfeature", &["client"]),
    ("proto/private-file", &[]),
    ("proto/outbound", &[]),
    ("node/notifier", &["runtime", "core", "outbound"]),
    ("node/http", &[]),
    ("node/document-http", &["domain", "proto", "http"]),
    ("node/tasks", &["store", "store-proto", "storage", "raft", "private-file"]),
    ("node/write", &["store", "store-proto", "storage"]),
    (
        "node/member",
        &[
            "runtime",
            "store",
            "format",
            "store-proto",
            "storage",
            "keyring",
            "raft",
            "tasks",
            "write",
            "http",
            "notifier",
            "outbound",
            "private-file",
        ],
    ),
    (
        "node/data-plane",
        &[
            "runtime",
            "store",
            "store-proto",
            "storage",
            "raft",
            "tasks",
            "member",
            "http",
            "macros",
        ],
    ),
    (
        "node/server",
        &[
            "runtime",
            "store",
            "store-proto",
            "storage",
            "archive",
            "keyring",
            "raft",
            "tasks",
            "member",
            "data-plane",
            "http",
            "macros",
            "notifier",
            "private-file",
        ],
    ),
    ("node/documents", &["domain", "proto", "storage", "keyring", "member", "rotator"]),
    ("node/rest", &["domain", "proto", "member", "data-plane", "http", "document-http", "report"]),
    (
        "node/delivery",
        &[
            "runtime",
            "domain",
            "proto",
            "storage",
            "raft",
            "member",
            "data-plane",
            "documents",
            "rest",
            "http",
            "document-http",
            "macros",
            "flagd",
        ],
    ),
    ("node/receivers", &["domain", "notifier"]),
    ("node/rotator", &["runtime", "domain", "notifier"]),
    ("node/flagd", &["runtime", "domain", "proto"]),
    (
        "node",
        &["runtime", "domain", "proto", "storage", "archive", "keyring", "raft", "private-file"],
    ),
    (
        "meridian",
        &[
            "runtime",
            "domain",
            "storage",
            "archive",
            "raft",
            "member",
            "server",
            "node",
            "cli",
            "private-file",
        ],
    ),
    ("chaos", &["domain", "proto", "client", "test-support"]),
    ("benches", &["runtime", "domain", "proto", "client", "storage", "test-support"]),
];

/// External crates that only one of our crates may use.
const EXCLUSIVE_DEPENDENCIES: &[(&str, &str)] = &[
    ("openraft", "raft"),
    ("sled", "storage"),
    ("object_store", "storage/archive"),
    ("axum", "node node/server node/data-plane node/delivery node/rest node/http"),
    ("prost-reflect", "proto/store node/data-plane node/rest node/delivery"),
    ("jsonschema", "domain/schema"),
    ("cel", "domain/schema"),
];

const BANNED_NAMES: &[&str] = &[
    "util", "utils", "common", "helper", "helpers", "misc", "manager", "managers", "handler",
    "handlers", "types",
];

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap().to_path_buf()
}

/// The names of the crates below a folder. They are found by their manifests, so that a new feature needs no entry here.
fn crates_below(folder: &str) -> Vec<String> {
    let folders = std::fs::read_dir(root().join(folder)).unwrap();
    let folders = folders.map(|entry| entry.unwrap());
    let crates = folders.filter(|folder| folder.path().join("Cargo.toml").exists());
    let mut names: Vec<String> =
        crates.map(|folder| folder.file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

/// The directories of all crates.
fn crates() -> Vec<String> {
    let below = CRATE_FOLDERS.into_iter().flat_map(|folder| {
        let names = crates_below(folder).into_iter();
        names.map(move |name| format!("{folder}/{name}"))
    });
    CRATES.map(str::to_owned).into_iter().chain(below).collect()
}

fn rust_files() -> Vec<PathBuf> {
    let mut found = vec![];
    let mut folders: Vec<PathBuf> = crates().iter().map(|c| root().join(c)).collect();
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(&folder).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                // Packages for Node can contain Rust, and so do the results of a build of the fuzz targets.
                let is_foreign = path.ends_with("node_modules") || path.ends_with("fuzz/target");
                let is_generated = path.ends_with("proto/api/keys");
                folders.extend(Some(path).filter(|_| !is_foreign && !is_generated));
            } else if path.extension().is_some_and(|e| e == "rs") {
                found.push(path);
            }
        }
    }
    assert!(found.len() > 50, "the walk found only {} files", found.len());
    found.sort();
    // The folder of a crate can contain another crate.
    found.dedup();
    found
}

fn relative_name(path: &Path) -> String {
    path.strip_prefix(root()).unwrap().display().to_string()
}

fn check(faults: &[String]) {
    assert!(faults.is_empty(), "\n{}", faults.join("\n"));
}

/// The dependencies of a crate, without dev-dependencies. Of the optional ones, only those of the feature `full`: the others
/// are for the simulator and for layers.
fn dependencies(krate: &str) -> Vec<String> {
    let manifest = std::fs::read_to_string(root().join(krate).join("Cargo.toml")).unwrap();
    let table: toml::Table = manifest.parse().unwrap();
    let full = table.get("features").and_then(|all| all.get("full")?.as_array());
    let is_in_full = |name: &str| full.is_some_and(|it| it.contains(&format!("dep:{name}").into()));
    table
        .get("dependencies")
        .and_then(|d| d.as_table())
        .map(|d| {
            let is_optional = |value: &toml::Value| value.get("optional").is_some();
            let always = d.iter().filter(|(name, value)| !is_optional(value) || is_in_full(name));
            always.map(|(name, _)| name.clone()).collect()
        })
        .unwrap_or_default()
}

/// Cargo ignores `strip` of a profile for a package with settings of its own, and CI has no time for a `dist` build.
#[test]
fn dist_strips_the_program() {
    let workspace = std::fs::read_to_string(root().join("Cargo.toml")).unwrap();
    let workspace: toml::Table = workspace.parse().unwrap();
    let program = &workspace["profile"]["dist"]["package"]["meridian"];
    assert_eq!(program.get("strip"), Some(&true.into()));
}

/// To save time, most crates are compiled without assertions, and some without tests or examples. Nothing would say that one is skipped.
#[test]
fn assertions_and_examples_run() {
    let workspace = std::fs::read_to_string(root().join("Cargo.toml")).unwrap();
    let mut faults = vec![];
    for file in rust_files().into_iter().filter(|file| !file.ends_with("tests/tidy/main.rs")) {
        let manifest_in = |folder: &Path| std::fs::read_to_string(folder.join("Cargo.toml")).ok();
        let manifest = file.ancestors().find_map(manifest_in).unwrap();
        let package = manifest.split('"').nth(1).unwrap();
        let text = std::fs::read_to_string(&file).unwrap();
        let name = relative_name(&file);

        let setting = format!("{package}.debug-assertions = true");
        let asserts = text.contains("debug_assert!") || text.contains("debug_assert_");
        if asserts && !workspace.contains(&setting) {
            faults.push(format!("{name} has assertions: add `{setting}` to the profile dev"));
        }

        let has_unit_test = name.contains("/src/") && text.contains("test]");
        if has_unit_test && manifest.contains("[lib]\ntest = false") {
            faults.push(format!("{name} has a test: remove `test = false` from {package}"));
        }

        let lines = text.lines().map(str::trim);
        let fences =
            lines.filter_map(|line| line.strip_prefix("/// ```").or(line.strip_prefix("//! ```")));
        let has_example =
            fences.step_by(2).any(|language| matches!(language, "" | "rust" | "no_run"));
        if has_example && manifest.contains("doctest = false") {
            faults.push(format!("{name} has an example: remove `doctest = false` from {package}"));
        }
    }
    check(&faults);
}

/// `cargo test` skips a test program with `test = false`, so one that is missing from these commands would never run.
#[test]
fn every_long_test_program_runs() {
    let read = |path: &str| std::fs::read_to_string(root().join(path)).unwrap();
    let mut long = BTreeSet::new();
    for krate in crates() {
        let manifest: toml::Table = read(&format!("{krate}/Cargo.toml")).parse().unwrap();
        let programs = manifest.get("test").and_then(toml::Value::as_array).into_iter().flatten();
        let skipped = programs.filter(|program| program.get("test") == Some(&false.into()));
        long.extend(skipped.map(|program| program["name"].as_str().unwrap().to_owned()));
    }

    for (file, command) in [(".cargo/config.toml", "long-tests ="), (".ci/step", "--profile long")]
    {
        let text = read(file);
        let line = text.lines().find(|line| line.contains(command)).unwrap();
        let names = line.split("--test ").skip(1).map(|name| name.trim_matches([' ', '"']).into());
        assert_eq!(names.collect::<BTreeSet<String>>(), long, "{file}");
    }
}

/// Release builds must not contain simulated clocks and disks, so no dependency may enable them.
#[test]
fn only_the_simulator_has_the_feature_simulation() {
    for krate in crates() {
        let manifest = std::fs::read_to_string(root().join(&krate).join("Cargo.toml")).unwrap();
        let table: toml::Table = manifest.parse().unwrap();
        for section in ["dependencies", "dev-dependencies", "build-dependencies"] {
            let section = table.get(section).map(toml::Value::to_string);
            let enables = section.is_some_and(|text| text.contains("\"simulation\""));
            assert!(!enables, "{krate} enables the feature simulation");
        }
        let defaults = table.get("features").and_then(|all| all.get("default"));
        let expected = (krate == "client").then(|| toml::Value::Array(vec![]));
        assert_eq!(defaults, expected.as_ref(), "the default features of {krate}");
    }
}

#[test]
fn dependencies_point_one_way() {
    let mut faults = vec![];
    for krate in crates() {
        let mut rules = ALLOWED_DEPENDENCIES.iter();
        let allowed = match rules.find(|(name, _)| *name == krate) {
            Some((_, allowed)) => *allowed,
            None if krate == "domain" => &[],
            None if krate.starts_with("domain/") => FEATURE_DEPENDENCIES,
            None if krate.contains('/') => PART_DEPENDENCIES,
            None => panic!("{krate} has no allowed dependencies"),
        };
        // `domain` and `node` consist of the crates below them.
        let parts = match krate.as_str() {
            "domain" | "node" => crates_below(&krate),
            _ => vec![],
        };
        for dependency in dependencies(&krate) {
            if let Some(other) = dependency.strip_prefix("meridian-")
                && !allowed.contains(&other)
                && !parts.iter().any(|part| part == other)
            {
                faults.push(format!("{krate} depends on {other}"));
            }
        }
    }
    check(&faults);
}

/// The number of crates that a program compiles for the client, with build tools and the client itself.
const CLIENT_CRATES_MAX: usize = 175;

/// The same for the client for keys.
const KEY_CLIENT_CRATES_MAX: usize = 95;

/// The names and versions of these crates.
fn crates_of(package: &str, flags: &[&str]) -> BTreeSet<String> {
    let tree =
        "tree --offline --edges normal,build --prefix none --target x86_64-unknown-linux-gnu";
    let mut cargo = std::process::Command::new(env!("CARGO"));
    cargo.args(tree.split(' ')).args(["--package", package]);
    let done = cargo.args(flags).current_dir(root()).output().unwrap();
    assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
    let text = String::from_utf8(done.stdout).unwrap();
    text.lines().map(|line| line.split(" (").next().unwrap().to_owned()).collect()
}

#[test]
fn a_client_for_keys_compiles_no_other_feature() {
    let all = crates_of("meridian-client-keys", &[]);
    assert!(all.len() <= KEY_CLIENT_CRATES_MAX, "it needs {} crates: {all:?}", all.len());
    let ours = all.iter().filter_map(|name| name.strip_prefix("meridian-")?.split(' ').next());
    assert_eq!(ours.collect::<Vec<_>>(), ["api", "client-keys", "core", "runtime"]);
}

/// Manifests for 0.3.0 can turn default features off, and those for 0.4.0 can name `tls` and `full`.
#[test]
fn the_sdk_is_complete_without_default_features() {
    // Each line has the enabled features, which also decide what a dependency contains.
    let dependencies = |features: &str| {
        let flags = ["--format", "{lib} {f}", "--no-default-features", "--features", features];
        let mut all = crates_of("meridian-client", &flags);
        all.retain(|line| !line.starts_with("meridian_client "));
        all
    };
    assert_eq!(dependencies(""), dependencies("default,tls,full"));

    let mut faults = vec![];
    for file in rust_files().iter().filter(|file| file.starts_with(root().join("client/src"))) {
        let text = std::fs::read_to_string(file).unwrap();
        if text.replace("feature = \"tower\"", "").contains("feature = \"") {
            faults.push(format!("{} depends on a feature other than tower", relative_name(file)));
        }
    }
    check(&faults);
}

#[test]
fn the_client_is_light() {
    let all = crates_of("meridian-client", &[]);
    assert!(all.len() <= CLIENT_CRATES_MAX, "the client needs {} crates: {all:?}", all.len());
    let allowed = ALLOWED_DEPENDENCIES.iter().find(|(name, _)| *name == "client").unwrap().1;
    let ours = all.iter().filter_map(|name| name.strip_prefix("meridian-")?.split(' ').next());
    let others: Vec<&str> =
        ours.filter(|name| *name != "client" && !allowed.contains(name)).collect();
    assert!(others.is_empty(), "the client depends on {others:?} through another crate");
}

/// Functions with up to this many lines of code can be read at once.
const FUNCTION_LINES_MAX: usize = 80;

/// Longer functions: most are one `match` over all variants of a type, or start many parts in a fixed order. Split a function
/// instead of adding it here, unless the parts would be harder to read.
const LONG_FUNCTIONS: &[(&str, &str)] = &[
    ("client/cli/src/lib.rs", "run"),
    ("domain/configuration/src/change/set/encoding.rs", "write"),
    ("domain/core/src/rejection/hint.rs", "hint"),
    ("domain/core/src/rejection/mod.rs", "basis"),
    ("proto/record/src/proposal.rs", "read"),
    ("proto/record/src/proposal.rs", "write_admin"),
    ("storage/src/machine/facts/mod.rs", "parse"),
    ("storage/src/wal/mod.rs", "open"),
    ("storage/src/watch/model.rs", "read"),
];

/// The functions of a file with their lines of code, without the tests at its end. Relies on the indentation of rustfmt.
fn functions(text: &str) -> Vec<(String, usize)> {
    let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
    let lines: Vec<&str> = code.lines().collect();
    let mut found = vec![];
    for (start, line) in lines.iter().enumerate() {
        let declaration = line.trim_start();
        let indentation = &line[..line.len() - declaration.len()];
        let words: Vec<&str> = declaration.split_whitespace().collect();
        let Some(at) = words.iter().position(|word| *word == "fn") else {
            continue;
        };
        let is_declaration = words[..at]
            .iter()
            .all(|word| word.starts_with("pub") || ["async", "const", "in"].contains(word));
        if !is_declaration || line.ends_with(';') {
            continue;
        }
        let end = format!("{indentation}}}");
        let length = lines[start..].iter().position(|line| *line == end);
        let name = words[at + 1].split(['(', '<']).next().unwrap();
        // A template of generated code.
        if name.starts_with('{') {
            continue;
        }

        // Paragraphs and comments make a function easier to read, so they are free.
        let body = &lines[start..=start + length.unwrap_or_default()];
        let is_code = |line: &&str| !line.is_empty() && !line.starts_with("//");
        found.push((name.to_owned(), body.iter().map(|line| line.trim()).filter(is_code).count()));
    }
    found
}

#[test]
fn functions_are_short() {
    let mut faults = vec![];
    let mut seen = BTreeSet::new();
    for path in rust_files() {
        let name = relative_name(&path);
        let is_test = name.contains("/tests") || name.ends_with("tests.rs");
        if is_test || name.starts_with("chaos/fuzz") || name.starts_with("benches") {
            continue;
        }
        let text = std::fs::read_to_string(&path).unwrap();
        for (function, lines) in functions(&text) {
            let is_exception = LONG_FUNCTIONS.contains(&(name.as_str(), function.as_str()));
            if lines > FUNCTION_LINES_MAX && !is_exception {
                faults.push(format!("{name}: `{function}` has {lines} lines"));
            }
            seen.insert((name.clone(), function));
        }
    }
    for (file, function) in LONG_FUNCTIONS {
        if seen.contains(&((*file).to_owned(), (*function).to_owned())) {
            continue;
        }
        faults.push(format!("{file} has no function `{function}`: remove the exception"));
    }
    check(&faults);
}

/// The known bugs of the simulator stand beside the code that they break, not inside its expressions, so that the code can be read
/// without them.
#[test]
fn mutants_are_statements_of_their_own() {
    let mut faults = vec![];
    for path in rust_files() {
        let name = relative_name(&path);
        if name.starts_with("raft/models/") || name == "meridian/tests/tidy/main.rs" {
            continue;
        }
        let text = std::fs::read_to_string(&path).unwrap();
        for line in text.lines().map(str::trim) {
            let is_statement = ["if mutant::is_on(", "if !mutant::is_on("];
            let is_statement = is_statement.iter().any(|start| line.starts_with(start));
            if line.contains("mutant::is_on(") && !is_statement {
                faults.push(format!("{name}: a mutant is part of an expression: {line}"));
            }
        }
    }
    check(&faults);
}

/// The top-level modules of its own crate that a file uses, outside comments and tests.
fn used_modules(text: &str) -> Vec<String> {
    let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
    let lines = code.lines().filter(|l| !l.trim_start().starts_with("//"));
    let code: String = lines.collect::<Vec<_>>().join(" ");
    let first_name = |text: &str| -> String {
        let is_part = |c: &char| c.is_alphanumeric() || *c == '_';
        text.trim_start().chars().take_while(is_part).collect()
    };
    let mut found = vec![];
    for rest in code.split("crate::").skip(1) {
        if !rest.starts_with('{') {
            found.push(first_name(rest));
            continue;
        }
        // A list of modules: `crate::{a, b::{C, D}}`.
        let mut depth = 0;
        for (at, c) in rest.char_indices() {
            depth += i32::from(c == '{') - i32::from(c == '}');
            if depth == 0 {
                break;
            }
            if depth == 1 && (c == '{' || c == ',') {
                found.push(first_name(&rest[at + 1..]));
            }
        }
    }
    found
}

/// The top-level modules of a crate that depend on each other in a cycle, with the modules that they use.
fn cyclic_modules(krate: &str) -> BTreeMap<String, BTreeSet<String>> {
    let mut uses: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for path in rust_files() {
        let name = relative_name(&path);
        let Some(file) = name.strip_prefix(&format!("{krate}/src/")) else {
            continue;
        };
        let module = file.split('/').next().unwrap().trim_end_matches(".rs");
        if file.contains("tests") || module == "lib" || module == "main" {
            continue;
        }
        let used = used_modules(&std::fs::read_to_string(&path).unwrap());
        let used = used.into_iter().filter(|used| used != module);
        uses.entry(module.to_owned()).or_default().extend(used);
    }
    // Removes modules whose dependencies were removed before. A cycle remains.
    while let Some(free) = uses
        .iter()
        .find(|(_, used)| used.iter().all(|name| !uses.contains_key(name)))
        .map(|(module, _)| module.clone())
    {
        uses.remove(&free);
    }
    uses
}

#[test]
fn the_modules_of_a_crate_depend_on_each_other_without_cycles() {
    let mut faults = vec![];
    for krate in crates() {
        let cycle = cyclic_modules(&krate);
        if !cycle.is_empty() {
            faults.push(format!("modules of {krate} form a cycle: {cycle:#?}"));
        }
    }
    check(&faults);
}

#[test]
fn libraries_have_one_owner_each() {
    let mut faults = vec![];
    for krate in crates() {
        for dependency in dependencies(&krate) {
            for (library, owners) in EXCLUSIVE_DEPENDENCIES {
                if dependency == *library && !owners.split(' ').any(|owner| owner == krate) {
                    faults.push(format!("{krate} uses {library}, which only {owners} may use"));
                }
            }
        }
    }
    check(&faults);
}

#[test]
fn the_domain_is_pure() {
    let mut faults = vec![];
    for path in rust_files()
        .iter()
        .filter(|p| relative_name(p).starts_with("domain/") && relative_name(p).contains("/src/"))
        .filter(|p| !relative_name(p).contains("/tests"))
    {
        let text = std::fs::read_to_string(path).unwrap();
        for impure in [
            "std::fs",
            "std::net",
            "std::time::SystemTime",
            "std::time::Instant",
            "std::thread",
            "std::env",
            "async fn",
            "tracing::",
            "println!",
            " rand::",
        ] {
            if text.contains(impure) {
                faults.push(format!("{} uses {impure}", relative_name(path)));
            }
        }
    }
    check(&faults);
}

#[test]
fn storage_touches_files_through_its_disk_only() {
    let mut faults = vec![];
    for path in rust_files().iter().filter(|p| relative_name(p).starts_with("storage/src")) {
        let name = relative_name(path);
        let may = name.starts_with("storage/src/disk/") || name.contains("/tests");
        let text = std::fs::read_to_string(path).unwrap();
        let code = text.split("#[cfg(test)]").next().unwrap();
        if !may && (code.contains("std::fs::") || code.contains("File::open")) {
            faults.push(format!("{name} uses std::fs"));
        }
        if code.contains("tokio::") {
            faults.push(format!("{name} uses tokio"));
        }
    }
    check(&faults);
}

#[test]
fn status_codes_live_in_one_file() {
    let mut faults = vec![];
    for path in rust_files() {
        let name = relative_name(&path);
        let below = ["domain/", "storage/", "raft/"].iter().any(|c| name.starts_with(c));
        let text = std::fs::read_to_string(&path).unwrap();
        if below && (text.contains("tonic::Code") || text.contains("tonic::Status")) {
            faults.push(format!("{name} uses gRPC statuses"));
        }
    }
    check(&faults);
}

#[test]
fn every_file_has_a_module_header() {
    let mut faults = vec![];
    for path in rust_files() {
        let text = std::fs::read_to_string(&path).unwrap();
        // Attributes of a test module may precede it.
        if !text.lines().take(12).any(|line| line.starts_with("//!")) {
            faults.push(format!("{} has no module header", relative_name(&path)));
        }
    }
    check(&faults);
}

#[test]
fn files_and_folders_are_named_after_nouns() {
    let mut faults = vec![];
    for path in rust_files() {
        let name = relative_name(&path);
        for part in name.trim_end_matches(".rs").split('/') {
            if BANNED_NAMES.contains(&part) || part.starts_with("impl_") || part.ends_with("_v2") {
                faults.push(format!("{name}: the name {part:?} is too general"));
            }
        }
    }
    check(&faults);
}

#[test]
fn every_queue_has_a_bound() {
    let mut faults = vec![];
    for path in rust_files() {
        let text = std::fs::read_to_string(&path).unwrap();
        if relative_name(&path) == "meridian/tests/tidy/main.rs" {
            continue;
        }
        for unbounded in ["unbounded_channel", "mpsc::channel()", "unbounded()"] {
            if text.contains(unbounded) {
                faults.push(format!("{} uses {unbounded}", relative_name(&path)));
            }
        }
    }
    check(&faults);
}

#[test]
fn unsafe_is_forbidden_everywhere() {
    let manifest = std::fs::read_to_string(root().join("Cargo.toml")).unwrap();
    assert!(manifest.contains("unsafe_code = \"forbid\""));
    for krate in crates() {
        let manifest = std::fs::read_to_string(root().join(&krate).join("Cargo.toml")).unwrap();
        let inherits = manifest.contains("[lints]\nworkspace = true");
        assert!(inherits, "{krate} does not use the lints of the workspace");
    }
}

/// Texts in backticks that look like a path in this repository.
fn named_paths(text: &str) -> Vec<String> {
    let mut found = vec![];
    for (i, word) in text.split('`').enumerate() {
        let is_code = i % 2 == 1;
        let first = word.split('/').next().unwrap_or_default();
        let looks_like_path = word.contains('/')
            && !word.contains(|c: char| c.is_whitespace() || "*<>{}$()".contains(c))
            && (CRATES.contains(&first) || [".ci", "docs", "fuzz"].contains(&first));
        if is_code && looks_like_path {
            found.push(word.trim_end_matches('/').split(':').next().unwrap().to_owned());
        }
    }
    found
}

/// The documents of the repository, as relative paths.
fn documents() -> Vec<PathBuf> {
    let mut found: Vec<PathBuf> = [
        "README.md",
        "ARCHITECTURE.md",
        "CHANGELOG.md",
        "CONTRIBUTING.md",
        "SECURITY.md",
        "node/deploy/README.md",
    ]
    .map(PathBuf::from)
    .into();
    for folder in ["docs", "docs/clients", "docs/recipes", "docs/reference"] {
        for entry in std::fs::read_dir(root().join(folder)).unwrap() {
            found.push(Path::new(folder).join(entry.unwrap().file_name()));
        }
    }
    // The reference of commands is generated from `--help`, whose examples are no paths of the repository.
    found.retain(|path| root().join(path).is_file() && !path.ends_with("reference/commands.md"));
    found
}

#[test]
fn paths_that_documents_name_exist() {
    let mut faults = vec![];
    let mut checked = 0;
    for document in documents() {
        let text = std::fs::read_to_string(root().join(&document)).unwrap();
        for path in named_paths(&text) {
            checked += 1;
            if !root().join(&path).exists() {
                faults.push(format!("{} names {path}, which does not exist", document.display()));
            }
        }
    }
    assert!(checked > 20, "only {checked} paths were found in the documents");
    check(&faults);
}

/// The anchor of a heading in rendered Markdown.
fn anchor(heading: &str) -> String {
    heading
        .trim_start_matches('#')
        .trim()
        .to_lowercase()
        .chars()
        .filter(|c| c.is_alphanumeric() || " -_".contains(*c))
        .map(|c| if c == ' ' { '-' } else { c })
        .collect()
}

/// The text of a document without blocks of code and without code in its sentences.
fn without_code(text: &str) -> String {
    let mut is_code = false;
    let prose = text.lines().filter(|line| {
        let is_fence = line.trim_start().starts_with("```");
        is_code ^= is_fence;
        !is_code && !is_fence
    });
    prose.flat_map(|line| line.split('`').step_by(2).chain(["\n"])).collect()
}

#[test]
fn links_between_documents_lead_to_a_heading() {
    let mut faults = vec![];
    for document in documents() {
        let text = std::fs::read_to_string(root().join(&document)).unwrap();
        let text = without_code(&text);
        let targets = text.split("](").skip(1);
        let targets = targets.filter_map(|rest| rest.split(')').next());
        for target in targets.filter(|target| !target.contains("://")) {
            let (file, heading) = target.split_once('#').unwrap_or((target, ""));
            let path = match file {
                "" => root().join(&document),
                _ => root().join(&document).parent().unwrap().join(file),
            };
            // Pictures and the license have no headings.
            if heading.is_empty() && path.is_file() {
                continue;
            }
            let linked = std::fs::read_to_string(path).unwrap_or_default();
            let mut headings = linked.lines().filter(|line| line.starts_with('#'));
            if !headings.any(|line| heading.is_empty() || anchor(line) == heading) {
                faults.push(format!("{}: broken link: {target}", document.display()));
            }
        }
    }
    check(&faults);
}

/// Commands that do something else in one format, for example send another request. This number may only fall.
const FORMAT_QUESTIONS_MAX: usize = 33;

#[test]
fn commands_leave_the_format_to_the_output() {
    let is_command =
        |name: &str| name.starts_with("client/cli/") || name.starts_with("meridian/src/");
    let files = rust_files().into_iter().filter(|path| is_command(&relative_name(path)));
    let code: String = files.map(|path| std::fs::read_to_string(path).unwrap()).collect();
    let questions = ["out.is_json()", "out.is_simple()", "out.is_table()"];
    let count: usize = questions.iter().map(|question| code.matches(question).count()).sum();
    assert!(
        count <= FORMAT_QUESTIONS_MAX,
        "{count} branches on the format: use `Out::done`, `list` or `show`"
    );
}
