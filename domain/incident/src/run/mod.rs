//! Runs: the leader executes the steps of a runbook or of a chaos experiment, one after the other.
//!
//! ```text
//!   document --procedure-->  Run: a copy of its steps, each with a state
//!
//!   step   waiting --approved, earlier ones done--> active --> done
//!                                                     |  ^
//!                                              failed v  | retries left
//!                                                   failed --> continue, or stop: the other steps are skipped,
//!                                                              and only those run that undo something
//! ```
//!
//! What a step does depends on its content: a change of configuration, a signed request to a service of the operator, a check of
//! conditions, or else the work of a person, who confirms it. The rules:
//!
//! - A change and the state of its step are one transaction, so it happens once, whatever happens to the leader.
//! - A step is active in the store before a request is sent. The next leader repeats a request without a known result; the
//!   receiver recognises it by its id.
//! - A change is one of the user who started the run. Their permissions are checked at the start. Approvals and freeze windows
//!   apply when the step is executed, and the change waits for them.
//! - [Steps that undo something](Step::undoes) are executed in any case, also during a halt and in a freeze window.

pub mod chaos;
mod edits;
pub mod names;
mod next;
pub mod open;
pub mod request;
pub mod runbook;
mod samples;
mod state;
mod transition;

pub use next::{Answer, Next, judge, next};
pub use state::{
    Condition, Kind, OnFailure, Phase, Run, Step, StepState, TRIES_UNLIMITED, Window, Work,
};
pub use transition::Transition;

pub(crate) use state::{counter_key, number_of, run_key, runs};
