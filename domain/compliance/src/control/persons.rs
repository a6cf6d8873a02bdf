//! Rules about what one person may do with all of their credentials together.
//!
//! | credentials | result of a conflict |
//! |---|---|
//! | the accounts of a person, the tokens that they hold, the groups that a JWT had | failure |
//! | also the tokens that the person has issued, and whose secret they have seen | to be confirmed |
//! | groups that nobody is known to have together | to be confirmed |

use std::collections::BTreeMap;

use meridian_core::actor::Actor;

use crate::check::Check;
use crate::facts::{Facts, Powers, PrincipalKind};
use crate::reference::Reference;

/// Applies a rule, which returns what is wrong with some powers, to each person.
pub(super) fn check_each(
    facts: &Facts,
    check: &mut Check,
    rule: impl Fn(&Powers) -> Option<String>,
) {
    let persons = by_person(facts);
    for (person, powers) in &persons {
        if let Some(what) = rule(powers) {
            check.fail_about(Reference::principal(person), format!("{person} {what}"));
        }
    }
    for (issuer, own, all) in with_issued_tokens(facts, &persons) {
        if let (None, Some(what)) = (rule(&own), rule(&all)) {
            check.refer(Reference::principal(issuer));
            let need = format!(
                "that {issuer} has not kept the tokens issued to others; with them, this person {what}"
            );
            check.need_for(issuer, need);
        }
    }
    let (mut provided, mut has_groups) = (Powers::default(), false);
    for one in facts.access.enabled() {
        has_groups |= one.kind == PrincipalKind::Group;
        if matches!(one.kind, PrincipalKind::Group | PrincipalKind::Jwt) {
            provided.add(persons.get(one.name()).unwrap_or(&one.powers));
        }
    }
    if let Some(what) = rule(&provided).filter(|_| has_groups) {
        check.need_for(
            "groups",
            format!("that the identity providers give nobody groups with which this person {what}"),
        );
    }
    check.evidence(format!(
        "{} people, programs and groups with their tokens; accounts that are not linked count as other people",
        persons.len()
    ));
}

/// The powers of each person.
pub(super) fn by_person(facts: &Facts) -> BTreeMap<&str, Powers> {
    let mut persons: BTreeMap<&str, Powers> = BTreeMap::new();
    for one in facts.access.enabled() {
        persons.entry(&one.actor.person).or_default().add(&one.powers);
    }
    let seen = facts.outside.trail.iter().flat_map(|trail| &trail.callers.activity);
    let mut joined: Vec<(&str, &str)> = vec![];
    for (name, activity) in seen {
        joined.extend(activity.groups.iter().map(|group| (&**name, &**group)));
    }
    let humans = persons.keys().copied().chain(joined.iter().map(|(name, _)| *name));
    let programs = namesakes(humans, persons.keys().copied());
    let linked = facts.access.links.iter().map(|(person, other)| (&**person, &**other));
    for (person, other) in joined.into_iter().chain(programs).chain(linked) {
        if let Some(powers) = persons.get(other).cloned() {
            persons.entry(person).or_default().add(&powers);
        }
    }
    persons
}

/// Each issuer of tokens with their own powers, and with those of the tokens added.
pub(super) fn with_issued_tokens<'f>(
    facts: &'f Facts,
    persons: &BTreeMap<&str, Powers>,
) -> impl Iterator<Item = (&'f str, Powers, Powers)> + use<'f> {
    let mut issuers: BTreeMap<&str, (Powers, Powers)> = BTreeMap::new();
    for token in facts.access.enabled() {
        for issuer in &token.actor.issuers {
            let own = || persons.get(&**issuer).cloned().unwrap_or_default();
            issuers.entry(issuer).or_insert_with(|| (own(), own())).1.add(&token.powers);
        }
    }
    issuers.into_iter().map(|(issuer, (own, all))| (issuer, own, all))
}

/// The pairs of a person and another name that counts as the same person, such as `user:bob` and `program:bob@example.com`.
pub(super) fn namesakes<'n>(
    persons: impl Iterator<Item = &'n str>,
    others: impl Iterator<Item = &'n str>,
) -> Vec<(&'n str, &'n str)> {
    // Only names with the same stem are compared, because a tenant can have very many.
    let stem = |name: &str| {
        let name = name.rsplit([':', '|']).next().unwrap_or_default();
        name.split('@').next().unwrap_or_default().to_ascii_lowercase()
    };
    let mut programs: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for other in others.filter(|other| other.starts_with("program:")) {
        programs.entry(stem(other)).or_default().push(other);
    }
    let mut pairs = vec![];
    for person in persons.filter(|person| !person.starts_with("program:")) {
        let similar = programs.get(&stem(person)).into_iter().flatten();
        let same =
            similar.filter(|other| Actor::of(person).shared_person(&Actor::of(other)).is_some());
        pairs.extend(same.map(|other| (person, *other)));
    }
    pairs
}
