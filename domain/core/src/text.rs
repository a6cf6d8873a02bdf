//! Parts of messages: counts with their nouns, and texts shortened at the boundary of a character.

use std::fmt::Display;

/// Enough to recognise a name. The input of a request can be megabytes long.
const EXCERPT_CHARS_MAX: usize = 80;

/// `1 flag`, `2 flags`.
pub fn counted(count: impl Display, noun: &str) -> String {
    let count = count.to_string();
    format!("{count} {noun}{}", if count == "1" { "" } else { "s" })
}

/// The first `chars_max` characters.
pub fn first_chars(text: &str, chars_max: usize) -> &str {
    // Most texts are short, and a character has at least one byte.
    if text.len() <= chars_max {
        return text;
    }
    text.char_indices().nth(chars_max).and_then(|(end, _)| text.get(..end)).unwrap_or(text)
}

/// The characters that fit into `bytes_max` bytes.
pub fn first_bytes(text: &str, bytes_max: usize) -> &str {
    text.get(..text.floor_char_boundary(bytes_max)).unwrap_or_default()
}

/// The first `chars_max` characters, followed by `…` if the text has more.
pub fn shorten(text: &str, chars_max: usize) -> String {
    let kept = first_chars(text, chars_max);
    if kept.len() < text.len() { format!("{kept}…") } else { text.to_owned() }
}

/// The part of an unchecked input that an error message repeats: its first 80 characters.
pub fn excerpt(text: &str) -> &str {
    first_chars(text, EXCERPT_CHARS_MAX)
}

/// A key as text, with escapes if it is binary.
pub fn readable_key(key: &[u8]) -> String {
    match std::str::from_utf8(key) {
        Ok(text) if !text.chars().any(char::is_control) => text.to_owned(),
        _ => key.escape_ascii().to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_character_is_split() {
        assert_eq!([0, 2, 3, 9].map(|max| first_chars("äöü", max)), ["", "äö", "äöü", "äöü"]);
        assert_eq!([1, 3, 4, 9].map(|max| first_bytes("äöü", max)), ["", "ä", "äö", "äöü"]);
        assert_eq!(excerpt(&"ä".repeat(81)), "ä".repeat(80));
    }

    #[test]
    fn only_a_shortened_text_ends_with_an_ellipsis() {
        assert_eq!([2, 3].map(|max| shorten("äöü", max)), ["äö…", "äöü"]);
    }
}
