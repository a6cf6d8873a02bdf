//! Signed texts, in the format C2SP `signed-note`: lines, an empty line, and signatures of everything before it.
//!
//! If a key signs several kinds of texts, their first lines must differ.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

/// The maximum number of signatures of a note.
pub const SIGNATURES_MAX: usize = 16;

/// A signature line of a note.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Signature {
    /// The name of the signing key.
    pub name: String,
    /// The key id and the signature.
    pub value: Vec<u8>,
}

/// The whole note. `text` ends with a line break and has no empty lines.
pub fn write(text: &str, signatures: &[Signature]) -> String {
    let mut note = format!("{text}\n");
    for Signature { name, value } in signatures {
        note.push_str(&format!("\u{2014} {name} {}\n", STANDARD.encode(value)));
    }
    note
}

/// Divides a note into its text, which ends with a line break, and its signatures; `None` if it is not exact.
pub fn parse(note: &str) -> Option<(&str, Vec<Signature>)> {
    let end = note.find("\n\n")? + 1;
    let (text, signed) = note.split_at_checked(end)?;
    let signed = signed.strip_prefix('\n')?;
    let mut signatures = vec![];
    for line in signed.strip_suffix('\n').into_iter().flat_map(|lines| lines.split('\n')) {
        let (name, value) = line.strip_prefix("\u{2014} ")?.split_once(' ')?;
        if !is_name(name, false) || signatures.len() == SIGNATURES_MAX {
            return None;
        }
        signatures.push(Signature { name: name.to_owned(), value: STANDARD.decode(value).ok()? });
    }
    if signatures.is_empty() && !signed.is_empty() {
        return None;
    }
    Some((text, signatures))
}

pub(crate) fn is_name(name: &str, spaces: bool) -> bool {
    !name.is_empty()
        && !name
            .chars()
            .any(|c| c.is_control() || c == '+' || (c.is_whitespace() && !(spaces && c == ' ')))
}
