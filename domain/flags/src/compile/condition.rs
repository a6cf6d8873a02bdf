//! Compiling conditions.

use super::Compiler;
use super::references::Node;
use crate::context::Attribute;
use crate::definition::{AttributeTest, Condition, Definitions, Relation, Scalar};
use crate::limits;
use crate::logic::{Dialect, Expression};
use crate::problem::{Location, list};
use crate::set::{FlagTest, Test, ValueList};

impl Test {
    /// Compiles a condition on an attribute, which needs no other definitions.
    pub(crate) fn of_attribute(condition: &Condition) -> Option<Self> {
        let definitions = Definitions::default();
        Compiler::new(Dialect::Flagd, &definitions, &|_| None).condition(
            condition,
            &Location::ROOT,
            0,
        )
    }
}

impl Compiler<'_> {
    pub(super) fn condition(
        &mut self,
        condition: &Condition,
        place: &Location<'_>,
        depth: usize,
    ) -> Option<Test> {
        self.count(1);
        if depth > limits::CONDITION_DEPTH_MAX {
            let message = format!(
                "conditions are nested more than {} times; name a part of them as a segment",
                limits::CONDITION_DEPTH_MAX
            );
            self.problems.add(place, message);
            return None;
        }
        match condition {
            Condition::All(conditions) => {
                self.conditions(conditions, &place.member("all"), depth).map(Test::All)
            }
            Condition::Any(conditions) => {
                self.conditions(conditions, &place.member("any"), depth).map(Test::Any)
            }
            Condition::Not(condition) => {
                let test = self.condition(condition, &place.member("not"), depth + 1)?;
                Some(Test::Not(Box::new(test)))
            }
            Condition::Attribute { name, tests } => self.attribute(name, tests, place),
            Condition::Segment(name) => {
                let Some(at) = self.segments.get(name.as_str()).copied() else {
                    let message =
                        format!("there is no segment `{name}`; define it below `segments`");
                    self.problems.add(&place.member("segment"), message);
                    return None;
                };
                self.references.add(self.current, Node::Segment(at));
                Some(Test::Segment(at))
            }
            Condition::Flag { flag, variants } => {
                self.flag_test(flag, variants, place).map(Test::Flag)
            }
            Condition::Slot { group, slot } => self.slot(group, slot, place),
            Condition::After(time) => Some(Test::After(time.unix_s)),
            Condition::Before(time) => Some(Test::Not(Box::new(Test::After(time.unix_s)))),
            Condition::Logic(expression) => {
                let place = place.member("logic");
                let expression =
                    Expression::parse(expression, self.dialect, &place, &mut self.problems)?;
                self.count(expression.size);
                Some(Test::Logic(expression))
            }
        }
    }

    fn conditions(
        &mut self,
        conditions: &[Condition],
        place: &Location<'_>,
        depth: usize,
    ) -> Option<Box<[Test]>> {
        if conditions.is_empty() {
            self.problems.add(place, "the list has no conditions; add one or remove the list");
            return None;
        }
        let conditions = conditions.iter().enumerate();
        // Collected before the first failure ends it, so that all problems are reported.
        let tests = conditions
            .map(|(at, condition)| self.condition(condition, &place.element(at), depth + 1));
        let tests: Vec<Option<Test>> = tests.collect();
        tests.into_iter().collect()
    }

    /// The condition that another flag has one of some variants.
    pub(super) fn flag_test(
        &mut self,
        flag: &str,
        variants: &[String],
        place: &Location<'_>,
    ) -> Option<FlagTest> {
        let Some(at) = self.flags.get(flag).copied() else {
            let message = format!("there is no flag `{flag}`; define it or correct the name");
            self.problems.add(&place.member("flag"), message);
            return None;
        };
        let definition = self.definitions.flags.get(flag)?;
        if variants.is_empty() {
            let message = format!(
                "the list has no variants; those of `{flag}` are {}",
                list(definition.variants.keys().map(String::as_str))
            );
            self.problems.add(&place.member("variants"), message);
        }
        let mut indexes = vec![];
        for (at, name) in variants.iter().enumerate() {
            let place = place.member("variants");
            let names = super::flag::Variants(definition);
            indexes.extend(self.variant(names, name, &place.element(at)));
        }
        self.references.add(self.current, Node::Flag(at));
        Some(FlagTest { flag: at, variants: indexes.into() })
    }

    fn slot(&mut self, group: &str, slot: &str, place: &Location<'_>) -> Option<Test> {
        let Some(at) = self.groups.get(group).copied() else {
            let message = format!("there is no group `{group}`; define it below `groups`");
            self.problems.add(&place.member("group"), message);
            return None;
        };
        let definition = self.definitions.groups.get(group)?;
        let slots = definition.slot_names();
        let Some(index) = slots.iter().position(|name| *name == slot) else {
            let message = format!(
                "the group `{group}` has no slot `{slot}`; its slots are {}",
                list(slots.into_iter())
            );
            self.problems.add(&place.member("slot"), message);
            return None;
        };
        Some(Test::Slot(at, u16::try_from(index).ok()?))
    }

    fn attribute(
        &mut self,
        name: &str,
        tests: &[AttributeTest],
        place: &Location<'_>,
    ) -> Option<Test> {
        if name.is_empty() {
            let message =
                "the attribute has no name; write for example `country` or `user.country`";
            self.problems.add(&place.member("attribute"), message);
            return None;
        }
        // The clients of flagd replace this attribute.
        if name.split('.').next() == Some("$flagd") {
            let message =
                "`$flagd` is not an attribute of contexts; use `after` and `before` for times";
            self.problems.add(&place.member("attribute"), message);
            return None;
        }
        let mut compiled = vec![];
        for test in tests {
            self.count(1);
            self.attribute_test(name, test, place, &mut compiled)?;
        }
        match compiled.pop() {
            Some(only) if compiled.is_empty() => Some(only),
            last => {
                compiled.extend(last);
                Some(Test::All(compiled.into()))
            }
        }
    }

    fn attribute_test(
        &mut self,
        name: &str,
        test: &AttributeTest,
        place: &Location<'_>,
        compiled: &mut Vec<Test>,
    ) -> Option<()> {
        let attribute = Attribute::new(name);
        compiled.push(match test {
            AttributeTest::Exists(true) => Test::Exists(attribute),
            AttributeTest::Exists(false) => Test::Not(Box::new(Test::Exists(attribute))),
            AttributeTest::Equals(value) => Test::In(attribute, single(value)),
            AttributeTest::In(values) => {
                Test::In(attribute, self.values(values, &place.member("in"))?)
            }
            AttributeTest::Contains(text) => Test::Contains(attribute, text.as_str().into()),
            AttributeTest::StartsWith(text) => Test::StartsWith(attribute, text.as_str().into()),
            AttributeTest::EndsWith(text) => Test::EndsWith(attribute, text.as_str().into()),
            AttributeTest::Number(relation, bound) => {
                Test::Number(attribute, *relation, bound.as_f64()?)
            }
            AttributeTest::Version(range) => Test::Version(attribute, range.clone()),
            AttributeTest::EarlierThan(time) => Test::Time(attribute, Relation::Less, *time),
            AttributeTest::LaterThan(time) => Test::Time(attribute, Relation::Greater, *time),
            AttributeTest::Element(tests) => {
                let inner = self.attribute(name, tests, &place.member("some"))?;
                Test::Element(attribute, Box::new(inner))
            }
            AttributeTest::AsNumber(tests) => {
                let inner = self.attribute(name, tests, &place.member("asNumber"))?;
                Test::AsNumber(attribute, Box::new(inner))
            }
        });
        Some(())
    }

    fn values(&mut self, values: &[Scalar], place: &Location<'_>) -> Option<ValueList> {
        self.check_length(values.len(), limits::LIST_VALUES_MAX, "values", place)?;
        let texts = values.iter().map(|value| match value {
            Scalar::Text(text) => Some(text.as_str().into()),
            _ => None,
        });
        if let Some(mut texts) = texts.collect::<Option<Vec<Box<str>>>>()
            && !texts.is_empty()
        {
            texts.sort_unstable();
            texts.dedup();
            return Some(ValueList::Texts(texts.into()));
        }
        let numbers = values.iter().map(|value| match value {
            Scalar::Number(number) => number.as_f64(),
            _ => None,
        });
        match numbers.collect::<Option<Vec<f64>>>() {
            Some(mut numbers) if !numbers.is_empty() => {
                numbers.sort_unstable_by(f64::total_cmp);
                Some(ValueList::Numbers(numbers.into()))
            }
            _ => {
                let message = "the list needs values of one type: either all text or all numbers";
                self.problems.add(place, message);
                None
            }
        }
    }
}

fn single(value: &Scalar) -> ValueList {
    match value {
        Scalar::Bool(value) => ValueList::Bool(*value),
        Scalar::Number(number) => ValueList::Numbers(number.as_f64().into_iter().collect()),
        Scalar::Text(text) => ValueList::Text(text.as_str().into()),
    }
}
