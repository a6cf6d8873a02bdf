//! `meridian upgrade`: the time in which an upgrade can be undone, and its end.

use std::io;
use std::process::ExitCode;

use clap::{Args, Subcommand};
use futures::future::join_all;
use meridian_client::{Client, UpgradeStatus};
use serde_json::{Value, json};

use crate::failure::Failure;
use crate::out::Out;
use crate::terminal::confirmation::confirm_final;
use crate::terminal::time::rfc3339_ms;

#[derive(Debug, Args)]
pub(crate) struct Upgrade {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Show whether the earlier version can still be started, and which features wait
    Status,
    /// Make the features of the new version available; the earlier version cannot be started again
    Finish {
        /// Do not ask for confirmation
        #[arg(long, short)]
        yes: bool,
    },
}

impl Upgrade {
    pub(crate) async fn run(&self, client: &Client, out: &mut Out) -> Result<ExitCode, Failure> {
        match self.verb {
            Verb::Status => {
                let status = status(client).await?;
                out.show(&to_json(&status), |out| Ok(print(out, &status)?))?;
            }
            Verb::Finish { yes } => {
                if !yes {
                    let status = status(client).await?;
                    // Otherwise the member changes nothing, and says why.
                    if !is_finished(&status) && status.older_members.is_empty() {
                        confirm_final(
                            "This ends the time in which the earlier version can be started again",
                        )?;
                    }
                }
                let answer = client.finish_upgrade().await?;
                let text = if answer.raised { "finished the upgrade" } else { "nothing to finish" };
                let json = json!({"level": answer.level, "raised": answer.raised});
                out.done(&json, format!("{text}; the cluster is at level {}", answer.level))?;
            }
        }
        Ok(ExitCode::SUCCESS)
    }
}

/// The state that an upgraded member among the endpoints reports.
async fn status(client: &Client) -> Result<UpgradeStatus, Failure> {
    let endpoints = client.endpoints();
    let answers = join_all(endpoints.iter().map(|endpoint| client.cluster_status(endpoint))).await;
    let known = answers.iter().flatten().flatten().filter_map(|answer| answer.upgrade.as_ref());
    if let Some(status) = known.max_by_key(|status| status.level) {
        return Ok(status.clone());
    }
    answers.into_iter().try_for_each(|answer| answer.map(drop))?;
    Err(Failure::general("the members at the endpoints run a version before 0.2.0").hint(
        "connect to a member that is upgraded; `meridian status --cluster` shows the versions",
    ))
}

pub(crate) fn is_finished(status: &UpgradeStatus) -> bool {
    status.level >= status.newest_level
}

pub(crate) fn to_json(status: &UpgradeStatus) -> Value {
    json!({
        "finished": is_finished(status),
        "level": status.level,
        "newest_level": status.newest_level,
        "older_members": status.older_members,
        "finishes": (status.finishes_unix_ms > 0).then(|| rfc3339_ms(status.finishes_unix_ms)),
        "waiting_features": status.waiting_features,
    })
}

pub(crate) fn print(out: &mut Out, status: &UpgradeStatus) -> io::Result<()> {
    let UpgradeStatus { level, newest_level, .. } = status;
    if is_finished(status) {
        return out.line(format!("No upgrade is in progress; the cluster is at level {level}."));
    }
    out.line(format!(
        "The upgrade from level {level} to {newest_level} is not finished, so the earlier version can be started again. These features wait:"
    ))?;
    for feature in &status.waiting_features {
        out.line(format!("  - {feature}"))?;
    }
    out.line(match (&status.older_members[..], status.finishes_unix_ms) {
        ([], 0) => "  Next: `meridian upgrade finish`".to_owned(),
        ([], at) => {
            format!(
                "  Next: `meridian upgrade finish`, or it finishes by itself at {}",
                rfc3339_ms(at)
            )
        }
        (older, _) => format!("  Next: upgrade and start {}", older.join(", ")),
    })
}
