//! `meridian flag list`. "Enabled" is the switch of a flag; `on` and `off` are variants that users get.

use clap::Args;
use meridian_client::config::api;
use meridian_client::{Client, Kind};
use meridian_domain::flags::definition::{FlagDefinition, Percent, Timestamp};
use meridian_domain::flags::staleness::{Staleness, staleness};
use meridian_runtime::clock::unix_s;
use serde_json::json;

use super::query::{creation, find};
use super::usage::UsageByFlag;
use crate::config::Target;
use crate::failure::Failure;
use crate::out::Out;

/// The maximum number of rules in the column about users.
const RULES_SHOWN_MAX: usize = 3;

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
    /// Why it can be removed.
    stale: Vec<String>,
}

impl List {
    pub(super) async fn run(&self, client: &Client, out: &mut Out) -> Result<(), Failure> {
        if let Some(application) = &self.application {
            return self.print(out, self.read(client, application).await?);
        }
        let (mut all, mut denied) = (vec![], None);
        for listed in
            client.config_applications(api::ListApplicationsRequest {}).await?.applications
        {
            match self.read(client, &listed.name).await {
                Err(failure) if failure.kind() == Some(&Kind::Denied) => denied = Some(failure),
                flags => all.extend(flags?),
            }
        }
        match denied {
            Some(failure) if all.is_empty() => Err(failure),
            _ => self.print(out, all),
        }
    }

    async fn read(&self, client: &Client, application: &str) -> Result<Vec<Listed>, Failure> {
        let Some(definitions) = find(client, application, &self.target, None).await? else {
            return Ok(vec![]);
        };
        let usage = UsageByFlag::read(client, application, &self.target.env).await.ok();
        let now = Timestamp { unix_s: unix_s() };
        let each = definitions.flags.into_iter().map(|(name, flag)| {
            let mut stale: Vec<String> = staleness(&flag, now).iter().map(stale_text).collect();
            stale.extend(usage.as_ref().and_then(|usage| usage.unused(&name)));
            Listed { application: application.into(), name, flag, stale }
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
        for Listed { application, name, flag, mut stale } in all {
            let variants: Vec<&str> = flag.variants.keys().map(String::as_str).collect();
            let (owner, served) = (flag.owner.as_deref().unwrap_or_default(), served(&flag));
            objects.push(json!({
                "application": application,
                "flag": name,
                "enabled": flag.is_on(),
                "serves": served,
                "variants": variants,
                "rules": flag.rules.len(),
                "owner": owner,
                "stale": stale,
            }));
            // Every new flag has one variant for everybody, as the column about users says already.
            stale.retain(|reason| self.stale || !reason.starts_with(EVERYBODY_GETS));
            rows.push(vec![
                if self.application.is_some() { name } else { format!("{application}/{name}") },
                if flag.is_on() { "enabled" } else { "disabled" }.into(),
                served,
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
            let header = ["FLAG", "SWITCH", "USERS GET", "VARIANTS", "RULES", "OWNER", "STALE"];
            Ok(out.table(&header, rows)?)
        })
    }
}

const EVERYBODY_GETS: &str = "everybody gets";

fn stale_text(stale: &Staleness<'_>) -> String {
    match stale {
        Staleness::Expired(day) => format!("expired on {day}"),
        Staleness::OneVariant(variant) => format!("{EVERYBODY_GETS} {variant}"),
    }
}

/// What users get, such as `on for staff, on for 25 %, else off`.
fn served(flag: &FlagDefinition) -> String {
    let last = if flag.is_on() { &flag.default } else { &flag.off };
    let mut last = last.as_ref().and_then(Option::as_deref).unwrap_or("the default of the program");
    if !flag.is_on() {
        return last.into();
    }
    let mut parts = vec![];
    parts.extend((!flag.users.is_empty()).then(|| "individual variants".to_owned()));
    for rule in flag.rules.iter().filter(|rule| rule.enabled != Some(false)) {
        let other = if rule.split.is_some() { "a split" } else { "a computed variant" };
        let variant = rule.serve.as_deref().unwrap_or(other);
        let share = rule.percent.filter(|share| *share != Percent::WHOLE);
        let share = share.map(|share| format!("{} %", json!(share)));
        let share = share.or_else(|| rule.ramp.as_ref().map(|_| "a changing share".into()));
        let group = rule.condition.as_ref().map(|_| rule.name.clone());
        let users: Vec<String> = share.into_iter().chain(group).collect();
        if users.is_empty() {
            last = variant;
            break;
        }
        parts.push(format!("{variant} for {}", users.join(" of ")));
    }
    if parts.len() > RULES_SHOWN_MAX {
        parts.truncate(RULES_SHOWN_MAX);
        parts.push("…".into());
    }
    parts.push(if parts.is_empty() { last.into() } else { format!("else {last}") });
    parts.extend(flag.requires.iter().flatten().map(|it| format!("requires {}", it.flag)));
    parts.join(", ")
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn the_list_says_what_users_get() {
        let staff = json!({"name": "staff", "if": {"segment": "staff"}, "serve": "on"});
        let share = |percent| json!({"name": "rollout", "percent": percent, "serve": "on"});
        for (enabled, rules, expected) in [
            (true, json!([]), "off"),
            (true, json!([staff, share(25)]), "on for staff, on for 25 %, else off"),
            (true, json!([share(100), staff]), "on"),
            (false, json!([share(100)]), "the default of the program"),
        ] {
            let flag = json!({"default": "off", "enabled": enabled, "rules": rules});
            assert_eq!(served(&serde_json::from_value(flag).unwrap()), expected);
        }
    }
}
