//! Promoting: repeating in one environment what an applied change did in another, path by path.

use std::collections::{BTreeMap, BTreeSet};

use meridian_core::rejection::Rejection;
use meridian_core::text::excerpt;
use meridian_core::verb::Verb;

use super::{Expander, Promotion, full_name, impossible};
use crate::change::diff::{Difference, diff};
use crate::change::history;
use crate::change::set::Edit;
use crate::key::Key;
use crate::layer::{Layer, Place};
use crate::name::Environment;
use crate::paths::{any_key, layer_path};
use crate::pointer::Pointer;
use crate::resolve::Resolver;
use crate::row::{ChangedRow, RowState as _};
use crate::value::Value;

/// The usual names of environments, in the order in which changes pass them.
const STAGES: [&[&str]; 8] = [
    &["dev", "development"],
    &["test", "testing"],
    &["qa"],
    &["integration"],
    &["uat"],
    &["stage", "staging"],
    &["preprod"],
    &["prod", "production"],
];

impl Expander<'_, '_> {
    pub(super) fn promote(&mut self, promotion: &Promotion) -> Result<String, Rejection> {
        let change = &promotion.change;
        // As for the list of changes, which shows what they have edited.
        self.required.push(any_key(Verb::ReadMeta));
        let items = history::find(self.draft.stored(), change)?.record.items;
        let mut edited = vec![];
        for item in &items {
            if let Some(Key::Content(layer)) = Key::decode(&item.key)
                && let Place::Environment(name) = layer.place.clone()
                && promotion.from.as_ref().is_none_or(|from| *from == name)
            {
                self.require(&[Verb::Read], &layer_path(&layer))?;
                edited.push((name, layer, item));
            }
        }
        let from = only_environment(promotion, edited.iter().map(|(name, ..)| name).collect())?;
        let to = match &promotion.to {
            Some(to) => to.clone(),
            None => self.next_environment(&from)?,
        };
        if to == from {
            let why = format!("the change {change} was made in {to}");
            return Err(impossible(why, "name another environment with --to").into());
        }
        let count = self.found.edits.len();
        let mut selection = Selection { only: &promotion.only, unused: promotion.only.clone() };
        for (_, layer, item) in &edited {
            self.promote_layer(layer, item, &to, &mut selection)?;
        }
        if let Some(unused) = selection.unused.first() {
            let why = format!("the change {change} has not edited {:?} in {from}", excerpt(unused));
            let remedy =
                "name APPLICATION/DOCUMENT, followed by a path that `meridian change show` lists";
            return Err(impossible(why, remedy).into());
        }
        if self.found.edits.len() == count {
            let why = format!("{to} has none of the values that the change {change} removed");
            return Err(impossible(why, "there is nothing to do").into());
        }
        if promotion.only.is_empty() && items.iter().any(|item| !is_promoted(item, &from)) {
            self.found.warnings.push(format!(
                "only the documents and flags of {from} are promoted, not the secrets, settings and other layers that {change} \
                 has changed"
            ));
        }
        let part = if promotion.only.is_empty() { "" } else { "a part of " };
        Ok(format!("promote {part}{change} from {from} to {to}"))
    }

    fn next_environment(&self, from: &Environment) -> Result<Environment, Rejection> {
        let all = Resolver::new(&self.draft).environments()?;
        let has = |stage: &[&str], name: &Environment| {
            stage.iter().any(|usual| usual.eq_ignore_ascii_case(name.as_str()))
        };
        let mut later = STAGES.into_iter().skip_while(|stage| !has(stage, from)).skip(1);
        let next = later.find_map(|stage| all.iter().find(|(name, _)| has(stage, name)));
        let unknown = || {
            impossible(format!("no environment is known to follow {from}"), "name one with --to")
        };
        Ok(next.ok_or_else(unknown)?.0.clone())
    }

    fn promote_layer(
        &mut self,
        source: &Layer,
        item: &ChangedRow,
        to: &Environment,
        selection: &mut Selection<'_>,
    ) -> Result<(), Rejection> {
        let before = item.before.as_deref().map(Value::decode).transpose()?;
        let after = item.after.as_deref().map(Value::decode).transpose()?;
        let layer = Layer { place: Place::Environment(to.clone()), ..source.clone() };
        let mut differences = diff(before.as_ref(), after.as_ref());
        differences.retain(|difference| selection.takes(source, &difference.pointer));
        if differences.is_empty() {
            return Ok(());
        }
        self.own_target(&layer)?;
        let present = self.content(source)?;
        let is_outdated = |difference: &Difference| {
            let at = &difference.pointer;
            present.as_ref().and_then(|now| now.at(at))
                != after.as_ref().and_then(|then| then.at(at))
        };
        if differences.iter().any(is_outdated) {
            let warning = format!(
                "{source} has changed since then; the values of the promoted change are used"
            );
            self.found.warnings.push(warning);
        }
        // Removals come first, because a value can become an object. New members keep the order that they have in the source.
        let order = after.as_ref().map(leaf_positions).unwrap_or_default();
        differences.sort_by_key(|difference| order.get(&difference.pointer).copied());
        for Difference { pointer, after: value, .. } in differences {
            let content = self.content(&layer)?;
            let held = content.as_ref().and_then(|content| content.at(&pointer));
            let layer = layer.clone();
            match value {
                None if held.is_some_and(Value::is_leaf) => {
                    let pointer = with_removed_parents(pointer, content.as_deref(), after.as_ref());
                    self.add(Edit::UnsetPath { layer, pointer })?;
                }
                None => {}
                // An object that became empty says nothing about the other members of the target.
                Some(value)
                    if value == Value::empty() && held.and_then(Value::as_object).is_some() => {}
                Some(value) => self.add(Edit::SetPath { layer, pointer, value })?,
            }
        }
        Ok(())
    }
}

/// The values that a promotion names.
struct Selection<'p> {
    only: &'p BTreeSet<String>,
    /// The entries that have selected nothing so far.
    unused: BTreeSet<String>,
}

impl Selection<'_> {
    fn takes(&mut self, layer: &Layer, at: &Pointer) -> bool {
        let document = full_name(layer.application.as_ref(), layer.document.as_str());
        let mut is_taken = self.only.is_empty();
        for depth in 0..=at.steps().len() {
            let entry = format!("{document}{}", at.first_steps(depth));
            is_taken |= self.only.contains(&entry);
            self.unused.remove(&entry);
        }
        is_taken
    }
}

/// Extends a removal to the parents that would be empty in the target, and that the source does not have any more.
fn with_removed_parents(at: Pointer, target: Option<&Value>, source: Option<&Value>) -> Pointer {
    let parents = (1..at.steps().len()).rev().map(|depth| at.first_steps(depth));
    let removed = parents.take_while(|parent| {
        let members = target.and_then(|target| target.at(parent)?.as_object());
        members.is_some_and(|it| it.len() == 1) && source.and_then(|it| it.at(parent)).is_none()
    });
    removed.last().unwrap_or(at)
}

fn only_environment(
    promotion: &Promotion,
    mut edited: BTreeSet<&Environment>,
) -> Result<Environment, Rejection> {
    let change = &promotion.change;
    match (edited.pop_first(), edited.first()) {
        (Some(only), None) => Ok(only.clone()),
        (Some(one), Some(other)) => {
            let why = format!("the change {change} has edited both {one} and {other}");
            Err(impossible(why, "choose one with --from").into())
        }
        (None, _) => {
            let of = promotion.from.as_ref().map_or("an environment", Environment::as_str);
            let why =
                format!("the change {change} has edited no document or flag in the layer of {of}");
            let remedy = "defaults already apply to every environment; `meridian secret copy` copies secrets";
            Err(impossible(why, remedy).into())
        }
    }
}

/// Whether a changed row is promoted, or follows from one that is.
fn is_promoted(item: &ChangedRow, from: &Environment) -> bool {
    match Key::decode(&item.key) {
        Some(Key::Content(layer)) => {
            matches!(layer.place, Place::Environment(name) if name == *from)
        }
        key => matches!(key, Some(Key::Reference { .. })),
    }
}

/// The position of each leaf in the order in which a value was written.
fn leaf_positions(value: &Value) -> BTreeMap<Pointer, usize> {
    fn visit(value: &Value, at: Pointer, found: &mut BTreeMap<Pointer, usize>) {
        match value.as_object().filter(|members| !members.is_empty()) {
            Some(members) => {
                for (name, member) in members.in_order() {
                    visit(member, at.shared_child(name), found);
                }
            }
            None => {
                found.insert(at, found.len());
            }
        }
    }
    let mut found = BTreeMap::new();
    visit(value, Pointer::root(), &mut found);
    found
}
