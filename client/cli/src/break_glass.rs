//! `meridian break-glass`: emergency access with shares that several people hold together.

use std::io::{BufRead as _, IsTerminal as _};
use std::process::ExitCode;

use clap::{Args, Subcommand};
use meridian_client::Client;
use serde_json::json;

use super::failure::Failure;
use super::out::Out;
use crate::time::rfc3339;

/// Maximum number of shares that are read.
const LINES_MAX: usize = 16;

#[derive(Debug, Args)]
pub(super) struct BreakGlass {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Create shares, one for each person; older shares become invalid
    Make {
        /// Number of shares that are needed together
        #[arg(long, value_name = "K", default_value_t = 3)]
        needed: u32,
        /// Number of shares to create
        #[arg(long, value_name = "N", default_value_t = 5)]
        shares: u32,
    },
    /// Show how many shares exist, and how many are needed
    Status,
    /// Exchange shares for a token with all permissions for one hour; shares are read from standard input, one per line
    Open {
        /// The reason; recorded on the audit trail
        #[arg(long)]
        reason: String,
    },
}

impl BreakGlass {
    pub(super) async fn run(&self, client: &Client, out: &mut Out) -> Result<ExitCode, Failure> {
        match &self.verb {
            Verb::Make { needed, shares } => {
                let created = client.break_glass_make(*needed, *shares).await?;
                out.show(&json!({"needed": needed, "shares": created}), |out| {
                    for share in &created {
                        out.line(share)?;
                    }
                    eprintln!(
                        "{needed} of these {shares} shares give all permissions. Give each share to another person \
                         now: they are not stored and not shown again."
                    );
                    Ok(())
                })?;
            }
            Verb::Status => {
                let status = client.break_glass_status().await?;
                let json = json!({
                    "needed": status.needed,
                    "made": status.made,
                    "generation": status.generation,
                });
                let text = if status.made == 0 {
                    "there are no shares".to_owned()
                } else {
                    format!(
                        "{} of {} shares give all permissions (generation {})",
                        status.needed, status.made, status.generation
                    )
                };
                out.done(&json, text)?;
            }
            Verb::Open { reason } => {
                if std::io::stdin().is_terminal() {
                    eprintln!("enter the shares, one per line, and then an empty line:");
                }
                let shares =
                    read().map_err(|error| Failure::io("cannot read the shares", &error))?;
                let opened = client.break_glass_open(shares, reason).await?;
                let until = rfc3339(opened.expires);
                out.show(&json!({"token": opened.token, "expires": until}), |out| {
                    out.line(&opened.token)?;
                    eprintln!("the token gives all permissions until {until}; use it with --token");
                    Ok(())
                })?;
            }
        }
        Ok(ExitCode::SUCCESS)
    }
}

/// Reads lines up to an empty one.
fn read() -> std::io::Result<Vec<String>> {
    let lines = std::io::stdin().lock().lines().take(LINES_MAX);
    let lines = lines.collect::<std::io::Result<Vec<_>>>()?;
    let shares = lines.into_iter().map(|line| line.trim().to_owned());
    Ok(shares.take_while(|line| !line.is_empty()).collect())
}
