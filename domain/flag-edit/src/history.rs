//! The history of a flag: the applied changes that altered its definition or its stop in a layer of its application.
//!
//! Each change of the application's flags is compared. One answer examines a limited amount of them, and says where to continue.

use std::collections::BTreeMap;

use meridian_access::principal::Caller;
use meridian_access::request::{Call, KeyRanges, Read, Required};
use meridian_configuration::change::description::diff::{self, Difference};
use meridian_configuration::change::description::{EffectDescription, Selection, Subject};
use meridian_configuration::change::guard::exception_uses;
use meridian_configuration::change::history::{
    self, ChangedRow, HistoryEntry, layer_states, past_impact,
};
use meridian_configuration::format::json;
use meridian_configuration::key::{self, Key};
use meridian_configuration::layer::Layer;
use meridian_configuration::name::{Application, Document};
use meridian_configuration::paths::any_key;
use meridian_configuration::pointer::Pointer;
use meridian_configuration::reader::RowReader;
use meridian_configuration::row::split_content;
use meridian_configuration::value::Value;
use meridian_configuration::visibility::Visibility;
use meridian_core::key::{KeyRange, Space};
use meridian_core::rejection::Rejection;
use meridian_core::requirement::Requirements;
use meridian_core::revision::Revision;
use meridian_core::verb::Verb;
use meridian_core::view::View;
use meridian_flags::DOCUMENT;

/// The maximum number of changes in one answer.
const CHANGES_MAX: usize = 50;
/// An answer ends after comparing layers of this size, in bytes.
const EXAMINED_BYTES_MAX: usize = 16 << 20;
/// The number of changes in one answer whose effect is computed. The others are described by their edits.
const EFFECTS_MAX: usize = 20;

/// Reads the changes of a flag, newest first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FlagHistory {
    pub application: Application,
    /// Without a name, the answer has the changes that removed a flag.
    pub name: Option<String>,
    /// Only changes before this revision; zero means no limit.
    pub before: Revision,
}

/// What one change did to a flag.
#[derive(Clone, Debug)]
pub struct FlagChange {
    pub flag: String,
    /// The record, without its rows.
    pub entry: HistoryEntry,
    /// The differences of the flag in each layer that the caller may read.
    pub layers: Vec<(Layer, Vec<Difference>)>,
    /// The statements about the flag. A very large change may have none.
    pub description: EffectDescription,
}

/// The answer to [`FlagHistory`].
#[derive(Clone, Debug, Default)]
pub struct FlagChanges {
    pub changes: Vec<FlagChange>,
    /// The value of [`FlagHistory::before`] that continues; zero at the end of the history.
    pub next: Revision,
}

/// A layer with flags, before and after a change.
struct EditedLayer {
    layer: Layer,
    before: Option<Value>,
    after: Option<Value>,
}

/// The progress of one answer.
#[derive(Default)]
struct Search {
    examined_bytes: usize,
    /// The stored text of the flag in each layer, before the last change that was parsed.
    definitions: BTreeMap<Vec<u8>, String>,
}

impl Search {
    /// Whether the texts of a layer show that a flag is the same on both sides. Most changes concern other flags, and need no parsing.
    fn is_unchanged(&mut self, name: &str, item: &ChangedRow) -> bool {
        /// Searching a text is so many times faster than parsing it.
        const SPEEDUP: usize = 16;

        let member = json::write(&Value::text(name)) + ":";
        let [old, new] = [&item.before, &item.after].map(|state| {
            let (values, _) = split_content(state.as_deref().unwrap_or_default());
            self.examined_bytes += values.len() / SPEEDUP;
            let text = std::str::from_utf8(values).unwrap_or_default();
            text.match_indices(&member)
                .filter_map(|(at, _)| text.get(at + member.len()..))
                .take(2)
                .collect::<Vec<_>>()
        });
        match (&old[..], &new[..], self.definitions.get(&*item.key)) {
            ([], [], _) => true,
            ([old], [new], Some(known)) => old.starts_with(known) && new.starts_with(known),
            _ => false,
        }
    }
}

impl Read for FlagHistory {
    type Answer = FlagChanges;

    /// The answer only has the layers that the caller may read.
    fn required_permissions(&self, view: &dyn View, caller: Option<&Caller>) -> Required {
        let required = Requirements::from_iter([any_key(Verb::ReadMeta), any_key(Verb::Read)]);
        meridian_configuration::change::permissions::program_tokens::excluding_programs(
            view, caller, required,
        )
    }

    fn answer(&self, call: Call<'_>) -> Result<FlagChanges, Rejection> {
        let (reader, visibility) = (RowReader::of(call.view), Visibility::of(call.principal));
        let (mut found, mut search) = (FlagChanges::default(), Search::default());
        let before = if self.before > 0 { self.before } else { Revision::MAX };
        let own = Some(&self.application);
        let layers = [key::layers(own, &Document::new(DOCUMENT)?), key::switches(own)].into();
        for past in history::before(call.view, before, Some(&layers))? {
            let past = past?;
            let edited = self.edited(call.view, &past.record.items, visibility, &mut search)?;
            found.changes.extend(self.changes(&past, &edited));
            if found.changes.len() >= CHANGES_MAX || search.examined_bytes >= EXAMINED_BYTES_MAX {
                found.next = past.revision;
                break;
            }
        }

        for (at, FlagChange { flag, entry, description, .. }) in
            found.changes.iter_mut().enumerate()
        {
            // The list of removed flags only needs their names.
            if self.name.is_some() {
                *entry = entry.clone().loaded(call.view)?;
                let impact =
                    (at < EFFECTS_MAX).then(|| past_impact::if_small(call.view, entry)).flatten();
                *description = self.describe(
                    flag,
                    Selection::visible(call.view, &entry.record.items, impact.as_ref(), visibility),
                );
            }
            entry.record.items = vec![];
            if !entry.record.bypassed.is_empty() {
                entry.exception = exception_uses::find(&reader, &entry.change, entry.at_ms)?;
            }
        }
        Ok(found)
    }

    /// The flags in all places that the caller may read.
    fn revealed_keys(&self, _: &dyn View) -> Result<KeyRanges, Rejection> {
        Ok(vec![(Space::CONFIG, KeyRange::all())])
    }

    fn takes_turn(&self, _: &dyn View) -> bool {
        true
    }
}

impl FlagHistory {
    /// The statements about one flag of the application.
    fn describe(&self, flag: &str, mut selection: Selection<'_>) -> EffectDescription {
        let own = Some(&self.application);
        selection
            .rows
            .retain(|(key, ..)| key.value_layer().is_some_and(|it| it.application.as_ref() == own));
        selection.documents.retain(|(it, _)| it.application == self.application);
        let mut statements = selection.describe().statements;
        statements.retain(|it| {
            matches!(it.fact.subject, Subject::Flag | Subject::Rule | Subject::Rollout)
                && it.fact.name == flag
        });
        EffectDescription { statements, ..EffectDescription::default() }
    }

    /// The readable layers of the application in which the selected flags may differ.
    fn edited(
        &self,
        view: &dyn View,
        items: &[ChangedRow],
        visibility: Visibility<'_>,
        search: &mut Search,
    ) -> Result<Vec<EditedLayer>, Rejection> {
        let mut found = vec![];
        for item in items {
            let Some(key) = Key::decode(&item.key) else { continue };
            let Some(layer) = key.value_layer() else { continue };
            if layer.application.as_ref() != Some(&self.application)
                || layer.document.as_str() != DOCUMENT
                || !visibility.can_read(layer)
            {
                continue;
            }
            if let Key::Switch(switch) = &key {
                if meridian_configuration::stop::is_same_stop(item) {
                    continue;
                }
                // A repeated stop is a change, too, so the earlier one is left out.
                let [before, after] = [&item.before, &item.after]
                    .map(|state| diff::state_as_value(&key, state.as_deref()?).ok().flatten());
                let before = before.filter(|before| Some(before) != after.as_ref());
                found.push(EditedLayer { layer: switch.layer.clone(), before, after });
                continue;
            }
            let item = layer_states::load_item(view, item)?;
            if self.name.as_ref().is_some_and(|name| search.is_unchanged(name, &item)) {
                continue;
            }

            let mut value = |state: Option<&[u8]>| {
                let Some(state) = state else { return Ok(None) };
                search.examined_bytes += state.len();
                diff::state_as_value(&key, state)
            };
            let (before, after) = (value(item.before.as_deref())?, value(item.after.as_deref())?);
            let definition =
                self.name.as_ref().and_then(|name| before.as_ref()?.step("flags")?.step(name));
            search
                .definitions
                .extend(definition.map(|it| (item.key.to_vec(), json::write_in_order(it))));
            found.push(EditedLayer { layer: layer.clone(), before, after });
        }
        Ok(found)
    }

    /// What a change did to the selected flags.
    fn changes(&self, past: &HistoryEntry, edited: &[EditedLayer]) -> Vec<FlagChange> {
        let mut names = match &self.name {
            Some(name) => vec![name.clone()],
            None => edited.iter().flat_map(EditedLayer::removed).collect(),
        };
        names.sort();
        names.dedup();
        let change = |flag: String| {
            // The content of a layer and its switch are two rows.
            let mut layers: BTreeMap<Layer, Vec<Difference>> = BTreeMap::new();
            for one in edited {
                let found = layers.entry(one.layer.clone()).or_default();
                let mut more = one.differences(&flag);
                more.retain(|leaf| found.iter().all(|known| known.pointer != leaf.pointer));
                found.append(&mut more);
            }
            let layers: Vec<_> =
                layers.into_iter().filter(|(_, found)| !found.is_empty()).collect();
            (!layers.is_empty()).then(|| FlagChange {
                flag,
                entry: past.clone(),
                layers,
                description: EffectDescription::default(),
            })
        };
        names.into_iter().filter_map(change).take(CHANGES_MAX).collect()
    }
}

impl EditedLayer {
    /// The flags whose definition has left the layer. An override has no variants, or stays in force through a lower layer, so
    /// the caller compares the names with the present flags.
    fn removed(&self) -> Vec<String> {
        let flags = Pointer::root().child("flags");
        let before = self.before.as_ref().and_then(|content| content.at(&flags)?.as_object());
        let is_removed = |name: &str| {
            let at = flags.child(name).child("variants");
            let has = |side: &Option<Value>| side.as_ref().is_some_and(|it| it.at(&at).is_some());
            has(&self.before) && !has(&self.after)
        };
        let names = before.into_iter().flat_map(|all| all.iter()).map(|(name, _)| name.to_string());
        names.filter(|name| is_removed(name)).collect()
    }

    fn differences(&self, flag: &str) -> Vec<Difference> {
        let at = Pointer::root().child("flags").child(flag);
        let [before, after] = [&self.before, &self.after].map(|side| side.as_ref()?.at(&at));
        if before == after {
            return vec![];
        }
        let placed = |leaf: Difference| Difference { pointer: at.join(&leaf.pointer), ..leaf };
        diff::diff(before, after).into_iter().map(placed).collect()
    }
}
