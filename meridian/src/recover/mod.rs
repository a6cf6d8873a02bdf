//! `meridian recover`: reads copies of a lost cluster, and creates the first member of a new one: in place, or with `plan` and
//! `apply` in another directory.
//!
//! ```text
//! data directories --\
//!                     > copies: snapshot + log entries --> the most recent one --> new data directory
//! backup files ------/
//! an archive --------/
//! ```
//!
//! As in an election, the copy whose last entry has the highest term and then the highest index is the most recent one.
//! Where a log and the archive disagree, the archive is right: it contains committed entries only.

mod apply;
mod archived;
mod backup_rows;
mod copy;
mod in_place;
mod plan;

use meridian_cli::failure::Failure;
use meridian_cli::out::Out;
use meridian_cli::recover::{Recovery, SilentEndpoint};

pub(super) fn run(
    recovery: Recovery<'_>,
    silent: &[SilentEndpoint],
    out: &mut Out,
) -> Result<(), Failure> {
    match recovery {
        Recovery::InPlace(args) => in_place::run(args, out),
        Recovery::Plan(copies) => plan::run(copies, silent, out),
        Recovery::Apply(args) => apply::run(args, out),
    }
}

/// An error whose text contains the next step.
fn general(error: &dyn std::fmt::Display) -> Failure {
    Failure::general(error.to_string())
}
