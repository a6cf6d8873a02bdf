//! `meridian flag rule` and `rollout`.

use clap::Args;
use meridian_client::Client;
use meridian_client::config::api;
use meridian_domain::flag_edit::typed;
use meridian_domain::level;

use super::edit::FlagPath;
use crate::connection::older_members;
use crate::failure::Failure;
use crate::out::Out;

#[derive(Debug, Args)]
pub(super) struct RuleCommand {
    #[command(flatten)]
    path: FlagPath,
    /// The name of the rule; a new one is tried last, or with a condition before the rules without one
    rule: Option<String>,
    /// The variant of everybody to whom the rule applies
    #[arg(long, value_name = "VARIANT", conflicts_with = "split")]
    serve: Option<String>,
    /// Variants with weights, for example on=10,off=90. As few users as possible get another variant than before
    #[arg(long, value_name = "VARIANT=WEIGHT,..")]
    split: Option<String>,
    /// Only if an attribute has one of these values; also NAME!=VALUE,.. and comparisons such as 'age<=17'; can be repeated
    #[arg(long = "attribute", value_name = "NAME=VALUE,..")]
    attributes: Vec<String>,
    /// Only for users in a segment; can be repeated
    #[arg(long = "segment", value_name = "NAME")]
    segments: Vec<String>,
    /// Only if a condition holds, as JSON; docs/flags.md lists them
    #[arg(long = "if", value_name = "JSON")]
    condition: Option<String>,
    /// Only for this share of the users
    #[arg(long, value_name = "PERCENT", value_parser = share)]
    percent: Option<String>,
    /// The attribute that identifies a unit in shares and splits, for example company
    #[arg(long, value_name = "ATTRIBUTE")]
    by: Option<String>,
    /// Try the rule before another one; `--before ''` before all
    #[arg(long, value_name = "RULE")]
    before: Option<String>,
    /// Skip the rule
    #[arg(long, conflicts_with = "enable")]
    disable: bool,
    /// Do not skip the rule any more
    #[arg(long)]
    enable: bool,
    /// Remove the rule
    #[arg(long, conflicts_with_all = ["serve", "split", "attributes", "segments", "condition", "percent", "by", "before", "disable", "enable"])]
    remove: bool,
}

#[derive(Debug, Args)]
pub(super) struct Rollout {
    #[command(flatten)]
    path: FlagPath,
    /// The share of the users, for example 25 or 0.5
    percent: Option<String>,
    /// The variant; default: the one with the value true
    #[arg(long, value_name = "NAME")]
    variant: Option<String>,
    /// Shares that change over time, for example 2026-12-01T08:00:00Z=1,2026-12-02T08:00:00Z=10
    #[arg(long, value_name = "TIME=PERCENT,..", conflicts_with = "percent")]
    ramp: Option<String>,
    /// Variants with weights, for example red=1,blue=1. As few users as possible get another variant than before
    #[arg(long, value_name = "VARIANT=WEIGHT,..", conflicts_with_all = ["percent", "ramp", "variant"])]
    split: Option<String>,
    /// The attribute that identifies a unit, for example company; default: the targeting key
    #[arg(long, value_name = "ATTRIBUTE")]
    by: Option<String>,
    /// The rule to create or change
    #[arg(long, value_name = "NAME", default_value = "rollout")]
    rule: String,
}

impl RuleCommand {
    pub fn split_name(&mut self) -> Result<(), Failure> {
        self.path.name.split(Some(&mut self.rule))
    }

    pub async fn run(&self, client: &Client, out: &mut Out) -> Result<(), Failure> {
        // Earlier versions make the sign a part of the name.
        let is_comparison =
            |text: &String| typed::assignment(text, "").is_err() || text.contains("==");
        if self.attributes.iter().any(is_comparison) {
            older_members::require::<{ level::PUBLIC_TOKENS }>(client, "the comparison").await?;
        }
        let rule = api::FlagRuleChange {
            rule: self.rule.clone().ok_or_else(|| {
                Failure::usage("the name of the rule is missing").hint(
                    "for example `meridian flag rule shop/dark staff --segment staff --serve on`",
                )
            })?,
            serve: self.serve.clone(),
            split: self.split.clone(),
            attributes: self.attributes.clone(),
            segments: self.segments.clone(),
            condition: self.condition.clone(),
            percent: self.percent.clone(),
            by: self.by.clone(),
            before: self.before.clone(),
            enabled: (self.disable || self.enable).then_some(self.enable),
            remove: self.remove,
        };
        self.path.perform(client, out, api::FlagOperation::Rule(rule)).await
    }
}

impl Rollout {
    /// Also checks the share, whose position depends on the form of the name.
    pub fn split_name(&mut self) -> Result<(), Failure> {
        self.path.name.split(Some(&mut self.percent))?;
        if [&self.percent, &self.ramp, &self.split].into_iter().flatten().count() != 1 {
            return Err(Failure::usage("a rollout needs one of a percentage, --ramp and --split")
                .hint("for example `meridian flag rollout shop/dark 25`"));
        }
        self.percent.as_deref().map(share).transpose().map(drop).map_err(Failure::usage)
    }

    pub async fn run(&self, client: &Client, out: &mut Out) -> Result<(), Failure> {
        let rollout = api::FlagRollout {
            rule: self.rule.clone(),
            percent: self.percent.clone(),
            variant: self.variant.clone(),
            ramp: self.ramp.clone(),
            split: self.split.clone(),
            by: self.by.clone(),
            ..api::FlagRollout::default()
        };
        self.path.perform(client, out, api::FlagOperation::Rollout(rollout)).await
    }
}

/// Checks a share such as `25`, `0.5` or `25%`.
pub(super) fn share(text: &str) -> Result<String, String> {
    typed::share(text).map(|_| text.to_owned())
}
