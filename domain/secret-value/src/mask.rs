//! Masks: the part of a value that readers see who may not see all of it.
//!
//! ```text
//!   full          ********
//!   last4         ********1111            accounts, telephone numbers
//!   first1        A********               names
//!   card-number   411111********1111      what PCI DSS 3.4.1 allows at most
//!   email         a********@example.com
//! ```
//!
//! Values that are too short for their mask, or do not have its form, are masked completely. The number of hidden characters is
//! never shown.

use std::fmt;

use crate::MASK;

/// A value of which four characters are shown has at least so many.
const SHOWN_CHARS_MIN: usize = 9;
/// Shorter card numbers would have fewer than five hidden digits.
const CARD_DIGITS_MIN: usize = 15;
const CARD_DIGITS_MAX: usize = 19;

/// What is visible of a masked value. The numbers are stored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[repr(u8)]
pub enum Mask {
    /// Nothing.
    #[default]
    Full = 0,
    /// The last four characters.
    Last4 = 1,
    /// The first character.
    First1 = 2,
    /// The first six and the last four digits.
    CardNumber = 3,
    /// The first character and the domain.
    Email = 4,
}

impl Mask {
    /// All masks, at the index of their number.
    pub const ALL: [Self; 5] =
        [Self::Full, Self::Last4, Self::First1, Self::CardNumber, Self::Email];

    /// The name in the API.
    pub fn name(self) -> &'static str {
        match self {
            Self::Full => "full",
            Self::Last4 => "last4",
            Self::First1 => "first1",
            Self::CardNumber => "card-number",
            Self::Email => "email",
        }
    }

    /// Parses a name.
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|mask| mask.name() == name)
    }

    /// The mask with a number.
    pub fn from_number(number: u8) -> Option<Self> {
        Self::ALL.get(usize::from(number)).copied()
    }

    /// The visible part of a value.
    pub fn apply(self, value: &str) -> String {
        let shown = match self {
            Self::Full => None,
            Self::Last4 => ends(value, 0, 4),
            Self::First1 => ends(value, 1, 0),
            Self::CardNumber => card_number(value),
            Self::Email => email(value),
        };
        let (first, last) = shown.unwrap_or_default();
        format!("{first}{MASK}{last}")
    }

    /// Whether a text has the form of a masked value, or of the mask with a version that plans
    /// show. A line break at its end is ignored.
    pub fn is_result(text: &str) -> bool {
        let Some((first, last)) = text.trim_end_matches(['\r', '\n']).split_once(MASK) else {
            return false;
        };
        let is_number = |digits: &str| digits.bytes().all(|b| b.is_ascii_digit());
        let version = last.strip_prefix(" (version ").and_then(|rest| rest.strip_suffix(')'));
        match (first.chars().count(), last.chars().count()) {
            (0, 0 | 4) | (1, 0) => true,
            (0, _) => version.is_some_and(is_number),
            (1, _) => last.starts_with('@') && !last.contains(char::is_whitespace),
            (6, 4) => is_number(first) && is_number(last),
            _ => false,
        }
    }
}

impl fmt::Display for Mask {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// The first and the last characters of a long value.
fn ends(value: &str, first: usize, last: usize) -> Option<(String, String)> {
    let characters: Vec<char> = value.chars().collect();
    let hidden_until = characters.len().checked_sub(last)?;
    if characters.len() < SHOWN_CHARS_MIN {
        return None;
    }
    let first = characters.get(..first)?.iter().collect();
    Some((first, characters.get(hidden_until..)?.iter().collect()))
}

fn card_number(value: &str) -> Option<(String, String)> {
    let is_number = |c: char| c.is_ascii_digit() || matches!(c, ' ' | '-');
    let digits: String = value.chars().filter(char::is_ascii_digit).collect();
    let is_card =
        value.chars().all(is_number) && (CARD_DIGITS_MIN..=CARD_DIGITS_MAX).contains(&digits.len());
    is_card.then(|| ends(&digits, 6, 4)).flatten()
}

fn email(value: &str) -> Option<(String, String)> {
    let (local, domain) = value.split_once('@')?;
    let is_address = !domain.is_empty()
        && !domain.contains('@')
        && !value.contains(char::is_whitespace)
        && local.chars().count() > 1;
    let first = local.chars().next().filter(|_| is_address)?;
    Some((first.into(), format!("@{domain}")))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_mask_shows_a_part_of_suitable_values_only() {
        let cases = [
            (Mask::Full, "4111111111111111", "********"),
            (Mask::Last4, "4111111111111111", "********1111"),
            (Mask::Last4, "DE89370400440532013000", "********3000"),
            (Mask::Last4, "hunter22", "********"),
            (Mask::Last4, "", "********"),
            (Mask::First1, "Ann-Sophie", "A********"),
            (Mask::First1, "Ann", "********"),
            (Mask::CardNumber, "4111 1111 1111 1111", "411111********1111"),
            (Mask::CardNumber, "378282246310005", "378282********0005"),
            (Mask::CardNumber, "4222222222222", "********"),
            (Mask::CardNumber, "not a card number", "********"),
            (Mask::Email, "ann@example.com", "a********@example.com"),
            (Mask::Email, "a@example.com", "********"),
            (Mask::Email, "a b@example.com", "********"),
            (Mask::Email, "pass@word@example.com", "********"),
        ];
        for (mask, value, shown) in cases {
            assert_eq!(mask.apply(value), shown, "{mask} {value}");
            assert!(Mask::is_result(shown), "{shown}");
        }
    }

    #[test]
    fn other_texts_with_asterisks_are_not_masks() {
        assert!(Mask::is_result("********\n") && Mask::is_result("******** (version 3)"));
        for text in ["", "*******", "kq8Z********r2vL", "# ********\nkey: 1", "********\nkey: 1"] {
            assert!(!Mask::is_result(text), "{text}");
        }
    }

    #[test]
    fn numbers_and_names_are_those_of_the_mask() {
        for (number, mask) in Mask::ALL.into_iter().enumerate() {
            assert_eq!(Mask::from_number(number as u8), Some(mask));
            assert_eq!(Mask::named(mask.name()), Some(mask));
        }
        assert_eq!(Mask::from_number(5), None);
        assert_eq!(Mask::named("none"), None);
    }

    proptest! {
        #[test]
        fn most_of_a_value_without_a_form_stays_hidden(value in "\\PC{0,40}") {
            for mask in [Mask::Full, Mask::Last4, Mask::First1] {
                let shown = mask.apply(&value).chars().count() - MASK.len();
                prop_assert!(shown * 2 < value.chars().count().max(1));
            }
        }
    }
}
