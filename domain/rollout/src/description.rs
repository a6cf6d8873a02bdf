//! The writes of this feature in words, for the audit trail.

use meridian_access::description::{Describe, Description};

use crate::request::{AdvanceRollout, ChangeRollout, ExcludeInstance, Operation, StartRollout};
use crate::state::Status;

impl Describe for StartRollout {
    fn describe(&self) -> Description {
        let Self { change, .. } = self;
        Description::new(format!("start the rollout of {change}"))
    }
}

impl Describe for ChangeRollout {
    fn describe(&self) -> Description {
        let verb = match self.operation {
            Operation::Pause => "pause",
            Operation::Resume => "resume",
            Operation::Approve => "approve the next step of",
            Operation::Abort => "abort",
            Operation::Finish => "finish",
        };
        Description::new(format!("{verb} the rollout of {}", self.change))
    }
}

impl Describe for AdvanceRollout {
    fn describe(&self) -> Description {
        let change = &self.change;
        match &self.next.status {
            Status::Paused(reason) => {
                Description::new(format!("keep the rollout of {change} paused"))
                    .because(reason.name())
            }
            Status::Aborted(reason) => {
                Description::new(format!("abort the rollout of {change}")).because(reason.name())
            }
            _ => Description::new(format!("advance the rollout of {change}")),
        }
    }
}

impl Describe for ExcludeInstance {
    fn describe(&self) -> Description {
        let Self { instance, change, .. } = self;
        Description::new(format!("exclude the instance {instance} from the rollout of {change}"))
    }
}
