//! Changes of the state. Each is one transaction with the matching change of the secret.

use meridian_core::time::MINUTE_MS;

use crate::cause::Cause;
use crate::policy::{Policy, Rotator};
use crate::rejection::RotationRejection;
use crate::state::{NEVER, Phase, Problem, Revocation, Rotation, Run};

/// The first and the longest pause after a failure.
const PAUSE_MS_MIN: u64 = 1_000;
const PAUSE_MS_MAX: u64 = 5 * MINUTE_MS;

/// The pause after a number of failures in a row, in milliseconds.
pub(crate) fn pause_ms(failures: u32) -> u64 {
    PAUSE_MS_MIN.saturating_mul(1 << failures.min(20)).min(PAUSE_MS_MAX)
}

/// The first check in a grace period. The later ones are further and further apart.
const CHECK_MS_MIN: u64 = 10 * 1_000;

/// The labelled versions of the secret.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Labels {
    pub current: Option<u32>,
    pub pending: Option<u32>,
    pub previous: Option<u32>,
}

/// A change of the state by the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transition {
    /// A new value becomes PENDING, under the number `new`. `former` is CURRENT, if the target accepts it.
    Stage { new: u32, former: Option<u32> },
    /// The target accepts PENDING, which becomes CURRENT.
    Promote,
    /// The new version is CURRENT. From now on, the old one is valid for the grace period.
    BeginGrace,
    /// The target refuses PENDING.
    GiveUp,
    /// The target refuses the old version as well; the new one is tried again.
    TryNew,
    /// The target does not accept CURRENT any more.
    Restore { version: u32 },
    /// The target accepts CURRENT again.
    Restored,
    /// The target still accepts CURRENT.
    Checked,
    /// The grace period is over, but instances still have the previous credential.
    Postpone,
    /// Nothing needs the previous credential any more, so the leader is about to revoke it.
    BeginRetirement,
    /// The grace period is over.
    Finish,
    /// A step failed.
    Failed(Cause),
}

/// The change of the secret that belongs to a transition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SecretEdit {
    None,
    /// The new value becomes PENDING.
    Stage,
    /// This version becomes CURRENT.
    Promote(u32),
    /// This version, which is PENDING, is deleted.
    Discard(u32),
    /// No version is PREVIOUS any more.
    ExpirePrevious,
}

/// The decision of an operator about a rotation that cannot continue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resolution {
    /// The reason is fixed: try again now.
    Retry,
    /// The target accepts CURRENT: delete PENDING. After a grace period: finish it, although the target has not confirmed that it
    /// refuses PREVIOUS.
    KeepCurrent,
    /// The target accepts PENDING: make it CURRENT.
    UseNew,
}

impl Rotation {
    /// The state after a transition, and the change of the secret.
    #[must_use]
    pub fn after(&self, transition: Transition, labels: Labels, now_ms: u64) -> (Self, SecretEdit) {
        let mut next = self.clone();
        let edit = next.change(transition, labels, now_ms);
        (next, edit)
    }

    fn change(&mut self, transition: Transition, labels: Labels, now_ms: u64) -> SecretEdit {
        match (transition, self.phase) {
            (Transition::Stage { new, former }, Phase::Idle) => {
                // What has kept the run from beginning is gone, and must not lengthen its pauses.
                if !self.problem.is_some_and(|problem| problem.cause.is_refusal()) {
                    self.succeed(now_ms);
                }
                self.begin(Phase::Changing(Run { new, former }), now_ms);
                return SecretEdit::Stage;
            }
            (Transition::Promote, Phase::Changing(run)) => return self.promote(run, now_ms),
            (Transition::BeginGrace, Phase::Grace { run, .. }) if self.awaits_grace() => {
                let until_ms = self.grace_until_ms(now_ms);
                self.phase = Phase::Grace { run, until_ms };
                self.rotated_ms = now_ms;
                self.succeed(now_ms.saturating_add(CHECK_MS_MIN).min(until_ms));
            }
            (Transition::GiveUp, Phase::Changing(run)) => match (run.former, labels.current) {
                (Some(version), Some(_)) => {
                    let grace_ms = None;
                    self.begin(Phase::Restoring { run, version, grace_ms }, now_ms);
                }
                // No credential worked before, so there is none to restore.
                _ => return self.abandon(run, labels, now_ms),
            },
            (Transition::TryNew, Phase::Restoring { run, .. }) => {
                self.begin(Phase::Changing(run), now_ms);
            }
            (Transition::Restore { version }, Phase::Grace { run, until_ms }) => {
                let grace_ms = Some(until_ms);
                self.begin(Phase::Restoring { run, version, grace_ms }, now_ms);
            }
            (Transition::Restored, Phase::Restoring { run, grace_ms, .. }) => match grace_ms {
                Some(until_ms) => {
                    self.phase = Phase::Grace { run, until_ms };
                    self.succeed(now_ms.saturating_add(CHECK_MS_MIN).min(until_ms));
                }
                None => return self.abandon(run, labels, now_ms),
            },
            (Transition::Checked, Phase::Grace { until_ms, .. }) => {
                let longest = if self.awaited().is_empty() { NEVER } else { PAUSE_MS_MAX };
                let pause = now_ms.saturating_sub(self.rotated_ms).clamp(CHECK_MS_MIN, longest);
                self.succeed(now_ms.saturating_add(pause).min(until_ms));
            }
            (Transition::Postpone, Phase::Grace { until_ms, .. }) => {
                let pause = (now_ms.saturating_sub(until_ms) / 4).clamp(pause_ms(1), PAUSE_MS_MAX);
                let limit_ms = self.postponement_limit_ms().unwrap_or(now_ms);
                self.succeed(now_ms.saturating_add(pause).min(limit_ms));
                self.problem = Some(Problem { cause: Cause::OldInstances, at_ms: now_ms });
            }
            (Transition::BeginRetirement, Phase::Grace { .. }) => {
                self.is_retiring = true;
                self.succeed(now_ms);
            }
            (Transition::Finish, Phase::Grace { .. }) => {
                // Both roles are Meridian's now. The confirmation must not cover later ones.
                self.takes_over = false;
                self.is_retiring = false;
                if let Some(holders) = &mut self.holders {
                    holders.awaited.clear();
                    holders.revoked_before = holders.switched.take().unwrap_or_default();
                }
                self.revocation.take_if(|revocation| revocation.is_replaced);
                self.phase = Phase::Idle;
                self.succeed(self.due_ms(now_ms));
                if labels.previous.is_some() {
                    return SecretEdit::ExpirePrevious;
                }
            }
            (Transition::Failed(cause), _) => self.fail(cause, now_ms),
            // The transition belongs to another phase: another leader was faster.
            _ => {}
        }
        SecretEdit::None
    }

    /// Begins a phase in which another value is set at the target.
    fn begin(&mut self, phase: Phase, now_ms: u64) {
        self.phase = phase;
        self.fence = now_ms.max(self.fence.saturating_add(1));
        self.refusals = 0;
        self.next_ms = now_ms;
    }

    fn promote(&mut self, run: Run, now_ms: u64) -> SecretEdit {
        let until_ms = self.grace_until_ms(now_ms);
        self.phase = Phase::Grace { run, until_ms };
        self.rotated_ms = now_ms;
        self.kept_ms = 0;
        self.revocation = self.revocation.map(|it| Revocation { is_replaced: true, ..it });
        self.rotations = self.rotations.saturating_add(1);
        self.is_requested = false;
        self.succeed(now_ms);
        SecretEdit::Promote(run.new)
    }

    fn grace_until_ms(&self, now_ms: u64) -> u64 {
        let limit = self.revocation.map_or(u32::MAX, |revocation| revocation.grace_seconds);
        now_ms.saturating_add(u64::from(self.policy.grace_seconds.min(limit)) * 1_000)
    }

    fn succeed(&mut self, next_ms: u64) {
        self.failures = 0;
        self.refusals = 0;
        self.problem = None;
        self.reason = None;
        self.next_ms = next_ms;
    }

    fn fail(&mut self, cause: Cause, now_ms: u64) {
        self.failures = self.failures.saturating_add(1);
        self.refusals += u32::from(cause.is_refusal());
        self.problem = Some(Problem { cause, at_ms: now_ms });
        self.reason = None;
        self.next_ms = self.retry_ms(now_ms);
    }

    /// Ends a run without a new value. The next one creates another.
    fn abandon(&mut self, run: Run, labels: Labels, now_ms: u64) -> SecretEdit {
        self.phase = Phase::Idle;
        self.refusals = 0;
        self.next_ms = self.retry_ms(now_ms);
        if labels.pending == Some(run.new) {
            SecretEdit::Discard(run.new)
        } else {
            SecretEdit::None
        }
    }

    /// When to continue after a failure.
    fn retry_ms(&self, now_ms: u64) -> u64 {
        let is_refused = self.problem.is_some_and(|problem| problem.cause.is_refusal());
        if self.phase == Phase::Idle && is_refused && self.needs_operator() {
            // More values would be refused as well. A target that does not answer is tried for ever.
            return NEVER;
        }
        now_ms.saturating_add(pause_ms(self.failures))
    }

    /// The start of the next rotation of an idle one.
    fn due_ms(&self, now_ms: u64) -> u64 {
        if self.is_requested {
            return now_ms.min(self.next_ms);
        }
        self.scheduled_ms().unwrap_or(NEVER)
    }

    /// Replaces the policy. A rotation in progress must be able to finish with its target. A shorter grace period applies to the
    /// present one, too.
    pub fn set_policy(
        &mut self,
        secret: &str,
        policy: Policy,
        now_ms: u64,
    ) -> Result<(), RotationRejection> {
        let is_running = self.phase != Phase::Idle || self.revocation.is_some();
        if is_running && policy.rotator != self.policy.rotator {
            return Err(RotationRejection::Running { secret: secret.into() });
        }
        self.takes_over &= policy.rotator == self.policy.rotator;
        self.policy = policy;
        match self.phase {
            Phase::Idle => {
                self.failures = 0;
                self.problem = None;
                self.reason = None;
                self.next_ms = self.due_ms(now_ms);
            }
            Phase::Grace { run, until_ms } => {
                let until_ms = until_ms.min(self.grace_until_ms(self.rotated_ms));
                self.phase = Phase::Grace { run, until_ms };
                self.next_ms = self.next_ms.min(until_ms);
            }
            Phase::Changing(_) | Phase::Restoring { .. } => {}
        }
        Ok(())
    }

    /// Requests a rotation now.
    pub fn request(
        &mut self,
        secret: &str,
        ends_grace: bool,
        now_ms: u64,
    ) -> Result<(), RotationRejection> {
        let secret = || secret.into();
        match &mut self.phase {
            Phase::Idle => {}
            // The first value is on its way, which is what the caller wants.
            Phase::Changing(run) if run.former.is_none() && self.rotations == 0 => return Ok(()),
            Phase::Changing(_) | Phase::Restoring { .. } => {
                return Err(RotationRejection::Running { secret: secret() });
            }
            // Without a former credential, nobody needs the rest of the grace period.
            Phase::Grace { run, .. } if !ends_grace && run.former.is_some() => {
                return Err(RotationRejection::InGracePeriod { secret: secret() });
            }
            Phase::Grace { until_ms, .. } => *until_ms = now_ms.min(*until_ms),
        }
        self.is_requested = true;
        self.next_ms = now_ms;
        Ok(())
    }

    /// Requests a [`Revocation`]. A run in progress becomes one, because its value cannot have leaked yet.
    pub fn revoke(&mut self, grace_seconds: u32, now_ms: u64) -> Result<(), RotationRejection> {
        if !matches!(self.policy.rotator, Rotator::PostgreSql { .. }) {
            let what = "only a PostgreSQL target can end connections; use `--end-grace` instead";
            return Err(RotationRejection::Invalid { what: what.into() });
        }

        if let Phase::Grace { until_ms, .. } | Phase::Restoring { grace_ms: Some(until_ms), .. } =
            &mut self.phase
        {
            *until_ms = now_ms.min(*until_ms);
        }
        self.revocation = Some(Revocation { grace_seconds, is_replaced: false });
        self.is_requested = true;
        self.next_ms = now_ms;
        Ok(())
    }

    /// Pauses or resumes the schedule.
    pub fn pause(&mut self, is_paused: bool, now_ms: u64) {
        self.is_paused = is_paused;
        if self.phase == Phase::Idle && self.failures == 0 {
            self.next_ms = self.due_ms(now_ms);
        }
    }

    /// Whether its target accepts the previous credential until the leader ends the grace period.
    pub fn protects_previous(&self, labels: Labels) -> bool {
        let Phase::Grace { run, .. } = self.phase else {
            return false;
        };
        let has_former = run.former.is_some() && labels.previous.is_some();
        has_former && self.policy.rotator.has_exclusive_target() || self.revocation.is_some()
    }

    /// Applies the decision of an operator.
    pub fn resolve(
        &mut self,
        secret: &str,
        resolution: Resolution,
        labels: Labels,
        now_ms: u64,
    ) -> Result<SecretEdit, RotationRejection> {
        let run = match self.phase {
            Phase::Changing(run) | Phase::Restoring { run, grace_ms: None, .. } => Some(run),
            Phase::Idle | Phase::Restoring { .. } | Phase::Grace { .. } => None,
        };
        match (resolution, run) {
            (Resolution::Retry, _) if self.failures > 0 || self.problem.is_some() => {
                self.is_requested |= self.phase == Phase::Idle;
                self.succeed(now_ms);
                Ok(SecretEdit::None)
            }
            (Resolution::KeepCurrent, Some(run)) => {
                let edit = self.abandon(run, labels, now_ms);
                self.is_requested = false;
                self.kept_ms = now_ms;
                self.revocation = None;
                self.succeed(self.due_ms(now_ms));
                Ok(edit)
            }
            // The operator takes care of the previous credential.
            (Resolution::KeepCurrent, None) if self.cannot_finish(now_ms) => {
                Ok(self.change(Transition::Finish, labels, now_ms))
            }
            (Resolution::UseNew, Some(run)) if labels.pending == Some(run.new) => {
                Ok(self.promote(run, now_ms))
            }
            _ => Err(RotationRejection::NothingToResolve { secret: secret.into() }),
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use meridian_core::time::DAY_MS;

    use super::*;
    use crate::policy::{Alphabet, Rotator};

    fn rotation(interval_seconds: Option<u32>) -> Rotation {
        let rotator = Rotator::Random { length: 40, alphabet: Alphabet::default() };
        let policy = Policy { rotator, interval_seconds, at_minute: None, grace_seconds: 3_600 };
        Rotation::new(policy, 0)
    }

    #[test]
    fn the_schedule_counts_from_the_decision_to_keep_a_value() {
        let mut rotation = rotation(Some(86_400));
        let run = Run { new: 2, former: Some(1) };
        rotation.phase = Phase::Changing(run);
        let labels = Labels { current: Some(1), pending: Some(2), previous: None };
        let decided_ms = 3 * DAY_MS;
        let edit = rotation.resolve("shop/db", Resolution::KeepCurrent, labels, decided_ms);
        assert_eq!(edit, Ok(SecretEdit::Discard(2)));
        for is_paused in [true, false] {
            rotation.pause(is_paused, decided_ms + 1);
            assert_eq!(rotation.next_ms, 4 * DAY_MS);
            assert_eq!(rotation.overdue_since_ms(4 * DAY_MS), None);
            assert_eq!(rotation.held_since_ms(4 * DAY_MS), None);
        }
        assert_eq!(rotation.overdue_since_ms(4 * DAY_MS + 1), Some(4 * DAY_MS));
        // The next rotation replaces the decision.
        rotation.phase = Phase::Changing(run);
        let (rotation, _) = rotation.after(Transition::Promote, labels, 5 * DAY_MS);
        assert_eq!((rotation.kept_ms, rotation.scheduled_ms()), (0, Some(6 * DAY_MS)));
    }

    #[test]
    fn a_grace_period_that_the_target_does_not_end_is_reported_and_can_be_finished() {
        let run = Run { new: 2, former: Some(1) };
        let mut rotation = rotation(Some(86_400));
        rotation.phase = Phase::Grace { run, until_ms: 5_000 };
        let labels = Labels { current: Some(2), pending: None, previous: Some(1) };
        let mut keep =
            |now_ms| rotation.resolve("shop/db", Resolution::KeepCurrent, labels, now_ms);
        assert!(keep(6_000).is_err());
        (rotation, _) = rotation.after(Transition::Failed(Cause::Refused), labels, 6_000);
        assert_eq!(rotation.overdue_since_ms(5_000), None);
        assert_eq!(rotation.overdue_since_ms(6_000), Some(5_000));
        // Its end is not a matter of the schedule.
        rotation.pause(true, 6_000);
        assert_eq!(rotation.overdue_since_ms(6_000), Some(5_000));
        rotation.pause(false, 6_000);
        let mut keep =
            |now_ms| rotation.resolve("shop/db", Resolution::KeepCurrent, labels, now_ms);
        assert!(keep(4_999).is_err());
        assert_eq!(keep(6_000), Ok(SecretEdit::ExpirePrevious));
        assert_eq!((rotation.phase, rotation.next_ms), (Phase::Idle, DAY_MS));
        assert_eq!((rotation.failures, rotation.problem), (0, None));
    }

    #[test]
    fn a_revocation_outlasts_the_earlier_grace_period_and_ends_with_its_own() {
        let mut rotation = rotation(None);
        assert!(rotation.revoke(10, 0).is_err());
        rotation.policy.rotator = Rotator::PostgreSql { target: "orders".into() };
        rotation.phase = Phase::Grace { run: Run { new: 2, former: Some(1) }, until_ms: DAY_MS };
        rotation.revoke(10, 5_000).unwrap();

        let (labels, new, former) = (Labels::default(), 3, Some(2));
        for transition in [
            Transition::Finish,
            Transition::Stage { new, former },
            Transition::Promote,
            Transition::BeginGrace,
        ] {
            (rotation, _) = rotation.after(transition, labels, 5_000);
            assert!(rotation.revocation.is_some(), "{transition:?}");
        }
        assert_eq!(rotation.phase, Phase::Grace { run: Run { new, former }, until_ms: 15_000 });

        let only_new = Labels { current: Some(new), ..labels };
        let last = crate::next_step(&rotation, only_new, crate::Progress::Valid, 15_000);
        assert_eq!(last, crate::Step::Retire { current: new });

        // An ordinary run that follows at once has the usual grace period.
        rotation.request("shop/db", true, 6_000).unwrap();
        assert_eq!(rotation.after(Transition::Finish, labels, 6_000).0.revocation, None);
    }

    #[test]
    fn waiting_for_instances_is_no_failure_and_ends_at_its_limit() {
        let phase = Phase::Grace { run: Run { new: 2, former: Some(1) }, until_ms: 5_000 };
        let awaited = vec![crate::Awaited { key: "shop/web-1/ann".into(), heard_ms: 1 }];
        let holders = Some(crate::Holders { awaited, switched: Some(9), revoked_before: 4 });
        let mut rotation = Rotation { phase, holders, next_ms: 5_000, ..rotation(None) };
        let labels = Labels { current: Some(2), pending: None, previous: Some(1) };
        while rotation.next_ms < 5_000 + DAY_MS {
            let now_ms = rotation.next_ms;
            (rotation, _) = rotation.after(Transition::Postpone, labels, now_ms);
            assert!(rotation.failures == 0 && rotation.problem.is_some());
            // Most instances switch soon, so a pause is a quarter of the wait so far.
            let longest = ((now_ms - 5_000) / 4).clamp(pause_ms(1), PAUSE_MS_MAX);
            assert!((now_ms + 1..=now_ms + longest).contains(&rotation.next_ms));
        }
        assert_eq!(rotation.next_ms, 5_000 + DAY_MS);
        // That would finish the rotation without a revocation.
        assert!(rotation.resolve("shop/db", Resolution::KeepCurrent, labels, DAY_MS).is_err());

        let (finished, _) = rotation.after(Transition::Finish, labels, rotation.next_ms);
        let expected = crate::Holders { awaited: vec![], switched: None, revoked_before: 9 };
        assert_eq!(finished.holders, Some(expected));
    }

    #[test]
    fn only_refusals_count_against_the_next_run() {
        let (labels, stage) = (Labels::default(), Transition::Stage { new: 2, former: Some(1) });
        for (cause, failures) in [(Cause::InUse, 0), (Cause::Refused, 1)] {
            let (failed, _) = rotation(None).after(Transition::Failed(cause), labels, 1_000);
            assert_eq!(failed.after(stage, labels, 5_000).0.failures, failures, "{cause:?}");
        }
    }

    #[test]
    fn a_shorter_grace_period_applies_to_the_present_one() {
        let run = Run { new: 2, former: Some(1) };
        let grace = Phase::Grace { run, until_ms: 3_600_000 };
        let mut rotation = Rotation { phase: grace, next_ms: 1_000_000, ..rotation(None) };
        for (seconds, until_ms, next_ms) in
            [(7_200, 3_600_000, 1_000_000), (1_800, 1_800_000, 1_000_000), (0, 0, 0)]
        {
            let policy = Policy { grace_seconds: seconds, ..rotation.policy.clone() };
            rotation.set_policy("shop/db", policy, 500_000).unwrap();
            assert_eq!(rotation.phase, Phase::Grace { run, until_ms });
            assert_eq!(rotation.next_ms, next_ms);
        }
    }

    #[test]
    fn only_a_target_that_accepts_the_previous_credential_needs_the_rotation() {
        let labels = Labels { current: Some(2), pending: None, previous: Some(1) };
        let mut rotation = rotation(None);
        let webhook = Rotator::Webhook { target: "billing".into() };
        let random = rotation.policy.rotator.clone();
        for (rotator, former, previous, is_needed) in [
            (&webhook, Some(1), Some(1), true),
            (&webhook, None, Some(1), false),
            (&webhook, Some(1), None, false),
            (&random, Some(1), Some(1), false),
        ] {
            rotation.policy.rotator = rotator.clone();
            rotation.phase = Phase::Grace { run: Run { new: 2, former }, until_ms: 5_000 };
            let labels = Labels { previous, ..labels };
            assert_eq!(rotation.protects_previous(labels), is_needed, "{rotator:?}");
        }
        rotation.phase = Phase::Idle;
        assert!(!rotation.protects_previous(labels));
    }
}
