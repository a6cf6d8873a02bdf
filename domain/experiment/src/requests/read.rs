//! Reads of experiments.

use std::collections::BTreeSet;
use std::sync::Arc;

use meridian_access::principal::Caller;
use meridian_access::request::{Call, Read, Required};
use meridian_configuration::change::history;
use meridian_configuration::name::{Application, Environment};
use meridian_configuration::paths::any_key;
use meridian_configuration::reader::RowReader;
use meridian_configuration::visibility::Visibility;
use meridian_core::rejection::Rejection;
use meridian_core::requirement::Requirements;
use meridian_core::verb::Verb;
use meridian_core::view::View;

use super::{existing, guardrail, listed, on_experiment, on_flags};
use crate::definition::ExperimentName;
use crate::descendants;
use crate::flag_rule::{FlagRule, differences};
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

/// The experiments for which events of an application can be reported, including those of ancestors.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TrackedExperiments {
    pub application: Application,
    pub environment: Environment,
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

    let mut cohorts = counts.sums.cohorts(experiment.arms.len());
    let first = cohorts.next().unwrap_or_default();
    let later = cohorts.flat_map(|sums| Report::new(experiment, &sums).violations(experiment));
    let later = later.collect::<BTreeSet<_>>().into_iter();
    warnings.extend(later.map(|(metric, variant)| Warning::LaterViolation { metric, variant }));
    Ok(Report::with_warnings(experiment, &first, warnings))
}

/// An experiment with the time at which its start took effect, for people. The stored time is part
/// of the keys of its tables, so it stays that of the proposal.
fn dated(view: &dyn View, mut stored: StoredExperiment) -> Result<StoredExperiment, Rejection> {
    if let Some(row) = Table::Assignment.encoded(view, stored.run())?.first()
        && let Some(at_ms) = history::time_of(&RowReader::of(view), row.create_revision)?
    {
        let experiment = &mut stored.experiment;
        experiment.started_ms = experiment.started_ms.max(at_ms);
    }
    Ok(stored)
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
        report.warnings.extend(guardrail::warnings(call, &stored, &counts.sums)?);
        report.warnings.extend(descendants::left_behind(
            view,
            &stored,
            Visibility::of(call.principal),
        )?);
        Ok(ReportedExperiment { stored: dated(view, stored)?, report })
    }
}

impl Read for ListExperiments {
    type Answer = Vec<StoredExperiment>;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(Requirements::from_iter([any_key(Verb::List)]))
    }

    fn answer(&self, call: Call<'_>) -> Result<Vec<StoredExperiment>, Rejection> {
        let found = listed(call, self.application.as_ref())?;
        found.into_iter().map(|stored| dated(call.view, stored)).collect()
    }
}

impl Read for TrackedExperiments {
    type Answer = Vec<(ExperimentName, Arc<Experiment>)>;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        let evaluate = on_flags(Verb::Evaluate, &self.application, &self.environment)?;
        Ok(Requirements::from_iter([evaluate]))
    }

    fn answer(&self, call: Call<'_>) -> Result<Self::Answer, Rejection> {
        let found =
            descendants::measuring(call.view, &self.application, &self.environment)?.into_iter();
        let found = found.map(|stored| (stored.name, Arc::new(stored.experiment)));
        Ok(found.collect())
    }

    /// Only the experiments of ancestors need documents of flags.
    fn is_heavy(&self, view: &dyn View) -> bool {
        descendants::in_lineage(view, &self.application, &self.environment).is_ok_and(|all| {
            all.iter().any(|stored| descendants::is_inherited(stored, &self.environment))
        })
    }
}
