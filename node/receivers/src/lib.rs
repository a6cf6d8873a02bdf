//! The services that notify people about alerts and changes, and what these services report back.
//!
//! ```text
//!   receiver     notifications in the formats of PagerDuty, Slack and others
//!   inbound      acknowledgements that were made at these services
//! ```
//!
//! [`meridian_notifier`] has their endpoints and sends the requests.
//!
//! Deliberately absent: retries. The callers store what is due before they send it.

pub mod inbound;
pub mod receiver;

mod smtp;

#[cfg(test)]
mod tests;
