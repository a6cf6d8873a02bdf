//! Shows rollouts.

use std::process::ExitCode;
use std::time::{Duration, Instant};

use meridian_client::Client;
use meridian_client::rollout::api::{Rollout, RolloutPlan, RolloutStep};
use serde_json::{Value, json};

use crate::config::time;
use crate::failure::Failure;
use crate::out::Out;
use crate::terminal::person;

/// Polling interval of `show --watch`.
const WATCH_INTERVAL: Duration = Duration::from_secs(1);

/// The instances of a step: `10 %`, `100 % with region eu`.
fn audience(step: &RolloutStep) -> String {
    let mut parts = vec![];
    if step.percent > 0.0 {
        parts.push(format!("{} %", step.percent));
    }
    parts.extend(step.regions.iter().map(|name| format!("region {name}")));
    let mut labels: Vec<_> = step.labels.iter().collect();
    labels.sort();
    let labels = labels.iter().map(|(name, value)| format!("{name}={value}"));
    parts.extend(labels);
    parts.extend(step.instances.iter().cloned());
    parts.join(", ")
}

/// The current step: `step 2 of 3 (10 %)`.
fn step(rollout: &Rollout) -> String {
    let empty = RolloutPlan::default();
    let plan = rollout.plan.as_ref().unwrap_or(&empty);
    let index = (rollout.step as usize).checked_sub(1);
    match index.and_then(|index| plan.steps.get(index)) {
        Some(step) => {
            let (number, all) = (rollout.step, plan.steps.len());
            format!("step {number} of {all} ({})", audience(step))
        }
        None => "all instances".into(),
    }
}

fn status(rollout: &Rollout) -> String {
    match rollout.reason.as_str() {
        "" => rollout.status.clone(),
        reason => format!("{} ({reason})", rollout.status),
    }
}

/// Whether the last transition has begun the time of the same step again.
pub(super) fn repeats_step(rollout: &Rollout) -> bool {
    let [.., before, last] = rollout.transitions.as_slice() else { return false };
    before.step == last.step && last.unix_ms == rollout.since_unix_ms
}

/// How many instances use the new values.
fn instances(rollout: &Rollout) -> Option<String> {
    let counts = rollout.instances.as_ref()?;
    let (selected, others) = (counts.selected, counts.others);
    let is_preparing = counts.applied == 0 && counts.prepared > 0;
    let (number, what) = if is_preparing {
        (counts.prepared, "are ready for the new values")
    } else {
        (counts.applied, "use the new values")
    };
    Some(format!(
        "{number} of {selected} selected instances {what}, {others} use the committed ones"
    ))
}

/// Everything about a rollout in one line, for `--watch`.
fn line(rollout: &Rollout) -> String {
    if rollout.ended_unix_ms != 0 {
        let end = format!("{}: {}", rollout.change, status(rollout));
        return match rollout.cannot_see.as_str() {
            unseen if unseen.is_empty() || rollout.status != "completed" => end,
            unseen => format!("{end}; it could not see {unseen}"),
        };
    }
    let mut line = format!("{}: {}, {}", rollout.change, status(rollout), step(rollout));
    if let Some(instances) = instances(rollout) {
        line.push_str(&format!(": {instances}"));
    }
    let why = match rollout.explanation.as_str() {
        "" => &rollout.waits_for,
        explanation => explanation,
    };
    if !why.is_empty() {
        line.push_str(&format!("; {why}"));
    }
    line
}

fn object(rollout: &Rollout) -> Value {
    let plan = rollout.plan.as_ref();
    let steps = plan.map(|plan| {
        let steps = plan.steps.iter().map(|step| {
            json!({
                "percent": step.percent,
                "regions": step.regions,
                "labels": step.labels,
                "instances": step.instances,
                "hold_seconds": step.hold_seconds,
                "gate": step.gate,
            })
        });
        steps.collect::<Vec<_>>()
    });
    let counts = rollout.instances.as_ref().map(|counts| {
        json!({
            "selected": counts.selected,
            "applied": counts.applied,
            "prepared": counts.prepared,
            "rejected": counts.rejected,
            "others": counts.others,
            "crashed": counts.crashed,
            "unheard": counts.unheard,
        })
    });
    let documents = rollout.documents.iter().map(|place| {
        json!({
            "application": place.application,
            "document": place.document,
            "environment": place.environment,
        })
    });
    let transitions = rollout.transitions.iter().map(|transition| {
        json!({
            "time": time(transition.unix_ms),
            "who": transition.who,
            "step": transition.step,
            "status": transition.status,
            "reason": transition.reason,
        })
    });
    json!({
        "change": rollout.change,
        "status": rollout.status,
        "reason": rollout.reason,
        "explanation": rollout.explanation,
        "step": rollout.step,
        "steps": steps,
        "since": time(rollout.since_unix_ms),
        "waits_for": rollout.waits_for,
        "lost": rollout.lost,
        "cannot_see": rollout.cannot_see,
        "started_by": rollout.started_by,
        "started_by_name": rollout.started_by_name,
        "started": time(rollout.started_unix_ms),
        "ended": (rollout.ended_unix_ms != 0).then(|| time(rollout.ended_unix_ms)),
        "instances": counts,
        "requests": rollout.requests,
        "errors": rollout.errors,
        "error_evidence": rollout.error_evidence,
        "documents": documents.collect::<Vec<_>>(),
        "transitions": transitions.collect::<Vec<_>>(),
    })
}

pub(super) fn list(out: &mut Out, rollouts: &[Rollout]) -> Result<(), Failure> {
    let all: Vec<Value> = rollouts.iter().map(object).collect();
    let json = json!({"rollouts": all});
    let lines: Vec<String> =
        rollouts.iter().map(|rollout| format!("{}, {}", rollout.change, status(rollout))).collect();
    let rows = rollouts.iter().map(|rollout| {
        vec![
            rollout.change.clone(),
            status(rollout),
            step(rollout),
            time(rollout.since_unix_ms),
            person::shown(&rollout.started_by_name, &rollout.started_by),
        ]
    });
    let header = ["CHANGE", "STATUS", "INSTANCES", "SINCE", "STARTED BY"];
    out.list(&json, lines, &header, rows.collect())
}

pub(super) fn one(out: &mut Out, rollout: &Rollout) -> Result<(), Failure> {
    out.show(&object(rollout), |out| {
        let documents = rollout.documents.iter().map(|place| {
            let name = format!("{}/{}", place.application, place.document);
            match place.environment.as_str() {
                "" => name,
                environment => format!("{name} in {environment}"),
            }
        });
        let documents: Vec<String> = documents.collect();
        let mut lines = vec![
            ("change", rollout.change.clone()),
            ("status", status(rollout)),
            ("explanation", rollout.explanation.clone()),
            ("step", step(rollout)),
            ("since", time(rollout.since_unix_ms)),
            ("instances", instances(rollout).unwrap_or_default()),
            ("waits for", rollout.waits_for.clone()),
            ("lost", rollout.lost.join(", ")),
            ("cannot see", rollout.cannot_see.clone()),
            ("documents", documents.join(", ")),
            ("started by", person::shown(&rollout.started_by_name, &rollout.started_by)),
        ];
        if let Some(counts) = &rollout.instances {
            lines.push(("crashed", counts.crashed.join(", ")));
            lines.push(("no answer from", counts.unheard.join(", ")));
        }
        if rollout.requests > 0 || rollout.errors > 0 {
            let (requests, errors) = (rollout.requests, rollout.errors);
            let text = format!(
                "{requests} with the new values in this step, {errors} errors of all instances"
            );
            lines.push(("requests", text));
        }
        for (name, text) in lines.into_iter().filter(|(_, text)| !text.is_empty()) {
            out.line(format!("{name:<15}{text}"))?;
        }
        Ok(())
    })
}

/// Prints each change until the rollout ends, or until the timeout; zero is no limit.
pub(super) async fn watch(
    client: &Client,
    out: &mut Out,
    change: &str,
    timeout: Duration,
) -> Result<ExitCode, Failure> {
    let begin = Instant::now();
    let mut last = String::new();
    out.end_with_reader();
    loop {
        let rollout = client.rollout(change).await?;
        let now = line(&rollout);
        if now != last {
            out.done(&object(&rollout), &now)?;
            last = now;
        }
        match rollout.status.as_str() {
            "completed" => return Ok(ExitCode::SUCCESS),
            "aborted" => {
                let why = &rollout.explanation;
                let text = format!("the rollout of {change} was aborted: {why}");
                let hint =
                    "the change waits again: `meridian rollout start` rolls it out once more";
                return Err(Failure::general(text).hint(hint));
            }
            _ => {}
        }
        if !timeout.is_zero() && begin.elapsed() >= timeout {
            let text = format!("the rollout of {change} has not ended");
            return Err(Failure::general(text).hint("it continues in the background"));
        }
        tokio::time::sleep(WATCH_INTERVAL).await;
    }
}
