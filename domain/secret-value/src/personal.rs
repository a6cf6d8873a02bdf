//! Detection of card numbers and personal data in ordinary configuration.
//!
//! ```text
//!   form          a card number (Luhn), an IBAN (ISO 7064), a social security number       whatever its name is
//!   form, name    `mobile: +49 ..`, `dateOfBirth: 1990-..`, `ann.smith@..`                  only if it looks like a person's
//! ```
//!
//! Configuration is full of long numbers and addresses that belong to nobody: ids, timestamps, `noreply@`, hotlines. They must
//! not be reported. `tests/corpus/personal.tsv` measures both kinds of errors.

use std::fmt;

use crate::text::{distinct, words};

/// The kind of personal data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PersonalData {
    CardNumber,
    /// The number of a bank account.
    Iban,
    /// A social security number of the United States.
    SocialSecurityNumber,
    EmailAddress,
    TelephoneNumber,
    DateOfBirth,
}

impl fmt::Display for PersonalData {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::CardNumber => "the number of a payment card",
            Self::Iban => "the number of a bank account",
            Self::SocialSecurityNumber => "a social security number",
            Self::EmailAddress => "the e-mail address of a person",
            Self::TelephoneNumber => "the telephone number of a person",
            Self::DateOfBirth => "a date of birth",
        })
    }
}

/// Words of addresses and names that belong to a function and not to a person.
const FUNCTIONS: &[&str] = &[
    "abuse",
    "account",
    "accounts",
    "admin",
    "alert",
    "alerts",
    "api",
    "app",
    "billing",
    "bot",
    "build",
    "ci",
    "contact",
    "customer",
    "data",
    "dev",
    "devops",
    "do",
    "emergency",
    "help",
    "helpdesk",
    "hotline",
    "hr",
    "info",
    "infra",
    "it",
    "legal",
    "mail",
    "marketing",
    "monitoring",
    "no",
    "noc",
    "noreply",
    "notification",
    "notifications",
    "office",
    "on",
    "oncall",
    "ops",
    "orders",
    "platform",
    "postmaster",
    "prod",
    "release",
    "reply",
    "root",
    "sales",
    "security",
    "service",
    "shop",
    "sre",
    "support",
    "system",
    "team",
    "test",
    "user",
    "webmaster",
];

/// Domains that documentation and private networks use.
const OTHER_DOMAINS: &[&str] = &[
    "example.com",
    "example.net",
    "example.org",
    ".example",
    ".invalid",
    ".local",
    ".internal",
    ".test",
    "gserviceaccount.com",
    "localhost",
];

/// The maximum number of groups of digits in which a card number is written.
const CARD_GROUPS_MAX: usize = 5;
/// The maximum number of digits of a card number.
const CARD_DIGITS_MAX: usize = 19;

/// The size of the longest value that can be personal as a whole: an e-mail address with a name.
const WHOLE_BYTES_MAX: usize = 320;

/// Finds out whether a text is or contains personal data. `name` is the last part of its path.
pub fn find(name: &str, text: &str) -> Option<PersonalData> {
    let text = text.trim();
    let words = words(name);
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    let last = words.last().copied().unwrap_or_default();
    let is_function = words.iter().any(|word| FUNCTIONS.contains(word));
    if !is_identifier(last) && has_card_number(text) {
        return Some(PersonalData::CardNumber);
    }
    if text.len() > WHOLE_BYTES_MAX {
        return None;
    }
    if is_iban(text) {
        return Some(PersonalData::Iban);
    }
    if is_social_security_number(text) {
        return Some(PersonalData::SocialSecurityNumber);
    }
    if is_address_of_a_person(text) {
        return Some(PersonalData::EmailAddress);
    }
    let is_telephone =
        |word: &&str| matches!(*word, "phone" | "telephone" | "mobile" | "tel" | "cell");
    if !is_function && words.iter().any(is_telephone) && is_telephone_number(text) {
        return Some(PersonalData::TelephoneNumber);
    }
    let is_birth =
        matches!(last, "birthday" | "birthdate" | "dateofbirth" | "dob" | "birth" | "geburtsdatum")
            || words.ends_with(&["birth", "date"]);
    (is_birth && is_date(text)).then_some(PersonalData::DateOfBirth)
}

/// Whether a value with this last word in its name is a number of something else.
fn is_identifier(word: &str) -> bool {
    matches!(
        word,
        "id" | "ids"
            | "uid"
            | "timestamp"
            | "time"
            | "ms"
            | "ns"
            | "bytes"
            | "size"
            | "seed"
            | "nonce"
            | "hash"
            | "sha"
            | "checksum"
            | "revision"
            | "version"
            | "build"
            | "offset"
            | "epoch"
    )
}

/// Whether a text contains a number that a card can have, also in groups that are divided by spaces or hyphens.
fn has_card_number(text: &str) -> bool {
    text.split(['=', ':', ',', ';', '"', '\'', '|']).any(has_card_number_in_groups)
}

fn has_card_number_in_groups(text: &str) -> bool {
    // The digits from the beginning of each of the last groups.
    let mut open: Vec<String> = vec![];
    for group in text.split_whitespace() {
        // Digits inside of a word belong to an id.
        let is_number = group.bytes().all(|b| b.is_ascii_digit() || b == b'-');
        if !is_number || group.len() > 2 * CARD_DIGITS_MAX {
            open.clear();
            continue;
        }
        open.push(String::new());
        for digits in &mut open {
            digits.extend(group.chars().filter(char::is_ascii_digit));
        }
        if open.iter().any(|digits| is_card_number(digits)) {
            return true;
        }
        open.retain(|digits| digits.len() < CARD_DIGITS_MAX);
        if open.len() == CARD_GROUPS_MAX {
            open.remove(0);
        }
    }
    false
}

/// Whether the beginning and the length are those of a payment system, and the last digit is right.
fn is_card_number(digits: &str) -> bool {
    let first = |count: usize| -> u32 {
        let part = digits.get(..count).and_then(|part| part.parse().ok());
        part.unwrap_or_default()
    };
    let is_known = match digits.len() {
        14 => matches!(first(3), 300..=305) || matches!(first(2), 36 | 38 | 39),
        15 => matches!(first(2), 34 | 37),
        16 => {
            matches!(first(1), 4)
                || matches!(first(2), 51..=55 | 62 | 65)
                || matches!(first(4), 2221..=2720 | 3528..=3589 | 6011)
                // Maestro.
                || matches!(first(4), 5018 | 5020 | 5038 | 5893 | 6304 | 6759 | 6761..=6763)
                || matches!(first(3), 644..=649)
        }
        19 => matches!(first(1), 4) || matches!(first(2), 62),
        _ => false,
    };
    // Examples such as 4242 4242 4242 4242 have few different digits.
    is_known && distinct(digits) > 3 && is_luhn(digits)
}

/// The checksum of ISO/IEC 7812-1, annex B.
fn is_luhn(digits: &str) -> bool {
    let sum: u32 = digits
        .chars()
        .rev()
        .enumerate()
        .filter_map(|(place, digit)| {
            let digit = digit.to_digit(10)?;
            let is_doubled = place % 2 == 1;
            let doubled = if digit > 4 { digit * 2 - 9 } else { digit * 2 };
            Some(if is_doubled { doubled } else { digit })
        })
        .sum();
    sum.is_multiple_of(10)
}

/// An IBAN (ISO 13616) with or without spaces, which is a multiple of 97 plus 1.
fn is_iban(text: &str) -> bool {
    let text: String = text.chars().filter(|c| *c != ' ').collect();
    let is_formed = (15..=34).contains(&text.len())
        && text.bytes().all(|b| b.is_ascii_uppercase() || b.is_ascii_digit());
    let Some((head, account)) = text.split_at_checked(4).filter(|_| is_formed) else {
        return false;
    };
    let (country, check) = head.split_at(2);
    let is_headed = country.bytes().all(|b| b.is_ascii_uppercase())
        && check.bytes().all(|b| b.is_ascii_digit());
    let rest = account.chars().chain(head.chars()).fold(0, |rest, c| {
        let number = c.to_digit(36).unwrap_or_default();
        let places = if number > 9 { 100 } else { 10 };
        (rest * places + number) % 97
    });
    is_headed && rest == 1
}

/// `AAA-GG-SSSS` with numbers that are assigned. Published examples are none.
fn is_social_security_number(text: &str) -> bool {
    let parts: Vec<&str> = text.split('-').collect();
    let [area, group, serial] = parts.as_slice() else {
        return false;
    };
    let is_number = |part: &str, length: usize| {
        part.len() == length && part.bytes().all(|byte| byte.is_ascii_digit())
    };
    is_number(area, 3)
        && is_number(group, 2)
        && is_number(serial, 4)
        && !matches!(*area, "000" | "666")
        && !area.starts_with('9')
        && *group != "00"
        && *serial != "0000"
        && !matches!(text, "123-45-6789" | "078-05-1120" | "219-09-9999")
}

/// `first.last@company.com`, also as `Name <address>`. Addresses with one word can belong to a function.
fn is_address_of_a_person(text: &str) -> bool {
    let address = match text.split_once('<') {
        Some((_, rest)) => rest.strip_suffix('>').unwrap_or_default(),
        None => text,
    };
    let Some((local, domain)) = address.split_once('@') else {
        return false;
    };
    let domain = domain.to_ascii_lowercase();
    let is_domain = domain.contains('.')
        && domain.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '.' | '-'))
        && !OTHER_DOMAINS.iter().any(|other| domain.ends_with(other));
    let parts: Vec<String> = local.split(['.', '_']).map(str::to_ascii_lowercase).collect();
    let is_name = |part: &String| {
        let letters = part.trim_end_matches(|c: char| c.is_ascii_digit());
        !letters.is_empty()
            && letters.chars().all(|c| c.is_alphabetic() || c == '-')
            && !FUNCTIONS.contains(&letters)
    };
    is_domain
        && (2..=3).contains(&parts.len())
        && parts.iter().all(is_name)
        && parts.last().is_some_and(|last| last.chars().count() > 1)
}

/// An international number (E.164). Numbers from films and documentation are none.
fn is_telephone_number(text: &str) -> bool {
    let digits: String = text.chars().filter(char::is_ascii_digit).collect();
    let is_formed = text
        .chars()
        .all(|c| c.is_ascii_digit() || matches!(c, '+' | ' ' | '-' | '(' | ')' | '/' | '.'));
    text.starts_with('+')
        && is_formed
        && (8..=15).contains(&digits.len())
        && distinct(&digits) > 3
        && !(digits.starts_with('1') && digits.get(4..9) == Some("55501"))
}

/// `1990-05-17` or `17.05.1990`.
fn is_date(text: &str) -> bool {
    let parts = text.split(['-', '.', '/']).map(|part| part.parse().ok());
    let parts: Option<Vec<u32>> = parts.collect();
    let (year, month, day) = match parts.as_deref() {
        Some(&[year, month, day]) if year > 31 => (year, month, day),
        Some(&[day, month, year]) => (year, month, day),
        _ => return false,
    };
    (1900..=2100).contains(&year) && (1..=12).contains(&month) && (1..=31).contains(&day)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Lines: `+` for personal data or `-`, the name, the value.
    const CORPUS: &str = include_str!("../tests/corpus/personal.tsv");

    #[test]
    fn few_values_of_the_corpus_are_judged_wrongly() {
        let (mut positive, mut negative) = (0, 0);
        let (mut missed, mut wrong) = (vec![], vec![]);
        for line in CORPUS.lines().filter(|line| !line.starts_with('#')) {
            let mut fields = line.splitn(3, '\t');
            let mut field = || fields.next().unwrap_or_default();
            let (kind, name, value) = (field(), field(), field());
            let found = find(name, value);
            match kind {
                "+" => {
                    positive += 1;
                    missed.extend(found.is_none().then_some(line));
                }
                "-" => {
                    negative += 1;
                    wrong.extend(found.map(|_| line));
                }
                _ => panic!("malformed line: {line}"),
            }
        }
        assert!(positive >= 40 && negative >= 70, "{positive} {negative}");
        assert!(
            missed.len() * 100 <= positive * 5 && wrong.len() * 100 <= negative * 2,
            "missed of {positive}: {missed:#?}\nwrong of {negative}: {wrong:#?}"
        );
    }

    #[test]
    fn card_numbers_are_found_among_other_numbers() {
        let cases = [
            ("order 17, card 4532 0151 1283 0366", true),
            ("1 2 3 4532-0151-1283-0366", true),
            ("4532 0151 1283 0366 5", true),
            ("45320151 12830366", true),
            ("4532 0151 x 1283 0366", false),
            ("4501,4502,4503,4504,4505,4506,4507,4508,4509,4510", false),
            ("4532, 0151, 1283, 0366", false),
            ("a4532015112830366", false),
            ("4 5 3 2 0 1 5 1 1 2 8 3 0 3 6 6", false),
            ("45320151128303661", false),
            ("4532 0151 1283 0367 128", true),
            ("4532015112830367129", false),
        ];
        for (text, expected) in cases {
            assert_eq!(has_card_number(text), expected, "{text}");
        }
    }

    #[test]
    fn every_kind_has_its_own_text() {
        let cases = [
            ("card", "4532015112830366", PersonalData::CardNumber),
            ("a", "GB82 WEST 1234 5698 7654 32", PersonalData::Iban),
            ("a", "536-90-4399", PersonalData::SocialSecurityNumber),
            ("a", "ann.smith@kettles.eu", PersonalData::EmailAddress),
            ("mobile", "+49 151 2345678", PersonalData::TelephoneNumber),
            ("birthday", "17.05.1990", PersonalData::DateOfBirth),
        ];
        let mut texts = vec![];
        for (name, value, kind) in cases {
            assert_eq!(find(name, value), Some(kind), "{value}");
            texts.push(kind.to_string());
        }
        texts.sort();
        texts.dedup();
        assert_eq!(texts.len(), 6);
    }
}
