//! `meridian cost`: what tenants have used, and what it costs.

mod json;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Args, Subcommand, ValueEnum};
use meridian_client::Client;
use meridian_client::cost::api::{
    CorrectCostRequest, CostReportRequest, CostReportResponse as Report, TenantCosts, UsageDay,
};

use crate::failure::Failure;
use crate::out::{Out, size};
use crate::terminal::download::Download;
use crate::terminal::time::rfc3339_ms;

#[derive(Debug, Args)]
pub(super) struct Cost {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Show the usage and the costs of a month
    ///
    /// Prices are the document `meridian/tenant-cost-allocation` of the tenant `default`; `meridian schema catalogue
    /// tenant-cost-allocation --example` shows one. Without it, the report has only the usage.
    Report(Selection),
    /// Write the lines of a month as CSV, JSON or FOCUS
    Export {
        #[command(flatten)]
        selection: Selection,
        /// The format. FOCUS is the common format of FinOps tools, here in version 1.2
        #[arg(long, value_enum, default_value_t = ExportFormat::Focus)]
        format: ExportFormat,
        /// The file to write; without it, standard output
        #[arg(long, value_name = "FILE")]
        file: Option<PathBuf>,
    },
    /// Add a correction to the costs of a month; it becomes a line of its own
    Correct {
        /// The tenant, which may be deleted; NAME#ID if the name was reused
        #[arg(id = "corrected", value_name = "TENANT")]
        tenant: String,
        /// The amount; negative for a credit
        #[arg(allow_negative_numbers = true)]
        amount: String,
        /// The month, such as 2026-12; by default the present one
        #[arg(long, default_value = "", hide_default_value = true)]
        month: String,
        /// The reason, which the bill shows
        #[arg(long)]
        reason: String,
    },
}

/// What a report contains.
#[derive(Debug, Args)]
struct Selection {
    /// Only this tenant: NAME, or NAME#ID if the name was reused
    #[arg(value_name = "TENANT", default_value = "", hide_default_value = true)]
    only: String,
    /// The month in UTC, such as 2026-12; by default the present one
    #[arg(long, default_value = "", hide_default_value = true)]
    month: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum ExportFormat {
    Focus,
    Csv,
    Json,
}

impl ExportFormat {
    /// The format that the server writes; empty: none.
    fn of_server(self) -> &'static str {
        match self {
            Self::Focus => "focus",
            Self::Csv => "csv",
            Self::Json => "",
        }
    }
}

impl Selection {
    async fn report(&self, client: &Client, format: &str) -> Result<Report, Failure> {
        let request = CostReportRequest {
            month: self.month.clone(),
            tenant: self.only.clone(),
            format: format.into(),
        };
        Ok(client.cost_report(request).await?)
    }
}

impl Cost {
    pub(super) async fn run(&self, client: &Client, out: &mut Out) -> Result<ExitCode, Failure> {
        match &self.verb {
            Verb::Report(selection) => show(out, &selection.report(client, "").await?)?,
            Verb::Export { selection, format, file } => {
                let report = selection.report(client, format.of_server()).await?;
                let text = match format {
                    ExportFormat::Focus | ExportFormat::Csv => report.content.clone(),
                    ExportFormat::Json => format!("{:#}\n", json::report(&report)),
                };
                match file {
                    None => out.raw(text.as_bytes())?,
                    Some(path) => {
                        let mut download = Download::begin(path).await?;
                        download.write(text.as_bytes()).await?;
                        download.finish().await?;
                        let path = path.display().to_string();
                        let text = format!("{} written to {path}", report.month);
                        out.done(&serde_json::json!({"file": path}), text)?;
                    }
                }
                warn(&report);
            }
            Verb::Correct { tenant, amount, month, reason } => {
                let request = CorrectCostRequest {
                    month: month.clone(),
                    tenant: tenant.clone(),
                    amount: amount.clone(),
                    reason: reason.clone(),
                };
                let revision = client.cost_correct(request).await?.revision;
                let json = serde_json::json!({"ok": true, "revision": revision});
                out.done(&json, format!("corrected the costs of {tenant} by {amount}"))?;
            }
        }
        Ok(ExitCode::SUCCESS)
    }
}

/// What is missing in an export, on standard error: the file has only data.
fn warn(report: &Report) {
    for note in &report.notes {
        note!("note: {note}");
    }
}

fn show(out: &mut Out, report: &Report) -> Result<(), Failure> {
    let lines = report
        .tenants
        .iter()
        .map(|tenant| format!("{}, {} {}", tenant.name, tenant.total, report.currency));
    out.show_table(&json::report(report), lines, |out| table(out, report))
}

fn table(out: &mut Out, report: &Report) -> Result<(), Failure> {
    let state = if report.complete { "" } else { ", until now" };
    let prices = match report.prices_revision {
        0 => String::new(),
        revision => format!(", prices of revision {revision}"),
    };
    out.line(format!("{}{state}{prices}", report.month))?;
    out.line("")?;
    match &*report.tenants {
        [] => out.line("nothing was used")?,
        [tenant] if !tenant.lines.is_empty() => lines(out, report, tenant)?,
        [tenant] if !tenant.days.is_empty() => {
            out.line(&tenant.name)?;
            days(out, tenant)?;
        }
        tenants => out.table(
            &[
                "TENANT",
                "READS",
                "WRITES",
                "RECEIVED",
                "SENT",
                "WATCH HOURS",
                "GIB HOURS",
                "COSTS",
                "BUDGET",
            ],
            tenants.iter().map(|tenant| cells(report, tenant)).collect(),
        )?,
    }
    if !report.currency.is_empty() {
        out.line("")?;
        out.line(format!("Total: {} {}", report.total, report.currency))?;
    }
    for note in &report.notes {
        out.line(format!("Note: {note}"))?;
    }
    Ok(())
}

/// The line of a tenant.
fn cells(report: &Report, tenant: &TenantCosts) -> Vec<String> {
    let usage = tenant.usage.unwrap_or_default();
    let name = if tenant.deleted {
        format!("{}#{} (deleted)", tenant.name, tenant.number)
    } else {
        tenant.name.clone()
    };
    let costs = match report.currency.as_str() {
        "" => String::new(),
        currency => format!("{} {currency}", tenant.total),
    };
    vec![
        name,
        usage.reads.to_string(),
        usage.writes.to_string(),
        size(usage.received_bytes),
        size(usage.sent_bytes),
        format!("{:.1}", usage.watch_hours),
        format!("{:.3}", usage.gib_hours),
        costs,
        budget(tenant),
    ]
}

fn budget(tenant: &TenantCosts) -> String {
    let Some(budget) = &tenant.budget else {
        return String::new();
    };
    let limit = match budget.limited_to_requests_per_second {
        0 => String::new(),
        limit => format!(", limited to {limit}/s"),
    };
    format!("{} % of {}{limit}", budget.used_percent, budget.amount)
}

/// The bill of one tenant.
fn lines(out: &mut Out, report: &Report, tenant: &TenantCosts) -> Result<(), Failure> {
    let rows = tenant.lines.iter().map(|line| {
        vec![
            line.description.clone(),
            line.quantity.clone(),
            line.unit.clone(),
            line.unit_price.clone(),
            format!("{} {}", line.cost, report.currency),
        ]
    });
    out.line(&tenant.name)?;
    out.table(&["ITEM", "QUANTITY", "UNIT", "PRICE", "COSTS"], rows.collect())?;
    if tenant.budget.is_some() {
        out.line(format!("Budget: {}", budget(tenant)))?;
    }
    days(out, tenant)
}

/// The usage from which the quantities are added up.
fn days(out: &mut Out, tenant: &TenantCosts) -> Result<(), Failure> {
    let rows: Vec<Vec<String>> = tenant.days.iter().map(day).collect();
    if !rows.is_empty() {
        out.line("")?;
        let header =
            ["DAY (UTC)", "READS", "WRITES", "RECEIVED", "SENT", "WATCH HOURS", "GIB HOURS"];
        out.table(&header, rows)?;
    }
    Ok(())
}

fn day(day: &UsageDay) -> Vec<String> {
    let usage = day.usage.unwrap_or_default();
    let start = rfc3339_ms(day.start_unix_ms);
    vec![
        start.get(..10).unwrap_or_default().to_owned(),
        usage.reads.to_string(),
        usage.writes.to_string(),
        size(usage.received_bytes),
        size(usage.sent_bytes),
        format!("{:.1}", usage.watch_hours),
        format!("{:.3}", usage.gib_hours),
    ]
}

#[cfg(test)]
mod tests;
