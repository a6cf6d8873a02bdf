//! Tests with injected faults, in one binary so that they are linked once and run side by side.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::indexing_slicing,
    reason = "a test fails by panicking"
)]

mod interposer;
mod short_run;
mod simulation;
