//! `${NAME}` in env files, which dotenv for Python, Laravel and Compose replace, and Meridian does not.
//!
//! An import converts it to a reference where all of them use the same value. Every other place is named with its line.

use meridian_domain::config::format::Format;
use meridian_domain::config::pointer::Pointer;
use meridian_domain::config::source::Source;
use meridian_domain::config::value::{Object, Value};

/// An env file with its variables.
struct EnvFile {
    text: String,
    variables: Value,
}

/// A line that sets a variable.
#[derive(Clone, Copy)]
struct Definition {
    line: usize,
    /// The single quote or backtick before its value. The tools disagree about what is between them.
    quote: Option<char>,
    is_repeated: bool,
}

impl EnvFile {
    fn read(body: &[u8], format: &str) -> Option<Self> {
        let format = Format::named(format.trim_start_matches('.'))
            .filter(|format| *format == Format::Env)?;
        let text = format.decode(body).ok()?;
        if !text.contains("${") && !text.contains('`') {
            return None;
        }
        Some(Self { variables: format.read(body).ok()?, text: text.into_owned() })
    }

    /// The last line that sets a variable.
    fn definition(&self, name: &str) -> Option<Definition> {
        let mut found: Option<Definition> = None;
        for (index, line) in self.text.lines().enumerate() {
            let line = line.trim_start();
            let line = line.strip_prefix("export ").unwrap_or(line);
            if let Some((_, value)) = line.split_once('=').filter(|(own, _)| own.trim() == name) {
                let quote = value.trim_start().chars().next().filter(|c| matches!(c, '\'' | '`'));
                found = Some(Definition { line: index + 1, quote, is_repeated: found.is_some() });
            }
        }
        found
    }

    /// The variables with placeholders, in the order of the file.
    fn with_placeholders(&self) -> impl Iterator<Item = (&str, &str, Definition)> {
        let members = self.variables.as_object().into_iter().flat_map(Object::in_order);
        members.filter_map(|(name, value)| match value {
            Value::Text(text) if placeholders(text).next().is_some() => {
                Some((&**name, &**text, self.definition(name)?))
            }
            _ => None,
        })
    }

    /// The reference for a placeholder in a line, if an earlier line sets its variable for good.
    fn reference(&self, placeholder: &str, line: usize) -> Option<String> {
        let (name, default) = placeholder.split_once(":-").unwrap_or((placeholder, ""));
        let at = Pointer::root().child(name);
        // Compose uses the default for an empty value, and Python does not.
        let is_clear = default.is_empty() || *self.variables.at(&at)? != Value::text("");
        let set = self.definition(name)?;
        (is_clear && set.line < line && !set.is_repeated && !name.contains('#'))
            .then(|| format!("${{ref:#{at}}}"))
    }
}

/// What is between the braces of each `${NAME}` and `${NAME:-DEFAULT}`.
fn placeholders(text: &str) -> impl Iterator<Item = &str> {
    let inner = text.split("${").skip(1).filter_map(|rest| Some(rest.split_once('}')?.0));
    inner.filter(|inner| inner.split_once(':').is_none_or(|(_, rest)| rest.starts_with('-')))
}

/// An env file with references instead of the placeholders that can be converted. `None` if there are none.
pub(crate) fn with_references(body: &[u8], format: &str) -> Option<Vec<u8>> {
    let file = EnvFile::read(body, format)?;
    let mut wanted = file.variables.clone();
    for (name, text, own) in file.with_placeholders() {
        // A second dollar sign would make the reference a text.
        if own.quote.is_some() || text.contains("$${") {
            continue;
        }
        let mut converted = text.to_owned();
        for placeholder in placeholders(text) {
            if let Some(reference) = file.reference(placeholder, own.line) {
                converted = converted.replace(&format!("${{{placeholder}}}"), &reference);
            }
        }
        wanted.set_at(&Pointer::root().child(name), Value::text(&converted));
    }
    if wanted == file.variables {
        return None;
    }
    Some(Source::new(format, body.to_vec())?.patched(&wanted)?.bytes().to_vec())
}

/// Names the lines with placeholders, and those with backticks.
pub(super) fn report(name: &str, body: &[u8], format: &str) {
    let Some(file) = EnvFile::read(body, format) else { return };
    for (variable, _) in file.variables.as_object().into_iter().flatten() {
        if let Some(own) = file.definition(variable).filter(|own| own.quote == Some('`')) {
            eprintln!(
                "meridian: {name}, line {}: backticks are quotes here and in dotenv for Node, but not for Python",
                own.line
            );
        }
    }
    for (variable, _, own) in file.with_placeholders() {
        eprintln!(
            "meridian: {name}, line {}: programs get the ${{..}} in {variable} as text; write ${{ref:#/NAME}} for a variable of the \
             same document",
            own.line
        );
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn only_placeholders_of_earlier_variables_become_references() {
        let text = "APP=Shop\n# sender\nFROM=\"${APP} ${APP:-x}\"\nURL=//${HOST}/${APP}\nHOST=db\nRAW='${APP}'\nKEY=${secret:a/b}\n";
        let converted = with_references(text.as_bytes(), "env").unwrap();
        assert!(String::from_utf8_lossy(&converted).contains("# sender"));
        let file = EnvFile::read(&converted, "env").unwrap();
        let from = file.variables.as_object().unwrap().get("FROM");
        assert_eq!(from, Some(&Value::text("${ref:#/APP} ${ref:#/APP}")));
        let left: Vec<_> =
            file.with_placeholders().map(|(_, text, own)| (text, own.line)).collect();
        assert_eq!(left, [("//${HOST}/${ref:#/APP}", 4), ("${APP}", 6)]);
        assert_eq!(with_references(b"A=1\nB=${A}\nA=2\n", "env"), None);
    }
}
