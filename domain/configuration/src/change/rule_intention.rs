//! What a waiting change means to do to the rules of a flag.
//!
//! ```text
//!   seen by the author   [staff]              the intention: add `rollout`
//!   written              [staff, rollout]
//!   present              [staff, beta]        the result: [staff, beta, rollout]
//! ```
//!
//! A layer stores the rules as one list, which replaces an inherited one. So a proposal records the rules that its author has seen. They
//! tell which rules it adds, changes, moves and removes, whichever interface has made it, and only that is repeated on the present rules.
//!
//! This happens while the change is drafted. Plans, validation and the guard see the resulting list, like any other effect.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use meridian_core::rejection::Rejection;
use meridian_core::{encoding, level};
use sha2::{Digest as _, Sha256};

use crate::change::inherited_lists::lower_layers;
use crate::change::set::{ChangeSet, Edit};
use crate::format::json;
use crate::key::Key;
use crate::layer::{Layer, Place};
use crate::pointer::Pointer;
use crate::reader::{Draft, Rows};
use crate::value::Value;

/// The maximum number of intentions in a change. The rules of further flags are treated like any other list.
const INTENTIONS_MAX: usize = 100;

/// The beginning of the SHA-256 hash of a rule. Rules can contain personal data, which must not get a further copy.
type Digest = [u8; 16];

/// The starting point of an edit of the rules of one flag.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RuleIntention {
    pub(super) layer: Layer,
    flag: Box<str>,
    /// The rules that the layer had or inherited when the change was proposed, by name and in their order.
    seen: Vec<(Box<str>, Digest)>,
}

encoding! {
    struct RuleIntention { layer, flag, seen }
}

/// The present rules with an intention.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Repeated {
    pub rules: Vec<Value>,
    /// Whether this replaces what others have done to the same rule, or to the order.
    pub replaces: bool,
}

/// The intentions of a drafted change. A directory of files has none: it states whole lists.
pub(super) fn of(draft: &Draft<'_, '_>, set: &ChangeSet) -> Result<Vec<RuleIntention>, Rejection> {
    let mut found = vec![];
    if draft.level() < level::RULE_INTENTIONS || !set.owner.is_empty() {
        return Ok(found);
    }
    let layers: BTreeSet<&Layer> = set.edits.iter().filter_map(edited_layer).collect();
    for layer in layers.into_iter().filter(|it| it.document.as_str() == meridian_flags::DOCUMENT) {
        let Some(contents) = Contents::of(draft, layer)? else { continue };
        let flags = contents.drafted.step("flags").and_then(Value::as_object);
        for (flag, _) in flags.into_iter().flatten() {
            let at = rules_of(flag);
            if found.len() < INTENTIONS_MAX
                && contents.own(&at) != contents.drafted.at(&at)
                && contents.writes_rules(&at)
                && let Some(seen) = contents.present(&at)
            {
                let (layer, flag) = (layer.clone(), Box::from(&**flag));
                found.push(RuleIntention { layer, flag, seen: digests(&seen) });
            }
        }
    }
    Ok(found)
}

impl RuleIntention {
    /// The path of the rules.
    pub(super) fn pointer(&self) -> Pointer {
        rules_of(&self.flag)
    }

    /// Repeats the intention. The draft has the list as its author wrote it; `None` if that stays.
    pub(super) fn repeat(&self, draft: &Draft<'_, '_>) -> Result<Option<Repeated>, Rejection> {
        let Some(contents) = Contents::of(draft, &self.layer)? else { return Ok(None) };
        let at = self.pointer();
        // Only those who read these layers may also read what they inherit.
        let may_inherit = self.layer.application.is_some()
            && matches!(self.layer.place, Place::Defaults | Place::Environment(_));
        let is_readable = may_inherit || contents.own(&at).is_some();
        let Some(wanted) = named(contents.drafted.at(&at)) else { return Ok(None) };
        Ok(match contents.present(&at) {
            Some(present) if digests(&present) == self.seen => None,
            Some(present) if is_readable => Some(merge(&self.seen, &wanted, &present)),
            _ => Some(Repeated { rules: values(&wanted), replaces: true }),
        })
    }

    /// Makes edits write these rules.
    pub(super) fn write_into(&self, edits: &mut Vec<Edit>, rules: Vec<Value>) {
        let (at, value) = (self.pointer(), Value::List(rules));
        edits.retain(|edit| match edit {
            Edit::SetPath { layer, pointer, .. } | Edit::UnsetPath { layer, pointer } => {
                *layer != self.layer || !at.is_prefix_of(pointer)
            }
            _ => true,
        });
        match edits.iter_mut().rfind(|edit| edited_layer(edit) == Some(&self.layer)) {
            Some(Edit::SetContent { content, .. }) => drop(content.set_at(&at, value)),
            _ => edits.push(Edit::SetPath { layer: self.layer.clone(), pointer: at, value }),
        }
    }
}

fn edited_layer(edit: &Edit) -> Option<&Layer> {
    match edit {
        Edit::SetContent { layer, .. }
        | Edit::SetPath { layer, .. }
        | Edit::UnsetPath { layer, .. } => Some(layer),
        _ => None,
    }
}

fn rules_of(flag: &str) -> Pointer {
    Pointer::root().child("flags").child(flag).child("rules")
}

/// A layer without and with the change, and the layers below it.
struct Contents {
    stored: Option<Arc<Value>>,
    drafted: Arc<Value>,
    lower: Vec<(Layer, Arc<Value>)>,
}

impl Contents {
    fn of(draft: &Draft<'_, '_>, layer: &Layer) -> Result<Option<Self>, Rejection> {
        let key = Key::Content(layer.clone());
        let Some(drafted) = draft.get(&key)? else { return Ok(None) };
        let stored = draft.stored().get(&key)?.map(|held| held.content()).transpose()?;
        Ok(Some(Self { stored, drafted: drafted.content()?, lower: lower_layers(draft, layer)? }))
    }

    fn own(&self, at: &Pointer) -> Option<&Value> {
        self.stored.as_ref()?.at(at)
    }

    fn inherited(&self, at: &Pointer) -> Option<&Value> {
        self.lower.iter().rev().find_map(|(_, content)| content.at(at))
    }

    fn present(&self, at: &Pointer) -> Option<Vec<Rule<'_>>> {
        named(self.own(at).or_else(|| self.inherited(at)))
    }

    /// False if the change hides the flag, or returns to inherited rules.
    fn writes_rules(&self, at: &Pointer) -> bool {
        let own = self.drafted.at(at);
        self.drafted.at(&at.first_steps(2)).and_then(Value::as_object).is_some()
            && named(own).is_some()
            && (own.is_some() || self.inherited(at).is_none())
    }
}

/// A rule with its name.
type Rule<'v> = (&'v str, &'v Value);

/// `None` if the value is no list of rules, but for example a reference.
fn named(rules: Option<&Value>) -> Option<Vec<Rule<'_>>> {
    let rules = match rules {
        None | Some(Value::Null) => return Some(vec![]),
        Some(Value::List(rules)) if rules.len() <= meridian_flags::limits::RULES_MAX => rules,
        Some(_) => return None,
    };
    let each = rules.iter().map(|rule| match rule.step("name")? {
        Value::Text(name) => Some((&**name, rule)),
        _ => None,
    });
    each.collect()
}

fn digest(rule: &Value) -> Digest {
    Sha256::digest(json::write(rule)).first_chunk().copied().unwrap_or_default()
}

fn digests(rules: &[Rule<'_>]) -> Vec<(Box<str>, Digest)> {
    rules.iter().map(|&(name, rule)| (name.into(), digest(rule))).collect()
}

fn values(rules: &[Rule<'_>]) -> Vec<Value> {
    rules.iter().map(|&(_, rule)| rule.clone()).collect()
}

/// Merges three lists by the names of their rules.
fn merge(seen: &[(Box<str>, Digest)], wanted: &[Rule<'_>], present: &[Rule<'_>]) -> Repeated {
    let before: BTreeMap<&str, Digest> = seen.iter().map(|(name, it)| (&**name, *it)).collect();
    let own: BTreeMap<&str, &Value> = wanted.iter().copied().collect();
    let others: BTreeMap<&str, &Value> = present.iter().copied().collect();
    let (mut kept, mut replaces) = (BTreeMap::new(), false);
    for name in own.keys().chain(others.keys()).copied() {
        let (mine, theirs) = (own.get(name).copied(), others.get(name).copied());
        let is_edited = |rule: Option<&Value>| rule.map(digest).as_ref() != before.get(name);
        replaces |= is_edited(mine) && is_edited(theirs) && mine != theirs;
        kept.extend(if is_edited(mine) { mine } else { theirs }.map(|rule| (name, rule)));
    }
    let is_shared = |name: &&str| {
        before.contains_key(name) && own.contains_key(name) && others.contains_key(name)
    };
    let was: Vec<&str> = seen.iter().map(|(name, _)| &**name).filter(is_shared).collect();
    let mine: Vec<&str> = wanted.iter().map(|rule| rule.0).filter(is_shared).collect();
    let theirs: Vec<&str> = present.iter().map(|rule| rule.0).filter(is_shared).collect();
    replaces |= mine != was && theirs != was && mine != theirs;
    // The side that has moved rules decides the order.
    let (first, second) = if mine == was { (present, wanted) } else { (wanted, present) };
    let merged = |rule: &Rule<'_>| kept.get_key_value(rule.0).map(|(name, it)| (*name, *it));
    let rules = first.iter().filter_map(merged).collect();
    let second: Vec<Rule<'_>> = second.iter().filter_map(merged).collect();
    Repeated { rules: values(&with_missing(rules, &second)), replaces }
}

/// Adds the rules that only `other` has, each before the rule that follows it there.
fn with_missing<'v>(mut rules: Vec<Rule<'v>>, other: &[Rule<'v>]) -> Vec<Rule<'v>> {
    let known: BTreeSet<&str> = other.iter().map(|rule| rule.0).collect();
    let has_condition = |rule: &Rule<'_>| rule.1.step("if").is_some();
    let mut place = rules.len();
    for rule in other.iter().rev() {
        if let Some(found) = rules.iter().position(|held| held.0 == rule.0) {
            place = found;
            continue;
        }
        // A rule for some users must not be hidden by one for everybody that its author has not seen.
        if has_condition(rule) {
            let earlier = rules.iter().take(place).rev();
            place -= earlier.take_while(|it| !known.contains(it.0) && !has_condition(it)).count();
        }
        rules.insert(place, *rule);
    }
    rules
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;
    use crate::change::WaitingChange;
    use crate::name::ChangeId;
    use crate::paths::layer_of_path;
    use crate::row::RowState as _;

    /// Each word is a rule, whose name is its first letter. Those with `?` have a condition.
    fn list(words: &str) -> Value {
        let rule = |word: &str| {
            let field = if word.contains('?') { "if" } else { "serve" };
            let name = word.chars().next().unwrap();
            json::read(format!(r#"{{"name":"{name}","{field}":"{word}"}}"#).as_bytes()).unwrap()
        };
        Value::List(words.split_whitespace().map(rule).collect())
    }

    #[test]
    fn only_edits_of_the_same_rule_replace_each_other() {
        for (seen, wanted, present, result, replaces) in [
            ("", "r", "b?", "b? r", false),
            ("", "b?", "r", "b? r", false),
            ("a?", "a? c?", "a? b?", "a? b? c?", false),
            ("a r", "a b r", "a r2", "a b r2", false),
            ("a r", "a r2", "r", "r2", false),
            ("a", "", "a b", "b", false),
            ("a b", "b a", "a2 b c", "b a2 c", false),
            ("r", "r2", "a r2", "a r2", false),
            ("r", "r2", "a r3", "a r2", true),
            ("r", "r2", "", "r2", true),
            ("r", "", "a r2", "a", true),
            ("a b c", "b a c", "a c b", "b a c", true),
        ] {
            let lists = [seen, wanted, present].map(list);
            let [before, own, others] = lists.each_ref().map(|it| named(Some(it)).unwrap());
            let merged = merge(&digests(&before), &own, &others);
            let found = (Value::List(merged.rules), merged.replaces);
            assert_eq!(found, (list(result), replaces), "{seen} | {wanted} | {present}");
        }
    }

    /// Never change these bytes: waiting changes could no longer be read.
    #[test]
    fn frozen_bytes_of_an_intention() {
        let layer = layer_of_path("defaults/s/flags").unwrap();
        let seen = vec![("r".into(), *b"0123456789abcdef")];
        let waiting = WaitingChange {
            author: "a".into(),
            at_ms: 1,
            set: ChangeSet::new(ChangeId::new("c").unwrap(), vec![]),
            bases: vec![],
            approvals: vec![],
            remarks: vec![],
            seen: vec![],
            intentions: vec![RuleIntention { layer, flag: "f".into(), seen }],
        };
        let frozen =
            b"\x01a\x01\x07\x01c\0\0\0\0\0\0\0\0\0\x01\x0acs\0flags\0\0\x01f\x01\x01r0123456789abcdef";
        assert_eq!(waiting.encode(), &frozen[..]);
        assert_eq!(WaitingChange::decode(frozen), Ok(waiting));
    }
}
