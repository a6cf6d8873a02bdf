//! Logins of the command line, which a person confirms in the console.
//!
//! ```text
//!   command line   random secret  --any member-->  code, a keyed hash of the secret       nothing is stored
//!   browser        code, sign-in  --any member-->  record: this code is for that holder   replicated
//!   command line   the secret     --any member-->  session of the holder
//! ```
//!
//! Callers without credentials cause no state and no write, and the code reveals nothing with which the session can be fetched. The
//! session ends with the sign-in of the browser, so it can never be exchanged for one that lasts longer.

use meridian_store::access::change::AccessChange;
use meridian_store::access::document::{self, Location};
use meridian_store::access::grant::Address;
use meridian_store::access::key::{self, SecretKey};
use meridian_store::access::sign_in::{ConfirmedLogin, SignInId};
use meridian_store::intent::Intent;
use meridian_store::rejection::Rejection;

use super::browser::BrowserSession;
use super::{LoggedIn, Logins};
use crate::authn::session::{self, Holder, Session};
use crate::authn::{signed, unix_ms};
use crate::request::RequestContext;
use crate::status::RequestError;

/// How long after its confirmation the session can be fetched, in milliseconds.
const FETCH_MS: u64 = 10 * 60 * 1000;
/// Crockford's base 32, which has no letters that look like digits.
const ALPHABET: &str = "0123456789ABCDEFGHJKMNPQRSTVWXYZ";
/// Only members can compute codes, so 60 bits cannot be guessed in the time of a login.
const CODE_CHARS: usize = 12;

/// The code that the command line shows, such as `7KQM-2XWD-9HTR`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoginCode(String);

/// What the command line learns when it asks with its secret.
pub enum LoginState {
    /// Nobody has confirmed the code.
    Waiting(LoginCode),
    Confirmed(BrowserSession),
}

impl LoginCode {
    fn of(key: &SecretKey, secret: &[u8; 32]) -> Self {
        let bytes = signed::derive_bytes(key, "login-code", secret);
        let digit = |byte: &u8| ALPHABET.chars().nth(usize::from(byte % 32));
        Self::grouped(bytes.iter().take(CODE_CHARS).filter_map(digit))
    }

    /// Reads a code that a person has typed.
    pub fn parse(text: &str) -> Option<Self> {
        let digits = text.chars().filter(|one| *one != '-' && !one.is_whitespace());
        let digits = digits.take(CODE_CHARS + 1).map(|one| match one.to_ascii_uppercase() {
            'O' => '0',
            'I' | 'L' => '1',
            other => other,
        });
        let digits: Vec<char> = digits.collect();
        let is_valid =
            digits.len() == CODE_CHARS && digits.iter().all(|one| ALPHABET.contains(*one));
        is_valid.then(|| Self::grouped(digits.into_iter()))
    }

    fn grouped(digits: impl Iterator<Item = char>) -> Self {
        let mut text = String::new();
        for (place, digit) in digits.enumerate() {
            text.extend((place > 0 && place.is_multiple_of(4)).then_some('-'));
            text.push(digit);
        }
        Self(text)
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl Logins<'_> {
    /// Gives the login with this code to the holder of a sign-in, whose cookie the caller has verified.
    pub async fn confirm_login(
        self,
        sign_in: &Session,
        code: &LoginCode,
        from: Option<Address>,
    ) -> Result<(), RequestError> {
        let tenant = self.pipeline.store.tenant(sign_in.tenant).ok_or(Rejection::InvalidToken)?;
        let identity = self.pipeline.authn.check_session_holder(&tenant.view(), sign_in, from)?;
        let kind = sign_in.holder.prefix().trim_end_matches('_');
        let login = ConfirmedLogin {
            id: SignInId { until_ms: sign_in.expires_ms, random: rand::random() },
            confirmed_by: sign_in.sign_in.ok_or(Rejection::InvalidToken)?,
            confirmed_ms: unix_ms(),
            holder: identity.actor().into(),
            session_holder: (kind.into(), sign_in.holder.encode().into()),
            generation: sign_in.generation,
        };
        let change = AccessChange::LoginConfirm { code: code.as_str().into(), login };
        let ctx = self.pipeline.system_context(tenant.record().name.clone());
        self.pipeline.write(&ctx, Intent::Access(change)).await.map(drop)
    }

    /// Returns the session for a secret if its code was confirmed. This needs no read barrier, because the command line asks again.
    /// The answer does not reveal whether the tenant exists.
    pub async fn login_state(
        self,
        ctx: &RequestContext,
        secret: &[u8; 32],
        from: Option<Address>,
    ) -> Result<LoginState, RequestError> {
        let key = self.pipeline.cluster_key(key::SESSION).await?;
        let code = LoginCode::of(&key, secret);
        let Some(tenant) = self.pipeline.store.tenant_named(ctx.tenant.as_str()) else {
            return Ok(LoginState::Waiting(code));
        };
        if !self.pipeline.authn.is_enabled(&tenant.view())? {
            return Err(Rejection::AuthNotEnabled.into());
        }
        let login: Option<ConfirmedLogin> =
            document::find(&tenant.view(), &Location::login(code.as_str()))?;
        let end_ms = |login: &ConfirmedLogin| {
            login.confirmed_ms.saturating_add(FETCH_MS).min(login.id.until_ms)
        };
        let Some(login) = login.filter(|login| unix_ms() < end_ms(login)) else {
            return Ok(LoginState::Waiting(code));
        };
        let (kind, holder) = login.session_holder;
        let session = Session {
            tenant: tenant.id(),
            holder: Holder::decode(&kind, holder.into()).ok_or(Rejection::AccessUnreadable)?,
            generation: login.generation,
            expires_ms: login.id.until_ms,
            sign_in: Some(login.id),
        };
        // The policy may reject the address of the command line.
        let identity = self.pipeline.authn.check_session_holder(&tenant.view(), &session, from)?;
        let name = tenant.record().name.clone();
        let done =
            LoggedIn { tenant, session: session::write(&key, &session), actor: identity.actor() };
        let done = self.audit_login(ctx, "", identity.auth_method, from, Ok(done)).await?;
        Ok(LoginState::Confirmed(BrowserSession {
            tenant: name,
            token: done.session,
            actor: done.actor,
            display_name: identity.display_name.clone(),
            expires_ms: session.expires_ms,
            ends_ms: session.expires_ms,
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_code_can_be_typed_in_any_case_and_grouping() {
        let code = LoginCode::of(&SecretKey([9; 32]), &[1; 32]);
        assert_eq!(LoginCode::parse(code.as_str()), Some(code.clone()));
        assert_ne!(code, LoginCode::of(&SecretKey([8; 32]), &[1; 32]));
        let typed = LoginCode::parse(" 7kqm2xwd 9-ol i").unwrap();
        assert_eq!(typed.as_str(), "7KQM-2XWD-9011");
        for wrong in ["", "7KQM-2XWD-9HT", "7KQM-2XWD-9HTRR", "7KQM-2XWD-9HTU", "7KQM-2XWD-9HT/"] {
            assert_eq!(LoginCode::parse(wrong), None, "{wrong}");
        }
    }
}
