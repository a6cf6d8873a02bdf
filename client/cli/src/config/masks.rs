//! Masked secrets in the output of `config get` and `config watch`.
//!
//! People may see a document with masks. A script would use a mask as a password, so the output for scripts is an error instead: a
//! single value, `-o json`, and the formats that programs read as they are.

use meridian_domain::config::format::Format;

use super::commands::is_text;
use crate::failure::Failure;
use crate::out::Out;

/// Fails if the output is for a script and would contain a mask. `masked` are the JSON pointers of the masks, and `selected` is that
/// of the only value to print.
pub(super) fn check(
    out: &Out,
    masked: &[String],
    selected: Option<&str>,
    format: &str,
) -> Result<(), Failure> {
    let Some(pointer) = first_within(masked, selected.unwrap_or_default()) else {
        return Ok(());
    };
    let place = if pointer.is_empty() { "the document" } else { pointer };
    let problem = format!("{place} is masked, because you cannot read its secret");
    let is_json = out.is_json();
    let is_variables = matches!(Format::named(format), Some(Format::Env | Format::Properties));
    if selected.is_some() || is_json || is_variables || is_text(format) {
        let hint = "this requires `reveal` on the secret, and that it was not erased";
        return Err(Failure::general(problem).hint(hint));
    }
    note!("meridian: {problem}");
    Ok(())
}

/// Returns the first mask that is part of the selected value, or hides it.
fn first_within<'a>(masked: &'a [String], selected: &str) -> Option<&'a str> {
    let mut pointers = masked.iter().map(String::as_str);
    pointers.find(|pointer| contains(selected, pointer) || contains(pointer, selected))
}

fn contains(outer: &str, inner: &str) -> bool {
    inner.strip_prefix(outer).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_masks_in_the_selected_value_count() {
        let masked = ["/db/password".to_owned()];
        for selected in ["", "/db", "/db/password"] {
            assert_eq!(first_within(&masked, selected), Some("/db/password"), "{selected}");
        }
        for selected in ["/d", "/db/pass", "/db/passwords", "/db/user"] {
            assert_eq!(first_within(&masked, selected), None, "{selected}");
        }
        assert_eq!(first_within(&[String::new()], "/db"), Some(""));
    }
}
