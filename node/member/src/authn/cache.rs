//! Cache of authentication results: a cached request needs two lookups, no signature verification and no compilation of
//! permissions.
//!
//! ```text
//!   credential        -->  authenticated caller, at rules revision r
//!   caller, address   -->  permissions, at rules revision r, until a point in time
//! ```
//!
//! Entries for other rules revisions and expired entries are ignored. JWTs are verified again after [`JWT_MS`], because
//! their issuer may have revoked the key. Each table holds about [`REMEMBERED_MAX`] recently used entries in two
//! generations: when the young one is full, the old one is dropped. Permissions of callers with many grants count more
//! ([`GRANTS_MAX`]).
//!
//! The session of a user with a password does not expire while it is used: each use extends it in
//! this cache, within its [`Lifetime`]. Other members do not know this use, so a client that
//! changes the member may have to log in again, as with etcd's simple tokens.
//!
//! When the rules change, permissions are compiled again on demand. Concurrent requests of the same caller wait for a
//! single compilation ([`AuthnCache::lock_compilation`]).

use std::collections::HashMap;
use std::hash::{BuildHasher, Hash, RandomState};
use std::sync::Arc;

use bytes::Bytes;
use meridian_store::access::grant::Address;
use meridian_store::access::{Caller, Identity, IdentityKind};
use meridian_store::name::TenantId;
use meridian_store::view::View;
use parking_lot::{Mutex, MutexGuard};
use sha2::{Digest, Sha256};

use super::AuthenticatedCaller;
use super::credentials::{Credentials, PresentedToken};
use super::session::Lifetime;

/// Maximum number of entries of each table.
pub const REMEMBERED_MAX: usize = 8192;
/// Maximum number of grants in cached permissions, over all callers. A grant takes about 300 bytes.
pub const GRANTS_MAX: usize = 1_000_000;
/// Number of locks for compilations. Callers with the same lock wait for each other.
const COMPILING: usize = 64;
/// How long a verified JWT is cached, in milliseconds.
const JWT_MS: u64 = 60_000;

/// The permissions of a caller.
#[derive(Clone, Debug)]
pub struct Rights {
    /// For users: changes with the password.
    pub generation: Option<u64>,
    /// The caller with their permissions.
    pub caller: Arc<Caller>,
}

/// The cache of a member.
pub struct AuthnCache {
    verified: Recent<(TenantId, Credential), VerifiedCaller>,
    rights: Recent<(Arc<Identity>, Option<Address>), Rights>,
    compilation_locks: [Mutex<()>; COMPILING],
    lock_hasher: RandomState,
    sessions: Lifetime,
}

/// The credentials of a request as a key. Compared completely.
#[derive(Clone, PartialEq, Eq, Hash)]
enum Credential {
    Token(Bytes, Option<Box<str>>),
    /// Hashed, because JWTs are long.
    Jwt([u8; 32]),
    Certificate(Box<str>, u64),
}

#[derive(Clone)]
struct VerifiedCaller {
    rules_revision: u64,
    expires_ms: Option<u64>,
    /// Until when the use of a session can extend it. `None` for other credentials.
    extendable_until_ms: Option<u64>,
    held: Arc<AuthenticatedCaller>,
}

impl VerifiedCaller {
    /// Returns the entry of a used session with a later expiry, if it gains a tenth of `idle_ms`.
    fn extended(&self, idle_ms: u64, now_ms: u64) -> Option<Self> {
        let until_ms = self.extendable_until_ms?.min(now_ms.saturating_add(idle_ms));
        let gained_ms = until_ms.saturating_sub(self.expires_ms?);
        (gained_ms >= idle_ms / 10).then(|| Self { expires_ms: Some(until_ms), ..self.clone() })
    }
}

impl Credential {
    fn of(credentials: &Credentials) -> Option<Self> {
        let named = credentials.certificate.as_ref();
        let name = named.and_then(|named| named.name()).map(Box::from);
        match &credentials.token {
            Some(PresentedToken::Session(text) | PresentedToken::Token(text)) => {
                Some(Self::Token(text.clone(), name))
            }
            Some(PresentedToken::Jwt(text)) => Some(Self::Jwt(Sha256::digest(text).into())),
            Some(PresentedToken::Unreadable) => None,
            None => Some(Self::Certificate(name?, named?.not_after_ms)),
        }
    }
}

impl AuthnCache {
    pub fn new(sessions: Lifetime) -> Self {
        Self {
            verified: Recent::new(|_| 1, REMEMBERED_MAX),
            rights: Recent::new(|rights| rights.caller.rights.grants_count(), GRANTS_MAX),
            compilation_locks: std::array::from_fn(|_| Mutex::default()),
            lock_hasher: RandomState::new(),
            sessions,
        }
    }

    /// Returns the caller of these credentials, if they were verified under the rules of `view`.
    pub fn verified(
        &self,
        view: &dyn View,
        credentials: &Credentials,
        now_ms: u64,
    ) -> Option<Arc<AuthenticatedCaller>> {
        let key = (view.tenant().id, Credential::of(credentials)?);
        let found = self.verified.get(&key)?;
        let expired = found.expires_ms.is_some_and(|until| now_ms >= until)
            || found.held.until_ms.is_some_and(|until| now_ms >= until);
        let matches = found.rules_revision == view.rules_revision()
            && found.held.access_context.source == credentials.source;
        if !matches || expired {
            return None;
        }
        if let Some(extended) = found.extended(self.sessions.idle_ms, now_ms) {
            self.verified.put(key, extended);
        }
        Some(found.held)
    }

    /// Whether these credentials are a session that was used recently, under any rules. It is valid after the time at which it
    /// was to expire.
    pub fn is_extended(&self, view: &dyn View, credentials: &Credentials, now_ms: u64) -> bool {
        let credential = Credential::of(credentials);
        let found = credential.and_then(|of| self.verified.get(&(view.tenant().id, of)));
        found.is_some_and(|found| {
            found.extendable_until_ms.is_some()
                && found.expires_ms.is_some_and(|until| now_ms < until)
        })
    }

    /// Caches a verified caller.
    pub fn keep_verified(
        &self,
        view: &dyn View,
        credentials: &Credentials,
        held: &Arc<AuthenticatedCaller>,
        expires_ms: Option<u64>,
        now_ms: u64,
    ) {
        if let Some(credential) = Credential::of(credentials) {
            let verify_again_ms = matches!(credential, Credential::Jwt(_)).then(|| now_ms + JWT_MS);
            let expires_ms = expires_ms.into_iter().chain(verify_again_ms).min();
            let is_extendable = matches!(credentials.token, Some(PresentedToken::Session(_)))
                && held.identity.kind == IdentityKind::User
                && held.sign_in.is_none();
            let extendable_until_ms = expires_ms
                .filter(|_| is_extendable)
                .map(|until| until.saturating_add(self.sessions.extension_ms));
            let verified = VerifiedCaller {
                rules_revision: view.rules_revision(),
                expires_ms,
                extendable_until_ms,
                held: Arc::clone(held),
            };
            let verified = verified.extended(self.sessions.idle_ms, now_ms).unwrap_or(verified);
            self.verified.put((view.tenant().id, credential), verified);
        }
    }

    /// Locks the compilation of a caller's permissions.
    pub fn lock_compilation(&self, held: &AuthenticatedCaller) -> Option<MutexGuard<'_, ()>> {
        let place = self.lock_hasher.hash_one(&held.identity) as usize % COMPILING;
        self.compilation_locks.get(place).map(Mutex::lock)
    }

    /// Returns cached permissions that are valid under the rules of `view`.
    pub fn rights(
        &self,
        view: &dyn View,
        held: &AuthenticatedCaller,
        now_ms: u64,
    ) -> Option<Rights> {
        let anywhere = (Arc::clone(&held.identity), None);
        let found = self
            .rights
            .get(&anywhere)
            .or_else(|| self.rights.get(&(anywhere.0, held.access_context.source)))?;
        let rights = &found.caller.rights;
        let expired = rights.valid_until_ms().is_some_and(|until| now_ms >= until);
        let matches =
            rights.tenant() == view.tenant().id && rights.rules_revision() == view.rules_revision();
        (matches && !expired).then_some(found)
    }

    /// Caches permissions.
    pub fn keep_rights(&self, held: &AuthenticatedCaller, rights: &Rights) {
        let by_source = rights.caller.rights.depends_on_address();
        let anywhere = (Arc::clone(&held.identity), None);
        if by_source {
            // Permissions for one address must not be found for others.
            self.rights.forget(&anywhere);
        }
        let source = held.access_context.source.filter(|_| by_source);
        if by_source && source.is_none() {
            return;
        }
        self.rights.put((Arc::clone(&held.identity), source), rights.clone());
    }
}

/// A table of limited size that keeps the most recently used entries.
struct Recent<K, V> {
    generations: Mutex<Generations<K, V>>,
    /// The weight of a value, in addition to the count of entries.
    weigh: fn(&V) -> usize,
    weight_max: usize,
}

/// When `young` is full, it replaces `old`.
struct Generations<K, V> {
    young: HashMap<K, V>,
    young_weight: usize,
    old: HashMap<K, V>,
}

impl<K: Clone + Eq + Hash, V: Clone> Recent<K, V> {
    fn new(weigh: fn(&V) -> usize, weight_max: usize) -> Self {
        let generations =
            Generations { young: HashMap::new(), young_weight: 0, old: HashMap::new() };
        Self { generations: Mutex::new(generations), weigh, weight_max }
    }

    fn get(&self, key: &K) -> Option<V> {
        let mut generations = self.generations.lock();
        if let Some(found) = generations.young.get(key) {
            return Some(found.clone());
        }
        let (key, found) = generations.old.remove_entry(key)?;
        self.insert(&mut generations, key, found.clone());
        Some(found)
    }

    fn put(&self, key: K, value: V) {
        let mut generations = self.generations.lock();
        generations.old.remove(&key);
        self.insert(&mut generations, key, value);
    }

    fn forget(&self, key: &K) {
        let mut generations = self.generations.lock();
        if let Some(gone) = generations.young.remove(key) {
            generations.young_weight -= (self.weigh)(&gone);
        }
        generations.old.remove(key);
    }

    fn insert(&self, generations: &mut Generations<K, V>, key: K, value: V) {
        if let Some(before) = generations.young.remove(&key) {
            generations.young_weight -= (self.weigh)(&before);
        }
        let weight = (self.weigh)(&value);
        let full = generations.young.len() >= REMEMBERED_MAX / 2
            || generations.young_weight + weight > self.weight_max / 2;
        if full {
            generations.old = std::mem::take(&mut generations.young);
            generations.young_weight = 0;
        }
        generations.young_weight += weight;
        generations.young.insert(key, value);
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use meridian_storage::history::{self, History};
    use meridian_storage::machine::{self, Machine};
    use meridian_store::access::grant::{AccessContext, AuthMethod};

    use super::*;
    use crate::authn::session::TTL_MS;
    use crate::settings::Settings;

    const HOUR_MS: u64 = 60 * 60 * 1_000;

    fn cache_with(max_login_age: &str) -> AuthnCache {
        let mut settings = Settings::default();
        settings.access.max_login_age = max_login_age.into();
        AuthnCache::new(Lifetime::of(&settings))
    }

    #[test]
    fn a_jwt_is_verified_again_because_its_key_may_have_been_revoked() {
        let history = History::in_memory(history::Settings::default()).unwrap();
        let store = Machine::new(history, machine::Settings::default()).store();
        let view = store.tenant(TenantId::DEFAULT).unwrap().view();
        let identity = Identity {
            tenant: TenantId::DEFAULT,
            kind: IdentityKind::Jwt,
            name: "issuer|ann".into(),
            auth_method: AuthMethod::Jwt,
            groups: vec![],
            display_name: "".into(),
            other_names: meridian_store::actor::OtherNames::default(),
        };
        let held = Arc::new(AuthenticatedCaller {
            identity: Arc::new(identity),
            generation: None,
            until_ms: None,
            access_context: AccessContext::default(),
            sign_in: None,
        });
        let remembered = cache_with("");
        for (shown, for_long) in [
            (PresentedToken::Jwt("eyJ".into()), false),
            (PresentedToken::Session("s".into()), true),
        ] {
            let credentials = Credentials {
                token: Some(shown),
                certificate: None,
                source: None,
                is_foreign_page: false,
            };
            remembered.keep_verified(&view, &credentials, &held, None, 1_000);
            let verified = |now_ms| remembered.verified(&view, &credentials, now_ms).is_some();
            assert!(verified(1_000 + JWT_MS - 1));
            assert_eq!(verified(1_000 + JWT_MS), for_long);
        }
    }

    #[test]
    fn a_session_of_a_user_is_valid_while_it_is_used() {
        let history = History::in_memory(history::Settings::default()).unwrap();
        let store = Machine::new(history, machine::Settings::default()).store();
        let view = store.tenant(TenantId::DEFAULT).unwrap().view();
        let held = Arc::new(AuthenticatedCaller {
            identity: Arc::new(Identity::user(TenantId::DEFAULT, "ann")),
            generation: None,
            until_ms: None,
            access_context: AccessContext::default(),
            sign_in: None,
        });
        let credentials = Credentials {
            token: Some(PresentedToken::Session("s".into())),
            certificate: None,
            source: None,
            is_foreign_page: false,
        };
        let end_while_used_ms = |cache: &AuthnCache| {
            cache.keep_verified(&view, &credentials, &held, Some(TTL_MS), 0);
            let mut uses = (0..100 * 24 * HOUR_MS).step_by(4 * 60 * 1_000);
            uses.find(|now_ms| cache.verified(&view, &credentials, *now_ms).is_none())
        };
        assert_eq!(end_while_used_ms(&cache_with("12h")), Some(12 * HOUR_MS));
        let cache = cache_with("");
        assert_eq!(end_while_used_ms(&cache), None);

        // After a change of the rules, the session is verified again.
        cache.keep_verified(&view, &credentials, &held, Some(TTL_MS), 2 * TTL_MS);
        assert!(cache.is_extended(&view, &credentials, 3 * TTL_MS - 1));
        assert!(!cache.is_extended(&view, &credentials, 3 * TTL_MS));
        assert!(cache.verified(&view, &credentials, 3 * TTL_MS).is_none());
    }

    #[test]
    fn the_cache_is_limited_and_keeps_used_entries() {
        let recent = Recent::new(|_| 1, REMEMBERED_MAX);
        for n in 0..REMEMBERED_MAX * 4 {
            recent.put(n, n);
            assert_eq!(recent.get(&0), Some(0), "at {n}");
        }
        let generations = recent.generations.lock();
        assert!(generations.young.len() + generations.old.len() <= REMEMBERED_MAX);
        assert!(!generations.young.contains_key(&1) && !generations.old.contains_key(&1));
    }

    #[test]
    fn the_cache_is_limited_by_weight() {
        let recent: Recent<usize, usize> = Recent::new(|weight| *weight, 100);
        for n in 0..1_000 {
            recent.put(n, 10);
            // Replacing an entry does not count twice.
            recent.put(n, 10);
            let generations = recent.generations.lock();
            assert!(generations.young.len() + generations.old.len() <= 10, "at {n}");
            assert_eq!(generations.young_weight, generations.young.len() * 10);
        }
        // An entry that exceeds the limit alone is kept, so that its caller can be served.
        recent.put(7, 1_000);
        assert_eq!(recent.get(&7), Some(1_000));
        recent.forget(&7);
        assert_eq!(recent.generations.lock().young_weight, 0);
    }
}
