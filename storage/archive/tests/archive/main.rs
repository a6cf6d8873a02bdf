//! Tests of whole archives: a real state machine is archived, restored and compared.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::panic,
    reason = "a test fails by panicking"
)]

mod audit;
mod cluster;
mod damage;
mod faults;
mod interruption;
mod restore;
mod retention;
mod seconds;
mod storage;
mod writers;
