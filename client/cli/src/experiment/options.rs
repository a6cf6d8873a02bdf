//! The options that say what an experiment measures, and those that create its rule.

use clap::Args;
use meridian_client::Client;
use meridian_client::experiment::{ExperimentDefinition, ExperimentMetric, FlagRuleChange};

use super::{Name, metric};
use crate::failure::Failure;
use crate::guard::DirectOptions;
use crate::out::plain;

#[derive(Debug, Args)]
pub(super) struct Measurement {
    /// The flag; default: the name of the experiment
    #[arg(long, value_name = "NAME", requires = "env")]
    flag: Option<String>,
    /// A number to compare; can be repeated
    #[arg(long = "metric", value_name = "METRIC", value_parser = metric::parse, requires = "env")]
    metrics: Vec<ExperimentMetric>,
    /// A metric that stops the experiment and serves the control if a variant is worse; can be repeated
    #[arg(long = "guardrail", value_name = "METRIC", value_parser = metric::parse, requires = "env")]
    guardrails: Vec<ExperimentMetric>,
    /// What you expect and why
    #[arg(long, value_name = "TEXT", default_value = "", requires = "env")]
    hypothesis: String,
    /// The accepted chance of a false alarm
    #[arg(long, value_name = "CHANCE", default_value_t = 0.05, requires = "env")]
    alpha: f64,
    /// The expected number of users, for which the results become most precise
    #[arg(long, alias = "expected-users", value_name = "NUMBER", default_value_t = 5_000.0)]
    #[arg(requires = "env")]
    expected_units: f64,
    /// How p-values are adjusted for several comparisons
    #[arg(long, value_parser = ["holm", "benjamini-hochberg", "none"], default_value = "holm")]
    #[arg(requires = "env")]
    correction: String,
}

#[derive(Debug, Args)]
pub(super) struct Start {
    #[command(flatten)]
    pub(super) name: Name,
    /// Create the experiment, for the users of this environment
    #[arg(long, short, value_name = "NAME", requires = "control")]
    env: Option<String>,
    /// The variant with which all others are compared
    #[arg(long, value_name = "VARIANT", requires = "env")]
    control: Option<String>,
    #[command(flatten)]
    measurement: Measurement,
    /// The rule of the flag that splits the users
    #[arg(long, value_name = "NAME", default_value = "experiment", requires = "env")]
    rule: String,
    /// Create the rule, or change it, with these variants and weights, for example off=50,on=50
    #[arg(long, value_name = "WEIGHTS", requires = "env")]
    split: Option<String>,
    /// Limit the rule to this share of the users
    #[arg(long, value_name = "PERCENT", requires = "split")]
    percent: Option<String>,
    /// Limit the rule to users with one of these values, as in `flag rule`; can be repeated
    #[arg(long = "attribute", value_name = "NAME=VALUES", requires = "split")]
    attributes: Vec<String>,
    /// Limit the rule to the users of a segment; can be repeated
    #[arg(long = "segment", value_name = "NAME", requires = "split")]
    segments: Vec<String>,
    /// The attribute that identifies a user; default: the targeting key
    #[arg(long, value_name = "ATTRIBUTE", requires = "split")]
    by: Option<String>,
    /// Try the rule before this one
    #[arg(long, value_name = "RULE", requires = "split")]
    before: Option<String>,
    #[command(flatten)]
    pub(super) guard: DirectOptions,
}

impl Measurement {
    pub(super) fn definition(
        &self,
        experiment: &str,
        environment: &str,
        rule: &str,
        control: &str,
    ) -> ExperimentDefinition {
        let (_, own_name) = experiment.split_once('/').unwrap_or_default();
        let guardrails = self.guardrails.iter().cloned();
        let guardrails = guardrails.map(|metric| ExperimentMetric { guardrail: true, ..metric });
        ExperimentDefinition {
            environment: environment.into(),
            flag: self.flag.clone().unwrap_or_else(|| own_name.to_owned()),
            rule: rule.into(),
            control: control.into(),
            hypothesis: self.hypothesis.clone(),
            metrics: self.metrics.iter().cloned().chain(guardrails).collect(),
            alpha: self.alpha,
            expected_units: self.expected_units,
            correction: self.correction.clone(),
            bypass_approval: false,
        }
    }

    /// Most guardrails count errors, and are useless without `:decrease`.
    pub(super) fn warn_of_directions(&self) {
        for guardrail in self.guardrails.iter().filter(|metric| !metric.decrease) {
            note!(
                "meridian: the guardrail {} stops variants with lower values; if less is \
                 better, remove the experiment and create it with `:decrease`",
                guardrail.name
            );
        }
    }
}

impl Start {
    pub(super) async fn send(&self, client: &Client) -> Result<(), Failure> {
        let name = &self.name.name;
        let (Some(environment), Some(control)) = (&self.env, &self.control) else {
            return Ok(client.experiment_start(name).await?);
        };

        let definition = self.measurement.definition(name, environment, &self.rule, control);
        let rule = self.split.is_some().then(|| FlagRuleChange {
            split: self.split.clone(),
            percent: self.percent.clone(),
            attributes: self.attributes.clone(),
            segments: self.segments.clone(),
            by: self.by.clone(),
            before: self.before.clone(),
            ..FlagRuleChange::default()
        });
        let warnings = client.experiment_launch(name, definition, rule).await.map_err(|error| {
            let failure = Failure::from(error);
            if failure.error_code() != Some("EXPERIMENT_NOT_FOUND") {
                return failure;
            }
            failure.hint("a member of an earlier version needs `meridian experiment create` first")
        })?;

        for warning in warnings {
            note!("meridian: {}", plain(&warning));
        }
        self.measurement.warn_of_directions();
        Ok(())
    }
}
