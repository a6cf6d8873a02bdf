//! What a swap of two tenants does to the configuration of each.
//!
//! ```text
//!   rows that [move](crate::exchange)   written by apply, which compares the tenants
//!   stops and secrets that arrive       \  a conditional transaction in the same log entry,
//!   the record, the exception           /  at the same revision
//!   large states of the record          staged in earlier entries; nothing refers to them yet
//! ```

use std::collections::BTreeMap;

use bytes::Bytes;
use meridian_access::description::Description;
use meridian_access::environments;
use meridian_access::reach::Setting;
use meridian_access::request::{Call, LeaderWrite};
use meridian_core::key::Space;
use meridian_core::level;
use meridian_core::rejection::Rejection;
use meridian_core::swap::SwapRejection;
use meridian_core::txn::{Op, Txn};
use meridian_core::view::View;

use crate::change::guard::{exchange, exchange_stops, readable_by_all_members, scope, setting_row};
use crate::change::history::{Record, gaps, layer_states, record};
use crate::change::impact::{self, AFFECTED_VALUES_MAX, Impact, Request};
use crate::change::{draft, switches};
use crate::exchange::MOVED;
use crate::key::{Key, RowKind};
use crate::reader::{Draft, RowReader, Rows as _};
use crate::row::{ChangedRow, WriteStamp};
use crate::secret::usage;

/// The permission path of the item that marks a write of the whole configuration in its record.
pub(crate) const PATH: &str = "environment";
/// Larger states are staged, in entries of this size. In bytes.
const STATES_BYTES_MAX: usize = 1 << 20;
/// The records of both tenants must fit into one entry. In bytes.
const RECORD_BYTES_MAX: usize = 5 << 19;

/// The part of a swap for one tenant.
#[derive(Debug, Default)]
pub struct Side {
    /// It lacks the sealed values of the secrets that arrive.
    pub txn: Txn,
    /// If there are any, they must be written first, and the swap must be planned again.
    pub staging: Vec<StageStates>,
}

/// Checks that two tenants may swap their configuration, and plans what each gets with it.
pub fn plan(
    views: [&dyn View; 2],
    stamp: &WriteStamp,
    reason: &str,
) -> Result<[Side; 2], Rejection> {
    let [first, second] = views.map(RowReader::of);
    let (one, other) =
        (plan_side(&first, &second, stamp, reason)?, plan_side(&second, &first, stamp, reason)?);

    // Each plan has read both tenants, so the preconditions are only complete now.
    let side = |reader: &RowReader<'_>, (ops, staging)| {
        // Only its record shows that a row was removed.
        reader.depend_on(RowKind::History.prefix());
        Ok::<_, Rejection>(Side { txn: Txn::guarded(reader.preconditions()?, ops), staging })
    };
    Ok([side(&first, one)?, side(&second, other)?])
}

fn plan_side(
    own: &RowReader<'_>,
    other: &RowReader<'_>,
    stamp: &WriteStamp,
    reason: &str,
) -> Result<(Vec<Op>, Vec<StageStates>), Rejection> {
    let passage = exchange::check(own, other, item(other.view()), stamp.at_ms)?;
    let draft = draft_of(own, other, stamp)?;
    let mut items = record::changed_rows(&draft)?;
    if items.len() == draft.settings().len() {
        return Ok(Default::default());
    }

    // Below level 7 the record follows the swap without preconditions, so its states must exist already.
    let is_small = items.iter().map(state_bytes).sum::<usize>() <= STATES_BYTES_MAX;
    let (mut ops, staging) = if is_small && own.level() >= level::ATOMIC_SWAPS {
        (layer_states::store(&draft, &mut items, stamp)?, vec![])
    } else {
        (vec![], stage(own, &mut items, stamp)?)
    };

    let record = Record {
        reason: match reason {
            "" => format!("swap with tenant {}", other.view().tenant().name).into(),
            given => given.into(),
        },
        reached: scope::all(&draft)?,
        ..Record::of(&stamp.author, &passage, readable_by_all_members(own.view(), items))
    };
    if record.state_bytes() > RECORD_BYTES_MAX {
        return Err(SwapRejection::TooLarge.into());
    }
    ops.extend(record::ops(&draft, &record, &passage, stamp)?);
    ops.extend(environments::changed(own.view()));

    let stays = |key: &Bytes| RowKind::of(key).is_some_and(|kind| !MOVED.contains(&kind));
    let arrivals = draft.changed().filter(|(key, _)| stays(key));
    ops.extend(
        arrivals.filter_map(|(key, held)| Some(Space::CONFIG.put(key.clone(), held?.row.encode()))),
    );
    Ok((ops, staging))
}

/// The item that marks the record of a swap with `other`.
fn item(other: &dyn View) -> ChangedRow {
    let is_atomic = other.cluster().level() >= level::ATOMIC_SWAPS;
    let beginning = if is_atomic { "swap with tenant " } else { gaps::LATE_RECORD };
    let name = &other.tenant().name;
    setting_row(&Setting {
        what: format!("{beginning}{name}"),
        path: PATH.into(),
        before: vec![],
        after: vec![("tenant", name.to_string())],
    })
}

/// The rows of a tenant after a swap with `other`.
fn draft_of<'s, 'v>(
    own: &'s RowReader<'v>,
    other: &RowReader<'_>,
    stamp: &WriteStamp,
) -> Result<Draft<'s, 'v>, Rejection> {
    let mut draft = Draft::over(own);
    draft.at_ms = stamp.at_ms;
    draft.add_setting(item(other.view()));

    for kind in MOVED {
        let mut old: BTreeMap<_, _> = own.peek(&kind.prefix(), true)?.into_iter().collect();
        for (key, new) in other.peek(&kind.prefix(), true)? {
            if old.remove(&key).is_none_or(|old| old.row.state != new.row.state) {
                draft.spend(new.row.state.len())?;
                draft.set(&key, Some(new.row.clone()));
            }
        }
        for key in old.keys() {
            draft.set(key, None);
        }
    }

    exchange_stops::add(&mut draft, other, stamp)?;
    switches::end_exceptions(&mut draft, &[], stamp)?;
    for key in usage::lacking(other, own)?.into_iter().map(Key::Secret) {
        let state = other.get(&key)?.map(|held| held.row.state.clone());
        draft::set(&mut draft, &key, state, stamp)?;
    }
    Ok(draft)
}

/// The rows that a swap would change in the tenant `own`, and their effect unless it is too large.
/// Nothing is validated: each row was accepted in the other tenant.
pub(crate) fn dry_run(
    own: &RowReader<'_>,
    other: &RowReader<'_>,
    stamp: &WriteStamp,
) -> Result<(Vec<ChangedRow>, Option<Impact>), Rejection> {
    let draft = draft_of(own, other, stamp)?;
    let request = Request {
        values_max: AFFECTED_VALUES_MAX,
        has_notes: true,
        lists_effects: true,
        rules: Some(own.view()),
        ..Request::default()
    };
    Ok((record::changed_rows(&draft)?, impact::of_applied(&draft, &request, None).ok()))
}

fn state_bytes(item: &ChangedRow) -> usize {
    item.before.iter().chain(&item.after).map(Bytes::len).sum()
}

/// Replaces the states of layers by stubs. Returns the writes for those that are not staged yet.
fn stage(
    reader: &RowReader<'_>,
    items: &mut [ChangedRow],
    stamp: &WriteStamp,
) -> Result<Vec<StageStates>, Rejection> {
    let (mut writes, mut bytes): (Vec<StageStates>, usize) = (vec![], 0);
    for item in items {
        let whole = item.clone();
        if layer_states::stage(reader, item, stamp)?.is_empty() {
            continue;
        }

        let cost = whole.key.len() + state_bytes(&whole) + layer_states::ROW_COST_BYTES;
        bytes += cost;
        match writes.last_mut() {
            Some(last) if bytes <= STATES_BYTES_MAX => last.items.push(whole),
            _ => {
                writes.push(StageStates { items: vec![whole], stamp: stamp.clone() });
                bytes = cost;
            }
        }
    }
    Ok(writes)
}

/// Stores states of layers for the record of a swap. If the swap fails, its next attempt uses them,
/// or they are removed together with a later record of their layer.
#[derive(Debug)]
pub struct StageStates {
    items: Vec<ChangedRow>,
    stamp: WriteStamp,
}

impl LeaderWrite for StageStates {
    fn describe(&self) -> Description {
        Description::new("prepare the record of a swap")
    }

    /// It is part of the request of an operator.
    fn is_automation(&self, _: &dyn View) -> bool {
        false
    }

    /// One layer can be as large as in any change.
    fn growth(&self) -> usize {
        4
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let (reader, mut ops) = (RowReader::of(call.view), vec![]);
        for item in &self.items {
            ops.extend(layer_states::stage(&reader, &mut item.clone(), &self.stamp)?);
        }
        Ok(Txn::guarded(reader.preconditions()?, ops))
    }
}
