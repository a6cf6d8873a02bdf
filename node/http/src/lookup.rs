//! Finds headers by name.
//!
//! A member looks for more than a dozen headers in each request, and most requests have only two or three.

use http::{HeaderMap, HeaderValue};

/// Up to this number of headers, comparing all names is faster than validating and hashing the wanted one.
const COMPARED_MAX: usize = 8;

/// The first value of a header. `name` must be in lower case.
pub fn find_header<'h>(headers: &'h HeaderMap, name: &str) -> Option<&'h HeaderValue> {
    debug_assert_eq!(name, name.to_ascii_lowercase());
    if headers.len() > COMPARED_MAX {
        return headers.get(name);
    }
    headers.iter().find(|(found, _)| found.as_str() == name).map(|(_, value)| value)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use http::HeaderName;

    use super::*;

    #[test]
    fn the_first_value_is_found_among_few_and_many_headers() {
        for others in 0..2 * COMPARED_MAX {
            let mut headers = HeaderMap::new();
            headers.append("Token", HeaderValue::from(1));
            for other in 0..others {
                let name = HeaderName::try_from(format!("token-{other}")).unwrap();
                headers.append(name, HeaderValue::from(0));
            }
            headers.append("token", HeaderValue::from(2));
            assert_eq!(find_header(&headers, "token").unwrap(), "1");
            assert_eq!(find_header(&headers, "toke"), None);
        }
    }
}
