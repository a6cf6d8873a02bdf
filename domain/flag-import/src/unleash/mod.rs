//! Reading features of Unleash.
//!
//! ```text
//!   a feature without variants    on and off
//!   a feature with variants       their payloads; while it is disabled, the program uses its own default value
//!   a strategy                    a rule; with `stickiness: default` a second one for contexts without a user
//!   a segment                     a segment
//!   a required feature            its flag; if it has variants, a second flag `FEATURE-enabled`, because a feature can be
//!                                 enabled and have no variant for a context
//! ```

mod constraint;
mod strategy;

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;
use serde_json::{Map, Value};

use self::constraint::{Constraint, conditions};
use self::strategy::{Assignment, Strategy};
use super::condition::{all, always};
use super::draft::{Converted, Difference, Draft, Unsupported, parse};
use meridian_flags::context::TARGETING_KEY;
use meridian_flags::definition::{FlagDefinition, Requirement, SegmentDefinition};
use meridian_flags::hashing::Hashing;
use meridian_flags::problem::Location;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Feature {
    name: String,
    #[serde(default)]
    description: Option<String>,
    enabled: bool,
    #[serde(default)]
    strategies: Vec<Strategy>,
    #[serde(default)]
    variants: Option<Vec<Variant>>,
    #[serde(default)]
    dependencies: Option<Vec<Dependency>>,
    #[serde(flatten)]
    unknown: BTreeMap<String, Value>,
}

#[derive(Deserialize)]
struct Variant {
    name: String,
    weight: u32,
    #[serde(default)]
    payload: Option<Payload>,
    #[serde(default)]
    overrides: Option<Vec<Override>>,
    #[serde(default)]
    stickiness: Option<String>,
}

#[derive(Deserialize)]
struct Payload {
    #[serde(rename = "type")]
    kind: String,
    value: Value,
}

/// The values of an attribute that always get a variant.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Override {
    context_name: String,
    values: Vec<Value>,
}

#[derive(Deserialize)]
struct Dependency {
    feature: String,
    #[serde(default)]
    enabled: Option<bool>,
    #[serde(default)]
    variants: Option<Vec<String>>,
}

#[derive(Deserialize)]
struct Segment {
    id: u64,
    #[serde(default)]
    name: Option<String>,
    #[serde(default)]
    constraints: Vec<Constraint>,
}

/// The names of segments by number.
type SegmentNames = BTreeMap<u64, String>;

/// All features of the document by name, for dependencies.
type Features<'f> = BTreeMap<&'f str, &'f Feature>;

/// What a flag returns for a feature.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Form {
    /// The variants of the feature, or whether it is enabled if it has none.
    Variants,
    /// Whether the feature is enabled.
    State,
}

/// The name of the flag that only says whether a feature with variants is enabled.
fn state_name(feature: &str) -> String {
    format!("{feature}-enabled")
}

pub(super) fn read(document: &Map<String, Value>, draft: &mut Draft) {
    let root = Location::ROOT;
    if document.contains_key("featureStrategies") {
        let message =
            "this is an export of the administration; use the answer of /api/client/features";
        draft.note(&root, message);
        return;
    }
    let list = |name: &str| document.get(name).and_then(Value::as_array);
    let place = root.member("segments");
    let mut segments = SegmentNames::new();
    for (at, value) in list("segments").into_iter().flatten().enumerate() {
        let place = place.element(at);
        match read_segment(value, &place) {
            Ok((id, name, segment, differences)) => {
                for difference in differences {
                    draft.segment_differs(&name, difference);
                }
                segments.insert(id, name.clone());
                draft.definitions.segments.insert(name, segment);
            }
            Err(error) => draft.leave_out(&format!("segment {}", at + 1), &error),
        }
    }
    let place = root.member("features");
    let mut features = vec![];
    for (at, value) in list("features").into_iter().flatten().enumerate() {
        let place = place.element(at);
        match parse::<Feature>(value, &place) {
            Ok(feature) => features.push((at, feature)),
            Err(error) => draft.leave_out(&format!("feature {}", at + 1), &error),
        }
    }
    let known = features.iter().map(|(_, feature)| (feature.name.as_str(), feature));
    let known: Features<'_> = known.collect();
    let required = features.iter().flat_map(|(_, feature)| feature.dependencies.iter().flatten());
    let states: BTreeSet<&str> = required.filter_map(|needed| needed.state_of(&known)).collect();
    for (at, feature) in &features {
        const IGNORED: [&str; 8] = [
            "type",
            "project",
            "stale",
            "impressionData",
            "createdAt",
            "lastSeenAt",
            "environments",
            "tags",
        ];
        let place = place.element(*at);
        draft.note_unknown(&place, &feature.unknown, &IGNORED);
        let flag = feature.convert(Form::Variants, &segments, &known, &place, draft);
        draft.add(&feature.name, &place, flag);
        if states.contains(feature.name.as_str())
            && let Ok(state) = feature.convert(Form::State, &segments, &known, &place, draft)
        {
            draft.add(&state_name(&feature.name), &place, Ok(state));
        }
    }
}

fn read_segment(
    value: &Value,
    place: &Location<'_>,
) -> Converted<(u64, String, SegmentDefinition, Vec<Difference>)> {
    let Segment { id, name, constraints } = parse(value, place)?;
    let condition = all(conditions(&constraints, &place.member("constraints"))?);
    let segment = SegmentDefinition {
        // Without constraints, it contains everybody.
        condition: Some(condition.unwrap_or_else(always)),
        ..SegmentDefinition::default()
    };
    let name = name.unwrap_or_else(|| format!("segment-{id}"));
    let differences = constraints.iter().filter_map(Constraint::difference).collect();
    Ok((id, name, segment, differences))
}

impl Feature {
    /// The variants of the feature and of its strategies.
    fn variants(&self) -> impl Iterator<Item = &Variant> {
        let own = self.variants.iter().flatten();
        own.chain(self.strategies.iter().flat_map(|strategy| strategy.variants.iter().flatten()))
    }

    fn convert(
        &self,
        form: Form,
        segments: &SegmentNames,
        known: &Features<'_>,
        place: &Location<'_>,
        draft: &mut Draft,
    ) -> Converted<FlagDefinition> {
        let mut flag = FlagDefinition {
            description: self.description.clone().filter(|text| !text.is_empty()),
            enabled: (!self.enabled).then_some(false),
            hashing: Some(Hashing::Unleash),
            variants: self.values(form, &place.member("variants"))?,
            ..FlagDefinition::default()
        };
        let has_variants = form == Form::Variants && self.variants().next().is_some();
        if !has_variants {
            flag.default = Some(Some("off".to_owned()));
            flag.off = Some(Some("off".to_owned()));
        }
        for dependency in self.dependencies.iter().flatten() {
            let place = place.member("dependencies");
            let requirement = dependency.convert(known, &place)?;
            flag.requires.get_or_insert_default().push(requirement);
        }
        let strategies_at = place.member("strategies");
        let state_name = state_name(&self.name);
        let assignment = Assignment {
            feature: &self.name,
            flag: if form == Form::State { &state_name } else { &self.name },
            has_variants,
            variants: self.variants.as_deref().unwrap_or_default(),
            segments,
        };
        if self.strategies.is_empty() {
            let everybody = Strategy::everybody();
            flag.rules = assignment.rules(&everybody, "default", &strategies_at, draft)?;
        }
        for (at, strategy) in self.strategies.iter().enumerate() {
            let name = format!("{}-{}", strategy.name, at + 1);
            let place = strategies_at.element(at);
            flag.rules.extend(assignment.rules(strategy, &name, &place, draft)?);
        }

        // The names of rules are made of names of the source, which need not be unique.
        let mut names = BTreeSet::new();
        for (at, rule) in flag.rules.iter_mut().enumerate() {
            if !names.insert(rule.name.clone()) {
                rule.name = format!("{}-{}", rule.name, at + 1);
            }
        }
        Ok(flag)
    }

    /// The values of the variants by name.
    fn values(&self, form: Form, place: &Location<'_>) -> Converted<BTreeMap<String, Value>> {
        let mut values = BTreeMap::new();
        // Programs get payloads as text. Numbers and JSON are only used if all variants have them.
        let is_all = |kind: &str| {
            self.variants().all(|variant| {
                let payload = variant.payload.as_ref();
                payload.is_some_and(|payload| payload.kind == kind)
            })
        };
        let is_parsed = is_all("number") || is_all("json");
        for variant in self.variants().filter(|_| form == Form::Variants) {
            let value = match &variant.payload {
                None => Value::from(variant.name.clone()),
                Some(payload) => match (&payload.value, is_parsed) {
                    (Value::String(text), true) => {
                        let parsed = serde_json::from_str(text);
                        parsed.map_err(|error| {
                            let reason = format!("the payload of `{}`: {error}", variant.name);
                            Unsupported::at(place, reason)
                        })?
                    }
                    (value, _) => value.clone(),
                },
            };
            let held = values.insert(variant.name.clone(), value.clone());
            if held.is_some_and(|held| held != value) {
                let reason = format!("the variant `{}` has different payloads", variant.name);
                return Err(Unsupported::at(place, reason));
            }
        }
        if values.is_empty() {
            values.extend(
                [("on", true), ("off", false)]
                    .map(|(name, value)| (name.to_owned(), Value::Bool(value))),
            );
        }
        Ok(values)
    }
}

impl Dependency {
    /// The feature of which this needs the state, if that feature has variants.
    fn state_of<'f>(&self, known: &Features<'f>) -> Option<&'f str> {
        let feature = known.get(self.feature.as_str())?;
        let needs_state = self.enabled == Some(false) || self.variants().is_empty();
        (needs_state && feature.variants().next().is_some()).then_some(&feature.name)
    }

    fn variants(&self) -> &[String] {
        self.variants.as_deref().unwrap_or_default()
    }

    fn convert(&self, known: &Features<'_>, place: &Location<'_>) -> Converted<Requirement> {
        let Some(feature) = known.get(self.feature.as_str()) else {
            let reason = format!("the required feature `{}` is not in the document", self.feature);
            return Err(Unsupported::at(place, reason));
        };
        if feature.dependencies.iter().flatten().next().is_some() {
            let reason = format!(
                "the required feature `{}` requires another one itself, which Unleash does not support: this feature is always \
                 off there",
                self.feature
            );
            return Err(Unsupported::at(place, reason));
        }
        if let Some(feature) = self.state_of(known) {
            let variant = if self.enabled == Some(false) { "off" } else { "on" };
            return Ok(Requirement { flag: state_name(feature), variants: vec![variant.into()] });
        }
        let variants = match self.enabled.unwrap_or(true) {
            true if self.variants().is_empty() => vec!["on".to_owned()],
            true => self.variants().to_vec(),
            false => vec!["off".to_owned()],
        };
        Ok(Requirement { flag: self.feature.clone(), variants })
    }
}

/// The name of an attribute here.
fn attribute_name(name: &str) -> &str {
    match name {
        "userId" => TARGETING_KEY,
        other => other.strip_prefix("properties.").unwrap_or(other),
    }
}
