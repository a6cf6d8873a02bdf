//! The line of a field in a file, for errors about documents that were parsed already.
//!
//! Parsed documents have no positions. The name is therefore searched for in the text: where it is the name of the field, another name
//! in its place moves the field. This is right in every format, whatever comments, texts and other objects contain.

use std::borrow::Cow;
use std::sync::Arc;

use super::Format;
use crate::pointer::Pointer;

/// The number of bytes that are parsed in total, so that a large file does not delay its error.
const PARSED_BYTES_MAX: usize = 16 * 1024 * 1024;
/// What is added to a name. No document contains it by chance.
const MARK: &str = "7f3kq9";

impl Format {
    /// The line of the field at a place, or of its nearest parent that is a field. It starts at 1. `None` if the place has none, for
    /// example in a file whose names are written with escapes.
    pub fn line_of(self, bytes: &[u8], place: &Pointer) -> Option<usize> {
        let text: Cow<'_, str> = self.decode(bytes).ok()?;
        let mut steps = place.steps();
        while let [above @ .., name] = steps {
            // The position of an element of a list is that of the list.
            let is_index = name.parse::<usize>().is_ok();
            if !is_index && let Some(line) = self.line_of_field(&text, above, name) {
                return Some(line);
            }
            steps = above;
        }
        None
    }

    fn line_of_field(self, text: &str, above: &[Arc<str>], name: &str) -> Option<usize> {
        let marked = format!("{name}{MARK}");
        let above = above.iter().fold(Pointer::root(), |place, step| place.child(step));
        let moved = above.child(&marked);
        let tries = PARSED_BYTES_MAX / text.len().max(1);
        let mut found = text.match_indices(name).take(tries).filter(|(at, _)| {
            let (before, after) = text.split_at(at + name.len());
            let changed = self.read(format!("{before}{MARK}{after}").as_bytes());
            changed.is_ok_and(|document| document.at(&moved).is_some())
        });
        let (at, _) = found.next()?;
        Some(text.get(..at)?.matches('\n').count() + 1)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn a_field_has_the_line_of_its_name_in_every_format() {
        for (format, text, place, line) in [
            (Format::Yaml, "# bake\nsteps: [bake]\nx:\n  bake: 1\nbake: 2\n", "/bake", 5),
            (Format::Yaml, "# bake\nsteps: [bake]\nx:\n  bake: 1\nbake: 2\n", "/x/bake", 4),
            (Format::Yaml, "steps:\n- a: 1\n- {b: 2,\n   a: 3}\n", "/steps/1/a", 4),
            (Format::Yaml, "bakery: 1\nbake: 2\n", "/bake", 2),
            (Format::Json, "{\"a\": \"b\",\n \"b\": {\n \"a\": 1}}", "/b/a", 3),
            (Format::Toml, "a = 1\n[b]\na = 2\n", "/b/a", 3),
            (Format::Properties, "# b.a\na=1\nb.a=2\n", "/b/a", 3),
            // The nearest parent.
            (Format::Yaml, "a: 1\nsteps:\n- 1\n- 2\n", "/steps/1", 2),
        ] {
            let place = Pointer::parse(place).unwrap();
            assert_eq!(format.line_of(text.as_bytes(), &place), Some(line), "{text}");
        }
    }

    #[test]
    fn a_place_without_a_field_has_no_line() {
        for (text, place) in [("a: 1", ""), ("a: 1", "/b"), ("{\"\\u0061\": 1}", "/a"), ("[", "/a")]
        {
            let place = Pointer::parse(place).unwrap();
            assert_eq!(Format::Yaml.line_of(text.as_bytes(), &place), None, "{text}");
        }
    }
}
