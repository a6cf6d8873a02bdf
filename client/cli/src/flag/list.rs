//! `meridian flag list`. "Enabled" is the switch of a flag; `on` and `off` are variants that users get.

use std::collections::BTreeMap;

use clap::Args;
use meridian_client::config::api;
use meridian_client::{Client, Kind};
use meridian_domain::flags::Definitions;
use meridian_domain::flags::definition::{FlagDefinition, Timestamp};
use meridian_domain::flags::staleness::{Staleness, staleness};
use meridian_domain::flags::summary::summary;
use meridian_runtime::clock::unix_s;
use serde_json::json;

use super::query::{creation, find};
use super::usage::UsageByFlag;
use crate::config::Target;
use crate::failure::Failure;
use crate::out::Out;

/// The maximum number of environments that a list without `--env` shows. Each needs a request.
const ENVIRONMENTS_MAX: usize = 12;

#[derive(Debug, Args)]
pub(super) struct List {
    /// The application; default: all that you may read
    application: Option<String>,
    #[command(flatten)]
    target: Target,
    /// Show only flags that can be removed: expired ones, those with one variant for everybody, and those that nobody
    /// has evaluated for 30 days
    #[arg(long)]
    stale: bool,
}

/// A flag in the list.
struct Listed {
    application: String,
    name: String,
    flag: FlagDefinition,
    /// What users get at the target of the command, which is the defaults without `--env`.
    serves: String,
    /// The environments that have the flag, with protected ones first.
    states: Vec<State>,
    stale: Vec<Stale>,
}

/// Why a flag can be removed.
struct Stale {
    text: String,
    /// Every new flag has one variant for everybody, as the column about users says already.
    is_usual: bool,
}

struct State {
    environment: String,
    is_enabled: bool,
    serves: String,
}

impl List {
    pub(super) async fn run(&self, client: &Client, out: &mut Out) -> Result<(), Failure> {
        let mut environments = self.environments(client).await?;
        if environments.len() > ENVIRONMENTS_MAX {
            out.note(format!(
                "only {ENVIRONMENTS_MAX} of {} environments are shown; --env selects another one",
                environments.len()
            ))?;
            environments.truncate(ENVIRONMENTS_MAX);
        }
        if let Some(application) = &self.application {
            return self.print(out, self.read(client, application, &environments).await?);
        }

        let (mut all, mut denied) = (vec![], None);
        for listed in
            client.config_applications(api::ListApplicationsRequest {}).await?.applications
        {
            match self.read(client, &listed.name, &environments).await {
                Err(failure) if failure.kind() == Some(&Kind::Denied) => denied = Some(failure),
                flags => all.extend(flags?),
            }
        }
        match denied {
            Some(failure) if all.is_empty() => Err(failure),
            _ => self.print(out, all),
        }
    }

    /// The environments to show beside the defaults, with protected ones first. None with `--env`.
    async fn environments(&self, client: &Client) -> Result<Vec<String>, Failure> {
        if !self.target.env.is_empty() {
            return Ok(vec![]);
        }
        let found = client.config_environments(api::ListEnvironmentsRequest {}).await;
        let mut all = match found.map_err(Failure::from) {
            Err(failure) if failure.kind() == Some(&Kind::Denied) => vec![],
            found => found?.environments,
        };
        all.sort_by_key(|it| it.state.as_ref().is_none_or(|state| state.approvals == 0));
        Ok(all.into_iter().map(|it| it.name).collect())
    }

    async fn read(
        &self,
        client: &Client,
        application: &str,
        environments: &[String],
    ) -> Result<Vec<Listed>, Failure> {
        let Some(definitions) = find(client, application, &self.target, None).await? else {
            return Ok(vec![]);
        };
        let mut places = vec![];
        for environment in environments {
            let mut target = self.target.clone();
            target.env.clone_from(environment);
            match find(client, application, &target, None).await {
                Err(failure) if failure.kind() == Some(&Kind::Denied) => {}
                found => places.extend(found?.map(|found| (environment, found))),
            }
        }

        let usage = UsageByFlag::read(client, application, &self.target.env).await.ok();
        let now = Timestamp { unix_s: unix_s() };
        let each = definitions.flags.iter().map(|(name, flag)| {
            let own = (!self.target.env.is_empty()).then_some((&self.target.env, &definitions));
            let all = own
                .into_iter()
                .chain(places.iter().map(|(environment, found)| (*environment, found)));
            let states: Vec<_> = all
                .filter_map(|(environment, found)| State::of(environment, name, found))
                .collect();
            let serves = summary(name, &definitions);

            // One variant in the defaults says nothing about an environment with rules of its own.
            let is_same = states
                .iter()
                .all(|state| state.serves == serves && state.is_enabled == flag.is_on());
            let reasons = staleness(flag, now)
                .into_iter()
                .filter(|it| is_same || matches!(it, Staleness::Expired(_)));
            let mut stale: Vec<_> = reasons
                .map(|it| Stale {
                    text: stale_text(&it),
                    is_usual: matches!(it, Staleness::OneVariant(_)),
                })
                .collect();
            let unused = usage.as_ref().and_then(|usage| usage.unused(name));
            stale.extend(unused.map(|text| Stale { text, is_usual: false }));

            Listed {
                application: application.into(),
                name: name.clone(),
                flag: flag.clone(),
                serves,
                states,
                stale,
            }
        });
        Ok(each.collect())
    }

    fn print(&self, out: &mut Out, mut all: Vec<Listed>) -> Result<(), Failure> {
        let if_empty = match &self.application {
            _ if !all.is_empty() => "no stale flags".to_owned(),
            Some(name) => format!("application {name:?} has no flags; {}", creation(name)),
            None => format!("there are no flags; {}", creation("APPLICATION")),
        };
        all.retain(|listed| !self.stale || !listed.stale.is_empty());

        let (mut rows, mut objects) = (vec![], vec![]);
        for Listed { application, name, flag, serves, states, stale } in all {
            let variants: Vec<&str> = flag.variants.keys().map(String::as_str).collect();
            let owner = flag.owner.as_deref().unwrap_or_default();
            let each = states.iter().map(|it| json!({"environment": it.environment, "enabled": it.is_enabled, "serves": it.serves}));
            objects.push(json!({
                "application": application,
                "flag": name,
                "enabled": flag.is_on(),
                "serves": serves,
                "environments": each.collect::<Vec<_>>(),
                "public": flag.is_public(),
                "variants": variants,
                "rules": flag.rules.len(),
                "owner": owner,
                "stale": stale.iter().map(|reason| &reason.text).collect::<Vec<_>>(),
            }));

            let shown = stale.into_iter().filter(|reason| self.stale || !reason.is_usual);
            let stale: Vec<String> = shown.map(|reason| reason.text).collect();
            let name =
                if self.application.is_some() { name } else { format!("{application}/{name}") };
            rows.push(vec![
                if flag.is_public() { format!("{name} (public)") } else { name },
                switches(&states, flag.is_on()),
                if states.is_empty() { format!("defaults: {serves}") } else { results(&states) },
                variants.join(", "),
                flag.rules.len().to_string(),
                owner.into(),
                stale.join("; "),
            ]);
        }

        out.show(&json!({"flags": objects}), |out| {
            if rows.is_empty() {
                return Ok(out.line(if_empty)?);
            }
            Ok(out.table(
                &["FLAG", "SWITCH", "USERS GET", "VARIANTS", "RULES", "OWNER", "STALE"],
                rows,
            )?)
        })
    }
}

impl State {
    fn of(environment: &str, flag: &str, definitions: &Definitions) -> Option<Self> {
        let is_enabled = definitions.flags.get(flag)?.is_on();
        Some(Self {
            environment: environment.into(),
            is_enabled,
            serves: summary(flag, definitions),
        })
    }
}

/// `enabled`, or `disabled in prod`.
fn switches(states: &[State], is_enabled_in_defaults: bool) -> String {
    let disabled: Vec<&str> =
        states.iter().filter(|it| !it.is_enabled).map(|it| it.environment.as_str()).collect();
    if disabled.is_empty() && (is_enabled_in_defaults || !states.is_empty()) {
        "enabled".into()
    } else if disabled.len() == states.len() {
        "disabled".into()
    } else {
        format!("disabled in {}", disabled.join(", "))
    }
}

/// `prod: on for 25 %; dev, staging: on`.
fn results(states: &[State]) -> String {
    let mut groups: BTreeMap<usize, (&str, Vec<&str>)> = BTreeMap::new();
    for state in states {
        let first = states.iter().take_while(|other| other.serves != state.serves).count();
        groups.entry(first).or_insert((&state.serves, vec![])).1.push(&state.environment);
    }
    let each = groups
        .into_values()
        .map(|(serves, environments)| format!("{}: {serves}", environments.join(", ")));
    each.collect::<Vec<_>>().join("; ")
}

fn stale_text(stale: &Staleness<'_>) -> String {
    match stale {
        Staleness::Expired(day) => format!("expired on {day}"),
        Staleness::OneVariant(variant) => format!("everybody gets {variant}"),
    }
}
