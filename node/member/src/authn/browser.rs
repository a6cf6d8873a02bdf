//! The sign-ins of a browser, which the cookie of the web console contains.
//!
//! The cookie is not a credential: no API accepts it. The console exchanges it for sessions of a few minutes
//! (`service::console`).
//!
//! A sign-in ends [`IDLE_MS`] after the last exchange, [`TOTAL_MS`] after it began, when the rules no longer accept its
//! holder, or when the user signs out. Signing out is replicated ([`meridian_store::access::sign_in`]), because others may
//! have a copy of the cookie.

use meridian_store::access::key::SecretKey;
use meridian_store::access::sign_in::SignInId;
use meridian_store::name::TenantId;

use super::session::{Holder, Session};
use super::signed;

/// How long a browser stays signed in without an exchange, in milliseconds.
pub const IDLE_MS: u64 = 30 * 60 * 1000;
/// Maximum duration of a sign-in, in milliseconds.
pub const TOTAL_MS: u64 = 12 * 60 * 60 * 1000;
/// Maximum number of tenants to which a browser is signed in.
pub const SIGN_INS_MAX: usize = 16;

/// The kind of these signed texts.
const KIND: &str = "mrc";

/// The sign-ins of a browser, at most one for each tenant. [`Session::expires_ms`] is the end of the sign-in.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SignIns(Vec<Session>);

/// A sign-in as it is encoded: kind of the holder, holder, tenant, generation, end, and its id.
type Encoded = (String, String, u32, u64, u64, (u64, u64));

impl SignIns {
    /// All sign-ins, oldest first.
    pub fn each(&self) -> impl Iterator<Item = &Session> {
        self.0.iter()
    }

    /// Adds a sign-in. It replaces an earlier one to the same tenant, or the oldest one if there are too many. Returns the
    /// replaced one.
    pub fn add(&mut self, session: Session) -> Option<Session> {
        let same = |known: &Session| known.tenant == session.tenant;
        let replaced = match self.0.iter().position(same) {
            Some(place) => Some(self.0.remove(place)),
            None if self.0.len() >= SIGN_INS_MAX => Some(self.0.remove(0)),
            None => None,
        };
        let replaced = replaced.filter(|known| known.sign_in != session.sign_in);
        self.0.push(session);
        replaced
    }

    /// Removes sign-ins for which the function returns false.
    pub fn retain(&mut self, keep: impl FnMut(&Session) -> bool) {
        self.0.retain(keep);
    }

    /// The value of the cookie; `None` if it would be too large.
    pub fn write(&self, key: &SecretKey, now_ms: u64) -> Option<String> {
        let all = self.0.iter().filter_map(|session| -> Option<Encoded> {
            let kind = session.holder.prefix().trim_end_matches('_');
            let Session { tenant, generation, expires_ms, sign_in, .. } = session;
            let holder = session.holder.encode();
            let id = sign_in.map(|id| (id.until_ms, id.random))?;
            Some((kind.into(), holder, tenant.0, *generation, *expires_ms, id))
        });
        signed::write(key, KIND, now_ms, &all.collect::<Vec<_>>())
    }

    /// Parses the value of a cookie. `None` if the signature is invalid or the browser was idle for too long. Ended sign-ins
    /// are omitted.
    pub fn read(key: &SecretKey, text: &str, now_ms: u64) -> Option<Self> {
        let (renewed_ms, all) = signed::read::<Vec<Encoded>>(key, KIND, text)?;
        if now_ms >= renewed_ms.saturating_add(IDLE_MS) {
            return None;
        }
        let sessions = all.into_iter().map(|(kind, holder, tenant, generation, expires_ms, id)| {
            let (until_ms, random) = id;
            Some(Session {
                tenant: TenantId(tenant),
                holder: Holder::decode(&kind, holder)?,
                generation,
                expires_ms,
                sign_in: Some(SignInId { until_ms, random }),
            })
        });
        let mut sessions: Vec<_> = sessions.collect::<Option<_>>()?;
        sessions.retain(|session| now_ms < session.expires_ms);
        Some(Self(sessions))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;
    use crate::authn::session;

    const KEY: SecretKey = SecretKey([9; 32]);

    fn sign_in(tenant: u32, expires_ms: u64) -> Session {
        Session {
            tenant: TenantId(tenant),
            holder: Holder::Jwt {
                name: "idp|ann".into(),
                display_name: String::new(),
                other_names: meridian_store::actor::OtherNames::default(),
                groups: vec!["idp|dev".into(), "idp|ops".into()],
                until_ms: expires_ms,
            },
            generation: 7,
            expires_ms,
            sign_in: Some(SignInId { until_ms: expires_ms, random: 5 }),
        }
    }

    #[test]
    fn sign_ins_end_after_a_pause_and_after_their_time() {
        let mut sign_ins = SignIns::default();
        sign_ins.add(sign_in(1, 5_000));
        sign_ins.add(sign_in(2, u64::MAX));
        let text = sign_ins.write(&KEY, 1_000).unwrap();
        assert_eq!(SignIns::read(&KEY, &text, 1_000), Some(sign_ins));
        let later = SignIns::read(&KEY, &text, 5_000).unwrap();
        let tenants: Vec<_> = later.each().map(|session| session.tenant.0).collect();
        assert_eq!(tenants, [2]);
        assert_eq!(SignIns::read(&KEY, &text, 1_000 + IDLE_MS), None);
    }

    #[test]
    fn a_cookie_is_not_a_session_and_a_session_is_not_a_cookie() {
        let mut sign_ins = SignIns::default();
        let one = sign_in(1, u64::MAX);
        sign_ins.add(one.clone());
        let cookie = sign_ins.write(&KEY, 0).unwrap();
        assert!(!session::has_prefix(cookie.as_bytes()));
        assert_eq!(session::read(&KEY, cookie.as_bytes(), 0), None);
        let session = session::write(&KEY, &one);
        assert_eq!(SignIns::read(&KEY, &session, 0), None);
    }

    #[test]
    fn a_browser_has_a_limited_number_of_sign_ins() {
        let mut sign_ins = SignIns::default();
        for tenant in 0..=SIGN_INS_MAX as u32 {
            let is_full = tenant == SIGN_INS_MAX as u32;
            let oldest = is_full.then(|| sign_in(0, 2));
            assert_eq!(sign_ins.add(sign_in(tenant, 1)), oldest);
            assert_eq!(sign_ins.add(sign_in(tenant, 2)), Some(sign_in(tenant, 1)));
            // The same sign-in again replaces nothing.
            assert_eq!(sign_ins.add(sign_in(tenant, 2)), None);
        }
        assert_eq!(sign_ins.each().count(), SIGN_INS_MAX);
        assert!(sign_ins.each().all(|session| session.tenant.0 > 0));
        // The groups differ, so that compression does not help.
        let groups =
            (1..1_000_u64).map(|n| format!("idp|{:x}", n.wrapping_mul(0x9e37_79b9_7f4a_7c15)));
        let large = Session {
            holder: Holder::Jwt {
                name: "idp|ann".into(),
                display_name: String::new(),
                other_names: meridian_store::actor::OtherNames::default(),
                groups: groups.collect(),
                until_ms: 9,
            },
            ..sign_in(1, 9)
        };
        sign_ins.add(large);
        assert_eq!(sign_ins.write(&KEY, 0), None);
    }
}
