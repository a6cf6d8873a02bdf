//! The writes of this feature in words, for the audit trail.

use meridian_access::description::{Describe, Description};

use crate::request::{ChangeGrant, FollowForecast, StoreState};

impl Describe for ChangeGrant {
    fn describe(&self) -> Description {
        let name = &self.name;
        Description::new(match self.bounds {
            Some((min, max, false)) => {
                format!("let the forecast {name} set values from {min} to {max}")
            }
            Some((min, max, true)) => {
                format!("let the forecast {name} propose values from {min} to {max}")
            }
            None => format!("end the changes by the forecast {name}"),
        })
    }
}

impl Describe for StoreState {
    fn describe(&self) -> Description {
        let Self { name, .. } = self;
        Description::new(format!("store the state of the forecast {name}"))
    }
}

impl Describe for FollowForecast {
    fn describe(&self) -> Description {
        let Self { name, change, .. } = self;
        Description::new(format!("follow the forecast {name} with the change {change}"))
    }
}
