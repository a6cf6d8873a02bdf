//! What the leader does next with a run.

use crate::run::state::{Condition, Phase, Run, Step, Work};
use crate::run::transition::{Transition, shortened};

/// How long a query may have no answer while conditions must hold.
const NO_ANSWER_MS: u64 = 60 * 1_000;

/// The next step of the leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Next {
    /// The run has ended, or waits for a person, a time, or the end of a halt.
    Wait,
    /// Write this.
    Commit(Transition),
    /// Send the request of this step.
    Call(u32),
    /// Evaluate the conditions of this step, then [`judge`] the answers.
    Check(u32),
}

/// The answer to a query.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Answer {
    Result,
    NoResult,
    /// The query failed, or its result is incomplete.
    Unknown,
    /// Prometheus rejects the query itself.
    Invalid,
}

/// Decides what to do with a run.
pub fn next(run: &Run, is_halted: bool, now_ms: u64) -> Next {
    let Some((at, step)) = run.current().and_then(|at| Some((at as u32, run.steps.get(at)?)))
    else {
        return Next::Wait;
    };
    let is_cleanup = step.undoes.is_some();
    if is_halted && !is_cleanup {
        // A fault must not stay in a system that nobody changes any more.
        return if run.has_open_effect() {
            let why = "automation was halted".into();
            Next::Commit(Transition::Stop { why })
        } else {
            Next::Wait
        };
    }
    if step.state.phase == Phase::Waiting {
        let is_done = |other: &u32| {
            let other = run.steps.get(*other as usize);
            other.is_some_and(|other| other.state.phase == Phase::Done)
        };
        let has_no_effect = step.undoes.is_some_and(|other| !run.has_begun(other));
        return if has_no_effect || !step.depends_on.iter().all(is_done) {
            Next::Commit(Transition::Skip { step: at })
        } else if (step.state.approved_by.len() as u32) < step.approvals {
            Next::Wait
        } else {
            Next::Commit(Transition::Begin { step: at })
        };
    }
    if now_ms < step.state.next_ms {
        return Next::Wait;
    }
    match &step.work {
        Work::Person { .. } => Next::Wait,
        Work::Change(_) | Work::Revert if step.state.is_proposed => {
            Next::Commit(Transition::Apply { step: at })
        }
        Work::Change(_) => Next::Commit(Transition::Propose { step: at }),
        Work::Revert => Next::Commit(Transition::Revert { step: at }),
        Work::Call { .. } => Next::Call(at),
        Work::Check { .. } => Next::Check(at),
    }
}

/// How long a condition may be violated, and how it is; `None`: it holds.
fn violation(condition: &Condition, answer: Answer) -> Option<(u64, String)> {
    let (what, limit_ms) = match answer {
        Answer::Unknown => ("there is no answer to", condition.for_ms.max(NO_ANSWER_MS)),
        Answer::Invalid => {
            ("Prometheus rejects this query as invalid", condition.for_ms.max(NO_ANSWER_MS))
        }
        Answer::Result if condition.expects_result => return None,
        Answer::NoResult if !condition.expects_result => return None,
        Answer::Result => ("this has a result", condition.for_ms),
        Answer::NoResult => ("this has no result", condition.for_ms),
    };
    Some((limit_ms, format!("{what}: {}", condition.query)))
}

/// Decides about a step with conditions. `answers` are in the order of the conditions. `None`: ask again later.
pub fn judge(at: u32, step: &Step, answers: &[Answer], now_ms: u64) -> Option<Transition> {
    let Work::Check { conditions, hold_ms, window } = &step.work else {
        return None;
    };
    let state = &step.state;
    let (mut violated, mut reasons) = (vec![], vec![]);
    for (number, (condition, answer)) in conditions.iter().zip(answers).enumerate() {
        let found = violation(condition, *answer);
        violated.push(found.is_some());
        reasons.extend(found.map(|(limit_ms, why)| {
            let since_ms = state.violated_since_ms(number).unwrap_or(now_ms);
            (since_ms.saturating_add(limit_ms), why)
        }));
    }
    if *hold_ms == 0 && window.is_some_and(|window| !window.contains(now_ms)) {
        reasons.push((0, "it is outside of the permitted time".into()));
    }
    // The reason for which the step fails first.
    let Some((fails_ms, why)) = reasons.into_iter().min() else {
        return if now_ms >= state.began_ms.saturating_add(*hold_ms) {
            Some(Transition::Done { step: at })
        } else if state.troubled_ms > 0 {
            Some(Transition::Calm { step: at })
        } else {
            None
        };
    };
    let why = shortened(&why);
    let has_failed = if *hold_ms == 0 {
        now_ms >= state.began_ms.max(state.next_ms).saturating_add(step.timeout_ms)
    } else {
        now_ms >= fails_ms
    };
    let is_known = |(number, is_violated): (usize, &bool)| {
        state.violated_since_ms(number).is_some() == *is_violated
    };
    // Before level 3, there is only one time for all conditions.
    let has_changed = !state.violated_ms.is_empty() && !violated.iter().enumerate().all(is_known);
    if has_failed {
        Some(Transition::Failed { step: at, why })
    } else if state.troubled_ms == 0 || state.note != why || has_changed {
        Some(Transition::Violated { step: at, why, conditions: violated })
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;
    use crate::run::state::{Kind, OnFailure, StepState};

    const SECOND: u64 = 1_000;
    const MINUTE: u64 = 60 * SECOND;
    const BEGAN: u64 = 1_000 * MINUTE;

    fn experiment() -> Run {
        let condition =
            |query: &str, for_ms| Condition { query: query.into(), expects_result: false, for_ms };
        let conditions = vec![condition("slow", 10 * MINUTE), condition("errors", 30 * SECOND)];
        let state = StepState { phase: Phase::Active, began_ms: BEGAN, ..StepState::default() };
        Run {
            kind: Kind::Chaos,
            source: "ops/chaos".into(),
            name: "slow".into(),
            author: "user:ann".into(),
            incident: None,
            started_ms: BEGAN,
            ended_ms: 0,
            stopped: "".into(),
            steps: vec![Step {
                id: "hold".into(),
                description: "".into(),
                work: Work::Check { conditions, hold_ms: 60 * MINUTE, window: None },
                approvals: 0,
                timeout_ms: 0,
                retries: 0,
                on_failure: OnFailure::Abort,
                depends_on: vec![],
                undoes: None,
                state,
            }],
        }
    }

    /// Evaluates the conditions every ten seconds. Returns when the experiment failed, after its beginning.
    fn failure(is_violated: impl Fn(u64) -> [bool; 2]) -> Option<u64> {
        let mut run = experiment();
        let mut writes = 0;
        for after_ms in (0..30 * MINUTE).step_by(10_000) {
            let answers = is_violated(after_ms)
                .map(|is_violated| if is_violated { Answer::Result } else { Answer::NoResult });
            let now_ms = BEGAN + after_ms;
            let step = run.steps.first().unwrap();
            if let Some(transition) = judge(0, step, &answers, now_ms) {
                writes += 1;
                run = run.after(&transition, now_ms);
            }
            if run.has_ended() {
                assert!(run.steps.iter().all(|step| step.state.violated_ms.is_empty()));
                return Some(after_ms);
            }
        }
        assert!(writes < 10, "{writes}");
        None
    }

    #[test]
    fn each_condition_has_its_own_time() {
        let nine = 9 * MINUTE;
        // The second condition is violated for a moment, while the first one still has time.
        assert_eq!(failure(|at| [at < nine, at == nine - 10 * SECOND]), None);
        assert_eq!(failure(|at| [at < nine, at == nine]), None);
        assert_eq!(failure(|at| [at < nine, at >= nine]), Some(nine + 30 * SECOND));
        // A moment of the second one does not give the first one more time.
        assert_eq!(failure(|at| [true, at == nine]), Some(10 * MINUTE));
        assert_eq!(failure(|_| [false, false]), None);
    }
}
