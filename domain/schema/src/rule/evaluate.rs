//! Evaluates the rules of one document.
//!
//! ```text
//!   document --convert--> value of CEL --part--> value of a rule --Evaluator--> Verdict
//!               once                  borrowed
//! ```
//!
//! A document can have thousands of values and each of them hundreds of rules, so that nothing here may be done for each rule that
//! depends on the size of the document. What a rule itself reads is metered.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use cel::common::types::{
    CelBool, CelDouble, CelInt, CelList, CelMap, CelMapKey, CelNull, CelString, CelUInt,
};
use cel::common::value::{CowVal, Val};
use cel::context::VariableResolver;
use cel::{Context, ExecutionError};
use regex::Regex;
use serde_json::Value;

use meridian_core::limits::{RULE_COST_MAX, RULES_COST_MAX};

use super::meter::{self, Meter};
use super::{Rule, environment};
use crate::lookup::{ApplicableSchemas, SchemaLookup};

/// The maximum number of evaluations for one document. A rule such as `has(self.a)` reads nothing that costs a step.
const EVALUATIONS_MAX: u64 = 1_000_000;

/// The result of a rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    Holds,
    Violated,
    /// The rule could not be evaluated. The reason contains no values.
    Failed(String),
    /// The evaluation was stopped at the limit.
    TooCostly,
}

/// A value of a document for rules.
pub type Converted<'v> = &'v (dyn Val + 'v);

/// Evaluates rules until the budget of the document is used up.
pub struct Evaluator {
    /// The functions of rules; none if they collide with those of CEL.
    functions: Option<Context<'static, 'static>>,
    meter: Meter,
    steps_left: u64,
    evaluations_left: u64,
}

/// The variable `self`.
struct This<'v>(Converted<'v>);

impl VariableResolver for This<'_> {
    fn resolve<'b>(&'b self, variable: &str) -> Option<CowVal<'b, 'b>> {
        (variable == "self").then_some(CowVal::Borrowed(self.0))
    }
}

impl Evaluator {
    /// `patterns` are those of all rules of the schema.
    pub fn new(patterns: &Arc<BTreeMap<String, Regex>>) -> Self {
        let meter = Meter::new(0);
        let mut functions = Context::with_env(Arc::clone(environment()));
        let added = meter::functions(&mut functions, &meter, patterns);
        Self {
            functions: added.is_ok().then_some(functions),
            meter,
            steps_left: RULES_COST_MAX,
            evaluations_left: EVALUATIONS_MAX,
        }
    }

    /// Evaluates a rule on a value.
    pub fn evaluate(&mut self, rule: &Rule, value: Converted<'_>) -> Verdict {
        let Some(functions) = &self.functions else {
            return Verdict::Failed("the functions of rules collide with those of CEL".into());
        };
        let available = RULE_COST_MAX.min(self.steps_left);
        if available == 0 || self.evaluations_left == 0 {
            return Verdict::TooCostly;
        }
        self.evaluations_left -= 1;
        // An empty meter means that the rule was stopped, so it gets one step that it may not use.
        self.meter.refill(available + 1);
        let this = This(value);
        let mut context = functions.new_inner_scope();
        context.set_variable_resolver(&this);
        // The result is not copied: it can be a part of the document.
        let result = cel::Value::resolve_val(&rule.expression, &context);
        let left = self.meter.left();
        self.steps_left -= available - left.saturating_sub(1);
        if left == 0 {
            return Verdict::TooCostly;
        }
        match result.map(|result| result.downcast_ref::<CelBool>().map(|holds| *holds.inner())) {
            Ok(Some(true)) => Verdict::Holds,
            Ok(Some(false)) => Verdict::Violated,
            Ok(None) => Verdict::Failed("the result is not a boolean".into()),
            Err(error) => Verdict::Failed(describe_error(&error, &rule.text)),
        }
    }
}

/// Describes an error without values from the document; a field name is included only if the rule contains it.
fn describe_error(error: &ExecutionError, rule: &str) -> String {
    match error {
        ExecutionError::NoSuchKey(name) if !rule.contains(name.as_str()) => {
            "there is no field of this name".into()
        }
        ExecutionError::NoSuchKey(name) => {
            format!("there is no field {name:?}; check `has(...)` first")
        }
        ExecutionError::NoSuchOverload(overload) => overload.to_string(),
        ExecutionError::UndeclaredReference(name) => format!("{name:?} is unknown"),
        ExecutionError::DivisionByZero(_) | ExecutionError::RemainderByZero(_) => {
            "division by zero".into()
        }
        ExecutionError::Overflow(..) => "number overflow".into(),
        ExecutionError::IndexOutOfBounds(_) => "there is no item at that index".into(),
        ExecutionError::FunctionError { function, .. } => {
            format!("`{function}` does not accept its arguments")
        }
        ExecutionError::UnexpectedType { want, .. } => format!("{want} is expected"),
        _ => "the types of the values do not match".into(),
    }
}

/// Converts a value with all its parts: numbers in their declared type, strings borrowed.
pub fn convert<'v, 's>(
    value: &'v Value,
    shape: &SchemaLookup<'s>,
    applicable: &ApplicableSchemas<'s>,
) -> Box<dyn Val + 'v> {
    match value {
        Value::Null => Box::new(CelNull),
        Value::Bool(value) => Box::new(CelBool::from(*value)),
        Value::String(text) => Box::new(CelString::from(text.as_str())),
        Value::Number(number) => {
            let declared = SchemaLookup::keyword(applicable, "type").and_then(Value::as_str);
            let double = number.as_f64().unwrap_or(f64::NAN);
            if declared == Some("number") {
                return Box::new(CelDouble::from(double));
            }
            match (number.as_i64(), number.as_u64()) {
                (Some(int), _) => Box::new(CelInt::from(int)),
                (None, Some(uint)) => Box::new(CelUInt::from(uint)),
                // `1.0` is an integer to JSON Schema.
                _ if declared == Some("integer") && double.abs() < 9e15 => {
                    Box::new(CelInt::from(double as i64))
                }
                _ => Box::new(CelDouble::from(double)),
            }
        }
        Value::Array(items) => {
            let items = items.iter().enumerate();
            let items: Vec<_> =
                items.map(|(at, item)| convert(item, shape, &shape.item(applicable, at))).collect();
            Box::new(CelList::from(items))
        }
        Value::Object(fields) => {
            let fields = fields.iter().map(|(name, field)| {
                (key(name), convert(field, shape, &shape.field(applicable, name)))
            });
            let fields: HashMap<_, _> = fields.collect();
            Box::new(CelMap::from(fields))
        }
    }
}

fn key(name: &str) -> CelMapKey<'_> {
    CelMapKey::String(CelString::from(name))
}

/// The field of a converted object.
pub fn field<'v>(object: Converted<'v>, name: &'v str) -> Option<Converted<'v>> {
    let fields = object.downcast_ref::<CelMap<'_>>()?.inner();
    fields.get(&key(name)).map(|field| &**field)
}

/// The item of a converted list.
pub fn item(list: Converted<'_>, index: usize) -> Option<Converted<'_>> {
    let items = list.downcast_ref::<CelList<'_>>()?.inner();
    items.get(index).map(|item| &**item)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use serde_json::json;

    use super::*;
    use crate::{Resources, Schema};

    #[test]
    fn rules_that_read_nothing_are_limited_as_well() {
        let schema = json!({"x-meridian-rules": [{"rule": "true", "message": "m"}]});
        let schema = Schema::compile(&schema, &Resources::none()).unwrap();
        let rule = schema.rules.values().flatten().next().unwrap();
        let mut evaluator = Evaluator::new(&Arc::default());
        evaluator.evaluations_left = 2;
        let verdicts = [(); 3].map(|()| evaluator.evaluate(rule, &CelNull));
        assert_eq!(verdicts, [Verdict::Holds, Verdict::Holds, Verdict::TooCostly]);
        assert_eq!(evaluator.steps_left, RULES_COST_MAX);
    }

    #[test]
    #[ignore = "slow; .ci/release runs it"]
    fn a_document_has_up_to_a_million_evaluations() {
        let schema = json!({"x-meridian-rules": [{"rule": "true", "message": "m"}]});
        let schema = Schema::compile(&schema, &Resources::none()).unwrap();
        let rule = schema.rules.values().flatten().next().unwrap();
        let mut evaluator = Evaluator::new(&Arc::default());
        for n in 0..1_000_000 {
            assert_eq!(evaluator.evaluate(rule, &CelNull), Verdict::Holds, "{n}");
        }
        assert_eq!(evaluator.evaluate(rule, &CelNull), Verdict::TooCostly);
    }

    #[test]
    fn the_rules_of_a_document_have_up_to_300_000_steps() {
        let schema = json!({"x-meridian-rules": [{"rule": "self != 'a'", "message": "m"}]});
        let schema = Schema::compile(&schema, &Resources::none()).unwrap();
        let rule = schema.rules.values().flatten().next().unwrap();
        // Reading a text costs one step, and one more for each 64 bytes.
        let text = "x".repeat(999 * 64);
        let (long, short) = (CelString::from(text.as_str()), CelString::from("x"));
        let mut evaluator = Evaluator::new(&Arc::default());
        for n in 1..=300 {
            assert_eq!(evaluator.evaluate(rule, &long), Verdict::Holds, "{n},000 steps");
        }
        assert_eq!(evaluator.evaluate(rule, &short), Verdict::TooCostly);
    }
}
