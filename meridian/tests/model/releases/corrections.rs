//! Decides whether `corrections.toml` lists a difference, and counts the uses of its entries.

use std::collections::BTreeMap;
use std::fmt;
use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};

use serde::Deserialize;

use crate::api::Answer;
use crate::commands::output_of;
use crate::script::{self, Step};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Corrections {
    terms: BTreeMap<String, String>,
    #[serde(rename = "correction")]
    entries: Vec<Correction>,
}

/// The file explains these fields.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Correction {
    releases: Vec<String>,
    reason: String,
    #[serde(rename = "case")]
    cases: Vec<Case>,
    #[serde(skip)]
    uses: AtomicUsize,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Case {
    #[serde(default)]
    after: Vec<String>,
    step: String,
    difference: String,
}

impl Corrections {
    /// The entries for the version of a released program.
    pub fn since(release: &str) -> Self {
        let printed = output_of(Command::new(release).arg("--version")).unwrap();
        let version = printed.split([' ', '+', '\n']).nth(1).unwrap();

        let mut all: Self = super::read_table("corrections.toml");
        all.entries.retain(|entry| entry.releases.iter().any(|it| it == version));
        for Case { after, step, difference } in all.entries.iter_mut().flat_map(|it| &mut it.cases)
        {
            for pattern in after.iter_mut().chain([step, difference]) {
                for (name, meaning) in &all.terms {
                    *pattern = pattern.replace(&format!("<{name}>"), meaning);
                }
            }
        }
        all
    }

    /// Whether an entry covers a difference that the last step has caused.
    pub fn cover(&self, steps: &[(Step, Answer)], difference: &str) -> bool {
        let line = |step: &Step| script::print(&[(step.clone(), Ok(().into()))]).trim().to_owned();
        let last = line(&steps.last().unwrap().0);
        let succeeded: Vec<_> =
            steps.iter().filter(|it| it.1.is_ok()).map(|it| line(&it.0)).collect();
        let cause = proposal_of(&steps.last().unwrap().0, &succeeded).unwrap_or(&last);

        let covers = |case: &Case| case.covers(&succeeded, cause, difference);
        let entry = self.entries.iter().find(|it| it.cases.iter().any(covers));
        entry.map(|it| it.uses.fetch_add(1, Ordering::Relaxed)).is_some()
    }
}

/// The line that has proposed the change which a step applies.
fn proposal_of<'l>(step: &Step, lines: &'l [String]) -> Option<&'l String> {
    let pattern = match step {
        Step::Command { arguments, .. } => {
            format!("* --propose={}(| *)", arguments.strip_prefix("change apply ")?)
        }
        Step::Call(call) if call.method == "Change.Apply" => {
            format!("* Change.Propose *\"id\":{}*", call.request["id"])
        }
        _ => return None,
    };
    lines.iter().find(|line| matches(&pattern, line))
}

impl Case {
    fn covers(&self, succeeded: &[String], last: &str, difference: &str) -> bool {
        let flag = difference.split_once(", flag ").and_then(|(_, rest)| rest.split_once(':'));
        let fits = |pattern: &str, line: &str| {
            matches(&pattern.replace("<flag>", flag.map_or("*", |(name, _)| name)), line)
        };

        let mut lines = succeeded.iter();
        fits(&self.difference, difference)
            && fits(&self.step, last)
            && self.after.iter().all(|pattern| lines.any(|line| fits(pattern, line)))
    }
}

impl fmt::Display for Corrections {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "Differences that are corrections:")?;
        for Correction { uses, reason, .. } in &self.entries {
            writeln!(f, "{:6}  {reason}", uses.load(Ordering::Relaxed))?;
        }
        Ok(())
    }
}

/// Whether a whole text fits a pattern with `*` for any text, and `(a|b)` for alternatives.
fn matches(pattern: &str, text: &str) -> bool {
    let Some(at) = pattern.find(['*', '(']) else { return pattern == text };
    let Some(text) = text.strip_prefix(&pattern[..at]) else { return false };

    let rest = &pattern[at + 1..];
    if pattern[at..].starts_with('*') {
        return (0..=text.len()).filter_map(|from| text.get(from..)).any(|it| matches(rest, it));
    }

    // Alternatives can contain further ones.
    let (mut depth, mut start, mut alternatives) = (0, 0, vec![]);
    for (end, character) in rest.char_indices() {
        match (character, depth) {
            ('|' | ')', 0) => alternatives.push(&rest[std::mem::replace(&mut start, end + 1)..end]),
            ('(', _) => depth += 1,
            (')', _) => depth -= 1,
            _ => {}
        }
        if rest[..start].ends_with(')') {
            break;
        }
    }
    alternatives.iter().any(|one| matches(&format!("{one}{}", &rest[start..]), text))
}

#[test]
fn a_correction_needs_its_steps_in_order_and_for_the_same_flag() {
    let entry = Case {
        after: vec!["flag off <flag>".into(), "label *".into()],
        step: "(apply|(im|re)port) *".into(),
        difference: "*: true -> false".into(),
    };
    let covers = |earlier: [&str; 2], last, difference| {
        entry.covers(&earlier.map(String::from), last, difference)
    };

    let (earlier, difference) = (["flag off a", "label set"], "prod, flag a: true -> false");
    assert!(covers(earlier, "import x", difference));
    assert!(!covers(earlier, "export x", difference));
    assert!(!covers(earlier, "import x", "prod, flag a: false -> true"));
    assert!(!covers(earlier, "import x", "prod, flag b: true -> false"));
    assert!(!covers(["label set", "flag off a"], "import x", difference));
}
