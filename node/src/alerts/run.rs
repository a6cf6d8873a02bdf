//! Runs as a signal: a change or fault that a run could not undo stays in effect.

use meridian_domain::alert::Scope;
use meridian_domain::alert::alert::ActiveCondition;
use meridian_domain::incident::run::request::{ListRuns, StoredRun};
use meridian_domain::incident::run::{Phase, Step, Work};
use meridian_domain::name::TenantName;
use meridian_domain::time::HOUR_MS;
use meridian_member::pipeline::{Consistency, Pipeline};

/// How long a failed step is reported, in milliseconds.
const REPORTED_MS: u64 = HOUR_MS;

/// The conditions of a tenant; `None` if its runs cannot be read.
pub async fn conditions(
    pipeline: &Pipeline,
    tenant: &TenantName,
    now_ms: u64,
) -> Option<Vec<ActiveCondition>> {
    let ctx = pipeline.system_context(tenant.clone());
    let list = ListRuns { kind: None, all: true };
    let found = pipeline.read(&ctx, &list, Consistency::Serializable).await.ok()?.content;
    Some(found.iter().filter_map(|stored| condition(stored, now_ms)).collect())
}

fn is_stuck(Step { undoes, work, state, .. }: &Step, now_ms: u64) -> bool {
    let needs_person = match state.phase {
        // It is repeated in vain, or waits for approvals or the end of a freeze.
        Phase::Active => state.failures > 1 || state.troubled_ms > 0,
        Phase::Failed => now_ms < state.ended_ms.saturating_add(REPORTED_MS),
        Phase::Waiting | Phase::Done | Phase::Skipped => false,
    };
    needs_person && undoes.is_some() && !matches!(work, Work::Check { .. })
}

fn condition(StoredRun { run, number, .. }: &StoredRun, now_ms: u64) -> Option<ActiveCondition> {
    let step = &run.steps.iter().find(|step| is_stuck(step, now_ms))?.id;
    let (application, rest) = run.source.split_once('/')?;
    let environment = rest.split_once('@').map_or("", |(_, name)| name);
    let (kind, number) = (run.kind.name(), number.to_string());

    let labels = [
        ("alertname", "RunNotUndone"),
        ("severity", "warning"),
        ("application", application),
        ("environment", environment),
        ("run", number.as_str()),
    ];
    let summary = format!("Run {number} of {} cannot undo its effects", run.name);
    let description =
        format!("the step {step} is not done; `meridian {kind} show {number}` has the reason");
    let texts = [("summary", summary.as_str()), ("description", description.as_str())];
    let scope = Scope { application: application.into(), environment: environment.into() };
    Some(ActiveCondition::of(scope, &labels, &texts))
}
