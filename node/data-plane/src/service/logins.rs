//! HTTP Basic authentication, for HTTP clients that support nothing else.
//!
//! ```text
//!   Authorization: Basic ..  --Authenticate-->  a session token, which replaces the credentials
//!                                               '-- cached, because verifying a password is expensive
//! ```
//!
//! The exchange uses etcd's `Authenticate`, so failed logins are counted, policies apply and logins are audited as
//! usual. If the password is an API token, the name is ignored. Passwords are not stored: the cache key is a hash of
//! the credentials, the tenant and the client. A session ends when its user, password or permissions change.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::{HeaderMap, HeaderValue, header};
use meridian_member::authn::credentials::{Peer, TOKEN_KEY};
use meridian_member::authn::{session, token};
use meridian_member::context::TENANT_KEY;
use meridian_member::status::CODE_KEY;
use meridian_store_proto::etcdserverpb::{AuthenticateRequest, AuthenticateResponse};
use parking_lot::Mutex;
use prost::Message as _;
use sha2::{Digest as _, Sha256};
use tonic::Status;

use crate::service::dispatch::Grpc;
use crate::service::gateway;

/// Maximum number of cached sessions.
const SESSIONS_MAX: usize = 8192;
/// How long a cached session is used, shorter than it is valid.
const SESSION_USE: Duration = Duration::from_millis(session::TTL_MS / 5 * 4);

/// The hash of credentials, tenant and client.
pub type CredentialsHash = [u8; 32];

/// The cache of sessions by credentials.
#[derive(Default)]
pub struct SessionCache {
    known: Mutex<HashMap<CredentialsHash, (HeaderValue, Instant)>>,
}

impl SessionCache {
    /// Replaces HTTP Basic credentials in the metadata by a session token. Returns the cache key for
    /// [`SessionCache::remove`], or `None` if there was nothing to replace.
    pub async fn exchange(
        &self,
        grpc: &Grpc,
        metadata: &mut HeaderMap,
        peer: Option<&Arc<Peer>>,
    ) -> Result<Option<CredentialsHash>, Status> {
        if metadata.contains_key(TOKEN_KEY) {
            return Ok(None);
        }
        let Some((name, password)) = basic_credentials(metadata)? else {
            return Ok(None);
        };
        if password.as_bytes().starts_with(token::PREFIX) {
            let token = HeaderValue::try_from(password).map_err(|_| unreadable())?;
            metadata.insert(header::AUTHORIZATION, token);
            return Ok(None);
        }
        let login = credentials_hash(metadata, peer);
        let cached = self.known.lock().get(&login).cloned();
        if let Some((session, until)) = cached
            && Instant::now() < until
        {
            metadata.insert(header::AUTHORIZATION, session);
            return Ok(Some(login));
        }
        metadata.remove(header::AUTHORIZATION);
        match authenticate(grpc, metadata.clone(), peer, name, password).await {
            Ok(session) => {
                self.insert(login, &session);
                metadata.insert(header::AUTHORIZATION, session);
                Ok(Some(login))
            }
            // Without authentication the credentials are ignored.
            Err(status) if is_auth_disabled(&status) => Ok(None),
            Err(status) => Err(status),
        }
    }

    /// Removes a session that is no longer valid.
    pub fn remove(&self, login: &CredentialsHash) {
        self.known.lock().remove(login);
    }

    fn insert(&self, login: CredentialsHash, session: &HeaderValue) {
        let now = Instant::now();
        let mut known = self.known.lock();
        if known.len() >= SESSIONS_MAX {
            known.retain(|_, (_, until)| *until > now);
        }
        if known.len() >= SESSIONS_MAX {
            known.clear();
        }
        known.insert(login, (session.clone(), now + SESSION_USE));
    }
}

fn unreadable() -> Status {
    Status::unauthenticated("meridian: the credentials are not valid HTTP Basic credentials")
}

/// The name and password in the HTTP Basic credentials of a request, if it has any.
fn basic_credentials(metadata: &HeaderMap) -> Result<Option<(String, String)>, Status> {
    const BASIC: &[u8] = b"basic ";
    let mut all = metadata.get_all(header::AUTHORIZATION).iter();
    let (Some(value), None) = (all.next(), all.next()) else {
        return Ok(None);
    };
    let Some((scheme, rest)) = value.as_bytes().split_at_checked(BASIC.len()) else {
        return Ok(None);
    };
    if !scheme.eq_ignore_ascii_case(BASIC) {
        return Ok(None);
    }
    let text = STANDARD.decode(rest.trim_ascii()).ok();
    let text = text.and_then(|bytes| String::from_utf8(bytes).ok());
    let pair = text.as_deref().and_then(|text| text.split_once(':'));
    let (name, password) = pair.ok_or_else(unreadable)?;
    Ok(Some((name.to_owned(), password.to_owned())))
}

fn credentials_hash(metadata: &HeaderMap, peer: Option<&Arc<Peer>>) -> CredentialsHash {
    let mut hasher = Sha256::new();
    let value = |key| metadata.get(key).map_or(&[][..], HeaderValue::as_bytes);
    for part in [value(header::AUTHORIZATION.as_str()), value(TENANT_KEY)] {
        hasher.update((part.len() as u64).to_be_bytes());
        hasher.update(part);
    }
    if let Some(peer) = peer {
        hasher.update(peer.address.to_string());
        // The name in the certificate may determine the tenant.
        let named = peer.certificate.as_ref().and_then(|named| named.name());
        hasher.update(named.unwrap_or_default());
    }
    hasher.finalize().into()
}

async fn authenticate(
    grpc: &Grpc,
    metadata: HeaderMap,
    peer: Option<&Arc<Peer>>,
    name: String,
    password: String,
) -> Result<HeaderValue, Status> {
    let request = AuthenticateRequest { name, password }.encode_to_vec();
    let path = "/etcdserverpb.Auth/Authenticate";
    let mut answered = gateway::call(grpc.clone(), path, metadata, peer, &request).await;
    let answer = answered.next().await?.unwrap_or_default();
    let answer = AuthenticateResponse::decode(answer);
    let token = answer.ok().and_then(|answer| HeaderValue::try_from(answer.token).ok());
    token.ok_or_else(|| Status::internal("invalid session token"))
}

fn is_auth_disabled(status: &Status) -> bool {
    let code = status.metadata().get(CODE_KEY);
    code.is_some_and(|code| code == "AUTH_NOT_ENABLED")
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    fn read(value: &'static str) -> Result<Option<(String, String)>, Status> {
        let mut headers = HeaderMap::new();
        headers.insert(header::AUTHORIZATION, HeaderValue::from_static(value));
        basic_credentials(&headers)
    }

    #[test]
    fn only_basic_authentication_is_parsed_as_name_and_password() {
        let pair = ("ann".to_owned(), "a:b".to_owned());
        assert_eq!(read("Basic YW5uOmE6Yg==").unwrap(), Some(pair.clone()));
        assert_eq!(read("basic  YW5uOmE6Yg==").unwrap(), Some(pair));
        assert_eq!(read("Bearer YW5uOmE6Yg==").unwrap(), None);
        assert_eq!(read("mrs_1").unwrap(), None);
        for bad in ["Basic YW5u", "Basic !", "Basic /w=="] {
            assert!(read(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn the_number_of_cached_sessions_is_limited() {
        let logins = SessionCache::default();
        let session = HeaderValue::from_static("mrs_1");
        for number in 0..=SESSIONS_MAX {
            let mut login = [0; 32];
            login[..8].copy_from_slice(&number.to_be_bytes());
            logins.insert(login, &session);
        }
        assert!(logins.known.lock().len() <= SESSIONS_MAX);
    }
}
