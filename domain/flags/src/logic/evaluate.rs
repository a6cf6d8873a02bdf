//! Evaluating expressions: variables, control flow, and operators that evaluate an argument for each element of a list.

use std::borrow::Cow;

use serde_json::{Map, Value, json};

use super::coercion::{is_truthy, to_number, to_text};
use super::fractional::fractional;
use super::{Budget, Expression, LogicError, Node, Operator, operation};
use crate::context::{Context, TARGETING_KEY, descend};
use crate::hashing::Hashing;
use crate::key;

/// What an expression depends on in addition to its text.
pub(crate) struct Environment<'e> {
    pub context: &'e Context,
    /// The name of the flag.
    pub flag: &'e str,
    pub hashing: Hashing,
    pub now_s: i64,
    /// Of the whole evaluation.
    pub budget: &'e Budget,
}

/// The data that `var` reads.
#[derive(Clone, Copy)]
enum Data<'d> {
    Context,
    /// An element, in `map` and similar operators.
    Element(&'d Value),
    Reduction {
        current: &'d Value,
        accumulator: &'d Value,
    },
}

struct Scope<'s> {
    environment: &'s Environment<'s>,
    data: Data<'s>,
}

type Evaluated<'s> = Result<Cow<'s, Value>, LogicError>;

impl Expression {
    pub(crate) fn evaluate<'s>(&'s self, environment: &'s Environment<'s>) -> Evaluated<'s> {
        let scope = Scope { environment, data: Data::Context };
        scope.value(&self.root)
    }

    pub(crate) fn is_truthy(&self, environment: &Environment<'_>) -> Result<bool, LogicError> {
        Ok(is_truthy(&*self.evaluate(environment)?))
    }
}

impl<'s> Scope<'s> {
    fn charge(&self, operations: usize) -> Result<(), LogicError> {
        self.environment.budget.operate(operations)
    }

    /// Copies a borrowed value. Copies are charged: in `reduce`, they could grow exponentially.
    fn own(&self, value: Cow<'_, Value>) -> Result<Value, LogicError> {
        if let Cow::Borrowed(value) = value {
            self.charge(size(value))?;
        }
        Ok(value.into_owned())
    }

    fn value(&self, node: &'s Node) -> Evaluated<'s> {
        self.charge(1)?;
        match node {
            Node::Constant(value) => Ok(Cow::Borrowed(value)),
            Node::Variable(path) => Ok(self.variable(path)?.unwrap_or_default()),
            Node::Extension(call) => Ok(call.evaluate(self.environment.context)),
            Node::List(nodes) => {
                let values = nodes.iter().map(|node| self.own(self.value(node)?));
                Ok(Cow::Owned(Value::Array(values.collect::<Result<_, _>>()?)))
            }
            Node::Call(operator, arguments) => self.call(*operator, arguments),
        }
    }

    fn values(&self, nodes: &'s [Node]) -> Result<Vec<Cow<'s, Value>>, LogicError> {
        let values = nodes.iter().map(|node| {
            let value = self.value(node)?;
            self.environment.budget.examine(&value)?;
            Ok(value)
        });
        values.collect()
    }

    fn call(&self, operator: Operator, arguments: &'s [Node]) -> Evaluated<'s> {
        match operator {
            Operator::Variable => {
                let values = self.values(arguments)?;
                let path = values.first().map_or(Cow::default(), |path| to_text(path));
                let path = if path == "null" { "" } else { &path };
                if let Some(found) = self.variable(path)? {
                    return Ok(found);
                }
                Ok(values.into_iter().nth(1).unwrap_or_default())
            }
            Operator::Missing => {
                let names = self.values(arguments)?;
                let names: Vec<&Value> = match names.first().map(Cow::as_ref) {
                    Some(Value::Array(names)) => names.iter().collect(),
                    _ => names.iter().map(Cow::as_ref).collect(),
                };
                self.missing(&names).map(Cow::Owned)
            }
            Operator::MissingSome => self.missing_some(arguments),
            Operator::If => self.choose(arguments),
            Operator::And | Operator::Or => {
                let mut last = Cow::default();
                for argument in arguments {
                    last = self.value(argument)?;
                    if is_truthy(&last) == (operator == Operator::Or) {
                        break;
                    }
                }
                Ok(last)
            }
            Operator::Map
            | Operator::Filter
            | Operator::Reduce
            | Operator::All
            | Operator::Some
            | Operator::None => self.iterate(operator, arguments).map(Cow::Owned),
            Operator::Fractional => {
                let arguments = self.values(arguments)?;
                Ok(Cow::Owned(fractional(&arguments, self.environment)))
            }
            Operator::Log => Ok(self.values(arguments)?.into_iter().next().unwrap_or_default()),
            _ => {
                let arguments = self.values(arguments)?;
                if operator == Operator::Merge {
                    self.charge(arguments.iter().map(|value| size(value)).sum())?;
                }
                operation::apply(operator, &arguments).map(Cow::Owned)
            }
        }
    }

    /// `[condition, result, condition, result, .., otherwise]`.
    fn choose(&self, arguments: &'s [Node]) -> Evaluated<'s> {
        let (pairs, otherwise) = arguments.as_chunks::<2>();
        for [condition, result] in pairs {
            if is_truthy(&*self.value(condition)?) {
                return self.value(result);
            }
        }
        otherwise.first().map_or(Ok(Cow::default()), |node| self.value(node))
    }

    /// The value at a path, none if it is missing or `null`.
    fn variable(&self, path: &str) -> Result<Option<Cow<'s, Value>>, LogicError> {
        let first = path.split('.').next().unwrap_or_default();
        let below = path.split('.').skip(1);
        let found = match (self.data, first) {
            (Data::Context, _) if path.is_empty() => return self.everything().map(Some),
            // Before the context, so that a caller can not set these values.
            (Data::Context, "$flagd") => {
                let properties = self.flagd_properties();
                return Ok(descend(&properties, below).cloned().map(Cow::Owned));
            }
            (Data::Context, first) => {
                let attribute = self.environment.context.get(first);
                if let Some(text) =
                    attribute.filter(|_| path == TARGETING_KEY).and_then(key::digits)
                {
                    return Ok(Some(Cow::Owned(text)));
                }
                attribute.and_then(|value| descend(value, below))
            }
            (Data::Element(element), _) if path.is_empty() => Some(element),
            (Data::Element(element), _) => descend(element, path.split('.')),
            (Data::Reduction { current, .. }, "current") => descend(current, below),
            (Data::Reduction { accumulator, .. }, "accumulator") => descend(accumulator, below),
            (Data::Reduction { .. }, _) => None,
        };
        Ok(found.filter(|value| !value.is_null()).map(Cow::Borrowed))
    }

    fn flagd_properties(&self) -> Value {
        json!({"flagKey": self.environment.flag, "timestamp": self.environment.now_s})
    }

    fn everything(&self) -> Evaluated<'s> {
        let context = self.environment.context;
        self.charge(context.iter().map(|(_, value)| size(value)).sum())?;
        let attributes = context.iter();
        let attributes = attributes.map(|(name, value)| (name.to_owned(), value.clone()));
        let mut object: Map<String, Value> = attributes.collect();
        object.insert("$flagd".to_owned(), self.flagd_properties());
        Ok(Cow::Owned(Value::Object(object)))
    }

    /// The names that do not exist or are empty.
    fn missing(&self, names: &[&Value]) -> Result<Value, LogicError> {
        let mut missing = vec![];
        for name in names {
            let found = self.variable(&to_text(name))?;
            if found.is_none_or(|value| value.as_str() == Some("")) {
                missing.push(self.own(Cow::Borrowed(name))?);
            }
        }
        Ok(Value::Array(missing))
    }

    /// `[count, names]`: the missing names, or an empty list if at least `count` of them exist.
    fn missing_some(&self, arguments: &'s [Node]) -> Evaluated<'s> {
        let values = self.values(arguments)?;
        let names = values.get(1).and_then(|names| names.as_array());
        let names: Vec<&Value> = names.into_iter().flatten().collect();
        let count = values.first().map_or(0.0, |count| to_number(count));
        let missing = self.missing(&names)?;
        let missing_count = missing.as_array().map_or(0, Vec::len);
        let exist = (names.len() - missing_count) as f64 >= count;
        Ok(Cow::Owned(if exist { json!([]) } else { missing }))
    }

    /// `[list, expression]`, and for `reduce` also the first accumulator.
    fn iterate(&self, operator: Operator, arguments: &'s [Node]) -> Result<Value, LogicError> {
        let [list, expression, rest @ ..] = arguments else {
            return Ok(Value::Null);
        };
        let list = self.value(list)?;
        let elements = list.as_array().map(Vec::as_slice).unwrap_or_default();
        let evaluate = |element| self.with(Data::Element(element), expression);
        match operator {
            Operator::Map => {
                let mapped: Result<Vec<Value>, _> = elements.iter().map(evaluate).collect();
                mapped.map(Value::Array)
            }
            Operator::Filter => {
                let mut kept = vec![];
                for element in elements {
                    if is_truthy(&evaluate(element)?) {
                        kept.push(self.own(Cow::Borrowed(element))?);
                    }
                }
                Ok(Value::Array(kept))
            }
            Operator::Reduce => {
                let first = rest.first().map(|node| self.value(node)).transpose()?;
                let mut accumulator = self.own(first.unwrap_or_default())?;
                for current in elements {
                    let data = Data::Reduction { current, accumulator: &accumulator };
                    accumulator = self.with(data, expression)?;
                }
                Ok(accumulator)
            }
            _ => {
                // `all` stops at the first element that does not match, the others at the first one that does.
                let stops_at = operator != Operator::All;
                let mut stopped = false;
                for element in elements {
                    if is_truthy(&evaluate(element)?) == stops_at {
                        stopped = true;
                        break;
                    }
                }
                let result = match operator {
                    Operator::Some => stopped,
                    Operator::All => !stopped && !elements.is_empty(),
                    _ => !stopped,
                };
                Ok(Value::Bool(result))
            }
        }
    }

    /// Evaluates an expression with other data. The result does not borrow from them.
    fn with(&self, data: Data<'_>, expression: &Node) -> Result<Value, LogicError> {
        let scope = Scope { environment: self.environment, data };
        scope.own(scope.value(expression)?)
    }
}

/// The cost of copying a value.
fn size(value: &Value) -> usize {
    const TEXT_BYTES: usize = 64;
    1 + match value {
        Value::Null | Value::Bool(_) | Value::Number(_) => 0,
        Value::String(text) => text.len() / TEXT_BYTES,
        Value::Array(elements) => elements.iter().map(size).sum(),
        Value::Object(members) => members.values().map(size).sum(),
    }
}
