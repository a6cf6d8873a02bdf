//! Definitions of other systems with the results that their own SDKs have, from the specifications and tests of these.

use serde_json::{Value, json};

use super::{Import, Options, Source, read};
use meridian_flags::{Context, FlagSet};

fn import(document: &Value) -> Import {
    read(&document.to_string(), &Options::default()).unwrap()
}

/// Imports definitions completely, stores them and reads them again.
fn compile(document: &Value) -> FlagSet {
    let import = import(document);
    let mut notes = import.notes.iter();
    let all_kept = notes.all(|note| note.message.starts_with("different: "));
    assert!(all_kept, "{}", import.notes);
    let stored = json!(import.definitions).to_string();
    FlagSet::compile(&serde_json::from_str(&stored).unwrap()).unwrap()
}

/// The value of a flag; null for the default value in the program.
fn value(set: &FlagSet, flag: &str, context: Value) -> Value {
    let Value::Object(attributes) = context else {
        panic!("a context is an object");
    };
    let context = Context::from_json(attributes).unwrap();
    let found = set.evaluate(flag, &context, 1_800_000_000).unwrap();
    found.value().cloned().unwrap_or_default()
}

fn notes(document: &Value) -> String {
    import(document).notes.to_string()
}

#[test]
fn unleash_includes_the_users_of_its_specification() {
    let rollout = |name: &str, percent: &str, stickiness: &str| {
        json!({
            "name": name, "enabled": true, "strategies": [{
                "name": "flexibleRollout", "constraints": [],
                "parameters": {"rollout": percent, "stickiness": stickiness, "groupId": name},
            }],
        })
    };
    let set = compile(&json!({"version": 1, "features": [
        rollout("Feature.flexibleRollout.100", "100", "default"),
        rollout("Feature.flexibleRollout.10", "10", "default"),
        rollout("Feature.flexibleRollout.userId.55", "55", "userId"),
        rollout("Feature.flexibleRollout.sessionId.42", "42", "sessionId"),
    ]}));
    for (flag, context, expected) in [
        ("Feature.flexibleRollout.100", json!({}), true),
        ("Feature.flexibleRollout.10", json!({"targetingKey": "174"}), true),
        ("Feature.flexibleRollout.10", json!({"targetingKey": "499"}), false),
        ("Feature.flexibleRollout.10", json!({"sessionId": "174"}), true),
        ("Feature.flexibleRollout.10", json!({"sessionId": "499"}), false),
        ("Feature.flexibleRollout.userId.55", json!({"targetingKey": "25"}), true),
        ("Feature.flexibleRollout.userId.55", json!({"sessionId": "25"}), false),
        ("Feature.flexibleRollout.userId.55", json!({}), false),
        ("Feature.flexibleRollout.sessionId.42", json!({"sessionId": "147"}), true),
    ] {
        let shown = format!("{flag} {context}");
        assert_eq!(value(&set, flag, context), json!(expected), "{shown}");
    }
}

#[test]
fn unleash_assigns_the_variants_of_its_sdks() {
    let variant = |name: &str, weight: u32| json!({"name": name, "weight": weight, "payload": {"type": "string", "value": name}});
    let mut chosen = variant("variant1", 33);
    chosen["overrides"] = json!([{"contextName": "userId", "values": ["132", "61"]}]);
    let set = compile(&json!({"features": [
        {"name": "Feature.Variants.C", "enabled": true, "strategies": [],
            "variants": [variant("variant1", 33), variant("variant2", 33), variant("variant3", 33)]},
        {"name": "Feature.Variants.override.D", "enabled": true, "strategies": [],
            "variants": [chosen, variant("variant2", 33), variant("variant3", 34)]},
        {"name": "off", "enabled": false, "strategies": [], "variants": [variant("a", 1)]},
        {"name": "multiple", "enabled": true, "variants": [], "strategies": [{
            "name": "flexibleRollout", "variants": [variant("A", 1), variant("B", 1)],
            "parameters": {"rollout": "100", "stickiness": "default", "groupId": "a"},
        }]},
        {"name": "numbers", "enabled": true, "strategies": [{"name": "default"}], "variants": [
            {"name": "x", "weight": 1, "payload": {"type": "number", "value": "1.2"}},
        ]},
    ]}));
    for (flag, user, expected) in [
        ("Feature.Variants.C", "315", json!("variant2")),
        ("Feature.Variants.C", "320", json!("variant2")),
        ("Feature.Variants.C", "729", json!("variant2")),
        ("Feature.Variants.override.D", "132", json!("variant1")),
        ("Feature.Variants.override.D", "61", json!("variant1")),
        ("Feature.Variants.override.D", "82", json!("variant1")),
        ("off", "0", json!(null)),
        ("multiple", "5", json!("A")),
        ("multiple", "0", json!("B")),
        ("numbers", "0", json!(1.2)),
    ] {
        let found = value(&set, flag, json!({"targetingKey": user}));
        assert_eq!(found, expected, "{flag} {user}");
    }
}

#[test]
fn unleash_constraints_segments_and_dependencies_are_kept() {
    let document = json!({
        "segments": [{"id": 3, "name": "europe", "constraints": [
            {"contextName": "country", "operator": "IN", "values": ["DE", "FR"]},
        ]}],
        "features": [
            {"name": "parent", "enabled": true, "strategies": [{
                "name": "userWithId", "parameters": {"userIds": "ann, bob"},
            }]},
            {"name": "child", "enabled": true, "dependencies": [{"feature": "parent"}], "strategies": [{
                "name": "default", "segments": [3], "constraints": [
                    {"contextName": "age", "operator": "NUM_LT", "value": "18", "inverted": true},
                    {"contextName": "currentTime", "operator": "DATE_AFTER", "value": "2020-01-01T00:00:00Z"},
                ],
            }]},
        ],
    });
    let set = compile(&document);
    let ann = json!({"targetingKey": "ann", "country": "DE", "age": 40});
    assert_eq!(value(&set, "child", ann.clone()), json!(true));
    for (name, other) in
        [("targetingKey", json!("eve")), ("country", json!("US")), ("age", json!(17))]
    {
        let mut changed = ann.clone();
        changed[name] = other;
        assert_eq!(value(&set, "child", changed), json!(false), "{name}");
    }
    let mut unsupported = document;
    unsupported["features"][0]["strategies"][0]["name"] = json!("custom");
    unsupported["features"][1]["owner"] = json!("x");
    let notes = notes(&unsupported);
    for expected in [
        "/features/0/strategies/0/parameters: left out: flag `parent`: the strategy `custom` can not be converted",
        "/features/1: ignored: unknown fields `owner`",
        "/features/1: left out: flag `child`: there is no flag `parent`",
    ] {
        assert!(notes.contains(expected), "{expected}\n{notes}");
    }
}

#[test]
fn growthbook_features_have_the_values_of_its_test_cases() {
    let features = [
        (
            "coverage",
            json!({"defaultValue": 2, "rules": [{"force": 1, "coverage": 0.5, "seed": "feature"}]}),
        ),
        (
            "range",
            json!({"defaultValue": 0, "rules": [
                {"force": 2, "hashVersion": 2, "range": [0.96, 0.97], "seed": "feature"},
            ]}),
        ),
        (
            "bad-version",
            json!({"defaultValue": 2, "rules": [{"force": 1, "coverage": 1.0, "hashVersion": 99}]}),
        ),
        ("feature", json!({"rules": [{"variations": ["a", "b", "c"]}]})),
        (
            "skipped",
            json!({"defaultValue": 0, "rules": [
                {"variations": [0, 1, 2, 3], "coverage": 0.01, "key": "feature"}, {"force": 3},
            ]}),
        ),
        (
            "namespace",
            json!({"defaultValue": 0, "rules": [
                {"variations": [0, 1, 2, 3], "namespace": ["pricing", 0, 0.01]}, {"force": 3},
            ]}),
        ),
        (
            "passthrough",
            json!({"defaultValue": 0, "rules": [
                {"key": "holdout", "variations": [1, 2], "hashVersion": 2, "ranges": [[0, 0.01], [0.01, 1.0]],
                    "meta": [{}, {"passthrough": true}]},
                {"key": "experiment", "variations": [3, 4], "hashVersion": 2, "ranges": [[0, 0.5], [0.5, 1.0]]},
            ]}),
        ),
        (
            "holdout",
            json!({"defaultValue": 0, "rules": [
                {"key": "holdout", "variations": [1, 2], "hashVersion": 2, "ranges": [[0, 0.99], [0.99, 1.0]],
                    "meta": [{}, {"passthrough": true}]},
                {"force": 5},
            ]}),
        ),
        ("my-test", json!({"rules": [{"variations": [0, 1]}]})),
    ];
    let features: serde_json::Map<String, Value> =
        features.into_iter().map(|(name, feature)| (name.to_owned(), feature)).collect();
    let set = compile(&json!({"status": 200, "features": features}));
    for (flag, id, expected) in [
        ("coverage", "3", json!(1)),
        ("coverage", "1", json!(2)),
        ("range", "1", json!(2)),
        ("bad-version", "1", json!(2)),
        ("feature", "123", json!("c")),
        ("feature", "456", json!("a")),
        ("feature", "fds", json!("b")),
        ("skipped", "123", json!(3)),
        ("namespace", "123", json!(3)),
        ("passthrough", "1", json!(3)),
        ("holdout", "1", json!(1)),
        ("my-test", "1", json!(1)),
        ("my-test", "2", json!(0)),
        ("my-test", "3", json!(0)),
        ("my-test", "4", json!(1)),
    ] {
        let found = value(&set, flag, json!({"targetingKey": id}));
        assert_eq!(found, expected, "{flag} {id}");
    }
}

#[test]
fn growthbook_conditions_are_kept() {
    let set = compile(&json!({
        "savedGroups": {"beta": ["ann", "bob"]},
        "features": {
            "child": {"defaultValue": false, "rules": [
                {"parentConditions": [{"id": "parent", "condition": {"value": "green"}, "gate": true}]},
                {"condition": {"$or": [{"id": {"$inGroup": "beta"}}, {"email": {"$regex": "@example\\.com$"}}],
                    "version": {"$vgte": "2.0.0"}, "plan": {"$ne": "free"}}, "force": true},
            ]},
            "parent": {"defaultValue": "red", "rules": [{"condition": {"country": {"$in": ["US", "MX"]}}, "force": "green"}]},
        },
    }));
    let ann = json!({"targetingKey": "ann", "country": "US", "version": "2.1.0"});
    assert_eq!(value(&set, "child", ann.clone()), json!(true));
    for (name, other) in [
        ("targetingKey", json!("eve")),
        ("country", json!("DE")),
        ("version", json!("1.9.9")),
        ("plan", json!("free")),
    ] {
        let mut changed = ann.clone();
        changed[name] = other;
        assert_eq!(value(&set, "child", changed), json!(false), "{name}");
    }
}

fn launch_darkly_flag(fallthrough: &Value) -> Value {
    json!({
        "key": "hashKey", "version": 7, "on": true, "salt": "saltyA", "variations": ["a", "b", "c"], "offVariation": 0,
        "fallthrough": fallthrough,
    })
}

#[test]
fn launchdarkly_assigns_the_users_of_the_tests_of_its_sdks() {
    let weights = json!([
        {"variation": 0, "weight": 40_000}, {"variation": 1, "weight": 20_000}, {"variation": 2, "weight": 40_000},
    ]);
    let flag = launch_darkly_flag(&json!({"rollout": {"variations": weights}}));
    let mut seeded = launch_darkly_flag(&json!({"rollout": {"variations": weights, "seed": 61}}));
    seeded["key"] = json!("seeded");
    let set = compile(&json!({"flags": {"hashKey": flag, "seeded": seeded}, "segments": {}}));
    for (flag, user, expected) in [
        ("hashKey", "userKeyA", "b"),
        ("hashKey", "userKeyB", "c"),
        ("hashKey", "userKeyC", "a"),
        ("seeded", "userKeyA", "a"),
        ("seeded", "userKeyC", "c"),
    ] {
        let found = value(&set, flag, json!({"targetingKey": user}));
        assert_eq!(found, json!(expected), "{flag} {user}");
    }
}

#[test]
fn launchdarkly_rules_segments_and_prerequisites_are_kept() {
    let mut flag = launch_darkly_flag(&json!({"variation": 1}));
    flag["targets"] = json!([{"values": ["ann"], "variation": 2}]);
    flag["rules"] = json!([{"id": "r", "variation": 2, "clauses": [
        {"op": "segmentMatch", "values": ["staff"]},
        {"attribute": "country", "op": "in", "values": ["DE"], "negate": true},
        {"contextKind": "org", "attribute": "/plan/name", "op": "startsWith", "values": ["pro"]},
    ]}]);
    flag["prerequisites"] = json!([{"key": "payment", "variation": 0}]);
    let payment = json!({
        "on": true, "variations": [true, false], "offVariation": 1, "fallthrough": {"variation": 0},
        "rules": [{"variation": 1, "clauses": [{"attribute": "blocked", "op": "in", "values": [true]}]}],
    });
    let document = json!({
        "flags": {"hashKey": flag, "payment": payment},
        "segments": {"staff": {"included": ["bob"], "excluded": [], "rules": [
            {"clauses": [{"attribute": "email", "op": "endsWith", "values": ["@example.com"]}]},
        ]}},
    });
    let set = compile(&document);
    let org = json!({"plan": {"name": "pro-1"}});
    for (context, expected) in [
        (json!({"targetingKey": "ann"}), "c"),
        (json!({"targetingKey": "ann", "blocked": true}), "a"),
        (json!({"targetingKey": "bob", "country": "US", "org": org}), "c"),
        (json!({"targetingKey": "bob", "country": "DE", "org": org}), "b"),
        (json!({"targetingKey": "bob", "org": org}), "b"),
        (
            json!({"targetingKey": "eve", "country": "US", "org": org, "email": "x@example.com"}),
            "c",
        ),
        (json!({"targetingKey": "eve", "country": "US", "org": org}), "b"),
    ] {
        let shown = context.to_string();
        assert_eq!(value(&set, "hashKey", context), json!(expected), "{shown}");
    }
    let mut unknown = document;
    unknown["flags"]["payment"]["rules"][0]["clauses"][0]["op"] = json!("similarTo");
    let notes = notes(&unknown);
    assert!(
        notes.contains("left out: flag `payment`: the operator `similarTo` can not be converted"),
        "{notes}"
    );
    assert!(notes.contains("left out: flag `hashKey`: there is no flag `payment`"), "{notes}");
}

#[test]
fn flags_of_the_rest_api_need_an_environment() {
    let environment = |variation: u32| json!({"on": true, "salt": "s", "rules": [], "fallthrough": {"variation": variation}, "offVariation": 1});
    let document = json!({"items": [{
        "key": "basket", "name": "Basket", "description": "New basket",
        "variations": [{"_id": "1", "value": true}, {"_id": "2", "value": false}],
        "environments": {"prod": environment(1), "test": environment(0)},
    }]});
    assert!(notes(&document).contains("choose one of its environments: `prod`, `test`"));
    let options = Options { environment: Some("test".to_owned()), ..Options::default() };
    let found = read(&document.to_string(), &options).unwrap();
    let flag = &found.definitions.flags["basket"];
    assert_eq!(flag.description.as_deref(), Some("New basket"));
    assert_eq!(flag.default, Some(Some("on".to_owned())));
}

#[test]
fn the_system_is_recognised_by_the_form() {
    let source = |document: Value| Source::of(document.as_object().unwrap());
    assert_eq!(source(json!({"features": []})), Source::Unleash);
    assert_eq!(source(json!({"features": {}})), Source::GrowthBook);
    assert_eq!(
        source(json!({"flags": {"a": launch_darkly_flag(&json!({}))}})),
        Source::LaunchDarkly
    );
    assert_eq!(source(json!({"flags": {"a": {"state": "ENABLED"}}})), Source::Flagd);
    assert_eq!("growthbook".parse(), Ok(Source::GrowthBook));
    assert!("x".parse::<Source>().unwrap_err().contains("flagd, unleash"));
}

#[test]
fn damaged_documents_are_reported() {
    for text in [
        "",
        "[]",
        "{\"features\": [1, {\"name\": 2}], \"segments\": 3}",
        "{\"flags\": {\"a\": {\"fallthrough\": 1, \"variations\": 2}}}",
    ] {
        if let Ok(import) = read(text, &Options::default()) {
            assert!(!import.notes.is_empty(), "{text}");
        }
    }
}

/// A flag of LaunchDarkly that serves `true` to those who match one clause.
fn clause(clause: &Value) -> Value {
    json!({
        "on": true, "variations": [true, false], "offVariation": 1, "fallthrough": {"variation": 1},
        "rules": [{"id": "r", "variation": 0, "clauses": [clause]}],
    })
}

#[test]
fn empty_lists_match_nobody() {
    let launch_darkly = compile(&json!({
        "flags": {
            "in": clause(&json!({"attribute": "country", "op": "in", "values": []})),
            "text": clause(&json!({"attribute": "country", "op": "startsWith", "values": []})),
            "segment": clause(&json!({"op": "segmentMatch", "values": ["pilots"]})),
            "nobody": clause(&json!({"op": "segmentMatch", "values": ["empty"]})),
            "no-segment": clause(&json!({"op": "segmentMatch", "values": []})),
        },
        "segments": {"pilots": {"included": ["kim"]}, "empty": {"included": []}},
    }));
    let constraint = |operator: &str| {
        let constraints = json!([{"contextName": "country", "operator": operator, "values": []}]);
        json!({"name": operator, "enabled": true, "strategies": [{"name": "default", "constraints": constraints}]})
    };
    let unleash = compile(&json!({"features": [
        constraint("IN"), constraint("NOT_IN"), constraint("STR_CONTAINS"),
        {"name": "users", "enabled": true, "strategies": [{"name": "userWithId", "parameters": {"userIds": ""}}]},
    ]}));
    let condition = |condition: Value| json!({"defaultValue": false, "rules": [{"condition": condition, "force": true}]});
    let growthbook = compile(&json!({"savedGroups": {"empty": []}, "features": {
        "in": condition(json!({"country": {"$in": []}})),
        "not-in": condition(json!({"country": {"$nin": []}})),
        "group": condition(json!({"id": {"$inGroup": "empty"}})),
        "not-group": condition(json!({"id": {"$notInGroup": "empty"}})),
    }}));
    for context in [json!({"targetingKey": "ann", "country": "DE"}), json!({})] {
        for (set, flag, expected) in [
            (&launch_darkly, "in", false),
            (&launch_darkly, "text", false),
            (&launch_darkly, "segment", false),
            (&launch_darkly, "nobody", false),
            (&launch_darkly, "no-segment", false),
            (&unleash, "IN", false),
            (&unleash, "NOT_IN", true),
            (&unleash, "STR_CONTAINS", false),
            (&unleash, "users", false),
            (&growthbook, "in", false),
            (&growthbook, "not-in", true),
            (&growthbook, "group", false),
            (&growthbook, "not-group", true),
        ] {
            assert_eq!(value(set, flag, context.clone()), json!(expected), "{flag} {context}");
        }
    }
    assert_eq!(value(&launch_darkly, "segment", json!({"targetingKey": "kim"})), json!(true));
}

#[test]
fn a_context_is_not_anonymous_unless_it_says_so() {
    let on = |values: Value, negate: bool| {
        clause(&json!({"attribute": "anonymous", "op": "in", "values": values, "negate": negate}))
    };
    let set = compile(&json!({"flags": {
        "anonymous": on(json!([true]), false), "known": on(json!([true]), true),
        "false": on(json!([false]), false), "not-false": on(json!([false]), true),
        "both": on(json!([true, false]), false), "neither": on(json!([]), false),
    }}));
    let ida = json!({"targetingKey": "ida"});
    let hidden = json!({"targetingKey": "x", "anonymous": true});
    for (flag, for_ida, for_hidden) in [
        ("anonymous", false, true),
        ("known", true, false),
        ("false", true, false),
        ("not-false", false, true),
        ("both", true, true),
        ("neither", false, false),
    ] {
        assert_eq!(value(&set, flag, ida.clone()), json!(for_ida), "{flag}");
        assert_eq!(value(&set, flag, hidden.clone()), json!(for_hidden), "{flag}");
        assert_eq!(value(&set, flag, json!({"org": {"key": "o"}})), json!(false), "{flag}");
    }
}

#[test]
fn launchdarkly_puts_contexts_without_a_unit_first() {
    let rollout = |member: &str, value: Value| {
        let mut rollout = json!({"variations": [
            {"variation": 0, "weight": 0}, {"variation": 1, "weight": 50_000}, {"variation": 2, "weight": 50_000},
        ]});
        rollout[member] = value;
        launch_darkly_flag(&json!({"rollout": rollout}))
    };
    let mut segment = clause(&json!({"op": "segmentMatch", "values": ["some"]}));
    segment["salt"] = json!("x");
    let set = compile(&json!({
        "flags": {
            "users": rollout("seed", json!(1)), "companies": rollout("bucketBy", json!("company")), "segment": segment,
        },
        "segments": {"some": {"salt": "s", "rules": [{"clauses": [], "weight": 60_000, "bucketBy": "company"}]}},
    }));
    let device = json!({"device": {"key": "k4"}});
    assert_eq!(value(&set, "users", device.clone()), json!("b"));
    for company in [json!(null), json!(true), json!(30.5)] {
        let context = json!({"targetingKey": "ann", "company": company});
        assert_eq!(value(&set, "companies", context.clone()), json!("b"), "{company}");
        assert_eq!(value(&set, "segment", context), json!(true), "{company}");
    }
    let companies = (0..100).map(|n| json!({"targetingKey": "ann", "company": format!("c{n}")}));
    let inside = companies.filter(|context| value(&set, "segment", context.clone()) == json!(true));
    assert!((45..75).contains(&inside.count()));
}

#[test]
fn the_first_matching_target_of_launchdarkly_decides() {
    let mut flag = launch_darkly_flag(&json!({"variation": 0}));
    flag["targets"] = json!([{"values": ["ann"], "variation": 1}]);
    flag["contextTargets"] = json!([
        {"contextKind": "org", "values": ["acme"], "variation": 2},
        {"contextKind": "user", "values": [], "variation": 1},
    ]);
    let mut users_first = flag.clone();
    users_first["contextTargets"].as_array_mut().unwrap().reverse();
    let set = compile(&json!({"flags": {"orgs": flag, "users": users_first}}));
    let both = json!({"targetingKey": "ann", "org": {"key": "acme"}});
    assert_eq!(value(&set, "orgs", both.clone()), json!("c"));
    assert_eq!(value(&set, "users", both), json!("b"));
    assert_eq!(value(&set, "orgs", json!({"targetingKey": "ann"})), json!("b"));
}

#[test]
fn conditions_with_numbers_that_equal_others_are_left_out() {
    let flag = |id: u64| {
        json!({
            "on": true, "variations": [true, false], "offVariation": 1, "fallthrough": {"variation": 0},
            "rules": [{"variation": 1, "clauses": [{"attribute": "id", "op": "in", "values": [id]}]}],
        })
    };
    let document = json!({"flags": {"small": flag(7), "large": flag(1_234_567_890_123_456_789)}});
    let import = import(&document);
    assert!(import.definitions.flags.keys().eq(["small"]));
    let notes = import.notes.to_string();
    assert!(notes.contains("left out: flag `large`: 1234567890123456789 is above"), "{notes}");
}

#[test]
fn incomplete_answers_of_the_rest_api_are_reported() {
    let flag = |rules: Value| {
        let mut environment =
            json!({"on": true, "fallthrough": {"variation": 0}, "offVariation": 1});
        environment.as_object_mut().unwrap().extend(rules.as_object().unwrap().clone());
        json!({"key": "one", "variations": [{"value": true}, {"value": false}], "environments": {"prod": environment}})
    };
    let first_page = notes(&json!({"totalCount": 300, "items": [flag(json!({"rules": []}))]}));
    assert!(first_page.contains("the file has 1 of 300 flags"), "{first_page}");
    let summary = notes(&json!({"items": [flag(json!({}))]}));
    assert!(summary.contains("left out: flag `one`: the environment has no `rules`"), "{summary}");
}

#[test]
fn unleash_distinguishes_the_units_of_rollouts_and_variants() {
    let variant = |name: &str, stickiness: &str| json!({"name": name, "weight": 500, "stickiness": stickiness});
    let strategy = |rollout: &str, stickiness: &str, variants: Value| {
        json!([{
            "name": "flexibleRollout", "variants": variants,
            "parameters": {"rollout": rollout, "stickiness": stickiness, "groupId": "g"},
        }])
    };
    let document = json!({"features": [
        {"name": "one", "enabled": true, "strategies": strategy("40", "userId", json!([variant("text", "sessionId")]))},
        {"name": "own", "enabled": true, "strategies": strategy("100", "sessionId", json!([])),
            "variants": [variant("a", "default"), variant("b", "default")]},
        {"name": "both", "enabled": true, "strategies": strategy("40", "sessionId", json!([])),
            "variants": [variant("a", "default"), variant("b", "default")]},
    ]});
    let import = import(&document);
    let rules = |flag: &str| json!(import.definitions.flags[flag].rules);
    assert_eq!(
        rules("one"),
        json!([{"name": "flexibleRollout-1", "percent": 40, "seed": "g", "serve": "text"}])
    );
    let own = rules("own");
    let units: Vec<Option<&str>> =
        own.as_array().unwrap().iter().map(|rule| rule["by"].as_str()).collect();
    assert_eq!(units, [None, Some("sessionId"), Some("remoteAddress"), None]);
    assert!(!import.definitions.flags.contains_key("both"));
    assert!(
        import.notes.to_string().contains("left out: flag `both`: the percentage and the variants")
    );
}

#[test]
fn a_feature_of_unleash_can_be_on_without_a_variant() {
    let tier = |value: &str| json!([{"contextName": "tier", "operator": "IN", "values": [value]}]);
    let child = |name: &str, dependency: Value| {
        json!({
            "name": name, "enabled": true, "strategies": [{"name": "default"}], "dependencies": [dependency],
        })
    };
    let document = json!({"features": [
        {"name": "parent", "enabled": true, "strategies": [
            {"name": "default", "constraints": tier("gold")},
            {"name": "default", "constraints": tier("free"), "variants": [{"name": "v", "weight": 1000}]},
        ]},
        child("child", json!({"feature": "parent"})),
        child("opposite", json!({"feature": "parent", "enabled": false})),
        child("grandchild", json!({"feature": "child"})),
    ]});
    let found = import(&document);
    let set = FlagSet::compile(&found.definitions).unwrap();
    for (tier, expected) in [("gold", true), ("free", true), ("none", false)] {
        let context = json!({"targetingKey": "ida", "tier": tier});
        assert_eq!(value(&set, "child", context.clone()), json!(expected), "{tier}");
        assert_eq!(value(&set, "opposite", context), json!(!expected), "{tier}");
    }
    let notes = found.notes.to_string();
    assert!(notes.contains("left out: flag `grandchild`: the required feature `child`"), "{notes}");
}

#[test]
fn growthbook_covers_a_share_of_those_with_the_attribute() {
    let feature = |coverage: f64| json!({"defaultValue": false, "rules": [{"force": true, "coverage": coverage}]});
    let set = compile(
        &json!({"features": {"new-basket": feature(0.1), "nobody": feature(0.0), "all": feature(1.0)}}),
    );
    // Its place is 0.1.
    let user = json!({"targetingKey": "user-4730"});
    assert_eq!(value(&set, "new-basket", user.clone()), json!(false));
    assert_eq!(value(&set, "nobody", user.clone()), json!(false));
    assert_eq!(value(&set, "all", user), json!(true));
    assert_eq!(value(&set, "all", json!({})), json!(false));
    let sticky = notes(&json!({"features": {"fb": {"defaultValue": "x", "rules": [
        {"key": "e", "variations": ["a", "b"], "hashAttribute": "id", "fallbackAttribute": "device"},
    ]}}}));
    assert!(sticky.contains("different: flag `fb`: sticky buckets"), "{sticky}");
}

#[test]
fn every_flag_that_is_left_out_is_listed() {
    let features = (0..200).map(
        |n| json!({"name": format!("f{n}"), "enabled": true, "strategies": [{"name": "custom"}]}),
    );
    let found = import(&json!({"features": features.collect::<Vec<_>>()}));
    assert_eq!((found.notes.iter().count(), found.notes.omitted()), (200, 0));
}

#[test]
fn names_with_dots_and_numbers_in_contexts_match_as_in_unleash() {
    let on = |name: &str, values: Value| {
        json!({"name": name, "enabled": true, "strategies": [{
            "name": "default", "constraints": [{"contextName": name, "operator": "IN", "values": values}],
        }]})
    };
    let set = compile(
        &json!({"features": [on("app.plan", json!(["pro"])), on("age", json!(["42", "1.50"])), on("beta", json!(["true"]))]}),
    );
    for (flag, context, expected) in [
        ("app.plan", json!({"app.plan": "pro"}), true),
        ("app.plan", json!({"app.plan": "free", "app": {"plan": "pro"}}), false),
        ("age", json!({"age": 42}), true),
        ("age", json!({"age": "42"}), true),
        ("age", json!({"age": 1.5}), false),
        ("beta", json!({"beta": true}), true),
        ("beta", json!({"beta": false}), false),
    ] {
        assert_eq!(value(&set, flag, context.clone()), json!(expected), "{flag} {context}");
    }
}

#[test]
fn features_of_growthbook_that_compare_versions_are_listed() {
    for (condition, is_listed) in [
        (json!({"version": {"$vgt": "2.0.0"}}), true),
        (json!({"$or": [{"a": 1}, {"$not": {"version": {"$not": {"$vlt": "2.0.0"}}}}]}), true),
        (json!({"version": {"$gt": 2}, "value": "$vgt"}), false),
    ] {
        let rule = json!({"force": true, "condition": condition});
        let found = notes(&json!({"features": {"f": {"defaultValue": false, "rules": [rule]}}}));
        let expected = "different: flag `f`: versions in the context";
        assert_eq!(found.contains(expected), is_listed, "{found}");
    }
}

/// A flag of LaunchDarkly that is true if a clause holds.
fn with_clause(clause: &Value) -> Value {
    json!({"flags": {"f": {"on": true, "variations": [true, false], "fallthrough": {"variation": 1},
        "rules": [{"variation": 0, "clauses": [clause]}]}}})
}

#[test]
fn conditions_hold_if_one_element_of_a_list_matches() {
    let growthbook = |condition: Value| {
        let rule = json!({"condition": condition, "force": true});
        json!({"features": {"f": {"defaultValue": false, "rules": [rule]}}, "savedGroups": {"g": ["blocked"]}})
    };
    for document in [
        with_clause(
            &json!({"attribute": "groups", "op": "in", "values": ["blocked"], "negate": true}),
        ),
        with_clause(
            &json!({"attribute": "groups", "op": "contains", "values": ["lock"], "negate": true}),
        ),
        growthbook(json!({"groups": {"$nin": ["blocked"]}})),
        growthbook(json!({"groups": {"$notInGroup": "g"}})),
    ] {
        let set = compile(&document);
        for (groups, expected) in [
            (json!(["staff", "blocked"]), false),
            (json!("blocked"), false),
            (json!(["staff"]), true),
            (json!([["blocked"]]), true),
            (json!([]), true),
        ] {
            let context = json!({"targetingKey": "kim", "groups": groups});
            assert_eq!(value(&set, "f", context), json!(expected), "{document}: {groups}");
        }
    }
}

#[test]
fn times_of_launchdarkly_are_texts_or_milliseconds() {
    for bound in [json!("2026-01-01T01:00:00.5+01:00"), json!(1_767_225_600_500_i64)] {
        let clause = json!({"attribute": "since", "op": "after", "values": ["never", bound]});
        let set = compile(&with_clause(&clause));
        for (since, expected) in [
            (json!("2026-01-01T00:00:00.501Z"), true),
            (json!("2026-01-01T00:00:00.500Z"), false),
            (json!(1_767_225_600_501_i64), true),
            (json!([0, "2027-01-01T00:00:00Z"]), true),
            (json!("2027-01-01"), false),
        ] {
            let context = json!({"targetingKey": "kim", "since": since});
            assert_eq!(value(&set, "f", context), json!(expected), "{bound}: {since}");
        }
    }
}

#[test]
fn numbers_of_unleash_can_be_texts() {
    let constraint = json!({"contextName": "age", "operator": "NUM_GTE", "value": "12"});
    let set = compile(&json!({"features": [{"name": "f", "enabled": true,
        "strategies": [{"name": "default", "constraints": [constraint]}]}]}));
    for (age, expected) in
        [(json!("12"), true), (json!(12.5), true), (json!("9"), false), (json!("inf"), false)]
    {
        assert_eq!(value(&set, "f", json!({"age": age})), json!(expected), "{age}");
    }
}

#[test]
fn a_negative_variation_is_named() {
    let mut document = with_clause(&json!({"attribute": "a", "op": "in", "values": [1]}));
    document["flags"]["f"]["fallthrough"]["variation"] = json!(-1);
    assert!(notes(&document).contains("there is no variation -1"));
}

#[test]
fn a_page_of_launchdarkly_refers_to_the_segments_and_flags_of_earlier_pages() {
    let flag = |key: &str, mut environment: Value| {
        environment["on"] = json!(true);
        environment["fallthrough"] = json!({"variation": 1});
        let variations = json!([{"value": true}, {"value": false}]);
        json!({"key": key, "variations": variations, "environments": {"prod": environment}})
    };
    let vips = json!({"key": "vips", "included": ["ann"], "rules": []});
    let existing =
        import(&json!({"items": [vips, flag("base", json!({"rules": []}))]})).definitions;
    assert!(existing.segments["vips"].include.contains("ann"));

    let clause = json!({"attribute": "segmentMatch", "op": "segmentMatch", "values": ["vips"]});
    let environment = json!({
        "rules": [{"clauses": [clause], "variation": 0}],
        "prerequisites": [{"key": "base", "variation": 1}],
    });
    let page = json!({"items": [flag("pay", environment)]});
    assert!(import(&page).definitions.flags.is_empty());

    let options = Options { existing, ..Options::default() };
    let mut all = read(&page.to_string(), &options).unwrap().definitions;
    assert_eq!((all.flags.len(), all.segments.len()), (1, 0));
    all.flags.extend(options.existing.flags);
    all.segments.extend(options.existing.segments);
    let set = FlagSet::compile(&all).unwrap();
    assert_eq!(value(&set, "pay", json!({"targetingKey": "ann"})), true);
    assert_eq!(value(&set, "pay", json!({"targetingKey": "bob"})), false);
}

#[test]
fn short_forms_and_descriptions_are_kept() {
    let set = compile(&json!({"flagValues": {"colour": "red"}}));
    assert_eq!(value(&set, "colour", json!({})), "red");

    let flag = json!({"description": "why", "state": "ENABLED", "variants": {"on": true}});
    let found = import(&json!({"flags": {"pay": flag}}));
    assert_eq!(found.definitions.flags["pay"].description.as_deref(), Some("why"));
    assert!(read("[]", &Options::default()).unwrap_err().message.contains("Flagsmith"));
}

#[test]
fn a_variant_of_unleash_can_have_two_overrides_for_one_field() {
    let overrides = ["ann", "bob"].map(|user| json!({"contextName": "userId", "values": [user]}));
    let variants =
        json!([{"name": "a", "weight": 1000}, {"name": "b", "weight": 0, "overrides": overrides}]);
    let set = compile(&json!({"features": [{"name": "f", "enabled": true, "variants": variants}]}));
    for (user, variant) in [("ann", "b"), ("bob", "b"), ("eve", "a")] {
        assert_eq!(value(&set, "f", json!({"targetingKey": user})), variant);
    }
}
