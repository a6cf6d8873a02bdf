//! The writes of this feature in words, for the audit trail.

use meridian_access::description::{Describe, Description};

use crate::request::MergeUsage;

impl Describe for MergeUsage {
    fn describe(&self) -> Description {
        Description::new("store the usage of feature flags")
    }
}
