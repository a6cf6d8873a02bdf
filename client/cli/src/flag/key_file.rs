//! Files with keys: one key per line, or a column of CSV.
//!
//! Spreadsheets and Windows write byte-order marks, UTF-16, other separators and other ends of lines. Excel writes a first line such as
//! `sep=;`, and its format for the Macintosh ends lines with a carriage return.

use std::borrow::Cow;
use std::path::Path;

use crate::failure::Failure;
use crate::input;

/// The separators that spreadsheets use.
const SEPARATORS: [char; 3] = [',', ';', '\t'];

/// The maximum size of a file, in bytes: more than a hundred million keys.
const FILE_BYTES_MAX: u64 = 4 << 30;

/// Reads the keys of a file, without empty ones. With `column`, the file is CSV whose first line has the names of the columns.
pub(super) fn read(file: &Path, column: Option<&str>) -> Result<Vec<String>, Failure> {
    let bytes = input::read(file, FILE_BYTES_MAX)?;
    let is_csv = column.is_some() || file.extension().is_some_and(|end| end == "csv");
    let keys = text(&bytes).and_then(|mut text| {
        if !text.contains('\n') {
            text = text.replace('\r', "\n");
        }
        if is_csv {
            column_of(&text, column)
        } else {
            Ok(text.lines().map(str::to_owned).collect())
        }
    });
    let mut keys = keys.map_err(|why| Failure::general(format!("{}: {why}", file.display())))?;
    for key in &mut keys {
        if key.trim().len() < key.len() {
            *key = key.trim().to_owned();
        }
    }
    keys.retain(|key| !key.is_empty());
    if keys.is_empty() {
        return Err(Failure::general(format!("{}: the file has no keys", file.display())));
    }
    Ok(keys)
}

/// Decodes UTF-8, and UTF-16 with a byte-order mark.
fn text(bytes: &[u8]) -> Result<String, String> {
    let utf_16 = |rest: &[u8], read: fn([u8; 2]) -> u16| {
        let (units, _) = rest.as_chunks();
        let units: Vec<u16> = units.iter().map(|unit| read(*unit)).collect();
        String::from_utf16(&units).map_err(|_| "the file is not valid UTF-16".to_owned())
    };
    match bytes {
        [0xff, 0xfe, rest @ ..] => utf_16(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => utf_16(rest, u16::from_be_bytes),
        _ => {
            let bytes = bytes.strip_prefix(b"\xef\xbb\xbf").unwrap_or(bytes);
            let text = std::str::from_utf8(bytes);
            let text = text.map_err(|error| {
                let before = bytes.get(..error.valid_up_to()).unwrap_or_default();
                let line = before.split(|byte| *byte == b'\n').count();
                format!("line {line} is not UTF-8")
            });
            text.map(str::to_owned)
        }
    }
}

/// The fields of a column. Without a name, there must be only one, and the first line is a key as well.
fn column_of(text: &str, column: Option<&str>) -> Result<Vec<String>, String> {
    let (separator, first_line, text) = separator_of(text);
    let text = check_quotes(text, separator, first_line)?;
    let mut format = csv::ReaderBuilder::new();
    format.delimiter(separator as u8).terminator(csv::Terminator::Any(b'\n'));
    let reader = format.has_headers(false).flexible(true).from_reader(text.as_bytes());
    let mut records = reader.into_records().map(|record| record.map_err(|error| error.to_string()));
    let at = match column {
        None => 0,
        Some(column) => {
            let names = records.next().transpose()?.unwrap_or_default();
            let names: Vec<&str> = names.iter().map(str::trim).collect();
            place_of(column, &names).ok_or_else(|| {
                let names = names.join(", ");
                format!("there is no column {column:?}; the columns are {names}")
            })?
        }
    };
    let mut fields = vec![];
    for record in records {
        let record = record?;
        if column.is_none() && record.len() > 1 {
            return Err(format!(
                "the file has {} columns; choose one with --column, by its name in the first line",
                record.len()
            ));
        }
        fields.extend(record.get(at).map(str::to_owned));
    }
    Ok(fields)
}

/// The place of a column. Upper and lower case are equal if only one name matches then.
fn place_of(column: &str, names: &[&str]) -> Option<usize> {
    let exact = names.iter().position(|name| *name == column);
    exact.or_else(|| {
        let wanted = column.to_lowercase();
        let is_same = |name: &&str| name.to_lowercase() == wanted;
        let at = names.iter().position(is_same)?;
        (names.iter().filter(|name| is_same(name)).count() == 1).then_some(at)
    })
}

/// The first line shows the separator, or names it: `sep=;`. Also returns the records with the number of their first line.
fn separator_of(text: &str) -> (char, usize, &str) {
    let (first, rest) = text.split_once('\n').unwrap_or((text, ""));
    let named = first.trim_end().strip_prefix("sep=");
    let is_named =
        |separator: &char| named.is_some_and(|name| name.strip_prefix(*separator) == Some(""));
    if let Some(separator) = SEPARATORS.into_iter().find(is_named) {
        return (separator, 2, rest);
    }
    let count = |separator: &char| (first.matches(*separator).count(), *separator == ',');
    (SEPARATORS.into_iter().max_by_key(count).unwrap_or(','), 1, text)
}

/// Rejects a quotation mark that is never closed, and removes spaces before a quoted field. The reader would take the rest of the file
/// as one key, and the quotation marks after a space as part of a key.
fn check_quotes(text: &str, separator: char, first_line: usize) -> Result<Cow<'_, str>, String> {
    let (mut line, mut record_line) = (first_line, first_line);
    let mut is_quoted = false;
    for byte in text.bytes() {
        is_quoted ^= byte == b'"';
        line += usize::from(byte == b'\n');
        if byte == b'\n' && !is_quoted {
            record_line = line;
        }
    }
    if is_quoted {
        return Err(format!("a quotation mark in line {record_line} has no second one"));
    }
    if !text.contains(" \"") {
        return Ok(text.into());
    }
    let parts = text.split('"').enumerate().map(|(number, part)| {
        let trimmed = part.trim_end_matches(' ');
        let begins_field =
            trimmed.ends_with([separator, '\n']) || (number == 0 && trimmed.is_empty());
        if number % 2 == 0 && begins_field { trimmed } else { part }
    });
    Ok(parts.collect::<Vec<_>>().join("\"").into())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn keys(name: &str, content: &[u8], column: Option<&str>) -> Result<Vec<String>, String> {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join(name);
        std::fs::write(&file, content).unwrap();
        read(&file, column).map_err(|failure| format!("{failure:?}"))
    }

    #[test]
    fn lines_of_all_systems_are_read() {
        let utf_16: Vec<u8> =
            "\u{feff}ann\r\nbjörn\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
        for content in
            ["ann\nbjörn".as_bytes(), "\u{feff}ann\r\n\r\n björn \r\n".as_bytes(), &utf_16[..]]
        {
            assert_eq!(keys("keys.txt", content, None).unwrap(), ["ann", "björn"]);
        }
        let comma = keys("keys.txt", b"a,b\n\"c\"", None).unwrap();
        assert_eq!(comma, ["a,b", "\"c\""]);
    }

    #[test]
    fn a_column_of_csv_is_read() {
        let content = b"id;e-mail;name\r\n1;\"a;b@example.com\";\"Ann \"\"A\"\"\n\"\r\n2;c@example.com;\r\n3\n";
        let found = keys("users.csv", content, Some("e-mail")).unwrap();
        assert_eq!(found, ["a;b@example.com", "c@example.com"]);
        assert_eq!(keys("x", b"id,name\n1,a", Some("id")).unwrap(), ["1"]);
        assert_eq!(keys("x.csv", b"\"a,b\"\nc", None).unwrap(), ["a,b", "c"]);
        for content in [
            &b"sep=;\r\nid;E-Mail\r\n1;a,b\r\n"[..],
            b"id,e-mail\r1,\"a,b\"\r",
            b"id, \"e-mail\"\r\n1, \"a,b\"\r\n",
            b"E-MAIL;e-Mail;e-mail\nx;y;a,b",
        ] {
            assert_eq!(keys("x.csv", content, Some("e-mail")).unwrap(), ["a,b"]);
        }
    }

    #[test]
    fn problems_say_what_to_do() {
        let cases: [(&str, &[u8], Option<&str>, &str); 7] = [
            ("a.csv", b"id,name\n1,a", None, "2 columns"),
            ("a.csv", b"id,name", Some("mail"), "the columns are id, name"),
            ("a.csv", b"Id,ID\n1,2", Some("id"), "the columns are Id, ID"),
            ("a.csv", b"id\n\"a\nb", Some("id"), "line 2"),
            ("a.csv", b"sep=;\nid\n\"a\nb\"\n\"c\nd", Some("id"), "line 5"),
            ("a.txt", b"a\n\xff", None, "line 2 is not UTF-8"),
            ("a.txt", b"\n \r\n", None, "no keys"),
        ];
        for (name, content, column, expected) in cases {
            let why = keys(name, content, column).unwrap_err();
            assert!(why.contains(expected), "{why}");
        }
    }
}
