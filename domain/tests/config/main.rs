//! Tests configuration through `plan` and `answer`, on a tenant in memory.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::panic,
    reason = "tests"
)]

mod alerts;
mod change_sets;
mod changes;
mod company;
mod concurrent;
mod costs;
mod drift;
mod effect_models;
mod endurance;
mod erasure;
mod experiments;
mod feature_limits;
mod files;
mod forecasts;
mod frozen_ramps;
mod guard;
mod handovers;
mod incidents;
mod large_layers;
mod limits;
mod oracle;
mod outcomes;
mod pending;
mod planned_reverts;
mod raw;
mod reserve;
mod rollbacks;
mod rollout_errors;
mod rollouts;
mod schedule_plans;
mod scheduled_ends;
mod schemas;
mod secrets;
mod segments;
mod trees;

use meridian_domain::access::Principal;
use meridian_domain::answer::answer;
use meridian_domain::change::draft::apply_edits;
use meridian_domain::change::impact::impact_within;
use meridian_domain::change::set::{ChangeSet, Edit, Scope};
use meridian_domain::change::{ChangeOperation, ConfigIntent};
use meridian_domain::config::format::json;
use meridian_domain::config::layer::{Layer, Place, Target};
use meridian_domain::config::name::{Application, ChangeId, Document, Environment, RevisionLabel};
use meridian_domain::config::pointer::Pointer;
use meridian_domain::config::query::{self, ChangePreview, Effective, ExplainedPage, When};
use meridian_domain::config::reader::{Draft, RowReader};
use meridian_domain::config::rejection::ConfigRejection;
use meridian_domain::config::resolve::Resolver;
use meridian_domain::config::row::{
    ApplicationState, EnvironmentState, FreezeState, RetentionState, WriteStamp,
};
use meridian_domain::intent::Intent;
use meridian_domain::query::{Call, Read};
use meridian_domain::rejection::Rejection;
use test_tenant::{NOW_MS, TestTenant};

/// A tenant with generated change ids.
struct ConfigFixture {
    tenant: TestTenant,
    changes: u32,
}

impl ConfigFixture {
    fn new() -> Self {
        Self { tenant: TestTenant::empty(), changes: 0 }
    }

    fn operation(&mut self, user: &str, operation: ChangeOperation) -> Result<(), Rejection> {
        self.tenant.now_ms += 1_000;
        let intent = Intent::feature(ConfigIntent { operation });
        assert!(self.tenant.write(&format!("as:{user}"), intent)?, "the write was stale");
        Ok(())
    }

    fn set(&mut self, edits: Vec<Edit>) -> ChangeSet {
        self.changes += 1;
        ChangeSet::new(change_id(&format!("c{}", self.changes)), edits)
    }

    fn commit(&mut self, user: &str, edits: Vec<Edit>) -> Result<ChangeId, Rejection> {
        let set = self.set(edits);
        let id = set.id.clone();
        self.operation(user, ChangeOperation::Commit(set)).map(|()| id)
    }

    /// Commits without the required approvals.
    fn break_glass(&mut self, user: &str, edits: Vec<Edit>) -> Result<ChangeId, Rejection> {
        let set = ChangeSet { break_glass: true, reason: "test".into(), ..self.set(edits) };
        let id = set.id.clone();
        self.operation(user, ChangeOperation::Commit(set)).map(|()| id)
    }

    fn read<R: Read>(&self, read: &R) -> Result<R::Answer, Rejection> {
        Ok(answer(self.tenant.call(&Principal::Anonymous), read)?.content)
    }

    fn get(&self, path: &str, environment: &str) -> Result<String, Rejection> {
        self.get_at(path, &target(environment, ""), When::Now)
    }

    fn get_at(&self, path: &str, target: &Target, when: When) -> Result<String, Rejection> {
        let (application, document) = path.split_once('/').unwrap();
        let query = Effective {
            application: Application::new(application).unwrap(),
            document: Document::new(document).unwrap(),
            target: target.clone(),
            when,
            explain: false,
            flat_names: false,
        };
        Ok(json::write(&self.read(&query)?.value))
    }

    fn plan(&self, change: &ChangeId) -> ChangePreview {
        let query = query::Waiting { change: change.clone() };
        self.read(&query).unwrap()
    }

    /// Creates two applications, the environments `base` <- `prod` <- `prod-eu` and `base` <- `dev`, and a document
    /// `limits`.
    fn with_sample_data() -> Self {
        let mut fixture = Self::new();
        let edits = vec![
            application("shop"),
            application("pay"),
            environment("base", "", 0),
            environment("dev", "base", 0),
            environment("prod", "base", 0),
            environment("prod-eu", "prod", 0),
            content("*/limits@defaults", r#"{"max":1,"unit":"ms"}"#),
            content("shop/limits@defaults", r#"{"retry":{"times":3,"wait":10}}"#),
            content("shop/limits@environment/prod", r#"{"max":100,"retry":{"wait":50}}"#),
            content("shop/limits@region/eu", r#"{"max":7}"#),
        ];
        fixture.commit("ann", edits).unwrap();
        fixture
    }

    fn protect(&mut self, approvals: u32) {
        let edit = environment("prod", "base", approvals);
        self.commit("ann", vec![edit]).unwrap();
    }
}

fn change_id(name: &str) -> ChangeId {
    ChangeId::new(name).unwrap()
}

fn label(name: &str) -> RevisionLabel {
    RevisionLabel::new(name).unwrap()
}

fn target(environment: &str, region: &str) -> Target {
    Target {
        environment: (!environment.is_empty()).then(|| Environment::new(environment).unwrap()),
        region: (!region.is_empty())
            .then(|| meridian_domain::config::name::Region::new(region).unwrap()),
        ..Target::default()
    }
}

fn layer(text: &str) -> Layer {
    let (path, place) = text.split_once('@').unwrap();
    let (application, document) = path.split_once('/').unwrap();
    Layer {
        application: (application != "*").then(|| Application::new(application).unwrap()),
        document: Document::new(document).unwrap(),
        place: Place::parse(place).unwrap(),
    }
}

fn content(at: &str, text: &str) -> Edit {
    Edit::SetContent {
        layer: layer(at),
        content: json::read(text.as_bytes()).unwrap(),
        source: None,
        base: None,
    }
}

fn path(at: &str, pointer: &str, value: &str) -> Edit {
    Edit::SetPath {
        layer: layer(at),
        pointer: Pointer::parse(pointer).unwrap(),
        value: json::read(value.as_bytes()).unwrap(),
    }
}

fn unset(at: &str, pointer: &str) -> Edit {
    Edit::UnsetPath { layer: layer(at), pointer: Pointer::parse(pointer).unwrap() }
}

fn application(name: &str) -> Edit {
    Edit::SetApplication {
        name: Application::new(name).unwrap(),
        state: ApplicationState::default(),
        base: None,
    }
}

fn environment(name: &str, parent: &str, approvals: u32) -> Edit {
    Edit::SetEnvironment {
        name: Environment::new(name).unwrap(),
        state: EnvironmentState {
            parent: (!parent.is_empty()).then(|| Environment::new(parent).unwrap()),
            approvals,
            ..EnvironmentState::default()
        },
        base: None,
    }
}

fn code(outcome: Result<impl Sized, Rejection>) -> &'static str {
    match outcome {
        Ok(_) => "accepted",
        Err(rejection) => rejection.code(),
    }
}

#[test]
fn layers_are_merged_into_the_effective_document() {
    let fixture = ConfigFixture::with_sample_data();
    let base = r#"{"max":1,"retry":{"times":3,"wait":10},"unit":"ms"}"#;
    let prod = r#"{"max":100,"retry":{"times":3,"wait":50},"unit":"ms"}"#;
    assert_eq!(fixture.get("shop/limits", "").unwrap(), base);
    assert_eq!(fixture.get("shop/limits", "dev").unwrap(), base);
    assert_eq!(fixture.get("shop/limits", "prod").unwrap(), prod);
    assert_eq!(fixture.get("shop/limits", "prod-eu").unwrap(), prod);
    assert_eq!(fixture.get("pay/limits", "prod").unwrap(), r#"{"max":1,"unit":"ms"}"#);
    let eu = fixture.get_at("shop/limits", &target("prod-eu", "eu"), When::Now).unwrap();
    assert_eq!(eu, prod.replace("100", "7"));
    assert_eq!(code(fixture.get("shop/nothing", "prod")), "CONFIG_NOT_FOUND");
    assert_eq!(code(fixture.get("shop/limits", "nowhere")), "CONFIG_NOT_FOUND");
    assert_eq!(code(fixture.get("nobody/limits", "prod")), "CONFIG_NOT_FOUND");
}

#[test]
fn an_explanation_lists_the_layers_of_every_value() {
    let mut fixture = ConfigFixture::with_sample_data();
    fixture.commit("bob", vec![path("shop/limits@environment/prod", "/max", "200")]).unwrap();
    let query = Effective {
        application: Application::new("shop").unwrap(),
        document: Document::new("limits").unwrap(),
        target: target("prod", ""),
        when: When::Now,
        explain: true,
        flat_names: false,
    };
    let found = fixture.read(&query).unwrap();
    assert_eq!(found.revision, 3);
    let value: Vec<String> = found
        .leaves
        .iter()
        .map(|leaf| {
            let all = leaf.values.iter().map(|value| {
                let stamp = &value.stamp;
                format!("{} r{} {}", value.layer.place, stamp.revision, stamp.author)
            });
            format!("{}: {}", leaf.pointer, all.collect::<Vec<_>>().join(" < "))
        })
        .collect();
    assert_eq!(
        value,
        [
            "/max: defaults r2 as:ann < environment/prod r3 as:bob",
            "/retry/times: defaults r2 as:ann",
            "/retry/wait: defaults r2 as:ann < environment/prod r2 as:ann",
            "/unit: defaults r2 as:ann",
        ]
    );
}

#[test]
fn an_explanation_has_pages_and_a_filter() {
    let mut fixture = ConfigFixture::with_sample_data();
    let edits = vec![
        path("shop/limits@environment/prod", "/retry/times", "null"),
        path("shop/limits@environment/prod", "/note", "\"Retry\""),
    ];
    fixture.commit("bob", edits).unwrap();
    let page = |after: &str, limit, find: &str| {
        let document = Effective {
            application: Application::new("shop").unwrap(),
            document: Document::new("limits").unwrap(),
            target: target("prod", ""),
            when: When::Now,
            explain: true,
            flat_names: false,
        };
        let after = Some(Pointer::parse(after).unwrap()).filter(|_| !after.is_empty());
        let page = ExplainedPage { document, after, limit, find: find.into() };
        let found = fixture.read(&page).unwrap();
        let paths = found.leaves.iter().map(|leaf| leaf.pointer.to_string());
        (paths.collect::<Vec<_>>(), found.count)
    };
    // The removed value is at its place.
    let all = ["/max", "/note", "/retry/times", "/retry/wait", "/unit"].map(str::to_owned);
    assert_eq!(page("", 0, ""), (all.to_vec(), 5));
    for limit in 1..7 {
        let mut found: Vec<String> = vec![];
        loop {
            let (leaves, count) = page(found.last().map_or("", String::as_str), limit, "");
            assert_eq!(count, 5);
            assert!(leaves.len() <= limit);
            found.extend(leaves.iter().cloned());
            if leaves.is_empty() {
                break;
            }
        }
        assert_eq!(found, all, "{limit}");
    }
    // Paths and values, in upper or lower case.
    let retry = ["/note", "/retry/times", "/retry/wait"].map(str::to_owned);
    assert_eq!(page("", 0, "rEtRy"), (retry.to_vec(), 3));
    assert_eq!(page("/note", 1, "retry"), (vec!["/retry/times".into()], 3));
    assert_eq!(page("/retry", 1, ""), (vec!["/retry/times".into()], 5));
    assert_eq!(page("", 0, "nothing"), (vec![], 0));
}

#[test]
fn a_change_is_atomic() {
    let mut fixture = ConfigFixture::with_sample_data();
    let before = fixture.tenant.revision;
    let edits =
        vec![path("shop/limits@defaults", "/a", "1"), content("nobody/limits@defaults", "{}")];
    assert_eq!(code(fixture.commit("ann", edits)), "CONFIG_NOT_FOUND");
    assert_eq!(code(fixture.commit("ann", vec![])), "CHANGE_LACKS");
    assert_eq!(fixture.tenant.revision, before);
    let edits =
        vec![path("shop/limits@defaults", "/a", "1"), path("pay/limits@defaults", "/b", "2")];
    fixture.commit("ann", edits).unwrap();
    assert_eq!(fixture.tenant.revision, before + 1);
    // Repeating the change has no effect and creates no revision.
    fixture.commit("ann", vec![path("pay/limits@defaults", "/b", "2")]).unwrap();
    assert_eq!(fixture.tenant.revision, before + 1);
}

#[test]
fn conflicts_name_the_other_author() {
    let mut fixture = ConfigFixture::with_sample_data();
    let revision = fixture.tenant.revision;
    fixture.commit("bob", vec![path("shop/limits@defaults", "/a", "1")]).unwrap();
    let edit = Edit::SetContent {
        layer: layer("shop/limits@defaults"),
        content: json::read(b"{}").unwrap(),
        source: None,
        base: Some(revision),
    };
    let Err(rejection) = fixture.commit("ann", vec![edit]) else {
        panic!("accepted");
    };
    let Some(ConfigRejection::Conflict { expected, found, who: user, .. }) = rejection.feature()
    else {
        panic!("{rejection}");
    };
    assert_eq!((*expected, *found, user.as_str()), (revision, revision + 1, "as:bob"));
}

#[test]
fn references_are_checked_in_every_affected_document() {
    let mut fixture = ConfigFixture::with_sample_data();
    let edit = content("pay/conf@defaults", r#"{"max":"${ref:shop/limits#/max}"}"#);
    fixture.commit("ann", vec![edit]).unwrap();
    assert_eq!(fixture.get("pay/conf", "prod").unwrap(), r#"{"max":100}"#);
    assert_eq!(fixture.get("pay/conf", "dev").unwrap(), r#"{"max":1}"#);
    // A value that other documents refer to cannot be removed, in any environment.
    let removal = vec![path("shop/limits@environment/dev", "/max", "null")];
    let Err(Rejection::Feature(rejection)) = fixture.commit("ann", removal) else {
        panic!("accepted");
    };
    assert!(rejection.to_string().contains("pay/conf in environment dev"), "{rejection}");
    let cycle = content("shop/limits@environment/dev", r#"{"max":"${ref:pay/conf#/max}"}"#);
    assert_eq!(code(fixture.commit("ann", vec![cycle])), "CONFIG_INVALID");
    // Neither can a whole application, and references to a missing document are rejected.
    let missing = content("pay/other@defaults", r#"{"a":"${ref:nobody/conf#/a}"}"#);
    let removal = Edit::RemoveApplication { name: Application::new("shop").unwrap() };
    for edit in [missing, removal] {
        let Err(Rejection::Feature(rejection)) = fixture.commit("ann", vec![edit]) else {
            panic!("accepted");
        };
        assert!(rejection.to_string().contains("has no content"), "{rejection}");
    }
    assert_eq!(fixture.get("pay/conf", "dev").unwrap(), r#"{"max":1}"#);
}

#[test]
fn the_number_of_values_in_all_documents_of_a_change_is_limited() {
    let fixture = ConfigFixture::with_sample_data();
    let reader = RowReader::of(&fixture.tenant);
    // The document has 6 values in each environment.
    let resolver = Resolver::new(&reader).with_values_max(12);
    let (shop, limits) = (Application::new("shop").unwrap(), Document::new("limits").unwrap());
    let resolve = |environment| resolver.effective(&shop, &limits, &target(environment, ""));
    for environment in ["prod", "dev", "prod"] {
        assert!(resolve(environment).unwrap().is_some());
    }
    assert_eq!(code(resolve("base")), "CONFIG_TOO_LARGE");
}

#[test]
fn a_document_with_references_counts_once() {
    let mut fixture = ConfigFixture::with_sample_data();
    let edit = content("pay/conf@defaults", r#"{"max":"${ref:shop/limits#/max}"}"#);
    fixture.commit("ann", vec![edit]).unwrap();
    let reader = RowReader::of(&fixture.tenant);
    let (pay, conf) = (Application::new("pay").unwrap(), Document::new("conf").unwrap());
    // It has 2 values, and the document it refers to has 6.
    for (values_max, expected) in [(8, "accepted"), (7, "CONFIG_TOO_LARGE")] {
        let resolver = Resolver::new(&reader).with_values_max(values_max);
        assert_eq!(code(resolver.effective(&pay, &conf, &target("dev", ""))), expected);
    }
}

#[test]
fn documents_above_the_limit_can_be_changed_but_not_grow() {
    let fixture = ConfigFixture::with_sample_data();
    let reader = RowReader::of(&fixture.tenant);
    let by = WriteStamp { revision: 0, author: "ann".into(), at_ms: 1, change: change_id("c") };
    let change = |pointer, value, values_max| {
        let mut draft = Draft::over(&reader);
        let edit = path("shop/limits@defaults", pointer, value);
        apply_edits(&mut draft, &[edit], &by).unwrap();
        code(impact_within(&draft, &|_| true, values_max))
    };
    // The document has 6 values for 2 regions in 2 kinds of environments: those below `prod`, and the others.
    assert_eq!(change("/retry/times", "4", 16), "accepted");
    assert_eq!(change("/retry/times", "null", 16), "accepted");
    assert_eq!(change("/new", "1", 16), "CONFIG_TOO_LARGE");
    assert_eq!(change("/new", "1", 28), "accepted");
    assert_eq!(change("/retry/times", "4", 11), "CONFIG_TOO_LARGE");
}

#[test]
fn environments_form_a_tree_and_cannot_be_removed_while_in_use() {
    let mut fixture = ConfigFixture::with_sample_data();
    assert_eq!(
        code(fixture.commit("ann", vec![environment("base", "prod-eu", 0)])),
        "ENVIRONMENT_CIRCLE"
    );
    assert_eq!(
        code(fixture.commit("ann", vec![environment("x", "nowhere", 0)])),
        "CONFIG_NOT_FOUND"
    );
    let remove = |name: &str| Edit::RemoveEnvironment { name: Environment::new(name).unwrap() };
    assert_eq!(code(fixture.commit("ann", vec![remove("base")])), "CONFIG_IN_USE");
    assert_eq!(code(fixture.commit("ann", vec![remove("prod")])), "CONFIG_IN_USE");
    fixture.commit("ann", vec![remove("dev")]).unwrap();
    let layer = layer("shop/limits@environment/prod");
    let edits = vec![remove("prod-eu"), Edit::RemoveContent { layer, base: None }, remove("prod")];
    fixture.commit("ann", edits).unwrap();
    assert_eq!(code(fixture.get("shop/limits", "prod")), "CONFIG_NOT_FOUND");
}
