//! Type checks: find errors in a rule that do not depend on the document.
//!
//! The schema defines the type of `self`. Unknown fields of closed objects, unknown functions, comparisons of strings
//! with numbers, and rules that are not conditions are reported when the schema is compiled. Where the schema defines
//! no type, the type is [`Type::Any`] and the check happens during evaluation.

use std::collections::BTreeMap;

use cel::common::ast::{
    CallExpr, ComprehensionExpr, EntryExpr, Expr, IdedExpr, LiteralValue, SelectExpr, operators,
};
use meridian_core::limits::RULE_NODES_MAX;
use regex::Regex;
use serde_json::Value;

use crate::lookup::{ApplicableSchemas, SchemaLookup, is_never};

/// The static type of a value.
#[derive(Clone, Debug)]
enum Type<'s> {
    Any,
    Bool,
    Int,
    Double,
    Text,
    Null,
    /// A list with the type of its items.
    List(Box<Items<'s>>),
    /// An object with the schemas that apply to it.
    Object(ApplicableSchemas<'s>),
}

#[derive(Clone, Debug)]
enum Items<'s> {
    Schema(ApplicableSchemas<'s>),
    Type(Type<'s>),
}

impl Type<'_> {
    fn name(&self) -> &'static str {
        match self {
            Self::Any => "anything",
            Self::Bool => "a condition",
            Self::Int => "an integer",
            Self::Double => "a double",
            Self::Text => "a string",
            Self::Null => "null",
            Self::List(_) => "a list",
            Self::Object(_) => "an object",
        }
    }

    fn same(&self, other: &Self) -> bool {
        std::mem::discriminant(self) == std::mem::discriminant(other)
    }

    fn is_any(&self) -> bool {
        matches!(self, Self::Any)
    }

    fn is_number(&self) -> bool {
        matches!(self, Self::Int | Self::Double)
    }
}

struct Check<'a, 's> {
    shape: &'a SchemaLookup<'s>,
    /// The variables in scope, innermost last.
    scope: Vec<(String, Type<'s>)>,
    patterns: BTreeMap<String, Regex>,
    nodes: usize,
}

/// Checks a rule for a value with the schemas `applicable`. Returns the compiled patterns of the rule.
pub fn check<'s>(
    expr: &IdedExpr,
    shape: &SchemaLookup<'s>,
    applicable: &ApplicableSchemas<'s>,
) -> Result<BTreeMap<String, Regex>, String> {
    let mut check = Check { shape, scope: vec![], patterns: BTreeMap::new(), nodes: 0 };
    let this = Check::of(applicable);
    check.scope.push(("self".into(), this));
    let result = check.infer(expr)?;
    if !matches!(result, Type::Bool | Type::Any) {
        return Err(format!("the result is {}, not a condition", result.name()));
    }
    Ok(check.patterns)
}

impl<'s> Check<'_, 's> {
    /// Returns the type that the applicable schemas define.
    fn of(applicable: &ApplicableSchemas<'s>) -> Type<'s> {
        match SchemaLookup::keyword(applicable, "type").and_then(Value::as_str) {
            Some("boolean") => Type::Bool,
            Some("integer") => Type::Int,
            Some("number") => Type::Double,
            Some("string") => Type::Text,
            Some("null") => Type::Null,
            Some("array") => Type::List(Box::new(Items::Schema(applicable.clone()))),
            Some("object") => Type::Object(applicable.clone()),
            _ => Type::Any,
        }
    }

    fn item(&self, items: &Items<'s>) -> Type<'s> {
        match items {
            Items::Type(item) => item.clone(),
            // With `prefixItems`, the type depends on the index, which is known only during evaluation.
            Items::Schema(applicable)
                if SchemaLookup::keyword(applicable, "prefixItems").is_some() =>
            {
                Type::Any
            }
            Items::Schema(applicable) => Self::of(&self.shape.item(applicable, 0)),
        }
    }

    fn field(&self, object: &Type<'s>, name: &str) -> Result<Type<'s>, String> {
        match object {
            Type::Any => Ok(Type::Any),
            Type::Object(applicable) => {
                let field = self.shape.field(applicable, name);
                if field.iter().all(|(_, schema)| is_never(schema)) && is_closed(applicable) {
                    return Err(format!("there is no field {name:?} in the schema"));
                }
                Ok(Self::of(&field))
            }
            other => Err(format!("{} has no field {name:?}", other.name())),
        }
    }

    fn infer(&mut self, expr: &IdedExpr) -> Result<Type<'s>, String> {
        self.nodes += 1;
        if self.nodes > RULE_NODES_MAX {
            return Err(format!("it has more than {RULE_NODES_MAX} nodes"));
        }
        match &expr.expr {
            Expr::Literal(literal) => Ok(match literal {
                LiteralValue::Boolean(_) => Type::Bool,
                LiteralValue::Int(_) => Type::Int,
                LiteralValue::Double(_) => Type::Double,
                LiteralValue::String(_) => Type::Text,
                LiteralValue::Null => Type::Null,
                LiteralValue::Bytes(_) | LiteralValue::UInt(_) => Type::Any,
            }),
            Expr::Ident(name) => {
                let found = self.scope.iter().rev().find(|(known, _)| known == name);
                let found = found.map(|(_, known)| known.clone());
                found.ok_or_else(|| {
                    format!("{name:?} is unknown; a field is written as `self.{name}`")
                })
            }
            Expr::Select(select) => self.select(select),
            Expr::List(list) => {
                let mut items: Option<Type<'s>> = None;
                for element in &list.elements {
                    let element = self.infer(element)?;
                    items = Some(match items {
                        Some(items) if !items.same(&element) => Type::Any,
                        _ => element,
                    });
                }
                let items = items.unwrap_or(Type::Any);
                Ok(Type::List(Box::new(Items::Type(items))))
            }
            Expr::Map(map) => {
                for entry in &map.entries {
                    if let EntryExpr::MapEntry(entry) = &entry.expr {
                        self.infer(&entry.key)?;
                        self.infer(&entry.value)?;
                    }
                }
                Ok(Type::Any)
            }
            Expr::Call(call) => self.call(call),
            Expr::Comprehension(fold) => self.fold(fold),
            Expr::Struct(_) | Expr::Unspecified => Err("messages are not supported".into()),
        }
    }

    fn select(&mut self, select: &SelectExpr) -> Result<Type<'s>, String> {
        let operand = self.infer(&select.operand)?;
        let field = self.field(&operand, &select.field)?;
        Ok(if select.test { Type::Bool } else { field })
    }

    fn fold(&mut self, fold: &ComprehensionExpr) -> Result<Type<'s>, String> {
        let range = self.infer(&fold.iter_range)?;
        let item = match &range {
            Type::Any => Type::Any,
            Type::List(items) => self.item(items),
            Type::Object(_) => Type::Text,
            other => return Err(format!("{} has no items", other.name())),
        };
        let start = self.infer(&fold.accu_init)?;
        self.scope.push((fold.iter_var.clone(), item));
        self.scope.push((fold.accu_var.clone(), start.clone()));
        let step = self.infer(&fold.loop_step);
        let end = match &step {
            Ok(_) => self.infer(&fold.result),
            Err(why) => Err(why.clone()),
        };
        self.scope.truncate(self.scope.len().saturating_sub(2));
        let end = end?;
        Ok(match (&start, &fold.loop_step.expr) {
            // `filter` keeps the type of the items; `map` returns the type of its expression.
            (Type::List(_), Expr::Call(call)) if is_filter_step(call, &fold.iter_var) => {
                match range {
                    Type::Object(_) => Type::List(Box::new(Items::Type(Type::Text))),
                    range => range,
                }
            }
            (Type::List(_), Expr::Call(call)) if call.func_name == operators::CONDITIONAL => {
                Type::List(Box::new(Items::Type(Type::Any)))
            }
            (Type::List(_), _) => step?,
            _ => end,
        })
    }

    fn call(&mut self, call: &CallExpr) -> Result<Type<'s>, String> {
        let mut args = vec![];
        if let Some(target) = &call.target {
            args.push(self.infer(target)?);
        }
        for arg in &call.args {
            args.push(self.infer(arg)?);
        }
        let name = call.func_name.as_str();
        let first = args.first().cloned().unwrap_or(Type::Any);
        let second = args.get(1).cloned().unwrap_or(Type::Any);
        match name {
            operators::LOGICAL_AND
            | operators::LOGICAL_OR
            | operators::LOGICAL_NOT
            | operators::NOT_STRICTLY_FALSE => {
                let wrong = args.iter().find(|a| !matches!(a, Type::Bool | Type::Any));
                match wrong {
                    Some(wrong) => Err(format!("{} is not a condition", wrong.name())),
                    None => Ok(Type::Bool),
                }
            }
            operators::CONDITIONAL => {
                if !matches!(first, Type::Bool | Type::Any) {
                    return Err(format!("{} is not a condition", first.name()));
                }
                let third = args.get(2).cloned().unwrap_or(Type::Any);
                Ok(if second.same(&third) { second } else { Type::Any })
            }
            operators::EQUALS | operators::NOT_EQUALS => {
                check_comparable(&first, &second)?;
                Ok(Type::Bool)
            }
            operators::LESS
            | operators::LESS_EQUALS
            | operators::GREATER
            | operators::GREATER_EQUALS => {
                check_comparable(&first, &second)?;
                for side in [&first, &second] {
                    if matches!(side, Type::List(_) | Type::Object(_) | Type::Null) {
                        return Err(format!("{} has no order", side.name()));
                    }
                }
                Ok(Type::Bool)
            }
            operators::ADD => match (&first, &second) {
                (Type::Text, Type::Text) => Ok(Type::Text),
                // `@result + [x]`, which the parser creates, and the concatenation of lists.
                (Type::List(_), Type::List(_)) => Ok(second),
                _ => arithmetic(&first, &second),
            },
            operators::SUBSTRACT | operators::MULTIPLY | operators::DIVIDE | operators::MODULO => {
                arithmetic(&first, &second)
            }
            operators::NEGATE => arithmetic(&first, &first),
            operators::INDEX => self.index(call, &first, &second),
            operators::IN => match &second {
                Type::Any | Type::List(_) | Type::Object(_) => Ok(Type::Bool),
                other => Err(format!("{} contains nothing", other.name())),
            },
            _ => self.function(call, name, &args),
        }
    }

    fn index(
        &self,
        call: &CallExpr,
        container: &Type<'s>,
        index: &Type<'s>,
    ) -> Result<Type<'s>, String> {
        match container {
            Type::List(items) if matches!(index, Type::Int | Type::Any) => Ok(self.item(items)),
            Type::Object(_) => match call.args.get(1).map(|arg| &arg.expr) {
                Some(Expr::Literal(LiteralValue::String(name))) => {
                    self.field(container, name.inner())
                }
                _ => Ok(Type::Any),
            },
            Type::Any => Ok(Type::Any),
            other => Err(format!("{} cannot be indexed with {}", other.name(), index.name())),
        }
    }

    fn function(
        &mut self,
        call: &CallExpr,
        name: &str,
        args: &[Type<'s>],
    ) -> Result<Type<'s>, String> {
        let (parameters, result): (&[&str], Type<'s>) = match name {
            "size" => (&["string, list or object"], Type::Int),
            "contains" | "startsWith" | "endsWith" => (&["string", "string"], Type::Bool),
            "matches" => {
                self.pattern(call)?;
                (&["string", "string"], Type::Bool)
            }
            "string" => (&["any"], Type::Text),
            "int" => (&["any"], Type::Int),
            "double" => (&["any"], Type::Double),
            "bool" => (&["any"], Type::Bool),
            "millis" => (&["string"], Type::Int),
            "quantity" => (&["string"], Type::Double),
            "sum" | "min" | "max" => (&["list"], Type::Any),
            _ => return Err(format!("there is no function {name:?}")),
        };
        let method = matches!(name, "contains" | "startsWith" | "endsWith" | "matches");
        if args.len() != parameters.len() || (call.target.is_some() != method && name != "size") {
            let form = if method { "x.f(y)" } else { "f(x)" };
            return Err(format!(
                "{name:?} must be called as {form} with {}",
                parameters.join(" and ")
            ));
        }
        for (arg, expected) in args.iter().zip(parameters) {
            let is_valid = match *expected {
                "string" => matches!(arg, Type::Text),
                "list" => matches!(arg, Type::List(_)),
                "string, list or object" => {
                    matches!(arg, Type::Text | Type::List(_) | Type::Object(_))
                }
                _ => true,
            };
            if !is_valid && !arg.is_any() {
                return Err(format!("{name:?} expects {expected}, not {}", arg.name()));
            }
        }
        Ok(result)
    }

    fn pattern(&mut self, call: &CallExpr) -> Result<(), String> {
        let Some(Expr::Literal(LiteralValue::String(pattern))) =
            call.args.first().map(|arg| &arg.expr)
        else {
            return Err("the pattern of `matches` must be a literal".into());
        };
        let pattern_type = crate::pattern::linear(pattern.inner())?;
        self.patterns.insert(pattern.inner().to_owned(), pattern_type);
        Ok(())
    }
}

/// Whether the step of a loop is `p ? @result + [x] : @result`, where x is the loop variable.
fn is_filter_step(step: &CallExpr, variable: &str) -> bool {
    let added = match step.args.get(1).map(|arg| &arg.expr) {
        Some(Expr::Call(add)) => add.args.get(1).map(|arg| &arg.expr),
        _ => None,
    };
    let only = match added {
        Some(Expr::List(list)) => list.elements.first().map(|element| &element.expr),
        _ => None,
    };
    step.func_name == operators::CONDITIONAL
        && matches!(only, Some(Expr::Ident(name)) if name == variable)
}

/// Whether an object allows only fields that the schema names.
fn is_closed(applicable: &ApplicableSchemas<'_>) -> bool {
    ["additionalProperties", "unevaluatedProperties"].iter().any(|keyword| {
        let mut applicable_schemas = applicable.iter();
        applicable_schemas.any(|(_, schema)| schema.get(*keyword) == Some(&Value::Bool(false)))
    })
}

fn check_comparable(left: &Type<'_>, right: &Type<'_>) -> Result<(), String> {
    let alike = left.is_any()
        || right.is_any()
        || left.same(right)
        || matches!(left, Type::Null)
        || matches!(right, Type::Null)
        || (left.is_number() && right.is_number());
    if alike {
        return Ok(());
    }
    Err(format!("{} cannot be compared with {}", left.name(), right.name()))
}

fn arithmetic<'s>(left: &Type<'s>, right: &Type<'s>) -> Result<Type<'s>, String> {
    if left.is_any() || right.is_any() {
        return Ok(Type::Any);
    }
    if left.is_number() && left.same(right) {
        return Ok(left.clone());
    }
    if left.is_number() && right.is_number() {
        return Err("integers and doubles cannot be combined; use double(...)".into());
    }
    Err(format!("arithmetic is not possible with {} and {}", left.name(), right.name()))
}
