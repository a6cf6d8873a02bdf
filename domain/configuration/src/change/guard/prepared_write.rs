//! A direct write that waits for approvals: its transaction, as the only edit of a waiting change.
//!
//! So every direct write can be proposed, approved, declined and shown like a change, without an edit of its own. It cannot be planned
//! again, because only its feature could. If one of its rows has changed meanwhile, it is a conflict, and the author repeats the request.

use bytes::Bytes;
use meridian_core::encoding;
use meridian_core::key::{RangeEnd, Space};
use meridian_core::rejection::Rejection;
use meridian_core::revision::Revision;
use meridian_core::txn::{Compare, Op, Operand, Relation, Txn};
use meridian_core::view::View;

use crate::change::draft::set;
use crate::key::Key;
use crate::reader::Draft;
use crate::rejection::ConfigRejection;
use crate::row::{ChangedRow, Row, WriteStamp};

/// The transaction of a direct write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PreparedWrite {
    /// The rows with their new values. `None` deletes one.
    writes: Vec<(RowAddress, Option<Bytes>)>,
    /// The rows that must not change until then, with their revisions; zero for missing ones.
    bases: Vec<(RowAddress, Revision)>,
    setting: Option<ChangedRow>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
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
    pub(super) fn of(
        view: &dyn View,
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
            bases.push((row.clone(), row.revision(view)?));
        }
        // Rows of configuration that were only read are checked again by the plan of the change.
        for compare in txn.compares.iter().filter(|compare| compare.space != Space::CONFIG) {
            let (Relation::Equal, Operand::Mod(revision), RangeEnd::Single) =
                (compare.relation, &compare.operand, &compare.range.end)
            else {
                return Err(ConfigRejection::NotProposable.into());
            };
            bases.push((address(compare.space, &compare.range.start), *revision));
        }
        Ok(Self { writes, bases, setting })
    }

    /// The rows of configuration and the setting that it changes.
    pub fn keys(&self) -> impl Iterator<Item = Key> {
        let rows = self.writes.iter().filter(|(row, _)| row.is_configuration());
        let keys = rows.map(|(row, _)| &row.key).chain(self.setting.iter().map(|row| &row.key));
        keys.filter_map(|key| Key::decode(key))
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
            draft.add_setting(setting.clone());
        }
        Ok(())
    }

    /// The comparisons and the operations outside the configuration.
    pub(in crate::change) fn rest(&self) -> (Vec<Compare>, Vec<Op>) {
        let compares = self.bases.iter();
        let compares =
            compares.map(|(row, revision)| Space(row.space).unchanged(row.key.clone(), *revision));
        let others = self.writes.iter().filter(|(row, _)| !row.is_configuration());
        let ops = others.map(|(RowAddress { space, key }, value)| match value {
            Some(value) => Space(*space).put(key.clone(), value.clone()),
            None => Space(*space).delete(key.clone()),
        });
        (compares.collect(), ops.collect())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;
    use crate::change::set::{ChangeSet, Edit};
    use crate::name::{ChangeId, Environment};
    use crate::row::{RefusalState, RowState as _};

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
            Edit::AllowExchange { tenant: "t".into() },
            Edit::Prepared(write),
        ];
        let set = ChangeSet::new(ChangeId::new("c").unwrap(), edits);
        let frozen = b"\x01c\x03\x13\x01e\x02\x01\x02\x14\x01t\x15\x01\x05\x01k\x01\x01v\x01\x03\x01x\x07\0\0\0\0\0";
        assert_eq!(set.encode(), &frozen[..]);
        assert_eq!(ChangeSet::decode(frozen), Ok(set));
    }
}
