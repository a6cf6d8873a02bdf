//! `meridian access role`: manages roles.

use clap::{Args, Subcommand};
use meridian_client::Client;
use meridian_client::access::{AccessChange, AccessRole, Effect, GrantSpec};
use meridian_domain::access::builtin;
use meridian_domain::access::user::ROOT;
use meridian_domain::shell;
use serde_json::{Value, json};

use super::{report_change, report_with_hints, show};
use crate::failure::Failure;
use crate::out::{Out, plain};

#[derive(Debug, Args)]
pub(super) struct Role {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// List roles, the built-in ones first
    List,
    /// Show a role with its grants
    Show {
        /// Name of the role
        name: String,
    },
    /// Create a role, or set its parent roles; existing grants stay
    Put {
        /// Name of the role
        name: String,
        /// A parent role whose grants are inherited; can be repeated. The list replaces the previous parents
        #[arg(long, value_name = "ROLE")]
        parent: Vec<String>,
    },
    /// Delete a role and all its assignments
    Delete {
        /// Name of the role
        name: String,
    },
}

impl Role {
    /// The change that the command makes.
    pub(super) async fn change(&self, client: &Client) -> Result<Option<AccessChange>, Failure> {
        Ok(match &self.verb {
            Verb::List | Verb::Show { .. } => None,
            Verb::Put { name, parent } => Some(AccessChange::RolePut {
                name: name.as_str().into(),
                parents: parent.iter().map(|name| name.as_str().into()).collect(),
                grants: existing_grants(client, name).await?,
            }),
            Verb::Delete { name } => Some(AccessChange::RoleDelete { name: name.as_str().into() }),
        })
    }

    pub(super) async fn run(&self, client: &Client, out: &mut Out) -> Result<(), Failure> {
        match &self.verb {
            Verb::List => list(out, &with_root(client.access_roles().await?)),
            Verb::Show { name } => match client.access_role(name).await {
                Err(error) if name == ROOT && error.code() == Some("ROLE_NOT_FOUND") => {
                    with_root(vec![]).iter().try_for_each(|root| show_one(out, root))
                }
                found => show_one(out, &found?),
            },
            Verb::Put { name, parent } => {
                let parents: Vec<Box<str>> =
                    parent.iter().map(|name| name.as_str().into()).collect();
                let grants = existing_grants(client, name).await?;
                report_with_hints(
                    out,
                    &client.access_role_put_with_hints(name, &parents, &grants).await?,
                    format!(
                        "role {name} saved; add permissions with `meridian access grant add {} ...`",
                        shell::quote(name)
                    ),
                )
            }
            Verb::Delete { name } => {
                let revision = client.access_role_delete(name).await?;
                report_change(out, revision, format!("role {name} deleted"))
            }
        }
    }
}

/// Adds the role `root`, which always exists. Members return it only after it was added, as in etcd.
fn with_root(mut roles: Vec<AccessRole>) -> Vec<AccessRole> {
    if !roles.iter().any(|known| *known.role.name == *ROOT) {
        let shipped =
            Some("everything in its tenant except audit and the bypass of approvals".into());
        roles.splice(0..0, builtin::role(ROOT).map(|role| AccessRole { role, shipped }));
    }
    roles
}

/// The grants of a role; none if it does not exist.
async fn existing_grants(client: &Client, name: &str) -> Result<Vec<GrantSpec>, Failure> {
    match client.access_role(name).await {
        Ok(existing) => {
            let grants = existing.role.grants.into_iter();
            Ok(grants.map(GrantSpec::from).collect())
        }
        Err(error) if error.code() == Some("ROLE_NOT_FOUND") => Ok(vec![]),
        Err(error) => Err(error.into()),
    }
}

/// A role as a JSON object.
pub(super) fn to_json(out: &Out, role_state: &AccessRole) -> Value {
    let role = &role_state.role;
    let grants: Vec<Value> = role.grants.iter().map(|grant| show::grant_json(out, grant)).collect();
    let mut object = json!({
        "name": role.name,
        "parents": role.parents,
        "grants": grants,
    });
    if let (Some(meaning), Some(object)) = (&role_state.shipped, object.as_object_mut()) {
        object.insert("shipped".into(), true.into());
        object.insert("meaning".into(), meaning.as_str().into());
    }
    object
}

fn list(out: &mut Out, roles: &[AccessRole]) -> Result<(), Failure> {
    let json = {
        let roles: Vec<Value> = roles.iter().map(|role| to_json(out, role)).collect();
        json!({"roles": roles})
    };
    let lines = roles.iter().map(|role_state| plain(&role_state.role.name));
    let rows = roles.iter().map(|role_state| {
        let grants = role_state.role.grants.len();
        let meaning = match &role_state.shipped {
            Some(meaning) => meaning.clone(),
            None if grants == 1 => "1 grant".into(),
            None => format!("{grants} grants"),
        };
        vec![role_state.role.name.to_string(), role_state.role.parents.join(", "), meaning]
    });
    let rows = rows.collect();
    out.list(&json, lines, &["ROLE", "PARENTS", "DESCRIPTION"], rows)
}

fn show_one(out: &mut Out, role_state: &AccessRole) -> Result<(), Failure> {
    let role = &role_state.role;
    let json = to_json(out, role_state);
    out.show(&json, |out| {
        if let Some(meaning) = &role_state.shipped {
            out.line(format!("{}: {meaning}", role.name))?;
        }
        if !role.parents.is_empty() {
            out.line(format!("inherits from {}", role.parents.join(", ")))?;
        }
        let rows = role.grants.iter().map(|grant| {
            vec![
                format!("{}#{}", role.name, grant.number),
                if grant.effect == Effect::Allow { "allow" } else { "deny" }.to_owned(),
                grant.verbs.to_string().replace(',', ", "),
                grant.scope.to_string(),
                show::conditions(&grant.conditions),
            ]
        });
        let rows = rows.collect();
        Ok(out.table(&["GRANT", "EFFECT", "VERBS", "SCOPE", "CONDITIONS"], rows)?)
    })
}
