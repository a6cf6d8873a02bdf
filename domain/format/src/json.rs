//! A JSON parser and writer (RFC 8259).
//!
//! The parser keeps number literals, rejects duplicate names, and reports errors with line and column. No library at
//! hand does all three without changing the type of numbers in the rest of the program. Property tests compare the
//! parser with
//! `serde_json`. There are three output forms: canonical, which is sorted; in one line, which is stored; and pretty.

use std::fmt::Write as _;
use std::ops::Range;
use std::sync::Arc;

use meridian_core::{codec, limits};

use super::{Bounds, ParseError, ParserLimits};
use crate::value::{Number, Object, Value};

/// Parses a document.
pub fn read(bytes: &[u8]) -> Result<Value, ParseError> {
    read_within(bytes, ParserLimits::for_length(bytes.len()))
}

/// Parses other JSON that may contain documents, such as a request.
pub fn read_within(bytes: &[u8], limits: ParserLimits) -> Result<Value, ParseError> {
    let text = super::text(bytes, limits.bytes)?;
    Reader::new(&text, limits, None).document()
}

/// Parses a file, which may have comments and a comma after the last member or element, as those of .NET do.
pub(super) fn read_file(bytes: &[u8]) -> Result<Value, ParseError> {
    let text = super::text(bytes, ParserLimits::LARGE.bytes)?;
    Reader::new(&text, ParserLimits::for_length(text.len()), Some(vec![])).document()
}

/// The places of the comments in a file, up to its first error.
pub(super) fn comments(text: &str) -> Vec<Range<usize>> {
    let mut reader = Reader::new(text, ParserLimits::for_length(text.len()), Some(vec![]));
    let _ = reader.document();
    reader.comments.unwrap_or_default()
}

struct Reader<'a> {
    text: &'a str,
    at: usize,
    bounds: Bounds,
    /// `None` in strict JSON.
    comments: Option<Vec<Range<usize>>>,
}

impl<'a> Reader<'a> {
    fn new(text: &'a str, limits: ParserLimits, comments: Option<Vec<Range<usize>>>) -> Self {
        Self { text, at: 0, bounds: Bounds::of(limits), comments }
    }

    fn document(&mut self) -> Result<Value, ParseError> {
        self.blank();
        let value = self.value(1)?;
        self.blank();
        if let Some(found) = self.rest().chars().next() {
            let repair = self.repair(found);
            return Err(
                self.fault(format!("unexpected text after the end of the document{repair}"))
            );
        }
        Ok(value)
    }

    fn fault(&self, why: impl Into<Box<str>>) -> ParseError {
        ParseError::at(self.text, self.at, why)
    }

    fn rest(&self) -> &'a str {
        self.text.get(self.at..).unwrap_or_default()
    }

    fn peek(&self) -> Option<u8> {
        self.text.as_bytes().get(self.at).copied()
    }

    fn blank(&mut self) {
        loop {
            while matches!(self.peek(), Some(b' ' | b'\t' | b'\n' | b'\r')) {
                self.at += 1;
            }
            let rest = self.rest();
            let Some(comments) = &mut self.comments else { return };
            let length = match rest.split_at_checked(2) {
                Some(("//", _)) => rest.find(['\n', '\r']).or(Some(rest.len())),
                Some(("/*", inside)) => inside.find("*/").map(|end| end + "/**/".len()),
                _ => None,
            };
            let Some(length) = length else { return };
            comments.push(self.at..self.at + length);
            self.at += length;
        }
    }

    /// Takes the closing bracket that may follow a comma in a file.
    fn closes_after_comma(&mut self, bracket: u8) -> bool {
        self.at += 1;
        self.blank();
        let closes = self.comments.is_some() && self.peek() == Some(bracket);
        self.at += usize::from(closes);
        closes
    }

    fn take(&mut self, byte: u8, what: &str) -> Result<(), ParseError> {
        if self.peek() == Some(byte) {
            self.at += 1;
            return Ok(());
        }
        Err(self.expected(what))
    }

    fn expected(&self, what: &str) -> ParseError {
        match self.rest().chars().next() {
            None => self.fault(format!("the document ends where {what} is expected")),
            Some(found) => {
                let repair = self.repair(found);
                let fault =
                    |name| self.fault(format!("{what} is expected here, not {name}{repair}"));
                match super::encoding::invisible(found) {
                    Some(name) => fault(name).caused_by_invisible_character(),
                    None => fault(format!("{found:?}")),
                }
            }
        }
    }

    /// What to do about a character that is valid here in JavaScript, JSON5 or YAML.
    fn repair(&self, found: char) -> &'static str {
        let before = self.text.get(..self.at).unwrap_or_default().trim_end();
        match found {
            '/' | '#' if self.comments.is_some() => "; write a comment as // .. or /* .. */",
            '/' | '#' => "; remove the comment, JSON has none",
            '}' | ']' if before.ends_with(',') => "; remove the comma before it",
            '\'' | '“' | '”' | '„' => "; put names and texts in straight double quotes",
            _ => "",
        }
    }

    fn value(&mut self, depth: usize) -> Result<Value, ParseError> {
        let begins = self.at;
        self.bounds.count_value(depth).map_err(|why| ParseError::at(self.text, begins, why))?;
        match self.peek() {
            Some(b'{') => self.object(depth),
            Some(b'[') => self.list(depth),
            Some(b'"') => Ok(Value::Text(self.string()?)),
            Some(b'-' | b'0'..=b'9') => self.number(),
            Some(b't') if self.word("true") => Ok(Value::Bool(true)),
            Some(b'f') if self.word("false") => Ok(Value::Bool(false)),
            Some(b'n') if self.word("null") => Ok(Value::Null),
            _ => Err(self.expected("a value")),
        }
    }

    fn word(&mut self, word: &str) -> bool {
        let found = self.rest().starts_with(word);
        if found {
            self.at += word.len();
        }
        found
    }

    fn object(&mut self, depth: usize) -> Result<Value, ParseError> {
        self.at += 1;
        let mut members: Vec<(Arc<str>, Value)> = vec![];
        let mut places: Vec<(Arc<str>, usize)> = vec![];
        self.blank();
        if self.peek() == Some(b'}') {
            self.at += 1;
            return Ok(Value::empty());
        }
        loop {
            self.blank();
            let place = self.at;
            if self.peek() != Some(b'"') {
                return Err(self.expected("a name in quotes"));
            }
            let name = self.string()?;
            self.blank();
            self.take(b':', "a colon")?;
            self.blank();
            places.push((Arc::clone(&name), place));
            members.push((name, self.value(depth + 1)?));
            self.blank();
            match self.peek() {
                Some(b',') => {
                    if self.closes_after_comma(b'}') {
                        break;
                    }
                }
                Some(b'}') => {
                    self.at += 1;
                    break;
                }
                _ => return Err(self.expected("a comma or a closing brace")),
            }
        }
        Object::from_members(members).map(Value::Object).map_err(|name| {
            // Report the second of the duplicate names.
            let place = places.iter().filter(|(held, _)| *held == name).nth(1);
            let place = place.map_or(self.at, |(_, place)| *place);
            ParseError::at(self.text, place, super::duplicate_name(&name))
        })
    }

    fn list(&mut self, depth: usize) -> Result<Value, ParseError> {
        self.at += 1;
        let mut list = vec![];
        self.blank();
        if self.peek() == Some(b']') {
            self.at += 1;
            return Ok(Value::List(list));
        }
        loop {
            self.blank();
            list.push(self.value(depth + 1)?);
            self.blank();
            match self.peek() {
                Some(b',') => {
                    if self.closes_after_comma(b']') {
                        return Ok(Value::List(list));
                    }
                }
                Some(b']') => {
                    self.at += 1;
                    return Ok(Value::List(list));
                }
                _ => return Err(self.expected("a comma or a closing bracket")),
            }
        }
    }

    fn number(&mut self) -> Result<Value, ParseError> {
        let is_part = |b: &u8| b.is_ascii_alphanumeric() || matches!(b, b'+' | b'-' | b'.');
        let length = self.rest().bytes().take_while(is_part).count();
        let literal = self.rest().get(..length).unwrap_or_default();
        if literal.len() > limits::NUMBER_BYTES_MAX {
            let limit = limits::NUMBER_BYTES_MAX;
            return Err(self.fault(format!("a number has at most {limit} characters")));
        }
        let number = Number::parse(literal)
            .ok_or_else(|| self.fault(format!("{literal:?} is not a JSON number")))?;
        self.at += length;
        Ok(Value::Number(number))
    }

    /// The characters up to the next quote, escape or control character.
    fn plain_text(&mut self) -> &'a str {
        let rest = self.rest();
        let is_plain = |b: &u8| !matches!(b, b'"' | b'\\' | 0..=0x1f);
        let length = rest.bytes().take_while(is_plain).count();
        self.at += length;
        rest.get(..length).unwrap_or_default()
    }

    fn string(&mut self) -> Result<Arc<str>, ParseError> {
        self.at += 1;
        let begin = self.plain_text();
        if self.peek() == Some(b'"') {
            self.at += 1;
            return Ok(begin.into());
        }
        let mut text = begin.to_owned();
        loop {
            match self.peek() {
                Some(b'"') => {
                    self.at += 1;
                    return Ok(text.into());
                }
                Some(b'\\') => text.push(self.escape()?),
                Some(control @ 0..=0x1f) => {
                    let why = format!("{:?} must be escaped inside a text", char::from(control));
                    return Err(self.fault(why));
                }
                Some(_) => text.push_str(self.plain_text()),
                None => {
                    let why = "the document ends inside a text: a closing quote is missing";
                    return Err(self.fault(why));
                }
            }
        }
    }

    fn escape(&mut self) -> Result<char, ParseError> {
        let begins = self.at;
        let kind = self.text.as_bytes().get(self.at + 1).copied();
        self.at += 2;
        Ok(match kind {
            Some(b'"') => '"',
            Some(b'\\') => '\\',
            Some(b'/') => '/',
            Some(b'b') => '\u{8}',
            Some(b'f') => '\u{c}',
            Some(b'n') => '\n',
            Some(b'r') => '\r',
            Some(b't') => '\t',
            Some(b'u') => {
                let error = || {
                    ParseError::at(
                        self.text,
                        begins,
                        "not a character: \\u takes four hexadecimal digits, and characters above FFFF take two escapes",
                    )
                };
                let first = self.hex().ok_or_else(error)?;
                let code = match first {
                    0xd800..=0xdbff => {
                        let second = match self.rest().strip_prefix("\\u") {
                            Some(_) => {
                                self.at += 2;
                                self.hex()
                            }
                            None => None,
                        };
                        let second = second.filter(|low| (0xdc00..=0xdfff).contains(low));
                        let low = second.ok_or_else(|| {
                            ParseError::at(self.text, begins, "unpaired surrogate")
                        })?;
                        0x10000 + ((first - 0xd800) << 10) + (low - 0xdc00)
                    }
                    code => code,
                };
                char::from_u32(code)
                    .ok_or_else(|| ParseError::at(self.text, begins, "unpaired surrogate"))?
            }
            _ => {
                return Err(ParseError::at(
                    self.text,
                    begins,
                    "this escape does not exist in JSON",
                ));
            }
        })
    }

    fn hex(&mut self) -> Option<u32> {
        let digits = self.rest().get(..4)?;
        if !digits.bytes().all(|b| b.is_ascii_hexdigit()) {
            return None;
        }
        self.at += 4;
        u32::from_str_radix(digits, 16).ok()
    }
}

/// Writes the canonical text: one line, members sorted by name, and only necessary escapes.
pub fn write(value: &Value) -> String {
    let mut text = String::new();
    write_to(&mut text, value, Form::Canonical);
    text
}

/// As [`write()`], with members in their written order.
pub fn write_in_order(value: &Value) -> String {
    let mut text = String::new();
    write_to(&mut text, value, Form::OneLine);
    text
}

/// Writes the text for people: one member per line in their written order, indented by two blanks per level.
pub fn write_pretty(value: &Value) -> String {
    let mut text = String::new();
    write_to(&mut text, value, Form::Indented(0));
    text.push('\n');
    text
}

#[derive(Clone, Copy)]
enum Form {
    Canonical,
    OneLine,
    /// With the level of the value.
    Indented(usize),
}

fn write_to(text: &mut String, value: &Value, form: Form) {
    match value {
        Value::Null => text.push_str("null"),
        Value::Bool(true) => text.push_str("true"),
        Value::Bool(false) => text.push_str("false"),
        Value::Number(number) => text.push_str(number.literal()),
        Value::Text(string) => write_string(text, string),
        Value::List(list) => {
            let each = list.iter().map(|value| (None, value));
            write_all(text, '[', ']', each, form);
        }
        Value::Object(object) if matches!(form, Form::Canonical) => {
            let each = object.iter().map(|(name, value)| (Some(&**name), value));
            write_all(text, '{', '}', each, form);
        }
        Value::Object(object) => {
            let each = object.in_order().map(|(name, value)| (Some(&**name), value));
            write_all(text, '{', '}', each, form);
        }
    }
}

fn write_all<'a>(
    text: &mut String,
    open: char,
    close: char,
    each: impl Iterator<Item = (Option<&'a str>, &'a Value)>,
    form: Form,
) {
    text.push(open);
    let mut first = true;
    let (inner, colon) = match form {
        Form::Indented(level) => (Form::Indented(level + 1), ": "),
        Form::Canonical | Form::OneLine => (form, ":"),
    };
    for (name, value) in each {
        if !first {
            text.push(',');
        }
        first = false;
        line(text, inner);
        if let Some(name) = name {
            write_string(text, name);
            text.push_str(colon);
        }
        write_to(text, value, inner);
    }
    if !first {
        line(text, form);
    }
    text.push(close);
}

fn line(text: &mut String, form: Form) {
    if let Form::Indented(level) = form {
        text.push('\n');
        for _ in 0..level {
            text.push_str("  ");
        }
    }
}

/// Writes a quoted text that is valid in JSON and YAML.
pub(super) fn write_string(text: &mut String, string: &str) {
    text.push('"');
    let mut rest = string;
    while let Some(at) = rest.bytes().position(|b| matches!(b, b'"' | b'\\' | 0..=0x1f | 0x7f)) {
        let (plain, after) = rest.split_at_checked(at).unwrap_or((rest, ""));
        text.push_str(plain);
        let mut after = after.chars();
        match after.next() {
            Some('"') => text.push_str("\\\""),
            Some('\\') => text.push_str("\\\\"),
            Some('\n') => text.push_str("\\n"),
            Some('\r') => text.push_str("\\r"),
            Some('\t') => text.push_str("\\t"),
            Some(control) => {
                // Writing to a string cannot fail.
                let _ = write!(text, "\\u{:04x}", u32::from(control));
            }
            None => {}
        }
        rest = after.as_str();
    }
    text.push_str(rest);
    text.push('"');
}

/// The values of a layer, encoded as JSON in one line.
impl codec::Encoding for Value {
    fn write(&self, writer: &mut codec::Writer) {
        writer.fixed_bytes(write_in_order(self).as_bytes());
    }

    // Not used, because a row parses its whole text at once.
    fn read(_: &mut codec::Reader<'_>) -> Option<Self> {
        None
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use proptest::prelude::*;

    use super::*;
    use crate::arbitrary::any_value;

    fn fault(text: &str) -> (usize, usize) {
        let fault = read(text.as_bytes()).unwrap_err();
        (fault.line, fault.column)
    }

    #[test]
    fn errors_have_line_and_column() {
        assert_eq!(fault(""), (1, 1));
        assert_eq!(fault("{\n  \"a\": 1,\n  \"ä\": nul\n}"), (3, 8));
        assert_eq!(fault("{\"a\":1,\n \"b\":2,\n \"a\":3}"), (3, 2));
        assert_eq!(fault("[1,]"), (1, 4));
        assert_eq!(fault("[01]"), (1, 2));
        assert_eq!(fault("\"a\nb\""), (1, 3));
        assert_eq!(fault("1 2"), (1, 3));
        assert_eq!(fault(r#""\ud800""#), (1, 2));
        assert_eq!(fault(r#""\x""#), (1, 2));
        let deep = "[".repeat(limits::CONFIG_DEPTH_MAX + 1);
        assert_eq!(fault(&deep), (1, limits::CONFIG_DEPTH_MAX + 1));
        assert_eq!(read(b"\"a\xff\"").unwrap_err().column, 3);
    }

    #[test]
    fn errors_about_other_dialects_say_what_to_change() {
        for (text, repair) in [
            ("{\"a\": 1} // c", "JSON has none"),
            ("{\"a\": 1, // c\n}", "JSON has none"),
            ("# c\n{}", "JSON has none"),
            ("{\"a\": 1,\n}", "remove the comma"),
            ("[1, ]", "remove the comma"),
            ("{'a': 1}", "double quotes"),
        ] {
            let fault = read(text.as_bytes()).unwrap_err();
            assert!(fault.why.contains(repair), "{text}: {fault}");
        }
    }

    #[test]
    fn literals_and_escapes_are_kept() {
        let text =
            r#"{"a":[1.10,-0,1e400,123456789012345678901234567890],"b":"\u00e4\ud83d\ude00\/\n"}"#;
        let value = read(text.as_bytes()).unwrap();
        assert_eq!(
            write(&value),
            "{\"a\":[1.10,-0,1e400,123456789012345678901234567890],\"b\":\"ä😀/\\n\"}"
        );
        assert_eq!(
            write_pretty(&read(b"{\"b\":[],\"a\":[1]}").unwrap()),
            "{\n  \"b\": [],\n  \"a\": [\n    1\n  ]\n}\n"
        );
    }

    proptest! {
        #[test]
        fn values_are_unchanged_after_encoding_in_both_formats(value in any_value()) {
            prop_assert_eq!(&read(write(&value).as_bytes()).unwrap(), &value);
            prop_assert_eq!(&read(write_pretty(&value).as_bytes()).unwrap(), &value);
            // Other parsers accept the output, too.
            prop_assert!(serde_json::from_str::<serde_json::Value>(&write(&value)).is_ok());
        }

        #[test]
        fn exactly_the_texts_that_serde_json_accepts_are_accepted(text in r#"[\[\]{}",:0-9eE+\-. \\untrfalsb"]{0,24}"#) {
            let serde_result = serde_json::from_str::<serde_json::Value>(&text);
            match read(text.as_bytes()) {
                Ok(result) => prop_assert!(serde_result.is_ok() || write(&result).contains(['e', 'E']), "{text}"),
                Err(fault) => prop_assert!(serde_result.is_err() || fault.why.contains("twice"), "{text}: {fault}"),
            }
        }
    }
}
