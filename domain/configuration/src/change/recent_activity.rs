//! What has happened to changes and secrets since a revision, for messages to people.
//!
//! | row | says |
//! |---|---|
//! | a record of the history | a change was applied, perhaps as an exception |
//! | a version of a waiting change | it was proposed, approved or declined |
//! | a secret without a record at its revision | a direct write has replaced it |
//!
//! Writes store nothing for this, so they do not become slower, and a kill switch does not depend on it. Earlier versions of rows are
//! read from the history of keys. If that was compacted within the second, only the last step of a waiting change is news.

use std::collections::BTreeMap;
use std::sync::Arc;

use meridian_access::principal::Principal;
use meridian_access::reach::Exception;
use meridian_access::request::Call;
use meridian_core::key::{KeyRange, Space};
use meridian_core::kv::{Range, RevisionBounds};
use meridian_core::rejection::Rejection;
use meridian_core::revision::Revision;
use meridian_core::view::View;
use meridian_secret_value::{Label, Versions};

use crate::change::guard::exception_uses;
use crate::change::history::{self, ChangedRow, HistoryEntry, Record};
use crate::change::impact::Impact;
use crate::change::review::Verdict;
use crate::change::{WaitingChange, guard, past_impact, plan, summary};
use crate::key::{Key, RowKind};
use crate::name::{ChangeId, Environment};
use crate::reader::{DecodedRow, RowReader, Rows as _};
use crate::row::{EnvironmentState, RowState as _};

/// The maximum number of versions of one row that are news at once.
const VERSIONS_MAX: usize = 64;

/// One event.
#[derive(Clone, Debug)]
pub struct News {
    pub revision: Revision,
    /// In milliseconds since 1970-01-01T00:00:00Z.
    pub at_ms: u64,
    pub change: ChangeId,
    /// The actor who has caused it.
    pub by: Box<str>,
    pub subject: Subject,
}

/// What an event is about.
#[derive(Clone, Debug)]
pub enum Subject {
    Proposed(WaitingChange),
    Approved(WaitingChange),
    /// With what has to be different.
    Declined(WaitingChange, Box<str>),
    Applied(HistoryEntry),
    /// A direct write of a secret, as the record that it would have.
    Secret(HistoryEntry),
}

/// The events after a revision, oldest first, and the revision up to which they are complete. `limit` applies to each kind of row.
pub fn after(
    view: &dyn View,
    revision: Revision,
    limit: usize,
) -> Result<(Vec<News>, Revision), Rejection> {
    let reader = RowReader::of(view);
    let records = history::after(&reader, revision, limit)?;
    let last = records.last().filter(|_| records.len() == limit);
    let mut until = last.map_or(view.revision(), |last| last.revision);
    let mut found = vec![];
    for (key, at) in written_after(view, RowKind::Waiting, revision)? {
        found.extend(versions(view, &key, revision, at).iter().filter_map(|row| of_waiting(row)));
    }
    let mut secrets = written_after(view, RowKind::Secret, revision)?;
    secrets.sort_by_key(|(_, at)| *at);
    until = secrets.get(limit).map_or(until, |(_, at)| until.min(*at));
    secrets.retain(|(_, at)| *at <= until);
    for (key, at) in secrets {
        for held in versions(view, &key, revision, at) {
            if records.iter().all(|past| past.revision != held.revision) {
                add_secret(view, &key, &held, &mut found)?;
            }
        }
    }
    for mut past in records {
        // The row of the waiting change has ended with this record.
        let waited =
            versions(view, &Key::Waiting(past.change.clone()), revision, past.revision - 1);
        found.extend(waited.iter().filter_map(|row| of_waiting(row)));
        past.exception = exception_uses::find(&reader, &past.change, past.at_ms)?;
        found.push(News::of_record(past, Subject::Applied));
    }
    found.retain(|news| news.revision <= until);
    found.sort_by_key(|news| news.revision);
    Ok((found, until))
}

/// The rows of a kind that were written after a revision, each with its own.
pub fn written_after(
    view: &dyn View,
    kind: RowKind,
    revision: Revision,
) -> Result<Vec<(Key, Revision)>, Rejection> {
    let bounds = RevisionBounds { mod_min: revision + 1, ..RevisionBounds::default() };
    let all = Range::of(Space::CONFIG, KeyRange::prefix(kind.prefix()));
    let rows = view.range(&Range { keys_only: true, bounds, ..all })?.kvs;
    Ok(rows.iter().filter_map(|row| Some((Key::decode(&row.key)?, row.mod_revision))).collect())
}

/// The row at a revision; `None` also if that is compacted.
fn row_at(view: &dyn View, key: &Key, at: Revision) -> Option<Arc<DecodedRow>> {
    RowReader::at(view, at.max(1)).get(key).ok().flatten()
}

/// The versions of a row after the first revision and up to the second one, latest first.
fn versions(view: &dyn View, key: &Key, after: Revision, last: Revision) -> Vec<Arc<DecodedRow>> {
    let previous = |held: &Arc<DecodedRow>| row_at(view, key, held.revision - 1);
    let all = std::iter::successors(row_at(view, key, last.max(view.compacted())), previous);
    all.take_while(|held| held.revision > after).take(VERSIONS_MAX).collect()
}

/// The step that has written this version of a waiting change. A proposal has one stamp, an approval adds one, and a remark none.
fn of_waiting(held: &DecodedRow) -> Option<News> {
    let (waiting, stamp) = (held.state::<WaitingChange>().ok()?, held.row.stamps.first()?);
    let (revision, change) = (held.revision, waiting.set.id.clone());
    if stamp.revision != 0 {
        let last = waiting.remarks.last().filter(|last| last.verdict == Verdict::Declined)?.clone();
        let subject = Subject::Declined(waiting, last.text);
        return Some(News { revision, at_ms: last.at_ms, change, by: last.author, subject });
    }
    let is_first = held.row.stamps.len() == 1;
    let subject = if is_first { Subject::Proposed(waiting) } else { Subject::Approved(waiting) };
    Some(News { revision, at_ms: stamp.at_ms, change, by: stamp.author.clone(), subject })
}

/// Adds a version of the row of a secret if another value has become current. The secrets of one write are one event.
fn add_secret(
    view: &dyn View,
    key: &Key,
    held: &DecodedRow,
    found: &mut Vec<News>,
) -> Result<(), Rejection> {
    let before = row_at(view, key, held.revision - 1);
    let current = |row: &DecodedRow| row.state::<Versions>().map(|it| it.labelled(Label::Current));
    let is_same = before.as_deref().map(current).transpose()?.flatten() == current(held)?;
    let Some(stamp) = held.row.stamps.first().filter(|_| !is_same) else { return Ok(()) };
    let item = ChangedRow {
        key: key.encode(),
        before: before.map(|before| before.row.state.clone()),
        after: Some(held.row.state.clone()),
    };
    let same_write = found.iter_mut().rev().find(|news| news.revision == held.revision);
    if let Some(News { subject: Subject::Secret(past), .. }) = same_write {
        past.record.items.push(item);
        return Ok(());
    }
    let past = HistoryEntry {
        change: stamp.change.clone(),
        at_ms: stamp.at_ms,
        revision: held.revision,
        record: Record::of(&stamp.author, &guard::Passage::default(), vec![item]),
        exception: None,
    };
    found.push(News::of_record(past, Subject::Secret));
    Ok(())
}

impl News {
    fn of_record(past: HistoryEntry, subject: fn(HistoryEntry) -> Subject) -> Self {
        let (revision, at_ms, change) = (past.revision, past.at_ms, past.change.clone());
        Self { revision, at_ms, change, by: past.record.author.clone(), subject: subject(past) }
    }

    /// The exception that the change has used.
    pub fn exception(&self) -> Option<Exception> {
        let Subject::Applied(past) = &self.subject else { return None };
        past.exception.as_ref().map(|used| used.exception)
    }

    /// What the change does. The effect is empty if it cannot be computed, because a message without it is better than none.
    pub fn effect(&self, view: &dyn View, now_ms: u64) -> NewsEffect {
        let of_record = |past: &HistoryEntry| {
            NewsEffect::of(&past.record.items, past_impact::impact(view, past).unwrap_or_default())
        };
        let waiting = match &self.subject {
            Subject::Applied(past) | Subject::Secret(past) => return of_record(past),
            Subject::Proposed(waiting)
            | Subject::Approved(waiting)
            | Subject::Declined(waiting, _) => waiting,
        };
        let past = history::find(&RowReader::of(view), &self.change);
        if let Some(past) = past.ok().filter(|past| past.revision > self.revision) {
            return of_record(&past);
        }
        let dry = plan::dry_run(Call::new(view, &Principal::System, now_ms), &waiting.set);
        let planned = dry.map(|dry| NewsEffect {
            uncounted: dry.tally.problems,
            ..NewsEffect::of(&dry.items, dry.impact)
        });
        let rows = waiting.bases.iter().filter_map(|(key, _)| Key::decode(key)).collect();
        NewsEffect { rows, ..planned.unwrap_or_default() }
    }
}

/// The edited rows of an event, and their effect.
#[derive(Debug, Default)]
pub struct NewsEffect {
    pub rows: Vec<Key>,
    pub impact: Impact,
    /// Whether a row refers to a document before or after it. The present rows do not show that.
    pub has_references: bool,
    /// Which approvals of a change that still waits do not count, as sentences.
    pub uncounted: Vec<String>,
    /// The approvals of environments before and after it, where they differ.
    pub approvals: BTreeMap<Environment, (u32, u32)>,
}

impl NewsEffect {
    fn of(items: &[ChangedRow], impact: Impact) -> Self {
        let mut states = items.iter().flat_map(|item| item.before.iter().chain(&item.after));
        Self {
            rows: items.iter().filter_map(|item| Key::decode(&item.key)).collect(),
            impact,
            has_references: states.any(|state| summary::has_reference(state)),
            uncounted: vec![],
            approvals: items.iter().filter_map(changed_approvals).collect(),
        }
    }
}

fn changed_approvals(item: &ChangedRow) -> Option<(Environment, (u32, u32))> {
    let Key::Environment(name) = Key::decode(&item.key)? else { return None };
    let [before, after] = [&item.before, &item.after].map(|state| {
        let state = state.as_ref().and_then(|state| EnvironmentState::decode(state).ok());
        state.map_or(0, |state| state.approvals)
    });
    (before != after).then_some((name, (before, after)))
}
