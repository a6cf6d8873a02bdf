//! Checks the rules for all included schemas and their examples.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::panic,
    reason = "tests"
)]

use super::*;
use crate::keyword::{BOUNDS, IGNORED, MAXIMUM, MINIMUM, UNIT};
use crate::resources::{Resources, for_each_subschema};
use crate::schema::Schema;

fn compiled(entry: &Entry) -> Schema {
    Schema::parse(entry.source.as_bytes(), &Resources::none())
        .unwrap_or_else(|invalid| panic!("{}: {invalid}", entry.noun))
}

fn each_entry(mut fault: impl FnMut(&Entry, &mut Vec<String>)) {
    let mut faults = vec![];
    for entry in ENTRIES {
        fault(entry, &mut faults);
    }
    assert!(faults.is_empty(), "\n{}", faults.join("\n"));
}

#[test]
fn every_schema_accepts_its_valid_example() {
    each_entry(|entry, faults| {
        let schema = match Schema::parse(entry.source.as_bytes(), &Resources::none()) {
            Ok(schema) => schema,
            Err(invalid) => {
                faults.push(format!("{}: {invalid}", entry.noun));
                return;
            }
        };
        let valid = serde_json::from_str(entry.valid).unwrap();
        for violation in schema.check(&valid) {
            faults.push(format!("{}: {violation}", entry.noun));
        }
        let filled = schema.with_defaults(&valid);
        for violation in schema.check(&filled) {
            faults.push(format!("{} with defaults: {violation}", entry.noun));
        }
    });
}

#[test]
fn every_invalid_example_has_exactly_its_stated_violation() {
    each_entry(|entry, faults| {
        let schema = compiled(entry);
        let cases: Vec<Value> = serde_json::from_str(entry.invalid).unwrap();
        assert!(cases.len() >= 2, "{}", entry.noun);
        for case in cases {
            let found = schema.check(&case["document"]);
            let wanted = (case["path"].as_str().unwrap(), case["rule"].as_str().unwrap());
            let found: Vec<_> = found.iter().map(|v| (&*v.path, &*v.rule)).collect();
            if found != [wanted] {
                let because = &case["because"];
                faults.push(format!("{}, {because}: {found:?}, not {wanted:?}", entry.noun));
            }
        }
    });
}

#[test]
fn every_field_is_described() {
    each_entry(|entry, faults| {
        let schema = entry.schema();
        for field in ["title", "description", "x-meridian-version", "x-meridian-group"] {
            if entry.text(field).is_empty() {
                faults.push(format!("{}: no {field}", entry.noun));
            }
        }
        if schema["x-meridian-systems"].as_array().is_none_or(Vec::is_empty) {
            faults.push(format!("{}: which systems?", entry.noun));
        }
        assert_eq!(schema["$id"], entry.name());
        for_each_subschema(&schema, &mut |path, schema| {
            let Some(Value::Object(fields)) = schema.get("properties") else {
                return;
            };
            for (name, field) in fields {
                let described = field["description"].as_str().is_some_and(|text| text.len() > 3);
                if !described {
                    faults.push(format!("{}{path}/{name}: no description", entry.noun));
                }
            }
        });
    });
}

#[test]
fn every_number_and_duration_has_a_unit_and_bounds_with_a_reason() {
    each_entry(|entry, faults| {
        for_each_subschema(&entry.schema(), &mut |path, schema| {
            let number = matches!(schema["type"].as_str(), Some("integer" | "number"));
            let text = matches!(schema["format"].as_str(), Some("go-duration" | "quantity"));
            let (least, most) = if number { ("minimum", "maximum") } else { (MINIMUM, MAXIMUM) };
            if !number && !text {
                return;
            }
            for word in [least, most, UNIT, BOUNDS] {
                if schema.get(word).is_none() {
                    faults.push(format!("{}{path}: no {word}", entry.noun));
                }
            }
            if text && schema["format"] == "go-duration" && schema[UNIT] != "duration" {
                faults.push(format!("{}{path}: the unit of a duration", entry.noun));
            }
        });
    });
}

#[test]
fn lists_and_texts_are_limited() {
    each_entry(|entry, faults| {
        for_each_subschema(&entry.schema(), &mut |path, schema| {
            let bound = match schema["type"].as_str() {
                Some("array") => "maxItems",
                Some("string") if schema.get("enum").is_none() => "maxLength",
                _ => return,
            };
            let ordered = schema.get(MAXIMUM).is_some();
            if schema.get(bound).is_none() && !ordered {
                faults.push(format!("{}{path}: no {bound}", entry.noun));
            }
        });
    });
}

#[test]
fn additional_fields_must_begin_with_x() {
    each_entry(|entry, faults| {
        let schema = compiled(entry);
        let mut document: Value = serde_json::from_str(entry.valid).unwrap();
        document["x-team"] = serde_json::json!({"any": ["thing"]});
        if !schema.accepts(&document) {
            faults.push(format!("{} refuses x-team", entry.noun));
        }
        document["notAField"] = Value::Null;
        let found = schema.check(&document);
        if found.len() != 1 || &*found[0].rule != "additionalProperties" {
            faults.push(format!("{} on notAField: {found:?}", entry.noun));
        }
    });
}

#[test]
fn a_schema_of_a_tenant_can_narrow_one_of_the_catalogue() {
    let schema = serde_json::json!({
        "$ref": "urn:meridian:catalogue:retry",
        "properties": {"numRetries": {"maximum": 3}}
    });
    let schema = Schema::compile(&schema, &Resources::none()).unwrap();
    assert!(schema.accepts(&serde_json::json!({"numRetries": 3})));
    let found = schema.check(&serde_json::json!({"numRetries": 5}));
    assert_eq!((&*found[0].path, &*found[0].rule), ("/numRetries", "maximum"));
    let found = schema.check(&serde_json::json!({"retryOn": ["retriable-status-codes"]}));
    assert_eq!(&*found[0].path, "/retriableStatusCodes");
    assert_eq!(entry("retry").unwrap().text("title"), "Retry");
    assert!(entry("nothing").is_none());
    let unit = schema.keyword_at(["retryBackOff", "multiplier"], UNIT);
    assert_eq!(unit, Some(&Value::from("ratio")));
    assert_eq!(schema.keyword_at(["numRetries"], "default"), Some(&Value::from(2)));
    assert_eq!(schema.keyword_at(["nothing"], "default"), None);
}

#[test]
fn the_manual_and_the_schema_agree_on_who_acts_and_what_is_ignored() {
    let page = include_str!("../../../../docs/catalogue.md");
    let (own, others) = page.split_once("## A recipe").unwrap();
    each_entry(|entry, faults| {
        let is_delivered = entry.text("description").contains("your program must apply it");
        let mut rows = if is_delivered { others.lines() } else { own.lines() };
        let Some(row) = rows.find(|row| row.starts_with(&format!("| `{}` |", entry.noun))) else {
            faults.push(format!("{}: not in its table", entry.noun));
            return;
        };
        for_each_subschema(&entry.schema(), &mut |path, schema| {
            let path = path.to_string();
            let name = path.rsplit('/').next().unwrap();
            if schema.get(IGNORED).is_some() && !row.contains(&format!("`{name}`")) {
                faults.push(format!("{}{path}: not listed as ignored", entry.noun));
            }
        });
    });
}
