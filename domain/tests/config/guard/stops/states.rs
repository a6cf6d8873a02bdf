//! Stops are part of an earlier state: in rollbacks, and for the readers of a label.

use super::*;

const KILLED: &str = "/flags/pay/killed";

impl ConfigFixture {
    fn set_label(&mut self, name: &str) {
        self.edit(vec![Edit::SetLabel { name: label(name), revision: 0 }]);
    }

    /// The documents that the plan of an edit says will still differ.
    fn differences(&mut self, edit: Edit) -> String {
        self.compact();
        let set = self.set(vec![edit]);
        let hints = self.read(&query::DryRun { set }).unwrap().description.hints;
        let differing = hints.into_iter().filter(|hint| hint.kind == HintKind::StillDiffers);
        differing.map(|hint| hint.text).collect()
    }

    fn pinned(&mut self, document: &str, environment: &str) -> Result<String, Rejection> {
        self.compact();
        self.get_at(document, &target(environment, ""), When::Label(label("good")))
    }
}

fn rollback(application: &str, environment: &str) -> Edit {
    Edit::RestorePart {
        to: When::Label(label("good")),
        application: Application::new(application).ok(),
        document: None,
        environment: Environment::new(environment).ok(),
        scope: Scope::Values,
    }
}

fn complete_rollback() -> Edit {
    Edit::Restore { to: When::Label(label("good")), application: None, scope: Scope::Values }
}

#[test]
fn a_rollback_undoes_a_launch() {
    let launches = [
        (off(PROD), unset(PROD, SWITCH)),
        (off(PROD), on(PROD)),
        (off(PROD), on(CHILD)),
        (off(PROD), on(REGION)),
        (off(DEFAULTS), on(PROD)),
        (path(DEFAULTS, KILLED, "true"), unset(DEFAULTS, KILLED)),
    ];
    for (stop, launch) in launches {
        let mut fixture = ConfigFixture::with_enabled_flags();
        // A file has prepared the launch in the child, so its layer does not change.
        fixture.edit(vec![stop]);
        fixture.edit(vec![content(CHILD, ENABLED)]);
        let readers = fixture.readers();
        fixture.set_label("good");
        fixture.edit(vec![launch.clone()]);
        assert_ne!(fixture.readers(), readers);

        assert_eq!(fixture.differences(complete_rollback()), "", "{launch:?}");
        let undone = fixture.edit(vec![complete_rollback()]);
        assert_eq!(fixture.readers(), readers, "{launch:?}");

        let revision = fixture.tenant.revision;
        fixture.edit(vec![complete_rollback()]);
        assert_eq!(fixture.tenant.revision, revision, "{launch:?}");
        fixture.edit(vec![revert(undone)]);
        assert_ne!(fixture.readers(), readers);
    }
}

#[test]
fn a_limited_rollback_stops_the_flag_only_for_its_own_readers() {
    for (stop, launch) in [
        (off(DEFAULTS), unset(DEFAULTS, SWITCH)),
        (path(DEFAULTS, KILLED, "true"), unset(DEFAULTS, KILLED)),
    ] {
        for (environment, expected) in [("prod", "dev"), ("prod-eu", "dev prod region canary")] {
            let mut fixture = ConfigFixture::with_enabled_flags();
            fixture.edit(vec![stop.clone()]);
            fixture.set_label("good");
            fixture.edit(vec![launch.clone()]);
            fixture.edit(vec![rollback("shop", environment)]);
            assert_eq!(fixture.readers(), expected);
        }
    }

    // The layer of a region belongs to no environment.
    let mut fixture = ConfigFixture::with_enabled_flags();
    fixture.edit(vec![off(REGION)]);
    fixture.set_label("good");
    fixture.edit(vec![unset(REGION, SWITCH)]);
    let note = fixture.differences(rollback("", "prod"));
    assert!(note.ends_with("leaves the kill switch of shop/pay at region/eu"), "{note}");
}

#[test]
fn a_rollback_says_that_a_later_stop_still_differs() {
    let mut fixture = ConfigFixture::with_enabled_flags();
    fixture.set_label("good");
    fixture.edit(vec![off(PROD)]);
    let note = fixture.differences(complete_rollback());
    assert!(note.starts_with("shop/flags /flags/pay/enabled still differs"), "{note}");
    assert!(note.ends_with("leaves the kill switch of shop/pay at environment/prod"), "{note}");
}

#[test]
fn a_pending_rollback_stops_the_flag_also_if_somebody_was_faster() {
    for is_stopped_meanwhile in [false, true] {
        let mut fixture = ConfigFixture::with_enabled_flags();
        fixture.edit(vec![off(PROD), off(REGION)]);
        fixture.set_label("good");
        fixture.edit(vec![unset(PROD, SWITCH), unset(REGION, SWITCH)]);
        fixture.protect(1);
        assert_eq!(code(fixture.commit("ann", vec![complete_rollback()])), "APPROVAL_NEEDED");

        fixture.propose_as_ann("back", vec![complete_rollback()]);
        if is_stopped_meanwhile {
            fixture.break_glass("st", vec![off(PROD)]).unwrap();
        }
        fixture.approve_plan("bob", "back");
        fixture.apply_as_ann("back").unwrap();
        assert_eq!(fixture.readers(), "dev");
    }
}

#[test]
fn undoing_a_renaming_stops_the_old_name_and_no_other_flag() {
    let name = |flag: &str| (Some(Application::new("shop").unwrap()), Box::from(flag));
    let stop = path(PROD, "/flags/till/enabled", "false");
    for is_revert in [false, true] {
        let mut fixture = ConfigFixture::with_enabled_flags();
        fixture.edit(vec![path(
            DEFAULTS,
            "/flags/pay/rules",
            r#"[{"name":"a","percent":5,"serve":"on"}]"#,
        )]);
        fixture.set_label("good");
        let renaming = Copying {
            from: name("pay"),
            to: name("till"),
            places: None,
            replaces: false,
            renames: true,
        };
        let renamed = fixture.edit(fixture.transferred(Transfer::Flag(renaming)).unwrap());
        fixture.edit(vec![unset(DEFAULTS, "/flags/other")]);
        fixture.edit(vec![stop.clone()]);

        fixture.edit(vec![if is_revert { revert(renamed) } else { complete_rollback() }]);
        assert_eq!(fixture.readers(), "dev");
        if !is_revert {
            assert_eq!(fixture.readers_at("other", &When::Now), EVERYBODY);
        }
    }

    // Two changes that remove one flag and create another are no renaming.
    let mut fixture = ConfigFixture::with_enabled_flags();
    fixture.set_label("good");
    for edit in [
        unset(DEFAULTS, "/flags/pay"),
        path(DEFAULTS, "/flags/till", FLAG),
        stop,
        complete_rollback(),
    ] {
        fixture.edit(vec![edit]);
    }
    assert_eq!(fixture.readers(), EVERYBODY);

    // Nor is a file that replaces a flag by another one.
    for (owner, fields) in [("files", ""), ("", r#""description":"Another feature","#)] {
        let mut fixture = ConfigFixture::with_enabled_flags();
        let flag = FLAG.replacen('{', &format!("{{{fields}"), 1);
        let file = content(DEFAULTS, &format!(r#"{{"flags":{{"till":{flag},"other":{FLAG}}}}}"#));
        let set =
            ChangeSet { owner: owner.into(), ..ChangeSet::new(change_id("merged"), vec![file]) };
        fixture.operation("ann", ChangeOperation::Commit(set)).unwrap();
        fixture.edit(vec![path(PROD, "/flags/till/enabled", "false")]);
        fixture.edit(vec![revert(change_id("merged"))]);
        assert_eq!(fixture.readers(), EVERYBODY, "{owner}");
    }
}

#[test]
fn moving_a_label_past_the_end_of_a_stop_needs_approvals() {
    let mut fixture = ConfigFixture::with_enabled_flags();
    fixture.edit(vec![off(PROD)]);
    fixture.set_label("good");
    fixture.edit(vec![unset(PROD, SWITCH)]);
    fixture.protect(1);
    fixture.compact();
    let moved = Edit::SetLabel { name: label("good"), revision: 0 };
    assert_eq!(code(fixture.commit("ann", vec![moved])), "APPROVAL_NEEDED");
}

#[test]
fn a_later_stop_follows_the_present_parents_and_the_layers_those_of_the_label() {
    let is_on = |fixture: &mut ConfigFixture, environment| {
        is_enabled(
            &json::read(fixture.pinned("shop/flags", environment).unwrap().as_bytes()).unwrap(),
            "pay",
        )
    };
    let mut fixture = ConfigFixture::with_enabled_flags();
    fixture.edit(vec![path("shop/limits@environment/prod", "/own", "1")]);
    fixture.set_label("good");
    let limits = ["dev", "prod-eu"].map(|it| fixture.pinned("shop/limits", it).unwrap());

    fixture.edit(vec![environment("dev", "prod", 0), environment("prod-eu", "", 0)]);
    fixture.edit(vec![off(PROD)]);
    assert_eq!(["prod", "dev", "prod-eu"].map(|it| is_on(&mut fixture, it)), [false, false, true]);
    assert_eq!(["dev", "prod-eu"].map(|it| fixture.pinned("shop/limits", it).unwrap()), limits);
}

#[test]
fn a_newer_environment_gets_the_pinned_values_of_its_parent_or_an_error() {
    let mut fixture = ConfigFixture::with_enabled_flags();
    fixture.edit(vec![path("shop/limits@environment/prod", "/own", "1")]);
    fixture.set_label("good");
    fixture.edit(vec![
        environment("prod-us", "prod", 0),
        environment("prod-us-west", "prod-us", 0),
        environment("qa", "", 0),
        path("shop/limits@environment/prod", "/own", "2"),
        path("shop/limits@environment/prod-us", "/own", "3"),
    ]);
    fixture.edit(vec![off("shop/flags@environment/prod-us")]);

    let parent = fixture.pinned("shop/limits", "prod").unwrap();
    assert!(parent.contains(r#""own":1"#), "{parent}");
    for name in ["prod-us", "prod-us-west"] {
        assert_eq!(fixture.pinned("shop/limits", name).unwrap(), parent);
        assert!(fixture.pinned("shop/flags", name).unwrap().contains(r#""enabled":false"#));
    }
    assert_eq!(code(fixture.pinned("shop/limits", "qa")), "CONFIG_NOT_FOUND");

    // Its readers notice a move of the label.
    fixture.edit(vec![environment("prod-us", "prod", 1)]);
    fixture.compact();
    let moved = Edit::SetLabel { name: label("good"), revision: 0 };
    assert_eq!(code(fixture.commit("ann", vec![moved])), "APPROVAL_NEEDED");
}
