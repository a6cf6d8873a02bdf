//! JSON logic in flagd's dialect: the language of imported rules, and an escape hatch for conditions that definitions can
//! not express.
//!
//! ```json
//! {"if": [{"ends_with": [{"var": "email"}, "@example.com"]}, "on", null]}
//! ```
//!
//! An object with one member is a call; everything else is data. The operators are those of jsonlogic.com, with flagd's
//! `fractional`, `sem_ver`, `starts_with` and `ends_with`. `$invalid` fails when it is evaluated: it replaces what could
//! not be read in an imported rule, because flagd reports such rules only then.
//!
//! The published engines disagree about some conversions of types. This one follows the majority of them: comparing values
//! that are not comparable is false, and arithmetic with something that is not a number is an error.
//!
//! Expressions have a maximum depth, and evaluation has a maximum number of operations.

mod budget;
mod coercion;
mod evaluate;
mod fractional;
mod operation;

use std::borrow::Cow;
use std::fmt::Debug;
use std::sync::Arc;

use serde_json::Value;

pub(crate) use self::budget::Budget;
pub(crate) use self::evaluate::Environment;
use crate::context::Context;
use crate::limits;
use crate::problem::{Location, Problems};

/// The operators that an expression can have.
#[derive(Clone, Copy)]
pub(crate) enum Dialect {
    Flagd,
    /// The function gets each operator with its arguments first. Stored definitions never have it.
    Extended(fn(&str, &Value) -> Option<Arc<dyn Extension>>),
}

/// A call that a dialect adds. It is a trait because such calls use conditions, which use this module.
pub(crate) trait Extension: Debug + Send + Sync {
    fn evaluate<'c>(&self, context: &'c Context) -> Cow<'c, Value>;
}

/// A parsed expression.
#[derive(Clone, Debug)]
pub struct Expression {
    root: Node,
    /// The number of nodes.
    pub(crate) size: u32,
}

#[derive(Clone, Debug)]
enum Node {
    Constant(Value),
    /// `{"var": "user.country"}`, the most frequent call.
    Variable(Box<str>),
    Extension(Arc<dyn Extension>),
    List(Box<[Node]>),
    Call(Operator, Box<[Node]>),
}

/// Why an expression has no result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LogicError {
    #[error("the imported rule could not be read: define it again")]
    Invalid,
    #[error("an arithmetic operation got something that is not a number, or divided by zero")]
    NotANumber,
    #[error("the JSON logic takes more than {} operations", limits::LOGIC_OPERATIONS_MAX)]
    TooManyOperations,
    #[error(
        "the conditions read more than {} bytes of long texts and lists; shorten them in the context",
        limits::EXAMINED_BYTES_MAX
    )]
    TooManyBytes,
    #[error(
        "evaluating all flags takes more than {} steps; evaluate this flag alone",
        limits::STEPS_TOGETHER_MAX
    )]
    TooManySteps,
    #[error("the JSON logic creates a text of more than {} bytes", limits::LOGIC_TEXT_BYTES_MAX)]
    TextTooLong,
    /// [`crate::FlagSet::withheld`] has the missing permission. Programs match all kinds of [`crate::EvaluationError`], so this is
    /// none of its own.
    #[error("the flag contains a secret or a rule that the caller may not read")]
    Withheld,
}

macro_rules! operators {
    ($($variant:ident $($name:literal)|+,)+) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        enum Operator { $($variant),+ }

        impl Operator {
            fn named(name: &str) -> Option<Self> {
                match name {
                    $($($name)|+ => Some(Self::$variant),)+
                    _ => None,
                }
            }
        }
    };
}

operators! {
    Variable "var",
    Missing "missing",
    MissingSome "missing_some",
    If "if" | "?:",
    And "and",
    Or "or",
    Not "!",
    Truthy "!!",
    Equal "==",
    NotEqual "!=",
    Identical "===",
    NotIdentical "!==",
    Less "<",
    LessOrEqual "<=",
    Greater ">",
    GreaterOrEqual ">=",
    Minimum "min",
    Maximum "max",
    Add "+",
    Subtract "-",
    Multiply "*",
    Divide "/",
    Remainder "%",
    Map "map",
    Filter "filter",
    Reduce "reduce",
    All "all",
    Some "some",
    None "none",
    Merge "merge",
    In "in",
    Concatenate "cat",
    Substring "substr",
    Log "log",
    Fractional "fractional",
    Version "sem_ver",
    StartsWith "starts_with",
    EndsWith "ends_with",
    Invalid "$invalid",
}

impl Expression {
    /// Parses an expression. Problems are added with their places.
    pub(crate) fn parse(
        value: &Value,
        dialect: Dialect,
        place: &Location<'_>,
        problems: &mut Problems,
    ) -> Option<Self> {
        let mut parser = Parser { dialect, problems, size: 0, failed: false };
        let root = parser.node(value, place, 0);
        (!parser.failed).then_some(Self { root, size: parser.size })
    }

    /// Whether an expression can be parsed.
    pub(crate) fn is_valid(value: &Value, dialect: Dialect) -> bool {
        Self::parse(value, dialect, &Location::ROOT, &mut Problems::default()).is_some()
    }
}

struct Parser<'p> {
    dialect: Dialect,
    problems: &'p mut Problems,
    size: u32,
    failed: bool,
}

impl Parser<'_> {
    fn fail(&mut self, place: &Location<'_>, message: String) -> Node {
        self.failed = true;
        self.problems.add(place, message);
        Node::Constant(Value::Null)
    }

    fn node(&mut self, value: &Value, place: &Location<'_>, depth: usize) -> Node {
        self.size = self.size.saturating_add(1);
        if depth > limits::LOGIC_DEPTH_MAX {
            let message = format!(
                "the expression is nested more than {} times; use several rules",
                limits::LOGIC_DEPTH_MAX
            );
            return self.fail(place, message);
        }
        match value {
            Value::Array(elements) => {
                let elements = elements.iter().enumerate();
                let nodes =
                    elements.map(|(at, element)| self.node(element, &place.element(at), depth + 1));
                Node::List(nodes.collect())
            }
            Value::Object(members) => {
                let mut members = members.iter();
                match (members.next(), members.next()) {
                    (Some((name, arguments)), None) => {
                        self.call(name, arguments, &place.member(name), depth)
                    }
                    _ => Node::Constant(value.clone()),
                }
            }
            _ => Node::Constant(value.clone()),
        }
    }

    fn call(&mut self, name: &str, arguments: &Value, place: &Location<'_>, depth: usize) -> Node {
        if let Dialect::Extended(parse) = self.dialect
            && let Some(call) = parse(name, arguments)
        {
            return Node::Extension(call);
        }

        let Some(operator) = Operator::named(name) else {
            let message = format!(
                "`{name}` is not an operator of JSON logic in flagd's dialect; an object with one member is a call"
            );
            return self.fail(place, message);
        };
        if operator == Operator::Invalid {
            return Node::Call(operator, Box::default());
        }
        let arguments = match arguments {
            Value::Array(arguments) => arguments.as_slice(),
            // A single argument needs no list.
            argument => std::slice::from_ref(argument),
        };
        if let (Operator::Variable, [Value::String(path)]) = (operator, arguments) {
            return Node::Variable(path.as_str().into());
        }
        let arguments = arguments.iter().enumerate();
        let nodes =
            arguments.map(|(at, argument)| self.node(argument, &place.element(at), depth + 1));
        Node::Call(operator, nodes.collect())
    }
}

#[cfg(test)]
mod tests;
