//! Expressions with their results. Agreement with an independent engine is tested in `tests/generated/agreement.rs`.

use serde_json::{Value, json};

use super::*;
use crate::{Context, Hashing};

fn evaluate(expression: &Value, context: Value) -> Result<Value, LogicError> {
    let Value::Object(context) = context else {
        panic!("a context is an object");
    };
    let mut problems = Problems::default();
    let parsed = Expression::parse(expression, Dialect::Flagd, &Location::ROOT, &mut problems);
    let parsed = parsed.unwrap_or_else(|| panic!("{problems}"));
    let environment = Environment {
        context: &Context::from_json(context).unwrap(),
        flag: "flag",
        hashing: Hashing::FractionalV3,
        now_s: 1_000,
        budget: &Budget::default(),
    };
    parsed.evaluate(&environment).map(std::borrow::Cow::into_owned)
}

#[test]
fn operators_have_the_results_of_json_logic() {
    let context = json!({
        "age": 17, "name": "ann", "tags": ["a", "b"], "user": {"city": "Bern", "scores": [3, 4]}, "none": null,
        "targetingKey": "user-1",
    });
    for (expression, expected) in [
        (json!({"var": "user.city"}), json!("Bern")),
        (json!({"var": "user.scores.1"}), json!(4)),
        (json!({"var": ["missing", "x"]}), json!("x")),
        (json!({"var": "$flagd.flagKey"}), json!("flag")),
        (json!({"var": "$flagd.timestamp"}), json!(1_000)),
        (json!({"if": [false, 1, {"<": [{"var": "age"}, 18]}, 2, 3]}), json!(2)),
        (json!({"if": ["on"]}), json!("on")),
        (json!({"and": [1, 0, 2]}), json!(0)),
        (json!({"or": [0, "", "x", 1]}), json!("x")),
        (json!({"==": [1, "1"]}), json!(true)),
        (json!({"===": [1, "1"]}), json!(false)),
        (json!({"===": [1, 1.0]}), json!(true)),
        (json!({"==": [null, 0]}), json!(false)),
        (json!({"<=": [1, {"var": "age"}, 17]}), json!(true)),
        (json!({"<": ["abc", 5]}), json!(false)),
        (json!({"+": [1, "2", 0.5]}), json!(3.5)),
        (json!({"-": 2}), json!(-2)),
        (json!({"%": [7, 4]}), json!(3)),
        (json!({"max": [1, 3, 2]}), json!(3)),
        (json!({"cat": ["a", 1.0, true]}), json!("a1true")),
        (json!({"substr": ["jsonlogic", -5, 2]}), json!("lo")),
        (json!({"substr": ["jsonlogic", 1, -5]}), json!("son")),
        (json!({"in": ["b", {"var": "tags"}]}), json!(true)),
        (json!({"in": ["nn", {"var": "name"}]}), json!(true)),
        (json!({"merge": [1, [2, 3]]}), json!([1, 2, 3])),
        (json!({"missing": ["name", "none", "x"]}), json!(["none", "x"])),
        (json!({"missing_some": [1, ["name", "x"]]}), json!([])),
        (json!({"map": [{"var": "user.scores"}, {"*": [{"var": ""}, 2]}]}), json!([6, 8])),
        (json!({"filter": [{"var": "tags"}, {"==": [{"var": ""}, "b"]}]}), json!(["b"])),
        (
            json!({"reduce": [
                {"var": "user.scores"},
                {"+": [{"var": "current"}, {"var": "accumulator"}]},
                1,
            ]}),
            json!(8),
        ),
        (json!({"all": [[], true]}), json!(false)),
        (json!({"none": [[1, 2], {">": [{"var": ""}, 2]}]}), json!(true)),
        (json!({"some": [[1, 2], {">": [{"var": ""}, 1]}]}), json!(true)),
        (json!({"sem_ver": ["v1.5", "^", "1"]}), json!(true)),
        (json!({"sem_ver": [1.2, ">", "1.1"]}), json!(true)),
        (json!({"sem_ver": ["latest", "=", "1"]}), json!(null)),
        (json!({"sem_ver": ["1", "=="]}), json!(null)),
        (json!({"starts_with": [1, "1"]}), json!(null)),
        (json!({"ends_with": ["abc", "bc"]}), json!(true)),
        (json!({"fractional": [["a", 1]]}), json!("a")),
        (json!({"fractional": [{"var": "none"}, ["a", 1]]}), json!(null)),
        (json!({"fractional": ["x", ["a", -5], ["b", 1]]}), json!("b")),
        (json!({"fractional": ["x", ["a", 0]]}), json!(null)),
        (json!({"fractional": ["x", ["a", 0.5]]}), json!(null)),
        (json!({"two": 1, "members": 2}), json!({"two": 1, "members": 2})),
    ] {
        assert_eq!(evaluate(&expression, context.clone()), Ok(expected), "{expression}");
    }
}

#[test]
fn the_cost_of_an_expression_is_limited() {
    let list: Vec<u32> = (0..200).collect();
    let nested = json!({"map": [list, {"map": [list, 1]}]});
    assert_eq!(evaluate(&nested, json!({})), Err(LogicError::TooManyOperations));
    let doubled = json!({"reduce": [
        (0..100).collect::<Vec<u32>>(),
        {"cat": [{"var": "accumulator"}, {"var": "accumulator"}]},
        "x",
    ]});
    assert_eq!(evaluate(&doubled, json!({})), Err(LogicError::TextTooLong));
    let mut deep = json!(1);
    for _ in 0..100 {
        deep = json!({"!": [deep]});
    }
    assert!(!Expression::is_valid(&deep, Dialect::Flagd));
}

#[test]
fn errors_are_reported_and_not_converted() {
    assert_eq!(evaluate(&json!({"+": ["x", 1]}), json!({})), Err(LogicError::NotANumber));
    assert_eq!(evaluate(&json!({"/": [1, 0]}), json!({})), Err(LogicError::NotANumber));
    assert_eq!(evaluate(&json!({"$invalid": {"foo": 1}}), json!({})), Err(LogicError::Invalid));
    let mut problems = Problems::default();
    let unknown = json!({"if": [{"equals": [1, 1]}, "on"]});
    assert!(Expression::parse(&unknown, Dialect::Flagd, &Location::ROOT, &mut problems).is_none());
    let problem = problems.iter().next().unwrap();
    assert_eq!(problem.pointer, "/if/0/equals");
}
