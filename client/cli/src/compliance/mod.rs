//! `meridian compliance`: evidence for auditors, and what only a person can confirm.
//!
//! ```text
//!   run, changes, show, gdpr       results; as files with a signature that `meridian audit verify` verifies
//!   attest, except, withdraw       records of people, with an owner and an expiry date
//!   scope, protect                 where controls apply, and which of them reject changes
//! ```

mod changes;
mod records;
mod run;
mod show;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Args, Subcommand, ValueEnum};
use meridian_client::Client;
use meridian_client::compliance::api;

use crate::failure::Failure;
use crate::out::Out;

#[derive(Debug, Args)]
pub(super) struct Compliance {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Evaluate the controls of a standard for a period
    ///
    /// The report shows evidence, and is no certification. It contains names, numbers and revisions, but no values. The same state gives
    /// the same file on the same day.
    Run(run::Run),
    /// List the changes that have reached environments with scope tags, with authors, approvers and exceptions
    ///
    /// It shows no values, so the role meridian:auditor is sufficient.
    Changes(changes::Changes),
    /// List controls, attestations, exceptions and protections
    List {
        /// Only controls of this standard: sox, gdpr, pci-dss, soc2 or iso27001
        #[arg(long, default_value = "", hide_default_value = true)]
        standard: String,
    },
    /// Show a control with its result and records
    Show {
        /// The control, such as C16
        control: String,
        #[command(flatten)]
        period: Period,
    },
    /// Confirm what the cluster cannot decide, or accept a single failure
    ///
    /// `meridian compliance run` shows what a control asks for.
    Attest(records::Attest),
    /// Accept until a date that a control fails
    Except(records::Except),
    /// Remove an attestation or an exception
    Withdraw(records::Withdraw),
    /// Reject changes that would break a control
    ///
    /// `meridian plan` and `meridian change show` say so before. A failure that exists already does not prevent other changes.
    Protect {
        /// The control, such as C16
        control: String,
        /// End the protection
        #[arg(long)]
        off: bool,
    },
    /// Show or set the scope tags, which decide where controls apply
    ///
    /// Tags of environments: pci:cde, pci:non-prod, sox:icfr, gdpr:personal. Tag of the tenant: pci:sp (service provider).
    Scope(records::Scope),
    /// Write the report about personal data: records of processing, erasures with their certificates, and controls
    Gdpr(run::Gdpr),
}

/// The place of a record.
#[derive(Debug, Args)]
struct Place {
    /// The control, such as C16
    control: String,
    /// Only in this environment
    #[arg(long = "env", value_name = "ENVIRONMENT", default_value = "", hide_default_value = true)]
    environment: String,
}

/// The days that a report is about.
#[derive(Debug, Default, Args)]
struct Period {
    /// First day in UTC, such as 2027-01-01; default: a year before the last one, but not before the first scope tag
    #[arg(long, value_name = "DATE", default_value = "", hide_default_value = true)]
    from: String,
    /// Last day; default: today
    #[arg(long, value_name = "DATE", default_value = "", hide_default_value = true)]
    until: String,
}

impl Period {
    /// Members of earlier versions would answer for the present instead.
    async fn require_members(&self, client: &Client) -> Result<(), Failure> {
        const LEVEL: u32 = meridian_domain::level::SCOPE_RECORDS;
        if self.from.is_empty() && self.until.is_empty() {
            return Ok(());
        }
        crate::connection::older_members::require::<LEVEL>(client, "--from and --until").await
    }

    fn request(&self) -> api::RunControlsRequest {
        let (from, until) = (self.from.clone(), self.until.clone());
        api::RunControlsRequest { from, until, ..Default::default() }
    }
}

/// Where a report is written.
#[derive(Debug, Args)]
struct Destination {
    /// Write the report to this file, and its signature to FILE.sig
    #[arg(long, value_name = "FILE")]
    file: Option<PathBuf>,
}

/// The format of a report.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum ReportFormat {
    Json,
    /// One page without scripts that prints well
    Html,
    /// One line for each result and each change
    Csv,
    /// Assessment results of OSCAL
    Oscal,
}

impl ReportFormat {
    fn name(self) -> &'static str {
        match self {
            Self::Json => "json",
            Self::Html => "html",
            Self::Csv => "csv",
            Self::Oscal => "oscal",
        }
    }
}

impl Compliance {
    pub(super) async fn run(&self, client: &Client, out: &mut Out) -> Result<ExitCode, Failure> {
        match &self.verb {
            Verb::Run(run) => return run.run(client, out).await,
            Verb::List { standard } => records::list(client, out, standard).await?,
            Verb::Changes(changes) => changes.run(client, out).await?,
            Verb::Show { control, period } => show::show(client, out, control, period).await?,
            Verb::Attest(attest) => attest.run(client, out).await?,
            Verb::Except(except) => except.run(client, out).await?,
            Verb::Withdraw(withdraw) => withdraw.run(client, out).await?,
            Verb::Protect { control, off } => records::protect(client, out, control, *off).await?,
            Verb::Scope(scope) => scope.run(client, out).await?,
            Verb::Gdpr(gdpr) => gdpr.run(client, out).await?,
        }
        Ok(ExitCode::SUCCESS)
    }
}
