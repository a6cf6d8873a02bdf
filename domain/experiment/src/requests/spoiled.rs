//! The hints about a change of flags that spoils running experiments.
//!
//! The change is not refused, because it may be needed to stop a harmful variant.

use std::collections::BTreeSet;

use meridian_access::principal::Caller;
use meridian_access::request::{Call, Read, Required};
use meridian_configuration::change::description::{Hint, HintKind};
use meridian_configuration::change::impact::Effect;
use meridian_configuration::pointer::Pointer;
use meridian_core::rejection::Rejection;
use meridian_core::requirement::Requirements;
use meridian_core::shell::quote;
use meridian_core::view::View;

use super::listed;
use crate::definition::Definition;
use crate::flag_rule::{FlagRule, differences};
use crate::rows::{StoredExperiment, Table};
use crate::state::{Assignment, Phase};
use crate::warning::Warning;

/// The maximum number of applications that are examined, and of documents for each experiment.
const EXAMINED_MAX: usize = 20;

/// Finds the experiments that a change spoils, from its effective documents of flags. The caller
/// must be allowed to see these.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SpoiledExperiments(pub Vec<Effect>);

impl Read for SpoiledExperiments {
    type Answer = Vec<Hint>;

    /// The answer has only the experiments that the caller may list.
    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(Requirements::new())
    }

    fn answer(&self, call: Call<'_>) -> Result<Vec<Hint>, Rejection> {
        let applications: BTreeSet<_> = self.0.iter().map(|effect| &effect.application).collect();
        let mut found = vec![];
        for application in applications.into_iter().take(EXAMINED_MAX) {
            let all = listed(call, Some(application))?;
            for stored in all.iter().filter(|it| it.experiment.phase == Phase::Running) {
                let start = Table::Assignment.get(call.view, stored.run(), 0)?;
                found.extend(self.damage(stored, start).map(|damage| hint(stored, &damage)));
            }
        }
        Ok(found)
    }
}

impl SpoiledExperiments {
    /// The first difference from the start of an experiment that only the change causes.
    fn damage(&self, stored: &StoredExperiment, start: Option<Assignment>) -> Option<Warning> {
        let StoredExperiment { name, experiment, .. } = stored;
        let definition = &experiment.definition;
        let at = Pointer::root().child("flags").child(&definition.flag);

        let measured = self.0.iter().filter(|effect| {
            effect.application == name.application
                && effect.target.environment.as_ref() == Some(&definition.environment)
                && effect.label.is_none()
        });
        let edited = measured
            .map(|effect| [effect.before.as_deref(), effect.after.as_deref()])
            .filter(|[old, new]| old.and_then(|it| it.at(&at)) != new.and_then(|it| it.at(&at)));
        edited.take(EXAMINED_MAX).find_map(|sides| {
            let [before, after] = sides.map(|flags| {
                let rule =
                    flags.and_then(|it| FlagRule::in_document(it, &name.application, definition));
                let mut found = differences(rule.as_ref(), experiment, start);
                found.retain(Warning::prevents_verdict);
                let obstacles = rule.iter().flat_map(FlagRule::obstacles);
                found.extend(obstacles.filter(|it| matches!(it, Warning::Shadowed { .. })));
                found
            });
            after.into_iter().find(|it| !before.contains(it))
        })
    }
}

fn hint(StoredExperiment { name, experiment, .. }: &StoredExperiment, damage: &Warning) -> Hint {
    let Definition { environment, flag, rule, .. } = &experiment.definition;
    let what = match damage {
        Warning::Reassigned => "its users get other variants",
        Warning::ChangedValues => "a variant gets another value",
        Warning::Shadowed { .. } => "an earlier rule takes all its users",
        _ => "its split changes",
    };
    let text = format!(
        "this spoils the running experiment {name}, which measures rule {rule} of flag {flag} in \
         {environment}: {what}"
    );
    let command = format!("meridian experiment status {}", quote(&name.to_string()));
    Hint { kind: HintKind::SpoiledExperiment, text, command }
}
