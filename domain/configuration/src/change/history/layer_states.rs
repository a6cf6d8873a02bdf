//! The earlier states of large layers, each stored as its difference from the one before.
//!
//! ```text
//!   records     c1: none -> 0.0     c2: 0.0 -> 0.1     c3: 0.1 -> 0.2   ..   c9: 0.7 -> 1.0
//!   rows        0.0 whole           0.1 difference     0.2 difference        1.0 whole
//! ```
//!
//! A record has a [`Stub`] in place of each large state. A new series begins when reading the differences of the last one costs as
//! much as the layer. A series depends neither on the present layer nor on records, so swapping tenants and removing records leave
//! it readable.

use std::collections::BTreeMap;
use std::io::Read as _;

use bytes::Bytes;
use flate2::Compression;
use flate2::read::{DeflateDecoder, DeflateEncoder};
use meridian_core::codec::StoredRow as _;
use meridian_core::delta::Delta;
use meridian_core::key::{KeyRange, RangeEnd, Space};
use meridian_core::kv::{KeyValue, Order, Range};
use meridian_core::rejection::Rejection;
use meridian_core::txn::{Op, Txn};
use meridian_core::view::View;
use meridian_core::{encoding, level, limits};

use crate::change::history::Record;
use crate::key::{self, Key, RowKind, StateNumber};
use crate::layer::Layer;
use crate::links;
use crate::reader::{Draft, RowReader, Rows as _};
use crate::rejection::ConfigRejection;
use crate::row::{ChangedRow, Row, RowState, WriteStamp};

/// Smaller states stay in their records, in bytes: rows of their own would save little.
const INLINE_BYTES_MAX: usize = 1_024;

/// The same for a record whose states are [staged](stage): it can have 10,000 layers.
const STAGED_INLINE_BYTES_MAX: usize = 64;

/// What reading a row costs, as bytes of a layer. It is also the share of each edit in the whole state that begins a series.
pub(crate) const ROW_COST_BYTES: usize = 1_024;

/// Larger differences are compressed, so that they fit into one request together with their layer. In bytes.
const PLAIN_BYTES_MAX: usize = 768 << 10;

/// The maximum size of the whole states that one change writes in order to remove their predecessors, in bytes.
const REWRITTEN_BYTES_MAX: usize = 1 << 20;

/// The maximum length of a series that kill switches continue.
const SERIES_ROWS_MAX: usize = 8_192;

/// No state is larger, also not with references in place of redacted secrets.
const STATE_BYTES_MAX: usize = 4 * limits::FLAG_LAYER_BYTES_MAX;

const UNREADABLE: ConfigRejection = ConfigRejection::Unreadable { what: Step::KIND };

/// Stands for a state in a record. It begins with a zero, which no content does, so it cannot be mistaken for one.
#[derive(Clone, Copy)]
pub(crate) struct Stub {
    at: StateNumber,
    checksum: u32,
    /// Whether the edit of this state [can have removed links](links::may_be_lost).
    pub(crate) may_lose_links: bool,
}

/// The state of a row of a series.
struct Step {
    /// That of the resulting state.
    checksum: u32,
    is_compressed: bool,
    /// An encoded [`Delta`]. That of the first row is the difference from nothing.
    delta: Bytes,
}

encoding! {
    struct StateNumber { series, number }
    struct Stub { at, checksum, may_lose_links }
    struct Step { checksum, is_compressed, delta }
}

impl meridian_core::codec::StoredRow for Stub {
    const VERSION: u8 = 0;
}

impl RowState for Step {
    const KIND: &'static str = "an earlier state of a layer";
}

impl RowState for Delta {
    const KIND: &'static str = Step::KIND;
}

impl Stub {
    /// The stub in a state of the row with this key, with its layer.
    pub(crate) fn find(key: &[u8], state: Option<&Bytes>) -> Option<(Layer, Self)> {
        let stub = Self::decode(state.filter(|_| RowKind::of(key) == Some(RowKind::Content))?)?;
        let Key::Content(layer) = Key::decode(key)? else { return None };
        Some((layer, stub))
    }
}

impl Step {
    fn between(old: &[u8], new: &[u8]) -> Self {
        let (plain, mut compressed) = (Delta::between(old, new).encode(), vec![]);
        let is_compressed = plain.len() > PLAIN_BYTES_MAX
            && DeflateEncoder::new(&*plain, Compression::fast())
                .read_to_end(&mut compressed)
                .is_ok();
        let delta = if is_compressed { compressed.into() } else { plain };
        Self { checksum: crc32fast::hash(new), is_compressed, delta }
    }

    fn delta(&self) -> Result<Delta, ConfigRejection> {
        if !self.is_compressed {
            return Delta::decode(&self.delta);
        }
        let (mut decoder, mut plain) =
            (DeflateDecoder::new(&*self.delta).take(STATE_BYTES_MAX as u64), vec![]);
        decoder.read_to_end(&mut plain).map_err(|_| UNREADABLE)?;
        Delta::decode(&plain)
    }

    fn verified(&self, state: Option<Bytes>) -> Result<Bytes, ConfigRejection> {
        state.filter(|state| crc32fast::hash(state) == self.checksum).ok_or(UNREADABLE)
    }

    fn put(&self, key: Bytes, stamps: Vec<WriteStamp>) -> Op {
        Space::CONFIG.put(key, Row::new(self.encode(), stamps).encode())
    }
}

fn row_key(layer: &Layer, at: StateNumber) -> Bytes {
    Key::LayerState(layer.clone(), at).encode()
}

fn next_number(at: StateNumber) -> StateNumber {
    StateNumber { number: at.number.saturating_add(1), ..at }
}

fn next_series(at: StateNumber) -> StateNumber {
    StateNumber { series: at.series.saturating_add(1), number: 0 }
}

/// The rows of a series, up to and including a state.
fn rows_until(
    view: &dyn View,
    layer: &Layer,
    last: StateNumber,
) -> Result<Vec<KeyValue>, Rejection> {
    let start = row_key(layer, StateNumber { number: 0, ..last });
    Space::CONFIG
        .rows(view, KeyRange { start, end: RangeEnd::Before(row_key(layer, next_number(last))) })
}

/// The state of the last of these rows.
fn assemble(rows: &[KeyValue]) -> Result<Bytes, ConfigRejection> {
    let steps: Vec<Step> = rows
        .iter()
        .map(|row| Step::decode(&Row::decode(&row.value)?.state))
        .collect::<Result<_, _>>()?;
    let deltas: Vec<Delta> = steps.iter().map(Step::delta).collect::<Result<_, _>>()?;
    steps
        .last()
        .ok_or(UNREADABLE)?
        .verified(Delta::join(&deltas).and_then(|all| all.apply(&[], STATE_BYTES_MAX)))
}

/// A state of a record as the row had it.
pub fn load(
    view: &dyn View,
    key: &[u8],
    state: Option<&Bytes>,
) -> Result<Option<Bytes>, Rejection> {
    let Some((layer, stub)) = Stub::find(key, state) else { return Ok(state.cloned()) };
    let rows = rows_until(view, &layer, stub.at)?;
    rows.last().filter(|last| last.key == row_key(&layer, stub.at)).ok_or(UNREADABLE)?;
    Ok(Some(assemble(&rows)?))
}

/// An item of a record with both of its states.
pub fn load_item(view: &dyn View, item: &ChangedRow) -> Result<ChangedRow, Rejection> {
    let [before, after] =
        [&item.before, &item.after].map(|state| load(view, &item.key, state.as_ref()));
    Ok(ChangedRow { key: item.key.clone(), before: before?, after: after? })
}

/// Whether an item of a record lacks a state until it is [loaded](load_item).
pub fn has_stub(item: &ChangedRow) -> bool {
    [&item.before, &item.after].iter().any(|state| Stub::find(&item.key, state.as_ref()).is_some())
}

/// Tells the states of a layer apart, whether or not they are loaded.
pub fn checksum(state: &[u8]) -> u32 {
    Stub::decode(state).map_or_else(|| crc32fast::hash(state), |stub| stub.checksum)
}

/// Replaces the large states of a new record by stubs. Returns the operations that store them.
pub(crate) fn store(
    draft: &Draft<'_, '_>,
    items: &mut [ChangedRow],
    stamp: &WriteStamp,
) -> Result<Vec<Op>, Rejection> {
    let mut ops = vec![];
    for item in items.iter_mut().filter(|_| draft.level() >= level::LAYER_DIFFERENCES) {
        let [before, after] = [&item.before, &item.after]
            .map(|it| it.clone().filter(|state| state.len() > INLINE_BYTES_MAX));
        let Some(Key::Content(layer)) =
            before.as_ref().or(after.as_ref()).and_then(|_| Key::decode(&item.key))
        else {
            continue;
        };
        let (mut last, mut rows) = last_series(draft.stored(), &layer)?;
        let mut put = |at, old: &[u8], new: &[u8]| {
            ops.push(Step::between(old, new).put(row_key(&layer, at), vec![stamp.clone()]));
            at
        };
        let stub = |at, state: &[u8], may_lose_links| {
            Some(Stub { at, checksum: crc32fast::hash(state), may_lose_links }.encode())
        };

        if let Some(before) = &before {
            // The series has another state after an upgrade, a swap or a redaction.
            if !assemble(&rows).is_ok_and(|known| known == before) {
                (last, rows) = (put(next_series(last), &[], before), vec![]);
            }
            item.before = stub(last, before, links::may_be_lost(before, item.after.as_deref()));
        }
        let Some(after) = after else {
            // This ends the series, so that it can be removed together with this record.
            put(next_number(last), &[], &[]);
            continue;
        };

        // A kill switch must not need the space for a whole state.
        let cost: usize = rows.iter().skip(1).map(|row| ROW_COST_BYTES + row.value.len()).sum();
        let continues = cost < after.len() || draft.is_stop && rows.len() < SERIES_ROWS_MAX;
        let at = match before.filter(|_| continues) {
            Some(before) => put(next_number(last), &before, &after),
            None => put(next_series(last), &[], &after),
        };
        item.after = stub(at, &after, false);
    }
    Ok(ops)
}

/// As [`store`], for states that are written before their record, as a series of their own. Returns
/// no operations if that is the last series already.
pub(crate) fn stage(
    reader: &RowReader<'_>,
    item: &mut ChangedRow,
    stamp: &WriteStamp,
) -> Result<Vec<Op>, Rejection> {
    let Some(Key::Content(layer)) = Key::decode(&item.key) else { return Ok(vec![]) };
    let [before, after] = [&item.before, &item.after]
        .map(|it| it.clone().filter(|state| state.len() > STAGED_INLINE_BYTES_MAX));
    let steps = match (&before, &after) {
        _ if reader.level() < level::LAYER_DIFFERENCES => return Ok(vec![]),
        (None, None) => return Ok(vec![]),
        (None, Some(after)) => vec![Step::between(&[], after)],
        (Some(before), None) => vec![Step::between(&[], before), Step::between(&[], &[])],
        (Some(before), Some(after)) => {
            vec![Step::between(&[], before), Step::between(before, after)]
        }
    };

    let (last, rows) = last_series(reader, &layer)?;
    let is_same = |(row, step): (&KeyValue, &Step)| {
        Row::decode(&row.value).is_ok_and(|row| row.state == step.encode())
    };
    let is_staged = rows.len() == steps.len()
        && last.number as usize + 1 == steps.len()
        && rows.iter().zip(&steps).all(is_same);
    let series = if is_staged { last.series } else { next_series(last).series };

    let stub = |number, state: &[u8], may_lose_links| {
        let at = StateNumber { series, number };
        Some(Stub { at, checksum: crc32fast::hash(state), may_lose_links }.encode())
    };
    if let Some(before) = &before {
        item.before = stub(0, before, links::may_be_lost(before, item.after.as_deref()));
    }
    if let Some(after) = &after {
        item.after = stub(u32::from(before.is_some()), after, false);
    }

    let missing = steps.iter().zip(0..).filter(|_| !is_staged);
    let key = |number| row_key(&layer, StateNumber { series, number });
    Ok(missing.map(|(step, number)| step.put(key(number), vec![stamp.clone()])).collect())
}

/// The latest state of a layer and the rows of its series. The change depends on them.
fn last_series(
    reader: &RowReader<'_>,
    layer: &Layer,
) -> Result<(StateNumber, Vec<KeyValue>), Rejection> {
    reader.depend_on(key::layer_states(layer));
    let all = Range::of(Space::CONFIG, KeyRange::prefix(key::layer_states(layer)));
    let last = reader
        .view()
        .range(&Range { order: Order::Descend, limit: 1, keys_only: true, ..all })?
        .kvs;
    match last.first().and_then(|row| Key::decode(&row.key)) {
        Some(Key::LayerState(_, last)) => Ok((last, rows_until(reader.view(), layer, last)?)),
        _ => Ok(Default::default()),
    }
}

/// The states that only expired records need.
#[derive(Default)]
pub(crate) struct ExpiredStates {
    /// The first state of each layer that stays.
    kept: BTreeMap<Layer, StateNumber>,
}

impl ExpiredStates {
    /// Adds the items of the next record.
    pub(crate) fn add(&mut self, items: &[ChangedRow]) {
        for item in items {
            match [&item.before, &item.after].map(|state| Stub::find(&item.key, state.as_ref())) {
                [_, Some((layer, after))] => self.kept.insert(layer, after.at),
                [Some((layer, before)), None] => self.kept.insert(layer, next_series(before.at)),
                [None, None] => None,
            };
        }
    }

    /// The operations that remove them. The first remaining state of a layer becomes a whole one. If there is no room for that, its
    /// series stays until the next record of the layer expires. `added` is the record of the same transaction.
    pub(crate) fn ops(
        self,
        reader: &RowReader<'_>,
        added: &Record,
        stamp: &WriteStamp,
    ) -> Result<Vec<Op>, Rejection> {
        let (mut ops, mut bytes) = (vec![], 0);
        for (layer, mut kept) in self.kept {
            // Below level 7, a swap removes a layer before its record, if any, ends the series.
            let content = Key::Content(layer.clone());
            if last_series(reader, &layer)?.0 == kept
                && reader.get(&content)?.is_none()
                && added.item(&content.encode()).is_none_or(|item| item.before.is_none())
            {
                kept = next_series(kept);
            }

            let mut whole = None;
            if kept.number > 0
                && bytes < REWRITTEN_BYTES_MAX
                && reader.get(&Key::LayerState(layer.clone(), kept))?.is_some()
                && let Ok(state) = assemble(&rows_until(reader.view(), &layer, kept)?)
            {
                let step = Step::between(&[], &state);
                bytes += step.delta.len();
                whole = (bytes <= REWRITTEN_BYTES_MAX)
                    .then(|| step.put(row_key(&layer, kept), vec![stamp.clone()]));
            }

            let first = if whole.is_some() { kept } else { StateNumber { number: 0, ..kept } };
            let earlier = KeyRange {
                start: key::layer_states(&layer),
                end: RangeEnd::Before(row_key(&layer, first)),
            };
            ops.push(Op::delete(Space::CONFIG, earlier));
            ops.extend(whole);
        }
        Ok(ops)
    }
}

/// The layer and the number of every series.
pub fn all_series(view: &dyn View) -> Result<Vec<(Layer, u64)>, Rejection> {
    let all = Range::of(Space::CONFIG, KeyRange::prefix(RowKind::LayerState.prefix()));
    let mut found = vec![];
    for row in view.range(&Range { keys_only: true, ..all })?.kvs {
        if let Some(Key::LayerState(layer, at)) = Key::decode(&row.key) {
            found.push((layer, at.series));
        }
    }
    found.dedup();
    Ok(found)
}

/// The transaction that replaces states of a series; `None` if `replace` returns none for any of them.
pub(crate) fn rewrite(
    view: &dyn View,
    layer: &Layer,
    series: u64,
    replace: impl Fn(&[u8]) -> Result<Option<Bytes>, Rejection>,
) -> Result<Option<Txn>, Rejection> {
    let rows = rows_until(view, layer, StateNumber { series, number: u32::MAX })?;
    let (mut old, mut new, mut ops, mut is_changed) = (Bytes::new(), Bytes::new(), vec![], false);
    for row in &rows {
        let Row { state, stamps, .. } = Row::decode(&row.value)?;
        let step = Step::decode(&state)?;
        old = step.verified(step.delta()?.apply(&old, STATE_BYTES_MAX))?;

        let replaced = if old.is_empty() { None } else { replace(&old)? };
        is_changed |= replaced.is_some();
        let next = replaced.unwrap_or_else(|| old.clone());
        ops.extend(is_changed.then(|| Step::between(&new, &next).put(row.key.clone(), stamps)));
        new = next;
    }

    // Meanwhile, the series must neither get a further difference nor lose its beginning.
    let Some(Key::LayerState(_, last)) = rows.last().and_then(|row| Key::decode(&row.key)) else {
        return Ok(None);
    };
    let mut preconditions: Vec<_> =
        rows.iter().map(|row| Space::CONFIG.unchanged(row.key.clone(), row.mod_revision)).collect();
    preconditions.push(Space::CONFIG.unchanged(row_key(layer, next_number(last)), 0));
    Ok(is_changed.then(|| Txn::guarded(preconditions, ops)))
}

/// A stub with the checksum of its [rewritten](rewrite) state, if that differs. The old one would confirm a guess of the removed value.
pub(crate) fn renewed(
    view: &dyn View,
    layer: &Layer,
    stub: Stub,
) -> Result<Option<Bytes>, Rejection> {
    let row = Space::CONFIG.row(view, row_key(layer, stub.at))?.ok_or(UNREADABLE)?;
    let Step { checksum, .. } = Step::decode(&Row::decode(&row.value)?.state)?;
    Ok((checksum != stub.checksum)
        .then(|| Stub { checksum, may_lose_links: true, ..stub }.encode()))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn the_stored_bytes_stay_the_same() {
        let at = StateNumber { series: 2, number: 3 };
        assert_eq!(
            Stub { at, checksum: 5, may_lose_links: true }.encode(),
            &b"\0\x02\x03\x05\x01"[..]
        );
        let step = Step { checksum: 5, ..Step::between(b"[10]", b"[27]") };
        assert_eq!(step.encode(), &b"\x05\0\x0b\x03\0\0\x01\x01\x0227\0\x03\x01"[..]);

        let layer = crate::paths::layer_of_path("defaults/a/d").unwrap();
        let key = b"ia\0d\0\0\0\0\0\0\0\0\0\0\x02\0\0\0\x03";
        assert_eq!(row_key(&layer, at), &key[..]);
        assert_eq!(Key::decode(key), Some(Key::LayerState(layer, at)));
    }
}
