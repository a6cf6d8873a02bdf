//! Numbers that cannot be distinguished from others.
//!
//! Flags are evaluated in many languages, and most of them have 53 bits for a whole number. Above that, `equals` and `in` hold for
//! the neighbours of a number as well: 1234567890123456789 is also 1234567890123456700. Such a condition is rejected when it is
//! written. Stored ones keep their meaning, because programs may rely on it.

use std::collections::BTreeSet;

use serde_json::Number;

use super::{AttributeTest, Condition, Definitions, Scalar};
use crate::key::WHOLE_MAX;
use crate::problem::{Location, Problems};

impl Definitions {
    /// Reports the numbers in `equals` and `in` that cannot be distinguished from others, unless the definitions before the change
    /// have them as well.
    pub fn check_numbers(&self, before: impl FnOnce() -> Option<Self>) -> Result<(), Problems> {
        let mut added = vec![];
        self.inexact_numbers(&mut |number, place| {
            added.push((number.to_string(), place.pointer()));
        });
        if added.is_empty() {
            return Ok(());
        }
        let mut known = BTreeSet::new();
        if let Some(before) = before() {
            before.inexact_numbers(&mut |number, _| {
                known.insert(number.to_string());
            });
        }
        let mut problems = Problems::default();
        for (number, pointer) in added.into_iter().filter(|(number, _)| !known.contains(number)) {
            problems.push(|| crate::Problem {
                pointer,
                position: None,
                message: format!(
                    "{number} is above {WHOLE_MAX}, so that other numbers would be equal to it; write it as text, and let \
                     programs send text"
                ),
            });
        }
        problems.or(())
    }

    fn inexact_numbers(&self, found: &mut impl FnMut(&Number, &Location<'_>)) {
        let root = Location::ROOT;
        let (flags, segments) = (root.member("flags"), root.member("segments"));
        for (name, flag) in &self.flags {
            let flag_at = flags.member(name);
            let rules_at = flag_at.member("rules");
            for (at, rule) in flag.rules.iter().enumerate() {
                if let Some(condition) = &rule.condition {
                    visit(condition, &rules_at.element(at).member("if"), found);
                }
            }
        }
        for (name, segment) in &self.segments {
            if let Some(condition) = &segment.condition {
                visit(condition, &segments.member(name).member("if"), found);
            }
        }
    }
}

fn visit(
    condition: &Condition,
    place: &Location<'_>,
    found: &mut impl FnMut(&Number, &Location<'_>),
) {
    match condition {
        Condition::All(conditions) => visit_each(conditions, &place.member("all"), found),
        Condition::Any(conditions) => visit_each(conditions, &place.member("any"), found),
        Condition::Not(condition) => visit(condition, &place.member("not"), found),
        Condition::Attribute { tests, .. } => visit_tests(tests, place, found),
        _ => {}
    }
}

fn visit_tests(
    tests: &[AttributeTest],
    place: &Location<'_>,
    found: &mut impl FnMut(&Number, &Location<'_>),
) {
    for test in tests {
        match test {
            AttributeTest::Equals(value) => check(value, &place.member("equals"), found),
            AttributeTest::In(values) => {
                for (at, value) in values.iter().enumerate() {
                    check(value, &place.member("in").element(at), found);
                }
            }
            AttributeTest::Element(tests) => visit_tests(tests, &place.member("some"), found),
            AttributeTest::AsNumber(tests) => visit_tests(tests, &place.member("asNumber"), found),
            _ => {}
        }
    }
}

fn visit_each(
    conditions: &[Condition],
    place: &Location<'_>,
    found: &mut impl FnMut(&Number, &Location<'_>),
) {
    for (at, condition) in conditions.iter().enumerate() {
        visit(condition, &place.element(at), found);
    }
}

fn check(value: &Scalar, place: &Location<'_>, found: &mut impl FnMut(&Number, &Location<'_>)) {
    if let Scalar::Number(number) = value
        && number.as_f64().is_none_or(|number| number.abs() > WHOLE_MAX)
    {
        found(number, place);
    }
}
