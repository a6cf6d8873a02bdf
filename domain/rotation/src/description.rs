//! The writes of this feature in words, for the audit trail.

use meridian_access::description::{Describe, Description};

use crate::account::{CreateAccount, RevokeAccount, SettleAccount};
use crate::request::{AdvanceRotation, ChangeRotation, Operation};
use crate::transition::{Resolution, Transition};

impl Describe for CreateAccount {
    fn describe(&self) -> Description {
        let Self { name, target, ttl_seconds, .. } = self;
        Description::new(format!("create the account {name} at {target} for {ttl_seconds} seconds"))
    }
}

impl Describe for RevokeAccount {
    fn describe(&self) -> Description {
        let Self { name, .. } = self;
        Description::new(format!("revoke the account {name}"))
    }
}

impl Describe for SettleAccount {
    fn describe(&self) -> Description {
        let what = if self.is_removed { "the removal" } else { "a failed removal" };
        Description::new(format!("record {what} of the account {}", self.name))
    }
}

impl Describe for ChangeRotation {
    fn describe(&self) -> Description {
        let verb = match self.operation {
            Operation::Set(_) => "set",
            Operation::Remove => "remove",
            Operation::Run { .. } => "run",
            Operation::Pause => "pause",
            Operation::Resume => "resume",
            Operation::Resolve(Resolution::Retry) => "retry",
            Operation::Resolve(Resolution::KeepCurrent) => "keep the current value in",
            Operation::Resolve(Resolution::UseNew) => "use the new value in",
        };
        Description::new(format!("{verb} the rotation of {}", self.secret))
    }
}

impl Describe for AdvanceRotation {
    fn describe(&self) -> Description {
        let (what, why) = match &self.transition {
            Transition::Stage { .. } => ("stage a new value in", ""),
            Transition::Promote => ("make the new value current in", ""),
            Transition::BeginGrace => ("begin the grace period of", ""),
            Transition::GiveUp => ("give up the new value in", ""),
            Transition::TryNew => ("try the new value in", ""),
            Transition::Restore { .. } => ("restore an earlier value in", ""),
            Transition::Restored => ("record the restored value in", ""),
            Transition::Checked => ("record a check in", ""),
            Transition::Finish => ("finish", ""),
            Transition::Failed(cause) => ("record a failure of", cause.name()),
        };
        Description::new(format!("{what} the rotation of {}", self.secret)).because(why)
    }
}
