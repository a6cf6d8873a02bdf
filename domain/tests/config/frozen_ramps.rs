//! The share of a flag does not change during a freeze, although clients take the steps of a ramp by their own clocks.

use meridian_domain::config::name::FreezeName;
use meridian_domain::flag_edit::{FlagEdits, Operation, Rollout};
use meridian_domain::flags::definition::Timestamp;
use meridian_domain::incident::freeze::EmergencyFreeze;
use meridian_domain::time::{HOUR_MS, rfc3339};
use serde_json::{Value, json};

use super::pending::FLAGS;
use super::*;

/// The shares of the stored ramp in each hour.
const UNDELAYED: [u64; 10] = [0, 1, 1, 10, 10, 50, 50, 50, 100, 100];

fn at_hour(hour: u64) -> u64 {
    NOW_MS / 1_000 * 1_000 + hour * HOUR_MS
}

/// The steps of a ramp, each with an hour and a share.
fn steps(steps: &[(u64, u64)]) -> Value {
    let each = steps.iter();
    each.map(|(hour, percent)| json!({"at": rfc3339(at_hour(*hour)), "percent": percent})).collect()
}

fn rules(ramp: &[(u64, u64)]) -> Value {
    json!([{"name": "all", "ramp": steps(ramp), "serve": "on"}])
}

fn ramp() -> Edit {
    let rules = rules(&[(1, 1), (3, 10), (5, 50), (8, 100)]);
    path("shop/flags@defaults", "/flags/pay/rules", &rules.to_string())
}

/// Replaces a layer with the flag and these rules.
fn file(layer: &str, rules: &Value) -> Edit {
    let mut file: Value = serde_json::from_str(FLAGS).unwrap();
    file["flags"]["pay"]["rules"] = rules.clone();
    content(layer, &file.to_string())
}

fn window(name: &str, environment: &str, from_hour: u64, until_hour: u64) -> Edit {
    let state = FreezeState {
        environment: target(environment, "").environment,
        from_ms: at_hour(from_hour),
        until_ms: at_hour(until_hour),
        reason: "".into(),
    };
    Edit::SetFreeze { name: FreezeName::new(name).unwrap(), state }
}

fn removal(name: &str) -> Edit {
    Edit::RemoveFreeze { name: FreezeName::new(name).unwrap() }
}

fn with_flag() -> ConfigFixture {
    let mut fixture = ConfigFixture::with_newest_level();
    fixture.commit("ann", vec![content("shop/flags@defaults", FLAGS)]).unwrap();
    fixture
}

fn with_ramp() -> ConfigFixture {
    let mut fixture = with_flag();
    fixture.commit("ann", vec![ramp()]).unwrap();
    fixture
}

/// The share in `prod` is 1 %, and two steps wait.
fn frozen_at_hour_6() -> ConfigFixture {
    let mut fixture = with_ramp();
    fixture.commit("ann", vec![window("holidays", "prod", 2, 8)]).unwrap();
    fixture.tenant.now_ms = at_hour(6);
    fixture
}

/// The share that a reader computes in the middle of each hour.
fn shares_at(fixture: &ConfigFixture, environment: &str, when: When) -> [u64; 10] {
    let document = fixture.get_at("shop/flags", &target(environment, ""), when).unwrap();
    let document: Value = serde_json::from_str(&document).unwrap();
    let steps = document["flags"]["pay"]["rules"][0]["ramp"].as_array().unwrap();
    let time_ms = |step: &Value| {
        step["at"].as_str().unwrap().parse::<Timestamp>().unwrap().unix_s as u64 * 1_000
    };
    assert!(steps.is_sorted_by(|a, b| time_ms(a) < time_ms(b)), "{steps:?}");

    std::array::from_fn(|hour| {
        let taken = steps.iter().rfind(|step| time_ms(step) <= at_hour(hour as u64) + HOUR_MS / 2);
        taken.map_or(0, |step| step["percent"].as_u64().unwrap())
    })
}

fn shares(fixture: &ConfigFixture, environment: &str) -> [u64; 10] {
    shares_at(fixture, environment, When::Now)
}

fn hints(fixture: &mut ConfigFixture, edit: Edit) -> String {
    let set = fixture.set(vec![edit]);
    let hints = fixture.read(&query::DryRun { set }).unwrap().description.hints;
    hints.into_iter().map(|hint| hint.text).collect()
}

/// The edits of `flag rollout --ramp`, for steps with an hour and a share.
fn typed_ramp(fixture: &mut ConfigFixture, environment: &str, steps: &[(u64, u64)]) -> Vec<Edit> {
    let steps = steps.iter().map(|(hour, share)| format!("{}={share}", rfc3339(at_hour(*hour))));
    let ramp = Some(Vec::from_iter(steps).join(","));
    let layer = layer(&format!("shop/flags@environment/{environment}"));
    let request = FlagEdits {
        application: layer.application.unwrap(),
        place: layer.place,
        name: "pay".into(),
        base: None,
        operation: Operation::Rollout(Rollout { rule: "all".into(), ramp, ..Rollout::default() }),
        launch: None,
    };
    fixture.read(&request).unwrap().edits
}

#[test]
fn past_steps_of_a_ramp_that_is_typed_during_a_freeze_do_not_wait() {
    let cases: [(&[(u64, u64)], _); 4] = [
        (&[(4, 60), (9, 80)], [60, 60, 60, 80]),
        (&[(0, 5), (3, 20), (6, 60), (9, 80)], [60, 60, 60, 80]),
        (&[(4, 60), (7, 70)], [60, 60, 70, 70]),
        (&[(7, 70)], [0, 0, 70, 70]),
    ];
    for (steps, from_hour_6) in cases {
        let mut fixture = with_ramp();
        let windows = vec![window("first", "prod", 2, 5), window("second", "prod", 5, 8)];
        fixture.commit("ann", windows).unwrap();
        fixture.tenant.now_ms = at_hour(6);

        let edits = typed_ramp(&mut fixture, "prod", steps);
        assert_eq!(code(fixture.commit("ann", edits.clone())), "FROZEN");
        fixture.break_glass("ann", edits).unwrap();
        assert_eq!(shares(&fixture, "prod-eu")[6..], from_hour_6, "{steps:?}");
    }
}

#[test]
fn a_waiting_step_that_is_typed_again_keeps_waiting() {
    let cases: [(&[(u64, u64)], _); 3] = [
        (&[(1, 1), (3, 10), (5, 50), (9, 90)], [1, 1, 50, 90]),
        (&[(1, 1), (3, 10), (7, 70)], [1, 1, 70, 70]),
        (&[(4, 20), (5, 50)], [20, 20, 50, 50]),
    ];
    for (steps, from_hour_6) in cases {
        let mut fixture = frozen_at_hour_6();
        let edits = typed_ramp(&mut fixture, "prod", steps);
        fixture.break_glass("ann", edits).unwrap();
        assert_eq!(shares(&fixture, "prod")[6..], from_hour_6, "{steps:?}");
    }
}

#[test]
fn a_past_step_of_a_file_applies_at_once_and_keeps_its_time() {
    let text = "within the freeze window holidays, which are taken at once";
    for layer in ["shop/flags@defaults", "shop/flags@environment/base", "*/flags@environment/prod"]
    {
        let mut fixture = frozen_at_hour_6();
        let edit = file(layer, &rules(&[(4, 60), (7, 70)]));
        assert!(hints(&mut fixture, edit.clone()).contains(text), "{layer}");

        fixture.break_glass("ann", vec![edit.clone()]).unwrap();
        assert_eq!(shares(&fixture, "prod-eu")[3..], [0, 60, 60, 60, 60, 70, 70], "{layer}");

        // The layer equals its file, so the next run of a pipeline has nothing to do.
        let set = fixture.set(vec![edit]);
        assert!(fixture.read(&query::DryRun { set }).unwrap().items.is_empty(), "{layer}");
    }
}

#[test]
fn only_the_past_steps_that_an_edit_adds_or_changes_stop_waiting() {
    let stored = [(1, 1), (3, 10), (5, 50), (8, 100)];
    let staff = json!({"name": "staff", "percent": 5, "serve": "off"});
    let second_ramp = json!({"name": "eu", "ramp": steps(&stored), "serve": "off"});
    let cases = [
        (json!([rules(&stored)[0], staff]), 1),
        (json!([rules(&stored)[0], second_ramp]), 1),
        (rules(&[(1, 1), (3, 10), (5, 50), (9, 100)]), 1),
        (rules(&[(1, 1), (3, 15), (5, 50), (8, 100)]), 15),
        (rules(&[(1, 1), (3, 10), (5, 40), (8, 100)]), 40),
    ];
    for (rules, share) in cases {
        for layer in ["shop/flags@defaults", "shop/flags@environment/prod"] {
            let mut fixture = frozen_at_hour_6();
            fixture.break_glass("ann", vec![file(layer, &rules)]).unwrap();
            assert_eq!(shares(&fixture, "prod")[7], share, "{layer} {rules}");
        }
    }
}

#[test]
fn a_past_step_stays_taken_through_later_edits_and_for_a_label() {
    let mut fixture = frozen_at_hour_6();
    let past = rules(&[(4, 60)]);
    fixture.break_glass("ann", vec![file("shop/flags@defaults", &past)]).unwrap();
    let pin = Edit::SetLabel { name: label("good"), revision: 0 };
    fixture.break_glass("ann", vec![pin]).unwrap();

    let with_staff = json!([past[0], {"name": "staff", "percent": 5, "serve": "off"}]);
    for layer in ["shop/flags@environment/prod", "shop/flags@defaults"] {
        fixture.break_glass("ann", vec![file(layer, &with_staff)]).unwrap();
        assert_eq!(shares(&fixture, "prod")[6], 60, "{layer}");
    }

    fixture.break_glass("ann", vec![file("shop/flags@defaults", &rules(&[(5, 30)]))]).unwrap();
    fixture.compact();
    assert_eq!(shares_at(&fixture, "prod", When::Label(label("good")))[6], 60);
}

#[test]
fn a_compaction_gives_a_label_no_step_that_was_written_again_later() {
    let mut fixture = with_ramp();
    let pin = Edit::SetLabel { name: label("good"), revision: 0 };
    fixture.commit("ann", vec![pin]).unwrap();
    let own_rules = file("shop/flags@environment/prod", &rules(&[(0, 5)]));
    fixture.commit("ann", vec![own_rules, window("holidays", "prod", 2, 8)]).unwrap();
    fixture.tenant.now_ms = at_hour(6);

    // Neither write reaches the present readers of `prod`.
    for edit in [content("shop/flags@defaults", FLAGS), ramp()] {
        fixture.commit("ann", vec![edit]).unwrap();
    }
    fixture.compact();
    assert_eq!(shares_at(&fixture, "prod", When::Label(label("good")))[7], 1);
}

#[test]
fn a_revert_brings_back_the_share_that_readers_had() {
    for layer in ["shop/flags@defaults", "shop/flags@environment/prod"] {
        let mut fixture = frozen_at_hour_6();
        let mut change = fixture.break_glass("ann", vec![file(layer, &rules(&[(4, 60)]))]).unwrap();
        for share in [1, 60, 1] {
            let revert = Edit::Revert { change, scope: Scope::Values };
            change = fixture.break_glass("ann", vec![revert]).unwrap();
            assert_eq!(shares(&fixture, "prod")[7], share, "{layer}");
        }
    }
}

#[test]
fn a_past_step_in_another_layer_releases_no_step_of_a_frozen_environment() {
    let mut fixture = with_flag();
    let ramp = rules(&[(1, 1), (3, 10)]);
    fixture.commit("ann", vec![file("shop/flags@environment/prod", &ramp)]).unwrap();
    fixture.commit("ann", vec![window("holidays", "prod", 2, 8)]).unwrap();
    fixture.tenant.now_ms = at_hour(6);

    fixture.commit("ann", vec![file("shop/flags@defaults", &ramp)]).unwrap();
    assert_eq!([shares(&fixture, "prod")[7], shares(&fixture, "dev")[7]], [1, 10]);

    let other_field = path("shop/flags@environment/prod", "/flags/pay/default", r#""off""#);
    fixture.break_glass("ann", vec![other_field]).unwrap();
    assert_eq!(shares(&fixture, "prod")[7], 1);
}

#[test]
fn a_past_step_is_new_if_only_a_hidden_layer_has_it() {
    let mut fixture = frozen_at_hour_6();
    for (ramp, share) in [([(0, 20), (9, 30)], 20), ([(3, 10), (5, 50)], 50)] {
        fixture
            .break_glass("ann", vec![file("shop/flags@environment/prod", &rules(&ramp))])
            .unwrap();
        assert_eq!(shares(&fixture, "prod")[7], share);
    }
}

#[test]
fn a_proposal_keeps_its_effect_and_its_approval_while_its_steps_come_due() {
    for (break_glass, hour) in [(true, 7), (false, 9)] {
        let mut fixture = with_ramp();
        fixture.protect(1);
        fixture.commit("ann", vec![window("holidays", "prod", 2, 8)]).unwrap();
        fixture.tenant.now_ms = at_hour(5);

        let edit = file("shop/flags@environment/prod", &rules(&[(4, 60), (6, 70)]));
        let set = ChangeSet { break_glass, reason: "test".into(), ..fixture.set(vec![edit]) };
        let change = set.id.clone();
        fixture.operation("ann", ChangeOperation::Propose(set)).unwrap();
        let hash = fixture.plan(&change).hash;
        let approval = ChangeOperation::Approve { change: change.clone(), hash: (&*hash).into() };
        fixture.operation("bob", approval).unwrap();

        fixture.tenant.now_ms = at_hour(hour);
        assert_eq!(fixture.plan(&change).hash, hash);
        fixture.operation("ann", ChangeOperation::Apply { change }).unwrap();
        assert_eq!(shares(&fixture, "prod")[7..], [60, 70, 70]);
    }
}

#[test]
fn a_time_from_a_reference_waits_unless_it_is_written_after_that_time() {
    let time = |hour| json!(rfc3339(at_hour(hour)));
    let ramp = |at| json!([{"name": "all", "ramp": [{"at": at, "percent": 60}], "serve": "on"}]);
    let launch = |hour| content("shop/launch@defaults", &json!({"at": time(hour)}).to_string());
    let shared = |hour| file("pay/flags@defaults", &ramp(time(hour)));
    let list =
        |hour| content("shop/launch@defaults", &json!({"all": ramp(time(hour))}).to_string());
    let cases: [(_, &dyn Fn(u64) -> Edit); 4] = [
        (json!("${ref:launch#/all}"), &list),
        (ramp(json!("${ref:launch#/at}")), &launch),
        (ramp(json!("${ref:pay/flags#/flags/pay/rules/0/ramp/0/at}")), &shared),
        (json!("${ref:pay/flags#/flags/pay/rules}"), &shared),
    ];
    for (rules, source) in cases {
        let mut fixture = with_flag();
        fixture.commit("ann", vec![source(5), file("shop/flags@defaults", &rules)]).unwrap();
        fixture.commit("ann", vec![window("holidays", "prod", 2, 8)]).unwrap();
        fixture.tenant.now_ms = at_hour(6);
        assert_eq!(shares(&fixture, "prod")[7..], [0, 60, 60], "{rules}");

        let other_rule = json!({"name": "staff", "percent": 5, "serve": "off"});
        if let Some(first) = rules.get(0) {
            let edit = file("shop/flags@defaults", &json!([first, other_rule]));
            fixture.break_glass("ann", vec![edit]).unwrap();
            assert_eq!(shares(&fixture, "prod")[7], 0, "{rules}");
        }

        fixture.break_glass("ann", vec![source(4)]).unwrap();
        assert_eq!(shares(&fixture, "prod")[7..], [60, 60, 60], "{rules}");
    }
}

#[test]
fn a_referenced_time_that_is_written_again_releases_no_step_unseen() {
    let mut fixture = with_flag();
    let launch = |layer| content(layer, &json!({"at": rfc3339(at_hour(5))}).to_string());
    let ramp = json!([{"at": "${ref:launch#/at}", "percent": 60}]);
    let flags = file("shop/flags@defaults", &json!([{"name": "all", "ramp": ramp, "serve": "on"}]));
    fixture.commit("ann", vec![launch("shop/launch@defaults"), flags]).unwrap();
    fixture.commit("ann", vec![window("holidays", "prod", 2, 8)]).unwrap();
    fixture.tenant.now_ms = at_hour(6);

    // The time keeps waiting in the layer that takes it over. In the defaults it is then new, but hidden.
    for edit in [
        launch("shop/launch@environment/base"),
        content("shop/launch@defaults", &json!({"at": rfc3339(at_hour(9))}).to_string()),
        launch("shop/launch@defaults"),
    ] {
        fixture.commit("ann", vec![edit]).unwrap();
        assert_eq!(shares(&fixture, "prod")[7], 0);
    }
    let removal = Edit::RemoveContent { layer: layer("shop/launch@environment/base"), base: None };
    assert_eq!(code(fixture.commit("ann", vec![removal])), "FROZEN");
}

#[test]
fn a_waiting_step_with_a_reference_can_be_typed_again() {
    let mut fixture = with_ramp();
    let share =
        path("shop/flags@defaults", "/flags/pay/rules/0/ramp/1/percent", r#""${ref:beta#/share}""#);
    fixture.commit("ann", vec![content("shop/beta@defaults", r#"{"share":10}"#), share]).unwrap();
    fixture.commit("ann", vec![window("holidays", "prod", 2, 8)]).unwrap();
    fixture.tenant.now_ms = at_hour(6);

    let edits = typed_ramp(&mut fixture, "prod", &[(1, 1), (3, 10), (7, 70)]);
    fixture.break_glass("ann", edits).unwrap();
    assert_eq!(shares(&fixture, "prod")[6..], [1, 1, 70, 70]);
}

#[test]
fn a_freeze_of_another_environment_changes_no_typed_time() {
    let mut fixture = frozen_at_hour_6();
    let edits = typed_ramp(&mut fixture, "dev", &[(4, 60)]);
    fixture.commit("ann", edits).unwrap();
    assert_eq!(shares(&fixture, "dev")[3..5], [0, 60]);
}

#[test]
fn steps_wait_for_the_end_of_the_windows_of_their_environment() {
    let cases: [(&[(u64, u64)], _); 6] = [
        (&[(2, 4)], [0, 1, 1, 1, 10, 50, 50, 50, 100, 100]),
        (&[(3, 7)], [0, 1, 1, 1, 1, 1, 1, 50, 100, 100]),
        (&[(2, 3)], UNDELAYED),
        (&[(1, 2)], [0, 0, 1, 10, 10, 50, 50, 50, 100, 100]),
        (&[(4, 6), (2, 4)], [0, 1, 1, 1, 1, 1, 50, 50, 100, 100]),
        (&[(2, 2_000_000_000_000)], [0, 1, 1, 1, 1, 1, 1, 1, 1, 1]),
    ];
    for (windows, expected) in cases {
        let mut fixture = with_ramp();
        fixture.protect(1);
        for (number, (from, until)) in windows.iter().enumerate() {
            fixture
                .commit("ann", vec![window(&format!("w{number}"), "prod", *from, *until)])
                .unwrap();
        }
        assert_eq!(shares(&fixture, "prod"), expected, "{windows:?}");
        assert_eq!(shares(&fixture, "prod-eu"), expected, "{windows:?}");
        assert_eq!(shares(&fixture, "dev"), UNDELAYED, "{windows:?}");
    }
}

#[test]
fn readers_of_a_label_wait_for_a_later_window_of_all_environments() {
    let mut fixture = with_ramp();
    fixture.commit("ann", vec![Edit::SetLabel { name: label("good"), revision: 0 }]).unwrap();
    fixture.commit("ann", vec![window("holidays", "", 2, 7)]).unwrap();
    for environment in ["", "dev", "prod-eu"] {
        let pinned = shares_at(&fixture, environment, When::Label(label("good")));
        assert_eq!(pinned, [0, 1, 1, 1, 1, 1, 1, 50, 100, 100], "{environment}");
    }
}

#[test]
fn a_window_neither_undoes_a_step_nor_releases_one_when_it_grows() {
    let mut fixture = with_ramp();
    fixture.tenant.now_ms = at_hour(4);
    fixture.commit("ann", vec![window("outage", "prod", 2, 7)]).unwrap();
    assert_eq!(shares(&fixture, "prod"), [0, 1, 1, 10, 10, 10, 10, 50, 100, 100]);

    fixture.tenant.now_ms = at_hour(6);
    for from in [2, 6, 0] {
        fixture.commit("ann", vec![window("outage", "prod", from, 9)]).unwrap();
        assert_eq!(shares(&fixture, "prod"), [0, 1, 1, 10, 10, 10, 10, 10, 10, 100]);
    }

    assert!(hints(&mut fixture, removal("outage")).contains("which no longer wait"));
    fixture.break_glass("ann", vec![removal("outage")]).unwrap();
    assert_eq!(shares(&fixture, "prod"), UNDELAYED);
}

#[test]
fn an_ended_window_stays_while_its_steps_wait_for_the_next_one() {
    let mut fixture = with_ramp();
    let windows = [("first", 2, 4), ("second", 4, 5), ("third", 5, 7), ("empty", 4, 5)];
    fixture
        .commit("ann", windows.map(|(name, from, until)| window(name, "prod", from, until)).into())
        .unwrap();

    fixture.tenant.now_ms = at_hour(6);
    assert_eq!(code(fixture.commit("ann", vec![removal("first")])), "FROZEN");
    assert_eq!(code(fixture.commit("ann", vec![removal("empty")])), "accepted");
    assert_eq!(shares(&fixture, "prod")[6], 1);

    fixture.tenant.now_ms = at_hour(7);
    fixture.protect(1);
    assert_eq!(code(fixture.commit("ann", vec![removal("first")])), "accepted");
}

#[test]
fn an_open_window_gets_further_environments_only_if_no_step_waits() {
    for (hour, outcome) in [(7, "accepted"), (8, "FROZEN")] {
        let mut fixture = with_ramp();
        fixture.commit("ann", vec![window("outage", "prod", 6, 9)]).unwrap();
        fixture.tenant.now_ms = at_hour(hour);
        assert_eq!(code(fixture.commit("ann", vec![window("outage", "", 0, 10)])), outcome);
        assert_eq!(shares(&fixture, "prod")[8], 50);
        assert_eq!(shares(&fixture, "dev")[..8], UNDELAYED[..8]);
    }
}

#[test]
fn an_ended_window_needs_no_approval_because_of_the_window_of_another_environment() {
    let mut fixture = with_ramp();
    fixture
        .commit("ann", vec![window("ended", "prod", 2, 4), window("open", "dev", 2, 7)])
        .unwrap();
    fixture.protect(1);
    fixture.tenant.now_ms = at_hour(6);
    assert_eq!(code(fixture.commit("ann", vec![removal("ended")])), "accepted");
}

#[test]
fn steps_wait_through_a_series_of_emergency_freezes() {
    let mut fixture = with_ramp();
    for hour in [2, 4, 6] {
        fixture.tenant.now_ms = at_hour(hour);
        let freeze = EmergencyFreeze {
            change: change_id(&format!("freeze-{hour}")),
            environment: target("prod", "").environment,
            seconds: 3 * 3_600,
            reason: "outage".into(),
        };
        assert!(fixture.tenant.write("as:ann", Intent::feature(freeze)).unwrap());
    }
    assert_eq!(shares(&fixture, "prod"), [0, 1, 1, 1, 1, 1, 1, 1, 1, 100]);
}

#[test]
fn the_plans_of_a_window_and_of_a_ramp_name_the_steps_that_wait() {
    let text = "the ramp of flag shop/pay has steps within the freeze window holidays, which wait for its end";
    for (from, until, has_step) in [(2, 4, true), (6, 7, false), (9, 10, false)] {
        for is_window_first in [false, true] {
            let mut fixture = with_flag();
            let mut edits = [ramp(), window("holidays", "prod", from, until)];
            edits.rotate_left(is_window_first.into());
            let [first, second] = edits;
            fixture.commit("ann", vec![first]).unwrap();
            assert_eq!(
                hints(&mut fixture, second).contains(text),
                has_step,
                "{from} {is_window_first}"
            );
        }
    }
}

#[test]
fn a_delay_does_not_make_steps_in_the_wrong_order_valid() {
    let mut fixture = with_ramp();
    fixture.commit("ann", vec![window("holidays", "", 2, 7)]).unwrap();
    let later = json!(rfc3339(at_hour(6))).to_string();
    let edit = path("shop/flags@defaults", "/flags/pay/rules/0/ramp/1/at", &later);
    let refusal = fixture.commit("ann", vec![edit]).unwrap_err().to_string();
    assert!(refusal.contains("each later than the one before"), "{refusal}");
}
