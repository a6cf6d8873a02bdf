//! Who receives a document with secrets that the caller may not read.
//!
//! ```text
//!   program    an error with the missing permission: a mask would be used as a password
//!   person     a mask in place of each of these secrets
//!   flags      an error for each flag with such a secret, and all other flags
//! ```
//!
//! A request is from a program unless it says otherwise, because released clients do not send the header.

use http::{HeaderMap, HeaderValue, header};
use meridian_member::context::INSTANCE_KEY;

/// Set to `true` by clients that show documents to people, and to `flags` by those that evaluate feature flags.
pub const MASKS_KEY: &str = "meridian-masks";

/// How the command line of 0.1.0, which does not send the header, begins its name. Its programs name their instance.
const FIRST_COMMAND_LINE: &[u8] = b"meridian/0.1.0 ";

/// The receiver of a document.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Recipient {
    Program,
    Person,
    /// Evaluates the definitions of feature flags.
    FlagEvaluation,
}

impl Recipient {
    /// The receiver of the response to a request with these headers.
    pub fn of(headers: &HeaderMap) -> Self {
        let masks = headers.get(MASKS_KEY).map(HeaderValue::as_bytes);
        if masks == Some(b"flags") {
            return Self::FlagEvaluation;
        }
        let is_first_command_line = || {
            let agent = headers.get(header::USER_AGENT);
            agent.is_some_and(|agent| agent.as_bytes().starts_with(FIRST_COMMAND_LINE))
        };
        if masks == Some(b"true") || is_first_command_line() && !headers.contains_key(INSTANCE_KEY)
        {
            Self::Person
        } else {
            Self::Program
        }
    }
}

/// Whether a request for the document `flags` is from a Rust program of version 0.1. Later ones name their version in `meridian-flags`.
pub fn has_earlier_engine(headers: &HeaderMap) -> bool {
    match Recipient::of(headers) {
        Recipient::FlagEvaluation => !headers.contains_key("meridian-flags"),
        Recipient::Program => {
            let agent = headers.get(header::USER_AGENT).and_then(|agent| agent.to_str().ok());
            agent.is_some_and(|agent| agent.split(' ').any(|part| part == "meridian-client/0.1.0"))
        }
        Recipient::Person => false,
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    fn map(headers: &[(&str, &str)]) -> HeaderMap {
        headers
            .iter()
            .map(|(name, value)| {
                (name.parse::<http::HeaderName>().unwrap(), value.parse().unwrap())
            })
            .collect()
    }

    #[test]
    fn only_clients_for_people_get_masks() {
        use Recipient::{FlagEvaluation, Person, Program};
        let old = "meridian/0.1.0 meridian-client/0.1.0 tonic/0.14.9";
        let library = "meridian-client/0.1.0 tonic/0.14.9";
        for (headers, expected) in [
            (&[][..], Program),
            (&[("user-agent", library)], Program),
            (&[("user-agent", "checkout/2 meridian-client/0.1.0")], Program),
            (&[("user-agent", "curl/8")], Program),
            (&[("user-agent", old)], Person),
            // `run` and `agent`
            (&[("user-agent", old), ("meridian-instance", "web-1")], Program),
            (&[("user-agent", "meridian/0.1.1 meridian-client/0.1.1")], Program),
            (&[("meridian-masks", "true")], Person),
            (&[("meridian-masks", "false")], Program),
            (&[("meridian-masks", "flags")], FlagEvaluation),
        ] {
            assert_eq!(Recipient::of(&map(headers)), expected, "{headers:?}");
        }
    }

    #[test]
    fn released_engines_for_flags_are_recognised() {
        for (headers, expected) in [
            (&[("user-agent", "checkout/2 meridian-client/0.1.0 tonic/0.14.9")][..], true),
            (&[("user-agent", "meridian/0.1.0 meridian-client/0.1.0")], false),
            (&[("user-agent", "meridian-client/0.1.1")], false),
            (&[("meridian-masks", "flags")], true),
            (&[("meridian-masks", "flags"), ("meridian-flags", "0.2")], false),
        ] {
            assert_eq!(has_earlier_engine(&map(headers)), expected, "{headers:?}");
        }
    }
}
