//! `meridian quorum`: whether members can be stopped without losing the quorum.
//!
//! The Helm chart runs these commands in its hooks. They ask only the metrics ports, so they need no credentials, and they change
//! nothing.

mod report;
mod rules;

use std::collections::BTreeSet;
use std::process::ExitCode;
use std::time::Duration;

use clap::{Args, Subcommand};
use serde_json::json;
use tokio::time::Instant;

use self::report::{MetricsPorts, NAME};
use crate::failure::Failure;
use crate::out::Out;

/// The pause between two rounds of requests.
const PAUSE: Duration = Duration::from_secs(1);

#[derive(Debug, Args)]
pub(crate) struct Quorum {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Check that members can be restarted one after the other
    ///
    /// Fails if a voter is not ready, if a voter is not among --members, or if the members belong to several clusters.
    Check {
        #[command(flatten)]
        polling: Polling,
        /// The members that will run afterwards; they need not have joined yet
        #[arg(long, value_name = "NAME,...", value_delimiter = ',', required = true)]
        members: Vec<String>,
        /// A voter that may be down, because no other is restarted until it is ready
        #[arg(long, value_name = "NAME")]
        restarted_first: Option<String>,
    },
    /// Wait until one member can stop
    ///
    /// Waits while another voter is down and the quorum depends on this member.
    Wait {
        #[command(flatten)]
        polling: Polling,
        /// Metrics port of the member that is to stop
        #[arg(long, value_name = "URL", value_parser = parse_url)]
        stopping: String,
    },
}

#[derive(Debug, Args)]
struct Polling {
    /// Metrics port of each member, with {name} in the place of its name
    #[arg(long, value_name = "URL", value_parser = parse_pattern)]
    metrics_url: String,
    /// How long to try again before the command fails
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = humantime::parse_duration)]
    wait: Duration,
}

impl Quorum {
    pub(crate) async fn run(&self, out: &mut Out) -> Result<ExitCode, Failure> {
        let (Verb::Check { polling, .. } | Verb::Wait { polling, .. }) = &self.verb;
        let ports = MetricsPorts::new(&polling.metrics_url)?;
        let started = Instant::now();
        loop {
            match self.verb.judge(&ports).await {
                Ok(text) => {
                    out.done(&json!({"safe": true}), text)?;
                    return Ok(ExitCode::SUCCESS);
                }
                Err(failure) if started.elapsed() >= polling.wait => return Err(failure),
                Err(_) => tokio::time::sleep(PAUSE).await,
            }
        }
    }
}

impl Verb {
    /// Asks the members once.
    async fn judge(&self, ports: &MetricsPorts) -> Result<&'static str, Failure> {
        match self {
            Self::Check { members, restarted_first, .. } => {
                let names: BTreeSet<String> = members.iter().cloned().collect();
                rules::check_restart(&ports.ask_all(&names).await, restarted_first.as_deref())?;
                Ok("The members can be restarted one after the other")
            }
            Self::Wait { stopping, .. } => {
                // A member that is not ready is a learner, or has no quorum that it could take away.
                if let Ok(own) = ports.ask(stopping).await {
                    rules::check_stop(&ports.ask_all(&own.voters).await)?;
                }
                Ok("The member can stop")
            }
        }
    }
}

fn parse_url(text: &str) -> Result<String, String> {
    if text.starts_with("http://") {
        Ok(text.trim_end_matches('/').to_owned())
    } else {
        Err("expected an http:// URL of --listen-metrics-urls".into())
    }
}

fn parse_pattern(text: &str) -> Result<String, String> {
    if text.contains(NAME) {
        parse_url(text)
    } else {
        Err(format!("expected a URL with {NAME}, such as http://{NAME}.example:2381"))
    }
}
