//! The writes of this feature in words, for the audit trail.

use meridian_access::description::{Describe, Description};

use crate::requests::{PauseController, RecordStep, SetPolicy};

impl Describe for SetPolicy {
    fn describe(&self) -> Description {
        Description::new(format!("set the placement of members: {}", self.0))
    }
}

impl Describe for PauseController {
    fn describe(&self) -> Description {
        let verb = if self.paused { "pause" } else { "resume" };
        Description::new(format!("{verb} the placement of members"))
    }
}

impl Describe for RecordStep {
    fn describe(&self) -> Description {
        Description::new(format!("record a step of the placement: {}", self.0.step))
            .because(&self.0.reason)
    }
}
