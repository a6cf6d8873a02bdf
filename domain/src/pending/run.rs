//! Runs of runbooks and chaos experiments as pending work.

use meridian_access::request::{Call, Read as _};
use meridian_configuration::change::impact::touched::Touched;
use meridian_configuration::name::{Application, ChangeId, Environment};
use meridian_configuration::reader::RowReader;
use meridian_core::rejection::Rejection;
use meridian_core::time::HOUR_MS;
use meridian_core::verb::Verb;
use meridian_incident::run::request::{ListRuns, StoredRun};
use meridian_incident::run::{Phase, Run, Step, Work, names, open};

use super::{Alert, Due, Kind, Piece, Scope, Trouble};

pub const NOT_UNDONE: Alert = Alert::new("RunNotUndone", b"runs............", 0);
pub const BLOCKED: Alert = Alert::new("RunBlocked", b"runs-blocked....", 5);

pub static KIND: Kind = Kind {
    name: "run",
    alerts: &[NOT_UNDONE, BLOCKED],
    label: Some("run"),
    pieces,
    title: "run",
    is_listed: |visibility, _, _| visibility.allows_path(Verb::ReadMeta, "runbook".into()),
    secret_verb: Verb::ReadMeta,
    makes,
    effect: None,
    without_owner: |Piece { command, .. }| {
        format!("cannot make further changes or requests; see `{command}`")
    },
    overdue: Some("runs (`meridian runbook runs`, `meridian chaos runs`)"),
    restate: None,
};

/// How long a failed revert is reported.
const FAILURE_REPORTED_MS: u64 = HOUR_MS;

fn pieces(call: Call<'_>, scope: Scope<'_>) -> Result<Vec<Piece>, Rejection> {
    let reader = RowReader::of(call.view);
    let all = match scope {
        Scope::Stuck => ListRuns { kind: None, all: true }.answer(call)?,
        Scope::All | Scope::Near(_) => open::read(call.view)?,
    };

    let each = all.iter().map(|stored| {
        let StoredRun { run, number, .. } = stored;
        let command = format!("meridian {} show {number}", run.kind.name());
        let (application, rest) = run.source.split_once('/').unwrap_or_default();
        Piece {
            application: Application::new(application).ok(),
            environment: rest.split_once('@').and_then(|(_, name)| Environment::new(name).ok()),
            owner: Some(run.author.clone()),
            due: if run.steps.iter().any(Step::is_held) { Due::Held } else { Due::Ongoing },
            trouble: scope.is_stuck().then(|| trouble(stored, &command, call.now_ms)).flatten(),
            ..Piece::new(&KIND, number, touched(&reader, run), command)
        }
    });
    Ok(each.collect())
}

/// Whether a change is a step of the run with this number.
fn makes(number: &str, change: &ChangeId) -> bool {
    names::run_of(change).is_some_and(|run| Ok(run) == number.parse())
}

/// What the open steps will change or revert.
fn touched(reader: &RowReader<'_>, run: &Run) -> Touched {
    let open =
        run.steps.iter().filter(|it| matches!(it.state.phase, Phase::Waiting | Phase::Active));
    let edited = open.filter_map(|step| match step.undoes {
        Some(undone) => run.steps.get(undone as usize),
        None => Some(step),
    });
    let values = edited.flat_map(|step| of_step(reader, step).values);
    Touched { values: values.collect(), ..Touched::default() }
}

pub(super) fn of_step(reader: &RowReader<'_>, step: &Step) -> Touched {
    match &step.work {
        Work::Change(set) => Touched::of_edits(reader, &set.edits),
        _ => Touched::default(),
    }
}

fn trouble(StoredRun { run, number, .. }: &StoredRun, show: &str, now_ms: u64) -> Option<Trouble> {
    let current = run.current().and_then(|at| run.steps.get(at));
    let (alert, state, step) = match run.steps.iter().find(|step| is_not_undone(step, now_ms)) {
        Some(step) => (NOT_UNDONE, "cannot undo its effects", step),
        None => (BLOCKED, "cannot make its next change", current.filter(|it| is_blocked(it))?),
    };
    let description = format!("the step {} is not done; `{show}` has the reason", step.id);
    Some(Trouble::new(alert, format!("Run {number} of {} {state}", run.name), description))
}

/// Whether a change or a fault stays in effect because of this step.
fn is_not_undone(Step { undoes, work, state, .. }: &Step, now_ms: u64) -> bool {
    let needs_person = match state.phase {
        // It is repeated in vain, or waits for approvals or the end of a freeze.
        Phase::Active => state.failures > 1 || state.troubled_ms > 0,
        Phase::Failed => now_ms < state.ended_ms.saturating_add(FAILURE_REPORTED_MS),
        Phase::Waiting | Phase::Done | Phase::Skipped => false,
    };
    needs_person && undoes.is_some() && !matches!(work, Work::Check { .. })
}

/// Whether a change was overruled, or waits for approvals or the end of a freeze.
fn is_blocked(step: &Step) -> bool {
    matches!(step.work, Work::Change(_)) && (step.is_held() || step.state.troubled_ms > 0)
}
