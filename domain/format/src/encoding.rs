//! Character encodings of all formats.
//!
//! Supported are UTF-8 with or without a byte-order mark, and UTF-16 and UTF-32 as written by Windows tools. Without a
//! byte-order mark, UTF-16 is recognized by the zero byte of its first character (YAML 1.2.2, section 5.2). Java's
//! properties can also be ISO-8859-1.
//!
//! Errors name invisible characters: a no-break space that was copied from a web page looks like a blank.

use std::borrow::Cow;

use super::{ParseError, ParseErrorKind};

/// Decodes a document. The limit applies to the decoded text.
pub fn decode(bytes: &[u8], limit: usize) -> Result<Cow<'_, str>, ParseError> {
    let too_large = |found: usize| {
        let why = format!("a document has at most {limit} bytes, this one has {found}");
        ParseError::at("", 0, why)
    };
    // No encoding takes more than four bytes where UTF-8 takes one.
    if bytes.len() / 4 > limit {
        return Err(too_large(bytes.len()));
    }
    let text = match bytes {
        [0xef, 0xbb, 0xbf, rest @ ..] => utf_8(rest)?,
        [0xff, 0xfe, 0, 0, rest @ ..] => utf_32(rest, u32::from_le_bytes)?,
        [0, 0, 0xfe, 0xff, rest @ ..] => utf_32(rest, u32::from_be_bytes)?,
        [0xff, 0xfe, rest @ ..] => utf_16(rest, u16::from_le_bytes)?,
        [0xfe, 0xff, rest @ ..] => utf_16(rest, u16::from_be_bytes)?,
        [1..=0xff, 0, ..] => utf_16(bytes, u16::from_le_bytes)?,
        [0, 1..=0xff, ..] => utf_16(bytes, u16::from_be_bytes)?,
        _ => utf_8(bytes)?,
    };
    if text.len() > limit {
        return Err(too_large(text.len()));
    }
    Ok(text)
}

/// Decodes Java's properties. Their traditional encoding is ISO-8859-1, so a file that has no character of UTF-8 is read
/// as such.
pub(super) fn decode_properties(bytes: &[u8], limit: usize) -> Result<Cow<'_, str>, ParseError> {
    let decoded = decode(bytes, limit);
    if decoded.is_ok() || bytes.contains(&0) || bytes.len() > limit {
        return decoded;
    }
    // ISO-8859-1 has no letters from 0x80 to 0x9f: there, the file has another encoding.
    let is_latin = bytes
        .utf8_chunks()
        .all(|chunk| chunk.valid().is_ascii() && chunk.invalid().iter().all(|byte| *byte >= 0xa0));
    if is_latin { Ok(Cow::Owned(bytes.iter().copied().map(char::from).collect())) } else { decoded }
}

fn utf_8(bytes: &[u8]) -> Result<Cow<'_, str>, ParseError> {
    let text = std::str::from_utf8(bytes).map_err(|error| {
        let (valid, _) = bytes.split_at_checked(error.valid_up_to()).unwrap_or_default();
        let valid = std::str::from_utf8(valid).unwrap_or_default();
        let why = "this is not text in UTF-8; if the file has another encoding, save it as UTF-8";
        ParseError::at(valid, valid.len(), why)
    })?;
    Ok(Cow::Borrowed(text))
}

fn utf_16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<Cow<'static, str>, ParseError> {
    let (units, rest) = bytes.as_chunks::<2>();
    let decoded: Result<String, _> =
        char::decode_utf16(units.iter().map(|bytes| unit(*bytes))).collect();
    match decoded {
        Ok(text) if rest.is_empty() => Ok(Cow::Owned(declared_as_utf_8(text))),
        _ => Err(ParseError::at(
            "",
            0,
            "the text begins as UTF-16 and is not UTF-16 throughout; save it as UTF-8",
        )),
    }
}

fn utf_32(bytes: &[u8], unit: fn([u8; 4]) -> u32) -> Result<Cow<'static, str>, ParseError> {
    let (units, rest) = bytes.as_chunks::<4>();
    let decoded: Option<String> = units.iter().map(|bytes| char::from_u32(unit(*bytes))).collect();
    match decoded {
        Some(text) if rest.is_empty() => Ok(Cow::Owned(declared_as_utf_8(text))),
        _ => Err(ParseError::at(
            "",
            0,
            "the text begins as UTF-32 and is not UTF-32 throughout; save it as UTF-8",
        )),
    }
}

/// Corrects the declaration of XML that was converted: parsers reject UTF-8 that declares UTF-16.
fn declared_as_utf_8(mut text: String) -> String {
    let name = || {
        let (declaration, _) = text.split_once("?>").filter(|_| text.starts_with("<?xml"))?;
        let (_, rest) = declaration.split_once("encoding")?.1.split_once(['"', '\''])?;
        let start = declaration.len() - rest.len();
        Some(start..start + rest.find(['"', '\''])?)
    };
    if let Some(name) = name() {
        text.replace_range(name, "UTF-8");
    }
    text
}

/// The name of a character that is invisible or looks like a blank; none for all others.
pub fn invisible(c: char) -> Option<String> {
    let name = match c {
        ' ' | '\t' | '\n' | '\r' => return None,
        '\0' => "a zero character",
        '\u{a0}' => "a no-break space",
        '\u{ad}' => "a soft hyphen",
        '\u{2007}' => "a figure space",
        '\u{202f}' => "a narrow no-break space",
        '\u{1680}' | '\u{2000}'..='\u{200a}' | '\u{205f}' | '\u{3000}' => "a wide space",
        '\u{200b}' => "a zero-width space",
        '\u{200c}' | '\u{200d}' | '\u{2060}' => "a zero-width joiner",
        '\u{feff}' => "a byte-order mark",
        '\u{85}' | '\u{2028}' | '\u{2029}' => "a line separator",
        '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' => {
            "a mark of the writing direction"
        }
        c if c.is_control() => "a control character",
        _ => return None,
    };
    Some(format!("{name} (U+{:04X})", u32::from(c)))
}

/// Finds an invisible character that changes the meaning of an unquoted text. Returns its byte offset and name.
///
/// This is one after a colon or after a leading dash. In a name, it is also one at the beginning or at the end; in a
/// value, also one at an end if the text without it would be a number, `true` or `false`.
pub(super) fn find_misleading(text: &str, is_name: bool) -> Option<(usize, String)> {
    if text.is_ascii() {
        return None;
    }
    let mut found = text.char_indices().filter_map(|(at, c)| Some((at, invisible(c)?)));
    let (first, name) = found.next()?;
    let last = text.chars().next_back().and_then(invisible);
    let bare = text.trim_matches(|c: char| c.is_whitespace() || invisible(c).is_some());
    let before = text.get(..first).unwrap_or_default().trim_end();
    let hides_syntax = before.ends_with(':') || before == "-";
    let is_wrong = hides_syntax
        || if is_name {
            first == 0 || last.is_some()
        } else {
            bare.len() < text.len() && !matches!(super::parse_scalar(bare), super::Value::Text(_))
        };
    is_wrong.then_some((first, name))
}

/// Adds the invisible character that may have caused an error: one on the same line or the line before.
pub(super) fn add_invisible_character(fault: ParseError, text: &str) -> ParseError {
    if fault.kind == ParseErrorKind::InvisibleCharacter {
        return fault;
    }
    let lines = text.lines().enumerate();
    let near = lines.skip(fault.line.saturating_sub(2)).take(2);
    let found = near
        .filter_map(|(line, content)| {
            let mut chars = content.chars().enumerate();
            chars.find_map(|(column, c)| Some((line + 1, column + 1, invisible(c)?)))
        })
        .last();
    let Some((line, column, name)) = found else {
        return fault;
    };
    ParseError {
        why: format!("{}; there is {name} at line {line}, column {column}", fault.why).into(),
        ..fault
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;
    use crate::{Format, json};

    #[test]
    fn every_format_is_read_in_every_encoding_of_windows() {
        for (format, text) in [
            (Format::Json, "{\"a\": \"ä😀\"}"),
            (Format::Yaml, "a: ä😀\n"),
            (Format::Toml, "a = \"ä😀\"\n"),
            (Format::Properties, "a=ä😀\r\n"),
            (Format::Env, "a=ä😀\r\n"),
        ] {
            let wanted = json::read("{\"a\":\"ä😀\"}".as_bytes()).unwrap();
            let utf_16 = |unit: fn(u16) -> [u8; 2]| -> Vec<u8> {
                text.encode_utf16().flat_map(unit).collect()
            };
            let marked = |text: &str| format!("\u{feff}{text}");
            let marked_16 = |unit: fn(u16) -> [u8; 2]| -> Vec<u8> {
                marked(text).encode_utf16().flat_map(unit).collect()
            };
            let utf_32: Vec<u8> =
                marked(text).chars().flat_map(|c| u32::from(c).to_le_bytes()).collect();
            for bytes in [
                marked(text).into_bytes(),
                utf_16(u16::to_le_bytes),
                utf_16(u16::to_be_bytes),
                marked_16(u16::to_le_bytes),
                marked_16(u16::to_be_bytes),
                utf_32,
            ] {
                assert_eq!(format.read(&bytes), Ok(wanted.clone()), "{format:?}");
            }
        }
        assert!(decode(b"\xff\xfea", 100).is_err());
        assert!(decode(&[b'a'; 11], 10).is_err());
        let latin = decode(b"a\nb\xe4", 100).unwrap_err();
        assert_eq!((latin.line, latin.column), (2, 2));
    }

    #[test]
    fn properties_can_be_in_their_traditional_encoding() {
        let read = |bytes: &[u8]| Format::Properties.read(bytes);
        let wanted = json::read("{\"city\":\"Köln\"}".as_bytes()).unwrap();
        assert_eq!(read(b"city=K\xf6ln\n"), Ok(wanted));
        // A damaged file in UTF-8, and the quotes of Windows-1252.
        for text in [&b"a=K\xc3\xb6ln\nb=\xf6\n"[..], b"a=\x84x\x93\n"] {
            let fault = read(text).unwrap_err().to_string();
            assert!(fault.contains("save it as UTF-8"), "{fault}");
        }
        let fault = read(b"a=\xf6\nb[=1\n").unwrap_err();
        assert_eq!(fault.line, 2, "{fault}");
    }

    #[test]
    fn invisible_characters_are_reported_with_their_position() {
        for (format, text, place) in [
            (Format::Json, "{\u{a0}\"a\": 1}", "(U+00A0)"),
            (Format::Yaml, "a: 1\nb:\u{a0}2\nc: 3\n", "line 2, column 3"),
            (Format::Yaml, "a:\n\u{a0}\u{a0}b: 1\n", "line 2, column 1"),
            (Format::Yaml, "port:\u{a0}80\n", "line 1, column 6"),
            (Format::Yaml, "port: 80\u{200b}\n", "line 1, column 9"),
            (Format::Toml, "a\u{a0}= 1\n", "line 1, column 2"),
            (Format::Properties, "a=1\nport\u{a0}=80\n", "line 2"),
            (Format::Properties, "port=\u{a0}80\n", "line 1"),
            (Format::Env, "\u{200b}PORT=80\n", "line 1, column 1"),
        ] {
            let fault = format.read(text.as_bytes()).unwrap_err().to_string();
            assert!(fault.contains(place), "{text:?}: {fault}");
            assert_eq!(fault.matches("(U+").count(), 1, "{text:?}: {fault}");
        }
        // Text may contain them.
        for text in ["a: 10\u{a0}000 €\n", "a: \"\u{a0}1\"\n", "'\u{a0}a': 1\n"] {
            assert!(Format::Yaml.read(text.as_bytes()).is_ok(), "{text:?}");
        }
    }
}
