//! A change costs its size: resolved documents and rows that are read, in companies of two sizes. The shortcuts lose no effect.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;

use meridian_domain::change::impact::impact;
use meridian_domain::txn::Txn;
use proptest::prelude::*;

use super::*;

const SHARED: &str = "platform/endpoints@defaults";

/// Each application refers to one shared value, and has one earlier change.
fn company(applications: usize, previews: usize) -> ConfigFixture {
    let mut fixture = ConfigFixture::with_keys();
    let mut edits = vec![application("platform"), content(SHARED, r#"{"used":1,"unused":1}"#)];
    edits.extend((0..previews).map(|n| environment(&format!("preview-{n}"), "dev", 0)));
    fixture.commit("ann", edits).unwrap();
    for n in 0..applications {
        let edits = vec![
            application(&format!("a{n}-app")),
            content(
                &format!("a{n}-app/db@defaults"),
                r#"{"url":"${ref:platform/endpoints#/used}"}"#,
            ),
            content(&format!("a{n}-app/db@environment/prod"), r#"{"pool":5}"#),
        ];
        fixture.commit("ann", edits).unwrap();
    }
    fixture
}

fn resolved(fixture: &ConfigFixture, edit: Edit) -> usize {
    let reader = RowReader::of(&fixture.tenant);
    let mut draft = Draft::over(&reader);
    let by = WriteStamp { revision: 0, author: "ann".into(), at_ms: 1, change: change_id("c") };
    apply_edits(&mut draft, &[edit], &by).unwrap();
    impact(&draft, &|_| true).unwrap().resolved
}

/// The rows that a request reads when it is repeated. The first one builds the indexes.
fn rows_read<T>(fixture: &ConfigFixture, request: impl Fn() -> T) -> usize {
    request();
    fixture.tenant.rows_read.store(0, Ordering::Relaxed);
    request();
    fixture.tenant.rows_read.load(Ordering::Relaxed)
}

/// The changes in the timeline of a document, latest first, without the one that has created the sample data.
fn history_of(fixture: &ConfigFixture, name: &str, environment: &str) -> Vec<ChangeId> {
    let Layer { application, document, .. } = layer(&format!("{name}@defaults"));
    let environment = target(environment, "").environment;
    let query = query::Timeline {
        application,
        document: Some(document),
        environment,
        limit: 100,
        since_ms: NOW_MS + 1_001,
        ..Default::default()
    };
    let page = fixture.read(&query).unwrap();
    assert_eq!(page.next, 0);
    page.entries.into_iter().map(|entry| entry.past.change).collect()
}

#[test]
fn only_documents_that_can_differ_are_resolved() {
    for (applications, previews) in [(4, 0), (40, 0), (4, 45)] {
        let fixture = company(applications, previews);
        assert_eq!(resolved(&fixture, path(SHARED, "/unused", "2")), 1);
        assert_eq!(
            resolved(&fixture, path("platform/endpoints@environment/prod", "/unused", "2")),
            1
        );
        assert_eq!(resolved(&fixture, path(SHARED, "/used", "2")), 1 + 2 * applications);
        assert_eq!(resolved(&fixture, path("a1-app/db@defaults", "/n", "2")), 2);
        assert_eq!(resolved(&fixture, environment("new", "dev", 0)), 0);
    }
}

#[test]
fn requests_read_as_many_rows_in_a_tenfold_company() {
    let [usual, tenfold] = [4, 40].map(|applications| {
        let mut fixture = company(applications, 0);
        fixture.put_secret("shop/db", 1).unwrap();
        fixture
            .commit("ann", vec![path("a1-app/db@defaults", "/password", r#""${secret:shop/db}""#)])
            .unwrap();
        fixture.commit("ann", vec![path(SHARED, "/used", "2")]).unwrap();
        fixture.tenant.compacted = fixture.tenant.revision;
        let deletion = Edit::RemoveEnvironment { name: Environment::new("dev").unwrap() };
        [
            rows_read(&fixture, || resolved(&fixture, path(SHARED, "/unused", "2"))),
            rows_read(&fixture, || resolved(&fixture, environment("new", "dev", 0))),
            rows_read(&fixture, || resolved(&fixture, deletion.clone())),
            rows_read(&fixture, || assert_eq!(history_of(&fixture, "a1-app/db", "").len(), 3)),
        ]
    });
    assert_eq!(usual, tenfold);
}

#[test]
fn a_waiting_change_keeps_its_effect_until_an_input_changes() {
    let mut fixture = company(20, 0);
    let set = fixture.set(vec![path(SHARED, "/used", "2")]);
    fixture.operation("ann", ChangeOperation::Propose(set.clone())).unwrap();
    let mut last = fixture.plan(&set.id).effects;

    // Each edit, whether the effect is computed again after it, and how many further documents change.
    let removal = Edit::RemoveContent { layer: layer("a2-app/db@environment/prod"), base: None };
    for (edit, is_new, more) in [
        (path("shop/limits@defaults", "/max", "9"), false, 0),
        (path("a2-app/db@environment/prod", "/url", "7"), true, -2),
        (removal, true, 2),
        (content("pay/db@environment/dev", r#"{"all":"${ref:platform/endpoints#}"}"#), true, 1),
        (environment("qa", "base", 0), true, 21),
    ] {
        fixture.commit("bob", vec![edit.clone()]).unwrap();
        let effects = fixture.plan(&set.id).effects;
        let [old, new] =
            [&last, &effects].map(|it| it[0].after.as_ref().map(std::sync::Arc::as_ptr));
        assert_eq!(
            (old != new, effects.len()),
            (is_new, last.len().saturating_add_signed(more)),
            "{edit:?}"
        );
        last = effects;
    }
}

#[test]
fn a_plan_is_outdated_when_its_value_gets_a_reference() {
    // The second plan of a used value has the kept effect.
    for (edited, plans) in [("/unused", 1), ("/used", 2)] {
        let mut fixture = company(20, 0);
        let planned = (0..plans)
            .map(|_| fixture.planned(vec![path(SHARED, edited, "2")]).unwrap())
            .collect::<Vec<_>>()
            .pop()
            .unwrap();
        let reference = format!(r#""${{ref:platform/endpoints#{edited}}}""#);
        fixture.commit("bob", vec![path("a1-app/db@defaults", "/more", &reference)]).unwrap();
        assert!(!fixture.tenant.apply(&Txn { failure: vec![], ..planned }), "{edited}");
    }
}

#[test]
fn previews_do_not_block_a_shared_change() {
    let mut fixture = company(0, 48);
    let flags = r#"{"flags":{"maintenance":{"variants":{"on":true,"off":false},"default":"on","off":"off"}}}"#;
    fixture.commit("ann", vec![content("*/flags@defaults", flags)]).unwrap();
    fixture.commit("ann", (0..400).map(|n| application(&format!("a{n}"))).collect()).unwrap();
    fixture.protect(1);

    fixture
        .break_glass("ann", vec![path("*/flags@defaults", "/flags/maintenance/killed", "true")])
        .unwrap();
    fixture.break_glass("ann", vec![path("*/logging@defaults", "/level", r#""warn""#)]).unwrap();
    assert!(fixture.get("a399/flags", "preview-47").unwrap().contains(r#""killed":true"#));
}

#[test]
fn a_child_with_its_own_secret_does_not_share_the_document_of_its_parent() {
    let mut fixture = company(0, 2);
    fixture.put_secret("shop/db@dev", 1).unwrap();
    fixture.put_secret("shop/db@preview-1", 2).unwrap();
    let reference = |at| path(at, "/password", r#""${secret:shop/db}""#);
    assert_eq!(resolved(&fixture, reference("shop/db@environment/dev")), 2);

    let set = fixture.set(vec![reference("shop/db@environment/base")]);
    let broken = fixture.read(&query::DryRun { set }).unwrap().violations;
    let broken: Vec<&str> = broken.iter().map(|it| &*it.target).collect();
    assert_eq!(broken, ["environment base", "environment prod", "environment prod-eu"]);
}

const DOCUMENTS: [&str; 4] = ["shop/x", "shop/y", "pay/x", "pay/y"];

fn any_edit() -> impl Strategy<Value = Edit> {
    let one_of = |all: &'static [&'static str]| prop::sample::select(all);
    let document = one_of(&["shop/x", "shop/y", "pay/x", "pay/y", "*/y"]);
    let place = one_of(&[
        "defaults",
        "defaults",
        "environment/base",
        "environment/prod",
        "environment/prod-eu",
    ]);
    let value = one_of(&[
        "1",
        "2",
        "null",
        r#"{"c":3}"#,
        r#""${ref:shop/x#/a}""#,
        r#""${ref:pay/y#/b/c}""#,
        r#""${ref:x#/b}""#,
        r#""${ref:#/a}""#,
        r#""${ref:pay/x#}""#,
    ]);
    prop_oneof![
    9 => (document, place, one_of(&["/a", "/b", "/b/c", "/d"]), value).prop_map(|(document, place, at, value)| path(&format!("{document}@{place}"), at, value)),
    1 => one_of(&["base", "prod", "dev"]).prop_map(|parent| environment("prod-eu", parent, 0)),
    ]
}

/// Every effective document. An accepted change must have broken none.
fn everything(fixture: &ConfigFixture) -> BTreeMap<(String, Target), String> {
    let all = DOCUMENTS
        .iter()
        .flat_map(|name| ["", "base", "dev", "prod", "prod-eu"].map(|it| (name, it)));
    all.map(|(name, place)| {
        ((name.to_string(), target(place, "")), fixture.get(name, place).unwrap())
    })
    .collect()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(8))]

    #[test]
    fn plans_and_the_compacted_history_have_what_resolving_everything_finds(edits in prop::collection::vec(any_edit(), 30)) {
        check_effects(edits);
    }
}

fn check_effects(edits: Vec<Edit>) {
    let mut fixture = ConfigFixture::with_sample_data();
    fixture.tenant.level = meridian_domain::level::NEWEST;
    let first =
        DOCUMENTS.map(|name| content(&format!("{name}@defaults"), r#"{"a":0,"b":{"c":0}}"#));
    fixture.commit("ann", first.into()).unwrap();
    let reached = |plan: ChangePreview| -> BTreeSet<_> {
        let all = plan
            .effects
            .into_iter()
            .map(|it| (format!("{}/{}", it.application, it.document), it.target));
        all.filter(|(name, _)| DOCUMENTS.contains(&name.as_str())).collect()
    };

    let (mut before, mut applied) = (everything(&fixture), vec![]);
    for edit in edits {
        let set = fixture.set(vec![edit.clone()]);
        let plan = fixture.read(&query::DryRun { set });
        let Ok(change) = fixture.commit("ann", vec![edit]) else { continue };
        let (after, planned) = (everything(&fixture), reached(plan.unwrap()));
        // A plan also has documents of which only the order changes.
        assert!(after.keys().all(|name| before[name] == after[name] || planned.contains(name)));
        applied.extend((!planned.is_empty()).then_some((change, planned)));
        before = after;
    }

    fixture.tenant.compacted = fixture.tenant.revision;
    let timelines = DOCUMENTS.map(|name| (name, history_of(&fixture, name, "prod-eu")));
    for (change, planned) in applied {
        for (name, timeline) in &timelines {
            assert!(
                timeline.contains(&change)
                    || !planned.contains(&(name.to_string(), target("prod-eu", ""))),
                "{name} {change}"
            );
        }
        assert_eq!(reached(fixture.read(&query::AppliedEffect { change }).unwrap()), planned);
    }
}
