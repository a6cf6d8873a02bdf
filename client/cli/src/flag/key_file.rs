//! Files with keys: one key per line, or a column of CSV.
//!
//! Spreadsheets and Windows write byte-order marks, UTF-16, other separators and other ends of lines. Excel writes a first line such as
//! `sep=;`, and its format for the Macintosh ends lines with a carriage return.
//!
//! Only hashes of the keys are stored, so that nobody can see later what was read. Everything that looks misread is therefore rejected.

use std::ffi::OsStr;
use std::path::Path;

use crate::failure::Failure;
use crate::terminal::input;

/// The separators that spreadsheets use.
const SEPARATORS: [char; 3] = [',', ';', '\t'];

/// The maximum size of a file, in bytes. The five million keys of the largest segment exceed
/// [`input::FILE_BYTES_MAX`]; this allows rows of 200 bytes.
const FILE_BYTES_MAX: u64 = 1 << 30;

/// The usual words in the name of a column with keys.
const HEADER_WORDS: [&str; 20] = [
    "id",
    "ids",
    "key",
    "keys",
    "uuid",
    "e",
    "mail",
    "email",
    "emails",
    "address",
    "user",
    "users",
    "name",
    "login",
    "customer",
    "account",
    "tenant",
    "device",
    "targeting",
    "number",
];

/// The labels that spreadsheets give to a row of totals.
const TOTALS: [&str; 8] =
    ["total", "totals", "grand total", "subtotal", "sum", "summe", "gesamt", "gesamtergebnis"];

/// What spreadsheets and databases write for a cell without a value.
const MISSING: [&str; 9] =
    ["#N/A", "#NV", "#REF!", "#VALUE!", "#NAME?", "#DIV/0!", "NULL", "NaN", "\\N"];

/// The number of keys that are shown after a file was read.
const SHOWN_MAX: usize = 3;

/// A line after the last one. It is no record of its own if a quotation mark is never closed.
const END: &str = "\0";

/// Reads the keys of a file, without empty ones. With `column`, the file is CSV whose first line has the names of the columns.
pub(super) fn read(file: &Path, column: Option<&str>) -> Result<Vec<String>, Failure> {
    let text = input::read_text(file, FILE_BYTES_MAX)?;
    let text =
        if text.contains('\r') { text.replace("\r\n", "\n").replace('\r', "\n") } else { text };
    let is_table = |end: &OsStr| end.eq_ignore_ascii_case("csv") || end.eq_ignore_ascii_case("tsv");
    let keys = if column.is_some() || file.extension().is_some_and(is_table) {
        column_of(&text, column)
    } else {
        lines_of(&text)
    };
    let keys = keys.map_err(|why| Failure::general(format!("{}: {why}", file.display())))?;
    if keys.is_empty() {
        return Err(Failure::general(format!("{}: the file has no keys", file.display())));
    }
    let first = keys.get(..SHOWN_MAX).unwrap_or(&keys);
    note!("meridian: keys in {}: {}, beginning with {first:?}", file.display(), keys.len());
    Ok(keys)
}

fn lines_of(text: &str) -> Result<Vec<String>, String> {
    let mut keys = vec![];
    for (index, line) in text.lines().enumerate() {
        if line.trim().contains(SEPARATORS) {
            return Err(format!(
                "line {} has several columns; choose one with --column, by its name in the first line. A key with a comma, \
                 semicolon or tab needs quotation marks in a .csv file",
                index + 1
            ));
        }
        keys.extend(key(line).map_err(|why| format!("line {}: {why}", index + 1))?);
    }
    Ok(keys)
}

/// The key in a line or a field; none if it is empty.
fn key(text: &str) -> Result<Option<String>, &'static str> {
    let text = text.trim();
    if text.contains(['"', '\n']) {
        return Err(
            "the key has a quotation mark or a line break; if this is CSV, name the file .csv or give --column",
        );
    }
    let is_rounded = text.split_once("E+").is_some_and(|(digits, exponent)| {
        digits.replace(',', ".").parse::<f64>().is_ok() && exponent.parse::<u8>().is_ok()
    });
    if is_rounded {
        return Err(
            "the key is a number that a spreadsheet has rounded; export the column as text",
        );
    }
    Ok((!text.is_empty()).then(|| text.to_owned()))
}

/// The same for a cell of a table. A file with one key per line can have such keys.
fn key_in_cell(text: &str) -> Result<Option<String>, &'static str> {
    if MISSING.contains(&text.trim()) {
        return Err("the cell has a mark for a missing value instead of a key; empty it");
    }
    let has_decimals = text.trim().split_once('.').is_some_and(|(whole, fraction)| {
        whole.parse::<u64>().is_ok() && matches!(fraction, "0" | "00")
    });
    if has_decimals {
        return Err("the key is a whole number with decimals; export the column as text");
    }
    key(text)
}

/// The keys in a column. Without a name, there must be only one, and no header.
fn column_of(text: &str, column: Option<&str>) -> Result<Vec<String>, String> {
    let (separator, first_line, text) = separator_of(text);
    // The reader would take a quotation mark after a blank as a part of the field.
    let text = text.replace(&format!("{separator} \""), &format!("{separator}\"")) + "\n" + END;
    let line_of = |record: &csv::StringRecord| {
        let (line, byte) = record.position().map_or((1, 0), |at| (at.line(), at.byte()));
        // The position is before the empty lines that the reader has skipped.
        let rest = text.get(byte as usize..).unwrap_or_default();
        line as usize + first_line - 1 + rest.len() - rest.trim_start_matches('\n').len()
    };
    let mut format = csv::ReaderBuilder::new();
    format.delimiter(separator as u8).has_headers(false).flexible(true);
    let (mut keys, mut layout) = (vec![], column.is_none().then_some((0, 1)));
    let mut last = None;

    for record in format.from_reader(text.as_bytes()).into_records() {
        let record = record.map_err(|error| error.to_string())?;
        if record.iter().next_back().is_some_and(|last| last != END && last.ends_with(END)) {
            return Err(format!("a quotation mark in line {} has no second one", line_of(&record)));
        }
        if record.iter().all(|field| field == END || field.trim().is_empty()) {
            continue;
        }
        let Some((at, width)) = layout else {
            layout = Some((header(column.unwrap_or_default(), &record)?, record.len()));
            continue;
        };
        if record.len() != width {
            let (line, count) = (line_of(&record), record.len());
            return Err(match column {
                None => format!(
                    "line {line} has {count} columns; choose one with --column, by its name in the first line"
                ),
                Some(_) => format!(
                    "line {line} has {count} columns instead of {width}; a field with {separator:?} needs quotation marks"
                ),
            });
        }
        let found = key_in_cell(record.get(at).unwrap_or_default());
        keys.extend(found.map_err(|why| format!("line {}: {why}", line_of(&record)))?);
        last = Some(record).filter(|record| record.get(at).is_some_and(|it| !it.trim().is_empty()));
    }

    if let Some(last) = last.filter(is_totals) {
        return Err(format!(
            "line {} looks like a row of totals; remove it, or move it up if it has a key",
            line_of(&last)
        ));
    }
    match keys.split_first() {
        Some((first, rest)) if column.is_none() && is_header(first, rest) => Err(format!(
            "the first line looks like the name of a column; add --column {first:?}, or name the file .txt if it is a key"
        )),
        _ => Ok(keys),
    }
}

fn is_totals(record: &csv::StringRecord) -> bool {
    let label = record.iter().map(str::trim).find(|field| !field.is_empty()).unwrap_or_default();
    let label = label.split([':', '(']).next().unwrap_or_default().trim();
    TOTALS.iter().any(|total| total.eq_ignore_ascii_case(label))
}

/// Whether the first line consists of usual words, or lacks the digits or `@` that all others have.
fn is_header(first: &str, rest: &[String]) -> bool {
    let is_usual = |word: &str| {
        let mut ends = HEADER_WORDS.iter().filter_map(|start| word.strip_prefix(start));
        ends.any(|end| end.is_empty() || HEADER_WORDS.contains(&end))
    };
    let is_identifier = |key: &str| key.contains(|c: char| c.is_ascii_digit() || c == '@');
    first.to_lowercase().split([' ', '_', '-']).all(is_usual)
        || !is_identifier(first) && !rest.is_empty() && rest.iter().all(|key| is_identifier(key))
}

/// The place of a column in the first line.
fn header(column: &str, names: &csv::StringRecord) -> Result<usize, String> {
    let names: Vec<&str> = names.iter().map(str::trim).collect();
    place_of(column, &names).ok_or_else(|| {
        format!("there is no column {column:?}; the columns are {}", names.join(", "))
    })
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
    }

    #[test]
    fn a_column_of_csv_is_read() {
        let content = b"id;e-mail;name\r\n1;\"a;b@example.com\";\"Ann \"\"A\"\"\n\"\r\n2;c@example.com;\r\n\r\n;;\n";
        let found = keys("users.csv", content, Some("e-mail")).unwrap();
        assert_eq!(found, ["a;b@example.com", "c@example.com"]);
        let inches = b"item,email\n27\" screen,ann\ncable,bob\n24\" screen,eve\n";
        assert_eq!(keys("i.csv", inches, Some("email")).unwrap(), ["ann", "bob", "eve"]);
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
        let cases: [(&str, &[u8], Option<&str>, &str); 15] = [
            ("a.csv", b"id\n1001.0", Some("id"), "line 2: the key is a whole number"),
            ("a.csv", b"id\n1\n#N/A", Some("id"), "line 3: the cell has a mark"),
            ("USERS.CSV", b"id,name\n1,a", None, "line 1 has 2 columns"),
            ("u.tsv", b"id\tname\n1\ta", None, "line 1 has 2 columns"),
            ("users", b"ann\n1,a", None, "line 2 has several columns"),
            ("q.txt", b"\"ann\"", None, "line 1: the key has a quotation mark"),
            (
                "c.csv",
                b"name,email\n\nLee, Ann,ann\n",
                Some("email"),
                "line 3 has 3 columns instead of 2",
            ),
            ("e.txt", b"1\n1.23457E+15", None, "line 2: the key is a number"),
            ("a.csv", b"id,name\n1,a", None, "2 columns"),
            ("a.csv", b"id,name", Some("mail"), "the columns are id, name"),
            ("a.csv", b"Id,ID\n1,2", Some("id"), "the columns are Id, ID"),
            ("a.csv", b"id\n\"a\nb", Some("id"), "line 2"),
            ("a.csv", b"sep=;\nid;x\na;\"1\n2\"\n\"c\nd", Some("id"), "line 5"),
            ("a.txt", b"a\n\xff", None, "line 2"),
            ("a.txt", b"\n \r\n", None, "no keys"),
        ];
        for (name, content, column, expected) in cases {
            let why = keys(name, content, column).unwrap_err();
            assert!(why.contains(expected), "{why}");
        }
    }
}
