//! Service levels: what was promised about a service, and whether it still holds.
//!
//! ```text
//!   documents `sla-targets` --> objectives ------------------------------.
//!   clients, members --counts--> batches, each added once --.            |
//!   Prometheus --------answers--> intervals, each added once +--> rows --+--> burn rates --> alerts
//!                                                                        +--> budget ------> restrictions of changes
//!                                                                        '--> months ------> reports with credits
//! ```
//!
//! The leader repeats one write, [`AdvanceServiceLevels`]. It adds new counts and evaluates all objectives on the same view, in one
//! transaction with the numbers of the batches that it contains. So a leader that fails between two steps loses nothing, and its
//! successor adds nothing twice.
//!
//! Availability of the store itself is the share of the time in which clients got answers, and not the share of their requests:
//! otherwise, busy clients would count more, and clients that give up would not count at all (Hauer et al., "Meaningful
//! Availability", NSDI 2020).
//!
//! Deliberately absent: I/O, clocks, and the queries to Prometheus.

pub mod tally;

pub mod name;

pub mod calendar;
pub mod documents;

pub mod budget;
pub mod burn;

mod rejection;
pub mod rows;
pub mod state;

pub mod delivery;
pub mod figures;
pub mod level;
pub mod measured;
pub mod month;

pub mod reading;

pub mod advance;
pub mod preview;
pub mod request;

pub use advance::{AdvanceServiceLevels, Batch, IsDue, QueryAnswer};
pub use calendar::Month;
pub use documents::{KnownLevels, Objective, Source};
pub use level::{Level, Standing};
pub use month::MonthResult;
pub use name::ObjectiveName;
pub use rejection::ServiceLevelRejection;
pub use tally::{Counts, Signal, Tally};

#[cfg(test)]
mod tests;
