//! Rules: conditions across fields, in CEL.
//!
//! ```json
//! "x-meridian-rules": [
//!   {"rule": "self.minReplicas <= self.maxReplicas", "message": "minReplicas is at most maxReplicas", "path": "/minReplicas"}
//! ]
//! ```
//!
//! Rules are written next to `properties` and have the semantics of Kubernetes' `x-kubernetes-validations`: `self` is
//! the value at that path, and a rule that is not true is a violation at `path`. A rule that cannot be evaluated, for
//! example because a field is missing, is a violation as well. Rules see defaults filled in, numbers in their declared
//! type (`number` is a double), and the fields of objects in the order of their names.
//!
//! Functions: CEL's own (`size contains startsWith endsWith matches string int double bool` and the macros `has all
//! exists exists_one map filter`), and `millis("1m30s")`, `quantity("500m")`, `sum(list)`, `min(list)`, `max(list)`.
//! There is no clock. Patterns must be literals, because they are compiled with the schema.
//!
//! A rule costs one step for each iteration of a loop and each call, and one for every 64 bytes or element that it
//! reads (`rule/meter.rs`). At [`meridian_core::limits::RULE_COST_MAX`] steps the evaluation is stopped and reported as a
//! violation, so no rule can run forever.

mod evaluate;
mod meter;
#[cfg(test)]
mod tests;
mod typing;

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use cel::Env;
use cel::common::ast::IdedExpr;
use regex::Regex;
use serde_json::Value;

use meridian_core::limits::{RULE_BYTES_MAX, RULE_DEPTH_MAX};

use crate::keyword::RULES;
use crate::lookup::{ApplicableSchemas, SchemaLookup};

pub use self::evaluate::{Converted, Evaluator, Verdict, convert, field, item};

/// A compiled rule.
#[derive(Debug)]
pub struct Rule {
    /// The rule as it was written.
    pub text: Box<str>,
    /// The message of the violation.
    pub message: Box<str>,
    /// The path of the violation relative to the rule: a JSON pointer, empty for the value itself.
    pub path: Box<str>,
    /// The expression with metering added.
    expression: IdedExpr,
}

/// Compiles the rules of one schema, and adds their patterns to `patterns`.
///
/// # Errors
///
/// Returns the rule and the reason why it is invalid.
pub fn compile<'s>(
    rules: &Value,
    shape: &SchemaLookup<'s>,
    applicable: &ApplicableSchemas<'s>,
    patterns: &mut BTreeMap<String, Regex>,
) -> Result<Vec<Rule>, (String, String)> {
    let error = |why: &str| (String::new(), why.to_owned());
    let Value::Array(rules) = rules else {
        return Err(error(&format!("{RULES} must be a list of rules")));
    };
    let mut compiled = vec![];
    for rule in rules {
        let Value::Object(fields) = rule else {
            return Err(error("a rule must have the form {\"rule\": ..., \"message\": ...}"));
        };
        let text = |name: &str| fields.get(name).and_then(Value::as_str);
        let Some(source) = text("rule") else {
            return Err(error("`rule` is missing or not a string"));
        };
        let is_known = |name: &str| matches!(name, "rule" | "message" | "path");
        if let Some(name) = fields.keys().find(|name| !is_known(name)) {
            let why =
                format!("{name:?} is not a field of a rule; the fields are rule, message and path");
            return Err((source.to_owned(), why));
        }
        let path = text("path").unwrap_or_default();
        if !path.is_empty() && !path.starts_with('/') {
            return Err((
                source.to_owned(),
                "`path` must be a JSON pointer, which starts with /".into(),
            ));
        }
        let message = text("message").filter(|message| !message.is_empty());
        let Some(message) = message else {
            return Err((source.to_owned(), "`message` is missing; describe the condition".into()));
        };
        let (expression, own_patterns) =
            parse(source, shape, applicable).map_err(|why| (source.to_owned(), why))?;
        patterns.extend(own_patterns);
        compiled.push(Rule {
            text: source.into(),
            message: message.into(),
            path: path.into(),
            expression,
        });
    }
    Ok(compiled)
}

fn parse<'s>(
    source: &str,
    shape: &SchemaLookup<'s>,
    applicable: &ApplicableSchemas<'s>,
) -> Result<(IdedExpr, BTreeMap<String, Regex>), String> {
    if source.len() > RULE_BYTES_MAX {
        return Err(format!("it has {} bytes, the limit is {RULE_BYTES_MAX}", source.len()));
    }
    if depth(source) > RULE_DEPTH_MAX {
        return Err(format!(
            "it nests more than {RULE_DEPTH_MAX} levels deep; split it into several rules"
        ));
    }
    let program = environment().compile(source).map_err(|errors| {
        let first = errors.errors.first();
        first.map_or_else(String::new, |e| format!("column {}: {}", e.pos.1, e.msg))
    })?;
    let patterns = typing::check(program.expression(), shape, applicable)?;
    Ok((meter::metered(program.expression().clone()), patterns))
}

/// The functions and macros of CEL, created once.
fn environment() -> &'static Arc<Env> {
    static ENVIRONMENT: OnceLock<Arc<Env>> = OnceLock::new();
    ENVIRONMENT.get_or_init(|| Arc::new(Env::stdlib().with_optional_support(false)))
}

/// Returns an upper bound for the depth of a rule's syntax tree. It is computed before parsing, because the parser is
/// recursive.
///
/// Brackets, field accesses, consecutive operators and conditionals add depth. `&&` and `||` do not, because the parser
/// balances them.
fn depth(source: &str) -> usize {
    /// The text between two brackets.
    #[derive(Clone, Copy, Default)]
    struct Level {
        /// The depth outside of the brackets.
        above: usize,
        /// Conditionals in conditionals: `a ? b : c ? d : e`.
        alternatives: usize,
        /// Consecutive operators: `a + b + c`.
        operators: usize,
        /// Field accesses and calls: `a.b.c()`.
        links: usize,
    }
    let (mut level, mut outer, mut deepest) = (Level::default(), vec![], 0);
    let (mut quote, mut escaped, mut word) = (None, false, String::new());
    for c in source.chars().chain([' ']) {
        if let Some(open) = quote {
            quote = (escaped || c != open).then_some(open);
            escaped = c == '\\' && !escaped;
            continue;
        }
        if c.is_alphanumeric() || c == '_' {
            word.push(c);
            continue;
        }
        if std::mem::take(&mut word) == "in" {
            level.operators += 1;
            level.links = 0;
        }
        match c {
            '\'' | '"' => quote = Some(c),
            '(' | '[' | '{' => {
                level.links += 1;
                let Level { above, alternatives, operators, links } = level;
                outer.push(level);
                level = Level {
                    above: above + alternatives + operators + links + 1,
                    ..Level::default()
                };
            }
            ')' | ']' | '}' => level = outer.pop().unwrap_or_default(),
            '.' => level.links += 1,
            '?' => {
                level.alternatives += 1;
                (level.operators, level.links) = (0, 0);
            }
            ',' | ':' | '&' | '|' => (level.operators, level.links) = (0, 0),
            '+' | '-' | '*' | '/' | '%' | '<' | '>' | '=' | '!' => {
                level.operators += 1;
                level.links = 0;
            }
            _ => {}
        }
        deepest = deepest.max(level.above + level.alternatives + level.operators + level.links);
    }
    deepest
}
