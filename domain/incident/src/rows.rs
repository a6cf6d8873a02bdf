//! The rows of this feature.
//!
//! ```text
//!   h t              the halt of the tenant                            see crate::halt
//!   h c              the halt of the cluster, with a copy in each tenant
//!   p <end>          a finished halt
//!   n                the number of the last incident                   see crate::incident
//!   i <number>       an incident
//!   e <number> <entry>    an entry of its log
//!   o <number>       its policy and its freeze                         see crate::response
//!   m                the number of the last run                        see crate::run
//!   r <number>       a run of a runbook or of a chaos experiment
//! ```
//!
//! Numbers in keys are big-endian, so that the order of the keys is that of the numbers.

use bytes::Bytes;
use meridian_core::key::{KeyRange, Space};
use meridian_core::kv::KeyValue;
use meridian_core::rejection::Rejection;
use meridian_core::revision::Revision;
use meridian_core::txn::Txn;
use meridian_core::view::View;

pub(crate) const ROWS: Space = Space::INCIDENT;

/// The present row that was created at a revision.
pub(crate) fn created_at(
    view: &dyn View,
    range: KeyRange,
    revision: Revision,
) -> Result<Option<KeyValue>, Rejection> {
    let mut rows = ROWS.rows(view, range)?.into_iter();
    Ok(rows.find(|row| row.create_revision == revision))
}

/// The row with the number of the last incident or run.
pub(crate) struct Counter {
    key: Bytes,
    revision: Revision,
    last: u32,
}

impl Counter {
    pub fn read(view: &dyn View, key: Bytes) -> Result<Self, Rejection> {
        let row = ROWS.row(view, key.clone())?;
        let last = row.as_ref().and_then(|row| row.value.as_ref().try_into().ok());
        let last = last.map_or(0, u32::from_be_bytes);
        Ok(Self { key, revision: row.map_or(0, |row| row.mod_revision), last })
    }

    pub fn next(&self) -> u32 {
        self.last.saturating_add(1)
    }

    /// Lets a transaction take a number, unless somebody else takes one before.
    pub fn take(self, number: u32, txn: &mut Txn) {
        txn.compares.push(ROWS.unchanged(self.key.clone(), self.revision));
        txn.success.push(ROWS.put(self.key, number.to_be_bytes().to_vec().into()));
    }
}
