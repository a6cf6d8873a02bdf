//! `meridian recover`: a new cluster from what is left after the loss of a majority.
//!
//! ```text
//! a stopped member, backups ---------> the same data directory, with the first member of a new cluster
//! data directories, backups --plan---> the most recent copy, and what may be lost
//!                            --apply-> the data directory of the first member of a new cluster
//! the new cluster            --activate
//! ```
//!
//! `plan` and `apply` first ask the endpoints: while a majority answers, nothing is lost, and a second cluster would only
//! do harm. The copies are read with the storage engine, which the program provides ([`Offline`]).

use std::path::PathBuf;
use std::process::ExitCode;

use chrono::{DateTime, SecondsFormat};
use clap::{Args, Subcommand};
use futures::future::join_all;
use meridian_client::{Client, Error, Kind};
use serde_json::json;

use crate::archive::ArchiveAccess;
use crate::cluster::member::parse_id;
use crate::failure::Failure;
use crate::global_options::GlobalOptions;
use crate::out::{Out, member_id};
use crate::snapshot::{Offline, RunOffline};
use crate::terminal::confirmation::confirm_final;
use crate::terminal::time::parse_past;

#[derive(Debug, Args)]
pub(super) struct Recover {
    #[command(subcommand)]
    verb: Option<Verb>,
    #[command(flatten)]
    in_place: InPlace,
}

/// The options of `meridian recover` without a subcommand.
#[derive(Debug, Default, PartialEq, Eq, Args)]
pub struct InPlace {
    /// The settings file of the member; by default /etc/meridian/node.toml. Its MERIDIAN_* variables are read, too
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,
    /// The data directory of the member, if the settings do not name it
    #[arg(long, value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
    /// The recovery file of `meridian init`: it has the location of the backups and all keys
    #[arg(long, value_name = "FILE")]
    pub recovery_file: Option<PathBuf>,
    /// Return to the state at this time, by the clock of the leader: 2026-01-31T14:00:00Z, or how long ago, such as 2h
    #[arg(long, value_name = "TIME", value_parser = parse_past, group = "earlier")]
    #[arg(conflicts_with = "ignore_archive")]
    pub at: Option<u64>,
    /// Return to the state after the archived log entry with this index
    #[arg(long, value_name = "LOG-INDEX", group = "earlier", conflicts_with = "ignore_archive")]
    pub index: Option<u64>,
    /// Return to the state in this file of `meridian snapshot save` or `etcdctl snapshot save`
    #[arg(long, value_name = "FILE", group = "earlier")]
    pub snapshot: Option<PathBuf>,
    /// Accept a file in etcd's format without a hash (copied from a data directory) or with a wrong one
    #[arg(long, requires = "snapshot")]
    pub skip_hash_check: bool,
    /// The peer URLs of all hosts of the new cluster, if they have changed. The other hosts are retired
    #[arg(long, value_name = "PEER-URLS", value_delimiter = ',')]
    pub hosts: Vec<String>,
    /// The location of the backups; by default the one in the data of the member
    #[arg(long, value_name = "LOCATION")]
    pub from: Option<String>,
    /// File with the private key of the backups; not needed if the data of the member has the key of the cluster
    #[arg(long, value_name = "FILE")]
    pub identity: Option<PathBuf>,
    /// The archive of this cluster and epoch, if the member has no data and there are several
    #[arg(long, value_name = "CLUSTER/EPOCH")]
    pub archive: Option<String>,
    /// Accept only backups that are signed with this key: name+id+base64, or a file with one per line; can be repeated
    #[arg(long, value_name = "KEY|FILE")]
    pub signed_by: Vec<String>,
    /// Use this file of `meridian snapshot save` if it is the most recent copy; can be repeated
    #[arg(long, value_name = "FILE", conflicts_with = "earlier")]
    pub backup: Vec<PathBuf>,
    /// Continue without the archive, although it cannot be read or has later writes
    #[arg(long, conflicts_with = "ignore_data_dir")]
    pub ignore_archive: bool,
    /// Continue without the data of the member, although it may have later writes. Its files are kept
    #[arg(long)]
    pub ignore_data_dir: bool,
    /// Do not end the archive, and use it although another recovery has ended it
    #[arg(long)]
    pub leave_archive_open: bool,
    /// Deliver no audit records, apply no scheduled changes, write no backups and expire no leases until
    /// `meridian recover activate`
    #[arg(long)]
    pub muted: bool,
    /// Show the plan, and change nothing
    #[arg(long)]
    pub dry_run: bool,
    /// Do not ask for confirmation
    #[arg(long)]
    pub yes: bool,
    /// Do nothing unless the member has this name. For a command that runs before each start of all members
    #[arg(long, value_name = "NAME")]
    pub member: Option<String>,
    /// Do nothing if the command has run with this word before, if the member has no data, or if a majority answers
    #[arg(long, value_name = "WORD", value_parser = parse_word, conflicts_with = "if_new")]
    pub once: Option<String>,
    /// Do nothing if this member or another one has data. Waits until that is certain
    #[arg(long)]
    pub if_new: bool,
    /// Further flags with which the member starts
    #[arg(last = true, value_name = "SERVER-FLAGS")]
    pub server_flags: Vec<String>,
}

impl InPlace {
    /// Whether the options select a state, instead of the most recent one.
    pub fn is_earlier(&self) -> bool {
        self.at.is_some() || self.index.is_some() || self.snapshot.is_some()
    }

    /// Asks whether to continue, after the plan was shown.
    pub fn confirm(&self) -> Result<(), Failure> {
        if self.yes { Ok(()) } else { confirm_final("A new cluster will replace the lost one") }
    }
}

fn parse_word(text: &str) -> Result<String, String> {
    if (1..=100).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_graphic()) {
        Ok(text.to_owned())
    } else {
        Err("expected up to 100 characters without spaces, such as 2026-01-31".into())
    }
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Compare copies of a lost cluster: which is the most recent one, and what may be lost
    ///
    /// The archive that the copies name is compared, too. Changes nothing. Name the client URLs of all members with --endpoints: while a majority of them answers, the
    /// command fails.
    Plan(Copies),
    /// Create the data directory for the first member of a new cluster from the most recent copy
    ///
    /// Data directories and files stay as they are. An archive of backups (--from) is ended: members of the lost cluster
    /// that still run can write no more backups, and notice the recovery. The other members join the new cluster with empty data directories; the output
    /// contains the commands. Members of the lost cluster can never join it.
    ///
    /// The new cluster is muted until `meridian recover activate`: it delivers no audit records to sinks, applies no
    /// scheduled changes and expires no leases.
    Apply(Apply),
    /// Activate a restored or recovered cluster: deliver audit records, apply scheduled changes, expire leases
    Activate {
        /// The id of the lost cluster. If its members return, they stop as soon as they reach a member of the new cluster, and do
        /// not start again. Do not use this for a copy beside a running cluster
        #[arg(long, value_name = "CLUSTER-ID", value_parser = parse_id)]
        replaces: Option<u64>,
    },
}

/// The copies of a cluster.
#[derive(Clone, Debug, Args)]
pub struct Copies {
    #[command(flatten)]
    pub locations: CopyLocations,
    #[command(flatten)]
    pub access: ArchiveAccess,
    /// The key of encrypted data directories; by default the file beside each of them. If it does not open them, the
    /// command asks for a passphrase or shares
    #[arg(long, value_name = "FILE", env = "MERIDIAN_ENCRYPTION_KEY_FILE")]
    pub encryption_key_file: Option<PathBuf>,
}

/// Where the copies are.
#[derive(Clone, Debug, Args)]
#[group(required = true, multiple = true)]
pub struct CopyLocations {
    /// The data directory of a stopped member; can be repeated
    #[arg(long, value_name = "DIR")]
    pub data_dir: Vec<PathBuf>,
    /// A file of `meridian snapshot save`; can be repeated
    #[arg(long, value_name = "FILE")]
    pub backup: Vec<PathBuf>,
    /// The location of the archive of backups: s3://BUCKET/PREFIX?region=REGION, gs://BUCKET/PREFIX, az://CONTAINER/PREFIX, or a folder
    #[arg(long, value_name = "LOCATION", requires = "identity")]
    pub from: Option<String>,
}

#[derive(Debug, Args)]
pub struct Apply {
    #[command(flatten)]
    pub copies: Copies,
    /// The data directory to create; it must not exist
    #[arg(long, value_name = "DIR")]
    pub new_data_dir: PathBuf,
    /// Name of the member; by default that of the most recent data directory
    #[arg(long)]
    pub name: Option<String>,
    /// Peer URLs of the member, separated by commas; by default those of the most recent data
    /// directory
    #[arg(long, value_name = "URL")]
    pub initial_advertise_peer_urls: Option<String>,
    /// The token for --initial-cluster-token of the member; by default that of the most recent data directory
    #[arg(long, value_name = "WORD")]
    pub initial_cluster_token: Option<String>,
    /// The epoch of the new cluster; by default one more than that of the copies. Clients reject a lower one than they
    /// have seen
    #[arg(long, value_name = "NUMBER")]
    pub epoch: Option<u64>,
    /// Do not end the archive of --from, and use it although another recovery has ended it. Only if no member of the lost
    /// cluster and no other recovered cluster is in use
    #[arg(long, requires = "from")]
    pub leave_archive_open: bool,
    /// Continue although the archive that the copies name has later writes
    #[arg(long, conflicts_with = "from")]
    pub ignore_archive: bool,
}

/// A command on copies of a cluster.
#[derive(Clone, Copy, Debug)]
pub enum Recovery<'a> {
    /// `recover`
    InPlace(&'a InPlace),
    /// `recover plan`
    Plan(&'a Copies),
    /// `recover apply`
    Apply(&'a Apply),
}

/// An endpoint at which no majority answers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SilentEndpoint {
    pub endpoint: String,
    pub reason: String,
}

impl Recover {
    pub(super) async fn run(
        &self,
        global: &GlobalOptions,
        offline: RunOffline,
        out: &mut Out,
    ) -> Result<ExitCode, Failure> {
        let Some(verb) = &self.verb else {
            // It asks the other members at their peer URLs, which needs no login.
            offline(Offline::Recover(Recovery::InPlace(&self.in_place), &[]), out)?;
            return Ok(ExitCode::SUCCESS);
        };
        if self.in_place != InPlace::default() {
            let failure =
                Failure::usage("options before the subcommand are those of a recovery in place");
            return Err(failure.hint("omit the subcommand, or put its options after it"));
        }
        let recovery = match verb {
            Verb::Plan(copies) => Recovery::Plan(copies),
            Verb::Apply(args) => Recovery::Apply(args),
            Verb::Activate { replaces } => {
                let client = global.client()?;
                let epoch = match replaces {
                    Some(lost) => client.replace_cluster(*lost).await?,
                    None => client.activate_cluster().await?,
                };
                let text = format!("The cluster is active (epoch {epoch})");
                out.done(&json!({"epoch": epoch, "muted": false}), text)?;
                return Ok(ExitCode::SUCCESS);
            }
        };
        let silent = ask_endpoints(&global.client()?).await?;
        offline(Offline::Recover(recovery, &silent), out)?;
        Ok(ExitCode::SUCCESS)
    }
}

/// Asks all endpoints for a read that needs a majority. Fails if one of them answers, or if that is not certain.
async fn ask_endpoints(client: &Client) -> Result<Vec<SilentEndpoint>, Failure> {
    let answers = client.endpoints().into_iter().map(|endpoint| async move {
        let answer = match client.with_endpoints([&endpoint]) {
            Ok(client) => client.members().await,
            Err(error) => Err(error),
        };
        (endpoint, answer.map(|members| members.cluster_id))
    });
    let mut silent = vec![];
    for (endpoint, answer) in join_all(answers).await {
        silent.push(silent_endpoint(endpoint, answer)?);
    }
    Ok(silent)
}

/// `answer` is the cluster that answered.
fn silent_endpoint(
    endpoint: String,
    answer: Result<u64, Error>,
) -> Result<SilentEndpoint, Failure> {
    match answer {
        Ok(cluster) => {
            let cluster = member_id(cluster);
            let text = format!("a majority of cluster {cluster} answers at {endpoint}");
            Err(Failure::general(text).hint(
                "if this is the cluster of the copies, nothing is lost: start the missing members again, or replace them with \
                 `meridian member remove` and `meridian member add`\n\
                 if it is another cluster, name the members of the lost one with --endpoints instead\nfor a copy of a running cluster, use `meridian snapshot save` and `meridian \
                 snapshot restore`",
            ))
        }
        Err(error) if matches!(error.kind(), Kind::Unavailable | Kind::TimedOut) => {
            let reason = error.message().to_owned();
            Ok(SilentEndpoint { endpoint, reason })
        }
        Err(error) => {
            let text = format!("{endpoint} answers, but not whether it has a majority: {error}");
            Err(Failure::general(text)
                .hint("use credentials that the members accept (--user, --token, --cert)"))
        }
    }
}

/// A time in milliseconds since 1970, for people and programs.
pub fn time(unix_ms: u64) -> String {
    let at = i64::try_from(unix_ms).ok().and_then(DateTime::from_timestamp_millis);
    at.map_or_else(|| "unknown".into(), |at| at.to_rfc3339_opts(SecondsFormat::Millis, true))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_of_a_majority_ends_the_recovery() {
        let endpoint = || "http://a:2379".to_owned();
        let Err(failure) = silent_endpoint(endpoint(), Ok(0xc1)) else { panic!("continued") };
        let text = failure.to_text(false);
        assert!(
            text.contains("cluster c1") && text.contains("the lost one with --endpoints"),
            "{text}"
        );
    }

    #[test]
    fn impossible_times_are_unknown() {
        assert_eq!(time(1_000), "1970-01-01T00:00:01.000Z");
        assert_eq!(time(u64::MAX), "unknown");
    }
}
