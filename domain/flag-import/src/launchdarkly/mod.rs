//! Reading flags and segments of LaunchDarkly.
//!
//! ```text
//!   targets                        individual users; those of other kinds of contexts become rules
//!   rules, fallthrough             rules; a rollout becomes a split with the seed `FLAG.SALT`
//!   segments                       segments; a rule with a weight becomes a group
//!   {"contextKind": "org", ..}     attributes of the object `org` of the context
//! ```

mod clause;

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::{Map, Value, json};

use self::clause::{Clause, attribute_path};
use super::condition::{all, always, any, not, one_of};
use super::draft::{Converted, Draft, Unsupported, Variants, parse};
use meridian_flags::context::TARGETING_KEY;
use meridian_flags::definition::{
    Condition, FlagDefinition, GroupDefinition, KeyList, Part, Requirement, RuleDefinition,
    SegmentDefinition,
};
use meridian_flags::hashing::Hashing;
use meridian_flags::problem::Location;

/// The sum of the weights of a rollout.
const WHOLE: u32 = 100_000;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Flag {
    #[serde(default)]
    on: bool,
    #[serde(default)]
    salt: String,
    variations: Vec<Value>,
    fallthrough: Served,
    #[serde(default)]
    off_variation: Option<i64>,
    #[serde(default)]
    targets: Vec<Target>,
    #[serde(default)]
    context_targets: Vec<Target>,
    #[serde(default)]
    prerequisites: Vec<Prerequisite>,
    #[serde(default)]
    rules: Vec<Rule>,
    #[serde(flatten)]
    unknown: BTreeMap<String, Value>,
}

/// Fields that do not affect the result, or that the REST API adds.
const IGNORED: [&str; 27] = [
    "key",
    "version",
    "flagVersion",
    "sel",
    "trackEvents",
    "trackEventsFallthrough",
    "debugEventsUntilDate",
    "clientSide",
    "clientSideAvailability",
    "deleted",
    "migration",
    "samplingRatio",
    "excludeFromSummaries",
    "archived",
    "lastModified",
    "_site",
    "_environmentName",
    "_summary",
    "_debugEventsUntilDate",
    "description",
    "name",
    "kind",
    "tags",
    "creationDate",
    "includeInSnippet",
    "temporary",
    "maintainerId",
];

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Target {
    #[serde(default)]
    context_kind: String,
    #[serde(default)]
    values: Vec<String>,
    variation: i64,
}

#[derive(Deserialize)]
struct Prerequisite {
    key: String,
    variation: i64,
}

#[derive(Deserialize)]
struct Rule {
    #[serde(default, alias = "_id")]
    id: String,
    #[serde(default)]
    clauses: Vec<Clause>,
    #[serde(flatten)]
    served: Served,
}

/// A variation, or a rollout.
#[derive(Deserialize)]
struct Served {
    #[serde(default)]
    variation: Option<i64>,
    #[serde(default)]
    rollout: Option<Rollout>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Rollout {
    #[serde(default)]
    kind: String,
    #[serde(default)]
    context_kind: Option<String>,
    #[serde(default)]
    bucket_by: Option<String>,
    #[serde(default)]
    seed: Option<i64>,
    variations: Vec<Weighted>,
}

#[derive(Deserialize)]
struct Weighted {
    variation: i64,
    weight: u32,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Segment {
    included: Vec<String>,
    excluded: Vec<String>,
    included_contexts: Vec<SegmentTarget>,
    excluded_contexts: Vec<SegmentTarget>,
    salt: String,
    rules: Vec<SegmentRule>,
    unbounded: bool,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct SegmentTarget {
    context_kind: String,
    values: Vec<String>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct SegmentRule {
    clauses: Vec<Clause>,
    weight: Option<u32>,
    bucket_by: Option<String>,
    rollout_context_kind: Option<String>,
}

/// Whether this is a flag in the form of the SDKs.
pub(super) fn is_flag(value: &Value) -> bool {
    value.get("fallthrough").is_some() && value.get("variations").is_some()
}

/// Whether this is an answer of the REST API: a list of flags or segments, or one.
pub(super) fn is_rest(document: &Map<String, Value>) -> bool {
    document.get("items").is_some_and(Value::is_array)
        || document.contains_key("environments")
        || is_segment(document)
}

fn is_segment(item: &Map<String, Value>) -> bool {
    item.contains_key("key")
        && !item.contains_key("variations")
        && ["included", "rules", "unbounded"].iter().any(|name| item.contains_key(*name))
}

pub(super) fn read(document: &Map<String, Value>, environment: Option<&str>, draft: &mut Draft) {
    let root = Location::ROOT;
    if is_rest(document) {
        read_rest(document, environment, draft);
        return;
    }
    // Streams and the daemon put the definitions below `data`.
    let data = document.get("data").and_then(Value::as_object);
    let below = root.member("data");
    let (data, root) = data.map_or((document, root), |data| (data, below));
    let empty = Map::new();
    let members = |name: &str| {
        let members = data.get(name).and_then(Value::as_object);
        members.unwrap_or(&empty)
    };
    let place = root.member("segments");
    for (name, segment) in members("segments") {
        add_segment(name, segment, &place.member(name), draft);
    }
    let place = root.member("flags");
    let flags = members("flags");
    let known = flags.iter().map(|(name, flag)| (name.as_str(), flag));
    let known: Flags<'_> = known.collect();
    for (name, flag) in flags {
        let place = place.member(name);
        let flag = read_flag(name, flag, &known, &place, draft);
        draft.add(name, &place, flag);
    }

    // The short form of the file data source: one value for everybody.
    let place = root.member("flagValues");
    for (name, value) in members("flagValues") {
        let place = place.member(name);
        let flag = json!({"on": true, "variations": [value], "fallthrough": {"variation": 0}});
        let flag = read_flag(name, &flag, &known, &place, draft);
        draft.add(name, &place, flag);
    }
}

fn add_segment(name: &str, segment: &Value, place: &Location<'_>, draft: &mut Draft) {
    match read_segment(name, segment, place, draft) {
        Ok(segment) => {
            draft.definitions.segments.insert(name.to_owned(), segment);
        }
        Err(error) => draft.leave_out_named("segment", name, &error),
    }
}

/// Reads segments and flags from the REST API, in which each environment has its own rules.
fn read_rest(document: &Map<String, Value>, environment: Option<&str>, draft: &mut Draft) {
    let root = Location::ROOT;
    let items = root.member("items");
    let only = [Value::Object(document.clone())];
    let list = document.get("items").and_then(Value::as_array);
    let place_of = |at| match list {
        Some(_) => items.element(at),
        None => root,
    };
    let count = list.map_or(0, Vec::len);
    if let Some(total) = document.get("totalCount").and_then(Value::as_u64)
        && total > count as u64
    {
        let message = format!(
            "incomplete: the file has {count} of {total} flags; request the others with `limit` and `offset`, and import each page"
        );
        draft.note(&items, message);
    }
    let mut flags = vec![];
    for (at, flag) in list.map_or(&only[..], Vec::as_slice).iter().enumerate() {
        let name = flag.get("key").and_then(Value::as_str).unwrap_or_default();
        if flag.as_object().is_some_and(is_segment) {
            add_segment(name, flag, &place_of(at), draft);
            continue;
        }
        match rest_flag(flag, environment, &place_of(at)) {
            Ok(flag) => flags.push((name, flag, at)),
            Err(error) => draft.leave_out_named("flag", name, &error),
        }
    }
    let known = flags.iter().map(|(name, flag, _)| (*name, flag));
    let known: Flags<'_> = known.collect();
    for (name, flag, at) in &flags {
        let place = place_of(*at);
        let flag = read_flag(name, flag, &known, &place, draft);
        draft.add(name, &place, flag);
    }
}

/// All flags of the document, for prerequisites.
type Flags<'f> = BTreeMap<&'f str, &'f Value>;

/// Converts a flag to the form of the SDKs.
fn rest_flag(flag: &Value, environment: Option<&str>, place: &Location<'_>) -> Converted<Value> {
    let environments = flag.get("environments").and_then(Value::as_object);
    let Some(environments) = environments else {
        let reason = "the flag has no `environments`; request it with its environments";
        return Err(Unsupported::at(place, reason));
    };
    let chosen = match environment {
        Some(name) => environments.get(name),
        None if environments.len() == 1 => environments.values().next(),
        None => None,
    };
    let Some(Value::Object(chosen)) = chosen else {
        let names = environments.keys().map(String::as_str);
        let names = meridian_flags::problem::list(names);
        let reason = format!("choose one of its environments: {names}");
        return Err(Unsupported::at(&place.member("environments"), reason));
    };
    if !chosen.contains_key("rules") {
        let reason = "the environment has no `rules`, because the answer is only a summary; request the flags with \
                      `summary=0` and `env`";
        return Err(Unsupported::at(&place.member("environments"), reason));
    }
    let mut chosen = chosen.clone();
    let variations = flag.get("variations").and_then(Value::as_array);
    let values = variations.into_iter().flatten();
    let values = values.map(|variation| variation.get("value").cloned().unwrap_or_default());
    chosen.insert("variations".to_owned(), values.collect());
    if let Some(description) = flag.get("description") {
        chosen.insert("description".to_owned(), description.clone());
    }
    Ok(chosen.into())
}

fn read_flag(
    name: &str,
    value: &Value,
    known: &Flags<'_>,
    place: &Location<'_>,
    draft: &mut Draft,
) -> Converted<FlagDefinition> {
    let flag: Flag = parse(value, place)?;
    draft.note_unknown(place, &flag.unknown, &IGNORED);
    let mut variants = Variants::default();
    let names = Names::of(&flag.variations, &mut variants);
    let description = flag.unknown.get("description").and_then(Value::as_str);
    let mut definition = FlagDefinition {
        description: description.filter(|it| !it.is_empty()).map(str::to_owned),
        enabled: (!flag.on).then_some(false),
        hashing: Some(Hashing::LaunchDarkly),
        variants: variants.0,
        ..FlagDefinition::default()
    };
    if let Some(variation) = flag.off_variation {
        definition.off = Some(Some(names.at(variation, &place.member("offVariation"))?));
    }
    for prerequisite in &flag.prerequisites {
        let place = place.member("prerequisites");
        let variant = required_variant(prerequisite, known, &place, draft)?;
        let requirement = Requirement { flag: prerequisite.key.clone(), variants: vec![variant] };
        definition.requires.get_or_insert_default().push(requirement);
    }
    add_targets(&flag, &names, &mut definition, place)?;
    let clauses = flag.rules.iter().flat_map(|rule| &rule.clauses);
    for difference in clauses.filter_map(Clause::difference) {
        draft.differs(name, difference);
    }
    let seed = format!("{name}.{}", flag.salt);
    let rules_at = place.member("rules");
    for (at, rule) in flag.rules.iter().enumerate() {
        let place = rules_at.element(at);
        let name = match rule.id.as_str() {
            "" => format!("rule-{}", at + 1),
            id => id.to_owned(),
        };
        let clauses_at = place.member("clauses");
        let clauses = rule.clauses.iter().enumerate();
        let clauses = clauses.map(|(at, clause)| clause.convert(&clauses_at.element(at)));
        let condition = all(clauses.collect::<Converted<_>>()?);
        let rules = serve(&rule.served, &name, condition, &seed, &names, &place)?;
        definition.rules.extend(rules);
    }
    let place = place.member("fallthrough");
    // If a prerequisite fails, a flag without an off variation has no value, not even the default one.
    let needs_rule = definition.requires.is_some() && definition.off.is_none();
    match flag.fallthrough.variation.filter(|_| !needs_rule) {
        Some(variation) => definition.default = Some(Some(names.at(variation, &place)?)),
        None => {
            let rules = serve(&flag.fallthrough, "fallthrough", None, &seed, &names, &place)?;
            definition.rules.extend(rules);
        }
    }
    Ok(definition)
}

/// The names of variants by the number of the variation.
struct Names(Vec<String>);

impl Names {
    fn of(variations: &[Value], variants: &mut Variants) -> Self {
        let names = variations.iter().map(|value| variants.name(value));
        Self(names.collect())
    }

    fn get(&self, variation: i64) -> Option<&String> {
        self.0.get(usize::try_from(variation).ok()?)
    }

    fn at(&self, variation: i64, place: &Location<'_>) -> Converted<String> {
        let name = self.get(variation).cloned();
        name.ok_or_else(|| Unsupported::at(place, format!("there is no variation {variation}")))
    }
}

/// The variant that another flag must have.
fn required_variant(
    prerequisite: &Prerequisite,
    known: &Flags<'_>,
    place: &Location<'_>,
    draft: &mut Draft,
) -> Converted<String> {
    let Prerequisite { key, variation } = prerequisite;
    let Some(value) = known.get(key.as_str()) else {
        return existing_variant(prerequisite, place, draft);
    };
    let flag: Flag = parse(value, place)?;
    let names = Names::of(&flag.variations, &mut Variants::default());
    let variant = names.at(*variation, place)?;
    let off = flag.off_variation.and_then(|off| names.get(off));
    if off == Some(&variant) {
        if !flag.on {
            let reason = format!(
                "the prerequisite `{key}` is off, which LaunchDarkly never accepts, although its off variation is the \
                 required one"
            );
            return Err(Unsupported::at(place, reason));
        }
        let message = format!(
            "different: when `{key}` is turned off, this prerequisite is met, because its off variation is the required one"
        );
        draft.note(place, message);
    }
    Ok(variant)
}

/// The same for a flag of the target. It has lost the numbers of its variations, but those of a
/// boolean flag are known.
fn existing_variant(
    Prerequisite { key, variation }: &Prerequisite,
    place: &Location<'_>,
    draft: &mut Draft,
) -> Converted<String> {
    let Some(flag) = draft.existing.flags.get(key) else {
        let reason =
            format!("the prerequisite `{key}` is not in the document, and not imported yet");
        return Err(Unsupported::at(place, reason));
    };
    let value = *variation == 0;
    let found = flag.variants.iter().find(|(_, held)| held.as_bool() == Some(value));
    let Some(name) = found.filter(|_| (0..2).contains(variation)).map(|(name, _)| name.clone())
    else {
        let reason = format!(
            "the prerequisite `{key}` is no boolean flag, so the document must have it; join the pages"
        );
        return Err(Unsupported::at(place, reason));
    };
    let message = format!(
        "different: `{key}` is not in the document, so its variation {variation} is taken as {value}"
    );
    draft.note(place, message);
    Ok(name)
}

/// Adds the variants of individual contexts. The first target that matches decides.
fn add_targets(
    flag: &Flag,
    names: &Names,
    definition: &mut FlagDefinition,
    place: &Location<'_>,
) -> Converted<()> {
    let place = &place.member("targets");
    let is_user = |target: &Target| matches!(target.context_kind.as_str(), "" | "user");
    // `contextTargets` has the order. The keys of its users are in `targets`.
    let mut targets: Vec<&Target> = vec![];
    for target in &flag.context_targets {
        let own = flag.targets.iter().find(|own| own.variation == target.variation);
        targets.push(own.filter(|_| is_user(target)).unwrap_or(target));
    }
    if targets.is_empty() {
        targets.extend(&flag.targets);
    }
    targets.retain(|target| !target.values.is_empty());
    // The variants of individual users come before all rules, so that users behind other contexts need a rule, too.
    let first_other = targets.iter().position(|target| !is_user(target));
    for (at, target) in targets.into_iter().enumerate() {
        let variant = names.at(target.variation, place)?;
        if is_user(target) && first_other.is_none_or(|first| at < first) {
            for key in &target.values {
                let held = definition.users.entry(key.clone());
                held.or_insert_with(|| Some(variant.clone()));
            }
            continue;
        }
        let by = if is_user(target) {
            TARGETING_KEY.to_owned()
        } else {
            format!("{}.key", target.context_kind)
        };
        let keys: Vec<Value> = target.values.iter().map(|key| key.as_str().into()).collect();
        definition.rules.push(RuleDefinition {
            name: format!("targets-{}", at + 1),
            condition: Some(one_of(&by, &keys, place)?),
            serve: Some(variant),
            ..RuleDefinition::default()
        });
    }
    Ok(())
}

/// The rules that serve a variation or a rollout.
fn serve(
    served: &Served,
    name: &str,
    condition: Option<Condition>,
    seed: &str,
    names: &Names,
    place: &Location<'_>,
) -> Converted<Vec<RuleDefinition>> {
    if let Some(variation) = served.variation {
        return Ok(vec![RuleDefinition {
            name: name.to_owned(),
            condition,
            serve: Some(names.at(variation, place)?),
            ..RuleDefinition::default()
        }]);
    }
    let Some(rollout) = &served.rollout else {
        return Err(Unsupported::at(place, "it has neither a variation nor a rollout"));
    };
    let place = place.member("rollout");
    let mut parts = vec![];
    for weighted in &rollout.variations {
        parts.push(Part { name: names.at(weighted.variation, &place)?, weight: weighted.weight });
    }
    let sum = parts.iter().map(|part| u64::from(part.weight)).sum::<u64>();
    let missing = u64::from(WHOLE).checked_sub(sum).ok_or_else(|| {
        Unsupported::at(&place, format!("the weights add up to {sum}, more than {WHOLE}"))
    })?;
    let Some(last) = parts.last_mut() else {
        return Err(Unsupported::at(&place, "the rollout has no variations"));
    };
    // The last variation gets the units that are left.
    last.weight += missing as u32;
    let first = parts.iter().find(|part| part.weight > 0).map(|part| part.name.clone());
    let seed = rollout.seed.map_or_else(|| seed.to_owned(), |seed| seed.to_string());
    let split = RuleDefinition {
        name: name.to_owned(),
        condition: condition.clone(),
        by: rollout.unit(&place)?,
        seed: Some(seed),
        split: Some(parts),
        ..RuleDefinition::default()
    };
    // The split skips a context that has no unit. LaunchDarkly gives it the first place.
    let without_unit = RuleDefinition {
        name: format!("{name}-without-{}", split.by.as_deref().unwrap_or("key")),
        condition,
        serve: first,
        ..RuleDefinition::default()
    };
    Ok(vec![split, without_unit])
}

impl Rollout {
    /// The attribute that identifies a unit. None: the targeting key.
    fn unit(&self, place: &Location<'_>) -> Converted<Option<String>> {
        // Experiments always use the key.
        let by = self.bucket_by.as_deref().filter(|_| self.kind != "experiment");
        unit(self.context_kind.as_deref(), by, place)
    }
}

fn unit(kind: Option<&str>, by: Option<&str>, place: &Location<'_>) -> Converted<Option<String>> {
    let by = by.filter(|by| !by.is_empty()).unwrap_or("key");
    let path = attribute_path(kind.unwrap_or_default(), by, kind.is_some(), place)?;
    Ok((path != TARGETING_KEY).then_some(path))
}

fn read_segment(
    name: &str,
    value: &Value,
    place: &Location<'_>,
    draft: &mut Draft,
) -> Converted<SegmentDefinition> {
    let segment: Segment = parse(value, place)?;
    if segment.unbounded {
        let reason = "the keys of a big segment are not in the document; export them for `meridian flag segment import`";
        return Err(Unsupported::at(place, reason));
    }
    // A list of the REST API can omit the members.
    if value.get("_links").is_some() && value.get("rules").is_none() {
        let reason = "the answer is only a summary; request the segment by its key";
        return Err(Unsupported::at(place, reason));
    }
    let others = segment.included_contexts.iter().chain(&segment.excluded_contexts);
    for other in others {
        if !matches!(other.context_kind.as_str(), "" | "user") && !other.values.is_empty() {
            let reason = format!("lists with contexts of the kind `{}`", other.context_kind);
            return Err(Unsupported::at(place, reason));
        }
    }
    let keys = |own: &[String], contexts: &[SegmentTarget]| {
        let contexts = contexts.iter().flat_map(|context| &context.values);
        own.iter().chain(contexts).cloned().collect()
    };
    let clauses = segment.rules.iter().flat_map(|rule| &rule.clauses);
    for difference in clauses.filter_map(Clause::difference) {
        draft.segment_differs(name, difference);
    }
    let mut alternatives = vec![];
    let rules_at = place.member("rules");
    for (at, rule) in segment.rules.iter().enumerate() {
        let place = rules_at.element(at);
        let clauses = rule.clauses.iter().map(|clause| clause.convert(&place));
        let mut conditions: Vec<Condition> = clauses.collect::<Converted<_>>()?;
        if rule.weight == Some(0) {
            continue;
        }
        if let Some(weight) = rule.weight.filter(|weight| *weight < WHOLE) {
            if value.get("salt").is_none() {
                let reason = "a percentage needs the `salt`, which only the file of the SDKs has";
                return Err(Unsupported::at(&place, reason));
            }
            let group = format!("segment {name}/{}", at + 1);
            let slots = [("inside", weight), ("outside", WHOLE - weight)];
            let slots = slots.map(|(name, weight)| Part::from((name.to_owned(), weight)));
            let definition = GroupDefinition {
                description: None,
                by: unit(rule.rollout_context_kind.as_deref(), rule.bucket_by.as_deref(), &place)?,
                seed: Some(format!("{name}.{}", segment.salt)),
                hashing: Some(Hashing::LaunchDarkly),
                slots: slots.into(),
            };
            draft.definitions.groups.insert(group.clone(), definition);
            // Contexts without a unit are in neither slot. LaunchDarkly includes them.
            let slot = "outside".to_owned();
            conditions.push(not(Condition::Slot { group, slot }));
        }
        alternatives.push(all(conditions).unwrap_or_else(always));
    }
    let include: KeyList = keys(&segment.included, &segment.included_contexts);
    // A segment needs a list or a condition, also if it contains nobody.
    let has_condition = !alternatives.is_empty() || include.is_empty();
    Ok(SegmentDefinition {
        description: None,
        by: None,
        include,
        exclude: keys(&segment.excluded, &segment.excluded_contexts),
        keys: None,
        condition: has_condition.then(|| any(alternatives)),
    })
}
