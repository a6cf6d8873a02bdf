//! `meridian access can` and `whoami`: explain permissions.

use std::process::ExitCode;

use clap::Args;
use meridian_client::Client;
use meridian_client::access::{Can as Question, Effect, Subject, Verb};
use serde_json::{Value, json};

use super::grant::parse_verb;
use super::scope::{CheckedScopeArgs, parse_time};
use super::{parse_subject, show};
use crate::failure::Failure;
use crate::global_options::GlobalOptions;
use crate::out::Out;
use crate::terminal::time::rfc3339_ms;

/// Explains whether the caller, or the subject in `--as`, has a permission. The exit code is 0 if it does, otherwise 1.
#[derive(Debug, Args)]
pub(super) struct Can {
    /// The permission, for example list, read, write, delete, watch or policy.write
    #[arg(value_parser = parse_verb)]
    verb: Verb,
    #[command(flatten)]
    on: CheckedScopeArgs,
    /// Alias of `--as`.
    #[arg(long = "for", hide = true, value_parser = parse_subject, value_name = "WHO")]
    subject: Option<Subject>,
    /// Assume that the subject has a JWT with this group, as ISSUER|GROUP; can be repeated
    #[arg(long, value_name = "GROUP")]
    group: Vec<String>,
    /// Check the permission at this time, such as 2027-01-31T08:00:00Z, or after a duration from now, such as 2h
    #[arg(long, value_parser = parse_time, value_name = "WHEN")]
    at: Option<u64>,
    /// Check the permission for a caller from this address
    #[arg(long, value_name = "ADDRESS")]
    from: Option<String>,
}

impl Can {
    pub(super) async fn run(
        &self,
        global: &GlobalOptions,
        out: &mut Out,
    ) -> Result<ExitCode, Failure> {
        let acting_as = global.acting_as().map(parse_subject).transpose();
        let acting_as = acting_as.map_err(|why| Failure::usage(format!("--as: {why}")))?;
        let client = global.client_without_acting_as()?;
        let question = Question {
            subject: self.subject.clone().or(acting_as),
            groups: self.group.clone(),
            verb: self.verb,
            scope: self.on.scope(),
            at_unix_ms: self.at,
            from: self.from.clone(),
        };
        let explained = client.access_can(&question).await?;
        let json = {
            let grant = explained.grant.as_ref().map(|(role, grant)| {
                let mut object = show::grant_json(out, grant);
                if let Some(object) = object.as_object_mut() {
                    object.insert("role".into(), (**role).into());
                }
                object
            });
            let through = explained.through.as_ref().map(|(subject, held)| {
                json!({"subject": subject.to_string(), "assignment": show::assignment_json(out, held)})
            });
            json!({
                "allowed": explained.allowed,
                "enforced": explained.enforced,
                "why": explained.why,
                "grant": grant,
                "through": through,
            })
        };
        out.show(&json, |out| {
            out.line(out.colour(&explained.why, explained.allowed))?;
            if let Some((role, grant)) = &explained.grant {
                let effect = match grant.effect {
                    Effect::Allow => "allows",
                    Effect::Deny => "denies",
                };
                let when = show::conditions(&grant.conditions);
                out.line(format!(
                    "  grant {role}#{} {effect} {} on {}{}{when}",
                    grant.number,
                    grant.verbs.to_string().replace(',', ", "),
                    grant.scope,
                    if when.is_empty() { "" } else { ", " },
                ))?;
            }
            if let Some((subject, held)) = &explained.through {
                out.line(format!("  {subject} has {}", show::assignment(held)))?;
            }
            if !explained.enforced {
                out.line(
                    "  not enforced: authentication is disabled, so every caller has all permissions",
                )?;
            }
            Ok(())
        })?;
        Ok(if explained.allowed { ExitCode::SUCCESS } else { ExitCode::from(1) })
    }
}

/// `whoami`.
pub(super) async fn whoami(client: &Client, out: &mut Out) -> Result<(), Failure> {
    let me = client.access_whoami().await?;
    let roles: Vec<Value> = me
        .roles
        .iter()
        .map(|held| {
            json!({
                "subject": held.subject.to_string(),
                "assignment": show::assignment_json(out, &held.assignment),
            })
        })
        .collect();
    let json = json!({
        "tenant": me.tenant,
        "authenticated": me.authenticated,
        "actor": me.actor,
        "proof": me.proof,
        "groups": me.groups,
        "groups_omitted": me.groups_omitted,
        "roles": roles,
        "until": me.until_unix_ms.map(rfc3339_ms),
    });
    out.show(&json, |out| {
        if !me.authenticated {
            out.line(format!(
                "anonymous: authentication is disabled in tenant {}, and every caller has all permissions",
                me.tenant
            ))?;
            return Ok(());
        }
        out.line(format!("{} in tenant {}, by {}", me.actor, me.tenant, me.proof))?;
        for group in &me.groups {
            out.line(format!("  member of {group}"))?;
        }
        if me.groups_omitted {
 out.line(super::GROUPS_OMITTED)?;
 }
        for held in &me.roles {
            out.line(format!("  {} has {}", held.subject, show::assignment(&held.assignment)))?;
        }
        if let Some(until) = me.until_unix_ms {
            out.line(format!("  these permissions change at {}", rfc3339_ms(until)))?;
        }
        Ok(())
    })
}
