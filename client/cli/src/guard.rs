//! The options with which commands for secrets, rotations, forecasts and experiments pass approvals and freeze windows.

use clap::Args;
use meridian_client::config::api;
use meridian_client::{Client, GuardOptions};
use meridian_domain::level;
use serde_json::json;

use crate::config::description;
use crate::connection::older_members;
use crate::failure::Failure;
use crate::out::Out;

#[derive(Clone, Debug, Default, Args)]
pub(crate) struct DirectOptions {
    /// Reason; recorded on the audit trail, and in the history if a protected environment changes
    #[arg(long, short = 'm', value_name = "TEXT", default_value = "", hide_default_value = true)]
    reason: String,
    /// Ticket; recorded like the reason
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    ticket: String,
    /// Bypass approvals and freeze windows; requires --reason and is recorded
    #[arg(long)]
    break_glass: bool,
    /// Create a change that waits for approval instead; without a name, one is generated
    #[arg(long, value_name = "CHANGE", num_args = 0..=1, require_equals = true)]
    #[arg(default_missing_value = "", value_parser = change_name)]
    propose: Option<ChangeName>,
}

#[derive(Clone, Debug)]
struct ChangeName {
    id: String,
    is_generated: bool,
}

fn change_name(given: &str) -> Result<ChangeName, String> {
    let id = match given {
        "" => format!("c-{:012x}", rand::random::<u64>() >> 16),
        name => name.to_owned(),
    };
    Ok(ChangeName { id, is_generated: given.is_empty() })
}

impl DirectOptions {
    /// The client for the write, unless a member would ignore one of the options.
    pub(crate) async fn client(&self, client: &Client) -> Result<Client, Failure> {
        let given = [
            ("--propose", self.propose.is_some()),
            ("--break-glass", self.break_glass),
            ("--reason", !self.reason.is_empty()),
            ("--ticket", !self.ticket.is_empty()),
        ];
        if let Some((option, _)) = given.iter().find(|(_, is_given)| *is_given) {
            older_members::require::<{ level::GUARD_RECORDS }>(client, option).await?;
        }
        let mut options = GuardOptions::default();
        options.reason.clone_from(&self.reason);
        options.ticket.clone_from(&self.ticket);
        options.propose = self.propose.as_ref().map(|name| name.id.clone());
        options.break_glass = self.break_glass;
        Ok(client.with_guard(options))
    }

    /// Whether the write only becomes a waiting change.
    pub(crate) fn proposes(&self) -> bool {
        self.propose.is_some()
    }

    /// Whether `--propose` was given without a name.
    pub(crate) fn proposes_unnamed(&self) -> bool {
        self.propose.as_ref().is_some_and(|name| name.is_generated)
    }

    pub(crate) fn without_proposal(&self) -> Self {
        Self { propose: None, ..self.clone() }
    }

    /// Names the waiting change, if the write has become one. Returns whether it has.
    pub(crate) async fn show_proposal(
        &self,
        client: &Client,
        out: &mut Out,
    ) -> Result<bool, Failure> {
        let Some(ChangeName { id, .. }) = &self.propose else { return Ok(false) };
        let change = Some(api::Planned::Waiting(id.clone()));
        // The author may not be allowed to read it.
        let planned = client.change_plan(api::PlanChangeRequest { change }).await;
        let planned = match planned {
            Err(error) if matches!(error.kind(), meridian_client::Kind::Denied) => None,
            planned => Some(planned?),
        };
        let json = json!({"id": id, "hash": planned.as_ref().map(|planned| &planned.hash)});
        let text = format!("change {id} is waiting; `meridian change plan {id}` shows its effect");
        out.show(&json, |out| {
            out.line(text)?;
            description::report_planned(planned.and_then(|it| it.description).as_ref());
            Ok(())
        })?;
        Ok(true)
    }
}
