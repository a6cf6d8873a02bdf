//! `meridian freeze` and `meridian label`: times in which nothing should change, and names for revisions.

use std::process::ExitCode;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use clap::{Args, Subcommand};
use meridian_client::Client;
use meridian_client::config::api;
use meridian_client::incident::api::EmergencyFreezeRequest;
use serde_json::json;

use super::config::{ChangeOptions, description, submit_change, submit_edits, time};
use super::failure::Failure;
use super::out::Out;
use crate::terminal::time;

/// Freeze windows.
#[derive(Debug, Args)]
pub(super) struct Freeze {
    #[command(subcommand)]
    verb: FreezeVerb,
}

#[derive(Debug, Subcommand)]
enum FreezeVerb {
    /// List freeze windows
    List,
    /// Freeze the configuration from now on, without choosing a name and times
    ///
    /// The permission `apply` on freeze/emergency is sufficient, which the role meridian:operator contains. To end the freeze early,
    /// delete its window with --break-glass.
    Now {
        /// The environment, including its child environments; without it, all environments
        #[arg(long, short, value_name = "NAME", default_value = "")]
        env: String,
        /// Length of the freeze, for example 30m or 4h
        #[arg(long = "for", id = "length", value_name = "DURATION", value_parser = humantime::parse_duration, default_value = "4h")]
        length: Duration,
        /// The reason; everybody whose change is rejected sees it
        #[arg(long)]
        reason: String,
    },
    /// Make a freeze window, or change it
    Set {
        /// Name of the freeze window
        name: String,
        /// The environment, including its child environments; without it, all environments
        #[arg(long, short, value_name = "NAME", default_value = "")]
        env: String,
        /// Begin of the window, for example 2026-12-24T00:00:00+01:00, or 2h for two hours from now; default: now. Without an
        /// offset, the time is in your time zone
        #[arg(long, value_name = "TIME", value_parser = time::parse_future)]
        from: Option<u64>,
        /// End of the window
        #[arg(long, value_name = "TIME", value_parser = time::parse_future, required_unless_present = "last")]
        until: Option<u64>,
        /// Length of the window, for example 3h or 2days
        #[arg(long = "for", id = "last", value_name = "DURATION", value_parser = humantime::parse_duration, conflicts_with = "until")]
        last: Option<Duration>,
        #[command(flatten)]
        options: ChangeOptions,
    },
    /// Remove a freeze window
    Delete {
        /// Name of the freeze window
        name: String,
        #[command(flatten)]
        options: ChangeOptions,
    },
}

fn unix_ms(time: SystemTime) -> u64 {
    let since = time.duration_since(UNIX_EPOCH).unwrap_or_default();
    since.as_millis() as u64
}

async fn list_freezes(client: &Client, out: &mut Out) -> Result<(), Failure> {
    let all = client.config_freezes(api::ListFreezesRequest {}).await?;
    let all: Vec<(String, api::FreezeState)> = all
        .freezes
        .into_iter()
        .map(|freeze| (freeze.name, freeze.state.unwrap_or_default()))
        .collect();
    let each = all.iter().map(|(name, state)| {
        json!({"name": name, "environment": state.environment,
            "from": time(state.from_unix_ms), "until": time(state.until_unix_ms),
            "reason": state.reason})
    });
    let json = json!({"freezes": each.collect::<Vec<_>>()});
    let lines: Vec<String> = all.iter().map(|(name, _)| name.clone()).collect();
    let rows = all.into_iter().map(|(name, state)| {
        let environment = match state.environment.as_str() {
            "" => "(all)".to_owned(),
            name => name.to_owned(),
        };
        let until = time(state.until_unix_ms);
        let from = time(state.from_unix_ms);
        vec![name, environment, from, until, state.reason]
    });
    let header = ["FREEZE", "ENVIRONMENT", "FROM", "UNTIL", "REASON"];
    out.list(&json, lines, &header, rows.collect())
}

/// The description of the freeze that was written at a revision; `None` if the caller may not see it.
async fn describe_freeze(client: &Client, revision: i64) -> Option<api::EffectDescription> {
    let request = api::ChangeTimelineRequest {
        before_revision: revision + 1,
        limit: 1,
        ..Default::default()
    };
    let change = client.change_timeline(request).await.ok()?.changes.pop()?;
    let is_freeze =
        |it: &api::EffectDescription| it.statements.iter().all(|one| one.subject == "freeze");
    change.description.filter(|it| change.revision == revision && is_freeze(it))
}

impl Freeze {
    pub(super) async fn run(&self, client: &Client, out: &mut Out) -> Result<ExitCode, Failure> {
        match &self.verb {
            FreezeVerb::List => list_freezes(client, out).await?,
            FreezeVerb::Now { env, length, reason } => {
                let request = EmergencyFreezeRequest {
                    environment: env.clone(),
                    seconds: length.as_secs(),
                    reason: reason.clone(),
                };
                let frozen = client.freeze_now(request).await?;
                let until = time(frozen.until_unix_ms);
                let json = json!({"revision": frozen.revision, "until": until});
                let described = describe_freeze(client, frozen.revision).await;
                out.show(&json, |out| {
                    out.line(format!("frozen until {until}"))?;
                    description::report(described.as_ref());
                    Ok(())
                })?;
            }
            FreezeVerb::Set { name, env, from, until, last, options } => {
                let from_unix_ms = from.unwrap_or_else(|| unix_ms(SystemTime::now()));
                let last = last.unwrap_or_default().as_millis() as u64;
                let until_unix_ms = until.unwrap_or(from_unix_ms.saturating_add(last));
                let edit = api::Edit::SetFreeze(api::SetFreeze {
                    name: name.clone(),
                    state: Some(api::FreezeState {
                        environment: env.clone(),
                        from_unix_ms,
                        until_unix_ms,
                        reason: options.reason().to_owned(),
                    }),
                });
                let set =
                    options.change_set(options.proposal_name().unwrap_or_default(), vec![edit]);
                let window = format!(", from {} until {}", time(from_unix_ms), time(until_unix_ms));
                submit_change(client, out, options.mode(), set, &window).await?;
            }
            FreezeVerb::Delete { name, options } => {
                let edit = api::Edit::RemoveFreeze(name.clone());
                submit_edits(client, out, options, vec![edit]).await?;
            }
        }
        Ok(ExitCode::SUCCESS)
    }
}

#[derive(Debug, Args)]
pub(super) struct Label {
    #[command(subcommand)]
    verb: LabelVerb,
}

#[derive(Debug, Subcommand)]
enum LabelVerb {
    /// List labels with their revisions
    List,
    /// Create a label for a revision, or move it, which needs the approvals of the environments whose services are pinned to it; the history since the oldest labelled revision is kept
    Set {
        /// Name of the label
        name: String,
        /// The revision; 0 is the current one
        #[arg(default_value_t = 0)]
        revision: i64,
        #[command(flatten)]
        options: ChangeOptions,
    },
    /// Delete a label; this needs the approvals of all environments, because services can be pinned to it
    Delete {
        /// Name of the label
        name: String,
        #[command(flatten)]
        options: ChangeOptions,
    },
}

impl Label {
    pub(super) async fn run(&self, client: &Client, out: &mut Out) -> Result<ExitCode, Failure> {
        match &self.verb {
            LabelVerb::List => {
                let all = client.config_labels(api::ListLabelsRequest {}).await?;
                let all = all.labels;
                let each =
                    all.iter().map(|label| json!({"name": label.name, "revision": label.revision}));
                let json = json!({"labels": each.collect::<Vec<_>>()});
                let lines: Vec<String> =
                    all.iter().map(|label| format!("{} {}", label.name, label.revision)).collect();
                let rows =
                    all.into_iter().map(|label| vec![label.name, label.revision.to_string()]);
                out.list(&json, lines, &["LABEL", "REVISION"], rows.collect())?;
            }
            LabelVerb::Set { name, revision, options } => {
                if name.parse::<i64>().is_ok() {
                    return Err(Failure::usage(format!(
                        "a label cannot be a number, because --at, --to and Spring read {name} as a revision"
                    ))
                    .hint(format!("add a prefix, as in `meridian label set build/{name}`")));
                }
                let edit =
                    api::Edit::SetLabel(api::SetLabel { name: name.clone(), revision: *revision });
                submit_edits(client, out, options, vec![edit]).await?;
            }
            LabelVerb::Delete { name, options } => {
                let edit = api::Edit::RemoveLabel(name.clone());
                submit_edits(client, out, options, vec![edit]).await?;
            }
        }
        Ok(ExitCode::SUCCESS)
    }
}
