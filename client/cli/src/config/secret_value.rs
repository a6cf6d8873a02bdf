//! The values of secrets in files and on standard input.
//!
//! ```text
//!   one line, and a line break    without the line break: editors and `echo` add it
//!   several lines                 unchanged, such as a key in PEM
//!   text with a byte-order mark   without it, in UTF-8: Windows writes it
//!   anything else                 unchanged
//! ```

use std::fs::File;
use std::io::{IsTerminal as _, Read as _};
use std::path::Path;

use meridian_domain::secret::VALUE_BYTES_MAX;

use crate::failure::Failure;
use crate::password::prompt_new;

/// The largest file in UTF-16 whose text may fit.
const READ_BYTES_MAX: u64 = 2 * VALUE_BYTES_MAX as u64 + 4;

/// Reads a value from a file, standard input or a prompt.
pub(crate) fn read_value(file: Option<&Path>) -> Result<Vec<u8>, Failure> {
    let stdin = std::io::stdin();
    if file.is_none() && stdin.is_terminal() {
        return Ok(prompt_new("the secret")?.into_bytes());
    }
    let mut value = text_of(read_exactly(file)?);
    // Standard input without a name has always lost its last line break, also after several lines.
    if file.is_none() && std::str::from_utf8(&value).is_ok() {
        if value.ends_with(b"\n") {
            note!(
                "meridian: the last line break was removed; keys in PEM may need it, and `--file -` keeps it"
            );
        }
        remove_line_break(&mut value);
    }
    check_size(value)
}

/// Reads all bytes of a file or of standard input.
pub(crate) fn read_exact_value(file: Option<&Path>) -> Result<Vec<u8>, Failure> {
    check_size(read_exactly(file)?)
}

fn read_exactly(file: Option<&Path>) -> Result<Vec<u8>, Failure> {
    let mut value = vec![];
    match file.filter(|path| *path != Path::new("-")) {
        Some(path) => {
            let fail = |error| Failure::io(&format!("cannot read {}", path.display()), &error);
            let file = File::open(path).map_err(fail)?;
            file.take(READ_BYTES_MAX).read_to_end(&mut value).map_err(fail)?;
        }
        None => {
            let read = std::io::stdin().lock().take(READ_BYTES_MAX).read_to_end(&mut value);
            read.map_err(|error| Failure::io("cannot read standard input", &error))?;
        }
    }
    Ok(value)
}

fn check_size(value: Vec<u8>) -> Result<Vec<u8>, Failure> {
    if value.len() <= VALUE_BYTES_MAX {
        return Ok(value);
    }
    let text = format!("the value is larger than {VALUE_BYTES_MAX} bytes");
    let hint = "store large files elsewhere, and only the key that encrypts them as a secret";
    Err(Failure::usage(text).hint(hint))
}

/// The value without what belongs to its file. Binary values are returned unchanged.
fn text_of(bytes: Vec<u8>) -> Vec<u8> {
    let text = match bytes.as_slice() {
        [0xff, 0xfe, rest @ ..] => utf_16(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => utf_16(rest, u16::from_be_bytes),
        [0xef, 0xbb, 0xbf, rest @ ..] => std::str::from_utf8(rest).ok().map(str::to_owned),
        all => std::str::from_utf8(all).ok().map(str::to_owned),
    };
    let Some(text) = text.filter(|text| is_text(text)) else {
        return bytes;
    };
    let mut value = text.into_bytes();
    let mut lines = value.split(|byte| *byte == b'\n');
    if lines.nth(1).is_some() && lines.next().is_none() {
        remove_line_break(&mut value);
    }
    value
}

fn remove_line_break(value: &mut Vec<u8>) {
    if value.last() == Some(&b'\n') {
        value.pop();
        if value.last() == Some(&b'\r') {
            value.pop();
        }
    }
}

/// Whether a text has no characters that only binary data has.
fn is_text(text: &str) -> bool {
    !text.chars().any(|c| c.is_control() && !matches!(c, '\t' | '\r' | '\n'))
}

/// Decodes UTF-16. Random bytes can begin with a byte-order mark, too, so only characters of alphabets count: those of random
/// bytes are mostly Chinese or Korean.
fn utf_16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Option<String> {
    let (units, rest) = bytes.as_chunks::<2>();
    let text: Option<String> =
        char::decode_utf16(units.iter().map(|bytes| unit(*bytes))).map(Result::ok).collect();
    text.filter(|text| rest.is_empty() && text.chars().all(|c| c < '\u{2100}'))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn a_value_of_one_line_has_no_line_break_and_no_byte_order_mark() {
        let little =
            |text: &str| -> Vec<u8> { text.encode_utf16().flat_map(u16::to_le_bytes).collect() };
        let big =
            |text: &str| -> Vec<u8> { text.encode_utf16().flat_map(u16::to_be_bytes).collect() };
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("value");
        for (content, value) in [
            (b"s3cret\n".to_vec(), &b"s3cret"[..]),
            (b"s3cret\r\n".to_vec(), b"s3cret"),
            (b"s3cret".to_vec(), b"s3cret"),
            (b" a b \n".to_vec(), b" a b "),
            (b"\n".to_vec(), b""),
            (vec![], b""),
            (b"\xef\xbb\xbfs3cret\r\n".to_vec(), b"s3cret"),
            (little("\u{feff}s3cr\u{e9}t\r\n"), "s3cr\u{e9}t".as_bytes()),
            (big("\u{feff}s3cret"), b"s3cret"),
            // Several lines: the last one ends like the others.
            (b"-----BEGIN\nabc\n".to_vec(), b"-----BEGIN\nabc\n"),
            (b"\n\n".to_vec(), b"\n\n"),
            // Binary values.
            (b"\0\xff\r\n".to_vec(), b"\0\xff\r\n"),
            (b"\0a\n".to_vec(), b"\0a\n"),
            (b"\xff\xfe\x12\x9a\x0a".to_vec(), b"\xff\xfe\x12\x9a\x0a"),
            (b"\xff\xfe\x12\x9a\x41\x5b".to_vec(), b"\xff\xfe\x12\x9a\x41\x5b"),
        ] {
            std::fs::write(&path, &content).unwrap();
            assert_eq!(read_value(Some(&path)).unwrap(), value, "{content:?}");
            assert_eq!(read_exact_value(Some(&path)).unwrap(), content);
        }
    }

    #[test]
    fn files_are_read_up_to_the_limit() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("value");
        std::fs::write(&path, vec![0; VALUE_BYTES_MAX]).unwrap();
        assert_eq!(read_value(Some(&path)).unwrap().len(), VALUE_BYTES_MAX);
        std::fs::write(&path, vec![0; VALUE_BYTES_MAX + 1]).unwrap();
        assert_eq!(read_value(Some(&path)).unwrap_err().code(), 2);
    }
}
