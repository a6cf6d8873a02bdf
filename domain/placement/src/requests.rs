//! Reads and writes of the placement policy. They are sent to the tenant `default`, which has the settings of the cluster.

use meridian_access::description::Description;
use meridian_access::principal::Caller;
use meridian_access::reach::Reach;
use meridian_access::request::{Call, FeatureWrite, LeaderWrite, Required};
use meridian_access::setting::SettingRead;
use meridian_core::command::MemberRecord;
use meridian_core::rejection::Rejection;
use meridian_core::requirement::{Target, on_cluster};
use meridian_core::txn::Txn;
use meridian_core::verb::Verb;
use meridian_core::view::View;

use crate::members::Member;
use crate::policy::rejection::PlacementRejection;
use crate::policy::{Policy, UncheckedPolicy};
use crate::setting::{Placement, StepRecord};

/// Reads the policy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CurrentPlacement;

/// Reads the last steps of the controller, oldest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PlacementSteps;

/// Sets the policy. Rejected if it cannot keep its promise, or if the cluster has too few members for it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SetPolicy(pub UncheckedPolicy);

/// Pauses or resumes the controller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PauseController {
    pub paused: bool,
}

/// Records a step that the leader has executed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordStep(pub StepRecord);

impl SettingRead for CurrentPlacement {
    type Value = Option<Placement>;

    fn permission(&self) -> (Verb, Target) {
        (Verb::ClusterRead, Target::Cluster)
    }

    fn read(&self, view: &dyn View) -> Result<Self::Value, Rejection> {
        Placement::read(view)
    }
}

impl SettingRead for PlacementSteps {
    type Value = Vec<StepRecord>;

    fn permission(&self) -> (Verb, Target) {
        (Verb::ClusterRead, Target::Cluster)
    }

    fn read(&self, view: &dyn View) -> Result<Self::Value, Rejection> {
        StepRecord::read_all(view)
    }
}

impl FeatureWrite for SetPolicy {
    fn describe(&self) -> Description {
        Description::new(format!("set the placement of members: {}", self.0))
    }

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(on_cluster(Verb::ClusterMember))
    }

    fn reach(&self, _: &dyn View) -> Reach {
        Reach::Nothing
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let view = call.view;
        let members: Vec<Member> = view.cluster().members().iter().map(member).collect();
        let policy = Policy::for_members(self.0.clone(), &members);
        let placement = Placement {
            policy: policy.map_err(PlacementRejection::Policy)?,
            paused: Placement::read(view)?.is_some_and(|before| before.paused),
        };
        placement.write(view)
    }

    fn is_heavy(&self) -> bool {
        false
    }
}

impl FeatureWrite for PauseController {
    fn describe(&self) -> Description {
        let verb = if self.paused { "pause" } else { "resume" };
        Description::new(format!("{verb} the placement of members"))
    }

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(on_cluster(Verb::ClusterMember))
    }

    fn reach(&self, _: &dyn View) -> Reach {
        Reach::Nothing
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let before = Placement::read(call.view)?.ok_or(PlacementRejection::NotSet)?;
        let placement = Placement { paused: self.paused, ..before };
        placement.write(call.view)
    }

    fn is_heavy(&self) -> bool {
        false
    }
}

impl LeaderWrite for RecordStep {
    const VERB: Verb = Verb::ClusterMember;

    fn describe(&self) -> Description {
        Description::new(format!("record a step of the placement: {}", self.0.step))
            .because(&self.0.reason)
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        self.0.append(call.view)
    }

    fn is_automation(&self, _: &dyn View) -> bool {
        false
    }

    fn is_heavy(&self) -> bool {
        false
    }
}

/// A member that has published its region, for the check of a policy.
fn member(record: &MemberRecord) -> Member {
    Member {
        id: record.id,
        region: record.region.clone(),
        zone: record.zone.clone(),
        voter: false,
        answers: true,
        since_ms: 0,
        lag: 0,
        may_lead: true,
    }
}
