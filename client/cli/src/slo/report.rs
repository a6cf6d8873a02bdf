//! `meridian slo report`: the results of a month.

use std::path::PathBuf;

use clap::ValueEnum;
use meridian_client::Client;
use meridian_client::service_level::{ReportQuery, ServiceLevelReport, ServiceLevelResult};
use serde_json::{Value, json};

use super::super::failure::Failure;
use super::super::out::{Out, plain};
use super::{percent, unmeasured};

#[derive(Debug, clap::Args)]
pub(super) struct Report {
    /// The month (UTC), such as 2026-11; without it, the present one
    #[arg(long, value_name = "YYYY-MM")]
    month: Option<String>,
    /// All tenants, also those that were deleted in the month; needs a permission on the cluster
    #[arg(long)]
    all_tenants: bool,
    /// Write a page that prints well, or a table for spreadsheets
    #[arg(long, value_enum)]
    format: Option<Format>,
    /// Write the page or table to this file
    #[arg(long, value_name = "FILE", requires = "format")]
    file: Option<PathBuf>,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Format {
    Html,
    Csv,
}

impl Report {
    pub(super) async fn run(&self, client: &Client, out: &mut Out) -> Result<(), Failure> {
        let format = self.format.map_or("", |format| match format {
            Format::Html => "html",
            Format::Csv => "csv",
        });
        let query = ReportQuery {
            month: self.month.clone().unwrap_or_default(),
            all_tenants: self.all_tenants,
            format: format.into(),
        };
        let report = client.service_level_report(query).await?;
        if self.format.is_some() {
            let Some(file) = &self.file else {
                return Ok(out.raw(report.content.as_bytes())?);
            };
            std::fs::write(file, &report.content).map_err(|error| {
                Failure::io(&format!("cannot write {}", file.display()), &error)
            })?;
            let text = format!("{} was written", file.display());
            out.done(&json!({"file": file.display().to_string()}), text)?;
            return Ok(());
        }
        show(out, &report, self.all_tenants)
    }
}

fn show(out: &mut Out, report: &ServiceLevelReport, has_tenants: bool) -> Result<(), Failure> {
    let reached =
        |result: &ServiceLevelResult| result.reached.map_or_else(|| "no requests".into(), percent);
    let results: Vec<Value> = report.results.iter().map(to_json).collect();
    let json = json!({
        "month": report.month,
        "complete": report.is_complete,
        "results": results,
    });
    let lines = report
        .results
        .iter()
        .map(|result| format!("{}, {}, {}", result.tenant, result.name, reached(result)));
    out.show_table(&json, lines, |out| {
        let rows = report.results.iter().map(|result| {
            let deleted = if result.is_deleted { " (deleted)" } else { "" };
            let tenant = has_tenants.then(|| format!("{}{deleted}", result.tenant));
            let kept = if result.is_kept { "yes" } else { "no" };
            let kept = result.reached.map_or("unknown", |_| kept);
            let cells = [
                result.name.clone(),
                percent(result.agreed),
                reached(result),
                kept.into(),
                format!("{} %", result.credit_percent),
                unmeasured(result.unmeasured),
            ];
            tenant.into_iter().chain(cells).collect()
        });
        let header = ["OBJECTIVE", "AGREED", "REACHED", "KEPT", "CREDIT", "NOT MEASURED"];
        let header: Vec<&str> = has_tenants.then_some("TENANT").into_iter().chain(header).collect();
        out.table(&header, rows.collect())?;
        for result in &report.results {
            let tenant = if has_tenants { format!("{}, ", result.tenant) } else { String::new() };
            for note in &result.notes {
                out.line(plain(&format!("{tenant}{}: {note}", result.name)))?;
            }
        }
        let state = if report.is_complete { "" } else { ", which is not over yet" };
        Ok(out.line(format!("Results of {}{state}.", report.month))?)
    })
}

fn to_json(result: &ServiceLevelResult) -> Value {
    json!({
        "tenant": result.tenant,
        "tenant_deleted": result.is_deleted,
        "name": result.name,
        "service": result.service,
        "kind": result.kind,
        "agreed": result.agreed,
        "reached": result.reached,
        "kept": result.is_kept,
        "credit_percent": result.credit_percent,
        "unit": result.unit,
        "good": result.good,
        "bad": result.bad,
        "excluded": result.excluded,
        "unmeasured_seconds": result.unmeasured.map(|time| time.as_secs()),
        "definition": result.definition,
        "notes": result.notes,
    })
}
