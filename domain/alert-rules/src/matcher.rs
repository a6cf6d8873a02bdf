//! Matchers: conditions for labels, in the syntax of Alertmanager.
//!
//! ```text
//!   severity="critical"    severity != info    instance=~"web-.*"    {instance!~"db\\..*", "host name"="a"}
//! ```
//!
//! A missing label is equal to an empty one. Regular expressions match the whole value. Quotation marks around a value are optional;
//! `\"`, `\\` and `\n` stand for a quotation mark, a backslash and a line feed. A backslash before another character is one.
//!
//! Silences are stored in the notation of the first release, which has no escapes in regular expressions. Each stored matcher
//! therefore keeps its meaning, and members of that release read new ones correctly.

use meridian_core::text::excerpt;
use regex::{Regex, RegexBuilder};

use crate::label::LabelSet;

/// The longest matcher, in bytes.
const BYTES_MAX: usize = 1_024;
/// The largest compiled expression, in bytes. Matching takes linear time.
const REGEX_BYTES_MAX: usize = 128 << 10;
/// The operators. Longer ones are first, because `=` is a part of them.
const OPERATORS: [Operator; 4] = [
    Operator { text: "=~", is_positive: true, is_expression: true },
    Operator { text: "!~", is_positive: false, is_expression: true },
    Operator { text: "!=", is_positive: false, is_expression: false },
    Operator { text: "=", is_positive: true, is_expression: false },
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Operator {
    text: &'static str,
    /// Whether the label must match; otherwise it must not.
    is_positive: bool,
    is_expression: bool,
}

/// A condition for a label.
#[derive(Clone, Debug)]
pub struct Matcher {
    /// In the syntax of Alertmanager.
    text: Box<str>,
    label: Box<str>,
    operator: Operator,
    /// The text or the regular expression, without escapes.
    value: Box<str>,
    expression: Option<Regex>,
}

impl PartialEq for Matcher {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl Eq for Matcher {}

/// Whether a character ends a label name without quotation marks.
fn is_reserved(c: char) -> bool {
    c.is_whitespace() || "{}!=~,\\\"'`".contains(c)
}

fn escape(text: &str) -> String {
    text.replace('\\', "\\\\").replace('\n', "\\n").replace('"', "\\\"")
}

/// Removes the escapes of a text. `None` if it contains a quotation mark without one.
fn unescape(text: &str) -> Option<String> {
    let mut plain = String::new();
    let mut characters = text.chars();
    while let Some(c) = characters.next() {
        match c {
            '"' => return None,
            '\\' => match characters.next() {
                Some('n') => plain.push('\n'),
                Some(escaped @ ('"' | '\\')) => plain.push(escaped),
                other => {
                    plain.push('\\');
                    plain.extend(other);
                }
            },
            c => plain.push(c),
        }
    }
    Some(plain)
}

/// The text between quotation marks at the beginning of `text`, and what follows.
fn quoted(text: &str) -> Option<(String, &str)> {
    let text = text.strip_prefix('"')?;
    let mut is_escaped = false;
    let end = text.find(|c| {
        let is_end = c == '"' && !is_escaped;
        is_escaped = c == '\\' && !is_escaped;
        is_end
    });
    let (inner, rest) = text.split_at_checked(end?)?;
    Some((unescape(inner)?, rest.strip_prefix('"')?))
}

/// Splits a list at the commas outside of quotation marks.
fn split(list: &str) -> Vec<&str> {
    let (mut is_quoted, mut is_escaped) = (false, false);
    let mut parts: Vec<&str> = list
        .split(|c| {
            is_quoted ^= c == '"' && !is_escaped;
            is_escaped = c == '\\' && !is_escaped;
            c == ',' && !is_quoted
        })
        .collect();
    // A comma after the last matcher is allowed.
    if parts.last().is_some_and(|last| last.trim().is_empty()) {
        parts.pop();
    }
    parts
}

impl Matcher {
    /// Parses a list of matchers, which may be in braces. All of them must match. The error is a message for people.
    pub fn parse(text: &str) -> Result<Vec<Self>, String> {
        let list = text.trim();
        let list = list.strip_prefix('{').unwrap_or(list);
        let list = list.strip_suffix('}').unwrap_or(list);
        split(list).into_iter().map(Self::parse_one).collect()
    }

    fn parse_one(text: &str) -> Result<Self, String> {
        let invalid = |why: &str| {
            format!("{} is not a matcher such as severity=\"critical\": {why}", excerpt(text))
        };
        let text = text.trim();
        let (label, rest) = match quoted(text) {
            Some(found) => found,
            None => {
                let (label, rest) = text.split_at(text.find(is_reserved).unwrap_or(text.len()));
                (label.to_owned(), rest)
            }
        };
        if label.is_empty() {
            return Err(invalid("it does not begin with the name of a label"));
        }
        let rest = rest.trim_start();
        let found = OPERATORS.iter().find_map(|operator| {
            let value = rest.strip_prefix(operator.text)?;
            Some((*operator, value.trim()))
        });
        let (operator, value) = found.ok_or_else(|| invalid("use one of = != =~ !~"))?;
        let value = if value.starts_with('"') {
            quoted(value).filter(|(_, rest)| rest.is_empty()).map(|(value, _)| value)
        } else {
            unescape(value)
        };
        let value =
            value.ok_or_else(|| invalid("a quotation mark within the value needs a backslash"))?;
        Self::new(&label, operator, &value)
    }

    /// The matcher of its parts, as in older documents of Alertmanager.
    pub(crate) fn of(label: &str, operator: &str, value: &str) -> Result<Self, String> {
        let operator = OPERATORS.iter().find(|known| known.text == operator);
        let operator = operator.ok_or_else(|| "there is no such operator".to_owned())?;
        Self::new(label, *operator, value)
    }

    fn new(label: &str, operator: Operator, value: &str) -> Result<Self, String> {
        let name = if label.contains(is_reserved) {
            format!("\"{}\"", escape(label))
        } else {
            label.to_owned()
        };
        let text = format!("{name}{}\"{}\"", operator.text, escape(value));
        let expression = if operator.is_expression {
            let expression =
                RegexBuilder::new(&format!("^(?s:{value})$")).size_limit(REGEX_BYTES_MAX).build();
            let wrong = |_| {
                format!("the regular expression of {} is not valid or too large", excerpt(&text))
            };
            Some(expression.map_err(wrong)?)
        } else {
            None
        };
        let (label, value) = (label.into(), value.into());
        let matcher = Self { text: text.into(), label, operator, value, expression };
        if matcher.stored().len() > BYTES_MAX {
            return Err(format!("{} has more than {BYTES_MAX} bytes", excerpt(&matcher.text)));
        }
        Ok(matcher)
    }

    pub fn matches(&self, labels: &LabelSet) -> bool {
        let value = labels.get(&self.label).map_or("", |value| value);
        let is_match = match &self.expression {
            None => *self.value == *value,
            Some(expression) => expression.is_match(value),
        };
        is_match == self.operator.is_positive
    }

    /// The matcher in the syntax of Alertmanager.
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// Whether members of the first release can read it: they know only plain names of labels.
    pub fn is_plain(&self) -> bool {
        self.label.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'_')
    }

    /// The notation in rows: regular expressions have no escapes, and texts only those of `\` and `"`.
    pub(crate) fn stored(&self) -> String {
        let value = if self.operator.is_expression {
            self.value.to_string()
        } else {
            self.value.replace('\\', "\\\\").replace('"', "\\\"")
        };
        let name = if self.is_plain() {
            self.label.to_string()
        } else {
            format!("\"{}\"", escape(&self.label))
        };
        format!("{name}{}\"{value}\"", self.operator.text)
    }

    pub(crate) fn from_stored(text: &str) -> Option<Self> {
        let (label, rest) = quoted(text).or_else(|| {
            let end = text.find(|c: char| !c.is_ascii_alphanumeric() && c != '_')?;
            let (label, rest) = text.split_at_checked(end)?;
            Some((label.to_owned(), rest))
        })?;
        let operator = OPERATORS.iter().find(|operator| rest.starts_with(operator.text))?;
        let value = rest.strip_prefix(operator.text)?;
        let value = value.strip_prefix('"')?.strip_suffix('"')?;
        if operator.is_expression {
            return Self::new(&label, *operator, value).ok();
        }
        let value = value.replace("\\\"", "\"").replace("\\\\", "\\");
        Self::new(&label, *operator, &value).ok()
    }
}

/// Parses lists of matchers, all of which must match.
pub fn parse_all<T: AsRef<str>>(texts: &[T]) -> Result<Vec<Matcher>, String> {
    let parsed = texts.iter().map(|text| Matcher::parse(text.as_ref()));
    Ok(parsed.collect::<Result<Vec<_>, _>>()?.concat())
}

/// Whether all matchers match. This is true if there are none.
pub fn all_match(matchers: &[Matcher], labels: &LabelSet) -> bool {
    matchers.iter().all(|matcher| matcher.matches(labels))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    fn labels(pairs: &[(&str, &str)]) -> LabelSet {
        let pairs = pairs.iter();
        pairs.map(|(a, b)| ((*a).into(), (*b).into())).collect()
    }

    /// The label sets of the results below, one for each digit.
    fn label_sets() -> Vec<LabelSet> {
        let of = |instance: &str| labels(&[("instance", instance)]);
        vec![
            LabelSet::new(),
            labels(&[("severity", "critical")]),
            labels(&[("severity", "info")]),
            of("web.example.com"),
            of("web-7"),
            of("web"),
            labels(&[("instance", "web"), ("severity", "critical")]),
            of("db.example.com"),
            of("say \"hi\", ok"),
            of("a\\b"),
            of("a\nb"),
            of("a\\"),
            of("web example"),
            of("'web'"),
        ]
    }

    /// The results are those of `amtool config routes test` 0.25 for a route with the matcher, and the errors those of
    /// `amtool check-config`.
    #[test]
    fn matchers_have_the_meaning_that_they_have_in_alertmanager() {
        let sets = label_sets();
        for (text, expected) in [
            (r#"severity="critical""#, "01000010000000"),
            ("severity=critical", "01000010000000"),
            ("severity = critical", "01000010000000"),
            (r#"{severity="critical"}"#, "01000010000000"),
            (r#"{severity="critical",}"#, "01000010000000"),
            (r#"severity!="info""#, "11011111111111"),
            ("severity!=critical", "10111101111111"),
            (r#"severity="""#, "10011101111111"),
            ("severity=", "10011101111111"),
            (r#"severity!="""#, "01100010000000"),
            (r#"instance=~"web\\.example\\.com""#, "00010000000000"),
            (r#"instance=~"web\.example\.com""#, "00010000000000"),
            ("instance=~web.*", "00011110000010"),
            (r#"instance=~"web""#, "00000110000000"),
            (r#"instance!~"db\\..*""#, "11111110111111"),
            (r#"instance=~"web-\\d+""#, "00001000000000"),
            (r#"instance=~"web-\d+""#, "00001000000000"),
            (r#"instance="web", severity="critical""#, "00000010000000"),
            (r#"{instance="web.example.com", severity!="info"}"#, "00010000000000"),
            (r#"instance=~"web,db|web.example.com""#, "00010000000000"),
            (r#"instance="say \"hi\", ok""#, "00000000100000"),
            (r#"instance="a\\b""#, "00000000010000"),
            (r#"instance="a\b""#, "00000000010000"),
            (r#"instance="a\nb""#, "00000000001000"),
            (r#"instance=~"a\nb""#, "00000000001000"),
            ("{}", "11111111111111"),
            ("", "11111111111111"),
            (r#"instance="a\\""#, "00000000000100"),
            ("instance='web'", "00000000000001"),
            ("instance=web example", "00000000000010"),
            (r#"service:name="x""#, "00000000000000"),
            (r"instance=a\", "00000000000100"),
            ("severity=~critical|info", "01100010000000"),
            (r#"severity="critical"}"#, "01000010000000"),
            (r#"{severity="critical""#, "01000010000000"),
        ] {
            let matchers = Matcher::parse(text).unwrap();
            let results = sets.iter().map(|set| u8::from(all_match(&matchers, set)).to_string());
            assert_eq!(results.collect::<String>(), expected, "{text}");
        }
        for text in [
            r#"instance="a"b""#,
            r#"instance=a"b"#,
            r#"instance="a"#,
            "severity",
            "=a",
            r#"a b="c""#,
            r#"instance=~"(""#,
            r#"a="1",,b="2""#,
            r#"severity="critical",""#,
            r#"instance="a\""#,
            r#"severity=="critical""#,
            r#"severity="critical" instance="web""#,
            r#"a=~"(x{1000}){1000}""#,
            &format!("a={}", "x".repeat(2_000)),
        ] {
            assert!(Matcher::parse(text).is_err(), "{text}");
        }
    }

    /// Alertmanager accepts them since 0.27.
    #[test]
    fn names_of_labels_can_have_quotation_marks() {
        let set = labels(&[("host name", "a"), ("größe", "1")]);
        for text in [r#""host name"="a""#, r#"{"host name"=~"a|b", größe=1}"#] {
            let matchers = Matcher::parse(text).unwrap();
            assert!(
                all_match(&matchers, &set) && !all_match(&matchers, &LabelSet::new()),
                "{text}"
            );
            let again = matchers.iter().map(|matcher| Matcher::from_stored(&matcher.stored()));
            assert_eq!(again.collect::<Option<Vec<_>>>(), Some(matchers.clone()));
        }
    }

    /// Rows of the first release contain these texts. Regular expressions had no escapes there, and commas no meaning.
    #[test]
    fn a_stored_matcher_keeps_its_meaning() {
        for (stored, value, is_match, shown) in [
            (r#"a=~"web\.example""#, "web.example", true, r#"a=~"web\\.example""#),
            (r#"a=~"web\\.example""#, "web.example", false, r#"a=~"web\\\\.example""#),
            (r#"a=~"web\\.example""#, r"web\xexample", true, r#"a=~"web\\\\.example""#),
            (r#"a!~"db\\..*""#, "db.example", true, r#"a!~"db\\\\..*""#),
            (r#"a=~"say "x"""#, r#"say "x""#, true, r#"a=~"say \"x\"""#),
            (r#"a="C:\\new""#, r"C:\new", true, r#"a="C:\\new""#),
            (r#"a="x", b="y""#, "x", false, r#"a="x\", b=\"y""#),
        ] {
            let matcher = Matcher::from_stored(stored).unwrap();
            assert_eq!(matcher.matches(&labels(&[("a", value)])), is_match, "{stored} {value}");
            assert_eq!(matcher.as_str(), shown);
            assert_eq!(Matcher::parse(shown).unwrap(), std::slice::from_ref(&matcher));
            assert_eq!(Matcher::from_stored(&matcher.stored()).unwrap(), matcher);
        }
    }
}
