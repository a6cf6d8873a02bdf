//! The operations on a whole tenant that take several log entries, in [`Space::SUBJECT`].
//!
//! ```text
//!   incomplete        exists from the creation of a restored tenant until its last row
//!   unfinished-swap   the position of a swap, in both of its tenants
//! ```
//!
//! The second row stays after the last part, until a caller acknowledges the result. Otherwise the
//! repetition of a command whose last answer was lost would undo the whole swap. Once the data has
//! changed, the same command can also mean a new swap, and is [rejected](check_unchanged).
//!
//! A partly swapped tenant cannot be deleted. If it disappears anyway, the other one keeps its row
//! as a mark, until a new swap replaces it.

use bytes::Bytes;
use meridian_configuration::change::description::{Hint, HintKind};
use meridian_configuration::name::ChangeId;
use meridian_core::codec::StoredRow;
use meridian_core::encoding;
use meridian_core::key::{KeyRange, Space};
use meridian_core::kv::KeyValue;
use meridian_core::name::TenantName;
use meridian_core::rejection::Rejection;
use meridian_core::revision::Revision;
use meridian_core::shell::quote_bytes;
use meridian_core::swap::SwapRejection;
use meridian_core::txn::{Compare, Op};
use meridian_core::view::View;

use crate::rejection::SubjectRejection;
use crate::scheduled;

const VERSION: u8 = 1;
const INCOMPLETE: &str = "incomplete";
const SWAP: &str = "unfinished-swap";

/// Whether the restore of the tenant has not finished.
pub fn is_incomplete(view: &dyn View) -> Result<bool, Rejection> {
    Ok(Space::SUBJECT.row(view, INCOMPLETE.into())?.is_some())
}

/// The operation that sets or removes this mark.
pub fn set_incomplete(is_incomplete: bool) -> Op {
    if is_incomplete {
        Space::SUBJECT.put(INCOMPLETE.into(), Bytes::from_static(&[VERSION]))
    } else {
        Space::SUBJECT.delete(INCOMPLETE.into())
    }
}

/// The comparisons that hold while both rows and the request for a shredding stay as they are.
pub fn guards(view: &dyn View) -> Result<Vec<Compare>, Rejection> {
    let each = [INCOMPLETE, SWAP].into_iter().map(Bytes::from).map(|key| {
        let revision = Space::SUBJECT.row(view, key.clone())?.map_or(0, |row| row.mod_revision);
        Ok(Space::SUBJECT.unchanged(key, revision))
    });
    let shred = scheduled::unchanged(scheduled::read(view)?.1);
    each.chain([Ok(shred)]).collect()
}

/// What a request swaps. Only a request with the same selection continues a swap.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SwapSelection {
    pub configuration: bool,
    pub key_prefix: Option<Bytes>,
    pub key_start: Bytes,
    pub key_end: Bytes,
}

impl SwapSelection {
    /// The options of `meridian tenant swap`, each after a space.
    pub fn options(&self) -> String {
        let start = Some(&self.key_start).filter(|key| !key.is_empty());
        let options = [
            self.configuration.then(|| " --configuration".to_owned()),
            self.key_prefix.as_ref().map(|prefix| format!(" --key-prefix {}", quote_bytes(prefix))),
            start.map(|key| format!(" --from-key {}", quote_bytes(key))),
        ];
        options.into_iter().flatten().collect()
    }
}

/// How far a swap has come.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SwapPosition {
    /// The name of its record in the history.
    pub change: ChangeId,
    pub selection: SwapSelection,
    /// The first key that is not swapped yet; `None` after the last part.
    pub next_key: Option<Bytes>,
}

/// The row of one tenant. The id distinguishes the other one from a successor with its name.
struct SwapRow {
    other: Box<str>,
    other_id: u32,
    position: SwapPosition,
}

encoding! {
    struct SwapRow { other, other_id, position }
    struct SwapPosition { change, selection, next_key }
    struct SwapSelection { configuration, key_prefix, key_start, key_end }
}

impl StoredRow for SwapRow {}

fn read(view: &dyn View) -> Result<Option<SwapRow>, Rejection> {
    let Some(row) = Space::SUBJECT.row(view, SWAP.into())? else { return Ok(None) };
    Ok(Some(SwapRow::decode(&row.value).ok_or(SubjectRejection::Unreadable)?))
}

/// The stored swap of a tenant, with the name of the other one, if that still exists.
fn stored_swap(view: &dyn View) -> Result<Option<(TenantName, SwapPosition)>, Rejection> {
    let Some(row) = read(view)? else { return Ok(None) };
    let other = view.cluster().tenant_named(&TenantName::new(&row.other)?);
    Ok(other.filter(|it| it.id.0 == row.other_id).map(|it| (it.name, row.position)))
}

/// The name of the tenant with which this one is only partly swapped, also if that was deleted.
pub fn partner(view: &dyn View) -> Result<Option<Box<str>>, Rejection> {
    Ok(read(view)?.filter(|row| row.position.next_key.is_some()).map(|row| row.other))
}

/// Says that the restore of the tenant has not finished.
pub fn restore_hint(view: &dyn View) -> Result<Option<Hint>, Rejection> {
    let name = &view.tenant().name;
    let text = format!("the restore of tenant {name} is not finished, so it cannot be swapped");
    let hint = Hint { kind: HintKind::Unfinished, text, command: String::new() };
    Ok(is_incomplete(view)?.then_some(hint))
}

/// Says that the tenant is only partly swapped.
pub fn swap_hint(view: &dyn View) -> Result<Option<Hint>, Rejection> {
    let Some(other) = partner(view)? else { return Ok(None) };
    let name = &view.tenant().name;
    let next = match stored_swap(view)? {
        Some((_, SwapPosition { selection, .. })) => {
            let options = selection.options();
            format!("; an operator finishes it with `meridian tenant swap {name} {other}{options}`")
        }
        None => ", which was deleted; a swap with a restored copy repairs that".into(),
    };
    let text = format!("the data is only partly swapped with tenant {other}{next}");
    Ok(Some(Hint { kind: HintKind::Unfinished, text, command: String::new() }))
}

/// The swap of these tenants with this selection, unless it was acknowledged.
pub fn position(
    [first, second]: [&dyn View; 2],
    selection: &SwapSelection,
) -> Result<Option<SwapPosition>, Rejection> {
    let of = |own: &dyn View, other: &dyn View| {
        let found = stored_swap(own)?.filter(|(name, _)| *name == other.tenant().name);
        Ok::<_, Rejection>(found.map(|(_, it)| it).filter(|it| it.selection == *selection))
    };
    Ok(of(first, second)?.and(of(second, first)?))
}

/// Rejects the repetition of a complete swap of `ranges` if one of their rows has changed since.
pub fn check_unchanged(
    [first, second]: [&dyn View; 2],
    ranges: &[(Space, KeyRange)],
) -> Result<(), Rejection> {
    if has_changed(first, second, ranges)? || has_changed(second, first, ranges)? {
        let [tenant, other] = [first, second].map(|view| view.tenant().name.to_string());
        return Err(SubjectRejection::AlreadySwapped { tenant, other }.into());
    }
    Ok(())
}

/// Whether `own` may have changed since the last step of its swap with `other`.
fn has_changed(
    own: &dyn View,
    other: &dyn View,
    ranges: &[(Space, KeyRange)],
) -> Result<bool, Rejection> {
    let (swapped_at, before) = (last_step(own)?, last_step(other)? - 1);
    if own.compacted() > swapped_at {
        return Ok(true);
    }

    // A large step writes its keys at further revisions. Those have the values of the other tenant.
    let value = |rows: Vec<KeyValue>| rows.into_iter().find(|it| it.lease == 0).map(|it| it.value);
    for (space, range) in ranges {
        for (key, _) in own.changed_keys(*space, range, swapped_at) {
            let key = KeyRange::single(key);
            if other.compacted() > before
                || value(space.rows(own, key.clone())?) != value(space.rows_at(other, key, before)?)
            {
                return Ok(true);
            }
        }
    }
    Ok(false)
}

/// The first revision of the last step of a swap.
fn last_step(view: &dyn View) -> Result<Revision, Rejection> {
    Ok(Space::SUBJECT.row(view, SWAP.into())?.map_or(0, |row| row.mod_revision))
}

/// Rejects a new swap of a tenant whose restore or last swap is not finished.
pub fn check_finished(view: &dyn View) -> Result<(), Rejection> {
    if is_incomplete(view)? {
        return Err(SwapRejection::Incomplete { name: view.tenant().name.clone() }.into());
    }
    check_swap_finished(view)
}

/// Rejects a request for a partly swapped tenant: it has data that the other one still needs.
pub fn check_swap_finished(view: &dyn View) -> Result<(), Rejection> {
    let open = stored_swap(view)?.filter(|(_, position)| position.next_key.is_some());
    let Some((other, position)) = open else { return Ok(()) };
    let name = view.tenant().name.clone();
    Err(SwapRejection::Unfinished { name, other, options: position.selection.options() }.into())
}

pub(crate) fn remove_position() -> Op {
    Space::SUBJECT.delete(SWAP.into())
}

/// The operation that stores the position of a swap with `other`, or removes it.
pub fn set_position(other: &dyn View, position: Option<&SwapPosition>) -> Op {
    let Some(position) = position.cloned() else { return remove_position() };
    let (other, other_id) = (other.tenant().name.as_str().into(), other.tenant().id.0);
    Space::SUBJECT.put(SWAP.into(), SwapRow { other, other_id, position }.encode())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    /// Never change these bytes: interrupted swaps could no longer continue.
    #[test]
    fn frozen_bytes_of_the_position_of_a_swap() {
        let selection = SwapSelection {
            configuration: true,
            key_prefix: Some("it's ".into()),
            key_start: "k".into(),
            key_end: Bytes::new(),
        };
        assert_eq!(selection.options(), r" --configuration --key-prefix $'it\'s ' --from-key k");

        let change = ChangeId::new("c").unwrap();
        let position = SwapPosition { change, selection, next_key: Some("n".into()) };
        let frozen = b"\x01\x01b\x07\x01c\x01\x01\x05it's \x01k\0\x01\x01n";
        let row = SwapRow { other: "b".into(), other_id: 7, position };
        assert_eq!(row.encode(), &frozen[..]);
        assert_eq!(SwapRow::decode(frozen).unwrap().position, row.position);
    }
}
