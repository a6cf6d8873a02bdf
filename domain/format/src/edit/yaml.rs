//! Edits YAML at the places that `saphyr-parser` reports, so that reader and editor agree about every file.
//!
//! ```text
//!   routes:               a block: whole lines are added and removed
//!     users: /api/users   a scalar is replaced, and its anchor and comment stay
//!     hosts: [a, b]       in brackets, scalars are replaced; with other members or elements, the brackets are written again
//! ```
//!
//! An alias whose anchor disappears is replaced by its value. So is a `<<` that would bring back a removed member.

use std::collections::{HashMap, HashSet};
use std::ops::Range;
use std::sync::Arc;

use saphyr_parser::{Event, ScalarStyle, Span};

use super::{Action, Child, Splices, align, with_last_break};
use crate::lenient_yaml::StrictText;
use crate::value::{Object, Value};
use crate::yaml::{write, write_flow};

pub(super) fn patch(text: String, old: &Value, new: &Value) -> Option<String> {
    let text = with_last_break(text);
    let strict = StrictText::of(&text);
    let events: Vec<_> = strict.events().collect::<Result<_, _>>().ok()?;
    let events = events.into_iter().filter(|(event, _)| {
        !matches!(event, Event::StreamStart | Event::DocumentStart(_) | Event::Nothing)
    });
    let offsets = text.char_indices().map(|(at, _)| at).chain([text.len()]).collect();
    let mut scanner = Scanner { text: &text, offsets, events: events.peekable(), anchors: vec![] };
    let Some(mut root) = scanner.node(0).filter(|root| !root.place.is_empty()) else {
        // The file has only comments.
        return Some(format!("{text}{}", write(new)));
    };
    let edit = |root: &Node| {
        let mut splices = Splices { text: &text, all: vec![] };
        if !splices.edit_inside(root, old, new, false) {
            let written = if *new == Value::empty() { String::new() } else { write(new) };
            splices.all.push((root.place.clone(), written.trim_end().to_owned()));
        }
        splices
    };
    let splices = edit(&root);
    let is_replaced = |at: &usize| splices.all.iter().any(|(place, _)| place.contains(at));
    let lost = scanner.anchors.iter().filter(|(_, at)| is_replaced(at)).map(|(anchor, _)| *anchor);
    root.mark_aliases_of(&lost.collect());
    if root.has_lost_anchor { edit(&root) } else { splices }.apply()
}

/// A value in the text.
struct Node {
    /// Without its anchor.
    place: Range<usize>,
    style: Style,
    entries: Vec<Entry>,
    /// The anchor, if this is an alias.
    alias_of: Option<usize>,
    /// Whether it is or contains an alias whose anchor the edit removes.
    has_lost_anchor: bool,
}

impl Node {
    fn mark_aliases_of(&mut self, lost: &HashSet<usize>) {
        self.has_lost_anchor = self.alias_of.is_some_and(|anchor| lost.contains(&anchor));
        for entry in &mut self.entries {
            entry.node.mark_aliases_of(lost);
            self.has_lost_anchor |= entry.node.has_lost_anchor;
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Style {
    /// A mapping or list with an entry on each line.
    Block,
    /// A mapping or list in braces or brackets.
    Flow,
    /// A scalar or alias that another one can replace at its place.
    Scalar,
    /// A scalar that is empty, or a block of text. Its place begins behind the colon or dash.
    Other,
}

/// A member or an element.
struct Entry {
    name: Option<String>,
    /// From its name or dash to behind its colon or dash.
    head: Range<usize>,
    node: Node,
}

/// Builds nodes from the events of a text that the reader has accepted, which limits their depth.
struct Scanner<'t, E: Iterator> {
    text: &'t str,
    /// The byte of each character.
    offsets: Vec<usize>,
    events: std::iter::Peekable<E>,
    /// The anchors so far, each with its byte.
    anchors: Vec<(usize, usize)>,
}

impl<'t, E: Iterator<Item = (Event<'t>, Span)>> Scanner<'t, E> {
    fn place(&self, span: Span) -> Option<Range<usize>> {
        Some(*self.offsets.get(span.start.index())?..*self.offsets.get(span.end.index())?)
    }

    /// Reads the value that follows a byte.
    fn node(&mut self, after: usize) -> Option<Node> {
        let (event, span) = self.events.next()?;
        let Range { start, end } = self.place(span)?;
        if let Event::MappingStart(anchor @ 1.., _)
        | Event::SequenceStart(anchor @ 1.., _)
        | Event::Scalar(_, _, anchor @ 1.., _) = event
        {
            let mut words = words(self.text, after..end);
            self.anchors.extend(words.find_map(|(at, word)| Some((anchor, at + word.find('&')?))));
        }
        let alias_of = if let Event::Alias(anchor) = event { Some(anchor) } else { None };
        let (place, is_replaceable) = match event {
            Event::MappingStart(..) => return self.collection(true, after, end),
            Event::SequenceStart(..) => return self.collection(false, after, end),
            Event::Alias(_) => (start..end, true),
            Event::Scalar(text, ScalarStyle::Plain, anchor, tag) if text.is_empty() => {
                (after..if anchor == 0 && tag.is_none() { after } else { end }, false)
            }
            Event::Scalar(_, ScalarStyle::Literal | ScalarStyle::Folded, ..) => {
                (after..self.text.get(..end)?.trim_end().len(), false)
            }
            Event::Scalar(_, style, _, tag) => {
                // The span includes anchor and tag, and the comment behind a quoted text.
                let mut words = words(self.text, start..end);
                let (own, _) = words.find(|(_, word)| !word.starts_with(['&', '!']))?;
                let end = match style {
                    ScalarStyle::Plain => end,
                    _ => own + quoted_length(self.text.get(own..)?)?,
                };
                (if tag.is_some() { start..end } else { own..end }, true)
            }
            _ => return None,
        };
        let style = if is_replaceable { Style::Scalar } else { Style::Other };
        Some(Node { place, style, entries: vec![], alias_of, has_lost_anchor: false })
    }

    /// Reads the entries of a mapping or list. Its first event ends at `opening_end`, behind its bracket if it has one.
    fn collection(&mut self, has_names: bool, after: usize, opening_end: usize) -> Option<Node> {
        let bracket = self.opening_bracket(after, opening_end);
        let (mut entries, mut end) = (Vec::<Entry>::new(), after);
        loop {
            let (event, span) = self.events.peek()?;
            let (span, name) = match event {
                Event::MappingEnd | Event::SequenceEnd => break,
                Event::Scalar(name, ..) if has_names => (*span, Some(name.to_string())),
                _ => (*span, None),
            };
            let head = if has_names {
                let name = self.node(end)?.place;
                name.start..name.end + self.text.get(name.end..)?.find(':')? + 1
            } else if bracket.is_some() {
                let start = self.place(span)?.start;
                start..start
            } else {
                let dash = words(self.text, end..self.text.len()).find(|(_, word)| *word == "-")?.0;
                dash..dash + 1
            };
            let node = self.node(head.end)?;
            end = node.place.end;
            entries.push(Entry { name, head, node });
        }
        let (_, closing) = self.events.next()?;
        let (place, style) = match bracket {
            Some(start) => (start..self.place(closing)?.start + 1, Style::Flow),
            None => (entries.first()?.head.start..end, Style::Block),
        };
        Some(Node { place, style, entries, alias_of: None, has_lost_anchor: false })
    }

    /// The bracket or brace with which a collection begins, behind its anchor and its tag.
    fn opening_bracket(&self, after: usize, before: usize) -> Option<usize> {
        let is_prefix = |word: &str| word.starts_with(['&', '!', '%']) || word == "---";
        let (at, word) = words(self.text, after..before).find(|(_, word)| !is_prefix(word))?;
        word.starts_with(['[', '{']).then_some(at)
    }
}

/// The words in a part of a text, with their places and without comments.
fn words(text: &str, part: Range<usize>) -> impl Iterator<Item = (usize, &str)> {
    let Range { start: mut at, end } = part;
    std::iter::from_fn(move || {
        loop {
            let rest = text.get(at..end)?.trim_ascii_start();
            let (start, is_comment) = (end - rest.len(), rest.starts_with('#'));
            let ends = |c: char| if is_comment { c == '\n' } else { c.is_ascii_whitespace() };
            let word = rest.split(ends).next().filter(|word| !word.is_empty())?;
            at = start + word.len();
            if !is_comment {
                return Some((start, word));
            }
        }
    })
}

/// The length of the text in quotes with which a text begins.
fn quoted_length(text: &str) -> Option<usize> {
    let mut bytes = text.bytes().enumerate().peekable();
    let (_, quote) = bytes.next()?;
    while let Some((at, byte)) = bytes.next() {
        let is_doubled = byte == b'\'' && bytes.peek().is_some_and(|(_, next)| *next == b'\'');
        if (quote == b'"' && byte == b'\\') || (quote == b'\'' && is_doubled) {
            bytes.next();
        } else if byte == quote {
            return Some(at + 1);
        }
    }
    None
}

impl Splices<'_> {
    /// Edits the members or elements of a node. Returns false if the node must be replaced instead.
    fn edit_inside(&mut self, node: &Node, old: &Value, new: &Value, in_flow: bool) -> bool {
        if old.is_identical(new) && !node.has_lost_anchor {
            return true;
        }
        let (Some(actions), Some(first)) = (align(old, new), node.entries.first()) else {
            return false;
        };
        let named = node.entries.iter().filter_map(|entry| Some((entry.name.as_deref()?, entry)));
        let named: HashMap<&str, &Entry> = named.collect();
        // Members from `<<` have no entry.
        let entry_of = |name: Option<&Arc<str>>, index: usize| match name {
            Some(name) => named.get(&**name).copied(),
            None => node.entries.get(index),
        };
        let in_flow = in_flow || node.style == Style::Flow;
        let start = self.line_start(first.head.start);
        let column = first.head.start - start;
        // The first entry can share its line with the dash of an outer list.
        let has_own_line =
            self.text.get(start..first.head.start).is_some_and(|it| it.trim().is_empty());
        let keeps = |action: &Action<'_>| matches!(action, Action::Keep { .. });
        let removes_merged = |action: &Action<'_>| matches!(action, Action::Remove { index, name } if entry_of(*name, *index).is_none());
        let merge = named.get("<<").copied();
        let dissolved =
            merge.filter(|it| it.node.has_lost_anchor || actions.iter().any(removes_merged));
        let is_editable = if in_flow {
            actions.iter().all(keeps) && merge.is_none()
        } else {
            actions.iter().any(|action| !matches!(action, Action::Remove { .. }))
                && (has_own_line || actions.first().is_some_and(keeps) && dissolved.is_none())
        };
        if !is_editable {
            return false;
        }
        if let Some(entry) = dissolved {
            self.remove_lines(&(entry.head.start..entry.node.place.end));
        }
        let mut at = if has_own_line { start } else { self.next_line(first.node.place.end) };
        for action in actions {
            match action {
                Action::Insert(new) => self.all.push((at..at, lines(new, column))),
                Action::Remove { index, name } => {
                    if let Some(entry) = entry_of(name, index) {
                        self.remove_lines(&(entry.head.start..entry.node.place.end));
                    }
                }
                Action::Keep { index, old, new } => match entry_of(new.0, index) {
                    Some(entry) => {
                        self.edit_entry(entry, old, new.1, column, in_flow);
                        // A long line in brackets must not be searched for each of its values.
                        if !in_flow {
                            at = at.max(self.next_line(entry.node.place.end));
                        }
                    }
                    None if dissolved.is_some() => self.all.push((at..at, lines(new, column))),
                    None => {
                        at = at.max(merge.map_or(at, |it| self.next_line(it.node.place.end)));
                        if !old.is_identical(new.1) {
                            self.all.push((at..at, lines(new, column)));
                        }
                    }
                },
            }
        }
        true
    }

    fn edit_entry(
        &mut self,
        entry: &Entry,
        old: &Value,
        new: &Value,
        column: usize,
        in_flow: bool,
    ) {
        let node = &entry.node;
        if self.edit_inside(node, old, new, in_flow) {
            return;
        }
        let has_lines = match new {
            Value::List(list) => !list.is_empty(),
            other => !other.is_leaf(),
        };
        let was_empty = node.entries.is_empty();
        let is_block = has_lines && !in_flow && (node.style != Style::Flow || was_empty);
        let behind_head = entry.head.end..node.place.end;
        let splice = if is_block {
            let block = indented(&write(new), column + 2);
            let block = block.trim_end();
            match entry.name {
                Some(_) => (behind_head, format!("\n{block}")),
                None => (behind_head, format!(" {}", block.trim_start())),
            }
        } else if matches!(node.style, Style::Scalar | Style::Flow) {
            (node.place.clone(), write_flow(new))
        } else {
            (behind_head, format!(" {}", write_flow(new)))
        };
        self.all.push(splice);
    }
}

/// The lines of a new member or element.
fn lines((name, value): Child<'_>, column: usize) -> String {
    let alone = match name {
        Some(name) => Value::Object(Object::from_sorted(vec![(Arc::clone(name), value.clone())])),
        None => Value::List(vec![value.clone()]),
    };
    indented(&write(&alone), column)
}

fn indented(text: &str, column: usize) -> String {
    let blanks = " ".repeat(column);
    text.split_inclusive('\n').flat_map(|line| [blanks.as_str(), line]).collect()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use crate::pointer::Pointer;
    use crate::{Format, edit, yaml};

    #[test]
    fn a_removal_keeps_the_rest_of_the_file() {
        let merged = "# top\na: &a\n  x: 1\n  z: 2\nb:\n  <<: *a\n  w: 3 # own\n";
        for (text, removed, expected) in [
            (merged, "/b/x", "# top\na: &a\n  x: 1\n  z: 2\nb:\n  z: 2\n  w: 3 # own\n"),
            (merged, "/a", "# top\nb:\n  x: 1\n  z: 2\n  w: 3 # own\n"),
            ("a:\n  x: &x 1\nb: [*x] # list\n", "/a", "b: [1] # list\n"),
            ("a: [\n\"ä\", -,\n] # list\nb: 1\nc: 2\n", "/b", "a: [\n\"ä\", -,\n] # list\nc: 2\n"),
        ] {
            let old = yaml::read(text.as_bytes()).unwrap();
            let mut new = old.clone();
            new.remove_at(&Pointer::parse(removed).unwrap());
            let found = edit::patch(Format::Yaml, text, &old, &new).map(|(text, _)| text);
            assert_eq!(found.as_deref(), Some(expected), "{removed} in {text}");
        }
    }
}
