//! Running experiments as pending work: their guardrails can change their rule at any time.

use meridian_access::request::Call;
use meridian_configuration::change::impact::touched::Touched;
use meridian_configuration::change::permissions::ownership::Work;
use meridian_configuration::reader::RowReader;
use meridian_configuration::resolve::Resolver;
use meridian_configuration::visibility::Visibility;
use meridian_core::rejection::Rejection;
use meridian_core::time::DAY_MS;
use meridian_core::verb::Verb;
use meridian_experiment::descendants::left_behind;
use meridian_experiment::requests::{Violation, judge};
use meridian_experiment::rows::{self, StoredExperiment};
use meridian_experiment::{Cause, Experiment, Phase};

use super::{Alert, Kind, Piece, Scope, Trouble};

pub const STOPPED: Alert = Alert::new("ExperimentStopped", b"guardrails......", 0);
pub const NOT_STOPPED: Alert = Alert::new("ExperimentNotStopped", b"guardrails-stuck", 1);

pub static KIND: Kind = Kind {
    name: "experiment",
    alerts: &[STOPPED, NOT_STOPPED],
    label: Some("experiment"),
    pieces,
    title: "the experiment",
    is_listed: |visibility, _, key| visibility.allows_row(Verb::List, key),
    secret_verb: Verb::ReadMeta,
    makes: |_, _| false,
    effect: Some(|objects| format!("measures a rule of {objects}")),
    without_owner: |Piece { name, .. }| {
        format!("keeps its guardrails, but needs another owner: `meridian experiment start {name}`")
    },
    // It follows present measurements, so nothing accumulates.
    overdue: None,
    restate: None,
};

/// How long the stop by a guardrail is reported, unless somebody decides or removes the experiment.
const STOP_REPORTED_MS: u64 = DAY_MS;

fn pieces(call: Call<'_>, scope: Scope<'_>) -> Result<Vec<Piece>, Rejection> {
    if let Scope::Near(touched) = scope
        && touched.values.iter().all(|it| it.layer.document.as_str() != meridian_flags::DOCUMENT)
    {
        return Ok(vec![]);
    }

    let mut found = vec![];
    for stored in rows::read_all(call.view, None)? {
        let StoredExperiment { name, experiment, .. } = &stored;
        let trouble = scope.is_stuck().then(|| trouble(call, &stored)).flatten();
        if experiment.phase != Phase::Running && trouble.is_none() {
            continue;
        }

        let definition = &experiment.definition;
        let work = Work::Experiment(&name.application, name.name(), &definition.environment);
        let owner = work.owned_by(call.view)?.filter(|_| definition.has_guardrails());
        let command = format!("meridian experiment status {name}");
        let piece = Piece::new(&KIND, name, stored.touched()?, command);
        found.push(Piece { owner, trouble, ..piece });
    }
    Ok(found)
}

fn trouble(call: Call<'_>, stored: &StoredExperiment) -> Option<Trouble> {
    let StoredExperiment { name, experiment, .. } = stored;
    let control = &experiment.definition.control;

    let not_stopped = |problem: &str, why: String| {
        Some(Trouble::new(
            NOT_STOPPED,
            format!("The experiment {name} {problem}"),
            format!(
                "{why}. `meridian experiment decide {name} {control}` with --propose or \
                 --break-glass serves the control."
            ),
        ))
    };
    match judge(call.view, stored) {
        Ok(None) => {}
        Ok(Some(Violation { metric, variant, .. })) => {
            let why = format!("{variant} is worse than the control in {metric}");
            return not_stopped("violates a guardrail and cannot be stopped", why);
        }
        Err(rejection) => {
            let why = format!("Its counts or its rule cannot be read ({})", rejection.code());
            return not_stopped("runs without its guardrails", why);
        }
    }

    let Some(Cause::Guardrail { metric, variant }) = &experiment.cause else { return None };
    (experiment.phase == Phase::Stopped && has_ended_recently(call, experiment)).then(|| {
        let copies = left_behind(call.view, stored, Visibility::of(call.principal));
        let copies = copies.ok().flatten().map(|warning| format!(" {warning}")).unwrap_or_default();
        Trouble::new(
            STOPPED,
            format!("A guardrail has stopped the experiment {name}"),
            format!(
                "{variant} was worse than the control in {metric}, so the users of its rule get \
                 {control}. Ramps and earlier pending changes do not serve {variant} to more users \
                 until you confirm them.{copies} `meridian experiment decide {name} {control} \
                 --keep-rule` ends this alert."
            ),
        )
    })
}

fn has_ended_recently(call: Call<'_>, experiment: &Experiment) -> bool {
    call.now_ms < experiment.ended_ms.saturating_add(STOP_REPORTED_MS)
}

/// Whether a guardrail has changed one of these values since a time, and so recently that its own
/// alert has covered that.
pub(super) fn has_guardrail_edited(
    call: Call<'_>,
    touched: &Touched,
    since_ms: u64,
) -> Result<bool, Rejection> {
    let reader = RowReader::of(call.view);
    let resolver = Resolver::new(&reader);
    for stored in rows::read_all(call.view, None)? {
        let experiment = &stored.experiment;
        if matches!(experiment.cause, Some(Cause::Guardrail { .. }))
            && experiment.ended_ms >= since_ms
            && has_ended_recently(call, experiment)
        {
            for rules in stored.touched()?.values {
                if touched.values.iter().any(|value| value.overlaps(&resolver, &rules)) {
                    return Ok(true);
                }
            }
        }
    }
    Ok(false)
}
