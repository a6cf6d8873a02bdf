//! Shortens a value in the description of a violation. Differences are never shortened here.
//!
//! ```text
//! "-----BEGIN CERTIFICATE-----\nMIIBdzCCAR2gAwIB… (1184 characters)
//! ```

use meridian_domain::text::first_chars;

/// Values up to this number of characters are not shortened.
const CHARS_MAX: usize = 80;
/// Number of characters that are shown of a longer value.
const CHARS_SHOWN: usize = 48;

/// Shortens a value if it is long.
pub(super) fn shorten(text: &str) -> String {
    let count = text.chars().count();
    if count <= CHARS_MAX {
        return text.to_owned();
    }
    let shown = first_chars(text, CHARS_SHOWN);
    format!("{shown}… ({count} characters)")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_values_are_truncated_with_their_length() {
        assert_eq!(shorten("\"a\""), "\"a\"");
        let long = "é".repeat(CHARS_MAX + 1);
        let shown = format!("{}… (81 characters)", "é".repeat(CHARS_SHOWN));
        assert_eq!(shorten(&long), shown);
    }
}
