//! The changes that have reached environments with scope tags, without their values.

use clap::Args;
use meridian_client::Client;
use meridian_client::compliance::api;
use serde_json::{Value, json};

use super::Period;
use super::run::reference_json;
use crate::config::time;
use crate::failure::Failure;
use crate::out::Out;
use crate::terminal::time::rfc3339_ms;

const HEADER: [&str; 8] =
    ["TIME", "CHANGE", "REACHED", "AUTHOR", "APPROVERS", "TICKET", "EXCEPTION", "EDITED"];

/// The response always has the changes. This control needs no further work.
const CONTROL: &str = "C47";

#[derive(Debug, Args)]
pub(super) struct Changes {
    /// Only this change, with all details
    change: Option<String>,
    /// Only the environments of this standard: sox, gdpr, pci-dss, soc2 or iso27001
    #[arg(long, default_value = "", hide_default_value = true)]
    standard: String,
    #[command(flatten)]
    period: Period,
}

impl Changes {
    pub(super) async fn run(&self, client: &Client, out: &mut Out) -> Result<(), Failure> {
        let (standard, controls) = (self.standard.clone(), vec![CONTROL.into()]);
        self.period.require_members(client).await?;
        let request = api::RunControlsRequest { standard, controls, ..self.period.request() };
        let api::RunControlsResponse { mut changes, from, until, gaps, .. } =
            client.compliance_run(request).await?;
        if let Some(id) = &self.change {
            changes.retain(|change| change.id == *id);
            if changes.is_empty() {
                let text = format!(
                    "no change {id} has reached an environment with a scope tag from {from} to {until}"
                );
                return Err(Failure::not_found(text));
            }
        }
        let each: Vec<Value> = changes.iter().map(change_json).collect();
        out.show(&json!({"from": from, "until": until, "changes": each, "gaps": gaps}), |out| {
            if self.change.is_some() {
                return changes.iter().try_for_each(|change| details(out, change));
            }
            let rows = changes.iter().map(|change| cells(out, change).into()).collect();
            out.table(&HEADER, rows)?;
            out.line(format!("period {from} to {until}; changes: {}", changes.len()))?;
            for gap in &gaps {
                out.line(format!("changes can be missing: {gap}"))?;
            }
            Ok(())
        })
    }
}

fn cells(out: &Out, change: &api::ScopedChange) -> [String; HEADER.len()] {
    let kind = match change.kind.as_str() {
        "rollout_started" => " (start of its rollout)",
        "without_record" => " (not in the history)",
        _ => "",
    };
    let possible = change.possible_environments.iter().map(|name| format!("perhaps {name}"));
    let reached: Vec<String> = change.environments.iter().cloned().chain(possible).collect();
    let exception = match change.exception.as_str() {
        "" => change.review.clone(),
        name => format!("{name}, {}", change.review),
    };
    let cells = [
        rfc3339_ms(change.time_unix_ms),
        format!("{}{kind}", change.id),
        reached.join(", "),
        change.author_name.clone(),
        change.approver_names.join(", "),
        change.ticket.clone(),
        exception,
        // Members of earlier versions send no sentences.
        if change.effect.is_empty() { &change.objects } else { &change.effect }.join("; "),
    ];
    cells.map(|cell| out.cell(cell.as_bytes()))
}

fn details(out: &mut Out, change: &api::ScopedChange) -> Result<(), Failure> {
    let record = change.audit_record.as_ref();
    let record = record
        .map(|record| format!("`meridian audit search --cursor {} --limit 1`", record.number));
    let more = [
        ("applied by", out.cell(change.applied_by_name.as_bytes())),
        ("revision", change.revision.to_string()),
        ("audit record", record.unwrap_or_default()),
    ];
    for (name, text) in HEADER.into_iter().zip(cells(out, change)).chain(more) {
        if !text.is_empty() {
            out.line(format!("{}: {text}", name.to_lowercase()))?;
        }
    }
    Ok(())
}

pub(super) fn change_json(change: &api::ScopedChange) -> Value {
    json!({
        "id": change.id,
        "kind": change.kind,
        "revision": change.revision,
        "time": time(change.time_unix_ms),
        "environments": change.environments,
        "possible_environments": change.possible_environments,
        "objects": change.objects,
        "effect": change.effect,
        "author_name": change.author_name,
        "applied_by_name": change.applied_by_name,
        "approver_names": change.approver_names,
        "ticket": change.ticket,
        "exception": change.exception,
        "review": change.review,
        "audit_record": change.audit_record.as_ref().map(reference_json),
    })
}
