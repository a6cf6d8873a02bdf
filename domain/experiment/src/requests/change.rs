//! Changes of experiments by users, and by the leader if a guardrail is violated.

use meridian_access::description::Description;
use meridian_access::principal::Caller;
use meridian_access::reach::Reach;
use meridian_access::request::{Call, FeatureWrite, LeaderWrite, Required};
use meridian_configuration::change::ownership::{Orphan, Work};
use meridian_configuration::name::ChangeId;
use meridian_configuration::reader::RowReader;
use meridian_configuration::resolve::Resolver;
use meridian_core::level;
use meridian_core::rejection::Rejection;
use meridian_core::requirement::Requirements;
use meridian_core::reserve;
use meridian_core::txn::{Op, Txn};
use meridian_core::verb::Verb;
use meridian_core::view::View;

use super::{EXPERIMENTS_MAX, RUNNING_MAX, existing, on_experiment, on_flags};
use crate::definition::{Definition, ExperimentName};
use crate::flag_rule::{ChangeContext, FlagRule, RuleChange};
use crate::rejection::ExperimentRejection;
use crate::rows::{self, Run, StoredExperiment, Table};
use crate::state::{Assignment, Cause, Experiment, Phase};

/// A request of a user.
#[derive(Clone, Debug, PartialEq)]
pub struct ChangeExperiment {
    pub name: ExperimentName,
    pub operation: Operation,
    /// The name of the change of configuration, if there is one.
    pub change: ChangeId,
}

/// See [`ChangeExperiment`].
#[derive(Clone, Debug, PartialEq)]
pub enum Operation {
    Create(Definition),
    /// Enables the rule and begins to count events. If it is running already, the caller becomes the owner of its guardrails.
    Start,
    Stop {
        /// Whether the rule continues to split the users.
        keeps_rule: bool,
    },
    /// Makes the rule serve one variant.
    Decide {
        variant: Box<str>,
        /// Whether only the decision is recorded.
        keeps_rule: bool,
    },
    Remove,
}

/// Ends an experiment because a guardrail is violated. Only for the cluster itself.
#[derive(Clone, Debug, PartialEq)]
pub struct HaltExperiment {
    pub name: ExperimentName,
    /// Distinguishes the experiment from earlier ones with its name.
    pub started_ms: u64,
    pub metric: Box<str>,
    pub variant: Box<str>,
    pub change: ChangeId,
}

/// Adds the new state of an experiment to a transaction.
fn with_experiment(
    mut txn: Txn,
    name: &ExperimentName,
    revision: i64,
    experiment: &Experiment,
) -> Txn {
    txn.compares.push(rows::experiment_unchanged(name, revision));
    txn.success.push(rows::put_experiment(name, experiment));
    txn
}

/// Records at the end of a running experiment that it has counted events with another assignment
/// or other values than at its start. Afterwards, the rule no longer shows that.
fn note_reassignment(view: &dyn View, stored: &StoredExperiment) -> Option<Op> {
    // An unreadable rule must not prevent a stop.
    let StoredExperiment { name, experiment, .. } = stored;
    let rule = FlagRule::read(view, &name.application, &experiment.definition).ok()?;
    let start: Assignment = Table::Assignment.get(view, stored.run(), 0).ok()??;

    let is_counting = experiment.phase == Phase::Running && rule.has_split(experiment);
    let ended = Assignment {
        has_ended_reassigned: rule.fingerprint() != start.fingerprint,
        has_ended_with_other_values: rule.values(experiment) != start.values,
        ..start
    };
    (is_counting && ended != start).then(|| Table::Assignment.put(stored.run(), 0, &ended))
}

fn guardrails<'w>(name: &'w ExperimentName, definition: &'w Definition) -> Work<'w> {
    Work::Experiment(&name.application, name.name(), &definition.environment)
}

/// The running experiments with guardrails whose owner has left.
pub fn orphans(view: &dyn View) -> Result<Vec<Orphan>, Rejection> {
    let mut found = vec![];
    for StoredExperiment { name, experiment, .. } in rows::read_all(view, None)? {
        let Experiment { definition, phase, .. } = &experiment;
        if *phase == Phase::Running && definition.metrics.iter().any(|metric| metric.is_guardrail) {
            let takeover = format!("meridian experiment start {name}");
            found.extend(guardrails(&name, definition).orphan(view, takeover)?);
        }
    }
    Ok(found)
}

/// Checks that another experiment may run.
fn check_running(view: &dyn View) -> Result<(), Rejection> {
    let all = rows::read_all(view, None)?;
    if all.iter().filter(|it| it.experiment.phase == Phase::Running).count() >= RUNNING_MAX {
        return Err(ExperimentRejection::TooMany {
            what: "running experiments",
            limit: RUNNING_MAX,
        }
        .into());
    }
    Ok(())
}

impl ChangeExperiment {
    fn context<'a>(&'a self, reason: &'a str) -> ChangeContext<'a> {
        ChangeContext { id: &self.change, reason, bypasses_approval: false }
    }

    fn create(&self, call: Call<'_>, definition: &Definition) -> Result<Txn, Rejection> {
        let view = call.view;
        view.cluster().require_level(level::CONFIGURATION)?;
        definition.check()?;
        let name = &self.name;
        if rows::read(view, name)?.is_some() {
            let name = name.to_string();
            return Err(ExperimentRejection::Exists { name }.into());
        }
        if rows::count(view)? >= EXPERIMENTS_MAX {
            return Err(ExperimentRejection::TooMany {
                what: "experiments",
                limit: EXPERIMENTS_MAX,
            }
            .into());
        }
        let (arms, unit) = FlagRule::read(view, &name.application, definition)?.arms()?;
        let experiment = Experiment {
            definition: definition.clone(),
            arms,
            unit,
            phase: Phase::Draft,
            created_ms: call.now_ms,
            started_ms: 0,
            ended_ms: 0,
            cause: None,
            decision: None,
        };
        let mut txn = with_experiment(Txn::guarded(vec![], vec![]), name, 0, &experiment);
        txn.success.extend(guardrails(name, definition).take(view, call.principal)?);
        Ok(txn)
    }

    fn start(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let view = call.view;
        let (name, before) = (&self.name, existing(view, &self.name)?);
        let mut experiment = before.experiment;
        if experiment.phase == Phase::Running
            && let Some(owner) =
                guardrails(name, &experiment.definition).take(view, call.principal)?
        {
            return Ok(Txn::guarded(
                vec![rows::experiment_unchanged(name, before.revision)],
                vec![owner],
            ));
        }
        experiment.start(name, call.now_ms)?;
        check_running(view)?;
        self.check_rule_is_free(view, &experiment)?;
        let definition = experiment.definition.clone();
        let rule = FlagRule::read(view, &name.application, &definition)?;
        // The split may have changed since the experiment was created.
        (experiment.arms, experiment.unit) = rule.arms()?;
        let reason = format!("start of the experiment {name}");
        let assignment = Assignment {
            fingerprint: rule.fingerprint(),
            has_ended_reassigned: false,
            values: rule.values(&experiment),
            has_ended_with_other_values: false,
        };
        let mut txn = rule.change(call, RuleChange::Enable, self.context(&reason))?;
        txn.success.push(Table::Assignment.put(Run::new(name, &experiment), 0, &assignment));
        Ok(with_experiment(txn, name, before.revision, &experiment))
    }

    /// Checks that no other experiment runs with the rule, and that no later one has decided it.
    fn check_rule_is_free(&self, view: &dyn View, own: &Experiment) -> Result<(), Rejection> {
        for other in rows::read_others_of_rule(view, &self.name, &own.definition)? {
            let Experiment { phase, started_ms, .. } = other.experiment;
            if phase == Phase::Running {
                return Err(ExperimentRejection::RuleInUse { name: other.name.to_string() }.into());
            }
            if phase == Phase::Decided && started_ms > own.started_ms {
                let name = self.name.to_string();
                return Err(ExperimentRejection::Phase { name, phase: "superseded" }.into());
            }
        }
        Ok(())
    }

    fn stop(&self, call: Call<'_>, keeps_rule: bool) -> Result<Txn, Rejection> {
        let (name, before) = (&self.name, existing(call.view, &self.name)?);
        let mut experiment = before.experiment.clone();
        experiment.stop(name, Cause::User, call.now_ms)?;
        let mut txn = if keeps_rule {
            Txn::guarded(vec![], vec![])
        } else {
            let (application, definition) = (&name.application, &experiment.definition);
            let reason = format!("end of the experiment {name}");
            let by = self.context(&reason);
            FlagRule::disable(call, application, definition, by)?
        };
        txn.success.extend(note_reassignment(call.view, &before));
        Ok(with_experiment(txn, name, before.revision, &experiment))
    }

    fn decide(&self, call: Call<'_>, variant: &str, keeps_rule: bool) -> Result<Txn, Rejection> {
        let view = call.view;
        let (name, before) = (&self.name, existing(view, &self.name)?);
        let mut experiment = before.experiment.clone();
        experiment.decide(name, variant, call.now_ms)?;
        let mut txn = if keeps_rule {
            Txn::guarded(vec![], vec![])
        } else {
            self.check_rule_is_free(view, &experiment)?;
            let reason = format!("decision of the experiment {name}");
            let rule = FlagRule::read(view, &name.application, &experiment.definition)?;
            let serve = RuleChange::Serve(variant);
            rule.change(call, serve, self.context(&reason))?
        };
        txn.success.extend(note_reassignment(call.view, &before));
        Ok(with_experiment(txn, name, before.revision, &experiment))
    }

    fn remove(&self, view: &dyn View) -> Result<Txn, Rejection> {
        let before = existing(view, &self.name)?;
        before.experiment.check_removal(&self.name)?;
        let guard = rows::experiment_unchanged(&self.name, before.revision);
        let mut ops = rows::delete_all(&self.name);
        ops.extend(guardrails(&self.name, &before.experiment.definition).release(view)?);
        Ok(Txn::guarded(vec![guard], ops))
    }
}

impl FeatureWrite for ChangeExperiment {
    fn describe(&self) -> Description {
        let name = &self.name;
        Description::new(match &self.operation {
            Operation::Create(_) => format!("create the experiment {name}"),
            Operation::Start => format!("start the experiment {name}"),
            Operation::Stop { .. } => format!("stop the experiment {name}"),
            Operation::Decide { variant, .. } => {
                format!("decide the experiment {name} for {variant}")
            }
            Operation::Remove => format!("remove the experiment {name}"),
        })
    }

    fn required_permissions(&self, view: &dyn View, _: Option<&Caller>) -> Required {
        let stored = rows::read(view, &self.name).ok().flatten().map(|stored| stored.experiment);
        let definition = match (&self.operation, &stored) {
            (Operation::Create(definition), _) => definition,
            // A new owner needs the permissions of the first one.
            (Operation::Start, Some(running)) if running.phase == Phase::Running => {
                &running.definition
            }
            _ => {
                return Ok(Requirements::from_iter([on_experiment(
                    view,
                    Verb::Write,
                    &self.name,
                )?]));
            }
        };
        let on = |verb| on_flags(verb, &self.name.application, &definition.environment);
        let mut required = Requirements::from_iter([on(Verb::Write)?]);
        if definition.bypasses_approval {
            required.push(on(Verb::Bypass)?);
            // The leader's exception also reaches the children with approvals of their own.
            let reader = RowReader::of(view);
            let resolver = Resolver::new(&reader);
            for (name, _) in resolver.environments()?.iter().filter(|(_, it)| it.approvals > 0) {
                if resolver.lineage(Some(name))?.contains(&definition.environment) {
                    required.push(on_flags(Verb::Bypass, &self.name.application, name)?);
                }
            }
        }
        Ok(required)
    }

    fn stop_reserve(&self, _: &dyn View) -> Option<u64> {
        matches!(self.operation, Operation::Stop { .. }).then_some(reserve::STOP_BYTES)
    }

    fn reach(&self, _: &dyn View) -> Reach {
        Reach::Change
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        match &self.operation {
            Operation::Create(definition) => self.create(call, definition),
            Operation::Start => self.start(call),
            Operation::Stop { keeps_rule } => self.stop(call, *keeps_rule),
            Operation::Decide { variant, keeps_rule } => self.decide(call, variant, *keeps_rule),
            Operation::Remove => self.remove(call.view),
        }
    }
}

impl LeaderWrite for HaltExperiment {
    fn describe(&self) -> Description {
        let Self { name, metric, variant, .. } = self;
        Description::new(format!("stop the experiment {name}"))
            .because(&format!("{variant} violates the guardrail {metric}"))
    }

    fn stop_reserve(&self, _: &dyn View) -> Option<u64> {
        Some(reserve::STOP_BYTES)
    }

    fn reach(&self, _: &dyn View) -> Reach {
        Reach::Change
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let view = call.view;
        let (name, before) = (&self.name, existing(view, &self.name)?);
        let mut experiment = before.experiment.clone();
        if experiment.started_ms != self.started_ms {
            let name = name.to_string();
            return Err(ExperimentRejection::NotFound { name }.into());
        }
        // Somebody has decided meanwhile what users get, for example one variant for everybody.
        let rule = FlagRule::find(view, &name.application, &experiment.definition)?;
        if !rule.is_some_and(|rule| rule.has_split(&experiment)) {
            let phase = "paused, because the split of its rule has changed";
            return Err(ExperimentRejection::Phase { name: name.to_string(), phase }.into());
        }
        let (metric, variant) = (self.metric.clone(), self.variant.clone());
        let reason = format!(
            "the experiment {name} was stopped: {metric} of {variant} is worse than the control"
        );
        experiment.stop(name, Cause::Guardrail { metric, variant }, call.now_ms)?;
        let definition = &experiment.definition;
        let context = ChangeContext {
            id: &self.change,
            reason: &reason,
            bypasses_approval: definition.bypasses_approval,
        };
        let mut txn = FlagRule::disable(call, &name.application, definition, context)?;
        txn.success.extend(note_reassignment(call.view, &before));
        Ok(with_experiment(txn, name, before.revision, &experiment))
    }
}
