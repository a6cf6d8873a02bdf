//! `meridian access user`: manages users.

use clap::{Args, Subcommand};
use meridian_client::Client;
use meridian_client::access::AccessChange;
use meridian_domain::shell;
use serde_json::{Value, json};

use super::{report_change, show};
use crate::failure::Failure;
use crate::out::{Out, plain};
use crate::password;

#[derive(Debug, Args)]
pub(super) struct User {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// List users
    List,
    /// Create a user; the password is read from standard input
    Create {
        /// Name of the user
        name: String,
        /// Create the user without a password, for certificates with this common name
        #[arg(long)]
        no_password: bool,
    },
    /// Delete a user
    Delete {
        /// Name of the user
        name: String,
    },
    /// Disable a user; its sessions and watches end within a second
    Disable {
        /// Name of the user
        name: String,
    },
    /// Enable a disabled user
    Enable {
        /// Name of the user
        name: String,
    },
    /// Set the password of another user, read from standard input
    SetPassword {
        /// Name of the user
        name: String,
        /// Remove the password, so that nobody can log in with one
        #[arg(long)]
        none: bool,
    },
    /// Change your own password; the old and the new one are read from standard input, one per line
    ChangePassword,
}

impl User {
    /// The change that the command makes, if it affects permissions.
    pub(super) fn change(&self) -> Option<AccessChange> {
        let disable =
            |name: &str, disabled| AccessChange::UserDisable { name: name.into(), disabled };
        match &self.verb {
            Verb::Delete { name } => Some(AccessChange::UserDelete { name: name.as_str().into() }),
            Verb::Disable { name } => Some(disable(name, true)),
            Verb::Enable { name } => Some(disable(name, false)),
            Verb::List | Verb::Create { .. } | Verb::SetPassword { .. } | Verb::ChangePassword => {
                None
            }
        }
    }

    pub(super) async fn run(&self, client: &Client, out: &mut Out) -> Result<(), Failure> {
        match &self.verb {
            Verb::List => list(client, out).await,
            Verb::Create { name, no_password } => {
                let password =
                    if *no_password { None } else { Some(password::prompt_new("the password")?) };
                let revision = client.access_user_create(name, password.as_deref()).await?;
                let message = format!(
                    "user {name} created; give it a role with `meridian access bind add {} ROLE`",
                    shell::quote(name)
                );
                report_change(out, revision, message)
            }
            Verb::Delete { name } => {
                let revision = client.access_user_delete(name).await?;
                report_change(
                    out,
                    revision,
                    format!("user {name} deleted; their API tokens have ended"),
                )
            }
            Verb::Disable { name } => {
                let revision = client.access_user_disable(name, true).await?;
                report_change(
                    out,
                    revision,
                    format!("user {name} disabled; their API tokens are not accepted meanwhile"),
                )
            }
            Verb::Enable { name } => {
                let revision = client.access_user_disable(name, false).await?;
                report_change(out, revision, format!("user {name} enabled"))
            }
            Verb::SetPassword { name, none } => {
                let password =
                    if *none { None } else { Some(password::prompt_new("the password")?) };
                let revision = client.access_password_set(name, password.as_deref()).await?;
                report_change(out, revision, format!("password of user {name} set"))
            }
            Verb::ChangePassword => {
                let old = password::prompt("the old password")?;
                let new = password::prompt_new("the new password")?;
                let revision = client.access_password_change(&old, &new).await?;
                report_change(out, revision, "password changed; log in again")
            }
        }
    }
}

async fn list(client: &Client, out: &mut Out) -> Result<(), Failure> {
    let users = client.access_users().await?;
    let mut rows = vec![];
    for user in &users {
        let roles: Vec<Value> =
            user.roles.iter().map(|held| show::assignment_json(out, held)).collect();
        rows.push(json!({
            "name": user.name, "has_password": user.has_password,
            "disabled": user.disabled, "roles": roles,
        }));
    }
    let json = json!({"users": rows});
    let lines = users.iter().map(|user| plain(&user.name));
    let rows = users.iter().map(|user| {
        let state = match (user.disabled, user.has_password) {
            (true, _) => "disabled",
            (false, true) => "password",
            (false, false) => "no password",
        };
        vec![plain(&user.name), state.to_owned(), show::assignments(&user.roles)]
    });
    let rows = rows.collect();
    out.list(&json, lines, &["USER", "STATE", "ROLES"], rows)
}
