//! Plain scalars to which PyYAML gives another type than both the core schema and SnakeYAML.
//!
//! ```text
//!   2024-01-31, 2024-01-31 10:00:00    a date, a time
//!   190:20:30.15                       a number with the base 60
//!   0o17, 1e3, 1e-08, 1.5e3            text: an exponent needs a dot before it, and a sign
//!   null, ~                            as a name, not text
//! ```

/// Whether PyYAML reads a plain scalar as something else than Meridian does.
pub(super) fn has_other_type(text: &str, is_name: bool) -> bool {
    let is_null = matches!(text, "~" | "null" | "Null" | "NULL");
    let unsigned = text.strip_prefix(['-', '+']).unwrap_or(text);
    let is_other = if is_name { is_null } else { is_text(unsigned) };
    is_other || is_date(text) || is_base_60_fraction(unsigned)
}

fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

fn is_date(text: &str) -> bool {
    let (day, time) = text.split_once(['T', 't', ' ']).unwrap_or((text, "0:0:0"));
    let has_digits = |part: &str| part.starts_with(|c: char| c.is_ascii_digit());
    let mut time = time.trim_start().split(':');
    day.split('-').map(|part| is_digits(part).then_some(part.len())).eq([4, 2, 2].map(Some))
        && (0..3).all(|_| time.next().is_some_and(has_digits))
}

fn is_base_60_fraction(text: &str) -> bool {
    text.split_once('.').is_some_and(|(whole, fraction)| {
        whole.contains(':') && whole.split(':').all(is_digits) && is_digits(fraction)
    })
}

/// Whether it is a number in the core schema only.
fn is_text(unsigned: &str) -> bool {
    let has_plain_exponent = unsigned.split_once(['e', 'E']).is_some_and(|(digits, exponent)| {
        !digits.contains('.') || !exponent.starts_with(['-', '+'])
    });
    unsigned.strip_prefix("0o").is_some_and(is_digits)
        || (has_plain_exponent && unsigned.parse::<f64>().is_ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_and_some_notations_of_numbers_have_another_type() {
        for text in ["2024-01-31", "2024-01-31T10:00:00Z", "190:20:30.15", "0o17", "-1e3", "1.5e3"]
        {
            assert!(has_other_type(text, false), "{text}");
        }
        for text in ["2024-1-31", "2024-01-31 was fine", "10.0.0.1:80", "1.5e+3", "null", "e", "17"]
        {
            assert!(!has_other_type(text, false), "{text}");
        }
        assert!(has_other_type("null", true) && !has_other_type("1e3", true));
    }
}
