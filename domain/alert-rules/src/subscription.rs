//! The list `changes` of `notification-channels`: which receivers are told about which changes.

use meridian_core::encoding;
use serde::Deserialize;

/// The types of receivers that show a message. `teams` is the kind of the endpoint, and `msteams` the name in Alertmanager.
const MESSAGE_RECEIVERS: [&str; 5] = ["slack", "teams", "msteams", "email", "webhook"];
/// Nothing would end their incidents.
const INCIDENT_RECEIVERS: [&str; 3] = ["pagerduty", "opsgenie", "alertmanager"];

/// What can happen to a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ChangeEvent {
    Proposed,
    Approved,
    Declined,
    Applied,
    /// It has bypassed approvals or a freeze.
    Emergency,
    KillSwitch,
    SecretReplaced,
    RolloutEnded,
    Withdrawn,
}

encoding! {
    enum ChangeEvent {
        0 => Proposed,
        1 => Approved,
        2 => Declined,
        3 => Applied,
        4 => Emergency,
        5 => KillSwitch,
        6 => SecretReplaced,
        7 => RolloutEnded,
        8 => Withdrawn,
    }
}

impl ChangeEvent {
    pub const fn name(self) -> &'static str {
        match self {
            Self::Proposed => "proposed",
            Self::Approved => "approved",
            Self::Declined => "declined",
            Self::Applied => "applied",
            Self::Emergency => "emergency",
            Self::KillSwitch => "kill-switch",
            Self::SecretReplaced => "secret-replaced",
            Self::RolloutEnded => "rollout-ended",
            Self::Withdrawn => "withdrawn",
        }
    }
}

/// A receiver with the changes that it follows.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Subscription {
    pub receiver: Box<str>,
    /// Each with its descendants. Empty: all.
    #[serde(default)]
    pub environments: Vec<Box<str>>,
    /// Empty: all.
    #[serde(default)]
    events: Vec<ChangeEvent>,
}

impl Subscription {
    /// Whether it follows one of these events.
    pub fn follows(&self, events: &[ChangeEvent]) -> bool {
        self.events.is_empty() || self.events.iter().any(|event| events.contains(event))
    }

    /// Checks the type of its receiver; `None` if there is no such receiver.
    pub(crate) fn check(self, kind: Option<&str>) -> Result<Self, String> {
        let name = &self.receiver;
        match kind {
            Some(kind) if MESSAGE_RECEIVERS.contains(&kind) => Ok(self),
            Some(kind) => Err(format!(
                "changes: the receiver {name} has the type {kind}, which {}; use one of {}",
                if INCIDENT_RECEIVERS.contains(&kind) {
                    "opens incidents"
                } else {
                    "cannot show messages"
                },
                MESSAGE_RECEIVERS.join(", ")
            )),
            None => Err(format!("changes: the receiver {name} does not exist")),
        }
    }
}
