//! `meridian break-glass`: emergency access with shares that several people hold together, or through the data directory of
//! a member.

use std::fs::{self, Permissions};
use std::io::{self, BufRead as _, IsTerminal as _, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant, SystemTime};

use clap::{Args, Subcommand};
use meridian_domain::access::shares::{ANSWER_FILE, REQUEST_FILE};
use meridian_private_file::Unfinished;
use serde::Deserialize;
use serde_json::json;

use super::failure::Failure;
use super::global_options::GlobalOptions;
use super::out::Out;
use crate::terminal::time::rfc3339;

/// How long a member has to answer a request in its data directory. It looks for one every second, and then needs its quorum.
const ANSWER_TIME: Duration = Duration::from_secs(30);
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
    /// Get a token with all permissions for one hour, with shares or on the host of a member
    ///
    /// Shares are read from standard input, one per line. With --data-dir, no shares are needed: a user who can write to the data
    /// directory of a running member gets the token, and can name a new administrator with it.
    Open {
        /// The reason; recorded on the audit trail
        #[arg(long)]
        reason: String,
        /// Ask the member that runs with this data directory
        #[arg(long, value_name = "DIR")]
        data_dir: Option<PathBuf>,
    },
}

impl BreakGlass {
    pub(super) async fn run(
        &self,
        global: &GlobalOptions,
        out: &mut Out,
    ) -> Result<ExitCode, Failure> {
        match &self.verb {
            Verb::Make { needed, shares } => {
                let created = global.client()?.break_glass_make(*needed, *shares).await?;
                out.show(&json!({"needed": needed, "shares": created}), |out| {
                    for share in &created {
                        out.line(share)?;
                    }
                    note!(
                        "{needed} of these {shares} shares give all permissions. Give each share to another person \
                         now: they are not stored and not shown again."
                    );
                    Ok(())
                })?;
            }
            Verb::Status => {
                let status = global.client()?.break_glass_status().await?;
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
            Verb::Open { reason, data_dir } => {
                let (token, expires) = match data_dir {
                    Some(directory) => ask_member(directory, global.tenant(), reason).await?,
                    None => exchange_shares(global, reason).await?,
                };
                let until = rfc3339(expires);
                out.show(&json!({"token": token, "expires": until}), |out| {
                    out.line(&token)?;
                    note!("the token gives all permissions until {until}; use it with --token");
                    Ok(())
                })?;
            }
        }
        Ok(ExitCode::SUCCESS)
    }
}

async fn exchange_shares(
    global: &GlobalOptions,
    reason: &str,
) -> Result<(String, SystemTime), Failure> {
    if io::stdin().is_terminal() {
        eprintln!("enter the shares, one per line, and then an empty line:");
    }
    let shares = read().map_err(|error| Failure::io("cannot read the shares", &error))?;
    let opened = global.client_without_login()?.break_glass_open(shares, reason).await?;
    Ok((opened.token, opened.expires))
}

/// What a member writes to its data directory.
#[derive(Deserialize)]
#[serde(untagged)]
enum Answer {
    Opened { token: String, expires_unix_ms: u64 },
    Refused { error: String },
}

/// Puts a request into the data directory of a member, and waits for the answer.
async fn ask_member(
    directory: &Path,
    tenant: Option<&str>,
    reason: &str,
) -> Result<(String, SystemTime), Failure> {
    let shown = directory.display();
    let (request, answer) = (directory.join(REQUEST_FILE), directory.join(ANSWER_FILE));
    let failed = |error: io::Error| {
        Failure::io(&format!("cannot use {shown} as the data directory of a member"), &error)
            .hint("run the command on the host of a member, as root or as the user of the member")
    };
    fs::metadata(directory.join("identity")).map_err(failed)?;
    // The answer to an interrupted request.
    let _ = fs::remove_file(&answer);
    let text = json!({"tenant": tenant, "reason": reason}).to_string();
    write_request(&request, &text).map_err(failed)?;
    let began = Instant::now();
    while !answer.exists() {
        if began.elapsed() >= ANSWER_TIME {
            let _ = fs::remove_file(&request);
            let failure = Failure::general(format!("no member has answered in {shown}"));
            return Err(
                failure.hint("the member must run, in this version of Meridian or a later one")
            );
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    let text = fs::read(&answer).map_err(failed)?;
    let _ = fs::remove_file(&answer);
    match serde_json::from_slice(&text).map_err(|error| failed(error.into()))? {
        Answer::Opened { token, expires_unix_ms } => {
            Ok((token, SystemTime::UNIX_EPOCH + Duration::from_millis(expires_unix_ms)))
        }
        Answer::Refused { error } => Err(Failure::general(error)),
    }
}

/// The member must be able to read the request of root.
fn write_request(path: &Path, text: &str) -> io::Result<()> {
    let unfinished = Unfinished::begin(path)?;
    unfinished.file().write_all(text.as_bytes())?;
    unfinished.file().set_permissions(Permissions::from_mode(0o644))?;
    unfinished.replace()
}

/// Reads lines up to an empty one.
fn read() -> io::Result<Vec<String>> {
    let lines = io::stdin().lock().lines().take(LINES_MAX);
    let lines = lines.collect::<io::Result<Vec<_>>>()?;
    let shares = lines.into_iter().map(|line| line.trim().to_owned());
    Ok(shares.take_while(|line| !line.is_empty()).collect())
}
