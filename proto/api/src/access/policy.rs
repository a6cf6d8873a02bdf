//! Conversions of the security policy and of the trust settings.

use meridian_access::policy::{Policy, ReadAuditLevel, ReadAuditRule};
use meridian_access::trust::{Algorithm, Issuer, SKEW_SECONDS, Trust};
use meridian_core::rejection::Rejection;

use super::grant::{auth_methods, auth_methods_of};
use super::{malformed, networks, networks_of, scope, scope_of};
use crate::v1;

/// Converts a policy from its message.
pub fn policy_of(policy: Option<v1::SecurityPolicy>) -> Result<Policy, Rejection> {
    let policy = policy.ok_or_else(|| malformed("policy", ""))?;
    let audited = policy.audited_reads.into_iter().map(audited_of);
    Ok(Policy {
        proofs: auth_methods_of(&policy.methods)?,
        networks: networks_of(&policy.networks)?,
        password_chars_min: policy.password_chars_min,
        lock_after: policy.lock_after,
        lock_seconds: policy.lock_seconds,
        token_ttl_seconds_max: policy.token_ttl_seconds_max,
        token_binding: policy.token_binding,
        audited: audited.collect::<Result<_, _>>()?,
        regions: policy.regions.into_iter().map(Into::into).collect(),
    })
}

/// Converts a policy to its message.
pub fn policy(policy: &Policy) -> v1::SecurityPolicy {
    let audited = |reads: &ReadAuditRule| v1::AuditedReads {
        scope: Some(scope(&reads.scope)),
        detail: match reads.detail {
            ReadAuditLevel::Off => v1::ReadAudit::Off,
            ReadAuditLevel::Summary => v1::ReadAudit::Summary,
            ReadAuditLevel::Full => v1::ReadAudit::Full,
        }
        .into(),
    };
    v1::SecurityPolicy {
        methods: auth_methods(policy.proofs),
        networks: networks(&policy.networks),
        password_chars_min: policy.password_chars_min,
        lock_after: policy.lock_after,
        lock_seconds: policy.lock_seconds,
        token_ttl_seconds_max: policy.token_ttl_seconds_max,
        token_binding: policy.token_binding,
        audited_reads: policy.audited.iter().map(audited).collect(),
        regions: policy.regions.iter().map(|name| String::from(&**name)).collect(),
    }
}

fn audited_of(reads: v1::AuditedReads) -> Result<ReadAuditRule, Rejection> {
    let detail = match v1::ReadAudit::try_from(reads.detail) {
        Ok(v1::ReadAudit::Off) => ReadAuditLevel::Off,
        Ok(v1::ReadAudit::Summary) => ReadAuditLevel::Summary,
        Ok(v1::ReadAudit::Full) => ReadAuditLevel::Full,
        Err(_) => return Err(malformed("detail of an audit", &reads.detail.to_string())),
    };
    Ok(ReadAuditRule {
        scope: scope_of(reads.scope)?.ok_or_else(|| malformed("scope of audited reads", ""))?,
        detail,
    })
}

/// Converts the trust settings of a tenant from their message.
pub fn trust_of(trust: Option<v1::Trust>) -> Result<Trust, Rejection> {
    let trust = trust.ok_or_else(|| malformed("trust", ""))?;
    Ok(Trust {
        domains: trust.domains.into_iter().map(Into::into).collect(),
        dns_names: trust.dns_names,
        common_names: trust.common_names,
        issuers: trust.issuers.into_iter().map(issuer_of).collect::<Result<_, _>>()?,
    })
}

/// Converts the trust settings of a tenant to their message.
pub fn trust(trust: &Trust) -> v1::Trust {
    v1::Trust {
        domains: trust.domains.iter().map(|name| String::from(&**name)).collect(),
        dns_names: trust.dns_names,
        common_names: trust.common_names,
        issuers: trust.issuers.iter().map(issuer).collect(),
    }
}

fn issuer_of(issuer: v1::JwtIssuer) -> Result<Issuer, Rejection> {
    // An algorithm may have several names.
    let mut algorithms = vec![];
    for name in &issuer.algorithms {
        let algorithm = Algorithm::named(name).ok_or_else(|| malformed("algorithm", name))?;
        if !algorithms.contains(&algorithm) {
            algorithms.push(algorithm);
        }
    }
    Ok(Issuer {
        name: issuer.name.into(),
        issuer: issuer.issuer.into(),
        audiences: issuer.audiences.into_iter().map(Into::into).collect(),
        algorithms,
        keys_url: issuer.keys_url.into(),
        groups_claim: issuer.groups_claim.into(),
        keys: issuer.keys.into(),
        name_claim: issuer.name_claim.into(),
        skew_seconds: issuer.skew_seconds.unwrap_or(SKEW_SECONDS),
    })
}

fn issuer(issuer: &Issuer) -> v1::JwtIssuer {
    let text = |text: &str| text.to_owned();
    v1::JwtIssuer {
        name: text(&issuer.name),
        issuer: text(&issuer.issuer),
        audiences: issuer.audiences.iter().map(|name| text(name)).collect(),
        algorithms: issuer.algorithms.iter().map(|algorithm| text(algorithm.name())).collect(),
        keys_url: text(&issuer.keys_url),
        keys: text(&issuer.keys),
        name_claim: text(&issuer.name_claim),
        groups_claim: text(&issuer.groups_claim),
        skew_seconds: Some(issuer.skew_seconds),
        rules: None,
    }
}
