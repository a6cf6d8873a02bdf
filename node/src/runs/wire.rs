//! Conversions between `meridian.v1.RunService` and the domain.

use meridian_domain::actor;
use meridian_domain::incident::run::request::{Confirmation, StoredRun};
use meridian_domain::incident::run::runbook::Procedure;
use meridian_domain::incident::run::{Kind, Step, Work};
use meridian_domain::rejection::Rejection;
use meridian_proto::api::v1;

use crate::incident::wire::invalid;

/// Parses what a run executes.
pub fn kind(name: &str) -> Result<Kind, Rejection> {
    match name {
        "runbook" => Ok(Kind::Runbook),
        "chaos" => Ok(Kind::Chaos),
        _ => Err(invalid("the kind must be runbook or chaos")),
    }
}

/// Parses the decision of a person about a step.
pub fn confirmation(name: &str) -> Result<Confirmation, Rejection> {
    match name {
        "approve" => Ok(Confirmation::Approve),
        "done" => Ok(Confirmation::Done),
        "failed" => Ok(Confirmation::Failed),
        _ => Err(invalid("the confirmation must be approve, done or failed")),
    }
}

fn step(step: &Step, change: String) -> v1::RunStep {
    let (kind, command) = match &step.work {
        Work::Person { command } => ("person", command.to_string()),
        Work::Change(_) => ("change", String::new()),
        Work::Revert => ("revert", String::new()),
        Work::Call { endpoint, .. } => ("request", endpoint.to_string()),
        Work::Check { .. } => ("check", String::new()),
    };
    let state = &step.state;
    v1::RunStep {
        id: step.id.to_string(),
        description: step.description.to_string(),
        kind: kind.into(),
        command,
        approvals: step.approvals,
        approved_by: state.approved_by.iter().map(|text| approver(text)).collect(),
        state: state.phase.name().into(),
        began_unix_ms: state.began_ms,
        ended_unix_ms: state.ended_ms,
        confirmed_by: actor::credential(&state.confirmed_by),
        note: state.note.to_string(),
        change,
    }
}

/// Converts a procedure or experiment to its message.
pub fn procedure(procedure: &Procedure) -> v1::Procedure {
    let steps = procedure.steps.iter();
    v1::Procedure {
        name: procedure.name.to_string(),
        description: procedure.description.to_string(),
        owner: procedure.owner.to_string(),
        steps: steps.map(|one| step(one, String::new())).collect(),
    }
}

/// Converts a run to its message.
pub fn run(stored: &StoredRun) -> v1::Run {
    let run = &stored.run;
    let steps = run.steps.iter().enumerate();
    let steps = steps.map(|(at, one)| step(one, stored.change_of(at)));
    v1::Run {
        number: stored.number,
        kind: run.kind.name().into(),
        document: run.source.to_string(),
        name: run.name.to_string(),
        author: actor::credential(&run.author),
        author_name: actor::name(&run.author),
        incident: run.incident.unwrap_or_default(),
        state: run.outcome().into(),
        stopped: run.stopped.to_string(),
        started_unix_ms: run.started_ms,
        ended_unix_ms: run.ended_ms,
        steps: steps.collect(),
    }
}

/// The person who has approved a step. Users and programs have no prefix.
fn approver(text: &str) -> String {
    let person = actor::Actor::parse(text).person;
    let short = person.strip_prefix("user:").or_else(|| person.strip_prefix("program:"));
    short.unwrap_or(&person).to_owned()
}
