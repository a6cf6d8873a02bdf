//! `meridian env` and `meridian app`: manage environments and applications.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::process::ExitCode;

use clap::{Args, Subcommand};
use meridian_client::config::api;
use meridian_client::{Client, Kind};
use serde_json::json;

use crate::config::{ChangeMode, ChangeOptions, description, submit_edits};
use crate::failure::Failure;
use crate::out::Out;
use crate::terminal::confirmation::{can_ask, confirm_undoable};

#[derive(Debug, Args)]
pub(super) struct Env {
    #[command(subcommand)]
    verb: EnvVerb,
}

#[derive(Debug, Subcommand)]
enum EnvVerb {
    /// List environments
    List,
    /// Create an environment
    Create {
        /// Name of the environment
        name: String,
        #[command(flatten)]
        state: EnvironmentOptions,
        #[command(flatten)]
        options: ChangeOptions,
    },
    /// Change an environment; omitted options keep their value
    Change {
        /// Name of the environment
        name: String,
        #[command(flatten)]
        state: EnvironmentOptions,
        #[command(flatten)]
        options: ChangeOptions,
    },
    /// Delete an environment that is not in use
    Delete {
        /// Name of the environment
        name: String,
        #[command(flatten)]
        options: ChangeOptions,
    },
}

/// Properties of an environment.
#[derive(Debug, Args)]
struct EnvironmentOptions {
    /// The environment from which it inherits; an empty name is none
    #[arg(long, value_name = "NAME")]
    parent: Option<String>,
    /// A profile to include; can be repeated, and later profiles win. An empty name is none
    #[arg(long = "profile", value_name = "NAME")]
    profiles: Option<Vec<String>>,
    /// Number of approvals by other people that changes of its effective values need; 0 is no protection
    #[arg(long, value_name = "NUMBER")]
    approvals: Option<u32>,
    /// Description for people
    #[arg(long, value_name = "TEXT")]
    description: Option<String>,
    /// A kind of bypass that the environment refuses, so that such writes need its approvals; `none` accepts all again
    #[arg(long, value_name = "EXCEPTION", value_parser = ["secret-replacement", "none"])]
    refuse: Option<String>,
    /// The program whose `apply --reviewed-at` replaces its approvals: program:NAME, jwt:ISSUER|SUBJECT or group:ISSUER|NAME; or `none`
    #[arg(long, value_name = "PROGRAM")]
    accept_reviews_of: Option<String>,
}

/// The selected profiles, or the current ones if the option is omitted.
fn selected_profiles(selected: Option<&Vec<String>>, current: Vec<String>) -> Vec<String> {
    let Some(selected) = selected else {
        return current;
    };
    let selected = selected.iter().filter(|name| !name.is_empty());
    selected.cloned().collect()
}

impl EnvironmentOptions {
    /// The edits that set the properties; omitted options keep their current value.
    fn edits(&self, name: &str, current: api::ListedEnvironment) -> Vec<api::Edit> {
        let state = Some(self.merged_with(current.state.unwrap_or_default()));
        let base = Some(current.revision);
        let set = api::Edit::SetEnvironment(api::SetEnvironment { name: name.into(), state, base });
        if self.refuse.is_none() && self.accept_reviews_of.is_none() {
            return vec![set];
        }
        let named = |given: &String| Some(given.clone()).filter(|name| name != "none");
        let refused = self.refuse.as_ref().map(|given| named(given).into_iter().collect());
        let program = self.accept_reviews_of.as_ref().map(|given| named(given).unwrap_or_default());
        let exceptions = api::RefuseExceptions {
            environment: name.into(),
            exceptions: refused.unwrap_or(current.refused_exceptions),
            accepted_program: program.unwrap_or(current.accepted_program),
        };
        vec![set, api::Edit::RefuseExceptions(exceptions)]
    }

    fn merged_with(&self, current: api::EnvironmentState) -> api::EnvironmentState {
        api::EnvironmentState {
            parent: self.parent.clone().unwrap_or(current.parent),
            profiles: selected_profiles(self.profiles.as_ref(), current.profiles),
            approvals: self.approvals.unwrap_or(current.approvals),
            description: self.description.clone().unwrap_or(current.description),
        }
    }
}

/// The approvals that changes of an environment need: the most that it or an ancestor demands.
fn approvals(name: &str, all: &BTreeMap<String, api::EnvironmentState>) -> String {
    let lineage =
        std::iter::successors(all.get_key_value(name), |(_, it)| all.get_key_value(&it.parent));
    let strictest = lineage.take(all.len()).min_by_key(|(_, state)| Reverse(state.approvals));
    let Some((owner, state)) = strictest else { return String::new() };

    let origin = if owner == name { String::new() } else { format!(" (from {owner})") };
    match state.approvals {
        0 => String::new(),
        1 => format!("1 approval{origin}"),
        approvals => format!("{approvals} approvals{origin}"),
    }
}

impl Env {
    pub(super) async fn run(&self, client: &Client, out: &mut Out) -> Result<ExitCode, Failure> {
        match &self.verb {
            EnvVerb::List => {
                let all = client.config_environments(api::ListEnvironmentsRequest {}).await?;
                let rows = all.environments.into_iter().map(|environment| {
                    let state = environment.state.unwrap_or_default();
                    (
                        environment.name,
                        state,
                        environment.refused_exceptions,
                        environment.accepted_program,
                    )
                });
                let rows: Vec<_> = rows.collect();
                let each = rows.iter().map(|(name, state, refused, program)| {
                    json!({"name": name, "parent": state.parent, "profiles": state.profiles,
                        "approvals": state.approvals, "description": state.description, "refuses": refused,
                        "accepts_reviews_of": program})
                });
                let json = json!({"environments": each.collect::<Vec<_>>()});
                let lines: Vec<String> = rows.iter().map(|(name, ..)| name.clone()).collect();
                let states =
                    rows.iter().map(|(name, state, ..)| (name.clone(), state.clone())).collect();
                let rows = rows.into_iter().map(|(name, state, refused, program)| {
                    let mut protection = approvals(&name, &states);
                    if !program.is_empty() {
                        protection += &format!(" or a review by {program}");
                    }
                    for exception in refused {
                        protection += &format!(" (refuses {exception})");
                    }
                    let profiles = state.profiles.join(", ");
                    vec![name, state.parent, profiles, protection, state.description]
                });
                let header = ["ENVIRONMENT", "PARENT", "PROFILES", "PROTECTED", "DESCRIPTION"];
                out.list(&json, lines, &header, rows.collect())?;
            }
            EnvVerb::Create { name, state, options } => {
                // Base revision 0: the name must not exist yet.
                let edits = state.edits(name, api::ListedEnvironment::default());
                submit_edits(client, out, options, edits).await?;
            }
            EnvVerb::Change { name, state, options } => {
                let all = client.config_environments(api::ListEnvironmentsRequest {}).await?;
                let found =
                    all.environments.into_iter().find(|environment| environment.name == *name);
                let found = found.ok_or_else(|| {
                    Failure::not_found(format!("environment {name:?} does not exist"))
                        .hint("see `meridian env list`")
                })?;
                let edits = state.edits(name, found);
                submit_edits(client, out, options, edits).await?;
            }
            EnvVerb::Delete { name, options } => {
                let edit = api::Edit::RemoveEnvironment(name.clone());
                submit_edits(client, out, options, vec![edit]).await?;
            }
        }
        Ok(ExitCode::SUCCESS)
    }
}

#[derive(Debug, Args)]
pub(super) struct App {
    #[command(subcommand)]
    verb: AppVerb,
}

#[derive(Debug, Subcommand)]
enum AppVerb {
    /// List applications
    List,
    /// Create an application
    Create {
        /// Name of the application
        name: String,
        #[command(flatten)]
        state: ApplicationOptions,
        #[command(flatten)]
        options: ChangeOptions,
    },
    /// Change an application; omitted options keep their value
    Change {
        /// Name of the application
        name: String,
        #[command(flatten)]
        state: ApplicationOptions,
        #[command(flatten)]
        options: ChangeOptions,
    },
    /// Delete an application with its documents
    Delete {
        /// Name of the application
        name: String,
        /// Do not ask on a terminal
        #[arg(long, short)]
        yes: bool,
        #[command(flatten)]
        options: ChangeOptions,
    },
}

/// Properties of an application.
#[derive(Debug, Args)]
struct ApplicationOptions {
    /// A profile to include; can be repeated, and later profiles win. An empty name is none
    #[arg(long = "profile", value_name = "NAME")]
    profiles: Option<Vec<String>>,
    /// Description for people
    #[arg(long, value_name = "TEXT")]
    description: Option<String>,
}

impl ApplicationOptions {
    /// The edit that sets the properties; omitted options keep their current value.
    fn edit(&self, name: &str, current: api::ApplicationState, base: i64) -> api::Edit {
        api::Edit::SetApplication(api::SetApplication {
            name: name.into(),
            state: Some(api::ApplicationState {
                profiles: selected_profiles(self.profiles.as_ref(), current.profiles),
                description: self.description.clone().unwrap_or(current.description),
            }),
            base: Some(base),
        })
    }
}

async fn applications(client: &Client) -> Result<Vec<api::ListedApplication>, Failure> {
    let all = api::ListApplicationsRequest {};
    Ok(client.config_applications(all).await?.applications)
}

/// Asks unless the application is known to be empty.
async fn confirm_deletion(client: &Client, name: &str, set: api::ChangeSet) -> Result<(), Failure> {
    let change = Some(api::Planned::Set(set));
    match client.change_plan(api::PlanChangeRequest { change }).await {
        Ok(plan) if plan.items.len() <= 1 && plan.effects_hidden == 0 => return Ok(()),
        Ok(plan) => description::report_planned(plan.description.as_ref()),
        Err(error) if *error.kind() == Kind::Denied => {}
        Err(error) => return Err(error.into()),
    }
    confirm_undoable(&format!("This deletes the application {name} with its documents and flags"))
}

impl App {
    pub(super) async fn run(&self, client: &Client, out: &mut Out) -> Result<ExitCode, Failure> {
        match &self.verb {
            AppVerb::List => {
                let rows = applications(client).await?.into_iter();
                let rows = rows
                    .map(|application| (application.name, application.state.unwrap_or_default()));
                let all: Vec<_> = rows.collect();
                let each = all.iter().map(|(name, state)| {
                    json!({"name": name, "profiles": state.profiles, "description": state.description})
                });
                let json = json!({"applications": each.collect::<Vec<_>>()});
                let lines: Vec<String> = all.iter().map(|(name, _)| name.clone()).collect();
                let rows = all
                    .into_iter()
                    .map(|(name, state)| vec![name, state.profiles.join(", "), state.description]);
                let header = ["APPLICATION", "PROFILES", "DESCRIPTION"];
                out.list(&json, lines, &header, rows.collect())?;
            }
            AppVerb::Create { name, state, options } => {
                // Base revision 0: the name must not exist yet.
                let edit = state.edit(name, api::ApplicationState::default(), 0);
                submit_edits(client, out, options, vec![edit]).await?;
            }
            AppVerb::Change { name, state, options } => {
                let mut all = applications(client).await?.into_iter();
                let found = all.find(|application| application.name == *name).ok_or_else(|| {
                    Failure::not_found(format!("application {name:?} does not exist"))
                        .hint("see `meridian app list`")
                })?;
                let edit = state.edit(name, found.state.unwrap_or_default(), found.revision);
                submit_edits(client, out, options, vec![edit]).await?;
            }
            AppVerb::Delete { name, yes, options } => {
                let edit = api::Edit::RemoveApplication(name.clone());
                if !yes && can_ask() && matches!(options.mode(), ChangeMode::Commit) {
                    confirm_deletion(client, name, options.change_set_of(vec![edit.clone()]))
                        .await?;
                }
                submit_edits(client, out, options, vec![edit]).await?;
            }
        }
        Ok(ExitCode::SUCCESS)
    }
}
