//! `read` on raw keys includes their names and their number, because a read shows both anyway.
//!
//! This adds `list` exactly where `read` is allowed and not denied. Denials of `list` apply to the
//! result like to any other grant.

use meridian_core::key::Space;
use meridian_core::verb::{Verb, Verbs};

use super::{GrantRegion, RegionIndex};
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

    let all_keys = Region::In(Space::RAW, Interval::all());
    let mut implied = vec![];
    for raw in reading(Effect::Allow).filter(|raw| !raw.verbs.has(Verb::List)) {
        let Some(Region::In(_, allowed)) = raw.region.intersect(&all_keys) else { continue };
        let parts = match denied.spans(Space::RAW) {
            Some(denied) => denied.difference(&allowed),
            None => vec![allowed],
        };
        implied.extend(parts.into_iter().map(|part| GrantRegion {
            verbs: Verbs::of(&[Verb::List]),
            region: Region::In(Space::RAW, part),
            ..raw.clone()
        }));
    }
    raws.append(&mut implied);
}
