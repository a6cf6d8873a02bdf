//! Accepted and rejected documents, violations, and errors in schemas.

#![allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    clippy::needless_pass_by_value,
    reason = "tests"
)]

use proptest::prelude::*;
use serde_json::{Value, json};

use super::*;
use crate::narrow;

fn schema(schema: Value) -> Schema {
    Schema::compile(&schema, &Resources::none()).unwrap()
}

fn refusal(schema: &Value) -> Invalid {
    Schema::compile(schema, &Resources::none()).unwrap_err()
}

fn code(schema: &Value) -> &'static str {
    refusal(schema).code()
}

#[test]
fn a_violation_contains_position_rule_and_value() {
    let schema = schema(json!({
        "type": "object",
        "properties": {"a/b": {"type": "array", "items": {"type": "integer", "maximum": 5}}},
        "required": ["name"]
    }));
    let found = schema.check(&json!({"a/b": [1, 9, "x"]}));
    let seen: Vec<_> = found.iter().map(|v| (&*v.path, &*v.rule, &*v.value)).collect();
    assert_eq!(
        seen,
        [
            ("", "required", "an object of 1 field"),
            ("/a~1b/1", "maximum", "9"),
            ("/a~1b/2", "type", "\"x\""),
        ]
    );
    assert_eq!(&*found[0].message, "\"name\" is required");
    assert_eq!(&*found[1].schema_path, "/properties/a~1b/items/maximum");
    assert_eq!(
        found[1].to_string(),
        "/a~1b/1: value is greater than the maximum of 5 (maximum; it is 9)"
    );
}

#[test]
fn sensitive_values_are_never_shown() {
    let secret = "s3cr3t-value";
    for marked in [
        json!({"properties": {"key": {"writeOnly": true, "maxLength": 3}}}),
        json!({"properties": {"key": {"x-meridian-sensitive": true, "pattern": "^a$"}}}),
        json!({"x-meridian-sensitive": true, "properties": {"key": {"enum": ["a"]}}}),
        json!({"properties": {"key": {"anyOf": [{"writeOnly": true}, {"type": "null"}], "const": "a"}}}),
        json!({"properties": {"key": {"$ref": "#/$defs/k"}}, "$defs": {"k": {"writeOnly": true, "type": "integer"}}}),
        json!({"properties": {"key": {"writeOnly": true, "not": {"type": "string"}}}}),
        json!({"properties": {"key": {"writeOnly": true, "format": "cron"}}}),
        json!({"properties": {"key": {"writeOnly": true, "format": "go-duration", "x-meridian-maximum": "1s"}}}),
        json!({"properties": {"key": {"writeOnly": true, "oneOf": [{"const": 1}, {"minLength": 90}]}}}),
        json!({"properties": {"key": {"writeOnly": true}},
               "x-meridian-rules": [{"rule": "self.key == 'x'", "message": "no", "path": "/key"}]}),
        json!({"properties": {"key": {"writeOnly": true}},
               "x-meridian-rules": [{"rule": "int(self.key) == 1", "message": "no", "path": "/key"}]}),
        json!({"properties": {"key": {"writeOnly": true}},
               "x-meridian-rules": [{"rule": "{'a': 1}[self.key] == 1", "message": "no"}]}),
    ] {
        let schema = schema(marked.clone());
        let found = schema.check(&json!({"key": secret}));
        let bounded = marked["properties"]["key"].get("x-meridian-maximum").is_some();
        if bounded {
            assert!(schema.check(&json!({"key": "2s"}))[0].value.contains("hidden"));
        }
        assert!(!found.is_empty(), "{marked}");
        for violation in found {
            assert!(!violation.to_string().contains(secret), "{marked}: {violation}");
        }
        assert!(schema.is_sensitive("/key"));
    }
}

#[test]
fn long_values_and_lists_of_violations_are_truncated() {
    let schema = schema(json!({"items": {"type": "integer"}}));
    let long: Vec<_> = (0..500).map(|_| "ß".repeat(5_000)).collect();
    let found = schema.check(&json!(long));
    assert_eq!(found.len(), VIOLATIONS_MAX);
    assert!(found.iter().all(|v| v.value.chars().count() <= 80));
}

#[test]
fn remote_references_are_not_fetched() {
    for reference in [
        "https://example.com/schema.json",
        "http://schemas.invalid/latest",
        "file:///etc/passwd",
        "urn:meridian:catalogue:nothing",
        "other.json",
        "ftp://x/y#/a",
    ] {
        let refused = refusal(&json!({"properties": {"a": {"$ref": reference}}}));
        assert_eq!(refused.code(), "SCHEMA_REFERENCE", "{reference}");
        let name = reference.split('#').next().unwrap();
        assert!(refused.to_string().contains(name), "{refused}");
    }
    assert_eq!(code(&json!({"$ref": "#/$defs/none"})), "SCHEMA_REFERENCE");
    assert_eq!(code(&json!({"$schema": "https://example.com/meta"})), "SCHEMA_DIALECT");
    assert_eq!(
        code(&json!({"$schema": "http://json-schema.org/draft-07/schema#"})),
        "SCHEMA_DIALECT"
    );
}

#[test]
fn a_schema_refers_to_others_of_its_tenant() {
    let ports = json!({"$defs": {"port": {"type": "integer", "maximum": 65535}}});
    let resources = Resources::none().with("ports", ports);
    let schema = json!({"properties": {"port": {"$ref": "ports#/$defs/port"}}});
    // A bare name is a relative reference and does not match the stored name.
    let made = Schema::compile(&schema, &resources);
    assert_eq!(made.unwrap_err().code(), "SCHEMA_REFERENCE");
    let ports = json!({"$defs": {"port": {"type": "integer", "maximum": 65535}}});
    let resources = Resources::none().with("urn:meridian:schema:ports", ports);
    let schema = json!({"properties": {"port": {"$ref": "urn:meridian:schema:ports#/$defs/port"}}});
    let made = Schema::compile(&schema, &resources).unwrap();
    assert!(made.accepts(&json!({"port": 80})));
    assert_eq!(&*made.check(&json!({"port": 70000}))[0].rule, "maximum");
}

#[test]
fn endless_references_are_rejected() {
    for endless in [
        json!({"$ref": "#"}),
        json!({"$ref": "#/$defs/a", "$defs": {"a": {"$ref": "#/$defs/b"}, "b": {"$ref": "#/$defs/a"}}}),
        json!({"allOf": [{"anyOf": [{"$ref": "#"}, true]}]}),
        json!({"if": {"$ref": "#"}}),
        json!({"properties": {"x": {"$ref": "#/properties/x"}}}),
        json!({"$anchor": "me", "not": {"$ref": "#me"}}),
        json!({"$dynamicRef": ""}),
        json!({"$id": "urn:me", "allOf": [{"$dynamicRef": "urn:me"}]}),
    ] {
        assert_eq!(code(&endless), "SCHEMA_LOOP", "{endless}");
    }
    let tree = schema(json!({
        "type": "object",
        "properties": {"value": {"type": "integer"}, "left": {"$ref": "#"}, "right": {"$ref": "#"}}
    }));
    assert!(tree.accepts(&json!({"left": {"left": {"value": 1}}})));
    assert_eq!(
        &*tree.check(&json!({"left": {"right": {"value": "x"}}}))[0].path,
        "/left/right/value"
    );
}

#[test]
fn exponentially_growing_schemas_are_rejected() {
    let mut defs = serde_json::Map::new();
    for line in 0..60 {
        let next = format!("#/$defs/d{}", line + 1);
        defs.insert(format!("d{line}"), json!({"allOf": [{"$ref": next}, {"$ref": next}]}));
    }
    defs.insert("d60".into(), json!({"type": "integer"}));
    assert_eq!(code(&json!({"$ref": "#/$defs/d0", "$defs": defs})), "SCHEMA_TOO_COMPLEX");
}

#[test]
fn branching_recursion_is_limited() {
    let both = json!([{"$ref": "#"}, {"$ref": "#"}]);
    let schema = schema(json!({
        "properties": {
            "a": {"anyOf": [{"allOf": both}, {"allOf": both}]},
            "end": {"type": "integer"}
        }
    }));
    let nested = |levels: usize, end: Value| {
        (0..levels).fold(json!({"end": end}), |inner, _| json!({"a": inner}))
    };
    assert!(schema.accepts(&nested(40, json!(1))));
    let found = schema.check(&nested(40, json!("x")));
    assert_eq!((&*found[0].rule, found.len()), ("schema", 1));
    assert_eq!(&*schema.check(&nested(2, json!("x")))[0].path, "/a");
    // Schemas that always apply are traversed for defaults, merge strategies and rules.
    let schema = self::schema(json!({
        "properties": {"a": {"allOf": both}, "end": {"default": 1, "x-meridian-merge": "append"}}
    }));
    let filled = (0..40).fold(json!({"end": 2}), |inner, _| json!({"a": inner, "end": 1}));
    assert_eq!(schema.with_defaults(&nested(40, json!(2))), filled);
    let path = vec!["a"; 40].into_iter().chain(["end"]);
    assert_eq!(schema.merge_at(path), Some(Merge::Append));
}

#[test]
fn deep_documents_of_recursive_schemas_fit_the_stack() {
    let schema = schema(json!({
        "type": "object",
        "properties": {"a": {"$ref": "#"}, "end": {"type": "integer", "default": 1}},
        "additionalProperties": false,
        "x-meridian-rules": [{"rule": "self.end > 0", "message": "positive"}]
    }));
    let nested = |end: Value| (0..98).fold(json!({"end": end}), |inner, _| json!({"a": inner}));
    assert!(schema.accepts(&nested(json!(1))));
    assert!(schema.check(&nested(json!("x")))[0].path.ends_with("/a/end"));
    assert_eq!(&*schema.check(&nested(json!(0)))[0].rule, "x-meridian-rules");
}

#[test]
fn size_depth_and_patterns_are_limited() {
    let mut deep = json!(true);
    for _ in 0..200 {
        deep = json!({"not": deep});
    }
    assert_eq!(code(&deep), "SCHEMA_TOO_LARGE");
    let many: Vec<_> = (0..20_000).map(|n| json!({"const": n})).collect();
    assert_eq!(code(&json!({"anyOf": many})), "SCHEMA_TOO_LARGE");
    let huge = "a{1000}{1000}{1000}";
    for pattern in ["(?=a(?!c))b", r"(a)\1", "(", huge] {
        let refused = code(&json!({"properties": {"a": {"pattern": pattern}}}));
        assert!(["SCHEMA_PATTERN", "SCHEMA_KEYWORD"].contains(&refused), "{pattern}: {refused}");
        assert_eq!(code(&json!({"patternProperties": {pattern: true}})), "SCHEMA_PATTERN");
    }
    let slow = schema(json!({"pattern": "^(a+)+$"}));
    assert!(!slow.accepts(&Value::from(format!("{}b", "a".repeat(100_000)))));
    let mut document = json!(1);
    for _ in 0..200 {
        document = json!([document]);
    }
    assert_eq!(&*slow.check(&document)[0].rule, "depth");
}

#[test]
fn malformed_schemas_are_rejected_with_the_position_of_the_error() {
    for (wrong, path) in [
        (json!({"properties": {"a": {"type": "integr"}}}), "/properties/a/type"),
        (json!({"required": "name"}), "/required"),
        (json!({"minimum": "1"}), "/minimum"),
        (json!({"items": []}), "/items"),
        (
            json!({"properties": {"a": {"x-meridian-merge": "deeply"}}}),
            "/properties/a/x-meridian-merge",
        ),
        (json!({"x-meridian-minimum": "1s"}), "x-meridian-minimum"),
        (json!({"format": "go-duration", "x-meridian-maximum": 5}), "x-meridian-maximum"),
        (json!({"anyOf": [{"x-meridian-rules": []}]}), "/anyOf/0/x-meridian-rules"),
        (json!(5), "/"),
    ] {
        let refused = refusal(&wrong);
        assert_eq!(refused.code(), "SCHEMA_KEYWORD", "{wrong}");
        assert!(refused.to_string().contains(path), "{refused}");
    }
    assert!(schema(json!(true)).accepts(&json!(1)));
    assert!(!schema(json!(false)).accepts(&json!(1)));
}

#[test]
fn formats_are_only_enforced_on_request() {
    let plain = schema(json!({"format": "date"}));
    assert!(plain.accepts(&json!("yesterday")));
    let asserting = schema(json!({"format": "date", "x-meridian-formats": "assert"}));
    assert!(!asserting.accepts(&json!("yesterday")) && asserting.accepts(&json!("2026-02-28")));
    let duration = schema(json!({"format": "go-duration", "x-meridian-maximum": "1h"}));
    assert!(
        duration.accepts(&json!("60m"))
            && !duration.accepts(&json!("61m"))
            && !duration.accepts(&json!("1"))
    );
    assert_eq!(&*duration.check(&json!("2h"))[0].rule, "x-meridian-maximum");
}

#[test]
fn defaults_fill_missing_values() {
    let schema = schema(json!({
        "properties": {
            "a": {"type": "integer", "default": 1},
            "b": {"properties": {"c": {"default": [1]}, "d": {"type": "string"}}, "default": {}},
            "list": {"items": {"properties": {"e": {"default": true}}}}
        }
    }));
    let filled = schema.with_defaults(&json!({"a": 5, "list": [{}, {"e": false}]}));
    assert_eq!(filled, json!({"a": 5, "b": {"c": [1]}, "list": [{"e": true}, {"e": false}]}));
    assert_eq!(schema.with_defaults(&json!([])), json!([]));
}

#[test]
fn the_number_of_defaults_is_limited() {
    let schema = schema(json!({
        "$ref": "#/$defs/n",
        "$defs": {"n": {"properties": {"l": {"$ref": "#/$defs/n", "default": {}}, "r": {"$ref": "#/$defs/n", "default": {}}}}}
    }));
    let filled = schema.with_defaults(&json!({}));
    assert!(serde_json::to_string(&filled).unwrap().len() < 200_000);
}

#[test]
fn invalid_defaults_are_rejected_if_rules_see_them() {
    let field = json!({"a": {"type": "integer", "default": "one"}});
    let documents = schema(json!({"properties": field}));
    assert_eq!(documents.with_defaults(&json!({})), json!({}));
    let rules = json!([{"rule": "self.a > 0", "message": "positive"}]);
    assert_eq!(code(&json!({"properties": field, "x-meridian-rules": rules})), "SCHEMA_DEFAULT");
}

#[test]
fn merge_strategies_are_read_by_path() {
    let schema = schema(json!({
        "properties": {
            "tags": {"type": "array", "x-meridian-merge": "unique"},
            "rules": {"type": "array", "items": {"properties": {"labels": {"x-meridian-merge": "replace"}}}}
        },
        "patternProperties": {"^x-": {"x-meridian-merge": "append"}}
    }));
    assert_eq!(schema.merge_at(["tags"]), Some(Merge::Unique));
    assert_eq!(schema.merge_at(["rules", "3", "labels"]), Some(Merge::Replace));
    assert_eq!(schema.merge_at(["x-mine"]), Some(Merge::Append));
    assert_eq!(schema.merge_at(["rules"]), None);
    assert_eq!(schema.merge_at(["none", "of", "it"]), None);
}

/// Schema keywords with random values: most are invalid, but none may panic or hang.
fn anything() -> impl Strategy<Value = Value> {
    let word = prop::sample::select(vec![
        "$ref",
        "$id",
        "$schema",
        "$anchor",
        "$dynamicRef",
        "$dynamicAnchor",
        "$defs",
        "$vocabulary",
        "type",
        "enum",
        "const",
        "properties",
        "patternProperties",
        "additionalProperties",
        "unevaluatedProperties",
        "items",
        "prefixItems",
        "contains",
        "minContains",
        "allOf",
        "anyOf",
        "oneOf",
        "not",
        "if",
        "then",
        "else",
        "dependentSchemas",
        "dependentRequired",
        "propertyNames",
        "required",
        "minimum",
        "multipleOf",
        "maxLength",
        "maxItems",
        "pattern",
        "format",
        "default",
        "writeOnly",
        "x-meridian-rules",
        "x-meridian-merge",
        "x-meridian-minimum",
        "x-meridian-maximum",
        "x-meridian-sensitive",
        "x-meridian-formats",
        "a",
        "^a",
    ]);
    let text = prop::sample::select(vec![
        "#",
        "#/$defs/a",
        "#a",
        "a",
        "urn:meridian:catalogue:retry",
        "urn:meridian:catalogue:retry#/properties/numRetries",
        "http://[",
        "%%",
        "#/%zz",
        "//",
        "",
        "string",
        "object",
        "integer",
        "^(a|b)+$",
        "(",
        "go-duration",
        "quantity",
        "date",
        "1s",
        "1Gi",
        "self.a > 1",
        "assert",
        "deep",
        "https://json-schema.org/draft/2020-12/schema",
        "\u{0}é",
    ]);
    let leaf = prop_oneof![
        text.prop_map(Value::from),
        any::<bool>().prop_map(Value::from),
        prop_oneof![
            Just(json!(0)),
            Just(json!(-1)),
            Just(json!(1.5)),
            Just(json!(1e308)),
            Just(json!(u64::MAX))
        ],
        Just(Value::Null),
    ];
    leaf.prop_recursive(5, 40, 5, move |inner| {
        let rule = (inner.clone(), inner.clone()).prop_map(|(rule, path)| json!([{"rule": rule, "message": "m", "path": path}]));
        prop_oneof![
            4 => prop::collection::btree_map(word.clone(), inner.clone(), 0..5)
                .prop_map(|fields| Value::Object(fields.into_iter().map(|(k, v)| (k.to_owned(), v)).collect())),
            1 => prop::collection::vec(inner, 0..3).prop_map(Value::from),
            1 => rule.prop_map(|rules| json!({"x-meridian-rules": rules, "properties": {"a": {"default": 1}}})),
        ]
    })
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn schemas_and_documents_cause_no_panic_or_endless_loop(written in anything(), document in anything()) {
        let Ok(made) = Schema::compile(&written, &Resources::none()) else {
            return Ok(());
        };
        let found = made.check(&document);
        prop_assert!(found.len() <= VIOLATIONS_MAX);
        prop_assert_eq!(found.is_empty(), made.accepts(&document));
        // Defaults and narrowing must work for everything that compiles.
        made.with_defaults(&document);
        made.merge_at(["a", "0"]);
        let _ = narrow::narrows(&made, &made);
    }
}

#[test]
fn a_schema_is_shared_between_threads() {
    fn shared<T: Send + Sync>() {}
    shared::<Schema>();
}

#[test]
fn a_document_is_converted_once_for_all_rules() {
    let rules: Vec<_> = (0..20)
        .map(|n| json!({"rule": format!("self.size != {n}"), "message": "another size"}))
        .collect();
    let schema = schema(json!({
        "x-meridian-rules": rules,
        "properties": {"groups": {"items": {
            "x-meridian-rules": [{"rule": "self.size > 1", "message": "too small"}],
            "additionalProperties": {"x-meridian-rules": [{"rule": "self != 7", "message": "not 7"}]}
        }}}
    }));
    let document = json!({"size": 30, "groups": [{"size": 2, "a/b": 7}, {"size": 1}]});
    let mut check = RuleCheck::new(&schema, &document);
    check.visit(&document, None, &check.shape.whole(), Place::Document);
    let found = check.found.iter().map(|violation| (&*violation.path, &*violation.message));
    let found: Vec<_> = found.collect();
    assert_eq!(found, [("/groups/0/a~1b", "not 7"), ("/groups/1", "too small")]);
    assert_eq!(check.conversions, 1);
}

#[test]
fn a_place_in_a_schema_is_known_below_long_names() {
    let name = "n".repeat(5_000);
    let mut fields: serde_json::Map<String, Value> =
        (0..2_000).map(|n| (n.to_string(), json!({}))).collect();
    fields.insert("last/one".into(), json!({"x-meridian-merge": "sideways"}));
    let invalid = refusal(&json!({"properties": {name.clone(): {"properties": fields}}}));
    let place = format!("/properties/{name}/properties/last~1one/x-meridian-merge");
    assert!(invalid.to_string().contains(&place), "{}", invalid.code());
}

#[test]
fn many_objects_with_many_fields_get_their_defaults() {
    let mut fields: serde_json::Map<String, Value> =
        (0..3_000).map(|n| (format!("f{n}"), json!({"type": "integer"}))).collect();
    fields.insert("unit".into(), json!({"default": "ms"}));
    let schema = schema(json!({"items": {"properties": fields}}));
    let filled = schema.with_defaults(&Value::Array(vec![json!({}); 3_000]));
    assert_eq!(filled, Value::Array(vec![json!({"unit": "ms"}); 3_000]));
}

#[test]
fn thousands_of_schemas_below_a_long_name_are_rejected() {
    let fields: serde_json::Map<String, Value> =
        (0..2_000).map(|n| (n.to_string(), json!({}))).collect();
    let found = code(&json!({"properties": {"n".repeat(100_000): {"properties": fields}}}));
    assert_eq!(found, "SCHEMA_TOO_LARGE");
}

#[test]
fn thousands_of_references_can_have_one_anchor() {
    let fields: serde_json::Map<String, Value> =
        (0..3_000).map(|n| (format!("f{n}"), json!({"$ref": "#limit"}))).collect();
    let schema = schema(json!({
        "$defs": {"limit": {"$anchor": "limit", "maximum": 5, "writeOnly": true}},
        "properties": fields
    }));
    let found = schema.check(&json!({"f1": 5, "f2999": 6}));
    let found: Vec<_> = found.iter().map(|found| (&*found.path, &*found.value)).collect();
    assert_eq!(found, [("/f2999", "hidden")]);
}
