//! The plan of a batch: the blocks and runs that it deletes and creates.
//!
//! The last blocks of a tenant are merged like the digits of a binary counter: a new block absorbs the previous one
//! unless that is full or more than twice as large. So the rows of a tenant with few writes are rewritten a few times,
//! not once for each later row.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use meridian_core::name::TenantId;

use super::block::{BlockWriter, has_room, row_bytes};
use super::envelope::{self, CONTENT_BYTES};
use super::index::{BlockInfo, BlockKey, Index};
use super::pending::Pending;
use super::read::successor;
use super::run::{self, Entries, Run};
use super::state::Shared;
use crate::backend::Edit;
use crate::fault::Fault;
use crate::row::{RowPosition, Version};

/// The maximum number of blocks that one batch rewrites, and that it deletes of a removed tenant.
const REWRITES_MAX: usize = 64;
const REMOVALS_MAX: usize = 512;

/// A batch that is being planned.
pub struct Plan {
    pub writing: Arc<Pending>,
    /// The epoch of the store that the plan belongs to.
    pub epoch: u64,
    /// Facts and tombstones for the next run.
    pub entries: Entries,
    /// All runs after the batch, oldest first.
    pub runs: Vec<Run>,
    pub deleted: BTreeMap<BlockKey, BlockInfo>,
    pub created: Vec<(BlockKey, BlockInfo)>,
    pub edits: Vec<Edit>,
}

impl Plan {
    /// Deletes a block and the tombstones of its dead rows.
    fn delete(&mut self, tenant: TenantId, first: RowPosition, block: BlockInfo) {
        for at in &block.dead {
            self.entries.insert(run::dropped_key(tenant, *at), None);
        }
        self.deleted.insert((tenant, first), block);
    }
}

impl Shared {
    /// Puts new rows into blocks, together with the rows of the last, partly filled blocks.
    pub fn plan_rows(&self, plan: &mut Plan) -> Result<(), Fault> {
        let writing = Arc::clone(&plan.writing);
        for (tenant, new) in &writing.rows {
            let tenant = *tenant;
            let Some(mut next) = new.first().cloned() else {
                continue;
            };
            let last = self.with_index(|index| index.last_before(tenant, None));
            if last.is_some_and(|(_, block)| block.last >= next.at) {
                let what = format!("versions of tenant {tenant} were submitted twice");
                return Err(Fault::Inconsistent { what });
            }
            let mut size: usize = new.iter().map(|row| row_bytes(row)).sum();
            let mut absorbed: Vec<Vec<Arc<Version>>> = Vec::new();
            let mut before = None;
            while let Some((first, block)) =
                self.with_index(|index| index.last_before(tenant, before))
                && has_room(block.bytes, &next)
                && block.bytes <= size * 2
            {
                size += block.bytes;
                before = Some(first);
                let rows = self.delete_block(plan, tenant, first, block)?;
                next = rows.first().cloned().unwrap_or(next);
                absorbed.push(rows);
            }
            let rows = absorbed.iter().rev().flatten().chain(new);
            create_blocks(plan, tenant, rows);
        }
        Ok(())
    }

    /// Deletes some blocks of a removed tenant.
    pub fn plan_removals(&self, plan: &mut Plan) {
        let Some((tenant, blocks)) = self.with_index(|index| index.removed_blocks(REMOVALS_MAX))
        else {
            return;
        };
        let is_last_part = blocks.len() < REMOVALS_MAX;
        for (first, block) in blocks {
            plan.delete(tenant, first, block);
        }
        // If this batch creates blocks of the tenant, from writes before its removal, the next batch deletes them.
        if is_last_part && !plan.writing.rows.contains_key(&tenant) {
            self.with_index(|index| Some(index.forget_removed(tenant)));
            plan.entries.insert(run::removed_key(tenant), None);
        }
    }

    /// Rewrites blocks without their dead rows, together with small blocks that follow.
    pub fn plan_rewrites(&self, plan: &mut Plan) -> Result<(), Fault> {
        let threshold = self.settings.dead_rows_threshold;
        let is_purging = self.state.lock().purges.requested.is_some();
        let blocks = self.with_index(|index| {
            Some(if is_purging {
                index.partly_dead(REWRITES_MAX)
            } else {
                index.to_rewrite(REWRITES_MAX, threshold)
            })
        });
        for (tenant, first) in blocks.unwrap_or_default() {
            if plan.deleted.contains_key(&(tenant, first)) {
                continue;
            }
            let Some(block) = self.with_index(|index| index.get((tenant, first))) else {
                continue;
            };
            let mut last = block.last;
            let mut rows = self.delete_block(plan, tenant, first, block)?;
            let mut size: usize = rows.iter().map(|row| row_bytes(row)).sum();
            while size < CONTENT_BYTES
                && let Some(after) = successor(last)
                && let Some((next, block)) = self.with_index(|index| index.find(tenant, after))
                && !plan.deleted.contains_key(&(tenant, next))
                && block.live_bytes() <= CONTENT_BYTES / 2
            {
                last = block.last;
                size += block.live_bytes();
                rows.extend(self.delete_block(plan, tenant, next, block)?);
            }
            create_blocks(plan, tenant, &rows);
        }
        Ok(())
    }

    /// Deletes a block and returns its live rows.
    fn delete_block(
        &self,
        plan: &mut Plan,
        tenant: TenantId,
        first: RowPosition,
        block: BlockInfo,
    ) -> Result<Vec<Arc<Version>>, Fault> {
        let mut rows = Vec::new();
        if block.dead.len() < block.rows {
            rows = self.fetch(self.backend().as_ref(), tenant, first, &block, first, usize::MAX)?;
        }
        plan.delete(tenant, first, block);
        Ok(rows)
    }

    /// Writes facts and tombstones as a run and merges smaller previous runs into it.
    pub fn plan_run(&self, plan: &mut Plan) -> Result<(), Fault> {
        if plan.entries.is_empty() {
            return Ok(());
        }
        let backend = self.backend();
        let entries = std::mem::take(&mut plan.entries);
        let bytes =
            |(key, value): (&Bytes, &Option<Bytes>)| run::entry_bytes(key, value.as_deref());
        let kept = run::kept_count(&plan.runs, entries.iter().map(bytes).sum());

        let mut writer = run::RunWriter::new(run::next_id(&plan.runs));
        let mut older = Vec::new();
        for run in plan.runs.split_off(kept) {
            let chunks = 0..run.chunks.len() as u32;
            plan.edits.extend(chunks.map(|chunk| (envelope::run_key(run.id, chunk), None)));
            older.push(run::Reader::new(backend.as_ref(), self.path(), run));
        }
        run::merge(older, entries, plan.runs.is_empty(), &mut writer)?;
        if let Some((run, rows)) = writer.finish() {
            plan.runs.push(run);
            plan.edits.extend(rows.into_iter().map(|(key, value)| (key, Some(value))));
        }
        Ok(())
    }

    /// Accesses the index, if there is one. Only the writer thread changes it, with the write lock held.
    fn with_index<T>(&self, access: impl FnOnce(&mut Index) -> Option<T>) -> Option<T> {
        self.state.lock().index.as_mut().and_then(access)
    }
}

/// Creates blocks from rows.
fn create_blocks<'a>(
    plan: &mut Plan,
    tenant: TenantId,
    rows: impl IntoIterator<Item = &'a Arc<Version>>,
) {
    let mut writer = BlockWriter::default();
    let rows = rows.into_iter();
    let mut blocks: Vec<_> = rows.filter_map(|row| writer.push(tenant, row)).collect();
    blocks.extend(writer.finish());
    for packed in blocks {
        plan.created.push((packed.block, packed.info));
        plan.edits.push((packed.key, Some(packed.value)));
    }
}
