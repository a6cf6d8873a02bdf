//! `meridian flag create` and `set`: everything about a flag except its rules.

use clap::Args;
use meridian_client::Client;
use meridian_client::config::api;
use meridian_domain::flags::definition::Day;
use meridian_domain::level;

use super::edit::FlagPath;
use super::rule::share;
use crate::connection::older_members;
use crate::failure::Failure;
use crate::out::Out;

/// The fields that both commands set.
#[derive(Debug, Args)]
struct Fields {
    /// A variant with its value, as JSON or text; can be repeated. All values have the same type
    #[arg(long = "variant", value_name = "NAME=VALUE")]
    variants: Vec<String>,
    /// The variant if no rule applies; none: the default value in the service's code
    #[arg(long, value_name = "VARIANT")]
    default: Option<String>,
    /// The variant while the flag is disabled; none: the default value in the service's code. A new boolean flag is false without it
    #[arg(long, value_name = "VARIANT")]
    off: Option<String>,
    /// What the flag is for
    #[arg(long, value_name = "TEXT")]
    description: Option<String>,
    /// The person or team that answers questions about the flag
    #[arg(long, value_name = "TEXT")]
    owner: Option<String>,
    /// The last day on which the flag should exist, for example 2027-03-01. Then `list --stale` shows it
    #[arg(long, value_name = "DATE")]
    expires: Option<Day>,
    /// Let public tokens, which web pages contain, get the results of this flag
    #[arg(long)]
    public: bool,
}

#[derive(Debug, Args)]
pub(super) struct Create {
    #[command(flatten)]
    pub(super) path: FlagPath,
    #[command(flatten)]
    fields: Fields,
    /// Give the variant with the value true to this share of the users. It is one change, which is approved once
    #[arg(long, value_name = "PERCENT", value_parser = share)]
    rollout: Option<String>,
    /// Create the flag for all environments, but roll it out only in this one
    #[arg(long, value_name = "NAME", requires = "rollout", conflicts_with = "place")]
    rollout_env: Option<String>,
}

#[derive(Debug, Args)]
pub(super) struct Set {
    #[command(flatten)]
    pub(super) path: FlagPath,
    #[command(flatten)]
    fields: Fields,
    /// Remove a variant; can be repeated
    #[arg(long, value_name = "NAME")]
    remove_variant: Vec<String>,
    /// The variant of an individual user, by targeting key; can be repeated
    #[arg(long = "assign", value_name = "KEY=VARIANT")]
    assignments: Vec<String>,
    /// Remove the individual variant of a user; can be repeated
    #[arg(long = "unassign", value_name = "KEY")]
    unassigned: Vec<String>,
    /// Another flag that must have one of these variants; can be repeated
    #[arg(long = "require", value_name = "FLAG=VARIANT,..")]
    requires: Vec<String>,
    /// Remove the requirement on another flag; can be repeated
    #[arg(long, value_name = "FLAG")]
    remove_requirement: Vec<String>,
    /// Hide the flag from public tokens again
    #[arg(long, conflicts_with = "public")]
    private: bool,
}

impl Fields {
    fn to_api(&self) -> api::FlagFields {
        api::FlagFields {
            variants: self.variants.clone(),
            default_variant: self.default.clone(),
            off_variant: self.off.clone(),
            description: self.description.clone(),
            owner: self.owner.clone(),
            expires: self.expires.map(|day| day.to_string()),
            is_public: self.public.then_some(true),
            ..api::FlagFields::default()
        }
    }
}

impl Create {
    pub async fn run(&self, client: &Client, out: &mut Out) -> Result<(), Failure> {
        if self.fields.public {
            older_members::require::<{ level::PUBLIC_TOKENS }>(client, "--public").await?;
        }
        if self.rollout.is_some() {
            older_members::require::<{ level::RULE_INTENTIONS }>(client, "--rollout").await?;
        }
        let place = self.rollout_env.as_ref().map(|name| format!("environment/{name}"));
        let launch = self.rollout.clone().map(|percent| api::FlagLaunch {
            place: place.unwrap_or_default(),
            rules: vec![],
            rollout: Some(api::FlagRollout { percent: Some(percent), ..Default::default() }),
        });
        let creation = api::FlagOperation::Create(self.fields.to_api());
        self.path.perform_with(client, out, creation, launch).await
    }
}

impl Set {
    pub async fn run(&self, client: &Client, out: &mut Out) -> Result<(), Failure> {
        if self.fields.public || self.private {
            let option = if self.private { "--private" } else { "--public" };
            older_members::require::<{ level::PUBLIC_TOKENS }>(client, option).await?;
        }
        let fields = api::FlagFields {
            remove_variants: self.remove_variant.clone(),
            assign: self.assignments.clone(),
            unassign: self.unassigned.clone(),
            require: self.requires.clone(),
            remove_requirements: self.remove_requirement.clone(),
            is_public: (self.fields.public || self.private).then_some(self.fields.public),
            ..self.fields.to_api()
        };
        self.path.perform(client, out, api::FlagOperation::Set(fields)).await
    }
}
