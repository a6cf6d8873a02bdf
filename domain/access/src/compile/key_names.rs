//! `read` on raw keys includes their names and their number, because a read shows both anyway.
//!
//! This adds `list` where `read` is allowed and not denied. Denials of `list` apply to the result
//! like to any other grant.

use meridian_core::key::Space;
use meridian_core::limits::GLOBS_PER_SUBJECT_MAX;
use meridian_core::verb::{Verb, Verbs};

use super::{GrantRegion, IntervalSet, RegionIndex};
use crate::grant::Effect;
use crate::scope::{Interval, Region};

/// Adds the `list` that follows from `read`.
pub(super) fn add(raws: &mut Vec<GrantRegion>) {
    let reading =
        |effect| raws.iter().filter(move |raw| raw.effect == effect && raw.verbs.has(Verb::Read));
    let denied = RegionIndex::build(reading(Effect::Deny).map(|raw| (&raw.region, raw.grant)));
    if denied.tenant_grant(Space::RAW).is_some() {
        return;
    }
    let readable = |allowed: &Interval| match denied.spans(Space::RAW) {
        Some(denied) => denied.difference(allowed),
        None => vec![allowed.clone()],
    };

    let all_keys = Region::In(Space::RAW, Interval::all());
    let allowed = reading(Effect::Allow).filter(|raw| !raw.verbs.has(Verb::List));
    let allowed = allowed.filter_map(|raw| match raw.region.intersect(&all_keys)? {
        Region::In(_, interval) => Some((interval, raw)),
        Region::Tenant => None,
    });
    let (globs, plain): (Vec<_>, Vec<_>) = allowed.partition(|(_, raw)| raw.pattern.is_some());
    let listing = |part, pattern, grant| GrantRegion {
        verbs: Verbs::of(&[Verb::List]),
        effect: Effect::Allow,
        region: Region::In(Space::RAW, part),
        pattern,
        grant,
    };

    // Joined first, because otherwise each denial would split each of the overlapping grants.
    let plain =
        IntervalSet::union(plain.into_iter().map(|(keys, raw)| (keys, raw.grant)).collect());
    let parts = plain.intervals().iter().flat_map(readable);
    let parts = parts.filter_map(|part| Some((plain.grant_at(&part.start)?, part)));
    let mut implied: Vec<_> = parts.map(|(grant, part)| listing(part, None, grant)).collect();

    // Patterns cannot be joined. Beyond their limit, names need a grant of `list`.
    let globs = globs.into_iter().flat_map(|(keys, raw)| {
        readable(&keys).into_iter().map(move |part| listing(part, raw.pattern.clone(), raw.grant))
    });
    implied.extend(globs.take(GLOBS_PER_SUBJECT_MAX));
    raws.append(&mut implied);
}
