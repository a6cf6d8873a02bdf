//! Edits properties and env files: one line for each name.

use std::collections::BTreeMap;

use super::{Splices, with_last_break, write};
use crate::value::Value;
use crate::{Assignment, Format, Step, dotenv, properties};

pub(super) fn patch(format: Format, text: String, old: &Value, new: &Value) -> Option<String> {
    let assignments = |text: &str| match format {
        Format::Env => dotenv::assignments(text),
        _ => properties::assignments(text),
    };
    // Values are compared as the writer spells them, because the file can spell them in other ways.
    let (old_text, new_text) = (write(format, old)?, write(format, new)?);
    let (old, new) = (assignments(&old_text)?, assignments(&new_text)?);
    let (old_values, new_values) = (values(&old_text, &old), values(&new_text, &new));
    let text = with_last_break(text);
    let written = assignments(&text)?;
    let mut splices = Splices { text: &text, all: vec![] };
    let mut ends: BTreeMap<&[Step], usize> = BTreeMap::new();
    for line in &written {
        let name = line.name.as_slice();
        ends.insert(name, splices.next_line(line.value.end));
        match new_values.get(name) {
            None => splices.remove_lines(&(line.begins..line.value.end)),
            Some(value) if old_values.get(name) == Some(value) => {}
            Some(value) => splices.all.push((line.value.clone(), (*value).to_owned())),
        }
    }
    // A new name follows its predecessor in the document.
    let mut at = written.first().map_or(text.len(), |first| splices.line_start(first.begins));
    for line in &new {
        match ends.get(line.name.as_slice()) {
            Some(end) => at = *end,
            None => {
                let added = new_text.get(line.begins..line.value.end)?;
                splices.all.push((at..at, format!("{added}\n")));
            }
        }
    }
    splices.apply()
}

fn values<'a>(text: &'a str, all: &'a [Assignment]) -> BTreeMap<&'a [Step], &'a str> {
    let each = all.iter().filter_map(|it| Some((it.name.as_slice(), text.get(it.value.clone())?)));
    each.collect()
}
