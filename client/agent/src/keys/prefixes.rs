//! Whether the whole range of a request is below one of the prefixes that the agent serves.

use std::sync::Arc;

use http::StatusCode;
use meridian_domain::key::prefix_end;

use crate::answer::Problem;

/// As the end of a range: no upper limit.
pub const OPEN_END: &[u8] = b"\0";

#[derive(Clone)]
pub struct Prefixes(pub Arc<[String]>);

impl Prefixes {
    /// The position of a prefix that contains the range. An empty `range_end` selects one key.
    pub fn find(&self, key: &[u8], range_end: &[u8]) -> Result<usize, Problem> {
        let found = self.0.iter().position(|prefix| contains(prefix.as_bytes(), key, range_end));
        found.ok_or_else(|| {
            let text = "this agent does not serve all of these keys";
            let hint =
                "add their prefix to `keys` in the section [http] of the agent's configuration";
            Problem::new(StatusCode::FORBIDDEN, "NOT_SERVED", text).hint(hint)
        })
    }
}

fn contains(prefix: &[u8], key: &[u8], range_end: &[u8]) -> bool {
    let ends_inside = match prefix_end(prefix) {
        Some(limit) => range_end != OPEN_END && *range_end <= *limit,
        None => true,
    };
    key.starts_with(prefix) && ends_inside
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_must_begin_and_end_below_one_prefix() {
        let prefixes = Prefixes(vec!["b/".to_owned(), "services/".to_owned()].into());
        let find = |key: &str, end: &str| prefixes.find(key.as_bytes(), end.as_bytes()).ok();
        for (key, end) in
            [("services/a", ""), ("services/", "services0"), ("services/a", "services/b")]
        {
            assert_eq!(find(key, end), Some(1), "{key} {end}");
        }
        for (key, end) in [
            ("services", ""),
            ("services", "servicet"),
            ("services/", "services0\0"),
            ("services/", "\0"),
            ("b/", "services0"),
            ("\0", "\0"),
            ("", "b0"),
        ] {
            assert_eq!(find(key, end), None, "{key:?} {end:?}");
        }
        assert!(contains(b"", b"\0", b"\0"));
    }
}
