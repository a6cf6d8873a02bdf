//! A YAML 1.2 parser and writer, based on the events of `saphyr-parser`. It also accepts the usual deviations (`lenient_yaml`).
//!
//! Plain scalars are resolved by the core schema and not by YAML 1.1: `yes` and `no` are text, except in files of Spring
//! ([`read_for_spring`]).
//!
//! ```text
//!   0644, 01067       text: leading zeros mean octal in YAML 1.1 and decimal in 1.2
//!   +4930123456       text: a telephone number (`+` and at least seven digits)
//!   123e4567          text: the hash of a commit; as a number it would be infinite in every program
//!   other decimals    numbers that keep their literal, if it is valid in JSON
//!   0x1F, 0o17        numbers that become decimal
//!   .inf, .nan        rejected
//! ```
//!
//! An alias is a copy of its anchor's value and counts in full against the limits, which stops exponential expansion.
//! `<<` merges mappings; explicit members have precedence. The names of members (the keys of mappings) are always text.
//!
//! A file without content (empty, comments, `---`) is an empty document and not `null`: as a layer it adds nothing, and
//! inherited values remain. An explicit `null` removes them.

use std::collections::{HashMap, HashSet};
use std::fmt::Write as _;
use std::sync::Arc;

use saphyr_parser::{Event, ScalarStyle, ScanError, Span, Tag};

use super::{Bounds, ParseError, json, snake_yaml};
use crate::lenient_yaml::StrictText;
use crate::value::{Number, Object, Value};

/// YAML's limit for names that are written out. Each use of an alias as a name makes a copy.
const ALIASED_NAME_BYTES_MAX: usize = 1024;

/// Parses one document. A document without content is an empty object.
pub fn read(bytes: &[u8]) -> Result<Value, ParseError> {
    Ok(read_content(bytes)?.unwrap_or_else(Value::empty))
}

/// Parses one document. Returns `None` if it has no content.
pub fn read_content(bytes: &[u8]) -> Result<Option<Value>, ParseError> {
    Builder::default().read(bytes)
}

/// Parses one document as Spring does, with the booleans and numbers of YAML 1.1. As text, `no` would enable what
/// `@ConditionalOnProperty` checks, and `10_000` would not be a number.
pub fn read_for_spring(bytes: &[u8]) -> Result<Value, ParseError> {
    let mut builder = Builder { is_for_spring: true, ..Builder::default() };
    Ok(builder.read(bytes)?.unwrap_or_else(Value::empty))
}

/// The values and names without quotes that have another type in YAML 1.1, such as `no`, `0644`, dates and the name `404`, each
/// with its line.
pub fn ambiguous_scalars(bytes: &[u8]) -> Vec<(usize, String)> {
    let mut builder = Builder { ambiguous: Some(vec![]), ..Builder::default() };
    let is_valid = builder.read(bytes).is_ok();
    builder.ambiguous.filter(|_| is_valid).unwrap_or_default()
}

fn syntax(error: &ScanError) -> ParseError {
    let at = error.marker();
    let why = error.info();
    let why = match repair(why) {
        Some(repair) => format!("{why}; {repair}"),
        None => why.to_owned(),
    };
    ParseError::new(at.line(), at.col() + 1, why)
}

/// What to do about frequent errors whose text only helps readers of the specification.
fn repair(why: &str) -> Option<&'static str> {
    const REPAIRS: [(&str, &str); 4] = [
        (
            "mapping values are not allowed",
            "check the indentation, and put text that contains a colon and a space in quotes",
        ),
        ("unexpected character", "put text that begins with this character in quotes"),
        ("':' must be followed", "write a space after the colon, not a tab"),
        ("invalid indentation in quoted scalar", "close the quotes"),
    ];
    let found = REPAIRS.iter().find(|(begin, _)| why.starts_with(begin));
    found.map(|(_, repair)| *repair)
}

fn fault(span: Span, why: impl Into<Box<str>>) -> ParseError {
    ParseError::new(span.start.line(), span.start.col() + 1, why)
}

/// A list or mapping whose end was not reached yet. A mapping also has the name of its next value, if it was read.
enum Open {
    List {
        anchor: usize,
        list: Vec<Value>,
    },
    Mapping {
        anchor: usize,
        members: Vec<(Arc<str>, Value)>,
        merged: Vec<Object>,
        name: Option<Name>,
        /// Whether it is written in braces, without an anchor or a tag.
        is_flow: bool,
    },
}

/// The name of the next value in a mapping: a member, or the merge key `<<`.
enum Name {
    Member(Arc<str>),
    Merge,
}

#[derive(Default)]
struct Builder {
    open: Vec<Open>,
    anchors: HashMap<usize, Value>,
    bounds: Bounds,
    root: Option<Value>,
    /// The start of the current document.
    begins: Span,
    /// Whether plain scalars have the meaning of YAML 1.1.
    is_for_spring: bool,
    /// The length of the text in characters if its last line has no line break.
    open_end: Option<usize>,
    /// See [`ambiguous_scalars`]; `None` if they are not collected.
    ambiguous: Option<Vec<(usize, String)>>,
}

impl Builder {
    fn read(&mut self, bytes: &[u8]) -> Result<Option<Value>, ParseError> {
        let text = super::text(bytes, super::ParserLimits::LARGE.bytes)?;
        self.bounds = Bounds::of(super::ParserLimits::for_length(text.len()));
        // Blanks at the end are not a line of a block scalar.
        let trimmed = text.trim_end_matches([' ', '\t']);
        let has_last_break = trimmed.is_empty() || trimmed.ends_with(['\n', '\r']);
        let text = if has_last_break { trimmed } else { &*text };
        self.open_end = (!has_last_break).then(|| text.chars().count());
        for event in StrictText::of(text).events() {
            let (event, span) = event.map_err(|error| syntax(&error))?;
            self.handle_event(event, span)?;
        }
        Ok(self.root.take())
    }

    /// Remembers a plain scalar that has another type in YAML 1.1.
    fn note_ambiguous(&mut self, span: Span, text: &str) {
        let is_name = self.wants_name();
        let Some(found) = &mut self.ambiguous else { return };
        let is_typed = |value: &Value| matches!(value, Value::Bool(_) | Value::Number(_));
        let is_typed_now = plain(text).is_ok_and(|value| is_typed(&value));
        let was_typed = snake_yaml::resolve(text).map_or(is_typed_now, |value| is_typed(&value));
        let is_other = super::py_yaml::has_other_type(text, is_name);
        if is_other || (was_typed && (is_name || !is_typed_now)) {
            found.push((span.start.line(), text.to_owned()));
        }
    }

    fn handle_event(&mut self, event: Event<'_>, span: Span) -> Result<(), ParseError> {
        match event {
            Event::Nothing | Event::StreamStart | Event::StreamEnd | Event::DocumentEnd => {}
            Event::DocumentStart(_) => self.begins = span,
            // A document without content.
            Event::Scalar(text, ScalarStyle::Plain, 0, None)
                if text.is_empty() && self.open.is_empty() => {}
            Event::Scalar(..) | Event::SequenceStart(..) | Event::MappingStart(..)
                if self.open.is_empty() && self.root.is_some() =>
            {
                return Err(fault(self.begins, SECOND));
            }
            Event::SequenceStart(anchor, tag) => {
                self.begin_collection(span, tag.as_deref())?;
                let list = vec![];
                self.open.push(Open::List { anchor, list });
            }
            Event::MappingStart(anchor, tag) => {
                self.begin_collection(span, tag.as_deref())?;
                // Only braces, anchors and tags have a length.
                let has_length = span.start.index() < span.end.index();
                let is_flow = has_length && anchor == 0 && tag.is_none();
                self.open.push(Open::Mapping {
                    anchor,
                    members: vec![],
                    merged: vec![],
                    name: None,
                    is_flow,
                });
            }
            Event::SequenceEnd => {
                if let Some(Open::List { anchor, list }) = self.open.pop() {
                    self.put(span, anchor, Value::List(list))?;
                }
            }
            Event::MappingEnd => {
                if let Some(Open::Mapping { anchor, members, merged, .. }) = self.open.pop() {
                    let object = join(members, &merged)
                        .map_err(|name| fault(span, super::duplicate_name(&name)))?;
                    self.put(span, anchor, Value::Object(object))?;
                }
            }
            Event::Scalar(text, style, anchor, tag) => {
                if style == ScalarStyle::Plain && tag.is_none() {
                    self.note_ambiguous(span, &text);
                }
                let forced = tag.map(|tag| (tag.is_yaml_core_schema(), tag.suffix.clone()));
                self.scalar(span, &text, style, anchor, forced)?;
            }
            Event::Alias(anchor) => {
                let Some(value) = self.anchors.get(&anchor).cloned() else {
                    return Err(fault(span, "this alias is inside the value of its own anchor"));
                };
                if self.wants_name() {
                    let Value::Text(name) = value else { return Err(fault(span, NAME)) };
                    if name.len() > ALIASED_NAME_BYTES_MAX {
                        return Err(fault(span, "this alias is too long for the name of a member"));
                    }
                    return self.scalar(span, &name, ScalarStyle::DoubleQuoted, 0, None);
                }
                self.count(span, &value)?;
                self.put(span, 0, value)?;
            }
        }
        Ok(())
    }

    /// Whether the next event must be the name of a member.
    fn wants_name(&self) -> bool {
        matches!(self.open.last(), Some(Open::Mapping { name: None, .. }))
    }

    /// Checks the start of a list or mapping.
    fn begin_collection(&mut self, span: Span, tag: Option<&Tag>) -> Result<(), ParseError> {
        if self.wants_name() {
            return Err(fault(span, NAME));
        }
        // `!!omap` and `!!pairs` are lists of mappings. The members of a `!!set` would be `null`, which removes them.
        let is_usual = |tag: &Tag| {
            matches!(
                (tag.is_yaml_core_schema(), tag.suffix.as_str()),
                (true, "map" | "seq" | "omap" | "pairs") | (false, "!")
            )
        };
        if tag.is_some_and(|tag| !is_usual(tag)) {
            let why = "lists and mappings can only have the tags !!seq, !!map, !!omap and !!pairs";
            return Err(fault(span, why));
        }
        let depth = self.open.len() + 1;
        self.bounds.count_value(depth).map_err(|why| fault(span, why))
    }

    /// Counts all values of an alias against the limits.
    fn count(&mut self, span: Span, value: &Value) -> Result<(), ParseError> {
        let depth = self.open.len() + value.depth();
        for _ in 0..value.nodes() {
            self.bounds.count_value(depth).map_err(|why| fault(span, why))?;
        }
        Ok(())
    }

    fn scalar(
        &mut self,
        span: Span,
        text: &str,
        style: ScalarStyle,
        anchor: usize,
        tag: Option<(bool, String)>,
    ) -> Result<(), ParseError> {
        if let Some(Open::Mapping { name, members, .. }) = self.open.last_mut()
            && name.is_none()
        {
            if text == "<<" && style == ScalarStyle::Plain {
                *name = Some(Name::Merge);
                return Ok(());
            }
            check_visible(span, text, style, true)?;
            let member: Arc<str> = text.into();
            // Find duplicates here, where the line is known. In long mappings, they are found at the end of the
            // mapping.
            if members.len() < 64 && members.iter().any(|(held, _)| *held == member) {
                return Err(fault(span, super::duplicate_name(text)));
            }
            *name = Some(Name::Member(member));
            if anchor != 0 {
                // An alias copies the scalar, which is not necessarily text.
                let value = resolve(text, style, tag).map_err(|why| fault(span, why))?;
                self.anchors.insert(anchor, value);
            }
            return Ok(());
        }
        let depth = self.open.len() + 1;
        self.bounds.count_value(depth).map_err(|why| fault(span, why))?;
        check_visible(span, text, style, false)?;
        let is_whole_file = self.open.is_empty() && style == ScalarStyle::Plain && tag.is_none();
        let has_lines = span.start.line() < span.end.line();
        if is_whole_file && (has_lines || text.contains([':', '='])) {
            return Err(fault(span, ONE_TEXT));
        }
        if text.is_empty() && style == ScalarStyle::Plain && self.is_colon_in_name() {
            return Err(fault(span, NO_SPACE));
        }
        let text = match style {
            // The parser adds a line break that the file does not have.
            ScalarStyle::Literal | ScalarStyle::Folded
                if self.open_end == Some(span.end.index()) =>
            {
                text.strip_suffix('\n').unwrap_or(text)
            }
            _ => text,
        };
        let is_plain = style == ScalarStyle::Plain && tag.is_none();
        let of_spring = (self.is_for_spring && is_plain).then(|| snake_yaml::resolve(text));
        let value = match of_spring.flatten() {
            Some(value) => value,
            None => resolve(text, style, tag).map_err(|why| fault(span, why))?,
        };
        self.put(span, anchor, value)
    }

    /// Whether the present member is written like `{port:8080}`, which is a name without a value.
    fn is_colon_in_name(&self) -> bool {
        let Some(Open::Mapping { name, is_flow, .. }) = self.open.last() else {
            return false;
        };
        *is_flow && matches!(name, Some(Name::Member(name)) if name.contains(':'))
    }

    /// Adds a value to the open list or mapping, or sets the root.
    fn put(&mut self, span: Span, anchor: usize, value: Value) -> Result<(), ParseError> {
        if anchor != 0 {
            self.anchors.insert(anchor, value.clone());
        }
        match self.open.last_mut() {
            None => self.root = Some(value),
            Some(Open::List { list, .. }) => list.push(value),
            Some(Open::Mapping { members, merged, name, .. }) => match name.take() {
                Some(Name::Member(member)) => members.push((member, value)),
                Some(Name::Merge) => merge(merged, value).map_err(|why| fault(span, why))?,
                None => return Err(fault(span, NAME)),
            },
        }
        Ok(())
    }
}

const SECOND: &str = "a second document begins here, but a layer holds only one: write each to its own layer; \
    a Spring file with profiles is imported with `meridian import spring FILE --to APPLICATION/DOCUMENT`";

/// The error for `port:8080`, and for properties, certificates and other texts that are read as YAML.
const ONE_TEXT: &str = "YAML reads the whole file as one text, without names: write a space after each colon, select \
    another format with --format, such as text, or put the text in quotes";

/// The error for `{port:8080}`.
const NO_SPACE: &str =
    "the name before this has no value: write a space after its colon, or null as the value";

const NAME: &str =
    "the name of a member must be text, not a list, a mapping or an alias of another type";

/// Rejects an unquoted text whose meaning depends on an invisible character.
fn check_visible(
    span: Span,
    text: &str,
    style: ScalarStyle,
    is_name: bool,
) -> Result<(), ParseError> {
    let found = match style {
        ScalarStyle::Plain => super::encoding::find_misleading(text, is_name),
        _ => None,
    };
    let Some((at, name)) = found else {
        return Ok(());
    };
    let mut fault = fault(span, super::invisible_character(&name));
    fault.column += text.get(..at).map_or(0, |before| before.chars().count());
    Err(fault.caused_by_invisible_character())
}

/// Collects the mappings of `<<`: one mapping, or a list in which the first one has precedence.
fn merge(merged: &mut Vec<Object>, value: Value) -> Result<(), &'static str> {
    match value {
        Value::Object(object) => merged.push(object),
        Value::List(list) => {
            for element in list {
                let Value::Object(object) = element else {
                    return Err("`<<` takes a mapping, or a list of mappings");
                };
                merged.push(object);
            }
        }
        _ => return Err("`<<` takes a mapping, or a list of mappings"),
    }
    Ok(())
}

/// Adds merged members that are not set explicitly. They come first, as in other parsers.
fn join(members: Vec<(Arc<str>, Value)>, merged: &[Object]) -> Result<Object, Arc<str>> {
    let explicit = Object::from_members(members)?;
    if merged.is_empty() {
        return Ok(explicit);
    }
    let mut seen = HashSet::new();
    let all = merged.iter().chain([&explicit]).flat_map(Object::in_order);
    let all = all.filter(|(name, _)| seen.insert(Arc::clone(name)));
    let all =
        all.map(|(name, value)| (Arc::clone(name), explicit.get(name).unwrap_or(value).clone()));
    Object::from_members(all.collect())
}

/// Converts a scalar to its value.
fn resolve(
    text: &str,
    style: ScalarStyle,
    tag: Option<(bool, String)>,
) -> Result<Value, &'static str> {
    match (style, tag) {
        (_, Some((true, suffix))) => tagged(text, &suffix),
        (_, Some((false, suffix))) if suffix == "!" => match plain(text) {
            Ok(text @ Value::Text(_)) => Ok(text),
            _ => Err(
                "parsers disagree whether `!` makes this value a text: remove the tag, or write !!str",
            ),
        },
        (_, Some((false, suffix))) if !suffix.is_empty() => {
            Err("only YAML's own tags are supported")
        }
        (ScalarStyle::Plain, None) => plain(text),
        _ => Ok(Value::text(text)),
    }
}

/// Converts a scalar with one of YAML's own tags.
fn tagged(text: &str, tag: &str) -> Result<Value, &'static str> {
    match tag {
        "str" | "timestamp" => Ok(Value::text(text)),
        "binary" => {
            Err("a document has no binary values: remove !!binary to store the Base64 as text")
        }
        "null" | "bool" | "int" | "float" => {
            let value = plain(text)?;
            let fits = match (&value, tag) {
                (Value::Null, "null") | (Value::Bool(_), "bool") | (Value::Number(_), "float") => {
                    true
                }
                (Value::Number(number), _) => {
                    tag == "int" && !number.literal().contains(['.', 'e', 'E'])
                }
                _ => false,
            };
            if fits { Ok(value) } else { Err("the value does not match its tag") }
        }
        _ => Err("only the tags !!str !!int !!float !!bool !!null !!timestamp are supported"),
    }
}

/// Resolves a plain scalar by the core schema (YAML 1.2.2, section 10.3.2).
fn plain(text: &str) -> Result<Value, &'static str> {
    match text {
        "" | "~" | "null" | "Null" | "NULL" => return Ok(Value::Null),
        "true" | "True" | "TRUE" => return Ok(Value::Bool(true)),
        "false" | "False" | "FALSE" => return Ok(Value::Bool(false)),
        _ => {}
    }
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
    match unsigned {
        ".inf" | ".Inf" | ".INF" | ".nan" | ".NaN" | ".NAN" => {
            return Err("infinity and NaN are not supported; put them in quotes if they are text");
        }
        _ => {}
    }
    let radix = |digits: &str, radix| {
        u128::from_str_radix(digits, radix)
            .map_err(|_| "a hexadecimal or octal number has at most 128 bits")
            .map(|number| {
                Number::parse(&number.to_string()).map_or(Value::text(text), Value::Number)
            })
    };
    if let Some(digits) = text.strip_prefix("0x")
        && is_all(digits, |b| b.is_ascii_hexdigit())
    {
        return radix(digits, 16);
    }
    if let Some(digits) = text.strip_prefix("0o")
        && is_all(digits, |b| matches!(b, b'0'..=b'7'))
    {
        return radix(digits, 8);
    }
    let digit = |b: &u8| b.is_ascii_digit();
    if let [b'0', second, ..] = unsigned.as_bytes()
        && digit(second)
    {
        return Ok(Value::text(text));
    }
    // This is a telephone number: large numbers are not written with a `+`.
    if text.starts_with('+') && text.len() > 7 && is_all(unsigned, |b| b.is_ascii_digit()) {
        return Ok(Value::text(text));
    }
    let begins = unsigned.as_bytes().first().is_some_and(digit)
        || (unsigned.starts_with('.') && unsigned.as_bytes().get(1).is_some_and(digit));
    if !begins {
        return Ok(Value::text(text));
    }
    let number = decimal(text).filter(|number| {
        let number = number.literal().parse::<f64>();
        number.is_ok_and(f64::is_finite)
    });
    Ok(number.map_or_else(|| Value::text(text), Value::Number))
}

fn is_all(text: &str, fits: impl Fn(u8) -> bool) -> bool {
    !text.is_empty() && text.bytes().all(fits)
}

/// Converts a decimal number of the core schema to a JSON number. It keeps the literal if possible; `+1`, `.5` and `1.`
/// are valid in YAML and not in JSON.
fn decimal(text: &str) -> Option<Number> {
    if let Some(number) = Number::parse(text) {
        return Some(number);
    }
    let (sign, rest) = match text.strip_prefix('-') {
        Some(rest) => ("-", rest),
        None => ("", text.strip_prefix('+').unwrap_or(text)),
    };
    let (mantissa, exponent) = match rest.find(['e', 'E']) {
        Some(at) => rest.split_at(at),
        None => (rest, ""),
    };
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let whole = if whole.is_empty() { "0" } else { whole };
    let fraction = if fraction.is_empty() { String::new() } else { format!(".{fraction}") };
    Number::parse(&format!("{sign}{whole}{fraction}{exponent}"))
}

/// Writes a document in block style, indented by two spaces per level. Text is quoted if a parser could read it as
/// another type.
pub fn write(value: &Value) -> String {
    let mut text = String::new();
    match value {
        Value::Object(object) if !object.is_empty() => members(&mut text, object, 0),
        Value::List(list) if !list.is_empty() => elements(&mut text, list, 0),
        other => {
            scalar(&mut text, other);
            text.push('\n');
        }
    }
    text
}

fn indent(text: &mut String, level: usize) {
    for _ in 0..level {
        text.push_str("  ");
    }
}

fn members(text: &mut String, object: &Object, level: usize) {
    for (index, (name, value)) in object.in_order().enumerate() {
        // The first member of a list element follows the dash.
        if index > 0 || !text.ends_with("- ") {
            indent(text, level);
        }
        write_text(text, name);
        text.push(':');
        below(text, value, level);
    }
}

fn elements(text: &mut String, list: &[Value], level: usize) {
    for (index, value) in list.iter().enumerate() {
        if index > 0 || !text.ends_with("- ") {
            indent(text, level);
        }
        match value {
            Value::Object(object) if !object.is_empty() => {
                text.push_str("- ");
                members(text, object, level + 1);
            }
            Value::List(inner) if !inner.is_empty() => {
                text.push_str("- ");
                elements(text, inner, level + 1);
            }
            other => {
                text.push_str("- ");
                scalar(text, other);
                text.push('\n');
            }
        }
    }
}

fn below(text: &mut String, value: &Value, level: usize) {
    match value {
        Value::Object(object) if !object.is_empty() => {
            text.push('\n');
            members(text, object, level + 1);
        }
        Value::List(list) if !list.is_empty() => {
            text.push('\n');
            elements(text, list, level + 1);
        }
        other => {
            text.push(' ');
            scalar(text, other);
            text.push('\n');
        }
    }
}

fn scalar(text: &mut String, value: &Value) {
    match value {
        Value::Text(string) => write_text(text, string),
        Value::Number(number) if needs_tag(number.literal()) => {
            text.push_str("!!float ");
            text.push_str(number.literal());
        }
        other => text.push_str(&json::write(other)),
    }
}

/// Whether YAML 1.1 reads a number as text: there, an exponent needs a sign, and a dot before it. A tag keeps the literal.
fn needs_tag(literal: &str) -> bool {
    let Some((mantissa, exponent)) = literal.split_once(['e', 'E']) else {
        return false;
    };
    let is_portable = mantissa.contains('.') && exponent.starts_with(['+', '-']);
    !is_portable && literal.parse::<f64>().is_ok_and(f64::is_finite)
}

/// Writes a value on one line, with brackets and braces.
pub(super) fn write_flow(value: &Value) -> String {
    let mut text = String::new();
    match value {
        Value::List(list) => {
            let elements: Vec<String> = list.iter().map(write_flow).collect();
            text = format!("[{}]", elements.join(", "));
        }
        Value::Object(object) => {
            let members = object.in_order().map(|(name, value)| {
                format!("{}: {}", write_flow(&Value::Text(Arc::clone(name))), write_flow(value))
            });
            text = format!("{{{}}}", members.collect::<Vec<_>>().join(", "));
        }
        other => scalar(&mut text, other),
    }
    text
}

/// Writes text, with quotes unless every parser reads it as text without them. This includes parsers of YAML 1.1, where
/// `no`, `1_000` and `12:30` are not text.
fn write_text(text: &mut String, string: &str) {
    const WORDS: [&str; 10] = ["y", "n", "yes", "no", "on", "off", "true", "false", "null", "~"];
    let bytes = string.as_bytes();
    let begins = bytes.first().is_some_and(|b| b.is_ascii_alphabetic() || matches!(b, b'/' | b'_'));
    let inside = bytes.iter().all(|b| {
        b.is_ascii_alphanumeric() || matches!(b, b'/' | b'_' | b'-' | b'.' | b' ' | b'@' | b'+')
    });
    let word = WORDS.iter().any(|word| string.eq_ignore_ascii_case(word));
    if begins && inside && !word && !string.ends_with(' ') && string.len() <= 120 {
        text.push_str(string);
    } else {
        let mut quoted = String::new();
        json::write_string(&mut quoted, string);
        for c in quoted.chars() {
            // Parsers reject these characters or read them as line breaks.
            if matches!(
                c,
                '\u{80}'
                    ..='\u{9f}' | '\u{2028}' | '\u{2029}' | '\u{feff}' | '\u{fffe}' | '\u{ffff}'
            ) {
                // Writing to a string cannot fail.
                let _ = write!(text, "\\u{:04x}", u32::from(c));
            } else {
                text.push(c);
            }
        }
    }
}
