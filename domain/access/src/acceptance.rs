//! Acceptance of identities: whether the tenant still trusts the issuer or the domain that authenticated a caller.

use meridian_core::caller::AuthMethod;
use meridian_core::name::TenantId;
use meridian_core::rejection::Rejection;
use meridian_core::view::View;
use sha2::{Digest as _, Sha256};

use crate::document;
use crate::identity::{Identity, IdentityKind};
use crate::issuer_rules::{RulesByIssuer, TrustedIssuer};
use crate::trust::{Issuer, Trust};

/// Checks that the tenant still trusts an identity. Returns the generation of the issuer or of the break-glass shares,
/// for identities that depend on one. Returns [`Rejection::InvalidToken`] if the issuer no longer exists,
/// and [`Rejection::PermissionDenied`] if the tenant does not accept the name.
pub fn check_identity(view: &dyn View, identity: &Identity) -> Result<Option<u64>, Rejection> {
    match (identity.kind, identity.auth_method) {
        (IdentityKind::Jwt, _) => {
            let trust = document::trust(view)?;
            let issuer = trust.issuer_of(&identity.name);
            let issuer = issuer.ok_or(Rejection::InvalidToken)?;
            Ok(Some(document::issuer_rules(view)?.attach(issuer.clone()).generation_with_rules()))
        }
        (IdentityKind::Certificate | IdentityKind::User, AuthMethod::Certificate) => {
            let trust: Option<Trust> = document::find(view, &document::Location::trust())?;
            let trusted = match &trust {
                None => view.tenant().id == TenantId::DEFAULT,
                Some(trust) if identity.kind == IdentityKind::User => trust.common_names,
                Some(trust) if identity.name.starts_with("spiffe://") => {
                    let accepts_all =
                        view.tenant().id == TenantId::DEFAULT && trust.domains.is_empty();
                    accepts_all || trust.trusts_spiffe_id(&identity.name)
                }
                Some(trust) => trust.dns_names,
            };
            if trusted { Ok(None) } else { Err(Rejection::PermissionDenied) }
        }
        (IdentityKind::BreakGlass, _) => {
            // The owner of the data directory of a member needs no shares. The first ones have the generation 1.
            Ok(Some(document::shares(view)?.map_or(0, |shares| shares.generation)))
        }
        _ => Ok(None),
    }
}

impl Issuer {
    /// A number that changes with every change of the issuer; identities that it vouched for become invalid then.
    pub fn generation(&self) -> u64 {
        let trust = Trust { issuers: vec![self.clone()], ..Trust::default() };
        number_of(&document::encode(&trust))
    }
}

impl TrustedIssuer {
    /// Like [`Issuer::generation`], but it also changes with the rules: sessions contain what the old ones made of the claims.
    pub fn generation_with_rules(&self) -> u64 {
        if self.rules.is_empty() {
            return self.settings.generation();
        }
        let rules = RulesByIssuer([(self.name.clone(), self.rules.clone())].into());
        self.settings.generation() ^ number_of(&document::encode(&rules))
    }
}

fn number_of(document: &[u8]) -> u64 {
    let digest: [u8; 32] = Sha256::digest(document).into();
    let [a, b, c, d, e, f, g, h, ..] = digest;
    u64::from_be_bytes([a, b, c, d, e, f, g, h])
}
