//! Results as a table, and reports as files.

use std::path::Path;
use std::process::ExitCode;

use clap::Args;
use meridian_client::Client;
use meridian_client::compliance::api;
use meridian_domain::text::counted;
use serde_json::{Value, json};

use super::changes::change_json;
use super::{Destination, Period, ReportFormat};
use crate::failure::Failure;
use crate::out::Out;
use crate::terminal::download::Download;

/// The header of results.
const HEADER: [&str; 5] = ["CONTROL", "CHECKS THAT", "ENVIRONMENT", "RESULT", "FINDING"];

#[derive(Debug, Args)]
pub(super) struct Run {
    /// sox, gdpr, pci-dss, soc2 or iso27001; without it, all controls
    #[arg(long, default_value = "", hide_default_value = true)]
    standard: String,
    /// Only this control, such as C16; can be repeated
    #[arg(long = "control", value_name = "CONTROL")]
    controls: Vec<String>,
    #[command(flatten)]
    period: Period,
    /// Write a report in this format instead of a table
    #[arg(long, value_enum)]
    format: Option<ReportFormat>,
    #[command(flatten)]
    destination: Destination,
    /// Show also controls that do not apply
    #[arg(long)]
    all: bool,
    /// Exit with 2 if a control fails, with 3 if none fails but evidence is missing, and with 1 after an error
    #[arg(long)]
    exit_code: bool,
}

#[derive(Debug, Args)]
pub(super) struct Gdpr {
    /// Write everything that is stored about this data subject instead of the report; needs the permission to reveal each value
    #[arg(long, value_name = "NAME", conflicts_with = "format")]
    subject: Option<String>,
    /// json or html; default: from the name of the file, else json
    #[arg(long, value_parser = ["json", "html"])]
    format: Option<String>,
    #[command(flatten)]
    period: Period,
    #[command(flatten)]
    destination: Destination,
}

impl Run {
    fn request(&self, format: &str) -> api::RunControlsRequest {
        api::RunControlsRequest {
            standard: self.standard.clone(),
            controls: self.controls.clone(),
            format: format.into(),
            ..self.period.request()
        }
    }

    pub(super) async fn run(&self, client: &Client, out: &mut Out) -> Result<ExitCode, Failure> {
        self.period.require_members(client).await?;
        let results = self.write(client, out).await.map_err(|failure| {
            // 2 would mean a failed control.
            if self.exit_code { failure.with_general_code() } else { failure }
        })?;
        let mut codes = [("fail", 2), ("incomplete", 3)].into_iter().filter(|_| self.exit_code);
        Ok(codes.find(|(status, _)| count(&results, status) > 0).map_or(0, |(_, code)| code).into())
    }

    /// Writes the report or the table. Returns the results; none if nobody asks for them.
    async fn write(
        &self,
        client: &Client,
        out: &mut Out,
    ) -> Result<Vec<api::ControlResult>, Failure> {
        let is_json = out.is_json();
        // A file needs a format: that of its name, or else JSON.
        let by_name = self.destination.file.as_deref().map(format_of);
        Ok(match self.format.or(by_name) {
            Some(format) => {
                let report = client.compliance_run(self.request(format.name())).await?;
                write(out, &self.destination, &report.report, &report.signature).await?;
                let check = self.exit_code.then(|| client.compliance_run(self.request("")));
                match check {
                    Some(check) => check.await?.results,
                    None => vec![],
                }
            }
            None => {
                let response = client.compliance_run(self.request("")).await?;
                if is_json {
                    show_json(out, &response)?;
                } else {
                    self.show(out, &response)?;
                }
                response.results
            }
        })
    }

    fn show(&self, out: &mut Out, response: &api::RunControlsResponse) -> Result<(), Failure> {
        let results = &response.results;
        let is_shown = |one: &&api::ControlResult| self.all || one.status != "not_applicable";
        let rows = results.iter().filter(is_shown).map(|one| row(out, one)).collect();
        out.table(&HEADER, rows)?;
        let (from, until, changes) = (&response.from, &response.until, response.changes.len());
        out.line(format!("period {from} to {until}; changes: {changes} (`meridian compliance changes --from {from} --until {until}`)"))?;
        if self.controls.is_empty() && !response.not_covered.is_empty() {
            let number: usize = response.not_covered.iter().map(|one| one.requirements.len()).sum();
            out.line(format!("{number} requirements of the standard are not covered; `-o json` and the report list them"))?;
        }
        out.line(summary(response))?;
        let hidden = count(results, "not_applicable");
        if hidden > 0 && !self.all {
            note!(
                "{hidden} controls do not apply, because no environment has their scope tag: `--all` lists them, `meridian compliance scope` sets tags"
            );
        }
        Ok(())
    }
}

/// The format that belongs to the name of a file.
fn format_of(file: &Path) -> ReportFormat {
    match file.extension().and_then(|end| end.to_str()) {
        Some("html" | "htm") => ReportFormat::Html,
        Some("csv") => ReportFormat::Csv,
        _ => ReportFormat::Json,
    }
}

fn count(results: &[api::ControlResult], status: &str) -> usize {
    results.iter().filter(|one| one.status == status).count()
}

fn summary(response: &api::RunControlsResponse) -> String {
    let number = |status| count(&response.results, status);
    format!(
        "{} failed, {} incomplete, {} to be confirmed, {} accepted, {} without a verdict, {} passed, {} by design; revision {}, {}",
        number("fail"),
        number("incomplete"),
        number("needs_attestation"),
        number("excepted"),
        number("evidence"),
        number("pass"),
        number("by_design"),
        response.revision,
        response.date,
    )
}

/// The status for people.
pub(super) fn status(result: &api::ControlResult) -> String {
    match (result.status.as_str(), &result.exception) {
        ("needs_attestation", _) => "to be confirmed".into(),
        ("evidence", _) => "no verdict".into(),
        ("by_design", _) => "by design".into(),
        ("not_applicable", _) => "does not apply".into(),
        ("excepted", Some(exception)) => format!("accepted until {}", exception.expires),
        (status, _) => status.into(),
    }
}

fn row(out: &Out, result: &api::ControlResult) -> Vec<String> {
    let findings =
        || result.failures.iter().chain(&result.gaps).chain(&result.open).chain(&result.evidence);
    let first = findings().next().map(|text| out.cell(text.as_bytes())).unwrap_or_default();
    let more = (result.failures.len() + result.gaps.len() + result.open.len()).saturating_sub(1);
    let more = if more > 0 { format!(" (and {more} more)") } else { String::new() };
    vec![
        result.control.clone(),
        result.title.clone(),
        result.environment.clone(),
        status(result),
        first + &more,
    ]
}

/// What somebody can look up, as a JSON object.
pub(super) fn reference_json(reference: &api::ControlReference) -> Value {
    json!({
        "kind": reference.kind,
        "name": reference.name,
        "number": reference.number,
        "address": reference.address,
    })
}

/// A result as a JSON object.
pub(super) fn result_json(result: &api::ControlResult) -> Value {
    let exception = result.exception.as_ref();
    let exception = exception
        .map(|one| json!({"owner": one.owner, "reason": one.reason, "expires": one.expires, "author_name": one.author_name}));
    json!({
        "control": result.control,
        "title": result.title,
        "environment": result.environment,
        "status": result.status,
        "status_now": result.status_now,
        "requirements": result.requirements,
        "evidence": result.evidence,
        "failures": result.failures,
        "gaps": result.gaps,
        "judges": result.judges,
        "open": result.open,
        "next_step": result.next_step,
        "exception": exception,
        "references": result.references.iter().map(reference_json).collect::<Vec<_>>(),
        "more_references": result.more_references,
    })
}

fn show_json(out: &mut Out, response: &api::RunControlsResponse) -> Result<(), Failure> {
    let results: Vec<Value> = response.results.iter().map(result_json).collect();
    let uncovered = response.not_covered.iter();
    let uncovered =
        uncovered.map(|one| json!({"subject": one.subject, "requirements": one.requirements}));
    Ok(out.json(&json!({
        "revision": response.revision,
        "date": response.date,
        "from": response.from,
        "until": response.until,
        "changes": response.changes.iter().map(change_json).collect::<Vec<_>>(),
        "gaps": response.gaps,
        "not_covered": uncovered.collect::<Vec<_>>(),
        "results": results,
    }))?)
}

/// Writes a report to its file with the signature, or to standard output.
async fn write(
    out: &mut Out,
    destination: &Destination,
    report: &str,
    signature: &str,
) -> Result<(), Failure> {
    let Some(file) = &destination.file else {
        return Ok(out.raw(report.as_bytes())?);
    };
    let mut signature_file = file.as_os_str().to_owned();
    signature_file.push(".sig");
    save(file, report.as_bytes()).await?;
    save(Path::new(&signature_file), signature.as_bytes()).await?;
    let shown = file.display().to_string();
    let json = json!({
        "file": shown,
        "signature": format!("{shown}.sig"),
    });
    let text = format!(
        "saved at {shown}; `meridian audit verify {}` verifies it with its signature",
        meridian_domain::shell::quote(&shown)
    );
    out.done(&json, text)
}

async fn save(file: &Path, content: &[u8]) -> Result<(), Failure> {
    let mut download = Download::begin(file).await?;
    download.write(content).await?;
    download.finish().await
}

impl Gdpr {
    pub(super) async fn run(&self, client: &Client, out: &mut Out) -> Result<(), Failure> {
        if let Some(subject) = &self.subject {
            return self.export(client, out, subject).await;
        }
        let is_html = || {
            let by_name = self.destination.file.as_deref().map(format_of);
            matches!(by_name, Some(ReportFormat::Html))
        };
        let default = || if is_html() { "html" } else { "json" }.to_owned();
        self.period.require_members(client).await?;
        let request = api::GdprReportRequest {
            format: self.format.clone().unwrap_or_else(default),
            from: self.period.from.clone(),
            until: self.period.until.clone(),
        };
        let report = client.compliance_gdpr(request).await?;
        write(out, &self.destination, &report.report, &report.signature).await
    }

    /// The secrets of a data subject.
    async fn export(&self, client: &Client, out: &mut Out, subject: &str) -> Result<(), Failure> {
        let (found, number) = crate::subject::export(client, out, subject).await?;
        let Some(file) = &self.destination.file else {
            return Ok(out.json(&found)?);
        };
        save(file, format!("{found:#}\n").as_bytes()).await?;
        let json = json!({"file": file.display().to_string(), "values": number});
        out.done(&json, format!("{} saved at {}", counted(number, "value"), file.display()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::out::OutputFormat;
    use crate::tests::printed;

    fn result(control: &str, status: &str, failures: &[&str]) -> api::ControlResult {
        api::ControlResult {
            control: control.into(),
            title: "Changes are approved".into(),
            environment: "prod".into(),
            status: status.into(),
            failures: failures.iter().map(|text| (*text).to_owned()).collect(),
            ..api::ControlResult::default()
        }
    }

    #[test]
    fn the_table_shows_the_first_finding_and_the_sum() {
        let run = Run {
            standard: "sox".into(),
            controls: vec![],
            period: Period::default(),
            format: None,
            destination: Destination { file: None },
            all: false,
            exit_code: false,
        };
        let response = api::RunControlsResponse {
            results: vec![
                result("C16", "fail", &["nobody has approved c1", "c2"]),
                result("C20", "not_applicable", &[]),
            ],
            revision: 7,
            date: "2026-12-22".into(),
            ..api::RunControlsResponse::default()
        };
        let text = printed(OutputFormat::Table, |out| run.show(out, &response));
        assert!(text.contains("nobody has approved c1 (and 1 more)"), "{text}");
        assert!(!text.contains("C20"));
        assert!(text.ends_with(
            "1 failed, 0 incomplete, 0 to be confirmed, 0 accepted, 0 without a verdict, 0 passed, 0 by design; revision 7, 2026-12-22\n"
        ));
    }
}
