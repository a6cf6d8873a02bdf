//! The names of the subject of a JWT. None of them gives permissions.
//!
//! | claim | content | an address in it links identities |
//! |---|---|---|
//! | `email` | an address | unless `email_verified` or Entra ID's `xms_edov` denies it |
//! | `preferred_username` | the login name | if the issuer manages all addresses, or if it is the only one and verified |
//! | `upn`, `unique_name` | the login name in older tokens of Entra ID | the same |
//! | `name` | the full name | never |
//!
//! An issuer that manages all addresses, such as Entra ID, sends no `email_verified`. With the others, people may be able to choose
//! their login name, and so the address of somebody else.

use meridian_store::actor::OtherNames;

use super::{Jwt, is_true, name_of};

const LOGIN_CLAIMS: [&str; 3] = ["preferred_username", "upn", "unique_name"];

impl Jwt<'_> {
    /// Whether the subject may have entered the address of somebody else (OpenID Connect Core 1.0, 5.1).
    pub(super) fn has_unverified_email(&self) -> bool {
        let is_denied = |claim| self.claims.get(claim).is_some_and(|value| !is_true(value));
        is_denied("email_verified") || is_denied("xms_edov")
    }

    /// The name for people to read, which may be empty, and all others. They differ from the name of the subject.
    pub(super) fn names(&self, subject: &str) -> (Box<str>, OtherNames) {
        let claim = |name: &str| self.claims.get(name).and_then(name_of);
        let (email, full_name) = (claim("email"), claim("name"));
        let logins: Vec<Box<str>> = LOGIN_CLAIMS.into_iter().filter_map(claim).collect();

        let mut verified: Vec<&str> = vec![];
        verified.extend(email.as_deref().filter(|_| !self.has_unverified_email()));
        let is_managed = !self.claims.contains_key("email_verified");
        if is_managed || (email.is_none() && !self.has_unverified_email()) {
            // An address that the issuer denies does not become verified by being the login name, too.
            let denied = email.as_deref().filter(|_| self.has_unverified_email());
            let addresses = logins.iter().map(|login| &**login).filter(|login| login.contains('@'));
            verified.extend(
                addresses.filter(|it| denied.is_none_or(|denied| !denied.eq_ignore_ascii_case(it))),
            );
        }

        // An address distinguishes people better than a name. With an `@`, the result counts as verified.
        let plain = full_name.iter().chain(&logins).find(|name| !name.contains('@'));
        let shown = verified.first().copied().or(plain.map(|name| &**name)).unwrap_or_default();

        let (mut others, mut seen) = (OtherNames::default(), vec![subject, shown]);
        for name in email.iter().chain(&logins).chain(&full_name) {
            if seen.iter().any(|known| known.eq_ignore_ascii_case(name)) {
                continue;
            }
            seen.push(name);
            if name.contains('@') && verified.contains(&&**name) {
                others.addresses.push(name.clone());
            } else {
                others.aliases.push(name.clone());
            }
        }
        (if shown == subject { "".into() } else { shown.into() }, others)
    }
}
