//! The events of YAML that libyaml, PyYAML and Go's parser (and so Compose) accept, although the specification does not.
//!
//! ```text
//!   test: [          lines in brackets and quotes can have any indentation
//!     "a"#first      a comment needs no blank after a quote, a bracket or a comma
//!   ]
//!   args: [-f, -]    a dash alone is text
//!   *name: 1         an alias ends before a colon
//! ```
//!
//! `saphyr-parser` is strict, so it gets a copy of the text with the missing blanks and quotes. Positions are those of the original. A
//! text that the parser accepts as it is never gets a copy, so valid YAML cannot change its meaning here.

use std::borrow::Cow;

use saphyr_parser::{Event, Marker, Parser, ScalarStyle, ScanError, Span};

/// The maximum number of added characters. After that, the parser reports the next deviation.
const ADDED_MAX: usize = 256 * 1024;

/// A text as the parser needs it.
pub(crate) struct StrictText<'t> {
    text: Cow<'t, str>,
    /// The indexes of the added characters, ascending.
    added: Vec<usize>,
}

impl<'t> StrictText<'t> {
    pub(crate) fn of(original: &'t str) -> Self {
        let missing = Lexer { bytes: original.as_bytes(), ..Lexer::default() }.missing();
        if missing.is_empty() || Parser::new_from_str(original).all(|event| event.is_ok()) {
            return Self { text: original.into(), added: vec![] };
        }
        let mut missing = missing.into_iter().peekable();
        let (mut text, mut added) = (String::new(), vec![]);
        for (index, (at, character)) in original.char_indices().enumerate() {
            while let Some((_, new)) = missing.next_if(|(before, _)| *before <= at) {
                added.push(index + added.len());
                text.push(new);
            }
            text.push(character);
        }
        Self { text: text.into(), added }
    }

    pub(crate) fn events(&self) -> impl Iterator<Item = Result<(Event<'_>, Span), ScanError>> {
        Parser::new_from_str(&self.text).map(|parsed| {
            let (mut event, mut span) = parsed.map_err(|error| {
                ScanError::new_str(self.original(*error.marker()), error.info())
            })?;
            if let Event::Scalar(_, style @ ScalarStyle::SingleQuoted, ..) = &mut event
                && self.added.binary_search(&span.start.index()).is_ok()
            {
                *style = ScalarStyle::Plain;
            }
            (span.start, span.end) = (self.original(span.start), self.original(span.end));
            Ok((event, span))
        })
    }

    fn original(&self, at: Marker) -> Marker {
        let added_before = |index: usize| self.added.partition_point(|added| *added < index);
        let added = added_before(at.index());
        let in_line = added - added_before(at.index().saturating_sub(at.col()));
        Marker::new(at.index() - added, at.line(), at.col() - in_line)
    }
}

/// Finds brackets and quotes, in one pass. It knows just enough of YAML to tell them from the same characters in other texts.
#[derive(Default)]
struct Lexer<'t> {
    bytes: &'t [u8],
    at: usize,
    line_start: usize,
    /// The indentation that the value of the last key or dash needs.
    indent: usize,
    /// The column at which a possible key of this line begins.
    key_column: Option<usize>,
    /// The number of open brackets and quotes.
    depth: usize,
    /// Characters to add, each with the byte that follows it.
    missing: Vec<(usize, char)>,
}

impl Lexer<'_> {
    fn missing(mut self) -> Vec<(usize, char)> {
        let mut closed = 0;
        while let Some(byte) = self.peek(0) {
            self.token(byte);
            if self.depth == 0 {
                closed = self.missing.len();
            }
        }
        // For a bracket that is never closed, the strict error is nearer to the mistake.
        self.missing.truncate(closed);
        self.missing
    }

    fn token(&mut self, byte: u8) {
        let column = self.at - self.line_start;
        match byte {
            b' ' | b'\t' | b'\r' | b'\n' | b',' => self.advance(),
            b'#' => {
                if !self.follows_blank() {
                    self.add(' ', 1);
                }
                self.skip_line();
            }
            b'%' if column == 0 => self.skip_line(),
            _ if self.is_document_marker() => (self.at, self.indent) = (self.at + 3, 0),
            b':' | b'?' if self.depth > 0 => self.advance(),
            b':' | b'?' | b'-' if self.depth == 0 && self.is_blank(1) => {
                self.indent = self.key_column.take().unwrap_or(column) + 1;
                self.advance();
            }
            b']' | b'}' => {
                self.depth = self.depth.saturating_sub(1);
                self.advance();
            }
            b'|' | b'>' if self.depth == 0 => {
                self.add(' ', self.indent.saturating_sub(column));
                self.skip_indented_lines();
            }
            _ => {
                self.key_column.get_or_insert(column);
                self.node(byte);
            }
        }
    }

    fn node(&mut self, first: u8) {
        match first {
            b'[' | b'{' => {
                self.depth += 1;
                self.advance();
            }
            b'"' | b'\'' => self.quoted(first),
            b'&' | b'!' | b'*' => {
                while !self.is_blank(0) && !self.is_flow_indicator(0) {
                    if first == b'*' && self.is_colon() {
                        return self.add(' ', 1);
                    }
                    self.advance();
                }
            }
            b'-' if self.is_flow_indicator(1) => {
                self.add('\'', 1);
                self.advance();
                self.add('\'', 1);
            }
            _ => self.plain(),
        }
    }

    /// A doubled single quote is read as the end of one text and the beginning of another.
    fn quoted(&mut self, quote: u8) {
        self.depth += 1;
        self.advance();
        while let Some(byte) = self.peek(0) {
            self.advance();
            if byte == quote {
                self.depth -= 1;
                return;
            }
            if byte == b'\\' && quote == b'"' {
                self.advance();
            }
        }
    }

    fn plain(&mut self) {
        self.advance();
        while let Some(byte) = self.peek(0) {
            if self.is_colon() || self.is_flow_indicator(0) || byte == b'#' && self.follows_blank()
            {
                return;
            }
            if self.ends_line() && self.depth == 0 {
                return self.skip_indented_lines();
            }
            if byte == b'-' && self.follows_blank() && self.is_flow_indicator(1) {
                self.advance();
                return self.add(' ', 1);
            }
            self.advance();
        }
    }

    /// Moves to the next byte. In brackets and quotes, it indents a new line.
    fn advance(&mut self) {
        let ends_line = self.ends_line();
        self.at += 1;
        if ends_line {
            (self.line_start, self.key_column) = (self.at, None);
            if self.depth > 0 && !self.is_document_marker() {
                self.add(' ', self.indent.saturating_sub(self.spaces()));
            }
        }
    }

    fn skip_line(&mut self) {
        while self.peek(0).is_some() && !self.ends_line() {
            self.at += 1;
        }
    }

    /// Skips the rest of a text without quotes.
    fn skip_indented_lines(&mut self) {
        while self.peek(0).is_some() {
            self.skip_line();
            self.advance();
            let spaces = self.spaces();
            if spaces < self.indent && !self.is_blank(spaces) {
                return;
            }
        }
    }

    fn add(&mut self, character: char, count: usize) {
        let count = count.min(ADDED_MAX - self.missing.len());
        self.missing.extend(std::iter::repeat_n((self.at, character), count));
    }

    fn rest(&self) -> &[u8] {
        self.bytes.get(self.at..).unwrap_or_default()
    }

    fn peek(&self, ahead: usize) -> Option<u8> {
        self.bytes.get(self.at + ahead).copied()
    }

    fn spaces(&self) -> usize {
        self.rest().iter().take_while(|byte| **byte == b' ').count()
    }

    fn is_blank(&self, ahead: usize) -> bool {
        self.peek(ahead).is_none_or(|byte| byte.is_ascii_whitespace())
    }

    fn follows_blank(&self) -> bool {
        self.at.checked_sub(1).and_then(|at| self.bytes.get(at)).is_none_or(u8::is_ascii_whitespace)
    }

    /// Whether this is the last byte of a line break.
    fn ends_line(&self) -> bool {
        matches!(self.peek(0), Some(b'\r' | b'\n')) && !self.rest().starts_with(b"\r\n")
    }

    fn is_colon(&self) -> bool {
        self.peek(0) == Some(b':') && self.is_blank(1)
    }

    fn is_flow_indicator(&self, ahead: usize) -> bool {
        self.depth > 0 && self.peek(ahead).is_some_and(|byte| b",[]{}".contains(&byte))
    }

    fn is_document_marker(&self) -> bool {
        self.at == self.line_start
            && (self.rest().starts_with(b"---") || self.rest().starts_with(b"..."))
            && self.is_blank(3)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use crate::{json, yaml};

    /// The values are those of PyYAML.
    #[test]
    fn what_the_usual_parsers_accept_is_accepted() {
        for (text, expected) in [
            ("x:\n  t: [\n    \"ä\",\n  ]\n", r#"{"x":{"t":["ä"]}}"#),
            (
                "x:\r\n- a: {\r\nb: [c\r\nd]\r\n}\r\n  e: 1\r\n",
                r#"{"x":[{"a":{"b":["c d"]},"e":1}]}"#,
            ),
            ("x: 'a''s\nb'\ny: \"c\\\n\td\"\n", r#"{"x":"a's b","y":"cd"}"#),
            ("# c\rw: it's\rx:\r  t: [\r    1,\r  ]\r", r#"{"w":"it's","x":{"t":[1]}}"#),
            ("x: [sh, -c, cat -]\n", r#"{"x":["sh","-c","cat -"]}"#),
            ("x: [-f, -]#c\n", r#"{"x":["-f","-"]}"#),
            ("x: &a k\n*a: 1\n", r#"{"x":"k","k":1}"#),
            ("x:\n|\n  [ \"\n\n  a\ny: [\n1]\n", r#"{"x":"[ \"\n\na\n","y":[1]}"#),
            ("x: it's\n  [a\ny: [ # \"\n1]\n", r#"{"x":"it's [a","y":[1]}"#),
        ] {
            let found = yaml::read(text.as_bytes()).map(|value| json::write_in_order(&value));
            assert_eq!(found.as_deref(), Ok(expected), "{text}");
        }
    }

    #[test]
    fn errors_have_the_position_in_the_original() {
        for (text, place) in
            [("x:\n  y: [\n1, .inf]\n", (3, 4)), ("x: [\"a\"\ny: 1\nz: 2\n", (2, 1))]
        {
            let error = yaml::read(text.as_bytes()).unwrap_err();
            assert_eq!((error.line, error.column), place, "{text}");
        }
    }
}
