//! Compiled schemas: compiling a schema, and checking documents against it.

use std::collections::BTreeMap;
use std::sync::Arc;

use jsonschema::Validator;
use meridian_core::limits::{
    PATTERNS_MAX, RULES_MAX, SCHEMA_DEPTH_MAX, SUBSCHEMAS_MAX, VIOLATIONS_MAX,
};
use regex::Regex;
use serde_json::Value;

use crate::invalid::Invalid;
use crate::keyword::{self, FORMATS, MERGE, RULES};
use crate::lookup::{ApplicableSchemas, SchemaLookup};
use crate::merge::Merge;
use crate::pattern::{self, Pattern};
use crate::resources::{self, Resources, SchemaPath};
use crate::rule::{self, Converted, Evaluator, Rule, Verdict};
use crate::violation::{self, Place, Violation};
use crate::{catalogue, complexity, defaults, drafts, source, validator};

/// A compiled schema. It is compiled once per version and shared; checks take `&self` and no lock.
#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "independent properties of one schema")]
pub struct Schema {
    root: Arc<Value>,
    resources: Resources,
    patterns: BTreeMap<String, Pattern>,
    has_look_around: bool,
    validator: Validator,
    /// The compiled rules, by the address of their JSON list, which is stable as long as `root` and `resources` live.
    pub(crate) rules: BTreeMap<usize, Vec<Rule>>,
    /// The patterns of all rules.
    rule_patterns: Arc<BTreeMap<String, Regex>>,
    has_defaults: bool,
    /// Whether the schema contains merge strategies.
    merges: bool,
    /// Whether it marks values as sensitive.
    hides: bool,
    /// Whether the standard formats are checked.
    pub(crate) asserts_formats: bool,
    /// The maximum depth of documents for which individual violations are reported.
    reportable_depth: usize,
}

impl Schema {
    /// Parses and compiles a schema. `resources` are the schemas that it may refer to; the catalogue is always
    /// included.
    pub fn parse(source: &[u8], resources: &Resources) -> Result<Self, Invalid> {
        Self::compile(&source::read(source)?, resources)
    }

    /// Compiles a schema.
    pub fn compile(schema: &Value, resources: &Resources) -> Result<Self, Invalid> {
        source::check_limits(schema)?;
        if !schema.is_object() && !schema.is_boolean() {
            return Err(Invalid::Keyword {
                path: "/".into(),
                why: "a schema is an object, `true` or `false`".into(),
            });
        }
        check_dialect(schema, resources)?;
        let root = Arc::new(schema.clone());
        let named = resources.referenced_by(&root);
        let reportable_depth = complexity::check(&root, &named)?;
        let patterns = compile_patterns(&root, &named)?;
        let asserts =
            asserts_formats(&root) || named.iter().any(|(_, document)| asserts_formats(document));
        let (validator, mut has_look_around) = validator::build(&root, resources, asserts)?;
        has_look_around |= patterns.values().any(|it| matches!(it, Pattern::LookAround(_)));

        let mut compiled = Self {
            asserts_formats: asserts,
            reportable_depth,
            root,
            resources: named,
            patterns,
            has_look_around,
            validator,
            rules: BTreeMap::new(),
            rule_patterns: Arc::default(),
            has_defaults: false,
            merges: false,
            hides: false,
        };
        compiled.compile_keywords()?;
        compiled.check_defaults()?;
        Ok(compiled)
    }

    /// The schema as it was written.
    pub fn source(&self) -> &Value {
        &self.root
    }

    /// The schemas that it refers to.
    pub fn resources(&self) -> &Resources {
        &self.resources
    }

    /// Whether the catalogue's schema `noun` always applies to the whole document.
    pub fn extends(&self, noun: &str) -> bool {
        self.resources.iter().any(|(name, base)| {
            name.strip_prefix(catalogue::PREFIX) == Some(noun)
                && self.lookup(false).whole().iter().any(|(_, it)| base.as_object() == Some(*it))
        })
    }

    /// Whether a pattern looks ahead or behind.
    pub fn has_look_around(&self) -> bool {
        self.has_look_around
    }

    /// Returns at most [`VIOLATIONS_MAX`] violations, sorted by path; an empty list if the document is valid. Rules are
    /// evaluated only if the document is valid otherwise, because they rely on it.
    pub fn check(&self, value: &Value) -> Vec<Violation> {
        let depth = source::depth(value, 0);
        let whole_document = |rule: &str, message: String| Violation {
            path: "".into(),
            schema_path: "".into(),
            rule: rule.into(),
            message: message.into(),
            value: violation::display_value(value, true),
        };
        if depth > SCHEMA_DEPTH_MAX {
            return vec![whole_document(
                "depth",
                format!("a document nests at most {SCHEMA_DEPTH_MAX} levels deep"),
            )];
        }
        if self.has_look_around && !pattern::is_affordable(value) {
            let why = "the texts are too long or too many for a schema with look-around; \
                       split the document, or replace the look-around by `not` and `allOf`";
            return vec![whole_document("pattern", why.into())];
        }

        // `is_valid` caches results behind references; `iter_errors` does not.
        if !self.validator.is_valid(value) {
            if depth > self.reportable_depth {
                let reportable_depth = self.reportable_depth;
                let why = format!(
                    "the document is invalid; details are reported up to {reportable_depth} levels deep"
                );
                return vec![whole_document("schema", why)];
            }
            let shape = self.lookup(true);
            let errors = self.validator.iter_errors(value).take(VIOLATIONS_MAX);
            let mut found: Vec<_> =
                errors.map(|error| violation::from_error(&error, &shape)).collect();
            found.sort_by(|a, b| (&a.path, &a.schema_path).cmp(&(&b.path, &b.schema_path)));
            found.dedup();
            return found;
        }
        if self.rules.is_empty() {
            return vec![];
        }
        let filled = self.with_defaults(value);
        let mut round = RuleCheck::new(self, &filled);
        round.visit(&filled, None, &round.shape.whole(), Place::Document);
        round.found
    }

    /// Whether [`Self::check`] returns no violation.
    pub fn accepts(&self, value: &Value) -> bool {
        self.check(value).is_empty()
    }

    /// Returns the document with defaults for missing fields.
    pub fn with_defaults(&self, value: &Value) -> Value {
        if self.has_defaults {
            defaults::with_defaults(value, &self.lookup(false))
        } else {
            value.clone()
        }
    }

    /// Whether the schema contains merge strategies.
    pub fn has_merge_strategies(&self) -> bool {
        self.merges
    }

    /// Whether the schema marks any value as sensitive.
    pub fn has_sensitive_values(&self) -> bool {
        self.hides
    }

    /// Returns the merge strategy at a path, given as field names and indexes.
    pub fn merge_at<'p>(&self, path: impl IntoIterator<Item = &'p str>) -> Option<Merge> {
        self.keyword_at(path, MERGE).and_then(Merge::read)
    }

    /// Returns the value of a keyword at a path, for example of `description`, `x-meridian-unit` or `default`. Only
    /// schemas that always apply are considered; the first value counts.
    pub fn keyword_at<'p>(
        &self,
        path: impl IntoIterator<Item = &'p str>,
        keyword: &str,
    ) -> Option<&Value> {
        let shape = self.lookup(false);
        let mut applicable = shape.whole();
        for name in path {
            let mut child = shape.field(&applicable, name);
            if let Ok(index) = name.parse() {
                child.extend(shape.item(&applicable, index));
            }
            applicable = child;
        }
        SchemaLookup::keyword(&applicable, keyword)
    }

    /// Whether the value at a JSON pointer must not be displayed.
    pub fn is_sensitive(&self, pointer: &str) -> bool {
        violation::is_sensitive(&self.lookup(true), pointer)
    }

    /// Returns a [`SchemaLookup`] to look up subschemas by path; `sometimes` includes those that apply only under conditions.
    pub fn lookup(&self, sometimes: bool) -> SchemaLookup<'_> {
        SchemaLookup::new(&self.root, &self.resources, &self.patterns, sometimes)
    }

    /// The schema itself, followed by the schemas that it refers to.
    pub(crate) fn documents(&self) -> impl Iterator<Item = &Value> {
        let named = self.resources.iter().map(|(_, document)| document);
        std::iter::once(self.root.as_ref()).chain(named)
    }

    /// Compiles all rules, validates merge strategies and looks for defaults.
    fn compile_keywords(&mut self) -> Result<(), Invalid> {
        let (mut rules, mut patterns, mut count) = (BTreeMap::new(), BTreeMap::new(), 0);
        let (mut has_defaults, mut merges, mut hides) = (false, false, false);
        let mut invalid = None;
        let shape = self.lookup(false);
        for document in self.documents() {
            resources::for_each_subschema(document, &mut |path, schema| {
                has_defaults |= schema.get("default").is_some();
                merges |= schema.get(MERGE).is_some();
                hides |= schema.as_object().is_some_and(violation::is_marked);
                if invalid.is_some() {
                    return;
                }
                if schema.get(MERGE).is_some_and(|merge| Merge::read(merge).is_none()) {
                    invalid = Some(Invalid::Keyword {
                        path: format!("{path}/{MERGE}"),
                        why: format!("{MERGE} is one of {}", Merge::NAMES.join(", ")),
                    });
                } else if let Some(list) = schema.get(RULES) {
                    let applicable = shape.of(document, schema);
                    match compile_rules(list, path, &shape, &applicable, &mut patterns) {
                        Ok(compiled) => {
                            count += compiled.len();
                            rules.insert(std::ptr::from_ref(list) as usize, compiled);
                        }
                        Err(why) => invalid = Some(why),
                    }
                }
            });
        }
        drop(shape);
        if let Some(invalid) = invalid {
            return Err(invalid);
        }
        if count > RULES_MAX {
            return Err(Invalid::TooLarge {
                what: "rules",
                found: count as u64,
                limit: RULES_MAX as u64,
            });
        }
        self.rules = rules;
        self.rule_patterns = Arc::new(patterns);
        self.has_defaults = has_defaults;
        self.merges = merges;
        self.hides = hides;
        Ok(())
    }

    /// Rejects defaults that violate their own schema, but only if the schema has rules, which see the defaults.
    /// Otherwise the standard allows them: defaults are then treated as annotations and not filled in.
    fn check_defaults(&mut self) -> Result<(), Invalid> {
        if !self.has_defaults {
            return Ok(());
        }
        let mut invalid = None;
        let backtracks = self.has_look_around && pattern::is_affordable(&self.root);
        let mut subschemas_left = DEFAULT_SUBSCHEMAS_MAX;
        let shape = self.lookup(true);
        resources::for_each_subschema(&self.root, &mut |path, schema| {
            let Some(default) = schema.get("default") else {
                return;
            };
            // Only fields without references are checked here; the others are checked with each document.
            if invalid.is_some() || has_reference(schema) {
                return;
            }
            let mut subschemas = 0;
            resources::for_each_subschema(schema, &mut |_, _| subschemas += 1);
            if subschemas > subschemas_left {
                return;
            }
            subschemas_left -= subschemas;
            let default_validator =
                validator::options(self.asserts_formats, backtracks).offline().build(schema);
            if let Ok(default_validator) = default_validator
                && let Some(error) = default_validator.iter_errors(default).next()
            {
                invalid = Some(Invalid::Default {
                    path: path.to_string(),
                    why: violation::from_error(&error, &shape).message.into(),
                });
            }
        });
        match invalid {
            Some(invalid) if !self.rules.is_empty() => Err(invalid),
            Some(_) => {
                self.has_defaults = false;
                Ok(())
            }
            None => Ok(()),
        }
    }
}

/// The maximum number of subschemas in the validators of all defaults. Each default has a validator of its own, also if it is inside of
/// another one; further defaults are not checked before they are used.
const DEFAULT_SUBSCHEMAS_MAX: usize = 5 * SUBSCHEMAS_MAX;

/// The evaluation of all rules on one document.
struct RuleCheck<'a> {
    schema: &'a Schema,
    shape: SchemaLookup<'a>,
    whole: &'a Value,
    evaluator: Evaluator,
    found: Vec<Violation>,
    /// How often a value was converted for rules.
    #[cfg(test)]
    conversions: usize,
}

impl<'a> RuleCheck<'a> {
    fn new(schema: &'a Schema, whole: &'a Value) -> Self {
        Self {
            schema,
            shape: schema.lookup(false),
            whole,
            evaluator: Evaluator::new(&schema.rule_patterns),
            found: vec![],
            #[cfg(test)]
            conversions: 0,
        }
    }

    /// `converted` is the value in the form for rules. It is none as long as no value above it has rules: the first value with
    /// rules is converted with all its parts.
    fn visit(
        &mut self,
        value: &Value,
        converted: Option<Converted<'_>>,
        applicable: &ApplicableSchemas<'a>,
        path: Place<'_>,
    ) {
        let schema = self.schema;
        let lists = applicable.iter().filter_map(|(_, schema)| schema.get(RULES));
        let rules = lists.filter_map(|list| schema.rules.get(&(std::ptr::from_ref(list) as usize)));
        let rules: Vec<&Vec<Rule>> = rules.collect();
        let own;
        let converted = match converted {
            None if !rules.is_empty() => {
                #[cfg(test)]
                {
                    self.conversions += 1;
                }
                own = rule::convert(value, &self.shape, applicable);
                Some(&*own)
            }
            known => known,
        };
        for rules in rules {
            for (at, rule) in rules.iter().enumerate() {
                if let Some(converted) = converted {
                    self.check_rule(rule, at, converted, path);
                }
            }
        }
        match value {
            Value::Object(fields) => {
                for (name, field) in fields {
                    let child = self.shape.field(applicable, name);
                    if !child.is_empty() {
                        let converted = converted.and_then(|object| rule::field(object, name));
                        self.visit(field, converted, &child, Place::Field(&path, name));
                    }
                }
            }
            Value::Array(items) => {
                for (at, item) in items.iter().enumerate() {
                    let child = self.shape.item(applicable, at);
                    if !child.is_empty() {
                        let converted = converted.and_then(|list| rule::item(list, at));
                        self.visit(item, converted, &child, Place::Item(&path, at));
                    }
                }
            }
            _ => {}
        }
    }

    fn check_rule(&mut self, rule: &Rule, number: usize, value: Converted<'_>, path: Place<'_>) {
        if self.found.len() >= VIOLATIONS_MAX {
            return;
        }
        // Rules are written for objects; whether another type is valid here is up to the schema.
        let message = match self.evaluator.evaluate(rule, value) {
            Verdict::Holds => return,
            Verdict::Violated => rule.message.to_string(),
            Verdict::Failed(why) => {
                format!("{}: `{}` cannot be evaluated: {why}", rule.message, rule.text)
            }
            Verdict::TooCostly => format!(
                "{}: `{}` was stopped because it costs too much on a document of this size",
                rule.message, rule.text
            ),
        };
        let pointer = format!("{path}{}", rule.path);
        let sensitive = violation::is_sensitive(&self.schema.lookup(true), &pointer);
        self.found.push(Violation {
            value: violation::display_value(violation::nearest(self.whole, &pointer), sensitive),
            path: pointer.into(),
            schema_path: format!("{path}/{RULES}/{number}").into(),
            rule: RULES.into(),
            message: message.into(),
        });
    }
}

/// Compiles the rules of the schema at `path`.
fn compile_rules<'s>(
    list: &Value,
    path: SchemaPath<'_, '_>,
    shape: &SchemaLookup<'s>,
    applicable: &ApplicableSchemas<'s>,
    patterns: &mut BTreeMap<String, Regex>,
) -> Result<Vec<Rule>, Invalid> {
    let at = || format!("{path}/{RULES}");
    if !path.always_applies() {
        return Err(Invalid::Keyword {
            path: at(),
            why: "rules must always apply: they are not allowed below anyOf, oneOf, not, if, contains \
                  or dependentSchemas; make the condition a part of the rule"
                .into(),
        });
    }
    rule::compile(list, shape, applicable, patterns).map_err(|(rule, why)| Invalid::Rule {
        path: at(),
        rule,
        why,
    })
}

/// Whether a schema enables checks of the standard formats.
fn asserts_formats(document: &Value) -> bool {
    document.get(FORMATS).and_then(Value::as_str) == Some("assert")
}

fn has_reference(schema: &Value) -> bool {
    let mut found = false;
    resources::for_each_subschema(schema, &mut |_, schema| {
        found |= keyword::references(schema).next().is_some();
    });
    found
}

fn check_dialect(schema: &Value, resources: &Resources) -> Result<(), Invalid> {
    let Some(name) = schema.get("$schema") else {
        return Ok(());
    };
    let name = name.as_str().unwrap_or_default();
    if name.trim_end_matches('#') == drafts::NEWEST || resources.get(name).is_some() {
        return Ok(());
    }
    Err(Invalid::Dialect { found: name.to_owned() })
}

/// Compiles all patterns of `patternProperties` and limits their number.
fn compile_patterns(
    root: &Value,
    resources: &Resources,
) -> Result<BTreeMap<String, Pattern>, Invalid> {
    let mut compiled = BTreeMap::new();
    let mut error = None;
    let documents = resources.iter().map(|(_, document)| document);
    for document in std::iter::once(root).chain(documents) {
        resources::for_each_subschema(document, &mut |path, schema| {
            let fields = schema.get("patternProperties").and_then(Value::as_object);
            for pattern in fields.into_iter().flatten().map(|(pattern, _)| pattern) {
                match Pattern::new(pattern) {
                    Ok(regex) => {
                        compiled.insert(pattern.clone(), regex);
                    }
                    Err(why) => {
                        error.get_or_insert(Invalid::Pattern {
                            path: format!("{path}/patternProperties"),
                            pattern: pattern.clone(),
                            why,
                        });
                    }
                }
            }
        });
    }
    if compiled.len() > PATTERNS_MAX {
        error.get_or_insert(Invalid::TooLarge {
            what: "patterns",
            found: compiled.len() as u64,
            limit: PATTERNS_MAX as u64,
        });
    }
    error.map_or(Ok(compiled), Err)
}

#[cfg(test)]
mod tests;
