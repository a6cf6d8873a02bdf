//! Reading versions: single ones, or whole revisions in order.
//!
//! The index tells which block contains a row. Rows newer than all blocks are in memory: being written, or pending. The
//! writer thread may rewrite a block between the lookup and the read. If a block is not the one in the index, the read
//! is therefore repeated once with the write lock held.

use std::sync::Arc;

use meridian_core::changes::Changes;
use meridian_core::command::Commit;
use meridian_core::kv::KeyValue;
use meridian_core::name::TenantId;
use meridian_core::revision::{LogId, Revision};
use meridian_core::stamp::Stamp;

use super::History;
use super::block::Block;
use super::envelope;
use super::index::BlockInfo;
use super::packed::Memory;
use super::state::Shared;
use crate::backend::Backend;
use crate::fault::Fault;
use crate::row::{RowPosition, Version};

/// The maximum number of rows that a scan reads at a time.
pub const SCAN_ROWS: usize = 1024;

/// The result of a lookup.
enum Lookup {
    /// The rows are in memory.
    Rows(Vec<Arc<Version>>),
    /// The rows are in a block.
    Block { backend: Arc<dyn Backend>, first: RowPosition, info: BlockInfo },
    /// There are no rows.
    NotFound,
}

impl History {
    /// The version at `at`, if it still exists.
    pub fn version(
        &self,
        tenant: TenantId,
        at: RowPosition,
    ) -> Result<Option<Arc<Version>>, Fault> {
        let rows = self.shared().rows_from(tenant, at, 1)?;
        Ok(rows.into_iter().next().filter(|row| row.at == at))
    }

    /// Whether [`History::version`] would not need the disk now.
    pub fn is_in_memory(&self, tenant: TenantId, at: RowPosition) -> bool {
        let shared = self.shared();
        let found = shared.state.lock().index.as_ref().map(|index| index.find(tenant, at));
        // Rows after the last block are pending.
        found.is_some_and(|block| block.is_none_or(|(_, of)| shared.cache.get(of.hash).is_some()))
    }

    /// The transactions of a tenant from revision `from` to `to` inclusive, ascending and complete. With `before`, each
    /// change contains the value that it replaced, if that still exists; this costs one lookup for each change.
    ///
    /// Ends after `max_revisions`, or when the size of keys and values reaches `max_bytes`, but returns at least one
    /// transaction if there is one. The log entry of a commit is not stored: `log_id` is zero. `from` must be above the
    /// compacted revision: dropped versions disappear only some time after they were submitted.
    pub fn commits(
        &self,
        tenant: TenantId,
        from: Revision,
        to: Revision,
        max_revisions: usize,
        max_bytes: usize,
        before: bool,
    ) -> Result<Vec<Commit>, Fault> {
        let mut commits: Vec<Commit> = Vec::new();
        let mut bytes = 0usize;
        let mut next = RowPosition { revision: from.max(0), sub: 0 };
        'rows: loop {
            let rows = self.shared().rows_from(tenant, next, SCAN_ROWS)?;
            let Some(last) = rows.last() else { break };
            let Some(after_last) = successor(last.at) else {
                break;
            };
            next = after_last;
            for row in rows {
                if row.at.revision > to {
                    break 'rows;
                }
                if commits.last().is_none_or(|open| open.changes.revision != row.at.revision) {
                    if commits.len() >= max_revisions || (bytes >= max_bytes && !commits.is_empty())
                    {
                        break 'rows;
                    }
                    commits.push(Commit {
                        tenant,
                        log_id: LogId::default(),
                        stamp: Stamp { unix_ms: row.stamp_ms },
                        actor: Arc::clone(&row.actor),
                        changes: Changes { revision: row.at.revision, rows: Vec::with_capacity(1) },
                    });
                }
                let before = if before { self.before(tenant, &row)? } else { None };
                let change = row.to_change(before);
                let size = |kv: &Option<Arc<KeyValue>>| kv.as_ref().map_or(0, |kv| kv.value.len());
                bytes += change.key.len() + size(&change.before) + size(&change.after);
                if let Some(open) = commits.last_mut() {
                    open.changes.rows.push(change);
                }
            }
        }
        Ok(commits)
    }

    /// Rows of a series at or after `at`, ascending: at least one if there are any, and at most `limit`. Empty if there
    /// are none. Dropped rows are omitted.
    pub(crate) fn rows(
        &self,
        series: TenantId,
        at: RowPosition,
        limit: usize,
    ) -> Result<Vec<Arc<Version>>, Fault> {
        self.shared().rows_from(series, at, limit)
    }

    /// The value that a version replaced, if it still exists.
    fn before(&self, tenant: TenantId, row: &Version) -> Result<Option<Arc<KeyValue>>, Fault> {
        let Some(prev) = row.prev else {
            return Ok(None);
        };
        let version = self.version(tenant, prev)?;
        Ok(version.and_then(|version| version.after.clone()))
    }
}

/// The position directly after `at`.
pub fn successor(at: RowPosition) -> Option<RowPosition> {
    match at.sub.checked_add(1) {
        Some(sub) => Some(RowPosition { revision: at.revision, sub }),
        None => Some(RowPosition { revision: at.revision.checked_add(1)?, sub: 0 }),
    }
}

impl Shared {
    /// Rows of a tenant at or after `at`, ascending: at least one if there are any, and at most `limit`, from one block
    /// or from memory. Empty if there are none. Dropped rows are omitted.
    pub fn rows_from(
        &self,
        tenant: TenantId,
        at: RowPosition,
        limit: usize,
    ) -> Result<Vec<Arc<Version>>, Fault> {
        let mut at = at;
        loop {
            let (rows, last) = match self.find(tenant, at, limit)? {
                Lookup::NotFound => return Ok(Vec::new()),
                Lookup::Rows(rows) => return Ok(rows),
                Lookup::Block { backend, first, info } => {
                    match self.fetch(backend.as_ref(), tenant, first, &info, at, limit) {
                        Ok(rows) => (rows, info.last),
                        Err(_) => match self.find_locked(tenant, at, limit)? {
                            (rows, Some(last)) => (rows, last),
                            (rows, None) => return Ok(rows),
                        },
                    }
                }
            };
            if !rows.is_empty() {
                return Ok(rows);
            }
            // All remaining rows of this block are dead.
            match successor(last) {
                Some(next) => at = next,
                None => return Ok(Vec::new()),
            }
        }
    }

    /// Like one pass of [`Shared::rows_from`], but with the write lock held, so that the index cannot change. Also
    /// returns the last row of the block, if the rows are from a block.
    fn find_locked(
        &self,
        tenant: TenantId,
        at: RowPosition,
        limit: usize,
    ) -> Result<(Vec<Arc<Version>>, Option<RowPosition>), Fault> {
        let _write_lock = self.write_lock.lock();
        match self.find(tenant, at, limit)? {
            Lookup::NotFound => Ok((Vec::new(), None)),
            Lookup::Rows(rows) => Ok((rows, None)),
            Lookup::Block { backend, first, info } => {
                let fetched = self.fetch(backend.as_ref(), tenant, first, &info, at, limit);
                if fetched.as_ref().is_err_and(Fault::is_damage) {
                    self.state.lock().damaged = true;
                }
                Ok((fetched?, Some(info.last)))
            }
        }
    }

    /// Finds the first rows at or after `at`. Builds the index first if there is none.
    fn find(&self, tenant: TenantId, at: RowPosition, limit: usize) -> Result<Lookup, Fault> {
        let state = self.state.lock();
        let Some(index) = &state.index else {
            drop(state);
            // Only before the first write: no thread can hold the write lock and wait for this one.
            self.build_index_now()?;
            return self.find(tenant, at, limit);
        };
        // Rows in blocks are older than rows in memory.
        if let Some((first, info)) = index.find(tenant, at) {
            if let Some(fault) = &state.poisoned {
                return Err(fault.clone());
            }
            return Ok(Lookup::Block { backend: Arc::clone(&state.backend), first, info });
        }
        let writing = state.writing.as_ref().map(|w| w.rows_from(tenant, at)).unwrap_or_default();
        let rows = writing.iter().chain(state.backlog.rows_from(tenant, at));
        let rows: Vec<_> = rows.take(limit).cloned().collect();
        Ok(if rows.is_empty() { Lookup::NotFound } else { Lookup::Rows(rows) })
    }

    fn build_index_now(&self) -> Result<(), Fault> {
        // No deadlock with a reader that already holds the write lock: for it, the index exists.
        let _write_lock = self.write_lock.lock();
        self.ensure_index()
    }

    /// Up to `limit` live rows of a block at or after `at`, from the cache or the backend.
    pub fn fetch(
        &self,
        backend: &dyn Backend,
        tenant: TenantId,
        first: RowPosition,
        info: &BlockInfo,
        at: RowPosition,
        limit: usize,
    ) -> Result<Vec<Arc<Version>>, Fault> {
        let block = match self.cache.get(info.hash) {
            Some(block) => block,
            None => {
                let block = self.read_block(backend, tenant, first, info)?;
                // A scan does not return to a block, and would evict those of other reads.
                if limit < SCAN_ROWS {
                    self.cache.put(info.hash, block.clone());
                }
                block
            }
        };
        let rows = block.read(self.path(), Memory::Shared, |row| row >= at && !info.is_dead(row));
        rows.take(limit).map(|row| row.map(Arc::new)).collect()
    }

    /// Fails if the stored block is not the one in the index: it is damaged, or was just rewritten.
    fn read_block(
        &self,
        backend: &dyn Backend,
        tenant: TenantId,
        first: RowPosition,
        info: &BlockInfo,
    ) -> Result<Block, Fault> {
        let key = envelope::block_key(tenant, first);
        let Some(value) = backend.get(&key)? else {
            return Err(Fault::damaged(self.path(), "a block is missing"));
        };
        if envelope::row_hash(&key, &value) != info.hash {
            let what = "a block does not match the index";
            return Err(Fault::damaged(self.path(), what));
        }
        Block::open(self.path(), &key, &value)
    }
}
