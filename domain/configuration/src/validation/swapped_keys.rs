//! Validation of the raw keys that meet the bindings of another tenant through a swap.
//!
//! ```text
//!   the swap moves               these keys meet the bindings of the other tenant
//!   keys                         those that move
//!   configuration                all
//!   configuration and keys       those that stay; none if all keys move
//! ```
//!
//! A binding that both tenants have needs no check, so a restored copy rarely reaches the limit.

use bytes::Bytes;
use meridian_core::key::{KeyRange, RangeEnd, Space};
use meridian_core::kv::Range;
use meridian_core::limits::KEYS_CHECKED_MAX;
use meridian_core::rejection::Rejection;
use meridian_core::shell::quote_bytes;
use meridian_core::swap::SwapRejection;
use meridian_core::txn::{Compare, Operand, Relation};
use meridian_core::view::View;

use super::raw_keys::violations;
use crate::binding::rows::KeyBindingState;
use crate::key::{Key, RowKind};
use crate::reader::{RowReader, Rows as _};
use crate::rejection::{ChangeLimit, ConfigRejection};
use crate::resolve::Resolver;

/// Rejects a swap of `ranges` that would leave a raw key invalid. Returns the guards for each tenant.
pub fn check(
    views: [&dyn View; 2],
    ranges: &[(Space, KeyRange)],
) -> Result<[Vec<Compare>; 2], Rejection> {
    let bindings_move = ranges.iter().any(|(space, _)| *space == Space::CONFIG);
    let moved = ranges.iter().find(|(space, _)| *space == Space::RAW).map(|(_, keys)| keys);
    let mut keys = match (bindings_move, moved) {
        (false, _) => moved.into_iter().cloned().collect(),
        (true, None) => vec![KeyRange::all()],
        (true, Some(moved)) => complement(moved),
    };
    keys.retain(|range| !range.is_empty());
    if keys.is_empty() {
        return Ok(Default::default());
    }

    let [first, second] = views.map(RowReader::of);
    let mut one = check_keys(&first, &second, &keys, bindings_move)?;
    let mut other = check_keys(&second, &first, &keys, bindings_move)?;
    one.extend(first.preconditions()?);
    other.extend(second.preconditions()?);
    Ok([one, other])
}

/// Validates some keys of `holder` against the bindings of `binder`. Returns the guards of the keys.
fn check_keys(
    holder: &RowReader<'_>,
    binder: &RowReader<'_>,
    ranges: &[KeyRange],
    bindings_move: bool,
) -> Result<Vec<Compare>, Rejection> {
    let (view, of_holder, of_binder) =
        (holder.view(), Resolver::new(holder), Resolver::new(binder));
    let (mut guards, mut remaining) = (vec![], KEYS_CHECKED_MAX);
    for (key, held) in binder.scan(&RowKind::RawBinding.prefix())? {
        let Key::RawBinding(bound) = &key else { continue };
        let state: KeyBindingState = held.state()?;
        let compiled = of_binder.schemas().schema(&state.to)?;
        if let Some(own) = holder.state::<KeyBindingState>(&key)?
            && own.format == state.format
            && of_holder.schemas().schema(&own.to)?.digest == compiled.digest
        {
            continue;
        }

        for range in ranges.iter().filter_map(|range| intersection(range, &bound.range())) {
            let read =
                Range { limit: remaining as i64 + 1, ..Range::of(Space::RAW, range.clone()) };
            let found = view.range(&read)?.kvs;
            remaining =
                remaining.checked_sub(found.len()).ok_or(ConfigRejection::ChangeTooLarge {
                    what: ChangeLimit::BoundKeys,
                    limit: KEYS_CHECKED_MAX,
                })?;

            // Keys of leases stay in their tenant.
            for kv in found.iter().filter(|kv| bindings_move || kv.lease == 0) {
                if !violations(&compiled, &state, &kv.key, &kv.value, false).is_empty() {
                    // The violations can quote parts of the value, which the operator may not read.
                    return Err(SwapRejection::InvalidKey {
                        key: quote_bytes(&kv.key),
                        tenant: view.tenant().name.clone(),
                        schema: compiled.name.to_string(),
                        other: binder.view().tenant().name.clone(),
                    }
                    .into());
                }
            }
            let operand = Operand::Mod(view.revision() + 1);
            guards.push(Compare { space: Space::RAW, range, relation: Relation::Less, operand });
        }
    }
    Ok(guards)
}

/// The first key after a range, if there is one.
fn end_of(range: &KeyRange) -> Option<Bytes> {
    match &range.end {
        RangeEnd::Single => Some([range.start.as_ref(), b"\0"].concat().into()),
        RangeEnd::Before(end) => Some(end.clone()),
        RangeEnd::Open => None,
    }
}

/// The keys before and after a range.
fn complement(range: &KeyRange) -> Vec<KeyRange> {
    if range.is_empty() {
        return vec![KeyRange::all()];
    }
    let before = KeyRange { start: Bytes::new(), end: RangeEnd::Before(range.start.clone()) };
    let after = end_of(range).map(|start| KeyRange { start, end: RangeEnd::Open });
    std::iter::once(before).chain(after).collect()
}

fn intersection(one: &KeyRange, other: &KeyRange) -> Option<KeyRange> {
    let start = one.start.clone().max(other.start.clone());
    let end = end_of(one).into_iter().chain(end_of(other)).min();
    let both = KeyRange { start, end: end.map_or(RangeEnd::Open, RangeEnd::Before) };
    (!both.is_empty()).then_some(both)
}
