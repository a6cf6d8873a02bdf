//! The steps of the leader: pure functions from the rows of a tenant, its documents and the time to changed rows.
//!
//! ```text
//!   observe     results of rules and signals    --> alerts
//!   tidy        expired rows                    --> alerts, silences, notifications
//!   escalate    critical alerts without answer  --> who is notified in addition
//!   notify      alerts, silences, routes        --> groups, notifications
//!   incident    acknowledged at a service       --> alerts
//!   turns       on-call schedules               --> who is on call after a change of the team
//! ```
//!
//! Each step can be repeated: it continues from the rows. The changes of one call are written in one transaction, so a
//! notification exists exactly if its group contains it.

mod escalate;
mod incident;
mod notify;
mod observe;
mod suppression;
mod tidy;
mod turns;

pub use self::escalate::escalate;
pub use self::incident::{IncidentEvent, follow_incident};
pub use self::notify::{WAITING_MAX, complete, notify};
pub use self::observe::{ALERTS_MAX, Observation, annotate, observations, observe};
pub(crate) use self::suppression::Suppression;
pub use self::tidy::tidy;
pub use self::turns::keep_turns;
pub(crate) use self::turns::stored as stored_turns;

#[cfg(test)]
mod tests;
