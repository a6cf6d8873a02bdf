//! `meridian experiment`: which variant of a feature flag is better.
//!
//! | file | content |
//! |---|---|
//! | `metric` | the text of a metric on the command line |
//! | `show` | lists and results |
//! | `svg` | results as a picture |
//! | `plan` | how many users are needed, and the comparison of two rates; both without a cluster |

mod metric;
mod plan;
mod show;
mod svg;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Args, Subcommand};
use meridian_client::Client;
use meridian_client::experiment::{ExperimentDefinition, ExperimentMetric};

use super::failure::Failure;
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

More is better, or less with `:decrease`. A guardrail stops the experiment as soon as a variant is worse than the control:

    meridian experiment create checkout/new-basket --env prod --rule test --control off \\
        --metric purchase --metric 'revenue=sum(purchase)' --guardrail 'errors=sum(error):decrease'";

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
    /// Enable the rule and begin to count events
    Start {
        #[command(flatten)]
        name: Name,
    },
    /// Show the results, which are valid at any time
    Status {
        #[command(flatten)]
        name: Name,
        /// Write the results to this file, as a picture in the format SVG
        #[arg(long, value_name = "FILE")]
        svg: Option<PathBuf>,
    },
    /// End an experiment and disable its rule
    Stop {
        #[command(flatten)]
        name: Name,
        /// Let the rule continue to split the users
        #[arg(long)]
        keep_rule: bool,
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
    /// The flag; default: the name of the experiment
    #[arg(long, value_name = "NAME")]
    flag: Option<String>,
    /// The rule of the flag that splits the users
    #[arg(long, value_name = "NAME")]
    rule: String,
    /// The variant with which all others are compared
    #[arg(long, value_name = "VARIANT")]
    control: String,
    /// A number to compare; can be repeated
    #[arg(long = "metric", value_name = "METRIC", value_parser = metric::parse)]
    metrics: Vec<ExperimentMetric>,
    /// A metric that stops the experiment if a variant is worse than the control; can be repeated
    #[arg(long = "guardrail", value_name = "METRIC", value_parser = metric::parse)]
    guardrails: Vec<ExperimentMetric>,
    /// What you expect and why
    #[arg(long, value_name = "TEXT", default_value = "")]
    hypothesis: String,
    /// The accepted chance of a false alarm
    #[arg(long, value_name = "CHANCE", default_value_t = 0.05)]
    alpha: f64,
    /// The expected number of users, for which the results become most precise
    #[arg(long, alias = "expected-users", value_name = "NUMBER", default_value_t = 5_000.0)]
    expected_units: f64,
    /// How p-values are adjusted for several comparisons
    #[arg(long, value_parser = ["holm", "benjamini-hochberg", "none"], default_value = "holm")]
    correction: String,
    /// Let guardrails disable the rule without approvals and during a freeze; needs the permission `bypass`
    #[arg(long)]
    break_glass: bool,
}

impl Create {
    fn definition(&self) -> ExperimentDefinition {
        let (_, own_name) = self.name.name.split_once('/').unwrap_or_default();
        let guardrails = self
            .guardrails
            .iter()
            .cloned()
            .map(|metric| ExperimentMetric { guardrail: true, ..metric });
        ExperimentDefinition {
            environment: self.env.clone(),
            flag: self.flag.clone().unwrap_or_else(|| own_name.to_owned()),
            rule: self.rule.clone(),
            control: self.control.clone(),
            hypothesis: self.hypothesis.clone(),
            metrics: self.metrics.iter().cloned().chain(guardrails).collect(),
            alpha: self.alpha,
            expected_units: self.expected_units,
            correction: self.correction.clone(),
            bypass_approval: self.break_glass,
        }
    }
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
        let done = match &self.verb {
            Verb::Create(create) => {
                let name = &create.name.name;
                client.experiment_create(name, create.definition()).await?;
                for guardrail in create.guardrails.iter().filter(|metric| !metric.decrease) {
                    eprintln!(
                        "meridian: the guardrail {} stops variants with lower values; if less is \
                         better, remove the experiment and create it with `:decrease`",
                        guardrail.name
                    );
                }
                format!("{name} was created; `meridian experiment start {name}` starts it")
            }
            Verb::Start { name } => {
                client.experiment_start(&name.name).await?;
                format!("{} is running", name.name)
            }
            Verb::Stop { name, keep_rule } => {
                client.experiment_stop(&name.name, *keep_rule).await?;
                format!("{} is stopped", name.name)
            }
            Verb::Decide { name, variant, keep_rule } => {
                let decided = client.experiment_decide(&name.name, variant, *keep_rule);
                decided.await?;
                format!("{} is decided: {variant}", name.name)
            }
            Verb::Remove { name } => {
                client.experiment_remove(&name.name).await?;
                format!("{} was removed", name.name)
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
        show::print_success(out, &done)?;

        // The change has succeeded, even if its author may not read the results.
        if let Verb::Start { name } | Verb::Decide { name, .. } = &self.verb
            && let Ok((_, report)) = client.experiment(&name.name).await
        {
            for warning in &report.warnings {
                eprintln!("meridian: warning: {}", plain(warning));
            }
        }
        Ok(ExitCode::SUCCESS)
    }
}
