//! Editing a file in place, so that it gets other values and keeps its comments and notation.
//!
//! ```text
//!   text --parse--> old value --align with the new one--> edits of the text --parse--> must be the new value
//! ```
//!
//! An editor need not handle every file: its result only counts if the parser of the format reads the wanted value from it. The
//! edit of a YAML anchor also changes its aliases, which the next round replaces.

mod flat;
mod json;
mod toml;
mod yaml;

use std::ops::Range;
use std::sync::Arc;

use super::{Format, dotenv};
use crate::value::{Object, Value};

/// The maximum number of times that a text is edited. Each level of YAML anchors that merge other anchors takes up to two.
const ROUNDS_MAX: usize = 8;
/// The maximum number of values that are replaced, added or removed. Each edit of a syntax tree can take linear time.
const EDITS_MAX: usize = 1_000;

/// Edits a text that has the value `old`. Returns the new text and its value, which equals `new`.
pub fn patch(format: Format, text: &str, old: &Value, new: &Value) -> Option<(String, Value)> {
    let has_crlf = text.contains("\r\n") && format != Format::Text;
    let mut text = if has_crlf { text.replace("\r\n", "\n") } else { text.to_owned() };
    let mut found = old.clone();
    for _ in 0..ROUNDS_MAX {
        if count_edits(&found, new) > EDITS_MAX {
            return None;
        }
        text = match format {
            Format::Json => json::patch(&text, &found, new),
            Format::Yaml => yaml::patch(text, &found, new),
            Format::Toml => toml::patch(&text, &found, new),
            Format::Properties | Format::Env => flat::patch(format, text, &found, new),
            Format::Text => write(format, new),
        }?;
        let result = if has_crlf { text.replace('\n', "\r\n") } else { text.clone() };
        found = format.read(result.as_bytes()).ok()?;
        if is_wanted(format, &found, new) {
            return Some((result, found));
        }
    }
    None
}

/// As [`patch`], with a new text. `None` if the format cannot express the value.
pub fn render(format: Format, new: &Value) -> Option<(String, Value)> {
    let text = write(format, new)?;
    let found = format.read(text.as_bytes()).ok()?;
    is_wanted(format, &found, new).then_some((text, found))
}

fn write(format: Format, value: &Value) -> Option<String> {
    match format {
        Format::Env => dotenv::write_members(value),
        _ => format.write(value).ok(),
    }
}

fn is_wanted(format: Format, found: &Value, wanted: &Value) -> bool {
    match format {
        Format::Toml => found == wanted && toml::has_order_of(found, wanted),
        _ => found.is_identical(wanted),
    }
}

/// A member with its name, or an element.
type Child<'v> = (Option<&'v Arc<str>>, &'v Value);

/// What happens to a member or element. An index is the position in the old object or list.
#[derive(Clone, Copy)]
enum Action<'v> {
    /// It stays in its place, and may get another value.
    Keep {
        index: usize,
        old: &'v Value,
        new: Child<'v>,
    },
    Remove {
        index: usize,
        name: Option<&'v Arc<str>>,
    },
    Insert(Child<'v>),
}

/// The actions that turn one object or list into another, from its beginning to its end. `None` for other values.
fn align<'v>(old: &'v Value, new: &'v Value) -> Option<Vec<Action<'v>>> {
    match (old, new) {
        (Value::Object(old), Value::Object(new)) => Some(align_members(old, new)),
        (Value::List(old), Value::List(new)) => Some(align_elements(old, new)),
        _ => None,
    }
}

/// A member that has moved is removed and inserted.
fn align_members<'v>(old: &'v Object, new: &'v Object) -> Vec<Action<'v>> {
    let mut rest = old.in_order().enumerate();
    let (mut actions, mut last) = (vec![], None);
    for (name, value) in new.in_order() {
        let (rank, new) = (old.rank(name), (Some(name), value));
        if rank.is_none() || rank < last {
            actions.push(Action::Insert(new));
            continue;
        }
        last = rank;
        for (index, (other, old)) in rest.by_ref() {
            if other == name {
                actions.push(Action::Keep { index, old, new });
                break;
            }
            actions.push(Action::Remove { index, name: Some(other) });
        }
    }
    actions.extend(rest.map(|(index, (name, _))| Action::Remove { index, name: Some(name) }));
    actions
}

/// Elements are added or removed at one place: behind the equal beginning if that suffices, otherwise before the equal end.
fn align_elements<'v>(old: &'v [Value], new: &'v [Value]) -> Vec<Action<'v>> {
    let shared = old.len().min(new.len());
    let head = old.iter().zip(new).take_while(|(a, b)| a == b).count();
    let ends = old.iter().rev().zip(new.iter().rev());
    let tail = ends.take_while(|(a, b)| a == b).count().min(shared - head);
    let place = shared - tail;
    let keep = |((index, old), new): ((usize, &'v Value), &'v Value)| Action::Keep {
        index,
        old,
        new: (None, new),
    };
    let mut actions: Vec<_> = old.iter().enumerate().zip(new).take(place).map(keep).collect();
    actions.extend((place..old.len() - tail).map(|index| Action::Remove { index, name: None }));
    let added = new.iter().take(new.len() - tail).skip(place);
    actions.extend(added.map(|value| Action::Insert((None, value))));
    let end = old.iter().enumerate().skip(old.len() - tail);
    actions.extend(end.zip(new.iter().skip(new.len() - tail)).map(keep));
    actions
}

fn count_edits(old: &Value, new: &Value) -> usize {
    let Some(actions) = align(old, new) else {
        return usize::from(old != new);
    };
    let each = actions.into_iter().map(|action| match action {
        Action::Keep { old, new, .. } => count_edits(old, new.1),
        Action::Remove { .. } | Action::Insert(_) => 1,
    });
    each.sum()
}

/// Replacements in a text that ends with a line break.
struct Splices<'t> {
    text: &'t str,
    all: Vec<(Range<usize>, String)>,
}

impl Splices<'_> {
    fn line_start(&self, at: usize) -> usize {
        self.text.get(..at).and_then(|before| before.rfind('\n')).map_or(0, |end| end + 1)
    }

    fn next_line(&self, at: usize) -> usize {
        let rest = self.text.get(at..).and_then(|rest| rest.find('\n'));
        rest.map_or(self.text.len(), |length| at + length + 1)
    }

    fn remove_lines(&mut self, place: &Range<usize>) {
        let lines = self.line_start(place.start)..self.next_line(place.end);
        self.all.push((lines, String::new()));
    }

    /// The new text; `None` if replacements overlap. Insertions at one place keep their order.
    fn apply(mut self) -> Option<String> {
        self.all.sort_by_key(|(place, _)| (place.start, place.end));
        let (mut result, mut at) = (String::with_capacity(self.text.len()), 0);
        for (place, text) in &self.all {
            result.push_str(self.text.get(at..place.start)?);
            result.push_str(text);
            at = place.end;
        }
        Some(result + self.text.get(at..)?)
    }
}

fn with_last_break(mut text: String) -> String {
    if !text.is_empty() && !text.ends_with('\n') {
        text.push('\n');
    }
    text
}
