//! The writes of this feature in words, for the audit trail.

use meridian_access::description::{Describe, Description};

use crate::budget::StoreBudgets;
use crate::closed::{RemoveBills, StoreBill};
use crate::merge::MergeUsage;
use crate::request::{Correct, PinPrices};

impl Describe for StoreBudgets {
    fn describe(&self) -> Description {
        Description::new("store how much of the cost budgets is used")
    }
}

impl Describe for MergeUsage {
    fn describe(&self) -> Description {
        Description::new("store the usage of tenants")
    }
}

impl Describe for PinPrices {
    fn describe(&self) -> Description {
        Description::new("keep the price list of this month")
    }
}

impl Describe for StoreBill {
    fn describe(&self) -> Description {
        Description::new(format!("store the bill for {}", self.month))
    }
}

impl Describe for RemoveBills {
    fn describe(&self) -> Description {
        Description::new("remove old bills")
    }
}

impl Describe for Correct {
    fn describe(&self) -> Description {
        let Self { tenant, month, amount, reason, .. } = self;
        Description::new(format!("correct the bill of {tenant} for {month} by {amount}"))
            .because(reason)
    }
}
