//! The writes of this feature in words, for the audit trail.

use meridian_access::description::{Describe, Description};

use crate::request::{
    AcknowledgeAlert, AdvanceAlerts, CreateSilence, EndSilence, ReceiveAlerts, ResendNotification,
    TestReceiver,
};

impl Describe for AcknowledgeAlert {
    fn describe(&self) -> Description {
        let Self { id, .. } = self;
        Description::new(format!("acknowledge the alert {id}"))
    }
}

impl Describe for CreateSilence {
    fn describe(&self) -> Description {
        let Self { application, matchers, comment, .. } = self;
        let which = if matchers.is_empty() { "all".into() } else { matchers.join(", ") };
        Description::new(format!("silence alerts of {application}: {which}")).because(comment)
    }
}

impl Describe for EndSilence {
    fn describe(&self) -> Description {
        let Self { id, .. } = self;
        Description::new(format!("end the silence {id}"))
    }
}

impl Describe for ResendNotification {
    fn describe(&self) -> Description {
        let Self { id, .. } = self;
        Description::new(format!("send the notification {id} again"))
    }
}

impl Describe for TestReceiver {
    fn describe(&self) -> Description {
        let receiver = self.receiver.as_deref().unwrap_or("of the default route");
        Description::new(format!("test the receiver {receiver} of {}", self.scope))
    }
}

impl Describe for AdvanceAlerts {
    fn describe(&self) -> Description {
        Description::new("update alerts and notifications")
    }
}

impl Describe for ReceiveAlerts {
    fn describe(&self) -> Description {
        Description::new(format!("receive alerts: {}", self.alerts.len()))
    }
}
