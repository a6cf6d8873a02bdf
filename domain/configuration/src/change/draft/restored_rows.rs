//! The rows that `tenant restore` copies from a backup into a new tenant.
//!
//! They keep their bytes, so a later swap with the original only writes what really differs. Each
//! batch has a record, like any other write. The rows are decoded, but not validated against their
//! schemas: the original tenant has accepted them, and the schemas may be in another batch.
//!
//! Deliberately absent: secrets, which have a request of their own, and reference rows, which
//! follow from the layers.

use bytes::Bytes;
use meridian_access::environments;
use meridian_access::reach::Setting;
use meridian_core::key::{KeyRange, Space};
use meridian_core::kv::KeyValue;
use meridian_core::rejection::Rejection;
use meridian_core::swap::SwapRejection;
use meridian_core::txn::Txn;
use meridian_core::view::View;
use meridian_flags::hashed_keys;
use sha2::{Digest as _, Sha256};

use crate::change::description::diff::state_as_value;
use crate::change::draft::{self, swap};
use crate::change::guard::{Passage, setting_row};
use crate::change::history::{Record, layer_states, record};
use crate::key::{Key, RowKind};
use crate::reader::{DecodedRow, Draft, RowReader, Rows as _};
use crate::rejection::ConfigRejection;
use crate::row::{ReferenceState, Row, RowState as _, WriteStamp};
use crate::segment::{CHUNKS, LastUse, REMOVALS, SETS, USES};
use crate::validation::raw_keys;

/// The kinds of rows, each after those that it needs. Stops precede the flags that they stop.
const KINDS: [RowKind; 8] = [
    RowKind::SchemaVersion,
    RowKind::Schema,
    RowKind::Application,
    RowKind::Environment,
    RowKind::Switch,
    RowKind::Content,
    RowKind::Binding,
    RowKind::RawBinding,
];

/// A key of a tenant with its stored value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TenantRow {
    pub space: Space,
    pub key: Bytes,
    pub value: Bytes,
}

/// The rows to copy, in the order in which they must be written. Keys of leases are left out.
pub fn of_view(view: &dyn View) -> Result<Vec<TenantRow>, Rejection> {
    let mut found = vec![];
    let mut add = |space, rows: Vec<KeyValue>| {
        let unleased = rows.into_iter().filter(|row| row.lease == 0);
        found.extend(unleased.map(|KeyValue { key, value, .. }| TenantRow { space, key, value }));
    };
    for kind in KINDS {
        add(Space::CONFIG, Space::CONFIG.rows(view, KeyRange::prefix(kind.prefix()))?);
    }
    add(Space::ACCESS, Space::ACCESS.rows(view, KeyRange::single(raw_keys::marker()))?);

    // The leader removes what nothing refers to. So uses and sets precede their chunks.
    let mut segments = Space::SEGMENT.rows(view, KeyRange::all())?;
    segments.reverse();
    add(Space::SEGMENT, segments);
    add(Space::RAW, Space::RAW.rows(view, KeyRange::all())?);
    Ok(found)
}

/// Plans a batch of rows. The caller has checked that the tenant is being restored.
pub fn plan(
    view: &dyn View,
    rows: &[TenantRow],
    stamp: &WriteStamp,
    reason: &str,
) -> Result<Txn, Rejection> {
    let reader = RowReader::of(view);
    let (mut draft, mut ops) = (Draft::over(&reader), vec![]);
    for (TenantRow { space, key, value }, number) in rows.iter().zip(1..) {
        let is_valid = match *space {
            Space::CONFIG => add_row(&mut draft, key, value)?,
            Space::SEGMENT => is_of_segment(key, value),
            Space::ACCESS => *key == raw_keys::marker(),
            Space::RAW => !key.is_empty(),
            _ => false,
        };
        if !is_valid {
            return Err(SwapRejection::InvalidRow { number }.into());
        }
        ops.extend((*space != Space::CONFIG).then(|| space.put(key.clone(), value.clone())));
    }
    if draft.changed().next().is_none() {
        return Ok(Txn::guarded(vec![], ops));
    }

    let written = draft.changed().filter_map(|(key, held)| Some((key.clone(), held?.row.encode())));
    ops.extend(written.map(|(key, value)| Space::CONFIG.put(key, value)));
    ops.extend(environments::changed(view));

    // The item tells reports that the stamps of the rows name the changes of another tenant.
    draft.add_setting(setting_row(&Setting {
        what: "restore from a backup".into(),
        path: swap::PATH.into(),
        before: vec![],
        after: vec![("rows", draft.changed().count().to_string())],
    }));
    let (passage, mut items) = (Passage::default(), record::changed_rows(&draft)?);
    ops.extend(layer_states::store(&draft, &mut items, stamp)?);
    let record = Record { reason: reason.into(), ..Record::of(&stamp.author, &passage, items) };
    ops.extend(record::ops(&draft, &record, &passage, stamp)?);
    Ok(Txn::guarded(reader.preconditions()?, ops))
}

/// Adds a row of configuration with its reference rows. Returns whether it is valid.
fn add_row(draft: &mut Draft<'_, '_>, key: &Bytes, value: &Bytes) -> Result<bool, Rejection> {
    let is_restored = RowKind::of(key).is_some_and(|kind| KINDS.contains(&kind));
    let decoded = Key::decode(key).filter(|it| is_restored && it.encode() == key);
    let (Some(key), Ok(row)) = (decoded, Row::decode(value)) else { return Ok(false) };
    let held = DecodedRow::new(0, row);
    let Ok(Some(content)) = state_as_value(&key, &held.row.state) else { return Ok(false) };
    if draft.get(&key)?.is_some() {
        return Err(ConfigRejection::Exists { what: "row", name: key.to_string() }.into());
    }

    if let Key::Content(layer) = &key {
        if held.source().is_err() {
            return Ok(false);
        }
        let stamps: Vec<WriteStamp> = held.row.stamps.iter().take(1).cloned().collect();
        for key in draft::reference_keys(layer, held.has_placeholder().then_some(&content)) {
            draft.set(&key, Some(Row::new(ReferenceState.encode(), stamps.clone())));
        }
    }
    draft.set_decoded(&key, Some(held));
    Ok(true)
}

/// Readers verify each chunk with the checksum in its set.
fn is_of_segment(key: &[u8], value: &[u8]) -> bool {
    match key.split_first() {
        Some((&SETS, sum)) => hashed_keys::count(value).is_some() && *sum == *Sha256::digest(value),
        Some((&USES, sum)) => {
            sum.len() == Sha256::output_size() && LastUse::decode(value).is_some()
        }
        Some((&CHUNKS, sum)) => sum.len() == Sha256::output_size(),
        _ => key == REMOVALS,
    }
}

#[cfg(test)]
mod tests {
    use meridian_flags::hashed_keys::HashedKeys;

    use super::*;

    fn key(kind: u8, sum: &[u8]) -> Vec<u8> {
        [&[kind], sum].concat()
    }

    #[test]
    fn rows_of_segments_are_restored_only_if_their_key_and_value_are_both_valid() {
        let head = HashedKeys::empty([7; 16], 0).head().clone();
        let sum = Sha256::digest(&head);
        assert!(is_of_segment(&key(SETS, &sum), &head));
        assert!(!is_of_segment(&key(SETS, &[0; 32]), &head));
        assert!(!is_of_segment(&key(SETS, &Sha256::digest(b"")), b""));

        let last_use = LastUse { at_ms: 1, is_draft: false }.encode();
        assert!(is_of_segment(&key(USES, &sum), &last_use));
        assert!(!is_of_segment(&key(USES, &sum[1..]), &last_use));
        assert!(!is_of_segment(&key(USES, &sum), b""));
    }
}
