//! Runbooks: the procedures of a document with the catalogue's schema `recovery-procedures`.
//!
//! ```text
//!   a step with `changes`    a change of configuration
//!             `endpoint`     a signed request to a service of the operator, with the definition of the step
//!             `query`        a condition: the step waits until the query has a result
//!   any other step           the work of a person, who confirms it. Commands are only shown, never executed
//! ```

use std::collections::BTreeMap;

use meridian_configuration::value::Value;
use meridian_core::rejection::Rejection;
use meridian_core::time::MINUTE_MS;

use crate::document::{Part, Source};
use crate::run::edits;
use crate::run::state::{Condition, OnFailure, Step, StepState, Work};

/// The maximum number of procedures of a document.
pub const PROCEDURES_MAX: usize = 50;
/// The maximum number of steps of a procedure.
const STEPS_MAX: usize = 100;
const RETRIES_MAX: u32 = 10;
/// The time limit of a step that has none.
const TIMEOUT_MS: u64 = 10 * MINUTE_MS;

/// A procedure or experiment that can be started.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Procedure {
    pub name: Box<str>,
    /// When to use it.
    pub description: Box<str>,
    pub owner: Box<str>,
    pub steps: Vec<Step>,
}

/// Reads the procedures of a document.
pub(crate) fn read(source: &Source, document: &Value) -> Result<Vec<Procedure>, Rejection> {
    let document = Part::of(source, String::new(), document)?;
    let procedures = document.parts("procedures", PROCEDURES_MAX)?;
    let read = |part: &Part<'_>| {
        let mut positions = BTreeMap::new();
        let mut steps = vec![];
        for part in part.parts("steps", STEPS_MAX)? {
            let step = step(&part, source, &positions)?;
            let position = steps.len() as u32;
            if positions.insert(step.id.clone(), position).is_some() {
                return Err(part.fail("id", "is the name of an earlier step, too"));
            }
            steps.push(step);
        }
        if steps.is_empty() {
            return Err(part.fail("steps", "is missing"));
        }
        Ok(Procedure {
            name: part.required_text("id")?.into(),
            description: part.text("trigger")?.into(),
            owner: part.text("owner")?.into(),
            steps,
        })
    };
    procedures.iter().map(read).collect()
}

fn step(
    part: &Part<'_>,
    source: &Source,
    earlier: &BTreeMap<Box<str>, u32>,
) -> Result<Step, Rejection> {
    let depends_on = part.texts("dependsOn", STEPS_MAX)?.into_iter().map(|name| {
        let position = earlier.get(name).copied();
        position.ok_or_else(|| part.fail("dependsOn", "must name earlier steps"))
    });
    let on_failure = match part.text("onFailure")? {
        "" | "abort" => OnFailure::Abort,
        "continue" => OnFailure::Continue,
        "rollback" => OnFailure::Rollback,
        _ => return Err(part.fail("onFailure", "must be abort, continue or rollback")),
    };
    Ok(Step {
        id: part.required_text("id")?.into(),
        description: part.text("description")?.into(),
        work: work(part, source)?,
        approvals: part.flag("approval")?.into(),
        timeout_ms: part.duration_ms("timeout")?.unwrap_or(TIMEOUT_MS),
        retries: part.number("retries", 0, RETRIES_MAX)?,
        on_failure,
        depends_on: depends_on.collect::<Result<_, _>>()?,
        undoes: None,
        state: StepState::default(),
    })
}

fn work(part: &Part<'_>, source: &Source) -> Result<Work, Rejection> {
    let changes = edits::read(part, source)?;
    let (endpoint, query) = (part.text("endpoint")?, part.text("query")?);
    match (changes, endpoint, query) {
        (Some(changes), "", "") => Ok(Work::Change(changes)),
        (None, "", "") => Ok(Work::Person { command: part.text("command")?.into() }),
        (None, endpoint, "") => Ok(Work::Call {
            endpoint: endpoint.into(),
            action: "run".into(),
            definition: part.json().into(),
        }),
        (None, "", query) => Ok(Work::Check {
            conditions: vec![Condition { query: query.into(), expects_result: true, for_ms: 0 }],
            hold_ms: 0,
            window: None,
        }),
        _ => Err(part.fail("", "can have only one of `changes`, `endpoint` and `query`")),
    }
}
