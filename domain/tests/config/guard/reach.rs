//! What a write reaches besides the documents that it edits.

use meridian_domain::access::Principal;
use meridian_domain::change::plan::dry_run;
use meridian_domain::config::query::Written;
use meridian_domain::secret::write::served_environments;

use crate::{ConfigFixture, Edit, Environment, RetentionState, code, content, environment};

#[test]
fn only_a_shorter_history_needs_the_approvals_of_all_environments() {
    let keep = |changes, age_ms| Edit::KeepHistory { state: RetentionState { changes, age_ms } };
    let cases = [
        (99, 5_000, "APPROVAL_NEEDED"),
        (100, 4_999, "APPROVAL_NEEDED"),
        (101, 5_000, "accepted"),
        (100, 5_001, "accepted"),
        (0, 5_000, "accepted"),
    ];
    for (changes, age_ms, expected) in cases {
        let mut fixture = ConfigFixture::guarded();
        fixture.break_glass("ann", vec![keep(100, 5_000)]).unwrap();

        let outcome = fixture.commit("ann", vec![keep(changes, age_ms)]);
        assert_eq!(code(outcome), expected, "{changes} changes, {age_ms} ms");
    }
}

#[test]
fn a_secret_serves_the_environments_without_a_nearer_value() {
    let mut fixture = ConfigFixture::with_keys();
    fixture.put_secret("shop/db@prod", 1).unwrap();

    let cases: [(_, &[&str]); 3] = [
        ("shop/db", &["base", "dev"]),
        ("shop/db@prod", &["prod", "prod-eu"]),
        ("shop/db@prod-eu", &["prod-eu"]),
    ];
    for (name, expected) in cases {
        let call = fixture.tenant.call(&Principal::Anonymous);
        let served = served_environments(call, &name.parse().unwrap()).unwrap();
        assert_eq!(Vec::from_iter(served.iter().map(Environment::as_str)), expected, "{name}");
    }
}

#[test]
fn the_plan_of_another_parent_lists_the_secrets_that_get_another_value() {
    let mut fixture = ConfigFixture::with_keys();
    fixture.put_secret("shop/db", 1).unwrap();
    fixture.put_secret("shop/db@prod", 2).unwrap();
    fixture.put_secret("shop/mail", 3).unwrap();

    for (child, parent) in [("dev", "prod"), ("prod-eu", "base")] {
        let set = fixture.set(vec![environment(child, parent, 0)]);
        let plan = dry_run(fixture.tenant.call(&Principal::Anonymous), &set).unwrap();

        let changed = plan.impact.secrets.iter().map(|it| it.name.at(it.environment.clone()));
        let changed = Vec::from_iter(changed.map(|name| name.to_string()));
        assert_eq!(changed, [format!("shop/db@{child}")]);
    }
}

#[test]
fn the_answer_to_a_write_names_the_variable_that_it_has_broken() {
    let mut fixture = ConfigFixture::with_sample_data();
    let edits = vec![content("shop/limits@defaults", r#"{"a":{"b":1},"a_b":2}"#)];
    let change = fixture.commit("ann", edits.clone()).unwrap();

    let (description, _) = fixture.read(&Written::Applied(&change, &edits)).unwrap();
    let hints = Vec::from_iter(description.hints.iter().map(|hint| &hint.text));
    assert!(hints.iter().any(|text| text.contains("`meridian run shop` fails")), "{hints:?}");
}
