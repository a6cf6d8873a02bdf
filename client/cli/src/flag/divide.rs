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

/// A layer with the definitions that it gets.
pub(super) struct Part {
    pub layer: api::ConfigLayer,
    /// The revision of the layer before the change.
    pub revision: i64,
    pub content: Value,
    /// The size of the content.
    bytes: usize,
    bytes_max: usize,
    /// The number of new definitions.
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

    /// Adds or replaces a definition. Returns false if there is no room for it.
    fn add(&mut self, kind: &str, name: &str, definition: &Value) -> bool {
        // With a colon and a comma.
        let size = |value: &Value| json!(name).to_string().len() + value.to_string().len() + 2;
        let held = self.content.get(kind).and_then(|held| held.get(name));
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

/// Adds definitions to the first layers that have room. Returns the size of those for which there is none, in bytes.
pub(super) fn divide(definitions: &Definitions, parts: &mut [Part]) -> usize {
    let mut parts = parts.iter_mut().peekable();
    let mut left = 0;
    // Of the whole set, so that it belongs to the first layer.
    for (name, value) in &definitions.metadata {
        let value = json!(value);
        if parts.peek_mut().is_some_and(|part| !part.add("metadata", name, &value)) {
            left += value.to_string().len();
        }
    }
    for reference in ordered(definitions) {
        let (kind, name, definition) = match reference {
            Reference::Group(name) => ("groups", name, json!(definitions.groups.get(name))),
            Reference::Segment(name) => ("segments", name, json!(definitions.segments.get(name))),
            Reference::Flag(name) => ("flags", name, json!(definitions.flags.get(name))),
        };
        // Layers with less room are not tried again: the definition could refer to one in a later layer.
        while let Some(part) = parts.peek_mut()
            && !part.add(kind, name, &definition)
        {
            parts.next();
        }
        if parts.peek().is_none() {
            left += definition.to_string().len();
        }
    }
    left
}

/// All definitions, each after those that it refers to.
fn ordered(definitions: &Definitions) -> Vec<Reference<'_>> {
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
        assert_eq!(divide(&definitions, &mut parts), 0);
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
        let left = divide(&chain(10), &mut parts);
        assert!((160_000..164_000).contains(&left), "{left}");
        // Replacing a definition needs no room.
        let only =
            Definitions { flags: chain(10).flags.split_off("flag-09"), ..Definitions::default() };
        assert_eq!(divide(&only, &mut parts), 0);
    }
}
