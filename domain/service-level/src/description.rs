//! The writes of this feature in words, for the audit trail.

use meridian_access::description::{Describe, Description};

use crate::advance::AdvanceServiceLevels;
use crate::request::{ArchiveResults, RestrictChanges};

impl Describe for AdvanceServiceLevels {
    fn describe(&self) -> Description {
        Description::new("update service levels and error budgets")
    }
}

impl Describe for RestrictChanges {
    fn describe(&self) -> Description {
        Description::new("update the restrictions of changes by error budgets")
    }
}

impl Describe for ArchiveResults {
    fn describe(&self) -> Description {
        Description::new("archive monthly results of service levels")
    }
}
