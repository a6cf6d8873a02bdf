//! Alerts: their states, notifications, silences and escalation.
//!
//! ```text
//!   documents of applications ----.
//!   results of their queries       |                                       .--> groups
//!   signals of the cluster ---------+--> alerts --> routes and silences ---+
//!   alerts of Prometheus -----------'        |                             '--> notifications --> receivers
//!                                            '--> escalation: who is on call
//! ```
//!
//! The leader repeats the functions of [`step`]. Each of them is pure: it changes rows in memory, and the changes become one
//! transaction that is only valid if the rows are still the same. So every state is stored before its effect, and a new leader
//! continues where the last one stopped.
//!
//! Messages about [`changes`] use the same notifications and receivers.
//!
//! Deliberately absent: I/O, clocks, an interpreter for PromQL, and the formats of receivers.

pub mod documents;

pub mod alert;
pub mod group;
pub mod message;
pub mod notification;
pub mod silence;

pub mod rows;
pub mod table;

pub mod changes;
pub mod queue;
pub mod rejection;
pub mod request;
pub mod step;

pub use meridian_alert_rules::{label, matcher};

pub use alert::Alert;
pub use documents::{Documents, Scope};
pub use label::{Id, LabelSet};
pub use notification::{Attempt, Event, Notification};
pub use rejection::AlertRejection;
pub use request::{
    AcknowledgeAlert, AdvanceAlerts, CreateSilence, EndSilence, ExamineAlerts, FiringAlerts,
    LeaderView, ListAlerts, ListSilences, ListUndelivered, OnCall, ReadForLeader, ReceiveAlerts,
    ReceivedAlert, ResendNotification, ShowAlert, TestReceiver,
};
pub use silence::Silence;
pub use table::Tables;
