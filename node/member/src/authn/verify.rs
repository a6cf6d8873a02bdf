//! Verification of credentials.
//!
//! ```text
//!   session      signature, with a key of the cluster          API token    hash of its secret
//!   JWT          signature, with a key of its issuer           certificate  name; TLS has verified the certificate
//! ```
//!
//! The rules of the tenant are applied later, together with the permissions: whether the tenant trusts the issuer or
//! trust domain, whether the user has changed, and whether the policy allows this type of credential from this address.

use std::net::Ipv6Addr;
use std::sync::Arc;
use std::time::Instant;

use meridian_raft::log_limit::LogLimit;
use meridian_store::access::grant::{AccessContext, Address, AuthMethod};
use meridian_store::access::policy::Policy;
use meridian_store::access::principal::OMITTED_GROUPS;
use meridian_store::access::public::Public;
use meridian_store::access::trust::TrustedIssuer;
use meridian_store::access::{Identity, IdentityKind, document, key};
use meridian_store::actor::OtherNames;
use meridian_store::rejection::Rejection;
use meridian_store::view::View;

use super::credentials::{Credentials, PresentedToken};
use super::jwt::{Claims, Jwt, JwtError, UserInfo};
use super::session::{Holder, Session};
use super::{AuthenticatedCaller, Authn, session, token, unix_ms};
use crate::settings::naming::NameSource;
use crate::tls::certificate::NamedCertificate;

impl Authn {
    /// Verifies the credentials of a request. Also returns when they expire.
    pub(super) fn verify_credentials(
        &self,
        view: &dyn View,
        credentials: &Credentials,
        now_ms: u64,
    ) -> Result<(AuthenticatedCaller, Option<u64>), Rejection> {
        let from = AccessContext { now_ms: None, source: credentials.source };
        let certificate = credentials.certificate.as_deref();
        let (caller, expires_ms) = match (&credentials.token, certificate) {
            (Some(PresentedToken::Session(text)), _) => {
                let extension_ms = if self.cache.is_extended(view, credentials, now_ms) {
                    self.sessions.extension_ms
                } else {
                    0
                };
                self.verify_session(text, now_ms.saturating_sub(extension_ms), from)?
            }
            (Some(PresentedToken::Token(text)), certificate) => {
                let name = certificate.and_then(NamedCertificate::name);
                let parts = token::read(text).ok_or(Rejection::InvalidToken)?;
                // Anybody can give a public token the prefix of an ordinary one.
                let (caller, None) = self.verify_token(&parts, name, now_ms, from)? else {
                    return Err(Rejection::InvalidToken);
                };
                let expires_ms = caller.until_ms;
                (caller, expires_ms)
            }
            (Some(PresentedToken::Jwt(text)), _) => {
                let verified = self.verify_jwt(view, text, now_ms);
                let (issuer, claims, until_ms) = verified.map_err(|error| {
                    log_rejection(from, "JWT", &format!("{error:?}"));
                    Rejection::InvalidToken
                })?;
                (caller_of_jwt(view, &issuer, &claims, until_ms, from), Some(until_ms))
            }
            (Some(PresentedToken::Unreadable), _) => return Err(Rejection::InvalidToken),
            (None, Some(named)) => (caller_of_certificate(view, named, now_ms, from)?, None),
            (None, None) => return Err(Rejection::UserNameEmpty),
        };
        if caller.identity.tenant != view.tenant().id {
            return Err(Rejection::PermissionDenied);
        }
        Ok((caller, expires_ms))
    }

    fn verify_session(
        &self,
        text: &[u8],
        now_ms: u64,
        from: AccessContext,
    ) -> Result<(AuthenticatedCaller, Option<u64>), Rejection> {
        let key = self.key(key::SESSION)?.ok_or(Rejection::InvalidToken)?;
        let session = session::read(&key, text, now_ms).ok_or(Rejection::InvalidToken)?;
        let expires_ms = session.expires_ms;
        Ok((caller_of_session(&session, from), Some(expires_ms)))
    }

    /// Verifies a public token, which no other function accepts. The result has the permission to read all definitions of its flags,
    /// so it must be used only to evaluate the public ones.
    pub fn verify_public_token(
        &self,
        text: &[u8],
        source: Option<Address>,
    ) -> Result<(AuthenticatedCaller, Public), Rejection> {
        let parts = token::read_public(text).ok_or(Rejection::InvalidToken)?;
        let from = AccessContext { now_ms: None, source };
        let now_ms = unix_ms();
        let (caller, public) = self.verify_token(&parts, None, now_ms, from)?;
        self.used_tokens.note_request(&caller, now_ms);
        Ok((
            AuthenticatedCaller { until_ms: None, ..caller },
            public.ok_or(Rejection::InvalidToken)?,
        ))
    }

    fn verify_token(
        &self,
        parts: &token::Parts<'_>,
        certificate: Option<&str>,
        now_ms: u64,
        from: AccessContext,
    ) -> Result<(AuthenticatedCaller, Option<Public>), Rejection> {
        let key = self.key(key::TOKEN)?.ok_or(Rejection::InvalidToken)?;
        let view = self.view(parts.tenant).ok_or(Rejection::InvalidToken)?;
        let record = document::token(&view, parts.id)?.ok_or(Rejection::InvalidToken)?;
        let bound = record.bound_to.as_deref();
        let certificate_matches = bound.is_none_or(|name| certificate == Some(name));
        if !token::matches(&key, parts, &record.digest)
            || !certificate_matches
            || !record.is_alive(now_ms)
        {
            return Err(Rejection::InvalidToken);
        }
        // A stricter policy also applies to existing tokens.
        let binding = document::policy(&view)?.token_binding;
        if binding && bound.is_none() && record.networks.is_empty() {
            return Err(Rejection::InvalidToken);
        }
        let identity = Identity {
            kind: IdentityKind::Token,
            auth_method: AuthMethod::Token,
            ..Identity::user(parts.tenant, parts.id)
        };
        let caller = AuthenticatedCaller {
            identity: Arc::new(identity),
            generation: None,
            until_ms: Some(record.expires_ms),
            access_context: from,
            sign_in: None,
        };
        Ok((caller, record.public))
    }

    /// Verifies a JWT with the issuers that the tenant trusts. Returns the issuer, the claims, and the expiry in
    /// milliseconds since the Unix epoch, including the allowed clock skew.
    pub(crate) fn verify_jwt(
        &self,
        view: &dyn View,
        text: &[u8],
        now_ms: u64,
    ) -> Result<(TrustedIssuer, Claims, u64), JwtError> {
        self.verify_completed_jwt(view, text, &UserInfo::NotAsked, now_ms)
    }

    /// The same for an ID token, with the further claims of its provider.
    pub(crate) fn verify_completed_jwt(
        &self,
        view: &dyn View,
        text: &[u8],
        user_info: &UserInfo,
        now_ms: u64,
    ) -> Result<(TrustedIssuer, Claims, u64), JwtError> {
        let mut jwt = Jwt::read(text).ok_or(JwtError::Form)?;
        jwt.complete(user_info);
        let issuers = document::trusted_issuers(view).map_err(|_| JwtError::Issuer)?;
        let policy = document::policy(view).map_err(|_| JwtError::Issuer)?;
        let mut error = JwtError::Issuer;
        for issuer in issuers.into_iter().filter(|one| jwt.issuer() == Some(&*one.issuer)) {
            match self.verify_with(view, &jwt, &issuer, &policy, now_ms) {
                Ok((claims, until_ms)) => return Ok((issuer, claims, until_ms)),
                Err(found) => error = found,
            }
        }
        Err(error)
    }

    /// The same with one issuer.
    pub(super) fn verify_with(
        &self,
        view: &dyn View,
        jwt: &Jwt<'_>,
        issuer: &TrustedIssuer,
        policy: &Policy,
        now_ms: u64,
    ) -> Result<(Claims, u64), JwtError> {
        let keys = self.issuers.keys(view.tenant().id, issuer).ok_or(JwtError::Signature)?;
        let mut claims = jwt.verify(issuer, &keys, now_ms)?;
        if jwt.unmet_claim(&issuer.rules).is_some() {
            return Err(JwtError::Required);
        }
        if claims.groups_omitted || jwt.omits_derived_groups(&issuer.rules) {
            tracing::warn!(
                issuer = %issuer.settings.issuer, subject = %claims.name,
                "the token has no groups, because its holder is in too many or UserInfo has failed: roles that are \
                 bound to groups do not apply, and all their denials do; assign groups to the application at the \
                 issuer, or use app roles"
            );
            claims.groups.push(OMITTED_GROUPS.into());
        }
        let is_allowed =
            |end_s: &u64| end_s.saturating_sub(claims.from_s) <= policy.token_ttl_seconds_max;
        let end_s = claims.until_s.min(jwt.replaced_by_s().unwrap_or(u64::MAX));
        let end_s = Some(end_s).filter(is_allowed);
        let end_s = end_s.ok_or(JwtError::Lifetime)?.saturating_add(issuer.skew_seconds.into());
        let until_ms = end_s.saturating_mul(1000);
        if now_ms >= until_ms {
            return Err(JwtError::Expired);
        }
        for group in jwt.derived_groups(&issuer.rules) {
            if !claims.groups.contains(&group) {
                claims.groups.push(group);
            }
        }
        Ok((claims, until_ms))
    }

    /// Checks that the rules accept the holder of a session from this address. Returns the identity of the holder.
    pub(crate) fn check_session_holder(
        &self,
        view: &dyn View,
        session: &Session,
        source: Option<Address>,
    ) -> Result<Arc<Identity>, Rejection> {
        let from = AccessContext { now_ms: None, source };
        let rights = self.rights(view, &caller_of_session(session, from))?;
        if let Holder::Token(id) = &session.holder {
            check_token_binding(view, id)?;
        }
        Ok(Arc::clone(&rights.caller.identity))
    }

    /// The name of the holder of a session in audit records.
    pub(crate) fn actor_of_session(session: &Session) -> String {
        let caller = caller_of_session(session, AccessContext::default());
        caller.identity.actor()
    }
}

/// Checks that an API token may be used without a client certificate, which web pages do not have.
fn check_token_binding(view: &dyn View, id: &str) -> Result<(), Rejection> {
    let record = document::token(view, id)?.ok_or(Rejection::InvalidToken)?;
    let must_be_bound = document::policy(view)?.token_binding;
    if record.bound_to.is_some() || (must_be_bound && record.networks.is_empty()) {
        return Err(Rejection::InvalidToken);
    }
    Ok(())
}

/// Returns the caller of a session.
fn caller_of_session(session: &Session, from: AccessContext) -> AuthenticatedCaller {
    let (kind, auth_method, name, groups, until_ms) = match &session.holder {
        Holder::User(name) => {
            let (kind, auth_method) = (IdentityKind::User, AuthMethod::Password);
            (kind, auth_method, name, &[][..], None)
        }
        Holder::Jwt { name, groups, until_ms, .. } => {
            let (kind, auth_method) = (IdentityKind::Jwt, AuthMethod::Jwt);
            (kind, auth_method, name, &groups[..], Some(*until_ms))
        }
        Holder::Token(id) => {
            let (kind, auth_method) = (IdentityKind::Token, AuthMethod::Token);
            (kind, auth_method, id, &[][..], None)
        }
        Holder::BreakGlass(name) => {
            let (kind, auth_method) = (IdentityKind::BreakGlass, AuthMethod::Shares);
            (kind, auth_method, name, &[][..], Some(session.expires_ms))
        }
    };
    // The record of a token is checked with each use, so it needs no generation.
    let generation = match session.holder {
        Holder::Token(_) => None,
        _ => Some(session.generation),
    };
    let (display_name, other_names) = match &session.holder {
        Holder::Jwt { display_name, other_names, .. } => {
            (display_name.as_str(), other_names.clone())
        }
        _ => ("", OtherNames::default()),
    };
    let identity = Identity {
        tenant: session.tenant,
        kind,
        name: name.as_str().into(),
        auth_method,
        groups: groups.iter().map(|group| group.as_str().into()).collect(),
        display_name: display_name.into(),
        other_names,
    };
    AuthenticatedCaller {
        identity: Arc::new(identity),
        generation,
        // Streams must not outlast the sign-in: after its end, nothing remembers that it was ended early.
        until_ms: until_ms.into_iter().chain(session.sign_in.map(|id| id.until_ms)).min(),
        access_context: from,
        sign_in: session.sign_in,
    }
}

pub(super) fn caller_of_jwt(
    view: &dyn View,
    issuer: &TrustedIssuer,
    claims: &Claims,
    until_ms: u64,
    from: AccessContext,
) -> AuthenticatedCaller {
    let groups = claims.groups.iter();
    let identity = Identity {
        tenant: view.tenant().id,
        kind: IdentityKind::Jwt,
        name: issuer.qualified_name(&claims.name),
        auth_method: AuthMethod::Jwt,
        groups: groups.map(|group| issuer.qualified_name(group)).collect(),
        display_name: claims.display_name.clone(),
        other_names: claims.other_names.clone(),
    };
    AuthenticatedCaller {
        identity: Arc::new(identity),
        generation: Some(issuer.generation_with_rules()),
        until_ms: Some(until_ms),
        access_context: from,
        sign_in: None,
    }
}

/// Logs why a credential was rejected. The caller does not learn the reason.
fn log_rejection(from: AccessContext, credential: &'static str, reason: &str) {
    static LIMIT: LogLimit = LogLimit::new();
    if let Some(left_out) = LIMIT.admit(Instant::now()) {
        let source = from.source.map(|address| Ipv6Addr::from(address.0).to_canonical());
        tracing::warn!(?source, credential, reason, left_out, "rejected a credential");
    }
}

/// Returns the caller of a certificate, in the tenant of the request.
fn caller_of_certificate(
    view: &dyn View,
    named: &NamedCertificate,
    now_ms: u64,
    from: AccessContext,
) -> Result<AuthenticatedCaller, Rejection> {
    let name = named.name().ok_or_else(|| {
        log_rejection(from, "certificate", named.problem().unwrap_or_default());
        Rejection::UserNameEmpty
    })?;
    if now_ms >= named.not_after_ms {
        return Err(Rejection::InvalidToken);
    }
    // As in etcd, a common name is a user. SPIFFE ids and DNS names are subjects of their own.
    let kind = match named.naming {
        NameSource::CommonName => IdentityKind::User,
        NameSource::Spiffe | NameSource::Dns => IdentityKind::Certificate,
    };
    let user = Identity::user(view.tenant().id, name);
    let identity = Identity { kind, auth_method: AuthMethod::Certificate, ..user };
    Ok(AuthenticatedCaller {
        identity: Arc::new(identity),
        generation: None,
        until_ms: Some(named.not_after_ms),
        access_context: from,
        sign_in: None,
    })
}
