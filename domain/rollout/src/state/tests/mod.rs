//! Tests of the transitions.

#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

mod simulation;

use super::*;
use crate::evidence::{Check, Comparison, InstanceCounts};
use crate::plan::{Analysis, Source};

const HOLD_MS: u64 = 60_000;

fn plan() -> Plan {
    let step = |weight, gate| Step {
        audience: Audience { weight, instances: ["web-1".into()].into(), ..Audience::default() },
        hold_ms: HOLD_MS,
        gate,
    };
    let smoke = Analysis {
        name: "smoke".into(),
        source: Source::Webhook { endpoint: "tests".into() },
        interval_ms: HOLD_MS,
        failures_max: 0,
    };
    Plan {
        bake_ms: HOLD_MS,
        requests_min: 10_000,
        analyses: vec![smoke],
        ..Plan::new(vec![step(0, Gate::Open), step(1_000, Gate::Approval), step(5_000, Gate::Open)])
    }
}

fn start() -> Rollout {
    Rollout::start("sale", plan(), 0).unwrap()
}

/// The result of the analysis at the end of the step.
fn smoke(finding: Finding) -> Vec<Check> {
    vec![Check { name: "smoke".into(), finding, measured_ms: u64::MAX }]
}

/// Everything is fine.
fn good() -> Evidence {
    Evidence {
        instances: InstanceCounts {
            selected: 10,
            applied: 10,
            steady: 10,
            prepared: 10,
            ..InstanceCounts::default()
        },
        audience: Some(Cohort { requests: 10_000, errors: 0 }),
        others: Cohort { requests: 90_000, errors: 0 },
        checks: smoke(Finding::Passed),
        ..Evidence::default()
    }
}

#[test]
fn a_rollout_without_problems_reaches_everybody_and_is_committed() {
    let mut rollout = start();
    assert_eq!(rollout.advance(&good(), HOLD_MS - 1).stage, Stage::Step(0));
    rollout = rollout.advance(&good(), HOLD_MS);
    assert_eq!(rollout.stage, Stage::Step(1));
    rollout = rollout.advance(&good(), 2 * HOLD_MS);
    assert_eq!(rollout.status, Status::Paused(PauseReason::Approval));
    assert_eq!(rollout.resume(0), Err(RolloutRejection::NeedsApproval));
    rollout = rollout.approve(3 * HOLD_MS).unwrap();
    assert_eq!((rollout.stage, &rollout.status), (Stage::Step(2), &Status::Running));
    rollout = rollout.advance(&good(), 4 * HOLD_MS);
    assert_eq!(rollout.audience(), Some(Audience::everyone()));
    rollout = rollout.advance(&good(), 5 * HOLD_MS);
    assert_eq!((&rollout.status, rollout.audience()), (&Status::Completed, None));
    assert!(rollout.abort().is_err());
}

#[test]
fn problems_abort_and_missing_data_asks_a_person() {
    let late = HOLD_MS + 10 * 60_000;
    let outcome = |edit: fn(&mut Evidence), now_ms| {
        let mut evidence = good();
        edit(&mut evidence);
        start().advance(&evidence, now_ms).status
    };
    let aborted = Status::Aborted;
    assert_eq!(outcome(|e| e.instances.rejected = 1, 1), aborted(AbortReason::Rejected));
    assert_eq!(
        outcome(|e| e.checks = smoke(Finding::Failed("".into())), 1),
        aborted(AbortReason::Analysis("smoke".into()))
    );
    const ERRORS: Option<Comparison> =
        Some(Comparison { errors: 100, other_errors: 0, share: 0.1 });
    let errors = |e: &mut Evidence| {
        e.comparison = ERRORS;
        e.failing = 2;
    };
    assert_eq!(outcome(errors, 1), aborted(AbortReason::Errors));
    let one_host = |e: &mut Evidence| {
        e.comparison = ERRORS;
        e.failing = 1;
    };
    assert_eq!(outcome(one_host, 1), Status::Paused(PauseReason::Errors));
    let only_host = |e: &mut Evidence| {
        e.comparison = ERRORS;
        e.failing = 1;
        (e.instances.selected, e.instances.applied, e.instances.steady) = (1, 1, 1);
    };
    assert_eq!(outcome(only_host, 1), aborted(AbortReason::Errors));
    assert_eq!(
        outcome(|e| e.obstacle = Some(Obstacle::Overtaken), 1),
        aborted(AbortReason::Overtaken)
    );
    let missing: [fn(&mut Evidence); 7] = [
        |e| e.checks = smoke(Finding::NoAnswer("the result is empty".into())),
        |e| e.checks = vec![],
        |e| e.instances.applied = 9,
        |e| e.instances.steady = 0,
        |e| e.instances.waiting = 1,
        |e| e.instances = InstanceCounts::default(),
        |e| e.audience = None,
    ];
    for edit in missing {
        assert_eq!(outcome(edit, late - 1), Status::Running);
        assert_eq!(outcome(edit, late), Status::Paused(PauseReason::Inconclusive));
    }
}

#[test]
fn resuming_without_evidence_does_not_skip_the_approval() {
    let unanswered = Evidence { checks: vec![], ..good() };
    let paused = start().advance(&good(), HOLD_MS).advance(&unanswered, 20 * HOLD_MS);
    assert_eq!(paused.status, Status::Paused(PauseReason::Inconclusive));

    let resumed = paused.resume(21 * HOLD_MS).unwrap();
    assert_eq!(resumed.stage, Stage::Step(1));
    assert_eq!(resumed.approve(22 * HOLD_MS).unwrap().stage, Stage::Step(2));
}

#[test]
fn a_failed_analysis_aborts_a_paused_rollout() {
    let failed = Evidence { checks: smoke(Finding::Failed("".into())), ..good() };
    let next = start().pause().unwrap().advance(&failed, 1);
    assert_eq!(next.status, Status::Aborted(AbortReason::Analysis("smoke".into())));
}

#[test]
fn an_analysis_counts_if_it_was_measured_after_the_time_of_the_step() {
    let mut evidence = good();
    evidence.checks[0].measured_ms = HOLD_MS - 1;
    let waiting = start().advance(&evidence, HOLD_MS);
    assert_eq!(waiting.stage, Stage::Step(0));
    assert!(waiting.waits_for.contains("smoke"), "{}", waiting.waits_for);
    evidence.checks[0].measured_ms = HOLD_MS;
    assert_eq!(waiting.advance(&evidence, HOLD_MS + 1).stage, Stage::Step(1));
}

#[test]
fn instances_that_disappear_with_the_new_values_stop_the_rollout() {
    let after = |selected, lost, others, others_lost| {
        let mut evidence = good();
        evidence.instances = InstanceCounts {
            selected,
            applied: selected - lost,
            steady: selected - lost,
            lost,
            others,
            others_lost,
            ..InstanceCounts::default()
        };
        start().advance(&evidence, HOLD_MS)
    };
    let (crash, crashed) = (PauseReason::Crash, AbortReason::Crashed);
    assert_eq!(after(10, 9, 990, 3).status, Status::Aborted(crashed));
    assert_eq!(after(10, 1, 990, 3).status, Status::Paused(crash.clone()));
    // Without others to compare with, it can be a deployment.
    assert_eq!(after(10, 6, 0, 0).status, Status::Paused(crash));
    // Some instances disappear all the time, and a deployment replaces all.
    for (selected, lost, others, others_lost) in [(100, 5, 900, 0), (20, 10, 990, 990)] {
        let next = after(selected, lost, others, others_lost);
        assert_eq!((next.stage, next.status), (Stage::Step(1), Status::Running));
    }
}

#[test]
fn a_step_needs_instances_that_run_with_the_new_values() {
    let after = |restarted, crashing, others, others_restarted, now_ms| {
        let mut evidence = good();
        evidence.instances = InstanceCounts {
            steady: 10 - restarted,
            restarted,
            crashing,
            others,
            others_restarted,
            ..evidence.instances
        };
        start().advance(&evidence, now_ms)
    };
    for (restarted, others, others_restarted, stage) in [
        (1, 0, 0, Stage::Step(0)),
        (1, 100, 0, Stage::Step(0)),
        (9, 100, 3, Stage::Step(0)),
        // A deployment restarts all.
        (9, 100, 90, Stage::Step(1)),
        (10, 100, 100, Stage::Step(0)),
    ] {
        let next = after(restarted, 0, others, others_restarted, HOLD_MS);
        assert_eq!((next.stage, next.status), (stage, Status::Running), "{restarted} {others}");
    }
    // Instances get time to prove themselves, and then a person decides.
    let late_ms = HOLD_MS + 10 * 60_000;
    assert_eq!(after(1, 0, 0, 0, late_ms).status, Status::Running);
    let inconclusive = Status::Paused(PauseReason::Inconclusive);
    assert_eq!(after(1, 0, 0, 0, late_ms + PROOF_MS_MAX).status, inconclusive);
    assert_eq!(after(1, 1, 100, 0, 1).status, Status::Paused(PauseReason::Crash));
}

#[test]
fn a_freeze_pauses_but_never_prevents_an_abort() {
    let frozen = Evidence { obstacle: Some(Obstacle::Frozen), ..good() };
    let paused = start().advance(&frozen, HOLD_MS);
    assert_eq!(paused.status, Status::Paused(PauseReason::Frozen));
    assert_eq!(paused.resume(HOLD_MS), Err(RolloutRejection::Frozen));
    assert!(paused.abort().is_ok());
    let resumed = paused.advance(&good(), 2 * HOLD_MS);
    assert_eq!((&resumed.status, resumed.since_ms), (&Status::Running, 2 * HOLD_MS));
}

#[test]
fn a_used_error_budget_doubles_the_time_of_a_step() {
    let slowed = Evidence { slowed: Some("the budget is used up".into()), ..good() };
    let waiting = start().advance(&slowed, HOLD_MS);
    assert_eq!((waiting.stage, &*waiting.waits_for), (Stage::Step(0), "the budget is used up"));
    assert_eq!(waiting.advance(&slowed, 2 * HOLD_MS).stage, Stage::Step(1));
    assert_eq!(waiting.advance(&good(), HOLD_MS).stage, Stage::Step(1));
}

#[test]
fn without_the_person_behind_it_a_rollout_can_only_end() {
    let why = "user:ann, who started or resumed it, is disabled";
    let obstacle = Some(Obstacle::Suspended(why.into()));
    let orphaned = Evidence { obstacle, ..good() };
    let suspended = Status::Paused(PauseReason::Suspended(why.into()));
    let approval = Status::Paused(PauseReason::Approval);
    for status in [Status::Running, Status::Paused(PauseReason::Frozen), approval] {
        let rollout = Rollout { status, ..start() };
        let paused = rollout.advance(&orphaned, HOLD_MS);
        assert_eq!((paused.stage, &paused.status), (rollout.stage, &suspended));
        // The time of the step begins anew, so that it ends with its gate.
        let resumed = paused.resume(2 * HOLD_MS).unwrap();
        assert_eq!((&resumed.status, resumed.since_ms), (&Status::Running, 2 * HOLD_MS));
        let mut rejected = orphaned.clone();
        rejected.instances.rejected = 1;
        let aborted = paused.advance(&rejected, HOLD_MS);
        assert_eq!(aborted.status, Status::Aborted(AbortReason::Rejected));
    }
    // Somebody has to resume it anyway.
    let crashed = Rollout { status: Status::Paused(PauseReason::Crash), ..start() };
    assert_eq!(crashed.advance(&orphaned, HOLD_MS).status, crashed.status);
}

#[test]
fn an_instance_that_crashes_repeatedly_gets_the_committed_values() {
    let target = Target::default();
    let uses_new = |rollout: &Rollout| rollout.delivery("web-1", &target) != Delivery::Committed;
    assert!(uses_new(&start()));
    let aborted = start().exclude("web-1").unwrap();
    assert_eq!(aborted.status, Status::Aborted(AbortReason::Crashed));
    let later = Rollout { stage: Stage::Step(2), ..start() };
    let paused = later.exclude("web-1").unwrap();
    assert_eq!(paused.status, Status::Paused(PauseReason::Crash));
    assert!(!uses_new(&paused));
    // The same instance counts once.
    let resumed = paused.resume(1).unwrap();
    assert_eq!(resumed.exclude("web-1").unwrap(), resumed);
    let aborted = resumed.exclude("web-2").unwrap();
    assert_eq!(aborted.status, Status::Aborted(AbortReason::Crashed));
}

#[test]
fn a_share_that_selects_nobody_begins_with_one_instance() {
    let mut evidence = good();
    evidence.instances = InstanceCounts::default();
    evidence.next_instance = Some("web-7".into());
    let pinned = start().advance(&evidence, HOLD_MS);
    assert_eq!(pinned.stage, Stage::Step(0));
    let delivery = pinned.delivery("web-7", &Target::default());
    assert_eq!(delivery, Delivery::Use { from_ms: 0 });
}

#[test]
fn a_synchronised_switch_needs_every_instance() {
    let plan = Plan::named("switch").unwrap();
    let start = Rollout::start("sale", plan, 0).unwrap();
    let delivery = |rollout: &Rollout| rollout.delivery("web-3", &Target::default());
    assert_eq!(delivery(&start), Delivery::Prepare);
    let mut partly = good();
    partly.instances.prepared = 9;
    let waiting = start.advance(&partly, 59_999);
    assert_eq!(delivery(&waiting), Delivery::Prepare);
    let aborted = start.advance(&partly, 60_000);
    assert_eq!(aborted.status, Status::Aborted(AbortReason::NotPrepared));
    let switching = waiting.advance(&good(), 30_000);
    assert_eq!(delivery(&switching), Delivery::Use { from_ms: 32_000 });
    assert_eq!(switching.advance(&good(), 31_000).stage, Stage::Step(0));
    assert_eq!(switching.advance(&good(), 32_000).stage, Stage::Bake);
}

#[test]
fn the_deadline_begins_when_the_end_of_the_step_can_be_measured() {
    let (rollout, measurable_ms) = (start(), 100 * HOLD_MS);
    let mut early = Evidence { measurable_ms, ..good() };
    early.checks[0].measured_ms = HOLD_MS - 1;
    let deadline_ms = measurable_ms + rollout.plan.deadline_ms;
    for (now_ms, status) in [
        (HOLD_MS, Status::Running),
        (deadline_ms - 1, Status::Running),
        (deadline_ms, Status::Paused(PauseReason::Inconclusive)),
    ] {
        let next = rollout.advance(&early, now_ms);
        assert_eq!((next.stage, next.status), (Stage::Step(0), status), "{now_ms}");
    }
}
