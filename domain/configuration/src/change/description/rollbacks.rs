//! What readers still get after a rollback or a revert, although the earlier state did not have it.
//!
//! ```text
//!   the rollback leaves                                      hint
//!   other layers of a document, values that it refers to,    still-differs, for each document in which
//!     parents, profiles, later stops of flags                  the readers of the rollback would notice it
//!   a running rollout                                        rollout-continues
//!   newer versions of secrets                                secrets-stay
//!   later labels                                             pinned-programs
//!   scheduled changes                                        scheduled, through [`scheduled_layers`]
//! ```
//!
//! The hints follow from the rows that the rollback does not select. These are the same before and
//! after it, so a plan and the answer to the write agree.

use std::collections::{BTreeMap, BTreeSet};

use meridian_core::rejection::Rejection;
use meridian_core::revision::Revision;
use meridian_core::verb::Verb;
use meridian_core::view::View;
use meridian_secret_value::Versions;

use super::stops::is_rolled_back;
use super::values::path;
use super::{Hint, HintKind, Selection, counted, listed, rollouts};
use crate::change::WaitingChange;
use crate::change::draft::rollback::{Rollback, Selected};
use crate::change::draft::secret;
use crate::change::history::past_state::{PastState, labels};
use crate::change::history::row_history::RowHistory;
use crate::change::history::{self, past_difference, recent_activity};
use crate::change::impact::Effect;
use crate::change::impact::affected_documents::{DocumentName, Focus};
use crate::change::plan::read_waiting;
use crate::change::set::Edit;
use crate::key::{self, Key, RowKind};
use crate::layer::{Layer, Place};
use crate::links::{self, Linked};
use crate::name::{Application, ChangeId, Document, Environment, SecretName};
use crate::reader::{Draft, RowReader, Rows};
use crate::rejection::ConfigRejection;
use crate::resolve::Resolver;
use crate::row::{ApplicationState, EnvironmentState, Row, RowState as _};
use crate::stop::{Switch, SwitchState};
use crate::visibility::{Disclosure, Visibility};

/// The maximum number of rollbacks and reverts in a change that are examined.
const EDITS_MAX: usize = 8;
/// The maximum number of pending changes that are examined.
const PENDING_MAX: usize = 200;
/// The maximum number of documents with a hint of their own.
const DOCUMENTS_MAX: usize = 20;
/// The maximum number of values in the compared documents. The answer to a write must not take long.
const VALUES_MAX: usize = 500_000;

pub(super) fn hints(
    selection: &Selection<'_>,
    view: &dyn View,
    visibility: Visibility<'_>,
    edits: &[Edit],
) -> Vec<Hint> {
    let present = RowReader::of(view);
    let each = edits.iter().filter_map(|edit| match edit {
        Edit::Revert { change, .. } if read_waiting(&present, change).is_ok() => None,
        Edit::Revert { change, .. } => Some(of_revert(selection, &present, visibility, change)),
        _ => Some(of_rollback(selection, &present, visibility, Rollback::of(edit)?)),
    });

    // A description must not fail a write, but silence would say that nothing differs.
    let unknown = |why: Rejection| {
        let text = format!(
            "it is unknown what still differs for readers ({}); `meridian config diff` compares a document with an earlier state",
            why.code()
        );
        vec![Hint { kind: HintKind::StillDiffers, text, command: String::new() }]
    };
    each.take(EDITS_MAX).flat_map(|found| found.unwrap_or_else(unknown)).collect()
}

/// The layers in the scope of rollbacks that scheduled changes edit. Such a change can continue a
/// launch in a value that the rollback has no reason to touch.
pub(super) fn scheduled_layers(
    view: &dyn View,
    edits: &[Edit],
) -> Result<BTreeSet<Layer>, Rejection> {
    let rollbacks: Vec<_> = edits.iter().filter_map(Rollback::of).take(EDITS_MAX).collect();
    if rollbacks.is_empty() {
        return Ok(BTreeSet::new());
    }

    let present = RowReader::of(view);
    let (resolver, mut found) = (Resolver::new(&present), BTreeSet::new());
    for (_, held) in present.peek(&RowKind::Waiting.prefix(), false)?.iter().take(PENDING_MAX) {
        let waiting: WaitingChange = held.state()?;
        let keys = waiting.bases.iter().filter_map(|(key, _)| Key::decode(key));
        let layers = keys.filter_map(|key| key.value_layer().cloned()).filter(|layer| {
            waiting.set.not_before_ms != 0
                && rollbacks.iter().any(|it| is_rolled_back(&resolver, *it, layer))
        });
        found.extend(layers);
    }
    Ok(found)
}

/// A revert leaves the secrets of its change if one of them was replaced since then.
fn of_revert(
    selection: &Selection<'_>,
    present: &RowReader<'_>,
    visibility: Visibility<'_>,
    change: &ChangeId,
) -> Result<Vec<Hint>, Rejection> {
    let (mut kept, reverted) = (vec![], history::find_unloaded(present, change)?);
    for item in reverted.record.items {
        if let Some(ref key @ Key::Secret(ref name)) = Key::decode(&item.key)
            && visibility.allows_row(Verb::ReadMeta, key)
            && selection.rows.iter().all(|(reverted, ..)| reverted != key)
        {
            kept.push(name.clone());
        }
    }
    let why = format!("the secrets of {change} keep their values, because one was replaced later");
    let mut found = Vec::from_iter(secrets_stay(&why, &kept));

    if selection.rows.iter().any(|(key, ..)| matches!(key, Key::Content(_))) {
        found.extend(later_labels(present.view(), visibility, reverted.revision)?);
    }
    Ok(found)
}

/// Services on the labels from a revision on keep what is undone for all others.
fn later_labels(
    view: &dyn View,
    visibility: Visibility<'_>,
    since: Revision,
) -> Result<Option<Hint>, Rejection> {
    let mut names: Vec<_> = labels(view)?.split_off(&since).into_values().rev().flatten().collect();
    names.retain(|name| visibility.allows_row(Verb::List, &Key::Label(name.clone())));

    Ok((!names.is_empty()).then(|| {
        let text = format!(
            "this does not reach services that are pinned to a later label: {}; `meridian label set` moves a label",
            listed(&names)
        );
        Hint { kind: HintKind::PinnedPrograms, text, command: String::new() }
    }))
}

fn secrets_stay(why: &str, names: &[SecretName]) -> Option<Hint> {
    (!names.is_empty()).then(|| Hint {
        kind: HintKind::SecretsStay,
        text: format!("{why}: {}; `meridian secret rollback` restores one", listed(names)),
        command: String::new(),
    })
}

fn of_rollback(
    selection: &Selection<'_>,
    present: &RowReader<'_>,
    visibility: Visibility<'_>,
    rollback: Rollback<'_>,
) -> Result<Vec<Hint>, Rejection> {
    let selected = rollback.select(present)?;
    let restored = selected.changed(present)?;
    let state = PastState::with_present_secrets(present.view(), selected.revision)?;
    let past = state.reader();

    // The result of the rollback is the earlier state with the rows that it leaves.
    let (mut result, mut left) = (Draft::over(&past), vec![]);
    for (key, earlier) in &selected.earlier {
        if past_difference::is_input(key) && !restored.contains(key) {
            let held = present.get(key)?;
            if held.as_ref().map(|it| &it.row.state) != earlier.as_ref() {
                result.set_decoded(key, held);
                left.push(key);
            }
        }
    }

    // A repeated stop is a new row, which can be in another layer than the earlier one.
    for (switch, state) in &selected.switches {
        result.set(&Key::Switch(switch.clone()), Some(Row::new(state.encode(), vec![])));
    }

    let mut sources = None;
    if let Some(application) = rollback.application {
        let documents = match rollback.document {
            Some(document) => [document.clone()].into(),
            None => Resolver::new(&result).documents(application)?,
        };
        let names = documents.into_iter().map(|it| (application.clone(), it));
        sources = Some(Sources::of(&result, names.collect())?);
    }

    let outcome = Outcome {
        rollback,
        selected: &selected,
        present,
        result: &result,
        left,
        sources,
        visibility,
    };
    let mut found = outcome.rollouts()?;
    found.extend(outcome.secrets()?);
    found.extend(outcome.documents()?);
    if !selection.rows.is_empty() {
        found.extend(later_labels(present.view(), visibility, selected.revision + 1)?);
    }
    Ok(found)
}

/// Some documents, with all documents and secrets that they refer to.
#[derive(Default)]
struct Sources {
    documents: BTreeSet<DocumentName>,
    secrets: BTreeSet<SecretName>,
}

impl Sources {
    fn of(rows: &dyn Rows, mut open: Vec<DocumentName>) -> Result<Self, Rejection> {
        let mut found = Self::default();
        while let Some((application, document)) = open.pop() {
            if !found.documents.insert((application.clone(), document.clone())) {
                continue;
            }
            for owner in [None, Some(&application)] {
                for (key, held) in rows.scan(&key::layers(owner, &document))? {
                    for (linked, _) in links::of_row(&key, &held)? {
                        match linked {
                            Linked::Document(owner, source) => {
                                open.push((owner.unwrap_or_else(|| application.clone()), source));
                            }
                            Linked::Secret(name) => drop(found.secrets.insert(name)),
                            Linked::Schema(_) | Linked::Parent(_) => {}
                        }
                    }
                }
            }
        }
        Ok(found)
    }

    fn has_layer(&self, layer: &Layer) -> bool {
        self.documents.iter().any(|name| is_layer_of(layer, name))
    }
}

fn is_layer_of(layer: &Layer, (application, document): &DocumentName) -> bool {
    layer.document == *document && layer.application.as_ref().is_none_or(|it| it == application)
}

/// The configuration after a rollback.
struct Outcome<'o> {
    rollback: Rollback<'o>,
    selected: &'o Selected,
    present: &'o RowReader<'o>,
    /// A draft over the earlier state.
    result: &'o Draft<'o, 'o>,
    /// The rows of that draft.
    left: Vec<&'o Key>,
    /// `None` unless the rollback is limited to an application.
    sources: Option<Sources>,
    visibility: Visibility<'o>,
}

impl Outcome<'_> {
    /// Whether the environments of the rollback inherit from a place. `None` stands for all.
    fn inherits(&self, owner: Option<&Environment>) -> Result<bool, Rejection> {
        let Some((owner, all)) = owner.zip(self.selected.environments.as_ref()) else {
            return Ok(true);
        };
        let above = Resolver::new(self.result).lineage_if_exists(self.rollback.environment)?;
        Ok(all.contains(owner) || above.is_some_and(|it| it.contains(owner)))
    }

    fn rollouts(&self) -> Result<Vec<Hint>, Rejection> {
        // The rollback can be rolled out itself.
        let is_other = |rolled_out: &WaitingChange| {
            rolled_out.set.edits.iter().filter_map(Rollback::of).all(|it| it.to != self.rollback.to)
        };
        let is_concerned = |layer: &Layer| {
            Ok(self.sources.as_ref().is_none_or(|it| it.has_layer(layer))
                && self.inherits(environment_of(layer))?)
        };
        rollouts::hints(self.present, self.visibility, is_other, is_concerned)
    }

    /// An old host can meet a new password. Programs also read the secrets of their application
    /// without a document.
    fn secrets(&self) -> Result<Option<Hint>, Rejection> {
        let (view, revision) = (self.present.view(), self.selected.revision);
        let own = self.rollback.application.filter(|_| self.rollback.document.is_none());
        let is_used = |name: &SecretName| {
            own == Some(&name.application)
                || self.sources.as_ref().is_none_or(|it| it.secrets.contains(&name.at(None)))
        };

        let mut newer = vec![];
        for (key, _) in recent_activity::written_after(view, RowKind::Secret, revision)? {
            if let Key::Secret(name) = &key
                && is_used(name)
                && self.visibility.allows_row(Verb::ReadMeta, &key)
                && self.inherits(name.environment.as_ref())?
                && self.has_other_value(&key, revision)?
            {
                newer.push(name.clone());
            }
        }
        Ok(secrets_stay("secrets that were changed later keep their values", &newer))
    }

    fn has_other_value(&self, key: &Key, revision: Revision) -> Result<bool, Rejection> {
        let Some(held) = self.present.get(key)? else { return Ok(false) };
        if held.written_at() <= revision || held.state::<Versions>()?.is_deleted() {
            return Ok(false);
        }
        if revision < self.present.view().compacted() {
            return Ok(true);
        }
        let earlier = RowReader::at(self.present.view(), revision).get(key)?;
        let earlier = earlier.as_ref().map(|it| &it.row.state);
        Ok(!secret::has_same_current(earlier, Some(&held.row.state))?)
    }

    fn documents(&self) -> Result<Vec<Hint>, Rejection> {
        if self.result.changed().next().is_none() {
            return Ok(vec![]);
        }
        let has_document = self.sources.as_ref().map(|sources| {
            |application: &Application, document: &Document| {
                self.rollback.application == Some(application)
                    || sources.documents.contains(&(application.clone(), document.clone()))
            }
        });
        let focus = has_document.as_ref().map(|it| it as Focus<'_>);
        let history = RowHistory::after(self.present.view(), self.selected.revision)?;
        let compared = past_difference::compare(self.result, &history, focus, VALUES_MAX)?;

        let mut differing: BTreeMap<DocumentName, Vec<&Effect>> = BTreeMap::new();
        let sides = [Resolver::new(self.result.stored()), Resolver::new(self.result)];
        for effect in &compared.effects {
            if self.concerns(&sides, effect)? {
                let name = (effect.application.clone(), effect.document.clone());
                differing.entry(name).or_default().push(effect);
            }
        }

        let each = differing.iter().take(DOCUMENTS_MAX);
        let each = each.map(|(name, effects)| self.document(&sides, name, effects));
        let mut found = each.collect::<Result<Vec<_>, _>>()?;
        if let more @ 1.. = differing.len().saturating_sub(DOCUMENTS_MAX) {
            let text = format!("the same applies to {}", counted(more, "further document"));
            found.push(Hint { kind: HintKind::StillDiffers, text, command: String::new() });
        }
        Ok(found)
    }

    /// Whether the caller has asked for a document, and may see it. Applications and environments
    /// that were created or deleted since have no readers who expect the earlier state.
    fn concerns(&self, sides: &[Resolver<'_>; 2], effect: &Effect) -> Result<bool, Rejection> {
        let Effect { application, document, target, .. } = effect;
        let is_inside = |all: &BTreeSet<Environment>| {
            target.environment.as_ref().is_some_and(|name| all.contains(name))
        };
        for resolver in sides {
            match resolver.check_target(application, target) {
                Err(why) if matches!(why.feature(), Some(ConfigRejection::NotFound { .. })) => {
                    return Ok(false);
                }
                checked => checked?,
            }
        }
        Ok(self.rollback.application.is_none_or(|it| it == application)
            && self.rollback.document.is_none_or(|it| it == document)
            && self.selected.environments.as_ref().is_none_or(is_inside)
            && self.visibility.effective(application, document, target) != Disclosure::Hidden)
    }

    fn document(
        &self,
        sides: &[Resolver<'_>; 2],
        name @ (application, document): &DocumentName,
        effects: &[&Effect],
    ) -> Result<Hint, Rejection> {
        let environments = effects.iter().filter_map(|it| it.target.environment.as_ref());
        let environments: Vec<_> = environments.collect::<BTreeSet<_>>().into_iter().collect();
        let mut lineages = BTreeSet::new();
        for resolver in sides {
            for environment in &environments {
                lineages.extend(resolver.lineage(Some(*environment))?);
            }
        }

        let sources = Sources::of(self.result, vec![name.clone()])?;
        let (mut causes, mut command, mut has_hidden) = (vec![], None, false);
        for key in &self.left {
            let Some(cause) = self.cause(key, name, &sources, &lineages)? else { continue };
            if !self.visibility.allows_row(Verb::ReadMeta, key) {
                has_hidden = true;
                continue;
            }
            causes.push(cause);

            // No rollback lifts a stop.
            let is_stop = matches!(key, Key::Switch(_))
                && self.result.state(key)?.is_some_and(|it: SwitchState| it.is_stop());
            if let Some(layer) = key.value_layer().filter(|_| !is_stop) {
                command.get_or_insert_with(|| rollback_of(layer, self.selected.revision));
            }
        }
        if has_hidden || causes.is_empty() {
            causes.push("other layers or settings".into());
        }

        let leaves = effects.iter().flat_map(|it| it.differences()).map(|it| path(&it.pointer));
        let paths: Vec<_> = leaves.collect::<BTreeSet<_>>().into_iter().collect();
        let what = format!("{application}/{document} {}", listed(&paths));
        let places = match environments.as_slice() {
            [] => "for programs without an environment".into(),
            all => format!("in {}", listed(all)),
        };
        let text = format!(
            "{} still differs from revision {} {places}, because this leaves {}",
            what.trim_end(),
            self.selected.revision,
            listed(&causes)
        );
        Ok(Hint { kind: HintKind::StillDiffers, text, command: command.unwrap_or_default() })
    }

    /// A row that the rollback leaves in words, if a document can depend on it.
    fn cause(
        &self,
        key: &Key,
        name: &DocumentName,
        sources: &Sources,
        lineages: &BTreeSet<Environment>,
    ) -> Result<Option<String>, Rejection> {
        let (past, result) = (self.result.stored(), self.result);
        Ok(match key {
            Key::Content(layer) | Key::Binding(layer)
                if sources.has_layer(layer)
                    && environment_of(layer).is_none_or(|it| lineages.contains(it)) =>
            {
                let how = if is_layer_of(layer, name) { "" } else { " (referred to)" };
                Some(format!("{key}{how}"))
            }
            Key::Switch(switch @ Switch { layer, .. })
                if sources.has_layer(layer)
                    && environment_of(layer).is_none_or(|it| lineages.contains(it)) =>
            {
                let [old, new]: [Option<SwitchState>; 2] = [past.state(key)?, result.state(key)?];
                let [old, new] = [old, new].map(|it| it.map(|it| (it.position, it.remnant)));
                (old != new).then(|| {
                    format!("the kill switch of {} at {}", switch.full_name(), layer.place)
                })
            }
            Key::Environment(own) if lineages.contains(own) => {
                let old: EnvironmentState = past.state(key)?.unwrap_or_default();
                let new: EnvironmentState = result.state(key)?.unwrap_or_default();
                match (old.parent == new.parent, old.profiles == new.profiles) {
                    (true, true) => None,
                    (false, true) => Some(format!("the parent of {own}")),
                    (true, false) => Some(format!("the profiles of {own}")),
                    (false, false) => Some(format!("the parent and the profiles of {own}")),
                }
            }
            Key::Application(own) if sources.documents.iter().any(|(it, _)| it == own) => {
                let old: ApplicationState = past.state(key)?.unwrap_or_default();
                let new: ApplicationState = result.state(key)?.unwrap_or_default();
                (old.profiles != new.profiles).then(|| format!("the profiles of {own}"))
            }
            _ => None,
        })
    }
}

fn environment_of(layer: &Layer) -> Option<&Environment> {
    if let Place::Environment(name) = &layer.place { Some(name) } else { None }
}

/// The command that shows the rollback of a layer. Others can depend on the layer, so it only plans.
fn rollback_of(layer: &Layer, revision: Revision) -> String {
    let document = match &layer.application {
        Some(application) => format!("{application}/{}", layer.document),
        None => format!("'*/{}'", layer.document),
    };
    let place = environment_of(layer).map(|name| format!(" --env {name}")).unwrap_or_default();
    format!("meridian config rollback {document}{place} --to {revision} --dry-run")
}
