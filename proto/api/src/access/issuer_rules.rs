//! Conversions of the trust settings together with the rules for the claims of issuers.

use meridian_access::issuer_rules::{ClaimPatterns, GroupRule, IssuerRules, RulesByIssuer};
use meridian_access::trust::Trust;
use meridian_core::rejection::Rejection;

use super::{malformed, trust, trust_of};
use crate::v1;

/// Converts the trust settings from their message, with the rules of those issuers that have the field.
pub fn trust_with_rules_of(
    mut message: Option<v1::Trust>,
) -> Result<(Trust, RulesByIssuer), Rejection> {
    let mut all = RulesByIssuer::default();
    for issuer in message.iter_mut().flat_map(|trust| &mut trust.issuers) {
        if let Some(rules) = issuer.rules.take() {
            all.0.insert(issuer.name.as_str().into(), rules_of(rules)?);
        }
    }
    Ok((trust_of(message)?, all))
}

/// Converts the trust settings with the rules of their issuers to their message.
pub fn trust_with_rules(settings: &Trust, all: &RulesByIssuer) -> v1::Trust {
    let mut message = trust(settings);
    for issuer in &mut message.issuers {
        issuer.rules = all.0.get(issuer.name.as_str()).map(rules);
    }
    message
}

fn rules_of(rules: v1::IssuerRules) -> Result<IssuerRules, Rejection> {
    let rule = |rule: v1::GroupRule| {
        Ok(GroupRule { group: rule.group.into(), when: patterns_of(rule.when)? })
    };
    Ok(IssuerRules {
        require: patterns_of(rules.require)?,
        group_rules: rules.group_rules.into_iter().map(rule).collect::<Result<_, Rejection>>()?,
        authorities: rules.authorities.into(),
    })
}

fn rules(rules: &IssuerRules) -> v1::IssuerRules {
    let rule = |rule: &GroupRule| v1::GroupRule {
        group: rule.group.to_string(),
        when: conditions(&rule.when),
    };
    v1::IssuerRules {
        require: conditions(&rules.require),
        group_rules: rules.group_rules.iter().map(rule).collect(),
        authorities: rules.authorities.to_string(),
    }
}

fn patterns_of(conditions: Vec<v1::ClaimCondition>) -> Result<ClaimPatterns, Rejection> {
    let mut patterns = ClaimPatterns::new();
    for v1::ClaimCondition { claim, values } in conditions {
        let values = values.into_iter().map(Into::into).collect();
        if patterns.insert(claim.as_str().into(), values).is_some() {
            return Err(malformed("claim: it has two conditions", &claim));
        }
    }
    Ok(patterns)
}

fn conditions(patterns: &ClaimPatterns) -> Vec<v1::ClaimCondition> {
    let each = patterns.iter().map(|(claim, values)| v1::ClaimCondition {
        claim: claim.to_string(),
        values: values.iter().map(ToString::to_string).collect(),
    });
    each.collect()
}
