//! Facts: what a write has done, for programs that read the trail. Its description is for people, and can be reworded.
//!
//! Released clients reject a record with an unknown field, and could not verify the trail any more. So the stored record has its fact
//! as a last row in [`SPACE`], whose key is the text of the fact. Never change such a text.

use std::fmt;

use meridian_core::key::Space;

/// No keyspace has rows in it.
pub const SPACE: Space = Space(u8::MAX);

/// What a change of the access rules has done.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fact {
    AuthenticationEnabled,
    AuthenticationDisabled,
    /// The written user has a new password.
    PasswordSet,
    PolicySet {
        password_chars_min: u32,
    },
    TokenIssued {
        /// As the issuer has named the holder.
        holder: Box<str>,
    },
    /// Somebody can have more permissions than before.
    RightsAdded,
    /// Somebody can have fewer.
    RightsRemoved,
    /// Both are possible.
    RightsReplaced,
}

impl Fact {
    /// Reads the text of a fact; `None` if this version does not know it.
    pub fn parse(text: &str) -> Option<Self> {
        let fact = match text.split_once(' ').unwrap_or((text, "")) {
            ("authentication-enabled", _) => Self::AuthenticationEnabled,
            ("authentication-disabled", _) => Self::AuthenticationDisabled,
            ("password-set", _) => Self::PasswordSet,
            ("policy-set", chars) => Self::PolicySet { password_chars_min: chars.parse().ok()? },
            ("token-issued", holder) => Self::TokenIssued { holder: holder.into() },
            ("rights-added", _) => Self::RightsAdded,
            ("rights-removed", _) => Self::RightsRemoved,
            ("rights-replaced", _) => Self::RightsReplaced,
            _ => return None,
        };
        // Each fact has exactly one text, because records are hashed.
        (fact.to_string() == text).then_some(fact)
    }
}

impl fmt::Display for Fact {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::AuthenticationEnabled => f.write_str("authentication-enabled"),
            Self::AuthenticationDisabled => f.write_str("authentication-disabled"),
            Self::PasswordSet => f.write_str("password-set"),
            Self::PolicySet { password_chars_min } => write!(f, "policy-set {password_chars_min}"),
            Self::TokenIssued { holder } => write!(f, "token-issued {holder}"),
            Self::RightsAdded => f.write_str("rights-added"),
            Self::RightsRemoved => f.write_str("rights-removed"),
            Self::RightsReplaced => f.write_str("rights-replaced"),
        }
    }
}
