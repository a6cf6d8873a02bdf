//! The state of a rollout, and its transitions.
//!
//! ```text
//!            .--> paused --resume, approve--.
//!            |                              v
//!   start -> running: step 1 .. n, bake ----> completed          the write that completes it also commits the change
//!            |
//!            '--> aborted                                        from every state before
//!
//!   synchronised switch    prepare -> all instances are ready -> time of the switch -> bake
//! ```

mod reason;

use std::collections::BTreeSet;

use meridian_configuration::layer::Target;

pub use self::reason::{AbortReason, PauseReason};
use crate::attendance::Attendance;
use crate::audience::Audience;
use crate::evidence::{Cohort, ErrorTest, Evidence, Finding, Obstacle, PROOF_MS_MAX};
use crate::plan::{Gate, Plan, Step};
use crate::rejection::RolloutRejection;

/// The time between the decision to switch all instances and the switch, in milliseconds. Until then, each must have received
/// the time of the switch.
pub const SWITCH_LEAD_MS: u64 = 2_000;

/// How long the reports from the end of a step may need, in milliseconds: instances report every ten seconds during a rollout.
const LAST_REPORTS_MS: u64 = 12_000;
/// A new leader recognises this text in [`Rollout::waits_for`], so it is part of the stored format.
const RISEN_ERRORS: &str = "the error rate is higher with the new values than before";

/// The position in the plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stage {
    /// An index of the plan's steps.
    Step(usize),
    /// All instances use the new values.
    Bake,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Status {
    Running,
    Paused(PauseReason),
    /// The change is committed.
    Completed,
    Aborted(AbortReason),
}

/// What an instance does with the new values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Delivery {
    /// It uses the committed values.
    Committed,
    /// It uses the committed values and keeps the new ones ready.
    Prepare,
    /// It uses the new values from this time on, in milliseconds since 1970-01-01T00:00:00Z; zero means at once.
    Use { from_ms: u64 },
}

/// The rollout of a change.
#[derive(Clone, Debug, PartialEq)]
pub struct Rollout {
    /// Determines the order of the instances.
    pub name: Box<str>,
    pub plan: Plan,
    pub stage: Stage,
    pub status: Status,
    /// When the stage began, or continued after a pause, in milliseconds since 1970-01-01T00:00:00Z.
    pub since_ms: u64,
    /// When the instances of a synchronised switch use the new values; zero while they prepare.
    pub switch_ms: u64,
    /// An instance that represents a share that is too small to select one.
    pub pinned: Option<Box<str>>,
    /// The instances that crashed repeatedly with the new values. They use the committed ones.
    pub crashed: BTreeSet<Box<str>>,
    /// What is missing after the time of the stage is over, or a risen error rate at any time.
    /// Empty otherwise.
    pub waits_for: Box<str>,
    /// The comparison of errors, over all steps.
    pub test: ErrorTest,
    /// The requests of the audience and the errors of all instances in this stage.
    pub requests: u64,
    pub errors: u64,
    /// The highest numbers of instances in this stage.
    pub attendance: Attendance,
}

impl Rollout {
    /// Starts a rollout with the first step.
    pub fn start(name: &str, plan: Plan, now_ms: u64) -> Result<Self, RolloutRejection> {
        plan.check()?;
        Ok(Self {
            name: name.into(),
            plan,
            stage: Stage::Step(0),
            status: Status::Running,
            since_ms: now_ms,
            switch_ms: 0,
            pinned: None,
            crashed: BTreeSet::new(),
            waits_for: "".into(),
            test: ErrorTest::default(),
            requests: 0,
            errors: 0,
            attendance: Attendance::default(),
        })
    }

    pub fn has_ended(&self) -> bool {
        matches!(self.status, Status::Completed | Status::Aborted(_))
    }

    /// Whether the next step can begin although nobody resumes the rollout. An approver is only responsible for the approval.
    pub fn continues_by_itself(&self) -> bool {
        matches!(
            self.status,
            Status::Running | Status::Paused(PauseReason::Frozen | PauseReason::Approval)
        )
    }

    /// The instances that use the new values before they are committed; `None` if there are none.
    pub fn audience(&self) -> Option<Audience> {
        if self.has_ended() {
            return None;
        }
        match self.stage {
            Stage::Bake => Some(Audience::everyone()),
            Stage::Step(step) => {
                let mut audience = self.step(step)?.audience.clone();
                audience.instances.extend(self.pinned.clone());
                Some(audience)
            }
        }
    }

    /// Whether an instance uses the new values in a stage.
    pub fn selects(&self, stage: Stage, instance: &str, target: &Target) -> bool {
        match stage {
            Stage::Bake => true,
            Stage::Step(step) => {
                self.pinned.as_deref() == Some(instance)
                    || self
                        .step(step)
                        .is_some_and(|step| step.audience.contains(&self.name, instance, target))
            }
        }
    }

    /// What an instance does with the new values.
    pub fn delivery(&self, instance: &str, target: &Target) -> Delivery {
        if self.has_ended()
            || self.crashed.contains(instance)
            || !self.selects(self.stage, instance, target)
        {
            Delivery::Committed
        } else if self.is_preparing() {
            Delivery::Prepare
        } else {
            Delivery::Use { from_ms: self.switch_ms }
        }
    }

    /// Whether a synchronised switch waits for its instances.
    pub fn is_preparing(&self) -> bool {
        self.plan.is_synchronised && self.switch_ms == 0 && !self.has_ended()
    }

    /// Whether another state differs only in counts that need not be stored at once.
    pub fn differs_only_in_counts(&self, other: &Self) -> bool {
        let with_other_counts = Self {
            test: other.test,
            requests: other.requests,
            errors: other.errors,
            attendance: other.attendance,
            ..self.clone()
        };
        with_other_counts == *other && !self.attendance.exceeds(other.attendance)
    }

    /// The same state with the requests and errors since the last observation. The next observation continues from it if
    /// [`Self::advance`] is not stored.
    #[must_use]
    pub fn counting(&self, evidence: &Evidence) -> Self {
        let mut counted = self.clone();
        counted.count(evidence);
        counted
    }

    /// Whether more instances get the new values than in an earlier state.
    pub fn selects_more_than(&self, before: &Self) -> bool {
        !self.has_ended() && (self.stage, self.switch_ms) != (before.stage, before.switch_ms)
    }

    /// Whether it aborts or pauses an earlier state, or holds it for a new rise of errors.
    pub(crate) fn restrains(&self, before: &Self) -> bool {
        if self.status == before.status {
            self.has_risen_errors() && !before.has_risen_errors() && !self.selects_more_than(before)
        } else {
            matches!(self.status, Status::Aborted(_) | Status::Paused(_))
        }
    }

    /// When the time of the stage is over, in milliseconds since 1970-01-01T00:00:00Z.
    pub fn due_ms(&self) -> u64 {
        let hold_ms = match self.stage {
            Stage::Step(step) => self.step(step).map_or(0, |step| step.hold_ms),
            Stage::Bake => self.plan.bake_ms,
        };
        self.since_ms.saturating_add(hold_ms)
    }

    /// The next state. It equals this one if nothing has happened.
    #[must_use]
    pub fn advance(&self, evidence: &Evidence, now_ms: u64) -> Self {
        let mut next = self.clone();
        if self.has_ended() {
            return next;
        }
        next.count(evidence);
        next.note_risen_errors(evidence);
        if let Some(reason) = next.abort_reason(evidence) {
            next.status = Status::Aborted(reason);
            return next;
        }
        if let Some(Obstacle::Suspended(why)) = &evidence.obstacle
            && self.continues_by_itself()
        {
            next.status = Status::Paused(PauseReason::Suspended(why.clone()));
            return next;
        }
        let is_frozen = evidence.obstacle == Some(Obstacle::Frozen);
        match self.status {
            Status::Paused(PauseReason::Frozen) if !is_frozen => next.begin_stage(now_ms),
            Status::Running if is_frozen => next.status = Status::Paused(PauseReason::Frozen),
            Status::Running if next.has_more_errors() => {
                next.status = Status::Paused(PauseReason::Errors);
            }
            Status::Running
                if evidence.instances.are_disappearing() || evidence.instances.are_crashing() =>
            {
                next.status = Status::Paused(PauseReason::Crash);
            }
            Status::Running if next.pin(evidence) => {}
            Status::Running if next.is_preparing() => next.switch_if_prepared(evidence, now_ms),
            Status::Running => next.continue_if_proven(evidence, now_ms),
            _ => {}
        }
        next
    }

    fn step(&self, index: usize) -> Option<&Step> {
        self.plan.steps.get(index)
    }

    /// The gate at the end of the stage.
    fn gate(&self) -> Gate {
        match self.stage {
            Stage::Step(step) => self.step(step).map_or(Gate::Open, |step| step.gate),
            Stage::Bake => Gate::Open,
        }
    }

    /// Adds the instances, requests and errors since the last observation.
    fn count(&mut self, evidence: &Evidence) {
        if self.status == Status::Running {
            self.attendance = self.attendance.highest(evidence.instances.known);
        }
        if let Some(comparison) = &evidence.comparison {
            self.test.add(comparison);
        }
        if let Some(audience) = evidence.audience {
            self.requests = self.requests.saturating_add(audience.requests);
            let Cohort { errors, .. } = evidence.others;
            let errors = audience.errors.saturating_add(errors);
            self.errors = self.errors.saturating_add(errors);
        }
    }

    fn has_more_errors(&self) -> bool {
        self.test.evidence() >= 1.0 / self.plan.false_alarms
    }

    fn abort_reason(&self, evidence: &Evidence) -> Option<AbortReason> {
        let counts = &evidence.instances;
        let failed = evidence.checks.iter().find_map(|check| match &check.finding {
            Finding::Failed(result) if result.is_empty() => Some(check.name.clone()),
            Finding::Failed(result) => Some(format!("{} ({result})", check.name).into()),
            Finding::Passed | Finding::NoAnswer(_) => None,
        });
        if evidence.obstacle == Some(Obstacle::Overtaken) {
            Some(AbortReason::Overtaken)
        } else if counts.rejected > 0 {
            Some(AbortReason::Rejected)
        } else if counts.are_disappearing() && counts.lost > 1 && counts.others > 0 {
            // With nobody to compare with, a person decides whether it is a deployment.
            Some(AbortReason::Crashed)
        } else if let Some(analysis) = failed {
            Some(AbortReason::Analysis(analysis))
        } else if self.has_more_errors() && (evidence.failing > 1 || counts.selected == 1) {
            // If only one of several instances has errors, it may be the fault of its host. A single instance would keep them until
            // a person decides.
            Some(AbortReason::Errors)
        } else {
            None
        }
    }

    /// Adds an instance if the share of the step is too small to select one.
    fn pin(&mut self, evidence: &Evidence) -> bool {
        let is_step = matches!(self.stage, Stage::Step(_));
        let is_empty = evidence.instances.selected == 0 && self.attendance.selected == 0;
        if is_step && is_empty && self.pinned.is_none() {
            self.pinned.clone_from(&evidence.next_instance);
            return self.pinned.is_some();
        }
        false
    }

    fn switch_if_prepared(&mut self, evidence: &Evidence, now_ms: u64) {
        let counts = &evidence.instances;
        if counts.selected > 0 && counts.prepared >= counts.selected {
            self.switch_ms = now_ms.saturating_add(SWITCH_LEAD_MS);
            self.begin_stage(self.switch_ms);
        } else if now_ms.saturating_sub(self.since_ms) >= self.plan.deadline_ms {
            self.status = Status::Aborted(AbortReason::NotPrepared);
        } else {
            self.waits_for = "not all instances are ready for the switch".into();
        }
    }

    /// Enters the next stage if the time of this one is over and there is enough evidence. Asks a person after the deadline.
    fn continue_if_proven(&mut self, evidence: &Evidence, now_ms: u64) {
        let Some(late_ms) = now_ms.checked_sub(self.due_ms()) else {
            return;
        };
        if let Some(why) = &evidence.slowed
            && late_ms < self.due_ms().saturating_sub(self.since_ms)
        {
            if !self.has_risen_errors() {
                self.waits_for.clone_from(why);
            }
            return;
        }

        match self.missing(evidence) {
            None => {
                self.waits_for = "".into();
                match self.gate() {
                    Gate::Open => self.enter_next_stage(now_ms),
                    Gate::Resume => self.status = Status::Paused(PauseReason::Confirmation),
                    Gate::Approval => self.status = Status::Paused(PauseReason::Approval),
                }
            }
            // The last reports of the step are under way.
            Some(_) if late_ms < LAST_REPORTS_MS && evidence.instances.waiting > 0 => {}
            Some(missing) => {
                self.waits_for = missing;
                // An instance that has restarted gets the time that it needs to prove itself.
                let proof_ms = if evidence.instances.restarted > 0 { PROOF_MS_MAX } else { 0 };
                let waited_ms = now_ms.checked_sub(self.due_ms().max(evidence.measurable_ms));
                if waited_ms >= Some(self.plan.deadline_ms.saturating_add(proof_ms)) {
                    self.status = Status::Paused(PauseReason::Inconclusive);
                }
            }
        }
    }

    /// Stores a rise at once, also during a pause: the next leader does not know the earlier rate.
    /// For the same reason, only the first leader can find that a rise is over.
    fn note_risen_errors(&mut self, evidence: &Evidence) {
        // The person who has to decide still needs the reason.
        let is_kept =
            evidence.is_inherited || self.status == Status::Paused(PauseReason::Inconclusive);
        if evidence.has_unexplained_errors {
            self.waits_for = RISEN_ERRORS.into();
        } else if self.has_risen_errors() && !is_kept {
            self.waits_for = "".into();
        }
    }

    fn has_risen_errors(&self) -> bool {
        *self.waits_for == *RISEN_ERRORS
    }

    /// What is missing for the next stage. The text has no numbers that change all the time, because it is stored.
    fn missing(&self, evidence: &Evidence) -> Option<Box<str>> {
        let Plan { requests_min, errors_min, .. } = self.plan;
        let counts = &evidence.instances;
        let has_counts =
            requests_min == 0 || self.requests >= requests_min || self.errors >= errors_min;
        let unanswered = evidence.checks.iter().find_map(|check| {
            let name = &check.name;
            match &check.finding {
                Finding::NoAnswer(why) => Some(format!("the analysis {name} has no answer: {why}")),
                // An earlier result does not cover the rest of the time.
                _ if check.measured_ms < self.due_ms() => {
                    Some(format!("the analysis {name} has not measured the end of the step yet"))
                }
                Finding::Passed | Finding::Failed(_) => None,
            }
        });

        // The rise comes first, so that no other text replaces the stored one.
        if self.has_risen_errors() {
            Some(RISEN_ERRORS.into())
        } else if counts.selected == counts.lost {
            // Without a running instance in the audience, nobody has tried the new values.
            Some("no selected instance reports that it is running".into())
        } else if self.attendance.has_dropped_to(counts.known) {
            Some("selected instances have ended or disappeared during this step".into())
        } else if counts.applied + counts.lost < counts.selected {
            Some("not all selected instances use the new values".into())
        } else if counts.are_restarting() {
            Some("instances have restarted with the new values, and must run for twice as long as before".into())
        } else if counts.steady == 0 || counts.are_waiting() {
            Some("instances must use the new values for the whole step without a restart".into())
        } else if evidence.checks.len() < self.plan.analyses.len() {
            Some("not all analyses have been measured".into())
        } else if let Some(unanswered) = unanswered {
            Some(unanswered.into())
        } else if !has_counts {
            Some(format!("fewer than {requests_min} requests were counted").into())
        } else {
            None
        }
    }

    fn enter_next_stage(&mut self, now_ms: u64) {
        self.waits_for = "".into();
        self.stage = match self.stage {
            Stage::Step(step) if step + 1 < self.plan.steps.len() => Stage::Step(step + 1),
            Stage::Step(_) => Stage::Bake,
            Stage::Bake => {
                self.status = Status::Completed;
                return;
            }
        };
        self.begin_stage(now_ms);
    }

    /// Begins the time of the stage, or begins it anew. A pause does not end a rise of errors.
    fn begin_stage(&mut self, now_ms: u64) {
        self.status = Status::Running;
        self.since_ms = now_ms;
        if !self.has_risen_errors() {
            self.waits_for = "".into();
        }
        (self.requests, self.errors) = (0, 0);
        self.attendance = Attendance::default();
    }

    /// Continues a paused rollout: with the next stage if a person had to decide about it, otherwise with the same one.
    pub fn resume(&self, now_ms: u64) -> Result<Self, RolloutRejection> {
        let mut next = self.clone();
        match self.paused()? {
            PauseReason::Frozen => return Err(RolloutRejection::Frozen),
            PauseReason::Approval => return Err(RolloutRejection::NeedsApproval),
            // The decision replaces the missing evidence, but not the second person.
            PauseReason::Inconclusive if self.gate() == Gate::Approval => {
                next.status = Status::Paused(PauseReason::Approval);
                next.waits_for = "".into();
            }
            PauseReason::Confirmation | PauseReason::Inconclusive => next.enter_next_stage(now_ms),
            PauseReason::Crash | PauseReason::Requested | PauseReason::Suspended(_) => {
                next.begin_stage(now_ms);
            }
            PauseReason::Errors => {
                next.test = ErrorTest::default();
                next.begin_stage(now_ms);
            }
            // The time of the stage is over, so the leader tries to commit the change again.
            PauseReason::Blocked(_) => next.status = Status::Running,
        }
        Ok(next)
    }

    /// Approves the next step.
    pub fn approve(&self, now_ms: u64) -> Result<Self, RolloutRejection> {
        if *self.paused()? != PauseReason::Approval {
            return Err(RolloutRejection::NothingToApprove);
        }
        let mut next = self.clone();
        next.enter_next_stage(now_ms);
        Ok(next)
    }

    fn paused(&self) -> Result<&PauseReason, RolloutRejection> {
        match &self.status {
            Status::Paused(reason) => Ok(reason),
            Status::Running => Err(RolloutRejection::NotPaused),
            Status::Completed | Status::Aborted(_) => Err(self.ended()),
        }
    }

    fn ended(&self) -> RolloutRejection {
        let change = self.name.to_string();
        RolloutRejection::Ended { change }
    }

    /// The same rollout with another status, unless it has ended.
    fn with_status(&self, status: Status) -> Result<Self, RolloutRejection> {
        if self.has_ended() {
            return Err(self.ended());
        }
        Ok(Self { status, ..self.clone() })
    }

    /// Pauses the rollout. Its instances keep the new values.
    pub fn pause(&self) -> Result<Self, RolloutRejection> {
        self.with_status(Status::Paused(PauseReason::Requested))
    }

    /// Pauses the rollout because its change cannot be committed.
    pub fn block(&self, why: &str) -> Result<Self, RolloutRejection> {
        self.with_status(Status::Paused(PauseReason::Blocked(why.into())))
    }

    /// Aborts the rollout: all instances use the committed values again. Nothing but the end of the rollout prevents it.
    pub fn abort(&self) -> Result<Self, RolloutRejection> {
        self.with_status(Status::Aborted(AbortReason::Requested))
    }

    /// Commits the change now, without the remaining steps.
    pub fn finish(&self) -> Result<Self, RolloutRejection> {
        self.with_status(Status::Completed)
    }

    /// Gives the committed values to an instance that crashes repeatedly with the new ones. In the first step nothing is lost
    /// by an abort; later, a single crash can have another cause.
    pub fn exclude(&self, instance: &str) -> Result<Self, RolloutRejection> {
        let mut next = self.with_status(self.status.clone())?;
        if !next.crashed.insert(instance.into()) {
            return Ok(next);
        }
        next.status = if self.stage == Stage::Step(0) || next.crashed.len() > 1 {
            Status::Aborted(AbortReason::Crashed)
        } else {
            Status::Paused(PauseReason::Crash)
        };
        Ok(next)
    }
}

#[cfg(test)]
mod tests;
