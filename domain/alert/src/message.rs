//! A message about a change, as a notification stores it.

use meridian_core::encoding;
use meridian_core::revision::Revision;

pub use meridian_alert_rules::subscription::ChangeEvent;

/// The content of a message. All texts can come from users.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChangeMessage {
    pub event: ChangeEvent,
    /// The revision of the event.
    pub revision: Revision,
    /// The name of the change, or of the secret.
    pub change: Box<str>,
    pub who: Box<str>,
    pub why: Box<str>,
    /// Those that the receiver follows.
    pub environments: Vec<Box<str>>,
    /// The first sentences of the description, and who has approved or what was bypassed.
    pub lines: Vec<Box<str>>,
    /// The address in the console, after `#/`. It has a query.
    pub link: Box<str>,
}

/// The revision up to which changes have their messages. A tenant has at most one such row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Announced {
    pub revision: Revision,
}

encoding! {
    struct ChangeMessage { event, revision, change, who, why, environments, lines, link }
    struct Announced { revision }
}

impl ChangeMessage {
    /// Its text on one line: `[PROPOSED] sale by user:ann (prod)`.
    pub fn title(&self) -> String {
        let event = self.event.name().replace('-', " ").to_uppercase();
        let place = match self.environments.as_slice() {
            [] => String::new(),
            names => format!(" ({})", names.join(", ")),
        };
        format!("[{event}] {} by {}{place}", self.change, self.who)
    }
}

/// A message at the end of a notification. Those about alerts have none, so that earlier versions can read them.
pub(crate) mod last_message {
    use meridian_core::codec::{Encoding, Reader, Writer};

    use super::ChangeMessage;

    #[allow(clippy::ref_option, reason = "the signature of all writers")]
    pub fn write(message: &Option<ChangeMessage>, row: &mut Writer) {
        if let Some(message) = message {
            message.write(row);
        }
    }

    #[allow(clippy::option_option, reason = "the signature of all readers")]
    pub fn read(row: &mut Reader<'_>) -> Option<Option<ChangeMessage>> {
        if row.is_at_end() { Some(None) } else { Encoding::read(row).map(Some) }
    }
}
