//! The next step from the current voters to the policy.
//!
//! The leader calls [`next_step`] again and again and executes one step at a time. A step changes the voters in one joint
//! change, or moves leadership. The choice has two parts:
//!
//! ```text
//! changes      all single changes that bring the voters nearer to the policy, best first: see `distance`
//! obstacles    what prevents a change now: an unstable or lagging member, no quorum, the budget of steps
//! ```
//!
//! The first change without an obstacle is the next step. Each step reduces the distance to the policy. So steps cannot
//! repeat while no member fails or returns, and flapping members cause no steps at all, because members must be stable
//! before they get a vote.
//!
//! | rule | where |
//! |---|---|
//! | never fewer voters than placed: a lost voter is replaced, not removed | [`changes::improving`] |
//! | majorities of the old and the new voters answer | [`obstacles::of_change`] |
//! | votes return and leadership moves only after a calm period | [`obstacles::of_change`], [`leadership::next`] |
//! | a limited number of steps per hour, half of it reserved for the replacement of lost voters | [`StepHistory`] |

mod changes;
mod distance;
mod history;
mod leadership;
mod obstacles;
mod step;

use std::collections::BTreeMap;

use crate::fit::VotingRole;
use crate::members::Member;
use crate::policy::{Policy, majority};

use self::distance::Distance;

pub use self::history::StepHistory;
pub use self::step::{Decision, Reason, Step};

/// The longest pause after failed transfers of leadership, in calm periods: 10 minutes by default.
const CALM_PERIODS_AFTER_FAILURES: u64 = 20;

/// The limits of the controller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// How long members must be stable before they get a vote or leadership, in milliseconds.
    pub calm_ms: u64,
    /// How long a voter may be silent before it is replaced, in milliseconds. A restart must take less time.
    pub replace_after_ms: u64,
    /// How many log entries a member may lack when it gets a vote or leadership.
    pub lag_max: u64,
    /// The maximum number of steps in an hour. A policy with a shorter calm period expects more of them.
    pub steps_per_hour: usize,
    /// The longest pause after failed transfers of leadership, in milliseconds.
    pub transfer_pause_ms: u64,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            calm_ms: 30_000,
            replace_after_ms: 5 * 60_000,
            lag_max: 1_000,
            steps_per_hour: 20,
            transfer_pause_ms: 10 * 60_000,
        }
    }
}

impl Limits {
    /// The limits under a policy.
    pub fn of(policy: &Policy) -> Self {
        let policy = policy.as_unchecked();
        let ms = |seconds: u32| u64::from(seconds) * 1_000;
        let defaults = Self::default();
        let calm_ms = policy.calm_seconds.map_or(defaults.calm_ms, ms);
        let replace_after_ms = policy.replace_after_seconds;
        Self {
            calm_ms,
            replace_after_ms: replace_after_ms.map_or(defaults.replace_after_ms, ms),
            steps_per_hour: defaults.steps_per_hour
                * (defaults.calm_ms / calm_ms.max(1)).max(1) as usize,
            transfer_pause_ms: CALM_PERIODS_AFTER_FAILURES * calm_ms,
            ..defaults
        }
    }
}

/// Everything that the next step depends on.
#[derive(Clone, Copy, Debug)]
pub struct Situation<'a> {
    pub policy: &'a Policy,
    pub limits: &'a Limits,
    /// All members of the cluster.
    pub members: &'a [Member],
    /// The id of the leader, which executes the steps.
    pub leader: u64,
    /// Whether a membership change is not complete: the cluster has two sets of voters, or the
    /// replacement of a voter is still joining.
    pub changing: bool,
    /// Whether an operator has paused the controller.
    pub paused: bool,
    pub history: &'a StepHistory,
    pub now_ms: u64,
}

impl<'a> Situation<'a> {
    fn voters(&self) -> Vec<&'a Member> {
        self.members.iter().filter(|member| member.voter).collect()
    }

    /// Whether a member has been silent for so long that its vote should go to another one.
    fn is_lost(&self, member: &Member) -> bool {
        !member.answers && self.elapsed_ms(member) >= self.limits.replace_after_ms
    }

    /// How long a member has answered or been silent.
    fn elapsed_ms(&self, member: &Member) -> u64 {
        self.now_ms.saturating_sub(member.since_ms)
    }
}

/// Whether a majority of these voters answers.
fn has_quorum(voters: &[&Member]) -> bool {
    let answering = voters.iter().filter(|voter| voter.answers).count();
    answering >= majority(voters.len())
}

/// The next step, and why. The caller records each executed step in the [`StepHistory`].
pub fn next_step(now: &Situation<'_>) -> Decision {
    if now.paused {
        return Decision::wait(Reason::Paused);
    }
    if now.changing {
        return Decision::wait(Reason::ChangeInProgress);
    }
    let voters = now.voters();
    if !has_quorum(&voters) {
        return Decision::wait(Reason::NoQuorum);
    }
    let mut obstacle = None;
    for change in changes::improving(now, &voters) {
        let prevented = obstacles::of_change(now, &voters, &change);
        let decided = match prevented {
            Some(reason) => Err(reason),
            None if change.demotes(now.leader) => leadership::leave(now, &voters),
            None => Ok(change.decision(now, &voters)),
        };
        match decided {
            Ok(decision) => return decision,
            Err(reason) => obstacle = obstacle.or(Some(reason)),
        }
    }
    match leadership::next(now, &voters) {
        Ok(Some(decision)) => return decision,
        Ok(None) => {}
        Err(reason) => obstacle = obstacle.or(Some(reason)),
    }
    match obstacle.or_else(|| unmet(now, &voters)) {
        Some(reason) => Decision::wait(reason),
        None => Decision { step: Step::Nothing, reason: Reason::PolicyMet },
    }
}

/// For each voter, the learner that should get its vote when an operator removes it, so that the cluster never has fewer voters
/// than placed. Voters without a suitable learner are left out.
pub fn spares(now: &Situation<'_>) -> BTreeMap<u64, u64> {
    let spare_of = |removed: &Member| {
        let members: Vec<Member> =
            now.members.iter().filter(|member| member.id != removed.id).cloned().collect();
        let left = Situation { members: &members, ..*now };
        let changes = changes::improving(&left, &left.voters());
        let additions = changes.iter().filter(|change| change.demote.is_none());
        let mut learners = additions.filter_map(|change| change.promote);
        learners
            .find(|learner| learner.answers && learner.lag <= now.limits.lag_max)
            .map(|learner| (removed.id, learner.id))
    };
    now.voters().into_iter().filter_map(spare_of).collect()
}

/// What the policy lacks although no step can improve it.
fn unmet(now: &Situation<'_>, voters: &[&Member]) -> Option<Reason> {
    let mut shortfalls = now.policy.shortfalls(now.members).into_iter();
    // The distance counts neither learners nor voters that have only just become silent.
    if Distance::of(now, voters).is_zero() {
        return shortfalls.next().map(Reason::MembersMissing);
    }
    Some(match shortfalls.find(|missing| missing.role == VotingRole::Voter) {
        Some(shortfall) => Reason::MembersMissing(shortfall),
        None => Reason::Exposed(now.policy.survive()),
    })
}
