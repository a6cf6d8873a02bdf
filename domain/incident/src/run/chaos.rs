//! Chaos experiments: faults in the services of the user, from a document with the catalogue's schema `chaos-experiments`.
//!
//! ```text
//!   approve --> before --> start --> observe --> stop --> after
//!                 |          |          |         ^
//!    not steady:  v          '----------'---------'  a violated condition, a failure, a halt, a user
//!               the end
//! ```
//!
//! Meridian injects no faults itself. A fault is a change of configuration, or it is started and stopped by a tool of the user, such
//! as Chaos Mesh, behind an endpoint. The conditions are the same before, during and after: no query of `abortConditions` has a
//! result, and every query of `steadyState` has one.

use meridian_configuration::name::Environment;
use meridian_configuration::value::Value;
use meridian_core::rejection::Rejection;
use meridian_core::time::MINUTE_MS;

use crate::document::{Part, Source};
use crate::run::edits;
use crate::run::runbook::{PROCEDURES_MAX, Procedure};
use crate::run::state::{Condition, OnFailure, Step, StepState, Window, Work};
use crate::run::transition::{end_call, revert};

const CONDITIONS_MAX: usize = 16;
const ENVIRONMENTS_MAX: usize = 32;
const APPROVERS_MAX: u32 = 10;
const CONCURRENT_MAX: u32 = 20;
/// How long the system may need to become steady before the start and after the end.
const STEADY_TIMEOUT_MS: u64 = 5 * MINUTE_MS;
/// How long starting the fault may take.
const START_TIMEOUT_MS: u64 = 60 * 1_000;
/// How long a condition may be violated by default.
const FOR_MS: u64 = 30 * 1_000;
const WEEKDAYS: [&str; 7] = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"];

/// The experiments of a document, and what limits all of them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Experiments {
    pub procedures: Vec<Procedure>,
    /// How many may run at the same time.
    pub concurrent: u32,
}

/// Reads the experiments of a document, for the environment of `source`.
pub(crate) fn read(source: &Source, document: &Value) -> Result<Experiments, Rejection> {
    let document = Part::of(source, String::new(), document)?;
    check_environment(&document, source)?;
    let conditions = conditions(&document)?;
    let window = match document.get("window") {
        None => default_window(),
        Some(value) => window(&Part::of(source, "/window".into(), value)?)?,
    };
    let approvals = document.number("approvers", 1, APPROVERS_MAX)?;
    let concurrent = match document.get("blastRadius") {
        None => 1,
        Some(value) => {
            let part = Part::of(source, "/blastRadius".into(), value)?;
            part.number("maxConcurrent", 1, CONCURRENT_MAX)?
        }
    };
    let hypothesis = document.text("hypothesis")?;
    let mut procedures = vec![];
    for part in document.parts("experiments", PROCEDURES_MAX)? {
        let check =
            |hold_ms, window| Work::Check { conditions: conditions.clone(), hold_ms, window };
        procedures.push(Procedure {
            name: part.required_text("name")?.into(),
            description: hypothesis.into(),
            owner: "".into(),
            steps: steps(&part, source, approvals, window, &check)?,
        });
    }
    Ok(Experiments { procedures, concurrent })
}

/// Experiments are only possible where the document permits them.
fn check_environment(document: &Part<'_>, source: &Source) -> Result<(), Rejection> {
    let mut permitted = document.texts("environments", ENVIRONMENTS_MAX)?;
    if permitted.is_empty() {
        permitted.push("staging");
    }
    let environment = source.environment.as_ref().map(Environment::as_str);
    if environment.is_some_and(|name| permitted.contains(&name)) {
        return Ok(());
    }
    let permitted = permitted.join(", ");
    let what = format!("permits experiments only in: {permitted}; choose one of them");
    Err(document.fail("environments", &what))
}

fn conditions(document: &Part<'_>) -> Result<Vec<Condition>, Rejection> {
    let mut conditions = vec![];
    for (field, expects_result) in [("steadyState", true), ("abortConditions", false)] {
        for part in document.parts(field, CONDITIONS_MAX)? {
            conditions.push(Condition {
                query: part.required_text("query")?.into(),
                expects_result,
                for_ms: part.duration_ms("for")?.unwrap_or(FOR_MS),
            });
        }
    }
    Ok(conditions)
}

fn default_window() -> Window {
    Window { weekdays: 0b1111, from: 9 * 60, until: 15 * 60 }
}

fn window(part: &Part<'_>) -> Result<Window, Rejection> {
    let mut window = default_window();
    let days = part.texts("weekdays", WEEKDAYS.len())?;
    if !days.is_empty() {
        window.weekdays = 0;
    }
    for day in days {
        let at = WEEKDAYS.iter().position(|known| *known == day);
        let at = at.ok_or_else(|| part.fail("weekdays", "must contain days such as mon"))?;
        window.weekdays |= 1 << at;
    }
    for (field, minute) in [("start", &mut window.from), ("end", &mut window.until)] {
        let text = part.text(field)?;
        if !text.is_empty() {
            let parsed = minute_of_day(text);
            *minute = parsed.ok_or_else(|| part.fail(field, "must be a time such as 09:00"))?;
        }
    }
    Ok(window)
}

fn minute_of_day(text: &str) -> Option<u32> {
    let (hour, minute) = text.split_once(':')?;
    let (hour, minute): (u32, u32) = (hour.parse().ok()?, minute.parse().ok()?);
    (hour < 24 && minute < 60).then_some(hour * 60 + minute)
}

/// The steps of an experiment.
fn steps(
    part: &Part<'_>,
    source: &Source,
    approvals: u32,
    window: Window,
    check: &dyn Fn(u64, Option<Window>) -> Work,
) -> Result<Vec<Step>, Rejection> {
    let Some(duration_ms) = part.duration_ms("duration")?.filter(|ms| *ms > 0) else {
        return Err(part.fail("duration", "is missing"));
    };
    let plain = |id: &str, description: &str, work: Work| Step {
        id: id.into(),
        description: description.into(),
        work,
        approvals: 0,
        timeout_ms: STEADY_TIMEOUT_MS,
        retries: 0,
        on_failure: OnFailure::Abort,
        depends_on: vec![],
        undoes: None,
        state: StepState::default(),
    };
    let before = Step {
        approvals,
        ..plain("before", "Check that the system is steady", check(0, Some(window)))
    };
    let mut steps = vec![before];
    let mut ends = vec![];
    let start = |id: &str, work: Work| Step {
        timeout_ms: START_TIMEOUT_MS,
        retries: 2,
        ..plain(id, "Start the fault", work)
    };
    if let Some(changes) = edits::read(part, source)? {
        ends.push(revert("change", steps.len() as u32));
        steps.push(start("change", Work::Change(changes)));
    }
    let endpoint = part.text("endpoint")?;
    if !endpoint.is_empty() {
        let call = |action: &str| Work::Call {
            endpoint: endpoint.into(),
            action: action.into(),
            definition: part.json().into(),
        };
        ends.push(end_call("stop", steps.len() as u32, call("stop")));
        steps.push(start("start", call("start")));
    }
    let Some(first) = ends.first().and_then(|end| end.undoes) else {
        return Err(part.fail(
            "",
            "needs `endpoint`, the tool that injects the fault, or `changes` of configuration",
        ));
    };
    steps.push(plain("observe", "The fault is active", check(duration_ms, None)));
    // The last fault ends first.
    steps.extend(ends.into_iter().rev());
    // This step also checks whether the system recovers after a stop.
    steps.push(Step {
        on_failure: OnFailure::Continue,
        undoes: Some(first),
        ..plain("after", "Check that the system is steady again", check(0, None))
    });
    Ok(steps)
}
