//! The environments below that of an experiment, whose users get its rule too.
//!
//! ```text
//!   prod            the experiment and its rule
//!     prod-us       inherits the rules of the flag
//!     prod-eu       has a rule of its own, and with it a copy of all others
//! ```
//!
//! A descendant takes part while its rule [shares the split](FlagRule::shares_split): its events
//! count, and the way back includes its copy.

use std::collections::{BTreeMap, BTreeSet};

use meridian_configuration::change::set::Edit;
use meridian_configuration::key::Key;
use meridian_configuration::layer::Target;
use meridian_configuration::name::{Application, Environment};
use meridian_configuration::outcome::Outcome;
use meridian_configuration::reader::{RowReader, Rows as _};
use meridian_configuration::resolve::Resolver;
use meridian_configuration::visibility::Visibility;
use meridian_core::rejection::Rejection;
use meridian_core::txn::Txn;
use meridian_core::view::View;

use crate::definition::Definition;
use crate::flag_rule::{FlagRule, document, layer, pointer};
use crate::rows::{self, StoredExperiment, Table};
use crate::state::Phase;
use crate::warning::Warning;

/// The maximum number of copies that are planned one by one, after all together were refused.
const RETRIED_MAX: usize = 16;
/// The maximum number of environments that a warning names.
const NAMED_MAX: usize = 10;

/// The started experiments of an environment and its ancestors.
pub(crate) fn in_lineage(
    view: &dyn View,
    application: &Application,
    environment: &Environment,
) -> Result<Vec<StoredExperiment>, Rejection> {
    let mut found = rows::read_all(view, Some(application))?;
    found.retain(|stored| stored.experiment.phase != Phase::Draft);
    if found.iter().any(|stored| stored.experiment.definition.environment != *environment) {
        let lineage = Resolver::new(&RowReader::of(view)).lineage_if_exists(Some(environment))?;
        let lineage = lineage.unwrap_or_else(|| vec![environment.clone()]);
        found.retain(|stored| lineage.contains(&stored.experiment.definition.environment));
    }
    Ok(found)
}

/// Whether an experiment runs in an ancestor, given that it is [`in_lineage`].
pub(crate) fn is_inherited(stored: &StoredExperiment, environment: &Environment) -> bool {
    stored.experiment.phase == Phase::Running
        && stored.experiment.definition.environment != *environment
}

/// The experiments to which the events of an environment belong: its own, and for other flags
/// those of the nearest ancestor whose split it shares.
pub(crate) fn measuring(
    view: &dyn View,
    application: &Application,
    environment: &Environment,
) -> Result<Vec<StoredExperiment>, Rejection> {
    let (reader, document) = (RowReader::of(view), document()?);
    let resolver = Resolver::new(&reader);
    let mut outcomes: BTreeMap<Environment, Outcome> = BTreeMap::new();
    let mut serving = vec![];
    for stored in in_lineage(view, application, environment)? {
        let definition = &stored.experiment.definition;
        if is_inherited(&stored, environment) {
            let [own, original] = [environment, &definition.environment].map(|name| {
                let target = Target { environment: Some(name.clone()), ..Target::default() };
                let resolve = || Outcome::of(view, application, &document, &target);
                let outcome = outcomes.entry(name.clone()).or_insert_with(resolve);
                let (flags, _) = outcome.value().ok()?;
                FlagRule::in_document(flags, application, definition)
            });
            let start = Table::Assignment.get(view, stored.run(), 0)?;
            if !own.is_some_and(|it| it.shares_split(original.as_ref(), &stored.experiment, start))
            {
                continue;
            }
        }

        let depth = resolver.lineage_if_exists(Some(&definition.environment))?;
        serving.push((depth.map_or(0, |lineage| lineage.len()), stored));
    }

    let mut nearest: BTreeMap<Box<str>, usize> = BTreeMap::new();
    for (depth, stored) in serving.iter().filter(|(_, it)| it.experiment.phase == Phase::Running) {
        let known = nearest.entry(stored.experiment.definition.flag.clone()).or_default();
        *known = (*known).max(*depth);
    }
    serving.retain(|(depth, stored)| {
        nearest.get(&stored.experiment.definition.flag).is_none_or(|nearest| depth >= nearest)
    });
    Ok(serving.into_iter().map(|(_, stored)| stored).collect())
}

/// The definition of an experiment for each descendant, except where a nearer one runs on the rule.
fn definitions(view: &dyn View, stored: &StoredExperiment) -> Result<Vec<Definition>, Rejection> {
    let (reader, own) = (RowReader::of(view), &stored.experiment.definition);
    let resolver = Resolver::new(&reader);
    let mut below = resolver.with_descendants(&own.environment)?;
    below.retain(|name| *name != own.environment);

    for other in rows::read_all(view, Some(&stored.name.application))? {
        let Definition { environment, flag, rule, .. } = &other.experiment.definition;
        if other.experiment.phase == Phase::Running
            && (flag, rule) == (&own.flag, &own.rule)
            && below.contains(environment)
        {
            let taken = resolver.with_descendants(environment)?;
            below.retain(|name| !taken.contains(name));
        }
    }
    Ok(below.into_iter().map(|environment| Definition { environment, ..own.clone() }).collect())
}

/// The descendants that take part in an experiment.
pub(crate) struct Descendants<'a> {
    view: &'a dyn View,
    application: &'a Application,
    definitions: Vec<Definition>,
}

impl<'a> Descendants<'a> {
    /// `original` is the rule in the environment of the experiment.
    pub fn of(
        view: &'a dyn View,
        stored: &'a StoredExperiment,
        original: Option<&FlagRule<'_>>,
    ) -> Result<Self, Rejection> {
        let application = &stored.name.application;
        let start = Table::Assignment.get(view, stored.run(), 0)?;
        let mut definitions = definitions(view, stored)?;
        // The invalid flags of a descendant must not prevent a stop.
        definitions.retain(|definition| {
            FlagRule::read(view, application, definition)
                .is_ok_and(|rule| rule.shares_split(original, &stored.experiment, start))
        });
        Ok(Self { view, application, definitions })
    }

    /// Whether a disabled rule gives the control to its units in all of them.
    pub fn may_disable(&self) -> bool {
        self.definitions.iter().all(|definition| {
            FlagRule::read(self.view, self.application, definition)
                .is_ok_and(|rule| rule.falls_back_to_control())
        })
    }

    /// The edits of the copies in the permitted environments. The others inherit the rules.
    pub fn edits(
        &self,
        is_permitted: impl Fn(&Environment) -> bool,
        edit: impl Fn(FlagRule<'_>) -> Result<Vec<Edit>, Rejection>,
    ) -> Result<Vec<Edit>, Rejection> {
        let (reader, mut found) = (RowReader::of(self.view), vec![]);
        for definition in self.definitions.iter().filter(|it| is_permitted(&it.environment)) {
            let held = reader.get(&Key::Content(layer(self.application, definition)?))?;
            let content = held.map(|held| held.content()).transpose()?;
            if content.is_some_and(|content| content.at(&pointer(definition)).is_some()) {
                found.extend(edit(FlagRule::read(self.view, self.application, definition)?)?);
            }
        }
        Ok(found)
    }
}

/// Plans the edits of a rule with those of its copies. A copy whose edit is rejected is left out,
/// so that it cannot prevent the way back of the others.
pub(crate) fn plan_with_copies(
    mut edits: Vec<Edit>,
    copies: &[Edit],
    plan: impl Fn(Vec<Edit>) -> Result<Txn, Rejection>,
) -> Result<Txn, Rejection> {
    if !copies.is_empty()
        && let Ok(txn) = plan([edits.as_slice(), copies].concat())
    {
        return Ok(txn);
    }

    let mut txn = plan(edits.clone())?;
    for copy in copies.iter().take(RETRIED_MAX) {
        let more = [edits.as_slice(), std::slice::from_ref(copy)].concat();
        if let Ok(planned) = plan(more.clone()) {
            (edits, txn) = (more, planned);
        }
    }
    Ok(txn)
}

/// The warning about the descendants whose copy of the rule has not followed the end of an
/// experiment, whatever the reason was.
pub fn left_behind(
    view: &dyn View,
    stored: &StoredExperiment,
    visibility: Visibility<'_>,
) -> Result<Option<Warning>, Rejection> {
    let StoredExperiment { name, experiment, .. } = stored;
    let (application, own) = (&name.application, &experiment.definition);
    if matches!(experiment.phase, Phase::Draft | Phase::Running) {
        return Ok(None);
    }
    // The advice would replace the split or the decision of a successor.
    let others = rows::read_others_of_rule(view, name, own)?;
    if others.iter().any(|other| other.experiment.started_ms > experiment.started_ms) {
        return Ok(None);
    }

    let wanted = experiment.decision.as_deref().unwrap_or(&own.control);
    let original = FlagRule::read(view, application, own).ok();
    let inherited = original.as_ref().map(FlagRule::served).unwrap_or_default();
    let mut found = definitions(view, stored)?;
    found.retain(|definition| {
        FlagRule::read(view, application, definition).is_ok_and(|rule| {
            let served = rule.served();
            served != inherited && !served.is_subset(&BTreeSet::from([wanted]))
        })
    });
    if found.is_empty() {
        return Ok(None);
    }

    let visible = found.iter().map(|it| &it.environment).filter(|it| visibility.environment(it));
    let mut names: Vec<String> = visible.take(NAMED_MAX).map(ToString::to_string).collect();
    let unnamed = found.len() - names.len();
    names.extend((unnamed > 0).then(|| format!("{unnamed} unnamed")));

    let Definition { flag, rule, .. } = own;
    let command =
        format!("meridian flag rule {application}/{flag} {rule} --serve {wanted} --env NAME");
    Ok(Some(Warning::LeftBehind { environments: names.join(", "), command }))
}
