//! `meridian change promote`, and `copy` and `rename` of documents, flags and secrets. The member computes their edits.

use clap::Args;
use meridian_client::Client;
use meridian_client::config::api;
use meridian_domain::level;

use super::{ChangeMode, ChangeOptions, effect, submit_edits};
use crate::arguments::flag_name::FlagName;
use crate::connection::older_members;
use crate::failure::Failure;
use crate::out::{Out, plain};

#[derive(Debug, Args)]
pub(crate) struct Promote {
    /// Name of the applied change
    pub(crate) change: String,
    /// The environment that gets its values; default: the next of dev, test, qa, integration, uat, staging, preprod and prod
    #[arg(long, value_name = "ENVIRONMENT", default_value = "", hide_default_value = true)]
    to: String,
    /// The environment whose values are taken, if the change has edited several
    #[arg(long, value_name = "ENVIRONMENT", default_value = "", hide_default_value = true)]
    from: String,
    /// Only the values at and below this path, such as shop/settings/max_items, or one rule; can be repeated. --dry-run lists the parts
    #[arg(long, value_name = "APPLICATION/DOCUMENT[/PATH]")]
    only: Vec<String>,
    #[command(flatten)]
    options: ChangeOptions,
}

impl Promote {
    pub(crate) async fn run(&self, client: &Client, out: &mut Out) -> Result<(), Failure> {
        if !self.only.is_empty() {
            older_members::require::<{ level::RULE_INTENTIONS }>(client, "--only").await?;
        }
        let edit = api::Edit::Promote(api::PromoteChange {
            change: self.change.clone(),
            environment: self.to.clone(),
            from_environment: self.from.clone(),
            only: self.only.clone(),
        });
        submit_edits(client, out, &self.options, vec![edit]).await?;
        if self.only.is_empty() && matches!(self.options.mode(), ChangeMode::DryRun) {
            self.list_parts(client, out).await?;
        }
        Ok(())
    }

    /// Prints what `--only` can select, if there is a choice.
    async fn list_parts(&self, client: &Client, out: &mut Out) -> Result<(), Failure> {
        let applied = effect::of_applied(client, &self.change).await;
        let mut parts = applied.map(|plan| plan.promotable).unwrap_or_default();
        parts.retain(|part| self.from.is_empty() || part.environment == self.from);
        if parts.len() < 2 {
            return Ok(());
        }
        out.aside("\n--only selects some of these parts:")?;
        for part in parts {
            out.aside(plain(format!("  {}  {}", part.path, part.value).trim_end()))?;
        }
        Ok(())
    }
}

/// Whether the source stays.
#[derive(Clone, Copy)]
pub(crate) enum Operation {
    Copy,
    Rename,
}

/// A document or a secret, and its target.
#[derive(Debug, Args)]
pub(crate) struct Named {
    /// The source, as APPLICATION/NAME
    source: String,
    /// The target, in the same form; default: the same name in another environment
    #[arg(required_unless_present = "to_env")]
    target: Option<String>,
    #[command(flatten)]
    places: Places,
}

/// A flag and its target.
#[derive(Debug, Args)]
pub(crate) struct NamedFlag {
    #[command(flatten)]
    source: FlagName,
    /// The new name; default: the same name in another environment or application
    name: Option<String>,
    /// The application of the target, if it is another one
    #[arg(long, value_name = "NAME")]
    to_application: Option<String>,
    #[command(flatten)]
    places: Places,
}

#[derive(Debug, Args)]
struct Places {
    /// Take only what this environment sets itself; `defaults` for the defaults. Without it: every layer, each to the same one
    #[arg(long, value_name = "NAME")]
    from_env: Option<String>,
    /// The environment of the target, or `defaults`; default: that of the source
    #[arg(long, value_name = "NAME", requires = "from_env")]
    to_env: Option<String>,
    /// Replace a target that exists
    #[arg(long)]
    replace: bool,
    #[command(flatten)]
    options: ChangeOptions,
}

impl Named {
    /// `kind` is `document` or `secret`.
    pub(crate) async fn run(
        &self,
        client: &Client,
        out: &mut Out,
        kind: &str,
        operation: Operation,
    ) -> Result<(), Failure> {
        let names = [self.source.clone(), self.target.clone().unwrap_or_default()];
        if let Some(name) = names.iter().find(|name| name.contains('@')) {
            let failure = Failure::usage(format!("{name:?} has an environment in its name"));
            return Err(failure.hint("name environments with --from-env and --to-env"));
        }
        self.places.submit(client, out, kind, operation, names).await
    }
}

impl NamedFlag {
    /// After a source in the form `APPLICATION/FLAG`, the target can have that form, too.
    pub(crate) fn split_names(&mut self) -> Result<(), Failure> {
        let has_one_word = self.source.application.contains('/');
        self.source.split(Some(&mut self.name))?;
        if has_one_word
            && self.to_application.is_none()
            && let Some((application, name)) = self.name.as_ref().and_then(|it| it.split_once('/'))
        {
            (self.to_application, self.name) = (Some(application.into()), Some(name.into()));
        }
        if self.name.is_none() && self.to_application.is_none() && self.places.to_env.is_none() {
            return Err(Failure::usage("the target is missing")
                .hint("add a new name, --to-env or --to-application"));
        }
        Ok(())
    }

    pub(crate) async fn run(
        &self,
        client: &Client,
        out: &mut Out,
        operation: Operation,
    ) -> Result<(), Failure> {
        let application = self.to_application.as_ref().unwrap_or(&self.source.application);
        let name = self.name.as_ref().unwrap_or(&self.source.flag);
        let names = [
            format!("{}/{}", self.source.application, self.source.flag),
            format!("{application}/{name}"),
        ];
        self.places.submit(client, out, "flag", operation, names).await
    }
}

impl Places {
    async fn submit(
        &self,
        client: &Client,
        out: &mut Out,
        kind: &str,
        operation: Operation,
        [from, to]: [String; 2],
    ) -> Result<(), Failure> {
        let item = api::CopyItem {
            kind: kind.to_owned(),
            from,
            to,
            from_place: place(self.from_env.as_deref()),
            to_place: place(self.to_env.as_deref()),
            replace: self.replace,
        };
        let edit = match operation {
            Operation::Copy => api::Edit::Copy(item),
            Operation::Rename => api::Edit::Rename(item),
        };
        submit_edits(client, out, &self.options, vec![edit]).await
    }
}

fn place(environment: Option<&str>) -> String {
    match environment {
        None => String::new(),
        Some("defaults") => "defaults".to_owned(),
        Some(name) => format!("environment/{name}"),
    }
}
