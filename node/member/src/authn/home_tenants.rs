//! Home tenants: the tenant of a request that does not name one.
//!
//! ```text
//!   trust configuration of all tenants  -->  issuer and audience -> tenants      SPIFFE trust domain -> tenants
//! ```
//!
//! JWTs and certificates do not contain a tenant, but tenants configure which of them they trust. If exactly one tenant
//! other than `default` trusts the credentials, it is their home tenant, unless the caller uses data of `default`. Otherwise
//! the request applies to `default` or to the tenant that it names. The result is not an authorization: the rules of the tenant still decide whether the
//! name is valid there.
//!
//! The index is updated after the rules have changed, at most once per [`CHECK_EVERY`].

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use meridian_storage::store::Store;
use meridian_store::access::document;
use meridian_store::access::trust::{RulesByIssuer, Trust, TrustedIssuer};
use meridian_store::name::TenantId;
use parking_lot::Mutex;

use super::jwt::Jwt;

/// Minimum interval between checks for changed rules.
pub const CHECK_EVERY: Duration = Duration::from_millis(200);
/// Maximum number of configurations of the same issuer for which keys are fetched.
const ISSUERS_MAX: usize = 16;

/// Index from issuers and trust domains to tenants.
#[derive(Default)]
pub struct HomeTenants {
    index: Mutex<Index>,
}

#[derive(Default)]
struct Index {
    checked_at: Option<Instant>,
    applied: u64,
    /// Rules revision and trust configuration of the tenants with rules, at the last check.
    tenants: HashMap<TenantId, (u64, Option<Trust>)>,
    /// The rules for the claims of their issuers.
    rules: HashMap<TenantId, RulesByIssuer>,
    issuers: HashMap<Box<str>, Vec<(TenantId, Arc<TrustedIssuer>)>>,
    domains: HashMap<Box<str>, Vec<(TenantId, Box<str>)>>,
}

impl HomeTenants {
    /// Returns the home tenant of a JWT.
    pub fn of_jwt(&self, store: &Store, jwt: &Jwt<'_>) -> Option<TenantId> {
        let mut found = self.index.lock();
        found.refresh(store);
        let matching = found.issuers.get(jwt.issuer()?)?;
        let matching: Vec<_> =
            matching.iter().filter(|(_, issuer)| jwt.is_for(&issuer.audiences)).cloned().collect();
        drop(found);
        let accepting = matching.iter().filter(|(_, one)| jwt.unmet_claim(&one.rules).is_none());
        only(accepting.map(|(tenant, _)| *tenant))
    }

    /// Returns the home tenant of a SPIFFE id.
    pub fn of_id(&self, store: &Store, id: &str) -> Option<TenantId> {
        let domain = crate::tls::certificate::trust_domain(id)?;
        let mut found = self.index.lock();
        found.refresh(store);
        let matching = found.domains.get(domain)?;
        only(matching.iter().filter_map(|(tenant, part)| {
            let trust = Trust { domains: vec![part.clone()], ..Trust::default() };
            trust.trusts_spiffe_id(id).then_some(*tenant)
        }))
    }

    /// Whether `default` may accept a SPIFFE id. For other ids its rules need not be evaluated.
    pub fn is_trusted_by_default(&self, store: &Store, id: &str) -> bool {
        let mut found = self.index.lock();
        found.refresh(store);
        found.is_trusted_by_default(id)
    }

    /// Returns the issuers of all tenants.
    pub fn all_issuers(&self, store: &Store) -> Vec<(TenantId, Arc<TrustedIssuer>)> {
        let mut found = self.index.lock();
        found.refresh(store);
        found.issuers.values().flatten().cloned().collect()
    }

    /// Returns the issuer configurations for a JWT from `tenant` and from `default`, with the tenant of each.
    pub fn issuers(
        &self,
        store: &Store,
        jwt: &Jwt<'_>,
        tenant: Option<TenantId>,
    ) -> Vec<(TenantId, Arc<TrustedIssuer>)> {
        let mut found = self.index.lock();
        found.refresh(store);
        let matching = jwt.issuer().and_then(|issuer| found.issuers.get(issuer));
        let matching = matching.into_iter().flatten();
        let is_relevant = |of: TenantId| of == TenantId::DEFAULT || Some(of) == tenant;
        let relevant =
            matching.filter(|(of, issuer)| is_relevant(*of) && jwt.is_for(&issuer.audiences));
        relevant.take(ISSUERS_MAX).cloned().collect()
    }
}

impl Index {
    fn refresh(&mut self, store: &Store) {
        let now = Instant::now();
        let applied = store.applied().index;
        let recent = |at: Instant| now.saturating_duration_since(at) < CHECK_EVERY;
        if self.checked_at.is_some_and(recent)
            || (self.checked_at.is_some() && self.applied == applied)
        {
            return;
        }
        self.checked_at = Some(now);
        self.applied = applied;
        let mut changed = false;
        let tenants = store.tenants();
        for tenant in &tenants {
            let rules = tenant.root().rules_revision();
            let id = tenant.id();
            let seen = self.tenants.get(&id).map(|(seen, _)| *seen);
            if rules == 0 || seen == Some(rules) {
                continue;
            }
            // If the trust configuration cannot be decoded, the tenant trusts no issuer or domain.
            let trust = document::find(&tenant.view(), &document::Location::trust());
            let trust: Option<Trust> = trust.ok().flatten();
            changed |= self.tenants.get(&id).is_none_or(|(_, previous)| *previous != trust);
            self.tenants.insert(id, (rules, trust));
            let claims = document::issuer_rules(&tenant.view()).unwrap_or_default();
            changed |= self.rules.get(&id) != Some(&claims);
            self.rules.insert(id, claims);
        }
        let known = self.tenants.len();
        self.tenants.retain(|id, _| store.tenant(*id).is_some());
        self.rules.retain(|id, _| self.tenants.contains_key(id));
        if changed || self.tenants.len() < known {
            self.rebuild();
        }
    }

    /// Until `default` lists trust domains, it trusts all that the settings of the members accept.
    fn is_trusted_by_default(&self, id: &str) -> bool {
        let trust = self.tenants.get(&TenantId::DEFAULT).and_then(|(_, trust)| trust.as_ref());
        trust.is_none_or(|trust| trust.domains.is_empty() || trust.trusts_spiffe_id(id))
    }

    fn rebuild(&mut self) {
        self.issuers.clear();
        self.domains.clear();
        for (tenant, (_, trust)) in &self.tenants {
            let (Some(trust), Some(rules)) = (trust, self.rules.get(tenant)) else { continue };
            for issuer in &trust.issuers {
                let named = self.issuers.entry(issuer.issuer.clone()).or_default();
                named.push((*tenant, Arc::new(rules.attach(issuer.clone()))));
            }
            for part in &trust.domains {
                let domain = part.split('/').next().unwrap_or_default();
                let named = self.domains.entry(domain.into()).or_default();
                named.push((*tenant, part.clone()));
            }
        }
    }
}

/// Returns the only tenant other than `default`, or `None` if there are none or several.
fn only(tenants: impl Iterator<Item = TenantId>) -> Option<TenantId> {
    let mut home = None;
    for tenant in tenants.filter(|tenant| *tenant != TenantId::DEFAULT) {
        if home.is_some_and(|home| home != tenant) {
            return None;
        }
        home = Some(tenant);
    }
    home
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_trusts_its_domains_and_all_until_it_lists_some() {
        let trusting = |trust: Option<&[&str]>| {
            let domains = |all: &[&str]| all.iter().map(|domain| Box::from(*domain)).collect();
            let trust = trust.map(|all| Trust { domains: domains(all), ..Trust::default() });
            let tenants = HashMap::from([(TenantId::DEFAULT, (1, trust))]);
            let index = Index { tenants, ..Index::default() };
            let trusts = |id| index.is_trusted_by_default(id);
            (trusts("spiffe://a.example/api"), trusts("spiffe://b.example/api"))
        };
        assert_eq!(trusting(None), (true, true));
        assert_eq!(trusting(Some(&[])), (true, true));
        assert_eq!(trusting(Some(&["a.example"])), (true, false));
        assert!(Index::default().is_trusted_by_default("spiffe://a.example/api"));
    }
}
