//! Approvals and emergencies for writes that are no changes of configuration: those of secrets and rotations.

use std::sync::Arc;

use tonic::metadata::{Ascii, MetadataMap, MetadataValue};

use super::Client;

/// How writes of secrets and rotations pass the approvals and freeze windows of the environments that they reach.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct GuardOptions {
    /// The reason, for the history and the audit trail.
    pub reason: String,
    /// The ID or URL of a ticket.
    pub ticket: String,
    /// Instead of taking effect, the write becomes the waiting change with this name.
    pub propose: Option<String>,
    /// Bypasses approvals and freeze windows. Requires the permission `bypass` and a reason, and is recorded.
    pub break_glass: bool,
}

impl GuardOptions {
    pub(super) fn add_to(&self, metadata: &mut MetadataMap) {
        let given = |text| Some(text).filter(|text: &&str| !text.is_empty());
        let pairs = [
            ("meridian-reason", given(&self.reason)),
            ("meridian-ticket", given(&self.ticket)),
            ("meridian-propose", self.propose.as_deref()),
            ("meridian-break-glass", self.break_glass.then_some("true")),
        ];
        for (key, text) in pairs {
            // Metadata can have all bytes but control characters.
            let text = text.map(|text| text.replace(char::is_control, " "));
            if let Some(Ok(value)) =
                text.map(|text| MetadataValue::<Ascii>::try_from(text.as_bytes()))
            {
                metadata.insert(key, value);
            }
        }
    }
}

impl Client {
    /// A client that sends these options with its requests. It shares the connections of this one, which does not change.
    #[must_use]
    pub fn with_guard(&self, options: GuardOptions) -> Self {
        let mut client = self.clone();
        client.guard = Some(Arc::new(options));
        client
    }
}
