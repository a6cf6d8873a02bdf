//! The writes of this feature in words, for the audit trail.

use meridian_access::description::{Describe, Description};

use crate::known::Remember;
use crate::request::{Appoint, Change, Forget, Request};

impl Describe for Remember {
    fn describe(&self) -> Description {
        Description::new("record the position of the archive of backups")
    }
}

impl Describe for Change {
    fn describe(&self) -> Description {
        let pause = if self.is_paused == Some(true) { "pause" } else { "resume" };
        Description::listing(
            "change automatic backups",
            [
                self.location.is_some().then_some("location"),
                self.recipients.is_some().then_some("recipients"),
                self.has_cluster_key.map(|_| "key of the cluster"),
                self.full_at_minute.map(|_| "time of full backups"),
                self.retention.is_some().then_some("retention"),
                self.is_paused.map(|_| pause),
            ],
        )
    }
}

impl Describe for Request {
    fn describe(&self) -> Description {
        Description::new(match self {
            Self::Full { .. } => "request a full backup",
            Self::Verification { .. } => "request a verification of the backups",
        })
    }
}

impl Describe for Forget {
    fn describe(&self) -> Description {
        Description::new("mark requests for backups as done")
    }
}

impl Describe for Appoint {
    fn describe(&self) -> Description {
        let Self { member, .. } = self;
        Description::new(format!("let member {member:x} write the backups"))
    }
}
