//! Finds the subschemas that apply to a path of a document.
//!
//! The schema at a path always applies, and so do the targets of its references and its `allOf`. `anyOf`, `oneOf`, `if`
//! and `not` apply only under conditions; they are included only where a possible match is enough (hiding values).
//! Rules, defaults, merge strategies and units are read from schemas that always apply.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, HashMap};

use serde_json::{Map, Value};

use crate::keyword::{references, same_value_subschemas};
use crate::pattern::Pattern;
use crate::resources::{References, Resources};

/// A schema with the data that is needed to look up subschemas.
#[derive(Debug)]
pub struct SchemaLookup<'s> {
    pub root: &'s Value,
    /// Its compiled patterns.
    pub patterns: &'s BTreeMap<String, Pattern>,
    /// Whether to include subschemas that apply only under conditions.
    include_conditional: bool,
    references: References<'s>,
    known: RefCell<Known<'s>>,
}

/// What was found for single schemas, by their addresses: the values of a document have few different schemas.
#[derive(Debug, Default)]
struct Known<'s> {
    applicable: HashMap<usize, ApplicableSchemas<'s>>,
    /// The number of schemas in all values.
    size: usize,
}

/// The maximum [`Known::size`]; 16 bytes each.
const KNOWN_MAX: usize = 100_000;

/// The schemas that apply to one path, each once and with the document that contains it. Their number is bounded by
/// [`meridian_core::limits::SUBSCHEMAS_MAX`], no matter how often they refer to each other.
pub type ApplicableSchemas<'s> = Vec<(&'s Value, &'s Map<String, Value>)>;

/// The schema `false` as an object: `{"not": {}}`.
fn false_schema() -> &'static Map<String, Value> {
    static NEVER: std::sync::OnceLock<Map<String, Value>> = std::sync::OnceLock::new();
    NEVER.get_or_init(|| Map::from_iter([("not".to_owned(), Value::Object(Map::new()))]))
}

/// Whether a schema is `false` or has the same meaning.
pub fn is_never(schema: &Map<String, Value>) -> bool {
    schema.get("not").is_some_and(|not| match not {
        Value::Object(fields) => fields.is_empty(),
        not => not == &Value::Bool(true),
    })
}

impl<'s> SchemaLookup<'s> {
    pub fn new(
        root: &'s Value,
        resources: &'s Resources,
        patterns: &'s BTreeMap<String, Pattern>,
        include_conditional: bool,
    ) -> Self {
        let references = References::new(resources);
        Self { root, patterns, include_conditional, references, known: RefCell::default() }
    }

    /// The schemas that apply to the whole document.
    pub fn whole(&self) -> ApplicableSchemas<'s> {
        self.of(self.root, self.root)
    }

    /// The schemas that apply to a value of `schema`, which is part of the document `root`.
    pub fn of(&self, root: &'s Value, schema: &'s Value) -> ApplicableSchemas<'s> {
        self.expand(vec![(root, schema)])
    }

    /// The schemas that apply to the field `name`.
    pub fn field(&self, applicable: &ApplicableSchemas<'s>, name: &str) -> ApplicableSchemas<'s> {
        let mut found = vec![];
        for (root, schema) in applicable {
            let before = found.len();
            let named = schema.get("properties").and_then(|p| p.get(name));
            found.extend(named.map(|field| (*root, field)));
            if let Some(Value::Object(patterns)) = schema.get("patternProperties") {
                let matches = |pattern| {
                    let regex: Option<&Pattern> = self.patterns.get(pattern);
                    regex.is_some_and(|p| p.is_match(name))
                };
                let matching = patterns.iter().filter(|(pattern, _)| matches(*pattern));
                found.extend(matching.map(|(_, field)| (*root, field)));
            }
            if found.len() == before {
                let others = ["additionalProperties", "unevaluatedProperties"];
                let others = others.iter().filter_map(|keyword| schema.get(*keyword));
                found.extend(others.map(|field| (*root, field)));
            }
        }
        self.expand(found)
    }

    /// The schemas that apply to the item at `index`.
    pub fn item(&self, applicable: &ApplicableSchemas<'s>, index: usize) -> ApplicableSchemas<'s> {
        let of = |(root, schema): &(&'s Value, &'s Map<String, Value>)| {
            let first = schema.get("prefixItems").and_then(|items| items.get(index));
            let rest = || schema.get("items").or_else(|| schema.get("unevaluatedItems"));
            Some((*root, first.or_else(rest)?))
        };
        self.expand(applicable.iter().filter_map(of).collect())
    }

    /// Returns the first value of a keyword in the applicable schemas.
    pub fn keyword(applicable: &ApplicableSchemas<'s>, keyword: &str) -> Option<&'s Value> {
        applicable.iter().find_map(|(_, schema)| schema.get(keyword))
    }

    /// Returns the given schemas and all that apply together with them.
    fn expand(&self, starts: Vec<(&'s Value, &'s Value)>) -> ApplicableSchemas<'s> {
        let [(_, only)] = &*starts else {
            return self.apply(starts);
        };
        let address = std::ptr::from_ref(*only) as usize;
        if let Some(known) = self.known.borrow().applicable.get(&address) {
            return known.clone();
        }
        let found = self.apply(starts);
        let mut known = self.known.borrow_mut();
        if known.size + found.len() <= KNOWN_MAX {
            known.size += found.len() + 1;
            known.applicable.insert(address, found.clone());
        }
        found
    }

    /// See [`Self::expand`]. Each schema is visited once: otherwise the
    /// number of paths through recursive schemas would double with every level of a document.
    fn apply(&self, starts: Vec<(&'s Value, &'s Value)>) -> ApplicableSchemas<'s> {
        let (mut found, mut seen) = (vec![], BTreeSet::new());
        for start in starts {
            let mut pending = vec![start];
            while let Some((root, schema)) = pending.pop() {
                let fields = match schema {
                    Value::Object(fields) => fields,
                    Value::Bool(false) => false_schema(),
                    _ => continue,
                };
                if !seen.insert(std::ptr::from_ref(fields) as usize) {
                    continue;
                }
                found.push((root, fields));
                for (_, reference) in references(schema) {
                    pending.extend(self.references.follow(root, reference));
                }
                for (keyword, schema) in same_value_subschemas(schema) {
                    if keyword == "allOf" || self.include_conditional {
                        pending.push((root, schema));
                    }
                }
            }
        }
        found
    }
}
