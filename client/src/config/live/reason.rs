//! The reason for a document that does not fit the program's type, without the document's values.
//!
//! Serde quotes the value in its messages, and that can be a secret. Its errors have no structure,
//! so the known forms of the text are recognised. Any other text comes from a parser of the
//! program, which may quote any part of the value, and is replaced.

/// Messages that contain only names of fields and types, or a length.
const WITHOUT_VALUE: [&str; 5] = [
    "missing field `",
    "unknown field `",
    "duplicate field `",
    "invalid length ",
    "data did not match any variant of untagged enum ",
];

/// Messages of the form `PROBLEM VALUE, expected TYPE`.
const WITH_VALUE: [&str; 3] = ["invalid type: ", "invalid value: ", "unknown variant "];

pub(super) fn without_values(error: &serde_json::Error) -> String {
    // The position is in a text that the user never sees, and reveals the length of the value.
    let text = error.to_string();
    let position = format!(" at line {} column {}", error.line(), error.column());
    let text = text.strip_suffix(&position).unwrap_or(&text);

    let has_form = |forms: &[&str]| forms.iter().any(|form| text.starts_with(form));
    match text.rsplit_once(", expected ") {
        _ if !error.is_data() || has_form(&WITHOUT_VALUE) => text.to_owned(),
        Some((found, expected)) if has_form(&WITH_VALUE) => {
            let problem = found.split(['"', '`']).next().unwrap_or_default();
            format!("{}, expected {expected}", problem.trim_end())
        }
        _ => "the program's type cannot be parsed from this value".into(),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use serde::de::{DeserializeOwned, Error as _};

    use super::*;

    fn reason<T: DeserializeOwned>(json: &str) -> String {
        without_values(&serde_json::from_str::<T>(json).map(drop).unwrap_err())
    }

    #[test]
    fn a_reason_has_the_expectation_but_not_the_value() {
        for secret in [r#""s3cret""#, r#""a\"`, expected s3cret""#] {
            assert_eq!(reason::<u32>(secret), "invalid type: string, expected u32");
            assert_eq!(reason::<char>(secret), "invalid value: string, expected a character");
            assert_eq!(reason::<Result<(), ()>>(secret), "unknown variant, expected `Ok` or `Err`");
        }
        assert_eq!(reason::<u8>("4711"), "invalid value: integer, expected u8");
        assert_eq!(reason::<std::time::Duration>("{}"), "missing field `secs`");

        let custom = serde_json::Error::custom("s3cret is no URL, expected a scheme");
        assert!(!without_values(&custom).contains("s3cret"));
    }
}
