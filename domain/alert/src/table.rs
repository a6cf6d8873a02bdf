//! The rows of a tenant in memory, and what has changed in them.
//!
//! ```text
//!   read from a view --> changed in memory --> [`Change`]s: one transaction, valid if the rows are still the same
//! ```

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use meridian_core::codec::StoredRow;
use meridian_core::key::{KeyRange, Space};
use meridian_core::kv::{KeyValue, Range};
use meridian_core::rejection::Rejection;
use meridian_core::revision::Revision;
use meridian_core::txn::{Compare, Op, Operand, Txn};
use meridian_core::view::View;

use crate::alert::Alert;
use crate::documents::schedule::Turns;
use crate::group::Group;
use crate::label::Id;
use crate::message::Announced;
use crate::notification::Notification;
use crate::rejection::AlertRejection;
use crate::rows::{self, Stored};
use crate::silence::Silence;

/// The maximum number of rows of a kind that are changed in one transaction. The rest follows in the next one.
pub const CHANGES_MAX: usize = 500;
/// The size after which the changed rows of a kind are enough for one transaction, in bytes. All kinds together, each with one
/// row more, are smaller than the largest request.
pub const CHANGED_BYTES_MAX: usize = 256 << 10;

/// A changed row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    pub key: Bytes,
    /// `None`: the row is deleted.
    pub value: Option<Bytes>,
    /// The row that the change replaces.
    pub replaces: RowVersion,
}

/// Identifies the content of a row; all zero if there is no row. The revision alone does not, because the leader can write a row
/// several times in one revision ([`meridian_core::level::ALERTS_KEEP_REVISION`]).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RowVersion {
    revision: Revision,
    version: i64,
}

impl RowVersion {
    pub(crate) fn of(row: Option<&KeyValue>) -> Self {
        row.map_or_else(Self::default, |row| Self {
            revision: row.mod_revision,
            version: row.version,
        })
    }

    /// The conditions that the row with this key is still the same.
    pub(crate) fn guards(self, key: &Bytes) -> [Compare; 2] {
        [Operand::Mod(self.revision), Operand::Version(self.version)]
            .map(|operand| Compare::equal(Space::ALERT, KeyRange::single(key.clone()), operand))
    }
}

/// The transaction that writes the changes, if the rows are still the same.
pub(crate) fn transaction(changes: &[Change]) -> Txn {
    let guards = changes.iter().flat_map(|change| change.replaces.guards(&change.key));
    let ops = changes.iter().map(|change| match &change.value {
        Some(value) => Op::put(Space::ALERT, change.key.clone(), value.clone()),
        None => Op::delete(Space::ALERT, KeyRange::single(change.key.clone())),
    });
    Txn::guarded(guards.collect(), ops.collect())
}

/// Rows of one kind.
#[derive(Clone, Debug)]
pub struct Table<R> {
    rows: BTreeMap<Id, Entry<R>>,
    changes: usize,
    changed_bytes: usize,
}

#[derive(Clone, Debug)]
struct Entry<R> {
    stored: RowVersion,
    /// `None`: deleted.
    row: Option<R>,
    is_changed: bool,
}

impl<R> Default for Table<R> {
    fn default() -> Self {
        Self { rows: BTreeMap::new(), changes: 0, changed_bytes: 0 }
    }
}

impl<R: Stored + PartialEq> Table<R> {
    /// Reads all rows of this kind. A row that is damaged, or has a newer format, is missing and can be replaced: it must not
    /// stop the others.
    pub fn read(view: &dyn View) -> Result<Self, Rejection> {
        let mut rows = BTreeMap::new();
        for row in Self::rows(view)? {
            let id = rows::id(&row.key).ok_or(AlertRejection::Unreadable)?;
            let entry = Entry {
                stored: RowVersion::of(Some(&row)),
                row: R::decode(&row.value),
                is_changed: false,
            };
            rows.insert(id, entry);
        }
        Ok(Self { rows, ..Self::default() })
    }

    /// The id of the row that was created at a revision, if it still exists.
    pub fn created_at(view: &dyn View, revision: Revision) -> Result<Option<Id>, Rejection> {
        let found = Self::rows(view)?.into_iter().find(|row| row.create_revision == revision);
        Ok(found.and_then(|row| rows::id(&row.key)))
    }

    fn rows(view: &dyn View) -> Result<Vec<KeyValue>, Rejection> {
        let all = KeyRange::prefix(Bytes::from_static(&[R::LETTER]));
        Ok(view.range(&Range::of(Space::ALERT, all))?.kvs)
    }

    pub fn get(&self, id: Id) -> Option<&R> {
        self.rows.get(&id)?.row.as_ref()
    }

    /// All rows, ordered by id.
    pub fn iter(&self) -> impl Iterator<Item = (Id, &R)> {
        let rows = self.rows.iter();
        rows.filter_map(|(id, entry)| Some((*id, entry.row.as_ref()?)))
    }

    pub fn len(&self) -> usize {
        self.iter().count()
    }

    pub fn is_empty(&self) -> bool {
        self.iter().next().is_none()
    }

    /// Whether further changes must wait for the next transaction.
    pub fn is_full(&self) -> bool {
        self.changes >= CHANGES_MAX || self.changed_bytes >= CHANGED_BYTES_MAX
    }

    /// Writes or deletes a row. Nothing changes if it is the same.
    pub fn set(&mut self, id: Id, row: Option<R>) {
        if self.get(id) == row.as_ref() {
            return;
        }
        let entry = self.rows.entry(id).or_insert(Entry {
            stored: RowVersion::default(),
            row: None,
            is_changed: false,
        });
        self.changes += usize::from(!entry.is_changed);
        self.changed_bytes += row.as_ref().map_or(0, |row| row.encode().len());
        entry.row = row;
        entry.is_changed = true;
    }

    #[cfg(test)]
    fn forget_changes(&mut self) {
        self.changes = 0;
        self.changed_bytes = 0;
        for entry in self.rows.values_mut() {
            entry.is_changed = false;
        }
    }

    /// Makes the changes of an earlier state again, except for rows that somebody else has changed since.
    fn repeat(&mut self, earlier: Self) {
        for (id, entry) in earlier.rows {
            let present = self.rows.get(&id).map(|present| present.stored).unwrap_or_default();
            if entry.is_changed && entry.stored == present {
                self.set(id, entry.row);
            }
        }
    }

    fn collect(&self, into: &mut Vec<Change>) {
        let changed = self.rows.iter().filter(|(_, entry)| {
            let was_never_stored = entry.row.is_none() && entry.stored == RowVersion::default();
            entry.is_changed && !was_never_stored
        });
        into.extend(changed.map(|(id, entry)| Change {
            key: rows::key(R::LETTER, *id),
            value: entry.row.as_ref().map(StoredRow::encode),
            replaces: entry.stored,
        }));
    }
}

/// All rows of a tenant.
#[derive(Clone, Debug, Default)]
pub struct Tables {
    pub alerts: Table<Alert>,
    pub groups: Table<Group>,
    pub silences: Table<Silence>,
    pub notifications: Table<Notification>,
    pub turns: Table<Turns>,
    pub announced: Table<Announced>,
}

impl Tables {
    pub fn read(view: &dyn View) -> Result<Self, Rejection> {
        Ok(Self {
            alerts: Table::read(view)?,
            groups: Table::read(view)?,
            silences: Table::read(view)?,
            notifications: Table::read(view)?,
            turns: Table::read(view)?,
            announced: Table::read(view)?,
        })
    }

    /// Whether nobody needs to be notified of anything.
    pub fn is_empty(&self) -> bool {
        let Self { alerts, groups, silences, notifications, turns: _, announced: _ } = self;
        alerts.is_empty() && groups.is_empty() && silences.is_empty() && notifications.is_empty()
    }

    /// As if the changes were stored.
    #[cfg(test)]
    pub(crate) fn forget_changes(&mut self) {
        self.alerts.forget_changes();
        self.groups.forget_changes();
        self.silences.forget_changes();
        self.notifications.forget_changes();
        self.turns.forget_changes();
        self.announced.forget_changes();
    }

    /// Whether a kind of row has as many changes as fit into a transaction, so that more may follow.
    pub fn is_full(&self) -> bool {
        let Self { alerts, groups, silences, notifications, turns, announced: _ } = self;
        let is_full = alerts.is_full() || groups.is_full() || silences.is_full();
        is_full || notifications.is_full() || turns.is_full()
    }

    /// The alerts that are still firing for a receiver. Their rows are needed until it is notified of their end.
    pub fn notified(&self) -> BTreeSet<Id> {
        let notified = self.groups.iter().flat_map(|(_, group)| &group.firing);
        notified.map(|(id, _)| *id).collect()
    }

    /// The silence that applies to an alert.
    pub fn silence_of(&self, alert: &Alert, now_ms: u64) -> Option<Id> {
        let mut silences = self.silences.iter();
        let found = silences.find(|(_, silence)| silence.covers(alert, now_ms));
        found.map(|(id, _)| id)
    }

    /// Makes the changes of an earlier state again, which could not be stored. Rows that somebody else has changed since stay as they
    /// are.
    pub fn repeat(&mut self, earlier: Self) {
        self.alerts.repeat(earlier.alerts);
        self.groups.repeat(earlier.groups);
        self.silences.repeat(earlier.silences);
        self.notifications.repeat(earlier.notifications);
        self.turns.repeat(earlier.turns);
        self.announced.repeat(earlier.announced);
    }

    /// The changed rows. Deletions are first, so that they make room for the others.
    pub fn changes(&self) -> Vec<Change> {
        let mut changes = vec![];
        self.alerts.collect(&mut changes);
        self.groups.collect(&mut changes);
        self.silences.collect(&mut changes);
        self.notifications.collect(&mut changes);
        self.turns.collect(&mut changes);
        self.announced.collect(&mut changes);
        changes.sort_by_key(|change| change.value.is_some());
        changes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn silence(by: &str) -> Silence {
        Silence {
            application: "shop".into(),
            matchers: vec![],
            starts_ms: 1,
            ends_ms: 2,
            by: by.into(),
            comment: "works".into(),
        }
    }

    fn id(number: u8) -> Id {
        Id([number; 16])
    }

    /// Rows as they are stored: the number of the id, the revision and the author.
    fn stored(rows: &[(u8, Revision, &str)]) -> Table<Silence> {
        let rows = rows.iter().map(|(number, revision, by)| {
            let stored = RowVersion { revision: *revision, version: 1 };
            let entry = Entry { stored, row: Some(silence(by)), is_changed: false };
            (id(*number), entry)
        });
        Table { rows: rows.collect(), ..Table::default() }
    }

    #[test]
    fn changes_that_could_not_be_stored_are_made_again() {
        let mut earlier = stored(&[(1, 5, "ann"), (2, 5, "ann"), (3, 5, "ann")]);
        for number in [1, 2, 4, 5] {
            earlier.set(id(number), Some(silence("bob")));
        }
        earlier.set(id(3), None);
        earlier.set(id(5), None);
        // Somebody else has changed the second row meanwhile.
        let mut present = stored(&[(1, 5, "ann"), (2, 6, "eve"), (3, 5, "ann")]);
        present.repeat(earlier);
        let author = |number| present.get(id(number)).map(|silence| &*silence.by);
        let expected = [Some("bob"), Some("eve"), None, Some("bob"), None];
        assert_eq!([1, 2, 3, 4, 5].map(author), expected);
        let mut changes = vec![];
        present.collect(&mut changes);
        assert_eq!(changes.len(), 3);
    }
}
