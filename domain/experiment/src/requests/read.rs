//! Reads of experiments.

use std::sync::Arc;

use meridian_access::principal::{Caller, Principal};
use meridian_access::request::{Call, Read, Required};
use meridian_configuration::name::{Application, ChangeId, Environment};
use meridian_configuration::paths::any_key;
use meridian_configuration::rejection::ConfigRejection;
use meridian_core::rejection::Rejection;
use meridian_core::requirement::{Requirements, system_only};
use meridian_core::verb::Verb;
use meridian_core::view::View;

use super::{existing, listed, on_experiment, on_flags};
use crate::definition::ExperimentName;
use crate::flag_rule::{ChangeContext, FlagRule, RuleChange, differences};
use crate::report::Report;
use crate::rows::{self, Counts, Run, StoredExperiment, Table};
use crate::state::{Assignment, Cause, Experiment, Phase};
use crate::warning::Warning;

/// Reads an experiment with its report.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReadExperiment(pub ExperimentName);

/// The answer to [`ReadExperiment`].
#[derive(Clone, Debug, PartialEq)]
pub struct ReportedExperiment {
    pub stored: StoredExperiment,
    pub report: Report,
}

/// Lists the experiments that the caller may see, ordered by name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ListExperiments {
    pub application: Option<Application>,
}

/// The experiments for which events of an application can be reported.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TrackedExperiments {
    pub application: Application,
    pub environment: Environment,
}

/// The running experiments with a guardrail. Only for the cluster itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GuardedExperiments;

/// The running experiments with a violated guardrail. Only for the cluster itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Violations;

/// A violated guardrail.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    pub name: ExperimentName,
    pub started_ms: u64,
    pub metric: Box<str>,
    pub variant: Box<str>,
}

/// The results of an experiment, with the warnings about its rule and its events.
fn report(
    view: &dyn View,
    name: &ExperimentName,
    experiment: &Experiment,
    counts: &Counts,
) -> Result<Report, Rejection> {
    let (definition, mut warnings) = (&experiment.definition, vec![]);
    let start: Option<Assignment> = Table::Assignment.get(view, Run::new(name, experiment), 0)?;
    if start.is_some_and(|start| start.has_ended_reassigned) {
        warnings.push(Warning::Reassigned);
    }
    if start.is_some_and(|start| start.has_ended_with_other_values) {
        warnings.push(Warning::ChangedValues);
    }

    let rule = || FlagRule::find(view, &name.application, definition);
    match experiment.phase {
        Phase::Running => {
            let rule = rule()?;
            warnings.extend(differences(rule.as_ref(), experiment, start));
            let measured = rule.filter(|rule| rule.has_split(experiment));
            warnings.extend(measured.iter().flat_map(FlagRule::obstacles));
        }
        // The results stay readable whatever happens to the flags later.
        Phase::Decided => {
            if let Ok(Some(rule)) = rule() {
                warnings.extend(rule.obstacles());

                // The advice would replace the split or the decision of a successor.
                let others = rows::read_others_of_rule(view, name, definition)?;
                let is_last =
                    others.iter().all(|it| it.experiment.started_ms < experiment.started_ms);
                let chosen = experiment.decision.as_deref().filter(|_| is_last);
                warnings.extend(chosen.and_then(|it| rule.unserved(it)));
            }
        }
        Phase::Draft | Phase::Stopped => {}
    }

    if let Some(Cause::Guardrail { metric, variant }) = &experiment.cause
        && experiment.decision.as_ref() == Some(variant)
    {
        warnings.push(Warning::HarmfulDecision { metric: metric.clone() });
    }
    warnings.extend(Warning::of_counts(experiment, &counts.sums, &counts.tally));

    let units = |it: Assignment| (it.fingerprint, it.has_ended_reassigned);
    for other in rows::read_others_of_rule(view, name, definition)? {
        let is_earlier = other.experiment.started_ms < experiment.started_ms;
        if is_earlier
            && start.is_some()
            && start.map(units) == Table::Assignment.get(view, other.run(), 0)?.map(units)
        {
            warnings.push(Warning::SameAssignment { earlier: other.name.to_string() });
            break;
        }
    }
    Ok(Report::with_warnings(experiment, &counts.sums, warnings))
}

fn is_guarded(experiment: &Experiment) -> bool {
    let metrics = &experiment.definition.metrics;
    experiment.phase == Phase::Running && metrics.iter().any(|metric| metric.is_guardrail)
}

/// Whether the guard would now refuse to let the leader disable the rule without an exception.
fn is_halt_refused(call: Call<'_>, stored: &StoredExperiment) -> Result<bool, Rejection> {
    let id = ChangeId::new("guardrail-check")?;
    let context = ChangeContext { id: &id, reason: "", bypasses_approval: false };
    let leader = Call::new(call.view, &Principal::System, call.now_ms);
    let (application, definition) = (&stored.name.application, &stored.experiment.definition);

    let planned = FlagRule::disable(leader, application, definition, context);
    Ok(matches!(
        planned.as_ref().err().and_then(Rejection::feature),
        Some(ConfigRejection::ApprovalNeeded { .. } | ConfigRejection::Frozen { .. })
    ))
}

/// The warnings about guardrails that cannot stop a running experiment, or have not stopped it.
fn guardrail_warnings(
    call: Call<'_>,
    stored: &StoredExperiment,
    report: &Report,
) -> Result<Vec<Warning>, Rejection> {
    let StoredExperiment { name, experiment, .. } = stored;
    let (definition, mut found) = (&experiment.definition, vec![]);
    if !is_guarded(experiment) {
        return Ok(found);
    }

    if let Some((metric, variant)) = report.violation(experiment) {
        let command = RuleChange::Disable.command(&name.application, definition);
        found.push(Warning::NotStopped { metric, variant, command });
    }
    if !definition.bypasses_approval && is_halt_refused(call, stored)? {
        found.push(Warning::BlockedGuardrails);
    }
    Ok(found)
}

impl Read for ReadExperiment {
    type Answer = ReportedExperiment;

    fn required_permissions(&self, view: &dyn View, _: Option<&Caller>) -> Required {
        let read = on_experiment(view, Verb::Read, &self.0)?;
        Ok(Requirements::from_iter([read]))
    }

    fn answer(&self, call: Call<'_>) -> Result<ReportedExperiment, Rejection> {
        let view = call.view;
        let stored = existing(view, &self.0)?;
        let counts = rows::read_counts(view, &self.0, &stored.experiment)?;
        let mut report = report(view, &self.0, &stored.experiment, &counts)?;
        let warnings = guardrail_warnings(call, &stored, &report)?;
        report.warnings.extend(warnings);
        Ok(ReportedExperiment { stored, report })
    }
}

impl Read for ListExperiments {
    type Answer = Vec<StoredExperiment>;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(Requirements::from_iter([any_key(Verb::List)]))
    }

    fn answer(&self, call: Call<'_>) -> Result<Vec<StoredExperiment>, Rejection> {
        listed(call, self.application.as_ref())
    }
}

impl Read for TrackedExperiments {
    type Answer = Vec<(ExperimentName, Arc<Experiment>)>;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        let evaluate = on_flags(Verb::Evaluate, &self.application, &self.environment)?;
        Ok(Requirements::from_iter([evaluate]))
    }

    fn answer(&self, call: Call<'_>) -> Result<Self::Answer, Rejection> {
        let found = rows::read_all(call.view, Some(&self.application))?.into_iter();
        let found = found.filter(|stored| {
            let experiment = &stored.experiment;
            let environment = &experiment.definition.environment;
            experiment.phase != Phase::Draft && *environment == self.environment
        });
        let found = found.map(|stored| (stored.name, Arc::new(stored.experiment)));
        Ok(found.collect())
    }

    fn is_heavy(&self, _: &dyn View) -> bool {
        false
    }
}

impl Read for GuardedExperiments {
    type Answer = Vec<StoredExperiment>;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(system_only(Verb::Read))
    }

    fn answer(&self, call: Call<'_>) -> Result<Vec<StoredExperiment>, Rejection> {
        let mut found = rows::read_all(call.view, None)?;
        found.retain(|stored| is_guarded(&stored.experiment));
        Ok(found)
    }

    fn is_heavy(&self, view: &dyn View) -> bool {
        Violations.is_heavy(view)
    }
}

impl Read for Violations {
    type Answer = Vec<Violation>;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(system_only(Verb::Read))
    }

    fn answer(&self, call: Call<'_>) -> Result<Vec<Violation>, Rejection> {
        let view = call.view;
        let mut found = vec![];
        for StoredExperiment { name, experiment, .. } in GuardedExperiments.answer(call)? {
            // A damaged row must not protect the others from their guardrails.
            let Ok(counts) = rows::read_counts(view, &name, &experiment) else {
                continue;
            };
            if Report::new(&experiment, &counts.sums).violation(&experiment).is_none() {
                continue;
            }
            // The rule is read only now, because a report is needed every two seconds. A changed split also decides what users get:
            // the leader must not disable the rule.
            let Ok(report) = report(view, &name, &experiment, &counts) else {
                continue;
            };
            if let Some((metric, variant)) = report.violation(&experiment) {
                found.push(Violation { name, started_ms: experiment.started_ms, metric, variant });
            }
        }
        Ok(found)
    }

    /// Most tenants have no experiments.
    fn is_heavy(&self, view: &dyn View) -> bool {
        rows::count(view).is_ok_and(|count| count > 0)
    }
}
