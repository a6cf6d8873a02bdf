//! `meridian access bind`: assigns roles to subjects.

use clap::{Args, Subcommand};
use meridian_client::Client;
use meridian_client::access::{AccessChange, Assignment, Subject};
use serde_json::{Value, json};

use super::scope::{ScopeArgs, WindowArgs};
use super::{SUBJECT_HELP, parse_subject, report_change, report_with_hints, show};
use crate::failure::Failure;
use crate::out::{Out, plain};

#[derive(Debug, Args)]
pub(super) struct Bind {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// List subjects with their roles
    List,
    /// Assign a role to a subject
    Add {
        #[arg(help = SUBJECT_HELP, value_parser = parse_subject)]
        subject: Subject,
        /// The role
        role: String,
        #[command(flatten)]
        scope: ScopeArgs,
        #[command(flatten)]
        window: WindowArgs,
    },
    /// Remove a role from a subject: on one scope, or without a scope all its assignments
    Remove {
        #[arg(help = SUBJECT_HELP, value_parser = parse_subject)]
        subject: Subject,
        /// The role
        role: String,
        #[command(flatten)]
        scope: ScopeArgs,
    },
}

fn assignment(role: &str, scope: &ScopeArgs, window: &WindowArgs) -> Assignment {
    Assignment {
        role: role.into(),
        scope: scope.scope().unwrap_or_default(),
        window: window.window(),
    }
}

impl Bind {
    /// The change that the command makes.
    pub(super) fn change(&self) -> Option<AccessChange> {
        Some(match &self.verb {
            Verb::List => return None,
            Verb::Add { subject, role, scope, window } => AccessChange::Assign {
                subject: subject.clone(),
                assignment: assignment(role, scope, window),
            },
            Verb::Remove { subject, role, scope } => AccessChange::Unassign {
                subject: subject.clone(),
                role: role.as_str().into(),
                scope: scope.scope(),
            },
        })
    }

    pub(super) async fn run(&self, client: &Client, out: &mut Out) -> Result<(), Failure> {
        match &self.verb {
            Verb::List => list(client, out).await,
            Verb::Add { subject, role, scope, window } => {
                let assignment = assignment(role, scope, window);
                let changed = client.access_bind_with_hints(subject, &assignment).await?;
                let message = format!("{subject} has {}", show::assignment(&assignment));
                report_with_hints(out, &changed, message)
            }
            Verb::Remove { subject, role, scope } => {
                let scope = scope.scope();
                let revision = client.access_unbind(subject, role, scope.as_ref()).await?;
                report_change(out, revision, format!("role {role} removed from {subject}"))
            }
        }
    }
}

/// Lists all subjects. Users and tokens contain their roles; those of other subjects are bindings.
async fn list(client: &Client, out: &mut Out) -> Result<(), Failure> {
    let users = client.access_users().await?.into_iter();
    let mut all: Vec<(Subject, Vec<Assignment>)> =
        users.map(|user| (Subject::User(user.name), user.roles)).collect();
    let bindings = client.access_bindings().await?.into_iter();
    all.extend(bindings.map(|binding| (binding.subject, binding.roles)));
    let tokens = client.access_tokens().await?.into_iter();
    all.extend(tokens.map(|token| (Subject::Token(token.id), token.roles)));
    all.retain(|(_, roles)| !roles.is_empty());
    let row = |(subject, roles): &(Subject, Vec<Assignment>)| {
        let roles: Vec<Value> = roles.iter().map(|held| show::assignment_json(out, held)).collect();
        json!({"subject": subject.to_string(), "roles": roles})
    };
    let rows: Vec<Value> = all.iter().map(row).collect();
    let json = json!({"bindings": rows});
    out.show(&json, |out| {
        if out.is_simple() {
            for (subject, roles) in &all {
                for held in roles {
                    out.line(plain(&format!("{subject} {}", show::assignment(held))))?;
                }
            }
            return Ok(());
        }
        let row = |(subject, roles): &(Subject, Vec<Assignment>)| {
            vec![subject.to_string(), show::assignments(roles)]
        };
        Ok(out.table(&["SUBJECT", "ROLES"], all.iter().map(row).collect())?)
    })
}
