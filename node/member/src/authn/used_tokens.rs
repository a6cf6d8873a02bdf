//! The API tokens that clients use at this member, so that operators learn of their end in time.
//!
//! ```text
//!   issued                                          warning period     expires
//!     |-------------------------------------------|-----------------|
//!                                                   the last fifth, at most 14 days
//! ```
//!
//! A token is reported in its warning period while it has an open stream, and for a day after a
//! request in that period. So a token that is replaced earlier is never reported. The table is in
//! memory, because clients that still use a token fill it again after a restart.

use std::collections::HashMap;
use std::sync::{Arc, Weak};

use meridian_storage::store::Store;
use meridian_store::access::token::Token;
use meridian_store::access::{IdentityKind, document};
use meridian_store::name::TenantId;
use parking_lot::Mutex;

use super::AuthenticatedCaller;

const DAY_MS: u64 = 24 * 60 * 60 * 1_000;
const WARNING_MS_MAX: u64 = 14 * DAY_MS;
/// Further tokens of a tenant are not reported. Each tenant has its own limit, so that one with
/// many tokens cannot hide those of others.
const TOKENS_PER_TENANT_MAX: usize = 4_096;
/// The interval at which entries that are no longer needed are removed.
const CLEANUP_MS: u64 = 60_000;

/// A token that is in use and expires soon.
pub struct ExpiringToken {
    pub tenant: TenantId,
    pub token: Token,
}

/// The use of tokens at one member.
pub struct UsedTokens {
    store: Store,
    table: Mutex<Table>,
}

#[derive(Default)]
struct Table {
    tenants: HashMap<TenantId, HashMap<Box<str>, Usage>>,
    cleaned_ms: u64,
}

struct Usage {
    /// The warning period, in milliseconds since the Unix epoch.
    warning_ms: std::ops::Range<u64>,
    last_request_ms: u64,
    /// Each open stream owns one of these callers.
    streams: Vec<Weak<AuthenticatedCaller>>,
}

impl Usage {
    fn new(issued_ms: u64, expires_ms: u64) -> Self {
        let length_ms = (expires_ms.saturating_sub(issued_ms) / 5).min(WARNING_MS_MAX);
        Self { warning_ms: expires_ms - length_ms..expires_ms, last_request_ms: 0, streams: vec![] }
    }

    fn is_in_use(&self, now_ms: u64) -> bool {
        let has_request = self.warning_ms.contains(&self.last_request_ms)
            && now_ms.saturating_sub(self.last_request_ms) < DAY_MS;
        has_request || self.streams.iter().any(|stream| stream.strong_count() > 0)
    }

    fn is_reported(&self, now_ms: u64) -> bool {
        self.warning_ms.contains(&now_ms) && self.is_in_use(now_ms)
    }
}

/// When the API token of a caller expires. `None` for other credentials, including sessions that
/// were issued for a token.
fn token_end_ms(caller: &AuthenticatedCaller) -> Option<u64> {
    let is_token = caller.identity.kind == IdentityKind::Token && caller.sign_in.is_none();
    caller.until_ms.filter(|_| is_token)
}

impl UsedTokens {
    pub(super) fn new(store: Store) -> Self {
        Self { store, table: Mutex::default() }
    }

    /// Records a request. Takes no lock for a token that is far from its end.
    pub(super) fn note_request(&self, caller: &AuthenticatedCaller, now_ms: u64) {
        if token_end_ms(caller).is_some_and(|end| end.saturating_sub(now_ms) <= WARNING_MS_MAX) {
            self.update(caller, now_ms, |usage| usage.last_request_ms = now_ms);
        }
    }

    /// Returns the caller for a stream. Its token is in use until the result is dropped.
    pub(super) fn note_stream(
        &self,
        caller: Arc<AuthenticatedCaller>,
        now_ms: u64,
    ) -> Arc<AuthenticatedCaller> {
        if token_end_ms(&caller).is_none() {
            return caller;
        }

        // The cache keeps the given caller, so its count says nothing about streams.
        let own = Arc::new(AuthenticatedCaller::clone(&caller));
        self.update(&caller, now_ms, |usage| {
            // The list only grows if more than half of its streams are open.
            if usage.streams.len() == usage.streams.capacity() {
                usage.streams.retain(|stream| stream.strong_count() > 0);
                usage.streams.reserve(usage.streams.len());
            }
            usage.streams.push(Arc::downgrade(&own));
        });
        own
    }

    /// The tokens that are in use and in their warning period, the first to expire first.
    pub fn expiring(&self, now_ms: u64) -> Vec<ExpiringToken> {
        let mut reported = vec![];
        for (tenant, tokens) in &self.table.lock().tenants {
            let tokens = tokens.iter().filter(|(_, usage)| usage.is_reported(now_ms));
            reported.extend(tokens.map(|(id, _)| (*tenant, id.clone())));
        }

        // A revoked token has no record.
        let existing = reported.into_iter().filter_map(|(tenant, id)| {
            Some(ExpiringToken { tenant, token: self.record(tenant, &id)? })
        });
        let mut expiring: Vec<_> = existing.filter(|it| it.token.is_alive(now_ms)).collect();
        expiring.sort_by(|a, b| {
            (a.token.expires_ms, &a.token.id).cmp(&(b.token.expires_ms, &b.token.id))
        });
        expiring
    }

    fn update(&self, caller: &AuthenticatedCaller, now_ms: u64, change: impl FnOnce(&mut Usage)) {
        let mut table = self.table.lock();
        if now_ms.abs_diff(table.cleaned_ms) >= CLEANUP_MS {
            table.cleaned_ms = now_ms;
            table.tenants.retain(|_, tokens| {
                tokens.retain(|_, usage| now_ms < usage.warning_ms.end && usage.is_in_use(now_ms));
                !tokens.is_empty()
            });
        }

        let (tenant, id) = (caller.identity.tenant, &caller.identity.name);
        let tokens = table.tenants.entry(tenant).or_default();
        if let Some(usage) = tokens.get_mut(id) {
            change(usage);
        } else if tokens.len() < TOKENS_PER_TENANT_MAX
            && let Some(token) = self.record(tenant, id)
        {
            let usage = Usage::new(token.issued_ms, token.expires_ms);
            change(tokens.entry(token.id).or_insert(usage));
        }
    }

    fn record(&self, tenant: TenantId, id: &str) -> Option<Token> {
        document::token(&self.store.tenant(tenant)?.view(), id).ok()?
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_reported_for_a_day_after_a_request_in_its_warning_period() {
        let is_reported = |days: u64, request_hour: u64, now_hour: u64| {
            let hour_ms = DAY_MS / 24;
            let last_request_ms = request_hour * hour_ms;
            let usage = Usage { last_request_ms, ..Usage::new(0, days * DAY_MS) };
            usage.is_reported(now_hour * hour_ms)
        };

        // The last 14 of 90 days.
        assert!(!is_reported(90, 76 * 24 - 1, 76 * 24));
        assert!(is_reported(90, 76 * 24, 77 * 24 - 1));
        assert!(!is_reported(90, 76 * 24, 77 * 24));
        assert!(!is_reported(90, 90 * 24 - 1, 90 * 24));

        // The last fifth of five days.
        assert!(!is_reported(5, 4 * 24 - 1, 4 * 24 - 1));
        assert!(is_reported(5, 4 * 24, 4 * 24));
    }
}
