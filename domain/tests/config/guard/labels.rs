//! Moving or deleting a label changes what pinned programs get, and passes the guard.

use meridian_domain::config::name::{Environment, FreezeName};
use meridian_domain::config::query::{self, ChangePreview, Timeline, When};
use meridian_domain::config::row::FreezeState;

use super::reached;
use crate::{ConfigFixture, Edit, change_id, code, content, label, path, target};

/// Three revisions: `dev` has changed after the first, and `prod` after the second. The label `v1`
/// names the first.
fn labelled() -> (ConfigFixture, [i64; 3]) {
    let mut fixture = ConfigFixture::guarded();
    let first = fixture.tenant.revision;
    fixture.commit("ann", vec![set("v1", first)]).unwrap();
    fixture.commit("ann", vec![path("shop/limits@environment/dev", "/max", "2")]).unwrap();
    let second = fixture.tenant.revision;
    fixture.break_glass("ann", vec![path("shop/limits@environment/prod", "/max", "3")]).unwrap();
    let third = fixture.tenant.revision;
    fixture.commit("ann", vec![content("pay/other@environment/dev", "{}")]).unwrap();
    fixture.compact();
    (fixture, [first, second, third])
}

fn set(name: &str, revision: i64) -> Edit {
    Edit::SetLabel { name: label(name), revision }
}

fn pinned(fixture: &mut ConfigFixture, environment: &str) -> String {
    fixture.compact();
    fixture.get_at("shop/limits", &target(environment, ""), When::Label(label("v1"))).unwrap()
}

fn plan(fixture: &mut ConfigFixture, edit: Edit) -> ChangePreview {
    let set = fixture.set(vec![edit]);
    fixture.read(&query::DryRun { set }).unwrap()
}

#[test]
fn a_move_needs_the_approvals_of_the_environments_that_get_something_else() {
    let (mut fixture, [_, second, third]) = labelled();
    fixture.commit("ann", vec![set("v1", second)]).unwrap();
    assert!(pinned(&mut fixture, "dev").contains(r#""max":2"#));

    assert_eq!(code(fixture.commit("ann", vec![set("v1", third)])), "APPROVAL_NEEDED");
    fixture.propose_as_ann("move", vec![set("v1", third)]);
    let sentences = fixture.plan(&change_id("move")).description.sentences(9);
    let effect = "shop/limits /max: 100 → 3 in prod, prod-eu, only for programs on label v1";
    assert!(sentences.iter().any(|it| it == effect), "{sentences:?}");
    assert!(pinned(&mut fixture, "prod").contains(r#""max":100"#));

    fixture.approve_plan("bob", "move");
    fixture.apply_as_ann("move").unwrap();
    assert!(pinned(&mut fixture, "prod").contains(r#""max":3"#));
    assert_eq!(reached(&fixture.last_change().record), ["prod", "prod-eu"]);

    let of_prod = Timeline { environment: Environment::new("prod").ok(), ..Timeline::default() };
    let latest = fixture.read(&of_prod).unwrap().entries.remove(0);
    assert!(latest.description.sentences(9).iter().any(|it| it == effect));
}

#[test]
fn a_proposed_move_to_the_present_keeps_its_revision() {
    let (mut fixture, _) = labelled();
    fixture.propose_as_ann("move", vec![set("v1", 0)]);
    fixture.compact();
    fixture.approve_plan("bob", "move");
    fixture.break_glass("eve", vec![path("shop/limits@environment/prod", "/max", "9")]).unwrap();
    fixture.compact();
    fixture.apply_as_ann("move").unwrap();
    assert!(pinned(&mut fixture, "prod").contains(r#""max":3"#));
}

#[test]
fn a_deletion_reaches_all_environments_and_a_creation_none() {
    let (mut fixture, [first, ..]) = labelled();
    fixture.commit("ann", vec![set("v2", first)]).unwrap();
    fixture.commit("ann", vec![set("v2", first)]).unwrap();

    let deletion = Edit::RemoveLabel { name: label("v1") };
    let planned = plan(&mut fixture, deletion.clone());
    assert!(!planned.effects.is_empty());
    assert!(planned.effects.iter().all(|it| it.after.is_none() && it.label == Some(label("v1"))));
    assert_eq!(code(fixture.commit("ann", vec![deletion.clone()])), "APPROVAL_NEEDED");
    fixture.break_glass("ann", vec![deletion]).unwrap();
    assert!(fixture.last_change().exception.is_some());
}

#[test]
fn a_freeze_stops_a_move_also_by_a_revert() {
    let (mut fixture, [first, second, _]) = labelled();
    let moved = fixture.commit("ann", vec![set("v1", second)]).unwrap();
    let (environment, until_ms) = (Environment::new("dev").ok(), u64::from(u32::MAX) << 16);
    let state = FreezeState { environment, from_ms: 1, until_ms, reason: "quiet".into() };
    let freeze = Edit::SetFreeze { name: FreezeName::new("f").unwrap(), state };
    fixture.commit("ann", vec![freeze]).unwrap();

    let revert = Edit::Revert { change: moved, scope: crate::Scope::Values };
    for edit in [set("v1", first), revert] {
        assert_eq!(code(fixture.commit("ann", vec![edit])), "FROZEN");
    }
}

#[test]
fn a_label_that_replaces_the_present_for_spring_is_not_created_freely() {
    let (mut fixture, [first, ..]) = labelled();
    for (name, revision) in [("main", first), ("master", 0)] {
        assert_eq!(code(fixture.commit("ann", vec![set(name, revision)])), "APPROVAL_NEEDED");
    }
    let sentences = plan(&mut fixture, set("main", first)).description.sentences(9).join("\n");
    assert!(sentences.contains("/max: 3 → 100 in prod, prod-eu"), "{sentences}");
}
