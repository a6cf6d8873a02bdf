//! Forecasts of load, and parameters that follow them.
//!
//! ```text
//!   history of a metric --slots of local days--> expected values --errors of the last weeks--> values for a confidence
//!                                                                                                   |
//!   document `predictive-scaling` ------------------------------------------------------------------+--> number of replicas
//!   grant of a user: one path, with bounds ---------------------------------------------------------+--> change of this path
//! ```
//!
//! A change is made in the name of the user who granted it, with the checks of every other change: freeze windows, schemas, and halts of
//! automation. Only approvals are given once, for the range. It ends with the permission of this user.
//!
//! Deliberately absent: I/O, clocks, and the history itself, which Prometheus keeps.

pub mod history;
pub mod method;

pub mod accuracy;

pub mod documents;

pub mod capacity;

pub mod present;
mod rejection;
pub mod state;

mod approval;
pub mod decision;

pub mod request;
pub mod steering;

pub use accuracy::Accuracy;
pub use chrono_tz::Tz as ScalingZone;
pub use decision::KnownForecast;
pub use documents::{ForecastName, KnownForecasts, Scaling};
pub use history::History;
pub use rejection::ForecastRejection;
pub use state::{ForecastState, Grant, Status};
