//! The credentials of a request.
//!
//! ```text
//!   token: T                  has precedence
//!   authorization: T          used if there is no `token`; the prefix `Bearer ` is removed in both
//!   connection                the name in the client certificate, if there is one, and the address
//! ```
//!
//! An invalid token is rejected even if the connection has a valid certificate. A header that is repeated with another
//! token is also rejected, because its meaning would depend on the implementation that reads it.

use std::net::IpAddr;
use std::sync::Arc;

use bytes::Bytes;
use http::{Extensions, HeaderMap, header};
use meridian_store::access::grant::Address;
use meridian_store::name::TenantId;
use tokio_util::sync::CancellationToken;

use super::{Requester, jwt, session, token};
use crate::tls::certificate::NamedCertificate;

/// The metadata key for the token, as used by etcd's clients.
pub const TOKEN_KEY: &str = "token";

/// The client of a connection. Added to the extensions of its requests.
#[derive(Clone, Debug)]
pub struct Peer {
    /// The client address.
    pub address: IpAddr,
    /// The verified client certificate.
    pub certificate: Option<Arc<NamedCertificate>>,
    /// Cancelled when the certificate is no longer valid. Then the connection and its streams end.
    pub expired: CancellationToken,
    /// Whether the request comes from an unknown web page (`service::pages`).
    pub is_foreign_page: bool,
}

/// The unverified credentials of a request.
pub struct Credentials {
    /// The token, by its type.
    pub token: Option<PresentedToken>,
    /// The name in the client certificate.
    pub certificate: Option<Arc<NamedCertificate>>,
    /// The client address.
    pub source: Option<Address>,
    /// Whether the request comes from an unknown web page. Then it needs a token in all tenants.
    pub is_foreign_page: bool,
}

/// An unverified token. Its prefix determines the type.
#[derive(Clone, PartialEq, Eq, Hash)]
pub enum PresentedToken<Text = Bytes> {
    /// A session, issued for a password, a JWT or break-glass shares.
    Session(Text),
    /// An API token.
    Token(Text),
    /// A JWT.
    Jwt(Text),
    /// Not a token of a supported type.
    Unreadable,
}

impl std::fmt::Debug for PresentedToken {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        // Omits the token.
        f.write_str(match self {
            Self::Session(_) => "Session(..)",
            Self::Token(_) => "Token(..)",
            Self::Jwt(_) => "Jwt(..)",
            Self::Unreadable => "Unreadable",
        })
    }
}

impl std::fmt::Debug for Credentials {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        // Omits the credentials.
        f.debug_struct("Evidence")
            .field("token", &self.token.is_some())
            .field("certificate", &self.certificate)
            .finish_non_exhaustive()
    }
}

impl Requester {
    /// Reads the credentials of a request.
    pub fn of(headers: &HeaderMap, extensions: &Extensions) -> Self {
        Self::of_peer(headers, extensions.get::<Arc<Peer>>())
    }

    /// The same for a request whose extensions do not have its client yet.
    pub fn of_peer(headers: &HeaderMap, peer: Option<&Arc<Peer>>) -> Self {
        let token = PresentedToken::in_headers(headers);
        let certificate = peer.and_then(|peer| peer.certificate.clone());
        let is_foreign_page = peer.is_some_and(|peer| peer.is_foreign_page);
        if token.is_none() && certificate.is_none() && !is_foreign_page {
            return Self::Anonymous;
        }
        Self::Unverified(Arc::new(Credentials {
            token,
            certificate,
            source: peer.map(|peer| address(peer.address)),
            is_foreign_page,
        }))
    }

    /// Returns the tenant in the token. Not verified.
    pub fn claimed_tenant(&self) -> Option<TenantId> {
        match self {
            Self::Anonymous | Self::Cluster => None,
            Self::Unverified(credentials) => credentials.token.as_ref()?.claimed_tenant(),
            Self::Authenticated(held) => Some(held.identity.tenant),
        }
    }
}

impl<Text: AsRef<[u8]>> PresentedToken<Text> {
    /// The tenant in a session or an API token. Not verified.
    pub fn claimed_tenant(&self) -> Option<TenantId> {
        match self {
            Self::Session(text) => session::claimed_tenant(text.as_ref()),
            Self::Token(text) => token::read(text.as_ref()).map(|parts| parts.tenant),
            Self::Jwt(_) | Self::Unreadable => None,
        }
    }
}

impl PresentedToken {
    /// Returns the token of a request.
    pub fn in_headers(headers: &HeaderMap) -> Option<Self> {
        PresentedToken::find(headers).map(PresentedToken::copied)
    }

    /// Parses the value of a header.
    pub fn of(value: &[u8]) -> Self {
        PresentedToken::parse(value).copied()
    }
}

impl<'a> PresentedToken<&'a [u8]> {
    /// Returns the token of a request without copying it.
    pub fn find(headers: &'a HeaderMap) -> Option<Self> {
        let values = match meridian_http::find_header(headers, TOKEN_KEY) {
            Some(_) => headers.get_all(TOKEN_KEY),
            None => headers.get_all(header::AUTHORIZATION),
        };

        // Some of etcd's clients send their token both as metadata and as call credentials.
        let mut tokens = values.iter().map(|value| Self::parse(value.as_bytes()));
        let token = tokens.next()?;
        Some(if tokens.all(|other| other == token) { token } else { Self::Unreadable })
    }

    fn parse(value: &'a [u8]) -> Self {
        const BEARER: &[u8] = b"bearer ";
        let text = match value.split_at_checked(BEARER.len()) {
            Some((scheme, rest)) if scheme.eq_ignore_ascii_case(BEARER) => rest.trim_ascii(),
            _ => value,
        };
        if session::has_prefix(text) {
            Self::Session(text)
        } else if text.starts_with(token::PREFIX) {
            Self::Token(text)
        } else if jwt::looks_like_jwt(text) && text.len() <= jwt::BYTES_MAX {
            Self::Jwt(text)
        } else {
            Self::Unreadable
        }
    }

    fn copied(self) -> PresentedToken {
        match self {
            Self::Session(text) => PresentedToken::Session(Bytes::copy_from_slice(text)),
            Self::Token(text) => PresentedToken::Token(Bytes::copy_from_slice(text)),
            Self::Jwt(text) => PresentedToken::Jwt(Bytes::copy_from_slice(text)),
            Self::Unreadable => PresentedToken::Unreadable,
        }
    }
}

/// Returns the client address of a request, if its connection is known.
pub fn source(extensions: &Extensions) -> Option<Address> {
    extensions.get::<Arc<Peer>>().map(|peer| address(peer.address))
}

/// Converts an IP address to the type used by rules.
pub fn address(ip: IpAddr) -> Address {
    match ip {
        IpAddr::V4(ip) => Address::v4(ip.octets()),
        IpAddr::V6(ip) => Address(ip.octets()),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use http::HeaderValue;

    use super::*;

    fn shown(pairs: &[(&'static str, &'static str)]) -> Option<PresentedToken> {
        let headers = pairs
            .iter()
            .map(|(name, value)| (name.parse().unwrap(), HeaderValue::from_static(value)))
            .fold(HeaderMap::new(), |mut headers, (name, value)| {
                headers.append::<http::HeaderName>(name, value);
                headers
            });
        match Requester::of(&headers, &Extensions::new()) {
            Requester::Unverified(credentials) => credentials.token.clone(),
            _ => None,
        }
    }

    fn session(text: &'static str) -> Option<PresentedToken> {
        Some(PresentedToken::Session(Bytes::from_static(text.as_bytes())))
    }

    #[test]
    fn tokens_are_read_from_both_headers_with_and_without_bearer() {
        assert_eq!(shown(&[("token", "mrs_1")]), session("mrs_1"));
        assert_eq!(shown(&[("authorization", "mrs_1")]), session("mrs_1"));
        assert_eq!(shown(&[("authorization", "Bearer mrs_1")]), session("mrs_1"));
        assert_eq!(shown(&[("token", "bearer mrs_1")]), session("mrs_1"));
        for twice in ["token", "authorization"] {
            assert_eq!(shown(&[(twice, "mrs_1"), (twice, "Bearer mrs_1")]), session("mrs_1"));
            let different = shown(&[(twice, "mrs_1"), (twice, "mrs_1"), (twice, "mrs_2")]);
            assert_eq!(different, Some(PresentedToken::Unreadable), "{twice}");
        }
        let both = [("authorization", "mrs_2"), ("token", "mrs_1")];
        assert_eq!(shown(&both), session("mrs_1"));
    }

    #[test]
    fn unknown_tokens_are_not_ignored() {
        for text in ["", "Basic cm9vdDpwdw==", "GdGTiBlyoigYNJBe.62209", "MRS_1"] {
            assert_eq!(shown(&[("token", text)]), Some(PresentedToken::Unreadable), "{text}");
        }
        assert_eq!(shown(&[]), None);
    }

    #[test]
    fn debug_output_contains_no_credentials() {
        let headers = HeaderMap::from_iter([(
            header::AUTHORIZATION,
            HeaderValue::from_static("Bearer mrs_secret"),
        )]);
        let printed = format!("{:?}", Requester::of(&headers, &Extensions::new()));
        assert!(!printed.contains("secret"), "{printed}");
    }
}
