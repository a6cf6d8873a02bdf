//! Schemas of draft-07 as generators and people write them.

#![allow(clippy::unwrap_used, reason = "tests")]

use meridian_schema::{Invalid, Resources, Schema, drafts};
use serde_json::{Value, json};

fn compile(mut schema: Value) -> Result<Schema, Invalid> {
    let draft = "http://json-schema.org/draft-07/schema#";
    schema.as_object_mut().unwrap().insert("$schema".into(), draft.into());
    let converted = drafts::converted(&schema.to_string())?.unwrap();
    Schema::parse(converted.as_bytes(), &Resources::none())
}

#[test]
fn identifiers_of_generators_are_accepted_and_can_be_referenced() {
    for id in ["#/properties/a", "https://x.example/s#/properties/a", "#root/a", "#1:a", "#a"] {
        let fields = json!({"a": {"$id": id, "type": "integer"}, "b": {"$ref": id}});
        let schema = compile(json!({"$id": "https://x.example/s", "properties": fields})).unwrap();
        assert!(schema.accepts(&json!({"a": 1, "b": 1})), "{id}");
        assert!(!schema.accepts(&json!({"b": "1"})), "{id}");
    }
}

#[test]
fn formats_are_checked_unless_the_schema_says_otherwise() {
    for (format, valid) in [("uri", "https://a.b/c"), ("email", "a@b.c"), ("date", "2024-02-29")] {
        let checking = compile(json!({"format": format})).unwrap();
        assert!(checking.accepts(&valid.into()) && !checking.accepts(&"n o".into()), "{format}");

        let annotating = compile(json!({"format": format, "x-meridian-formats": "annotate"}));
        assert!(annotating.unwrap().accepts(&"n o".into()));
        let stored_earlier = json!({"$schema": drafts::NEWEST, "format": format});
        assert!(
            Schema::compile(&stored_earlier, &Resources::none()).unwrap().accepts(&"n o".into())
        );
    }
}

#[test]
fn patterns_match_as_in_javascript() {
    for (pattern, valid, invalid) in [
        (r"^(?!-)[\w-]{1,63}(?<!-)$", "a-b", "a-"),
        (r"^[\w-.]+\d-x$", "a-.1-x", "a,1-x"),
        (r"^(?!_)\w+$", "a_1", "ä"),
        (r"^(?=.*\d)(?=.*[a-z]).{4,}$", "abc1", "abc٣"),
        (r"^((?!\.\.)[^[\/])*$", "a.b", "a..b"),
    ] {
        let values = compile(json!({"pattern": pattern})).unwrap();
        assert!(values.accepts(&valid.into()) && !values.accepts(&invalid.into()), "{pattern}");

        let fields = json!({pattern: {"writeOnly": true}});
        let names =
            compile(json!({"patternProperties": fields, "additionalProperties": false})).unwrap();
        assert!(names.accepts(&json!({valid: 1})) && !names.accepts(&json!({invalid: 1})));
        assert!(names.is_sensitive(&format!("/{valid}")), "{pattern}");
    }
}

#[test]
fn the_work_of_look_around_is_limited() {
    let exponential = json!({"pattern": "^((?=a)a|a)*b$"});
    for schema in [json!({"not": exponential}), exponential] {
        let schema = compile(schema).unwrap();
        for (length, reason) in [(60, "too many steps"), (40_000, "too long")] {
            let found = schema.check(&"a".repeat(length).into());
            assert!(found.iter().any(|it| it.message.contains(reason)), "{found:?}");
        }
    }

    for (pattern, reason) in [("(?=(?!a))", "nested"), (r"(?=a)(a)\1", "backreference")] {
        let refused =
            compile(json!({"items": {"$ref": "#/group/a"}, "group": {"a": {"pattern": pattern}}}));
        assert!(refused.unwrap_err().to_string().contains(reason), "{pattern}");
    }
}
