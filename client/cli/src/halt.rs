//! `meridian halt` and `meridian resume`: the switch for all automation.

use std::process::ExitCode;

use clap::Args;
use meridian_client::Client;
use meridian_client::incident::api;
use serde_json::{Value, json};

use super::config::time;
use super::failure::Failure;
use super::global_options::GlobalOptions;
use super::out::Out;

#[derive(Debug, Args)]
pub(super) struct Halt {
    /// The reason; everybody sees it
    #[arg(long, default_value = "no reason given")]
    reason: String,
    /// Only show whether automation is halted, and which scheduled changes were missed
    #[arg(long, conflicts_with = "reason")]
    status: bool,
}

#[derive(Debug, Args)]
pub(super) struct Resume {
    /// The reason; recorded
    #[arg(long)]
    reason: String,
}

/// What a command applies to: the tenant that the user has named, or else the cluster.
fn subject(global: &GlobalOptions) -> String {
    match global.tenant() {
        Some(tenant) => format!("the tenant {tenant}"),
        None => "the cluster".into(),
    }
}

impl Halt {
    pub(super) async fn run(
        &self,
        global: &GlobalOptions,
        out: &mut Out,
    ) -> Result<ExitCode, Failure> {
        let client = global.client()?;
        if self.status {
            let halts = client.halts(api::GetHaltsRequest {}).await?;
            show(out, &halts)?;
            return Ok(ExitCode::SUCCESS);
        }
        let request =
            api::SetHaltRequest { cluster: global.tenant().is_none(), reason: self.reason.clone() };
        let revision = client.halt(request).await?.revision;
        let text =
            format!("automation of {} is halted; `meridian resume` continues", subject(global));
        out.done(&json!({"revision": revision}), text)?;
        Ok(ExitCode::SUCCESS)
    }
}

impl Resume {
    pub(super) async fn run(
        &self,
        global: &GlobalOptions,
        out: &mut Out,
    ) -> Result<ExitCode, Failure> {
        let client = global.client()?;
        let request =
            api::ResumeRequest { cluster: global.tenant().is_none(), reason: self.reason.clone() };
        let revision = client.resume(request).await?.revision;
        let missed = missed(&client).await;
        let json = json!({"revision": revision, "missed": missed_json(&missed)});
        out.show(&json, |out| {
            out.line(format!("automation of {} continues", subject(global)))?;
            show_missed(out, &missed)
        })?;
        Ok(ExitCode::SUCCESS)
    }
}

/// The missed changes of the caller's tenant. Whoever may resume the cluster may not see any configuration.
async fn missed(client: &Client) -> Vec<api::MissedChange> {
    let halts = client.halts(api::GetHaltsRequest {}).await;
    halts.map(|halts| halts.missed).unwrap_or_default()
}

fn halt_json(halt: &api::Halt) -> Value {
    json!({"author": halt.author, "reason": halt.reason, "since": time(halt.since_unix_ms)})
}

fn missed_json(missed: &[api::MissedChange]) -> Value {
    let each = missed.iter().map(
        |change| json!({"id": change.id, "author": change.author, "due": time(change.due_unix_ms)}),
    );
    each.collect()
}

fn show_missed(out: &mut Out, missed: &[api::MissedChange]) -> Result<(), Failure> {
    if missed.is_empty() {
        return Ok(());
    }
    out.line(
        "these scheduled changes were missed; use `meridian change apply`, `rebase` or `withdraw`:",
    )?;
    for change in missed {
        let (due, author) = (time(change.due_unix_ms), &change.author);
        out.line(format!("  {} by {author}, due at {due}", change.id))?;
    }
    Ok(())
}

fn show(out: &mut Out, halts: &api::GetHaltsResponse) -> Result<(), Failure> {
    let past = halts.past.iter().map(|past| {
        let halt = past.halt.clone().unwrap_or_default();
        json!({
            "cluster": past.cluster,
            "author": halt.author,
            "reason": halt.reason,
            "since": time(halt.since_unix_ms),
            "until": time(past.until_unix_ms),
            "resumed_by": past.resumed_by,
            "resume_reason": past.resume_reason,
        })
    });
    let json = json!({
        "tenant": halts.tenant.as_ref().map(halt_json),
        "cluster": halts.cluster.as_ref().map(halt_json),
        "past": past.collect::<Vec<_>>(),
        "missed": missed_json(&halts.missed),
    });
    out.show(&json, |out| {
        let current = [("cluster", &halts.cluster), ("tenant", &halts.tenant)];
        for (subject, halt) in current {
            if let Some(halt) = halt {
                let (author, since) = (&halt.author, time(halt.since_unix_ms));
                let reason = out.cell(halt.reason.as_bytes());
                out.line(format!(
                    "automation of the {subject} is halted since {since} by {author}: {reason}"
                ))?;
            }
        }
        if halts.cluster.is_none() && halts.tenant.is_none() {
            out.line("automation is not halted")?;
        }
        show_missed(out, &halts.missed)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::out::OutputFormat;
    use crate::tests::printed;

    #[test]
    fn the_status_names_author_reason_and_missed_changes() {
        let halt = api::Halt {
            author: "user:ann".into(),
            reason: "payments fail".into(),
            since_unix_ms: 1_700_000_000_000,
        };
        let halts = api::GetHaltsResponse {
            cluster: Some(halt),
            missed: vec![api::MissedChange {
                id: "sale".into(),
                author: "user:bob".into(),
                due_unix_ms: 1_700_000_060_000,
            }],
            ..api::GetHaltsResponse::default()
        };
        let text = printed(OutputFormat::Simple, |out| show(out, &halts));
        assert_eq!(
            text,
            "automation of the cluster is halted since 2023-11-14T22:13:20Z by user:ann: payments fail\n\
             these scheduled changes were missed; use `meridian change apply`, `rebase` or `withdraw`:\n  \
             sale by user:bob, due at 2023-11-14T22:14:20Z\n"
        );
        let text = printed(OutputFormat::Json, |out| show(out, &halts));
        assert!(text.contains(r#""tenant":null"#) && text.contains(r#""id":"sale""#), "{text}");
    }
}
