//! Generates the modules that run under the model checker shuttle from the production sources. Only their imports for
//! locks, atomics and time are replaced. In addition to the real code there are mutants: copies without one of its
//! protections.
//!
//! ```text
//!   storage/src/watch/**          -> $OUT_DIR/watch.rs         one module per variant: real, and each mutant
//!   raft/src/read_index.rs        -> $OUT_DIR/read_index.rs    up to the part that uses openraft
//! ```
//!
//! The simulator's hooks in these sources (`crate::mutant`, `crate::random`) behave as in production builds: see
//! `lib.rs`.
//!
//! The build fails unless each replaced text occurs exactly once. So the models cannot check outdated code, and a
//! mutant cannot silently become the real code.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    reason = "a build script should fail with a message"
)]

use std::fmt::Write as _;
use std::path::{Path, PathBuf};

/// A text that must occur exactly once, and its replacement.
type Replacement = (&'static str, &'static str);

/// A variant of the code: the name of its module, and its replacements.
type Variant = (&'static str, &'static [Replacement]);

const WATCH: &[Variant] = &[
    ("real", &[]),
    // A progress message covers events that were not sent yet.
    (
        "dispatched_before_marks",
        &[(
            "let mut done = from - 1;",
            "let mut done = from - 1; self.dispatched.store(head, Ordering::SeqCst);",
        )],
    ),
    // The same in the opposite order: marks are taken, new marks are added, and then the later position is used.
    (
        "marks_before_dispatched",
        &[
            (
                "        self.up_to = self.up_to.max(self.hub.dispatched());\n        let Self {",
                "        let Self {",
            ),
            (
                "        beyond\n    }",
                "        self.up_to = self.up_to.max(self.hub.dispatched());\n        beyond\n    }",
            ),
        ],
    ),
    // A former bug: a mark is taken before its revision is dispatched, and the stream is not woken for it.
    (
        "early_mark_forgotten",
        &[("        if self.take_marks() {", "        if self.take_marks() && false {")],
    ),
    ("woken_only_once", &[("        inner.notified = false;\n", "")]),
    // A watcher that is added while a commit is published is not counted, so the commit is not dispatched.
    (
        "watchers_counted_before_publishing",
        &[
            (
                "            let mut ring = self.ring.write();",
                "            watched = self.watchers.load(Ordering::SeqCst) > 0;\n            let mut ring = self.ring.write();",
            ),
            (
                "    pub fn publish(&self, commits: Vec<Arc<Commit>>, revision: Revision) {\n",
                "    pub fn publish(&self, commits: Vec<Arc<Commit>>, revision: Revision) {\n        let watched;\n",
            ),
            (
                "        if self.watchers.load(Ordering::SeqCst) > 0\n            && let",
                "        if watched\n            && let",
            ),
        ],
    ),
    // Commits that left the ring before they were dispatched are lost.
    (
        "overrun_ring_forgotten",
        &[(
            "            interest.all(|member| add_mark(&member.mailbox, member.slot(), from, done));\n",
            "            let _ = (&add_mark, &interest);\n",
        )],
    ),
];

const READ_INDEX: &[Variant] = &[
    ("real", &[]),
    // A reader that arrives during a round gets the round's position, which may be older than a write that it must see.
    ("late_readers_join_the_round", &[("if mutant::is_on(\"late-readers-join\") {", "if true {")]),
    // A reader that arrives just before the loop waits is not noticed.
    ("wake_is_not_kept", &[("self.wake.notify_one();", "self.wake.notify_waiters();")]),
    // Readers that arrived while a round failed are lost.
    (
        "failed_round_forgets_readers",
        &[("        readers.append(&mut waiting);\n", "        readers.reverse();\n")],
    ),
    // The barrier does not wait until the position is applied.
    (
        "state_is_not_awaited",
        &[(
            "|applied| applied.index >= position.index",
            "|applied| applied.index >= position.index || true",
        )],
    ),
];

fn main() {
    let root = PathBuf::from(std::env::var("CARGO_MANIFEST_DIR").unwrap());
    let root = root.join("../..");
    let out = PathBuf::from(std::env::var("OUT_DIR").unwrap());
    let folder = root.join("storage/src/watch");
    println!("cargo::rerun-if-changed={}", folder.display());
    let watch = inline_modules(&folder.join("mod.rs"));
    let watch = replace_each(
        &watch,
        &[
            (
                "use std::sync::atomic::{AtomicBool, AtomicI64, AtomicUsize, Ordering};",
                "use shuttle::sync::atomic::{AtomicBool, AtomicI64, AtomicUsize, Ordering};",
            ),
            ("use parking_lot::{Mutex, RwLock};", "use crate::turns::{Mutex, RwLock};"),
            ("use parking_lot::Mutex;", "use crate::turns::Mutex;"),
        ],
    );
    write(&out.join("watch.rs"), "watch", WATCH, &watch);

    let path = root.join("raft/src/read_index.rs");
    println!("cargo::rerun-if-changed={}", path.display());
    let text = std::fs::read_to_string(path).unwrap();
    let (text, _) = text
        .split_once("/// Gets the read index from the leader, which may be this member.")
        .expect("the comment of the first item that uses openraft");
    let read_index = replace_each(
        text,
        &[
            ("use meridian_record::peer::{self, Lane, RefusalCode, envelope::Body};\n", ""),
            ("use openraft::errors::{LinearizableReadError, RaftError};\n", ""),
            ("use openraft::{LinearizerOption, ReadPolicy};\n", ""),
            ("use crate::network::connection::CallError;\n", ""),
            ("use crate::network::lanes::Peers;\n", ""),
            ("use crate::state_machine::Raft;\n", ""),
            ("use crate::type_config;\n", ""),
            ("use crate::leadership", "use meridian_raft::leadership"),
            ("use crate::metrics;", "use meridian_raft::metrics;"),
            ("use crate::unavailable", "use meridian_raft::unavailable"),
            ("use parking_lot::Mutex;", "use crate::turns::Mutex;"),
            (
                "use tokio::time::{Instant, timeout_at};",
                "use crate::turns::time::{Instant, timeout_at};",
            ),
            ("tokio::time::sleep(PAUSE)", "crate::turns::time::sleep(PAUSE)"),
            ("use crate::runtime::{self, watch};\n", "use tokio::sync::watch;\n"),
            ("AtomicU64::new(runtime::random())", "AtomicU64::new(0)"),
        ],
    );
    write(&out.join("read_index.rs"), "read_index", READ_INDEX, &read_index);
}

/// Returns the source of a module with its submodules inlined, without tests.
fn inline_modules(path: &Path) -> String {
    println!("cargo::rerun-if-changed={}", path.display());
    let text = std::fs::read_to_string(path).unwrap();
    let folder = path.parent().unwrap();
    let mut out = String::new();
    let mut lines = text.lines();
    while let Some(line) = lines.next() {
        if line == "#[cfg(test)]" {
            let item = lines.next().unwrap();
            if item.ends_with('{') {
                // The module with the tests is the last item of the file.
                break;
            }
            continue;
        }
        let name = line.strip_suffix(';').and_then(|line| {
            let line = line.strip_prefix("pub ").unwrap_or(line);
            line.strip_prefix("mod ")
        });
        let Some(name) = name else {
            out.push_str(line);
            out.push('\n');
            continue;
        };
        let file = folder.join(format!("{name}.rs"));
        let file = if file.exists() { file } else { folder.join(name).join("mod.rs") };
        let declared = line.trim_end_matches(';');
        writeln!(out, "{declared} {{\n{}}}", inline_modules(&file)).unwrap();
    }
    out
}

fn replace_each(text: &str, exchanges: &[Replacement]) -> String {
    let mut text = text.to_owned();
    for (old, new) in exchanges {
        let found = text.matches(old).count();
        assert!(
            found == 1,
            "{old:?} occurs {found} times in the source, expected once; adapt the replacement"
        );
        text = text.replacen(old, new, 1);
    }
    text
}

/// Writes every variant as a module. Each variant gets its own metric names, because a name can be registered only once
/// per process.
fn write(path: &Path, name: &str, variants: &[Variant], text: &str) {
    let mut out = String::new();
    for (variant, exchanges) in variants {
        let text = replace_each(text, exchanges);
        let text = text.replace("crate::watch::", &format!("crate::{name}::{variant}::"));
        let text = ["        \"", "gauge(\"", "counter(\""].iter().fold(text, |text, before| {
            ["meridian_", "etcd_"].iter().fold(text, |text, name| {
                text.replace(&format!("{before}{name}"), &format!("{before}{variant}_{name}"))
            })
        });
        writeln!(out, "#[allow(warnings, clippy::all, clippy::pedantic)]").unwrap();
        writeln!(out, "pub mod {variant} {{\n{text}}}").unwrap();
    }
    std::fs::write(path, out).unwrap();
}
