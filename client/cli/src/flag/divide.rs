//! Dividing imported definitions among layers.
//!
//! ```text
//!   definitions --ordered by their references--> defaults | profile/a | profile/b ..    one change for each layer
//! ```
//!
//! The content of a layer has a limit, and so has a change. A definition never comes before one that it refers to, so that the
//! definitions are valid after each change.

use std::collections::BTreeSet;

use meridian_client::config::api;
use meridian_domain::flags::Definitions;
use meridian_domain::flags::definition::Reference;

use serde_json::{Value, json};

use super::edit::apply;

/// The kind of a definition, such as `flags`, its name and its content.
pub(super) type Named<'d> = (&'static str, &'d str, Value);

/// A layer with the definitions that it gets.
pub(super) struct Part {
    pub layer: api::ConfigLayer,
    /// The revision of the layer before the change.
    pub revision: i64,
    pub content: Value,
    /// The size of the content.
    bytes: usize,
    bytes_max: usize,
    /// The number of new and replaced definitions.
    pub added: usize,
}

impl Part {
    /// `body` is the present content as JSON.
    pub fn new(layer: api::ConfigLayer, body: &[u8], revision: i64, bytes_max: usize) -> Self {
        let content: Value = serde_json::from_slice(body).unwrap_or_default();
        // The names of the kinds of definitions may be missing.
        let names = json!({"flags": {}, "groups": {}, "metadata": {}, "segments": {}});
        Self {
            layer,
            revision,
            bytes: content.to_string().len() + names.to_string().len(),
            content,
            added: 0,
            bytes_max,
        }
    }

    /// The definition that this layer has.
    pub fn get(&self, kind: &str, name: &str) -> Option<&Value> {
        self.content.get(kind)?.get(name)
    }

    /// Adds or replaces a definition. Returns false if there is no room for it.
    fn add(&mut self, kind: &str, name: &str, definition: &Value) -> bool {
        // With a colon and a comma.
        let size = |value: &Value| json!(name).to_string().len() + value.to_string().len() + 2;
        let held = self.get(kind, name);
        if held == Some(definition) {
            return true;
        }
        let bytes = (self.bytes + size(definition)).saturating_sub(held.map_or(0, size));
        if bytes > self.bytes_max {
            return false;
        }
        let path = [kind.to_owned(), name.to_owned()];
        apply(&mut self.content, &path, definition.clone());
        self.bytes = bytes;
        self.added += 1;
        true
    }
}

/// Replaces definitions in the layers that have them, and adds the others to the first layer, or
/// with `may_spread` to the first ones that have room. Returns the size of those for which there is
/// none, in bytes.
pub(super) fn divide(definitions: &[Named<'_>], parts: &mut [Part], may_spread: bool) -> usize {
    let end = if may_spread { parts.len() } else { 1 };
    let (mut next, mut left) = (0, 0);
    for (kind, name, definition) in definitions {
        let has_room = if let Some(part) = parts.iter_mut().find(|it| it.get(kind, name).is_some())
        {
            part.add(kind, name, definition)
        } else {
            // Layers with less room are not tried again: the definition could refer to one in a
            // later layer.
            while next < end
                && parts.get_mut(next).is_some_and(|it| !it.add(kind, name, definition))
            {
                next += 1;
            }
            next < end
        };
        if !has_room {
            left += definition.to_string().len();
        }
    }
    left
}

/// The metadata and all definitions, each after those that it refers to.
pub(super) fn ordered(definitions: &Definitions) -> Vec<Named<'_>> {
    let metadata = definitions.metadata.iter();
    let metadata = metadata.map(|(name, value)| ("metadata", name.as_str(), json!(value)));
    let others = by_references(definitions).into_iter().map(|reference| match reference {
        Reference::Group(name) => ("groups", name, json!(definitions.groups.get(name))),
        Reference::Segment(name) => ("segments", name, json!(definitions.segments.get(name))),
        Reference::Flag(name) => ("flags", name, json!(definitions.flags.get(name))),
    });
    metadata.chain(others).collect()
}

fn by_references(definitions: &Definitions) -> Vec<Reference<'_>> {
    let groups = definitions.groups.keys();
    let groups = groups.map(|name| (Reference::Group(name), vec![]));
    let segments = definitions.segments.iter();
    let segments = segments.map(|(name, segment)| (Reference::Segment(name), segment.references()));
    let flags = definitions.flags.iter();
    let flags = flags.map(|(name, flag)| (Reference::Flag(name), flag.references()));
    let mut waiting: Vec<_> = groups.chain(segments).chain(flags).collect();
    let mut missing: BTreeSet<_> = waiting.iter().map(|(element, _)| *element).collect();
    let mut order = vec![];
    loop {
        let before = order.len();
        waiting.retain(|(element, references)| {
            let waits = references.iter().any(|needed| missing.contains(needed));
            if !waits {
                missing.remove(element);
                order.push(*element);
            }
            waits
        });
        if order.len() == before {
            // Those that refer to each other in a circle are rejected later, with the reason.
            order.extend(waiting.into_iter().map(|(element, _)| element));
            return order;
        }
    }
}

#[cfg(test)]
mod tests {
    use meridian_domain::flags::FlagSet;
    use meridian_domain::limits::CONFIG_CONTENT_BYTES_MAX;

    use super::*;

    /// Each flag requires the next one, and the last one uses a segment.
    fn chain(length: usize) -> Definitions {
        let flags = (0..length).map(|n| {
            let mut flag = json!({"variants": {"on": "x".repeat(40_000)}, "default": "on"});
            if n + 1 == length {
                flag["rules"] = json!([{"name": "r", "if": {"segment": "a"}, "serve": "on"}]);
            } else {
                let next = format!("flag-{:02}", n + 1);
                flag["requires"] = json!([{"flag": next, "variants": ["on"]}]);
            }
            (format!("flag-{n:02}"), flag)
        });
        let definitions = json!({
            "flags": flags.collect::<serde_json::Map<_, _>>(),
            "segments": {"a": {"if": {"segment": "b"}}, "b": {"if": {"group": "g", "slot": "s"}}},
            "groups": {"g": {"slots": [["s", 1]]}},
        });
        serde_json::from_value(definitions).unwrap()
    }

    fn parts(count: usize) -> Vec<Part> {
        let part = |_| Part::new(api::ConfigLayer::default(), b"{}", 0, CONFIG_CONTENT_BYTES_MAX);
        (0..count).map(part).collect()
    }

    #[test]
    fn definitions_are_valid_after_each_change() {
        let definitions = chain(15);
        let mut parts = parts(4);
        assert_eq!(divide(&ordered(&definitions), &mut parts, true), 0);
        let added: Vec<usize> = parts.iter().map(|part| part.added).collect();
        assert_eq!(added, [9, 6, 3, 0]);
        let mut applied = Definitions::default();
        for part in parts {
            assert!(part.content.to_string().len() <= CONFIG_CONTENT_BYTES_MAX);
            let part: Definitions = serde_json::from_value(part.content).unwrap();
            applied.flags.extend(part.flags);
            applied.segments.extend(part.segments);
            applied.groups.extend(part.groups);
            FlagSet::compile(&applied).unwrap();
        }
        assert_eq!(applied, definitions);
    }

    #[test]
    fn definitions_without_room_are_counted() {
        let mut parts = parts(1);
        let left = divide(&ordered(&chain(10)), &mut parts, true);
        assert!((160_000..164_000).contains(&left), "{left}");
        // Replacing a definition needs no room.
        let only =
            Definitions { flags: chain(10).flags.split_off("flag-09"), ..Definitions::default() };
        assert_eq!(divide(&ordered(&only), &mut parts, true), 0);
    }
}
