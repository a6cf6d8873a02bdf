//! The syntaxes in which programs keep a connection to PostgreSQL.
//!
//! ```text
//!   URL          postgresql+psycopg://a:secret@one,[::1]:5433/orders?sslmode=require
//!                jdbc:postgresql://one/orders?user=a&password=secret
//!   keywords     host=one dbname=orders user=a password='secret'
//!   semicolons   Host=one;Database=orders;Username=a;Password="secret"       ADO.NET, ODBC, PDO
//!   JSON         objects with such fields, or with any of the above in a string
//! ```
//!
//! The parsers of drivers normalise their input and reject the options of other drivers. These only
//! locate the fields that a rotation needs, so that all other bytes can stay.

use std::collections::BTreeMap;
use std::ops::Range;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use serde_json::value::RawValue;
use zeroize::Zeroizing;

/// The characters that have a meaning in URLs.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');
const JSON_DEPTH_MAX: usize = 8;

/// The meaning of a field.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Key {
    User,
    Password,
    Hosts,
    Ports,
    Database,
    Options,
    SearchPath,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Quoting {
    None,
    Percent,
    Keyword,
    Semicolon,
}

pub struct Field {
    pub key: Key,
    /// Without quotes and escapes.
    pub text: Zeroizing<String>,
    /// The position in the value, including `quotes`.
    pub span: Range<usize>,
    quoting: Quoting,
    quotes: Option<(char, char)>,
    pub is_in_json: bool,
}

/// The fields of one connection string or JSON object.
pub struct Connection(pub Vec<Field>);

impl Connection {
    /// The last field with this key, which is the one that drivers use.
    pub fn get(&self, key: Key) -> Option<&str> {
        self.0.iter().rfind(|field| field.key == key).map(|field| field.text.as_str())
    }

    /// A value that consists of a password.
    pub fn bare(value: &str) -> Self {
        let password = value.trim();
        Self(vec![Field::new(Key::Password, password, span(value, password), Quoting::None)])
    }
}

impl Key {
    fn named(name: &str) -> Option<Self> {
        Some(match normalised(name).as_str() {
            "user" | "username" | "userid" | "uid" => Self::User,
            "password" | "passwd" | "pass" | "pwd" | "psw" => Self::Password,
            "host" | "hostname" | "server" | "servername" => Self::Hosts,
            "port" => Self::Ports,
            "dbname" | "database" | "databasename" | "db" => Self::Database,
            "options" => Self::Options,
            "searchpath" | "currentschema" | "schema" => Self::SearchPath,
            _ => return None,
        })
    }

    /// Members of objects are often named like variables: `PGUSER`, `DB_PASSWORD`.
    fn of_member(name: &str) -> Option<Self> {
        let name = normalised(name);
        let prefixes = ["", "pg", "db", "database", "postgres", "postgresql", "springdatasource"];
        prefixes.iter().find_map(|prefix| Self::named(name.strip_prefix(prefix)?))
    }
}

fn normalised(name: &str) -> String {
    name.replace([' ', '_', '-', '.'], "").to_ascii_lowercase()
}

impl Field {
    fn new(key: Key, text: &str, span: Range<usize>, quoting: Quoting) -> Self {
        let text = Zeroizing::new(text.to_owned());
        Self { key, text, span, quoting, quotes: None, is_in_json: false }
    }

    /// A text as it must be written in the place of this field.
    pub fn encode(&self, text: &str) -> Zeroizing<String> {
        let is_plain = text.chars().all(|c| c.is_alphanumeric() || "_-.@".contains(c));
        let quotes = self.quotes.or((!is_plain).then_some(('\'', '\'')));
        let encoded = Zeroizing::new(match (self.quoting, quotes) {
            (Quoting::Percent, _) => percent_encoded(text),
            (Quoting::None, _) | (_, None) => text.to_owned(),
            (Quoting::Keyword, _) => {
                format!("'{}'", text.replace('\\', r"\\").replace('\'', r"\'"))
            }
            (Quoting::Semicolon, Some((open, close))) => {
                format!("{open}{}{close}", text.replace(close, &format!("{close}{close}")))
            }
        });
        if self.is_in_json {
            return Zeroizing::new(encoded.replace('\\', r"\\").replace('"', "\\\""));
        }
        encoded
    }
}

pub fn percent_encoded(text: &str) -> String {
    utf8_percent_encode(text, RESERVED).to_string()
}

/// The connections in a value; none if its syntax is unknown.
pub fn connections(value: &str) -> Vec<Connection> {
    let mut found = vec![];
    match serde_json::from_str(value) {
        Ok(json) => search_json(value, json, 0, &mut found),
        Err(_) => found.extend(connection_string(value)),
    }
    found
}

/// The position of `part`, which is a slice of `whole`.
fn span(whole: &str, part: &str) -> Range<usize> {
    let start = part.as_ptr().addr().saturating_sub(whole.as_ptr().addr());
    start..start + part.len()
}

fn connection_string(text: &str) -> Option<Connection> {
    // A string of one syntax is often a single long field in the other.
    let best_pairs = || {
        let readings = [Quoting::Semicolon, Quoting::Keyword].map(|quoting| pairs(text, quoting));
        readings.into_iter().flatten().max_by_key(Vec::len).filter(|fields| fields.len() > 1)
    };
    url(text).or_else(best_pairs).map(Connection)
}

fn url(text: &str) -> Option<Vec<Field>> {
    let (scheme, rest) = text.trim().split_once("://")?;
    let is_libpq = |name| matches!(name, "postgres" | "postgresql");
    let is_known = |name| is_libpq(name) || matches!(name, "pgsql" | "postgis" | "ecto");
    if !scheme.split([':', '+']).any(is_known) || text.trim().contains('\n') {
        return None;
    }

    let (location, query) = rest.split_once('?').unwrap_or((rest, ""));
    let (authority, database) = location.split_once('/').unwrap_or((location, ""));
    let (login, hosts) = authority.rsplit_once('@').unwrap_or(("", authority));
    let (user, password) = login.split_once(':').unwrap_or((login, ""));
    let field = |key, raw: &str, encoded: &str| {
        let decoded = percent_decode_str(encoded).decode_utf8_lossy();
        (!raw.is_empty()).then(|| Field::new(key, &decoded, span(text, raw), Quoting::Percent))
    };

    let parts = [
        (Key::User, user),
        (Key::Password, password),
        (Key::Hosts, hosts),
        (Key::Database, database),
    ];
    let parameters = query.split('&').filter_map(|parameter| {
        let (name, raw) = parameter.split_once('=')?;
        // A plus sign is a space for most drivers, but not for libpq.
        let plus = if is_libpq(scheme) && !raw.starts_with("-c+") { "+" } else { " " };
        field(Key::named(name)?, raw, &Zeroizing::new(raw.replace('+', plus)))
    });
    Some(
        parts.into_iter().filter_map(|(key, raw)| field(key, raw, raw)).chain(parameters).collect(),
    )
}

/// Reads `name=value` pairs that are separated by spaces or by semicolons.
fn pairs(text: &str, quoting: Quoting) -> Option<Vec<Field>> {
    let mut rest = text.strip_prefix("pgsql:").unwrap_or(text);
    let mut fields = vec![];
    loop {
        rest = rest.trim_start_matches(|c: char| c.is_whitespace() || c == ';');
        if rest.is_empty() {
            return Some(fields);
        }

        let (name, value) = rest.split_once('=')?;
        let value = value.trim_start();
        let quotes = match (value.chars().next(), quoting) {
            (Some('\''), _) => Some(('\'', '\'')),
            (Some('"'), Quoting::Semicolon) => Some(('"', '"')),
            (Some('{'), Quoting::Semicolon) => Some(('{', '}')),
            _ => None,
        };
        let (decoded, length) = pair_value(value, quoting, quotes.map(|(_, close)| close))?;
        let (raw, after) = value.split_at_checked(length)?;
        if let Some(key) = Key::named(name) {
            fields.push(Field { quotes, ..Field::new(key, &decoded, span(text, raw), quoting) });
        }
        rest = after;
    }
}

/// The value at the start of a text, and the number of its bytes there.
fn pair_value(
    text: &str,
    quoting: Quoting,
    close: Option<char>,
) -> Option<(Zeroizing<String>, usize)> {
    let has_backslashes = quoting == Quoting::Keyword;
    if !has_backslashes && close.is_none() {
        let value = text.split(';').next()?.trim_end();
        return Some((Zeroizing::new(value.to_owned()), value.len()));
    }

    let mut value = Zeroizing::new(String::new());
    let mut characters = text.char_indices().skip(usize::from(close.is_some())).peekable();
    while let Some((at, character)) = characters.next() {
        let is_doubled = characters.peek().is_some_and(|(_, next)| *next == character);
        let is_close = Some(character) == close;
        let is_escape = if has_backslashes { character == '\\' } else { is_close && is_doubled };
        match character {
            _ if is_escape => value.push(characters.next()?.1),
            _ if is_close => return Some((value, at + 1)),
            _ if close.is_none() && character.is_whitespace() => return Some((value, at)),
            _ => value.push(character),
        }
    }
    close.is_none().then_some((value, text.len()))
}

fn search_json(value: &str, json: &RawValue, depth: usize, found: &mut Vec<Connection>) {
    let object: BTreeMap<String, &RawValue> = serde_json::from_str(json.get()).unwrap_or_default();
    let list: Vec<&RawValue> = serde_json::from_str(json.get()).unwrap_or_default();
    let members = object.into_iter().map(|(name, member)| (Key::of_member(&name), member));

    let mut own = vec![];
    for (key, member) in members.chain(list.into_iter().map(|element| (None, element))) {
        let (raw, place) = (member.get(), span(value, member.get()));
        let Ok(text) = serde_json::from_str::<String>(raw).map(Zeroizing::new) else {
            if key == Some(Key::Ports) {
                own.push(Field::new(Key::Ports, raw, place, Quoting::None));
            } else if depth < JSON_DEPTH_MAX {
                search_json(value, member, depth + 1, found);
            }
            continue;
        };

        let whole = |key| Connection(vec![Field::new(key, &text, 0..text.len(), Quoting::None)]);
        let embedded = connection_string(&text).filter(|_| key != Some(Key::Password));
        // A URL without a password belongs to the user and password beside it.
        let is_complete = embedded.as_ref().is_some_and(|it| it.get(Key::Password).is_some());
        let Some(mut connection) = embedded.or_else(|| key.map(whole)) else {
            continue;
        };
        let offsets = escaped_offsets(raw, &text);
        let moved = |at: usize| place.start + offsets.get(at).copied().unwrap_or_default();
        for field in &mut connection.0 {
            field.span = moved(field.span.start)..moved(field.span.end);
            field.is_in_json = true;
        }
        if is_complete {
            found.push(connection);
        } else {
            own.append(&mut connection.0);
        }
    }
    if !own.is_empty() {
        found.push(Connection(own));
    }
}

/// For each byte of a text and for its end, the position in `literal`, its JSON string.
fn escaped_offsets(literal: &str, text: &str) -> Vec<usize> {
    let (mut offsets, mut at) = (vec![], 1);
    for character in text.chars() {
        offsets.extend(std::iter::repeat_n(at, character.len_utf8()));
        at += match literal.as_bytes().get(at..) {
            Some([b'\\', b'u', ..]) => 6 * character.len_utf16(),
            Some([b'\\', ..]) => 2,
            _ => character.len_utf8(),
        };
    }
    offsets.push(at);
    offsets
}
