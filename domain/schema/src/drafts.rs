//! Converts older drafts of JSON Schema to 2020-12.
//!
//! ```text
//!   definitions                       $defs
//!   items: [..]  additionalItems      prefixItems  items
//!   dependencies                      dependentSchemas  dependentRequired
//!   $id: "#name"                      $anchor
//!   $id: "#/properties/a"             removed: it only repeats the position
//!   format                            x-meridian-formats: assert, up to draft-07, which checks it
//!   $recursiveRef: "#"                $ref
//!   keywords next to $ref             removed up to draft-07, which ignores them
//!   exclusiveMinimum: true            exclusiveMinimum: the minimum       (draft-04)
//! ```
//!
//! References are adapted to the new paths of their targets. The converted schema accepts the same documents. All other
//! parts of this module support only 2020-12.

use serde_json::{Map, Value};

use crate::invalid::Invalid;
use crate::{format, keyword, pattern, source};

/// The `$schema` of the draft in which schemas are stored.
pub const NEWEST: &str = "https://json-schema.org/draft/2020-12/schema";

/// The drafts that can be converted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Draft {
    Four,
    Six,
    Seven,
    Of2019,
}

impl Draft {
    fn of(schema: &Value) -> Option<Self> {
        let name = schema.get("$schema")?.as_str()?;
        let name = name.trim_end_matches('#');
        let name = name.strip_prefix("http://").or(name.strip_prefix("https://"))?;
        Some(match name {
            "json-schema.org/draft-04/schema" => Self::Four,
            "json-schema.org/draft-06/schema" => Self::Six,
            "json-schema.org/draft-07/schema" | "json-schema.org/schema" => Self::Seven,
            "json-schema.org/draft/2019-09/schema" => Self::Of2019,
            _ => return None,
        })
    }
}

/// Converts the text of a schema to 2020-12. Returns `None` if `$schema` does not name an older draft, and for invalid
/// JSON, which the parser reports.
pub fn converted(text: &str) -> Result<Option<String>, Invalid> {
    let Ok(schema) = source::read(text.as_bytes()) else {
        return Ok(None);
    };
    let Some(draft) = Draft::of(&schema) else {
        return Ok(None);
    };
    let converter = Converter { draft };
    let mut schema = converter.schema(&schema, &schema, "")?;
    if draft <= Draft::Seven
        && format::is_undecided(&schema)
        && let Value::Object(fields) = &mut schema
    {
        fields.insert(keyword::FORMATS.into(), "assert".into());
    }
    Ok(Some(schema.to_string()))
}

/// The form in which a keyword of an older draft contains schemas.
#[derive(Clone, Copy, PartialEq, Eq)]
enum SubschemaForm {
    One,
    List,
    Map,
    /// No schemas.
    Data,
}

fn subschema_form(keyword: &str, value: &Value) -> SubschemaForm {
    match keyword {
        "items" if value.is_array() => SubschemaForm::List,
        "additionalItems"
        | "additionalProperties"
        | "contains"
        | "contentSchema"
        | "else"
        | "if"
        | "items"
        | "not"
        | "propertyNames"
        | "then"
        | "unevaluatedItems"
        | "unevaluatedProperties" => SubschemaForm::One,
        "allOf" | "anyOf" | "oneOf" => SubschemaForm::List,
        "$defs" | "definitions" | "dependencies" | "dependentSchemas" | "patternProperties"
        | "properties" => SubschemaForm::Map,
        _ => SubschemaForm::Data,
    }
}

/// Returns the name of a keyword in 2020-12; `None` if it has no effect in this schema.
fn renamed<'k>(schema: &Value, keyword: &'k str) -> Option<&'k str> {
    let has_list = schema.get("items").is_some_and(Value::is_array);
    Some(match keyword {
        "definitions" => "$defs",
        "items" if has_list => "prefixItems",
        "additionalItems" if has_list => "items",
        "additionalItems" => return None,
        "dependencies" => "dependentSchemas",
        keyword => keyword,
    })
}

/// Whether a keyword next to `$ref` is kept: it has an effect there in every draft, or it is only an annotation.
fn stays_beside_reference(keyword: &str, path: &str) -> bool {
    matches!(
        keyword,
        "$ref"
            | "$schema"
            | "$comment"
            | "$defs"
            | "definitions"
            | "title"
            | "description"
            | "default"
            | "examples"
            | "readOnly"
            | "writeOnly"
    ) || keyword.starts_with("x-")
        || (matches!(keyword, "$id" | "id") && path.is_empty())
}

struct Converter {
    draft: Draft,
}

impl Converter {
    /// Converts a schema. `resource` is the schema to which references without a name are relative.
    fn schema(&self, schema: &Value, resource: &Value, path: &str) -> Result<Value, Invalid> {
        let Value::Object(fields) = schema else {
            return Ok(schema.clone());
        };
        let ignores_siblings = self.draft <= Draft::Seven && fields.contains_key("$ref");
        let has_id = |name: &str| {
            let id = fields.get(name).and_then(Value::as_str);
            id.is_some_and(|id| !split_id(id, path).0.is_empty())
        };
        let is_resource = has_id("$id") || (self.draft == Draft::Four && has_id("id"));
        let resource = if is_resource && !ignores_siblings { schema } else { resource };
        let mut converted = Map::new();
        for (keyword, value) in fields {
            if ignores_siblings && !stays_beside_reference(keyword, path) {
                continue;
            }
            let at = format!("{path}/{}", keyword::escape_token(keyword));
            self.keyword(&mut converted, keyword, value, schema, resource, &at)?;
        }
        if self.draft == Draft::Four {
            exclusive(&mut converted, "minimum", "exclusiveMinimum");
            exclusive(&mut converted, "maximum", "exclusiveMaximum");
        }
        Ok(Value::Object(converted))
    }

    fn keyword(
        &self,
        to: &mut Map<String, Value>,
        keyword: &str,
        value: &Value,
        schema: &Value,
        resource: &Value,
        path: &str,
    ) -> Result<(), Invalid> {
        let text = value.as_str().unwrap_or_default();
        match keyword {
            "$schema" => drop(to.insert(keyword.into(), NEWEST.into())),
            "$id" | "id"
                if value.is_string() && (keyword == "$id" || self.draft == Draft::Four) =>
            {
                let parent = path.rsplit_once('/').map_or("", |(parent, _)| parent);
                let (name, anchor) = split_id(text, parent);
                if !name.is_empty() {
                    to.insert("$id".into(), name.into());
                }
                if !anchor.is_empty() {
                    to.insert("$anchor".into(), anchor_name(anchor).into());
                }
            }
            "$ref" => drop(to.insert("$ref".into(), reference(resource, text).into())),
            "pattern" if value.is_string() => {
                to.insert(keyword.into(), pattern::escape_hyphens(text).into());
            }
            "$recursiveRef" => drop(to.insert("$ref".into(), "#".into())),
            "$recursiveAnchor" if *value == Value::Bool(true) => {
                return Err(Invalid::Keyword {
                    path: path.into(),
                    why: "a schema with $recursiveAnchor cannot be converted; use $dynamicAnchor and $dynamicRef of 2020-12"
                        .into(),
                });
            }
            "$recursiveAnchor" => {}
            "dependencies" => self.dependencies(to, value, resource, path)?,
            keyword => {
                let Some(name) = renamed(schema, keyword) else {
                    return Ok(());
                };
                let form = subschema_form(keyword, value);
                let value = if form == SubschemaForm::Data && !is_instance(keyword) {
                    with_adapted_references(value, resource)
                } else {
                    self.convert_value(form, value, resource, path)?
                };
                insert(to, name, value, path)?;
            }
        }
        Ok(())
    }

    /// Converts the schemas in the value of a keyword.
    fn convert_value(
        &self,
        holds: SubschemaForm,
        value: &Value,
        resource: &Value,
        path: &str,
    ) -> Result<Value, Invalid> {
        Ok(match (holds, value) {
            (SubschemaForm::One, schema) => self.schema(schema, resource, path)?,
            (SubschemaForm::List, Value::Array(schemas)) => {
                let schemas = schemas.iter().enumerate();
                let schemas = schemas
                    .map(|(at, schema)| self.schema(schema, resource, &format!("{path}/{at}")));
                Value::Array(schemas.collect::<Result<_, _>>()?)
            }
            (SubschemaForm::Map, Value::Object(schemas)) => {
                let mut converted = Map::new();
                for (name, schema) in schemas {
                    let at = format!("{path}/{}", keyword::escape_token(name));
                    let is_pattern = path.ends_with("/patternProperties");
                    let name =
                        if is_pattern { pattern::escape_hyphens(name) } else { name.clone() };
                    converted.insert(name, self.schema(schema, resource, &at)?);
                }
                Value::Object(converted)
            }
            (_, value) => value.clone(),
        })
    }

    /// Splits `dependencies` into required names and schemas.
    fn dependencies(
        &self,
        to: &mut Map<String, Value>,
        value: &Value,
        resource: &Value,
        path: &str,
    ) -> Result<(), Invalid> {
        let all = value.as_object().into_iter().flatten();
        let (required, schemas): (Map<_, _>, Map<_, _>) = all
            .map(|(name, dependency)| (name.clone(), dependency.clone()))
            .partition(|(_, dependency)| dependency.is_array());
        if !required.is_empty() {
            insert(to, "dependentRequired", Value::Object(required), path)?;
        }
        if !schemas.is_empty() {
            let schemas =
                self.convert_value(SubschemaForm::Map, &Value::Object(schemas), resource, path)?;
            insert(to, "dependentSchemas", schemas, path)?;
        }
        Ok(())
    }
}

/// The resource and the anchor that the `$id` of the schema at `path` declares; both can be empty.
fn split_id<'i>(id: &'i str, path: &str) -> (&'i str, &'i str) {
    match id.split_once('#').unwrap_or((id, "")) {
        (name, pointer) if pointer.starts_with('/') => {
            (if path.is_empty() { name } else { "" }, "")
        }
        parts => parts,
    }
}

/// Escapes the characters that 2020-12 does not allow in an anchor, as in `#root/items`.
fn anchor_name(fragment: &str) -> String {
    let escaped = fragment.char_indices().map(|(at, character)| match character {
        'A'..='Z' | 'a'..='z' | '_' => character.to_string(),
        '0'..='9' | '-' | '.' if at > 0 => character.to_string(),
        _ => format!("_{:x}_", u32::from(character)),
    });
    escaped.collect()
}

/// Sets a keyword. Two keywords of the older draft can become the same keyword; their values are merged.
fn insert(
    to: &mut Map<String, Value>,
    keyword: &str,
    value: Value,
    path: &str,
) -> Result<(), Invalid> {
    let Some(existing) = to.get_mut(keyword) else {
        to.insert(keyword.into(), value);
        return Ok(());
    };
    let (Value::Object(existing), Value::Object(added)) = (existing, value) else {
        return Ok(());
    };
    for (name, item) in added {
        if existing.contains_key(&name) {
            return Err(Invalid::Keyword {
                path: path.into(),
                why: format!(
                    "{name:?} is defined twice: the keyword {keyword} of 2020-12 already contains it"
                ),
            });
        }
        existing.insert(name, item);
    }
    Ok(())
}

/// In draft-04, `exclusiveMinimum` is a flag of `minimum`; in later drafts it is a bound of its own.
fn exclusive(to: &mut Map<String, Value>, bound: &str, exclusive: &str) {
    match to.get(exclusive) {
        Some(Value::Bool(true)) => match to.remove(bound) {
            Some(limit) => drop(to.insert(exclusive.into(), limit)),
            None => drop(to.remove(exclusive)),
        },
        Some(Value::Bool(false)) => drop(to.remove(exclusive)),
        _ => {}
    }
}

/// Whether the value of a keyword is a document, in which `$ref` has no meaning.
fn is_instance(keyword: &str) -> bool {
    matches!(keyword, "const" | "default" | "enum" | "examples")
        || keyword.starts_with("x-meridian-")
}

/// Adapts the references below a name that is no keyword. People group definitions under such names.
fn with_adapted_references(value: &Value, resource: &Value) -> Value {
    match value {
        Value::Array(items) => {
            items.iter().map(|item| with_adapted_references(item, resource)).collect()
        }
        Value::Object(fields) => {
            let adapted = fields.iter().map(|(name, value)| match (name.as_str(), value) {
                ("$ref", Value::String(text)) => (name.clone(), reference(resource, text).into()),
                _ => (name.clone(), with_adapted_references(value, resource)),
            });
            Value::Object(adapted.collect())
        }
        _ => value.clone(),
    }
}

/// Returns a reference with the pointer of its target after the conversion.
fn reference(resource: &Value, reference: &str) -> String {
    let (name, fragment) = reference.split_once('#').unwrap_or((reference, ""));
    let id = resource.get("$id").or(resource.get("id"));
    let id = id.and_then(Value::as_str).unwrap_or_default();
    let is_own = name.is_empty() || name == id.trim_end_matches('#');
    if !fragment.is_empty() && !fragment.starts_with(['/', '%']) {
        return format!("{name}#{}", anchor_name(fragment));
    }
    if !is_own || !fragment.starts_with('/') {
        return reference.to_owned();
    }
    let mut current = Some(resource);
    let mut parent_form = SubschemaForm::One;
    let mut found = format!("{name}#");
    for token in fragment.split('/').skip(1) {
        let plain = token.replace("~1", "/").replace("~0", "~").replace("%24", "$");
        let schema = current.unwrap_or(&Value::Null);
        let child = match schema {
            Value::Array(items) => plain.parse().ok().and_then(|current: usize| items.get(current)),
            schema => schema.get(&plain),
        };
        let (token, next) = match parent_form {
            SubschemaForm::One => (
                renamed(schema, &plain).filter(|name| *name != plain).unwrap_or(token),
                subschema_form(&plain, child.unwrap_or(&Value::Null)),
            ),
            SubschemaForm::List | SubschemaForm::Map => (token, SubschemaForm::One),
            SubschemaForm::Data => (token, SubschemaForm::Data),
        };
        found.push('/');
        found.push_str(token);
        (current, parent_form) = (child, next);
    }
    found
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use serde_json::json;

    use super::*;
    use crate::resources::Resources;
    use crate::schema::Schema;

    fn seven(schema: Value) -> Value {
        of("http://json-schema.org/draft-07/schema#", schema)
    }

    fn of(draft: &str, mut schema: Value) -> Value {
        schema["$schema"] = draft.into();
        let text = converted(&schema.to_string()).unwrap().unwrap();
        let mut found: Value = serde_json::from_str(&text).unwrap();
        let named = found.as_object_mut().unwrap().remove("$schema");
        assert_eq!(named, Some(NEWEST.into()));
        found
    }

    #[test]
    fn references_below_groups_of_definitions_are_adapted() {
        let schema = json!({"properties": {"s": {"$ref": "#/definitions/net/server"}}, "definitions": {"net": {
            "port": {"type": "integer"}, "server": {"properties": {"port": {"$ref": "#/definitions/net/port"}}}}}});
        let draft = "http://json-schema.org/draft-07/schema#";
        assert!(accepts(draft, schema.clone(), &json!({"s": {"port": 1}})));
        assert!(!accepts(draft, schema, &json!({"s": {"port": "1"}})));
    }

    fn accepts(draft: &str, schema: Value, document: &Value) -> bool {
        let schema = of(draft, schema);
        let schema = Schema::compile(&schema, &Resources::none()).unwrap();
        schema.accepts(document)
    }

    #[test]
    fn keywords_have_the_names_and_meaning_of_2020_12() {
        let old = json!({
            "definitions": {"a": {"type": "string"}, "l": {"items": [{"type": "number"}]}},
            "properties": {
                "definitions": {"$ref": "#/definitions/a", "minLength": 5, "description": "x"},
                "pair": {"items": [{"$ref": "#/definitions/l/items/0"}], "additionalItems": false},
                "list": {"items": {"type": "string"}, "additionalItems": false},
                "own": {"$ref": "#/properties/definitions"},
            },
            "dependencies": {"x": ["y"], "z": {"required": ["x"]}},
            "default": {"definitions": {}},
        });
        let wanted = json!({
            "$defs": {"a": {"type": "string"}, "l": {"prefixItems": [{"type": "number"}]}},
            "properties": {
                "definitions": {"$ref": "#/$defs/a", "description": "x"},
                "pair": {"prefixItems": [{"$ref": "#/$defs/l/prefixItems/0"}], "items": false},
                "list": {"items": {"type": "string"}},
                "own": {"$ref": "#/properties/definitions"},
            },
            "dependentRequired": {"x": ["y"]},
            "dependentSchemas": {"z": {"required": ["x"]}},
            "default": {"definitions": {}},
        });
        assert_eq!(seven(old), wanted);
        let newest = json!({"$schema": NEWEST, "definitions": {}}).to_string();
        assert_eq!(converted(&newest), Ok(None));
        assert_eq!(converted("{}"), Ok(None));
        assert_eq!(converted("{"), Ok(None));
    }

    #[test]
    fn a_converted_schema_accepts_the_same_documents() {
        let seven = "http://json-schema.org/draft-07/schema#";
        let anchored = json!({
            "$id": "https://x.example/s.json",
            "$ref": "#/definitions/root",
            "definitions": {
                "root": {"properties": {"port": {"$ref": "#port"}, "name": {"$ref": "https://x.example/s.json#/definitions/name"}}},
                "port": {"$id": "#port", "type": "integer"},
                "name": {"type": "string"},
            },
        });
        assert!(accepts(seven, anchored.clone(), &json!({"port": 1, "name": "x"})));
        assert!(!accepts(seven, anchored.clone(), &json!({"port": "x"})));
        assert!(!accepts(seven, anchored, &json!({"name": 1})));
        let tree = json!({"properties": {"below": {"items": {"$recursiveRef": "#"}}, "n": {"type": "number"}}});
        let of2019 = "https://json-schema.org/draft/2019-09/schema";
        assert!(accepts(of2019, tree.clone(), &json!({"below": [{"n": 1}]})));
        assert!(!accepts(of2019, tree, &json!({"below": [{"n": "x"}]})));
        let four = "http://json-schema.org/draft-04/schema#";
        let bounds = json!({"id": "https://x.example/t", "minimum": 1, "exclusiveMinimum": true, "maximum": 5, "exclusiveMaximum": false});
        assert!(accepts(four, bounds.clone(), &json!(5)));
        assert!(!accepts(four, bounds, &json!(1)));
    }
}
