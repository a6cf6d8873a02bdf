//! `meridian experiment`: which variant of a feature flag is better.
//!
//! | file | content |
//! |---|---|
//! | `options` | what an experiment measures, and its rule |
//! | `metric` | the text of a metric on the command line |
//! | `show` | lists and results |
//! | `svg` | results as a picture |
//! | `plan` | how many users are needed, and the comparison of two rates; both without a cluster |

mod metric;
mod options;
mod plan;
mod show;
mod svg;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Args, Subcommand};
use meridian_client::Client;

use self::options::{Measurement, Start};
use super::failure::Failure;
use super::guard::DirectOptions;
use super::out::{Out, plain};

/// The description of `experiment create`.
const CREATE: &str = "\
Create an experiment

The rule of the flag must have a split between the control and other variants. Events are counted after `experiment start`.

Metrics measure the events that the application reports:

    purchase                            the share of users with an event `purchase`
    revenue=sum(purchase)               the sum of the values of a user
    revenue=sum(purchase, spent)        the same; the attribute `spent` has the sum before the experiment
    clicks=ratio(click, view)           the sum of the values of `click` in relation to `view`
    p95=quantile(load, 0.95):decrease   the value below which 95 % of the events are

More is better, or less with `:decrease`. As soon as a variant is worse than the control in a guardrail, the experiment stops and the users of its rule get the control:

    meridian experiment create checkout/new-basket --env prod --rule test --control off \\
        --metric purchase --metric 'revenue=sum(purchase)' --guardrail 'errors=sum(error):decrease'";

/// The description of `experiment start`.
const START: &str = "\
Start an experiment

This is one change: it enables the rule, begins to count events, and permits guardrails to serve the control without further approvals. With --env, it also creates the experiment, and with --split its rule:

    meridian experiment start checkout/new-basket --env prod --split off=50,on=50 --control off \\
        --metric purchase --guardrail 'errors=sum(error):decrease' --propose=basket

`meridian experiment create --help` explains the metrics.";

#[derive(Debug, Args)]
pub(super) struct Experiments {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Create an experiment
    #[command(long_about = CREATE)]
    Create(Box<Create>),
    /// List experiments
    List {
        /// Only those of this application
        application: Option<String>,
    },
    /// Start an experiment, or create and start it with its rule
    #[command(long_about = START)]
    Start(Box<Start>),
    /// Show the results, which are valid at any time
    Status {
        #[command(flatten)]
        name: Name,
        /// Write the results to this file, as a picture in the format SVG
        #[arg(long, value_name = "FILE")]
        svg: Option<PathBuf>,
    },
    /// End an experiment, and give the control to the users of its rule
    Stop {
        #[command(flatten)]
        name: Name,
        /// Let the rule continue to split the users
        #[arg(long)]
        keep_rule: bool,
        #[command(flatten)]
        guard: DirectOptions,
    },
    /// Choose a variant, which the rule then serves to all of its users
    Decide {
        #[command(flatten)]
        name: Name,
        /// The chosen variant
        variant: String,
        /// Record the decision without changing the rule
        #[arg(long)]
        keep_rule: bool,
        #[command(flatten)]
        guard: DirectOptions,
    },
    /// Remove an experiment with its results; the rule stays as it is
    Remove {
        #[command(flatten)]
        name: Name,
    },
    /// Compute how many users an experiment needs, without a cluster
    Power(plan::Power),
    /// Compare two conversion rates that were counted elsewhere, without a cluster
    Compare(plan::Compare),
}

/// The name of an experiment.
#[derive(Debug, Args)]
struct Name {
    /// APPLICATION/NAME, for example checkout/new-basket
    #[arg(value_name = "EXPERIMENT")]
    name: String,
}

#[derive(Debug, Args)]
struct Create {
    #[command(flatten)]
    name: Name,
    /// The environment whose users take part
    #[arg(long, short, value_name = "NAME")]
    env: String,
    /// The rule of the flag that splits the users
    #[arg(long, value_name = "NAME")]
    rule: String,
    /// The variant with which all others are compared
    #[arg(long, value_name = "VARIANT")]
    control: String,
    #[command(flatten)]
    measurement: Measurement,
    /// Let guardrails serve the control also if the start has not permitted that; needs the permission `bypass`
    #[arg(long)]
    break_glass: bool,
}

impl Experiments {
    /// Whether the command does not use a cluster.
    pub(super) fn is_offline(&self) -> bool {
        matches!(self.verb, Verb::Power(_) | Verb::Compare(_))
    }

    pub(super) fn run_offline(&self, out: &mut Out) -> Result<ExitCode, Failure> {
        match &self.verb {
            Verb::Power(power) => power.run(out)?,
            Verb::Compare(compare) => compare.run(out)?,
            _ => {}
        }
        Ok(ExitCode::SUCCESS)
    }

    pub(super) async fn run(&self, client: &Client, out: &mut Out) -> Result<ExitCode, Failure> {
        let (done, guard) = match &self.verb {
            Verb::Create(create) => {
                let Create { name: Name { name }, env, rule, control, measurement, .. } = &**create;
                let mut definition = measurement.definition(name, env, rule, control);
                definition.bypass_approval = create.break_glass;
                client.experiment_create(name, definition).await?;
                measurement.warn_of_directions();
                (format!("{name} was created; `meridian experiment start {name}` starts it"), None)
            }
            Verb::Start(start) => {
                start.send(&start.guard.client(client).await?).await?;
                (format!("{} is running", start.name.name), Some(&start.guard))
            }
            Verb::Stop { name, keep_rule, guard } => {
                guard.client(client).await?.experiment_stop(&name.name, *keep_rule).await?;
                (format!("{} is stopped", name.name), Some(guard))
            }
            Verb::Decide { name, variant, keep_rule, guard } => {
                let client = guard.client(client).await?;
                client.experiment_decide(&name.name, variant, *keep_rule).await?;
                (format!("{} is decided: {variant}", name.name), Some(guard))
            }
            Verb::Remove { name } => {
                client.experiment_remove(&name.name).await?;
                (format!("{} was removed", name.name), None)
            }
            Verb::List { application } => {
                let application = application.as_deref().unwrap_or_default();
                show::list(out, &client.experiments(application).await?)?;
                return Ok(ExitCode::SUCCESS);
            }
            Verb::Status { name, svg } => {
                let (experiment, report) = client.experiment(&name.name).await?;
                if let Some(file) = svg {
                    let picture = svg::draw(&experiment, &report);
                    let written = std::fs::write(file, picture);
                    let what = format!("cannot write {}", file.display());
                    written.map_err(|error| Failure::io(&what, &error))?;
                }
                show::status(out, &experiment, &report)?;
                return Ok(ExitCode::SUCCESS);
            }
            Verb::Power(_) | Verb::Compare(_) => return self.run_offline(out),
        };
        if let Some(guard) = guard
            && guard.show_proposal(client, out).await?
        {
            return Ok(ExitCode::SUCCESS);
        }
        show::print_success(out, &done)?;

        // The change has succeeded, even if its author may not read the results.
        let reported = match &self.verb {
            Verb::Start(start) => Some(&start.name),
            Verb::Stop { name, .. } | Verb::Decide { name, .. } => Some(name),
            _ => None,
        };
        if let Some(name) = reported
            && let Ok((_, report)) = client.experiment(&name.name).await
        {
            for warning in &report.warnings {
                note!("meridian: warning: {}", plain(warning));
            }
        }
        Ok(ExitCode::SUCCESS)
    }
}
