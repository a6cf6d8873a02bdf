//! Approvals, freezes, schedules, reverting changes, and the guards of a plan.

use meridian_domain::change::impact::affected_instances::AffectedInstances;
use meridian_domain::change::permissions::{self, ApplyPermissions};
use meridian_domain::change::set::schema::SchemaEdit;
use meridian_domain::change::waiting::review::{AddRemark, REMARKS_MAX};
use meridian_domain::checks::CHECKS;
use meridian_domain::command::AlarmKind;
use meridian_domain::config::key::Key;
use meridian_domain::config::layer::Labels;
use meridian_domain::config::name::{FreezeName, SchemaName};
use meridian_domain::config::reader::{RowReader, Rows as _};
use meridian_domain::key::Space;
use meridian_domain::level;
use meridian_domain::revision::Revision;

use super::*;

#[test]
fn every_change_that_affects_a_protected_environment_needs_approvals_by_others() {
    let mut fixture = ConfigFixture::with_sample_data();
    fixture.protect(2);
    // Through its own layer, a child's, a parent's, the defaults of all applications, and its own settings.
    for edit in [
        path("shop/limits@environment/prod", "/max", "1"),
        path("shop/limits@environment/prod-eu", "/max", "1"),
        path("shop/limits@environment/base", "/new", "1"),
        path("*/limits@defaults", "/unit", "\"s\""),
        environment("prod", "base", 0),
        environment("prod", "dev", 2),
    ] {
        assert_eq!(code(fixture.commit("ann", vec![edit.clone()])), "APPROVAL_NEEDED", "{edit:?}");
    }
    // Changes that are overridden in it or do not affect it need no approval.
    fixture.commit("ann", vec![path("shop/limits@environment/dev", "/max", "1")]).unwrap();

    let set = fixture.set(vec![path("shop/limits@environment/prod", "/max", "300")]);
    let (id, hash) = (set.id.clone(), set.hash());
    fixture.operation("ann", ChangeOperation::Propose(set)).unwrap();
    let approve = |hash: &str| ChangeOperation::Approve { change: id.clone(), hash: hash.into() };
    let apply = || ChangeOperation::Apply { change: id.clone() };
    // The change affects `prod` and its child; in the region `eu`, another value overrides it.
    assert_eq!(fixture.plan(&id).effects.len(), 2);
    assert_eq!(code(fixture.operation("ann", approve(&hash))), "OWN_APPROVAL");
    assert_eq!(code(fixture.operation("", approve(&hash))), "OWN_APPROVAL");
    assert_eq!(code(fixture.operation("bob", approve("other"))), "CHANGE_MOVED");
    fixture.operation("bob", approve(&hash)).unwrap();
    fixture.operation("bob", approve(&hash)).unwrap();
    assert_eq!(code(fixture.operation("ann", apply())), "APPROVAL_NEEDED");
    fixture.operation("eve", approve(&hash)).unwrap();
    fixture.operation("eve", apply()).unwrap();
    assert!(fixture.get("shop/limits", "prod").unwrap().contains("300"));
    let done = fixture.read(&query::AppliedChange { change: id.clone() }).unwrap();
    assert_eq!((&*done.record.author, &*done.record.applied_by), ("as:ann", "as:eve"));
    assert_eq!(code(fixture.operation("eve", apply())), "CONFIG_NOT_FOUND");
}

#[test]
fn flat_names_keep_a_value_and_names_below_it_in_different_layers() {
    let flat = |at: &str, text: &str| {
        let mut edit = content(at, text);
        if let Edit::SetContent { content, .. } = &mut edit {
            content.mark_flat_names();
        }
        edit
    };
    let mut fixture = ConfigFixture::with_sample_data();
    // Each layer was written without knowing the other one.
    let names = r#"{"level":{"db":"debug"}}"#;
    for edit in [
        flat("shop/log@defaults", r#"{"level":"info"}"#),
        flat("shop/log@environment/prod", names),
        flat("shop/log@defaults", r#"{"level":"warn"}"#),
    ] {
        fixture.commit("ann", vec![edit]).unwrap();
    }
    let both = r#"{"level":{"":"warn","db":"debug"}}"#;
    assert_eq!(fixture.get("shop/log", "prod").unwrap(), both);
    assert_eq!(fixture.get("shop/log", "dev").unwrap(), r#"{"level":"warn"}"#);
    let query = Effective {
        application: Application::new("shop").unwrap(),
        document: Document::new("log").unwrap(),
        target: target("prod", ""),
        when: When::Now,
        explain: true,
        flat_names: false,
    };
    let leaves = fixture.read(&query).unwrap().leaves;
    let layers = leaves.iter().map(|leaf| (leaf.pointer.to_string(), leaf.values.len()));
    let layers: Vec<(String, usize)> = layers.collect();
    assert_eq!(layers, [("/level/".to_owned(), 1), ("/level/db".to_owned(), 1)]);
    // An import writes all layers at once, in any order.
    let edits = vec![
        flat("shop/web@environment/prod", r#"{"level":"warn"}"#),
        flat("*/web@defaults", names),
    ];
    fixture.commit("ann", edits).unwrap();
    assert_eq!(fixture.get("shop/web", "prod").unwrap(), both);
    assert_eq!(fixture.get("shop/web", "dev").unwrap(), names);
    // In nested formats, the higher layer replaces the value.
    let edits = vec![
        content("shop/tree@defaults", r#"{"level":"info"}"#),
        content("shop/tree@environment/prod", names),
    ];
    fixture.commit("ann", edits).unwrap();
    assert_eq!(fixture.get("shop/tree", "prod").unwrap(), names);
}

#[test]
fn a_waiting_change_reports_conflicts_and_can_be_rebased() {
    let mut fixture = ConfigFixture::with_sample_data();
    fixture.protect(1);
    let set = fixture.set(vec![path("shop/limits@environment/prod", "/max", "300")]);
    let (id, hash) = (set.id.clone(), set.hash());
    let approve = |fixture: &mut ConfigFixture| {
        let hash = hash.as_str().into();
        fixture.operation("bob", ChangeOperation::Approve { change: id.clone(), hash })
    };
    fixture.operation("ann", ChangeOperation::Propose(set)).unwrap();
    approve(&mut fixture).unwrap();
    let edits = ["/max", "/retry/wait"].map(|at| path("shop/limits@environment/prod", at, "1"));
    let mut other = fixture.set(edits.into());
    other.break_glass = true;
    assert_eq!(
        code(fixture.operation("eve", ChangeOperation::Commit(other.clone()))),
        "CHANGE_LACKS"
    );
    other.reason = "the shop is down".into();
    fixture.operation("eve", ChangeOperation::Commit(other.clone())).unwrap();
    let done = fixture.read(&query::AppliedChange { change: other.id }).unwrap();
    assert_eq!(&*done.record.bypassed[0], "1 required approval for environment prod");

    assert_eq!(
        code(fixture.operation("ann", ChangeOperation::Apply { change: id.clone() })),
        "CONFIG_MOVED"
    );
    assert_eq!(fixture.plan(&id).conflicts.len(), 1);
    assert_eq!(
        code(fixture.operation("eve", ChangeOperation::Rebase { change: id.clone() })),
        "CHANGE_STATE"
    );
    fixture.operation("ann", ChangeOperation::Rebase { change: id.clone() }).unwrap();
    assert_eq!(
        code(fixture.operation("ann", ChangeOperation::Apply { change: id.clone() })),
        "APPROVAL_NEEDED"
    );
    approve(&mut fixture).unwrap();
    fixture.operation("ann", ChangeOperation::Apply { change: id.clone() }).unwrap();
    assert_eq!(
        fixture.get("shop/limits", "prod").unwrap(),
        r#"{"max":300,"retry":{"times":3,"wait":1},"unit":"ms"}"#
    );
}

#[test]
fn a_freeze_rejects_changes_until_it_ends() {
    let mut fixture = ConfigFixture::with_sample_data();
    let window = |fixture: &ConfigFixture, until: u64| Edit::SetFreeze {
        name: FreezeName::new("sale").unwrap(),
        state: FreezeState {
            environment: Some(Environment::new("prod").unwrap()),
            from_ms: fixture.tenant.now_ms,
            until_ms: fixture.tenant.now_ms + until,
            reason: "the sale".into(),
        },
    };
    let edit = window(&fixture, 60_000);
    fixture.commit("ann", vec![edit]).unwrap();
    let prod = || vec![path("shop/limits@environment/prod-eu", "/max", "1")];
    assert_eq!(code(fixture.commit("ann", prod())), "FROZEN");
    // The window cannot be shortened either.
    let edit = window(&fixture, 1);
    assert_eq!(code(fixture.commit("ann", vec![edit])), "FROZEN");
    let remove = Edit::RemoveFreeze { name: FreezeName::new("sale").unwrap() };
    assert_eq!(code(fixture.commit("ann", vec![remove])), "FROZEN");
    fixture.commit("ann", vec![path("shop/limits@environment/dev", "/max", "1")]).unwrap();
    fixture.tenant.now_ms += 60_000;
    fixture.commit("ann", prod()).unwrap();
}

#[test]
fn a_change_waits_for_its_time() {
    let mut fixture = ConfigFixture::with_sample_data();
    let mut set = fixture.set(vec![path("shop/limits@defaults", "/max", "9")]);
    set.not_before_ms = fixture.tenant.now_ms + 10_000;
    let id = set.id.clone();
    assert_eq!(
        code(fixture.operation("ann", ChangeOperation::Commit(set.clone()))),
        "CHANGE_NOT_YET"
    );
    fixture.operation("ann", ChangeOperation::Propose(set)).unwrap();
    assert_eq!(
        code(fixture.operation("ann", ChangeOperation::Apply { change: id.clone() })),
        "CHANGE_NOT_YET"
    );
    fixture.tenant.now_ms += 10_000;
    fixture.operation("ann", ChangeOperation::Apply { change: id }).unwrap();
    assert!(fixture.get("shop/limits", "").unwrap().contains("\"max\":9"));
}

#[test]
fn reverting_and_restoring_create_new_changes() {
    let mut fixture = ConfigFixture::with_sample_data();
    let first = fixture.get("shop/limits", "prod").unwrap();
    let at = fixture.tenant.revision;
    let good_label = Edit::SetLabel { name: label("good"), revision: 0 };
    fixture.commit("ann", vec![good_label]).unwrap();
    let id = fixture
        .commit("ann", vec![path("shop/limits@environment/prod", "/max", "1"), application("new")])
        .unwrap();
    let second = fixture.get("shop/limits", "prod").unwrap();
    fixture.commit("bob", vec![path("shop/limits@defaults", "/more", "1")]).unwrap();
    let time = fixture.tenant.now_ms;
    fixture.commit("ann", vec![revert(&id, Scope::Values)]).unwrap();
    assert_eq!(
        fixture.get("shop/limits", "prod").unwrap(),
        first.replace("100,", "100,\"more\":1,")
    );
    // A value that others have changed since then is not reverted.
    fixture.commit("bob", vec![path("shop/limits@environment/prod", "/max", "5")]).unwrap();
    assert_eq!(code(fixture.commit("ann", vec![revert(&id, Scope::Values)])), "CONFIG_MOVED");
    for to in [When::Revision(at), When::Label(label("good"))] {
        let edit = Edit::Restore { to, application: None, scope: Scope::Values };
        fixture.commit("ann", vec![edit]).unwrap();
        assert_eq!(fixture.get("shop/limits", "prod").unwrap(), first);
        fixture.commit("bob", vec![path("shop/limits@environment/prod", "/max", "6")]).unwrap();
    }
    let edit = Edit::Restore {
        to: When::Time(time),
        application: Some(Application::new("shop").unwrap()),
        scope: Scope::Values,
    };
    fixture.commit("ann", vec![edit]).unwrap();
    assert_eq!(
        fixture.get("shop/limits", "prod").unwrap(),
        second.replace("\"max\":1,", "\"max\":1,\"more\":1,")
    );
}

fn revert(change: &ChangeId, scope: Scope) -> Edit {
    Edit::Revert { change: change.clone(), scope }
}

fn restore(revision: Revision, scope: Scope) -> Edit {
    Edit::Restore { to: When::Revision(revision), application: None, scope }
}

/// Returns the number of approvals that an environment requires.
fn approvals(fixture: &ConfigFixture, name: &str) -> u32 {
    let key = Key::Environment(Environment::new(name).unwrap());
    let state = RowReader::of(&fixture.tenant).state::<EnvironmentState>(&key);
    state.unwrap().unwrap().approvals
}

#[test]
fn restoring_values_keeps_approvals_and_schemas() {
    let mut fixture = ConfigFixture::with_sample_data();
    let (first, before) = (fixture.get("shop/limits", "dev").unwrap(), fixture.tenant.revision);
    let schema = Edit::Schema(SchemaEdit::Put {
        name: SchemaName::new("new").unwrap(),
        source: "{}".into(),
        compatibility: None,
        base: None,
    });
    let edits =
        vec![environment("dev", "base", 1), path("shop/limits@defaults", "/more", "1"), schema];
    let mixed = fixture.commit("ann", edits).unwrap();
    let after = fixture.tenant.revision;
    let has_schema = |fixture: &ConfigFixture| {
        let key = Key::Schema(SchemaName::new("new").unwrap());
        RowReader::of(&fixture.tenant).get(&key).unwrap().is_some()
    };
    for edit in [revert(&mixed, Scope::Values), restore(before, Scope::Values)] {
        fixture.break_glass("bob", vec![edit]).unwrap();
        assert_eq!(fixture.get("shop/limits", "dev").unwrap(), first);
        assert_eq!((approvals(&fixture, "dev"), has_schema(&fixture)), (1, true));
        fixture.break_glass("bob", vec![restore(after, Scope::Values)]).unwrap();
    }
    let edit = restore(before, Scope::Settings);
    fixture.break_glass("bob", vec![edit]).unwrap();
    assert_eq!((approvals(&fixture, "dev"), has_schema(&fixture)), (0, false));

    // Reverting a change without values reverts its settings.
    let only = fixture.commit("ann", vec![environment("dev", "base", 1)]);
    let edit = revert(&only.unwrap(), Scope::Values);
    fixture.break_glass("bob", vec![edit]).unwrap();
    assert_eq!(approvals(&fixture, "dev"), 0);
}

#[test]
fn a_deleted_application_is_restored_with_its_values() {
    let mut fixture = ConfigFixture::with_sample_data();
    let (first, before) = (fixture.get("shop/limits", "dev").unwrap(), fixture.tenant.revision);
    let name = Application::new("shop").unwrap();
    let removal = vec![Edit::RemoveApplication { name }];
    let removal = fixture.break_glass("ann", removal).unwrap();
    assert!(fixture.get("shop/limits", "dev").is_err());
    fixture.break_glass("ann", vec![revert(&removal, Scope::Values)]).unwrap();
    assert_eq!(fixture.get("shop/limits", "dev").unwrap(), first);
    let name = Application::new("shop").unwrap();
    fixture.break_glass("ann", vec![Edit::RemoveApplication { name }]).unwrap();
    fixture.break_glass("ann", vec![restore(before, Scope::Values)]).unwrap();
    assert_eq!(fixture.get("shop/limits", "dev").unwrap(), first);
}

#[test]
fn nothing_is_restored_to_a_time_before_it_existed() {
    let mut fixture = ConfigFixture::with_sample_data();
    let (first, before) = (fixture.get("shop/limits", "prod").unwrap(), fixture.tenant.revision);
    fixture.commit("ann", vec![application("new"), content("new/a@defaults", "{}")]).unwrap();
    let restore = |to, name: Option<&str>| {
        let application = name.map(|name| Application::new(name).unwrap());
        vec![Edit::Restore { to, application, scope: Scope::Values }]
    };
    for (to, name) in [
        (When::Time(1), None),
        (When::Revision(1), None),
        (When::Time(1), Some("shop")),
        (When::Revision(before), Some("new")),
    ] {
        let edits = restore(to.clone(), name);
        let waiting = ChangeOperation::Propose(fixture.set(edits.clone()));
        assert_eq!(code(fixture.commit("ann", edits)), "CONFIG_NOT_YET_CREATED", "{to:?}");
        assert_eq!(code(fixture.operation("ann", waiting)), "CONFIG_NOT_YET_CREATED", "{to:?}");
    }
    assert_eq!(fixture.get("shop/limits", "prod").unwrap(), first);
    assert_eq!(fixture.get("new/a", "prod").unwrap(), "{}");
    fixture.commit("ann", restore(When::Revision(before), None)).unwrap();
    assert!(fixture.get("new/a", "prod").is_err());
}

#[test]
fn old_documents_are_read_from_history_after_a_compaction() {
    let mut fixture = ConfigFixture::with_sample_data();
    let first = fixture.get("shop/limits", "prod").unwrap();
    let at = fixture.tenant.revision;
    fixture.commit("bob", vec![path("shop/limits@environment/prod", "/max", "1")]).unwrap();
    fixture.commit("bob", vec![environment("prod", "", 0)]).unwrap();
    fixture.tenant.compacted = fixture.tenant.revision;
    let past = fixture.get_at("shop/limits", &target("prod", ""), When::Revision(at)).unwrap();
    assert_eq!(past, first);
    assert_eq!(
        code(fixture.get_at("shop/limits", &target("prod", ""), When::Revision(99))),
        "FUTURE_REVISION"
    );
}

/// Also if the change needs approvals. Otherwise a store that is full of configuration could only be restarted with a
/// higher limit.
#[test]
fn a_full_store_accepts_the_changes_that_only_remove_something() {
    let mut fixture = ConfigFixture::with_sample_data();
    let remove = |at| Edit::RemoveContent { layer: layer(at), base: None };
    let waiting = fixture.set(vec![path("shop/limits@environment/dev", "/max", "2")]);
    let withdraw = ChangeOperation::Withdraw { change: waiting.id.clone() };
    fixture.operation("ann", ChangeOperation::Propose(waiting)).unwrap();
    let alarms = vec![(1, AlarmKind::NoSpace)];
    fixture.tenant.alarms.clone_from(&alarms);

    let smaller = path("shop/limits@defaults", "/retry", "1");
    assert_eq!(code(fixture.commit("ann", vec![smaller.clone()])), "NO_SPACE_ALARM");
    let mixed = vec![remove("shop/limits@region/eu"), smaller];
    assert_eq!(code(fixture.commit("ann", mixed)), "NO_SPACE_ALARM");

    fixture.operation("ann", withdraw).unwrap();
    fixture.commit("ann", vec![remove("shop/limits@region/eu")]).unwrap();
    let keep = |changes| Edit::KeepHistory { state: RetentionState { changes, age_ms: 0 } };
    // A limit that removes no record would only add one.
    assert_eq!(code(fixture.commit("ann", vec![keep(1_000)])), "NO_SPACE_ALARM");
    fixture.commit("ann", vec![keep(1)]).unwrap();
    for changes in [0, 2] {
        assert_eq!(code(fixture.commit("ann", vec![keep(changes)])), "NO_SPACE_ALARM");
    }

    fixture.tenant.alarms.clear();
    fixture.protect(1);
    fixture.tenant.alarms = alarms;
    let protected = fixture.set(vec![remove("shop/limits@environment/prod")]);
    let (change, hash) = (protected.id.clone(), protected.hash().into());
    fixture.operation("ann", ChangeOperation::Propose(protected)).unwrap();
    let approve = ChangeOperation::Approve { change: change.clone(), hash };
    fixture.operation("bob", approve).unwrap();
    fixture.operation("ann", ChangeOperation::Apply { change }).unwrap();
    assert!(!fixture.get("shop/limits", "prod").unwrap().contains("100"));
}

#[test]
fn history_is_kept_for_its_retention_and_with_a_label_forever() {
    let mut fixture = ConfigFixture::with_sample_data();
    let set = |fixture: &mut ConfigFixture, max: u32| {
        let edit = path("shop/limits@environment/prod", "/max", &max.to_string());
        fixture.commit("bob", vec![edit]).unwrap();
        fixture.tenant.revision
    };
    let keep = |changes, age_ms| {
        let state = RetentionState { changes, age_ms };
        vec![Edit::KeepHistory { state }]
    };
    let past =
        |fixture: &ConfigFixture, when| fixture.get_at("shop/limits", &target("prod", ""), when);
    let early = set(&mut fixture, 1);
    set(&mut fixture, 2);
    let good_label = Edit::SetLabel { name: label("good"), revision: 0 };
    fixture.commit("bob", vec![good_label]).unwrap();
    fixture.commit("bob", keep(2, 0)).unwrap();
    let late = set(&mut fixture, 3);
    set(&mut fixture, 4);
    fixture.tenant.compacted = fixture.tenant.revision;
    assert!(past(&fixture, When::Label(label("good"))).unwrap().contains(r#""max":2"#));
    assert_eq!(code(past(&fixture, When::Revision(early))), "HISTORY_FORGOTTEN");
    let to = When::Revision(early);
    let back = Edit::Restore { to, application: None, scope: Scope::Values };
    assert_eq!(code(fixture.commit("bob", vec![back])), "HISTORY_FORGOTTEN");
    let name = label("late");
    let early = Edit::SetLabel { name, revision: early };
    assert_eq!(code(fixture.commit("bob", vec![early])), "HISTORY_FORGOTTEN");

    // Without its label, this history is removed as well, and so is everything too old.
    let name = label("good");
    fixture.commit("bob", vec![Edit::RemoveLabel { name }]).unwrap();
    assert!(past(&fixture, When::Revision(late)).is_ok());
    fixture.commit("bob", keep(0, 10_000)).unwrap();
    fixture.tenant.now_ms += 60_000;
    let last = set(&mut fixture, 5);
    fixture.tenant.compacted = fixture.tenant.revision;
    assert_eq!(code(past(&fixture, When::Revision(late))), "HISTORY_FORGOTTEN");
    assert!(past(&fixture, When::Revision(last)).unwrap().contains(r#""max":5"#));
}

#[test]
fn a_plan_is_guarded_by_the_rows_that_it_read() {
    let mut fixture = ConfigFixture::with_sample_data();
    let plan = |fixture: &mut ConfigFixture, edit: Edit| {
        let set = fixture.set(vec![edit]);
        let intent = Intent::feature(ConfigIntent { operation: ChangeOperation::Commit(set) });
        let plan = meridian_domain::plan::plan(
            &CHECKS,
            fixture.tenant.call(&Principal::Anonymous),
            intent,
        )
        .unwrap();
        match plan.command {
            meridian_domain::command::Command::Txn(txn) => txn,
            other => panic!("{other:?}"),
        }
    };
    let holds = |fixture: &ConfigFixture, txn: &meridian_domain::txn::Txn| {
        txn.compares.iter().all(|compare| {
            let range = meridian_domain::kv::Range::of(compare.space, compare.range.clone());
            let found = meridian_domain::view::View::range(&fixture.tenant, &range).unwrap();
            meridian_domain::kv::compare::holds(compare, &found.kvs)
        })
    };
    let first = plan(&mut fixture, path("shop/limits@defaults", "/max", "5"));
    assert!(holds(&fixture, &first));
    fixture.commit("bob", vec![path("pay/other@defaults", "/x", "1")]).unwrap();
    assert!(holds(&fixture, &first), "a disjoint document moved");
    // A layer that did not exist during planning changes the effective document.
    fixture.commit("bob", vec![path("shop/limits@region/us", "/x", "1")]).unwrap();
    assert!(!holds(&fixture, &first));
    let second = plan(&mut fixture, path("shop/limits@defaults", "/max", "6"));
    fixture.commit("bob", vec![environment("prod", "dev", 0)]).unwrap();
    assert!(!holds(&fixture, &second));
    // A plan that reads history depends on the entries that it found, but not on later ones.
    let edit = path("pay/other@defaults", "/y", "1");
    let change = fixture.commit("bob", vec![edit]).unwrap();
    let third = plan(&mut fixture, revert(&change, Scope::Values));
    fixture.commit("bob", vec![path("shop/limits@defaults", "/z", "1")]).unwrap();
    assert!(holds(&fixture, &third));
}

#[test]
fn a_plan_lists_exactly_the_instances_whose_value_changes() {
    let mut fixture = ConfigFixture::with_sample_data();
    let edits = vec![
        content("shop/limits@labels/tier=canary", r#"{"max":5}"#),
        content("shop/limits@labels/tier=canary,zone=a", r#"{"unit":"s"}"#),
        content("pay/conf@defaults", r#"{"max":"${ref:shop/limits#/max}"}"#),
    ];
    fixture.commit("ann", edits).unwrap();
    let mut instances = vec![];
    for document in ["shop/limits", "pay/limits", "pay/conf"] {
        for environment in ["", "base", "dev", "prod", "prod-eu"] {
            for region in ["", "eu", "us"] {
                for labels in ["", "tier=canary", "tier=canary,zone=a,rack=7", "zone=a"] {
                    let labels = Labels::parse(labels).unwrap();
                    let target = target(environment, region);
                    instances.push((document, Target { labels, ..target }));
                }
            }
        }
    }
    let all = |fixture: &ConfigFixture| -> Vec<String> {
        let each = instances.iter();
        each.map(|(path, target)| fixture.get_at(path, target, When::Now).unwrap()).collect()
    };
    let mut before = all(&fixture);
    let mut some = 0;
    for edits in [
        vec![path("shop/limits@environment/prod", "/max", "9")],
        vec![path("shop/limits@region/eu", "/max", "8")],
        vec![path("shop/limits@labels/tier=canary", "/max", "6")],
        vec![path("*/limits@defaults", "/unit", "\"h\"")],
        vec![content("shop/limits@region/us", r#"{"max":3}"#)],
        vec![environment("prod-eu", "dev", 0)],
        vec![Edit::RemoveContent { layer: layer("shop/limits@labels/tier=canary"), base: None }],
    ] {
        let set = fixture.set(edits);
        let id = set.id.clone();
        fixture.operation("ann", ChangeOperation::Propose(set)).unwrap();
        let planned = fixture.plan(&id);
        let reached = AffectedInstances::new(&planned.effects, &planned.documents);
        fixture.operation("ann", ChangeOperation::Apply { change: id }).unwrap();
        let after = all(&fixture);
        for ((path, target), (before, after)) in instances.iter().zip(before.iter().zip(&after)) {
            let (application, document) = path.split_once('/').unwrap();
            let application = Application::new(application).unwrap();
            let document = Document::new(document).unwrap();
            let is_reached = reached.contains(&application, &document, target);
            assert_eq!(is_reached, before != after, "{path} in {target}: {before} {after}");
            some += usize::from(is_reached);
        }
        before = after;
    }
    assert!(some > 100, "only {some} were reached");
}

pub(super) fn remark(
    fixture: &mut ConfigFixture,
    user: &str,
    id: &ChangeId,
    remark: (Option<&str>, &str),
) -> Result<(), Rejection> {
    let (declined, text) = remark;
    let intent = Intent::feature(AddRemark {
        change: id.clone(),
        declined: declined.map(Into::into),
        text: text.into(),
    });
    assert!(fixture.tenant.write(&format!("as:{user}"), intent)?, "the write was stale");
    Ok(())
}

#[test]
fn a_declined_change_waits_for_the_same_person_or_for_a_new_proposal() {
    let mut fixture = ConfigFixture::with_sample_data();
    fixture.tenant.level = level::NEWEST;
    fixture.protect(1);
    let set = fixture.set(vec![path("shop/limits@environment/prod", "/max", "300")]);
    let id = set.id.clone();
    fixture.operation("ann", ChangeOperation::Propose(set)).unwrap();
    let hash = fixture.plan(&id).hash;
    let approve = ChangeOperation::Approve { change: id.clone(), hash: hash.clone().into() };
    let apply = || ChangeOperation::Apply { change: id.clone() };

    remark(&mut fixture, "ann", &id, (None, "for the sale")).unwrap();
    let decline = Some(&*hash);
    assert_eq!(code(remark(&mut fixture, "bob", &id, (decline, " "))), "CHANGE_LACKS");
    assert_eq!(code(remark(&mut fixture, "bob", &id, (Some("other"), "no"))), "CHANGE_MOVED");
    assert_eq!(code(remark(&mut fixture, "ann", &id, (decline, "no"))), "OWN_APPROVAL");
    fixture.operation("bob", approve.clone()).unwrap();
    remark(&mut fixture, "bob", &id, (decline, "too high")).unwrap();
    assert!(fixture.plan(&id).waiting.unwrap().approvals.is_empty());

    // The approval of somebody else does not answer the objection.
    fixture.operation("eve", approve.clone()).unwrap();
    let rejection = fixture.operation("ann", apply()).unwrap_err();
    assert!(rejection.to_string().contains("declined by as:bob: too high"), "{rejection}");
    assert!(fixture.plan(&id).problems[0].contains("too high"));

    fixture.operation("ann", ChangeOperation::Rebase { change: id.clone() }).unwrap();
    let waiting = fixture.plan(&id).waiting.unwrap();
    assert_eq!((waiting.remarks.len(), waiting.objections().count()), (2, 0));
    remark(&mut fixture, "bob", &id, (decline, "still too high")).unwrap();
    fixture.operation("bob", approve).unwrap();
    fixture.operation("ann", apply()).unwrap();
}

#[test]
fn an_emergency_change_records_the_objections_that_it_bypasses() {
    let mut fixture = ConfigFixture::with_sample_data();
    fixture.tenant.level = level::NEWEST;
    let edits = vec![path("shop/limits@environment/prod", "/max", "300")];
    let set = ChangeSet { break_glass: true, reason: "outage".into(), ..fixture.set(edits) };
    let (id, hash) = (set.id.clone(), set.hash());
    fixture.operation("ann", ChangeOperation::Propose(set)).unwrap();
    remark(&mut fixture, "bob", &id, (Some(&hash), "wait for me")).unwrap();
    fixture.operation("ann", ChangeOperation::Apply { change: id.clone() }).unwrap();
    let done = fixture.read(&query::AppliedChange { change: id }).unwrap();
    assert_eq!(*done.record.bypassed, ["declined by as:bob: wait for me".into()]);
}

#[test]
fn comments_are_limited() {
    let mut fixture = ConfigFixture::with_sample_data();
    fixture.tenant.level = level::NEWEST;
    let set = fixture.set(vec![path("shop/limits@environment/dev", "/max", "300")]);
    let (id, hash) = (set.id.clone(), set.hash());
    fixture.operation("ann", ChangeOperation::Propose(set)).unwrap();
    for _ in 0..REMARKS_MAX {
        remark(&mut fixture, "bob", &id, (None, "?")).unwrap();
    }
    assert_eq!(code(remark(&mut fixture, "bob", &id, (None, "?"))), "CONFIG_TOO_LARGE");
    // Comments do not prevent an objection.
    remark(&mut fixture, "bob", &id, (Some(&hash), "no")).unwrap();
}

#[test]
fn the_history_is_searched_by_words() {
    let mut fixture = ConfigFixture::with_sample_data();
    let edits = vec![path("shop/limits@environment/dev", "/max", "300")];
    let set = ChangeSet { reason: "Christmas baskets".into(), ..fixture.set(edits) };
    let id = set.id.clone();
    fixture.operation("ann", ChangeOperation::Commit(set)).unwrap();
    fixture.commit("bob", vec![path("shop/limits@environment/dev", "/max", "4")]).unwrap();
    let found = |text: &str| {
        let history = query::History { text: text.into(), ..query::History::default() };
        let found = fixture.read(&history).unwrap().into_iter();
        found.map(|past| past.change).collect::<Vec<_>>()
    };
    for text in ["christmas ANN", "limits baskets dev", id.as_str()] {
        assert_eq!(found(text), std::slice::from_ref(&id), "{text}");
    }
    assert_eq!(found("baskets bob"), [] as [ChangeId; 0]);
}

#[test]
fn an_unreadable_row_does_not_prevent_the_end_of_a_change() {
    let mut fixture = ConfigFixture::with_sample_data();
    let set = fixture.set(vec![environment("dev", "prod", 0)]);
    let id = set.id.clone();
    fixture.operation("ann", ChangeOperation::Propose(set)).unwrap();
    let row = (Space::CONFIG, Key::Environment(Environment::new("dev").unwrap()).encode());
    fixture.tenant.keys.get_mut(&row).unwrap().value = "\u{7f}".into();
    let view = &fixture.tenant;
    let rebase = ChangeOperation::Rebase { change: id.clone() };
    assert_eq!(code(permissions::write(view, &rebase)), "CONFIG_UNREADABLE");
    // These are also the permissions for the end of its rollout.
    assert!(ApplyPermissions::to_stop(view, &id).is_ok());
    let required = permissions::write(view, &ChangeOperation::Withdraw { change: id }).unwrap();
    assert_eq!(required.len(), 1, "what the change makes visible does not matter any more");
}

#[test]
fn reads_that_plan_changes_or_search_the_history_take_turns() {
    let view = TestTenant::empty();
    let change = change_id("c");
    assert!(query::DryRun { set: ChangeSet::new(change.clone(), vec![]) }.takes_turn(&view));
    assert!(query::Waiting { change }.takes_turn(&view));
    assert!(query::WaitingPlans { count: 1 }.takes_turn(&view));
    assert!(query::WaitingProblems.takes_turn(&view));
    assert!(query::History::default().takes_turn(&view));
    assert!(!query::AllWaiting.takes_turn(&view));
}
