//! Submitted rows and facts that are not written yet.
//!
//! Rows stay readable here until the index contains their blocks. However much is pending, it is written in portions:
//! each is encoded in memory, and a thread that waits for room waits for one portion only.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use meridian_core::name::TenantId;
use meridian_core::revision::LogId;

use crate::row::{Batch, Fact, RowPosition, Version};

/// The memory of a row in addition to its key and value, in bytes.
const ROW_OVERHEAD_BYTES: usize = 128;
/// The memory of a fact in addition to its key and value, in bytes.
const FACT_OVERHEAD_BYTES: usize = 64;

/// All pending portions, oldest first.
#[derive(Debug, Default)]
pub struct Backlog {
    portions: VecDeque<Pending>,
}

impl Backlog {
    /// Adds a batch to the last portion, or to a new one if the last has `enough` bytes. `number` counts the submitted
    /// batches. If a row is out of order, which is a bug in the caller, its position is returned.
    pub fn absorb(
        &mut self,
        batch: Batch,
        number: u64,
        enough: usize,
    ) -> Result<(), (TenantId, RowPosition)> {
        let mut last = match self.portions.pop_back() {
            Some(last) if last.bytes < enough => last,
            full => {
                self.portions.extend(full);
                Pending::default()
            }
        };
        last.number = number;
        let absorbed = last.absorb(batch);
        self.portions.push_back(last);
        absorbed
    }

    /// Removes and returns the oldest portion.
    pub fn take(&mut self) -> Option<Pending> {
        self.portions.pop_front()
    }

    /// The approximate size of the oldest portion in memory, in bytes.
    pub fn next_bytes(&self) -> usize {
        self.portions.front().map_or(0, |portion| portion.bytes)
    }

    /// Whether nothing is pending.
    pub fn is_empty(&self) -> bool {
        self.portions.is_empty()
    }

    /// The approximate size in memory, in bytes.
    pub fn bytes(&self) -> usize {
        self.portions.iter().map(|portion| portion.bytes).sum()
    }

    /// The pending rows of a tenant at or after `at`, ascending.
    pub fn rows_from(
        &self,
        tenant: TenantId,
        at: RowPosition,
    ) -> impl Iterator<Item = &Arc<Version>> {
        let portions = self.portions.iter();
        portions.flat_map(move |portion| portion.rows_from(tenant, at))
    }
}

/// A portion: batches that are written together.
#[derive(Debug, Default)]
pub struct Pending {
    /// The position of the last entry in it.
    pub applied: LogId,
    /// The number of the last batch in it. Several batches may have the same applied position, because versions dropped
    /// by compaction are submitted later.
    pub number: u64,
    /// New versions of each tenant, ascending.
    pub rows: BTreeMap<TenantId, Vec<Arc<Version>>>,
    /// Facts in the order of their writes. The writer thread sorts them, so that apply need not.
    pub facts: Vec<Fact>,
    /// Dropped versions.
    pub dropped: Vec<(TenantId, RowPosition)>,
    /// Removed tenants.
    pub removed: Vec<TenantId>,
    /// The approximate size in memory, in bytes.
    pub bytes: usize,
}

impl Pending {
    fn absorb(&mut self, batch: Batch) -> Result<(), (TenantId, RowPosition)> {
        self.applied = batch.applied;
        for (tenant, row) in batch.created {
            let rows = self.rows.entry(tenant).or_default();
            if rows.last().is_some_and(|last| last.at >= row.at) {
                return Err((tenant, row.at));
            }
            let value = row.after.as_ref().map_or(0, |kv| kv.value.len());
            self.bytes += row.key.len() + value + ROW_OVERHEAD_BYTES;
            rows.push(row);
        }
        for fact in batch.facts {
            let value = fact.value.as_ref().map_or(0, bytes::Bytes::len);
            self.bytes += fact.key.len() + value + FACT_OVERHEAD_BYTES;
            self.facts.push(fact);
        }
        self.bytes += batch.dropped.len() * size_of::<(TenantId, RowPosition)>();
        self.dropped.extend(batch.dropped);
        self.removed.extend(batch.dropped_tenants);
        Ok(())
    }

    /// The rows of a tenant at or after `at`.
    pub fn rows_from(&self, tenant: TenantId, at: RowPosition) -> &[Arc<Version>] {
        let rows = self.rows.get(&tenant).map(Vec::as_slice).unwrap_or_default();
        let first = rows.partition_point(|row| row.at < at);
        rows.get(first..).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn facts_count_with_their_keys_and_values() {
        let mut backlog = Backlog::default();
        let fact =
            |value: Option<&'static str>| Fact { key: "key".into(), value: value.map(Into::into) };
        let batch = Batch { facts: vec![fact(Some("value")), fact(None)], ..Batch::default() };
        assert_eq!(backlog.absorb(batch, 1, usize::MAX), Ok(()));
        assert_eq!(backlog.bytes(), "keyvaluekey".len() + 2 * FACT_OVERHEAD_BYTES);
    }
}
