//! Placement: in which regions the members vote, and where the leader should be. Meridian only.

use std::time::{Duration, SystemTime};

use meridian_api::placement as wire;
use meridian_api::v1 as api;
use meridian_api::v1::placement_methods;

use crate::connect::{Call, Client};
use crate::error::{Error, Kind, Result};

pub use meridian_placement::{FailureDomain, UncheckedPolicy as PlacementPolicy};

/// The placement of the members.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Placement {
    /// The policy. `None` if the cluster has none: votes and leadership stay where they are.
    pub policy: Option<PlacementPolicy>,
    /// Whether the controller is paused.
    pub paused: bool,
    /// What the controller does now. `None` if the leader did not answer.
    pub progress: Option<PlacementProgress>,
}

/// What the controller does now.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PlacementProgress {
    /// Whether each region has the voters and learners of the policy.
    pub satisfied: bool,
    /// Whether the leader is in the most preferred region.
    pub leader_preferred: bool,
    /// The next step, or that there is none.
    pub step: String,
    /// Why this is the next step, or what it waits for.
    pub reason: String,
    /// The regions with too few members that answer.
    pub missing: Vec<PlacementShortfall>,
}

/// A region with fewer answering members than the policy places there.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PlacementShortfall {
    /// The region.
    pub region: String,
    /// Whether voters are missing; otherwise learners.
    pub voters: bool,
    /// The number in the policy.
    pub placed: u32,
    /// The number of members that answer.
    pub answering: u32,
}

/// A step that a policy would cause.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PlannedStep {
    /// The step.
    pub step: String,
    /// The reason.
    pub reason: String,
}

/// A step that the controller has executed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlacementStep {
    /// When it ended.
    pub time: SystemTime,
    /// The member id of the leader that executed it.
    pub leader_id: u64,
    /// The step.
    pub step: String,
    /// The reason.
    pub reason: String,
    /// Why it failed. `None` if it succeeded.
    pub error: Option<String>,
}

impl Client {
    /// Returns the placement policy and what the controller does now.
    pub async fn placement(&self) -> Result<Placement> {
        const OPERATION: &str = "placement show";
        let call = Call::read(OPERATION);
        let answer = self.call(call, api::GetPlacementRequest {}, placement_methods::GET).await?;
        let policy = answer.policy.as_ref();
        let policy = policy.map(|policy| wire::policy(Some(policy))).transpose();
        let policy =
            policy.map_err(|error| Error::of(Kind::Unsupported, OPERATION, error.to_string()))?;
        Ok(Placement { policy, paused: answer.paused, progress: answer.progress.map(progress) })
    }

    /// Sets the placement policy. Rejected if it cannot keep its promise, or if the cluster has too few members for it.
    pub async fn placement_set(&self, policy: &PlacementPolicy) -> Result<()> {
        let request = api::SetPlacementRequest { policy: Some(wire::policy_message(policy)) };
        let call = Call::change("placement set");
        self.change(call, request, placement_methods::SET).await.map(drop)
    }

    /// Returns the steps that a policy would cause, in order, without setting it.
    pub async fn placement_plan(&self, policy: &PlacementPolicy) -> Result<Vec<PlannedStep>> {
        let request = api::PlanPlacementRequest { policy: Some(wire::policy_message(policy)) };
        let answer =
            self.call(Call::read("placement plan"), request, placement_methods::PLAN).await?;
        let planned =
            |step: api::PlannedPlacementStep| PlannedStep { step: step.step, reason: step.reason };
        Ok(answer.steps.into_iter().map(planned).collect())
    }

    /// Pauses the controller: votes and leadership stay where they are.
    pub async fn placement_pause(&self) -> Result<()> {
        let request = api::PausePlacementRequest {};
        let call = Call::change("placement pause");
        self.change(call, request, placement_methods::PAUSE).await.map(drop)
    }

    /// Resumes the controller.
    pub async fn placement_resume(&self) -> Result<()> {
        let request = api::ResumePlacementRequest {};
        let call = Call::change("placement resume");
        self.change(call, request, placement_methods::RESUME).await.map(drop)
    }

    /// Returns the last steps of the controller, oldest first.
    pub async fn placement_history(&self) -> Result<Vec<PlacementStep>> {
        let request = api::PlacementHistoryRequest {};
        let answer =
            self.call(Call::read("placement history"), request, placement_methods::HISTORY).await?;
        Ok(answer.steps.into_iter().map(step).collect())
    }
}

fn progress(progress: api::PlacementProgress) -> PlacementProgress {
    let shortfall = |missing: api::PlacementShortfall| PlacementShortfall {
        region: missing.region,
        voters: missing.voters,
        placed: missing.placed,
        answering: missing.answering,
    };
    PlacementProgress {
        satisfied: progress.satisfied,
        leader_preferred: progress.leader_preferred,
        step: progress.step,
        reason: progress.reason,
        missing: progress.missing.into_iter().map(shortfall).collect(),
    }
}

fn step(step: api::PlacementStep) -> PlacementStep {
    let since_epoch = Duration::from_millis(step.unix_ms);
    PlacementStep {
        time: SystemTime::UNIX_EPOCH.checked_add(since_epoch).unwrap_or(SystemTime::UNIX_EPOCH),
        leader_id: step.leader_id,
        step: step.step,
        reason: step.reason,
        error: Some(step.error).filter(|error| !error.is_empty()),
    }
}
