//! `meridian drill`: a test of a restore from an archive of backups.
//!
//! The program restores with the storage engine ([`Offline`]). A failed drill and a missed target have exit code 1; the
//! report is written in every case.

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;

use crate::archive::{ArchiveAccess, ArchiveLocation};
use crate::failure::Failure;
use crate::out::Out;
use crate::snapshot::{Offline, RunOffline};
use crate::terminal::time::parse_past;

#[derive(Debug, Args)]
pub struct Drill {
    #[command(flatten)]
    pub from: ArchiveLocation,
    #[command(flatten)]
    pub access: ArchiveAccess,
    /// Restore the state at this time instead of the newest one: 2026-01-31T14:00:00Z, or how long ago, such as 2h
    #[arg(long, value_name = "TIME", value_parser = parse_past)]
    pub at: Option<u64>,
    /// Fail if the data can be read later than this after the start of the drill, for example 10m
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration)]
    pub rto: Option<Duration>,
    /// Fail if the last restored entry is older than this, for example 5s. Write to the cluster shortly before the drill:
    /// without writes, the last entry is old although nothing is missing
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration)]
    pub rpo: Option<Duration>,
    /// Write the report to FILE.json and FILE.txt, which must not exist
    #[arg(long, value_name = "FILE", requires = "from")]
    pub report: PathBuf,
    /// Open the secrets, too, with the secret of one slot of `meridian keys status`: a key file, or a file with a passphrase or with
    /// one share in each line
    #[arg(long, value_name = "FILE")]
    pub encryption_key_file: Option<PathBuf>,
    /// Sign both files with this Ed25519 key (PKCS#8, PEM): FILE.json.sig and FILE.txt.sig
    #[arg(long, value_name = "KEY-FILE")]
    pub sign_with: Option<PathBuf>,
    /// The directory for the temporary copy, which contains all data in plain text; it must not exist. By default
    /// FILE.scratch
    #[arg(long, value_name = "DIR")]
    pub scratch: Option<PathBuf>,
}

impl Drill {
    pub(super) fn run(&self, offline: RunOffline, out: &mut Out) -> Result<ExitCode, Failure> {
        offline(Offline::Drill(self), out)?;
        Ok(ExitCode::SUCCESS)
    }
}
