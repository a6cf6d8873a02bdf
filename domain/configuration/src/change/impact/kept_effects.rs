//! The effects of large changes, kept until one of their inputs changes.
//!
//! A change that waits is compared for its proposal, its hash, each list and plan, each approval, its application and the answer to
//! that. All of them share the first result. Permissions, approvals and readers are no part of it, and are always decided anew.
//!
//! The result has effective values of many applications, so it is not stored: each member computes it when it first needs it.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use meridian_core::kv::Range;
use meridian_core::rejection::Rejection;
use meridian_core::revision::Revision;
use meridian_core::txn::Compare;

use crate::change::history::record::changed_rows;
use crate::change::impact::document_effects::{DocumentEffects, EFFECT_BYTES};
use crate::derived::{Derived, written_after};
use crate::key::RowKind;
use crate::name::Document;
use crate::ramp_delay::past_steps::PastSteps;
use crate::ramp_delay::step::Step;
use crate::reader::{Draft, RowReader, Rows as _};
use crate::row::ChangedRow;
use crate::shared::VALUE_BYTES;

/// The effect on fewer documents is computed again.
pub(crate) const DOCUMENTS_MIN: usize = 16;

/// The results of a tenant take at most this multiple of the size of its rows, within these bounds in bytes.
const SIZE_FACTOR: usize = 8;
const BYTES_MIN: usize = 1 << 20;
const BYTES_MAX: usize = 128 << 20;

const RESULTS_MAX: usize = 8;

/// The kinds of rows from which documents are resolved.
const INPUTS: [RowKind; 11] = [
    RowKind::Application,
    RowKind::Binding,
    RowKind::Content,
    RowKind::Environment,
    RowKind::Freeze,
    RowKind::PastSteps,
    RowKind::Reference,
    RowKind::Schema,
    RowKind::SchemaVersion,
    RowKind::Secret,
    RowKind::Switch,
];

/// All that a result depends on, besides other rows.
#[derive(PartialEq)]
struct Edited {
    rows: Vec<ChangedRow>,
    /// These depend on the time of the change.
    past_steps: Vec<Vec<Step>>,
    restored: BTreeSet<Document>,
    level: u32,
}

impl Edited {
    fn by(draft: &Draft<'_, '_>) -> Result<Self, Rejection> {
        let lists = draft.changed().filter(|(key, _)| RowKind::of(key) == Some(RowKind::PastSteps));
        let past_steps = lists
            .filter_map(|(_, held)| held)
            .map(|held| Ok(held.state::<PastSteps>()?.steps.into_keys().collect()));
        Ok(Self {
            rows: changed_rows(draft)?,
            past_steps: past_steps.collect::<Result<_, Rejection>>()?,
            restored: draft.restored().clone(),
            level: draft.level(),
        })
    }
}

struct Kept {
    edited: Edited,
    revision: Revision,
    /// What was read, ordered by key.
    reads: Arc<[Compare]>,
    /// The number of rows of each kind of input.
    counts: Vec<i64>,
    bytes: usize,
    result: DocumentEffects,
}

/// Latest first.
type AllKept = Derived<VecDeque<Arc<Kept>>>;

impl Kept {
    /// Costs the rows that were written since, however many were read.
    fn is_valid_for(&self, reader: &RowReader<'_>) -> Result<bool, Rejection> {
        if reader.revision() < self.revision {
            return Ok(false);
        }
        for (kind, count) in INPUTS.into_iter().zip(&self.counts) {
            let later = Range {
                keys_only: true,
                revision: reader.revision(),
                ..written_after(kind, self.revision)
            };
            let later = reader.view().range(&later)?;
            // Only the number shows that a row was removed.
            let created =
                later.kvs.iter().filter(|row| row.create_revision > self.revision).count();
            if later.count != count + created as i64
                || later.kvs.iter().any(|row| self.has_read(&row.key))
            {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn has_read(&self, key: &Bytes) -> bool {
        (1..=key.len()).filter_map(|length| key.get(..length)).any(|start| {
            let first = self.reads.partition_point(|read| *read.range.start < *start);
            let mut same =
                self.reads.iter().skip(first).take_while(|read| read.range.start == start);
            same.any(|read| read.range.contains(key))
        })
    }
}

/// The result for the same edits of the same rows. The draft then depends on all that was read for it.
pub(crate) fn find(draft: &Draft<'_, '_>) -> Result<Option<DocumentEffects>, Rejection> {
    let all = AllKept::of(draft.stored().view()).lock().clone();
    if all.is_empty() {
        return Ok(None);
    }
    let edited = Edited::by(draft)?;
    let Some(kept) = all.iter().find(|kept| kept.edited == edited) else { return Ok(None) };
    if !kept.is_valid_for(draft.stored())? {
        return Ok(None);
    }

    draft.spend(kept.result.checked * EFFECT_BYTES)?;
    draft.stored().adopt(&kept.reads);
    Ok(Some(kept.result.clone()))
}

/// Keeps a complete result with its notes. It has no violations, whose texts depend on the caller.
pub(crate) fn keep(draft: &Draft<'_, '_>, result: &DocumentEffects) -> Result<(), Rejection> {
    let (reader, view, edited) = (draft.stored(), draft.stored().view(), Edited::by(draft)?);
    let bytes_max =
        (view.usage().bytes as usize).saturating_mul(SIZE_FACTOR).clamp(BYTES_MIN, BYTES_MAX);
    let states = edited.rows.iter().flat_map(|row| row.before.iter().chain(&row.after));
    let bytes = states.map(Bytes::len).sum::<usize>()
        + result.checked * EFFECT_BYTES
        + result.values.iter().sum::<usize>() * VALUE_BYTES;
    if bytes > bytes_max {
        return Ok(());
    }

    let mut reads = reader.comparisons();
    reads.retain(|read| RowKind::of(&read.range.start).is_some_and(|kind| INPUTS.contains(&kind)));
    reads.sort_by(|a, b| a.range.start.cmp(&b.range.start));
    let counts = INPUTS
        .iter()
        .map(|kind| Ok(view.range(&Range { count_only: true, ..written_after(*kind, 0) })?.count));
    let counts = counts.collect::<Result<_, Rejection>>()?;
    let new = Kept {
        edited,
        revision: view.revision(),
        reads: reads.into(),
        counts,
        bytes,
        result: result.clone(),
    };

    // Nobody asks again for a change whose rows were written since, usually by itself.
    let shared = AllKept::of(view);
    let (mut all, mut total) = (shared.lock().clone(), bytes);
    all.retain(|old| {
        old.edited != new.edited && old.is_valid_for(reader).is_ok_and(|it| it) && {
            total += old.bytes;
            total <= bytes_max
        }
    });
    all.push_front(Arc::new(new));
    all.truncate(RESULTS_MAX);
    *shared.lock() = all;
    Ok(())
}
