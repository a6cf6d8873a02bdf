//! `meridian audit`: reads, exports and verifies the audit trail.
//!
//! ```text
//!   tail, search                                 show records
//!   export --FILE--> verify                      verify exported records without the cluster
//!   checkpoint --FILE--> verify --checkpoint     verify the trail with a checkpoint that was kept outside the cluster
//!   prove                                        prove that a record is in the signed tree
//!   gaps, acknowledge                            show missing records and delays; account for lost journals
//!   prune                                        delete the bodies of old records
//! ```
//!
//! A failed verification has exit code 1 and names the first wrong record.

mod export;
mod maintenance;
mod prove;
mod show;
mod tail;
mod verify;

pub(crate) use verify::keys as trusted_keys;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Args, Subcommand};

use super::failure::Failure;
use super::global_options::GlobalOptions;
use super::out::Out;

#[derive(Debug, Args)]
pub(super) struct Audit {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Show the last records, and with --follow also new ones
    Tail {
        /// Start at this record
        #[arg(long, value_name = "INDEX")]
        from: Option<u64>,
        /// Number of records to show from the end of the trail
        #[arg(short = 'n', long, default_value_t = 20, value_name = "RECORDS")]
        last: u64,
        /// Show new records until interrupted
        #[arg(short, long)]
        follow: bool,
        #[command(flatten)]
        tree: TrailOptions,
    },
    /// Search records that match all conditions
    Search(Box<tail::Search>),
    /// Save records to a file that can be verified without the cluster
    Export {
        /// The file to write; an existing file is replaced after the complete download
        file: PathBuf,
        /// Index of the first record
        #[arg(long, default_value_t = 0, value_name = "INDEX")]
        from: u64,
        /// Index after the last record; 0: all records that a signed checkpoint covers
        #[arg(long, default_value_t = 0, value_name = "INDEX")]
        to: u64,
        #[command(flatten)]
        tree: TrailOptions,
    },
    /// Verify an exported file, or the trail of the cluster
    ///
    /// With FILE, every record, checkpoint and signature in the file is verified, and nothing is sent. Without FILE,
    /// the cluster must prove that its trail still begins with its own checkpoints and with those in --checkpoint.
    Verify(verify::Verify),
    /// Prove that a record is in the signed tree
    Prove {
        /// Index of the record
        index: u64,
        /// Size of the tree; 0: that of the newest checkpoint
        #[arg(long, default_value_t = 0, value_name = "RECORDS")]
        size: u64,
        /// Trusted key as name+id+base64, or a file with one per line; can be repeated
        #[arg(long = "signed-by", value_name = "KEY|FILE")]
        keys: Vec<String>,
        #[command(flatten)]
        tree: TrailOptions,
    },
    /// Show the newest signed checkpoint, to be kept outside the cluster together with the keys
    Checkpoint {
        /// Show all checkpoints of the member
        #[arg(long)]
        all: bool,
        /// Show the public keys for the signatures of checkpoints
        #[arg(long, conflicts_with = "all")]
        keys: bool,
        #[command(flatten)]
        tree: TrailOptions,
    },
    /// Show lost journals, lagging sinks and unsigned records
    Gaps {
        #[command(flatten)]
        tree: TrailOptions,
    },
    /// Record the lost journals of members on the trail of the cluster, so that they are no longer reported
    Acknowledge {
        /// Why the journals were lost
        #[arg(long)]
        reason: String,
    },
    /// Delete the bodies of old records; their hashes remain, and all proofs stay valid
    Prune {
        /// Index after the last record to prune; rounded down to a multiple of 256
        before: u64,
        /// Confirm; pruned bodies cannot be restored
        #[arg(long)]
        yes: bool,
        #[command(flatten)]
        tree: TrailOptions,
    },
}

/// The trail to use.
#[derive(Clone, Copy, Debug, Args)]
struct TrailOptions {
    /// Use the trail of the cluster (tenants, members, alarms) instead of the tenant's
    #[arg(long)]
    cluster: bool,
}

impl Audit {
    pub(super) async fn run(
        &self,
        global: &GlobalOptions,
        out: &mut Out,
    ) -> Result<ExitCode, Failure> {
        match &self.verb {
            Verb::Tail { from, last, follow, tree } => {
                tail::tail(global, out, *from, *last, *follow, tree.cluster).await?;
            }
            Verb::Search(search) => search.run(global, out).await?,
            Verb::Export { file, from, to, tree } => {
                export::run(global, out, file, *from, *to, tree.cluster).await?;
            }
            Verb::Verify(verify) => return verify.run(global, out).await,
            Verb::Prove { index, size, keys, tree } => {
                return prove::run(global, out, *index, *size, keys, tree.cluster).await;
            }
            Verb::Checkpoint { all, keys, tree } => {
                maintenance::checkpoint(global, out, *all, *keys, tree.cluster).await?;
            }
            Verb::Gaps { tree } => return maintenance::gaps(global, out, tree.cluster).await,
            Verb::Acknowledge { reason } => maintenance::acknowledge(global, out, reason).await?,
            Verb::Prune { before, yes, tree } => {
                maintenance::prune(global, out, *before, *yes, tree.cluster).await?;
            }
        }
        Ok(ExitCode::SUCCESS)
    }
}
