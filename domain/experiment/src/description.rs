//! The writes of this feature in words, for the audit trail.

use meridian_access::description::{Describe, Description};

use crate::requests::{ChangeExperiment, CountEvents, HaltExperiment, Operation};

impl Describe for ChangeExperiment {
    fn describe(&self) -> Description {
        let name = &self.name;
        Description::new(match &self.operation {
            Operation::Create(_) => format!("create the experiment {name}"),
            Operation::Start => format!("start the experiment {name}"),
            Operation::Stop { .. } => format!("stop the experiment {name}"),
            Operation::Decide { variant, .. } => {
                format!("decide the experiment {name} for {variant}")
            }
            Operation::Remove => format!("remove the experiment {name}"),
        })
    }
}

impl Describe for HaltExperiment {
    fn describe(&self) -> Description {
        let Self { name, metric, variant, .. } = self;
        Description::new(format!("stop the experiment {name}"))
            .because(&format!("{variant} violates the guardrail {metric}"))
    }
}

impl Describe for CountEvents {
    fn describe(&self) -> Description {
        let Self { name, .. } = self;
        Description::new(format!("count events of the experiment {name}"))
    }
}
