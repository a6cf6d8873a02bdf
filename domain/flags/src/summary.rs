//! What the users of a flag get, in a few words: `on for staff and 25 %`, `on, except for minors`.
//!
//! A group of users has the name of its rule. If nobody has named the rule, its condition describes
//! the group: `on for country=US`. Rules that never change a result are left out, and reported.
//! "Enabled" is the switch of a flag; "on" and "off" are variants.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::comparison::translation::{Analysis, Scope};
pub use crate::comparison::words::PROGRAM_DEFAULT;
use crate::comparison::words::{of_condition, percent};
use crate::comparison::{Effort, Undecided};
use crate::context::TARGETING_KEY;
use crate::definition::{
    Definitions, FlagDefinition, Percent, RuleDefinition, is_generated_rule_name,
};

/// The maximum number of groups of users that a summary names.
const GROUPS_MAX: usize = 4;
/// The maximum length of a condition in a summary, in characters.
const CONDITION_CHARS_MAX: usize = 80;

/// How a summary describes the users of a rule that nobody has named.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Conditions {
    Shown,
    /// As "some users". Conditions can name people, so notifications leave them out.
    Hidden,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Summary {
    pub words: String,
    /// Whether it is certain that everybody gets one variant. `words` is then its name.
    pub is_uniform: bool,
    /// The enabled rules without which everybody would get the same, also while the flag is enabled.
    pub idle_rules: Vec<IdleRule>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IdleRule {
    pub name: String,
    /// Whether it applies to nobody. Otherwise, its users would get the same variant without it.
    pub is_unreachable: bool,
}

/// The words of [`Summary::of`]; empty if there is no such flag.
pub fn summary(flag: &str, definitions: &Definitions) -> String {
    Summary::of(flag, definitions, &Effort::default()).words
}

impl Summary {
    /// Beyond the limit of `effort`, the words name all rules.
    pub fn of(name: &str, definitions: &Definitions, effort: &Effort) -> Self {
        Self::with_conditions(name, definitions, effort, Conditions::Shown)
    }

    /// As [`Self::of`], for readers who may not see the conditions of rules.
    pub fn with_conditions(
        name: &str,
        definitions: &Definitions,
        effort: &Effort,
        conditions: Conditions,
    ) -> Self {
        let Some((flag, scope)) = definitions.flags.get(name).zip(Scope::of(definitions, name))
        else {
            return Self::default();
        };
        let mut idle_rules = vec![];
        let uniform = effort.for_one_flag(|effort| {
            let mut analysis = Analysis::new(effort);
            let uniform = only_variant(&mut analysis, definitions, name).ok().flatten();
            // The rules that were found before the limit are idle nevertheless.
            let _ = find_idle_rules(&mut analysis, scope, flag, &mut idle_rules);
            uniform
        });
        idle_rules.reverse();

        let disabled =
            (!flag.is_on()).then(|| flag.off_variant().unwrap_or(PROGRAM_DEFAULT).to_owned());
        match disabled.or(uniform) {
            Some(words) => Self { words, is_uniform: true, idle_rules },
            None => {
                Self { words: words(flag, &idle_rules, conditions), is_uniform: false, idle_rules }
            }
        }
    }
}

/// The name of the variant that everybody gets, if there is one.
fn only_variant<'d>(
    analysis: &mut Analysis<'d>,
    definitions: &'d Definitions,
    flag: &str,
) -> Result<Option<String>, Undecided> {
    let served = analysis.flag(definitions, flag)?;
    let candidate = analysis.diagrams.leaf_without_attributes(served);
    let everybody = analysis.diagrams.leaf(candidate);

    let variant = analysis.variant(candidate.served());
    let name = variant.map_or_else(|| PROGRAM_DEFAULT.to_owned(), |variant| variant.name.into());
    Ok(analysis.is_same(served, everybody)?.then_some(name))
}

/// Removes rules from the last to the first, so that the first of two equal rules counts.
fn find_idle_rules<'d>(
    analysis: &mut Analysis<'d>,
    scope: Scope<'d>,
    flag: &'d FlagDefinition,
    found: &mut Vec<IdleRule>,
) -> Result<(), Undecided> {
    let (mut earlier, mut steps) = (analysis.individual_users(scope)?, vec![]);
    for rule in flag.rules.iter().filter(|rule| can_apply(rule)) {
        let own = analysis.rule(scope, rule)?;
        let with_own = analysis.diagrams.or(earlier, own)?;
        steps.push((rule, own, [earlier, with_own]));
        earlier = with_own;
    }

    let mut later = analysis.serve(scope, flag.default_variant())?;
    let (mut all_later, nothing) = (later, analysis.marker("")?);
    for (rule, own, [without, with]) in steps.into_iter().rev() {
        let mut is_same_before = |rest| {
            let (one, other) =
                (analysis.diagrams.or(without, rest)?, analysis.diagrams.or(with, rest)?);
            analysis.is_same(one, other)
        };
        // A rule that hides a later one decides, although both could be removed together.
        if is_same_before(later)? && is_same_before(all_later)? {
            found.push(IdleRule {
                name: rule.name.clone(),
                is_unreachable: is_same_before(nothing)?,
            });
        } else {
            later = analysis.diagrams.or(own, later)?;
        }
        all_later = analysis.diagrams.or(own, all_later)?;
    }
    Ok(())
}

/// Whether its author has not put the rule to rest.
fn can_apply(rule: &RuleDefinition) -> bool {
    rule.is_enabled() && rule.percent.is_none_or(|share| share.thousandths > 0)
}

/// A variant, and who gets it unless an earlier group applies.
type Group<'f> = (&'f str, String);

fn words(flag: &FlagDefinition, idle: &[IdleRule], conditions: Conditions) -> String {
    let (groups, rest) = groups(flag, idle, conditions);
    let is_false = |variant: &str| flag.variants.get(variant) == Some(&Value::Bool(false));
    let exceptions = groups.iter().take_while(|(variant, _)| *variant == rest).count();
    let (exceptions, others) = groups.split_at(exceptions);
    let only_other = others.first().map(|(variant, _)| *variant);
    let only_other = only_other.filter(|first| others.iter().all(|(variant, _)| variant == first));

    let mut words = match only_other {
        _ if groups.is_empty() => rest.to_owned(),
        Some(variant) if is_false(rest) && exceptions.is_empty() => {
            format!("{variant} for {}", listed(others))
        }
        Some(variant) if is_false(rest) => {
            format!("{variant} for {}, except for {}", listed(others), listed(exceptions))
        }
        Some(variant) if is_false(variant) && exceptions.is_empty() => {
            format!("{rest}, except for {}", listed(others))
        }
        _ => {
            let each = groups.iter().map(|(variant, who)| format!("{variant} for {who}"));
            format!("{}, else {rest}", shortened(each.collect()).join(", "))
        }
    };

    let requirements = flag.requires.iter().flatten().take(GROUPS_MAX);
    let requirements: Vec<_> =
        requirements.map(|it| format!("{} is {}", it.flag, it.variants.join(" or "))).collect();
    if !requirements.is_empty() {
        words = format!("{words} if {}", requirements.join(" and "));
    }
    words
}

/// Keeps the first groups and the last one, which is usually the rollout and has the most users.
fn shortened(mut groups: Vec<String>) -> Vec<String> {
    if groups.len() > GROUPS_MAX {
        let omitted = GROUPS_MAX - 1..groups.len() - 1;
        let count = format!("{} more", omitted.len());
        groups.splice(omitted, [count]);
    }
    groups
}

fn listed(groups: &[Group<'_>]) -> String {
    let names = shortened(groups.iter().map(|(_, who)| who.clone()).collect());
    match names.split_last() {
        Some((last, others)) if !others.is_empty() => format!("{} and {last}", others.join(", ")),
        _ => names.concat(),
    }
}

/// The groups in the order in which they apply, and the variant of the rest.
fn groups<'f>(
    flag: &'f FlagDefinition,
    idle: &[IdleRule],
    conditions: Conditions,
) -> (Vec<Group<'f>>, &'f str) {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for variant in flag.users.values().flatten() {
        *counts.entry(variant).or_default() += 1;
    }
    let each = counts.into_iter().map(|(variant, count)| {
        (variant, format!("{count} user{}", if count == 1 { "" } else { "s" }))
    });
    let mut groups: Vec<Group<'_>> = each.collect();

    let mut rest = flag.default_variant().unwrap_or(PROGRAM_DEFAULT);
    let rules = flag.rules.iter().filter(|rule| can_apply(rule));
    for rule in rules.filter(|rule| idle.iter().all(|idle| idle.name != rule.name)) {
        let other = if rule.split.is_some() { "a split" } else { "a computed variant" };
        let variant = rule.serve.as_deref().unwrap_or(other);
        if let Some(who) = audience(rule, conditions) {
            groups.push((variant, who));
        } else {
            rest = divide(flag, rule, &mut groups).unwrap_or(variant);
            break;
        }
    }

    if conditions == Conditions::Hidden {
        groups.dedup();
    }

    // Groups at the end that get the same as the rest say nothing.
    while groups.last().is_some_and(|(variant, _)| *variant == rest) {
        groups.pop();
    }
    (groups, rest)
}

/// To whom a rule applies. `None`: to everybody.
fn audience(rule: &RuleDefinition, conditions: Conditions) -> Option<String> {
    let share =
        rule.percent.filter(|share| *share != Percent::WHOLE).map(|share| share.to_string());
    let share = share.or_else(|| rule.ramp.as_ref().map(|_| "a scheduled share".to_owned()));
    let share = share.map(|share| with_unit(share, rule));

    let group = match (unnamed_condition(rule), conditions) {
        (Some(condition), Conditions::Shown) => Some(condition),
        (Some(_), Conditions::Hidden) => Some("some users".to_owned()),
        (None, _) => rule.condition.as_ref().map(|_| rule.name.clone()),
    };
    match (share, group) {
        (Some(share), Some(group)) => Some(format!("{share} of {group}")),
        (share, group) => share.or(group),
    }
}

/// The condition of a rule in a few words, if it has one and nobody has named the rule.
pub fn unnamed_condition(rule: &RuleDefinition) -> Option<String> {
    let condition = rule.condition.as_ref().filter(|_| is_generated_rule_name(&rule.name))?;
    let mut words = of_condition(condition);
    if let Some((end, _)) = words.char_indices().nth(CONDITION_CHARS_MAX) {
        words.replace_range(end.., "…");
    }
    Some(words)
}

fn with_unit(share: String, rule: &RuleDefinition) -> String {
    match rule.unit_attribute() {
        TARGETING_KEY => share,
        unit => format!("{share} by {unit}"),
    }
}

/// Adds the parts of a split of everybody, and returns the variant of the last one: `false`, or else
/// the largest. `None` if the rule has no split.
fn divide<'f>(
    flag: &FlagDefinition,
    rule: &'f RuleDefinition,
    groups: &mut Vec<Group<'f>>,
) -> Option<&'f str> {
    let mut weights: BTreeMap<&str, f64> = BTreeMap::new();
    for part in rule.split.as_ref()?.iter().filter(|part| part.weight > 0) {
        *weights.entry(&part.name).or_default() += f64::from(part.weight);
    }
    let total: f64 = weights.values().sum();

    let is_false = |name: &str| flag.variants.get(name) == Some(&Value::Bool(false));
    let last =
        weights.iter().max_by(|a, b| is_false(a.0).cmp(&is_false(b.0)).then(a.1.total_cmp(b.1)));
    let last = *last?.0;
    let others = weights.into_iter().filter(|(name, _)| *name != last);
    groups.extend(others.map(|(name, weight)| (name, with_unit(percent(weight / total), rule))));
    Some(last)
}
