//! The claims that an identity provider has only at its UserInfo endpoint.
//!
//! OpenID Connect Core 1.0, 5.4 puts names, addresses and other scopes there. They fill the gaps of
//! an ID token, and never replace what it has signed.

use serde_json::{Map, Value};

use super::Jwt;

/// These describe the token, and not its subject.
const TOKEN_CLAIMS: [&str; 7] = ["iss", "aud", "azp", "nonce", "exp", "nbf", "iat"];

/// What a provider has said about the subject of an ID token.
#[derive(Debug, Default)]
pub enum UserInfo {
    #[default]
    NotAsked,
    /// The claims, of the same subject.
    Claims(Map<String, Value>),
    /// There is no usable answer, so the subject could be in any group.
    Unavailable,
}

impl Jwt<'_> {
    /// Adds the claims that it lacks.
    pub fn complete(&mut self, user_info: &UserInfo) {
        let found = match user_info {
            UserInfo::NotAsked => return,
            UserInfo::Claims(found) => found,
            // This is how Entra ID says that a token without groups is incomplete.
            UserInfo::Unavailable => &Map::from_iter([("hasgroups".to_owned(), true.into())]),
        };

        // A verification belongs to its address.
        let has_other_address =
            self.claims.get("email").is_some_and(|own| found.get("email") != Some(own));
        for (name, value) in found {
            let is_foreign = TOKEN_CLAIMS.contains(&name.as_str())
                || has_other_address && name == "email_verified";
            if !is_foreign && self.claims.get(name).is_none_or(Value::is_null) {
                self.claims.insert(name.clone(), value.clone());
            }
        }
    }
}
