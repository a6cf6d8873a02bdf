//! A parser and writer for files of environment variables, compatible with the dotenv libraries of Node and Python.
//!
//! ```text
//!   PORT=8080 # a comment          ` #` begins a comment
//!   COLOR=#fff                     `#` alone does not
//!   export NAME='it $is'           single quotes: literal, except \' and \\
//!   KEY="line\nline"               double quotes: escapes such as \n \r \t \\ \"; other backslashes stay
//!   CORS=["https://a.example"]     text, like everything except plain numbers, `true` and `false`
//! ```
//!
//! Quoted values are text and may span lines. If a name occurs several times, the last value is used. `${NAME}` is not
//! expanded.
//!
//! The two libraries differ in a few escapes and in `#`. The writer uses only syntax that both parse in the same way.
//! People also read such files with a shell, so the form must not run a command there.
//! If a value has no such form, writing fails. Other readers can change some values: see [`super::env_readers`].

use std::fmt::Write as _;
use std::ops::Range;

use super::variables::{self, Naming};
use super::{Assignment, Bounds, ParseError, Step};
use crate::value::{Object, Value};

/// Parses a file to an object with one member per variable.
pub fn read(bytes: &[u8]) -> Result<Value, ParseError> {
    let text = super::text(bytes, super::ParserLimits::DOCUMENT.bytes)?;
    let mut reader = Reader { text: &text, at: 0, value: 0..0 };
    let mut bounds = Bounds::default();
    let mut found = Object::default();
    while let Some(begins) = reader.next_line() {
        let (name, value) = reader.variable(begins)?;
        bounds.count_value(2).map_err(|why| ParseError::at(&text, begins, why))?;
        found.set(name, value);
    }
    Ok(Value::Object(found))
}

/// The places of all variables in a file.
pub(super) fn assignments(text: &str) -> Option<Vec<Assignment>> {
    let (mut found, mut reader) = (vec![], Reader { text, at: 0, value: 0..0 });
    while let Some(begins) = reader.next_line() {
        let (name, _) = reader.variable(begins).ok()?;
        let name = vec![Step::Member(name.into())];
        found.push(Assignment { name, begins, value: reader.value.clone() });
    }
    Some(found)
}

struct Reader<'t> {
    text: &'t str,
    at: usize,
    /// The place of the last value, with its quotes.
    value: Range<usize>,
}

impl<'t> Reader<'t> {
    fn rest(&self) -> &'t str {
        self.text.get(self.at..).unwrap_or_default()
    }

    /// The rest of the line. Lines end with `\n`, `\r\n` or `\r`.
    fn line(&self) -> &'t str {
        let rest = self.rest();
        rest.find(['\n', '\r']).and_then(|end| rest.get(..end)).unwrap_or(rest)
    }

    /// Skips empty lines and comments, and returns the start of the next line.
    fn next_line(&mut self) -> Option<usize> {
        loop {
            let rest = self.rest();
            self.at += rest.len() - rest.trim_start().len();
            if self.rest().is_empty() {
                return None;
            }
            if !self.rest().starts_with('#') {
                return Some(self.at);
            }
            self.at += self.line().len();
        }
    }

    fn variable(&mut self, begins: usize) -> Result<(&'t str, Value), ParseError> {
        let fault = |why: &str| ParseError::at(self.text, begins, why);
        let line = self.line();
        let (name, _) = line.split_once('=').ok_or_else(|| fault("this line is not NAME=VALUE"))?;
        self.at += name.len() + 1;
        let name = match name.strip_prefix("export") {
            Some(rest) if rest.starts_with([' ', '\t']) => rest.trim_ascii(),
            _ => name.trim_ascii(),
        };
        if let Some((_, hidden)) = super::encoding::find_misleading(name, true) {
            return Err(fault(&super::invisible_character(&hidden)).caused_by_invisible_character());
        }
        if name.is_empty() || name.contains([' ', '\t', '"', '\'']) {
            return Err(fault(
                "the name of a variable has no blanks and no quotes, as in NAME=VALUE",
            ));
        }
        Ok((name, self.value(begins)?))
    }

    fn value(&mut self, begins: usize) -> Result<Value, ParseError> {
        let fault = |why: &str| ParseError::at(self.text, begins, why);
        let line = self.line();
        // Both libraries also ignore no-break spaces around a value.
        let value = line.trim_start();
        self.at += line.len() - value.len();
        if let Some(quote @ ('"' | '\'' | '`')) = value.chars().next() {
            let (text, length) =
                quoted(self.rest(), quote).ok_or_else(|| fault("a closing quote is missing"))?;
            self.value = self.at..self.at + length;
            self.at += length;
            let rest = self.line();
            if !matches!(rest.trim_start().chars().next(), None | Some('#')) {
                return Err(fault(
                    "there is text after the closing quote; use the other kind of quotes around the whole value",
                ));
            }
            self.at += rest.len();
            return Ok(Value::text(&text));
        }
        let start = self.at;
        self.at += value.len();
        let is_comment = value.starts_with('#') && value.len() < line.len();
        let comment = value
            .match_indices('#')
            .map(|(at, _)| at)
            .find(|at| value.get(..*at).is_some_and(|s| s.ends_with(char::is_whitespace)));
        let value = match comment {
            _ if is_comment => "",
            Some(at) => value.get(..at).unwrap_or_default(),
            None => value,
        };
        let value = value.trim_end();
        // A value that replaces none must not touch the comment.
        let start = if is_comment { self.at - line.len() } else { start };
        self.value = start..start + value.len();
        if let Some((_, hidden)) = super::encoding::find_misleading(value, false) {
            return Err(fault(&super::invisible_character(&hidden)).caused_by_invisible_character());
        }
        Ok(super::parse_scalar(value))
    }
}

/// The text in quotes, and its length including the quotes; none if the closing quote is missing.
fn quoted(text: &str, quote: char) -> Option<(String, usize)> {
    let mut found = String::new();
    let mut chars = text.char_indices().skip(1);
    while let Some((at, c)) = chars.next() {
        match c {
            c if c == quote => return Some((found, at + 1)),
            '\\' if quote != '`' => {
                let (_, escaped) = chars.next()?;
                match (escaped, quote) {
                    ('\\' | '\'', _) => found.push(escaped),
                    ('"', '"') => found.push('"'),
                    ('n', '"') => found.push('\n'),
                    ('r', '"') => found.push('\r'),
                    ('t', '"') => found.push('\t'),
                    ('a', '"') => found.push('\x07'),
                    ('b', '"') => found.push('\x08'),
                    ('f', '"') => found.push('\x0c'),
                    ('v', '"') => found.push('\x0b'),
                    _ => found.extend(['\\', escaped]),
                }
            }
            // Both libraries convert line ends to `\n` before they parse.
            '\r' if text.get(at + 1..).is_some_and(|rest| rest.starts_with('\n')) => {}
            '\r' => found.push('\n'),
            c => found.push(c),
        }
    }
    None
}

/// Writes the variables of a document ([`variables`]). The error names a variable without a form that Node and Python
/// parse in the same way.
pub fn write(value: &Value, naming: impl Into<Naming>) -> Result<String, Box<str>> {
    let mut text = String::new();
    for (name, value) in variables::in_order(value, None, naming.into())? {
        let Some(written) = written(&value) else {
            return Err(format!(
                "{name} has a value that dotenv libraries would read in different ways, or that a shell would run as a \
                 command (an apostrophe together with `$(`, other quotes or backslashes); name the reader with `--reader shell` or `--reader compose`, or use `meridian run`"
            )
            .into());
        };
        let _ = writeln!(text, "{name}={written}");
    }
    Ok(text)
}

/// Writes the variables without quotes, for `docker run --env-file`, which takes the rest of each line as it is. A shell must not
/// read such a file.
pub fn write_unquoted(value: &Value, naming: Naming) -> Result<String, Box<str>> {
    let mut text = String::new();
    for (name, value) in variables::in_order(value, None, naming)? {
        if value.contains(['\n', '\r']) {
            return Err(format!("{name} has a line break, which needs quotes").into());
        }
        let _ = writeln!(text, "{name}={value}");
    }
    Ok(text)
}

/// Writes the members of a layer with their own names and types, so that [`read`] returns them. `None` if it has nested values.
pub(super) fn write_members(value: &Value) -> Option<String> {
    let is_plain = |text: &str| {
        text.bytes().all(|b| b.is_ascii_alphanumeric() || b"_-./:@,+".contains(&b))
            && matches!(super::parse_scalar(text), Value::Text(_))
    };
    let mut text = String::new();
    for (name, value) in value.as_object()?.in_order() {
        let value = match value {
            Value::Text(text) if is_plain(text) => text.to_string(),
            Value::Text(text) => written(text)?,
            Value::Bool(_) | Value::Number(_) => super::json::write(value),
            Value::Null | Value::List(_) | Value::Object(_) => return None,
        };
        let _ = writeln!(text, "{name}={value}");
    }
    Some(text)
}

fn written(value: &str) -> Option<String> {
    portable(value).filter(|form| is_one_word(form))
}

/// Whether a shell reads a text as one word, without running a command.
fn is_one_word(form: &str) -> bool {
    let (mut quote, mut chars) = (None, form.chars().peekable());
    while let Some(c) = chars.next() {
        match (quote, c) {
            (Some(open), _) if c == open => quote = None,
            (Some('\''), _) => {}
            // A shell joins the next line, also in the middle of `$(`.
            (_, '\\') if matches!(chars.peek(), None | Some('\n')) => return false,
            (_, '\\') => _ = chars.next(),
            // Bash has other rules for quotes after `$`.
            (_, '`') | (None, '$') => return false,
            (_, '$') if matches!(chars.peek(), Some('(' | '{' | '[')) => return false,
            (None, '\'' | '"') => quote = Some(c),
            (None, _) if c.is_whitespace() || ";&|<>()".contains(c) => return false,
            _ => {}
        }
    }
    quote.is_none()
}

/// Returns the first form of a value that both libraries read back unchanged.
fn portable(value: &str) -> Option<String> {
    let has = |chars: &[char]| value.contains(chars);
    let has_carriage_return = has(&['\r']);
    if !has(&['\\', '"', '$', '`', '\r']) {
        return Some(format!("\"{value}\""));
    }
    if !has_carriage_return && !has(&['\'']) && !is_escape(value, "\\'") {
        return Some(format!("'{value}'"));
    }
    if !has(&['"']) && !is_escape(value, "\\'\"abfnrtv\r") {
        return Some(format!("\"{}\"", value.replace('\r', "\\r")));
    }
    let blank = |c: Option<char>| c.is_none_or(|c| c.is_whitespace() || c == '\u{feff}');
    let (first, last) = (value.chars().next(), value.chars().next_back());
    let starts_quoted = matches!(first, Some('"' | '\'' | '`'));
    let is_line = !has(&['\n', '\r', '#', '\u{2028}', '\u{2029}']);
    let is_bare = is_line && !starts_quoted && !blank(first) && !blank(last);
    is_bare.then(|| value.to_owned())
}

/// Whether a backslash in a text would start an escape, or would escape the closing quote.
fn is_escape(value: &str, escaped: &str) -> bool {
    let mut chars = value.chars();
    while let Some(c) = chars.next() {
        if c == '\\' && chars.next().is_none_or(|next| escaped.contains(next)) {
            return true;
        }
    }
    false
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use proptest::prelude::*;

    use super::*;
    use crate::json;
    use crate::variables::Case;

    fn shown(text: &str) -> String {
        json::write(&read(text.as_bytes()).unwrap())
    }

    #[test]
    fn files_are_parsed_like_by_the_libraries_of_node_and_python() {
        let text = concat!(
            "# a comment\n\n",
            "export A.b=\"1\"\r\n",
            "PORT = 8080 # the port\n",
            "URL=http://x/#top\n",
            "COLOR=#fff\n",
            "NONE= # nothing\n",
            "EMPTY=\n",
            "CORS=[\"https://a.example\"]\n",
            "JSON='{\"a\": \"b\"}'\n",
            "KEY=\"-----BEGIN\r\nabc \\\"d\\\"\\n\" # a key\n",
            "RAW='a\\nb # $c'\n",
            "PASSWORD=\"a\\$b\"\n",
            "VERSION=1.10\n",
            "COMMIT=1234e56\n",
            "DEFAULT=null\n",
            "TICK=`it's \"x\"`\n",
            "WEB=\u{a0}8080\u{a0}# copied from a page\n",
            "PORT=9090\n",
            "exported=x",
        );
        let wanted = concat!(
            r##"{"A.b":"1","COLOR":"#fff","COMMIT":"1234e56","CORS":"[\"https://a.example\"]","##,
            r##""DEFAULT":"null","EMPTY":"","JSON":"{\"a\": \"b\"}","KEY":"-----BEGIN\nabc \"d\"\n","##,
            r##""NONE":"","PASSWORD":"a\\$b","PORT":9090,"RAW":"a\\nb # $c","TICK":"it's \"x\"","##,
            r##""URL":"http://x/#top","VERSION":"1.10","WEB":8080,"exported":"x"}"##,
        );
        assert_eq!(shown(text), wanted);
        assert_eq!(shown("\u{feff}A=1"), r#"{"A":1}"#);
    }

    #[test]
    fn an_invalid_line_is_rejected_with_its_position() {
        for (text, line, why) in [
            ("A=1\nB", 2, "NAME=VALUE"),
            ("\nA=\"x\n\ny", 2, "closing quote"),
            ("A='x' y", 1, "after the closing quote"),
            ("A B=1", 1, "blanks"),
            ("=1", 1, "NAME=VALUE"),
        ] {
            let fault = read(text.as_bytes()).unwrap_err();
            assert!(fault.line == line && fault.why.contains(why), "{fault}");
        }
    }

    #[test]
    fn values_are_written_in_a_form_that_both_libraries_parse_equally() {
        for (value, form) in [
            ("plain", "\"plain\""),
            ("a\nb", "\"a\nb\""),
            ("a$b", "'a$b'"),
            (r#"{"a":1}"#, r#"'{"a":1}'"#),
            (r"C:\temp", r"'C:\temp'"),
            (r"\\server\share", r"\\server\share"),
            ("it's $5", "\"it's $5\""),
            (r#"{"a":"it's so"}"#, r#"{"a":"it's so"}"#),
            ("$(date) `date`", "'$(date) `date`'"),
            ("a\rb", "\"a\\rb\""),
        ] {
            assert_eq!(written(value).as_deref(), Some(form), "{value}");
        }
        for value in ["'\"\n", "'a' \"b\" # c", "'\\\\"] {
            assert_eq!(written(value), None, "{value}");
        }
    }

    #[test]
    fn a_value_that_a_shell_would_run_is_rejected() {
        for value in [
            "it's $(date)",
            "it's `date`",
            "it's ${a:=b}",
            r#"it's "x""#,
            r#"a"'" date"#,
            r#"a"'";date"#,
            r"\\server date",
            "it's $\\\n(date)",
        ] {
            assert_eq!(written(value), None, "{value}");
        }
    }

    proptest! {
        #[test]
        fn written_values_are_read(value in "[ab'\"`$#\\\\n \n\r{}=é]{0,12}") {
            if let Some(written) = written(&value) {
                let read = read(format!("A={written}\n").as_bytes()).unwrap();
                let back = variables::from_document(&read, None, Case::Upper).unwrap();
                prop_assert_eq!(back.get("A"), Some(&value), "{}", written);
            }
        }
    }
}
