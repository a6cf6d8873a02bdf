//! `meridian rollout start`.

use std::path::Path;
use std::time::Duration;

use clap::Args;
use meridian_client::Client;
use meridian_client::config::api::GetConfigRequest;
use meridian_client::rollout::api::{RolloutPlan, RolloutStep, StartRolloutRequest};
use meridian_domain::config::format::Format;
use meridian_domain::config::pointer::Pointer;
use meridian_domain::config::validation::purpose::Purpose;
use meridian_domain::config::value::Value;
use meridian_domain::rollout::Plan;
use meridian_domain::schema::fields::UnknownField;
use meridian_proto::api::rollout::write_plan;

use crate::failure::Failure;

pub(super) const DESCRIPTION: &str = "\
Start the rollout of a pending change

Selected instances use the new values before they are committed, step by step. The rollout continues while they report no \
problem, and the change is committed at the end. An abort gives the committed values back to all instances.

    meridian change create sale --set shop/limits@defaults#/max=20
    meridian rollout start sale --plan canary
    meridian rollout start sale --step 1%:10m --step region=eu:30m --step 100%:10m:approval --bake 1h
    meridian rollout start sale --plan rollout.yaml

Plans: canary (1 %, 10 % and 50 % for 10 minutes each), blue-green (instances with the label colour=green until you resume the \
rollout), switch (all at the same time), APPLICATION/DOCUMENT in the cluster, or a file.";

#[derive(Debug, Args)]
pub(super) struct Start {
    /// Name of the change
    change: String,
    /// canary, blue-green, switch, APPLICATION/DOCUMENT or a file; without it and --step, canary
    #[arg(long, value_name = "PLAN")]
    plan: Option<String>,
    /// A step: INSTANCES[:DURATION[:GATE]]; can be repeated
    ///
    /// INSTANCES are a percentage, region=NAME, label NAME=VALUE or instance=NAME, separated by commas. GATE is resume or
    /// approval: a person has to continue after this step.
    #[arg(long = "step", value_name = "STEP", value_parser = step)]
    steps: Vec<RolloutStep>,
    /// How long all instances use the new values before they are committed
    #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration)]
    bake: Option<Duration>,
    /// How long a step may wait for evidence after its time; then a person decides
    #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration)]
    deadline: Option<Duration>,
    /// The number of requests that each step needs, if the services count them
    #[arg(long, value_name = "NUMBER")]
    requests: Option<u64>,
}

fn seconds(duration: Duration) -> u32 {
    u32::try_from(duration.as_secs()).unwrap_or(u32::MAX)
}

/// Parses a step, for example `10%,region=eu:5m:approval`.
fn step(text: &str) -> Result<RolloutStep, String> {
    let mut parts = text.split(':');
    let mut step = RolloutStep::default();
    let mut percent = None;
    for selector in parts.next().unwrap_or_default().split(',') {
        if let Some(number) = selector.strip_suffix('%') {
            let number = number.trim().parse::<f64>();
            percent = Some(number.map_err(|_| format!("{selector:?} is not a percentage"))?);
            continue;
        }
        match selector.split_once('=') {
            Some(("region", name)) => step.regions.push(name.into()),
            Some(("instance", name)) => step.instances.push(name.into()),
            Some((name, value)) => drop(step.labels.insert(name.into(), value.into())),
            None => {
                return Err(format!(
                    "{selector:?} selects no instances; use 10%, region=NAME, NAME=VALUE or instance=NAME"
                ));
            }
        }
    }
    let is_share = !step.regions.is_empty() || !step.labels.is_empty();
    step.percent = percent.unwrap_or(if is_share { 100.0 } else { 0.0 });
    if let Some(hold) = parts.next().filter(|hold| !hold.is_empty()) {
        let hold = humantime::parse_duration(hold).map_err(|error| format!("{hold:?}: {error}"))?;
        step.hold_seconds = seconds(hold);
    }
    step.gate = parts.next().unwrap_or_default().into();
    if parts.next().is_some() {
        return Err("a step has the form INSTANCES:DURATION:GATE".into());
    }
    Ok(step)
}

impl Start {
    pub(super) async fn request(&self, client: &Client) -> Result<StartRolloutRequest, Failure> {
        let (plan_name, mut plan) = match self.plan.as_deref() {
            None if !self.steps.is_empty() => (String::new(), RolloutPlan::default()),
            None => ("canary".into(), RolloutPlan::default()),
            Some(name @ ("canary" | "blue-green" | "switch")) => {
                (name.into(), RolloutPlan::default())
            }
            Some(place) => find_plan(client, place).await?,
        };
        if !self.steps.is_empty() {
            plan.steps.clone_from(&self.steps);
        }
        if let Some(bake) = self.bake {
            plan.bake_seconds = Some(seconds(bake));
        }
        if let Some(deadline) = self.deadline {
            plan.deadline_seconds = Some(seconds(deadline));
        }
        if self.requests.is_some() {
            plan.requests_min = self.requests;
        }
        Ok(StartRolloutRequest { change: self.change.clone(), plan_name, plan: Some(plan) })
    }
}

/// The name of a document in the cluster, which the member reads, or the plan in a file.
async fn find_plan(client: &Client, place: &str) -> Result<(String, RolloutPlan), Failure> {
    match crate::terminal::input::read_file(place) {
        Ok(bytes) => Ok((String::new(), write_plan(&plan_of_file(place, &bytes)?))),
        Err(error) => {
            let is_missing = error.kind() == std::io::ErrorKind::NotFound;
            let Some((application, document)) =
                place.split_once('/').filter(|(_, rest)| is_missing && !rest.contains('/'))
            else {
                return Err(Failure::io(place, &error).hint(
                    "the plans are canary, blue-green, switch, APPLICATION/DOCUMENT or a file",
                ));
            };
            let request = GetConfigRequest {
                application: application.into(),
                document: document.into(),
                ..GetConfigRequest::default()
            };
            let found = client.config_get(request).await?;
            let value = Format::Json.read(&found.body);
            let value = value.map_err(|error| Failure::usage(format!("{place}: {error}")))?;
            for field in Purpose::RolloutPlan.new_ignored_fields(None, &value) {
                note!("meridian: {place}: Meridian ignores {field}");
            }
            for field in unknown_fields(place, &value)? {
                note!("meridian: problem in {place}{field}");
            }
            Ok((place.into(), RolloutPlan::default()))
        }
    }
}

fn unknown_fields(place: &str, document: &Value) -> Result<Vec<UnknownField>, Failure> {
    Plan::unknown_fields(document).map_err(|error| Failure::usage(format!("{place}: {error}")))
}

/// Parses the plan in a file. An unknown field is an error, because a misspelt condition would not protect anything.
fn plan_of_file(path: &str, bytes: &[u8]) -> Result<Plan, Failure> {
    let name = Path::new(path).file_name().and_then(|name| name.to_str());
    let format = name.and_then(Format::of_file).unwrap_or(Format::Yaml);
    let value = format.read(bytes);
    let value = value.map_err(|error| Failure::usage(format!("{path}: {error}")))?;
    let unknown = unknown_fields(path, &value)?.into_iter().map(|field| {
        let line = Pointer::parse(&field.path).and_then(|at| format.line_of(bytes, &at));
        let line = line.map(|line| format!(", line {line}")).unwrap_or_default();
        format!("{path}{line}: {field}")
    });
    let unknown: Vec<String> = unknown.collect();
    if !unknown.is_empty() {
        return Err(Failure::usage(unknown.join("\n"))
            .hint("`meridian schema catalogue canary --example` is a valid plan"));
    }
    for field in Purpose::RolloutPlan.new_ignored_fields(None, &value) {
        note!("meridian: {path}: Meridian ignores {field}");
    }
    let plan = Plan::from_document(&value);
    plan.map_err(|error| Failure::usage(format!("{path}: {error}")))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn a_step_selects_instances_and_has_a_time_and_a_gate() {
        let found = step("10%,region=eu,tier=web,instance=web-1:5m:approval").unwrap();
        assert_eq!(found.percent.to_string(), "10");
        assert_eq!(found.regions, ["eu"]);
        assert_eq!(found.labels["tier"], "web");
        assert_eq!(found.instances, ["web-1"]);
        assert_eq!((found.hold_seconds, &*found.gate), (300, "approval"));
        let whole = step("region=eu").unwrap();
        assert_eq!((whole.percent.to_string(), whole.hold_seconds), ("100".into(), 0));
        let one = step("instance=web-1::resume").unwrap();
        assert_eq!((one.percent.to_string(), &*one.gate), ("0".into(), "resume"));
    }

    #[test]
    fn an_unknown_field_in_a_file_is_an_error_with_its_line() {
        for (path, text, expected) in [
            (
                "plan.yaml",
                "steps: [{setWeight: 100}]\nbake: 2s\nanalisys: {}\n",
                "plan.yaml, line 3: /analisys: there is no field `analisys`; did you mean `analysis`?",
            ),
            (
                "a/plan.json",
                "{\"steps\": [{\n\"setWeight\": 1,\n\"region\": []}]}",
                "a/plan.json, line 3: /steps/0/region: there is no field `region`; did you mean `regions`?",
            ),
        ] {
            let failure = plan_of_file(path, text.as_bytes()).unwrap_err();
            assert!(failure.message().contains(expected), "{}", failure.message());
        }
        assert!(plan_of_file("plan", b"steps: [{setWeight: 1}]\nx-owner: ann\n").is_ok());
    }

    #[test]
    fn other_texts_are_no_steps() {
        for text in ["", "10", "x%", "10%:soon", "10%:1m:resume:x"] {
            assert!(step(text).is_err(), "{text}");
        }
    }
}
