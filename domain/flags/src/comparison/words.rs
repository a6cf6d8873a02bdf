//! Cases for people: `country=US: on for 50 % → off`. Conditions look like the options of commands.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde_json::Value;

use super::attribute::Possible;
use super::paths::Path;
use super::question::{LogicResult, Question};
use super::{Case, Move};
use crate::Variant;
use crate::context::TARGETING_KEY;
use crate::definition::{AttributeTest, Condition, Scalar, Timestamp};

/// Stands for the variant of a context that gets none.
pub const PROGRAM_DEFAULT: &str = "the program's default";
/// The maximum number of values that a condition names.
const VALUES_MAX: usize = 5;
/// The maximum number of conditions that a sentence names.
const CONDITIONS_MAX: usize = 5;

impl Case {
    /// What happens to the contexts: `on for 50 % → off`.
    pub fn transition(&self) -> String {
        let [before, after] = [Side::Before, Side::After].map(|side| mix(&self.moves, side));
        if self.moves.iter().all(|it| name(it.before.as_ref()) == name(it.after.as_ref())) {
            format!("{after}, with another value")
        } else if self.follows_from_shares() {
            format!("{before} → {after}")
        } else {
            format!("{before} → {after}, and {} get another variant", percent(self.moved()))
        }
    }

    /// Whether no more contexts change than the shares before and after demand. Units also trade
    /// places, for example after a change of the seed.
    pub fn follows_from_shares(&self) -> bool {
        let mut growth: BTreeMap<&str, f64> = BTreeMap::new();
        for Move { before, after, share } in &self.moves {
            *growth.entry(name(before.as_ref())).or_default() -= share;
            *growth.entry(name(after.as_ref())).or_default() += share;
        }
        let least: f64 = growth.values().map(|growth| growth.max(0.0)).sum();
        self.moved() - least < 1e-6
    }

    fn moved(&self) -> f64 {
        self.moves.iter().filter(|it| it.before != it.after).map(|it| it.share).sum()
    }
}

impl fmt::Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (named, more) = self.who.split_at(self.who.len().min(CONDITIONS_MAX));
        match (named.join(", "), more.len()) {
            (named, _) if named.is_empty() => {}
            (named, 0) => write!(f, "{named}: ")?,
            (named, more) => write!(f, "{named} and {more} more: ")?,
        }
        f.write_str(&self.transition())
    }
}

#[derive(Clone, Copy)]
enum Side {
    Before,
    After,
}

fn name(variant: Option<&Variant>) -> &str {
    variant.map_or(PROGRAM_DEFAULT, |variant| &variant.name)
}

/// The variants of one side with their shares. `false` is not named beside one other variant.
fn mix(moves: &[Move], side: Side) -> String {
    let mut shares: BTreeMap<(bool, &str), f64> = BTreeMap::new();
    for Move { before, after, share } in moves.iter().filter(|it| it.share > 0.0) {
        let variant = match side {
            Side::Before => before.as_ref(),
            Side::After => after.as_ref(),
        };
        let is_false = variant.is_some_and(|variant| variant.value == Value::Bool(false));
        *shares.entry((is_false, name(variant))).or_default() += share;
    }

    let with_share =
        |((_, name), share): &((bool, &str), f64)| format!("{name} for {}", percent(*share));
    match Vec::from_iter(shares).as_slice() {
        [((_, only), _)] => (*only).to_owned(),
        [first @ ((false, _), _), ((true, _), _)] => with_share(first),
        all => all.iter().map(with_share).collect::<Vec<_>>().join(", "),
    }
}

/// A share from zero to one, with as many decimals as a percentage can have.
pub(crate) fn percent(share: f64) -> String {
    format!("{} %", (share * 100_000.0).round() / 1_000.0)
}

/// The conditions of a path for people, with those that hold first; and the same without omissions.
pub(super) fn who(path: &Path<'_, '_>) -> (Vec<String>, Vec<String>) {
    let mut shown = conditions(path, VALUES_MAX);
    shown.retain(|(_, words)| *words != identified(TARGETING_KEY));
    shown.sort_by_key(|(holds, _)| !holds);

    let exact: BTreeSet<String> =
        conditions(path, usize::MAX).into_iter().map(|(_, words)| words).collect();
    (shown.into_iter().map(|(_, words)| words).collect(), exact.into_iter().collect())
}

fn identified(attribute: &str) -> String {
    format!("identified by {attribute}")
}

/// Each with whether it selects contexts, instead of excluding some.
fn conditions(path: &Path<'_, '_>, values_max: usize) -> Vec<(bool, String)> {
    let mut found = vec![];
    for (word, time) in [("from", path.from_s), ("before", path.before_s)] {
        found.extend(time.map(|unix_s| (true, format!("{word} {}", Timestamp { unix_s }))));
    }
    for (name, possible) in &path.attributes {
        found.extend(of_attribute(name, possible, values_max));
    }

    let is_exact = values_max == usize::MAX;
    for (probe, holds) in &path.others {
        let words = match &probe.question {
            Question::Stored { by, keys, .. } if is_exact => format!("{by} among {keys}"),
            Question::Stored { segment, .. } => {
                format!("among the stored keys of segment {segment}")
            }
            Question::Logic { expression, result, .. } => match result {
                LogicResult::Fails if !holds && !is_exact => continue,
                LogicResult::Fails => format!("{expression} fails"),
                LogicResult::Holds => format!("{expression} holds"),
                LogicResult::Returns(name) => {
                    format!("{expression} returns {}", name.unwrap_or("null"))
                }
            },
            _ => continue,
        };
        found.push(negated(words, *holds));
    }
    found
}

fn negated(words: String, holds: bool) -> (bool, String) {
    (holds, if holds { words } else { format!("not {words}") })
}

fn of_attribute(name: &str, possible: &Possible<'_, '_>, values_max: usize) -> Vec<(bool, String)> {
    match possible.values.as_deref() {
        Some([Value::Null]) => return vec![(true, format!("without {name}"))],
        Some(values) => return vec![(true, format!("{name}={}", list(values, values_max)))],
        None => {}
    }

    let (mut found, mut excluded) = (vec![], vec![]);
    for (probe, holds) in &possible.answers {
        match &probe.question {
            Question::Listed { keys, .. } => excluded.extend(keys.iter().map(Value::from)),
            Question::Attribute(_, AttributeTest::Equals(value)) => {
                excluded.push(value.clone().into());
            }
            Question::Attribute(_, AttributeTest::In(values)) => {
                excluded.extend(values.iter().cloned().map(Value::from));
            }
            Question::Attribute(_, test) => found.push(negated(of_test(name, test), *holds)),
            _ => found.push(negated(identified(name), *holds)),
        }
    }
    if !excluded.is_empty() {
        found.push((false, format!("{name}!={}", list(&excluded, values_max))));
    }
    found
}

/// A condition as its author wrote it: `country=US`, `(segment staff or age>=18)`.
pub(crate) fn of_condition(condition: &Condition) -> String {
    let all = |parts: &[Condition], word| joined(parts.iter().map(of_condition).collect(), word);
    match condition {
        Condition::All(parts) if parts.is_empty() => "everybody".into(),
        Condition::Any(parts) if parts.is_empty() => "nobody".into(),
        Condition::All(parts) => all(parts, " and "),
        Condition::Any(parts) => all(parts, " or "),
        Condition::Not(inner) => format!("(not {})", of_condition(inner)),
        Condition::Attribute { name, tests } => of_tests(name, tests),
        Condition::Segment(name) => format!("segment {name}"),
        Condition::Flag { flag, variants } => format!("(flag {flag} is {})", variants.join(" or ")),
        Condition::Slot { group, slot } => format!("slot {slot} of group {group}"),
        Condition::After(time) => format!("time>={time}"),
        Condition::Before(time) => format!("time<{time}"),
        Condition::Logic(_) => "a condition in JSON logic".into(),
    }
}

fn of_tests(name: &str, tests: &[AttributeTest]) -> String {
    let one_of = |values: &[Scalar]| {
        let values: Vec<Value> = values.iter().cloned().map(Value::from).collect();
        format!("{name}={}", list(&values, VALUES_MAX))
    };
    let each = tests.iter().map(|test| match test {
        AttributeTest::Equals(value) => one_of(std::slice::from_ref(value)),
        AttributeTest::In(values) => one_of(values),
        AttributeTest::Exists(true) => format!("users with {name}"),
        AttributeTest::Exists(false) => format!("users without {name}"),
        AttributeTest::EarlierThan(time) => format!("{name}<{time}"),
        AttributeTest::LaterThan(time) => format!("{name}>{time}"),
        AttributeTest::Element(inner) | AttributeTest::AsNumber(inner) => of_tests(name, inner),
        other => of_test(name, other),
    });
    joined(each.collect(), " and ")
}

/// Several parts are in parentheses, because a summary joins its groups with "and", too.
fn joined(parts: Vec<String>, word: &str) -> String {
    <[String; 1]>::try_from(parts).map_or_else(|all| format!("({})", all.join(word)), |[one]| one)
}

fn of_test(name: &str, test: &AttributeTest) -> String {
    let quoted = |text: &str| Value::from(text).to_string();
    match test {
        AttributeTest::Exists(_) => format!("with {name}"),
        AttributeTest::Number(relation, bound) => format!("{name}{}{bound}", relation.symbol()),
        AttributeTest::Contains(text) => format!("{name} contains {}", quoted(text)),
        AttributeTest::StartsWith(text) => format!("{name} starts with {}", quoted(text)),
        AttributeTest::EndsWith(text) => format!("{name} ends with {}", quoted(text)),
        AttributeTest::Version(range) => format!("{name} is a version {range}"),
        _ => {
            let condition =
                Condition::Attribute { name: name.to_owned(), tests: vec![test.clone()] };
            serde_json::to_string(&condition).unwrap_or_default()
        }
    }
}

/// Distinct values in a fixed order. A text has quotation marks if it could be read as something else.
fn list(values: &[Value], limit: usize) -> String {
    let is_plain = |text: &str| {
        text.starts_with(char::is_alphabetic)
            && text.chars().all(|letter| letter.is_alphanumeric() || "-_.@".contains(letter))
            && !["true", "false", "null"].contains(&text)
    };
    let each = values.iter().map(|value| match value {
        Value::String(text) if is_plain(text) => text.clone(),
        other => other.to_string(),
    });
    let all: BTreeSet<String> = each.collect();

    // The key 42 is in the list as a number and as a text.
    let distinct = all
        .iter()
        .filter(|text| !all.contains(&format!("\"{text}\"")) || text.parse::<i64>().is_err());
    let distinct: Vec<&str> = distinct.map(String::as_str).collect();
    let (named, more) = distinct.split_at(distinct.len().min(limit));
    match more.len() {
        0 => named.join(","),
        more => format!("{} (+{more})", named.join(",")),
    }
}
