//! `meridian flag`: feature flags.
//!
//! The definitions are ordinary configuration, so these commands evaluate the effective document and change values of it.
//! Everything else (history, approval, rollback) is done with the commands for configuration.

mod confirm;
mod definition;
mod divide;
mod edit;
mod exchange;
mod key_file;
mod list;
mod query;
mod rule;
mod segment;
mod show;
mod usage;

use std::process::ExitCode;
use std::time::Duration;

use clap::{Args, Subcommand};
use meridian_client::Client;
use meridian_client::config::api;
use serde_json::json;

use self::confirm::confirm;
use self::definition::{Create, Set};
use self::edit::{FlagPath, escaped};
use self::exchange::{Check, Convert, Import};
use self::list::List;
use self::query::{FlagQuery, read};
use self::rule::{Rollout, RuleCommand};
use self::segment::SegmentCommand;
use self::usage::UsageByFlag;
use crate::arguments::flag_name::FlagName;
use crate::config::transfer::{NamedFlag, Operation};
use crate::config::{ChangeOptions, LayerOptions, Target, submit_edits};
use crate::failure::Failure;
use crate::out::Out;

#[derive(Debug, Args)]
pub(super) struct Flag {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Args)]
struct Switch {
    #[command(flatten)]
    name: FlagName,
    #[command(flatten)]
    layer: LayerOptions,
    /// For all environments, including those that enable the flag themselves
    #[arg(long, conflicts_with = "place")]
    everywhere: bool,
    /// Wait until all members and all instances that report use the change, for at most this time
    #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration)]
    #[arg(conflicts_with_all = ["dry_run", "propose", "apply_when_approved", "not_before"])]
    wait: Option<Duration>,
    #[command(flatten)]
    options: ChangeOptions,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// List flags, with their switch and what users get
    List(List),
    /// Create a flag; by default with the variants on and off, of which everybody gets off
    Create(Create),
    /// Change variants, individual users, requirements or the description of a flag
    Set(Set),
    /// Add, change or remove a rule of a flag
    Rule(RuleCommand),
    /// Give a variant to a share of the users, now or in steps
    Rollout(Rollout),
    /// Remove a flag from all layers, or from one
    Remove(FlagPath),
    /// Copy a flag to another name, environment or application
    Copy(NamedFlag),
    /// Rename a flag, with the conditions on it; users keep their variants
    Rename(NamedFlag),
    /// Manage segments with up to five million keys, and check who is in a segment
    #[command(subcommand)]
    Segment(SegmentCommand),
    /// Evaluate a flag, now or as in the past
    Evaluate {
        #[command(flatten)]
        query: FlagQuery,
    },
    /// Evaluate a flag and show which rule decided
    Explain {
        #[command(flatten)]
        query: FlagQuery,
    },
    /// Enable a flag: its rules apply again. To give users the variant `on`, use `rollout` or `rule`
    On(Switch),
    /// Turn a flag off with its kill switch: all users get the variant `off`, or the default in the service's code
    Off(Switch),
    /// Show how often each variant was returned, and when a flag was evaluated last
    Usage {
        /// The application, or one flag as APPLICATION/FLAG
        application: String,
        /// Only this flag
        flag: Option<String>,
        /// The environment
        #[arg(long, short, value_name = "NAME", default_value = "")]
        env: String,
    },
    /// Check definitions in a file, without a cluster
    Check(Check),
    /// Print the JSON Schema of definitions, with which editors complete and check them
    Schema,
    /// Print the flags of an application as definitions of flagd, for clients that evaluate them
    Export {
        /// The application
        application: String,
        #[command(flatten)]
        target: Target,
    },
    /// Convert definitions of flagd, Unleash, LaunchDarkly or GrowthBook and print them, without a cluster
    Convert(Convert),
    /// Add the flags of flagd, Unleash, LaunchDarkly or GrowthBook to an application
    Import(Import),
}

impl Flag {
    /// Whether the command does not use a cluster.
    pub(super) fn is_offline(&self) -> bool {
        matches!(self.verb, Verb::Check(_) | Verb::Convert(_) | Verb::Schema)
    }

    pub(super) fn run_offline(&self, out: &mut Out) -> Result<ExitCode, Failure> {
        match &self.verb {
            Verb::Check(check) => return check.run(out),
            Verb::Convert(convert) => convert.run(out)?,
            Verb::Schema => out.raw(meridian_domain::flags::SCHEMA.as_bytes())?,
            _ => {}
        }
        Ok(ExitCode::SUCCESS)
    }

    /// Brings the names in the arguments into one form.
    fn split_names(&mut self) -> Result<(), Failure> {
        match &mut self.verb {
            Verb::Create(Create { path, .. })
            | Verb::Set(Set { path, .. })
            | Verb::Remove(path) => path.name.split(None),
            Verb::Rule(rule) => rule.split_name(),
            Verb::Segment(command) => command.split_name(),
            Verb::Rollout(rollout) => rollout.split_name(),
            Verb::Copy(flag) | Verb::Rename(flag) => flag.split_names(),
            Verb::Evaluate { query } | Verb::Explain { query } => query.name.split(None),
            Verb::On(switch) | Verb::Off(switch) => switch.name.split(None),
            _ => Ok(()),
        }
    }

    pub(super) async fn run(mut self, client: &Client, out: &mut Out) -> Result<ExitCode, Failure> {
        self.split_names()?;
        match &self.verb {
            Verb::List(list) => list.run(client, out).await?,
            Verb::Create(create) => create.run(client, out).await?,
            Verb::Set(set) => set.run(client, out).await?,
            Verb::Rule(rule) => rule.run(client, out).await?,
            Verb::Rollout(rollout) => rollout.run(client, out).await?,
            Verb::Remove(path) => path.remove(client, out).await?,
            Verb::Copy(flag) => flag.run(client, out, Operation::Copy).await?,
            Verb::Rename(flag) => flag.run(client, out, Operation::Rename).await?,
            Verb::Segment(command) => command.run(client, out).await?,
            Verb::Evaluate { query } => show::value(out, &query.explain(client).await?)?,
            Verb::Explain { query } => {
                let explained = query.explain(client).await?;
                show::explanation(out, &explained, &query.pending(client).await?)?;
            }
            Verb::On(switch) => switch.set(client, out, true).await?,
            Verb::Off(switch) => switch.set(client, out, false).await?,
            Verb::Usage { application, flag, env } => {
                let (application, flag) = match application.split_once('/') {
                    Some((application, name)) if flag.is_none() => (application, Some(name)),
                    _ => (application.as_str(), flag.as_deref()),
                };
                UsageByFlag::read(client, application, env).await?.print(out, flag)?;

                // Otherwise a flag that is only used in production would seem to be unused.
                if env.is_empty() {
                    out.aside(
                        "this counts only programs without an environment; --env NAME shows the others",
                    )?;
                }
            }
            Verb::Export { application, target } => {
                exchange::export(out, &read(client, application, target, None).await?)?;
            }
            Verb::Import(import) => import.run(client, out).await?,
            Verb::Check(_) | Verb::Convert(_) | Verb::Schema => return self.run_offline(out),
        }
        Ok(ExitCode::SUCCESS)
    }
}

impl Switch {
    /// Writes only the switch, so that a flag can be disabled whatever state the definitions are in.
    async fn set(&self, client: &Client, out: &mut Out, enabled: bool) -> Result<(), Failure> {
        let client = &client.urgent();
        let path = FlagPath {
            name: self.name.clone(),
            layer: self.layer.clone(),
            options: self.options.clone(),
        };
        let switch = api::FlagSwitch { on: enabled, everywhere: self.everywhere, pin: true };
        let edits = match path.edits(client, api::FlagOperation::Switch(switch), None).await {
            Ok(edits) => edits,
            Err(error) if error.missing() == Some("flag") => {
                return Err(path.missing(client).await);
            }
            // The switch must also work for a caller who may not read the flags, for all applications, and with members of an
            // earlier version.
            Err(_) => {
                let (field, value) =
                    if self.everywhere { ("killed", !enabled) } else { ("enabled", enabled) };
                vec![api::Edit::SetPath(api::SetPath {
                    layer: Some(self.layer.wire(&path.document())),
                    path: format!("/flags/{}/{field}", escaped(&self.name.flag)),
                    value: json!(value).to_string(),
                })]
            }
        };
        let submitted = submit_edits(client, out, &self.options, edits).await;
        // The switch of a misspelt flag is an incomplete definition.
        if submitted.as_ref().is_err_and(|it| it.error_code() == Some("CONFIG_INVALID"))
            && path.is_unknown(client).await
        {
            return Err(path.missing(client).await);
        }
        submitted.map_err(Failure::of_repeatable_change)?;
        match self.wait {
            Some(wait) => confirm(client, &self.name.application, wait).await,
            None => Ok(()),
        }
    }
}
