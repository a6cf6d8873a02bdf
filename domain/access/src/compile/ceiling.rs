//! The intersection of the grants of a token with those of its issuer.

use meridian_core::limits;
use meridian_core::rejection::Rejection;
use meridian_core::verb::Verbs;

use super::GrantRegion;
use crate::grant::Effect;

/// Limits some verbs of `own` to where `ceiling` allows them. The deny grants of both apply.
pub(super) fn limit(
    own: Vec<GrantRegion>,
    ceiling: &[GrantRegion],
    verbs: Verbs,
) -> Result<Vec<GrantRegion>, Rejection> {
    let too_large =
        |limit| Rejection::AccessTooLarge { what: "grants of a token and its issuer", limit };
    if own.len().saturating_mul(ceiling.len()) > limits::PREVIEW_COMPARISONS_MAX {
        return Err(too_large(limits::PREVIEW_COMPARISONS_MAX));
    }
    let with = |effect| ceiling.iter().filter(move |raw| raw.effect == effect);
    let denied = with(Effect::Deny);
    let mut all: Vec<GrantRegion> =
        denied.map(|raw| GrantRegion { verbs: both(raw.verbs, verbs), ..raw.clone() }).collect();
    for mut raw in own {
        if raw.effect == Effect::Allow {
            all.extend(with(Effect::Allow).filter_map(|other| intersect(&raw, other, verbs)));
            raw.verbs = raw.verbs.without(verbs);
        }
        all.push(raw);
        if all.len() > limits::GRANTS_PER_SUBJECT_MAX {
            return Err(too_large(limits::GRANTS_PER_SUBJECT_MAX));
        }
    }
    Ok(all)
}

/// What two allow grants have in common, of some verbs. Of two different patterns, nothing is known to match both.
fn intersect(own: &GrantRegion, other: &GrantRegion, verbs: Verbs) -> Option<GrantRegion> {
    let verbs = both(both(own.verbs, other.verbs), verbs);
    if verbs.is_empty() {
        return None;
    }
    let pattern = match (&own.pattern, &other.pattern) {
        (Some(one), Some(other)) if one != other => return None,
        (one, other) => one.as_ref().or(other.as_ref()).cloned(),
    };
    let region = own.region.intersect(&other.region)?;
    Some(GrantRegion { verbs, effect: Effect::Allow, region, pattern, grant: own.grant })
}

const fn both(one: Verbs, other: Verbs) -> Verbs {
    one.without(one.without(other))
}

#[cfg(test)]
mod tests {
    use meridian_core::verb::Verb;

    use super::*;
    use crate::scope::Region;

    fn grant(effect: Effect, verbs: &[Verb]) -> GrantRegion {
        GrantRegion {
            verbs: Verbs::of(verbs),
            effect,
            region: Region::Tenant,
            pattern: None,
            grant: 0,
        }
    }

    #[test]
    fn the_grants_of_the_issuer_count_only_for_the_limited_verbs() -> Result<(), Rejection> {
        let own = vec![grant(Effect::Allow, &[Verb::Read, Verb::Approve, Verb::Bypass])];
        let issuer = [
            grant(Effect::Allow, &[Verb::Approve, Verb::List]),
            grant(Effect::Deny, &[Verb::Read, Verb::Bypass]),
        ];
        let limited = limit(own, &issuer, crate::token::DECISIONS)?;
        let with = |effect| {
            limited
                .iter()
                .filter(|raw| raw.effect == effect)
                .fold(Verbs::NONE, |all, raw| all.union(raw.verbs))
        };
        assert_eq!(with(Effect::Allow), Verbs::of(&[Verb::Read, Verb::Approve]));
        assert_eq!(with(Effect::Deny), Verbs::of(&[Verb::Bypass]));
        Ok(())
    }

    #[test]
    fn the_work_and_the_result_are_limited() {
        for (count, exceeded) in
            [(400, limits::GRANTS_PER_SUBJECT_MAX), (4_000, limits::PREVIEW_COMPARISONS_MAX)]
        {
            let grants = vec![grant(Effect::Allow, &[Verb::Approve]); count];
            let limited = limit(grants.clone(), &grants, crate::token::DECISIONS);
            assert!(
                matches!(limited, Err(Rejection::AccessTooLarge { limit, .. }) if limit == exceeded)
            );
        }
    }
}
