//! Definitions while they are converted, and what could not be converted.

use std::collections::{BTreeMap, BTreeSet};

use serde::de::DeserializeOwned;
use serde_json::Value;

use super::Import;
use super::condition::always;
use meridian_flags::FlagSet;
use meridian_flags::definition::{Definitions, FlagDefinition, Reference, SegmentDefinition};
use meridian_flags::effect::with_dependents;
use meridian_flags::limits;
use meridian_flags::problem::{Location, Problem, Problems, list};

/// Why something can not be converted.
#[derive(Debug)]
pub(super) struct Unsupported {
    pointer: String,
    reason: String,
}

impl Unsupported {
    pub fn at(place: &Location<'_>, reason: impl Into<String>) -> Self {
        Self { pointer: place.pointer(), reason: reason.into() }
    }
}

pub(super) type Converted<T> = Result<T, Unsupported>;

/// Reads a part of a document in the form of its system.
pub(super) fn parse<T: DeserializeOwned>(value: &Value, place: &Location<'_>) -> Converted<T> {
    serde_path_to_error::deserialize(value.clone()).map_err(|error| {
        let path = error.path().to_string();
        let reason = match path.as_str() {
            "." | "" => error.inner().to_string(),
            path => format!("`{path}`: {}", error.inner()),
        };
        Unsupported::at(place, reason)
    })
}

pub(super) struct Draft {
    pub definitions: Definitions,
    /// The flags and segments of the target, reduced to what a reference to them needs.
    pub existing: Definitions,
    /// The place of each flag in the source.
    places: BTreeMap<String, String>,
    /// What is different here, with the flags and segments that it concerns.
    differences: BTreeMap<Difference, BTreeSet<Concerned>>,
    notes: Problems,
}

/// Something that the other system does and Meridian does not. Most of them concern many flags, so that each is reported once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Difference {
    RandomUnit,
    Versions,
    DottedName,
    StickyBuckets,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Concerned {
    Flag(String),
    Segment(String),
}

impl Difference {
    fn text(self) -> &'static str {
        match self {
            Self::RandomUnit => {
                "contexts that do not identify a user, or another unit that the rollout needs, are assigned at random there \
                 and always treated in the same way here"
            }
            Self::Versions => {
                "versions in the context such as 2.1 and v2.1.0 mean 2.1.0 here, and are not accepted or ordered differently there"
            }
            Self::DottedName => {
                "an attribute has a dot in its name; `a.b` is also found as `b` in the object `a` here"
            }
            Self::StickyBuckets => {
                "sticky buckets and their fallback attribute are ignored; a context without the attribute of the rule is not \
                 assigned"
            }
        }
    }
}

impl Draft {
    pub fn new(target: &Definitions) -> Self {
        let mut existing = Definitions::default();
        for (name, flag) in target.flags.iter().filter(|(_, flag)| !flag.variants.is_empty()) {
            let flag = FlagDefinition { variants: flag.variants.clone(), ..Default::default() };
            existing.flags.insert(name.clone(), flag);
        }
        for name in target.segments.keys() {
            let segment = SegmentDefinition { condition: Some(always()), ..Default::default() };
            existing.segments.insert(name.clone(), segment);
        }
        Self {
            definitions: Definitions::default(),
            existing,
            places: BTreeMap::new(),
            differences: BTreeMap::new(),
            notes: Problems::of_import(),
        }
    }

    pub fn note(&mut self, place: &Location<'_>, message: impl Into<String>) {
        self.notes.add(place, message);
    }

    /// Reports something that is different here for a flag.
    pub fn differs(&mut self, flag: &str, difference: Difference) {
        self.differences.entry(difference).or_default().insert(Concerned::Flag(flag.to_owned()));
    }

    /// Reports something that is different here for a segment.
    pub fn segment_differs(&mut self, segment: &str, difference: Difference) {
        let segment = Concerned::Segment(segment.to_owned());
        self.differences.entry(difference).or_default().insert(segment);
    }

    /// Lists fields that have no meaning here.
    pub fn note_unknown(
        &mut self,
        place: &Location<'_>,
        unknown: &BTreeMap<String, Value>,
        ignored: &[&str],
    ) {
        let names = unknown.keys().map(String::as_str);
        let names: Vec<&str> = names.filter(|name| !ignored.contains(name)).collect();
        if !names.is_empty() {
            let names = list(names.into_iter());
            self.note(place, format!("ignored: unknown fields {names}"));
        }
    }

    pub fn add(&mut self, name: &str, place: &Location<'_>, flag: Converted<FlagDefinition>) {
        match flag {
            Ok(flag) => {
                self.places.insert(name.to_owned(), place.pointer());
                self.definitions.flags.insert(name.to_owned(), flag);
            }
            Err(error) => self.leave_out_named("flag", name, &error),
        }
    }

    /// What refers to it is left out, too: the target's definition with this name is another one.
    pub fn leave_out_named(&mut self, kind: &str, name: &str, error: &Unsupported) {
        match kind {
            "flag" => drop(self.existing.flags.remove(name)),
            "segment" => drop(self.existing.segments.remove(name)),
            _ => {}
        }
        self.leave_out(&format!("{kind} `{name}`"), error);
    }

    pub fn leave_out(&mut self, what: &str, error: &Unsupported) {
        self.notes.push(|| Problem {
            pointer: error.pointer.clone(),
            position: None,
            message: format!("left out: {what}: {}", error.reason),
        });
    }

    /// Removes what does not compile, and what refers to it.
    pub fn finish(mut self, text: &str) -> Import {
        while let Err(problems) = check(&self.with_existing()) {
            let mut removed = BTreeSet::new();
            for problem in &problems {
                let mut steps = problem.pointer.split('/').skip(1);
                let (kind, name) = (steps.next(), steps.next().unwrap_or_default());
                let name = name.replace("~1", "/").replace("~0", "~");
                let (is_new, kind) = match kind {
                    Some("flags") => (self.definitions.flags.remove(&name).is_some(), "flag"),
                    Some("segments") => {
                        let removed = self.definitions.segments.remove(&name);
                        (removed.is_some(), "segment")
                    }
                    Some("groups") => (self.definitions.groups.remove(&name).is_some(), "group"),
                    _ => (false, ""),
                };
                if is_new {
                    let place = self.places.get(&name).filter(|_| kind == "flag");
                    let error = Unsupported {
                        pointer: place.cloned().unwrap_or_default(),
                        reason: problem.message.clone(),
                    };
                    self.leave_out_named(kind, &name, &error);
                    removed.insert((kind, name));
                }
            }
            if removed.is_empty() {
                // For example more flags than the limit.
                for problem in &problems {
                    self.notes.push(|| problem.clone());
                }
                self.definitions = Definitions::default();
            }
        }
        self.remove_unused_groups();
        self.note_differences();
        Import { definitions: self.definitions, notes: self.notes.locate(text) }
    }

    /// The definitions, and the existing ones that they refer to.
    fn with_existing(&self) -> Definitions {
        let mut all = self.definitions.clone();
        let flags = self.definitions.flags.values().flat_map(FlagDefinition::references);
        let segments = self.definitions.segments.values().flat_map(SegmentDefinition::references);
        for reference in flags.chain(segments) {
            match reference {
                Reference::Flag(name) => {
                    if let Some(flag) = self.existing.flags.get(name) {
                        all.flags.entry(name.to_owned()).or_insert_with(|| flag.clone());
                    }
                }
                Reference::Segment(name) => {
                    if let Some(segment) = self.existing.segments.get(name) {
                        all.segments.entry(name.to_owned()).or_insert_with(|| segment.clone());
                    }
                }
                Reference::Group(_) => {}
            }
        }
        all
    }

    /// One note for each difference, with the flags and segments that were converted.
    fn note_differences(&mut self) {
        for (difference, concerned) in std::mem::take(&mut self.differences) {
            let Definitions { flags, segments, .. } = &self.definitions;
            let concerned_flags = concerned.iter().filter_map(|concerned| match concerned {
                Concerned::Flag(name) => Some(name.as_str()),
                Concerned::Segment(_) => None,
            });
            let concerned_flags = concerned_flags.filter(|name| flags.contains_key(*name));
            // Flags that require one of them have the same difference.
            let concerned_flags = with_dependents(&self.definitions, concerned_flags);
            let concerned_segments = concerned.iter().filter_map(|concerned| match concerned {
                Concerned::Segment(name) => segments.contains_key(name).then_some(name),
                Concerned::Flag(_) => None,
            });
            let names = concerned_flags.iter().map(|name| format!("flag `{name}`"));
            let names = names.chain(concerned_segments.map(|name| format!("segment `{name}`")));
            let names: Vec<String> = names.collect();
            if !names.is_empty() {
                let message = format!("different: {}: {}", names.join(", "), difference.text());
                self.note(&Location::ROOT, message);
            }
        }
    }

    /// Groups of flags that were left out.
    fn remove_unused_groups(&mut self) {
        let definitions = &self.definitions;
        let flags = definitions.flags.values().flat_map(FlagDefinition::references);
        let segments = definitions.segments.values();
        let segments = segments.flat_map(SegmentDefinition::references);
        let used: BTreeSet<String> = flags
            .chain(segments)
            .filter_map(|reference| match reference {
                Reference::Group(name) => Some(name.to_owned()),
                Reference::Flag(_) | Reference::Segment(_) => None,
            })
            .collect();
        self.definitions.groups.retain(|name, _| used.contains(name));
    }
}

/// The variants of a flag, named after their values.
#[derive(Default)]
pub(super) struct Variants(pub BTreeMap<String, Value>);

impl Variants {
    /// Returns the name of the variant with this value, and adds it if it is new.
    pub fn name(&mut self, value: &Value) -> String {
        if let Some((name, _)) = self.0.iter().find(|(_, held)| *held == value) {
            return name.clone();
        }
        let number = self.0.len() + 1;
        let name = name_of(value).filter(|name| !self.0.contains_key(name));
        let name = name.unwrap_or_else(|| format!("variant-{number}"));
        self.0.insert(name.clone(), value.clone());
        name
    }
}

/// The name of a variant with this value. None for objects and for text that is no name.
pub(super) fn name_of(value: &Value) -> Option<String> {
    match value {
        Value::Bool(true) => Some("on".to_owned()),
        Value::Bool(false) => Some("off".to_owned()),
        Value::Number(number) => Some(number.to_string()),
        Value::String(text) => {
            let is_name = !text.is_empty()
                && text.len() <= limits::NAME_BYTES_MAX
                && text.trim() == text
                && !text.contains(char::is_control);
            is_name.then(|| text.clone())
        }
        Value::Null | Value::Array(_) | Value::Object(_) => None,
    }
}

/// Checks definitions as a member does before it stores them.
fn check(definitions: &Definitions) -> Result<(), Problems> {
    FlagSet::compile(definitions)?;
    definitions.check_numbers(|| None)
}
