//! The read that turns an operation into edits.
//!
//! The operation is applied to the definition at `base`, which the user has seen. If somebody else has changed one of the
//! resulting fields since then, in this layer or in a lower one, that is a conflict. Changes of other fields and flags are kept.
//! The edits expect the present revision of the layer, so that nothing is lost until they are applied.

mod launch;
mod restatement;
mod stopped;

use std::sync::Arc;

use meridian_access::principal::Caller;
use meridian_access::request::{Call, Read, Required};
use meridian_configuration::change::description::still_off;
use meridian_configuration::change::set::Edit;
use meridian_configuration::change::switches::{can_stop, is_on_label};
use meridian_configuration::explain::explain_selected;
use meridian_configuration::format::json;
use meridian_configuration::key::Key;
use meridian_configuration::layer::{Layer, Place, Target};
use meridian_configuration::merge::{Strategies, merged_value};
use meridian_configuration::name::{Application, Document};
use meridian_configuration::paths::{effective_path, layer_path, path};
use meridian_configuration::pointer::Pointer;
use meridian_configuration::query::{Effective, When};
use meridian_configuration::reader::{Draft, RowReader, Rows as _};
use meridian_configuration::rejection::ConfigRejection;
use meridian_configuration::resolve::Resolver;
use meridian_configuration::stop::{self, Field};
use meridian_configuration::value::Value;
use meridian_core::level;
use meridian_core::rejection::Rejection;
use meridian_core::requirement::Requirements;
use meridian_core::revision::Revision;
use meridian_core::verb::Verb;
use meridian_core::view::View;
use meridian_flags::definition::FlagDefinition;
use meridian_flags::{DOCUMENT, Definitions, FlagSet};

pub use self::launch::Launch;
use crate::difference::{self, FieldChange};
use crate::fields::FlagFields;
use crate::rejection::FlagRejection;
use crate::rule::{Rollout, RuleChange};
use crate::stored_text::Forms;
use crate::switch::Switch;
use crate::typed::{assignment, exact_value};

/// The maximum number of variants, users and requirements that one operation names.
const ENTRIES_MAX: usize = 10_000;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Operation {
    Create(FlagFields),
    Set(FlagFields),
    Rule(RuleChange),
    Rollout(Rollout),
    Switch(Switch),
    /// An object whose members replace these fields of the flag; `null` removes one.
    Replace(Value),
    /// The same for a segment. A missing one is created.
    Segment(Value),
    /// Removes the flag: in the defaults from all layers.
    Remove,
}

/// Reads the edits that perform an operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FlagEdits {
    pub application: Application,
    pub place: Place,
    /// The name of the flag or the segment.
    pub name: String,
    /// The revision of the tenant at which the user has read the definition; none means the present one.
    pub base: Option<Revision>,
    pub operation: Operation,
    /// Only with [`Operation::Create`].
    pub launch: Option<Launch>,
}

/// The answer to [`FlagEdits`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PreparedEdits {
    /// Empty if there is nothing to change.
    pub edits: Vec<Edit>,
    /// What the user probably does not expect.
    pub notices: Vec<String>,
}

impl Read for FlagEdits {
    type Answer = PreparedEdits;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        let launch = self.launch.as_ref().map(|launch| launch.request(self));
        let mut required = Requirements::new();
        for request in std::iter::once(self).chain(&launch) {
            let layer = request.layer()?;
            let effective = effective_path(&self.application, &layer.document, &request.target());
            required.extend([layer_path(&layer), effective].map(|name| path(Verb::Read, name)));
        }
        Ok(required)
    }

    fn answer(&self, call: Call<'_>) -> Result<PreparedEdits, Rejection> {
        if let Some(launch) = &self.launch {
            return launch.edits(self, call);
        }
        if let Operation::Switch(switch) = &self.operation {
            return self.switch(call, *switch);
        }
        if self.operation == Operation::Remove {
            return Ok(PreparedEdits { edits: self.removal(call)?, notices: vec![] });
        }
        let at = self.pointer();
        let mut present = self.definitions(call.view, When::Now)?;
        let mut seen = match self.base {
            Some(base) => self.definitions(call.view, When::Revision(base))?,
            None => Arc::clone(&present),
        };
        if self.is_remnant(call.view)? {
            Arc::make_mut(&mut present).remove_at(&at);
            Arc::make_mut(&mut seen).remove_at(&at);
        }

        let mut notices = vec![];
        let mut changes = self.changes(seen.at(&at), call.now_ms, &mut notices)?;
        // The user would be told that nothing changes, although the definition is not what the form shows.
        if changes.is_empty() && seen.at(&at) != present.at(&at) {
            return Err(self.conflict(call.view, &at)?);
        }
        changes.retain(|(pointer, value)| present.at(pointer) != value.as_ref());
        let stored = self.stored_definitions(call.view, present.at(&at));
        if let Some(stored) = &stored {
            changes = Forms { stored, resolved: &present }.as_stored(&changes);
        }
        if changes.is_empty() {
            let edits = Vec::from_iter(self.restatement(call.view)?);
            return Ok(PreparedEdits { edits, notices });
        }
        if seen.at(&at).is_some() && present.at(&at).is_none() {
            return Err(self.conflict(call.view, &at)?);
        }
        let mut pointers = changes.iter().map(|(pointer, _)| pointer);
        if let Some(moved) = pointers.find(|pointer| seen.at(pointer) != present.at(pointer)) {
            return Err(self.conflict(call.view, moved)?);
        }
        let mut after = (*present).clone();
        let resolved = stored.as_ref().map(|stored| {
            // A delayed step would be out of order next to a new one.
            let undelayed = self.undelayed_definitions(call.view);
            Forms { stored, resolved: undelayed.as_ref().unwrap_or(&present) }.as_resolved(&changes)
        });
        difference::write(&mut after, &at, resolved.as_ref().unwrap_or(&changes), true);
        self.check(&after)?;
        Ok(PreparedEdits { edits: self.edits(call.view, &changes)?, notices })
    }

    /// A switch does not wait for the long reads of others.
    fn takes_turn(&self, _: &dyn View) -> bool {
        !matches!(self.operation, Operation::Switch(_))
    }
}

impl FlagEdits {
    pub(crate) fn layer(&self) -> Result<Layer, ConfigRejection> {
        Ok(Layer {
            application: Some(self.application.clone()),
            document: Document::new(DOCUMENT)?,
            place: self.place.clone(),
        })
    }

    /// The target whose effective definitions contain the layer.
    fn target(&self) -> Target {
        let mut target = Target::default();
        match &self.place {
            Place::Defaults | Place::Profile(_) => {}
            Place::Environment(name) => target.environment = Some(name.clone()),
            Place::Region(name) => target.region = Some(name.clone()),
            Place::Labels(labels) => target.labels = labels.clone(),
        }
        target
    }

    /// The path of the definition.
    pub(crate) fn pointer(&self) -> Pointer {
        let is_segment = matches!(self.operation, Operation::Segment(_));
        Pointer::root().child(if is_segment { "segments" } else { "flags" }).child(&self.name)
    }

    pub(crate) fn no_flag(&self) -> FlagRejection {
        FlagRejection::NoFlag { name: self.name.clone() }
    }

    /// Whether only a stop defines the flag. It can then be created and removed, but not edited.
    pub(crate) fn is_remnant(&self, view: &dyn View) -> Result<bool, Rejection> {
        let (layer, at, reader) = (self.layer()?, self.pointer(), RowReader::of(view));
        let rows = stop::SwitchRow::all(&reader, Some(&self.application))?;
        if !rows.iter().any(|row| row.switch.definition() == at && !row.state.remnant.is_empty()) {
            return Ok(false);
        }

        // The same change can create the application or the environment again.
        let layers =
            Resolver::new(&reader).layers(&self.application, &layer.document, &self.target());
        Ok(layers.is_ok_and(|(layers, _)| layers.iter().all(|it| it.content.at(&at).is_none())))
    }

    fn switch(&self, call: Call<'_>, switch: Switch) -> Result<PreparedEdits, Rejection> {
        let view = call.view;
        let (layer, at, reader) = (self.layer()?, self.pointer(), RowReader::of(view));
        let resolver = Resolver::new(&reader);
        let (layers, _) = resolver.layers(&self.application, &layer.document, &self.target())?;
        let mut stops = resolver.stops(&self.application, &layer.document, &self.target())?;
        stops.retain(|stop| *stop.switch.flag == *self.name);

        // Other layers may switch a flag that only their descendants define. So may a stop in the
        // defaults, which can also have outlived its flag.
        if self.place == Place::Defaults
            && stops.is_empty()
            && !layers.iter().any(|it| it.content.at(&at).is_some())
        {
            let named = stop::Switch {
                layer: layer.clone(),
                flag: self.name.as_str().into(),
                field: Field::Killed,
            };
            let draft = Draft::over(&reader);
            if reader.level() < level::FLAG_STOPS
                || !(can_stop(&draft, &named)? || is_on_label(&draft, &named)?)
            {
                return Err(self.no_flag().into());
            }
        }

        let edits = switch.edits(&layer, &layers, &stops, &at);
        let notice = switch.on.then(|| self.still_off(view, &edits)).flatten();
        Ok(PreparedEdits { edits, notices: notice.into_iter().collect() })
    }

    /// Why nobody gets a flag, if the edits of its switch have no effect whose description could say so.
    fn still_off(&self, view: &dyn View, edits: &[Edit]) -> Option<String> {
        let definitions = self.definitions(view, When::Now).ok()?;
        let is_present = |edit: &Edit| match edit {
            Edit::SetPath { pointer, value, .. } => definitions.at(pointer) == Some(value),
            _ => false,
        };
        let flag = definitions.at(&self.pointer()).filter(|_| edits.iter().all(is_present))?;
        let hint = still_off(&self.application, &self.name, &self.place, flag)?;
        Some(format!("{}; run `{}`", hint.text, hint.command))
    }

    /// The effective definitions; empty if there are none.
    pub(crate) fn definitions(&self, view: &dyn View, when: When) -> Result<Arc<Value>, Rejection> {
        let now = Effective::now(&self.application, &self.layer()?.document, &self.target());
        // The same change can create the application and the environment of a new definition.
        let is_new = matches!(self.operation, Operation::Create(_) | Operation::Segment(_));
        (Effective { when, ..now }).value(view).or_else(|rejection| match rejection.feature() {
            Some(ConfigRejection::NotFound { what, .. }) if is_new || *what == "document" => {
                Ok(Arc::new(Value::empty()))
            }
            _ => Err(rejection),
        })
    }

    /// The effective definitions, with the written times of their ramps.
    fn undelayed_definitions(&self, view: &dyn View) -> Option<Arc<Value>> {
        let (layer, reader) = (self.layer().ok()?, RowReader::of(view));
        let resolver = Resolver::new(&reader).without_freezes();
        Some(resolver.effective(&self.application, &layer.document, &self.target()).ok()??.value)
    }

    /// The merged definitions with their stored text. `None` if that is the text of the resolved `definition`: only references and
    /// ramps, whose steps a freeze delays, can differ.
    fn stored_definitions(&self, view: &dyn View, definition: Option<&Value>) -> Option<Value> {
        let (layer, reader) = (self.layer().ok()?, RowReader::of(view));

        // The same change can create the application or the environment, which then have none.
        let resolver = Resolver::new(&reader);
        let (layers, _) =
            resolver.layers(&self.application, &layer.document, &self.target()).ok()?;
        let has_ramp = matches!(
            definition.and_then(|flag| flag.step("rules")),
            Some(Value::List(rules)) if rules.iter().any(|rule| rule.step("ramp").is_some())
        );
        if !has_ramp && !layers.iter().any(|it| it.held.has_placeholder()) {
            return None;
        }
        let contents: Vec<&Value> = layers.iter().map(|it| &*it.content).collect();
        merged_value(&contents, &Strategies::default()).map(|(value, _)| value)
    }

    /// The fields that the operation changes in a definition.
    fn changes(
        &self,
        held: Option<&Value>,
        now_ms: u64,
        notices: &mut Vec<String>,
    ) -> Result<Vec<FieldChange>, FlagRejection> {
        let (before, after) = match (&self.operation, held) {
            (Operation::Segment(fields), _) | (Operation::Replace(fields), Some(_)) => {
                (held.cloned(), replaced(held, fields)?)
            }
            (Operation::Create(_), Some(_)) => {
                return Err(FlagRejection::Exists { name: self.name.clone() });
            }
            (Operation::Create(_), None) => {
                (None, self.edited(FlagDefinition::default(), now_ms, notices)?)
            }
            (_, None) => return Err(self.no_flag()),
            (_, Some(held)) => {
                let flag = serde_json::from_str(&json::write(held));
                let flag = flag.map_err(|error| FlagRejection::Definition {
                    problems: vec![format!("{}: {error}", self.pointer())],
                })?;
                let before = value_of(&flag)?;
                let mut after = self.edited(flag, now_ms, notices)?;
                keep_unchanged_rules(held, &before, &mut after);
                (Some(before), after)
            }
        };
        let mut changes = vec![];
        difference::collect(&self.pointer(), before.as_ref(), Some(&after), &mut changes);
        Ok(changes)
    }

    /// The flag after an operation that needs its meaning.
    fn edited(
        &self,
        mut flag: FlagDefinition,
        now_ms: u64,
        notices: &mut Vec<String>,
    ) -> Result<Value, FlagRejection> {
        let fields = match &self.operation {
            Operation::Create(fields) | Operation::Set(fields) => Some(fields),
            _ => None,
        };
        if fields.is_some_and(|fields| fields.entries() > ENTRIES_MAX) {
            let why = format!("an operation names at most {ENTRIES_MAX} variants, users and flags");
            return Err(FlagRejection::input(why));
        }
        match &self.operation {
            Operation::Create(fields) => fields.create(&mut flag)?,
            Operation::Set(fields) => fields.apply(&mut flag)?,
            Operation::Rule(rule) => rule.apply(&mut flag, notices)?,
            Operation::Rollout(rollout) => {
                rollout.apply(&self.name, &mut flag, (now_ms / 1_000) as i64, notices)?;
            }
            Operation::Switch(_)
            | Operation::Replace(_)
            | Operation::Segment(_)
            | Operation::Remove => {}
        }
        let mut value = value_of(&flag)?;
        // A definition has numbers with 64 bits, a document has them as they were typed.
        let typed = fields.into_iter().flat_map(|fields| &fields.variants);
        for (name, text) in typed.filter_map(|variant| assignment(variant, "a variant").ok()) {
            if flag.variants.contains_key(name) {
                value.set_at(&Pointer::root().child("variants").child(name), exact_value(text));
            }
        }
        Ok(value)
    }

    /// Names the last person who has changed something at a path.
    fn conflict(&self, view: &dyn View, at: &Pointer) -> Result<Rejection, Rejection> {
        let (layer, reader) = (self.layer()?, RowReader::of(view));
        let resolver = Resolver::new(&reader);
        let effective = resolver.effective(&self.application, &layer.document, &self.target())?;
        let leaves = effective.map(|it| explain_selected(&it, &|leaf| at.is_prefix_of(leaf)));
        let expected = self.base.unwrap_or_default();
        let stamps = leaves.into_iter().flatten().flat_map(|leaf| leaf.values).map(|it| it.stamp);
        let last = stamps.filter(|it| it.revision > expected).max_by_key(|it| it.revision);
        let (found, who) = last.map_or_else(
            || (view.revision(), "somebody".into()),
            |stamp| (stamp.revision, meridian_core::actor::name(&stamp.author)),
        );
        Ok(ConfigRejection::Conflict { what: at.to_string(), expected, found, who }.into())
    }

    /// Rejects the problems of this definition; those of others do not prevent the change.
    fn check(&self, definitions: &Value) -> Result<(), FlagRejection> {
        let checked = Definitions::parse(&json::write(definitions))
            .and_then(|definitions| FlagSet::compile(&definitions));
        let Err(problems) = checked else { return Ok(()) };
        let own = self.pointer().to_string();
        let problems = problems.iter().filter(|problem| {
            let rest = problem.pointer.strip_prefix(&own);
            rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
        });
        let problems: Vec<String> =
            problems.map(|problem| format!("{}: {}", problem.pointer, problem.message)).collect();
        if problems.is_empty() { Ok(()) } else { Err(FlagRejection::Definition { problems }) }
    }

    fn edits(&self, view: &dyn View, changes: &[FieldChange]) -> Result<Vec<Edit>, Rejection> {
        let (layer, is_lowest) = (self.layer()?, self.place == Place::Defaults);
        let (mut content, revision) = match RowReader::of(view).get(&Key::Content(layer.clone()))? {
            Some(held) => ((*held.content()?).clone(), held.revision),
            None => (Value::empty(), 0),
        };

        // The user has named a switch, so it gets an edit of its own, which makes or lifts a stop.
        let (switches, others): (Vec<_>, Vec<_>) = (changes.iter().cloned())
            .partition(|(pointer, _)| stop::Switch::at(&layer, pointer).is_some());
        let mut edits = vec![];
        if !others.is_empty() {
            difference::write(&mut content, &self.pointer(), &others, is_lowest);
            let [before, after] = self.edits_for_stops(view, &others, &content)?;
            let (layer, base) = (layer.clone(), Some(revision));
            edits = [before, vec![Edit::SetContent { layer, content, source: None, base }], after]
                .concat();
        }
        for (pointer, value) in switches {
            let unset = Edit::UnsetPath { layer: layer.clone(), pointer: pointer.clone() };
            let unset = (value.is_none() && is_lowest).then_some(unset);
            edits.push(Edit::SetPath {
                layer: layer.clone(),
                pointer,
                value: value.unwrap_or_default(),
            });
            edits.extend(unset);
        }
        Ok(edits)
    }
}

fn value_of(flag: &FlagDefinition) -> Result<Value, FlagRejection> {
    let text = serde_json::json!(flag).to_string();
    json::read(text.as_bytes()).map_err(|fault| FlagRejection::input(fault.to_string()))
}

/// A definition with other values of some fields.
fn replaced(held: Option<&Value>, fields: &Value) -> Result<Value, FlagRejection> {
    let fields = fields.as_object().ok_or_else(|| FlagRejection::Input {
        why: "the fields are not a JSON object".into(),
        example: r#"for example {"description": "The staff", "owner": null}"#,
    })?;
    let mut definition = held.and_then(Value::as_object).cloned().unwrap_or_default();
    for (name, value) in fields {
        match value {
            Value::Null => definition.remove(name),
            _ => definition.set(name, value.clone()),
        };
    }
    Ok(Value::Object(definition))
}

/// The list of rules is written as a whole. Rules that the operation has not changed stay as their authors wrote them.
fn keep_unchanged_rules(held: &Value, before: &Value, after: &mut Value) {
    let at = Pointer::root().child("rules");
    let (Some(Value::List(held)), Some(Value::List(old)), Some(Value::List(new))) =
        (held.at(&at), before.at(&at), after.at(&at))
    else {
        return;
    };
    if old != new {
        let written = |rule| old.iter().zip(held).find(|(old, _)| *old == rule).map(|(_, it)| it);
        let rules = new.iter().map(|rule| written(rule).unwrap_or(rule).clone()).collect();
        after.set_at(&at, Value::List(rules));
    }
}
