//! Authentication: from the credentials of a request to a principal with permissions.
//!
//! ```text
//!   headers, client certificate  --read----->  credentials, not verified yet
//!   credentials, tenant's view   --verify--->  authenticated caller (signature, hash of a token, name in a certificate)
//!   caller, rules at revision r  --compile-->  principal with permissions, cached until the rules change
//! ```
//!
//! Each member authenticates requests on its own. It verifies sessions and tokens with keys that are part of the
//! replicated state ([`meridian_store::access::key`]), and JWTs with keys that are fetched before the request
//! continues ([`issuers`]). The credentials determine the tenant; the tenant that a request names is not trusted. While
//! authentication is disabled in a tenant, credentials are ignored. In production mode it is enabled in all tenants.
//!
//! These have limits: cached results ([`cache`]), concurrent password verifications ([`password`]), counted
//! failures ([`failures`]) and cached issuer keys ([`issuers`]). The meaning of permissions is defined in
//! `domain::access`, status codes in `crate::status`.

pub mod cache;
pub mod credentials;
mod explain;
pub mod home_tenants;
pub mod newcomers;
pub mod rule_locks;
mod verify;

pub mod browser;
pub mod jwt;
pub mod session;
pub mod signed;
pub mod token;
pub mod used_tokens;

pub mod issuers;

pub mod etcd_root;
pub mod failures;
pub mod password;

pub mod shares;

use std::sync::Arc;

use futures::future::join_all;
pub use meridian_runtime::clock::unix_ms;
use meridian_storage::store::Store;
use meridian_store::access::compile::{CompiledRights, compile};
use meridian_store::access::decide::is_allowed;
use meridian_store::access::grant::{AccessContext, AuthMethod};
use meridian_store::access::key::SecretKey;
use meridian_store::access::required::{Requirement, Target};
use meridian_store::access::sign_in::SignInId;
use meridian_store::access::trust::TrustedIssuer;
use meridian_store::access::verb::Verb;
use meridian_store::access::{Caller, Identity, IdentityKind, Principal, document, trust};
use meridian_store::key::Space;
use meridian_store::level;
use meridian_store::name::TenantId;
use meridian_store::rejection::Rejection;
use meridian_store::view::View;
use rand::seq::SliceRandom as _;

use self::cache::{AuthnCache, Rights};
use self::credentials::{Credentials, PresentedToken};
use self::failures::Failures;
use self::home_tenants::HomeTenants;
use self::issuers::Issuers;
use self::issuers::fetch::Fetch;
use self::newcomers::Newcomers;
use self::password::Passwords;
use self::rule_locks::RuleLocks;
use self::session::Lifetime;
use self::used_tokens::UsedTokens;
use crate::settings::Settings;
use crate::threads::block_in_place;

/// The origin of a request, authenticated or not.
#[derive(Clone, Debug, Default)]
pub enum Requester {
    /// The request has no credentials.
    #[default]
    Anonymous,
    /// The cluster itself. Only created within this process, never for a received request.
    Cluster,
    /// Unverified credentials.
    Unverified(Arc<Credentials>),
    /// An authenticated caller, for operations that outlast the request: watches, waiting for a lock.
    Authenticated(Arc<AuthenticatedCaller>),
}

/// An authenticated caller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuthenticatedCaller {
    pub identity: Arc<Identity>,
    /// Generation of the password, issuer configuration or set of shares. If it changes, the authentication becomes
    /// invalid.
    pub generation: Option<u64>,
    /// When the authentication expires, in milliseconds since the Unix epoch. `None` if it only depends on the rules.
    pub until_ms: Option<u64>,
    /// The address of the caller.
    pub access_context: AccessContext,
    /// The sign-in of a browser with which the authentication ends.
    pub sign_in: Option<SignInId>,
}

/// The state that a member needs to authenticate callers.
pub struct Authn {
    store: Store,
    /// Production mode: all tenants require authentication.
    is_required: bool,
    /// The user of requests without credentials, for development (`--acting-as`).
    development_user: Option<Box<str>>,
    cache: AuthnCache,
    homes: HomeTenants,
    /// How long password logins last.
    pub sessions: Lifetime,
    /// The API tokens that are in use, for warnings before they expire.
    pub used_tokens: UsedTokens,
    /// Cached keys of JWT issuers.
    pub issuers: Issuers,
    /// Threads that hash and verify passwords.
    pub passwords: Passwords,
    pub etcd_roots: etcd_root::EtcdRoots,
    /// Counters of wrong passwords.
    pub failures: Failures,
    /// Locks for changes of rules and for writes that are planned under them.
    pub rule_locks: RuleLocks,
    /// Callers who wait for their row in the table of people.
    pub newcomers: Newcomers,
}

impl Authn {
    /// Creates the authentication for the tenants of a store.
    pub fn new(store: Store, settings: &Settings, fetch: Fetch) -> Self {
        let acting = &settings.access.acting_as;
        let sessions = Lifetime::of(settings);
        Self {
            sessions,
            used_tokens: UsedTokens::new(store.clone()),
            store,
            is_required: settings.is_production(),
            development_user: (!acting.is_empty()).then(|| acting.as_str().into()),
            cache: AuthnCache::new(sessions),
            homes: HomeTenants::default(),
            issuers: Issuers::new(fetch),
            passwords: Passwords::default(),
            etcd_roots: etcd_root::EtcdRoots::default(),
            failures: Failures::default(),
            rule_locks: RuleLocks::default(),
            newcomers: Newcomers::default(),
        }
    }

    /// Authenticates a caller and returns their permissions under the rules of `view`.
    ///
    /// Rejections: [`Rejection::InvalidToken`] for invalid credentials, [`Rejection::PermissionDenied`] for a caller of
    /// another tenant, and [`Rejection::ForeignPage`] for requests of unknown web pages while authentication is
    /// disabled.
    pub fn principal(
        &self,
        view: &dyn View,
        requester: &Requester,
    ) -> Result<Principal, Rejection> {
        match requester {
            Requester::Cluster => return Ok(Principal::System),
            Requester::Anonymous if !self.is_required && self.development_user.is_none() => {
                return Ok(Principal::Anonymous);
            }
            Requester::Unverified(credentials)
                if credentials.is_foreign_page && !self.is_enabled(view)? =>
            {
                return Err(Rejection::ForeignPage);
            }
            _ if self.is_certainly_disabled(view.rules_revision()) => {
                return Ok(Principal::Anonymous);
            }
            _ if !self.is_enabled(view)? => return Ok(Principal::Anonymous),
            Requester::Anonymous if self.development_user.is_some() => {}
            Requester::Anonymous => return Err(Rejection::UserNameEmpty),
            Requester::Unverified(_) | Requester::Authenticated(_) => {}
        }
        let held = self.authenticated_caller(view, requester)?;
        let rights = self.rights(view, &held)?;
        Ok(Principal::Caller(rights.caller))
    }

    /// Authenticates a caller for an operation that outlasts the request. From then on only the rules and
    /// [`CompiledRights::valid_until_ms`] limit it, not the lifetime of the session or token itself.
    pub fn authenticate_for_stream(
        &self,
        view: &dyn View,
        requester: &Requester,
    ) -> Result<Requester, Rejection> {
        match requester {
            Requester::Unverified(_) if self.is_enabled(view)? => {
                let caller = self.authenticated_caller(view, requester)?;
                Ok(Requester::Authenticated(self.used_tokens.note_stream(caller, unix_ms())))
            }
            _ => Ok(requester.clone()),
        }
    }

    /// Returns when the result of [`Authn::principal`] may change although the rules stay the same, in milliseconds
    /// since the Unix epoch. It is in the past if the credential is no longer valid.
    pub fn until_ms(&self, view: &dyn View, requester: &Requester) -> Option<u64> {
        if matches!(requester, Requester::Anonymous | Requester::Cluster)
            || !self.is_enabled(view).ok()?
        {
            return None;
        }

        // It may have expired since the last check of a stream, which must not wait for ever then.
        let Ok(held) = self.authenticated_caller(view, requester) else {
            return Some(0);
        };
        let rights = self.rights(view, &held).ok()?.caller.rights.valid_until_ms();
        rights.into_iter().chain(held.until_ms).min()
    }

    /// Whether authentication is enabled for the tenant of `view`.
    pub fn is_enabled(&self, view: &dyn View) -> Result<bool, Rejection> {
        if self.is_required {
            return Ok(true);
        }
        Ok(view.rules_revision() != 0 && document::auth_state(view)?.enabled)
    }

    /// A fast check that authentication is certainly disabled: a tenant without rules cannot have enabled it.
    pub fn is_certainly_disabled(&self, rules_revision: u64) -> bool {
        !self.is_required && rules_revision == 0
    }

    /// Returns the tenant of a request that does not name one: the tenant in the token, or the one that trusts the JWT
    /// or certificate; `None`: `default`. Not verified.
    pub fn home_tenant(&self, requester: &Requester) -> Option<TenantId> {
        let credentials = match requester {
            Requester::Unverified(credentials) => credentials,
            other => return other.claimed_tenant(),
        };
        match (&credentials.token, &credentials.certificate) {
            (Some(PresentedToken::Jwt(text)), _) => {
                let jwt = jwt::Jwt::read(text)?;
                self.homes
                    .of_jwt(&self.store, &jwt)
                    .filter(|_| !self.uses_default(requester, Some(&jwt)))
            }
            (Some(_), _) => requester.claimed_tenant(),
            (None, Some(named)) => {
                let id = named.name()?;
                let home = self.homes.of_id(&self.store, id);
                home.filter(|_| {
                    !self.homes.is_trusted_by_default(&self.store, id)
                        || !self.uses_default(requester, None)
                })
            }
            (None, None) => None,
        }
    }

    /// Whether a caller has permissions for data of the tenant `default`. Otherwise, another tenant could take over the callers of
    /// `default` by trusting the same issuer or domain: they would read and write its data without noticing.
    fn uses_default(&self, requester: &Requester, jwt: Option<&jwt::Jwt<'_>>) -> bool {
        const DATA: [Verb; 5] =
            [Verb::Read, Verb::Reveal, Verb::Evaluate, Verb::Write, Verb::Propose];
        let Some(view) = self.view(TenantId::DEFAULT) else {
            return false;
        };
        // During an upgrade, all members send a caller to the same tenant.
        if view.cluster().level() < level::CALLER_HOMES
            || jwt.is_some_and(|jwt| self.homes.issuers(&self.store, jwt, None).is_empty())
        {
            return false;
        }
        match self.principal(&view, requester) {
            Ok(Principal::Caller(caller)) => DATA.iter().any(|verb| {
                [Space::RAW, Space::CONFIG].into_iter().any(|space| {
                    let required = Requirement::new(*verb, Target::AnyKey { space });
                    is_allowed(&caller.rights, &[required])
                })
            }),
            Ok(_) => false,
            // While the keys of the issuer are missing, the caller is rejected instead of using another tenant.
            Err(_) => self.lacks_key(&view, requester),
        }
    }

    /// Whether a JWT cannot be verified because its key is not known.
    fn lacks_key(&self, view: &dyn View, requester: &Requester) -> bool {
        let Requester::Unverified(credentials) = requester else {
            return false;
        };
        let Some(PresentedToken::Jwt(text)) = &credentials.token else {
            return false;
        };
        matches!(self.verify_jwt(view, text, unix_ms()), Err(jwt::JwtError::Signature))
    }

    /// Fetches the keys that are needed to verify a JWT, if they are not cached. Does nothing for other credentials.
    ///
    /// Uses the issuer configuration of the tenant that the request names (or of its home tenant) and of `default`,
    /// whose rules apply to the cluster. Other tenants with the same issuer do not delay the request.
    pub async fn fetch_issuer_keys(&self, text: &[u8], requested: Option<&str>) {
        let Some(jwt) = jwt::Jwt::read(text) else {
            return;
        };
        let requested = requested.and_then(|name| self.store.tenant_named(name));
        let tenant = match requested {
            Some(tenant) => Some(tenant.id()),
            None => self.homes.of_jwt(&self.store, &jwt),
        };
        let issuers = self.homes.issuers(&self.store, &jwt, tenant);
        let ready = issuers.iter().map(|(tenant, issuer)| {
            // In parallel, so that the waiting times do not add up.
            self.issuers.fetch_if_needed(*tenant, issuer, &jwt)
        });
        join_all(ready).await;
    }

    /// Fetches the keys of trusted issuers in the background, before a caller needs them. Returns the issuers.
    pub fn prefetch_issuer_keys(&self) -> Vec<(TenantId, Arc<TrustedIssuer>)> {
        let mut trusted = self.homes.all_issuers(&self.store);
        // Only a few fetches run at once, and silent issuers must not always be the first.
        trusted.shuffle(&mut rand::rng());
        for (tenant, issuer) in &trusted {
            self.issuers.prefetch(*tenant, issuer);
        }
        trusted
    }

    /// Returns a key of the cluster, if it exists.
    pub fn key(&self, name: &str) -> Result<Option<SecretKey>, Rejection> {
        match self.view(TenantId::DEFAULT) {
            Some(view) => document::secret_key(&view, name),
            None => Ok(None),
        }
    }

    fn view(&self, tenant: TenantId) -> Option<impl View + use<>> {
        self.store.tenant(tenant).map(|tenant| tenant.view())
    }

    fn authenticated_caller(
        &self,
        view: &dyn View,
        requester: &Requester,
    ) -> Result<Arc<AuthenticatedCaller>, Rejection> {
        let now = unix_ms();
        let credentials = match requester {
            Requester::Authenticated(held) => {
                return if held.until_ms.is_none_or(|until| now < until) {
                    Ok(Arc::clone(held))
                } else {
                    Err(Rejection::InvalidToken)
                };
            }
            Requester::Unverified(credentials) => credentials,
            Requester::Anonymous => {
                let name = self.development_user.as_ref().ok_or(Rejection::UserNameEmpty)?;
                return Ok(Arc::new(development_caller(view, name)));
            }
            Requester::Cluster => return Err(Rejection::UserNameEmpty),
        };
        let held = if let Some(held) = self.cache.verified(view, credentials, now) {
            held
        } else {
            let (held, expires_ms) = self.verify_credentials(view, credentials, now)?;
            let held = Arc::new(held);
            self.cache.keep_verified(view, credentials, &held, expires_ms, now);
            held
        };
        self.used_tokens.note_request(&held, now);
        Ok(held)
    }

    /// Returns the permissions of an authenticated caller under the rules of `view`.
    fn rights(&self, view: &dyn View, held: &AuthenticatedCaller) -> Result<Rights, Rejection> {
        if let Some(sign_in) = held.sign_in
            && document::has_ended(view, sign_in)?
        {
            return Err(Rejection::InvalidToken);
        }
        let now_ms = unix_ms();
        let found = self.cache.rights(view, held, now_ms);
        let rights = match found {
            Some(rights) => rights,
            None => block_in_place(|| {
                let _alone = self.cache.lock_compilation(held);
                // Another request may have compiled them while this one waited.
                if let Some(rights) = self.cache.rights(view, held, now_ms) {
                    return Ok(rights);
                }
                let rights = compile_rights(view, held, now_ms)?;
                self.cache.keep_rights(held, &rights);
                self.newcomers.note(view, &rights.caller);
                Ok::<_, Rejection>(rights)
            })?,
        };
        // If a user was deleted and created again, or the password has changed, earlier authentications are invalid.
        if held.generation.is_some() && held.generation != rights.generation {
            return Err(Rejection::InvalidToken);
        }
        Ok(rights)
    }
}

fn compile_rights(
    view: &dyn View,
    held: &AuthenticatedCaller,
    now_ms: u64,
) -> Result<Rights, Rejection> {
    let at = AccessContext { now_ms: Some(now_ms), ..held.access_context };
    let rights: CompiledRights = compile(view, &held.identity, &at)?;
    let generation = if held.identity.kind == IdentityKind::User {
        document::user(view, &held.identity.name)?.map(|user| user.generation)
    } else {
        trust::check_identity(view, &held.identity)?
    };
    Ok(Rights {
        generation,
        caller: Arc::new(Caller { identity: Arc::clone(&held.identity), rights: Arc::new(rights) }),
    })
}

/// The caller for requests without credentials, as configured for development.
fn development_caller(view: &dyn View, name: &str) -> AuthenticatedCaller {
    AuthenticatedCaller {
        identity: Arc::new(Identity {
            auth_method: AuthMethod::Internal,
            ..Identity::user(view.tenant().id, name)
        }),
        generation: None,
        until_ms: None,
        access_context: AccessContext::default(),
        sign_in: None,
    }
}
