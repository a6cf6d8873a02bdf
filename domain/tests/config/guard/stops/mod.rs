//! A stopped flag stays off for every reader until a request names its switch.

mod sequences;
mod states;
mod variants;

use meridian_domain::access::reach::Exception;
use meridian_domain::change::description::HintKind;
use meridian_domain::change::plan::dry_run;
use meridian_domain::change::transfer::{Copying, ExpandTransfers, Promotion, Transfer};
use meridian_domain::config::layer::Labels;
use meridian_domain::config::outcome::Outcome;
use meridian_domain::config::value::Value;
use meridian_domain::level;
use meridian_domain::rollout::Obstacle;
use meridian_domain::rollout::observation::ObserveRollout;
use meridian_domain::rollout::request::{Operation, OvertakenRollouts};

use crate::*;

const DEFAULTS: &str = "shop/flags@defaults";
const PROD: &str = "shop/flags@environment/prod";
const CHILD: &str = "shop/flags@environment/prod-eu";
const REGION: &str = "shop/flags@region/eu";
const CANARY: &str = "shop/flags@labels/tier=canary";
const SWITCH: &str = "/flags/pay/enabled";
const FLAG: &str = r#"{"variants":{"on":true,"off":false},"default":"on","off":"off"}"#;
const ENABLED: &str = r#"{"flags":{"pay":{"enabled":true}}}"#;
const HOUR_MS: u64 = 3_600_000;

fn definitions() -> Edit {
    content(DEFAULTS, &format!(r#"{{"flags":{{"pay":{FLAG},"other":{FLAG}}}}}"#))
}

fn off(at: &str) -> Edit {
    path(at, SWITCH, "false")
}

fn on(at: &str) -> Edit {
    path(at, SWITCH, "true")
}

fn revert(change: ChangeId) -> Edit {
    Edit::Revert { change, scope: Scope::Values }
}

fn is_enabled(document: &Value, flag: &str) -> bool {
    let flag = document.step("flags").unwrap().step(flag).unwrap();
    flag.step("enabled") != Some(&false.into()) && flag.step("killed") != Some(&true.into())
}

fn all_readers() -> [(&'static str, Target); 5] {
    let canary = Target { labels: Labels::parse("tier=canary").unwrap(), ..target("prod", "") };
    [
        ("dev", target("dev", "")),
        ("prod", target("prod", "")),
        ("child", target("prod-eu", "")),
        ("region", target("prod", "eu")),
        ("canary", canary),
    ]
}

impl ConfigFixture {
    /// The flags `pay` and `other` are on everywhere, and nothing is protected.
    fn with_enabled_flags() -> Self {
        let mut fixture = Self::with_sample_data();
        fixture.tenant.level = level::NEWEST;
        fixture.edit(vec![definitions()]);
        fixture
    }

    fn edit(&mut self, edits: Vec<Edit>) -> ChangeId {
        self.commit("ann", edits).unwrap()
    }

    /// The readers for which a flag is enabled.
    fn readers_at(&self, flag: &str, when: &When) -> String {
        let enabled = all_readers().into_iter().filter(|(_, target)| {
            let text = self.get_at("shop/flags", target, when.clone()).unwrap();
            is_enabled(&json::read(text.as_bytes()).unwrap(), flag)
        });
        enabled.map(|(name, _)| name).collect::<Vec<_>>().join(" ")
    }

    fn readers(&self) -> String {
        self.readers_at("pay", &When::Now)
    }

    /// What the plan of some edits says about stops.
    fn stop_hints(&mut self, edits: Vec<Edit>) -> String {
        self.propose_as_ann("planned", edits);
        let change = change_id("planned");
        let hints = self.plan(&change).description.hints;
        self.operation("ann", ChangeOperation::Withdraw { change }).unwrap();
        let stops = hints.into_iter().filter(|hint| hint.kind == HintKind::Stopped);
        stops.map(|hint| format!("{}; {}", hint.text, hint.command)).collect::<Vec<_>>().join("\n")
    }

    fn transferred(&self, transfer: Transfer) -> Result<Vec<Edit>, Rejection> {
        Ok(self.read(&ExpandTransfers(vec![transfer]))?.edits)
    }

    /// The flags of the instances in `prod` that take part in the rollout `sale`.
    fn rolled_out_flags(&self) -> Value {
        let (shop, flags) = (Application::new("shop").unwrap(), Document::new("flags").unwrap());
        let (prod, sale) = (target("prod", ""), change_id("sale"));
        let outcome = Outcome::after_change(&self.tenant, &shop, &flags, &prod, &sale, 1);
        (**outcome.value().unwrap().0).clone()
    }
}

const EVERYBODY: &str = "dev prod child region canary";

#[test]
fn a_stop_holds_for_the_regions_and_instances_of_its_environment() {
    let mut fixture = ConfigFixture::with_enabled_flags();
    for edit in [off(DEFAULTS), on(REGION), on(CANARY), on(PROD)] {
        fixture.edit(vec![edit]);
    }
    assert_eq!(fixture.readers(), "prod child region canary");

    fixture.edit(vec![off(PROD)]);
    assert_eq!(fixture.readers(), "");
    assert_eq!(fixture.readers_at("other", &When::Now), EVERYBODY);

    // Later requests make exceptions, until the stop is repeated.
    fixture.edit(vec![on(REGION)]);
    assert_eq!(fixture.readers(), "region");
    fixture.edit(vec![on(CHILD)]);
    assert_eq!(fixture.readers(), "child region");
    fixture.edit(vec![off(PROD)]);
    assert_eq!(fixture.readers(), "child");
}

#[test]
fn a_child_keeps_its_own_switch_unless_the_flag_is_stopped_everywhere() {
    let mut fixture = ConfigFixture::with_enabled_flags();
    fixture.edit(vec![content(CHILD, ENABLED)]);
    fixture.edit(vec![off(PROD)]);
    assert_eq!(fixture.readers(), "dev child");

    let everywhere = fixture.edit(vec![path(DEFAULTS, "/flags/pay/killed", "true")]);
    assert_eq!(fixture.readers(), "");
    fixture.edit(vec![revert(everywhere)]);
    assert_eq!(fixture.readers(), "dev child");

    // Once it has given up its switch, no file brings it back.
    fixture.edit(vec![unset(CHILD, SWITCH)]);
    fixture.edit(vec![content(CHILD, ENABLED)]);
    assert_eq!(fixture.readers(), "dev");
}

#[test]
fn no_write_of_a_file_or_a_state_lifts_a_stop_and_its_plan_says_so() {
    let restore =
        |scope| Edit::Restore { to: When::Label(label("good")), application: None, scope };
    for (stop, place, command) in
        [(DEFAULTS, "defaults", ""), (PROD, "environment/prod", " --env prod")]
    {
        for write in [
            content(PROD, ENABLED),
            content(CHILD, ENABLED),
            content(REGION, ENABLED),
            path(PROD, "/flags/pay", r#"{"enabled":true}"#),
            restore(Scope::Values),
            restore(Scope::Settings),
        ] {
            let mut fixture = ConfigFixture::with_enabled_flags();
            fixture.edit(vec![Edit::SetLabel { name: label("good"), revision: 0 }]);
            fixture.edit(vec![path("shop/limits@defaults", "/max", "0")]);
            fixture.commit("st", vec![off(stop)]).unwrap();
            let readers = fixture.readers();

            assert_eq!(
                fixture.stop_hints(vec![write.clone()]),
                format!(
                    "flag shop/pay stays stopped at {place} (by as:st) until it is switched on; meridian flag on shop/pay{command}"
                ),
                "{write:?}"
            );
            fixture.edit(vec![write.clone()]);
            assert_eq!(fixture.readers(), readers, "{write:?}");

            // Nor does the next stop take the file for a switch of the child.
            fixture.edit(vec![off(stop)]);
            assert_eq!(fixture.readers(), readers, "{write:?}");
        }
    }
}

#[test]
fn only_a_request_that_names_the_switch_lifts_a_stop() {
    let lifts: [fn(ChangeId) -> Vec<Edit>; 4] = [
        |_| vec![on(PROD)],
        |_| vec![on(PROD), unset(PROD, SWITCH)],
        |_| vec![unset(PROD, SWITCH)],
        |stop| vec![revert(stop)],
    ];
    for lift in lifts {
        let mut fixture = ConfigFixture::with_enabled_flags();
        let stop = fixture.edit(vec![off(PROD)]);
        assert_eq!(fixture.readers(), "dev");
        assert_eq!(fixture.stop_hints(lift(stop.clone())), "");
        let lifted = fixture.edit(lift(stop));
        assert_eq!(fixture.readers(), EVERYBODY);
        fixture.edit(vec![revert(lifted)]);
        assert_eq!(fixture.readers(), "dev");
    }

    // The revert of an earlier stop does not name the present one.
    let mut fixture = ConfigFixture::with_enabled_flags();
    let first = fixture.edit(vec![off(PROD)]);
    fixture.edit(vec![on(PROD), unset(PROD, SWITCH)]);
    let own = query::Content { layer: layer(PROD), when: When::Now };
    assert_eq!(code(fixture.read(&own)), "CONFIG_NOT_FOUND", "no empty layer remains");
    fixture.edit(vec![off(PROD)]);
    assert_eq!(code(fixture.commit("ann", vec![revert(first)])), "CONFIG_MOVED");
}

#[test]
fn a_label_has_its_own_stops_and_the_present_ones_and_a_revision_only_its_own() {
    let mut fixture = ConfigFixture::with_enabled_flags();
    fixture.edit(vec![Edit::SetLabel { name: label("v1"), revision: 0 }]);
    let before = fixture.tenant.revision;
    fixture.edit(vec![off(PROD)]);
    let stopped = fixture.tenant.revision;
    fixture.edit(vec![Edit::SetLabel { name: label("v2"), revision: 0 }]);
    // The tenant of these tests has no old versions, so the past comes from the history.
    fixture.tenant.compacted = fixture.tenant.revision;
    assert_eq!(fixture.readers_at("pay", &When::Label(label("v1"))), "dev");

    fixture.edit(vec![unset(PROD, SWITCH)]);
    fixture.tenant.compacted = fixture.tenant.revision;
    assert_eq!(fixture.readers_at("pay", &When::Label(label("v1"))), EVERYBODY);
    assert_eq!(fixture.readers_at("pay", &When::Label(label("v2"))), "dev");
    assert_eq!(fixture.readers_at("pay", &When::Revision(before)), EVERYBODY);
    assert_eq!(fixture.readers_at("pay", &When::Revision(stopped)), "dev");
}

#[test]
fn a_stop_ends_the_rollout_of_a_launch_although_it_changes_no_value() {
    for disabled in [off(PROD), off(DEFAULTS), path(PROD, "/flags/pay", r#"{"enabled":false}"#)] {
        let mut fixture = ConfigFixture::with_enabled_flags();
        fixture.edit(vec![disabled]);
        fixture.protect(1);
        fixture.propose_as_ann("sale", vec![on(PROD)]);
        fixture.approve_plan("bob", "sale");
        assert!(rollouts::start(&mut fixture).unwrap());
        assert!(is_enabled(&fixture.rolled_out_flags(), "pay"));

        let (system, stop) = (&Principal::System, fixture.set(vec![off(PROD)]));
        let rows = dry_run(fixture.tenant.call(system), &stop).unwrap().items;
        let overtaken = OvertakenRollouts { change: stop.id, rows };
        assert_eq!(
            answer(fixture.tenant.call(system), &overtaken).unwrap().content,
            [change_id("sale")]
        );

        assert_eq!(code(fixture.commit("st", vec![off(PROD)])), "APPROVAL_NEEDED");
        fixture.break_glass("st", vec![off(PROD)]).unwrap();
        assert_eq!(fixture.last_change().exception.unwrap().exception, Exception::KillSwitch);
        let observation = ObserveRollout { change: change_id("sale"), reports: vec![] };
        let observed = answer(fixture.tenant.call(system), &observation).unwrap().content;
        assert_eq!(observed.obstacle, Some(Obstacle::Overtaken));
        assert!(rollouts::change(&mut fixture, Operation::Finish).is_err());
        assert!(!fixture.readers().contains("prod"));
    }
}

#[test]
fn a_stop_reaches_a_flag_that_only_a_rollout_has() {
    let mut fixture = ConfigFixture::with_enabled_flags();
    fixture.propose_as_ann("sale", vec![path(DEFAULTS, "/flags/new", FLAG)]);
    assert!(rollouts::start(&mut fixture).unwrap());
    assert_eq!(
        code(fixture.commit("st", vec![path(PROD, "/flags/nwe/enabled", "false")])),
        "CONFIG_INVALID"
    );

    fixture.edit(vec![path(PROD, "/flags/new/enabled", "false")]);
    assert!(!is_enabled(&fixture.rolled_out_flags(), "new"));
    rollouts::change(&mut fixture, Operation::Finish).unwrap();
    assert_eq!(fixture.readers_at("new", &When::Now), "dev");
}

#[test]
fn a_waiting_change_lifts_no_later_stop() {
    for (at, not_before_ms) in [(PROD, 0), (CHILD, 0), (REGION, ChangeSet::WHEN_APPROVED)] {
        let mut fixture = ConfigFixture::with_enabled_flags();
        fixture.edit(vec![off(PROD)]);
        let set = ChangeSet { not_before_ms, ..ChangeSet::new(change_id("launch"), vec![on(at)]) };
        fixture.operation("ann", ChangeOperation::Propose(set)).unwrap();
        fixture.edit(vec![off(PROD)]);

        let change = change_id("launch");
        assert_eq!(fixture.plan(&change).conflicts.len(), 1, "{at}");
        assert_eq!(code(fixture.apply_as_ann("launch")), "CONFIG_MOVED", "{at}");
        fixture.operation("ann", ChangeOperation::Rebase { change }).unwrap();
        fixture.apply_as_ann("launch").unwrap();
        assert_ne!(fixture.readers(), "dev", "{at}");
    }
}

#[test]
fn a_scheduled_pause_does_not_hide_a_stop_from_the_schedule_that_ends_it() {
    for (has_incident, expected) in [(false, "accepted"), (true, "CONFIG_MOVED")] {
        let mut fixture = ConfigFixture::with_enabled_flags();
        for (name, edit) in [("pause", off(PROD)), ("resume", on(PROD))] {
            let not_before_ms = fixture.tenant.now_ms + HOUR_MS;
            let set = ChangeSet { not_before_ms, ..ChangeSet::new(change_id(name), vec![edit]) };
            fixture.operation("ann", ChangeOperation::Propose(set)).unwrap();
        }
        if has_incident {
            fixture.edit(vec![off(PROD)]);
        }

        fixture.tenant.now_ms += 2 * HOUR_MS;
        fixture.apply_as_ann("pause").unwrap();
        assert_eq!(code(fixture.apply_as_ann("resume")), expected);
    }
}

#[test]
fn a_stop_that_only_pinned_programs_notice_passes_the_guard() {
    let mut fixture = ConfigFixture::with_enabled_flags();
    fixture.edit(vec![Edit::SetLabel { name: label("v1"), revision: 0 }]);
    fixture.edit(vec![path(PROD, "/flags/pay", r#"{"enabled":false}"#)]);
    fixture.protect(1);

    assert_eq!(code(fixture.commit("ann", vec![off(DEFAULTS)])), "APPROVAL_NEEDED");
    fixture.break_glass("ann", vec![off(DEFAULTS)]).unwrap();
    assert_eq!(code(fixture.commit("ann", vec![unset(DEFAULTS, SWITCH)])), "APPROVAL_NEEDED");

    // With a stop of its own, `prod` notices nothing.
    fixture.break_glass("ann", vec![off(PROD)]).unwrap();
    fixture.edit(vec![unset(DEFAULTS, SWITCH)]);
    assert_eq!(code(fixture.commit("ann", vec![unset(PROD, SWITCH)])), "APPROVAL_NEEDED");
}

#[test]
fn a_stop_outlives_its_flag_its_application_and_its_environment() {
    let removals = [
        vec![unset(DEFAULTS, "/flags/pay")],
        vec![Edit::RemoveApplication { name: Application::new("shop").unwrap() }],
        vec![Edit::RemoveEnvironment { name: Environment::new("prod-eu").unwrap() }],
    ];
    for removal in removals {
        let mut fixture = ConfigFixture::with_enabled_flags();
        let to = When::Revision(fixture.tenant.revision);
        fixture.edit(vec![off(CHILD)]);
        fixture.edit(removal);
        fixture.edit(vec![Edit::Restore { to, application: None, scope: Scope::Settings }]);
        assert_eq!(fixture.readers(), "dev prod region canary");
    }

    let mut fixture = ConfigFixture::with_enabled_flags();
    fixture.edit(vec![off(CHILD)]);
    fixture.edit(vec![Edit::RemoveEnvironment { name: Environment::new("prod-eu").unwrap() }]);
    assert!(fixture.stop_hints(vec![environment("prod-eu", "prod", 0)]).contains("stays stopped"));
}

#[test]
fn a_stopped_flag_stays_defined_until_it_is_removed_by_name_or_switched_on() {
    let without = content(DEFAULTS, &format!(r#"{{"flags":{{"other":{FLAG}}}}}"#));
    let removals = [without, Edit::RemoveContent { layer: layer(DEFAULTS), base: None }];
    let endings = [vec![unset(DEFAULTS, "/flags/pay")], vec![on(PROD), unset(PROD, SWITCH)]];
    for (removal, ending) in removals.iter().flat_map(|it| endings.iter().map(move |end| (it, end)))
    {
        let mut fixture = ConfigFixture::with_enabled_flags();
        fixture.edit(vec![off(PROD)]);
        let hints = fixture.stop_hints(vec![removal.clone()]);
        assert!(hints.ends_with("meridian flag remove shop/pay"), "{hints}");

        // Repeating the stop keeps what is left of the flag.
        for edit in [removal.clone(), off(PROD)] {
            fixture.edit(vec![edit]);
            let text = fixture.get("shop/flags", "prod-eu").unwrap();
            assert!(
                text.contains(r#""enabled":false,"off":"off","variants":{"off":false}"#),
                "{text}"
            );
            assert!(!fixture.get("shop/flags", "dev").unwrap_or_default().contains("pay"));
        }
        assert!(fixture.stop_hints(vec![definitions()]).contains("stays stopped"));

        fixture.edit(ending.clone());
        assert!(!fixture.get("shop/flags", "prod").unwrap_or_default().contains("pay"));
    }
}

#[test]
fn removing_an_override_by_name_does_not_end_what_a_stop_keeps() {
    let mut fixture = ConfigFixture::with_enabled_flags();
    for edit in [
        off(PROD),
        path(CHILD, "/flags/pay/default", r#""off""#),
        unset(CHILD, "/flags/pay"),
        Edit::RemoveContent { layer: layer(DEFAULTS), base: None },
    ] {
        fixture.edit(vec![edit]);
    }
    let text = fixture.get("shop/flags", "prod").unwrap();
    assert!(text.contains(r#""off":"off","variants":{"off":false}"#), "{text}");
}

#[test]
fn a_fallback_adds_no_variant_of_another_type() {
    for (variants, is_added) in [(r#"{"on":true}"#, true), (r#"{"on":"new"}"#, false)] {
        let mut fixture = ConfigFixture::with_enabled_flags();
        fixture.tenant.level = level::FLAG_STOPS;
        fixture.edit(vec![off(PROD)]);
        let flags = format!(r#"{{"flags":{{"pay":{{"variants":{variants},"default":"on"}}}}}}"#);
        fixture.edit(vec![content(DEFAULTS, &flags)]);

        let text = fixture.get("shop/flags", "prod").unwrap();
        assert!(text.contains(r#""enabled":false"#), "{text}");
        assert_eq!(text.contains(r#""off":false"#), is_added, "{text}");
    }
}

#[test]
fn a_stop_of_a_flag_that_is_off_needs_no_approvals_and_says_what_it_has_not_recorded() {
    let answer = |fixture: &mut ConfigFixture, edit: Edit| {
        let (revision, edits) = (fixture.tenant.revision, vec![edit]);
        let change = fixture.edit(edits.clone());
        assert_eq!(fixture.tenant.revision, revision);
        let (description, _) = fixture.read(&query::Written::Nothing(&change, &edits)).unwrap();
        description.hints.into_iter().map(|hint| hint.text).collect::<String>()
    };

    let mut fixture = ConfigFixture::with_enabled_flags();
    fixture.edit(vec![off(PROD)]);
    fixture.protect(1);
    assert_eq!(answer(&mut fixture, off(PROD)), "");
    fixture.propose_as_ann("launch", vec![on(PROD)]);
    assert!(answer(&mut fixture, off(PROD)).contains("so a pending change can still turn it on"));

    for (at, field) in [(PROD, r#""enabled":false"#), (PROD, r#""killed":true"#)] {
        let mut fixture = ConfigFixture::with_enabled_flags();
        fixture.edit(vec![content(at, &format!(r#"{{"flags":{{"pay":{{{field}}}}}}}"#))]);
        fixture.edit(vec![Edit::SetLabel { name: label("v1"), revision: 0 }]);
        fixture.protect(1);
        fixture.compact();
        assert!(answer(&mut fixture, off(PROD)).contains("no kill switch was recorded"), "{field}");

        // Others still have the flag.
        assert_eq!(code(fixture.commit("ann", vec![off(DEFAULTS)])), "APPROVAL_NEEDED");
    }

    let mut fixture = ConfigFixture::with_enabled_flags();
    fixture.edit(vec![
        content(PROD, r#"{"flags":{"pay":{"enabled":false}}}"#),
        content(REGION, ENABLED),
    ]);
    fixture.protect(1);
    assert_eq!(code(fixture.commit("ann", vec![off(PROD)])), "APPROVAL_NEEDED");
}

#[test]
fn a_new_flag_begins_without_the_stops_of_an_earlier_one() {
    let creation = |at: &str| vec![unset(at, "/flags/pay"), path(at, "/flags/pay", FLAG)];
    let mut fixture = ConfigFixture::with_enabled_flags();
    for edit in
        [off(PROD), path(DEFAULTS, "/flags/pay/killed", "true"), unset(DEFAULTS, "/flags/pay")]
    {
        fixture.edit(vec![edit]);
    }
    fixture.edit(creation(DEFAULTS));
    assert_eq!(fixture.readers(), EVERYBODY);

    // A flag of the same name in another environment is not the earlier one.
    let mut fixture = ConfigFixture::with_enabled_flags();
    for edit in
        [unset(DEFAULTS, "/flags/pay"), path(PROD, "/flags/pay", FLAG), off(DEFAULTS), off(CHILD)]
    {
        fixture.edit(vec![edit]);
    }
    fixture.edit(creation("shop/flags@environment/dev"));
    assert_eq!(fixture.readers(), "");

    // Nor may it take the remnant away from the others.
    let mut fixture = ConfigFixture::with_enabled_flags();
    for edits in
        [vec![off(DEFAULTS)], vec![content(DEFAULTS, "{}")], creation("shop/flags@environment/dev")]
    {
        fixture.edit(edits);
    }
    assert_eq!(fixture.off_value("prod").as_deref(), Some("false"));
}

#[test]
fn a_definition_behind_a_reference_is_stopped_too() {
    let mut fixture = ConfigFixture::with_enabled_flags();
    fixture.edit(vec![off(PROD)]);
    let referring = path(DEFAULTS, "/flags/pay", r#""${ref:shared#/flag}""#);
    fixture.edit(vec![path("shop/shared@defaults", "/flag", FLAG), referring]);
    assert_eq!(fixture.readers(), "dev");
}

#[test]
fn a_renamed_flag_keeps_its_stops_with_their_exceptions() {
    let mut fixture = ConfigFixture::with_enabled_flags();
    for edit in [on(CANARY), off(PROD), content(CHILD, ENABLED), on(REGION)] {
        fixture.edit(vec![edit]);
    }
    assert_eq!(fixture.readers(), "dev region");

    let name = |flag: &str| (Some(Application::new("shop").unwrap()), Box::from(flag));
    let renaming = Copying {
        from: name("pay"),
        to: name("till"),
        places: None,
        replaces: false,
        renames: true,
    };
    let edits = fixture.transferred(Transfer::Flag(renaming)).unwrap();
    fixture.edit(edits);
    assert_eq!(fixture.readers_at("till", &When::Now), "dev region");
    assert_eq!(fixture.off_value("prod").as_deref(), Some("false"), "the old name");
}

#[test]
fn a_promotion_repeats_a_stop_and_lifts_none() {
    const DEV: &str = "shop/flags@environment/dev";
    let promotion = |change| {
        let to = Some(Environment::new("prod").unwrap());
        Transfer::Promote(Promotion { change, from: None, to, only: [].into() })
    };
    let mut fixture = ConfigFixture::with_enabled_flags();
    let stop = fixture.edit(vec![off(DEV)]);
    let edits = fixture.transferred(promotion(stop)).unwrap();
    fixture.edit(edits);
    assert_eq!(fixture.readers(), "");

    let lift = fixture.edit(vec![unset(DEV, SWITCH)]);
    let refused = fixture.transferred(promotion(lift)).unwrap_err().to_string();
    assert!(refused.contains("has lifted a stop"), "{refused}");

    let value = fixture.edit(vec![on(DEV)]);
    let edits = fixture.transferred(promotion(value)).unwrap();
    assert!(fixture.stop_hints(edits.clone()).contains("stays stopped"));
    fixture.edit(edits);
    assert_eq!(fixture.readers(), "dev");
}

#[test]
fn below_its_level_a_switch_is_a_value_and_the_upgrade_keeps_it() {
    let mut fixture = ConfigFixture::with_enabled_flags();
    fixture.tenant.level = level::FLAG_STOPS - 1;
    fixture.edit(vec![on(REGION)]);
    fixture.edit(vec![off(PROD)]);
    let stops = query::Stops { application: Some(Application::new("shop").unwrap()) };
    assert_eq!((fixture.readers(), fixture.read(&stops).unwrap().len()), ("dev region".into(), 0));

    fixture.tenant.level = level::FLAG_STOPS;
    assert_eq!(fixture.readers(), "dev region");
    fixture.edit(vec![off(PROD)]);
    assert_eq!((fixture.readers(), fixture.read(&stops).unwrap().len()), ("dev".into(), 1));
    fixture.edit(vec![on(PROD), unset(PROD, SWITCH)]);
    assert_eq!(fixture.readers(), EVERYBODY);
}

#[test]
fn an_earlier_switch_survives_files_and_rollbacks_before_and_after_the_upgrade() {
    let overwrites: [fn(When) -> Edit; 4] = [
        |_| content(PROD, ENABLED),
        |_| path(PROD, "/flags/pay", r#"{"owner":"ann"}"#),
        |_| Edit::RemoveContent { layer: layer(PROD), base: None },
        |to| Edit::Restore { to, application: None, scope: Scope::Values },
    ];
    for (overwrite, level) in
        overwrites.iter().flat_map(|it| [(it, level::FLAG_STOPS - 1), (it, level::FLAG_STOPS)])
    {
        let mut fixture = ConfigFixture::with_enabled_flags();
        fixture.tenant.level = level::FLAG_STOPS - 1;
        fixture.edit(vec![on(REGION)]);
        let overwrite = overwrite(When::Revision(fixture.tenant.revision));
        fixture.edit(vec![off(PROD)]);

        fixture.tenant.level = level;
        fixture.edit(vec![path(PROD, "/flags/other/owner", r#""bob""#)]);
        let hints = fixture.stop_hints(vec![overwrite.clone()]);
        assert!(hints.contains("shop/pay stays stopped"), "{level} {overwrite:?}: {hints}");
        fixture.edit(vec![overwrite]);
        assert_eq!(fixture.readers(), "dev region", "{level}");

        fixture.edit(vec![on(PROD)]);
        assert_eq!(fixture.readers(), EVERYBODY, "{level}");
    }
}

#[test]
fn a_revert_lifts_an_earlier_switch_and_a_value_of_a_file_is_none() {
    let disabled = r#"{"flags":{"pay":{"enabled":false}}}"#;
    for level in [level::FLAG_STOPS - 1, level::FLAG_STOPS] {
        let mut fixture = ConfigFixture::with_enabled_flags();
        fixture.tenant.level = level::FLAG_STOPS - 1;
        let switched = fixture.edit(vec![off(PROD)]);
        fixture.edit(vec![content(CHILD, r#"{"flags":{"pay":{"enabled":false,"owner":"ann"}}}"#)]);
        let set = ChangeSet::new(change_id("merged"), vec![content(REGION, disabled)]);
        let set = ChangeSet { owner: "files".into(), ..set };
        fixture.operation("ann", ChangeOperation::Commit(set)).unwrap();

        fixture.tenant.level = level;
        fixture.edit(vec![revert(switched)]);
        fixture.edit(vec![content(CHILD, ENABLED), content(REGION, ENABLED)]);
        assert_eq!(fixture.readers(), EVERYBODY, "{level}");
    }

    let mut fixture = ConfigFixture::with_enabled_flags();
    for text in [disabled, ENABLED] {
        fixture.edit(vec![content(PROD, text)]);
    }
    assert_eq!(fixture.readers(), EVERYBODY);
}

impl ConfigFixture {
    /// The variant of the disabled flag `pay` in an environment, as JSON.
    fn off_value(&self, environment: &str) -> Option<String> {
        let flags = json::read(self.get("shop/flags", environment).unwrap().as_bytes()).unwrap();
        let flag = flags.step("flags")?.step("pay")?;
        let Value::Text(name) = flag.step("off")? else { return None };
        Some(json::write(flag.step("variants")?.step(name)?))
    }
}

#[test]
fn a_stopped_flag_keeps_serving_false() {
    let writes = [
        unset(DEFAULTS, "/flags/pay/off"),
        path(PROD, "/flags/pay/off", "null"),
        path(PROD, "/flags/pay/off", r#""on""#),
        path(DEFAULTS, "/flags/pay/variants/off", "true"),
        path(DEFAULTS, "/flags/pay", r#"{"variants":{"yes":true},"default":"yes"}"#),
    ];
    for write in writes {
        let mut fixture = ConfigFixture::with_enabled_flags();
        for edit in [off(PROD), write.clone(), off(PROD)] {
            fixture.edit(vec![edit]);
            assert_eq!(fixture.off_value("prod-eu").as_deref(), Some("false"), "{write:?}");
        }
    }

    // A wrong variant can be corrected, and a stop changes that of no environment.
    let mut fixture = ConfigFixture::with_enabled_flags();
    for edit in [path(PROD, "/flags/pay/off", r#""on""#), off(DEFAULTS), off(PROD)] {
        fixture.edit(vec![edit]);
        assert_eq!(fixture.off_value("prod").as_deref(), Some("true"));
    }
    fixture.edit(vec![unset(PROD, "/flags/pay/off")]);
    assert_eq!(fixture.off_value("prod").as_deref(), Some("false"));
}

#[test]
fn pinned_programs_follow_the_switch_of_their_environment_and_its_plan_says_so() {
    let mut fixture = ConfigFixture::with_enabled_flags();
    fixture.edit(vec![Edit::SetLabel { name: label("v1"), revision: 0 }]);
    fixture.edit(vec![off(DEFAULTS), path(PROD, "/flags/pay/default", r#""off""#)]);
    fixture.tenant.compacted = fixture.tenant.revision;
    let pinned = |fixture: &ConfigFixture| fixture.readers_at("pay", &When::Label(label("v1")));
    assert_eq!(pinned(&fixture), "");

    fixture.propose_as_ann("launch", vec![on(PROD)]);
    let hints = fixture.plan(&change_id("launch")).description.hints;
    let hint = hints.iter().find(|hint| hint.kind == HintKind::PinnedPrograms).unwrap();
    assert!(hint.text.ends_with("defined there: on in prod, prod-eu (label v1)"), "{}", hint.text);
    fixture.apply_as_ann("launch").unwrap();
    assert_eq!(pinned(&fixture), "prod child region canary");
}

#[test]
fn a_flag_that_only_a_label_has_can_be_stopped() {
    let mut fixture = ConfigFixture::with_enabled_flags();
    fixture.edit(vec![Edit::SetLabel { name: label("v1"), revision: 0 }]);
    fixture.edit(vec![unset(DEFAULTS, "/flags/pay")]);
    fixture.tenant.compacted = fixture.tenant.revision;
    fixture.edit(vec![off(PROD)]);
    assert_eq!(fixture.readers_at("pay", &When::Label(label("v1"))), "dev");
}

#[test]
fn the_plan_of_another_parent_names_the_stop_that_it_leaves() {
    let mut fixture = ConfigFixture::with_enabled_flags();
    fixture.edit(vec![off(PROD)]);
    let hints = fixture.stop_hints(vec![environment("prod-eu", "dev", 0)]);
    assert!(hints.contains("at environment/prod no longer holds in prod-eu"), "{hints}");
}

#[test]
fn a_child_that_loses_its_own_switch_stays_under_the_stop() {
    let files = ["{}", r#"{"flags":{"pay":{"enabled":false}}}"#];
    for (file, is_later) in files.into_iter().flat_map(|it| [(it, false), (it, true)]) {
        let mut fixture = ConfigFixture::with_enabled_flags();
        fixture.edit(vec![Edit::SetLabel { name: label("v1"), revision: 0 }]);
        let mut edits = [on(CHILD), off(PROD)];
        edits.rotate_left(is_later.into());
        for edit in edits {
            fixture.edit(vec![edit]);
        }
        fixture.tenant.compacted = fixture.tenant.revision;
        let pinned = When::Label(label("v1"));
        assert_eq!(fixture.readers_at("pay", &pinned), "dev child");

        let removal = fixture.edit(vec![content(CHILD, file)]);
        assert_eq!([fixture.readers(), fixture.readers_at("pay", &pinned)], ["dev", "dev"]);
        fixture.edit(vec![revert(removal)]);
        assert_eq!(fixture.readers(), "dev child");

        fixture.edit(vec![content(CHILD, file)]);
        fixture.edit(vec![content(CHILD, ENABLED)]);
        assert_eq!(fixture.readers(), "dev", "{file}");
        fixture.edit(vec![on(CHILD)]);
        assert_eq!(fixture.readers(), "dev child");
    }
}
