//! The comments of a file.
//!
//! Outside JSON they are found line by line, so that a text with ` #` in it counts as well. All callers can afford one too many: they
//! show a difference of the file, or look for credentials.

use super::{Format, json};

impl Format {
    /// The lines of all comments with their marks, each with its number from 1.
    pub fn comments(self, text: &str) -> Vec<(usize, &str)> {
        if self == Self::Json {
            return json_comments(text);
        }
        let lines = text.lines().zip(1..);
        lines.filter_map(|(line, number)| Some((number, self.comment_in(line)?))).collect()
    }

    fn comment_in(self, line: &str) -> Option<&str> {
        let line = line.trim();
        let begins = match self {
            Self::Json | Self::Text => None,
            Self::Properties => line.starts_with(['#', '!']).then_some(0),
            Self::Toml => line.find('#'),
            _ if line.starts_with('#') => Some(0),
            Self::Yaml | Self::Env => line.find(" #").or_else(|| line.find("\t#")).map(|at| at + 1),
        };
        line.get(begins?..)
    }
}

fn json_comments(text: &str) -> Vec<(usize, &str)> {
    let (mut found, mut counted, mut number) = (vec![], 0, 1);
    for place in json::comments(text) {
        number += text.get(counted..place.start).unwrap_or_default().matches('\n').count();
        counted = place.start;
        let lines = text.get(place).unwrap_or_default().lines();
        found.extend((number..).zip(lines.map(str::trim)));
    }
    found
}
