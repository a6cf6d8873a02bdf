//! Rotation of credentials: when a secret gets a new value, and how the system that checks it learns the value.
//!
//! ```text
//!            prepare             accepted by the target           end of the grace period
//!   Idle ----------> Changing --------------------------> Grace --------------------------> Idle
//!                      |   ^                                |  ^
//!            refused   v   |  refused                  lost v  | accepted
//!                     Restoring ----------------------> Restoring
//!                         | accepted
//!                         v
//!                       Idle, with a failure: the next run creates another credential
//! ```
//!
//! A rotation is a row beside its secret. The leader executes [`next_step`]: a step is either a call to the target or a
//! [`Transition`], which is a write like any other. The rules:
//!
//! - The new credential is stored as PENDING by a quorum before the target is changed. Whatever the target accepts is
//!   therefore in the store.
//! - A leader that did not see the last call sets the value again and tests it. It never relies on the memory of another
//!   leader.
//! - Each value that is set at the target has its own [fence](Rotation::fence). A target that remembers the highest one
//!   refuses a call of a former leader that arrives late.
//! - CURRENT changes only after the target has accepted the new credential.
//! - The grace period begins when a leader sees the new credential as CURRENT, not when it planned the change.
//! - What a step ends at the target follows from the current values, not from their versions. The
//!   leader compares them before each such step, because only a member can open them.
//!
//! Deliberately absent: I/O, clocks, random numbers and the values of secrets.

pub mod policy;

mod cause;
mod rejection;
mod state;

mod step;
mod transition;

pub mod account;
pub mod request;
pub mod rows;

mod orphans;
mod readers;

pub use cause::Cause;
pub use orphans::orphans;
pub use policy::{Alphabet, Policy, Rotator};
pub use readers::{DocumentUse, UsesWithSecret};
pub use rejection::RotationRejection;
pub use request::{
    AdvanceRotation, ChangeRotation, Due, DueRotations, ListRotations, Operation, ReadRotation,
    TriedWrite,
};
pub use rows::StoredRotation;
pub use state::{
    AWAITED_MAX, Awaited, Holders, NEVER, OPERATOR_FAILURES, Phase, Problem, Revocation, Rotation,
    Run,
};
pub use step::{Answer, Progress, Step, next_step};
pub use transition::{Labels, Resolution, SecretEdit, Transition};
