//! Keys of JWT issuers: fetched ahead of their use or on demand, and cached.
//!
//! ```text
//!   JWT -> are the keys of its issuer cached, fresh, and contain its key?  --yes--> continue
//!                        | no
//!                        v
//!              one fetch at a time per source, at most one per FETCH_EVERY; the request waits for it, at most WAIT_MAX
//! ```
//!
//! Keys are fresh for as long as the source says, at most [`FRESH_MAX`]. After that a revoked key is no longer
//! accepted. Keys that are nearly stale are fetched in the background. If a source does not respond, its last keys
//! remain valid for [`STALE_MAX`], and requests with these keys do not wait for further attempts.
//! The least recently used sources are removed if there are more than [`SOURCES_MAX`],
//! or more than [`SOURCES_PER_TENANT_MAX`] of the tenant.
//!
//! A slow or endless response occupies one task for [`fetch::TIMEOUT`], and requests wait at most [`WAIT_MAX`] for it.
//! Each tenant configures its own issuers, so each has its own limit of [`FETCHES_PER_TENANT_MAX`] concurrent fetches. Sources
//! whose last fetch failed can only use half of this limit and of the total limit. Responses of sources are never shown
//! to clients; administrators learn why a fetch has failed.

pub mod fetch;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use meridian_runtime::task;
use meridian_store::access::trust::{Algorithm, TrustedIssuer};
use meridian_store::hex::hex;
use meridian_store::name::TenantId;
use parking_lot::Mutex;
use sha2::{Digest as _, Sha256};
use tokio::sync::watch;

use self::fetch::{Fetch, Fetched};
use super::jwt::Jwt;
use super::jwt::keys::Keys;
use crate::metrics;

/// Maximum number of cached sources.
pub const SOURCES_MAX: usize = 1024;
/// Maximum number of cached sources per tenant.
pub const SOURCES_PER_TENANT_MAX: usize = 64;
/// Maximum number of concurrent fetches.
pub const FETCHES_MAX: usize = 64;
/// Maximum number of concurrent fetches per tenant. Further fetches are not started, and the cached keys are used.
pub const FETCHES_PER_TENANT_MAX: usize = 4;
/// Minimum interval between fetches from the same source.
pub const FETCH_EVERY: Duration = Duration::from_secs(10);
/// How long keys are fresh if their source does not limit this.
pub const FRESH: Duration = Duration::from_mins(10);
/// Minimum time for which keys are fresh.
pub const FRESH_MIN: Duration = Duration::from_mins(1);
/// Maximum time for which keys are fresh.
pub const FRESH_MAX: Duration = Duration::from_hours(1);
/// How long stale keys remain valid if their source does not respond.
pub const STALE_MAX: Duration = Duration::from_hours(1);
/// Maximum time between two fetches in the background, so that an outage is reported long before the keys expire.
const CHECK_EVERY: Duration = Duration::from_mins(5);
/// Maximum time that a request waits for keys.
pub const WAIT_MAX: Duration = Duration::from_secs(3);
/// Maximum number of requests that wait for the same source. Others use the cached keys.
const WAITING_MAX: usize = 256;

/// JWK sets, by a digest of their source.
pub type KeySets = BTreeMap<String, String>;

/// The cached issuer keys of a member.
pub struct Issuers {
    fetch: Fetch,
    sources: Arc<Mutex<Sources>>,
}

#[derive(Default)]
struct Sources {
    by_source: HashMap<Source, CachedSource>,
    /// The tenants of the running fetches, at most [`FETCHES_MAX`].
    fetching: Vec<TenantId>,
    /// See [`Issuers::fall_back_on`].
    fallback: HashMap<String, Arc<Keys>>,
}

/// The source of an issuer's keys.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Source {
    /// A key set in the configuration of the issuer.
    Inline(Box<str>),
    /// The URL of a key set.
    Url(Box<str>),
    /// The issuer whose discovery document contains the URL.
    Discovered(Box<str>),
    /// A URL or an issuer, with the certificate authorities of its hosts in PEM. Tenants with other authorities do not share its keys.
    WithAuthorities(Box<Self>, Box<str>),
}

struct CachedSource {
    /// The tenant that first used the source.
    tenant: TenantId,
    keys: Option<Arc<Keys>>,
    fetched: Option<Instant>,
    fresh: Duration,
    last_attempt: Option<Instant>,
    used: Instant,
    /// Incremented after each fetch. Waiting requests hold a receiver.
    done: watch::Sender<u64>,
    fetching: bool,
    /// Why the last fetch failed; `None` if it did not.
    failure: Option<String>,
}

/// What to do before a JWT is verified.
enum Action {
    /// The cached keys are used.
    UseCached,
    /// Start a fetch in the background and use the cached keys.
    Background,
    /// Start a fetch, or join the running one, and wait for it.
    Wait(watch::Receiver<u64>),
}

impl Source {
    fn of(issuer: &TrustedIssuer) -> Self {
        if !issuer.keys.is_empty() {
            return Self::Inline(issuer.keys.clone());
        }
        let source = if issuer.keys_url.is_empty() {
            Self::Discovered(issuer.issuer.clone())
        } else {
            Self::Url(issuer.keys_url.clone())
        };
        match &*issuer.rules.authorities {
            "" => source,
            authorities => Self::WithAuthorities(Box::new(source), authorities.into()),
        }
    }

    /// Identifies the source in [`KeySets`].
    fn digest(&self) -> String {
        hex(Sha256::digest(match self {
            Self::Inline(keys) => format!("inline {keys}"),
            Self::Url(url) => format!("url {url}"),
            Self::Discovered(issuer) => format!("issuer {issuer}"),
            Self::WithAuthorities(source, pem) => format!("{} {pem}", source.digest()),
        }))
    }

    /// The first URL of a fetch.
    fn url(&self) -> Option<&str> {
        match self {
            Self::Inline(_) => None,
            Self::Url(url) | Self::Discovered(url) => Some(url),
            Self::WithAuthorities(source, _) => source.url(),
        }
    }
}

impl CachedSource {
    fn new(tenant: TenantId, now: Instant) -> Self {
        Self {
            tenant,
            keys: None,
            fetched: None,
            fresh: FRESH,
            last_attempt: None,
            used: now,
            done: watch::Sender::new(0),
            fetching: false,
            failure: None,
        }
    }

    fn age(&self, now: Instant) -> Option<Duration> {
        self.fetched.map(|at| now.saturating_duration_since(at))
    }

    /// Returns the keys while they are valid.
    fn keys(&self, now: Instant) -> Option<Arc<Keys>> {
        let is_valid = self.age(now)? < self.fresh + STALE_MAX;
        self.keys.clone().filter(|_| is_valid)
    }

    fn required_action(&self, kid: Option<&str>, algorithm: Algorithm, now: Instant) -> Action {
        let age = self.age(now);
        let known = self.keys(now).is_some_and(|keys| keys.has(kid, algorithm));
        let fresh = age.is_some_and(|age| age < self.fresh);
        let nearly_stale = age.is_some_and(|age| age > self.fresh.mul_f64(0.8));
        if known && fresh && !nearly_stale {
            return Action::UseCached;
        }
        let may_fetch =
            self.last_attempt.is_none_or(|at| now.saturating_duration_since(at) >= FETCH_EVERY);
        match (known && (fresh || self.failure.is_some()), self.fetching || may_fetch) {
            (_, false) => Action::UseCached,
            (true, true) => Action::Background,
            (false, true) if self.done.receiver_count() >= WAITING_MAX => Action::Background,
            (false, true) => Action::Wait(self.done.subscribe()),
        }
    }
}

impl Issuers {
    /// Creates an empty cache.
    pub fn new(fetch: Fetch) -> Self {
        Self { fetch, sources: Arc::default() }
    }

    /// The HTTP client with which keys are fetched.
    pub fn client(&self) -> &Fetch {
        &self.fetch
    }

    /// Starts a fetch if the keys will soon be stale. Never displaces keys that callers use.
    pub fn prefetch(&self, tenant: TenantId, issuer: &TrustedIssuer) {
        let source = Source::of(issuer);
        let sources = self.sources.lock();
        let is_due = match sources.by_source.get(&source) {
            Some(state) => {
                let pause = if state.failure.is_some() {
                    2 * FETCH_EVERY
                } else {
                    CHECK_EVERY.min(state.fresh.mul_f64(0.8))
                };
                state.last_attempt.is_none_or(|at| at.elapsed() >= pause)
            }
            None => sources.by_source.len() < SOURCES_MAX,
        };
        drop(sources);

        if is_due && source.url().is_some() {
            self.begin_fetch(tenant, &source);
        }
    }

    /// The fetched keys that are valid now.
    pub fn valid_key_sets(&self) -> KeySets {
        let (sources, now) = (self.sources.lock(), Instant::now());
        let all = sources.by_source.iter();
        all.filter_map(|(source, state)| Some((source.digest(), state.keys(now)?.text.clone())))
            .collect()
    }

    /// Sets the keys for sources that have no valid ones, while this member is cut off. Requests
    /// with these keys do not wait for a fetch.
    pub fn fall_back_on(&self, sets: Option<&KeySets>) {
        let read = |(source, text): (&String, &String)| {
            Some((source.clone(), Arc::new(Keys::read(text.as_bytes())?)))
        };
        let fallback = sets.into_iter().flatten().filter_map(read).collect();
        self.sources.lock().fallback = fallback;
    }

    /// Returns the cached keys of an issuer that a tenant trusts.
    pub fn keys(&self, tenant: TenantId, issuer: &TrustedIssuer) -> Option<Arc<Keys>> {
        let now = Instant::now();
        let source = Source::of(issuer);
        let mut sources = self.sources.lock();
        if let Some(state) = sources.by_source.get_mut(&source) {
            state.used = now;
            return match source {
                Source::Inline(_) => state.keys.clone(),
                _ => state.keys(now).or_else(|| sources.fallback(&source)),
            };
        }
        let Source::Inline(text) = &source else {
            return sources.fallback(&source);
        };
        let keys = Keys::read(text.as_bytes()).map(Arc::new);
        let state = sources.entry(tenant, source, now)?;
        state.keys.clone_from(&keys);
        keys
    }

    /// Fetches the keys that are needed for a JWT, if necessary. Returns when they are available, or after
    /// [`WAIT_MAX`].
    pub async fn fetch_if_needed(&self, tenant: TenantId, issuer: &TrustedIssuer, jwt: &Jwt<'_>) {
        if !issuer.keys.is_empty() || !issuer.algorithms.contains(&jwt.algorithm) {
            return;
        }
        let source = Source::of(issuer);
        let (need, must_fetch) =
            self.plan_fetch(tenant, &source, jwt.kid.as_deref(), jwt.algorithm);
        if must_fetch {
            self.spawn(tenant, source);
        }
        if let Action::Wait(mut done) = need {
            // After a timeout, or if the source was removed, the cached keys are used.
            let _ = tokio::time::timeout(WAIT_MAX, done.changed()).await;
        }
    }

    /// Fetches the keys of an issuer at once, unless `stored` has an issuer with the same source. The error says why they cannot be
    /// used.
    pub async fn try_new(
        &self,
        tenant: TenantId,
        issuer: &TrustedIssuer,
        stored: &[TrustedIssuer],
    ) -> Result<(), String> {
        let source = Source::of(issuer);
        if stored.iter().any(|old| Source::of(old) == source) {
            return Ok(());
        }
        if source.url().is_some() {
            let mut done = self.begin_fetch(tenant, &source);
            let done = done.as_mut().ok_or("the member is fetching too many keys; try again")?;
            // The fetch has a time limit.
            let _ = done.changed().await;
            if let Some(failure) = self.failure(&source) {
                return Err(failure);
            }
        }
        let keys = self.keys(tenant, issuer).ok_or("they are not a valid key set")?;
        check_algorithms(issuer, &keys)
    }

    /// Starts a fetch, or joins the running one. `None` if the tenant may not start another one.
    fn begin_fetch(&self, tenant: TenantId, source: &Source) -> Option<watch::Receiver<u64>> {
        let now = Instant::now();
        let mut sources = self.sources.lock();
        // As for failing sources, so that there is capacity for the requests of callers.
        let is_free = sources.is_free(tenant, true);
        let state = sources.entry(tenant, source.clone(), now)?;
        let done = state.done.subscribe();
        if !state.fetching {
            if !is_free {
                return None;
            }
            state.fetching = true;
            state.last_attempt = Some(now);
            sources.fetching.push(tenant);
            self.spawn(tenant, source.clone());
        }
        Some(done)
    }

    fn failure(&self, source: &Source) -> Option<String> {
        self.sources.lock().by_source.get(source)?.failure.clone()
    }

    /// Fails if the last fetch would have left a restarted member without keys for this issuer.
    pub fn check(&self, issuer: &TrustedIssuer) -> Result<(), String> {
        let sources = self.sources.lock();
        let Some(state) = sources.by_source.get(&Source::of(issuer)) else {
            return Ok(());
        };
        match (&state.failure, &state.keys) {
            (Some(failure), _) => Err(failure.clone()),
            (None, Some(keys)) => check_algorithms(issuer, keys),
            (None, None) => Ok(()),
        }
    }

    /// Why there is no key for a JWT; `None` if there is one.
    pub fn problem(&self, issuer: &TrustedIssuer, jwt: &Jwt<'_>) -> Option<String> {
        let source = Source::of(issuer);
        let keys = self.sources.lock().by_source.get(&source).and_then(|state| state.keys.clone());
        if keys.as_ref().is_some_and(|keys| keys.has(jwt.kid.as_deref(), jwt.algorithm)) {
            return None;
        }
        Some(match (self.failure(&source), keys) {
            (Some(failure), _) => format!("its keys cannot be fetched: {failure}"),
            (None, Some(_)) => {
                format!("it has no key {:?}", jwt.kid.as_deref().unwrap_or_default())
            }
            (None, None) => "its keys have not arrived, or are not a valid key set".into(),
        })
    }

    /// Returns what to do, and whether the caller must start a fetch.
    fn plan_fetch(
        &self,
        tenant: TenantId,
        source: &Source,
        kid: Option<&str>,
        algorithm: Algorithm,
    ) -> (Action, bool) {
        let now = Instant::now();
        let mut sources = self.sources.lock();
        let failed = sources.by_source.get(source).is_some_and(|state| state.failure.is_some());
        let free = sources.is_free(tenant, failed);
        let has_fallback = sources.fallback(source).is_some_and(|keys| keys.has(kid, algorithm));
        let Some(state) = sources.entry(tenant, source.clone(), now) else {
            return (Action::UseCached, false);
        };
        let need = match state.required_action(kid, algorithm, now) {
            Action::Wait(_) if has_fallback => Action::Background,
            need => need,
        };
        if matches!(need, Action::UseCached) || state.fetching {
            return (need, false);
        }
        if !free {
            return (Action::UseCached, false);
        }
        state.fetching = true;
        state.last_attempt = Some(now);
        sources.fetching.push(tenant);
        (need, true)
    }

    fn spawn(&self, tenant: TenantId, source: Source) {
        let (fetch, sources) = (self.fetch.clone(), Arc::clone(&self.sources));
        // At most FETCHES_MAX of these tasks run at the same time.
        task::spawn(async move {
            let fetched = fetch.keys(&source).await;
            let outcome = if fetched.is_ok() { "ok" } else { "failed" };
            metrics::KEY_FETCHES.with_label_values(&[outcome]).inc();
            let fetched = fetched.map_err(|error| error.to_string());
            sources.lock().finish_fetch(tenant, &source, fetched);
        });
    }
}

fn check_algorithms(issuer: &TrustedIssuer, keys: &Keys) -> Result<(), String> {
    let is_usable = issuer.algorithms.iter().any(|algorithm| keys.has(None, *algorithm));
    is_usable.then_some(()).ok_or_else(|| "there is no key for one of its `algorithms`".into())
}

impl Sources {
    fn fallback(&self, source: &Source) -> Option<Arc<Keys>> {
        if self.fallback.is_empty() {
            return None;
        }
        self.fallback.get(&source.digest()).cloned()
    }

    /// Whether another fetch is allowed for the tenant. `failed` tells whether the last fetch from the source failed.
    fn is_free(&self, tenant: TenantId, failed: bool) -> bool {
        let divisor = if failed { 2 } else { 1 };
        let own = self.fetching.iter().filter(|of| **of == tenant).count();
        self.fetching.len() < FETCHES_MAX / divisor && own < FETCHES_PER_TENANT_MAX / divisor
    }

    /// Returns the entry of a source, and creates it if necessary. If there are too many, removes the least recently
    /// used one that is not being fetched: one of the tenant, if the tenant has reached its own limit. `None` if all
    /// are being fetched.
    fn entry(
        &mut self,
        tenant: TenantId,
        source: Source,
        now: Instant,
    ) -> Option<&mut CachedSource> {
        let is_new = !self.by_source.contains_key(&source);
        let of_tenant = |state: &CachedSource| state.tenant == tenant;
        let own = self.by_source.values().filter(|state| is_new && of_tenant(state));
        let own_full = own.count() >= SOURCES_PER_TENANT_MAX;
        if is_new && (own_full || self.by_source.len() >= SOURCES_MAX) {
            let idle = self.by_source.iter();
            let idle = idle.filter(|(_, state)| !state.fetching && (!own_full || of_tenant(state)));
            let oldest = idle.min_by_key(|(_, state)| state.used).map(|(key, _)| key);
            let oldest = oldest.cloned()?;
            self.by_source.remove(&oldest);
        }
        let state = self.by_source.entry(source);
        let state = state.or_insert_with(|| CachedSource::new(tenant, now));
        state.used = now;
        Some(state)
    }

    fn finish_fetch(
        &mut self,
        tenant: TenantId,
        source: &Source,
        fetched: Result<Fetched, String>,
    ) {
        if let Some(place) = self.fetching.iter().position(|of| *of == tenant) {
            self.fetching.swap_remove(place);
        }
        let Some(state) = self.by_source.get_mut(source) else {
            return;
        };
        state.fetching = false;
        if let (Err(error), None) = (&fetched, &state.failure) {
            tracing::warn!(source = source.url(), %error, "cannot fetch the keys of a JWT issuer");
        }
        state.failure = fetched.as_ref().err().cloned();
        if let Ok(fetched) = fetched {
            state.keys = Some(Arc::new(fetched.keys));
            state.fetched = Some(Instant::now());
            state.fresh = fetched.fresh.unwrap_or(FRESH).clamp(FRESH_MIN, FRESH_MAX);
        }
        state.done.send_modify(|times| *times += 1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TENANT: TenantId = TenantId(7);

    fn fetched(keys: &str, at: Instant) -> CachedSource {
        CachedSource {
            keys: Keys::read(keys.as_bytes()).map(Arc::new),
            fetched: Some(at),
            last_attempt: Some(at),
            ..CachedSource::new(TENANT, at)
        }
    }

    const ED: &str = r#"{"keys":[{"kty":"OKP","crv":"Ed25519","kid":"a",
        "x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}]}"#;

    fn need(state: &CachedSource, kid: &str, now: Instant) -> &'static str {
        match state.required_action(Some(kid), Algorithm::EdDsa, now) {
            Action::UseCached => "nothing",
            Action::Background => "beside",
            Action::Wait(_) => "wait",
        }
    }

    #[test]
    fn keys_are_not_fetched_for_every_unknown_id() {
        let start = Instant::now();
        assert_eq!(need(&CachedSource::new(TENANT, start), "a", start), "wait");
        let state = fetched(ED, start);
        let shortly_after = start + Duration::from_secs(1);
        assert_eq!(need(&state, "a", shortly_after), "nothing");
        assert_eq!(need(&state, "unknown", shortly_after), "nothing");
        assert_eq!(need(&state, "unknown", start + FETCH_EVERY), "wait");
    }

    #[test]
    fn issuer_keys_are_refreshed_early_and_stay_valid_during_outages() {
        let start = Instant::now();
        let mut state = fetched(ED, start);
        assert_eq!(need(&state, "a", start + FRESH.mul_f64(0.9)), "beside");
        assert_eq!(need(&state, "a", start + FRESH), "wait");
        let late = start + FRESH + STALE_MAX;
        let before = start + FRESH + STALE_MAX.mul_f64(0.9);
        assert!(state.keys(before).is_some());
        assert!(state.keys(late).is_none());
        // A fetch has just failed, so the cached keys must be used.
        state.last_attempt = Some(start + FRESH);
        assert_eq!(need(&state, "a", start + FRESH), "nothing");
        state.failure = Some("no answer".into());
        assert_eq!(need(&state, "a", before), "beside");
        assert_eq!(need(&state, "unknown", before), "wait");
        assert_eq!(need(&state, "a", late), "wait");
    }

    #[test]
    fn the_number_of_cached_issuers_is_limited() {
        let mut sources = Sources::default();
        let now = Instant::now();
        for n in 0..SOURCES_MAX as u64 + 10 {
            let source = Source::Url(format!("https://{n}").into());
            let tenant = TenantId(n as u32);
            let state = sources.entry(tenant, source, now + Duration::from_millis(n));
            assert!(state.is_some_and(|state| state.keys.is_none()));
        }
        assert_eq!(sources.by_source.len(), SOURCES_MAX);
        assert!(!sources.by_source.contains_key(&Source::Url("https://0".into())));
        // A tenant with many sources replaces its own ones, not those of others.
        let now = now + Duration::from_mins(1);
        for n in 0..SOURCES_MAX {
            let source = Source::Url(format!("https://mine/{n}").into());
            assert!(sources.entry(TENANT, source, now).is_some());
        }
        let own = |state: &&CachedSource| state.tenant == TENANT;
        assert_eq!(sources.by_source.values().filter(own).count(), SOURCES_PER_TENANT_MAX);
        for state in sources.by_source.values_mut() {
            state.fetching = true;
        }
        let another = Source::Url("https://x".into());
        assert!(sources.entry(TENANT, another, now).is_none());
    }

    #[test]
    fn unreachable_issuers_do_not_delay_other_issuers_and_tenants() {
        let mut sources = Sources::default();
        let dead = Source::Url("https://dead".into());
        let begin = |sources: &mut Sources, tenant, failed| {
            let free = sources.is_free(tenant, failed);
            sources.fetching.extend(free.then_some(tenant));
            free
        };
        let begun = (0..100).filter(|_| begin(&mut sources, TENANT, true));
        assert_eq!(begun.count(), FETCHES_PER_TENANT_MAX / 2);
        let begun = (0..100).filter(|_| begin(&mut sources, TENANT, false));
        assert_eq!(begun.count(), FETCHES_PER_TENANT_MAX / 2);
        // Even if many tenants have failing issuers, there is capacity for working ones.
        for n in 100..1_000 {
            begin(&mut sources, TenantId(n), true);
        }
        assert_eq!(sources.fetching.len(), FETCHES_MAX / 2);
        assert!(begin(&mut sources, TenantId(8), false));
        for _ in 0..FETCHES_PER_TENANT_MAX {
            sources.finish_fetch(TENANT, &dead, Err("dead".into()));
        }
        assert!(sources.is_free(TENANT, false));
        let now = Instant::now();
        assert!(sources.entry(TENANT, dead.clone(), now).is_some());
        sources.finish_fetch(TENANT, &dead, Err("dead".into()));
        assert!(sources.by_source.values().all(|state| state.failure.is_some()));
    }
}
