//! What the leader does next.

use crate::cause::Cause;
use crate::state::{Phase, Rotation, Run};
use crate::transition::{Labels, Transition};

/// After this number of refusals, the leader gives up the new value and restores the old one.
const REFUSALS_MAX: u32 = 3;

/// The next step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// Nothing to do now.
    Wait,
    /// Check that the target can be changed, create a credential, and store it as PENDING.
    Prepare,
    /// Ask the target whether it accepts a version.
    Test(u32),
    /// Make the target accept a version.
    Set(u32),
    /// Make the target refuse every credential of the rotation except that of `current`.
    Retire { current: u32 },
    /// Write this.
    Commit(Transition),
}

/// The answer of the target to a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Answer {
    /// It accepts the credential, or has done what it was asked for.
    Yes,
    /// It does not accept the credential.
    No,
    /// The step failed.
    Failed(Cause),
}

/// What this leader has learned from the target since the last transition. It is not replicated: another leader repeats
/// the calls.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Progress {
    #[default]
    Unknown,
    /// The target does not accept the credential.
    Invalid,
    /// The target has confirmed the change.
    Set,
    /// The target accepts the credential.
    Valid,
    /// The target does not accept the previous credential any more.
    Retired,
}

impl Progress {
    /// What is known after a step, or the failure to write.
    pub fn after(self, step: Step, answer: Answer) -> Result<Self, Transition> {
        match (step, answer) {
            (_, Answer::Failed(cause)) => Err(Transition::Failed(cause)),
            (Step::Test(_), Answer::Yes) => Ok(Self::Valid),
            (Step::Test(_), Answer::No) if self == Self::Set => {
                Err(Transition::Failed(Cause::Forgotten))
            }
            (Step::Test(_), Answer::No) => Ok(Self::Invalid),
            (Step::Set(_), Answer::Yes) => Ok(Self::Set),
            (Step::Set(_), Answer::No) => Err(Transition::Failed(Cause::Refused)),
            (Step::Retire { .. }, _) => Ok(Self::Retired),
            (Step::Wait | Step::Prepare | Step::Commit(_), _) => Ok(self),
        }
    }
}

/// The next step of a rotation.
pub fn next_step(rotation: &Rotation, labels: Labels, progress: Progress, now_ms: u64) -> Step {
    if !rotation.is_due(now_ms) {
        return Step::Wait;
    }
    match rotation.phase {
        Phase::Idle => Step::Prepare,
        Phase::Changing(run) => {
            let is_staged = labels.pending == Some(run.new);
            if !is_staged || rotation.refusals >= REFUSALS_MAX {
                return Step::Commit(Transition::GiveUp);
            }
            match progress {
                // Also if another leader has set it: that is harmless, and gives the value the present fence.
                Progress::Unknown | Progress::Invalid => Step::Set(run.new),
                Progress::Set => Step::Test(run.new),
                Progress::Valid | Progress::Retired => Step::Commit(Transition::Promote),
            }
        }
        Phase::Restoring { run, version, .. } => restore(rotation, run, version, labels, progress),
        Phase::Grace { .. } if rotation.awaits_grace() => Step::Commit(Transition::BeginGrace),
        Phase::Grace { run, until_ms } => check(run, until_ms <= now_ms, labels, progress),
    }
}

/// Sets the version again even if the target accepts it: the new fence makes the target refuse a late call with the value
/// that was given up.
fn restore(
    rotation: &Rotation,
    run: Run,
    version: u32,
    labels: Labels,
    progress: Progress,
) -> Step {
    let Some(current) = labels.current else {
        // The secret was deleted.
        return Step::Commit(Transition::Restored);
    };
    let is_replaced = current != version;
    if rotation.refusals >= REFUSALS_MAX && labels.pending == Some(run.new) {
        // The target may refuse an old password. Then only the new one can become valid.
        return Step::Commit(Transition::TryNew);
    }
    match progress {
        Progress::Valid | Progress::Retired => Step::Commit(Transition::Restored),
        Progress::Unknown if is_replaced => Step::Test(current),
        Progress::Invalid if is_replaced => Step::Commit(Transition::Failed(Cause::CurrentInvalid)),
        Progress::Unknown | Progress::Invalid => Step::Set(current),
        Progress::Set => Step::Test(current),
    }
}

/// During the grace period, the target must keep accepting CURRENT: it may forget it after a failover of its own, and an
/// operator may have made the old version CURRENT again.
fn check(run: Run, is_over: bool, labels: Labels, progress: Progress) -> Step {
    let Some(current) = labels.current else {
        return Step::Commit(Transition::Finish);
    };
    match progress {
        Progress::Unknown | Progress::Set => Step::Test(current),
        // Only versions that the target has accepted are set again. Otherwise everybody who may write the secret could
        // choose the credential of the target.
        Progress::Invalid if current == run.new || Some(current) == run.former => {
            Step::Commit(Transition::Restore { version: current })
        }
        Progress::Invalid => Step::Commit(Transition::Failed(Cause::CurrentInvalid)),
        Progress::Valid if !is_over => Step::Commit(Transition::Checked),
        Progress::Valid => Step::Retire { current },
        Progress::Retired => Step::Commit(Transition::Finish),
    }
}
