//! One control with its results and records. Each command that it prints for a record works for auditors.

use meridian_client::Client;
use meridian_client::compliance::api;
use meridian_domain::shell::quote;
use meridian_domain::text::counted;
use serde_json::json;

use super::Period;
use super::records::{attestation_json, control_json, exception_json, place};
use super::run::{result_json, status};
use crate::failure::Failure;
use crate::out::Out;
use crate::terminal::time::rfc3339_ms;

pub(super) async fn show(
    client: &Client,
    out: &mut Out,
    control: &str,
    period: &Period,
) -> Result<(), Failure> {
    period.require_members(client).await?;
    let request = api::RunControlsRequest { controls: vec![control.into()], ..period.request() };
    let run = client.compliance_run(request).await?;
    let mut found = client.compliance_controls(api::ListControlsRequest::default()).await?;
    let is_own = |name: &str| name.eq_ignore_ascii_case(control);
    found.attestations.retain(|one| is_own(&one.control));
    found.exceptions.retain(|one| is_own(&one.control));
    let Some(own) = found.controls.iter().find(|one| is_own(&one.id)) else {
        return Err(Failure::not_found(format!("there is no control {control}")));
    };
    let json = json!({
        "control": control_json(own),
        "from": run.from,
        "until": run.until,
        "results": run.results.iter().map(result_json).collect::<Vec<_>>(),
        "attestations": found.attestations.iter().map(attestation_json).collect::<Vec<_>>(),
        "exceptions": found.exceptions.iter().map(exception_json).collect::<Vec<_>>(),
    });
    out.show(&json, |out| {
        out.line(format!("{} {}", own.id, own.title))?;
        out.line(format!("requirements: {}", own.requirements.join(", ")))?;
        out.line(format!("applies to: {}", own.tags.join(", ")))?;
        if own.protected {
            out.line("changes that would break it are rejected")?;
        }
        for one in &run.results {
            result(out, &run, one)?;
        }
        let confirmed = found.attestations.iter().map(|one| {
            [
                "confirmed",
                &one.environment,
                &one.item,
                &one.owner,
                &one.author_name,
                &one.expires,
                &one.statement,
            ]
        });
        let accepted = found.exceptions.iter().map(|one| {
            [
                "accepted",
                &one.environment,
                "",
                &one.owner,
                &one.author_name,
                &one.expires,
                &one.reason,
            ]
        });
        let rows =
            confirmed.chain(accepted).map(|row| row.map(|cell| out.cell(cell.as_bytes())).into());
        let rows: Vec<Vec<String>> = rows.collect();
        if !rows.is_empty() {
            out.line("")?;
            out.table(
                &["RECORD", "ENVIRONMENT", "ITEM", "OWNER", "RECORDED BY", "UNTIL", "TEXT"],
                rows,
            )?;
        }
        Ok(())
    })
}

fn result(
    out: &mut Out,
    run: &api::RunControlsResponse,
    result: &api::ControlResult,
) -> Result<(), Failure> {
    let about = match result.judges.as_str() {
        "period" => format!(", from {} to {}", run.from, run.until),
        "present" => format!(", only the state on {}", run.date),
        _ => String::new(),
    };
    out.line("")?;
    out.line(place(&status(result), &result.environment) + &about)?;
    let records: Vec<String> = result.references.iter().map(|one| describe(run, one)).collect();
    let parts = [
        ("wrong", &result.failures),
        ("gap", &result.gaps),
        ("open", &result.open),
        ("evidence", &result.evidence),
        ("record", &records),
    ];
    for (name, texts) in parts {
        for text in texts {
            out.line(format!("  {name}: {}", out.cell(text.as_bytes())))?;
        }
    }
    if result.more_references > 0 {
        out.line(format!("  and {} more records", result.more_references))?;
    }
    if !result.next_step.is_empty() {
        out.line(format!("  next: {}", result.next_step))?;
    }
    Ok(())
}

/// A record with the command that shows it.
fn describe(run: &api::RunControlsResponse, reference: &api::ControlReference) -> String {
    let (name, number) = (quote(&reference.name), reference.number);
    let command = match reference.kind.as_str() {
        "change" => {
            let (from, until) = (&run.from, &run.until);
            format!(
                "`meridian compliance changes {name} --from {from} --until {until}`, revision {number}"
            )
        }
        "audit_record" => format!("`meridian audit search --cursor {number} --limit 1`"),
        "audit_trail" => format!("`meridian audit search`, {}", counted(number, "record")),
        "attestation" | "exception" => format!("recorded at {}", rfc3339_ms(number)),
        "principal" => format!("`meridian audit search --actor {name}`"),
        _ if number > 0 => number.to_string(),
        _ => String::new(),
    };
    let kind = reference.kind.replace('_', " ");
    let parts = [kind, reference.name.clone(), command].into_iter().filter(|part| !part.is_empty());
    parts.collect::<Vec<_>>().join(" ")
}
