//! Conditions in definitions.
//!
//! ```json
//! {"attribute": "country", "in": ["DE", "FR"]}
//! {"attribute": "age", ">=": 18, "<": 65}
//! {"attribute": "app.version", "version": ">=2.1 <3"}
//! {"attribute": "groups", "some": {"in": ["staff", "beta"]}}
//! {"attribute": "age", "asNumber": {">=": 18}}
//! {"attribute": "created", "laterThan": "2026-01-01T00:00:00Z"}
//! {"all": [{"segment": "staff"}, {"not": {"flag": "freeze", "variants": ["on"]}}]}
//! ```
//!
//! A condition on an attribute of another type does not hold, and neither does one on a missing attribute.

use std::fmt;
use std::str::FromStr;

use serde::Deserialize;
use serde::ser::{Serialize, SerializeMap, Serializer};
use serde_json::{Number, Value};

use super::{Instant, Scalar, Timestamp, present};
use crate::version::Version;

#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(try_from = "Form")]
pub enum Condition {
    All(Vec<Condition>),
    Any(Vec<Condition>),
    Not(Box<Condition>),
    /// All tests of the attribute must succeed. Dots in the name lead into objects.
    Attribute {
        name: String,
        tests: Vec<AttributeTest>,
    },
    Segment(String),
    /// Another flag has one of these variants for the same context.
    Flag {
        flag: String,
        variants: Vec<String>,
    },
    /// The unit is in this slot of a group.
    Slot {
        group: String,
        slot: String,
    },
    /// At this time and later.
    After(Timestamp),
    Before(Timestamp),
    /// A JSON logic expression in flagd's dialect whose result is truthy.
    Logic(Value),
}

#[derive(Clone, Debug, PartialEq)]
pub enum AttributeTest {
    Exists(bool),
    Equals(Scalar),
    In(Vec<Scalar>),
    /// A text with this text in it, or a list with this text as an element.
    Contains(String),
    StartsWith(String),
    EndsWith(String),
    Number(Relation, Number),
    Version(VersionRange),
    /// The attribute is a time: text in the format of RFC 3339, or milliseconds since 1970.
    EarlierThan(Instant),
    LaterThan(Instant),
    /// The tests succeed for the value, or for one element if it is a list.
    Element(Vec<AttributeTest>),
    /// The tests succeed for a number, which can also be written as text.
    AsNumber(Vec<AttributeTest>),
}

impl AttributeTest {
    /// Whether versions up to 0.1.1 reject definitions with this test.
    pub(crate) fn is_recent(&self) -> bool {
        matches!(
            self,
            Self::EarlierThan(_) | Self::LaterThan(_) | Self::Element(_) | Self::AsNumber(_)
        )
    }
}

impl Condition {
    /// Whether it has one of the tests `some`, `asNumber`, `earlierThan` and `laterThan`.
    pub fn has_recent_test(&self) -> bool {
        match self {
            Self::Attribute { tests, .. } => tests.iter().any(AttributeTest::is_recent),
            Self::All(conditions) | Self::Any(conditions) => {
                conditions.iter().any(Self::has_recent_test)
            }
            Self::Not(condition) => condition.has_recent_test(),
            _ => false,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Relation {
    Less,
    LessOrEqual,
    Equal,
    GreaterOrEqual,
    Greater,
}

impl Relation {
    pub fn symbol(self) -> &'static str {
        match self {
            Self::Less => "<",
            Self::LessOrEqual => "<=",
            Self::Equal => "=",
            Self::GreaterOrEqual => ">=",
            Self::Greater => ">",
        }
    }

    pub(crate) fn holds(self, ordering: std::cmp::Ordering) -> bool {
        match self {
            Self::Less => ordering.is_lt(),
            Self::LessOrEqual => ordering.is_le(),
            Self::Equal => ordering.is_eq(),
            Self::GreaterOrEqual => ordering.is_ge(),
            Self::Greater => ordering.is_gt(),
        }
    }
}

/// Bounds of a version that must all hold, for example `>=2.1 <3`.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(try_from = "String")]
pub struct VersionRange(pub(crate) Vec<(Relation, Version)>);

impl VersionRange {
    pub(crate) fn contains(&self, version: &Version) -> bool {
        let mut bounds = self.0.iter();
        bounds.all(|(relation, bound)| relation.holds(version.compare(bound)))
    }
}

impl FromStr for VersionRange {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let bound = |word: &str| {
            // The longer symbols first.
            let relations = [
                Relation::LessOrEqual,
                Relation::GreaterOrEqual,
                Relation::Less,
                Relation::Greater,
                Relation::Equal,
            ];
            let parsed = relations.into_iter().find_map(|relation| {
                let version = word.strip_prefix(relation.symbol())?;
                Some((relation, Version::parse(version)?))
            });
            parsed.ok_or_else(|| {
                format!("`{word}` is not a bound of a version; write =2.1.0, >=2.1 or `>=2.1 <3`")
            })
        };
        let bounds: Vec<_> = text.split_whitespace().map(bound).collect::<Result<_, _>>()?;
        if bounds.is_empty() {
            return Err("a range of versions needs a bound, for example >=2.1".to_owned());
        }
        Ok(Self(bounds))
    }
}

impl fmt::Display for VersionRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, (relation, version)) in self.0.iter().enumerate() {
            let separator = if index == 0 { "" } else { " " };
            write!(f, "{separator}{}{version}", relation.symbol())?;
        }
        Ok(())
    }
}

impl TryFrom<String> for VersionRange {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

impl Serialize for VersionRange {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// The members of a condition in JSON.
#[derive(Default, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
struct Form {
    all: Option<Vec<Condition>>,
    any: Option<Vec<Condition>>,
    not: Option<Box<Condition>>,
    attribute: Option<String>,
    exists: Option<bool>,
    equals: Option<Scalar>,
    #[serde(rename = "in")]
    one_of: Option<Vec<Scalar>>,
    contains: Option<String>,
    starts_with: Option<String>,
    ends_with: Option<String>,
    #[serde(rename = "<")]
    less: Option<Number>,
    #[serde(rename = "<=")]
    less_or_equal: Option<Number>,
    #[serde(rename = ">=")]
    greater_or_equal: Option<Number>,
    #[serde(rename = ">")]
    greater: Option<Number>,
    version: Option<VersionRange>,
    earlier_than: Option<Instant>,
    later_than: Option<Instant>,
    some: Option<Box<Form>>,
    as_number: Option<Box<Form>>,
    segment: Option<String>,
    flag: Option<String>,
    variants: Option<Vec<String>>,
    group: Option<String>,
    slot: Option<String>,
    after: Option<Timestamp>,
    before: Option<Timestamp>,
    #[serde(deserialize_with = "present")]
    logic: Option<Value>,
}

impl Form {
    /// The tests in `some` or `asNumber`.
    fn inner_tests(mut self, name: &str) -> Result<Vec<AttributeTest>, String> {
        let tests = self.take_plain_tests();
        if tests.is_empty() || self != Self::default() {
            return Err(format!("`{name}` needs tests of one value, and nothing else: {TESTS}"));
        }
        Ok(tests)
    }

    fn take_tests(&mut self) -> Result<Vec<AttributeTest>, String> {
        let mut tests = self.take_plain_tests();
        if let Some(inner) = self.some.take() {
            tests.push(AttributeTest::Element(inner.inner_tests("some")?));
        }
        if let Some(inner) = self.as_number.take() {
            tests.push(AttributeTest::AsNumber(inner.inner_tests("asNumber")?));
        }
        Ok(tests)
    }

    fn take_plain_tests(&mut self) -> Vec<AttributeTest> {
        let number = |relation, bound: Option<Number>| {
            bound.map(|bound| AttributeTest::Number(relation, bound))
        };
        [
            self.exists.take().map(AttributeTest::Exists),
            self.equals.take().map(AttributeTest::Equals),
            self.one_of.take().map(AttributeTest::In),
            self.contains.take().map(AttributeTest::Contains),
            self.starts_with.take().map(AttributeTest::StartsWith),
            self.ends_with.take().map(AttributeTest::EndsWith),
            number(Relation::GreaterOrEqual, self.greater_or_equal.take()),
            number(Relation::Greater, self.greater.take()),
            number(Relation::LessOrEqual, self.less_or_equal.take()),
            number(Relation::Less, self.less.take()),
            self.version.take().map(AttributeTest::Version),
            self.later_than.take().map(AttributeTest::LaterThan),
            self.earlier_than.take().map(AttributeTest::EarlierThan),
        ]
        .into_iter()
        .flatten()
        .collect()
    }
}

const TESTS: &str = "`exists`, `equals`, `in`, `contains`, `startsWith`, `endsWith`, `<`, `<=`, `>=`, `>`, \
    `version`, `earlierThan` or `laterThan`";

/// Combines two members of which neither makes sense alone.
fn together<A, B>(
    names: [&str; 2],
    first: Option<A>,
    second: Option<B>,
) -> Result<Option<(A, B)>, String> {
    let [a, b] = names;
    match (first, second) {
        (Some(first), Some(second)) => Ok(Some((first, second))),
        (None, None) => Ok(None),
        (Some(_), None) => Err(format!("a condition with `{a}` also needs `{b}`")),
        (None, Some(_)) => Err(format!("a condition with `{b}` also needs `{a}`")),
    }
}

impl TryFrom<Form> for Condition {
    type Error = String;

    fn try_from(mut form: Form) -> Result<Self, String> {
        let tests = form.take_tests()?;
        let on_attribute = match (form.attribute, tests.is_empty()) {
            (Some(name), false) => Some(Self::Attribute { name, tests }),
            (None, true) => None,
            (Some(name), true) => {
                return Err(format!("the condition on `{name}` needs a test: {TESTS}"));
            }
            (None, false) => {
                return Err("this test needs an `attribute` in the same object".to_owned());
            }
        };
        let on_flag = together(["flag", "variants"], form.flag, form.variants)?;
        let on_slot = together(["group", "slot"], form.group, form.slot)?;
        let mut found = [
            form.all.map(Self::All),
            form.any.map(Self::Any),
            form.not.map(Self::Not),
            on_attribute,
            form.segment.map(Self::Segment),
            on_flag.map(|(flag, variants)| Self::Flag { flag, variants }),
            on_slot.map(|(group, slot)| Self::Slot { group, slot }),
            form.after.map(Self::After),
            form.before.map(Self::Before),
            form.logic.map(Self::Logic),
        ]
        .into_iter()
        .flatten();
        match (found.next(), found.next()) {
            (Some(condition), None) => Ok(condition),
            (None, _) => {
                Err("a condition needs one of `attribute`, `segment`, `flag`, `group`, `after`, \
                 `before`, `all`, `any`, `not` and `logic`"
                    .to_owned())
            }
            (Some(_), Some(_)) => {
                Err("these are several conditions in one object; put each into its own object \
                 in a list of `all` or `any`"
                    .to_owned())
            }
        }
    }
}

/// Tests as the members of an object.
pub(crate) struct Tests<'t>(pub &'t [AttributeTest]);

impl Tests<'_> {
    fn add_to<M: SerializeMap>(&self, map: &mut M) -> Result<(), M::Error> {
        self.0.iter().try_for_each(|test| match test {
            AttributeTest::Exists(exists) => map.serialize_entry("exists", exists),
            AttributeTest::Equals(value) => map.serialize_entry("equals", value),
            AttributeTest::In(values) => map.serialize_entry("in", values),
            AttributeTest::Contains(text) => map.serialize_entry("contains", text),
            AttributeTest::StartsWith(text) => map.serialize_entry("startsWith", text),
            AttributeTest::EndsWith(text) => map.serialize_entry("endsWith", text),
            AttributeTest::Number(relation, bound) => map.serialize_entry(relation.symbol(), bound),
            AttributeTest::Version(range) => map.serialize_entry("version", range),
            AttributeTest::EarlierThan(time) => map.serialize_entry("earlierThan", time),
            AttributeTest::LaterThan(time) => map.serialize_entry("laterThan", time),
            AttributeTest::Element(tests) => map.serialize_entry("some", &Tests(tests)),
            AttributeTest::AsNumber(tests) => map.serialize_entry("asNumber", &Tests(tests)),
        })
    }
}

impl Serialize for Tests<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(None)?;
        self.add_to(&mut map)?;
        map.end()
    }
}

impl Serialize for Condition {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(None)?;
        match self {
            Self::All(conditions) => map.serialize_entry("all", conditions)?,
            Self::Any(conditions) => map.serialize_entry("any", conditions)?,
            Self::Not(condition) => map.serialize_entry("not", condition)?,
            Self::Attribute { name, tests } => {
                map.serialize_entry("attribute", name)?;
                Tests(tests).add_to(&mut map)?;
            }
            Self::Segment(name) => map.serialize_entry("segment", name)?,
            Self::Flag { flag, variants } => {
                map.serialize_entry("flag", flag)?;
                map.serialize_entry("variants", variants)?;
            }
            Self::Slot { group, slot } => {
                map.serialize_entry("group", group)?;
                map.serialize_entry("slot", slot)?;
            }
            Self::After(time) => map.serialize_entry("after", time)?,
            Self::Before(time) => map.serialize_entry("before", time)?,
            Self::Logic(expression) => map.serialize_entry("logic", expression)?,
        }
        map.end()
    }
}
