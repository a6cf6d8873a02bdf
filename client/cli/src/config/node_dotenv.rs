//! The values of an env file that dotenv for Node reads in another way than Meridian.
//!
//! Meridian follows the library for Python. That for Node ends an unquoted value at any `#`, and
//! knows no escapes but `\n` and `\r` in double quotes.

use std::collections::BTreeMap;

use meridian_domain::config::format::dotenv;
use meridian_domain::config::value::Value;

pub(crate) const NOTE: &str = "dotenv for Node reads another value, because of `#` or a backslash; \
    between backticks, a value stays exactly as it is";

/// The names of these variables.
pub(crate) fn differences(file: &str) -> Vec<String> {
    let Ok(variables) = dotenv::read(file.as_bytes()) else { return vec![] };
    let file = file.replace("\r\n", "\n");

    // For each name, the file from its last value on: a quoted value can have several lines.
    let (mut places, mut rest) = (BTreeMap::new(), &*file);
    for line in file.split_inclusive('\n') {
        if let Some((before, _)) = line.split_once('=') {
            let value = rest.get(before.len() + 1..).unwrap_or_default();
            let name = before.trim().trim_start_matches("export ").trim_start();
            places.insert(name, value.trim_start_matches([' ', '\t']));
        }
        rest = rest.get(line.len()..).unwrap_or_default();
    }

    let differs = |(name, text): &(&str, &str)| matches!(variables.step(name), Some(Value::Text(own)) if **own != read_value(text));
    places.into_iter().filter(differs).map(|(name, _)| name.into()).collect()
}

/// The value at the beginning of a text.
fn read_value(text: &str) -> String {
    let mut characters = text.chars();
    let Some(quote @ ('"' | '\'' | '`')) = characters.next() else {
        return text.split(['#', '\n']).next().unwrap_or_default().trim().into();
    };

    let mut value = String::new();
    while let Some(character) = characters.next().filter(|it| *it != quote) {
        value.push(character);
        if character == '\\' && quote != '`' {
            value.extend(characters.next());
        }
    }
    if quote == '"' { value.replace(r"\n", "\n").replace(r"\r", "\r") } else { value }
}
