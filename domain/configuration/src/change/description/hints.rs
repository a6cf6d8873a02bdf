//! Likely mistakes of a write, and what it does beyond the values that its author has named.

use std::collections::BTreeSet;

use bytes::Bytes;
use meridian_access::request::Call;
use meridian_core::key::{KeyRange, Space};
use meridian_core::kv::Range;
use meridian_core::verb::Verb;
use meridian_core::view::View;
use meridian_flags::comparison::Effort;
use meridian_schema::fields::closest;
use meridian_secret_value::Versions;
use similar::{Algorithm, ChangeTag, capture_diff_slices};

use super::served;
use super::values::{Sides, below, changed_members, differences, member_names, path};
use super::{Detail, EffectDescription, Hint, HintKind, Selection, counted, listed, rows};
use crate::change::description::plan_notes::NoteKind;
use crate::change::description::sensitive::is_sensitive_name;
use crate::change::guard::protection::Restrictions;
use crate::change::impact::touched::{NewValue, TouchedValue};
use crate::change::impact::{Effect, environment_rows};
use crate::change::set::{ChangeSet, Edit};
use crate::format::{Format, json};
use crate::key::{self, Key, RowKind};
use crate::layer::Layer;
use crate::name::{Application, Environment};
use crate::pointer::Pointer;
use crate::reader::{Draft, RowReader, Rows as _};
use crate::row::ChangedRow;
use crate::source::Content;
use crate::value::Value;
use crate::visibility::Visibility;

/// The maximum number of rows, of effective documents, of their values and of edits that are examined. Larger changes are not typed.
pub(super) const EXAMINED_MAX: usize = 20;
/// The maximum number of names with which a new one is compared.
const NAMES_MAX: usize = 1_000;
/// The maximum number of lines of a file that is compared.
const LINES_MAX: usize = 5_000;
const HINTS_MAX: usize = 200;

impl Selection<'_> {
    /// The statements with hints, for the plan of a change.
    pub fn describe_plan(
        &self,
        call: Call<'_>,
        visibility: Visibility<'_>,
        set: &ChangeSet,
        restrictions: &Restrictions,
    ) -> EffectDescription {
        let mut description = self.describe_for_author(call, visibility, &set.edits);

        // Its approvers have seen that nobody gets the feature, also if its launch is scheduled.
        if !restrictions.approvals.is_empty()
            && set.scheduled_ms().is_some()
            && description.hints.iter().any(|hint| hint.kind == HintKind::StillDisabled)
        {
            let text = "approvals of this step end if it would release the feature at its time, as after an earlier launch; \
                        to approve all in advance, prepare the shares with `meridian flag rollout --ramp` first, and then schedule `meridian flag on`";
            description.hints.push(Hint {
                kind: HintKind::Scheduled,
                text: text.into(),
                command: String::new(),
            });
        }
        let overlapping = self.overlapping_schedules(call, visibility, &set.id);
        description.hints.extend(overlapping.unwrap_or_default());
        description.hints.extend(self.freezes_ahead(call, set).unwrap_or_default());
        description
    }

    /// The statements with hints. The view is that before or after the write; `edits` are empty if
    /// they are not known any more.
    pub fn describe_for_author(
        &self,
        call: Call<'_>,
        visibility: Visibility<'_>,
        edits: &[Edit],
    ) -> EffectDescription {
        let view = call.view;
        let found = self.impact.map(|impact| super::access::hints(&impact.readers, visibility));
        let effort = Effort::new(served::STEPS_MAX);
        let mut hints =
            Hints { selection: self, view, visibility, effort, found: found.unwrap_or_default() };
        let broken = self.impact.map(|it| super::variables::hints(&it.variables, visibility));
        hints.found.extend(broken.unwrap_or_default());
        hints.found.extend(super::rollbacks::hints(self, view, visibility, edits));
        hints.found.extend(super::labels::hints(self, view, visibility));
        hints.found.extend(super::replacements::hints(self, view, visibility, edits));
        hints.found.extend(super::schemas::hints(self, edits));
        hints.found.extend(super::terraform::of_revert(self, view, edits));
        hints.found.extend(self.frozen_schedules(call).unwrap_or_default());
        hints.found.extend(self.ramps_in_written_freezes(call).unwrap_or_default());
        hints.found.extend(self.freezes_over_written_ramps(call).unwrap_or_default());
        for (key, row, _) in self.rows.iter().take(EXAMINED_MAX) {
            hints.of_row(key, row);
            // The present secrets say nothing about the past creation of their environment.
            if let Key::Environment(name) = key
                && (row.after.is_none() || (row.before.is_none() && !edits.is_empty()))
            {
                hints.of_remaining_secrets(name, row.after.is_some());
            }
        }
        // Most environments share their documents, and would repeat the same hints.
        let (mut known, mut of_flags) = (BTreeSet::new(), vec![]);
        let readable = self.notable_documents().into_iter().filter(|(_, it)| it.is_complete());
        for (effect, _) in readable.filter(|(it, _)| it.label.is_none()).take(EXAMINED_MAX) {
            let addresses =
                [&effect.before, &effect.after].map(|side| side.as_deref().map(std::ptr::from_ref));
            if known.insert((&effect.application, &effect.document, addresses)) {
                of_flags.extend(hints.of_document(effect).map(|it| (&effect.application, it)));
            }
        }
        hints.add_for_flags(&of_flags);
        for edit in edits.iter().take(EXAMINED_MAX) {
            hints.of_edit(edit);
        }
        // A description must not fail a write.
        hints.found.splice(0..0, self.escape_hints(view, visibility).unwrap_or_default());
        hints.found.splice(0..0, self.pinned_flag_hints(view, visibility).unwrap_or_default());
        hints.found.splice(0..0, self.ended_stop_hints(visibility, edits));
        hints
            .found
            .splice(0..0, self.limited_stop_hints(view, visibility, edits).unwrap_or_default());
        for hint in self.stop_hints(view, visibility, edits).unwrap_or_default() {
            if hint.command.is_empty() || hints.found.iter().all(|it| it.command != hint.command) {
                hints.push(hint);
            }
        }
        let notes = self.impact.map(|impact| impact.notes.visible(visibility));
        for (note, environments, shows_values) in notes.unwrap_or_default() {
            let mut effects = self.documents.iter().map(|(effect, _)| effect);
            let remains = |it: &&Effect| {
                it.document == note.document
                    && it.after.is_some()
                    && it.document.as_str() != meridian_flags::DOCUMENT
            };
            // The deletion of a document, or of its last flag, is a statement.
            if note.kind != NoteKind::BecomesEmpty || effects.any(remains) {
                let is_fixed = matches!(note.kind, NoteKind::FixedText { .. });
                let kind = if is_fixed { HintKind::FixedText } else { HintKind::Note };
                hints.add(kind, note.sentence(&environments, shows_values));
            }
        }
        let mut touched = self.touched(visibility, edits);
        let scheduled = super::rollbacks::scheduled_layers(view, edits).unwrap_or_default();
        for layer in scheduled {
            touched.values.push(TouchedValue::new(layer, Pointer::root(), NewValue::Unknown));
        }
        EffectDescription { hints: hints.found, touched, ..self.describe() }
    }
}

struct Hints<'h> {
    selection: &'h Selection<'h>,
    view: &'h dyn View,
    visibility: Visibility<'h>,
    effort: Effort,
    found: Vec<Hint>,
}

impl Hints<'_> {
    fn add(&mut self, kind: HintKind, text: String) {
        self.push(Hint { kind, text, command: String::new() });
    }

    fn push(&mut self, hint: Hint) {
        if self.found.len() < HINTS_MAX && !self.found.contains(&hint) {
            self.found.push(hint);
        }
    }

    /// The names of the visible rows with a prefix that the write leaves alone.
    fn other_names(&self, prefix: Bytes, is_wanted: impl Fn(&str) -> bool) -> Vec<String> {
        let all = Range::of(Space::CONFIG, KeyRange::prefix(prefix));
        let found = self.view.range(&Range { keys_only: true, limit: NAMES_MAX as i64, ..all });
        let keys =
            found.iter().flat_map(|found| &found.kvs).filter_map(|row| Key::decode(&row.key));
        let keys = keys.filter(|key| Family::of(key).is_some_and(|it| is_wanted(&it.name)));
        let names: BTreeSet<String> =
            self.untouched(keys).iter().filter_map(|key| Some(Family::of(key)?.name)).collect();
        names.into_iter().collect()
    }

    /// The visible rows among these that the write leaves alone.
    fn untouched(&self, keys: impl IntoIterator<Item = Key>) -> Vec<Key> {
        let edited: BTreeSet<&Key> = self.selection.rows.iter().map(|(key, ..)| key).collect();
        let reader = RowReader::of(self.view);
        let keys = keys.into_iter().filter(|key| {
            // A deleted secret keeps its row for some days.
            let versions = || reader.state::<Versions>(key).ok().flatten();
            !edited.contains(key)
                && Detail::of_row(self.visibility, key).is_some()
                && (!matches!(key, Key::Secret(_)) || versions().is_some_and(|it| !it.is_deleted()))
        });
        keys.collect()
    }

    /// Secrets outlive their environment if they are rotated, if its creation is undone, or if an
    /// earlier release has deleted it.
    fn of_remaining_secrets(&mut self, environment: &Environment, is_new: bool) {
        let reader = RowReader::of(self.view);
        let keys = environment_rows::keys(&Draft::over(&reader), RowKind::Secret, environment);
        let names: Vec<_> = (self.untouched(keys.unwrap_or_default()).iter())
            .filter_map(|key| match key {
                Key::Secret(name) => Some(name.at(None)),
                _ => None,
            })
            .collect();
        let Some(first) = names.first() else { return };

        let (secrets, names) = (counted(names.len(), "secret"), listed(&names));
        let text = if is_new {
            format!("{environment} gets {secrets} of a deleted environment with this name: {names}")
        } else {
            format!(
                "{environment} leaves {secrets} to the next environment with this name: {names}"
            )
        };
        let command = format!("meridian secret delete {first} --env {environment}");
        self.push(Hint { kind: HintKind::SecretsStay, text, command });
    }

    fn of_row(&mut self, key: &Key, row: &ChangedRow) {
        if let (None, Some(Family { prefix, label, name })) = (&row.before, Family::of(key)) {
            let others = self.other_names(prefix, |other| could_be_misspelt(&name, other));
            self.compare_name(&label, &name, others.iter().map(String::as_str).collect());
        }
        if let (Key::Secret(name), None) = (key, &row.before) {
            self.of_owner(&name.application);
        }
        if let (Key::Application(application), None) = (key, &row.after) {
            let secrets = self.other_names(key::secrets_of(application), |_| true);
            let secrets: Vec<_> =
                secrets.iter().map(|name| format!("{application}/{name}")).collect();
            if !secrets.is_empty() {
                let verb = if secrets.len() == 1 { "stays" } else { "stay" };
                let text =
                    format!("{} {verb}: {}", counted(secrets.len(), "secret"), listed(&secrets));
                self.add(HintKind::SecretsStay, text);
            }
        }
    }

    /// A secret may be created before its application, but a misspelt name is more likely.
    fn of_owner(&mut self, application: &Application) {
        let key = Key::Application(application.clone());
        let has_rows = |range| Space::CONFIG.count(self.view, range).is_ok_and(|count| count > 0);
        let is_unknown = self.visibility.allows_row(Verb::List, &key)
            && self.selection.rows.iter().all(|(edited, ..)| *edited != key)
            && !has_rows(KeyRange::single(key.encode()))
            && has_rows(KeyRange::prefix(RowKind::Application.prefix()));
        if is_unknown {
            let text =
                format!("there is no application {application} yet; see `meridian app list`");
            self.add(HintKind::UnknownApplication, text);
        }
    }

    /// `label` is what precedes both names in the sentence.
    fn compare_name(&mut self, label: &str, name: &str, mut others: Vec<&str>) {
        if others.contains(&name) || is_sensitive_name(name) {
            return;
        }
        others.truncate(NAMES_MAX);
        others.retain(|other| could_be_misspelt(name, other));
        if let Some(other) = closest(name, &others) {
            let text = format!("{label}{name} is new; did you mean {other}, which exists?");
            self.add(HintKind::SimilarName, text);
        }
    }

    /// For a document of flags, returns the hints about what they serve, which are not added yet.
    fn of_document(&mut self, effect: &Effect) -> Option<Vec<Hint>> {
        let sides @ [Some(before), Some(after)] =
            [effect.before.as_deref(), effect.after.as_deref()]
        else {
            return None;
        };
        if effect.document.as_str() == meridian_flags::DOCUMENT {
            return Some(self.of_flags(&effect.application, sides));
        }
        let document = format!("{}/{}", effect.application, effect.document);
        for leaf in differences(&Pointer::root(), sides, &Detail::Values).iter().take(EXAMINED_MAX)
        {
            for (depth, name) in leaf.pointer.steps().iter().enumerate() {
                let parent = leaf.pointer.first_steps(depth);
                let parents = [before.at(&parent), after.at(&parent)];
                match below(parents, name) {
                    [None, Some(_)] => {
                        self.of_dotted_name(&document, before, &parent, name);
                        self.compare_name(
                            &format!("{document} {}/", path(&parent)),
                            name,
                            kept_names(parents),
                        );
                    }
                    [Some(old), Some(new)] if old.kind() != new.kind() => {
                        let (at, old, new) = (path(&parent.child(name)), old.kind(), new.kind());
                        self.add(
                            HintKind::OtherType,
                            format!("{document} {at} was {old}, and is {new} now"),
                        );
                    }
                    _ => {}
                }
            }
        }
        None
    }

    /// A new `/smtp.port` in a document that has `/smtp/port`.
    fn of_dotted_name(&mut self, document: &str, before: &Value, parent: &Pointer, name: &str) {
        let nested = name.split('.').fold(parent.clone(), |at, step| at.child(step));
        if before.at(&nested).is_some() {
            let (at, nested) = (path(&parent.child(name)), path(&nested));
            let text = format!(
                "{document} {at} is one name with a dot; did you mean the existing {nested}?"
            );
            self.add(HintKind::DottedName, text);
        }
    }

    fn of_flags(&mut self, application: &Application, documents: Sides<'_>) -> Vec<Hint> {
        let flags = below(documents, "flags");
        for (name, sides) in changed_members(flags).take(EXAMINED_MAX) {
            if let [None, _] = sides {
                self.compare_name(&format!("flag {application}/"), name, kept_names(flags));
            }
        }

        // The advice continues in the layer that the author has edited. With several, as in most
        // rollbacks, its command could name the wrong one.
        let layers = self.selection.rows.iter().filter_map(|(key, ..)| key.value_layer());
        let layers = layers.filter(|layer| layer.document.as_str() == meridian_flags::DOCUMENT);
        let places: BTreeSet<_> = layers.map(|layer| &layer.place).collect();
        let place = places.first().copied().filter(|_| places.len() == 1);
        served::hints(application, place, documents, &self.effort)
    }

    /// Adds the hints about effective documents of flags. One that speaks of everybody must hold in
    /// all documents of its application.
    fn add_for_flags(&mut self, documents: &[(&Application, Vec<Hint>)]) {
        for (application, hints) in documents {
            for hint in hints {
                let mut own = documents.iter().filter(|(other, _)| other == application);
                if hint.kind != HintKind::StillOff || own.all(|(_, all)| all.contains(hint)) {
                    self.push(hint.clone());
                }
            }
        }
    }

    fn of_edit(&mut self, edit: &Edit) {
        let (Edit::SetPath { layer, pointer, .. } | Edit::UnsetPath { layer, pointer }) = edit
        else {
            return;
        };
        let Some([Some(before), Some(after)]) = self.readable(layer).map(rows::states::<Content>)
        else {
            return;
        };
        let at = path(pointer);
        let mut parents = (1..pointer.steps().len()).map(|depth| pointer.first_steps(depth));
        if let Some(parent) =
            parents.find(|it| before.value.at(it).is_some() && after.value.at(it).is_none())
        {
            let text = format!("{} became empty, and is removed from {layer}, too", path(&parent));
            self.add(HintKind::RemovedParent, text);
        }
        if let Some(count @ 1..) = copies_of_old_value(&before, &after, pointer) {
            let places = counted(count, "other place");
            let text = format!(
                "{at} is in a YAML anchor: its old value is now written out in {places}; `meridian config edit` changes an anchor with all its uses"
            );
            self.add(HintKind::Anchor, text);
        }
    }

    /// The row of a layer with ordinary values, if the author may read it.
    fn readable(&self, layer: &Layer) -> Option<&ChangedRow> {
        let wanted = Key::Content(layer.clone());
        let (_, row, detail) = self.selection.rows.iter().find(|(key, ..)| *key == wanted)?;
        (detail.is_complete() && layer.document.as_str() != meridian_flags::DOCUMENT)
            .then_some(*row)
    }
}

/// A name, and the rows with whose names it can be confused.
struct Family {
    prefix: Bytes,
    label: String,
    name: String,
}

impl Family {
    fn of(key: &Key) -> Option<Self> {
        let (prefix, label, name) = match key {
            Key::Content(Layer { application, document, .. }) => {
                let owner = application.as_ref().map_or("*", Application::as_str);
                (key::documents(application.as_ref()), format!("{owner}/"), document.as_str())
            }
            Key::Secret(name) => {
                let owner = &name.application;
                (key::secrets_of(owner), format!("secret {owner}/"), name.key.as_str())
            }
            Key::Application(name) => {
                (RowKind::Application.prefix(), "application ".into(), name.as_str())
            }
            Key::Environment(name) => {
                (RowKind::Environment.prefix(), "environment ".into(), name.as_str())
            }
            Key::Schema(name) => (RowKind::Schema.prefix(), "schema ".into(), name.as_str()),
            _ => return None,
        };
        Some(Self { prefix, label, name: name.into() })
    }
}

/// The members that an object has before and after. Otherwise the correction of a name would be reported, too.
fn kept_names([before, after]: Sides<'_>) -> Vec<&str> {
    let names = member_names(before).into_iter();
    names.filter(|name| after.is_some_and(|after| after.step(name).is_some())).collect()
}

/// Whether two names differ by no more than a slip. `db1` and `db2`, or `min_items` and `max_items`, are different on purpose.
fn could_be_misspelt(name: &str, other: &str) -> bool {
    let letters = |name: &str| -> Vec<char> {
        name.chars().filter(|letter| letter.is_alphabetic()).flat_map(char::to_lowercase).collect()
    };
    let (name_letters, other_letters) = (letters(name), letters(other));
    let (mut own, mut others) = (name_letters.as_slice(), other_letters.as_slice());
    loop {
        (own, others) = match (own, others) {
            ([a, own @ ..], [b, others @ ..]) | ([own @ .., a], [others @ .., b]) if a == b => {
                (own, others)
            }
            ([a, b], [c, d]) if (a, b) == (d, c) => break,
            ([] | [_], [] | [_]) => break,
            _ => return false,
        };
    }
    name.matches(char::is_numeric).eq(other.matches(char::is_numeric))
}

/// In how many lines an edit of a YAML file has written the value that it replaces. It does so where aliases would change with it.
fn copies_of_old_value(before: &Content, after: &Content, at: &Pointer) -> Option<usize> {
    let (old, new) = (before.source.as_ref()?, after.source.as_ref()?);
    let (is_yaml, old, new) = (new.format() == Format::Yaml, old.text(), new.text());
    let is_short = old.lines().count().max(new.lines().count()) <= LINES_MAX;
    if !(is_yaml && is_short && old.contains('*') && new.contains('&')) {
        return None;
    }
    let value = match before.value.at(at)? {
        Value::Text(text) => text.to_string(),
        other => json::write(other),
    };
    let (old, new): (Vec<&str>, Vec<&str>) = (old.lines().collect(), new.lines().collect());
    let steps = capture_diff_slices(Algorithm::Myers, &old, &new);
    let count = |tag| {
        let lines = steps.iter().flat_map(|step| step.iter_changes(&old, &new));
        let edited = lines.filter(|line| line.tag() == tag);
        let has_value = |line: &str| {
            let code = line
                .split(" #")
                .next()
                .unwrap_or_default()
                .trim_end()
                .trim_end_matches(['"', '\'']);
            code.strip_suffix(&value).is_some_and(|rest| rest.ends_with([' ', '"', '\'']))
        };
        edited.filter(|line| has_value(line.value())).count()
    };
    (count(ChangeTag::Delete) > 0).then(|| count(ChangeTag::Insert))
}
