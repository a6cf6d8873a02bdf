//! The state of a rotation, which is replicated.

use meridian_core::revision::Revision;
use meridian_core::time::DAY_MS;

use crate::cause::Cause;
use crate::policy::Policy;

/// The time of something that is not planned.
pub const NEVER: u64 = u64::MAX;

/// From this number of failures in a row on, a rotation needs an operator. With the pauses between them it is reached
/// after about 20 minutes.
pub const OPERATOR_FAILURES: u32 = 10;

/// How long a routine revocation waits for instances after the grace period: long enough for
/// somebody to look at a rotation of the night.
const POSTPONEMENT_MS_MAX: u64 = DAY_MS;

/// The maximum number of instances that a rotation stores. It waits for further ones only while
/// members have their reports.
pub const AWAITED_MAX: usize = 64;

/// The rotation of a secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rotation {
    pub policy: Policy,
    /// Whether no scheduled rotation starts. One that is running is finished, so that the valid credential is known.
    pub is_paused: bool,
    pub phase: Phase,
    /// The number of the value that is set at the target. It increases with each value, also after a restore of the
    /// cluster from an older backup, because it is at least the time in milliseconds since 1970.
    pub fence: u64,
    /// When the leader continues, in milliseconds since 1970; [`NEVER`] if it waits for a request.
    pub next_ms: u64,
    /// Whether a rotation was requested. It starts in spite of a pause.
    pub is_requested: bool,
    /// When the rotation was created, or the secret last got a new value.
    pub rotated_ms: u64,
    /// The number of new values so far.
    pub rotations: u64,
    /// Failures in a row. See [`OPERATOR_FAILURES`].
    pub failures: u32,
    /// How often the target refused the present value.
    pub refusals: u32,
    /// The last failure, or the reason for a wait; none after a success.
    pub problem: Option<Problem>,
    /// When an operator last decided to keep the value, from which the schedule counts then; zero: not since the last rotation.
    /// Only from level 3 on.
    pub kept_ms: u64,
    /// The explanation of `problem`, if the target gave a more exact one than its cause. From level 6 on.
    pub reason: Option<Box<str>>,
    /// An unfinished request to end the connections of all earlier credentials. From level 6 on.
    pub revocation: Option<Revocation>,
    /// Whether the next run may change roles that Meridian has never set. From level 7 on.
    pub takes_over: bool,
    /// Whether the leader may be revoking the credential that CURRENT does not have. A rollback to
    /// that credential is too late then. From level 7 on.
    pub is_retiring: bool,
    /// From level 7 on, and from the first grace period.
    pub holders: Option<Holders>,
}

/// Who has earlier values. Members keep reports only in memory, and a lost one is no evidence that
/// its instance has switched.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Holders {
    /// The instances that had the old value at the last check.
    pub awaited: Vec<Awaited>,
    /// The revision of the secret at the beginning of the present grace period.
    pub switched: Option<Revision>,
    /// The same for the last one that has ended. Waiting does not help an instance with older
    /// content, because its credential has been revoked.
    pub revoked_before: Revision,
}

/// An instance for which a revocation waits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Awaited {
    pub key: Box<str>,
    /// The time of its last known report.
    pub heard_ms: u64,
}

/// The response to a leak: a run with a short grace period, after which only the new credential has connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Revocation {
    /// The time that programs get to switch, unless the grace period of the policy is shorter.
    pub grace_seconds: u32,
    /// Whether the run has made its value CURRENT. Until then, a grace period belongs to the run before it.
    pub is_replaced: bool,
}

/// The versions of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Run {
    /// The new version.
    pub new: u32,
    /// The version that was CURRENT, if the target accepted it.
    pub former: Option<u32>,
}

/// What the leader is doing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// It waits for the next rotation.
    Idle,
    /// The new version is PENDING. The target may have accepted it already.
    Changing(Run),
    /// The target must accept this version, which is CURRENT, again.
    Restoring {
        run: Run,
        version: u32,
        /// The end of the grace period, if the run had reached it.
        grace_ms: Option<u64>,
    },
    /// The new version is CURRENT. The old one is valid until this time, if the target supports two at a time.
    Grace { run: Run, until_ms: u64 },
}

impl Phase {
    /// The run that is not finished.
    pub fn run(self) -> Option<Run> {
        match self {
            Self::Idle => None,
            Self::Changing(run) | Self::Restoring { run, .. } | Self::Grace { run, .. } => {
                Some(run)
            }
        }
    }
}

/// Why a step failed. It contains nothing of the value, and nothing about the network of the operator: the log of the
/// leader has the details.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Problem {
    pub cause: Cause,
    pub at_ms: u64,
}

impl Rotation {
    /// A rotation that has not run yet.
    pub fn new(policy: Policy, now_ms: u64) -> Self {
        let next_ms = policy.due_ms(now_ms).unwrap_or(NEVER);
        Self {
            policy,
            is_paused: false,
            phase: Phase::Idle,
            fence: now_ms,
            next_ms,
            is_requested: false,
            rotated_ms: now_ms,
            rotations: 0,
            failures: 0,
            refusals: 0,
            problem: None,
            kept_ms: 0,
            reason: None,
            revocation: None,
            takes_over: false,
            is_retiring: false,
            holders: None,
        }
    }

    /// Whether the leader has something to do.
    pub fn is_due(&self, now_ms: u64) -> bool {
        let waits = self.phase == Phase::Idle && self.is_paused && !self.is_requested;
        self.next_ms <= now_ms && !waits
    }

    /// Whether the target may accept another credential than the current one.
    pub fn is_changing(&self) -> bool {
        matches!(self.phase, Phase::Changing(_) | Phase::Restoring { .. })
    }

    /// Whether the grace period has yet to begin. A promotion can be committed long after it was planned, for example when a lost
    /// majority returns, and the old credential must stay valid from then on.
    pub(crate) fn awaits_grace(&self) -> bool {
        let Phase::Grace { until_ms, .. } = self.phase else {
            return false;
        };
        let is_new = self.next_ms == self.rotated_ms && !self.is_requested;
        is_new && until_ms > self.rotated_ms
    }

    /// Whether the grace period is over, but the target does not make the previous credential invalid.
    pub(crate) fn cannot_finish(&self, now_ms: u64) -> bool {
        self.failures > 0
            && matches!(self.phase, Phase::Grace { until_ms, .. } if until_ms <= now_ms)
    }

    /// Until when the end of the grace period waits for instances that have the previous value.
    /// `None` if somebody has asked for that end, as after a leak.
    pub fn postponement_limit_ms(&self) -> Option<u64> {
        let Phase::Grace { run, until_ms } = self.phase else {
            return None;
        };
        let is_routine =
            !self.is_requested && self.revocation.is_none() && self.policy.grace_seconds > 0;
        let limit_ms = until_ms.saturating_add(POSTPONEMENT_MS_MAX);
        (is_routine && run.former.is_some())
            .then(|| limit_ms.min(self.scheduled_ms().unwrap_or(NEVER)))
    }

    /// The instances that had the old value at the last check.
    pub fn awaited(&self) -> &[Awaited] {
        self.holders.as_ref().map_or(&[], |holders| holders.awaited.as_slice())
    }

    /// Whether a credential other than that of CURRENT may end at any moment, or has leaked.
    pub fn is_ending_others(&self) -> bool {
        self.is_retiring || self.is_changing() || self.revocation.is_some()
    }

    /// Whether it has failed so often that an operator must intervene.
    pub fn needs_operator(&self) -> bool {
        self.failures >= OPERATOR_FAILURES
    }

    /// When the last rotation should have been finished, if it is not. A pause is not a delay; see [`Self::held_since_ms`].
    pub fn overdue_since_ms(&self, now_ms: u64) -> Option<u64> {
        match self.phase {
            Phase::Grace { until_ms, .. } => (until_ms < now_ms).then_some(until_ms),
            _ => self.due_since_ms(now_ms).filter(|_| !self.is_paused),
        }
    }

    /// Since when a pause has held back a scheduled rotation.
    pub fn held_since_ms(&self, now_ms: u64) -> Option<u64> {
        self.due_since_ms(now_ms).filter(|_| self.is_paused)
    }

    fn due_since_ms(&self, now_ms: u64) -> Option<u64> {
        if matches!(self.phase, Phase::Grace { .. }) {
            return None;
        }
        let due = self.scheduled_ms()?;
        (due < now_ms).then_some(due)
    }

    /// The next time of the schedule; none without one.
    pub(crate) fn scheduled_ms(&self) -> Option<u64> {
        self.policy.due_ms(self.rotated_ms.max(self.kept_ms))
    }

    /// When the next rotation starts, or when one that runs or has failed continues; [`NEVER`] if it waits for a request. The
    /// checks in a grace period do not count.
    pub fn next_rotation_ms(&self) -> u64 {
        match self.phase {
            Phase::Grace { until_ms, .. } if self.is_requested => until_ms,
            Phase::Grace { until_ms, .. } => {
                self.scheduled_ms().map_or(NEVER, |due| due.max(until_ms))
            }
            _ => self.next_ms,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::policy::{Alphabet, Rotator};

    fn rotation(interval_seconds: Option<u32>) -> Rotation {
        let rotator = Rotator::Random { length: 40, alphabet: Alphabet::default() };
        let policy = Policy { rotator, interval_seconds, at_minute: None, grace_seconds: 3_600 };
        Rotation::new(policy, 0)
    }

    #[test]
    fn a_pause_is_visible_when_the_next_credential_is_due() {
        let mut rotation = rotation(Some(86_400));
        for (is_paused, now_ms, overdue, held) in [
            (false, DAY_MS, None, None),
            (false, DAY_MS + 1, Some(DAY_MS), None),
            (true, DAY_MS, None, None),
            (true, DAY_MS + 1, None, Some(DAY_MS)),
        ] {
            rotation.pause(is_paused, now_ms);
            assert_eq!(rotation.overdue_since_ms(now_ms), overdue, "{is_paused} {now_ms}");
            assert_eq!(rotation.held_since_ms(now_ms), held, "{is_paused} {now_ms}");
        }
        let mut on_request = super::tests::rotation(None);
        on_request.pause(true, 0);
        assert_eq!(on_request.held_since_ms(u64::MAX), None);
    }

    #[test]
    fn the_next_rotation_is_not_the_next_check_of_the_last_one() {
        let run = Run { new: 2, former: Some(1) };
        let grace = Phase::Grace { run, until_ms: 5_000 };
        let in_grace = |interval| Rotation { phase: grace, next_ms: 10, ..rotation(interval) };
        assert_eq!(in_grace(Some(86_400)).next_rotation_ms(), DAY_MS);
        assert_eq!(in_grace(None).next_rotation_ms(), NEVER);
        let requested = Rotation { is_requested: true, ..in_grace(None) };
        assert_eq!(requested.next_rotation_ms(), 5_000);
        assert_eq!(rotation(Some(86_400)).next_rotation_ms(), DAY_MS);
    }

    #[test]
    fn only_a_routine_revocation_waits_for_instances_and_never_beyond_the_next_rotation() {
        let grace = Phase::Grace { run: Run { new: 2, former: Some(1) }, until_ms: 5_000 };
        let in_grace = |interval| Rotation { phase: grace, ..rotation(interval) };
        assert_eq!(in_grace(None).postponement_limit_ms(), Some(5_000 + DAY_MS));
        assert_eq!(in_grace(Some(7_200)).postponement_limit_ms(), Some(7_200_000));

        let requested = Rotation { is_requested: true, ..in_grace(None) };
        let revocation = Some(Revocation { grace_seconds: 10, is_replaced: true });
        let mut without_grace = in_grace(None);
        without_grace.policy.grace_seconds = 0;
        for urgent in [requested, Rotation { revocation, ..in_grace(None) }, without_grace] {
            assert_eq!(urgent.postponement_limit_ms(), None, "{urgent:?}");
        }
    }

    #[test]
    fn a_requested_rotation_ends_only_a_grace_period_that_protects_a_credential() {
        let request = |phase, rotations| {
            let mut rotation = Rotation { phase, rotations, ..rotation(None) };
            rotation.request("shop/db", false, 7).map(|()| rotation.is_requested)
        };
        let run = |former| Run { new: 1, former };
        let grace = |former| Phase::Grace { run: run(former), until_ms: 5_000 };
        // Directly after the rotation was created, its first run may be at any step.
        assert_eq!(request(Phase::Idle, 0), Ok(true));
        assert_eq!(request(Phase::Changing(run(None)), 0), Ok(false));
        assert_eq!(request(grace(None), 1), Ok(true));
        assert!(request(grace(Some(1)), 2).is_err());
        assert!(request(Phase::Changing(run(Some(1))), 1).is_err());
    }
}
