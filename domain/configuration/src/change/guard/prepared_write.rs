//! A direct write that waits for approvals: its transaction, as an edit of a waiting change.
//!
//! So every direct write can be proposed, approved, declined and shown like a change, without an edit of its own. It cannot be planned
//! again, because only its feature could. If one of its rows has changed meanwhile, it is a conflict, and the author repeats the request.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use meridian_core::encoding;
use meridian_core::key::{RangeEnd, Space};
use meridian_core::rejection::Rejection;
use meridian_core::revision::Revision;
use meridian_core::txn::{Compare, Op, Operand, Relation, Txn};
use meridian_core::view::View;

use crate::change::draft::set;
use crate::key::{Key, SecretRowKind};
use crate::reader::Draft;
use crate::rejection::ConfigRejection;
use crate::row::{ChangedRow, Row, RowState as _, WriteStamp};
use crate::value::Value;

/// The transaction of a direct write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PreparedWrite {
    /// The rows with their new values. `None` deletes one.
    writes: Vec<(RowAddress, Option<Bytes>)>,
    /// The rows that must not change until then, with their revisions; zero for missing ones.
    bases: Vec<(RowAddress, Revision)>,
    setting: Option<ChangedRow>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct RowAddress {
    space: u8,
    key: Bytes,
}

encoding! {
    struct PreparedWrite { writes, bases, setting }
    struct RowAddress { space, key }
}

impl RowAddress {
    fn is_configuration(&self) -> bool {
        Space(self.space) == Space::CONFIG
    }

    fn revision(&self, view: &dyn View) -> Result<Revision, Rejection> {
        Ok(Space(self.space).row(view, self.key.clone())?.map_or(0, |row| row.mod_revision))
    }
}

impl PreparedWrite {
    /// `view` is the state on which the write was planned: `stored` with the change's earlier writes.
    pub(super) fn of(
        view: &dyn View,
        stored: &dyn View,
        txn: &Txn,
        setting: Option<ChangedRow>,
    ) -> Result<Self, Rejection> {
        let address = |space: Space, key: &Bytes| RowAddress { space: space.0, key: key.clone() };
        let mut writes = vec![];
        for op in &txn.success {
            match op {
                Op::Put(put) => writes.push((address(put.space, &put.key), put.value.clone())),
                Op::Delete(delete) => {
                    let rows = delete.space.rows(view, delete.range.clone())?;
                    writes.extend(rows.iter().map(|row| (address(delete.space, &row.key), None)));
                }
                Op::Range(_) | Op::Txn(_) => {}
            }
        }
        let mut bases = vec![];
        for (row, _) in &writes {
            bases.push((row.clone(), row.revision(stored)?));
        }
        // Rows of configuration that were only read are checked again by the plan of the change.
        for compare in txn.compares.iter().filter(|compare| compare.space != Space::CONFIG) {
            let (Relation::Equal, Operand::Mod(revision), RangeEnd::Single) =
                (compare.relation, &compare.operand, &compare.range.end)
            else {
                return Err(ConfigRejection::NotProposable.into());
            };
            let row = address(compare.space, &compare.range.start);
            let holds = row.revision(view)? == *revision;
            let base = if holds { row.revision(stored)? } else { *revision };
            bases.push((row, base));
        }
        Ok(Self { writes, bases, setting })
    }

    /// The rows of configuration and the setting that it changes.
    pub fn keys(&self) -> impl Iterator<Item = Key> {
        let rows = self.writes.iter().filter(|(row, _)| row.is_configuration());
        let keys = rows.map(|(row, _)| &row.key).chain(self.setting.iter().map(|row| &row.key));
        keys.filter_map(|key| Key::decode(key))
    }

    /// Whether it writes an object of Vault's API.
    pub(in crate::change) fn has_object(&self) -> bool {
        let objects = SecretRowKind::Object.prefix();
        let mut rows = self.writes.iter().map(|(row, _)| row);
        rows.any(|row| Space(row.space) == Space::SECRET && row.key.starts_with(&objects))
    }

    /// Whether both write a common row.
    pub(super) fn overlaps(&self, other: &Self) -> bool {
        let own: BTreeSet<_> = self.writes.iter().map(|(row, _)| row).collect();
        other.writes.iter().any(|(row, _)| own.contains(row))
    }

    /// Whether this is the same request as an earlier one, perhaps with other values of secrets.
    pub(super) fn repeats(&self, earlier: &Self, view: &dyn View) -> bool {
        if earlier.check(view).is_err() {
            // The versions of its secrets have other numbers now, and therefore other rows.
            let own: BTreeSet<Key> = self.keys().collect();
            let keeps_setting = earlier.setting.is_none() || self.setting.is_some();
            return keeps_setting && earlier.keys().all(|key| own.contains(&key));
        }

        // Clients of Vault read what they propose, and expect a version for each write of an object.
        if self.has_object() {
            return false;
        }
        let [own, other] =
            [self, earlier].map(|it| it.writes.iter().map(|(row, value)| (row, value.is_some())));
        self.setting == earlier.setting && own.eq(other)
    }

    /// Fails if a row has changed since the proposal.
    pub(in crate::change) fn check(&self, view: &dyn View) -> Result<(), Rejection> {
        for (row, revision) in &self.bases {
            if row.revision(view)? != *revision {
                let what = self.keys().next().map(|key| key.to_string()).unwrap_or_default();
                return Err(ConfigRejection::PreparedMoved { what }.into());
            }
        }
        Ok(())
    }

    /// Adds its rows of configuration to a draft.
    pub(in crate::change) fn edit(
        &self,
        draft: &mut Draft<'_, '_>,
        now: &WriteStamp,
    ) -> Result<(), Rejection> {
        self.check(draft.stored().view())?;
        for (row, value) in self.writes.iter().filter(|(row, _)| row.is_configuration()) {
            let key = Key::decode(&row.key).ok_or(ConfigRejection::Unreadable { what: "a key" })?;
            let state = value.as_deref().map(Row::decode).transpose()?.map(|row| row.state);
            set(draft, &key, state, now)?;
        }
        if let Some(setting) = &self.setting {
            let whole = match draft.take_setting(&setting.key) {
                Some(earlier) => joined_setting(earlier, setting)?,
                None => setting.clone(),
            };
            draft.add_setting(whole);
        }
        Ok(())
    }

    /// The operations of several writes, with the last value of each row.
    pub(super) fn ops<'w>(
        all: impl IntoIterator<Item = &'w Self>,
    ) -> impl Iterator<Item = (Space, Op)> {
        let writes = all.into_iter().flat_map(|one| one.writes.iter().cloned());
        let mut last = BTreeMap::new();
        last.extend(writes);
        last.into_iter().map(|(RowAddress { space, key }, value)| {
            let space = Space(space);
            match value {
                Some(value) => (space, space.put(key, value)),
                None => (space, space.delete(key)),
            }
        })
    }

    /// The comparisons of several writes, and their operations outside the configuration.
    pub(in crate::change) fn rest(all: &[&Self]) -> (Vec<Compare>, Vec<Op>) {
        let bases: BTreeSet<_> = all.iter().flat_map(|one| &one.bases).collect();
        let compares = bases
            .into_iter()
            .map(|(row, revision)| Space(row.space).unchanged(row.key.clone(), *revision));
        let others = Self::ops(all.iter().copied()).filter(|(space, _)| *space != Space::CONFIG);
        (compares.collect(), others.map(|(_, op)| op).collect())
    }
}

/// Two writes of one setting as one item of the plan.
fn joined_setting(earlier: ChangedRow, later: &ChangedRow) -> Result<ChangedRow, Rejection> {
    let mut after = later.after.clone();

    // They can describe different properties, like the schedule of a rotation and a run.
    // Approvers must see both.
    if earlier.after != later.before
        && let (Some(first), Some(second)) = (&earlier.after, &later.after)
        && let (Value::Object(mut all), Value::Object(more)) =
            (Value::decode(first)?, Value::decode(second)?)
    {
        for (name, value) in more.iter() {
            all.set(name, value.clone());
        }
        after = Some(Value::Object(all).encode());
    }
    Ok(ChangedRow { after, ..earlier })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;
    use crate::change::set::{ChangeSet, Edit};
    use crate::name::{ChangeId, Environment};
    use crate::row::RefusalState;

    /// Never change these bytes: stored changes that wait for approval could no longer be read.
    #[test]
    fn frozen_bytes_of_the_edits_of_the_guard() {
        let address = |space, key: &'static str| RowAddress { space, key: key.into() };
        let write = PreparedWrite {
            writes: vec![(address(5, "k"), Some("v".into()))],
            bases: vec![(address(3, "x"), 7)],
            setting: None,
        };
        let state = RefusalState {
            accepted_program: "".into(),
            exceptions: [meridian_access::reach::Exception::SecretReplacement].into(),
        };
        let edits = vec![
            Edit::RefuseExceptions { environment: Environment::new("e").unwrap(), state },
            Edit::AllowExchange { tenant: "t".into(), effect: None },
            Edit::Prepared(write),
        ];
        let set = ChangeSet::new(ChangeId::new("c").unwrap(), edits);
        let frozen = b"\x01c\x03\x13\x01e\x02\x01\x02\x14\x01t\x15\x01\x05\x01k\x01\x01v\x01\x03\x01x\x07\0\0\0\0\0";
        assert_eq!(set.encode(), &frozen[..]);
        assert_eq!(ChangeSet::decode(frozen), Ok(set));
    }
}
