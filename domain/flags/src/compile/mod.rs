//! Compilation: checks definitions and replaces names with indexes.
//!
//! All problems are collected, so that one attempt reports all of them.

mod condition;
mod flag;
mod recompile;
mod references;
mod rule;
mod split;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use serde_json::{Map, Value};

pub use self::recompile::Recompiler;
use self::references::{Node, References};
use crate::context::Attribute;
use crate::definition::{Definitions, FlagDefinition, GroupDefinition, KeyList, SegmentDefinition};
use crate::hashed_keys::KeySource;
use crate::hashing::Draw;
use crate::limits;
use crate::logic::Dialect;
use crate::problem::{Location, Problems};
use crate::set::usage::Counters;
use crate::set::{FlagSet, Group, Observer, Segment};

impl FlagSet {
    /// Checks and compiles definitions. The layers of each flag must be merged. Evaluating a segment with stored keys is an error;
    /// see [`Self::compile_with`].
    pub fn compile(definitions: &Definitions) -> Result<Self, Problems> {
        Self::compile_with(definitions, &|_| None)
    }

    /// Checks and compiles definitions with the stored keys of their segments.
    pub fn compile_with(definitions: &Definitions, keys: KeySource<'_>) -> Result<Self, Problems> {
        Self::compile_in(Dialect::Flagd, definitions, keys)
    }

    pub(crate) fn compile_in(
        dialect: Dialect,
        definitions: &Definitions,
        keys: KeySource<'_>,
    ) -> Result<Self, Problems> {
        let Definitions { flags, segments, groups, metadata, sample_contexts, withheld } =
            definitions;
        let mut problems = Problems::default();
        check_count(flags.len(), limits::FLAGS_MAX, "flags", &mut problems);
        check_count(segments.len(), limits::SEGMENTS_MAX, "segments", &mut problems);
        check_count(groups.len(), limits::GROUPS_MAX, "groups", &mut problems);
        check_count(metadata.len(), limits::METADATA_MAX, "metadata", &mut problems);
        if !problems.is_empty() {
            return Err(problems);
        }

        let mut compiler = Compiler::new(dialect, definitions, keys);
        let index = indexes(flags).into_iter();
        let on = flags.values().map(FlagDefinition::is_on).collect();
        let groups = compiler.each("groups", groups, Compiler::group);
        let segments = compiler.each("segments", segments, Compiler::segment);
        let mut flags = compiler.each("flags", flags, Compiler::flag);
        let steps = compiler.references.check(definitions, &mut compiler.problems);
        for (flag, steps) in flags.iter_mut().zip(steps) {
            flag.steps = steps;
        }
        let counters = Counters::new(&mut flags);
        let mut set = Self {
            index: Arc::new(index.map(|(name, at)| (name.into(), at)).collect()),
            flags: flags.into(),
            on,
            segments: segments.into(),
            groups: groups.into(),
            metadata: std::mem::take(&mut compiler.metadata),
            withheld: Arc::new(withheld.clone()),
            samples_contexts: sample_contexts.unwrap_or(true),
            depends_on_time: false,
            counters: Arc::new(counters),
            observer: Observer::default(),
        };
        set.depends_on_time = set.has_logic() || !set.times().is_empty();
        compiler.problems.or(set)
    }
}

fn check_count(count: usize, limit: usize, what: &str, problems: &mut Problems) {
    if count > limit {
        let message = format!("there are {count} {what}; the limit is {limit}");
        problems.add(&Location::ROOT.member(what), message);
    }
}

fn indexes<V>(named: &BTreeMap<String, V>) -> HashMap<&str, usize> {
    named.keys().enumerate().map(|(at, name)| (name.as_str(), at)).collect()
}

struct Compiler<'d> {
    dialect: Dialect,
    definitions: &'d Definitions,
    keys: KeySource<'d>,
    flags: HashMap<&'d str, usize>,
    segments: HashMap<&'d str, usize>,
    groups: HashMap<&'d str, usize>,
    metadata: Map<String, Value>,
    references: References,
    /// The definition that is being compiled.
    current: Node,
    problems: Problems,
}

impl<'d> Compiler<'d> {
    fn new(dialect: Dialect, definitions: &'d Definitions, keys: KeySource<'d>) -> Self {
        let Definitions { flags, segments, groups, metadata, .. } = definitions;
        let metadata = metadata.iter();
        let metadata = metadata.map(|(name, value)| (name.clone(), Value::from(value.clone())));
        Self {
            dialect,
            definitions,
            keys,
            flags: indexes(flags),
            segments: indexes(segments),
            groups: indexes(groups),
            metadata: metadata.collect(),
            references: References::new(segments.len(), flags.len()),
            current: Node::Segment(0),
            problems: Problems::default(),
        }
    }
}

impl<'d> Compiler<'d> {
    /// Compiles all definitions of one kind. With a problem, the result is incomplete and not used.
    fn each<D, C>(
        &mut self,
        kind: &str,
        definitions: &'d BTreeMap<String, D>,
        compile: impl Fn(&mut Self, usize, &'d str, &'d D, &Location<'_>) -> Option<C>,
    ) -> Vec<C> {
        let root = Location::ROOT;
        let kind = root.member(kind);
        let mut compiled = Vec::with_capacity(definitions.len());
        for (at, (name, definition)) in definitions.iter().enumerate() {
            let place = kind.member(name);
            self.check_name(name, &place);
            compiled.extend(compile(self, at, name, definition, &place));
        }
        compiled
    }

    fn check_name(&mut self, name: &str, place: &Location<'_>) {
        let is_valid = !name.is_empty()
            && name.len() <= limits::NAME_BYTES_MAX
            && name.trim() == name
            && !name.contains(char::is_control);
        if !is_valid {
            let message = format!(
                "a name has 1 to {} bytes, no control characters, and no spaces at its ends",
                limits::NAME_BYTES_MAX
            );
            self.problems.add(place, message);
        }
    }

    /// Counts steps of evaluating the current definition.
    fn count(&mut self, steps: u32) {
        self.references.count(self.current, steps);
    }

    fn group(
        &mut self,
        _: usize,
        name: &'d str,
        definition: &'d GroupDefinition,
        place: &Location<'_>,
    ) -> Option<Group> {
        let slots_at = place.member("slots");
        self.check_length(definition.slots.len(), limits::SPLIT_PARTS_MAX, "parts", &slots_at)?;
        let slots = definition.slot_names();
        self.check_length(slots.len(), limits::VARIANTS_MAX, "slots", &slots_at)?;
        for slot in &slots {
            self.check_name(slot, &slots_at);
        }
        let unit = split::unit(
            definition.hashing.unwrap_or_default(),
            Draw::Split,
            definition.split_seed(name),
            definition.unit_attribute(),
        );
        let index = |name: &str| {
            let at = slots.iter().position(|slot| *slot == name);
            at.and_then(|at| u16::try_from(at).ok())
        };
        let split = self.split(&definition.slots, unit, index, &slots_at)?;
        Some(Group { name: name.into(), slots: slots.into_iter().map(Box::from).collect(), split })
    }

    fn segment(
        &mut self,
        at: usize,
        name: &'d str,
        definition: &'d SegmentDefinition,
        place: &Location<'_>,
    ) -> Option<Segment> {
        self.current = Node::Segment(at);
        self.count(1);
        let SegmentDefinition { include, exclude, keys, condition, .. } = definition;
        if include.is_empty() && keys.is_none() && condition.is_none() {
            let message = "the segment is always empty; add `include` or `if`";
            self.problems.add(place, message);
        }
        for (list, keys) in [("include", include), ("exclude", exclude)] {
            self.check_keys(keys, &place.member(list));
        }
        let condition = match condition {
            Some(condition) => Some(self.condition(condition, &place.member("if"), 1)?),
            None => None,
        };
        Some(Segment {
            name: name.into(),
            by: Attribute::new(definition.key_attribute()),
            include: include.clone(),
            exclude: exclude.clone(),
            keys: keys.as_ref().map(self.keys),
            condition,
        })
    }

    fn check_keys(&mut self, keys: &KeyList, place: &Location<'_>) {
        if keys.len() > limits::SEGMENT_KEYS_MAX {
            let message = format!(
                "the list has {} keys; the limit is {}. Store so many with `meridian flag segment import`",
                keys.len(),
                limits::SEGMENT_KEYS_MAX
            );
            self.problems.add(place, message);
        }
    }
}

#[cfg(test)]
mod tests;
