//! Changes of a run. Those of the leader are in [`Transition`]; people stop runs, and approve and confirm steps.

use meridian_configuration::change::set::{ChangeSet, Edit, Scope};
use meridian_core::rejection::Rejection;
use meridian_core::text::first_bytes;
use meridian_core::time::rfc3339;

use crate::run::names::change_of;
use crate::run::samples::fresh_from_ms;
use crate::run::state::{OnFailure, Phase, Run, Step, StepState, TRIES_UNLIMITED, Work};

/// The first and the longest pause after a failure.
const PAUSE_MS_MIN: u64 = 1_000;
const PAUSE_MS_MAX: u64 = 30 * 1_000;
/// How often the leader tries to revert a change. Later attempts would find the same conflict.
const REVERTS_MAX: u32 = 10;
/// The same in a rollback, in which the reverts of earlier changes wait meanwhile.
const ROLLBACK_RETRIES: u32 = 1;
/// The longest note of the leader, in bytes.
const NOTE_BYTES_MAX: usize = 400;

/// A change of the state by the leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Transition {
    /// The step becomes active.
    Begin {
        step: u32,
    },
    /// A step on which it depends was not done, or there is nothing to undo.
    Skip {
        step: u32,
    },
    /// The change of the step becomes a waiting change.
    Propose {
        step: u32,
    },
    /// The waiting change takes effect, and the step is done.
    Apply {
        step: u32,
    },
    /// The change of an earlier step is reverted, and this step is done. If this needs approvals, it is proposed instead.
    Revert {
        step: u32,
    },
    Done {
        step: u32,
    },
    Failed {
        step: u32,
        why: Box<str>,
    },
    /// The step waits for something.
    Troubled {
        step: u32,
        why: Box<str>,
    },
    /// Some of the conditions are violated.
    Violated {
        step: u32,
        why: Box<str>,
        /// Whether it is violated, for each condition.
        conditions: Vec<bool>,
    },
    /// The conditions hold again.
    Calm {
        step: u32,
    },
    /// The remaining steps are skipped.
    Stop {
        why: Box<str>,
    },
}

impl Transition {
    /// The step that changes; none if it is the whole run.
    pub fn step(&self) -> Option<u32> {
        match self {
            Self::Begin { step }
            | Self::Skip { step }
            | Self::Propose { step }
            | Self::Apply { step }
            | Self::Revert { step }
            | Self::Done { step }
            | Self::Failed { step, .. }
            | Self::Troubled { step, .. }
            | Self::Violated { step, .. }
            | Self::Calm { step } => Some(*step),
            Self::Stop { .. } => None,
        }
    }
}

/// Cuts a text to the length of a note.
pub(crate) fn shortened(text: &str) -> Box<str> {
    first_bytes(text, NOTE_BYTES_MAX).into()
}

impl StepState {
    fn trouble(&mut self, why: &str, now_ms: u64) {
        if self.troubled_ms == 0 {
            self.troubled_ms = now_ms;
        }
        self.note = shortened(why);
    }
}

impl Run {
    /// Whether a step has begun whose effect another one must end.
    pub fn has_open_effect(&self) -> bool {
        let undone = self
            .steps
            .iter()
            .filter(|step| matches!(step.state.phase, Phase::Waiting | Phase::Active));
        let mut undone = undone.filter_map(|step| step.undoes);
        undone.any(|other| self.has_begun(other))
    }

    pub(crate) fn has_begun(&self, step: u32) -> bool {
        let step = self.steps.get(step as usize);
        step.is_some_and(|step| step.state.began_ms > 0)
    }

    /// Whether a transition belongs to what happens in any case: the end of effects.
    pub fn is_cleanup(&self, transition: &Transition) -> bool {
        match transition.step() {
            None => self.has_open_effect(),
            Some(step) => {
                let step = self.steps.get(step as usize);
                step.is_some_and(|step| step.undoes.is_some())
            }
        }
    }

    /// The change of a step, with its name.
    pub(crate) fn change(&self, number: u32, step: u32) -> Result<Option<ChangeSet>, Rejection> {
        let Some(found) = self.steps.get(step as usize) else {
            return Ok(None);
        };
        let id = change_of(number, step)?;
        let reason = format!("{} {}, run {number}", self.kind.name(), self.name);
        Ok(match (&found.work, found.undoes) {
            (Work::Change(set), _) if set.break_glass => {
                let reason = format!("{reason}: {}", set.reason).into();
                Some(ChangeSet { id, reason, ..set.clone() })
            }
            (Work::Change(set), _) => Some(ChangeSet { id, reason: reason.into(), ..set.clone() }),
            (Work::Revert, Some(undone)) => {
                let edit =
                    Edit::Revert { change: change_of(number, undone)?, scope: Scope::Values };
                let reason = format!("end of {reason}").into();
                Some(ChangeSet { reason, ..ChangeSet::new(id, vec![edit]) })
            }
            _ => None,
        })
    }

    /// The state after a transition.
    #[must_use]
    pub fn after(&self, transition: &Transition, now_ms: u64) -> Self {
        let mut next = self.clone();
        next.apply(transition, now_ms);
        next.settle(now_ms);
        next
    }

    fn state(&mut self, step: u32) -> Option<&mut StepState> {
        self.steps.get_mut(step as usize).map(|step| &mut step.state)
    }

    fn apply(&mut self, transition: &Transition, now_ms: u64) {
        match transition {
            Transition::Stop { why } => return self.stop(why, now_ms),
            Transition::Failed { step, why } => return self.fail(*step, why, now_ms),
            _ => {}
        }
        let fresh_ms = transition.step().and_then(|step| fresh_from_ms(self, step));
        let Some(state) = transition.step().and_then(|step| self.state(step)) else {
            return;
        };
        match transition {
            Transition::Begin { .. } => {
                state.phase = Phase::Active;
                state.began_ms = now_ms;
                if let Some(fresh_ms) = fresh_ms.filter(|ms| *ms > now_ms) {
                    let until = rfc3339(fresh_ms);
                    state.next_ms = fresh_ms;
                    state.note = format!("it waits for new samples until {until}").into();
                }
            }
            Transition::Skip { .. } => state.phase = Phase::Skipped,
            Transition::Propose { .. } => state.is_proposed = true,
            Transition::Apply { .. } | Transition::Revert { .. } | Transition::Done { .. } => {
                state.phase = Phase::Done;
                state.ended_ms = now_ms;
                state.troubled_ms = 0;
                state.note = "".into();
            }
            Transition::Troubled { why, .. } => state.trouble(why, now_ms),
            Transition::Violated { why, conditions, .. } => {
                let since_ms = |(at, is_violated): (usize, &bool)| {
                    let since_ms = state.violated_since_ms(at).unwrap_or(now_ms);
                    if *is_violated { since_ms } else { 0 }
                };
                state.violated_ms = conditions.iter().enumerate().map(since_ms).collect();
                state.trouble(why, now_ms);
            }
            Transition::Calm { .. } => {
                state.troubled_ms = 0;
                state.violated_ms.clear();
                state.note = "".into();
            }
            Transition::Stop { .. } | Transition::Failed { .. } => {}
        }
    }

    /// Removes the times that only members from version 0.1.1 on can read.
    pub(crate) fn forget_violations(&mut self) {
        for step in &mut self.steps {
            step.state.violated_ms.clear();
        }
    }

    /// Ends the run if there is nothing left to do.
    pub(crate) fn settle(&mut self, now_ms: u64) {
        for step in self.steps.iter_mut().filter(|step| step.state.phase != Phase::Active) {
            step.state.violated_ms.clear();
        }
        if self.current().is_none() && !self.has_ended() {
            self.ended_ms = now_ms;
        }
    }

    /// Skips the remaining steps, except those that end an effect.
    pub(crate) fn stop(&mut self, why: &str, now_ms: u64) {
        if self.stopped.is_empty() {
            self.stopped = shortened(why);
        }
        let begun: Vec<bool> = self.steps.iter().map(|step| step.state.began_ms > 0).collect();
        for step in &mut self.steps {
            let state = &mut step.state;
            let is_needed = step
                .undoes
                .is_some_and(|other| begun.get(other as usize).copied().unwrap_or(false));
            match state.phase {
                _ if is_needed => {}
                Phase::Waiting => state.phase = Phase::Skipped,
                Phase::Active => {
                    state.phase = Phase::Failed;
                    state.ended_ms = now_ms;
                    if state.note.is_empty() {
                        state.note = shortened(why);
                    }
                }
                Phase::Done | Phase::Failed | Phase::Skipped => {}
            }
        }
    }

    /// Records a failure: the step is repeated after a pause, or decides about the run.
    pub(crate) fn fail(&mut self, at: u32, why: &str, now_ms: u64) {
        let Some(step) = self.steps.get_mut(at as usize) else {
            return;
        };
        let state = &mut step.state;
        state.failures = state.failures.saturating_add(1);
        state.note = shortened(why);
        state.is_proposed = false;
        let is_late =
            step.undoes.is_none() && now_ms >= state.began_ms.saturating_add(step.timeout_ms);
        if state.failures <= step.retries && !is_late {
            let pause = PAUSE_MS_MIN.saturating_mul(1 << state.failures.min(20));
            state.next_ms = now_ms.saturating_add(pause.min(PAUSE_MS_MAX));
            return;
        }
        state.phase = Phase::Failed;
        state.ended_ms = now_ms;
        let why = format!("the step {} failed: {why}", step.id);
        match step.on_failure {
            OnFailure::Continue => {}
            OnFailure::Abort => self.stop(&why, now_ms),
            OnFailure::Rollback => {
                self.add_reverts();
                self.stop(&why, now_ms);
            }
        }
    }

    /// Adds steps that revert the changes of this run, the last one first.
    fn add_reverts(&mut self) {
        let steps = self.steps.iter().enumerate();
        let changed = steps.filter(|(_, step)| {
            matches!(step.work, Work::Change(_)) && step.state.phase == Phase::Done
        });
        let reverts: Vec<Step> = changed
            .map(|(at, step)| Step { retries: ROLLBACK_RETRIES, ..revert(&step.id, at as u32) })
            .collect();
        self.steps.extend(reverts.into_iter().rev());
    }
}

/// The step that reverts the change of an earlier one.
pub(crate) fn revert(id: &str, of: u32) -> Step {
    Step {
        id: format!("revert-{id}").into(),
        description: format!("Revert the change of {id}").into(),
        work: Work::Revert,
        approvals: 0,
        timeout_ms: 0,
        retries: REVERTS_MAX,
        on_failure: OnFailure::Continue,
        depends_on: vec![],
        undoes: Some(of),
        state: StepState::default(),
    }
}

/// The step that ends what a request of an earlier one has begun. It is repeated until it succeeds or a person confirms it.
pub(crate) fn end_call(id: &str, of: u32, work: Work) -> Step {
    Step {
        id: id.into(),
        description: "End the fault".into(),
        work,
        retries: TRIES_UNLIMITED,
        ..revert(id, of)
    }
}
