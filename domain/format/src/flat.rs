//! Converts documents to Spring's flat properties and back.
//!
//! ```text
//!   {"a":{"b":1},"list":["x"],"m":{"[k.l]":2}}     a.b = 1     list[0] = x     m[k.l] = 2
//! ```
//!
//! The values of `{"a":{"b":1}}` and `{"a.b":1}` have the same name, so [`remove_overridden`] compares sources by name and not
//! by path.
//!
//! As in Spring's YAML parser, `null` and an empty list become an empty text, an empty object is omitted, and a
//! document that is not an object gets the name `document`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use meridian_core::limits::CONFIG_DEPTH_MAX;
use meridian_core::revision::Revision;

use crate::NameTree;
use crate::pointer::Pointer;
use crate::value::{Object, Value};

/// The name for the content of a document that is not an object.
pub const DOCUMENT: &str = "document";

/// A leaf of a document, with the revision that wrote it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartLeaf {
    pub pointer: Pointer,
    /// With resolved references.
    pub value: Value,
    /// The revision that wrote the value.
    pub revision: Revision,
}

/// A named value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    pub name: String,
    /// A text, number or boolean. `null` removes the name and all names below it from lower sources.
    pub value: Value,
    /// The revision that wrote the value; zero if it is not written yet.
    pub revision: Revision,
}

/// Flattens a leaf. It has several values if it is a list or a reference to an object.
pub fn flatten(leaf: &PartLeaf) -> Vec<Entry> {
    let name = name_of(&leaf.pointer);
    let is_named = !name.is_empty() || leaf.value.as_object().is_some();
    let name = if is_named { name } else { DOCUMENT.into() };
    if leaf.value == Value::Null {
        return vec![Entry { name, value: Value::Null, revision: leaf.revision }];
    }
    let mut found = vec![];
    walk(&leaf.value, name, leaf.revision, &mut found);
    found
}

/// The flat name of the value at a pointer.
pub fn name_of(pointer: &Pointer) -> String {
    let steps = pointer.steps().iter();
    steps.fold(String::new(), |name, step| joined(&name, step))
}

/// A flat name that two values of a document have, such as `a.b` beside `a: {b: ..}`.
pub fn ambiguous_name(document: &Value) -> Option<String> {
    let mut seen = std::collections::BTreeSet::new();
    let mut names = document.leaves().into_iter().map(|(pointer, _)| name_of(&pointer));
    names.find(|name| !seen.insert(name.clone()))
}

/// Flattens a whole document.
pub fn flatten_all(document: &Value) -> Vec<Entry> {
    let name = document.as_object().map_or(DOCUMENT, |_| "");
    flatten_below(name, document)
}

/// Flattens a value that has this name.
pub fn flatten_below(name: &str, value: &Value) -> Vec<Entry> {
    let mut found = vec![];
    walk(value, name.to_owned(), 0, &mut found);
    found
}

/// Appends a member to a name. Spring uses brackets for members with dots; an empty member means the object itself.
fn joined(name: &str, member: &str) -> String {
    let dot =
        if name.is_empty() || member.is_empty() || member.starts_with('[') { "" } else { "." };
    format!("{name}{dot}{member}")
}

fn walk(value: &Value, name: String, revision: Revision, found: &mut Vec<Entry>) {
    match value {
        Value::Object(members) => {
            for (member, value) in members.in_order() {
                walk(value, joined(&name, member), revision, found);
            }
        }
        Value::List(list) if !list.is_empty() => {
            for (index, value) in list.iter().enumerate() {
                walk(value, format!("{name}[{index}]"), revision, found);
            }
        }
        leaf => found.push(Entry {
            name,
            value: match leaf {
                Value::Null | Value::List(_) => Value::text(""),
                leaf => leaf.clone(),
            },
            revision,
        }),
    }
}

/// The name of the list if a name contains an index: `a.b` for `a.b[0].c`. Brackets without a number are a key of a
/// map.
pub fn list_of(name: &str) -> Option<&str> {
    let mut from = 0;
    while let Some((before, rest)) = name.get(from..)?.split_once('[') {
        let (inside, _) = rest.split_once(']')?;
        let at = from + before.len();
        if is_index(inside) {
            return name.get(..at);
        }
        from = at + inside.len() + 2;
    }
    None
}

fn is_index(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// The names that higher sources define.
#[derive(Default)]
struct DefinedNames {
    /// Names of values and of lists.
    names: BTreeSet<String>,
    /// Names that are removed with all names below them.
    removed: BTreeSet<String>,
}

impl DefinedNames {
    fn has(&self, name: &str) -> bool {
        let ends = name.match_indices(['.', '[']).map(|(at, _)| at);
        let mut above = ends.chain([name.len()]).filter_map(|end| name.get(..end));
        self.names.contains(list_of(name).unwrap_or(name))
            || above.any(|above| self.removed.contains(above))
    }

    fn add(&mut self, source: &[Entry]) {
        for entry in source {
            if entry.value == Value::Null {
                self.removed.insert(entry.name.clone());
            }
            let name = list_of(&entry.name).unwrap_or(&entry.name);
            self.names.insert(name.to_owned());
        }
    }
}

/// Keeps each name only in the highest source that has it. Lists are not merged: all elements come from one source.
/// `sources` are ordered from highest to lowest.
pub fn remove_overridden<'e>(sources: impl Iterator<Item = &'e mut Vec<Entry>>) {
    let mut decided = DefinedNames::default();
    for source in sources {
        source.retain(|entry| !decided.has(&entry.name));
        remove_repeated(source);
        decided.add(source);
    }
}

/// Keeps one value for each name of a layer, which may have both `a.b` and `a: {b: ..}`: the one that was written last,
/// so that `config set` has an effect. If one change wrote both, it is the last one in the document.
fn remove_repeated(source: &mut Vec<Entry>) {
    let mut newest: BTreeMap<&str, Revision> = BTreeMap::new();
    for entry in &*source {
        let name = list_of(&entry.name).unwrap_or(&entry.name);
        let revision = newest.entry(name).or_default();
        *revision = entry.revision.max(*revision);
    }
    let is_newest = source.iter().map(|entry| {
        let name = list_of(&entry.name).unwrap_or(&entry.name);
        newest.get(name) == Some(&entry.revision)
    });
    let mut is_newest = is_newest.collect::<Vec<bool>>().into_iter();
    source.retain(|_| is_newest.next().unwrap_or(true));
    let mut seen = BTreeSet::new();
    source.reverse();
    source.retain(|entry| seen.insert(entry.name.clone()));
    source.reverse();
}

/// Values by their names.
pub type Properties = BTreeMap<String, Value>;

/// Merges sources after [`remove_overridden`].
pub fn merge<'e>(sources: impl Iterator<Item = &'e [Entry]>) -> Properties {
    let all = sources.flatten().filter(|entry| entry.value != Value::Null);
    all.map(|entry| (entry.name.clone(), entry.value.clone())).collect()
}

/// A nested document under construction.
enum Tree {
    Leaf(Value),
    Members(BTreeMap<String, Tree>),
    Elements(BTreeMap<usize, Tree>),
}

/// Converts properties to a nested document. If a name has both a value and names below it, those stay flat:
/// `{"a":1,"a.b":2}`.
pub fn nest(properties: &Properties) -> Value {
    let mut tree = Tree::Members(BTreeMap::new());
    // Sorted, so that a name comes before the names below it.
    for (name, value) in properties {
        if !insert(&mut tree, &steps(name), value)
            && let Tree::Members(members) = &mut tree
        {
            members.insert(name.clone(), Tree::Leaf(value.clone()));
        }
    }
    finish(tree)
}

/// Converts properties to a document for storage. If a name has both a value and names below it, the value becomes a
/// member with an empty name, so that layers can be merged. The elements of a list with gaps keep their flat names. Other
/// conflicts are resolved like in [`nest`].
pub fn document(properties: &Properties) -> Value {
    let mut lists: BTreeMap<&str, Properties> = BTreeMap::new();
    for (name, value) in properties {
        if let Some(list) = list_of(name) {
            let elements = lists.entry(list).or_default();
            elements.insert(name.clone(), value.clone());
        }
    }
    lists.retain(|_, elements| nest_with_own_values(elements).is_none());
    let (flat, nested): (Properties, Properties) = properties
        .iter()
        .map(|(name, value)| (name.clone(), value.clone()))
        .partition(|(name, _)| list_of(name).is_some_and(|list| lists.contains_key(list)));
    let mut document = nest_with_own_values(&nested).unwrap_or_else(|| nest(&nested));
    if let Value::Object(members) = &mut document {
        for (name, value) in flat {
            members.set(&name, value);
        }
    }
    document
}

/// Orders the members of a document by the first of `names` that each has, or has below it. Others follow.
pub fn in_order_of<'n>(document: &Value, names: impl IntoIterator<Item = &'n str>) -> Value {
    let mut places = BTreeMap::new();
    for (place, name) in names.into_iter().enumerate() {
        places.entry(name).or_insert(place);
    }
    ordered(document, "", &places).0
}

/// A value in the order of `places`, and the first place of its names.
fn ordered(value: &Value, name: &str, places: &BTreeMap<&str, usize>) -> (Value, usize) {
    let own = places.get(name).copied().unwrap_or(usize::MAX);
    match value {
        Value::List(list) => {
            let each = list.iter().enumerate();
            let each = each.map(|(at, element)| ordered(element, &format!("{name}[{at}]"), places));
            let (list, below): (Vec<Value>, Vec<usize>) = each.unzip();
            (Value::List(list), below.into_iter().fold(own, usize::min))
        }
        Value::Object(object) => {
            let each = object.in_order().map(|(member, value)| {
                let (value, place) = ordered(value, &joined(name, member), places);
                ((Arc::clone(member), value), place)
            });
            let mut members: Vec<_> = each.collect();
            members.sort_by_key(|(_, place)| *place);
            let first = members.first().map_or(own, |(_, place)| own.min(*place));
            let members = members.into_iter().map(|(member, _)| member).collect();
            // Cannot fail, because the names are those of an object.
            (Value::Object(Object::from_members(members).unwrap_or_default()), first)
        }
        other => (other.clone(), own),
    }
}

/// Converts properties to a document. Returns none if names conflict or a list has gaps.
fn nest_with_own_values(properties: &Properties) -> Option<Value> {
    let mut names = NameTree::default();
    for (name, value) in properties {
        let steps = steps(name).into_iter().map(|step| match step {
            Step::Member(member) => crate::Step::Member(member.into()),
            Step::Element(index) => crate::Step::Element(index),
        });
        let steps: Vec<crate::Step> = steps.collect();
        names.insert(&steps, value.clone()).ok()?;
    }
    names.value().ok()
}

enum Step<'n> {
    Member(&'n str),
    Element(usize),
}

/// Fails if a name has more parts than a document has levels.
pub fn check_depth(name: &str) -> Result<(), String> {
    if steps(name).len() < CONFIG_DEPTH_MAX {
        return Ok(());
    }
    Err(format!("a name has too many parts: a document nests at most {CONFIG_DEPTH_MAX} deep"))
}

/// Splits a name such as `a.b[0].c`. Brackets without a number are a single member, including dots.
/// So is everything below the depth of a document, because trees are built by recursion.
fn steps(name: &str) -> Vec<Step<'_>> {
    let mut found = vec![];
    let mut rest = name;
    loop {
        if found.len() == CONFIG_DEPTH_MAX {
            found.push(Step::Member(rest));
            return found;
        }
        let bracket = rest.strip_prefix('[').and_then(|rest| rest.split_once(']'));
        let after = match bracket {
            Some((inside, after)) => {
                let member = rest.get(..inside.len() + 2).unwrap_or(rest);
                let index = inside.parse().ok().filter(|_| !found.is_empty());
                found.push(index.map_or(Step::Member(member), Step::Element));
                after
            }
            None => {
                let opens = rest.find('[').filter(|at| {
                    let rest = rest.get(*at..).unwrap_or_default();
                    *at > 0 && rest.contains(']')
                });
                let end = [rest.find('.'), opens].into_iter().flatten().min();
                let (member, after) = rest.split_at(end.unwrap_or(rest.len()));
                found.push(Step::Member(member));
                after
            }
        };
        rest = match after.strip_prefix('.') {
            Some(after) => after,
            None if after.is_empty() => return found,
            None => after,
        };
    }
}

/// Inserts a value into a tree. Returns false if the name conflicts with existing values.
fn insert(tree: &mut Tree, steps: &[Step<'_>], value: &Value) -> bool {
    let Some((step, rest)) = steps.split_first() else {
        return false;
    };
    let below = || match rest.first() {
        None => Tree::Leaf(value.clone()),
        Some(Step::Member(_)) => Tree::Members(BTreeMap::new()),
        Some(Step::Element(_)) => Tree::Elements(BTreeMap::new()),
    };
    match (tree, step) {
        (Tree::Members(members), Step::Member(name)) => {
            let is_new = !members.contains_key(*name);
            let below = members.entry((*name).to_owned()).or_insert_with(below);
            if rest.is_empty() {
                return is_new;
            }
            if !insert(below, rest, value) {
                let name = rest.iter().fold((*name).to_owned(), |name, step| match step {
                    Step::Member(member) => joined(&name, member),
                    Step::Element(index) => format!("{name}[{index}]"),
                });
                members.insert(name, Tree::Leaf(value.clone()));
            }
            true
        }
        (Tree::Elements(elements), Step::Element(index)) => {
            let is_new = !elements.contains_key(index);
            let below = elements.entry(*index).or_insert_with(below);
            if rest.is_empty() { is_new } else { insert(below, rest, value) }
        }
        _ => false,
    }
}

fn finish(tree: Tree) -> Value {
    match tree {
        Tree::Leaf(value) => value,
        Tree::Elements(elements) => Value::List(elements.into_values().map(finish).collect()),
        Tree::Members(members) => {
            let members = members.into_iter();
            let members = members.map(|(name, tree)| (Arc::from(name), finish(tree)));
            // Cannot fail, because the names of a map are unique.
            Value::Object(Object::from_members(members.collect()).unwrap_or_default())
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use crate::json;

    use super::*;

    fn entries(text: &str) -> Vec<Entry> {
        let value = json::read(text.as_bytes()).unwrap();
        let leaves = value.leaves().into_iter();
        let leaves =
            leaves.map(|(pointer, value)| PartLeaf { pointer, value: value.clone(), revision: 1 });
        leaves.flat_map(|leaf| flatten(&leaf)).collect()
    }

    fn shown(source: &[Entry]) -> String {
        let each = source.iter();
        let each = each.map(|entry| format!("{}={}", entry.name, json::write(&entry.value)));
        each.collect::<Vec<_>>().join(" ")
    }

    /// Two sources after [`remove_overridden`], the higher first.
    fn overruled(high: &str, low: &str) -> String {
        let mut sources = [entries(high), entries(low)];
        remove_overridden(sources.iter_mut());
        sources.map(|source| shown(&source)).join(" | ")
    }

    #[test]
    fn a_name_with_many_parts_does_not_overflow_the_stack() {
        let name = vec!["a"; 100_000].join(".");
        assert!(check_depth(&name).is_err() && check_depth("a.b[0]").is_ok());
        let properties = Properties::from([(name.clone(), Value::from(1))]);
        for nested in [document(&properties), nest(&properties)] {
            assert_eq!(flatten_all(&nested)[0].name, name);
        }
    }

    #[test]
    fn property_names_are_those_of_spring() {
        let text = r#"{"a":{"b":1.50},"e":{},"l":[],"list":["x",null,{"y":true}],"m":{"[k.l]":1}}"#;
        assert_eq!(
            shown(&entries(text)),
            r#"a.b=1.50 l="" list[0]="x" list[1]="" list[2].y=true m[k.l]=1"#
        );
        assert_eq!(shown(&entries("[1]")), "document[0]=1");
        assert_eq!(shown(&entries("\"text\"")), r#"document="text""#);
    }

    #[test]
    fn a_name_is_only_kept_in_the_highest_source() {
        for (high, low, left) in [
            (r#"{"a":{"b":1}}"#, r#"{"a.b":2,"c":3}"#, "a.b=1 | c=3"),
            (r#"{"a.b":1}"#, r#"{"a":{"b":2,"c":3}}"#, "a.b=1 | a.c=3"),
            (r#"{"a.b":1,"a":{"b":2}}"#, "{}", "a.b=1 | "),
            // Maps are merged, lists are not.
            (r#"{"m[k.l]":1}"#, r#"{"m":{"[k.l]":2,"[x.y]":3}}"#, "m[k.l]=1 | m[x.y]=3"),
            (r#"{"l":[1]}"#, r#"{"l[0]":2,"l[1]":3,"ll":[4]}"#, "l[0]=1 | ll[0]=4"),
            (r#"{"l[0]":1}"#, r#"{"l":[2,3]}"#, "l[0]=1 | "),
            (r#"{"l[0].a":1}"#, r#"{"l":[{"a":2,"b":3}]}"#, "l[0].a=1 | "),
            (r#"{"l":"x,y"}"#, r#"{"l[0]":"z"}"#, r#"l="x,y" | "#),
            (r#"{"a":{"b":null}}"#, r#"{"a.b":{"c":1},"a.bc":2}"#, "a.b=null | a.bc=2"),
        ] {
            assert_eq!(overruled(high, low), left, "{high} over {low}");
        }
    }

    fn nested(text: &str) -> String {
        let mut source = entries(text);
        remove_overridden([&mut source].into_iter());
        json::write(&nest(&merge([source.as_slice()].into_iter())))
    }

    #[test]
    fn elements_of_a_list_with_gaps_keep_their_names() {
        let properties = |text: &str| merge([entries(text).as_slice()].into_iter());
        let text = r#"{"a.b":1,"list[0]":1,"servers[1].port":90,"x.servers[0].ports[2]":5}"#;
        let expected = r#"{"a":{"b":1},"list":[1],"servers[1].port":90,"x.servers[0].ports[2]":5}"#;
        assert_eq!(json::write(&document(&properties(text))), expected);
    }

    #[test]
    fn the_newest_value_of_a_repeated_name_is_kept() {
        let written = |text: &str, revision| {
            let mut all = entries(text);
            for entry in &mut all {
                entry.revision = revision;
            }
            all
        };
        let mut source = written(r#"{"a":{"b":"new","list":["z"]}}"#, 2);
        source.extend(written(r#"{"a.b":"old","a.list":["x","y"],"c":1}"#, 1));
        remove_overridden([&mut source].into_iter());
        assert_eq!(shown(&source), r#"a.b="new" a.list[0]="z" c=1"#);
    }

    #[test]
    fn flat_names_can_be_nested_again() {
        for text in [
            r#"{"a":{"b":1},"list":[[1,2],{"y":true}]}"#,
            r#"{"m":{"[a.b]":{"c":1},"[d]":[2]}}"#,
            r#"{"[a.b]":1,"x[y":2}"#,
            // A value with names below it.
            r#"{"a":1,"a.b":2,"a.c.d":3,"x":{"y":1,"y[0]":2}}"#,
        ] {
            assert_eq!(nested(text), text);
        }
        assert_eq!(nested(r#"{"a.b":1,"a":{"c":2}}"#), r#"{"a":{"b":1,"c":2}}"#);
        assert_eq!(nested(r#"{"a":null,"b":1}"#), r#"{"b":1}"#);
    }
}
