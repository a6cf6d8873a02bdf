//! Conversions between `meridian.v1.RolloutService` and the domain.

use std::collections::BTreeSet;

use meridian_domain::actor;
use meridian_domain::config::layer::Labels;
use meridian_domain::config::name::{LabelName, LabelValue, Region};
use meridian_domain::config::rejection::ConfigRejection;
use meridian_domain::rejection::Rejection;
use meridian_domain::rollout::audience::WEIGHT_MAX;
use meridian_domain::rollout::losses::Cause;
use meridian_domain::rollout::plan::weight_of;
use meridian_domain::rollout::rows::Transition;
use meridian_domain::rollout::{
    Analysis, Audience, Condition, Gate, InstanceCounts, Plan, RolloutRejection, Source, Stage,
    Status, Step, StoredRollout,
};

use super::v1;

/// The interval of an analysis if the request contains none, in seconds.
const INTERVAL_SECONDS_DEFAULT: u32 = 60;
const GATES: [(Gate, &str); 3] =
    [(Gate::Open, ""), (Gate::Resume, "resume"), (Gate::Approval, "approval")];

fn invalid(what: String) -> Rejection {
    RolloutRejection::Invalid { what }.into()
}

fn ms(seconds: u32) -> u64 {
    u64::from(seconds) * 1_000
}

fn seconds(ms: u64) -> u32 {
    u32::try_from(ms / 1_000).unwrap_or(u32::MAX)
}

/// Converts the plan of a request: a named one with the changes of the message, or the message alone. `stored` is the plan in the
/// document, if the request names one.
pub fn plan(request: &v1::StartRolloutRequest, stored: Option<Plan>) -> Result<Plan, Rejection> {
    let empty = v1::RolloutPlan::default();
    let message = request.plan.as_ref().unwrap_or(&empty);
    let mut plan = match (stored, request.plan_name.as_str()) {
        (Some(plan), _) => plan,
        (None, "") => Plan::new(vec![]),
        (None, name) => Plan::named(name)?,
    };
    if !message.steps.is_empty() {
        plan.steps = message.steps.iter().map(step).collect::<Result<_, Rejection>>()?;
    }
    if let Some(is_synchronised) = message.synchronised {
        plan.is_synchronised = is_synchronised;
    }
    if let Some(seconds) = message.bake_seconds {
        plan.bake_ms = ms(seconds);
    }
    if let Some(seconds) = message.deadline_seconds {
        plan.deadline_ms = ms(seconds);
    }
    if message.false_alarms != 0.0 {
        plan.false_alarms = message.false_alarms;
    }
    if let Some(requests) = message.requests_min {
        plan.requests_min = requests;
    }
    if !message.analyses.is_empty() {
        plan.analyses = message.analyses.iter().map(analysis).collect::<Result<_, Rejection>>()?;
    }
    Ok(plan)
}

fn step(step: &v1::RolloutStep) -> Result<Step, Rejection> {
    if !(0.0..=100.0).contains(&step.percent) {
        return Err(invalid("the percentage of a step is 0 to 100".into()));
    }
    let regions = step.regions.iter().map(|name| Region::new(name));
    let labels = step.labels.iter();
    let labels = labels.map(|(name, value)| {
        let pair = (LabelName::new(name)?, LabelValue::new(value)?);
        Ok::<_, Rejection>(pair)
    });
    let mut gates = GATES.iter();
    let gate = gates.find(|(_, name)| *name == step.gate);
    let gate = gate.ok_or_else(|| invalid("the gate of a step is resume or approval".into()))?;
    Ok(Step {
        audience: Audience {
            weight: weight_of(step.percent),
            regions: regions.collect::<Result<_, ConfigRejection>>()?,
            labels: Labels::of(labels.collect::<Result<Vec<_>, Rejection>>()?)?,
            instances: step.instances.iter().map(|name| name.as_str().into()).collect(),
        },
        hold_ms: ms(step.hold_seconds),
        gate: gate.0,
    })
}

fn analysis(analysis: &v1::RolloutAnalysis) -> Result<Analysis, Rejection> {
    let endpoint = analysis.endpoint.as_str().into();
    let source = match analysis.query.as_str() {
        "" if analysis.condition.is_empty() => Source::Webhook { endpoint },
        "" => return Err(invalid("a condition of an analysis needs a query".into())),
        query => Source::Prometheus {
            endpoint,
            query: query.into(),
            condition: Condition::parse(&analysis.condition)?,
        },
    };
    let interval_seconds = match analysis.interval_seconds {
        0 => INTERVAL_SECONDS_DEFAULT,
        seconds => seconds,
    };
    Ok(Analysis {
        name: analysis.name.as_str().into(),
        source,
        interval_ms: ms(interval_seconds),
        failures_max: analysis.failure_limit,
    })
}

fn write_names(names: &BTreeSet<Box<str>>) -> Vec<String> {
    names.iter().map(ToString::to_string).collect()
}

fn write_step(step: &Step) -> v1::RolloutStep {
    let audience = &step.audience;
    let labels = audience.labels.iter();
    let mut gates = GATES.iter();
    let gate = gates.find(|(gate, _)| *gate == step.gate);
    v1::RolloutStep {
        percent: f64::from(audience.weight) * 100.0 / f64::from(WEIGHT_MAX),
        regions: audience.regions.iter().map(ToString::to_string).collect(),
        labels: labels.map(|(name, value)| (name.to_string(), value.to_string())).collect(),
        instances: write_names(&audience.instances),
        hold_seconds: seconds(step.hold_ms),
        gate: gate.map_or("", |(_, name)| name).into(),
    }
}

/// Converts a plan to its message.
pub fn write_plan(plan: &Plan) -> v1::RolloutPlan {
    let analyses = plan.analyses.iter().map(|analysis| {
        let (endpoint, query, condition) = match &analysis.source {
            Source::Prometheus { endpoint, query, condition } => {
                (endpoint, &**query, condition.text())
            }
            Source::Webhook { endpoint } => (endpoint, "", ""),
        };
        v1::RolloutAnalysis {
            name: analysis.name.to_string(),
            endpoint: endpoint.to_string(),
            query: query.into(),
            condition: condition.into(),
            interval_seconds: seconds(analysis.interval_ms),
            failure_limit: analysis.failures_max,
        }
    });
    v1::RolloutPlan {
        steps: plan.steps.iter().map(write_step).collect(),
        synchronised: Some(plan.is_synchronised),
        bake_seconds: Some(seconds(plan.bake_ms)),
        deadline_seconds: Some(seconds(plan.deadline_ms)),
        false_alarms: plan.false_alarms,
        requests_min: Some(plan.requests_min),
        analyses: analyses.collect(),
    }
}

/// The number of a step, counted from 1; zero for the bake.
fn write_stage(stage: Stage) -> u32 {
    match stage {
        Stage::Step(step) => step as u32 + 1,
        Stage::Bake => 0,
    }
}

/// The name of a status and of its reason.
fn write_status(status: &Status) -> (String, String) {
    let (name, reason) = match status {
        Status::Running => ("running", ""),
        Status::Paused(reason) => ("paused", reason.name()),
        Status::Completed => ("completed", ""),
        Status::Aborted(reason) => ("aborted", reason.name()),
    };
    (name.into(), reason.into())
}

fn write_transition(transition: &Transition) -> v1::RolloutTransition {
    let (status, reason) = write_status(&transition.status);
    v1::RolloutTransition {
        unix_ms: transition.at_ms,
        who: actor::credential(&transition.by),
        step: write_stage(transition.stage),
        status,
        reason,
    }
}

/// Converts a rollout to its message, without the numbers of instances.
pub fn rollout(stored: &StoredRollout) -> v1::Rollout {
    let rollout = &stored.rollout;
    let (status, reason) = write_status(&rollout.status);
    let documents = stored.documents.iter().map(|place| {
        let environment = place.environment.as_ref();
        v1::RolloutDocument {
            application: place.application.to_string(),
            document: place.document.to_string(),
            environment: environment.map(ToString::to_string).unwrap_or_default(),
        }
    });
    v1::Rollout {
        change: stored.change.to_string(),
        status,
        reason,
        explanation: rollout.explanation(),
        step: write_stage(rollout.stage),
        since_unix_ms: rollout.since_ms,
        waits_for: if rollout.has_ended() { String::new() } else { rollout.waits_for.to_string() },
        plan: Some(write_plan(&rollout.plan)),
        documents: documents.collect(),
        started_by: actor::credential(&stored.started_by),
        started_by_name: actor::name(&stored.started_by),
        started_unix_ms: stored.started_ms,
        ended_unix_ms: stored.ended_ms,
        transitions: stored.transitions.iter().map(write_transition).collect(),
        instances: None,
        requests: rollout.requests,
        errors: rollout.errors,
        error_evidence: rollout.test.evidence(),
        lost: rollout.roster.losses.named.iter().map(ToString::to_string).collect(),
        cannot_see: rollout.blind_spot().unwrap_or_default(),
    }
}

/// Converts the numbers of instances to their message.
pub fn instances(
    stored: &StoredRollout,
    counts: &InstanceCounts,
    unheard: Vec<String>,
) -> v1::RolloutInstances {
    let roster = &stored.rollout.roster;
    let failed = roster.losses.named.iter().filter(|loss| loss.cause == Cause::Failed);
    let mut crashed = stored.rollout.crashed.clone();
    crashed.extend(failed.map(|loss| loss.instance.clone()));
    v1::RolloutInstances {
        selected: counts.selected.max(roster.size),
        applied: counts.applied,
        prepared: counts.prepared,
        rejected: counts.rejected,
        others: counts.others,
        crashed: write_names(&crashed),
        unheard,
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

    use super::*;

    fn request() -> v1::StartRolloutRequest {
        let step = v1::RolloutStep {
            percent: 12.5,
            regions: vec!["eu".into()],
            labels: [("tier".into(), "canary".into())].into(),
            instances: vec!["web-1".into()],
            hold_seconds: 60,
            gate: "approval".into(),
        };
        let analysis = v1::RolloutAnalysis {
            name: "errors".into(),
            endpoint: "metrics".into(),
            query: "up".into(),
            condition: "result[0] == 1".into(),
            interval_seconds: 30,
            failure_limit: 2,
        };
        v1::StartRolloutRequest {
            change: "sale".into(),
            plan_name: String::new(),
            plan: Some(v1::RolloutPlan {
                steps: vec![step],
                synchronised: Some(false),
                bake_seconds: Some(5),
                deadline_seconds: Some(6),
                false_alarms: 0.05,
                requests_min: Some(7),
                analyses: vec![analysis],
            }),
        }
    }

    #[test]
    fn a_plan_is_converted_without_loss() {
        let request = request();
        assert_eq!(write_plan(&plan(&request, None).unwrap()), request.plan.unwrap());
    }

    #[test]
    fn a_message_changes_parts_of_a_named_plan() {
        let named = v1::StartRolloutRequest {
            plan_name: "canary".into(),
            plan: Some(v1::RolloutPlan { bake_seconds: Some(0), ..v1::RolloutPlan::default() }),
            ..v1::StartRolloutRequest::default()
        };
        let expected = Plan { bake_ms: 0, ..Plan::named("canary").unwrap() };
        assert_eq!(plan(&named, None).unwrap(), expected);
    }

    #[test]
    fn invalid_parts_of_a_plan_are_rejected() {
        let edits: [fn(&mut v1::RolloutPlan); 6] = [
            |plan| plan.steps[0].percent = 100.5,
            |plan| plan.steps[0].percent = f64::NAN,
            |plan| plan.steps[0].regions = vec!["a/b".into()],
            |plan| plan.steps[0].gate = "open".into(),
            |plan| plan.analyses[0].condition.clear(),
            |plan| plan.analyses[0].query.clear(),
        ];
        for (number, edit) in edits.iter().enumerate() {
            let mut request = request();
            edit(request.plan.as_mut().unwrap());
            assert!(plan(&request, None).is_err(), "{number}");
        }
    }
}
