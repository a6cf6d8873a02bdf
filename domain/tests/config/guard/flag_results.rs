//! An approval of flags is bound to what their users get.

use meridian_domain::config::row::RetentionState;
use meridian_domain::level;
use sha2::{Digest as _, Sha256};

use crate::{ChangeOperation, ChangeSet, ConfigFixture, Edit, change_id, code, content, path};

const HOUR_MS: u64 = 3_600_000;

fn edit(pointer: &str, value: &str) -> Vec<Edit> {
    vec![path("shop/flags@environment/prod", pointer, value)]
}

fn switch(is_on: bool) -> Vec<Edit> {
    edit("/flags/pay/enabled", &is_on.to_string())
}

fn rollout(percent: u8) -> Vec<Edit> {
    edit("/flags/pay/rules", &format!(r#"[{{"name":"rollout","percent":{percent},"serve":"on"}}]"#))
}

impl ConfigFixture {
    /// `pay` is disabled, and `wallet` is on for everybody who gets `pay`.
    fn with_disabled_flag(level: u32) -> Self {
        let mut fixture = Self::guarded();
        fixture.tenant.level = level;
        let flags = r#"{"flags":{
            "pay":{"variants":{"on":true,"off":false},"default":"off","off":"off","enabled":false},
            "wallet":{"variants":{"on":true,"off":false},"default":"on","off":"off","requires":[{"flag":"pay","variants":["on"]}]},
            "other":{"variants":{"on":true,"off":false},"default":"off","off":"off"}},
            "segments":{"staff":{"include":["ann"]}}}"#;
        fixture.break_glass("ann", vec![content("shop/flags@defaults", flags)]).unwrap();
        fixture
    }

    fn approved(&mut self, name: &str, edits: Vec<Edit>, in_hours: u64) {
        let not_before_ms = if in_hours == 0 { 0 } else { self.tenant.now_ms + in_hours * HOUR_MS };
        let set = ChangeSet { not_before_ms, ..ChangeSet::new(change_id(name), edits) };
        self.operation("ann", ChangeOperation::Propose(set)).unwrap();
        self.approve_plan("bob", name);
    }
}

#[test]
fn two_changes_without_an_effect_do_not_release_a_feature_together() {
    for (order, in_hours) in
        [(["on", "all"], 0), (["all", "on"], 0), (["on", "all"], 1), (["all", "on"], 1)]
    {
        let mut fixture = ConfigFixture::with_disabled_flag(level::NEWEST);
        fixture.approved("on", switch(true), in_hours);
        fixture.approved("all", rollout(100), in_hours);
        fixture.tenant.now_ms += HOUR_MS;

        let [first, second] = order;
        fixture.apply_as_ann(first).unwrap();
        assert_eq!(code(fixture.apply_as_ann(second)), "APPROVAL_NEEDED", "{order:?} {in_hours}");
        fixture.approve_plan("bob", second);
        fixture.apply_as_ann(second).unwrap();
    }
}

#[test]
fn an_approval_ends_if_segments_or_dependent_flags_widen_its_effect() {
    let for_staff = r#"[{"name":"staff","if":{"segment":"staff"},"serve":"on"}]"#;
    let follows = r#"[{"name":"too","if":{"flag":"pay","variants":["on"]},"serve":"on"}]"#;
    for (pointer, value, expected) in [
        ("/segments/staff/include", r#"["ann","bob"]"#, Err("APPROVAL_NEEDED")),
        ("/flags/other/rules", follows, Err("APPROVAL_NEEDED")),
        ("/flags/other/default", r#""on""#, Ok(())),
        ("/flags/pay/description", r#""Payments""#, Ok(())),
    ] {
        let mut fixture = ConfigFixture::with_disabled_flag(level::NEWEST);
        fixture.break_glass("ann", edit("/flags/pay/rules", for_staff)).unwrap();
        fixture.approved("on", switch(true), 0);

        fixture.break_glass("ann", edit(pointer, value)).unwrap();
        assert_eq!(fixture.apply_as_ann("on").map_err(|why| why.code()), expected, "{pointer}");
    }
}

#[test]
fn an_undecided_effect_counts_as_a_change() {
    let mut fixture = ConfigFixture::with_disabled_flag(level::NEWEST);
    let rules = |count: usize| {
        let each = (0..count).map(|at| {
            format!(r#"{{"name":"r{at}","if":{{"attribute":"a{at}","equals":1}},"serve":"on"}}"#)
        });
        edit("/flags/pay/rules", &format!("[{}]", each.collect::<Vec<_>>().join(",")))
    };
    fixture.break_glass("ann", rules(500)).unwrap();
    fixture.approved("on", switch(true), 0);

    fixture.break_glass("ann", rules(501)).unwrap();
    assert_eq!(code(fixture.apply_as_ann("on")), "APPROVAL_NEEDED");
    fixture.approve_plan("bob", "on");
    fixture.apply_as_ann("on").unwrap();
    fixture.break_glass("ann", switch(false)).unwrap();
}

#[test]
fn the_steps_of_a_schedule_keep_their_approvals() {
    let mut fixture = ConfigFixture::with_disabled_flag(level::NEWEST);
    fixture.break_glass("ann", [switch(true), rollout(10)].concat()).unwrap();
    // The second step restores the present state, so its plan shows no effect.
    let steps = [
        ("pause", switch(false)),
        ("resume", switch(true)),
        ("half", rollout(50)),
        ("all", rollout(100)),
    ];
    for (in_hours, (name, edits)) in (1..).zip(steps.clone()) {
        fixture.approved(name, edits, in_hours);
    }

    for (name, _) in steps {
        fixture.tenant.now_ms += HOUR_MS;
        assert_eq!(fixture.apply_as_ann(name).map_err(|why| why.code()), Ok(()), "{name}");
    }
}

#[test]
fn a_step_does_not_wait_behind_a_kill_switch_and_then_follow_the_restart() {
    for in_hours in [0, 1] {
        let mut fixture = ConfigFixture::with_disabled_flag(level::NEWEST);
        fixture.break_glass("ann", [switch(true), rollout(10)].concat()).unwrap();
        fixture.approved("all", rollout(100), in_hours);
        fixture.break_glass("ann", switch(false)).unwrap();
        fixture.approved("restart", switch(true), 0);

        // The step changes no result, so it takes effect. The restart was approved for 10 %.
        fixture.tenant.now_ms += HOUR_MS;
        fixture.apply_as_ann("all").unwrap();
        assert_eq!(code(fixture.apply_as_ann("restart")), "APPROVAL_NEEDED", "{in_hours}");
    }
}

#[test]
fn a_schedule_never_undoes_a_later_kill_switch() {
    let killed = |is_on: bool| edit("/flags/pay/killed", &(!is_on).to_string());
    for set in [switch, killed] {
        let levels = [level::FLAG_STOPS - 1, level::NEWEST];
        for (level, was_on) in levels.into_iter().flat_map(|it| [(it, false), (it, true)]) {
            let mut fixture = ConfigFixture::with_disabled_flag(level);
            fixture.break_glass("ann", [switch(true), rollout(10), set(was_on)].concat()).unwrap();
            fixture.approved("launch", set(true), 1);
            fixture
                .break_glass("ann", [set(true), edit("/flags/other/owner", r#""a""#)].concat())
                .unwrap();
            fixture.break_glass("ann", set(false)).unwrap();
            if was_on {
                // The record of the kill switch expires.
                let state = RetentionState { changes: 1, age_ms: 0 };
                fixture.break_glass("ann", vec![Edit::KeepHistory { state }]).unwrap();
                fixture.break_glass("ann", edit("/flags/other/owner", r#""b""#)).unwrap();
            }

            let change = change_id("launch");
            assert_eq!(fixture.plan(&change).conflicts.len(), 1, "{was_on}");
            fixture.tenant.now_ms += HOUR_MS;
            assert_eq!(code(fixture.apply_as_ann("launch")), "CONFIG_MOVED", "{was_on}");

            fixture.operation("ann", ChangeOperation::Rebase { change }).unwrap();
            fixture.approve_plan("bob", "launch");
            fixture.apply_as_ann("launch").unwrap();
        }
    }
}

#[test]
fn the_plan_of_a_restart_names_the_step_that_would_follow_at_once() {
    let mut fixture = ConfigFixture::with_disabled_flag(level::NEWEST);
    fixture.break_glass("ann", [switch(true), rollout(10)].concat()).unwrap();
    fixture.approved("both", [rollout(100), edit("/flags/other/default", r#""on""#)].concat(), 1);
    fixture.break_glass("ann", switch(false)).unwrap();
    fixture.tenant.now_ms += HOUR_MS;
    assert_eq!(code(fixture.apply_as_ann("both")), "APPROVAL_NEEDED");

    fixture.propose_as_ann("restart", switch(true));
    assert_eq!(
        fixture.work_near(&change_id("restart")),
        [
            "the waiting change both is scheduled to change flag shop/pay as soon as it can, because it is overdue"
        ]
    );
}

#[test]
fn a_schedule_that_restates_all_flags_is_bound_to_their_results() {
    let mut fixture = ConfigFixture::with_disabled_flag(level::NEWEST);
    let rules = r#"[{"name":"staff","if":{"segment":"staff"},"serve":"on"}]"#;
    let all = || edit("/flags", &format!(r#"{{"pay":{{"enabled":true,"rules":{rules}}}}}"#));
    fixture.break_glass("ann", all()).unwrap();
    fixture.approved("again", all(), 1);

    fixture.break_glass("ann", edit("/flags/pay/rules", "[]")).unwrap();
    fixture.break_glass("ann", edit("/segments/staff/include", r#"["ann","bob"]"#)).unwrap();
    fixture.tenant.now_ms += HOUR_MS;
    assert_eq!(code(fixture.apply_as_ann("again")), "APPROVAL_NEEDED");
}

#[test]
fn approvals_and_hashes_from_before_the_upgrade_stay_valid() {
    let mut fixture = ConfigFixture::with_disabled_flag(level::FLAG_RESULTS - 1);
    fixture.approved("all", rollout(100), 0);
    fixture.propose_as_ann("other", edit("/flags/other/default", r#""on""#));
    let (change, hash) = (change_id("other"), fixture.plan(&change_id("other")).effect_hash);

    fixture.tenant.level = level::NEWEST;
    assert_ne!(fixture.plan(&change).effect_hash, hash);
    fixture.operation("bob", ChangeOperation::Approve { change, hash: hash.into() }).unwrap();
    fixture.apply_as_ann("all").unwrap();
    fixture.apply_as_ann("other").unwrap();
}

#[test]
fn the_hash_of_the_preview_approves_a_change_that_needs_no_approvals() {
    let mut fixture = ConfigFixture::with_sample_data();
    fixture.tenant.level = level::NEWEST;
    let set = ChangeSet::new(change_id("later"), vec![path("shop/limits@defaults", "/a", "1")]);
    let hash =
        Sha256::new().chain_update(b"meridian effect 1\0").chain_update(set.hash()).finalize();
    fixture.operation("ann", ChangeOperation::Propose(set)).unwrap();

    let hash = meridian_domain::hex::hex(hash).into();
    fixture
        .operation("bob", ChangeOperation::Approve { change: change_id("later"), hash })
        .unwrap();
}
