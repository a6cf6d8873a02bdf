//! Masks in documents: what a caller sees instead of a secret that it may not read.
//!
//! A program would use a mask as a password, so it gets an error instead. Members only send masks to clients that show documents to
//! people; those before 0.1.1 sent them to all, and did not say where.

use bytes::Bytes;
use meridian_flags::definition::WITHHELD;
use meridian_secret_value::MASK;
use serde_json::Value;

use crate::error::{Error, Kind, Result};

/// Returns the JSON pointer of the first masked value. `sha256` is empty in responses of members that do not mark masks: there, every
/// text with a mask counts.
pub(super) fn first(masked: &[String], sha256: &str, body: &Bytes) -> Option<String> {
    if let Some(pointer) = masked.first() {
        return Some(pointer.clone());
    }
    let has_mask = || body.windows(MASK.len()).any(|part| part == MASK.as_bytes());
    if !sha256.is_empty() || !has_mask() {
        return None;
    }
    find(&serde_json::from_slice(body).ok()?)
}

fn find(value: &Value) -> Option<String> {
    let below = |name: &str, value| Some(format!("/{name}{}", find(value)?));
    match value {
        Value::String(text) => text.contains(MASK).then(String::new),
        Value::Array(list) => {
            let mut each = list.iter().enumerate();
            each.find_map(|(at, value)| below(&at.to_string(), value))
        }
        Value::Object(members) => members
            .iter()
            .find_map(|(name, value)| below(&name.replace('~', "~0").replace('/', "~1"), value)),
        _ => None,
    }
}

/// Whether a document may have empty texts in place of secrets. In a stream with flags, a member treats every document like them.
pub(super) fn may_withhold(body: &[u8]) -> bool {
    let name = format!("\"{WITHHELD}\"");
    std::str::from_utf8(body).is_ok_and(|text| text.contains(&name))
}

/// Why a document is not used.
pub(super) fn reason(pointer: &str) -> String {
    let place = if pointer.is_empty() { "the document" } else { pointer };
    format!("{place} is masked: the program may not read this secret")
}

/// Fails if a document for a program has a mask.
pub(super) fn reject(
    operation: &'static str,
    masked: &[String],
    sha256: &str,
    body: &Bytes,
) -> Result<()> {
    match first(masked, sha256, body) {
        Some(pointer) => Err(Error::of(Kind::NotAccepted, operation, reason(&pointer))),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn marked_masks_are_found_and_equal_texts_are_not() {
        let body = Bytes::from_static(br#"{"a":[1,{"b/c":"x********"}]}"#);
        let marked = ["/password".to_owned()];
        assert_eq!(first(&marked, "ab", &body).as_deref(), Some("/password"));
        assert_eq!(first(&[], "ab", &body), None, "the text is the value");
        assert_eq!(first(&[], "", &body).as_deref(), Some("/a/1/b~1c"));
        assert_eq!(first(&[], "", &Bytes::from_static(b"{}")), None);
    }
}
