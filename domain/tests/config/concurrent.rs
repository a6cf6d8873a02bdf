//! Changes that wait, and reverts, while others edit the same layers.

use meridian_domain::change::WaitingChange;
use meridian_domain::change::set::schema::SchemaEdit;
use meridian_domain::config::binding::rows::SchemaRef;
use meridian_domain::config::key::Key;
use meridian_domain::config::name::SchemaName;
use meridian_domain::config::reader::{RowReader, Rows as _};

use super::*;

fn remove(at: &str) -> Edit {
    Edit::RemoveContent { layer: layer(at), base: None }
}

fn revert(change: &ChangeId) -> Edit {
    Edit::Revert { change: change.clone(), scope: Scope::Values }
}

const AT: &str = "shop/cart@defaults";
const START: &str = r#"{"features":["a","b"],"fee":1,"retry":{"times":3,"wait":10}}"#;

fn cart() -> ConfigFixture {
    let mut fixture = ConfigFixture::with_sample_data();
    fixture.commit("ann", vec![content(AT, START)]).unwrap();
    fixture
}

/// The content of the layer, or the code of the error.
fn result(fixture: &ConfigFixture, outcome: Result<(), Rejection>) -> String {
    match outcome {
        Err(rejection) => rejection.code().into(),
        Ok(()) => fixture.get("shop/cart", "").unwrap_or_else(|_| "nothing".into()),
    }
}

/// What a change edits, what others edit, and the result.
fn cases() -> Vec<(Vec<Edit>, Vec<Edit>, &'static str)> {
    vec![
        (
            vec![path(AT, "/fee", "900")],
            vec![path(AT, "/name", "\"b\"")],
            r#"{"features":["a","b"],"fee":900,"name":"b","retry":{"times":3,"wait":10}}"#,
        ),
        (
            vec![path(AT, "/retry/times", "5")],
            vec![path(AT, "/retry/wait", "20"), path(AT, "/features/1", "\"c\"")],
            r#"{"features":["a","c"],"fee":1,"retry":{"times":5,"wait":20}}"#,
        ),
        (
            vec![path(AT, "/features/0", "\"x\"")],
            vec![path(AT, "/features/1", "\"y\"")],
            r#"{"features":["x","y"],"fee":1,"retry":{"times":3,"wait":10}}"#,
        ),
        // A whole layer is replaced, by the change or by the others.
        (
            vec![content(AT, r#"{"features":["a","b"],"fee":2,"retry":{"times":3,"wait":10}}"#)],
            vec![path(AT, "/new", "1")],
            r#"{"features":["a","b"],"fee":2,"new":1,"retry":{"times":3,"wait":10}}"#,
        ),
        (
            vec![unset(AT, "/fee")],
            vec![content(AT, r#"{"features":[],"fee":1,"x":1}"#)],
            r#"{"features":[],"x":1}"#,
        ),
        // The same value from both.
        (
            vec![path(AT, "/fee", "7"), path(AT, "/a", "1")],
            vec![path(AT, "/fee", "7")],
            r#"{"a":1,"features":["a","b"],"fee":7,"retry":{"times":3,"wait":10}}"#,
        ),
        // The same path, one above it, and one below it.
        (vec![path(AT, "/fee", "900")], vec![path(AT, "/fee", "5")], "CONFIG_MOVED"),
        (vec![path(AT, "/retry/times", "5")], vec![path(AT, "/retry", "1")], "CONFIG_MOVED"),
        (vec![path(AT, "/retry", "{}")], vec![path(AT, "/retry/times", "5")], "CONFIG_MOVED"),
        (vec![path(AT, "/retry/new", "5")], vec![unset(AT, "/retry")], "CONFIG_MOVED"),
        (vec![path(AT, "/fee", "2")], vec![remove(AT)], "CONFIG_MOVED"),
        (vec![path(AT, "/features/1", "\"x\"")], vec![unset(AT, "/features/0")], "CONFIG_MOVED"),
        (vec![remove(AT)], vec![path(AT, "/fee", "5")], "CONFIG_MOVED"),
    ]
}

#[test]
fn a_waiting_change_and_the_edits_of_others_both_take_effect() {
    for (edits, others, expected) in cases() {
        let mut fixture = cart();
        let set = fixture.set(edits.clone());
        let (id, hash) = (set.id.clone(), set.hash());
        fixture.operation("ann", ChangeOperation::Propose(set)).unwrap();
        let approve = ChangeOperation::Approve { change: id.clone(), hash: hash.into() };
        fixture.operation("bob", approve).unwrap();
        fixture.commit("eve", others).unwrap();
        let plan = fixture.plan(&id);
        assert_eq!(plan.conflicts.is_empty(), expected != "CONFIG_MOVED", "{edits:?}");
        assert_eq!(plan.waiting.unwrap().approvals.len(), 1);
        let applied = fixture.operation("ann", ChangeOperation::Apply { change: id.clone() });
        assert_eq!(result(&fixture, applied), expected, "{edits:?}");
        if expected == "CONFIG_MOVED" {
            let rejection = fixture.operation("ann", ChangeOperation::Apply { change: id.clone() });
            assert!(rejection.unwrap_err().to_string().contains("as:eve"));
            let rebased = fixture.operation("ann", ChangeOperation::Rebase { change: id.clone() });
            if rebased.is_err() {
                // The place of the value is gone.
                assert_eq!(code(rebased), "CONFIG_NO_PLACE");
                continue;
            }
            assert!(fixture.plan(&id).waiting.unwrap().approvals.is_empty());
            fixture.operation("ann", ChangeOperation::Apply { change: id }).unwrap();
        }
    }
}

#[test]
fn a_revert_keeps_what_others_have_edited_since() {
    for (edits, others, expected) in cases() {
        let mut fixture = cart();
        let before = fixture.get("shop/cart", "").unwrap();
        let change = fixture.commit("ann", edits.clone()).unwrap();
        let revision = fixture.tenant.revision;
        fixture.commit("eve", others).ok();
        if expected == "CONFIG_MOVED" || fixture.tenant.revision == revision {
            continue;
        }
        fixture.commit("ann", vec![revert(&change)]).unwrap();
        let after = fixture.get("shop/cart", "").unwrap();
        assert_ne!(after, before, "the edits of others are lost: {edits:?}");
    }
    for (edit, other) in [
        (path(AT, "/fee", "900"), path(AT, "/fee", "5")),
        (path(AT, "/retry/times", "5"), path(AT, "/retry", "1")),
        (path(AT, "/retry", "{}"), path(AT, "/retry/times", "5")),
        (path(AT, "/fee", "2"), remove(AT)),
        (remove(AT), path(AT, "/fee", "5")),
    ] {
        let mut fixture = cart();
        let change = fixture.commit("ann", vec![edit]).unwrap();
        fixture.commit("eve", vec![other]).unwrap();
        let conflict = fixture.commit("ann", vec![revert(&change)]).unwrap_err();
        assert_eq!(conflict.code(), "CONFIG_MOVED");
        assert!(conflict.to_string().contains("as:eve"), "{conflict}");
    }
    let mut fixture = cart();
    let bad = fixture.commit("ann", vec![path(AT, "/fee", "900")]).unwrap();
    fixture.commit("bob", vec![path(AT, "/name", "\"b\"")]).unwrap();
    fixture.commit("ann", vec![revert(&bad)]).unwrap();
    let restored = START.replace(r#""retry""#, r#""name":"b","retry""#);
    assert_eq!(fixture.get("shop/cart", "").unwrap(), restored);
    // Nothing is left to revert.
    let revision = fixture.tenant.revision;
    fixture.commit("ann", vec![revert(&bad)]).unwrap();
    assert_eq!(fixture.tenant.revision, revision);
}

#[test]
fn two_scheduled_changes_of_a_layer_both_take_effect() {
    let mut fixture = cart();
    let schedule = |fixture: &mut ConfigFixture, edits| {
        let set = ChangeSet { not_before_ms: fixture.tenant.now_ms + 60_000, ..fixture.set(edits) };
        let id = set.id.clone();
        fixture.operation("ann", ChangeOperation::Propose(set)).unwrap();
        id
    };
    fixture.commit("ann", vec![path(AT, "/sale", "false")]).unwrap();
    let begin = schedule(&mut fixture, vec![path(AT, "/sale", "true")]);
    let other = schedule(&mut fixture, vec![path(AT, "/fee", "0")]);
    // At the time of the proposal, there is no sale that could end.
    let end = schedule(&mut fixture, vec![path(AT, "/sale", "false"), path(AT, "/fee", "1")]);
    fixture.tenant.now_ms += 60_000;
    for (change, sale) in [(begin, true), (other, true), (end, false)] {
        fixture.operation("ann", ChangeOperation::Apply { change }).unwrap();
        let text = fixture.get("shop/cart", "").unwrap();
        assert!(text.contains(&format!(r#""sale":{sale}"#)), "{text}");
    }
}

/// Proposes changes of one author for the next hours, the first in one hour.
fn plan_of_hours(fixture: &mut ConfigFixture, who: &str, steps: Vec<Vec<Edit>>) -> Vec<ChangeId> {
    // Earlier levels do not record schedules in the history.
    fixture.tenant.level = meridian_domain::level::NEWEST;
    let steps = steps.into_iter().zip(1..);
    let proposed = steps.map(|(edits, hour)| {
        let not_before_ms = fixture.tenant.now_ms + hour * 3_600_000;
        let set = ChangeSet { not_before_ms, ..fixture.set(edits) };
        let id = set.id.clone();
        fixture.operation(who, ChangeOperation::Propose(set)).unwrap();
        id
    });
    proposed.collect()
}

fn apply(fixture: &mut ConfigFixture, change: &ChangeId) -> Result<(), Rejection> {
    fixture.operation("ann", ChangeOperation::Apply { change: change.clone() })
}

#[test]
fn the_steps_of_a_plan_take_effect_in_order() {
    let whole = |fee: u32| content(AT, &START.replace("\"fee\":1", &format!("\"fee\":{fee}")));
    for (steps, results) in [
        (
            vec![
                vec![path(AT, "/fee", "20")],
                vec![path(AT, "/fee", "10")],
                vec![unset(AT, "/fee")],
            ],
            [r#""fee":20"#, r#""fee":10"#, r#"["a","b"],"retry""#],
        ),
        (
            vec![vec![whole(20)], vec![whole(10)], vec![whole(30)]],
            [r#""fee":20"#, r#""fee":10"#, r#""fee":30"#],
        ),
        (
            vec![
                vec![path(AT, "/features/0", "1")],
                vec![path(AT, "/features/0", "2"), path(AT, "/fee", "7")],
                vec![path(AT, "/features", "[3]")],
            ],
            [r#"[1,"b"]"#, r#"[2,"b"],"fee":7"#, r#"[3],"fee":7"#],
        ),
        // A later step can be for a value that an earlier one adds.
        (
            vec![
                vec![path(AT, "/new", "1")],
                vec![path(AT, "/new", "2")],
                vec![path(AT, "/new", "3"), path(AT, "/retry/times", "9")],
            ],
            [r#""new":1"#, r#""new":2"#, r#""new":3,"retry":{"times":9"#],
        ),
    ] {
        let mut fixture = cart();
        let plan = plan_of_hours(&mut fixture, "ann", steps);
        fixture.commit("eve", vec![path(AT, "/theirs", "1")]).unwrap();
        for (change, result) in plan.iter().zip(results) {
            fixture.tenant.now_ms += 3_600_000;
            assert_eq!(fixture.plan(change).conflicts, Vec::<String>::new());
            apply(&mut fixture, change).unwrap();
            let text = fixture.get("shop/cart", "").unwrap();
            assert!(text.contains(result) && text.contains(r#""theirs":1"#), "{result}: {text}");
        }
    }
}

#[test]
fn other_edits_between_the_steps_of_a_plan_are_conflicts() {
    let steps = || vec![vec![path(AT, "/fee", "20")], vec![path(AT, "/fee", "10")]];
    // Also an unplanned edit of the author, such as a correction in an emergency.
    for who in ["eve", "ann"] {
        let mut fixture = cart();
        let plan = plan_of_hours(&mut fixture, "ann", steps());
        fixture.tenant.now_ms += 2 * 3_600_000;
        apply(&mut fixture, &plan[0]).unwrap();
        fixture.commit(who, vec![path(AT, "/fee", "0")]).unwrap();
        assert_eq!(fixture.plan(&plan[1]).conflicts.len(), 1);
        assert_eq!(code(apply(&mut fixture, &plan[1])), "CONFIG_MOVED");
    }
    // A plan that somebody else has made afterwards, and the steps in another order.
    let mut fixture = cart();
    let own = plan_of_hours(&mut fixture, "ann", steps());
    let theirs = plan_of_hours(&mut fixture, "eve", steps());
    fixture.tenant.now_ms += 2 * 3_600_000;
    apply(&mut fixture, &theirs[0]).unwrap();
    assert_eq!(code(apply(&mut fixture, &own[1])), "CONFIG_MOVED");
    apply(&mut fixture, &theirs[1]).unwrap();
    let mut fixture = cart();
    let plan = plan_of_hours(&mut fixture, "ann", steps());
    fixture.tenant.now_ms += 2 * 3_600_000;
    apply(&mut fixture, &plan[1]).unwrap();
    assert_eq!(code(apply(&mut fixture, &plan[0])), "CONFIG_NOT_FOUND", "it was superseded");
    // The first step moves the element that the second one changes.
    let mut fixture = cart();
    let steps = vec![
        vec![path(AT, "/features", r#"["x","a","b"]"#)],
        vec![path(AT, "/features/0", "\"z\"")],
    ];
    let plan = plan_of_hours(&mut fixture, "ann", steps);
    fixture.tenant.now_ms += 2 * 3_600_000;
    apply(&mut fixture, &plan[0]).unwrap();
    assert_eq!(code(apply(&mut fixture, &plan[1])), "CONFIG_MOVED");
}

#[test]
fn fields_of_environments_are_edited_independently() {
    let mut fixture = ConfigFixture::with_sample_data();
    let state = |approvals, description: &str| Edit::SetEnvironment {
        name: Environment::new("dev").unwrap(),
        state: EnvironmentState {
            parent: Some(Environment::new("base").unwrap()),
            approvals,
            description: description.into(),
            ..EnvironmentState::default()
        },
        base: None,
    };
    let protect = fixture.commit("ann", vec![state(1, "")]).unwrap();
    fixture.break_glass("bob", vec![state(1, "for tests")]).unwrap();
    fixture.break_glass("ann", vec![revert(&protect)]).unwrap();
    let key = Key::Environment(Environment::new("dev").unwrap());
    let found = RowReader::of(&fixture.tenant).state::<EnvironmentState>(&key).unwrap().unwrap();
    assert_eq!((found.approvals, &*found.description), (0, "for tests"));
}

#[test]
fn the_present_schema_decides_about_a_waiting_change() {
    let mut fixture = cart();
    let name = SchemaName::new("cart").unwrap();
    let schema = |maximum: u32| {
        let name = name.clone();
        let source = format!(r#"{{"properties":{{"sum":{{"maximum":{maximum}}}}}}}"#).into();
        Edit::Schema(SchemaEdit::Put { name, source, compatibility: None, base: None })
    };
    let to = SchemaRef::Tenant(name.clone(), None);
    let bind = Edit::Schema(SchemaEdit::Bind { layer: layer(AT), to, base: None });
    fixture.commit("ann", vec![schema(10), bind]).unwrap();
    let set = fixture.set(vec![path(AT, "/sum", "7")]);
    let change = set.id.clone();
    fixture.operation("ann", ChangeOperation::Propose(set)).unwrap();
    let apply = |fixture: &mut ConfigFixture| {
        fixture.operation("ann", ChangeOperation::Apply { change: change.clone() })
    };
    // Only both together are invalid.
    fixture.commit("bob", vec![schema(5)]).unwrap();
    assert_eq!(code(apply(&mut fixture)), "CONFIG_INVALID");
    fixture.commit("bob", vec![schema(8)]).unwrap();
    apply(&mut fixture).unwrap();
}

#[test]
fn a_waiting_change_restores_the_state_that_its_plan_has_shown() {
    let mut fixture = cart();
    let label = RevisionLabel::new("good").unwrap();
    let labelled = |revision| Edit::SetLabel { name: label.clone(), revision };
    fixture.commit("ann", vec![labelled(0)]).unwrap();
    let good = fixture.get("shop/cart", "").unwrap();
    fixture.commit("ann", vec![path(AT, "/fee", "900")]).unwrap();
    let bad = fixture.tenant.revision;
    fixture.commit("ann", vec![path(AT, "/fee", "901")]).unwrap();
    let restore =
        Edit::Restore { to: When::Label(label.clone()), application: None, scope: Scope::Values };
    let set = fixture.set(vec![restore.clone()]);
    let change = set.id.clone();
    fixture.operation("ann", ChangeOperation::Propose(set.clone())).unwrap();
    fixture.commit("eve", vec![labelled(bad)]).unwrap();

    // An earlier version would have stored the label itself.
    let key = Key::Waiting(change.clone());
    let space = meridian_domain::key::Space::CONFIG;
    let stored = fixture.tenant.keys[&(space, key.encode())].clone();
    fixture.tenant.replace_waiting(set);
    let apply = ChangeOperation::Apply { change };
    assert_eq!(code(fixture.operation("ann", apply.clone())), "CONFIG_MOVED");

    fixture.tenant.keys.insert((space, key.encode()), stored);
    fixture.operation("ann", apply).unwrap();
    assert_eq!(fixture.get("shop/cart", "").unwrap(), good);
}

/// Version 0.1.0 stored the schemas among the rows of a waiting change.
#[test]
fn changes_that_earlier_versions_stored_take_effect() {
    let mut fixture = cart();
    let name = SchemaName::new("cart").unwrap();
    let schema = |title: &str| {
        let source = format!(r#"{{"title":"{title}"}}"#).into();
        let name = name.clone();
        Edit::Schema(SchemaEdit::Put { name, source, compatibility: None, base: None })
    };
    fixture.commit("ann", vec![schema("a")]).unwrap();
    let set = fixture.set(vec![path(AT, "/fee", "7")]);
    let change = set.id.clone();
    fixture.operation("ann", ChangeOperation::Propose(set)).unwrap();
    let key = Key::Waiting(change.clone());
    let held = RowReader::of(&fixture.tenant).get(&key).unwrap().unwrap();
    let mut waiting: WaitingChange = held.state().unwrap();
    let dependency = Key::Schema(name.clone());
    let revision = RowReader::of(&fixture.tenant).get(&dependency).unwrap().unwrap().revision;
    waiting.bases.push((dependency.encode(), revision));
    let row = meridian_domain::config::row::Row {
        state: meridian_domain::config::row::RowState::encode(&waiting),
        ..held.row.clone()
    };
    let space = meridian_domain::key::Space::CONFIG;
    let stored = fixture.tenant.keys.get_mut(&(space, key.encode())).unwrap();
    stored.value = row.encode();
    fixture.commit("bob", vec![schema("b"), path(AT, "/name", "1")]).unwrap();
    assert!(fixture.plan(&change).conflicts.is_empty());
    fixture.operation("ann", ChangeOperation::Apply { change }).unwrap();
    assert!(fixture.get("shop/cart", "").unwrap().contains(r#""fee":7,"name":1"#));
}

#[test]
fn a_part_of_an_inherited_list_or_number_cannot_be_set_alone() {
    let mut fixture = cart();
    let prod = "shop/cart@environment/prod";
    for (at, pointer) in [
        (prod, "/features/0"),
        (prod, "/features/-"),
        (prod, "/fee/foo"),
        ("shop/cart@environment/prod-eu", "/features/1"),
        ("shop/cart@region/eu", "/features/0"),
        ("shop/cart@labels/tier=canary", "/fee/a/b"),
    ] {
        let edit = path(at, pointer, "1");
        assert_eq!(
            code(fixture.commit("ann", vec![edit.clone()])),
            "CONFIG_INHERITED",
            "{at} {pointer}"
        );
        let set = fixture.set(vec![edit]);
        assert_eq!(
            code(fixture.operation("ann", ChangeOperation::Propose(set))),
            "CONFIG_INHERITED"
        );
    }
    // The whole value can be set, members of inherited objects, and elements of a list in the same layer.
    let edits = vec![
        path(prod, "/features", r#"["x","y"]"#),
        path(prod, "/features/0", "\"z\""),
        path(prod, "/retry/times", "9"),
        path(prod, "/new/0", "1"),
    ];
    fixture.commit("ann", edits).unwrap();
    assert_eq!(
        fixture.get("shop/cart", "prod").unwrap(),
        r#"{"features":["z","y"],"fee":1,"new":{"0":1},"retry":{"times":9,"wait":10}}"#
    );
    // The lower layer can become an object in the same change.
    let edits =
        vec![path("shop/cart@environment/dev", "/fee/a", "1"), path(AT, "/fee", r#"{"b":2}"#)];
    fixture.commit("ann", edits).unwrap();
}

/// 10,500 values in one second is the goal for a member; the number of steps must not grow with the square.
#[test]
fn the_largest_document_is_explained() {
    let mut fixture = ConfigFixture::with_sample_data();
    let settings = (0..3_300).map(|n| format!(r#""s{n:04}":{{"a":true,"b":{n},"c":"note"}}"#));
    let text = format!("{{{}}}", settings.collect::<Vec<_>>().join(","));
    fixture.commit("ann", vec![content("shop/large@defaults", &text)]).unwrap();
    let edits =
        (0..40).map(|n| path("shop/large@environment/prod", &format!("/s{n:04}/b"), "null"));
    fixture.commit("bob", edits.collect()).unwrap();
    let query = Effective {
        application: Application::new("shop").unwrap(),
        document: Document::new("large").unwrap(),
        target: target("prod", ""),
        when: When::Now,
        explain: true,
        flat_names: false,
    };
    let leaves = fixture.read(&query).unwrap().leaves;
    assert_eq!(leaves.len(), 3 * 3_300);
    let removed = leaves.iter().filter(|leaf| leaf.value.is_none());
    assert_eq!(removed.filter(|leaf| leaf.values.len() == 2).count(), 40);
    assert!(leaves.iter().all(|leaf| !leaf.values.is_empty()));
}

#[test]
fn an_emptied_parent_stays_unless_it_only_held_an_override() {
    let mut fixture = cart();
    let prod = "shop/cart@environment/prod";
    let defaults = r#"{"a":{"x":1},"l":[{"dir":{"x":1}}],"n":7}"#;
    fixture.commit("ann", vec![content(AT, defaults), content(prod, r#"{"n":{"x":1}}"#)]).unwrap();
    fixture
        .commit("ann", vec![unset(AT, "/a/x"), unset(AT, "/l/0/dir/x"), unset(prod, "/n/x")])
        .unwrap();
    assert_eq!(fixture.get("shop/cart", "prod").unwrap(), r#"{"a":{},"l":[{"dir":{}}],"n":7}"#);
}
