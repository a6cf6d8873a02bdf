//! `meridian access explain-token`: what the tenant makes of a JWT.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;
use meridian_client::Client;
use serde_json::{Value, json};

use super::show;
use crate::failure::Failure;
use crate::out::{Out, plain};
use crate::password::read_file_of;
use crate::terminal::time::rfc3339_ms;

#[derive(Debug, Args)]
pub(super) struct ExplainToken {
    /// File with the JWT; - is standard input
    #[arg(value_name = "FILE", default_value = "-")]
    file: PathBuf,
}

impl ExplainToken {
    pub(super) async fn run(&self, client: &Client, out: &mut Out) -> Result<ExitCode, Failure> {
        let found = client.access_explain_token(&read_file_of("JWT", &self.file)?).await?;
        if let Some(why) = &found.rejection {
            out.done(&json!({"accepted": false, "why": why}), plain(&format!("rejected: {why}")))?;
            return Ok(ExitCode::from(1));
        }
        let roles = found.roles.iter().map(|held| {
            json!({"subject": held.subject.to_string(), "assignment": show::assignment_json(out, &held.assignment)})
        });
        let until = rfc3339_ms(found.until_unix_ms);
        let json = json!({
            "accepted": true,
            "actor": found.actor,
            "name": found.display_name,
            "groups": found.groups,
            "groups_omitted": found.groups_omitted,
            "roles": roles.collect::<Vec<Value>>(),
            "until": until,
        });
        out.show(&json, |out| {
            out.line(plain(&format!("accepted as {} until {until}", found.actor)))?;
            for group in &found.groups {
                out.line(plain(&format!("  member of {group}")))?;
            }
            if found.groups_omitted {
                out.line(super::GROUPS_OMITTED)?;
            }
            for held in &found.roles {
                out.line(plain(&format!("  {} has {}", held.subject, show::assignment(&held.assignment))))?;
            }
            if found.roles.is_empty() {
                out.line("  no roles: give it or one of its groups a role with `meridian access bind add`")?;
            }
            Ok(())
        })?;
        Ok(ExitCode::SUCCESS)
    }
}
