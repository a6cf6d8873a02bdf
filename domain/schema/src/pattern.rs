//! The regular expressions of `pattern` and `patternProperties`.
//!
//! Most schemas use an engine with linear run time. A schema with look-ahead or look-behind needs
//! one that backtracks, and three limits bound its work:
//!
//! - A match ends after [`BACKTRACKS_MAX`] steps back. The document is then rejected.
//! - Nested look-around and backreferences are refused, so a match takes at most quadratic time.
//! - The texts of one document have a common budget ([`is_affordable`]).

use fancy_regex::{Expr, RegexBuilder};
use meridian_core::limits::PATTERN_BYTES_MAX;
use serde_json::{Map, Value};

use crate::invalid::Invalid;
use crate::keyword;

/// The maximum number of steps back in one match.
pub const BACKTRACKS_MAX: usize = 20_000;
/// The maximum number of look-arounds in one pattern. Each is compiled separately.
const LOOK_AROUNDS_MAX: usize = 32;
/// The budget of a document: one text of 32 KiB, or about 50,000 short texts and names.
const COST_MAX: usize = 1 << 30;

/// The advice for a pattern that neither engine accepts.
pub const UNSUPPORTED: &str = "it is malformed, too large, or has a backreference, which cannot be matched in linear time; \
    put `\\` before a literal `{` or `-`, write `[\\s\\S]` for `[^]`, and use `maxLength` instead of large repetitions";

/// A compiled pattern for the names of fields.
#[derive(Clone, Debug)]
pub enum Pattern {
    Linear(regex::Regex),
    LookAround(Box<fancy_regex::Regex>),
}

impl Pattern {
    pub(crate) fn new(text: &str) -> Result<Self, String> {
        let Some(translated) = translate(text)? else {
            return linear(text).map(Self::Linear);
        };
        let built = RegexBuilder::new(&translated)
            .backtrack_limit(BACKTRACKS_MAX)
            .delegate_size_limit(PATTERN_BYTES_MAX)
            .delegate_dfa_size_limit(PATTERN_BYTES_MAX)
            .build();
        built.map(|regex| Self::LookAround(Box::new(regex))).map_err(|error| error.to_string())
    }

    /// A name that exceeds a limit counts as a match, so that a sensitive value stays hidden.
    pub(crate) fn is_match(&self, name: &str) -> bool {
        match self {
            Self::Linear(regex) => regex.is_match(name),
            Self::LookAround(regex) => {
                text_cost(name) > COST_MAX || regex.is_match(name).unwrap_or(true)
            }
        }
    }
}

/// Compiles a pattern with a limit on its size; matching takes linear time.
pub fn linear(pattern: &str) -> Result<regex::Regex, String> {
    regex::RegexBuilder::new(pattern)
        .size_limit(PATTERN_BYTES_MAX)
        .dfa_size_limit(PATTERN_BYTES_MAX)
        .build()
        .map_err(|error| match error {
            regex::Error::CompiledTooBig(_) => "it is too large".to_owned(),
            error => error.to_string().replace('\n', " "),
        })
}

/// Whether a document may be checked with the backtracking engine.
pub fn is_affordable(document: &Value) -> bool {
    cost(document) <= COST_MAX
}

fn cost(value: &Value) -> usize {
    match value {
        Value::String(text) => text_cost(text),
        Value::Array(items) => items.iter().map(cost).fold(0, usize::saturating_add),
        Value::Object(fields) => {
            let each = fields.iter().flat_map(|(name, field)| [text_cost(name), cost(field)]);
            each.fold(0, usize::saturating_add)
        }
        _ => 0,
    }
}

fn text_cost(text: &str) -> usize {
    text.len().saturating_pow(2).max(BACKTRACKS_MAX)
}

/// Checks and translates the patterns of a schema for the backtracking engine. It also searches
/// below unknown keywords, because references can point there.
pub fn prepare(schema: &Value, path: &str) -> Result<Value, Invalid> {
    let fields = match schema {
        Value::Object(fields) => fields,
        Value::Array(items) => {
            let items = items.iter().enumerate();
            return items.map(|(at, item)| prepare(item, &format!("{path}/{at}"))).collect();
        }
        _ => return Ok(schema.clone()),
    };

    let mut prepared = Map::new();
    for (name, value) in fields {
        let below = format!("{path}/{}", keyword::escape_token(name));
        let translated = |text: &String| match translate(text) {
            Ok(None) if is_too_large(text) => Err(Invalid::Pattern {
                path: below.clone(),
                pattern: text.clone(),
                why: UNSUPPORTED.into(),
            }),
            Ok(translated) => Ok(translated.unwrap_or_else(|| text.clone())),
            Err(why) => Err(Invalid::Pattern { path: below.clone(), pattern: text.clone(), why }),
        };
        let value = match value {
            Value::String(text) if name == "pattern" => translated(text)?.into(),
            _ => prepare(value, &below)?,
        };
        let is_pattern = path.ends_with("/patternProperties");
        prepared.insert(if is_pattern { translated(name)? } else { name.clone() }, value);
    }
    Ok(prepared.into())
}

/// The backtracking engine would accept such a pattern, and count its repetitions one by one.
fn is_too_large(pattern: &str) -> bool {
    // Without Unicode, `\w` is as small as in ECMA-262.
    let built = regex::bytes::RegexBuilder::new(pattern)
        .unicode(false)
        .size_limit(PATTERN_BYTES_MAX)
        .build();
    matches!(built, Err(regex::Error::CompiledTooBig(_)))
}

/// Translates a pattern with look-around from ECMA-262, where `\d` and `\w` are only ASCII.
/// Returns `None` for other patterns, which the validator translates itself.
fn translate(pattern: &str) -> Result<Option<String>, String> {
    let (mut translated, mut in_class) = (String::new(), false);
    let mut characters = pattern.chars();
    while let Some(character) = characters.next() {
        match (character, in_class) {
            ('\\', _) => match (characters.next(), in_class) {
                (Some('d'), true) => translated.push_str("0-9"),
                (Some('w'), true) => translated.push_str("_0-9A-Za-z"),
                (Some('d'), false) => translated.push_str("[0-9]"),
                (Some('w'), false) => translated.push_str("[_0-9A-Za-z]"),
                (Some('D'), false) => translated.push_str("[^0-9]"),
                (Some('W'), false) => translated.push_str("[^_0-9A-Za-z]"),
                (escaped, _) => translated.extend([character].into_iter().chain(escaped)),
            },
            ('[', true) => translated.push_str(r"\["),
            _ => {
                in_class = character == '[' || in_class && character != ']';
                translated.push(character);
            }
        }
    }

    let Ok(tree) = Expr::parse_tree(&translated) else { return Ok(None) };
    match look_arounds(&tree.expr)? {
        0 => Ok(None),
        1..=LOOK_AROUNDS_MAX => Ok(Some(translated)),
        _ => {
            Err(format!("it has more than {LOOK_AROUNDS_MAX} look-arounds; split it with `allOf`"))
        }
    }
}

/// Escapes the hyphen in classes such as `[\w-.]`. JavaScript takes it literally, but the validator
/// refuses it as a range. Valid patterns stay unchanged.
pub fn escape_hyphens(pattern: &str) -> String {
    let (mut escaped, mut in_class) = (String::new(), false);
    let mut characters = pattern.chars();
    while let Some(character) = characters.next() {
        escaped.push(character);
        in_class = character == '[' || in_class && character != ']';
        if character == '\\'
            && let Some(next) = characters.next()
        {
            escaped.push(next);
            let end = characters.as_str().strip_prefix('-');
            let is_range = end.is_some_and(|end| !end.starts_with([']', '-']));
            if in_class && is_range && "dswDSW".contains(next) {
                escaped.push('\\');
            }
        }
    }
    escaped
}

/// Counts the look-arounds, and refuses constructs whose cost has no bound.
fn look_arounds(expression: &Expr) -> Result<usize, String> {
    let inside = expression.children_iter().map(look_arounds).sum::<Result<usize, _>>()?;
    match expression {
        Expr::LookAround(..) if inside == 0 => Ok(1),
        Expr::LookAround(..) => {
            Err("look-around cannot be nested; split it with `allOf` and `not`".into())
        }
        Expr::Backref { .. } | Expr::SubroutineCall(_) => Err(UNSUPPORTED.into()),
        _ => Ok(inside),
    }
}
