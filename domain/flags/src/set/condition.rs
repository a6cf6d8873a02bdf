//! Compiled conditions.

use super::{FlagTest, VariantIndex};
use crate::context::Attribute;
use crate::definition::{Instant, Relation, VersionRange};
use crate::logic::Expression;

#[derive(Debug)]
pub(crate) enum Test {
    All(Box<[Test]>),
    Any(Box<[Test]>),
    Not(Box<Test>),
    Exists(Attribute),
    In(Attribute, ValueList),
    Contains(Attribute, Box<str>),
    StartsWith(Attribute, Box<str>),
    EndsWith(Attribute, Box<str>),
    Number(Attribute, Relation, f64),
    Version(Attribute, VersionRange),
    Time(Attribute, Relation, Instant),
    /// The inner test is one of the same attribute, and gets each element.
    Element(Attribute, Box<Test>),
    /// The inner test is one of the same attribute, and gets its number.
    AsNumber(Attribute, Box<Test>),
    Segment(usize),
    Flag(FlagTest),
    Slot(usize, VariantIndex),
    /// The time in seconds since 1970.
    After(i64),
    Logic(Expression),
}

/// Values of one type.
#[derive(Debug)]
pub(crate) enum ValueList {
    Text(Box<str>),
    /// Ordered.
    Texts(Box<[Box<str>]>),
    /// Ordered.
    Numbers(Box<[f64]>),
    Bool(bool),
}
