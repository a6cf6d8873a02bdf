//! Tickets for event streams: browsers cannot send credentials in headers when they open one.
//!
//! A ticket is part of the URL of the stream. It names a caller who was authenticated for an evaluation, and is only
//! accepted for event streams, which do not contain definitions or results. The permissions of the caller are checked when
//! the stream is opened and whenever the access rules change, so that tickets need no expiry of their own. The same
//! caller always gets the same ticket, from all members: otherwise all answers would differ.

use std::sync::Arc;

use meridian_domain::access::grant::{AccessContext, Address, AuthMethod};
use meridian_domain::access::key::SecretKey;
use meridian_domain::access::sign_in::SignInId;
use meridian_domain::access::{Identity, IdentityKind};
use meridian_domain::name::TenantId;
use meridian_member::authn::{AuthenticatedCaller, signed};
use serde::{Deserialize, Serialize};

/// Distinguishes tickets from other signed texts.
const KIND: &str = "flag-events";

#[derive(Serialize, Deserialize)]
struct Ticket {
    tenant: u32,
    kind: Kind,
    name: Box<str>,
    groups: Vec<Box<str>>,
    generation: Option<u64>,
    until_ms: Option<u64>,
    /// The end and the random number of the sign-in of a browser.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    sign_in: Option<(u64, u64)>,
}

/// The kinds of callers whose credentials are in headers.
#[derive(Clone, Copy, Serialize, Deserialize)]
enum Kind {
    User,
    Token,
    Jwt,
}

impl Kind {
    fn of(identity: &Identity) -> Option<Self> {
        match (identity.kind, identity.auth_method) {
            (IdentityKind::User, AuthMethod::Password) => Some(Self::User),
            (IdentityKind::Token, AuthMethod::Token) => Some(Self::Token),
            (IdentityKind::Jwt, AuthMethod::Jwt) => Some(Self::Jwt),
            _ => None,
        }
    }

    fn identity(self) -> (IdentityKind, AuthMethod) {
        match self {
            Self::User => (IdentityKind::User, AuthMethod::Password),
            Self::Token => (IdentityKind::Token, AuthMethod::Token),
            Self::Jwt => (IdentityKind::Jwt, AuthMethod::Jwt),
        }
    }
}

/// The ticket of a caller. None for callers with a client certificate, which the stream has as well.
pub fn write(key: &SecretKey, caller: &AuthenticatedCaller) -> Option<String> {
    let identity = &caller.identity;
    let ticket = Ticket {
        tenant: identity.tenant.0,
        kind: Kind::of(identity)?,
        name: identity.name.clone(),
        groups: identity.groups.clone(),
        generation: caller.generation,
        until_ms: caller.until_ms,
        sign_in: caller.sign_in.map(|id| (id.until_ms, id.random)),
    };
    signed::write(key, KIND, 0, &ticket)
}

/// The caller that a ticket names. None if the ticket is invalid.
pub fn read(key: &SecretKey, text: &str, source: Option<Address>) -> Option<AuthenticatedCaller> {
    let (_, ticket): (u64, Ticket) = signed::read(key, KIND, text)?;
    let (kind, auth_method) = ticket.kind.identity();
    let sign_in = ticket.sign_in;
    let sign_in = sign_in.map(|(until_ms, random)| SignInId { until_ms, random });
    let named = Identity::user(TenantId(ticket.tenant), &ticket.name);
    let identity = Identity { kind, auth_method, groups: ticket.groups, ..named };
    Some(AuthenticatedCaller {
        identity: Arc::new(identity),
        generation: ticket.generation,
        until_ms: ticket.until_ms,
        access_context: AccessContext { now_ms: None, source },
        sign_in,
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    const KEY: SecretKey = SecretKey([9; 32]);

    fn caller(kind: IdentityKind, auth_method: AuthMethod) -> AuthenticatedCaller {
        AuthenticatedCaller {
            identity: Arc::new(Identity {
                kind,
                auth_method,
                groups: vec!["idp|web".into()],
                ..Identity::user(TenantId(3), "idp|ann")
            }),
            generation: Some(4),
            until_ms: Some(5),
            access_context: AccessContext::default(),
            sign_in: Some(SignInId { until_ms: 6, random: 7 }),
        }
    }

    #[test]
    fn a_ticket_names_its_caller_and_cannot_be_changed() {
        let ann = caller(IdentityKind::Jwt, AuthMethod::Jwt);
        let ticket = write(&KEY, &ann).unwrap();
        assert_eq!(write(&KEY, &ann).unwrap(), ticket, "answers with it are compared");
        assert_eq!(read(&KEY, &ticket, None).unwrap(), ann);
        assert_eq!(read(&SecretKey([8; 32]), &ticket, None), None);
        assert_eq!(read(&KEY, &ticket.replacen("flag-events", "other", 1), None), None);
    }

    #[test]
    fn callers_with_certificates_get_no_ticket() {
        let named = caller(IdentityKind::User, AuthMethod::Certificate);
        assert_eq!(write(&KEY, &named), None);
    }
}
